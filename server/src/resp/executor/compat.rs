//! What a node needs only at feature level 1, while nodes of release 0.1.8 may be running.

mod census;
mod stamps;

pub(in crate::resp) use stamps::Stamps;
