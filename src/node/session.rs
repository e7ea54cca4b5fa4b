//! The path of a client's operation to a gateway, and back.
//!
//! A node has a gateway for each chain, or one for the ring, and a `door` is the client of one.
//! [`shard`](super::shard) maps keys to chains. `batches` makes one operation of many commands.

pub(crate) mod batches;
pub(crate) mod door;
pub(crate) mod sizes;
mod turns;
