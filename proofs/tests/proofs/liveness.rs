//! Tests of the liveness models, and of the mutants that violate liveness but not safety.

use chainring_model::Mechanism;
use chainring_proofs::catalogue::{self, Effort, Entry, Steps};
use chainring_proofs::checker::run::{Expectation, Options};
use chainring_proofs::claim::Claim;
use chainring_proofs::{mutants, record};
use std::io::Write;
use std::process::{Command, Stdio};

/// Mechanisms whose absence causes a stall, with the liveness model and property that detect the
/// stall. Safety models catch these mutants too.
const CONTROLS: &[(Mechanism, &str, Claim)] = &[
    (Mechanism::Retry, "ends-chain", Claim::OperationsEnd),
    (Mechanism::Retransmission, "ends-chain", Claim::OperationsEnd),
    (Mechanism::RecordedOutcome, "ends-chain", Claim::OperationsEnd),
    (Mechanism::ResumeAfterRestart, "ends-chain", Claim::OperationsEnd),
    (Mechanism::ResendOnInstall, "ends-chain-gone", Claim::OperationsEnd),
    (Mechanism::AloneCommitsLog, "ends-chain-alone", Claim::OperationsEnd),
    (Mechanism::RetainedRecovered, "ends-grow", Claim::LearnersJoin),
    (Mechanism::DeadSought, "ends-members", Claim::TablesAgree),
];

/// The pinned stem and cycle lengths of the counterexamples: first for [`CONTROLS`], then for the
/// mutants of liveness models.
const LASSOS: &str = "\
no retry: 2 + 0 in ends-chain, 66257 states
no retransmission: 2 + 2 in ends-chain, 21957 states
no recorded outcome: 6 + 2 in ends-chain, 22783 states
no resend after a restart: 5 + 2 in ends-chain, 17635 states
no resend on install: 8 + 1 in ends-chain-gone, 57850 states
an only member does not commit its log: 7 + 1 in ends-chain-alone, 10219 states
retained entries forgotten in a crash: 9 + 1 in ends-grow, 211843 states
no exchange with those held dead: 3 + 1 in ends-members, 4197 states
rider kept in a new view: 17 + 5 in ends-ring-rider-move, 115200 states
a gateway does not ask for views: 18 + 2 in ends-chain-told, 34812 states
a gateway sends again in its first lane alone: 3 + 0 in ends-chain-lanes, 21 states
a heartbeat of an older epoch gets no answer: 10 + 1 in ends-chain-told, 17406 states
a replica asks to join once: 2 + 0 in ends-grow-join, 1743 states
a learner asks once: 4 + 0 in ends-grow, 278242 states
a coordinator proposes once: 9 + 0 in ends-council, 31432 states
an undecided vote is left undecided: 13 + 0 in ends-council-crash, 222364 states
an old word keeps a node out: 5 + 4 in ends-council-return, 7928 states
a gateway of a ring asks once: 1 + 0 in ends-ring, 224 states
a gateway of a ring asks again in its first lane alone: 5 + 0 in ends-ring-lanes, 567 states
a read waits for every replica: 5 + 1 in ends-ring-read, 125 states
a refused attempt is the last: 15 + 0 in ends-ring-rivals, 3021 states
a newcomer fetches once: 6 + 3 in ends-ring-joint-crash, 6361 states
a node asks for views once: 9 + 1 in ends-ring-join, 88520 states
a wish is not taken back: 5 + 3 in ends-ring-stay, 119 states
a witness does not tell one that has joined: 2 + 0 in ends-disks-joined, 583 states
a witness asks once: 8 + 0 in ends-disks, 11309 states
";

fn find(name: &str) -> Entry {
    catalogue::find(name).expect("a model of the catalogue")
}

/// Every liveness property holds, and none is trivial: its goal is pending in some states but not
/// in all. Each model has the size that `data/models.tsv` pins.
#[test]
#[ignore = "takes minutes; .ci/run runs it"]
fn all_that_is_claimed_ends() {
    let mut others = String::new();
    for entry in catalogue::select_endings(&[], Effort::Default).expect("models") {
        let report = entry.endings(None, &Options::default());
        assert!(report.holds(), "{report}");
        for verdict in &report.verdicts {
            assert!((1..report.states).contains(&verdict.open), "{report}");
        }
        let found = (report.states, report.edges);
        let pinned = record::of(entry.name).map(|record| (record.unique_states, record.states));
        if pinned != Some(found) {
            others += &format!("{}: {found:?}, not {pinned:?}\n", entry.name);
        }
    }
    assert!(others.is_empty(), "other numbers of states (`cargo xtask regen models`):\n{others}");
}

