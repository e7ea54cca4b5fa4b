//! Inspection of one model state: the path to it, the properties that hold in it, and its enabled
//! steps.

mod erased;
mod mapped;
mod served;
mod snapshot;
mod stepper;

pub(crate) use erased::Erased;
#[doc(hidden)]
pub use mapped::{Mapped, MappedCall, SpecStep, StepName};
pub(crate) use served::{Budget, serve};
pub use snapshot::{ActorView, Field};
pub(crate) use snapshot::{changed_fields, field_lines};
pub(crate) use stepper::{Position, Stepper, downcast, shortest_violation, until_violated};

use super::checked::Checked;
use super::state::Internable;
use crate::history::Recorder;
use crate::picture::{Picture, short};
use chainring_model::prune::Prune;
use stateright::{Expectation, Model};

/// A state as the explorer shows it: the path to it, its next steps, and its properties.
#[derive(Clone, Debug)]
pub struct Sight {
    /// The sequence diagram of the path to the state.
    pub picture: Picture,
    /// The enabled steps.
    pub next: Vec<Next>,
    /// The properties that the state violates.
    pub fallen: Vec<&'static str>,
    /// The reachability properties that the state satisfies.
    pub reached: Vec<&'static str>,
    /// All of the model's `always` and `eventually` properties.
    pub always: Vec<&'static str>,
    /// All of the model's reachability properties.
    pub sometimes: Vec<&'static str>,
}

pub use self::Sight as StateSummary;

/// An enabled step.
#[derive(Clone, Debug)]
pub struct Next {
    /// The step's index among the state's actions.
    pub place: usize,
    /// A short description of the step.
    pub label: String,
    /// The full description of the step, in the syntax of a schedule (a scripted run).
    pub line: String,
}

/// Abbreviates a step, such as `g0 > r0: Request { … }`, to one short line.
fn short_step(line: &str) -> String {
    match line.split_once(": ") {
        Some((who, what)) => format!("{who}: {}", short(what, &[])),
        None => line.to_string(),
    }
}

impl<A, H> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    /// Describes the state at the end of a path, or returns `None` if there is no such path.
    pub(crate) fn look(&self, path: &str) -> Option<Sight> {
        let steps = self.walk(path)?;
        let (state, _) = steps.last()?;
        let mut actions = Vec::new();
        self.actions(state, &mut actions);
        let changes = |(place, action): (usize, _)| {
            self.next_state(state, Clone::clone(&action))?;
            let line = self.format_in(state, &action);
            Some(Next { place, label: short_step(&line), line })
        };
        let next: Vec<_> = actions.into_iter().enumerate().filter_map(changes).collect();
        let is_end = next.is_empty();
        let (mut fallen, mut reached) = (Vec::new(), Vec::new());
        let (mut always, mut sometimes) = (Vec::new(), Vec::new());
        for property in self.properties() {
            match property.expectation {
                Expectation::Always | Expectation::Eventually => always.push(property.name),
                Expectation::Sometimes => sometimes.push(property.name),
            }
            match (property.expectation, (property.condition)(self, state)) {
                (Expectation::Always, false) => fallen.push(property.name),
                (Expectation::Eventually, false) if is_end => fallen.push(property.name),
                (Expectation::Sometimes, true) => reached.push(property.name),
                _ => {}
            }
        }
        let picture = self.picture_of(&steps);
        Some(Sight { picture, next, fallen, reached, always, sometimes })
    }
}
