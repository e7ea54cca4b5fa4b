//! The types of earlier releases, which cannot grow. They are re-exported at their old paths.
//!
//! Each adapts to the type that has replaced it, and never the reverse. No node and no built-in
//! model uses them, which `tests/layers.rs` checks.

mod adapter;
pub mod busy;
pub mod chain;
pub mod clocks;
mod fatal;
pub mod ring;
pub mod rules;
pub mod shaping;
