//! Holds the promises of an absent key until all replicas have answered, as the nodes of 0.1.10
//! did, and gives the gateway the highest version first. `ring/gateway/absent.rs` says why.
//!
//! In a group the first promise passes, since the gateway may wait for it before it asks further.
//! This only delays and reorders messages, so safety does not depend on it.

use super::{Msg, RingState};
use crate::kv::OpId;
use crate::ring::group::KeyPromise;
use crate::ring::place::position;
use crate::ring::{Ballot, Content, Pending, Phase, View};
use stateright::actor::Id;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The longest wait for further promises, once a quorum has promised.
const MAX_WAIT: Duration = Duration::from_millis(50);

/// A replica that answers within this time after the quorum is prompt.
const PROMPT: Duration = Duration::from_millis(5);

/// A replica is no longer awaited when it has cost this much time since it was last prompt.
const PATIENCE: Duration = Duration::from_millis(200);

/// A rule that a mutant can disable.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Rule {
    /// The promises of all replicas are awaited.
    AllAwaited,
}

/// A replica's answer to a `Prepare`.
pub struct Arrival<'a> {
    ballot: Ballot,
    /// If the answer is a promise that the gateway needs, and all so far show an absent key.
    absent: Option<Absent<'a>>,
}

struct Absent<'a> {
    version: u64,
    view: &'a View,
    position: u64,
    /// The replicas whose promises the gateway has already.
    counted: &'a BTreeSet<Id>,
}

impl<'a> Arrival<'a> {
    /// Describes a message for an actor in this state, if it is a promise or a refusal.
    pub fn of<S>(state: &'a RingState<S>, msg: &Msg) -> Option<Self> {
        match msg {
            Msg::Promise(it) => Self::of_promise(state, it.id, it.ballot, it.accepted, &it.content),
            Msg::Refuse(it) => Some(Arrival { ballot: it.ballot, absent: None }),
            _ => None,
        }
    }

    /// Describes a promise in a group.
    pub(crate) fn in_group<S>(state: &'a RingState<S>, promise: &KeyPromise) -> Self {
        let KeyPromise { id, ballot, accepted, content, .. } = promise;
        let arrival = content
            .as_ref()
            .and_then(|content| Self::of_promise(state, *id, *ballot, *accepted, content));
        let absent = arrival.and_then(|it| it.absent).filter(|it| !it.counted.is_empty());
        Arrival { ballot: *ballot, absent }
    }

    fn of_promise<S>(
        state: &'a RingState<S>,
        id: OpId,
        of: Ballot,
        shown: Ballot,
        Content { version, .. }: &Content,
    ) -> Option<Self> {
        let RingState::Gateway(gateway) = state else { return None };
        let absent = match (shown == Ballot::default()).then(|| gateway.pending(&id)).flatten() {
            Some(Pending {
                key,
                phase: Phase::Preparing { ballot, promised, accepted, .. },
                ..
            }) if (*ballot, *accepted) == (of, shown) => {
                let (version, view) = (*version, &gateway.view);
                Some(Absent { version, view, position: position(key), counted: promised })
            }
            _ => None,
        };
        Some(Arrival { ballot: of, absent })
    }
}

/// The promises that a node holds back from its gateway. `T` is a message.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Promises<T> {
    /// The round trip to the farthest replica, by which a quorum may take longer.
    pub(crate) round_trip: Duration,
    attempts: BTreeMap<Ballot, Attempt<T>>,
    /// When each attempt's wait ends.
    ends: BTreeSet<(Duration, Ballot)>,
    ready: VecDeque<T>,
    late: BTreeMap<Id, Lateness>,
    without: Option<Rule>,
}

#[derive(Clone, Debug, Eq, Hash, PartialEq)]
struct Attempt<T> {
    /// Each replica's promise, with its version.
    held: BTreeMap<Id, (u64, T)>,
    missing: BTreeSet<Id>,
    /// When a quorum had promised.
    quorum: Option<Duration>,
    end: Duration,
}

#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
struct Lateness {
    /// The time spent on waiting for the replica. Waits that overlap count once.
    cost: Duration,
    counted_until: Duration,
    /// The last attempt that went on without it, and when that had its quorum.
    skipped: Option<(Ballot, Duration)>,
}

