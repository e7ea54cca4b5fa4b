//! Paths of earlier releases. All of them are also at the crate's root.
//!
//! In the first release, this library and `chainring-runtime` were one crate. The runtime cannot
//! re-export what moved here, since this crate depends on it. So this crate has the runtime's
//! modules at its root, and stands in for that release by one line of a manifest:
//!
//! ```toml
//! chainring-runtime = { package = "chainring", version = "0.1" }
//! ```
//!
//! New code names both crates. `runtime/src/compat.rs` lists what has no alias.

pub use crate::local::{links, ports};
pub use crate::node::{shard, stores, trace};
pub use crate::resp::Order;
pub use chainring_runtime::{clock, codec, disk, driver, store, transport, whole};

/// The earlier place of [`node::shard`](crate::node::shard).
pub mod gateway {
    pub use crate::node::shard;
}
