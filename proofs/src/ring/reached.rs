//! Reachability checks, which show that the invariants do not hold vacuously.

use super::invariants::newest_view;
use super::world::access::{AnyModel, finished, found, pending};
use super::world::{Access, RingModel, installed};
use crate::machine::single;
use chainring_model::kv::Outcome;
use chainring_model::ring::msg::Vote;
use chainring_model::ring::place::position;
use chainring_model::ring::{ActorState, Ballot, Message, Phase, Register, Report};
use stateright::Property;
use stateright::actor::Id;
use std::collections::BTreeSet;

/// A reachability goal: a condition that some execution of a model must reach.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Reached {
    /// Every client finished, and every outcome is known.
    AllReturned,
    /// A read found a value.
    ReadFound,
    /// A read found replicas that disagree, and writes back the newest value.
    ReadCompletes,
    /// A key listing returned at least one key.
    Listed,
    /// Replicas disagree about a listed key, so it has to be read.
    ListedInDoubt,
    /// An operation is in its second attempt.
    Contended,
    /// An operation is in its third attempt.
    ContendedTwice,
    /// A retry found its operation already applied, with later operations applied after it.
    FoundBuiltUpon,
    /// Before it refuses a conditional write, a gateway asks a quorum to accept the value that the
    /// refusal is based on.
    RefusalProposed,
    /// A retry cannot tell from the register's version whether an earlier attempt took effect, so
    /// the outcome is unknown.
    UnknownByVersion,
    /// A quorum has accepted a write that began without a `Prepare`.
    OneRound,
    /// A node refused a write that skipped the `Prepare` phase, and the gateway retries with both
    /// phases.
    OneRoundRefused,
    /// A node tells a gateway that its piggybacked `Prepare` was superseded.
    RiderOutbid,
    /// An actor crashed, everything is up again, and every client finished.
    RecoveredAndServed,
    /// A gateway restarted and abandoned an operation that was in flight.
    GivenUp,
    /// An operation's outcome is unknown to its client, and yet it took effect.
    UnknownTookEffect,
    /// A node has purged a tombstone.
    Purged,
    /// Every node has purged a tombstone, and every client finished.
    PurgedByAll,
    /// A node holds a register that it copied and did not vote for.
    CopyHeld,
    /// A write that reached two of three nodes has been copied to the third.
    Repaired,
    /// Coordinators have force-removed failed nodes.
    GivenUpByVote,
    /// A gateway tells a node that the node's register is out of date.
    BehindTold,
    /// A joining replica has fetched all its token ranges in a joint view.
    Fetched,
    /// A move to a new ring is complete, all its members have installed the view, and every client
    /// finished.
    NewRingServes,
    /// An acknowledged write is lost, so the history is not linearizable.
    WriteLost,
    /// A joint view was aborted in favour of the old ring, and every client finished.
    OldRingServes,
    /// A member withdrew its request to leave in time, and stays in the next ring.
    WishTakenBack,
}

/// Returns the members that the model begins with.
fn first_members(model: &impl AnyModel) -> BTreeSet<Id> {
    let first = model.first_stores().iter().flatten().find_map(installed);
    first.map(|view| view.new.members()).unwrap_or_default()
}

