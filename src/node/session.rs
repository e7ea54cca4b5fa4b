//! What an operation of a client passes on its way to a gateway, and back.
//!
//! A node has a gateway for each chain, or one for the ring. Before each stands a `door`, which is
//! its client; the chain of a key is what [`shard`](super::shard) says. For a chain, `batches`
//! makes one operation of many commands.

pub(crate) mod batches;
pub(crate) mod door;
pub(crate) mod sizes;
mod turns;
