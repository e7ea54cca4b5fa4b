//! The pending input and output of the current loop iteration.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use stateright::actor::{Actor, Envelope, Id};

use super::inbox::Waiting;
use super::{RequestId, SendRules, Shaper};

/// How many of the latest outgoing messages are checked to see whether a new message supersedes
/// them.
const SUPERSEDE_LOOKBACK: usize = 4;

/// A message that an actor has emitted, but that the driver has not yet passed on for delivery.
pub(super) struct Outgoing<Msg> {
    /// The commit that must be durable before the message is released.
    pub after: u64,
    pub src: Id,
    pub dst: Id,
    pub msg: Box<Msg>,
}

/// The turn in progress.
#[derive(Clone, Copy, Default)]
pub(super) struct Current {
    /// The turn's reading of the actors' clock.
    pub now: Duration,
    /// When the turn began, if it may detach steps.
    pub began: Option<Instant>,
    /// Whether a detached step of an earlier turn is still running.
    pub is_beside_step: bool,
    pub fired: u64,
    pub delivered: u64,
}

/// State that a driver's actors share during a loop iteration.
pub(super) struct Iteration<A: Actor> {
    /// The actors' ids, by index.
    pub ids: Vec<Id>,
    /// Messages to handle.
    pub queue: VecDeque<Waiting<A::Msg>>,
    /// Messages sent in this iteration, except those that went straight to `queue`.
    pub outgoing: Vec<Outgoing<A::Msg>>,
    /// Each actor's newest save that is not yet submitted to the disk thread.
    pub saves: Vec<(usize, A::Storage)>,
    /// When the first of `saves` was made.
    pub since: Duration,
    /// Whether an outgoing message depends on `saves`, which must then be submitted without delay.
    pub urgent: bool,
    /// Whether the actors are starting or handling a barrier message (see `SendRules::barrier`). If
    /// so, every outgoing message waits until its actor's saves are durable.
    pub at_barrier: bool,
    /// The commit number under which `saves` will be submitted.
    pub commit: u64,
    /// The last commit that was durable when the iteration began.
    pub durable: u64,
    pub releases: SendRules<A>,
    pub shaper: Option<Box<dyn Shaper<A>>>,
    /// The request that a detached step is executing.
    pub running: Option<RequestId>,
    pub rng: fastrand::Rng,
    pub random_delay: Range<Duration>,
}

impl<A: Actor> Iteration<A> {
    /// Records an actor's save, replacing its earlier one.
    pub fn save(&mut self, index: usize, storage: A::Storage, now: Duration) {
        if self.saves.is_empty() {
            self.since = now;
        }
        match self.saves.iter_mut().find(|(other, _)| *other == index) {
            Some((_, save)) => *save = storage,
            None => self.saves.push((index, storage)),
        }
    }

    /// Queues a message from an actor whose newest save is in commit `saved`.
    pub fn send(
        &mut self,
        actor: &A,
        saved: u64,
        (src, dst): (Id, Id),
        msg: Box<A::Msg>,
        now: Duration,
    ) {
        let sent = Envelope { src, dst, msg: &*msg };
        if self.shaper.as_mut().is_some_and(|shaper| !shaper.sends(sent, &self.ids, now))
            || self.is_running(&msg)
        {
            return;
        }
        let waits = saved > self.durable
            && (self.at_barrier || !(self.releases.leaves_at_once)(actor, src, dst, &msg));
        self.urgent |= waits && saved == self.commit;
        let after = if waits { saved } else { 0 };
        match self.index(dst) {
            Some(index) if after == 0 => {
                self.queue.push_back(Waiting::new(index, src, msg, 0));
            }
            _ => {
                let latest = self.outgoing.iter_mut().rev().take(SUPERSEDE_LOOKBACK);
                let covers = self.releases.covers;
                let mut covered = latest.filter(|outgoing| {
                    (outgoing.src, outgoing.dst) == (src, dst) && covers(actor, &outgoing.msg, &msg)
                });
                match covered.next() {
                    Some(outgoing) => (outgoing.after, outgoing.msg) = (after, msg),
                    None => self.outgoing.push(Outgoing { after, src, dst, msg }),
                }
            }
        }
    }

    /// Returns whether a message repeats the request that is being executed.
    fn is_running(&self, msg: &A::Msg) -> bool {
        self.running.is_some()
            && self.running == self.shaper.as_ref().and_then(|it| it.request(msg))
    }

    /// Returns the index of an actor, if this driver runs it.
    pub fn index(&self, id: Id) -> Option<usize> {
        self.ids.iter().position(|other| *other == id)
    }
}

/// Outgoing messages that are held until a disk commit is durable, grouped by commit number.
pub(super) struct Held<Msg> {
    /// Number of the commit that the messages in `lists[0]` are waiting for.
    first: u64,
    lists: VecDeque<Vec<Outgoing<Msg>>>,
    /// An empty list whose allocation is reused.
    spare: Vec<Outgoing<Msg>>,
    /// Total number of held messages.
    pub count: usize,
}

impl<Msg> Held<Msg> {
    pub fn new() -> Self {
        Self { first: 1, lists: VecDeque::new(), spare: Vec::new(), count: 0 }
    }

    /// Holds a message until the commit that it depends on is durable.
    pub fn keep(&mut self, outgoing: Outgoing<Msg>) {
        // Few commits are in flight at once, so this index is small.
        let at = (outgoing.after - self.first) as usize;
        while self.lists.len() <= at {
            self.lists.push_back(std::mem::take(&mut self.spare));
        }
        self.lists[at].push(outgoing);
        self.count += 1;
    }

    /// Passes the messages whose commits are durable to `take`, in order.
    pub fn release(&mut self, durable: u64, mut take: impl FnMut(Outgoing<Msg>)) {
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
            held.keep(Outgoing { after, src: id, dst: id, msg: Box::new(msg) });
        }
        let mut went = String::new();
        held.release(0, |outgoing| went.push(*outgoing.msg));
        assert_eq!((&*went, held.count), ("", 4));
        held.release(3, |outgoing| went.push(*outgoing.msg));
        assert_eq!((&*went, held.count), ("abc", 1));
        held.keep(Outgoing { after: 5, src: id, dst: id, msg: Box::new('e') });
        held.release(9, |outgoing| went.push(*outgoing.msg));
        held.keep(Outgoing { after: 10, src: id, dst: id, msg: Box::new('f') });
        held.release(10, |outgoing| went.push(*outgoing.msg));
        assert_eq!((&*went, held.count), ("abcdef", 0));
    }
}
