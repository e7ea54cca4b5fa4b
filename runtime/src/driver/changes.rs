//! Starts, stops and restarts single actors of a running event loop.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use stateright::actor::{Actor, Id};

use super::inbox::{Inbox, Shared};
use super::slot::ActorSlot;
use super::{DriverError, Loop, Outbox};

/// The changes that a loop has yet to make, in order. Its inbox counts them.
pub(super) type Pending<A> = Arc<Mutex<VecDeque<Change<A>>>>;

pub(super) enum Change<A: Actor> {
    Start { index: usize, id: Id, actor: A, storage: A::Storage },
    Stop { index: usize, done: Box<dyn FnOnce() + Send> },
    Restart { index: usize, actor: A, storage_of: StorageOf<A>, done: Box<dyn FnOnce() + Send> },
}

/// Returns the storage that an actor with this state has saved last.
type StorageOf<A> = fn(&<A as Actor>::State) -> Option<<A as Actor>::Storage>;

/// Changes the actors of a running loop. An actor's index is also that of its disk.
pub struct ActorList<A: Actor> {
    inbox: Arc<Shared<A::Msg>>,
    pending: Pending<A>,
}

impl<A: Actor> Clone for ActorList<A> {
    fn clone(&self) -> Self {
        ActorList { inbox: Arc::clone(&self.inbox), pending: Arc::clone(&self.pending) }
    }
}

impl<A: Actor + 'static> ActorList<A> {
    /// Returns the list of a loop's actors.
    pub fn of<O>(actors: &Loop<A, O>) -> Self {
        ActorList { inbox: Arc::clone(&actors.inbox), pending: Arc::clone(&actors.pending) }
    }

    /// Returns the inbox for an index. It drops messages while no actor runs there.
    pub fn inbox(&self, index: usize) -> Inbox<A::Msg> {
        self.inbox.inbox(index)
    }

    /// Starts an actor in the next iteration. `index` must follow the last one, or be that of an
    /// actor whose [`stop`](Self::stop) is done.
    pub fn start(&self, index: usize, id: Id, actor: A, storage: A::Storage) {
        lock(&self.pending).push_back(Change::Start { index, id, actor, storage });
        self.inbox.note_change(index, Some(false));
    }

    /// Stops an actor whose steps are never detached, and calls `done` once its saves are durable.
    pub fn stop(&self, index: usize, done: impl FnOnce() + Send + 'static) {
        lock(&self.pending).push_back(Change::Stop { index, done: Box::new(done) });
        self.inbox.note_change(index, Some(true));
    }

    /// Replaces an actor whose steps are never detached, as if its process had restarted with
    /// other settings, and then calls `done`. An actor that has stopped stays so.
    pub fn restart(
        &self,
        index: usize,
        actor: A,
        storage_of: StorageOf<A>,
        done: impl FnOnce() + Send + 'static,
    ) {
        let done = Box::new(done);
        lock(&self.pending).push_back(Change::Restart { index, actor, storage_of, done });
        self.inbox.note_change(index, None);
    }

    /// Asks all actors to stop, which ends the loop.
    pub fn stop_all(&self) {
        self.inbox.stop();
    }
}

impl<A: Actor + 'static, O: Outbox<A::Msg>> Loop<A, O> {
    /// Makes so many of the pending changes.
    #[cold]
    pub(super) fn change_actors(&mut self, count: usize) -> Result<(), DriverError> {
        let changes = Vec::from_iter(lock(&self.pending).drain(..count));
        for change in changes {
            match change {
                Change::Start { index, id, actor, storage } => {
                    self.slots.place(ActorSlot::new(index, id, actor));
                    let ids = &mut self.iteration.ids;
                    ids.resize(ids.len().max(index + 1), id);
                    ids[index] = id;
                    self.start(vec![(index, Some(storage))])?;
                }
                Change::Stop { index, done } => {
                    self.slots[index].stop();
                    self.submit_and_sync()?;
                    done();
                }
                Change::Restart { index, actor, storage_of, done } => {
                    self.submit_and_sync()?;
                    let slot = &self.slots[index];
                    if let Some(storage) = slot.state.as_deref().and_then(storage_of) {
                        self.slots.place(ActorSlot::new(index, slot.id, actor));
                        self.start(vec![(index, Some(storage))])?;
                    }
                    done();
                }
            }
        }
        Ok(())
    }
}

/// Ignores poisoning, since no update can panic halfway.
fn lock<A: Actor>(pending: &Pending<A>) -> MutexGuard<'_, VecDeque<Change<A>>> {
    pending.lock().unwrap_or_else(PoisonError::into_inner)
}
