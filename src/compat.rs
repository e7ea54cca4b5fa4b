//! Paths of the release in which this library and `chainring-runtime` were one crate.
//!
//! The runtime cannot re-export what moved here, since this crate depends on it. So this crate has
//! the runtime's modules at its root, and stands in for that release by one line of a manifest:
//!
//! ```toml
//! chainring-runtime = { package = "chainring", version = "0.1" }
//! ```
//!
//! New code names both crates. `docs/operating/upgrading.md` lists what has no alias.

pub use crate::gateway::shard;
pub use crate::resp::Order;
pub use chainring_runtime::{clock, codec, disk, driver, store, transport, whole};
