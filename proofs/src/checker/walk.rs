//! A random walk through a model, without time.
//!
//! A search visits every state of a small system. A walk takes one run of a larger one. Unlike a
//! [simulation](crate::simulate) it has no clock, so a message is as likely to be late by a whole
//! view change as by one step.
//!
//! - `live` interprets the model's actors. It applies no reduction and remembers no state.
//! - `chance` chooses the next move.
//! - `shorten` removes the moves that a failure does not need.
//! - `replay` takes the same moves in the model itself, which gives a path to draw.

mod chance;
mod live;
mod replay;
mod shorten;

pub(crate) use live::Live;

use super::checked::Checked;
use super::run::Trace;
use super::state::Internable;
use crate::history::{Decisions, History, Recorder};
use crate::simulate::dice::Dice;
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

/// A model to walk through, with what the walk has to know of its protocol.
pub(crate) struct Walked<A: Prune + Internable>
where
    History: Recorder<A::Msg>,
{
    /// Its disks are slow everywhere, and it has no bounds.
    pub model: Checked<A, History>,
    /// The model's safety properties, for states that are not interned.
    pub invariants: Vec<Invariant<A>>,
    /// Notes what a change of a disk does to views.
    pub note_views: fn(&mut Decisions, &A::Storage, &A::Storage),
    /// The history after a change of an actor's state, where that is another one.
    pub note_state: fn(&History, Id, &StateOf<A>, &StateOf<A>) -> Option<History>,
    /// Whether an actor has nothing left to ask for.
    pub is_finished: fn(&A, &StateOf<A>) -> bool,
    /// How many moves a run has at the most: one of these.
    pub lengths: &'static [usize],
}

/// What came of one run.
#[derive(Debug, Default)]
pub(crate) struct Run {
    /// How many moves changed something.
    pub steps: usize,
    /// Whether all clients got to their end.
    pub is_finished: bool,
    /// The [kinds](kind) of the messages and timers that had an effect, and `crash`.
    #[cfg_attr(not(test), expect(dead_code, reason = "the table of pairs reads it"))]
    pub kinds: BTreeSet<String>,
    /// The violated property, a short run to it, and whether the model agrees.
    pub violation: Option<(&'static str, Trace, bool)>,
}

/// How many operations on one key may be open, the abandoned ones among them. A run ends beyond
/// that, because the history would take as long as all orders of them.
const OPEN: usize = 5;

/// After how many moves that change no disk and no history a run ends.
const QUIET: usize = 100;

/// For how many moves a run goes on when its clients have finished: the disks are still judged.
const AFTERMATH: usize = 40;

impl<A: Prune + Internable> Walked<A>
where
    History: Recorder<A::Msg>,
{
    /// Takes one run.
    pub fn run(&self, dice: Dice) -> Run {
        self.wander(dice).0
    }

    /// Takes one run, and the same moves in the model. Says whether both end with the same actors
    /// and disks.
    #[cfg(test)]
    pub fn agrees_with_model(&self, dice: Dice) -> bool {
        let (_, moves, live) = self.wander(dice);
        let system = self.replay(&moves).1.system;
        system.actor_states.iter().map(|state| &**state).eq(&live.states)
            && system
                .actor_storages
                .iter()
                .map(Option::as_deref)
                .eq(live.disks.iter().map(Option::as_ref))
            && system.history.acknowledged() == live.history.acknowledged()
    }

    /// One run, its moves, and the state in which it ends.
    fn wander(&self, mut dice: Dice) -> (Run, Vec<MoveOf<A>>, Live<A>) {
        let length = dice.pick(self.lengths);
        let mut live = self.start();
        let mut chance = Chance::new(dice);
        let (mut moves, mut run) = (Vec::new(), Run::default());
        let mut left = length;
        let mut quiet = 0;
        while left > 0 && quiet <= QUIET {
            left -= 1;
            let Some(next) = chance.next(self, &mut live) else { break };
            let is_taken = self.take(&mut live, &next);
            chance.settle(&mut live, &next, is_taken);
            quiet = if live.is_progress { 0 } else { quiet + 1 };
            moves.extend(is_taken.then_some(next));
            let violated = self.invariants.iter().find(|(_, holds)| live.is_news && !holds(&live));
            if let Some(invariant) = violated {
                let (trace, end) = self.replay(&self.shorten(moves.clone(), invariant));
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
        (Run { steps: moves.len(), kinds: chance.kinds(), ..run }, moves, live)
    }
}

/// What kind of message or timer this is: the name of its innermost variant. So a
/// `Views(Report(Join))` is a `Join`, and a `Resend(0)` is a `Resend`.
pub(crate) fn kind(value: &dyn Debug) -> String {
    /// Keeps the last name, and ends the formatting at the first field.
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
    let _ = write!(name, "{value:?}"); // it is ended on purpose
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
