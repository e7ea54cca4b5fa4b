//! `chainring check --list`: the models in groups, with what is on record of them.

use crate::cli::common::output::print_json;
use crate::lab::group::{Group, group};
use crate::lab::table::Table;
use chainring_proofs::catalogue::{Effort, Entry};
use chainring_proofs::checker::run::grouped;
use chainring_proofs::components::System;
use chainring_proofs::record;
use std::collections::BTreeMap;

/// Maximum length of a line.
const COLUMNS: usize = 80;

/// The title of the components' group.
const COMPONENTS: &str = "Components of a node";

/// The features that the summary counts the models of.
const COUNTED: [&str; 2] = ["batches", "changeable coordinators"];

const LEGEND: &str = "\
States and seconds are from the last recorded run. `off` names the features of a node that a model \
lacks. `deep` models run with --deep or by name. Those that run `in part` are too large to search \
fully, and nothing is claimed about them. A name or prefix shortens this list, and -v adds the \
configurations. Add `spec` or --liveness for further models.";

/// Prints the models as JSON.
pub fn json(entries: &[Entry], components: &[System]) {
    let entries = entries.iter().map(|entry| {
        let known = record::of(entry.name);
        serde_json::json!({
            "name": entry.name,
            "about": entry.about,
            "group": group(entry).1,
            "configuration": entry.configuration(),
            "effort": effort(entry),
            "switched_off": entry.switched_off(),
            "unique_states": known.map(|known| known.unique_states),
            "seconds": known.map(|known| known.seconds),
        })
    });
    let components = components.iter().map(|system| {
        serde_json::json!({
            "name": system.name,
            "about": system.configuration,
            "group": COMPONENTS,
            "configuration": system.configuration,
            "effort": "default",
            "switched_off": null,
            "unique_states": system.states,
            "seconds": null,
        })
    });
    print_json(&entries.chain(components).collect::<Vec<_>>());
}

/// Prints the models, and then a summary, which is what stays on the screen.
pub fn text(entries: &[Entry], components: &[System], verbose: bool) {
    let mut groups = BTreeMap::<Group, Vec<&Entry>>::new();
    for entry in entries {
        groups.entry(group(entry)).or_default().push(entry);
    }
    let heading =
        |title| say!("{title:50} {:>11} {:>8}  run\n{}", "states", "seconds", "-".repeat(COLUMNS));
    let mut rows = Vec::new();
    for ((_, title), entries) in &groups {
        heading(*title);
        entries.iter().for_each(|entry| print(entry, verbose));
        rows.push(summary(title, entries));
        say!();
    }
    if !components.is_empty() {
        heading(COMPONENTS);
        for System { name, states, configuration, .. } in components {
            say!("{name:50} {:>11} {:>8}  default", grouped(*states), "-");
            say!("{}", wrapped(configuration, "    "));
        }
        rows.push([COMPONENTS, &components.len().to_string(), "-", "-"].map(String::from).into());
        say!();
    }
    if rows.len() > 1 {
        let heads = ["group", "models"].into_iter().chain(COUNTED).map(String::from).collect();
        say!("{}", Table { heads, rows });
    }
    say!("{}", wrapped(LEGEND, ""));
}

fn print(entry: &Entry, verbose: bool) {
    let known = record::of(entry.name);
    let states = known.map_or("-".to_string(), |known| grouped(known.unique_states));
    let seconds = known.map_or("-".to_string(), |known| format!("{:.1}", known.seconds));
    say!("{:50} {states:>11} {seconds:>8}  {}", entry.name, effort(entry));
    say!("{}", wrapped(&format!("{}{}", entry.about, features(entry)), "    "));
    if verbose {
        say!("{}", wrapped(&entry.configuration(), "      "));
    }
}

/// Says which features of a node a model lacks, to follow its description.
pub fn features(entry: &Entry) -> String {
    match entry.switched_off() {
        Some(off) if off.is_empty() => " [nothing off]".to_string(),
        Some(off) => format!(" [off: {}]", off.join(", ")),
        None => String::new(),
    }
}

/// Counts a group's models, and those that have each feature of [`COUNTED`].
fn summary(title: &str, entries: &[&Entry]) -> Vec<String> {
    let lacks: Vec<_> = entries.iter().filter_map(|entry| entry.switched_off()).collect();
    let with = |feature: &str| {
        // A model without coordinators has no changeable ones.
        let has = |off: &&Vec<&str>| !off.iter().any(|name| feature.ends_with(name));
        if lacks.is_empty() { "-".into() } else { lacks.iter().filter(has).count().to_string() }
    };
    [title.to_string(), entries.len().to_string()].into_iter().chain(COUNTED.map(with)).collect()
}

fn effort(entry: &Entry) -> &'static str {
    match entry.effort {
        Effort::Default => "default",
        Effort::Deep => "deep",
        Effort::Partial => "in part",
    }
}

/// Breaks a text into indented lines that fit a terminal.
pub fn wrapped(text: &str, indent: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < COLUMNS => line.extend([" ", word]),
            _ => lines.push(format!("{indent}{word}")),
        }
    }
    lines.join("\n")
}
