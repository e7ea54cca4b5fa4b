//! What a node needs only at feature level 1, while nodes of release 0.1.8 may be running.

mod census;
mod stamps;

pub(in crate::resp) use stamps::Stamps;

use super::Executor;
use crate::resp::backend::Run;
use chainring_commands::Level;
use chainring_model::kv::Effects;
use tokio::sync::mpsc::UnboundedSender;

impl Executor {
    /// Calls [`detached_at`](Self::detached_at) for level 1, as release 0.1.9 did.
    #[doc(hidden)]
    #[deprecated = "name the feature level with `detached_at`"]
    pub fn detached(chains: u32, runs: UnboundedSender<Run>) -> (Self, impl Fn(u64, &Effects)) {
        Self::detached_at(Level::ONE, chains, runs, Box::new(|| None))
    }

    /// Returns whether some other chain has only nodes of release 0.1.8, which pass on no messages.
    pub(in crate::resp) fn has_old_chain(&self) -> bool {
        !self.level().relays_messages()
            && self.events().feeds().iter().any(|it| self.0.calls.others(Some(it.chain)).is_empty())
    }
}
