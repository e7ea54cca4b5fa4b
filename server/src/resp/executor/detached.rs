//! Chains without a node, so that the tests in `tests/resp/` can execute the submitted commands
//! themselves.

use super::Executor;
use crate::resp::backend::{Backend, ReadSnapshot, Run};
use crate::resp::metadata::SharedMetadata;
use chainring_commands::limits::Limits;
use chainring_commands::shard_map::Base;
use chainring_commands::{Level, Placement};
use chainring_model::kv::Effects;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::UNIX_EPOCH;
use tokio::sync::mpsc::UnboundedSender;

type TakeSnapshot = dyn Fn() -> Option<ReadSnapshot> + Send + Sync;

struct Detached {
    level: Level,
    snapshot: Box<TakeSnapshot>,
    chains: u32,
    committed: Arc<AtomicU64>,
}

impl Executor {
    /// Creates a handle at `level` that forwards all submitted commands to `runs`, and takes a
    /// `snapshot` for each large read. Also returns a function that the test calls to report a
    /// committed log entry.
    #[doc(hidden)]
    pub fn detached_at(
        level: Level,
        chains: u32,
        runs: UnboundedSender<Run>,
        snapshot: Box<TakeSnapshot>,
    ) -> (Self, impl Fn(u64, &Effects)) {
        let committed = Arc::<AtomicU64>::default();
        let backend = Detached { level, snapshot, chains, committed: Arc::clone(&committed) };
        let executor = Executor::new(backend, vec![runs; chains as usize], Arc::default());
        let events = Arc::clone(executor.events());
        (executor, move |index, effects: &Effects| {
            committed.store(index, Relaxed);
            events.committed(index, effects);
        })
    }
}

impl Backend for Detached {
    fn metadata(&self) -> &SharedMetadata {
        static NONE: LazyLock<SharedMetadata> =
            LazyLock::new(|| SharedMetadata::new(Default::default()));
        &NONE
    }

    fn base(&self) -> Base {
        Placement { chains: self.chains, hash_tags: true }.into()
    }

    fn level(&self) -> Level {
        self.level
    }

    fn limits(&self) -> Limits {
        Limits::CHAIN
    }

    fn snapshot(&self) -> BoxFuture<'_, Option<ReadSnapshot>> {
        Box::pin(async { (self.snapshot)() })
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

    fn members(&self, _: usize) -> usize {
        1
    }

    fn follows(&self, _: usize) -> Option<u64> {
        Some(self.committed.load(Relaxed))
    }

    fn expired(&self) -> u64 {
        0
    }
}