impl Reached {
    /// Returns the property's name in output and documentation.
    pub fn name(self) -> &'static str {
        match self {
            Reached::AllReturned => "every operation returned",
            Reached::ReadFound => "a read found a value",
            Reached::ReadCompletes => "a read completes what it found",
            Reached::Listed => "a listing showed a key",
            Reached::ListedInDoubt => "a listed key has to be read",
            Reached::Contended => "a second attempt",
            Reached::ContendedTwice => "a third attempt",
            Reached::FoundBuiltUpon => "a retry is found, built upon",
            Reached::RefusalProposed => "a refusal is made sure of",
            Reached::UnknownByVersion => "the versions do not tell",
            Reached::OneRound => "a write takes one round",
            Reached::OneRoundRefused => "a write in one round is refused, and goes on",
            Reached::RiderOutbid => "a rider is outbid",
            Reached::RecoveredAndServed => "the recovered have served",
            Reached::GivenUp => "a start gave up an operation",
            Reached::UnknownTookEffect => "an unknown operation took effect",
            Reached::Purged => "a tombstone is purged",
            Reached::PurgedByAll => "all purged, all finished",
            Reached::CopyHeld => "a copy is no vote",
            Reached::Repaired => "what was missed is copied",
            Reached::GivenUpByVote => "a majority gives up who is gone",
            Reached::BehindTold => "a read tells who is behind",
            Reached::Fetched => "a newcomer has fetched",
            Reached::NewRingServes => "the new ring serves",
            Reached::WriteLost => "an acknowledged write is lost",
            Reached::OldRingServes => "the old ring serves again",
            Reached::WishTakenBack => "a wish is taken back in time",
        }
    }

    /// Builds the `sometimes` property for this reachability goal.
    pub fn property(self) -> Property<RingModel> {
        self.of_any_model()
    }

    pub(super) fn of_any_model<W: AnyModel>(self) -> Property<W> {
        let holds: fn(&W, &W::State) -> bool = match self {
            Reached::AllReturned => all_returned,
            Reached::ReadFound => read_found,
            Reached::ReadCompletes => read_completes,
            Reached::Listed => listed,
            Reached::ListedInDoubt => listed_in_doubt,
            Reached::Contended => contended,
            Reached::ContendedTwice => contended_twice,
            Reached::FoundBuiltUpon => found_built_upon,
            Reached::RefusalProposed => refusal_proposed,
            Reached::UnknownByVersion => unknown_by_version,
            Reached::OneRound => one_round,
            Reached::OneRoundRefused => one_round_refused,
            Reached::RiderOutbid => rider_outbid,
            Reached::RecoveredAndServed => recovered_and_served,
            Reached::GivenUp => given_up,
            Reached::UnknownTookEffect => unknown_took_effect,
            Reached::Purged => purged,
            Reached::PurgedByAll => purged_by_all,
            Reached::CopyHeld => copy_held,
            Reached::Repaired => repaired,
            Reached::GivenUpByVote => given_up_by_vote,
            Reached::BehindTold => behind_told,
            Reached::Fetched => fetched,
            Reached::NewRingServes => new_ring_serves,
            Reached::WriteLost => write_lost,
            Reached::OldRingServes => old_ring_serves,
            Reached::WishTakenBack => wish_taken_back,
        };
        Property::sometimes(self.name(), holds)
    }
}

fn all_returned<W: AnyModel>(model: &W, state: &W::State) -> bool {
    finished(model, state) && state.system.history.unknown().is_empty()
}

fn read_found<W: AnyModel>(_: &W, state: &W::State) -> bool {
    state
        .system
        .messages()
        .any(|envelope| matches!(envelope.msg, Message::Vote(Vote { value: Some(_), .. })))
}

fn read_completes<W: AnyModel>(_: &W, state: &W::State) -> bool {
    pending(&state.system).any(|(_, pending)| {
        pending.op.is_read() && matches!(pending.phase, Phase::Accepting { .. })
    })
}

fn listed<W: AnyModel>(_: &W, state: &W::State) -> bool {
    found(&state.system).any(|(_, is_agreed)| *is_agreed)
}

fn listed_in_doubt<W: AnyModel>(_: &W, state: &W::State) -> bool {
    found(&state.system).any(|(_, is_agreed)| !is_agreed)
}

fn contended<W: AnyModel>(_: &W, state: &W::State) -> bool {
    pending(&state.system).any(|(_, pending)| pending.attempts == 2)
}

fn contended_twice<W: AnyModel>(_: &W, state: &W::State) -> bool {
    pending(&state.system).any(|(_, pending)| pending.attempts == 3)
}

fn found_built_upon<W: AnyModel>(_: &W, state: &W::State) -> bool {
    pending(&state.system).any(|(id, pending)| match &pending.phase {
        Phase::Accepting { content, .. } => {
            content.outcome(&id).is_some()
                && content.recent.last().is_some_and(|(last, _)| *last != id)
        }
        Phase::Reading { .. } | Phase::Preparing { .. } | Phase::Waiting => false,
    })
}

fn refusal_proposed<W: AnyModel>(_: &W, state: &W::State) -> bool {
    pending(&state.system).any(|(_, pending)| match &pending.phase {
        Phase::Accepting { outcome, .. } => {
            !pending.op.is_read() && matches!(single::decoded(outcome), Outcome::Refused(_))
        }
        Phase::Reading { .. } | Phase::Preparing { .. } | Phase::Waiting => false,
    })
}

fn unknown_by_version<W: AnyModel>(_: &W, state: &W::State) -> bool {
    state.crashes == 0 && !state.system.history.unknown().is_empty()
}

fn one_round<W: AnyModel>(_: &W, state: &W::State) -> bool {
    pending(&state.system).any(|(_, pending)| {
        let Phase::Accepting { ballot, is_prepared: false, .. } = pending.phase else {
            return false;
        };
        let nodes = state.system.nodes();
        let has_voted = |id: Id| {
            let register = nodes[usize::from(id)].register(&pending.key);
            register.accepted == ballot && register.voted
        };
        newest_view(&nodes).is_some_and(|view| view.is_quorum(position(&pending.key), has_voted))
    })
}

