//! Finds the requests that can never change their receiver, and a reply that stands for all of
//! theirs.

use super::Settings;
use crate::ring::world::ProofStore;
use chainring_model::coordinator;
use chainring_model::coordinator::msg::Install;
use chainring_model::internal::singles;
use chainring_model::internal::{Keeps, Rule};
use chainring_model::kv::Key;
use chainring_model::ring::msg::{
    Accept, Fetch, Prepare, Read, Refuse, Rows, Scan, Scanned, Sweep, Vote,
};
use chainring_model::ring::place::position;
use chainring_model::ring::{AcceptorState, ActorState, Ballot, Floors, Message, Register, View};

/// The guarantees that the reduction may rely on. A mutant may break the first two.
#[derive(Clone, Copy)]
pub(super) struct Permanence {
    /// A node never forgets a promise, and a gateway ignores all refusals of a past attempt.
    promises: bool,
    /// A node never again serves a past epoch.
    epochs: bool,
    /// A listing changes no node. It does if it has to write promises to the store.
    listings: bool,
}

impl Permanence {
    pub fn of(settings: &Settings) -> Self {
        let has = |all: &[Rule]| all.iter().all(|it| settings.mechanisms.keeps(*it));
        let keeps_promises = has(&[
            Rule::PromiseKept,
            Rule::PromiseDurable,
            Rule::PurgePromise,
            Rule::BallotFloor,
            Rule::FloorsFetched,
            Rule::BallotEpoch,
        ]);
        Permanence {
            promises: keeps_promises && !settings.late_refusals,
            epochs: has(&[Rule::RingEpochCheck]),
            listings: !settings.groups,
        }
    }
}

/// Returns a representative reply, if the request can never change its receiver, even after a
/// crash. If that reply is obsolete at the requester, so is every other possible reply.
pub(super) fn answer(
    state: &ActorState<ProofStore>,
    msg: &Message,
    permanence: Permanence,
) -> Option<Message> {
    match (state, msg) {
        (_, Message::PrepareKeys(_) | Message::AcceptKeys(_)) => {
            let [only] = &singles(msg)[..] else { return None };
            answer(state, only, permanence)
        }
        (_, Message::Views(coordinator::Msg::Ask(_))) => state.view().map(install),
        (ActorState::Node(node), _) => answer_of_node(node, msg, permanence),
        _ => None,
    }
}

fn install(view: &View) -> Message {
    Message::Views(coordinator::Msg::Install(Install { view: view.clone() }))
}

/// Implements [`answer`] for a node. A request from an older epoch, or with a ballot up to the
/// promised one, never changes the node's state. A crash replaces a promise in memory by a fence
/// that is no lower. A refusal represents all possible replies, since a proposer that would ignore
/// the refusal has abandoned the ballot.
fn answer_of_node(
    node: &AcceptorState<ProofStore>,
    msg: &Message,
    permanence: Permanence,
) -> Option<Message> {
    let epoch = match msg {
        Message::Read(Read { epoch, .. })
        | Message::Sweep(Sweep { epoch, .. })
        | Message::Fetch(Fetch { epoch, .. })
        | Message::Scan(Scan { epoch, .. }) => *epoch,
        Message::Prepare(Prepare { ballot, .. }) | Message::Accept(Accept { ballot, .. }) => {
            ballot.epoch
        }
        _ => return None,
    };
    if epoch != node.view.epoch {
        return (epoch < node.view.epoch && permanence.epochs).then(|| install(&node.view));
    }
    let register = |key: &Key| {
        let at = position(key);
        node.memory.register(at, key).cloned().unwrap_or_else(|| node.register(at, key))
    };
    match msg {
        Message::Read(Read { id, .. }) => {
            let accepted = Ballot::default();
            Some(Message::Vote(Vote { epoch, id: *id, accepted, voted: true, value: None }))
        }
        Message::Prepare(Prepare { id, key, ballot }) => {
            let promised = register(key).promised;
            let is_refused = promised >= *ballot && permanence.promises;
            is_refused.then_some(Message::Refuse(Refuse { id: *id, ballot: *ballot, promised }))
        }
        Message::Accept(Accept { id, key, ballot, rider, .. }) => {
            let Register { promised, accepted, voted, .. } = register(key);
            let is_done = accepted == *ballot && voted && rider.is_none();
            let refuse = Message::Refuse(Refuse { id: *id, ballot: *ballot, promised });
            ((promised > *ballot || is_done) && permanence.promises).then_some(refuse)
        }
        Message::Fetch(Fetch { span, after, .. }) => Some(Message::Rows(Rows {
            epoch,
            span: *span,
            after: after.clone(),
            rows: Vec::new(),
            more: false,
            floors: Floors::default(),
        })),
        Message::Scan(Scan { ticket, .. }) if permanence.listings => {
            Some(Message::Scanned(Scanned { epoch, ticket: *ticket, rows: Vec::new(), upto: None }))
        }
        _ => None,
    }
}
