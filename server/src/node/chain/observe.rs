//! Observes a chain's actors, and keeps their status.

mod changes;
mod expired;
mod import;
mod monitor;
#[cfg(feature = "otlp")]
mod spans;

pub(crate) use monitor::Snapshot;

use crate::node::chain::ChainProtocol;
use crate::node::observe::suspicions::SuspicionLog;
use crate::node::observe::{ActorStatus, Observe};
use crate::node::protocol::{Protocol, Role};
use crate::status::DATA_DIFFERS;
use crate::status::Learning;
use chainring_commands::import_state::ImportState;
use chainring_model::chain::{ActorState, Message, Place as Progress, Report, Transfer, View};
use chainring_runtime::driver::{Event, Step};
pub(super) use monitor::ReplicaMonitor;
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// How long a replica must be unable to rejoin before a warning is logged. A short wait is normal,
/// since a restarted replica may reach one coordinator sooner than another.
const LONG: Duration = Duration::from_secs(5);

/// The status of a chain's actor. A replica and a coordinator each fill their own fields.
#[derive(Clone, Debug, Default)]
pub(crate) struct Status {
    /// The replica's commit index.
    pub committed: u64,
    /// The index of the last entry in the replica's log.
    pub received: u64,
    /// The number of keys that the replica holds.
    pub keys: u64,
    /// The number of keys that have expired in the chain since the replica started.
    pub expired: u64,
    /// The chain's import, as of the commit index.
    pub import: Option<ImportState>,
    /// The first index of the committed entries that the replica retains.
    pub retained: u64,
    /// The size of the retained log.
    pub retained_bytes: u64,
    /// How many times the replica has rejoined by catching up from its own log, since it started.
    pub went_on: u64,
    /// How many times the replica has rejoined by a full resync, since it started.
    pub began_anew: u64,
    /// The number of entries that the replica lacked when it last caught up.
    pub missed: u64,
    /// Whether the replica holds a read lease.
    pub lease: bool,
    /// Whether the replica was told to leave the chain and no longer holds a read lease.
    pub is_leaving: bool,
    /// Whether the replica stays out of its chain, because its disk is slow.
    pub has_slow_disk: bool,
    /// The replica's state transfer phase while it is joining the chain.
    pub learning: Option<Learning>,
    /// Whether the replica's data has diverged from the other members' and its resync is
    /// unfinished.
    pub is_resyncing: bool,
    /// How many times the replica's data has diverged from the other members' since it started.
    pub resyncs: u64,
    /// Whether the replica's data differs from another member's without triggering an automatic
    /// resync.
    pub is_disputed: bool,
    /// Lets other tasks wait for a snapshot of the replica, or for the replica to stop.
    pub monitor: Arc<ReplicaMonitor>,
    /// The members that the coordinator has not heard from for too long.
    pub suspects: Vec<Id>,
    /// The removed replicas that the coordinator has not heard from since their removal.
    pub unheard: Vec<Id>,
    /// The number of the coordinator's false suspicions.
    pub wrong: u64,
    /// How many times the coordinator has doubled its failure detection timeout.
    pub doubt: u32,
    /// The replicas that have asked the coordinator to join.
    pub joining: Vec<Id>,
    /// Whether the coordinator takes part in an undecided round of consensus.
    pub deciding: bool,
}

/// An observer's state between the steps of its actor.
#[derive(Debug, Default)]
pub(crate) struct ObserverState {
    /// The replica's last reported phase as a learner.
    learning: Option<Learning>,
    /// The commit index from which the learner resumed.
    from: Option<u64>,
    changes: changes::Changes,
    /// The chain's count of expired keys, as last read.
    expired: expired::Count,
    /// Logs when the coordinator starts or stops suspecting a node.
    suspicions: SuspicionLog,
    /// The replicas that cannot rejoin because another coordinator receives no messages from them.
    /// Each maps to the time when it began waiting, or to `None` once the warning is logged.
    waiting: BTreeMap<Id, Option<Duration>>,
}

impl ObserverState {
    /// Records and logs a change of the replica's phase as a learner.
    fn learns(&mut self, learning: Option<Learning>, status: &mut Status, node: Option<u32>) {
        use Learning::{CatchingUp, Copying, Emptying, Resuming};
        let (before, committed) = (self.learning, status.committed);
        self.learning = learning;
        status.learning = learning;
        match (before, learning) {
            (_, Some(Resuming)) => self.from = Some(committed),
            (Some(Resuming), Some(CatchingUp)) => {
                status.went_on += 1;
                info!(
                    node,
                    "rejoining with all entries up to index {committed}: the tail has the rest"
                );
            }
            (Some(CatchingUp), None) => {
                if let Some(from) = self.from.take() {
                    status.missed = committed.saturating_sub(from);
                    let missed = status.missed;
                    info!(node, "caught up from index {from}: {missed} entries");
                }
            }
            (Some(Resuming), Some(Emptying | Copying)) => {
                status.began_anew += 1;
                let from = self.from.take().unwrap_or_default();
                info!(
                    node,
                    "full resync: the tail does not retain all entries after index {from}, or has \
                     a different entry there"
                );
            }
            (None | Some(CatchingUp), Some(Emptying | Copying)) => {
                status.began_anew += 1;
                self.from = None;
                info!(
                    node,
                    "full resync: this node has no committed prefix of the chain's history to \
                     resume from"
                );
            }
            _ => {}
        }
    }

