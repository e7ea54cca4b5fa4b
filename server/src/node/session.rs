//! The path of a client's operation to a gateway, and back.
//!
//! A node has a gateway for each chain, or a single gateway for the ring. The `client` module
//! implements a gateway's client, [`shard`](super::shard) maps keys to chains, and `batches`
//! combines many commands into one operation.

pub(crate) mod batches;
pub(crate) mod client;
pub(crate) mod clients;
mod key_locks;
pub(crate) mod sizes;
