//! What a check has written is verified by the command line.

use crate::harness::run;

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_certificate_holds_for_this_program_and_fails_for_a_mutant() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("models");
    let file = file.to_str().expect("its name is text");
    let said = |args: &[&str], is_success: bool| {
        let out = run(args);
        assert_eq!(out.status.success(), is_success, "{args:?}");
        String::from_utf8_lossy(&out.stdout).into_owned()
    };
    said(&["check", "chain-one", "chain-lossy", "--certificate", file], true);
    let verified = said(&["verify-certificate", file], true);
    assert!(verified.contains("2 models hold: all of their 613 states"), "{verified}");
    assert!(verified.contains("are not among them"), "{verified}");

    let audited = said(&["verify-certificate", file, "--audit", "10%"], true);
    let again = audited.split("again: --seed ").nth(1).and_then(|rest| rest.split(')').next());
    let again = again.expect("it says how to look at the same states");
    let again = said(&["verify-certificate", file, "--audit", "10%", "--seed", again], true);
    let count = |text: &str| {
        let said = text.lines().find(|line| line.starts_with("nothing is wrong with"));
        said.and_then(|line| line.split(',').next().map(str::to_string))
    };
    assert!(count(&audited).is_some() && count(&audited) == count(&again), "{audited}{again}");

    let fallen = said(&["verify-certificate", file, "--mutant", "no retry"], false);
    assert!(fallen.contains("2 of 2 models FAILED"), "{fallen}");
    assert!(fallen.contains(" --mutant \"no retry\" --path 0/"), "{fallen}");
}
