//! Finds the requests that can never change their receiver, and a reply that stands for all of
//! theirs.

use super::Settings;
use crate::ring::world::ProofStore;
use crate::ring::world::access::AnyActor;
use chainring_model::coordinator;
use chainring_model::coordinator::msg::Install;
use chainring_model::extension::Extension;
use chainring_model::kv::Key;
use chainring_model::ring::msg::{
    Accept, Fetch, Prepare, Read, Refuse, Rows, Scan, Scanned, Sweep, Vote,
};
use chainring_model::ring::place::position;
use chainring_model::ring::{Ballot, Floors, Memory, Msg, NodeState, Register, RingState, View};
use chainring_model::{Mechanism, Mechanisms};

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
        let has = |all: &[Mechanism]| all.iter().all(|it| settings.mechanisms.has(*it));
        let keeps_promises = has(&[
            Mechanism::PromiseKept,
            Mechanism::PromiseDurable,
            Mechanism::PurgePromise,
            Mechanism::BallotFloor,
            Mechanism::FloorsFetched,
            Mechanism::BallotEpoch,
        ]);
        Permanence {
            promises: keeps_promises && !settings.late_refusals,
            epochs: has(&[Mechanism::RingEpochCheck]),
            listings: !settings.groups,
        }
    }
}

/// Returns a representative reply, if the request can never change its receiver, even after a
/// crash. If that reply is obsolete at the requester, so is every other possible reply.
pub(super) fn answer<A: AnyActor>(
    state: &A::State,
    msg: &A::Msg,
    permanence: Permanence,
) -> Option<Msg> {
    let of_single = |msg: &Msg| answer_to(A::state(state), A::memory(state), msg, permanence);
    match A::extension(msg) {
        Some(Extension::PrepareKeys(prepares)) if prepares.len() == 1 => {
            of_single(&Msg::Prepare(prepares[0].prepare.clone()))
        }
        Some(Extension::AcceptKeys(accepts)) if accepts.len() == 1 => {
            of_single(&Msg::Accept(accepts[0].clone()))
        }
        _ => of_single(A::single(msg)?),
    }
}

fn answer_to(
    state: &RingState<ProofStore>,
    memory: Option<&Memory>,
    msg: &Msg,
    permanence: Permanence,
) -> Option<Msg> {
    match (state, msg) {
        (state, Msg::Views(coordinator::Msg::Ask(_))) => state.view().map(install),
        (RingState::Node(node), msg) => answer_of_node(node, memory, msg, permanence),
        _ => None,
    }
}

fn install(view: &View) -> Msg {
    Msg::Views(coordinator::Msg::Install(Install { view: view.clone() }))
}

/// Implements [`answer`] for a node. A request from an older epoch, or with a ballot up to the
/// promised one, never changes the node's state. A crash replaces a promise in memory by a fence
/// that is no lower. A refusal represents all possible replies, since a proposer that would ignore
/// the refusal has abandoned the ballot.
fn answer_of_node(
    node: &NodeState<ProofStore>,
    memory: Option<&Memory>,
    msg: &Msg,
    permanence: Permanence,
) -> Option<Msg> {
    let epoch = match msg {
        Msg::Read(Read { epoch, .. })
        | Msg::Sweep(Sweep { epoch, .. })
        | Msg::Fetch(Fetch { epoch, .. })
        | Msg::Scan(Scan { epoch, .. }) => *epoch,
        Msg::Prepare(Prepare { ballot, .. }) | Msg::Accept(Accept { ballot, .. }) => ballot.epoch,
        _ => return None,
    };
    if epoch != node.view.epoch {
        return (epoch < node.view.epoch && permanence.epochs).then(|| install(&node.view));
    }
    let register = |key: &Key| {
        let at = position(key);
        memory
            .and_then(|it| it.register(at, key))
            .cloned()
            .unwrap_or_else(|| node.register(at, key))
    };
    match msg {
        Msg::Read(Read { id, .. }) => {
            let accepted = Ballot::default();
            Some(Msg::Vote(Vote { epoch, id: *id, accepted, voted: true, value: None }))
        }
        Msg::Prepare(Prepare { id, key, ballot }) => {
            let promised = register(key).promised;
            let is_refused = promised >= *ballot && permanence.promises;
            is_refused.then_some(Msg::Refuse(Refuse { id: *id, ballot: *ballot, promised }))
        }
        Msg::Accept(Accept { id, key, ballot, rider, .. }) => {
            let Register { promised, accepted, voted, .. } = register(key);
            let is_done = accepted == *ballot && voted && rider.is_none();
            let refuse = Msg::Refuse(Refuse { id: *id, ballot: *ballot, promised });
            ((promised > *ballot || is_done) && permanence.promises).then_some(refuse)
        }
        Msg::Fetch(Fetch { span, after, .. }) => Some(Msg::Rows(Rows {
            epoch,
            span: *span,
            after: after.clone(),
            rows: Vec::new(),
            more: false,
            floors: Floors::default(),
        })),
        Msg::Scan(Scan { ticket, .. }) if permanence.listings => {
            Some(Msg::Scanned(Scanned { epoch, ticket: *ticket, rows: Vec::new(), upto: None }))
        }
        _ => None,
    }
}
