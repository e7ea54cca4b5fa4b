//! The history of recent membership views, shown on the node's status web page.

use serde::Serialize;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

/// Maximum number of views in the history.
const MAX_VIEWS: usize = 50;

/// A view, and when this node learned of it.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct SeenView {
    pub chain: u32,
    pub epoch: u64,
    /// When this node learned of the view, in milliseconds since the Unix epoch.
    pub at_ms: u64,
    pub words: String,
}

/// The recent views of all chains, newest first.
#[derive(Default)]
pub(crate) struct Views(Mutex<History>);

#[derive(Default)]
struct History {
    views: VecDeque<SeenView>,
    /// The newest epoch of each chain.
    epochs: BTreeMap<u32, u64>,
}

impl Views {
    /// Records a view, unless its epoch or a later one is already recorded.
    pub(super) fn note(&self, chain: u32, epoch: u64, words: impl FnOnce() -> String) {
        let mut history = self.lock();
        if history.epochs.get(&chain).is_some_and(|newest| *newest >= epoch) {
            return;
        }
        history.epochs.insert(chain, epoch);
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        history.views.push_front(SeenView {
            chain,
            epoch,
            at_ms: now.as_millis() as u64,
            words: words(),
        });
        history.views.truncate(MAX_VIEWS);
    }

    /// Returns the recorded views, newest first.
    pub fn all(&self) -> Vec<SeenView> {
        self.lock().views.iter().cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, History> {
        // After a panic under the lock, at worst one view is missing.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
