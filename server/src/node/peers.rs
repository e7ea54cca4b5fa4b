//! What a node tells the other nodes outside its actors, and what it learns of them.

mod clocks;
mod contact;
mod greeting;
mod links;
mod memory;
mod network;
mod room;
mod stopping;
mod taken_out;

pub(crate) use clocks::{Heard, clock_listener, watch_clocks};
pub(crate) use contact::{CUT_OFF, watch_contact};
pub(crate) use greeting::watch_levels;
pub(crate) use links::{LinkWarnings, greeting};
pub(crate) use memory::watch_memory;
pub(crate) use room::watch_disks;
pub(crate) use stopping::Stopping;
pub(crate) use taken_out::watch_taken_out;