impl<T> Promises<T> {
    /// Creates an empty queue. `without` is the disabled rule of a mutant.
    pub fn new(without: Option<Rule>) -> Self {
        let (round_trip, attempts, ends, ready, late) = Default::default();
        Promises { round_trip, attempts, ends, ready, late, without }
    }

    /// Keeps a message from `src`, or returns it to be handled before any that is released.
    pub fn hold(&mut self, src: Id, arrival: Arrival<'_>, msg: T, now: Duration) -> Option<T> {
        let Arrival { ballot, absent } = arrival;
        self.time(src, ballot, absent.is_some(), now);
        let Some(Absent { version, view, position, counted }) = absent else {
            self.finish(ballot);
            return Some(msg);
        };
        let attempt = self.attempts.entry(ballot).or_insert_with(|| Attempt {
            held: BTreeMap::new(),
            missing: view.replicas(position),
            quorum: None,
            end: now,
        });
        attempt.held.insert(src, (version, msg));
        attempt.missing.retain(|id| *id != src && !counted.contains(id));
        if attempt.quorum.is_none() {
            let has_promised = |id| !attempt.missing.contains(&id);
            attempt.quorum = view.is_quorum(position, has_promised).then_some(now);
            self.ends.remove(&(attempt.end, ballot));
            // Without a quorum the gateway could do nothing, so a longer wait costs nothing.
            attempt.end = now + attempt.quorum.map_or(PATIENCE + self.round_trip, |_| MAX_WAIT);
            self.ends.insert((attempt.end, ballot));
        }
        let is_late = |id| self.late.get(id).is_some_and(|it| it.cost >= PATIENCE);
        if attempt.quorum.is_some()
            && (attempt.missing.iter().all(is_late) || !self.keeps(Rule::AllAwaited))
        {
            self.skip_missing(ballot, now);
        }
        None
    }

    /// Returns the next message for the gateway, if its time has come.
    pub fn release(&mut self, now: Duration) -> Option<T> {
        if let Some((end, ballot)) = self.ends.first().copied().filter(|(end, _)| *end <= now) {
            self.skip_missing(ballot, end);
        }
        self.ready.pop_front()
    }

    /// Returns when [`Self::release`] has a message.
    pub fn due(&self) -> Option<Duration> {
        self.ready.front().map(|_| Duration::ZERO).or(self.ends.first().map(|it| it.0))
    }

    /// Notes whether a replica's answer was prompt.
    fn time(&mut self, src: Id, ballot: Ballot, is_needed: bool, now: Duration) {
        let skipped = self.late.get(&src).and_then(|it| it.skipped).filter(|it| it.0 == ballot);
        let quorum = self.attempts.get(&ballot).and_then(|it| it.quorum);
        match quorum.or(skipped.map(|it| it.1)).or(is_needed.then_some(now)) {
            // Jitter grows with the distance.
            Some(quorum) if now <= quorum + PROMPT.max(self.round_trip / 4) => {
                _ = self.late.remove(&src)
            }
            Some(quorum) => self.late.entry(src).or_default().add(quorum, now),
            None => {}
        }
    }

    fn skip_missing(&mut self, ballot: Ballot, now: Duration) {
        let Some((missing, Some(quorum))) = self.finish(ballot) else { return };
        for replica in missing {
            let late = self.late.entry(replica).or_default();
            late.add(quorum, now);
            late.skipped = Some((ballot, quorum));
        }
    }

    /// Releases an attempt's promises. Returns who is missing, and since when.
    fn finish(&mut self, ballot: Ballot) -> Option<(BTreeSet<Id>, Option<Duration>)> {
        let Attempt { held, missing, quorum, end } = self.attempts.remove(&ballot)?;
        self.ends.remove(&(end, ballot));
        let mut held = Vec::from_iter(held.into_values());
        held.sort_by_key(|(version, _)| Reverse(*version));
        self.ready.extend(held.into_iter().map(|(_, msg)| msg));
        Some((missing, quorum))
    }

    fn keeps(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }
}

impl Lateness {
    fn add(&mut self, from: Duration, to: Duration) {
        self.cost += to.saturating_sub(from.max(self.counted_until));
        self.counted_until = to;
    }
}

#[cfg(test)]
mod tests;
