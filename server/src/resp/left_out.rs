//! Error replies for commands that are deliberately unsupported or need a chain, and the manual's
//! table of unsupported commands.

use chainring_commands::Reply;
use chainring_commands::left_out::{GROUPS, Group, refusal};
use std::fmt::Write;

/// Returns the error for a command that is left out on purpose, or `None` for any other.
pub(super) fn reply(name: &[u8], container: Option<&str>) -> Option<Reply> {
    let full = container.map_or_else(Vec::new, |name| [name.as_bytes(), b"|"].concat());
    refusal(&[&full, name].concat()).map(|text| Reply::Error(text.into()))
}

/// Returns the error for a command that only chains have.
pub(super) fn needs_chain(name: &str) -> Reply {
    let name = name.to_ascii_uppercase();
    let text = format!("ERR {name} is not supported here: it needs a chain, see docs/commands.md");
    Reply::Error(text.into())
}

/// Renders the table of omitted commands for docs/commands.md.
pub(super) fn table() -> String {
    let mut list = String::from("| left out | why, and what to do | commands |\n|---|---|---|\n");
    for Group { what, instead, names, .. } in GROUPS {
        let names: Vec<_> = names.iter().map(|name| name.replace('|', " ")).collect();
        // Writing to a string cannot fail.
        let _ = writeln!(list, "| {what} | {instead} | {} |", names.join(", "));
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::commands;

    #[test]
    fn the_list_names_nothing_that_is_there_and_nothing_twice() {
        let names = || GROUPS.iter().flat_map(|group| group.names);
        for name in names() {
            assert!(commands::OF_CHAINS.find(name.as_bytes()).is_none(), "{name} is there");
            assert_eq!(names().filter(|other| *other == name).count(), 1, "{name} is named twice");
            assert!(reply(name.as_bytes(), None).is_some());
        }
    }

    #[test]
    fn a_script_knows_of_every_command() {
        use chainring_commands::{Header, MemoryRows, RunWriter, execute};
        for command in &commands::OF_CHAINS.commands {
            let mut run = RunWriter::new(&Header::default());
            run.command(0, ["EVAL", "return redis.pcall(ARGV[1])", "0", command.name], false, 0);
            let replies = execute(&[run.as_bytes()], &[], 1, &MemoryRows::default()).replies;
            let reply = String::from_utf8_lossy(&replies[0]);
            assert!(!reply.contains("Unknown"), "add {} to OF_THE_NODE", command.name);
        }
    }

    #[test]
    fn what_is_left_out_says_so() {
        let words = |name: &str, container| match reply(name.as_bytes(), container) {
            Some(Reply::Error(text)) => text.into_owned(),
            other => panic!("{other:?}"),
        };
        assert_eq!(
            words("load", Some("MODULE")),
            "ERR modules and the script debugger are not supported: MODULE LOAD is left out on \
             purpose, see docs/commands.md. Use scripts or functions, and keep a module's data in \
             Redis."
        );
        assert!(words("pause", Some("CLIENT")).contains("CLIENT PAUSE is left out"));
        assert_eq!(reply(b"WAT", None), None);
    }
}
