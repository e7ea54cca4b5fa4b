//! Routes outgoing messages to a local actor or listener, or to the network.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use hashbrown::HashMap;
use stateright::actor::Id;

use super::Inbox;

/// A sink for the messages that the event loop sends on behalf of its actors.
pub trait Outbox<Msg>: Send {
    /// Sends or buffers a message. Delivery is not guaranteed.
    fn send(&mut self, src: Id, dst: Id, msg: Msg);

    /// Sends all buffered messages.
    fn flush(&mut self);
}

/// Drops every message.
impl<Msg> Outbox<Msg> for () {
    fn send(&mut self, _: Id, _: Id, _: Msg) {}
    fn flush(&mut self) {}
}

impl<Msg, O: Outbox<Msg> + ?Sized> Outbox<Msg> for Box<O> {
    fn send(&mut self, src: Id, dst: Id, msg: Msg) {
        (**self).send(src, dst, msg);
    }

    fn flush(&mut self) {
        (**self).flush();
    }
}

/// The destinations in this process: actors' inboxes and *listeners*. A listener is a callback that
/// receives the messages for an [`Id`] without an actor.
///
/// Built once, then shared by the routers of the process's actors and by the transport's receiving
/// thread.
pub struct Routes<Msg> {
    here: HashMap<Id, Route<Msg>>,
    /// The routes to actors that were started later. They take precedence.
    added: RwLock<HashMap<Id, Route<Msg>>>,
    /// Whether there are any, which spares most processes the lock.
    has_added: AtomicBool,
    /// Callbacks that receive still-encoded messages, for actors whose message type is not `Msg`.
    beside: HashMap<Id, Box<ListenerOfBytes>>,
    filter: Option<Box<Filter>>,
}

enum Route<Msg> {
    Inbox(Inbox<Msg>),
    Listener(Box<Listener<Msg>>),
}

type Listener<Msg> = dyn Fn(Id, Id, Msg) + Send + Sync;
type Filter = dyn Fn(Id) -> bool + Send + Sync;
type ListenerOfBytes = dyn Fn(Id, &[u8]) + Send + Sync;

impl<Msg> Default for Routes<Msg> {
    fn default() -> Self {
        Self::new()
    }
}

impl<Msg> Routes<Msg> {
    /// Creates an empty routing table.
    pub fn new() -> Self {
        Self {
            here: HashMap::new(),
            added: RwLock::default(),
            has_added: AtomicBool::new(false),
            beside: HashMap::new(),
            filter: None,
        }
    }

    /// Routes messages for `id` to an actor's inbox.
    pub fn inbox(mut self, id: Id, inbox: Inbox<Msg>) -> Self {
        self.here.insert(id, Route::Inbox(inbox));
        self
    }

    /// Routes messages for `id` to a callback, which receives the source, the destination and the
    /// message. The callback runs on the actors' or the transport's thread, so it must be quick and
    /// not block. A panic ends that thread.
    pub fn listener(
        mut self,
        id: Id,
        listener: impl Fn(Id, Id, Msg) + Send + Sync + 'static,
    ) -> Self {
        self.here.insert(id, Route::Listener(Box::new(listener)));
        self
    }

    /// Adds a route to an actor whose message type is not `Msg`. The callback receives the source
    /// and the undecoded bytes of each network message for `id`, and must not block.
    pub fn beside(mut self, id: Id, listener: impl Fn(Id, &[u8]) + Send + Sync + 'static) -> Self {
        self.beside.insert(id, Box::new(listener));
        self
    }

    /// Installs a filter that drops a message if `admits` returns `false` for its sender. Messages
    /// to actors added with [`beside`](Self::beside) are not filtered. `admits` must not block.
    pub fn filter(mut self, admits: impl Fn(Id) -> bool + Send + Sync + 'static) -> Self {
        self.filter = Some(Box::new(admits));
        self
    }

    /// Returns whether `id` has an inbox or a listener in this process.
    pub fn contains(&self, id: Id) -> bool {
        self.here.contains_key(&id) || self.added().is_some_and(|added| added.contains_key(&id))
    }

    /// Adds or replaces the routes to an actor and to a listener, while the table is in use.
    pub(crate) fn add(&self, actor: (Id, Inbox<Msg>), listener: (Id, Box<Listener<Msg>>)) {
        let mut added = self.added.write().unwrap_or_else(PoisonError::into_inner);
        added.insert(actor.0, Route::Inbox(actor.1));
        added.insert(listener.0, Route::Listener(listener.1));
        self.has_added.store(true, Ordering::Release);
    }

    fn added(&self) -> Option<RwLockReadGuard<'_, HashMap<Id, Route<Msg>>>> {
        let read = || self.added.read().unwrap_or_else(PoisonError::into_inner);
        self.has_added.load(Ordering::Acquire).then(read)
    }

    /// Delivers undecoded bytes. Returns `false` if `dst` was not added with
    /// [`beside`](Self::beside).
    pub(crate) fn pass_on(&self, src: Id, dst: Id, message: &[u8]) -> bool {
        self.beside.get(&dst).map(|listener| listener(src, message)).is_some()
    }

    /// Returns whether `dst` was added with [`beside`](Self::beside).
    pub(crate) fn is_beside(&self, dst: Id) -> bool {
        self.beside.contains_key(&dst)
    }

    /// Delivers a message locally, or returns it as the error if `dst` is not in this process.
    /// `bytes` is the message's size in memory, or 0 if unknown.
    pub fn deliver(&self, src: Id, dst: Id, msg: Msg, bytes: usize) -> Result<(), Msg> {
        let added = self.added();
        match added.as_ref().and_then(|added| added.get(&dst)).or_else(|| self.here.get(&dst)) {
            Some(_) if self.filter.as_ref().is_some_and(|admits| !admits(src)) => Ok(()),
            Some(Route::Inbox(inbox)) => {
                // The result can be ignored: a full inbox drops the message and counts the loss.
                inbox.try_deliver_sized(src, msg, bytes);
                Ok(())
            }
            Some(Route::Listener(listener)) => {
                listener(src, dst, msg);
                Ok(())
            }
            None => Err(msg),
        }
    }
}

/// An outbox that delivers local messages directly, and forwards the rest.
pub struct Router<Msg, O> {
    routes: Arc<Routes<Msg>>,
    elsewhere: O,
}

impl<Msg, O> Router<Msg, O> {
    /// Creates a router that forwards to `elsewhere` if a destination is not in `routes`.
    pub fn new(routes: Arc<Routes<Msg>>, elsewhere: O) -> Self {
        Self { routes, elsewhere }
    }
}

impl<Msg: Send, O: Outbox<Msg>> Outbox<Msg> for Router<Msg, O> {
    fn send(&mut self, src: Id, dst: Id, msg: Msg) {
        if let Err(msg) = self.routes.deliver(src, dst, msg, 0) {
            self.elsewhere.send(src, dst, msg);
        }
    }

    fn flush(&mut self) {
        self.elsewhere.flush();
    }
}
