//! The pending input and output of the current loop iteration.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use stateright::actor::{Actor, Id};

use super::inbox::Waiting;
use super::{Releases, Shaper};

/// Number of recent messages that are searched for one that a new message supersedes.
const COVERED: usize = 4;

/// A message that an actor has sent, and the driver has not yet released.
pub(super) struct Said<Msg> {
    /// The commit that must be durable before the message is released.
    pub after: u64,
    pub src: Id,
    pub dst: Id,
    pub msg: Msg,
}

/// State that a driver's actors share during a loop iteration.
pub(super) struct Hand<A: Actor> {
    /// The actors' ids, by index.
    pub ids: Vec<Id>,
    /// Messages to handle.
    pub queue: VecDeque<Waiting<A::Msg>>,
    /// Messages sent in this iteration, except those that went straight to `queue`.
    pub said: Vec<Said<A::Msg>>,
    /// Each actor's newest save that is not yet submitted to the disk thread.
    pub saves: Vec<(usize, A::Storage)>,
    /// When the first of `saves` was made.
    pub since: Duration,
    /// Whether a message waits for `saves`.
    pub urgent: bool,
    /// Whether a barrier is being handled: then every message waits for its actor's saves.
    pub at_barrier: bool,
    /// The commit number under which `saves` will be submitted.
    pub commit: u64,
    /// The last commit that was durable when the iteration began.
    pub durable: u64,
    pub releases: Releases<A>,
    pub shaper: Option<Box<dyn Shaper<A>>>,
    pub rng: fastrand::Rng,
    pub random_delay: Range<Duration>,
}

impl<A: Actor> Hand<A> {
    /// Records an actor's save, replacing its earlier one.
    pub fn save(&mut self, place: usize, storage: A::Storage, now: Duration) {
        if self.saves.is_empty() {
            self.since = now;
        }
        match self.saves.iter_mut().find(|(other, _)| *other == place) {
            Some((_, save)) => *save = storage,
            None => self.saves.push((place, storage)),
        }
    }

    /// Queues a message from an actor whose newest save is in commit `saved`.
    pub fn say(&mut self, actor: &A, saved: u64, (src, dst): (Id, Id), msg: A::Msg) {
        if self.shaper.as_ref().is_some_and(|shaper| shaper.drops(src, &msg)) {
            return;
        }
        let waits = saved > self.durable
            && (self.at_barrier || !(self.releases.leaves_at_once)(actor, src, dst, &msg));
        self.urgent |= waits && saved == self.commit;
        let after = if waits { saved } else { 0 };
        match self.place(dst) {
            Some(place) if after == 0 => {
                self.queue.push_back(Waiting { place, src, msg, bytes: 0 });
            }
            _ => {
                let latest = self.said.iter_mut().rev().take(COVERED);
                let covers = self.releases.covers;
                let mut covered = latest.filter(|said| {
                    (said.src, said.dst) == (src, dst) && covers(actor, &said.msg, &msg)
                });
                match covered.next() {
                    Some(said) => (said.after, said.msg) = (after, msg),
                    None => self.said.push(Said { after, src, dst, msg }),
                }
            }
        }
    }

    /// Returns the index of an actor, if this driver runs it.
    pub fn place(&self, id: Id) -> Option<usize> {
        self.ids.iter().position(|other| *other == id)
    }
}

/// Messages that wait for commits, by the number of the commit.
pub(super) struct Held<Msg> {
    /// The commit that `lists[0]` waits for.
    first: u64,
    lists: VecDeque<Vec<Said<Msg>>>,
    /// An emptied list, to be filled again.
    spare: Vec<Said<Msg>>,
    /// Total number of held messages.
    pub count: usize,
}

impl<Msg> Held<Msg> {
    pub fn new() -> Self {
        Self { first: 1, lists: VecDeque::new(), spare: Vec::new(), count: 0 }
    }

    /// Keeps a message whose commit is not durable.
    pub fn keep(&mut self, said: Said<Msg>) {
        // Few commits are in flight at once, so this index is small.
        let at = (said.after - self.first) as usize;
        while self.lists.len() <= at {
            self.lists.push_back(std::mem::take(&mut self.spare));
        }
        self.lists[at].push(said);
        self.count += 1;
    }

    /// Passes the messages whose commits are durable to `take`, in order.
    pub fn release(&mut self, durable: u64, mut take: impl FnMut(Said<Msg>)) {
        while self.first <= durable {
            self.first += 1;
            let Some(mut list) = self.lists.pop_front() else { continue };
            self.count -= list.len();
            list.drain(..).for_each(&mut take);
            self.spare = list;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_held_goes_when_its_commit_is_durable_in_order() {
        let mut held = Held::new();
        let id = Id::from(0);
        for (after, msg) in [(2, 'b'), (1, 'a'), (2, 'c'), (4, 'd')] {
            held.keep(Said { after, src: id, dst: id, msg });
        }
        let mut went = String::new();
        held.release(0, |said| went.push(said.msg));
        assert_eq!((&*went, held.count), ("", 4));
        held.release(3, |said| went.push(said.msg));
        assert_eq!((&*went, held.count), ("abc", 1));
        held.keep(Said { after: 5, src: id, dst: id, msg: 'e' });
        held.release(9, |said| went.push(said.msg));
        held.keep(Said { after: 10, src: id, dst: id, msg: 'f' });
        held.release(10, |said| went.push(said.msg));
        assert_eq!((&*went, held.count), ("abcdef", 0));
    }
}
