//! Reachability checks, which show that the invariants do not hold vacuously.

use super::world::{MembershipModel, State, agree};
use crate::checker::intern::Interned;
use chainring_model::membership::msg::Ack;
use chainring_model::membership::msg::Gossip;
use chainring_model::membership::{GossipKind, MemberState, Msg, Status};
use stateright::Property;
use stateright::actor::Envelope;

/// A reachability goal: a condition that some run of a model must reach.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Reached {
    /// A running member is suspected by another.
    WronglySuspected,
    /// A running member is declared dead by another.
    WronglyDead,
    /// Two running members have declared each other dead.
    DeadToEachOther,
    /// All membership tables agree after a member has raised its incarnation to refute a suspicion.
    Refuted,
    /// A crashed member is declared dead by another.
    Found,
    /// A stale "alive" rumour about a member is in flight, and its receiver has already marked that
    /// member as dead or departed.
    StaleUnderWay,
    /// All membership tables agree after a member has restarted.
    Restarted,
    /// All members know that a member has left.
    Left,
    /// All members know the new member, and it knows them all.
    Joined,
    /// A probe's acknowledgement is relayed through a third member.
    Relayed,
    /// A suspicion is confirmed by a second member.
    Confirmed,
}

impl Reached {
    /// Returns the property's name in output and documentation.
    pub fn name(self) -> &'static str {
        match self {
            Reached::WronglySuspected => "a live member is suspected",
            Reached::WronglyDead => "a live member is held dead",
            Reached::DeadToEachOther => "two hold each other dead",
            Reached::Refuted => "all know of a refutation",
            Reached::Found => "a crashed member is held dead",
            Reached::StaleUnderWay => "a stale row meets a tombstone",
            Reached::Restarted => "all know who has restarted",
            Reached::Left => "all know who has left",
            Reached::Joined => "all know all",
            Reached::Relayed => "an answer is passed on",
            Reached::Confirmed => "a suspicion is confirmed",
        }
    }

    /// Builds the `sometimes` property for this reachability goal.
    pub fn property(self) -> Property<MembershipModel> {
        let holds: fn(&MembershipModel, &State) -> bool = match self {
            Reached::WronglySuspected => wrongly_suspected,
            Reached::WronglyDead => wrongly_dead,
            Reached::DeadToEachOther => dead_to_each_other,
            Reached::Refuted => refuted,
            Reached::Found => found,
            Reached::StaleUnderWay => stale_under_way,
            Reached::Restarted => restarted,
            Reached::Left => left,
            Reached::Joined => joined,
            Reached::Relayed => relayed,
            Reached::Confirmed => confirmed,
        };
        Property::sometimes(self.name(), holds)
    }
}

fn wrongly_suspected(_: &MembershipModel, state: &State) -> bool {
    is_seen_as(state, |status| matches!(status, Status::Suspect { .. }), true)
}

fn wrongly_dead(_: &MembershipModel, state: &State) -> bool {
    is_seen_as(state, |status| status == Status::Dead, true)
}

fn dead_to_each_other(_: &MembershipModel, state: &State) -> bool {
    let holds = |one: &MemberState<_>, other| {
        one.table.get(other).is_some_and(|it| it.status == Status::Dead)
    };
    state.system.up().any(|(one, of_one)| {
        state.system.up().any(|(other, of_other)| holds(of_one, other) && holds(of_other, one))
    })
}

fn refuted(_: &MembershipModel, state: &State) -> bool {
    agree(state)
        && state.system.up().any(|(id, member)| {
            let own = member.table.get(id);
            own.is_some_and(|own| own.incarnation > member.start)
        })
}

fn found(_: &MembershipModel, state: &State) -> bool {
    is_seen_as(state, |status| status == Status::Dead, false)
}

fn stale_under_way(_: &MembershipModel, state: &State) -> bool {
    state.system.network.iter_deliverable().any(|Envelope { dst, msg, .. }| {
        let (Msg::Gossip(Gossip { say, news }), Some(member)) =
            (msg, Interned::get(state.system.actor_states[usize::from(dst)]))
        else {
            return false;
        };
        news.iter().chain(say.rows()).any(|rumour| {
            let known = member.table.get(rumour.member);
            known.is_some_and(|known| {
                rumour.member != dst
                    && known.status.is_gone()
                    && !rumour.entry.status.is_gone()
                    && rumour.entry.incarnation <= known.incarnation
            })
        })
    })
}

fn restarted(_: &MembershipModel, state: &State) -> bool {
    state.crashes > 0 && agree(state) && state.system.up().any(|(_, member)| member.start > 1)
}

fn left(_: &MembershipModel, state: &State) -> bool {
    let left = |id, member: &MemberState<_>| {
        member.table.get(id).is_some_and(|own| own.status == Status::Left)
    };
    agree(state) && state.system.up().any(|(id, member)| left(id, member))
}

fn joined(_: &MembershipModel, state: &State) -> bool {
    let count = state.system.actor_states.len();
    agree(state) && state.system.up().all(|(_, member)| member.table.len() == count)
}

fn relayed(_: &MembershipModel, state: &State) -> bool {
    state.system.network.iter_deliverable().any(|Envelope { src, dst, msg }| {
        let Msg::Gossip(Gossip { say: GossipKind::Ack(Ack { origin, target, .. }), .. }) = msg
        else {
            return false;
        };
        *origin == dst && *target != src
    })
}

fn confirmed(_: &MembershipModel, state: &State) -> bool {
    let mut suspicions = state.system.up().flat_map(|(_, member)| member.suspicions.values());
    suspicions.any(|suspicion| suspicion.by.len() > 1)
}

/// Returns whether some member's table lists another member with a status that satisfies `status`.
/// The listed member must be running if `is_up` is set, and crashed otherwise.
fn is_seen_as(state: &State, status: fn(Status) -> bool, is_up: bool) -> bool {
    state.system.up().any(|(id, member)| {
        member.table.iter().any(|(other, entry)| {
            other != id && status(entry.status) && state.system.crashed[usize::from(other)] != is_up
        })
    })
}
