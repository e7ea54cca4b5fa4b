//! The keys of a ring that distant gateways are writing. A node's shaper notes them, and its client
//! keeps them out of groups.

use crate::mutex::lock;
use chainring_model::internal::{Rivals, Turns};
use chainring_model::kv::Key;
use chainring_model::shaping::{LONG, Network};
use stateright::actor::Id;
use std::ops::DerefMut;
use std::sync::{Arc, Mutex};

/// A node's [`Turns`]. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct SharedTurns(Arc<Mutex<Turns>>);

impl SharedTurns {
    /// See [`Turns::may_delay`]. On short links this takes no lock.
    pub fn may_delay(&self, key: &Key, own: Id, network: &impl Network) -> bool {
        network.farthest() >= LONG && lock(&self.0).may_delay(key, own, network)
    }
}

impl Rivals for SharedTurns {
    fn turns(&mut self) -> impl DerefMut<Target = Turns> {
        lock(&self.0)
    }
}
