//! Disks that take their time: a crash loses what was saved last.
//!
//! In a model an actor's step is atomic: it saves, and the save is durable. Where some messages of
//! an actor leave before that (see [`release`](chainring_model::release)), this is too simple,
//! because a crash may take back what other actors have heard. So in a model with *slow* disks each
//! save waits in a queue of its actor, together with the messages that have to wait for it:
//!
//! - A *sync* makes the oldest save durable and releases its messages.
//! - A crash loses the queue.
//! - A message of an actor to itself is heard in the step that releases it, once. In a model whose
//!   actors [hear late](super::checked::Checked::hearing_late) it is heard at any later time.
//!
//! When a disk syncs is left open only where a crash can tell: see [`reduce`](super::reduce),
//! section "Slow disks". A save stays in the queue even if no message waits for it, because a crash
//! may lose it together with a later save whose messages have left. Two mutants escape a model that
//! forgets such saves.

use super::intern::Interned;
use crate::sorted::{VecMap, VecSet};
use stateright::actor::{Actor, Envelope, Id};
use std::collections::BTreeSet;

/// What actors have saved, and no disk has yet.
#[derive(Clone, Debug, Hash, PartialEq)]
pub struct Disks<Msg: 'static, Storage: 'static> {
    /// The actors that may still crash.
    doomed: BTreeSet<Id>,
    /// Of each actor, the oldest first.
    queues: VecMap<Id, Vec<Unsynced<Msg, Storage>>>,
}

/// A save, and the messages that wait for it.
#[derive(Clone, Debug, Hash, PartialEq)]
struct Unsynced<Msg: 'static, Storage: 'static> {
    saved: Interned<Storage>,
    waiting: VecSet<Envelope<Interned<Msg>>>,
}

/// Of these actors.
pub type DisksOf<A> = Disks<<A as Actor>::Msg, <A as Actor>::Storage>;

/// What can happen to disks.
#[derive(Clone, Eq, Hash, PartialEq)]
pub(super) enum Change<Saved, Sent> {
    /// When an actor saves this.
    Save(Id, Saved),
    /// When a message has to wait for what its actor has saved so far.
    Wait(Sent),
    /// When the disk of an actor has so many more of its saves.
    Sync(Id, usize),
    /// When an actor crashes.
    Lose(Id),
    /// When no actor can crash any more.
    SpareAll,
}

/// To the disks of these actors.
pub(super) type ChangeOf<A> =
    Change<Interned<<A as Actor>::Storage>, Envelope<Interned<<A as Actor>::Msg>>>;

impl<Msg: Ord, Storage> Disks<Msg, Storage> {
    /// Disks that have everything, of actors of which these may crash.
    pub(super) fn new(doomed: BTreeSet<Id>) -> Self {
        Disks { doomed, queues: VecMap::new() }
    }

    /// Whether an actor may still crash.
    pub(super) fn may_crash(&self, id: Id) -> bool {
        self.doomed.contains(&id)
    }

    /// The messages that wait for an actor's disk.
    pub(super) fn waiting(&self, id: Id) -> impl Iterator<Item = &Envelope<Interned<Msg>>> {
        self.queues.get(&id).into_iter().flatten().flat_map(|unsynced| &*unsynced.waiting)
    }

    /// The messages that leave when the disk of an actor has the oldest save that any waits for.
    pub(super) fn released(&self, id: Id) -> impl Iterator<Item = &Envelope<Interned<Msg>>> {
        let mut queue = self.queues.get(&id).into_iter().flatten();
        queue.find(|unsynced| unsynced.is_awaited()).into_iter().flat_map(|oldest| &*oldest.waiting)
    }

    /// Whether the disk of an actor has everything.
    pub(super) fn have_all_of(&self, id: Id) -> bool {
        self.queues.get(&id).is_none()
    }

    /// The actors whose disks lack something that a message waits for.
    pub(super) fn awaited(&self) -> impl Iterator<Item = Id> {
        let is_awaited = |queue: &Vec<_>| queue.iter().any(Unsynced::is_awaited);
        self.queues.iter().filter(move |(_, queue)| is_awaited(queue)).map(|(id, _)| *id)
    }

    /// How many of the oldest saves of an actor no message waits for.
    pub(super) fn silent(&self, id: Id) -> usize {
        let queue = self.queues.get(&id).into_iter().flatten();
        queue.take_while(|unsynced| !unsynced.is_awaited()).count()
    }

    /// What a crash may leave of an actor, beside its newest save and what its disk has.
    pub(super) fn between(&self, id: Id) -> impl Iterator<Item = Interned<Storage>> {
        let queue = self.queues.get(&id).into_iter().flatten();
        queue.rev().skip(1).map(|unsynced| unsynced.saved)
    }

    /// The newest save of an actor, if its disk lacks it.
    pub fn newest(&self, id: Id) -> Option<Interned<Storage>> {
        Some(self.queues.get(&id)?.last()?.saved)
    }

    /// The newest of so many of the oldest saves of an actor.
    pub(super) fn newest_of(&self, id: Id, count: usize) -> Option<Interned<Storage>> {
        Some(self.queues.get(&id)?.iter().take(count).next_back()?.saved)
    }

    /// Something happens to the disks.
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
        }
    }
}

impl<Msg: Ord, Storage> Unsynced<Msg, Storage> {
    fn is_awaited(&self) -> bool {
        !self.waiting.is_empty()
    }
}
