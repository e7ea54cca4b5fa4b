//! Runs both solvers on the smallest specification. `chainring prove` covers the others.

use crate::schema::Schema;
use crate::solver::Answer;
use crate::{ALL, Mutant, Proof, Solver, Specification};
use std::io::Write;

static PURGE: &Specification = &ALL[3];

/// Lists the installed solvers. If `CHAINRING_ALL_TOOLS` is set, a missing solver fails the test.
fn solvers() -> Vec<Solver> {
    let is_installed = |solver: &Solver| {
        let Err(why) = solver.version() else { return true };
        let is_needed = std::env::var_os("CHAINRING_ALL_TOOLS").is_some();
        assert!(!is_needed, "{why}: CHAINRING_ALL_TOOLS asks for it");
        // Write to stderr directly, so that the warning is shown even if the test passes.
        writeln!(std::io::stderr(), "NOT TESTED: {why}").unwrap();
        false
    };
    [Solver::Z3, Solver::Cvc5].into_iter().filter(is_installed).collect()
}

fn failure(proof: Result<Proof, String>) -> String {
    let Ok(Proof::Failed(why)) = proof else { panic!("{proof:?}") };
    why
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn both_solvers_prove_the_purge() {
    for solver in solvers() {
        assert_eq!(PURGE.prove(solver, None), Ok(Proof::Proved(40)));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_failed_query_shows_a_step_that_breaks_the_compiled_invariant() {
    for solver in solvers() {
        let why = failure(PURGE.prove(solver, Some("all hold it")));
        assert!(why.starts_with("it is not proved that `purge` keeps `purged_is_held`"), "{why}");
        assert!(why.contains("Node=2") && why.contains("\npurge(node "), "{why}");
        assert!(why.ends_with("Then purged_is_held() is false."), "{why}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_query_assumes_only_what_its_hints_name() {
    let schema = Box::leak(Box::new(Schema { hints: &[], ..*PURGE.schema }));
    for solver in solvers() {
        let why = failure(Specification { schema, ..*PURGE }.prove(solver, None));
        assert!(why.starts_with("it is not proved"), "{why}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_proof_fails_without_a_model_of_its_axioms() {
    let searched = "nodes=1 entries=1 indexes=1 terms=1 watched=1; members=0 learner=0";
    for solver in solvers() {
        let why = failure(Specification { searched, ..ALL[0] }.prove(solver, None));
        assert!(why.contains("does not confirm the axioms"), "{why}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_mutant_fails_unless_its_record_is_true() {
    for solver in solvers() {
        let mutant = |runs| Specification { runs, ..*PURGE }.mutant(solver, "all hold it").unwrap();
        assert_eq!(mutant(PURGE.runs), Mutant::Unsafe("`gone_for_good` fails at step 9".into()));
        let refuted = mutant("without: all hold it\nrefutes: purge purged_is_held");
        assert!(matches!(refuted, Mutant::Unproved(_)), "{refuted:?}");
        for wrong in [
            "",
            "without: all hold it\nnot needed: or so it seems",
            "without: all hold it\nrefutes: prepare registers",
            "without: all hold it\nbreaks: gone_for_good\nsystem: nodes=1 ballots=1\nsteps: \
             prepare 0 1",
        ] {
            assert!(matches!(mutant(wrong), Mutant::Failed(_)), "{wrong}");
        }
    }
}

#[test]
fn only_a_plain_unsat_counts() {
    assert_eq!(Solver::Z3.answer("unsat\n"), Ok(Answer::Unsat));
    assert_eq!(Solver::Z3.answer("unknown\n"), Ok(Answer::Unknown));
    for output in ["", "(error \"line 1\")\nunsat\n", "unsatisfied\n"] {
        assert!(Solver::Z3.answer(output).is_err(), "{output}");
    }
}
