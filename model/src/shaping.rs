//! Fits the protocols' traffic to the links that a node has measured.
//!
//! The actors' timeouts suit a local network. A node runs a shaper between its actors and the
//! network, which postpones their retries, and drops, delays or repeats some messages. A network
//! may do all that, so safety does not depend on it. `shaping/shaper.rs` lets it do no more.

mod backoff;
pub(crate) mod chain;
mod early;
pub(crate) mod link;
mod pages;
mod patience;
pub(crate) mod ring;
pub(crate) mod shaper;
pub(crate) mod turns;

pub use crate::compat::chain::ChainShaping;
pub use crate::compat::ring::RingShaping;
pub use crate::compat::rules::shaping::Rule;
pub use crate::compat::shaping::Shaping;
pub use link::{LONG, Link, Network};

use stateright::actor::Envelope;

/// A message for one of a node's actors.
pub type Incoming<Msg> = Envelope<Box<Msg>>;
