//! Derives the published status of a ring's actors from their steps.

mod absence;
mod catch_up;
mod deadlines;
mod log;
mod repairs;
mod rewrites;
#[cfg(feature = "otlp")]
mod spans;
mod tombstones;

pub(crate) use repairs::Repairs;

use crate::node::observe::suspicions::SuspicionLog;
use crate::node::observe::{ActorStatus, Observe};
use crate::node::protocol::Protocol;
use crate::node::ring::RingProtocol;
use absence::Absence;
use catch_up::CatchUp;
use chainring_model::coordinator;
use chainring_model::ring::{ActorState, Message, Report, Timer, View};
use chainring_runtime::driver::{Event, Step};
use deadlines::Deadlines;
use rewrites::Rewrites;
use stateright::actor::{Command, Id};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

/// A step of any ring actor.
type StepOf<'a> = Step<'a, <RingProtocol as Protocol>::Actor>;

/// The published status of a ring actor. Each role fills in only its own fields.
#[derive(Clone, Debug, Default)]
pub(crate) struct Status {
    /// Number of token ranges that the replica has yet to fetch.
    pub left: u64,
    /// The replica's anti-entropy results.
    pub repairs: Repairs,
    /// The evidence that the replica has its keys, and what voids it.
    pub catch_up: CatchUp,
    pub absence: Arc<Mutex<Absence>>,
    /// Whether the replica was told to leave.
    pub is_leaving: bool,
    /// The replicas that the replica's views have force-removed, until they are taken from here.
    pub given_up: BTreeSet<Id>,
    /// Number of the replica's tombstones at the last count.
    pub tombstones: usize,
    /// The keys that the replica wants rewritten with their current values, as a repair.
    pub rewrites: Rewrites,
    /// The expiry times of the replica's keys.
    pub deadlines: Deadlines,
    /// The replicas that the coordinator or failure detector considers failed.
    pub gone: BTreeSet<Id>,
    /// The failure detectors that this one considers alive, including itself.
    pub alive: BTreeSet<Id>,
    /// The replicas that have asked the coordinator to join.
    pub joining: BTreeSet<Id>,
    /// The replicas that have asked the coordinator to leave.
    pub leaving: BTreeSet<Id>,
    /// Whether the coordinator has proposed or accepted a view that is not yet decided.
    pub deciding: bool,
    /// Number of keys that the gateway's client has read in groups.
    pub keys_read_in_groups: u64,
    /// Number of keys that it has submitted for writing in groups.
    pub keys_written_in_groups: u64,
}

/// The observer's private state between an actor's steps.
#[derive(Default)]
pub(crate) struct ObserverState {
    /// Logs changes in the failure detector's suspicions.
    suspicions: SuspicionLog,
    operations: log::ObserverState,
    round: repairs::Round,
    tombstones: tombstones::Count,
    /// A cached handle to the replica's [`Status::deadlines`].
    deadlines: Option<Deadlines>,
    /// The last epoch for which the coordinator's vote to force-remove nodes was logged.
    vote_logged_in: Option<u64>,
}

impl ObserverState {
    /// Logs, once per epoch, that the coordinator votes to force-remove failed nodes.
    fn log_force_remove_vote(&mut self, step: &StepOf<'_>, view: &View, gone: &BTreeSet<Id>) {
        let epoch = view.epoch;
        let is_due = matches!(
            step.event,
            Event::Timeout { timer: Timer::Views(coordinator::Timer::GiveUp) }
        );
        if !is_due || self.vote_logged_in.replace(epoch) == Some(epoch) {
            return;
        }
        let ranges = view.without_majority(gone).len();
        warn!(
            epoch,
            ranges,
            ?gone,
            "ranges have had no majority for `force-remove-after` seconds, so this coordinator \
             votes to remove the failed nodes; if a majority of the coordinators agrees, writes \
             that only those nodes had are lost"
        );
    }
}

impl Observe for RingProtocol {
    type Status = Status;
    type ObserverState = ObserverState;

    #[cfg(feature = "otlp")]
    const SPANS: crate::node::observe::spans::Rules<Self> = spans::RULES;

