//! Finds the keys that hold large values, by watching the replica's messages and by scanning its
//! store at startup.

use crate::node::protocol::{StoreOf, Traffic};
use crate::node::session::sizes::Sizes;
use crate::resp::LARGE;
use chainring_model::store::Store;
use chainring_runtime::driver::{Event, Step};
use std::ops::Bound;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// Maximum time spent scanning one store snapshot. Later writes stay in memory while the snapshot
/// is held.
const SLICE: Duration = Duration::from_millis(50);

/// How many rows are read at a time.
const ROWS: usize = 8;

/// Finds large values in the replica's messages and store.
pub(super) struct SizeScanner<P: Traffic> {
    sizes: Arc<Sizes>,
    has_started: bool,
    /// The thread that scans the next part of the store. It returns the last key that it read, or
    /// `None` at the end of the store.
    reading: Option<JoinHandle<Option<P::Key>>>,
}

impl<P: Traffic> SizeScanner<P> {
    pub fn new(sizes: Arc<Sizes>) -> Self {
        SizeScanner { sizes, has_started: false, reading: None }
    }

    /// Returns whether a message carries a large value.
    pub fn wants(msg: &P::Msg) -> bool {
        let mut is_large = false;
        P::values(msg, |_, bytes| is_large |= bytes > LARGE);
        is_large
    }

    /// Records the large values in a step's message, and continues the scan of the store.
    pub fn observe(&mut self, step: &Step<'_, P::Actor>) {
        let Some(store) = P::replica_store(step.state) else { return };
        if let Event::Deliver { msg, .. } = step.event {
            P::values(msg, |key, bytes| note(&self.sizes, key, bytes));
        }
        let from = if std::mem::replace(&mut self.has_started, true) {
            // Ignore a panic of the scanning thread, which a corrupt database page can cause. The
            // replica detects such corruption itself.
            let ended = self.reading.take_if(|reading| reading.is_finished());
            let Some(Ok(Some(last))) = ended.map(JoinHandle::join) else { return };
            Bound::Excluded(last)
        } else {
            Bound::Unbounded
        };
        let (store, sizes) = (store.clone(), Arc::clone(&self.sizes));
        let thread = thread::Builder::new().name("sizes".to_string());
        // If the thread cannot start, only size hints are lost.
        self.reading = thread.spawn(move || read::<P>(&store, from, &sizes)).ok();
    }
}

impl<P: Traffic> Drop for SizeScanner<P> {
    /// Joins the scanning thread, so that the store is closed once the node has stopped.
    fn drop(&mut self) {
        let _ = self.reading.take().map(JoinHandle::join);
    }
}

/// Records a value's size if it is large. A small size does not show that the stored value is
/// small: a read request carries no value, and a scanned row may be out of date.
fn note(sizes: &Sizes, key: &[u8], bytes: usize) {
    if bytes > LARGE {
        sizes.note(key, bytes);
    }
}

/// Scans rows for the duration [`SLICE`]. Returns the last key read, or `None` at the end of the
/// store.
fn read<P: Traffic>(store: &StoreOf<P>, mut from: Bound<P::Key>, sizes: &Sizes) -> Option<P::Key> {
    let end = Instant::now() + SLICE;
    loop {
        let (mut rows, _) = store.scan_page(from.as_ref(), Bound::Unbounded, ROWS);
        for (key, bytes) in rows.iter().filter_map(|(key, row)| P::value(key, row)) {
            note(sizes, key, bytes);
        }
        let (last, _) = rows.pop()?;
        if Instant::now() >= end {
            return Some(last);
        }
        from = Bound::Excluded(last);
    }
}