    /// Warns about each replica that has been unable to rejoin for `LONG` because some coordinator
    /// receives no messages from it.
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
                if replica == by {
                    warn!(
                        "{replica} stays out, because its links to several members are cut or lossy"
                    );
                    continue;
                }
                warn!(
                    "{replica} cannot rejoin, because {by} does not hear it: check the cluster \
                     file of {by}, and the network between them"
                );
            }
        }
    }
}

/// What the log and `status` say of a node that stays out of its chain.
pub(super) const SLOW_DISK: &str = "stays out of its chain unless that lacks copies, because its \
    disk syncs too slowly for the timeout `suspect`: mend the disk, or raise that timeout";

impl Status {
    /// Records whether a slow disk keeps the replica out, and logs when that begins.
    fn note_disk(&mut self, is_slow: bool) {
        if is_slow && !self.has_slow_disk {
            warn!("this node {SLOW_DISK}");
        }
        self.has_slow_disk = is_slow;
    }

    /// Tracks a resync, from when the replica diverges until it has all rows again.
    fn note_resync(&mut self, has_diverged: bool, is_whole: bool) {
        if has_diverged && !self.is_resyncing {
            self.resyncs += 1;
            error!(
                "this node's {DATA_DIFFERS} the other members: it leaves the chain, and \
                 does a full resync"
            );
        }
        self.is_resyncing = has_diverged || self.is_resyncing && !is_whole;
    }
}

impl ActorStatus<ChainProtocol> {
    /// Records whether the audit has found a data mismatch between replicas that no automatic
    /// resync will repair.
    pub fn show_dispute(&self, is_disputed: bool) {
        self.update(|status| status.is_disputed = is_disputed);
    }
}

impl Observe for ChainProtocol {
    type Status = Status;
    type ObserverState = ObserverState;

    #[cfg(feature = "otlp")]
    const SPANS: crate::node::observe::spans::Rules<Self> = spans::RULES;

    fn describe_view(view: &View, nodes: &dyn Fn(&[Id]) -> String) -> String {
        let learner = view.learner().map(|learner| format!(", learner {}", nodes(&[learner])));
        let word = |copies| match view.is_begun_anew() {
            true => ", re-bootstrapped from older data by an operator".to_string(),
            false => format!(", min-copies capped at {copies} since a force-remove"),
        };
        let allowed = view.allowed.map(word).unwrap_or_default();
        let (members, learner) = (nodes(&view.chain), learner.unwrap_or_default());
        format!("members from head to tail: {members}{learner}{allowed}")
    }

    fn observe(
        actor: &ActorStatus<Self>,
        notes: &mut ObserverState,
        step: &Step<'_, <Self as Protocol>::Actor>,
    ) {
        match step.state {
            ActorState::Replica(replica) => {
                let has_diverged = replica.has_diverged();
                let learning = learning(replica.transfer.as_ref()).filter(|_| !has_diverged);
                let is_whole = learning.is_none() && !has_diverged;
                let is_stale = notes.changes.observe(replica.committed, is_whole, step.out);
                let expired = if is_stale { notes.expired.observe(replica, is_whole) } else { 0 };
                actor.update(|status| {
                    status.expired += expired;
                    if is_stale && status.committed != replica.committed
                        || notes.learning != learning
                    {
                        status.import = import::read(replica);
                    }
                    status.committed = replica.committed;
                    status.received = replica.last();
                    status.keys = replica.keys;
                    status.lease = replica.lease.is_live();
                    if status.is_leaving && !replica.is_leaving() {
                        info!("this node's `leave` is cancelled");
                    }
                    // `is_leaving` reads the store, which a member with a lease can skip.
                    status.is_leaving = !status.lease && replica.is_leaving();
                    status.note_disk(replica.has_slow_disk(step.id));
                    status.retained = replica.retained;
                    status.retained_bytes = replica.held.bytes as u64;
                    status.note_resync(has_diverged, learning.is_none());
                    status.monitor.observe(step.id, replica);
                    if notes.learning != learning {
                        notes.learns(learning, status, actor.node_of(actor.config.id));
                    }
                });
            }
            ActorState::Coordinator(coordinator, _) => {
                notes.suspicions.observe(actor, step, &coordinator.suspects);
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
            ActorState::Stopped => {
                if let (Role::Replica, Event::Deliver { src, .. }) = (actor.config.role, step.event)
                {
                    actor.update(|status| status.monitor.stop(*src));
                }
            }
            _ => {}
        }
    }

    /// Skips per-operation messages. They change only the last log index, which is observed at the
    /// next [`Message::Synced`] anyway, once for many operations.
    fn affects_status(msg: &Message) -> bool {
        !matches!(
            msg,
            Message::Invoke(_)
                | Message::Request(_)
                | Message::Relay(_)
                | Message::Update(_)
                | Message::Reply(_)
        )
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
