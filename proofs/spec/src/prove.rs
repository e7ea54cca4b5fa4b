//! Runs the proof of a specification, and checks that it fails for the mutants.

use crate::query::{Obligation, Query, Theory};
use crate::runs::Record;
use crate::schema::{Kind, split};
use crate::solver::{Answer, Seek, Solver};
use crate::{Snapshot, Specification, finite};
use std::fmt;

/// The result of a proof.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Proof {
    /// The safety properties hold at any size, and the axioms are satisfiable. Contains the number
    /// of solver queries.
    Proved(usize),
    /// The first query that failed, with a small counterexample if the solver found one.
    Failed(String),
}

/// The result of checking a specification with one rule dropped. Each variant carries an
/// explanation for the user.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Mutant {
    /// A recorded trace violates a safety property, and the solver refutes a proof obligation.
    Unsafe(String),
    /// The solver refutes a proof obligation, but no known trace violates a safety property.
    Unproved(String),
    /// The rule is listed in `runs.txt` as not needed, and the proof passes without it.
    NotNeeded(String),
    /// The rule has no entry in `runs.txt`, or the outcome stated there could not be confirmed.
    Failed(String),
}

/// A small state in which a query of a proof fails. Not a stable API.
#[derive(Clone, Debug)]
pub struct Refutation {
    /// The state, which may be unreachable.
    pub state: Snapshot,
    /// The step that is taken in it, with its arguments, and the state that follows.
    pub step: Option<(String, Snapshot)>,
    /// The invariant or the claim, with its arguments.
    pub goal: String,
    /// What the compiled goal returns at the end. It is false, unless the translation is wrong.
    pub holds: bool,
}

impl fmt::Display for Refutation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Refutation { state, step, goal, holds } = self;
        write!(f, "In this state, which may be unreachable (zeros are left out):\n\n{state:?}")?;
        if let Some((call, after)) = step {
            write!(f, "\n\n{call} writes:\n\n{}", after.changes(state))?;
        }
        write!(f, "\n\nThen {goal} is {holds}.")
    }
}

impl fmt::Display for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Proof::Proved(queries) => write!(f, "proved by {queries} queries"),
            Proof::Failed(why) => f.write_str(why),
        }
    }
}

impl fmt::Display for Mutant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Mutant::Unsafe(why) | Mutant::Failed(why) => f.write_str(why),
            Mutant::Unproved(why) => write!(f, "no failing run is known, but {why}"),
            Mutant::NotNeeded(why) => write!(f, "not needed, because {why}"),
        }
    }
}

impl Specification {
    /// Proves the safety properties, with the rule `without` dropped if given. An error means that
    /// there is no verdict.
    pub fn prove(&self, solver: Solver, without: Option<&str>) -> Result<Proof, String> {
        Ok(self.prove_or_refute(solver, without)?.0)
    }

    /// Runs [`Self::prove`], and also returns the state that a failure describes.
    #[doc(hidden)]
    pub fn prove_or_refute(
        &self,
        solver: Solver,
        without: Option<&str>,
    ) -> Result<(Proof, Option<Refutation>), String> {
        let theory = Theory::new(self.schema, without.map(|rule| self.rule(rule)).transpose()?);
        if !finite::satisfies(solver, &theory, &theory.axioms(), &(self.system)(self.searched))? {
            let why = format!("the solver does not confirm the axioms for `{}`", self.searched);
            return Ok((Proof::Failed(why), None));
        }
        let mut queries = 0;
        for obligation in Obligation::all(self.schema) {
            let Some(query) = theory.query(obligation) else { continue };
            let answer = solver.check(&theory.script(&query), "", Seek::Proof)?;
            if answer != Answer::Unsat {
                let refutation = refute(solver, &theory, obligation, &query)?;
                let why = refutation.as_ref().map(Refutation::to_string).unwrap_or_else(|| {
                    let verdict = if answer == Answer::Unknown { "unknown" } else { "sat" };
                    format!("The solver answers `{verdict}`, and finds no small state.")
                });
                let why = format!("it is not proved that {obligation}.\n{why}");
                return Ok((Proof::Failed(why), refutation));
            }
            queries += 1;
        }
        Ok((Proof::Proved(queries), None))
    }

