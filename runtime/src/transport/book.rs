//! The address book, which maps actor ids to network addresses.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use hashbrown::HashMap;
use stateright::actor::Id;

/// Maps each [`Id`] to its node's address. Several ids may share an address.
///
/// The book must list the ids on all nodes, including the local node, since a message is accepted
/// only from its sender's address.
///
/// Clones share the same book, which may change while in use: readers refresh their copies when its
/// version changes.
#[derive(Clone, Debug, Default)]
pub struct AddressBook(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    version: AtomicU64,
    addresses: RwLock<Arc<HashMap<Id, SocketAddr>>>,
}

impl AddressBook {
    /// Creates an empty book.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds or replaces the address of `id`.
    pub fn insert(&self, id: Id, address: SocketAddr) {
        self.change(|addresses| {
            addresses.insert(id, address);
        });
    }

    /// Removes the address of `id`. Messages to and from that id are dropped from now on.
    pub fn remove(&self, id: Id) {
        self.change(|addresses| {
            addresses.remove(&id);
        });
    }

    /// Returns the address of an `Id`.
    pub fn address(&self, id: Id) -> Option<SocketAddr> {
        self.snapshot().get(&id).copied()
    }

    /// Returns a cached copy that can be read without locking.
    pub(super) fn reader(&self) -> Reader {
        // Read the version before the addresses, so that a concurrent update cannot leave stale
        // addresses labelled with the new version.
        let version = self.0.version.load(Ordering::Acquire);
        Reader { book: self.clone(), version, addresses: self.snapshot() }
    }

    fn snapshot(&self) -> Arc<HashMap<Id, SocketAddr>> {
        let addresses = self.0.addresses.read();
        Arc::clone(&addresses.unwrap_or_else(PoisonError::into_inner))
    }

    fn change(&self, change: impl FnOnce(&mut HashMap<Id, SocketAddr>)) {
        let addresses = self.0.addresses.write();
        change(Arc::make_mut(&mut addresses.unwrap_or_else(PoisonError::into_inner)));
        self.0.version.fetch_add(1, Ordering::Release);
    }
}

impl FromIterator<(Id, SocketAddr)> for AddressBook {
    fn from_iter<I: IntoIterator<Item = (Id, SocketAddr)>>(entries: I) -> Self {
        Self(Arc::new(Shared {
            version: AtomicU64::new(0),
            addresses: RwLock::new(Arc::new(entries.into_iter().collect())),
        }))
    }
}

pub(super) struct Reader {
    book: AddressBook,
    version: u64,
    addresses: Arc<HashMap<Id, SocketAddr>>,
}

impl Reader {
    /// Reloads the cached addresses if the address book has changed. Returns whether they were
    /// reloaded.
    pub fn refresh(&mut self) -> bool {
        if self.book.0.version.load(Ordering::Acquire) == self.version {
            return false;
        }
        *self = self.book.reader();
        true
    }

    pub fn address(&self, id: Id) -> Option<SocketAddr> {
        self.addresses.get(&id).copied()
    }

    pub fn ids(&self) -> impl Iterator<Item = Id> {
        self.addresses.keys().copied()
    }

    /// Returns the address of every `Id`. An address that several ids share appears several times.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.addresses.values().copied()
    }
}
