//! `torture --plan` and the search. Each judge has a planted fault that fails it.

use crate::chainring::program;
use crate::harness::{Run, Scratch, seed};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

fn search(scratch: &Scratch) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_chainring-search"));
    command.args(["--jobs", "1", "--torture", &program(), "--results"]).arg(&scratch.0);
    command
}

/// Returns the command that runs a plan for a chain of three. `script` runs before each start of
/// the program, with its arguments.
fn planted(scratch: &Scratch, steps: &str, script: &str) -> Command {
    let plan = scratch.0.join("planted.plan");
    let wrapper = scratch.0.join("chainring");
    fs::write(&plan, format!("cluster chain a b c\n{steps}\n")).unwrap();
    fs::write(&wrapper, format!("#!/bin/sh\n{script}\nexec '{}' \"$@\"\n", program())).unwrap();
    fs::set_permissions(&wrapper, fs::Permissions::from_mode(0o755)).unwrap();
    let mut command = search(scratch);
    command.args(["--seeds", &seed(), "--plan"]).arg(plan).arg("--program").arg(wrapper);
    command
}

#[track_caller]
fn assert_finds(name: &str, steps: &str, script: &str, findings: &[&str]) {
    let run = Run::of(&mut planted(&Scratch::new(name), steps, script));
    for finding in findings {
        let is_found = run.output.contains(&format!("FAILED {finding}"));
        assert!(is_found && run.code == Some(1), "{finding}\n{}{}", run.output, run.errors);
    }
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn the_plans_of_the_repository_pass() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../plans");
    let plans = Vec::from_iter(fs::read_dir(folder).unwrap().map(|it| it.unwrap().path()));
    assert!(!plans.is_empty());
    // This is by far the longest test, and would otherwise end on one core.
    std::thread::scope(|scope| {
        for half in plans.chunks(plans.len().div_ceil(2)) {
            scope.spawn(|| half.iter().for_each(|plan| assert_passes(plan)));
        }
    });
}

fn assert_passes(plan: &Path) {
    let scratch = Scratch::new(plan.file_stem().unwrap().to_str().unwrap());
    let run = Run::of_success(search(&scratch).args(["--seeds", &seed(), "--plan"]).arg(plan));
    let expected = fs::read_to_string(plan).unwrap().matches("command has to fail").count();
    let failed = run.output.matches(": exit 1").count();
    let is_whole = !run.output.contains("skipped") && failed == expected;
    assert!(is_whole, "{}\n{}", plan.display(), run.output);
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn drawn_crashes_and_power_cuts_find_nothing() {
    let kinds = ["--only", "kill,stop,pause,power-off,outage", "--seeds", "0..4"];
    Run::of_success(search(&Scratch::new("seeds")).args(kinds));
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_failure_is_repeated_by_the_command_that_it_prints() {
    let scratch = Scratch::new("again");
    let first = Run::of(&mut planted(&scratch, "1s a$ leave id(c)", "[ $1 = leave ] && exit 0"));
    assert!(first.output.contains("FAILED commands: a command has no effect"), "{}", first.output);
    let printed = first.output.split("cargo xtask search ").nth(1).unwrap().lines().next().unwrap();
    let mut again = Command::new("sh");
    again.args(["-c", &format!("exec \"$0\" --results \"$1\" {printed}")]);
    let again = Run::of(again.arg(env!("CARGO_BIN_EXE_chainring-search")).arg(&scratch.0));
    let hash = |run: &Run| run.output.split(", hash ").nth(1).unwrap()[..16].to_string();
    assert_eq!(hash(&first), hash(&again));
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_slow_failover_is_found() {
    let steps = "set timeouts.suspect = 20000\n1s kill b for 6s";
    assert_finds("resumes", steps, "", &["resumes: a node of a quorum does not serve beside kill"]);
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_refused_command_that_has_an_effect_is_found() {
    let script = format!("[ $1 = leave ] && '{}' \"$@\" && exit 1", program());
    assert_finds("refused", "1s a$ leave id(c)", &script, &["commands: a node is out"]);
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_status_that_overlooks_a_dead_node_is_found() {
    let script = "[ $1$2 = status--config ] && exit 0";
    assert_finds("healthy", "1s kill c for 10s", script, &["healthy: a node does not serve"]);
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn views_that_keep_changing_are_found() {
    let restart = format!("while :; do '{}' \"$@\" & sleep 1; kill $!; wait; done", program());
    let script = format!("[ $1$3 = node3 ] && trap 'kill $!; exit' TERM && {restart}");
    assert_finds("settles", "", &script, &["settles: views keep changing"]);
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn unmet_expectations_are_found() {
    let steps = "1s expect members a,b,c for 3s\n1s expect same-view for 3s\n\
        2s a$ leave id(c)\n4s kill b for 2s\n4.5s expect serves b for 1s";
    let findings = [
        "settles: the members are not",
        "settles: the view changes",
        "settles: a node does not serve",
    ];
    assert_finds("expect", steps, "", &findings);
    let steps = "1s a$ leave 9\n1.001s expect done\n3s expect done\n3s expect members a,d for 1s";
    let findings = [
        "settles: a command is still running",
        "settles: a command has failed",
        "settles: a host has no node",
    ];
    assert_finds("done", steps, "[ $1 = leave ] && sleep 1", &findings);
    let finding = "settles: a node is a member for too long: on b, for 2.0s";
    assert_finds("out", "1s expect mostly-out b for 2s", "", &[finding]);
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_hot_key_without_a_calm_time_proves_nothing() {
    let steps = "hot-key\n0s cut a b,c\n0s cut b c";
    assert_finds("loads", steps, "", &["resumes: the hot key cannot be judged"]);
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn writes_that_a_power_cut_loses_are_found() {
    let script = "for host in a b c; do \
        [ $1 != backup ] || echo syncs $host lie >$CHAINRING_SIM_CONTROL; done";
    let steps = "1s main$ backup saved\n3s power-off a all for 1s\n3s power-off b all for 1s\n\
        3s power-off c all for 1s";
    assert_finds("durable", steps, script, &["durable: an acknowledged write is missing"]);
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn collections_that_go_back_in_time_are_found() {
    let steps = "2s main$ backup saved\n6s main$ import saved --replace";
    assert_finds("plain", steps, "", &["plain: a wrong reply"]);
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_node_that_ends_by_itself_is_found() {
    let script = "[ $1$3 = node3 ] && [ ! -e failed ] && : >failed && exit 101";
    assert_finds("nodes", "", script, &["nodes: a node ends by itself"]);
}
