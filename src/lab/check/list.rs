//! `chainring check --list`: the models in groups, with what is on record of them.

use crate::cli::common::output::print_json;
use crate::lab::group::{Group, group};
use crate::lab::table::Table;
use chainring_proofs::checker::run::grouped;
use chainring_proofs::internal::catalogue::{ActorSystem, Effort, Model};
use chainring_proofs::record;
use std::collections::BTreeMap;

/// Maximum length of a line.
const COLUMNS: usize = 80;

/// The features that the summary counts the models of.
const COUNTED: [&str; 2] = ["batches", "changeable coordinators"];

const LEGEND: &str = "\
States and seconds are from the last recorded run. `off` names the features of a node that a model \
lacks. `deep` models run with --deep or by name. Those that run `in part` are too large to search \
fully, and nothing is claimed about them. A name or prefix shortens this list, and -v adds the \
configurations. Add `spec` or --liveness for further models.";

/// Prints the models as JSON.
pub fn json(models: &[Model]) {
    let object = |model: &Model| {
        let known = record::of(model.name());
        serde_json::json!({
            "name": model.name(),
            "about": model.about(),
            "group": group(model).1,
            "configuration": model.configuration(),
            "effort": effort(model),
            "switched_off": model.actors().and_then(ActorSystem::switched_off),
            "unique_states": known.map(|known| known.unique_states),
            "seconds": known.map(|known| known.seconds),
        })
    };
    print_json(&Vec::from_iter(models.iter().map(object)));
}

/// Prints the models, and then a summary, which is what stays on the screen.
pub fn text(models: &[Model], verbose: bool) {
    let mut groups = BTreeMap::<Group, Vec<&Model>>::new();
    for model in models {
        groups.entry(group(model)).or_default().push(model);
    }
    let mut rows = Vec::new();
    for ((_, title), models) in &groups {
        say!("{title:50} {:>11} {:>8}  run\n{}", "states", "seconds", "-".repeat(COLUMNS));
        models.iter().for_each(|model| print(model, verbose));
        rows.push(summary(title, models));
        say!();
    }
    if rows.len() > 1 {
        let heads = ["group", "models"].into_iter().chain(COUNTED).map(String::from).collect();
        say!("{}", Table { heads, rows });
    }
    say!("{}", wrapped(LEGEND, ""));
}

fn print(model: &Model, verbose: bool) {
    let known = record::of(model.name());
    let states = known.map_or("-".to_string(), |known| grouped(known.unique_states));
    let seconds = known.map_or("-".to_string(), |known| format!("{:.1}", known.seconds));
    say!("{:50} {states:>11} {seconds:>8}  {}", model.name(), effort(model));
    let features = model.actors().map(features).unwrap_or_default();
    say!("{}", wrapped(&format!("{}{features}", model.about()), "    "));
    if let Some(system) = model.actors().filter(|_| verbose) {
        say!("{}", wrapped(&system.configuration(), "      "));
    }
}

/// Says which features of a node a model lacks, to follow its description.
pub fn features(entry: &ActorSystem) -> String {
    match entry.switched_off() {
        Some(off) if off.is_empty() => " [nothing off]".to_string(),
        Some(off) => format!(" [off: {}]", off.join(", ")),
        None => String::new(),
    }
}

/// Counts a group's models, and those that have each feature of [`COUNTED`].
fn summary(title: &str, models: &[&Model]) -> Vec<String> {
    let lacks: Vec<_> = models.iter().filter_map(|model| model.actors()?.switched_off()).collect();
    let with = |feature: &str| {
        // A model without coordinators has no changeable ones.
        let has = |off: &&Vec<&str>| !off.iter().any(|name| feature.ends_with(name));
        if lacks.is_empty() { "-".into() } else { lacks.iter().filter(has).count().to_string() }
    };
    [title.to_string(), models.len().to_string()].into_iter().chain(COUNTED.map(with)).collect()
}

fn effort(model: &Model) -> &'static str {
    match model.effort() {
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
