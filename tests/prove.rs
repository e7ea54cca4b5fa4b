//! `chainring prove`, and the specifications in `check` and `explore`.

use crate::harness::{Process, chainring, has_tool, run};
use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::process::{Output, Stdio};

fn text(output: Output, code: i32) -> String {
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{text}");
    text
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_proof_passes_and_fails_without_a_rule() {
    if !has_tool("z3", &["--version"]) {
        return;
    }
    let proved = text(run(&["prove", "purge"]), 0);
    assert!(proved.contains("gone_for_good") && proved.contains("not proved"), "{proved}");
    assert!(proved.contains("brings no deleted value back"), "{proved}");
    assert!(!proved.contains("linearizable"), "that does not follow from `purge`: {proved}");
    let failed = text(run(&["prove", "purge", "--without", "all hold it"]), 1);
    assert!(failed.contains("`purge` keeps `purged_is_held`"), "{failed}");
    assert!(failed.contains("held: (ballot 1, node ") && failed.contains("--out"), "{failed}");
    assert!(text(run(&["prove", "purge", "--without", "x"]), 1).contains("Its rules are: "));
    assert!(text(run(&["prove", "purge", "--mutants"]), 0).contains("\n14 break a claim, 0 "));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_missing_solver_or_one_that_gives_up_proves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let prove = || {
        let mut command = chainring();
        text(command.args(["prove", "purge"]).env("PATH", folder.path()).output().unwrap(), 1)
    };
    assert!(prove().contains("apt-get install z3"));
    let mock = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/prove/gives-up.sh");
    symlink(mock, folder.path().join("z3")).unwrap();
    assert!(prove().contains("The solver answers `unknown`"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn check_searches_a_specification() {
    let reports = text(run(&["check", "spec-purge", "--json"]), 0);
    let report = &serde_json::from_str::<Value>(&reports).unwrap()[0];
    assert!(report["unique_states"].as_u64() > Some(100), "{report}");
    assert_eq!(report["properties"][1]["property"], "one_lineage");
    assert_eq!(text(run(&["check", "spec", "--list"]), 0).matches("spec-").count(), 9);
}

#[test]
fn wrong_names_and_flags_are_refused() {
    for (args, wanted) in [
        (&["prove", "raft"][..], "one of chain, coordinators"),
        (&["check", "spec-raft"], "one of spec-chain, "),
        (&["check", "spec-ring", "ring"], "in a separate command"),
        (&["check", "spec-ring", "--mutants"], "prove --mutants"),
        (&["explore", "spec-ring", "--mutant", "no lease wait"], "leave out"),
    ] {
        assert!(text(run(args), 1).contains(wanted), "{args:?}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_explorer_offers_the_steps_of_a_specification() {
    let mut command = chainring();
    command.args(["explore", "spec-chain", "--addr", "127.0.0.1:0"]).stdout(Stdio::piped());
    let mut process = Process(command.spawn().unwrap());
    let mut lines = BufReader::new(process.0.stdout.take().unwrap()).lines();
    let url = lines.next().unwrap().unwrap();
    let addr = url.trim_start_matches("http://").trim_end_matches('/');
    let (mut stream, mut steps) = (TcpStream::connect(addr).unwrap(), String::new());
    stream.write_all(b"GET /.states/0 HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_string(&mut steps).unwrap();
    assert!(steps.contains("restart(node A, term 1)"), "{steps}");
    assert!(text(run(&["explore", "spec-ring", "--addr", addr]), 1).contains("another --addr"));
}

#[test]
fn the_help_names_each_specification() {
    let help = text(run(&["prove", "--help"]), 0);
    for specification in chainring_spec::Specification::all() {
        assert!(help.contains(specification.name()), "{help}");
    }
}

#[test]
fn the_manual_lists_each_exemption_and_counts_the_mutants() {
    use chainring_proofs::refinement::{chain, coordinators, ring};
    use chainring_proofs::runs::{AnyMutant, refinement::all_unspecified};

    let page = include_str!("../docs/proofs.md");
    for exemption in [chain::EXEMPTIONS, coordinators::EXEMPTIONS, ring::EXEMPTIONS].concat() {
        let row = format!("| {} | {} |", exemption.name, exemption.reason);
        assert!(page.contains(&row), "{row}");
    }
    let others = all_unspecified().count();
    let specified = AnyMutant::names().count() - others;
    for count in [format!("{specified} whose rule"), format!("The other {others} are")] {
        assert!(page.contains(&count), "{count}");
    }
}
