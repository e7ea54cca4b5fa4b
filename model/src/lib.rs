//! The protocols of Chainring, each written once, as
//! [stateright](https://docs.rs/stateright/0.31.0) actors.
//!
//! This crate is fully deterministic. It does no networking, reads no clock, draws no random number
//! and touches no file; it depends on stateright, serde and the [`Store`](store::Store) trait
//! alone, and tests enforce that. Durations, addresses and durable state are passed in, so that the
//! same actors are run by the model checker (`chainring-proofs`) and by the UDP runtime
//! (`chainring-runtime`), and nothing in here can tell which of the two is running it.
//!
//! Start with [`kv`], which has the requests that the protocols carry, then read
//! [`chain::Replica`] from top to bottom: it is the protocol.

#[doc(hidden)]
pub mod busy;
pub mod chain;
#[doc(hidden)]
pub mod clocks;
mod compat;
pub mod coordinator;
#[doc(hidden)]
pub mod encoding;
#[doc(hidden)]
pub mod extension;
#[doc(hidden)]
pub mod fatal;
pub mod front;
#[doc(hidden)]
pub mod internal;
pub mod kv;
#[doc(hidden)]
pub mod leave;
pub mod machine;
pub mod mechanism;
pub mod membership;
mod metadata;
pub mod nested;
pub mod prune;
pub mod release;
pub mod ring;
#[doc(hidden)]
pub mod roster;
mod rule;
pub mod session;
#[doc(hidden)]
pub mod shaping;
pub mod shipped;
#[doc(hidden)]
pub mod sources;
mod trust;
mod wire;
pub mod witness;

pub use chainring_store as store;
#[doc(hidden)]
pub use compat::ring::grouping;
pub use mechanism::{Intact, Mechanism, Mechanisms, Rule, Without};

#[cfg(test)]
mod tests;
