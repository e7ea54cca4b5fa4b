//! Carries out the operators' commands that are the same for a chain and for a ring.

mod coordinators;
mod operations;
mod removals;

pub(crate) use coordinators::watch_coordinators;
