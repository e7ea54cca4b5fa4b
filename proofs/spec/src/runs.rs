//! Recorded traces, which show that each protocol rule is needed and that corner cases are
//! reachable.
//!
//! A paragraph of `runs.txt` has lines of `key: value`. An indented line continues the previous
//! line.
//!
//! | key | value |
//! |---|---|
//! | `without` | the rule that is dropped |
//! | `system` | the initial state, as the module `systems` describes it |
//! | `steps` | the names of steps, each with its arguments |
//! | `breaks`, `reaches` | the property violated, or the goal reached, in the final state |
//! | `refutes` | in place of a run: a step, and the invariant that it no longer keeps |
//! | `not needed` | in place of a run: why the proof passes without the rule |

use crate::Specification;
use crate::schema::{Function, Kind, split};
use crate::snapshot::Snapshot;
use crate::systems;

/// One paragraph of `runs.txt`, or of `sentences.txt`.
#[derive(Clone, Copy)]
pub struct Record(pub &'static str);

/// A step, its arguments, and the state before it.
pub type Transition = (&'static Function, Vec<u8>, Snapshot);

impl Record {
    pub fn all(specification: &Specification) -> Vec<Record> {
        let paragraphs = split(specification.runs, "\n\n");
        paragraphs.iter().filter(|it| !it.starts_with('#')).map(|it| Record(it)).collect()
    }

    pub fn get(self, key: &str) -> Option<String> {
        let text = self.0.replace("\n  ", " ");
        let lines = split(&text, "\n");
        lines.iter().find_map(|it| it.strip_prefix(key)?.strip_prefix(": ")).map(String::from)
    }

    /// Replays the recorded steps on the compiled specification, and checks the final state.
    /// Returns the transitions and the final state.
    pub fn replay(self, of: &Specification) -> Result<(Vec<Transition>, Snapshot), String> {
        let get = |key| self.get(key).ok_or_else(|| format!("the run lacks `{key}`"));
        let mut state = (of.system)(&get("system")?);
        state.scope.without = self.get("without").map(|rule| of.rule(&rule)).transpose()?;
        if let Some(axiom) = state.violated(Kind::Axiom) {
            return Err(format!("the run's system breaks the axiom `{}`", axiom.name));
        }
        let (mut machine, mut transitions) = (state.machine(), Vec::new());
        for call in split(&get("steps")?, ",") {
            let words = split(call, " ");
            let (step, args) = (of.schema.function(words[0]), systems::parse(&words[1..]));
            machine.take(step, &args).map_err(|rule| format!("`{rule}` forbids `{call}`"))?;
            transitions.push((step, args, state));
            state = Snapshot::of(of.schema, &mut *machine);
        }
        let goal = of.schema.function(&get("reaches").or(get("breaks"))?);
        match (goal.kind, machine.holds(goal)) {
            (Kind::Situation, true) | (Kind::Claim, false) => Ok((transitions, state)),
            (_, holds) => Err(format!("`{}` is {holds} at the end of the run", goal.name)),
        }
    }
}
