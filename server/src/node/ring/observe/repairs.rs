//! Tracks a replica's anti-entropy progress, for `chainring status` and `INFO`.
//!
//! The replica keeps no statistics about anti-entropy rounds (see the model's `node/repair.rs`), so
//! they are derived from its steps.

use super::StepOf;
use crate::node::protocol::StoreOf;
use crate::node::ring::RingProtocol;
use chainring_model::kv::Key;
use chainring_model::ring::msg::{Accept, Compared, Copies, Want};
use chainring_model::ring::place::position;
use chainring_model::ring::{AcceptorState, Ballot, Content, Message, Timer};
use chainring_runtime::driver::Event;
use stateright::actor::{Command, Id};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::{Duration, Instant};

/// Number of missing keys at which tracking stops and the count saturates.
const MAX_MISSING: usize = 100_000;

/// The results of a replica's anti-entropy rounds.
#[derive(Clone, Debug, Default)]
pub(crate) struct Repairs {
    /// When the last anti-entropy round ended.
    pub ended: Option<Instant>,
    /// Duration of the last anti-entropy round.
    pub took: Duration,
    /// The replicas that failed to answer a request in the last anti-entropy round.
    pub unheard: BTreeSet<Id>,
    /// Number of keys for which this replica is known to be out of date.
    pub behind: usize,
    /// Number of registers received as repairs since the node started.
    pub copied: u64,
}

/// The progress of the current anti-entropy round.
#[derive(Default)]
pub(super) struct Round {
    began: Option<Instant>,
    /// The number of unanswered `Compare` requests to each other replica.
    asked: BTreeMap<Id, i64>,
    /// Keys of which another replica has a newer version that has not arrived yet.
    missing: HashSet<Key>,
    /// The keys that the last round left missing, and that this one has not come across yet.
    earlier: HashSet<Key>,
    is_published: bool,
}

impl Round {
    /// Updates the round and the published results from a replica's step.
    pub(super) fn observe(
        &mut self,
        step: &StepOf<'_>,
        node: &AcceptorState<StoreOf<RingProtocol>>,
        results: &mut Repairs,
    ) {
        match step.event {
            Event::Timeout { timer: Timer::Repair, .. } => {
                if node.walk.begins_round() {
                    self.publish(results);
                    let began = node.view.is_stable().then(Instant::now);
                    let earlier = std::mem::take(&mut self.missing);
                    *self = Round { began, earlier, ..Round::default() };
                }
            }
            Event::Deliver { src, msg: Message::Compared(Compared { rows, .. }) } => {
                *self.asked.entry(*src).or_default() -= 1;
                // The replica does not fetch an absent key whose ballot is at or below the ballot
                // up to which it has purged tombstones. Count such a key as missing anyway.
                for row in rows.iter().flatten().filter(|row| row.is_live) {
                    let is_kept_out = row.accepted <= node.floors.ballot && {
                        let held = node.register(position(&row.key), &row.key);
                        held.accepted == Ballot::default()
                    };
                    if is_kept_out {
                        self.add(&row.key);
                    }
                }
            }
            Event::Deliver { msg: Message::Copies(Copies { rows, .. }), .. } => {
                results.copied += rows.len() as u64;
                for row in rows {
                    self.remove_if_stored(node, &row.key, row.accepted, &row.content);
                }
            }
            Event::Deliver { msg, .. } if self.misses_keys() && !msg.proposals().is_empty() => {
                for Accept { key, ballot, content, .. } in msg.proposals() {
                    self.remove_if_stored(node, key, *ballot, content);
                }
            }
            _ => return,
        }
        for command in step.out {
            match command {
                Command::Send(dst, Message::Compare(_)) => {
                    *self.asked.entry(*dst).or_default() += 1;
                }
                Command::Send(_, Message::Want(Want { keys, .. })) => {
                    keys.iter().for_each(|key| self.add(key));
                }
                _ => {}
            }
        }
        let is_answered = self.asked.values().all(|left| *left <= 0);
        if node.walk.upto.is_none() && !node.walk.copied && is_answered && self.missing.is_empty() {
            self.earlier.clear();
            self.publish(results);
        }
        results.behind = self.missing.len() + self.earlier.len();
    }

    fn add(&mut self, key: &Key) {
        if self.missing.len() < MAX_MISSING {
            self.earlier.remove(key);
            self.missing.insert(key.clone());
        }
    }

    /// Stops counting a key whose content has arrived, unless the replica has refused a live one.
    /// A purge between a `Want` and its answer can raise the floor above it.
    fn remove_if_stored(
        &mut self,
        node: &AcceptorState<StoreOf<RingProtocol>>,
        key: &Key,
        ballot: Ballot,
        content: &Content,
    ) {
        if (self.missing.contains(key) || self.earlier.contains(key))
            && (content.value.is_none() || node.register(position(key), key).accepted >= ballot)
        {
            self.missing.remove(key);
            self.earlier.remove(key);
        }
    }

    /// Returns whether the replica is known to be out of date for any key.
    pub(super) fn misses_keys(&self) -> bool {
        !self.missing.is_empty() || !self.earlier.is_empty()
    }

    /// Publishes the anti-entropy round's results once, when the round ends or the next round
    /// starts.
    fn publish(&mut self, results: &mut Repairs) {
        let Some(began) = self.began.filter(|_| !self.is_published) else { return };
        self.is_published = true;
        let left = self.asked.iter().filter(|(_, left)| **left > 0);
        results.unheard = left.map(|(id, _)| *id).collect();
        (results.ended, results.took) = (Some(Instant::now()), began.elapsed());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::ring::{Copied, Floors, Listed, Node, Register, Ring, Slice, View};

    /// A replica whose purges have raised its floor above the ballot of a live key that it lacks.
    #[test]
    fn a_key_counts_as_missing_until_it_is_stored() {
        let (id, src, key) = (Id::from(0), Id::from(1), Key::from("k"));
        let mut store = StoreOf::<RingProtocol>::in_memory();
        Node::init(&mut store, View::stable(1, Ring::of([id, src])));
        let mut node = Node::new(16, Default::default()).rescued(id, store).unwrap();
        let accepted = Ballot { epoch: 1, n: 1, ..Ballot::default() };
        node.floors = Floors { ballot: accepted, version: 0 };
        node.walk.upto = Some((1, key.clone()));
        let (mut round, mut results) = (Round::default(), Repairs::default());
        let mut behind = |node: &AcceptorState<_>, event: Event<_>| {
            let state = chainring_model::ring::ActorState::Stopped;
            let step = StepOf { id, now: Duration::ZERO, event: &event, state: &state, out: &[] };
            round.observe(&step, node, &mut results);
            results.behind
        };
        let rows = Some(vec![Listed { key: key.clone(), accepted, is_live: true }]);
        let msg =
            Message::Compared(Compared { epoch: 1, slice: Slice::default(), rows, looked: None });
        assert_eq!(behind(&node, Event::Deliver { src, msg }), 1);

        let content = Content { value: Some("v".into()), ..Content::default() };
        let rows =
            vec![Copied { key: key.clone(), accepted, voted: true, content: content.clone() }];
        let msg = Message::Copies(Copies { epoch: 1, rows, rest: Vec::new(), then: None });
        assert_eq!(behind(&node, Event::Deliver { src, msg: msg.clone() }), 1, "it was refused");
        assert_eq!(behind(&node, Event::Timeout { timer: Timer::Repair }), 1, "a new round");

        let copy = Register { promised: accepted, accepted, voted: false, content };
        Node::plant(&mut node.store, &key, copy);
        assert_eq!(behind(&node, Event::Deliver { src, msg }), 0);
    }
}
