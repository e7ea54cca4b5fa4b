//! The results of a liveness check, and their text form.

use super::simulated::ROUNDS;
use crate::checker::run::{self, Trace, grouped};
use crate::claim::Claim;
use serde::Serialize;
use stateright::Expectation;
use std::fmt::{self, Display, Formatter};

/// The result for one liveness property.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    /// The property's name.
    pub claim: &'static str,
    /// The number of states in which the property's goal is still pending.
    pub open: usize,
    /// A counterexample, if there is one: a fair run that never reaches the property's goal.
    pub lasso: Option<Lasso>,
}

/// An infinite run: a path followed by a repeating cycle.
#[derive(Clone, Debug, Serialize)]
pub struct Lasso {
    /// The steps from an initial state to the start of the cycle.
    pub stem: Vec<String>,
    /// The steps of the cycle. Empty if the run stops.
    pub cycle: Vec<String>,
    /// The run as action indices, for drawing. [`AGAIN`](crate::picture::AGAIN) separates stem and
    /// cycle.
    pub path: String,
    /// The reason why a simulation failed to reproduce the cycle, or `None` if it succeeded.
    pub astray: Option<String>,
}

/// The result of a liveness check.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The model's name.
    pub name: String,
    /// A description of the model's actors and bounds.
    pub configuration: String,
    /// The number of states.
    pub states: usize,
    /// The number of transitions.
    pub edges: usize,
    /// The duration of the check.
    pub seconds: f64,
    /// The result for each liveness property.
    pub verdicts: Vec<Verdict>,
}

/// The graph of a model, for another checker.
#[derive(Clone, Debug, Serialize)]
pub struct Exported {
    /// The number of states.
    pub states: usize,
    /// Each edge's source state, target state and index in `marks`.
    pub edges: Vec<(u32, u32, u32)>,
    /// The edge labels: the event, whether weak fairness applied to it, the timeouts cancelled, and
    /// the messages sent.
    pub marks: Vec<(u32, bool, Vec<u32>, Vec<u32>)>,
    /// Each liveness property's name, with the states in which its goal is still pending.
    pub open: Vec<(&'static str, Vec<u32>)>,
}

impl Report {
    /// Returns whether every liveness property holds.
    pub fn holds(&self) -> bool {
        self.verdicts.iter().all(|verdict| verdict.lasso.is_none())
    }

    /// Returns the result for a liveness property, if the model checks it.
    pub fn verdict(&self, claim: Claim) -> Option<&Verdict> {
        self.verdicts.iter().find(|verdict| verdict.claim == claim.name())
    }

    /// Converts to the report type of safety checks. A lasso's trace is its stem followed by its
    /// cycle.
    pub fn as_checked(&self) -> run::Report {
        let verdicts = self.verdicts.iter().map(|verdict| {
            let trace = verdict.lasso.as_ref().map(|lasso| {
                let steps = lasso.stem.iter().chain(&lasso.cycle).cloned().collect();
                Trace { steps, path: lasso.path.clone() }
            });
            run::Verdict::new(verdict.claim, Expectation::Always, trace, true)
        });
        run::Report {
            name: self.name.clone(),
            configuration: self.configuration.clone(),
            exhaustive: true,
            unique_states: self.states,
            states: self.edges + 1,
            depth: 0,
            seconds: self.seconds,
            properties: verdicts.collect(),
        }
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Report { name, configuration, seconds, verdicts, .. } = self;
        let [states, edges] = [self.states, self.edges].map(grouped);
        writeln!(f, "{name}: {configuration}")?;
        writeln!(f, "  {states} states, {edges} steps, {seconds:.1} s")?;
        for Verdict { claim, open, lasso } in verdicts {
            let open = grouped(*open);
            match lasso {
                None => writeln!(f, "  ok    {claim} (open in {open} states)")?,
                Some(lasso) => writeln!(f, "  FAIL  {claim} (open in {open} states)\n{lasso}")?,
            }
        }
        Ok(())
    }
}

impl Display for Lasso {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (number, step) in self.stem.iter().enumerate() {
            writeln!(f, "  {:>3}. {step}", number + 1)?;
        }
        if self.cycle.is_empty() {
            writeln!(f, "       and nothing happens any more")?;
        } else {
            writeln!(f, "       and these steps repeat forever:")?;
        }
        for (number, step) in self.cycle.iter().enumerate() {
            writeln!(f, "  {:>3}. {step}", self.stem.len() + number + 1)?;
        }
        match &self.astray {
            None => write!(f, "       A simulation confirms the cycle, {ROUNDS} times over"),
            Some(why) => write!(f, "       A simulation does NOT confirm the cycle: {why}"),
        }
    }
}