    fn describe_view(view: &View, nodes: &dyn Fn(&[Id]) -> String) -> String {
        let named = |ids: BTreeSet<Id>| nodes(&ids.into_iter().collect::<Vec<_>>());
        let (old, new) = (named(view.old.members()), named(view.new.members()));
        if view.is_stable() {
            return format!("stable: {old}");
        }
        let lost = view.lost.iter().copied().collect::<BTreeSet<_>>();
        let given_up = if lost.is_empty() {
            String::new()
        } else {
            format!(", force-removed: {}", named(lost))
        };
        format!("joint: from {old} to {new}{given_up}")
    }

    fn observe(actor: &ActorStatus<Self>, notes: &mut ObserverState, step: &StepOf<'_>) {
        match &step.state {
            ActorState::Node(node) => {
                let deadlines = notes.deadlines.get_or_insert_with(|| actor.status().deadlines);
                let msg =
                    if let Event::Deliver { msg, .. } = step.event { Some(msg) } else { None };
                deadlines.observe(step.id, &node.view, &node.store, msg);
                // Count tombstones only on timer steps. In a ring with coordinators, a timer fires
                // twice per second.
                let is_due = matches!(step.event, Event::Timeout { .. });
                let tombstones = is_due.then(|| notes.tombstones.advance(&node.store)).flatten();
                let is_start = matches!(step.event, Event::Start { .. });
                actor.update(|status| {
                    status.left = node.transfers.len() as u64;
                    status.tombstones = tombstones.unwrap_or(status.tombstones);
                    notes.round.observe(step, node, &mut status.repairs);
                    status.catch_up.observe(step, &node.view, &node.walk);
                    status.given_up.extend(&node.view.lost);
                    if is_start || matches!(msg, Some(Message::Belong(_))) {
                        status.is_leaving = !node.is_wanted();
                    }
                    for command in step.out {
                        if let Command::Send(_, Message::Rewrite(it)) = command {
                            status.rewrites.add(&it.key);
                        }
                    }
                });
                notes.operations.node(step);
            }
            ActorState::Gateway(_) => notes.operations.gateway(step),
            ActorState::Coordinator(coordinator) => {
                let deciding = coordinator.accepted.is_some() || coordinator.proposal.is_some();
                let mut status = Status { deciding, ..Status::default() };
                for (src, report) in &coordinator.reports {
                    match report {
                        Report::Join => drop(status.joining.insert(*src)),
                        Report::Leave => drop(status.leaving.insert(*src)),
                        Report::Members { gone } => status.gone.extend(gone),
                        Report::Stabilized { .. }
                        | Report::Reform { .. }
                        | Report::GiveUp { .. }
                        | Report::Stay => {}
                    }
                }
                notes.log_force_remove_vote(step, &coordinator.decided, &status.gone);
                actor.update(|shown| *shown = status);
            }
            ActorState::Member(member) => {
                let (alive, gone) = (member.alive().collect(), member.gone());
                notes.suspicions.observe(actor, step, &gone);
                actor.update(|status| (status.alive, status.gone) = (alive, gone));
            }
            _ => {}
        }
    }

    /// Skips the messages of operations, which change no status, unless they carry an expiry
    /// time or the operation log is on.
    fn affects_status(msg: &Self::Msg) -> bool {
        if deadlines::brought(msg).next().is_some() {
            return true;
        }
        match msg {
            Message::Read(_) | Message::Prepare(_) | Message::Accept(_) => log::is_on_for_nodes(),
            Message::Invoke(_) | Message::Vote(_) | Message::Promise(_) | Message::Accepted(_) => {
                log::is_on()
            }
            Message::InvokeReads(_)
            | Message::ReadKeys(_)
            | Message::Votes(_)
            | Message::InvokeKeys(_)
            | Message::PrepareKeys(_)
            | Message::PromiseKeys(_)
            | Message::AcceptKeys(_)
            | Message::AcceptedKeys(_) => log::is_on(),
            Message::Synced | Message::Level(_) => false,
            _ => true,
        }
    }

    /// Returns true for writes while the replica has stale keys, since a write may bring such a key
    /// up to date.
    fn awaits(notes: &ObserverState, msg: &Self::Msg) -> bool {
        !msg.proposals().is_empty() && notes.round.misses_keys()
    }
}
