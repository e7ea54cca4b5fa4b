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
use chainring_model::ring::{Ballot, Msg, NodeState, Timer};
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
    is_published: bool,
}

impl Round {
    /// Updates the round and the published results from a replica's step.
    pub(super) fn observe(
        &mut self,
        step: &StepOf<'_>,
        node: &NodeState<StoreOf<RingProtocol>>,
        results: &mut Repairs,
    ) {
        match step.event {
            Event::Timeout { timer: Timer::Repair, .. } => {
                if node.walk.begins_round() {
                    self.publish(results);
                    let began = node.view.is_stable().then(Instant::now);
                    *self = Round { began, ..Round::default() };
                }
            }
            Event::Deliver { src, msg: Msg::Compared(Compared { rows, .. }) } => {
                *self.asked.entry(*src).or_default() -= 1;
                // The replica does not fetch an absent key whose ballot is at or below the ballot
                // up to which it has purged tombstones. Count such a key as missing anyway.
                for row in rows.iter().flatten().filter(|row| row.is_live) {
                    let is_kept_out = row.accepted <= node.floors.ballot && {
                        let held = node.register(position(&row.key), &row.key);
                        held.accepted == Ballot::default()
                    };
                    if is_kept_out && self.missing.len() < MAX_MISSING {
                        self.missing.insert(row.key.clone());
                    }
                }
            }
            Event::Deliver { msg: Msg::Copies(Copies { rows, .. }), .. } => {
                results.copied += rows.len() as u64;
                for row in rows {
                    self.missing.remove(&row.key);
                }
            }
            Event::Deliver { msg: Msg::Accept(Accept { key, .. }), .. }
                if !self.missing.is_empty() =>
            {
                self.missing.remove(key);
            }
            _ => return,
        }
        for command in step.out {
            match command {
                Command::Send(dst, Msg::Compare(_)) => {
                    *self.asked.entry(*dst).or_default() += 1;
                }
                Command::Send(_, Msg::Want(Want { keys, .. }))
                    if self.missing.len() < MAX_MISSING =>
                {
                    self.missing.extend(keys.iter().cloned());
                }
                _ => {}
            }
        }
        results.behind = self.missing.len();
        let is_answered = self.asked.values().all(|left| *left <= 0);
        if node.walk.upto.is_none() && !node.walk.copied && is_answered && self.missing.is_empty() {
            self.publish(results);
        }
    }

    /// Returns whether the replica is known to be out of date for any key.
    pub(super) fn misses_keys(&self) -> bool {
        !self.missing.is_empty()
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
