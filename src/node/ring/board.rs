//! What is seen of the actors of a ring.

mod deadlines;
mod log;
mod repairs;
mod rewrites;
#[cfg(feature = "otlp")]
mod spans;
mod tombstones;

pub(crate) use repairs::Repairs;

use crate::node::board::hearing::Hearing;
use crate::node::board::{ActorStatus, Observe};
use crate::node::protocol::Protocol;
use crate::node::ring::RingProtocol;
use chainring_model::coordinator;
use chainring_model::encoding::Route;
use chainring_model::ring::encoding::Message;
use chainring_model::ring::{Msg, Report, RingState, Timer, View};
use chainring_runtime::driver::{Event, Step};
use deadlines::Deadlines;
use rewrites::Rewrites;
use stateright::actor::{Command, Id};
use std::collections::BTreeSet;

/// A step of any of them.
type StepOf<'a> = Step<'a, <RingProtocol as Protocol>::Actor>;

/// What is shown of an actor of a ring.
#[derive(Clone, Debug, Default)]
pub(crate) struct Status {
    /// Of a node: how many ranges it has still to fetch.
    pub left: u64,
    /// Of a node: what comparing with its other replicas has found.
    pub repairs: Repairs,
    /// Of a node: how many tombstones it held when they were last counted.
    pub tombstones: usize,
    /// Of a node: the keys that it has asked to have written again.
    pub rewrites: Rewrites,
    /// Of a node: when its keys are due.
    pub deadlines: Deadlines,
    /// Of a coordinator or a member: the replicas that are gone, as far as it was told, or knows.
    pub gone: BTreeSet<Id>,
    /// Of a member: how many it holds to be there.
    pub alive: usize,
    /// Of a coordinator: the replicas that want to be members.
    pub joining: BTreeSet<Id>,
    /// Of a coordinator: the replicas that want to be none.
    pub leaving: BTreeSet<Id>,
    /// Of a coordinator: whether it takes part in a decision that has not been made.
    pub deciding: bool,
}

/// What is remembered of an actor's steps.
#[derive(Default)]
pub(crate) struct Notes {
    /// Of a member: the nodes that it has heard.
    hearing: Hearing,
    operations: log::Notes,
    round: repairs::Round,
    tombstones: tombstones::Count,
    /// Of a node: those of its status.
    deadlines: Option<Deadlines>,
    /// Of a coordinator: in which epoch it has said which nodes it would give up.
    gave_up_in: Option<u64>,
}

impl Notes {
    /// A coordinator may have said which nodes it would give up: the log has it once an epoch.
    fn tell_of_giving_up(&mut self, step: &StepOf<'_>, view: &View, gone: &BTreeSet<Id>) {
        let epoch = view.epoch;
        let is_due = matches!(
            step.event,
            Event::Timeout { timer: Timer::Views(coordinator::Timer::GiveUp) }
        );
        if !is_due || self.gave_up_in.replace(epoch) == Some(epoch) {
            return;
        }
        let ranges = view.without_majority(gone).len();
        tracing::warn!(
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
    type Notes = Notes;

    #[cfg(feature = "otlp")]
    const SPANS: crate::node::board::spans::Rules<Self> = spans::RULES;

    fn words(view: &View, nodes: &dyn Fn(&[Id]) -> String) -> String {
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

    fn look(actor: &ActorStatus<Self>, notes: &mut Notes, step: &StepOf<'_>) {
        match step.state {
            RingState::Node(node) => {
                let deadlines = notes.deadlines.get_or_insert_with(|| actor.status().deadlines);
                let msg =
                    if let Event::Deliver { msg, .. } = step.event { Some(msg) } else { None };
                deadlines.look(step.id, &node.view, &node.store, msg);
                // A node with coordinators has a timer twice a second.
                let is_due = matches!(step.event, Event::Timeout { .. });
                let tombstones = is_due.then(|| notes.tombstones.advance(&node.store)).flatten();
                actor.update(|status| {
                    status.left = node.transfers.len() as u64;
                    status.tombstones = tombstones.unwrap_or(status.tombstones);
                    notes.round.look(step, node, &mut status.repairs);
                    for command in step.out {
                        if let Command::Send(_, msg) = command
                            && let Some(Message::Rewrite { key, .. }) =
                                Message::decode(msg, Route::ToClient)
                        {
                            status.rewrites.add(&key);
                        }
                    }
                });
                notes.operations.node(step);
            }
            RingState::Gateway(_) => notes.operations.gateway(step),
            RingState::Coordinator(coordinator) => {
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
                notes.tell_of_giving_up(step, &coordinator.decided, &status.gone);
                actor.update(|shown| *shown = status);
            }
            RingState::Member(member) => {
                let (alive, gone) = (member.alive().count(), member.gone());
                notes.hearing.look(actor, step, &gone);
                actor.update(|status| (status.alive, status.gone) = (alive, gone));
            }
            RingState::Oracle(_) | RingState::Script(_) | RingState::Stopped => {}
        }
    }

    /// What is said for each operation changes no status, unless it brings a deadline. Only the
    /// log of operations needs it.
    fn tells(msg: &Msg) -> bool {
        match msg {
            Msg::Accept(_) if deadlines::brought(msg).next().is_some() => true,
            Msg::Read(_) | Msg::Prepare(_) | Msg::Accept(_) => log::is_on_for_nodes(),
            Msg::Invoke(_) | Msg::Vote(_) | Msg::Promise(_) | Msg::Accepted(_) => log::is_on(),
            _ => true,
        }
    }

    /// A write can bring a key that a node has missed.
    fn awaits(notes: &Notes, msg: &Msg) -> bool {
        matches!(msg, Msg::Accept(_)) && notes.round.misses_keys()
    }
}
