//! Rewrites the generated files. A test holds each of them to the code; read the diff afterwards.

mod models;

use crate::{cargo, program, root, run};
use chainring::resp::commands_md;
use chainring_examples::Anything;
use std::fs;
use std::process::Command;

const USAGE: &str = "\
cargo xtask regen                        all in the first group
cargo xtask regen commands               the tables of docs/commands.md
cargo xtask regen configuration          the tables of docs/configuration.md
cargo xtask regen reference              the models, claims, metrics and fields in docs/reference/
cargo xtask regen picture                docs/stale-read.svg
cargo xtask regen transcript             the replies in tests/resp/transcript.txt
cargo xtask regen golden                 the bytes in tests/golden/

cargo xtask regen models [MODEL...]      proofs/data/models.tsv: these models, or the default ones
cargo xtask regen models --from FILE...  the same, from saved output of `chainring check --json`
cargo xtask regen mutation               proofs/data/mutation.tsv: `cargo xtask mutate changed`
cargo xtask regen redis-suite [SOURCE]   tests/redis-suite/README.md; clones Redis, and needs Tcl";

/// The files that are written in moments, once the tests are built.
const QUICK: [&str; 6] =
    ["commands", "configuration", "reference", "picture", "transcript", "golden"];

/// The heads of the tables that `commands_md` fills in.
const COMMAND_TABLES: &str = "| where | what is different |\n\n\
    | left out | why, and what to do | commands |\n\n| command | what it does | ring |\n";

/// Rewrites the file that the first argument names, or all that are quick to write.
pub fn command(arguments: &[String]) -> Anything<()> {
    match arguments.split_first() {
        Some((name, rest)) => regenerate(name, rest),
        None => QUICK.iter().try_for_each(|name| regenerate(name, &[])),
    }
}

fn regenerate(name: &str, arguments: &[String]) -> Anything<()> {
    match (name, arguments) {
        ("commands", []) => {
            let path = root().join("docs/commands.md");
            let page = commands_md(&fs::read_to_string(&path)?);
            let page = page.map_err(|head| format!("docs/commands.md lacks the table {head}"))?;
            Ok(fs::write(path, page)?)
        }
        ("commands", [option]) if option == "--print" => {
            print!("{}", commands_md(COMMAND_TABLES)?);
            Ok(())
        }
        ("configuration", []) => run(test(&["--lib", "config::reference"]).env("UPDATE", "1")),
        ("reference", []) => {
            run(test(&["--test", "tidy", "generated::"]).env("UPDATE", "1"))?;
            run(test(&["--lib", "metrics::reference"]).env("UPDATE", "1"))
        }
        ("picture", []) => {
            let draw = ["draw", "--mutant", "no lease wait", "--out", "docs/stale-read.svg"];
            run(Command::new(program()?).current_dir(root()).args(draw))
        }
        ("transcript", []) => run(test(&["--test", "program", "transcript"]).env("UPDATE", "1")),
        ("golden", []) => {
            let tests = ["--lib", "--test", "golden", "bytes_are_what_they_were"];
            run(test(&tests).env("CHAINRING_GOLDEN", "write"))
        }
        ("models", _) => models::regenerate(arguments),
        ("mutation", []) => Ok(crate::mutate::command(&["changed".to_string()])?),
        ("redis-suite", [] | [_]) => {
            run(Command::new(root().join("tests/redis-suite/run")).arg(program()?).args(arguments))
        }
        ("help" | "--help" | "-h", []) => {
            println!("{USAGE}");
            Ok(())
        }
        _ => Err(format!("cannot regenerate `{name}` with these arguments\n\n{USAGE}").into()),
    }
}

/// Runs tests that write the file which they otherwise compare with.
fn test(which: &[&str]) -> Command {
    cargo(&[&["test", "--workspace", "--quiet"], which, &["--", "--include-ignored"]].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_of_commands_need_no_page() {
        let text = commands_md(COMMAND_TABLES).expect("all heads are there");
        let tables: Vec<_> = text.split("\n\n").collect();
        assert_eq!(tables.len(), 3);
        for (table, row) in tables.iter().zip(["| CLIENT LIST |", "MIGRATE", "| `GET key` |"]) {
            assert!(table.contains(row), "{table}");
        }
    }
}
