//! The names of models, of mutants, and of the specifications' rules.

use super::Found;
use crate::harness::{has_tool, run};
use serde_json::Value;

/// Returns one field of each entry that `check --list` prints with these arguments.
fn listed(arguments: &[&str], field: &str) -> Vec<String> {
    let out = run(&[&["check", "--list", "--json"], arguments].concat());
    let entries: Vec<Value> = serde_json::from_slice(&out.stdout).expect("JSON");
    entries.iter().map(|entry| entry[field].as_str().expect("a name").to_string()).collect()
}

#[test]
fn released_models_are_there() {
    let mut found = Found::new("model");
    for arguments in [&[][..], &["--liveness"], &["spec"], &["components"]] {
        listed(arguments, "name").iter().for_each(|name| found.add(name));
    }
    found.assert_all_is_there();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn released_mutants_are_there() {
    let mut found = Found::new("mutant");
    for arguments in [&["--mutants"][..], &["--mutants", "components"]] {
        listed(arguments, "mutant").iter().for_each(|name| found.add(name));
    }
    found.assert_all_is_there();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn released_rules_of_specifications_are_there() {
    if !has_tool("z3", &["--version"]) {
        return;
    }
    let mut found = Found::new("rule");
    for model in listed(&["spec"], "name") {
        let name = model.trim_start_matches("spec-");
        let error = String::from_utf8(run(&["prove", name, "--without", "?"]).stderr).unwrap();
        let (_, rules) = error.split_once("Its rules are: ").expect("it lists the rules");
        rules.trim().split(", ").for_each(|rule| found.add(format!("{name}: {rule}")));
    }
    found.assert_all_is_there();
}
