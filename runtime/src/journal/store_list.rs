//! Adds a store to the end of a running journal's list, and removes the last one.
//!
//! The disk thread makes a change between two commits, and passes it on to the checkpoint thread.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use chainring_store::OrderedKey;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::checkpoint::StoreChange;
use super::{Journal, StoreState, Upgrade};
use crate::disk::DiskError;
use crate::store::{LmdbDisk, LmdbStore};

/// The change that the disk thread has yet to make.
pub(super) type Pending<K, V> = Mutex<Option<Request<K, V>>>;

pub(super) struct Request<K, V> {
    /// The store to add, or `None` to remove the last one.
    store: Option<Box<LmdbDisk<K, V>>>,
    done: SyncSender<()>,
}

/// Changes the stores of a running journal, one at a time. Each method blocks until it is done.
pub struct StoreList<K, V> {
    pending: Weak<Pending<K, V>>,
    journal: u128,
    upgrade: Upgrade,
    path: PathBuf,
}

impl<K, V> StoreList<K, V>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    /// Returns the list of a journal's stores.
    pub fn of(journal: &Journal<K, V>) -> Self {
        StoreList {
            pending: Arc::downgrade(&journal.pending),
            journal: journal.length.journal.0,
            upgrade: journal.upgrade(),
            path: journal.file.path().with_file_name(""),
        }
    }

    /// Appends a store that no journal has written to, and returns its contents. The journal lists
    /// it durably then, and can no longer be opened without it.
    ///
    /// # Errors
    /// When the store cannot be written, or the journal is closed.
    pub fn push(&self, mut store: LmdbDisk<K, V>) -> Result<LmdbStore<K, V>, DiskError> {
        // All commits would wait if the disk thread had to raise the format.
        store.upgrade(self.journal, self.upgrade.0.load(Ordering::Acquire))?;
        let contents = store.store();
        self.request(Some(Box::new(store))).map(|()| contents)
    }

    /// Closes the last store, whose actor must have no pending save. From now on it has to be among
    /// the `retired` ones when the journal is opened.
    ///
    /// # Errors
    /// When the journal is closed.
    pub fn pop(&self) -> Result<(), DiskError> {
        self.request(None)
    }

    fn request(&self, store: Option<Box<LmdbDisk<K, V>>>) -> Result<(), DiskError> {
        let (done, is_done) = sync_channel(1);
        let request = Request { store, done };
        // Without a journal, this drops `done`.
        _ = self.pending.upgrade().map(move |pending| {
            pending.lock().unwrap_or_else(PoisonError::into_inner).replace(request)
        });
        is_done.recv().map_err(|_| DiskError::Engine {
            what: "change the stores of",
            path: self.path.clone(),
            source: "the journal is closed".into(),
        })
    }
}

impl<K, V> Journal<K, V>
where
    K: OrderedKey + 'static,
    V: Serialize + DeserializeOwned + 'static,
{
    /// Makes the pending change, unless a rotation of the files would have to wait for a
    /// checkpoint.
    pub(super) fn change_stores(&mut self) -> Result<(), DiskError> {
        let mut pending = self.pending.lock().unwrap_or_else(PoisonError::into_inner);
        let request = pending.take_if(|_| self.shared.next_fits(0));
        drop(pending);
        let Some(Request { store, done }) = request else { return Ok(()) };
        let Some(store) = store else {
            self.stores.pop();
            self.shared.change(StoreChange::Pop(done));
            return Ok(());
        };
        let at = store.store().position();
        self.stores.push(StoreState {
            identity: store.identity(),
            published: store.published(),
            left: None,
            at,
            record: 0,
            switched: at.stamp,
        });
        self.format = self.format.min(store.marked_format());
        self.shared.change(StoreChange::Push(store));
        self.has_unlisted_store = true;
        self.write(&[], 0, self.shared.plan())?;
        self.note_record()?;
        _ = done.send(()); // the caller may have gone
        Ok(())
    }
}
