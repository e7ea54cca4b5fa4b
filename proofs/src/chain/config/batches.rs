//! Chain models whose clients send batches, as nodes do, and the properties that they add.
//!
//! Replicas run the [simplified state machine](crate::machine). They notify a commit listener if
//! any batch publishes a message, and in random walks.

use super::{Client, Config, Stored};
use crate::chain::access::{SystemAccess, World, messages, replicas};
use crate::chain::invariants::{
    changes_of_batches, executed_on_prefix, one_moment, scanned_learners, serializable,
    small_changes, told_committed,
};
use crate::claim::Claim;
use crate::machine::{parse, single};
use chainring_model::chain::msg::{Reply, Request};
use chainring_model::chain::{ActorState, Key as RowKey, Message};
use chainring_model::kv::{Batch, Key, Op, Value};
use stateright::Property;

/// The condition of a reachability check.
type Condition<W> = fn(&W, &<W as stateright::Model>::State) -> bool;

impl Client {
    /// Creates a client that sends these batches and reads from the tail.
    pub(in crate::chain) fn sending(batches: impl IntoIterator<Item = (Key, Op)>) -> Self {
        Client { lanes: vec![batches.into_iter().collect()], ..Client::new([]) }
    }
}

impl Config {
    /// Sends each operation as a [batch of a single command](single), and lets the coordinators
    /// follow the rules for changing their set.
    #[doc(hidden)]
    pub fn in_batches(mut self) -> Self {
        for (key, op) in self.clients.iter_mut().flat_map(|client| &mut client.lanes).flatten() {
            single::convert_for_chain(key, op);
        }
        self
    }

    fn lanes(&self) -> impl Iterator<Item = &Vec<(Key, Op)>> {
        self.clients.iter().flat_map(|client| &client.lanes)
    }

    fn batches(&self) -> impl Iterator<Item = &Batch> {
        self.lanes().flatten().filter_map(|(_, op)| op.batch())
    }

    fn has_command(&self, name: &str) -> bool {
        let mut runs = self.batches().flat_map(|batch| &batch.runs);
        runs.any(|run| parse(run).1.iter().any(|words| words[0] == name))
    }

    /// Returns whether any client sends a batch.
    pub(crate) fn has_batches(&self) -> bool {
        self.batches().next().is_some()
    }

    /// Returns whether any client sends a batch that is more than a single command.
    pub(super) fn has_runs(&self) -> bool {
        self.batches().any(|batch| single::parse(&batch.runs).is_none())
    }

    /// Returns whether clients send only single operations, as programs of earlier releases do.
    /// Replicas then have no state machine.
    pub(in crate::chain) fn has_only_operations(&self) -> bool {
        !self.clients.is_empty() && !self.has_batches()
    }

    /// Returns whether the coordinators follow the rules for changing their set.
    pub(crate) fn is_reconfigurable(&self) -> bool {
        !self.has_only_operations() || self.plan().is_some()
    }

    /// Returns whether replicas send commit notices to a listener.
    pub(in crate::chain) fn has_listener(&self) -> bool {
        self.has_command("publish") || self.is_unbounded && self.has_batches()
    }

    /// Adds the batch properties to `claims`, if any client sends a batch. *Strictly serializable*
    /// takes the place of *linearizable* unless each batch is a single command.
    pub(in crate::chain) fn with_claims_of_batches<W: World>(
        &self,
        mut claims: Vec<Property<W>>,
    ) -> Vec<Property<W>> {
        if !self.has_batches() {
            return claims;
        }
        // A faulty disk is no prefix of the log.
        claims.extend(self.faulty_disk.is_none().then(executed_on_prefix));
        claims.extend(self.has_listener().then(told_committed));
        if !self.has_runs() {
            return claims;
        }
        claims.retain(|claim| claim.name != Claim::Linearizable.name());
        claims.insert(0, serializable());
        claims.extend(self.replays_for_learners().then(one_moment));
        claims.extend((self.joiners > 0 || self.views > 1).then(small_changes));
        if !self.reached.is_empty() {
            claims.extend(self.reachable());
        }
        claims
    }

    /// Returns whether the model can have a learner, and retains a log from which to compute the
    /// learner's expected rows.
    fn replays_for_learners(&self) -> bool {
        (self.joiners > 0 || self.views > 1) && self.retained > 0 && self.stored == Stored::Nothing
    }

