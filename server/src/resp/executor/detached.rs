//! Chains without a node, so that the tests in `tests/resp/` can execute the submitted commands
//! themselves.

use super::Executor;
use crate::resp::backend::{Backend, Run};
use chainring_commands::Placement;
use chainring_model::kv::Effects;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::UNIX_EPOCH;
use tokio::sync::mpsc::UnboundedSender;

struct Detached {
    chains: u32,
    committed: Arc<AtomicU64>,
}

impl Executor {
    /// Creates a handle that forwards all submitted commands to `runs`. Also returns a function
    /// that the test calls to report a committed log entry.
    #[doc(hidden)]
    pub fn detached(chains: u32, runs: UnboundedSender<Run>) -> (Self, impl Fn(u64, &Effects)) {
        let committed = Arc::<AtomicU64>::default();
        let backend = Detached { chains, committed: Arc::clone(&committed) };
        let chains = Executor::new(backend, vec![runs; chains as usize], Arc::default());
        let events = Arc::clone(chains.events());
        (chains, move |index, effects: &Effects| {
            committed.store(index, Relaxed);
            events.committed(index, effects);
        })
    }
}

impl Backend for Detached {
    fn placement(&self) -> Placement {
        Placement { chains: self.chains, hash_tags: true }
    }

    fn micros(&self) -> Option<i64> {
        UNIX_EPOCH.elapsed().ok()?.as_micros().try_into().ok()
    }

    fn full(&self, _: usize) -> Option<String> {
        None
    }

    fn size_hint(&self, _: &[u8]) -> usize {
        0
    }

    fn members(&self) -> usize {
        1
    }

    fn follows(&self, _: usize) -> Option<u64> {
        Some(self.committed.load(Relaxed))
    }

    fn expired(&self) -> u64 {
        0
    }
}
