//! What is seen of the actors of a chain.

mod expired;
mod lookout;
#[cfg(feature = "otlp")]
mod spans;

pub(crate) use lookout::Snapshot;

use crate::node::board::hearing::Hearing;
use crate::node::board::{ActorStatus, Observe};
use crate::node::chain::ChainProtocol;
use crate::node::protocol::{Protocol, Role};
use crate::status::Learning;
use chainring_model::chain::{ChainState, Msg, Place as Progress, Report, Transfer, View};
use chainring_runtime::driver::{Event, Step};
pub(super) use lookout::Lookout;
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a replica has to wait before that is logged: one that has just started may be heard by
/// one coordinator sooner than by another.
const LONG: Duration = Duration::from_secs(5);

/// What is shown of an actor of a chain.
#[derive(Clone, Debug, Default)]
pub(crate) struct Status {
    /// Of a replica: everything up to here is applied.
    pub committed: u64,
    /// Of a replica: everything up to here is received.
    pub received: u64,
    /// Of a replica: how many keys it holds.
    pub keys: u64,
    /// Of a replica: how many keys have expired in its chain since its start.
    pub expired: u64,
    /// Of a replica: from which index on it retains what it has committed.
    pub retained: u64,
    /// Of a replica: how many bytes that is.
    pub retained_bytes: u64,
    /// Of a replica: how often it went on where it was when it came back, since its start.
    pub went_on: u64,
    /// Of a replica: how often it began anew when it came back, since its start.
    pub began_anew: u64,
    /// Of a replica: how many entries it had missed when it last went on where it was.
    pub missed: u64,
    /// Of a replica: whether it may answer reads.
    pub lease: bool,
    /// Of a replica: whether it was told to leave, and has no lease.
    pub is_leaving: bool,
    /// Of a replica: what it is doing while it is a learner.
    pub learning: Option<Learning>,
    /// Of a replica: whether its rows differ from the others', and are not replaced yet.
    pub is_resyncing: bool,
    /// Of a replica: how often they were found to differ, since its start.
    pub resyncs: u64,
    /// Of a replica: whether its rows differ from another member's, and no resync follows.
    pub is_disputed: bool,
    /// Of a replica: what other tasks wait for.
    pub lookout: Arc<Lookout>,
    /// Of a coordinator: the members that it has not heard from for too long.
    pub suspects: Vec<Id>,
    /// Of a coordinator: the replicas that were left out, and that it does not hear since.
    pub unheard: Vec<Id>,
    /// Of a coordinator: how many of its suspicions were false.
    pub wrong: u64,
    /// Of a coordinator: how often it has doubled the silence after which it suspects.
    pub doubt: u32,
    /// Of a coordinator: the replicas that have asked to join.
    pub joining: Vec<Id>,
    /// Of a coordinator: whether it takes part in a decision that has not been made.
    pub deciding: bool,
}

/// What an observer of an actor remembers.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    /// Of a replica: what its status says about learning.
    learning: Option<Learning>,
    /// Of a replica that learns: up to which index it had everything when it went on where it was.
    from: Option<u64>,
    /// Of a replica: its chain's count of expired keys.
    expired: expired::Count,
    /// Of a coordinator: the members that it has heard.
    hearing: Hearing,
    /// Of a coordinator: the replicas that it hears, and that have to wait because another one does
    /// not; and since when, as long as that is not logged.
    waiting: BTreeMap<Id, Option<Duration>>,
}

impl Notes {
    /// A replica begins, goes on or ends something of that, and has committed so far: what an
    /// operator wants to know of it is logged.
    fn learns(&mut self, learning: Option<Learning>, status: &mut Status, node: Option<u32>) {
        use Learning::{CatchingUp, Copying, Emptying, Resuming};
        let (before, committed) = (self.learning, status.committed);
        self.learning = learning;
        status.learning = learning;
        match (before, learning) {
            (_, Some(Resuming)) => self.from = Some(committed),
            (Some(Resuming), Some(CatchingUp)) => {
                status.went_on += 1;
                tracing::info!(
                    node,
                    "rejoining with all entries up to index {committed}: the tail has the rest"
                );
            }
            (Some(CatchingUp), None) => {
                if let Some(from) = self.from.take() {
                    status.missed = committed.saturating_sub(from);
                    let missed = status.missed;
                    tracing::info!(node, "caught up from index {from}: {missed} entries");
                }
            }
            (Some(Resuming), Some(Emptying | Copying)) => {
                status.began_anew += 1;
                let from = self.from.take().unwrap_or_default();
                tracing::info!(
                    node,
                    "full resync: the tail does not retain all entries after index {from}, or has \
                     a different entry there"
                );
            }
            (None | Some(CatchingUp), Some(Emptying | Copying)) => {
                status.began_anew += 1;
                self.from = None;
                tracing::info!(
                    node,
                    "full resync: this node has no committed prefix of the chain's history to \
                     resume from"
                );
            }
            _ => {}
        }
    }

