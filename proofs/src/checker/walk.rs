//! A random walk through a model, without time.
//!
//! A search visits every state of a small system. A walk takes one run of a larger system. Unlike a
//! [simulation](crate::simulate) it has no clock, so a message is as likely to be late by a whole
//! view change as by one step.
//!
//! - `live` interprets the model's actors. It applies no reduction and remembers no state.
//! - `chance` chooses the next move.
//! - `shorten` removes the moves that a failure does not need.
//! - `replay` takes the same moves in the model itself, which gives a path to draw.

mod bounds;
mod chance;
mod live;
mod replay;
mod shorten;

pub(crate) use bounds::Bounds;
pub(crate) use live::Live;

use super::checked::Checked;
use super::run::Trace;
use super::state::Internable;
use crate::history::{Decisions, History, Recorder};
use crate::refinement::REFINES;
use crate::simulate::dice::SeededRng;
use crate::simulate::workload::KEYS;
use chainring_model::prune::Prune;
use chance::Chance;
use live::MoveOf;
use stateright::actor::{Actor, Id};
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Write};

/// A property of a state, and its name.
pub(crate) type Invariant<A> = (&'static str, Box<dyn Fn(&Live<A>) -> bool>);

type StateOf<A> = <A as Actor>::State;

/// A model for random walks, with the protocol-specific callbacks that a walk needs.
pub(crate) struct Walked<A: Prune + Internable>
where
    History: Recorder<A::Msg>,
{
    /// The model, with no bounds and with each disk sync as a separate step.
    pub model: Checked<A, History>,
    /// The model's safety properties, as predicates on the walk's `Live` state.
    pub invariants: Vec<Invariant<A>>,
    /// Records the view changes between an old and a new store.
    pub note_views: fn(&mut Decisions, &A::Storage, &A::Storage),
    /// Returns the updated history, if any, after a change of an actor's state.
    pub note_state: fn(&History, Id, &StateOf<A>, &StateOf<A>) -> Option<History>,
    /// Returns whether an actor has no client operations left.
    pub is_finished: fn(&A, &StateOf<A>) -> bool,
    /// Candidate values for the maximum number of moves. Each walk picks one at random.
    pub lengths: &'static [usize],
    /// The bounds of a system of the user's. A drawn system has none.
    pub bounds: Option<Bounds<A>>,
}

/// The result of one walk.
#[derive(Debug, Default)]
pub(crate) struct Run {
    /// The number of moves that had an effect.
    pub steps: usize,
    /// Whether all clients finished their operations.
    pub is_finished: bool,
    /// The [kinds](kind) of the messages and timers that had an effect, plus the entry `crash` if
    /// an actor crashed.
    #[cfg_attr(not(test), expect(dead_code, reason = "the table of pairs reads it"))]
    pub kinds: BTreeSet<String>,
    /// The violation found, if any: the property's name, a shrunk trace, and whether replaying the
    /// trace in the model confirms the violation.
    pub violation: Option<(&'static str, Trace, bool)>,
}

/// Maximum number of pending or abandoned operations on one key. A walk stops when this limit is
/// exceeded, because checking its history would have to try all their orders.
const OPEN: usize = 5;

/// A run ends after this many consecutive moves that change neither a disk nor the history.
const QUIET: usize = 100;

/// Maximum number of further moves after all clients have finished. Invariants on the disks are
/// still checked during these moves.
const AFTERMATH: usize = 40;

impl<A: Prune + Internable> Walked<A>
where
    History: Recorder<A::Msg>,
{
    /// Runs one random walk.
    pub fn run(&self, rng: SeededRng) -> Run {
        self.wander(rng).0
    }

    /// Runs a walk and replays it in the model. Returns whether both end with the same actors and
    /// disks.
    #[cfg(test)]
    pub fn agrees_with_model(&self, rng: SeededRng) -> bool {
        let (_, moves, live) = self.wander(rng);
        let system = self.replay(&moves).1.system;
        system.actor_states.iter().map(|state| &**state).eq(&live.states)
            && system
                .actor_storages
                .iter()
                .map(Option::as_deref)
                .eq(live.disks.iter().map(Option::as_ref))
            && system.history.acknowledged() == live.history.acknowledged()
    }

    /// Runs one walk, and returns its result, its moves and its final state.
    fn wander(&self, mut rng: SeededRng) -> (Run, Vec<MoveOf<A>>, Live<A>) {
        let length = rng.pick(self.lengths);
        let mut live = self.start();
        let mut chance = Chance::new(rng, self.bounds.as_ref().map(|it| it.crashes));
        let (mut moves, mut run) = (Vec::new(), Run::default());
        let mut left = length;
        let mut quiet = 0;
        let refines: Invariant<A> = (REFINES, Box::new(|live| live.broken.is_none()));
        while left > 0 && quiet <= QUIET {
            left -= 1;
            let Some(next) = chance.next(self, &mut live) else { break };
            let is_taken = self.take(&mut live, &next);
            if self.bounds.as_ref().is_some_and(|it| it.are_exceeded(&live)) {
                break;
            }
            chance.settle(&mut live, &next, is_taken);
            quiet = if live.is_progress { 0 } else { quiet + 1 };
            moves.extend(is_taken.then_some(next));
            let mut invariants = self.invariants.iter().chain([&refines]);
            let violated = invariants.find(|(_, holds)| live.is_news && !holds(&live));
            if let Some(invariant) = violated {
                let (mut trace, end) = self.replay(&self.shorten(moves.clone(), invariant));
                let failure = end.system.disks.broken.or(live.broken).unwrap_or_default();
                trace.steps.extend(failure.lines().map(|line| format!("// {line}")));
                run.violation = Some((invariant.0, trace, self.confirms(invariant.0, &end)));
                break;
            }
            if live.is_progress && KEYS.iter().any(|key| live.history.open(&(*key).into()) > OPEN) {
                break;
            }
            let mut actors = self.model.actors().iter().zip(&live.states);
            if !run.is_finished && actors.all(|(actor, state)| (self.is_finished)(actor, state)) {
                (run.is_finished, left) = (true, left.min(AFTERMATH));
            }
        }
        let mut kinds = chance.kinds();
        kinds.extend(live.own.iter().map(|msg| kind(msg)));
        (Run { steps: moves.len(), kinds, ..run }, moves, live)
    }
}

/// Returns the name of the innermost variant of a message or timer. So a `Views(Report(Join))` is a
/// `Join`, and a `Resend(0)` is a `Resend`.
pub(crate) fn kind(value: &dyn Debug) -> String {
    /// A writer that keeps the last variant name in `Debug` output, and aborts formatting at the
    /// first field.
    struct Name(String);

    impl Write for Name {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            if text == "(" {
                return Ok(());
            }
            if text == "Id" || text == "Id(" || !text.starts_with(char::is_uppercase) {
                return Err(fmt::Error);
            }
            text.clone_into(&mut self.0);
            Ok(())
        }
    }

    let mut name = Name(String::new());
    let _ = write!(name, "{value:?}"); // `Name` fails on purpose, to stop early
    name.0
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::coordinator::{self, Msg::Report};
    use chainring_model::ring::msg::Belong;
    use chainring_model::ring::{self, Msg, Timer};

    #[test]
    fn a_kind_is_the_innermost_variant() {
        assert_eq!(kind(&Msg::Belong(Belong { wanted: true })), "Belong");
        assert_eq!(kind(&Msg::Views(Report(ring::Report::Join))), "Join");
        assert_eq!(kind(&Timer::Resend(3)), "Resend");
        assert_eq!(kind(&Timer::Views(coordinator::Timer::Suspect(1.into()))), "Suspect");
    }
}
