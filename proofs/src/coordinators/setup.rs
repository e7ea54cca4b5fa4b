//! The configuration of a model with only coordinators.
//!
//! The views' members are not actors and send no heartbeats. Each proposer may suspect a different
//! member at any time, so the proposers compete for every epoch.

use super::invariants::of_coordinators;
use super::world::{
    CoordinatorsModel, FIRST_EPOCH, ProofStore, State, awaits_end, states, witness,
};
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::history::Decisions;
use crate::refinement;
use chainring_model::Without;
use chainring_model::chain::View;
use chainring_model::coordinator::msg::Accept;
use chainring_model::coordinator::{Ballot, Coordinator, Msg, Timeouts, Timer};
use stateright::actor::{ActorModelAction, Envelope, Id};
use std::fmt::{self, Display, Formatter};

/// The configuration of a model of the coordinators.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The number of coordinators.
    pub coordinators: usize,
    /// The number of coordinators that propose. Each tries to remove a different member.
    pub proposers: usize,
    /// Whether the proposers take turns: proposer 0 acts only in the first epoch, and the other
    /// proposers act only in later epochs.
    pub in_turn: bool,
    /// The maximum number of epochs to decide. At most `proposers`.
    pub epochs: u64,
    /// The maximum number of ballot rounds per epoch.
    pub rounds: u32,
    /// The total number of crashes, each followed by a recovery.
    pub crashes: u8,
    /// Whether a removed member tries to rejoin while the third coordinator cannot reach it: see
    /// `returns.rs`.
    pub returns: bool,
}

impl Setup {
    /// Creates a configuration with one epoch, one ballot round and no crashes.
    pub fn of(coordinators: usize, proposers: usize) -> Setup {
        let (in_turn, returns) = (false, false);
        Setup { coordinators, proposers, in_turn, epochs: 1, rounds: 1, crashes: 0, returns }
    }

    /// Returns whether the coordinator with this index suspects its assigned member and proposes in
    /// `epoch`.
    fn proposes(&self, place: usize, epoch: u64) -> bool {
        let is_its_turn = !self.in_turn || (place == 0) == (epoch == FIRST_EPOCH);
        place < self.proposers && is_its_turn
    }

    /// Returns the member that a proposer suspects.
    pub(super) fn suspect(&self, proposer: usize) -> Id {
        Id::from(self.coordinators + proposer)
    }

    pub(super) fn first_view(&self) -> View {
        let members = 0..=self.proposers; // one more than can be removed
        let members = members.map(|place| self.suspect(place)).collect();
        View::new(FIRST_EPOCH, members).decided_by((0..self.coordinators).map(Id::from).collect())
    }

    /// Builds the model for this configuration, with its properties.
    pub fn model(&self, mechanisms: Without, pruning: Pruning) -> CoordinatorsModel {
        let ids = (0..self.coordinators).map(Id::from);
        let mut model =
            Checked::new(Decisions::default()).crashes(self.crashes, ids).pruning(pruning);
        for place in 0..self.coordinators {
            let mut store = ProofStore::default();
            Coordinator::<View, _>::init(&mut store, self.known_to(place));
            let timeouts = Timeouts { pause: self.returns.into(), ..Timeouts::default() };
            let coordinator = Coordinator::with(Vec::new(), timeouts, mechanisms).reconfigurable();
            model = model.actor(coordinator.beside(self.suspect(1)), Some(store));
        }
        let model = model.witness(witness).refining(refinement::coordinators::map, mechanisms);
        if self.returns {
            return self.returning(model);
        }
        let this = self.clone();
        let model = model.scope(move |system, action| match action {
            ActorModelAction::Timeout(id, Timer::Suspect(member)) => {
                let place = usize::from(*id);
                let epoch = system.actor_states[place].as_ref().map(|state| state.decided.epoch);
                *member == this.suspect(place)
                    && epoch.is_some_and(|epoch| this.proposes(place, epoch))
            }
            ActorModelAction::Timeout(id, Timer::Drive) => {
                let Some(state) = &*system.actor_states[usize::from(*id)] else { return false };
                let is_first = state.proposal.is_none() && state.accepted.is_none();
                let is_within = |promised: Ballot| promised.round < this.rounds;
                state.decided.epoch < FIRST_EPOCH + this.epochs
                    && (is_first || state.promised.is_none_or(is_within))
            }
            ActorModelAction::Timeout(id, Timer::Expire(member)) => {
                let Some(state) = &*system.actor_states[usize::from(*id)] else { return false };
                let to_it = system.network.iter_deliverable().filter(|it| it.dst == *id);
                let asked = to_it.filter_map(|Envelope { msg, .. }| {
                    let Msg::Accept(Accept { view, .. }) = msg else { return None };
                    Some(view)
                });
                awaits_end(state, *member, asked)
            }
            _ => true,
        });
        of_coordinators().into_iter().chain(self.reached()).fold(model, Checked::property)
    }

    /// Returns whether all coordinators are up and know that every epoch is decided.
    pub fn is_finished(&self, state: &State) -> bool {
        let last = FIRST_EPOCH + self.epochs;
        states(state).filter(|state| state.decided.epoch >= last).count() == self.coordinators
    }
}

impl Display for Setup {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Setup { coordinators, proposers, in_turn, epochs, rounds, crashes, returns } = self;
        if *returns {
            return f.write_str(
                "3 coordinators, one cannot reach a removed member, reports that at most twice, \
                 and crashes permanently; duplicating network",
            );
        }
        let s = if *epochs == 1 { "" } else { "s" };
        write!(
            f,
            "{coordinators} coordinators, {proposers} of them propose{}, {epochs} epoch{s}, at \
             most \
             {rounds} rounds each, duplicating network",
            if *in_turn { " (one in the first epoch, the others later)" } else { "" }
        )?;
        if *crashes > 0 {
            let s = if *crashes == 1 { "" } else { "es" };
            write!(f, ", {crashes} crash{s} of a coordinator with recovery")?;
        }
        Ok(())
    }
}
