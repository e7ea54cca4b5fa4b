//! Checks a run's histories, and prints the verdict.

use super::Run;
use super::asks::Key;
use super::clients::Seen;
use super::workloads::{Finding, Workload};
use crate::lab::table::count;
use chainring::node::trace::Replayed;
use chainring_model::kv::Outcome;
use chainring_proofs::checker::run::grouped;
use chainring_proofs::history::search::{self, Call, Told, judge};
use chainring_proofs::refinement::Tally;
use chainring_proofs::threads::side_by_side;
use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

/// Maximum number of violations printed for a workload.
const SHOWN: usize = 5;

/// The verdict on a run.
pub struct Verdict {
    keys: usize,
    operations: usize,
    /// The keys whose histories are not linearizable, each with the index of its first offending
    /// operation in the run's history.
    pub wrong: Vec<(Key, usize)>,
    /// The keys whose histories were too hard to judge.
    given_up: Vec<Key>,
    /// Whether the registers were among the workloads, and what was found of the others.
    has_registers: bool,
    findings: Vec<(Workload, Finding)>,
    healed: Result<Duration, String>,
    replayed: Option<(Replayed, Option<Tally>)>,
    complaints: Vec<String>,
}

impl Verdict {
    /// Judges a run: the history of each register by itself, and that of each other workload.
    pub fn of(run: &Run, max_pause: Option<u32>) -> Self {
        let mut keys = BTreeMap::<Key, Vec<usize>>::new();
        for (place, seen) in run.seen.iter().enumerate().filter(|(_, seen)| !seen.is_refused) {
            keys.entry(seen.key).or_default().push(place);
        }
        let keys: Vec<_> = keys.into_iter().collect();
        let said = side_by_side(&keys, |(key, places)| {
            let calls = places.iter().map(|place| run.seen[*place].call.clone());
            (*key, places, judge(&calls.collect::<Vec<Call>>()))
        });
        let (mut wrong, mut given_up) = (Vec::new(), Vec::new());
        for (key, places, said) in said {
            match said {
                search::Verdict::Linearizable => {}
                search::Verdict::Wrong(call) => wrong.push((key, places[call])),
                search::Verdict::GivenUp => given_up.push(key),
            }
        }
        wrong.sort_unstable();
        given_up.sort_unstable();
        let judged =
            |workload: &Workload| Some((*workload, run.histories.judge(*workload, max_pause)?));
        let has_registers = run.workloads.contains(&Workload::Registers);
        // A linearizable read of a value also shows that a write has taken effect.
        let has_value = |seen: &Seen| matches!(seen.call.told, Told::Outcome(Outcome::Value(_)));
        let gap = (has_registers && !run.seen.iter().any(has_value))
            .then(|| "registers: no client has read a written value".to_string());
        Verdict {
            has_registers,
            findings: run.workloads.iter().filter_map(judged).collect(),
            keys: keys.len(),
            operations: keys.iter().map(|(_, places)| places.len()).sum(),
            wrong,
            given_up,
            healed: run.healed.clone(),
            replayed: run.replayed.clone(),
            complaints: run.complaints.iter().cloned().chain(gap).collect(),
        }
    }

    /// Whether nothing at all went wrong.
    pub fn is_right(&self) -> bool {
        self.wrong.is_empty()
            && self.given_up.is_empty()
            && self.findings.iter().all(|(_, it)| it.violations.is_empty() && it.gap.is_none())
            && self.healed.is_ok()
            && self.complaints.is_empty()
    }
}

impl Display for Verdict {
    /// Writes the findings, with a summary as the last line.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (keys, operations) = (self.keys, grouped(self.operations));
        if let Some((Replayed { steps, fired, .. }, refinement)) = &self.replayed {
            let (steps, fired) = (grouped(*steps), grouped(*fired));
            writeln!(
                f,
                "{steps} steps of the nodes were executed again, and all agree; {fired} timers fired, each in its time"
            )?;
            refinement.iter().try_for_each(|tally| writeln!(f, "{tally}"))?;
        }
        for complaint in &self.complaints {
            writeln!(f, "{complaint}")?;
        }
        if let Err(how) = &self.healed {
            writeln!(f, "30 s after the last fault the cluster had not healed: {how}")?;
        }
        for key in &self.given_up {
            writeln!(f, "the history of {key} was too hard to check")?;
        }
        for (key, call) in &self.wrong {
            writeln!(f, "the history of {key} is not linearizable from operation {call} on")?;
        }
        let (mut wrong, mut right) = (Vec::new(), Vec::new());
        if !self.wrong.is_empty() {
            wrong.push(format!("{} of {keys} keys are not linearizable", self.wrong.len()));
        } else if self.has_registers {
            right.push(format!("{operations} operations on {keys} keys are linearizable"));
        }
        for (workload, Finding { summary, violations, gap }) in &self.findings {
            let shown = violations.iter().take(SHOWN).map(String::as_str);
            let is_right = violations.is_empty() && gap.is_none();
            for said in shown.chain(*gap).chain(is_right.then_some(summary.as_str())) {
                writeln!(f, "{workload}: {said}")?;
            }
            if !violations.is_empty() {
                wrong.push(format!(
                    "{} in the {workload} workload",
                    count(violations.len(), "violation")
                ));
            }
        }
        if !self.findings.is_empty() {
            let names: Vec<_> = self.findings.iter().map(|(name, _)| name.to_string()).collect();
            right.push(format!("there is no violation in {}", names.join(", ")));
        }
        match &self.healed {
            _ if !wrong.is_empty() => write!(f, "WRONG: {}", wrong.join(", ")),
            Ok(healed) if self.is_right() => {
                let (right, healed) = (right.join(", "), healed.as_secs_f64());
                write!(f, "RIGHT: {right}, and the cluster healed in {healed:.1} s")
            }
            _ if !self.has_registers => {
                write!(f, "FAILED: see above; no history shows a violation")
            }
            _ => write!(
                f,
                "FAILED: see above; {operations} operations on {keys} keys show no wrong answer"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::kv::{Op, Refusal};

    #[test]
    fn registers_that_nobody_could_write_are_not_right() {
        let verdict = |told: Outcome, is_refused| {
            let seen = |op, began, told, is_refused| {
                let key = Key { counts: false, number: 0, age: 0 };
                let call = Call { op, began, ended: Some(began + 1), told };
                Seen { process: 0, node: 1, key, call, is_refused }
            };
            let write = seen(Op::Put("a".into()), 0, Told::Nothing, is_refused);
            let run = Run {
                workloads: vec![Workload::Registers],
                seen: vec![write, seen(Op::Get, 2, Told::Outcome(told), false)],
                histories: Default::default(),
                acts: Vec::new(),
                views: Vec::new(),
                healed: Ok(Duration::ZERO),
                replayed: None,
                complaints: Vec::new(),
            };
            Verdict::of(&run, None).to_string()
        };
        assert!(verdict(Outcome::Value("a".into()), false).starts_with("RIGHT: 2 operations"));
        assert!(verdict(Outcome::Refused(Refusal::Absent), true).contains("written value\nFAILED"));
    }
}
