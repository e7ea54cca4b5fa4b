//! `chainring check`: walks, stateright's checker, and what a model switches off.

use crate::harness::run;
use serde_json::Value;

fn said(args: &[&str], code: i32) -> String {
    let out = run(args);
    let text = String::from_utf8_lossy(&[out.stdout, out.stderr].concat()).into_owned();
    assert_eq!(out.status.code(), Some(code), "{args:?}: {text}");
    text
}

fn json(args: &[&str]) -> Value {
    serde_json::from_slice(&run(args).stdout).expect("JSON")
}

#[test]
fn a_walk_ends_after_its_runs_or_its_time() {
    let text = said(&["check", "--walk", "ring", "--seed", "7", "--runs", "20"], 0);
    assert!(text.starts_with("20 runs from seed 7 ("), "{text}");
    let report = json(&["check", "--walk", "chain", "--minutes", "0.005", "--json"]);
    assert!(report["steps"].as_u64() > Some(0) && report["failure"].is_null(), "{report}");
}

#[test]
fn the_commands_that_a_failed_walk_prints_repeat_it_and_draw_it() {
    const MUTANT: &str = "no lease wait";
    let text = said(&["check", "--walk", "chain", "--runs", "200", "--mutant", MUTANT], 1);
    let after = |mark: &str| {
        let (_, rest) = text.split_once(mark).expect(&text);
        rest.split_whitespace().next().expect(&text)
    };
    let (seed, model, path) = (after("--seed "), after(" draw "), after("--path "));
    let again =
        said(&["check", "--walk", "chain", "--seed", seed, "--runs", "1", "--mutant", MUTANT], 1);
    assert!(again.contains(&format!("--path {path}\n")), "{again}");
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("walk.svg");
    let out = file.to_str().expect("a path of text");
    said(&["draw", model, "--mutant", MUTANT, "--path", path, "--out", out], 0);
    assert!(said(&["draw", model, "--out", out], 1).contains("give the --path"));
    let property = text.split('`').nth(1).expect(&text);
    assert!(std::fs::read_to_string(file).expect("a picture").contains(property), "{property}");
}

#[test]
fn a_walk_that_makes_no_sense_is_refused() {
    for (args, code, what) in [
        (&["--walk", "raft"][..], 64, "write `chain` or `ring`"),
        (&["--walk", "ring", "--minutes", "0"], 64, "above 0"),
        (&["--walk", "ring", "--minutes", "1e300"], 64, "above 0"),
        (&["--walk", "ring", "chain-one"], 64, "cannot be used with"),
        (&["--minutes", "1"], 64, "--walk"),
        (&["--simulate", "chain", "--seed", "7"], 64, "--walk"),
        (&["--walk", "ring", "--seed", "18446744073709551615"], 1, "a smaller --seed"),
    ] {
        let text = said(&[&["check"], args].concat(), code);
        assert!(text.contains(what), "{args:?}: {text}");
    }
}

#[test]
fn both_engines_count_the_same_states() {
    let count = |engine| json(&["check", "chain-reads", "--engine", engine, "--json"])[0].clone();
    let (ours, theirs) = (count("chainring"), count("stateright"));
    assert!(ours["unique_states"].as_u64() > Some(100), "{ours}");
    assert_eq!(ours["unique_states"], theirs["unique_states"]);
    let text = said(&["check", "ends-ring", "--engine", "stateright"], 1);
    assert!(text.contains("leave out --engine"), "{text}");
}

#[test]
fn the_list_says_what_a_model_switches_off() {
    let text = said(&["check", "--list", "chain-shipped", "ring-rider"], 0);
    let line = |name| text.lines().find(|line| line.starts_with(name)).expect(&text);
    assert!(line("chain-shipped ").ends_with("[nothing off]"), "{text}");
    let off = "[off: coordinators, deadlines, rejoin delay, purges, repairs, rewrites]";
    assert!(line("ring-rider ").ends_with(off), "{text}");
}

#[test]
fn the_connection_models_hold_with_the_states_that_the_manual_has() {
    let (text, page) = (said(&["check", "connection"], 0), include_str!("../docs/verification.md"));
    assert!(text.contains("4 models hold"), "{text}");
    for line in text.lines().filter(|line| line.starts_with("ok")) {
        let words: Vec<_> = line.split_whitespace().collect();
        assert!(page.contains(&format!("| `{}` | {} |", words[1], words[2])), "{line}");
    }
}

#[test]
fn each_mutant_of_a_connection_is_caught() {
    assert_eq!(said(&["check", "connection", "--mutants"], 0).matches("caught by").count(), 17);
    let text = said(&["check", "--mutant", "a blocking pop has a deadline"], 0);
    assert!(text.contains("a popped job reaches its client") && text.contains("passes"), "{text}");
    for wrong in [&["chain"][..], &["--liveness"], &["--mutant", "no lease wait"]] {
        assert!(!run(&[&["check", "connection"], wrong].concat()).status.success(), "{wrong:?}");
    }
}