/// Returns whether a gateway retries its second write while a node holds that write at ballot 2,
/// which the first write had prepared.
fn one_round_refused<W: AnyModel>(_: &W, state: &W::State) -> bool {
    let nodes = state.system.nodes();
    pending(&state.system).any(|(id, pending)| {
        let mut registers = nodes.iter().flat_map(|node| node.registers.values());
        (id.seq, pending.attempts) == (2, 2)
            && matches!(pending.phase, Phase::Accepting { .. })
            && registers.any(|it| it.accepted.n == 2 && it.content.outcome(&id).is_some())
    })
}

fn rider_outbid<W: AnyModel>(_: &W, state: &W::State) -> bool {
    state.system.messages().any(|it| matches!(it.msg, Message::Outbid(_)))
}

fn recovered_and_served<W: AnyModel>(model: &W, state: &W::State) -> bool {
    state.crashes > 0
        && state.system.crashed.iter().all(|crashed| !crashed)
        && finished(model, state)
}

fn given_up<W: AnyModel>(_: &W, state: &W::State) -> bool {
    state.crashes > 0 && !state.system.history.unknown().is_empty()
}

fn unknown_took_effect<W: AnyModel>(_: &W, state: &W::State) -> bool {
    let nodes = state.system.nodes();
    let registers = || nodes.iter().flat_map(|node| node.registers.values());
    let unknown = state.system.history.unknown();
    unknown.iter().any(|id| registers().filter(|r| r.content.outcome(id).is_some()).count() > 1)
}

fn purged<W: AnyModel>(_: &W, state: &W::State) -> bool {
    state.system.nodes().iter().any(|node| node.floors.ballot > Ballot::default())
}

fn purged_by_all<W: AnyModel>(model: &W, state: &W::State) -> bool {
    let nodes = state.system.nodes();
    nodes.iter().all(|node| node.floors.ballot > Ballot::default()) && finished(model, state)
}

fn copy_held<W: AnyModel>(_: &W, state: &W::State) -> bool {
    let nodes = state.system.nodes();
    let mut registers = nodes.iter().flat_map(|node| node.registers.values());
    registers.any(|register| !register.voted)
}

fn repaired<W: AnyModel>(_: &W, state: &W::State) -> bool {
    let nodes = state.system.nodes();
    let Some(first) = nodes[0].registers.values().next() else { return false };
    let is_same = |r: &Register| r.accepted == first.accepted && r.accepted > Ballot::default();
    nodes.iter().all(|node| node.registers.values().any(is_same))
        && nodes.iter().any(|node| node.registers.values().any(|r| !r.voted))
}

fn given_up_by_vote<W: AnyModel>(_: &W, state: &W::State) -> bool {
    state.system.nodes().iter().any(|node| !node.view.lost.is_empty())
}

fn behind_told<W: AnyModel>(_: &W, state: &W::State) -> bool {
    state.system.messages().any(|it| matches!(it.msg, Message::Behind(_)))
}

fn fetched<W: AnyModel>(_: &W, state: &W::State) -> bool {
    state.system.nodes().iter().any(|node| node.is_newcomer && !node.fetching)
}

fn new_ring_serves<W: AnyModel>(model: &W, state: &W::State) -> bool {
    let nodes = state.system.nodes();
    let Some(view) = newest_view(&nodes) else { return false };
    let members = view.new.members();
    let newest = nodes.iter().filter(|node| members.contains(&node.id));
    view.epoch > 2
        && view.is_stable()
        && newest.map(|node| node.view.epoch).all(|epoch| epoch == view.epoch)
        && finished(model, state)
        && first_members(model) != members
}

fn write_lost<W: AnyModel>(_: &W, state: &W::State) -> bool {
    !state.system.history.is_linearizable()
}

fn old_ring_serves<W: AnyModel>(model: &W, state: &W::State) -> bool {
    let nodes = state.system.nodes();
    let Some(view) = newest_view(&nodes) else { return false };
    view.epoch > 2
        && view.is_stable()
        && view.new.members().iter().all(|id| usize::from(*id) < 3)
        && finished(model, state)
}

fn wish_taken_back<W: AnyModel>(model: &W, state: &W::State) -> bool {
    let first = first_members(model);
    state.system.states().any(|state| match state {
        ActorState::Coordinator(coordinator) => {
            let members = coordinator.decided.new.members();
            let mut reports = coordinator.reports.iter();
            let is_one = |id: &Id| first.contains(id) && members.contains(id);
            members != first && reports.any(|(id, said)| *said == Report::Stay && is_one(id))
        }
        _ => false,
    })
}
