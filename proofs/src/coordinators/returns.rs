//! Checks that a removed member [waits to rejoin](chainring_model::coordinator#coming-back) while
//! one coordinator cannot reach it, but not forever.
//!
//! The removed node's repeated join requests reach coordinators 0 and 1. Coordinator 2 has not yet
//! learned of the removal. It reports the member as unresponsive at most twice, and may crash
//! permanently at any moment. Coordinator 0 may suspect the member that shares a node with
//! coordinator 2, and learns through coordinator 1 that this node is alive. Coordinator 0 has
//! heard no member at first, and may get one heartbeat of that member at any time.

use super::invariants::of_coordinators;
use super::setup::Setup;
use super::world::{CoordinatorsModel, ProofActor, State, states};
use crate::checker::checked::ActionOf;
use crate::checker::liveness::{Deed, DeedOf, Fair};
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::System;
use crate::claim::{Claim, SOURCE_HEARD};
use crate::history::Decisions;
use chainring_model::Without;
use chainring_model::chain::{Report, View};
use chainring_model::coordinator::msg::{Heartbeat, Install};
use chainring_model::coordinator::{Msg, Timer};
use stateright::Property;
use stateright::actor::{ActorModelAction, Envelope, Id};

/// The index of the coordinator that receives nothing from the returning node.
const LAST: usize = 2;

impl Setup {
    /// Returns the initial decided view of the coordinator with this index.
    pub(super) fn known_to(&self, place: usize) -> View {
        let mut view = self.first_view();
        if self.returns && place != LAST {
            view.epoch += 1;
            view.chain.retain(|member| *member != self.suspect(0));
        }
        view
    }

    /// Adds the returning node's messages, bounds and properties to a model.
    pub(super) fn returning(&self, model: CoordinatorsModel) -> CoordinatorsModel {
        let (this, [first, second, last]) = (self.clone(), [0, 1, LAST].map(Id::from));
        let join = |dst| Envelope { src: self.suspect(0), dst, msg: Msg::Report(Report::Join) };
        let install = Msg::Install(Install { view: self.known_to(0) });
        let install = Envelope { src: first, dst: last, msg: install };
        let heartbeat = Msg::Heartbeat(Heartbeat { boot: 1, n: 1, epoch: self.known_to(0).epoch });
        let heartbeat = Envelope { src: self.suspect(1), dst: first, msg: heartbeat };
        let model = model.in_flight([join(first), join(second), install, heartbeat]);
        let model = model.crashes(1, [last]);
        let model = model.scope(move |system, action| this.is_in_rejoin_scope(system, action));
        let properties = [
            missed_wait(),
            source_heard(),
            Property::sometimes("a report is passed over", |_, state: &State| {
                states(state).any(|it| it.unheard.values().any(|(_, passed)| *passed > 0))
            }),
            Property::sometimes("the node is a learner after the crash", |_, state: &State| {
                state.system.crashed[LAST] && states(state).all(|it| it.decided.learner.is_some())
            }),
        ];
        of_coordinators().into_iter().chain(properties).fold(model, Checked::property)
    }

    /// Returns whether an action is within this model's bounds. The last coordinator takes part in
    /// no ballot.
    fn is_in_rejoin_scope(
        &self,
        system: &System<ProofActor, Decisions>,
        action: &ActionOf<ProofActor>,
    ) -> bool {
        match action {
            ActorModelAction::Timeout(id, timer) if usize::from(*id) == LAST => {
                let Some(state) = &*system.actor_states[LAST] else { return false };
                *timer == Timer::Suspect(self.suspect(0))
                    && state.said.get(id).is_none_or(|newest| newest.n == 0)
            }
            ActorModelAction::Timeout(id, timer) => {
                usize::from(*id) == 0 && *timer == Timer::Suspect(self.suspect(1))
            }
            ActorModelAction::Deliver { dst, msg, .. } => {
                usize::from(*dst) != LAST || !matches!(&**msg, Msg::Prepare(_))
            }
            ActorModelAction::Recover(_) => false,
            ActorModelAction::Drop(_)
            | ActorModelAction::Crash(_)
            | ActorModelAction::SelectRandom { .. } => true,
        }
    }

    /// Builds the liveness model in which the join request must eventually be accepted. Ballots are
    /// blocked, since other models check the view change that follows.
    pub(super) fn fair_return(
        &self,
        mechanisms: Without,
    ) -> (CoordinatorsModel, Fair<ProofActor, Decisions>) {
        let (this, node) = (self.clone(), self.suspect(0));
        let model = self.model(mechanisms, Pruning::Senders).scope(move |system, action| {
            let ActorModelAction::Deliver { msg, .. } = action else {
                return this.is_in_rejoin_scope(system, action);
            };
            !matches!(&**msg, Msg::Prepare(_))
        });
        let fair = Fair::new(|_: &State, deed: &DeedOf<ProofActor>| match deed {
            Deed::Arrives(envelope) => matches!(&*envelope.msg, Msg::Report(_)),
            Deed::Fires(..) | Deed::Crashes(..) | Deed::Recovers(_) | Deed::Syncs(_) => false,
        });
        let fair = fair.claim(Claim::WishesKnown, move |state: &State| {
            state.system.crashed[LAST] && states(state).any(|it| !it.reports.contains_key(&node))
        });
        (model, fair)
    }
}

/// Checks that a coordinator ignores a node's reports while another coordinator cannot reach that
/// node.
fn missed_wait() -> Property<CoordinatorsModel> {
    Claim::MissedWait.always(|_, state: &State| {
        state.system.up().all(|(id, state)| {
            let mut waiting = state.unheard.iter().filter(|(_, (by, _))| *by != id);
            waiting.all(|(node, _)| !state.reports.contains_key(node))
        })
    })
}

/// Checks that no view has a learner until its only proposer has heard a member.
fn source_heard() -> Property<CoordinatorsModel> {
    Property::always(SOURCE_HEARD, |_, state: &State| {
        states(state).any(|it| !it.heard.is_empty())
            || states(state).all(|it| it.decided.learner.is_none())
    })
}
