//! Generates the tables in docs/commands.md from the command table and the list of unsupported
//! commands.
//!
//! A test checks that docs/commands.md is up to date. `cargo xtask regen` updates it, and so does
//! that test with `UPDATE=1`.

use super::command::Command;
use super::commands::{OF_CHAINS, OF_RING};
use super::left_out;
use super::syntax;
use std::fmt::Write;

/// Differences from Redis that concern many commands: the scope, and a description.
const EVERYWHERE: &[(&str, &str)] = &[
    (
        "writes and reads of a key",
        "a `TRYAGAIN …` error if no node could execute it before the deadline, and `UNKNOWN …` if \
         it may or may not have happened",
    ),
    (
        "writes other than deletes",
        "an `OOM …` error when a disk is nearly full, as Redis returns for memory",
    ),
    (
        "MGET, MSET, DEL, UNLINK, EXISTS",
        "split by keys, and then not atomic, across chains and on a ring; \
         if only some keys succeed, the error counts them",
    ),
    (
        "other commands on several keys, transactions, scripts",
        "`CROSSSLOT` unless all keys are in one chain; a ring takes one key at a time",
    ),
    (
        "pipelines",
        "order is kept within each chain; on a ring only for each key, so after `SET data 1`, `SET \
         flag 1` another client may see the flag before the data",
    ),
    (
        "blocking commands",
        "the waiters of one node are served in the order in which they came, but just after the \
         push and not in the same step, so a command that does not block, or a waiter of another \
         node, may take the element first, or trim a stream's entry; the reply to LPUSH or RPUSH \
         waits for a BLMOVE or BRPOPLPUSH of the same node that it wakes; a command that waits for \
         several keys ends with `WRONGTYPE` if one of them gets another type",
    ),
    (
        "`TRYAGAIN` in a pipeline",
        "becomes `UNKNOWN in a pipeline: …` if another command may have changed something, so \
         that client libraries do not resend the whole pipeline",
    ),
    (
        "a node that cannot reach a majority",
        "closes its connections; PING answers `MASTERDOWN`; SENTINEL, CLUSTER, ROLE and INFO do \
         not name it as a master",
    ),
    ("patterns", "up to 1,024 bytes long"),
    (
        "scores",
        "the same numbers, but one that Redis prints with 16 digits or more may have other digits",
    ),
    ("keys and values", "keys up to 64 KiB; values, fields and members up to `value-size`"),
    ("an unsupported command", "an error that says so"),
];

/// Renders the table of deliberate differences from Redis.
fn differences() -> String {
    let mut table = String::from("| where | what is different |\n|---|---|\n");
    let of_commands = every().filter_map(|(name, command)| match command.spec {
        Some(spec) => Some((name, spec.differs()?)),
        None => command.differs.map(|(names, how)| (names.to_string(), how)),
    });
    let everywhere = EVERYWHERE.iter().map(|(names, how)| (names.to_string(), *how));
    let rows: Vec<_> = everywhere.chain(of_commands).collect();
    for alike in rows.chunk_by(|one, next| one.1 == next.1) {
        let places: Vec<_> = alike.iter().map(|(place, _)| &place[..]).collect();
        // Writing to a string cannot fail.
        let _ = writeln!(table, "| {} | {} |", places.join(", "), alike[0].1);
    }
    table
}

/// Renders the table of all commands and subcommands, with their syntax and summary.
fn commands() -> String {
    let mut table = String::from("| command | what it does | ring |\n|---|---|---|\n");
    // Skip commands that cannot be called without a subcommand.
    let rows = every().filter(|(_, row)| row.subcommands.is_empty() || row.arity == -1);
    for (name, command) in rows {
        let arguments = syntax::join(&command.syntax(), " ");
        let syntax = format!("{name} {arguments}").trim_end().replace('|', "\\|");
        let first = name.split(' ').next().unwrap_or_default();
        let ring = if OF_RING.find(first.as_bytes()).is_some() { "yes" } else { "" };
        let _ = writeln!(table, "| `{syntax}` | {} | {ring} |", command.summary);
    }
    table
}

/// Lists every command and subcommand with its full name, in table order.
fn every() -> impl Iterator<Item = (String, &'static Command)> {
    OF_CHAINS.rows().map(|(name, row)| (name.replace('|', " ").to_ascii_uppercase(), row))
}

/// Regenerates the tables in the text of docs/commands.md. Each is found by its header.
///
/// # Errors
/// Returns the table header that was not found in `file`.
pub fn commands_md(file: &str) -> Result<String, String> {
    let mut file = file.to_string();
    for table in [differences(), left_out::table(), commands()] {
        let header = table.lines().next().unwrap_or_default();
        let at = file.find(header).ok_or(header)?;
        let end = file[at..].find("\n\n").map_or(file.len(), |end| at + end + 1);
        file.replace_range(at..end, &table);
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/commands.md");

    #[test]
    fn the_tables_are_in_commands_md() {
        let file = std::fs::read_to_string(PATH).expect("docs/commands.md can be read");
        let whole = commands_md(&file).expect("each table has its header in docs/commands.md");
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(PATH, &whole).expect("docs/commands.md can be written");
            return;
        }
        assert!(
            file == whole,
            "docs/commands.md is to be as follows; `cargo xtask regen` writes it:\n{whole}"
        );
    }

    #[test]
    fn the_tables_have_a_row_for_each() {
        let table = commands();
        assert!(table.contains("| `SET key value [NX\\|XX\\|IFEQ comparison-value] [GET] [EX"));
        assert!(table.contains("| `MSET key value [key value ...]` |"));
        assert!(table.contains("| `CLIENT SETNAME connection-name` |"));
        assert!(differences().contains("| CLIENT LIST | memory figures count only"));
    }
}
