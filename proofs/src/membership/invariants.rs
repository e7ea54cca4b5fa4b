//! The safety properties of the failure detector.
//!
//! The protocol follows SWIM (Das, Gupta & Motivala, DSN '02), with the suspicion mechanism of
//! Lifeguard (Dadgar, Phillips & Currey, arXiv 1707.00788).
//!
//! | property | meaning | related reachability check |
//! |---|---|---|
//! | incarnations never go back | no row, saved or in memory, returns to an older incarnation | a later incarnation is known |
//! | the dead stay dead | a member seen as dead or departed is alive again only in a later incarnation | a crashed or departed member is seen as dead; a stale row meets a tombstone |
//! | a restart is a new life | a member restarts with an unused incarnation | all know of a restart |
//! | nobody is ahead | no row is of a later incarnation than its member has saved | |
//! | what is said is refuted | a member that learns that it is suspected or dead raises its incarnation | a suspicion, and a death, is refuted everywhere |
//! | durable | a running member's table matches its store, apart from suspicions | |
//! | bounded | every message is within its size limit | |
//! | *can always finish* (where messages are lost for good) | from every state some way leads to one in which all are up and agree | |
//!
//! *Can always finish* is weaker than liveness, since the path need not be taken. But it is checked
//! in every state, including those in which all probes are used up and all gossip was lost.

use super::world::{MembershipModel, State, own, rows, saved};
use crate::claim::Claim;
use chainring_model::membership::msg::Gossip;
use chainring_model::membership::{Entry, Msg, NEWS, PART};
use stateright::Property;
use stateright::actor::Envelope;
use std::collections::{BTreeMap, BTreeSet};

/// Returns the safety properties of the failure detector.
pub fn of_members() -> Vec<Property<MembershipModel>> {
    vec![
        incarnations_never_go_back(),
        dead_stay_dead(),
        restart_is_new_life(),
        nobody_is_ahead(),
        said_is_refuted(),
        durable(),
        bounded(),
    ]
}

/// Checks that no row of a member table, saved or in memory, returns to an older incarnation.
pub fn incarnations_never_go_back() -> Property<MembershipModel> {
    Claim::IncarnationsNeverGoBack.always(|_, state: &State| !state.system.history.went_back)
}

/// Checks that a member seen as dead or departed is never seen as alive in the same incarnation.
pub fn dead_stay_dead() -> Property<MembershipModel> {
    Claim::DeadStayDead.always(|_, state: &State| !state.system.history.has_revived)
}

/// Checks that a member restarts with an incarnation that no other member has seen.
pub fn restart_is_new_life() -> Property<MembershipModel> {
    Claim::RestartIsNewLife.always(|_, state: &State| !state.system.history.has_reused)
}

/// Checks that no membership table lists a member with a later incarnation than that member has
/// saved.
pub fn nobody_is_ahead() -> Property<MembershipModel> {
    Claim::NobodyIsAhead.always(|_, state: &State| {
        rows(&state.system).into_iter().all(|(_, member, entry)| {
            let store = state.system.actor_storages[usize::from(member)];
            store.is_some_and(|store| entry.incarnation <= own(&store))
        })
    })
}

/// Checks that a member raises its incarnation when it learns that it is suspected or declared
/// dead.
pub fn said_is_refuted() -> Property<MembershipModel> {
    Claim::SaidIsRefuted.always(|_, state: &State| !state.system.history.was_silent)
}

/// Checks that a running member's in-memory membership table matches its saved store, apart from
/// suspicions.
pub fn durable() -> Property<MembershipModel> {
    Claim::Durable.always(|_, state: &State| {
        let mut whole = state.system.up().filter(|(id, _)| !state.is_mid_step(*id));
        whole.all(|(id, member)| {
            let saved_store = state.system.actor_storages[usize::from(id)];
            let saved: BTreeMap<_, _> = saved(&member.store).collect();
            let of_a_seed = |entry: Entry| entry == Entry::expected(entry.node);
            saved_store.is_some_and(|store| *store == member.store)
                && member.table.iter().all(|(other, entry)| match saved.get(&other) {
                    _ if other == id => entry.incarnation == own(&member.store),
                    Some(saved) => *saved == entry.settled(),
                    None => of_a_seed(entry.settled()),
                })
                && saved.keys().all(|other| member.table.get(*other).is_some())
        })
    })
}

/// Checks that every gossip message is within its size limits.
pub fn bounded() -> Property<MembershipModel> {
    Claim::Bounded.always(|_, state: &State| {
        state.system.network.iter_deliverable().all(|Envelope { msg, .. }| match msg {
            Msg::Gossip(Gossip { say, news }) => {
                news.len() <= NEWS + 2
                    && say.rows().len() <= PART
                    && news.iter().map(|row| row.member).collect::<BTreeSet<_>>().len()
                        == news.len()
            }
            Msg::Report(_) | Msg::Leave => true,
        })
    })
}
