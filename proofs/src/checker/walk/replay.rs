//! Replays a random walk's moves in the checker's model, so that the run can be drawn and explored.

use super::Walked;
use super::live::{Move, MoveOf};
use crate::checker::checked::{Action, ActionIn};
use crate::checker::intern::Interned;
use crate::checker::run::Trace;
use crate::checker::state::{CheckedState, Internable};
use crate::history::{History, Recorder};
use chainring_model::prune::Prune;
use stateright::Model;
use stateright::actor::{ActorModelAction, Envelope};

impl<A: Prune + Internable> Walked<A>
where
    History: Recorder<A::Msg>,
{
    /// Replays moves in the model, and returns the trace and the final state. Skips moves that have
    /// no effect in the model.
    pub(super) fn replay(&self, moves: &[MoveOf<A>]) -> (Trace, CheckedState<A, History>) {
        let model = &self.model;
        let mut state = model.init_states().swap_remove(0);
        let mut trace = Trace { steps: Vec::new(), path: "0".to_string() };
        for action in moves.iter().map(action::<A>) {
            let mut possible = Vec::new();
            model.actions(&state, &mut possible);
            let Some(place) = possible.iter().position(|other| *other == action) else { continue };
            let line = model.format_action(&action);
            let Some(next) = model.next_state(&state, action) else { continue };
            trace.steps.push(line);
            trace.path += &format!("/{place}");
            state = next;
        }
        (trace, state)
    }

    /// Returns whether the model also finds `property` violated in a state.
    pub(super) fn confirms(&self, property: &str, state: &CheckedState<A, History>) -> bool {
        let mut properties = self.model.properties.iter();
        properties.any(|it| it.name == property && !(it.condition)(&self.model, state))
    }
}

fn action<A: Internable>(next: &MoveOf<A>) -> ActionIn<A> {
    Action::Step(match next.clone() {
        Move::Deliver(Envelope { src, dst, msg }) => {
            ActorModelAction::Deliver { src, dst, msg: Interned::new(msg) }
        }
        Move::Fire(id, timer) => ActorModelAction::Timeout(id, timer),
        Move::Sync(id) => return Action::Sync(id),
        Move::Crash(id) => ActorModelAction::Crash(id),
        Move::Recover(id) => ActorModelAction::Recover(id),
    })
}