    /// Drops a rule, and checks that the outcome is the one that `runs.txt` records for that rule.
    pub fn mutant(&self, solver: Solver, rule: &str) -> Result<Mutant, String> {
        let theory = Theory::new(self.schema, Some(self.rule(rule)?));
        let is_its = |it: &Record| it.get("without").as_deref() == Some(rule);
        let Some(record) = Record::all(self).into_iter().find(is_its) else {
            return Ok(Mutant::Failed("it has no paragraph in runs.txt".into()));
        };
        if let Some(reason) = record.get("not needed") {
            return Ok(match self.prove(solver, Some(rule))? {
                Proof::Proved(_) => Mutant::NotNeeded(reason),
                Proof::Failed(why) => Mutant::Failed(why),
            });
        }
        let Some(names) = record.get("refutes") else {
            return self.refute_by_run(solver, &theory, record);
        };
        let function = |n: usize| self.schema.function(split(&names, " ")[n]);
        let obligation = Obligation { step: Some(function(0)), goal: function(1) };
        Ok(match theory.query(obligation) {
            Some(query) if finite::find(solver, &theory, &query)?.is_some() => {
                Mutant::Unproved(format!("the solver refutes that {obligation}"))
            }
            _ => Mutant::Failed(format!("the solver does not refute that {obligation}")),
        })
    }

    /// Finds the first step of a recorded trace that breaks an invariant. The state before that
    /// step must satisfy the step's solver query, or else the query assumes something false.
    fn refute_by_run(
        &self,
        solver: Solver,
        theory: &Theory,
        run: Record,
    ) -> Result<Mutant, String> {
        let (transitions, last) = match run.replay(self) {
            Ok(replayed) => replayed,
            Err(why) => return Ok(Mutant::Failed(why)),
        };
        let claim = self.schema.function(&run.get("breaks").unwrap_or_default());
        let (mut obligation, mut state) = (Obligation { step: None, goal: claim }, &last);
        for (n, (step, _, before)) in transitions.iter().enumerate() {
            let after = transitions.get(n + 1).map_or(&last, |(_, _, state)| state);
            if let Some(goal) = after.violated(Kind::Invariant) {
                (obligation, state) = (Obligation { step: Some(step), goal }, before);
                break;
            }
        }
        Ok(match theory.query(obligation) {
            Some(query) if finite::satisfies(solver, theory, &query, state)? => {
                Mutant::Unsafe(format!("`{}` fails at step {}", claim.name, transitions.len()))
            }
            _ => Mutant::Failed(format!("the solver does not refute that {obligation}")),
        })
    }
}

/// Finds a small counterexample to a proof obligation, and runs the compiled Rust step on it.
fn refute(
    solver: Solver,
    theory: &Theory,
    obligation: Obligation,
    query: &Query,
) -> Result<Option<Refutation>, String> {
    let Some((mut state, constants)) = finite::find(solver, theory, query)? else {
        return Ok(None);
    };
    if obligation.is_start() {
        for (cell, (field, _)) in state.cells.iter_mut().zip(&theory.schema.cells(&state.scope)) {
            *cell *= u8::from(field.is_constant);
        }
    }
    let (goal_args, rest) = constants.split_at(obligation.goal.params.len());
    let (mut machine, mut taken) = (state.machine(), None);
    if let Some(step) = obligation.step {
        let args = &rest[..step.params.len()];
        let call = theory.schema.call(step, args);
        machine.take(step, args).map_err(|rule| {
            format!("the solver allows {call}, but `{rule}` forbids it: please report this bug")
        })?;
        taken = Some((call, Snapshot::of(theory.schema, &mut *machine)));
    }
    let goal = theory.schema.call(obligation.goal, goal_args);
    let holds = machine.evaluate(obligation.goal, goal_args);
    Ok(Some(Refutation { state, step: taken, goal, holds }))
}