    /// A coordinator does not hear these replicas, or passes over their reports because another one
    /// does not: if that lasts, an operator has to know which one.
    fn waits(
        &mut self,
        of: &ActorStatus<ChainProtocol>,
        now: Duration,
        unheard: &BTreeMap<Id, (Id, u32)>,
    ) {
        self.waiting.retain(|replica, _| unheard.contains_key(replica));
        for (replica, (by, _)) in unheard.iter().filter(|(_, (_, passed))| *passed > 0) {
            let since = self.waiting.entry(*replica).or_insert(Some(now));
            if since.is_some_and(|since| now.saturating_sub(since) >= LONG) {
                *since = None;
                let (replica, by) = (of.names([*replica]), of.names([*by]));
                tracing::warn!(
                    "{replica} cannot rejoin, because {by} does not hear it: check the cluster \
                     file of {by}, and the network between them"
                );
            }
        }
    }
}

impl Status {
    /// The replica has diverged or not, and has all rows or not.
    fn note_resync(&mut self, has_diverged: bool, is_whole: bool) {
        if has_diverged && !self.is_resyncing {
            self.resyncs += 1;
            tracing::error!(
                "this node's data differs from that of the other members: it leaves the chain, and \
                 does a full resync"
            );
        }
        self.is_resyncing = has_diverged || self.is_resyncing && !is_whole;
    }
}

impl ActorStatus<ChainProtocol> {
    /// Shows what the audit of a replica has found.
    pub fn show_dispute(&self, is_disputed: bool) {
        self.update(|status| status.is_disputed = is_disputed);
    }
}

impl Observe for ChainProtocol {
    type Status = Status;
    type Notes = Notes;

    #[cfg(feature = "otlp")]
    const SPANS: crate::node::board::spans::Rules<Self> = spans::RULES;

    fn words(view: &View, nodes: &dyn Fn(&[Id]) -> String) -> String {
        let learner = view.learner().map(|learner| format!(", learner {}", nodes(&[learner])));
        let word = |copies| match view.is_begun_anew() {
            true => ", re-bootstrapped from older data by an operator".to_string(),
            false => format!(", min-copies capped at {copies} since a force-remove"),
        };
        let allowed = view.allowed.map(word).unwrap_or_default();
        let (members, learner) = (nodes(&view.chain), learner.unwrap_or_default());
        format!("members from head to tail: {members}{learner}{allowed}")
    }

    fn look(
        actor: &ActorStatus<Self>,
        notes: &mut Notes,
        step: &Step<'_, <Self as Protocol>::Actor>,
    ) {
        match step.state {
            ChainState::Replica(replica) => {
                let has_diverged = replica.has_diverged();
                let learning = learning(replica.transfer.as_ref()).filter(|_| !has_diverged);
                let expired = notes.expired.look(replica, learning.is_none() && !has_diverged);
                actor.update(|status| {
                    status.expired += expired;
                    status.committed = replica.committed;
                    status.received = replica.last();
                    status.keys = replica.keys;
                    status.lease = replica.lease.is_live();
                    // A member in service is spared the look into its store.
                    status.is_leaving = !status.lease && replica.is_leaving();
                    status.retained = replica.retained;
                    status.retained_bytes = replica.held.bytes as u64;
                    status.note_resync(has_diverged, learning.is_none());
                    status.lookout.look(step.id, replica);
                    if notes.learning != learning {
                        notes.learns(learning, status, actor.node_of(actor.config.id));
                    }
                });
            }
            ChainState::Coordinator(coordinator) => {
                notes.hearing.look(actor, step, &coordinator.suspects);
                notes.waits(actor, step.now, &coordinator.unheard);
                let unheard = coordinator.unheard.iter();
                let unheard = unheard.filter(|(_, (by, _))| *by == actor.config.id);
                let joining = coordinator.reports.iter();
                let joining = joining.filter(|(_, report)| **report == Report::Join);
                actor.update(|status| {
                    status.deciding =
                        coordinator.accepted.is_some() || coordinator.proposal.is_some();
                    (status.wrong, status.doubt) =
                        (coordinator.doubt.wrong, coordinator.doubt.level);
                    status.suspects.clear();
                    status.suspects.extend(&coordinator.suspects);
                    status.unheard.clear();
                    status.unheard.extend(unheard.map(|(id, _)| *id));
                    status.joining.clear();
                    status.joining.extend(joining.map(|(id, _)| *id));
                });
            }
            ChainState::Stopped => {
                if let (Role::Replica, Event::Deliver { src, .. }) = (actor.config.role, step.event)
                {
                    actor.update(|status| status.lookout.stop(*src));
                }
            }
            ChainState::Gateway(_) | ChainState::Script(_) => {}
        }
    }

    /// What is said for each operation changes no more than how far a log is received. The
    /// [`Msg::Durable`] that follows tells that, too, and is one for many operations.
    fn tells(msg: &Msg) -> bool {
        !matches!(msg, Msg::Invoke(_) | Msg::Request(_) | Msg::Update(_) | Msg::Reply(_))
    }
}

fn learning(transfer: Option<&Transfer>) -> Option<Learning> {
    match transfer {
        Some(Transfer::Learning { place, .. }) => Some(match place {
            Progress::Emptying => Learning::Emptying,
            Progress::After(_) => Learning::Copying,
            Progress::Done => Learning::CatchingUp,
            Progress::Resuming => Learning::Resuming,
        }),
        Some(Transfer::HandedOver) | None => None,
    }
}
