//! Checks a run's histories, and prints the verdict.

use super::Run;
use super::asks::Key;
use super::clients::Seen;
use super::workloads::{Finding, Workload};
use crate::cli::common::claims::{Claims, Evidence};
use crate::lab::replay::Refinement;
use crate::lab::table::count;
use chainring::node::trace::Replayed;
use chainring_model::kv::Outcome;
use chainring_proofs::checker::run::grouped;
use chainring_proofs::history::search::{self, Call, Told, judge};
use chainring_proofs::threads::side_by_side;
use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

/// Maximum number of violations printed for a workload.
const SHOWN: usize = 5;

/// The claims of every run. Each workload adds one under its own name.
const HEALS: &str = "the cluster heals after the faults";
const BEHAVES: &str = "nodes and operators' commands behave as they should";

/// The claim of a run with traces.
const REPLAYS: &str = "the nodes' steps replay";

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
    replayed: Option<(Replayed, Option<Refinement>)>,
    complaints: Vec<String>,
    pub claims: Claims,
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
        let values = run.seen.iter().filter(|seen| has_value(seen)).count();
        let gap = (has_registers && values == 0)
            .then(|| "registers: no client has read a written value".to_string());
        let findings = Vec::from_iter(run.workloads.iter().filter_map(judged));
        let mut claims = declare(run);
        if has_registers {
            let checked = if given_up.is_empty() { values } else { 0 };
            claims
                .record(&Workload::Registers.to_string(), Evidence::of(checked, !wrong.is_empty()));
        }
        for (workload, Finding { violations, gap, .. }) in &findings {
            let evidence = Evidence::of(gap.is_none(), !violations.is_empty());
            claims.record(&workload.to_string(), evidence);
        }
        claims.record(HEALS, Evidence::of(1, run.healed.is_err()));
        claims.record(BEHAVES, Evidence::of(run.exits, !run.complaints.is_empty()));
        if let Some((replayed, _)) = &run.replayed {
            claims.record(REPLAYS, Evidence::of(replayed.steps, false));
        }
        Verdict {
            has_registers,
            findings,
            keys: keys.len(),
            operations: keys.iter().map(|(_, places)| places.len()).sum(),
            wrong,
            given_up,
            healed: run.healed.clone(),
            replayed: run.replayed.clone(),
            complaints: run.complaints.iter().cloned().chain(gap).collect(),
            claims,
        }
    }

    /// Whether there is evidence for each claim.
    pub fn is_right(&self) -> bool {
        self.claims.hold()
    }
}

/// Declares what a run with these options has to show.
fn declare(run: &Run) -> Claims {
    let others = [HEALS, BEHAVES].into_iter().chain(run.is_traced.then_some(REPLAYS));
    Claims::declare(run.workloads.iter().map(Workload::to_string).chain(others.map(String::from)))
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
            refinement.iter().try_for_each(|it| writeln!(f, "{it}"))?;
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

    fn seen(op: Op, began: u64, told: Told) -> Seen {
        let key = Key { counts: false, number: 0, age: 0 };
        let call = Call { op, began, ended: Some(began + 1), told };
        Seen { process: 0, node: 1, key, call, is_refused: false }
    }

    fn read(outcome: Outcome) -> Seen {
        seen(Op::Get, 2, Told::Outcome(outcome))
    }

    /// A run in which a client reads what it has written.
    fn right_run() -> Run {
        let replayed = Replayed { steps: 1, ..Replayed::default() };
        Run {
            workloads: vec![Workload::Registers],
            seen: vec![
                seen(Op::Put("a".into()), 0, Told::Nothing),
                read(Outcome::Value("a".into())),
            ],
            histories: Default::default(),
            acts: Vec::new(),
            views: Vec::new(),
            healed: Ok(Duration::ZERO),
            is_traced: true,
            replayed: Some((replayed, None)),
            exits: 3,
            complaints: Vec::new(),
        }
    }

    #[test]
    fn each_claim_has_a_fault_that_fails_it_and_needs_evidence() {
        let right = Verdict::of(&right_run(), None);
        assert!(right.to_string().contains("RIGHT: 2 operations"), "{right}");
        type Fault = fn(&mut Run);
        let faults: [(&str, Evidence, Fault); 7] = [
            ("registers", Evidence::Failed, |it| it.seen[1] = read(Outcome::Value("b".into()))),
            ("registers", Evidence::Unchecked, |it| {
                it.seen = vec![read(Outcome::Refused(Refusal::Absent))]
            }),
            (HEALS, Evidence::Failed, |it| it.healed = Err("DOWN".into())),
            (BEHAVES, Evidence::Failed, |it| it.complaints.push("node 1 crashed".into())),
            (BEHAVES, Evidence::Unchecked, |it| it.exits = 0),
            (REPLAYS, Evidence::Unchecked, |it| it.replayed = None),
            (REPLAYS, Evidence::Unchecked, |it| it.replayed = Some(Default::default())),
        ];
        for claim in declare(&right_run()).with(Evidence::Unchecked) {
            assert!(faults.iter().any(|(name, ..)| *name == claim), "{claim} has no fault");
        }
        for (claim, evidence, plant) in faults {
            let mut run = right_run();
            plant(&mut run);
            let verdict = Verdict::of(&run, None);
            assert_eq!(verdict.claims.with(evidence), [claim], "{evidence:?}: {verdict}");
            assert!(!verdict.is_right() && !verdict.to_string().contains("RIGHT"));
        }
    }

    #[test]
    fn no_workload_passes_without_a_history() {
        for workload in <Workload as clap::ValueEnum>::value_variants() {
            let run = Run { workloads: vec![*workload], seen: Vec::new(), ..right_run() };
            let claims = Verdict::of(&run, None).claims;
            assert_eq!(claims.with(Evidence::Unchecked), [workload.to_string()]);
        }
    }
}
