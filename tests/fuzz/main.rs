//! libFuzzer targets for Chainring's own parsers. `.ci/fuzz` builds and runs them.
//!
//! They share one program, which is linked once. Any panic is a failure, even one that the code
//! under test would catch, and so is an arithmetic overflow.

#![no_main]

mod backups;
mod datagrams;
mod journal;
mod pages;
mod rdb;
mod resp;
mod stores;

use std::path::PathBuf;
use std::sync::LazyLock;
use std::{env, fs};

struct Target {
    /// Generates valid inputs.
    seeds: fn() -> Vec<Vec<u8>>,
    /// Tests an input, given as its first byte and the rest. Returns whether it was accepted.
    run: fn(u8, &[u8]) -> bool,
}

static TARGET: LazyLock<Target> = LazyLock::new(|| match variable("FUZZ_TARGET").as_str() {
    "backups" => backups::TARGET,
    "datagrams" => datagrams::TARGET,
    "journal" => journal::TARGET,
    "pages" => pages::TARGET,
    "rdb" => rdb::TARGET,
    "resp" => resp::TARGET,
    other => panic!("there is no target {other}"),
});

libfuzzer_sys::fuzz_target!(init: write_seeds(), |input: &[u8]| {
    if let [mode, rest @ ..] = input {
        (TARGET.run)(*mode, rest);
    }
});

/// Adds the seeds to the corpus. Each must be accepted, so a target that no longer gets past a
/// header or a checksum fails at once.
fn write_seeds() {
    for (number, seed) in (TARGET.seeds)().into_iter().enumerate() {
        let path = format!("{}/seed-{number}", variable("FUZZ_CORPUS"));
        fs::write(&path, &seed).unwrap();
        assert!((TARGET.run)(seed[0], &seed[1..]), "{path} is refused: has the format changed?");
    }
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_else(|_| panic!("{name} is not set: run the fuzzer with .ci/fuzz"))
}

/// Returns a path in the run's temporary directory.
fn scratch(name: &str) -> PathBuf {
    PathBuf::from(variable("FUZZ_SCRATCH")).join(name)
}

/// Separates the parts of an input. Unlike a length, it stays valid when a mutation inserts bytes.
const SEPARATOR: &[u8] = b"\xa7--\xa7";

fn join(mode: u8, parts: &[impl AsRef<[u8]>]) -> Vec<u8> {
    [vec![mode], Vec::from_iter(parts.iter().map(AsRef::as_ref)).join(SEPARATOR)].concat()
}

fn split(mut input: &[u8]) -> Vec<&[u8]> {
    let mut parts = Vec::new();
    while let Some(at) = input.windows(SEPARATOR.len()).position(|it| it == SEPARATOR) {
        parts.push(&input[..at]);
        input = &input[at + SEPARATOR.len()..];
    }
    parts.push(input);
    parts
}
