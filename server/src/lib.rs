//! A Chainring node: its actors, its Redis server and its cluster file.
//!
//! Programs depend on the crate `chainring`, which re-exports everything here and introduces it.
//! This is a package of its own so that a profile can optimize it apart from the command line.

#[macro_use]
mod log;

pub mod address;
pub mod compat;
pub mod config;
pub mod files;
#[cfg(test)]
#[path = "../../tests/golden/lines.rs"]
mod golden;
#[doc(hidden)]
pub mod internal;
pub mod local;
pub mod members;
mod mutex;
pub mod node;
pub mod resp;
pub mod status;
mod tasks;
pub mod tell;

#[doc(no_inline)]
pub use compat::*;
