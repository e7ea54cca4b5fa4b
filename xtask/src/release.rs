//! Records what a release offers, so that the tests hold later versions to it.
//!
//! The tests in `tests/interface.rs` know how to examine a program. This runs them on the release's
//! program, and adds what they find to their list.

use crate::{cargo, root, run};
use chainring_examples::Anything;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

const USAGE: &str = "\
cargo xtask release COMMIT PROGRAM    PROGRAM is a build of COMMIT with the default features";

/// Adds a release to `list.txt` and `releases.txt` in `tests/interface/`.
pub fn command(arguments: &[String]) -> Anything<()> {
    let [commit, program] = arguments else { return Err(USAGE.into()) };
    let program =
        fs::canonicalize(program).map_err(|why| format!("{program}: {why}\n\n{USAGE}"))?;
    let git = |arguments: &[&str]| output(Command::new("git").current_dir(root()).args(arguments));
    let commit = git(&["rev-parse", "--short=8", "--verify", &format!("{commit}^{{commit}}")])?;
    let version = output(Command::new(&program).arg("-V"))?.replace("chainring ", "");
    let manifest = git(&["show", &format!("{commit}:Cargo.toml")])?;
    if !manifest.lines().any(|line| line == format!("version = \"{version}\"")) {
        return Err(format!("the program has version {version}, unlike {commit}\n\n{USAGE}").into());
    }
    let [list_file, releases_file] =
        ["list.txt", "releases.txt"].map(|name| root().join("tests/interface").join(name));
    let (list, releases) = (fs::read_to_string(&list_file)?, fs::read_to_string(&releases_file)?);
    if releases.lines().any(|line| line.split(' ').next() == Some(&version)) {
        return Err(format!("{} has {version} already", releases_file.display()).into());
    }

    // A line that only one of two runs finds depends on timing.
    let mut new = &examine(&program)? & &examine(&program)?;
    list.lines().for_each(|line| _ = new.remove(line));
    let lines: String = new.iter().map(|line| format!("{line}\n")).collect();
    fs::write(list_file, format!("{list}\n# Recorded from {version} ({commit})\n{lines}"))?;
    fs::write(releases_file, format!("{releases}{version} {commit}\n"))?;
    println!(
        "added {} lines to tests/interface/list.txt. Read them, and then run\n  \
         python3 tests/upgrade/make.py {} FORMAT-{commit}\n  .ci/api",
        new.len(),
        program.display()
    );
    Ok(())
}

/// Returns the lines that the tests find in a program. It must offer all that is listed so far.
fn examine(program: &Path) -> Anything<BTreeSet<String>> {
    let dir = tempfile::tempdir()?;
    let mut tests = cargo(&["test", "--profile", &profile()?, "--workspace", "--test", "program"]);
    tests.args(["--", "--include-ignored", "::released_"]);
    tests.env("CHAINRING_PROGRAM", program).env("CHAINRING_RECORD", dir.path());
    run(tests.env("CHAINRING_ALL_TOOLS", "1"))?;
    let mut lines = BTreeSet::new();
    for file in fs::read_dir(&dir)? {
        lines.extend(fs::read_to_string(file?.path())?.lines().map(str::to_string));
    }
    Ok(lines)
}

/// Returns the profile of this program, in which the tests' dependencies are already built.
fn profile() -> Anything<String> {
    let path = std::env::current_exe()?;
    let folder = path.parent().and_then(Path::file_name).ok_or("run this as `cargo xtask`")?;
    Ok(if folder == "debug" { "dev".into() } else { folder.to_string_lossy().into() })
}

/// Returns what a command prints. It has to succeed.
fn output(command: &mut Command) -> Anything<String> {
    let out = command.output().map_err(|why| format!("{command:?} does not start: {why}"))?;
    if !out.status.success() {
        return Err(format!("{command:?} failed: {}", String::from_utf8_lossy(&out.stderr)).into());
    }
    Ok(String::from_utf8(out.stdout)?.trim().to_string())
}
