//! Slow disks: a crash loses the saves that are not synced yet.
//!
//! By default a save is durable in the step that makes it. That is too simple for an actor that
//! sends some messages before the sync (see [`release`](chainring_model::release)): a crash may
//! undo a change that other actors have seen. With *slow* disks each save therefore waits in its
//! actor's queue, together with the messages that it holds back:
//!
//! - A *sync* makes the oldest save durable and releases its messages.
//! - A crash loses the queue.
//! - An actor's message to itself is delivered once, in the step that releases it. With
//!   [`hearing_late`](super::checked::Checked::hearing_late) it is delivered at any later time.
//!
//! The checker varies the time of a sync only if a crash could observe it: see
//! [`reduce`](super::reduce), section "Slow disks". A save stays in the queue even if no message
//! waits for it, because a crash may lose it together with a later save whose messages have been
//! sent. A model that ignored such saves would miss two mutants.

use super::intern::Interned;
use crate::sorted::{VecMap, VecSet};
use stateright::actor::{Actor, Envelope, Id};
use std::collections::BTreeSet;

/// The unsynced saves of all actors.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct Disks<Msg: 'static, Storage: 'static> {
    /// The actors that may still crash.
    doomed: BTreeSet<Id>,
    /// Each actor's unsynced saves, oldest first.
    queues: VecMap<Id, Vec<Unsynced<Msg, Storage>>>,
    /// The run's first failure of the refinement check. It is kept here, because this part of a
    /// system is interned and can gain a field.
    pub(super) broken: Option<&'static str>,
}

/// An unsynced save, and the outgoing messages that are held back until it is synced.
#[derive(Clone, Debug, Hash, PartialEq)]
struct Unsynced<Msg: 'static, Storage: 'static> {
    saved: Interned<Storage>,
    waiting: VecSet<Envelope<Interned<Msg>>>,
}

/// The [`Disks`] of actors `A`.
pub type DisksOf<A> = Disks<<A as Actor>::Msg, <A as Actor>::Storage>;

/// An update to [`Disks`].
#[derive(Clone, Eq, Hash, PartialEq)]
pub(super) enum Change<Saved, Sent> {
    /// An actor queues a save.
    Save(Id, Saved),
    /// A message is held back until its sender's saves so far are synced.
    Wait(Sent),
    /// An actor's disk syncs the given number of its oldest pending saves.
    Sync(Id, usize),
    /// An actor crashes and loses its unsynced saves.
    Lose(Id),
    /// The crash budget is used up, so no actor can crash any more.
    SpareAll,
    /// A handler call fails the refinement check, with this description.
    Break(&'static str),
}

/// A [`Change`] to the disks of actors `A`.
pub(super) type ChangeOf<A> =
    Change<Interned<<A as Actor>::Storage>, Envelope<Interned<<A as Actor>::Msg>>>;

impl<Msg: Ord, Storage> Disks<Msg, Storage> {
    /// Creates fully synced disks. Only the actors in `doomed` may crash.
    pub(super) fn new(doomed: BTreeSet<Id>) -> Self {
        Disks { doomed, queues: VecMap::new(), broken: None }
    }

    /// Returns whether an actor may still crash.
    pub(super) fn may_crash(&self, id: Id) -> bool {
        self.doomed.contains(&id)
    }

    /// Returns the outgoing messages that are held back until an actor's disk syncs.
    pub(super) fn waiting(&self, id: Id) -> impl Iterator<Item = &Envelope<Interned<Msg>>> {
        self.queues.get(&id).into_iter().flatten().flat_map(|unsynced| &*unsynced.waiting)
    }

    /// Returns the messages that the actor's next sync releases. They belong to its oldest save
    /// that has waiting messages.
    pub(super) fn released(&self, id: Id) -> impl Iterator<Item = &Envelope<Interned<Msg>>> {
        let mut queue = self.queues.get(&id).into_iter().flatten();
        queue.find(|unsynced| unsynced.is_awaited()).into_iter().flat_map(|oldest| &*oldest.waiting)
    }

    /// Returns whether all saves of an actor are synced.
    pub(super) fn have_all_of(&self, id: Id) -> bool {
        self.queues.get(&id).is_none()
    }

    /// Returns the actors with a message that waits for a sync.
    pub(super) fn awaited(&self) -> impl Iterator<Item = Id> {
        let is_awaited = |queue: &Vec<_>| queue.iter().any(Unsynced::is_awaited);
        self.queues.iter().filter(move |(_, queue)| is_awaited(queue)).map(|(id, _)| *id)
    }

    /// Counts an actor's oldest unsynced saves, stopping at the first save that an outgoing message
    /// is waiting for.
    pub(super) fn silent(&self, id: Id) -> usize {
        let queue = self.queues.get(&id).into_iter().flatten();
        queue.take_while(|unsynced| !unsynced.is_awaited()).count()
    }

    /// Returns an actor's unsynced saves except the newest. A crash may leave any of them on disk.
    pub(super) fn between(&self, id: Id) -> impl Iterator<Item = Interned<Storage>> {
        let queue = self.queues.get(&id).into_iter().flatten();
        queue.rev().skip(1).map(|unsynced| unsynced.saved)
    }

    /// Returns an actor's newest save, unless it is synced.
    pub fn newest(&self, id: Id) -> Option<Interned<Storage>> {
        Some(self.queues.get(&id)?.last()?.saved)
    }

    /// Returns the last of an actor's `count` oldest unsynced saves.
    pub(super) fn newest_of(&self, id: Id, count: usize) -> Option<Interned<Storage>> {
        Some(self.queues.get(&id)?.iter().take(count).next_back()?.saved)
    }

    /// Applies an update to the queues or to the set of actors that may crash.
    pub(super) fn change(&mut self, change: Change<Interned<Storage>, Envelope<Interned<Msg>>>) {
        match change {
            Change::Save(id, saved) => {
                let unsynced = Unsynced { saved, waiting: VecSet::new() };
                match self.queues.get_mut(&id) {
                    Some(queue) => queue.push(unsynced),
                    None => self.queues.insert(id, vec![unsynced]),
                }
            }
            Change::Wait(envelope) => {
                let queue = self.queues.get_mut(&envelope.src);
                if let Some(newest) = queue.and_then(|queue| queue.last_mut()) {
                    newest.waiting.insert(envelope);
                }
            }
            Change::Sync(id, count) => {
                if let Some(queue) = self.queues.get_mut(&id).filter(|it| it.len() > count) {
                    queue.drain(..count);
                } else {
                    self.queues.remove(&id);
                }
            }
            Change::Lose(id) => drop(self.queues.remove(&id)),
            Change::SpareAll => self.doomed.clear(),
            Change::Break(failure) => self.broken = self.broken.or(Some(failure)),
        }
    }
}

impl<Msg: Ord, Storage> Unsynced<Msg, Storage> {
    fn is_awaited(&self) -> bool {
        !self.waiting.is_empty()
    }
}
