//! The coordinators' liveness properties and fairness assumptions: see
//! [`liveness`](crate::checker::liveness).
//!
//! The property *every suspicion is decided* is pending while a running coordinator suspects a
//! member of its view. These models have no heartbeats, so no suspicion is refuted. *Every vote is
//! decided* is pending while a running coordinator has voted in an epoch that it has not seen
//! decided. Fairness does not require a suspicion to arise, or to recur after a crash.
//!
//! A ballot is retried by starting a new one, so a model bounds the rounds. Messages of the last
//! round always arrive, and nothing crashes once that round has started; other messages may be
//! lost. Two coordinators could preempt each other forever under any fairness. In a cluster random
//! backoff lets one win, and the last round represents that. Several coordinators may start ballots
//! in the last round, but the highest ballot cannot be preempted.

use super::setup::Setup;
use super::world::{CoordinatorsModel, ProofActor, State, states};
use crate::checker::entry::{Entry, Steps};
use crate::checker::liveness::{Deed, DeedOf, Fair};
use crate::checker::reduce::Pruning;
use crate::checker::state::System;
use crate::claim::Claim;
use crate::history::Decisions;
use chainring_model::Without;
use chainring_model::coordinator::{Msg, Timer};
use stateright::actor::ActorModelAction;

impl Setup {
    /// Builds the liveness model, with its fairness assumptions and properties.
    pub fn fair(&self, mechanisms: Without) -> (CoordinatorsModel, Fair<ProofActor, Decisions>) {
        if self.returns {
            return self.fair_return(mechanisms);
        }
        let (this, that) = (self.clone(), self.clone());
        let model =
            self.model(mechanisms, Pruning::Senders).scope(move |system, action| match action {
                ActorModelAction::Timeout(id, Timer::Suspect(member)) => {
                    let place = usize::from(*id);
                    place < this.proposers && *member == this.suspect(place)
                }
                ActorModelAction::Timeout(id, Timer::Drive) => {
                    let Some(state) = &*system.actor_states[usize::from(*id)] else { return false };
                    state.promised.is_none_or(|promised| promised.round < this.rounds)
                }
                ActorModelAction::Crash(_) => !this.is_last_round(system),
                ActorModelAction::Timeout(_, Timer::Expire(_) | Timer::GiveUp)
                | ActorModelAction::Deliver { .. }
                | ActorModelAction::Drop(_)
                | ActorModelAction::Recover(_)
                | ActorModelAction::SelectRandom { .. } => true,
            });
        let fair = Fair::new(move |_: &State, deed: &DeedOf<ProofActor>| that.is_due(deed));
        let fair = fair.claim(Claim::SuspicionsEnd, |state: &State| {
            states(state)
                .any(|state| state.suspects.iter().any(|id| state.decided.chain.contains(id)))
        });
        let fair = fair.claim(Claim::VotesDecided, |state: &State| {
            states(state).any(|state| state.accepted.is_some())
        });
        let fair = fair.claim(Claim::ViewsKnown, |state: &State| {
            let newest = states(state).map(|state| state.decided.epoch).max();
            states(state).any(|state| Some(state.decided.epoch) < newest)
        });
        (model, fair)
    }

    /// Returns whether a ballot of the last round has begun, in the newest epoch.
    fn is_last_round(&self, system: &System<ProofActor, Decisions>) -> bool {
        system
            .up()
            .any(|(_, state)| state.promised.is_some_and(|promised| promised.round >= self.rounds))
    }

    /// Returns whether weak fairness applies to an event.
    fn is_due(&self, deed: &DeedOf<ProofActor>) -> bool {
        match deed {
            Deed::Syncs(_) => true,
            Deed::Crashes(..) | Deed::Fires(_, Timer::Suspect(_)) => false,
            Deed::Fires(..) | Deed::Recovers(_) => true,
            Deed::Arrives(envelope) => match &*envelope.msg {
                Msg::Install(_) => true,
                Msg::Prepare(prepare) => prepare.ballot.round >= self.rounds,
                Msg::Promise(promise) => promise.ballot.round >= self.rounds,
                Msg::Accept(accept) => accept.ballot.round >= self.rounds,
                Msg::Accepted(accepted) => accepted.ballot.round >= self.rounds,
                _ => false,
            },
        }
    }
}

/// Returns the coordinators' liveness models.
pub fn models() -> Vec<Entry<Setup>> {
    let setup = |rounds, crashes| Setup { rounds, crashes, ..Setup::of(3, 1) };
    let entry = |name, about, setup| Entry { steps: Steps::Fair, ..Entry::new(name, about, setup) };
    vec![
        entry(
            "ends-council",
            "one of three coordinators suspects; all messages but the last round's may be lost",
            setup(2, 0),
        ),
        entry(
            "ends-council-crash",
            "one of three coordinators suspects, and any may crash before the last round",
            setup(2, 1),
        ),
        entry(
            "ends-council-return",
            "a removed node may rejoin once the coordinator that cannot reach it has died",
            Setup { returns: true, ..Setup::of(3, 1) },
        ),
    ]
}
