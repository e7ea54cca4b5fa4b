//! The commands that check, draw, test and measure the protocols. Operators need none of them.

pub mod bench;
pub mod check;
pub mod demo;
pub mod draw;
pub mod enact;
pub mod explore;
#[cfg(feature = "mutants")]
pub mod faulty;
mod group;
mod long_search;
mod mutant;
mod overview;
mod page;
mod plain;
mod process;
pub mod prove;
pub mod replay;
mod script;
mod simulate;
mod source;
mod spec;
mod story;
mod system;
mod table;
pub mod torture;
mod variant;
mod waiting;
