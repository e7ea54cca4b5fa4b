//! What ends among coordinators by themselves, where the world is fair: see
//! [`liveness`](crate::checker::liveness).
//!
//! *Every suspicion is decided*: it is open while a coordinator that is up suspects a member of the
//! view that it follows. No heartbeat comes here, so none is refuted. *Every vote is decided*: it
//! is open while a coordinator that is up has voted, and follows the view before. A suspicion need
//! not come, nor come again after a crash.
//!
//! A ballot is never sent again: a new ballot does what sending again would. So a model has a
//! number of rounds. Messages of the last round are certain to arrive, and no crash comes after it
//! has begun; messages of the others may be lost. Two coordinators may overtake each other's
//! ballots for ever, and no fairness forbids it. In a cluster the random time that each waits lets
//! one of them through in the end; the last round stands for that. Several coordinators may begin
//! ballots in it, too, and the highest of these cannot be overtaken.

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
    /// The model in which it is asked whether all ends, and what is asked.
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

    /// Whether a ballot of the last round has begun, in the newest epoch.
    fn is_last_round(&self, system: &System<ProofActor, Decisions>) -> bool {
        system
            .up()
            .any(|(_, state)| state.promised.is_some_and(|promised| promised.round >= self.rounds))
    }

    /// Whether something happens at last if it stays possible.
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

/// The models in which it is asked whether all ends.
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
            "the same with a crash of any coordinator that is over before the last round",
            setup(2, 1),
        ),
        entry(
            "ends-council-return",
            "a node would return, and is heeded once the coordinator is gone that does not hear it",
            Setup { returns: true, ..Setup::of(3, 1) },
        ),
    ]
}