    /// Returns the reachability checks that apply to the clients' commands.
    fn reachable<W: World>(&self) -> impl Iterator<Item = Property<W>> {
        let writes = |op: &Op| op.batch().is_some_and(|batch| !batch.is_read);
        let writers = self.lanes().filter(|lane| lane.iter().any(|(_, op)| writes(op))).count();
        let reads = || self.batches().filter(|batch| batch.is_read);
        let is_mixed = self.lanes().flatten().any(|(_, op)| op.is_plain());
        let learns = self.replays_for_learners() && self.taught;
        let all: [(bool, &str, Condition<W>); 13] = [
            (true, "a batch is executed", |_, state| has_executed(W::system(state), 1)),
            (writers > 1, "a batch is executed behind an uncommitted one", |_, state| {
                has_executed(W::system(state), 2)
            }),
            (is_mixed, "a batch waits behind an operation", |_, state| waits(W::system(state))),
            (reads().count() > 0, "a read sees what a batch wrote", |_, state| {
                sees_write(W::system(state))
            }),
            (reads().any(|it| it.runs.len() > 1), "a run is left to the tail", |_, state| {
                replies(W::system(state)).any(Option::is_none)
            }),
            (reads().any(|it| parse(&it.runs[0]).0), "a due key needs a write", |_, state| {
                has_reply(W::system(state), "again")
            }),
            (self.has_command("exec"), "a watch aborts a transaction", |_, state| {
                has_reply(W::system(state), "aborted")
            }),
            (self.has_command("pop"), "a key is found absent", |_, state| {
                has_reply(W::system(state), "nil")
            }),
            (self.has_command("sweep"), "a sweep deletes a key", |_, state| {
                has_swept(W::system(state))
            }),
            (self.has_listener(), "a listener is told of two entries", |_, state| {
                W::system(state).history().deliveries().entries.len() > 1
            }),
            (learns, "a learner holds rows of two moments", |_, state| {
                scanned_learners(W::system(state)).any(|it| !it.is_consistent)
            }),
            (learns, "a learner is whole after waiting", |_, state| {
                scanned_learners(W::system(state)).any(|it| it.is_whole && it.has_waited)
            }),
            (learns, "a change leaves a row to a later entry", |_, state| {
                leaves_row(W::system(state))
            }),
        ];
        let wanted = all.into_iter().filter(|(is_wanted, ..)| *is_wanted);
        wanted.map(|(_, name, holds)| Property::sometimes(name, holds))
    }
}

/// Returns whether some replica has at least this many uncommitted batches.
fn has_executed(system: &impl SystemAccess, batches: usize) -> bool {
    replicas(system).any(|(_, replica)| {
        replica.window.iter().filter(|(_, entry)| !entry.op.is_plain()).count() >= batches
    })
}

/// Returns whether a write batch is in flight to a head whose uncommitted entries are all
/// single-key operations rather than batches.
fn waits(system: &impl SystemAccess) -> bool {
    replicas(system).any(|(id, head)| {
        let mut to_it = messages(system).filter(|envelope| envelope.dst == id);
        !head.window.is_empty()
            && head.window.iter().all(|(_, entry)| entry.op.is_plain())
            && to_it.any(|it| {
                let Message::Request(Request { op, .. }) = it.msg else { return false };
                !op.is_plain() && !op.is_read()
            })
    })
}

/// Returns the per-connection replies within all batch replies in flight.
fn replies(system: &impl SystemAccess) -> impl Iterator<Item = &Option<Value>> {
    let replies = messages(system).filter_map(|envelope| {
        let Message::Reply(reply) = envelope.msg else { return None };
        reply.outcome.replies()
    });
    replies.flatten()
}

fn has_reply(system: &impl SystemAccess, word: &str) -> bool {
    replies(system).flatten().any(|reply| reply.ends_with(word.as_bytes()))
}

/// Returns whether a read reply in flight contains a value or a key.
fn sees_write(system: &impl SystemAccess) -> bool {
    messages(system).any(|envelope| {
        let Message::Reply(Reply { id, outcome }) = envelope.msg else { return false };
        let Some(ActorState::Gateway(gateway)) = system.states().nth(id.gateway.into()) else {
            return false;
        };
        let pending = gateway.lanes.get(&id.lane).and_then(|lane| lane.pending.as_ref());
        let mut replies = outcome.replies().into_iter().flatten().flatten();
        pending.is_some_and(|(_, op, _)| op.is_read())
            && replies.any(|reply| reply.iter().any(|it| it.is_ascii_digit() || *it == b'y'))
    })
}

/// Returns whether an entry deletes a key together with its expiry row.
fn has_swept(system: &impl SystemAccess) -> bool {
    let entries = replicas(system).flat_map(|(_, replica)| replica.window.iter());
    let mut effects = entries.filter_map(|(_, entry)| entry.op.effects());
    effects.any(|it| it.writes.len() == 2 && it.writes.iter().all(|(_, value)| value.is_none()))
}

fn leaves_row(system: &impl SystemAccess) -> bool {
    changes_of_batches(system).any(|(effects, change)| {
        let rows =
            change.iter().filter(|row| matches!(row.0, RowKey::Data(_) | RowKey::Tombstone(_)));
        rows.count() < effects.writes.len()
    })
}