/// Each mutant stalls with a counterexample of the pinned length, which a simulation confirms.
#[test]
#[ignore = "takes minutes; .ci/run runs it"]
fn what_only_stalls_is_caught() {
    let of_mutant = |mutant: mutants::Mutant| (mutant.lacks, mutant.entry.name, mutant.falls);
    let own = mutants::all().into_iter().filter(|mutant| mutant.entry.steps == Steps::Fair);
    let mut table = String::new();
    for (lacks, model, claim) in CONTROLS.iter().copied().chain(own.map(of_mutant)) {
        let report = find(model).endings(Some(lacks), &Options::default());
        let verdict = report.verdict(claim).expect("the model claims it");
        let name = lacks.mutant();
        let Some(lasso) = &verdict.lasso else { panic!("{name} escapes `{claim}`: {report}") };
        let (stem, cycle) = (lasso.stem.len(), lasso.cycle.len());
        // `lasso.path` omits timeouts that only re-arm their timer, but must have a step for each
        // message delivery.
        let messages = lasso.stem.iter().filter(|step| step.contains(" > ")).count();
        assert!(lasso.path.split('/').count() > messages, "{name}: {}", lasso.path);
        assert_eq!(lasso.astray, None, "{name}: in simulation it does not loop");
        table += &format!("{name}: {stem} + {cycle} in {model}, {} states\n", report.states);
    }
    assert!(table == LASSOS, "what is pinned should be\n{table}");
}

/// A mutant that lacks a liveness mechanism still satisfies every safety property.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn what_only_stalls_breaks_nothing_else() {
    let stalling = [Claim::NoDeadEnd.name(), Claim::CanFinish.name()];
    for mutant in mutants::all().iter().filter(|mutant| mutant.entry.steps == Steps::Fair) {
        let models: &[&str] = match mutant.entry.name {
            "ends-ring-stay" => &["ring-pair-stay"],
            "ends-ring-lanes" => &["ring-lanes"],
            "ends-ring-rider-move" => &["ring-rider-move"],
            name if name.starts_with("ends-ring") => &["ring-read", "ring-pair-leave"],
            name if name.starts_with("ends-council") => &["coordinators-votes"],
            "ends-chain-lanes" => &["chain-lanes"],
            "ends-disks" => &["disks-silent"],
            "ends-disks-joined" => &["disks-joined"],
            _ => &["chain-views-crash", "grow-crash"],
        };
        for model in models {
            let until = Some(Claim::Durable.name());
            let options = Options { until, ..Options::default() };
            let report = find(model).run(Some(mutant.lacks), &options);
            assert!(report.exhaustive, "{}: {report}", mutant.lacks.mutant());
            let always = report.properties.iter().filter(|verdict| {
                verdict.expectation != Expectation::Sometimes
                    && !stalling.contains(&verdict.property)
            });
            for verdict in always {
                assert!(verdict.stands, "{}: {report}", mutant.lacks.mutant());
            }
        }
    }
}

/// An independent program with another algorithm reaches the same verdicts, on real protocols and
/// on mutants.
#[test]
#[ignore = "takes a minute; .ci/run runs it"]
fn another_checker_says_the_same() {
    let python = Command::new("python3").arg("--version").stdout(Stdio::null()).status();
    if !python.is_ok_and(|status| status.success()) {
        let needed = std::env::var_os("CHAINRING_ALL_TOOLS").is_some();
        assert!(!needed, "python3 is not installed");
        // Write directly, to bypass the test harness's output capture.
        let _ = writeln!(std::io::stderr(), "NOT TESTED: python3 is not installed");
        return;
    }
    for (model, lacks) in [
        ("ends-chain-three", None),
        ("ends-chain-three", Some(Mechanism::Retry)),
        ("ends-chain-three", Some(Mechanism::RecordedOutcome)),
        ("ends-chain-views", None),
        ("ends-ring-read", None),
        ("ends-ring-read", Some(Mechanism::ReadsComplete)),
        ("ends-members", None),
        ("ends-members", Some(Mechanism::DeadSought)),
        ("ends-grow-join", None),
        ("ends-grow-join", Some(Mechanism::JoinsAgain)),
    ] {
        let entry = find(model);
        let mut said: Vec<_> = (entry.endings(lacks, &Options::default()).verdicts.iter())
            .map(|verdict| (verdict.claim.to_string(), verdict.lasso.is_none()))
            .collect();
        let mut other = judged_by_another(&entry, lacks);
        said.sort();
        other.sort();
        assert_eq!(said, other, "{model} without {lacks:?}");
    }
}

/// Returns whether each liveness property holds according to `fair.py`.
fn judged_by_another(entry: &Entry, lacks: Option<Mechanism>) -> Vec<(String, bool)> {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("graph.json");
    let graph = serde_json::to_string(&entry.export(lacks)).expect("numbers and names");
    std::fs::write(&file, graph).expect("a file that can be written");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/fair.py");
    let output = Command::new("python3").arg(script).arg(&file).output().expect("python3 runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let judged = text.lines().map(|line| {
        let mut parts = line.rsplit(": ");
        let (verdict, claim) = (parts.next(), parts.next().expect("a claim before its verdict"));
        (claim.to_string(), verdict == Some("holds"))
    });
    judged.collect()
}
