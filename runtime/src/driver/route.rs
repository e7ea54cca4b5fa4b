//! The way out: to an actor or a listener of this process, or onto the wire.

use std::sync::Arc;

use hashbrown::HashMap;
use stateright::actor::Id;

use super::Inbox;

/// Takes the messages of actors when they may leave. Used by the loop alone.
pub trait Outbox<Msg>: Send {
    /// Accepts one message. Delivery is not promised: whatever stands in its way is a loss.
    fn send(&mut self, src: Id, dst: Id, msg: Msg);

    /// Says that there is nothing more for the moment, so that what was held back for company goes
    /// now.
    fn flush(&mut self);
}

/// There is no way out: every message is lost.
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

/// What lives in this process: actors, each behind its inbox, and *listeners*. A listener is a
/// function that takes the messages for an [`Id`] that is no actor's.
///
/// Built once, then shared by the routers of the process's actors and by the transport's receiving
/// thread.
pub struct Routes<Msg> {
    here: HashMap<Id, Route<Msg>>,
    /// Of actors beside those, which have messages of another type.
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
    /// Nothing lives here yet.
    pub fn new() -> Self {
        Self { here: HashMap::new(), beside: HashMap::new(), filter: None }
    }

    /// Adds an actor.
    pub fn inbox(mut self, id: Id, inbox: Inbox<Msg>) -> Self {
        self.here.insert(id, Route::Inbox(inbox));
        self
    }

    /// Adds a listener: a function of source, destination and message. It is called on the thread
    /// that delivers: that of the actors, or the one that receives. So it must neither block nor
    /// take long, and its panic ends that thread.
    pub fn listener(
        mut self,
        id: Id,
        listener: impl Fn(Id, Id, Msg) + Send + Sync + 'static,
    ) -> Self {
        self.here.insert(id, Route::Listener(Box::new(listener)));
        self
    }

    /// Adds an actor whose messages are of another type: what comes for it from the wire is passed
    /// on as bytes, with its source. The function must be as quick as a listener.
    pub fn beside(mut self, id: Id, listener: impl Fn(Id, &[u8]) + Send + Sync + 'static) -> Self {
        self.beside.insert(id, Box::new(listener));
        self
    }

    /// Loses each message for an actor or a listener whose source `admits` refuses; not those for
    /// actors [`beside`](Self::beside) them. The function must be as quick as a listener.
    pub fn filter(mut self, admits: impl Fn(Id) -> bool + Send + Sync + 'static) -> Self {
        self.filter = Some(Box::new(admits));
        self
    }

    /// Whether this `Id` lives here.
    pub fn contains(&self, id: Id) -> bool {
        self.here.contains_key(&id)
    }

    /// Passes on a message of another type; `false` if nothing here takes any for this `Id`.
    pub(crate) fn pass_on(&self, src: Id, dst: Id, message: &[u8]) -> bool {
        self.beside.get(&dst).map(|listener| listener(src, message)).is_some()
    }

    /// Delivers a message that weighs `bytes` in memory (0: unknown), or gives it back when its
    /// destination does not live here.
    pub fn deliver(&self, src: Id, dst: Id, msg: Msg, bytes: usize) -> Result<(), Msg> {
        match self.here.get(&dst) {
            Some(_) if self.filter.as_ref().is_some_and(|admits| !admits(src)) => Ok(()),
            Some(Route::Inbox(inbox)) => {
                // A full inbox is a loss, and counts it.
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

/// The outbox of an actor that shares its process with others: delivers here what is for here, and
/// passes the rest on.
pub struct Router<Msg, O> {
    routes: Arc<Routes<Msg>>,
    elsewhere: O,
}

impl<Msg, O> Router<Msg, O> {
    /// `elsewhere` gets what is for none of `routes`.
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
