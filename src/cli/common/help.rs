//! The list of commands in `--help`, grouped by task. clap itself has only one flat list.

use clap::Command;
use std::fmt::Write;

/// The headings, each with its commands.
const GROUPS: &[(&str, &[&str])] = &[
    ("Get started", &["demo", "cluster"]),
    ("Run a cluster", &["node", "status", "plan", "init", "compact"]),
    ("Change membership", &["join", "move", "leave", "forget", "coordinators"]),
    ("Grow beyond one chain", &["chains"]),
    ("Recover from lost disks", &["replace", "force-remove", "recover"]),
    ("Manage users and keys", &["passwd", "keygen"]),
    ("Back up and restore", &["backup", "restore", "verify", "export", "import"]),
    ("Check the protocols", &["check", "prove", "explore", "draw", "verify-certificate"]),
    ("Test and measure", &["torture", "bench", "replay", "reproduce"]),
    ("Set up your shell", &["completions", "man"]),
];

/// The same program, with help that lists its commands under the headings.
pub(super) fn grouped(program: Command) -> Command {
    let styles = program.get_styles();
    let (heading, literal) = (*styles.get_header(), *styles.get_literal());
    let width = program.get_subcommands().map(|it| it.get_name().len()).max().unwrap_or(0);
    let mut help = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    // Writing to a string cannot fail.
    for (title, names) in GROUPS {
        // A build may lack some commands.
        let commands: Vec<_> = names.iter().filter_map(|it| program.find_subcommand(it)).collect();
        if !commands.is_empty() {
            let _ = writeln!(help, "\n{heading}{title}:{heading:#}");
        }
        for command in commands {
            let (name, about) = (command.get_name(), command.get_about().unwrap_or_default());
            let _ = write!(help, "  {literal}{name:width$}{literal:#}  {about}");
            help.extend(command.get_visible_aliases().map(|alias| format!(" [alias: {alias}]")));
            help.push('\n');
        }
    }
    let _ = write!(help, "\n{heading}Options:{heading:#}\n{{options}}{{after-help}}");
    program.help_template(help)
}
