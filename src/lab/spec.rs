//! The specifications as models `spec-NAME`, for `chainring check`.

use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::output::print_json;
use crate::cli::me;
use crate::lab::{long_search, waiting};
use chainring_proofs::checker::run::grouped;
use chainring_spec::Specification;
use serde_json::json;
use std::process::ExitCode;

/// The names that mean all specifications.
const ALL: [&str; 3] = ["spec", "spec*", "spec-*"];

/// Tells whether a model's name is meant for this module.
pub fn is_spec(model: &str) -> bool {
    ALL.contains(&model) || model.starts_with("spec-")
}

/// Finds a specification, with or without the prefix `spec-`.
pub fn named(name: &str) -> Result<&'static Specification, String> {
    let (all, short) = (Specification::all(), name.strip_prefix("spec-").unwrap_or(name));
    all.iter().find(|it| it.name() == short).ok_or_else(|| {
        let prefix = if is_spec(name) { "spec-" } else { "" };
        let names: Vec<_> = all.iter().map(|it| format!("{prefix}{}", it.name())).collect();
        format!("there is no specification `{name}`: choose one of {}", names.join(", "))
    })
}

fn select(models: &[String]) -> Result<Vec<&'static Specification>, String> {
    let mut selected = Vec::new();
    for model in models {
        if ALL.contains(&model.as_str()) {
            selected.extend(Specification::all());
        } else if is_spec(model) {
            selected.push(named(model)?);
        } else {
            return Err(format!("`{model}` is no specification: check it in a separate command"));
        }
    }
    Ok(selected)
}

/// Searches the named specifications, or only lists them.
pub fn check(models: &[String], list: bool, verbose: bool, json: bool) -> Result<ExitCode, String> {
    let mut reports = Vec::new();
    let specifications = select(models)?;
    let mut claims = Claims::declare(specifications.iter().map(|it| it.name()));
    if !list {
        long_search::warn();
    }
    if !list && !json {
        say!("Searching every state of a small system of each of these specifications.");
    }
    for specification in specifications {
        let (name, system) =
            (format!("spec-{}", specification.name()), specification.configuration());
        let mut report = json!({ "name": name, "configuration": system });
        let mut text = format!("{name:17}  {system}");
        if !list {
            let search = waiting::during(&name, || specification.model().search());
            let (mut mark, mut details, mut properties) = ("ok", String::new(), Vec::new());
            for (property, failure) in &search.properties {
                if failure.is_some() {
                    mark = "FAIL";
                }
                claims.record(
                    specification.name(),
                    Evidence::of(search.unique_states, failure.is_some()),
                );
                if failure.is_some() || verbose {
                    let verdict = failure.as_deref().unwrap_or("ok").replace('\n', "\n        ");
                    details += &format!("\n      {property}: {verdict}");
                }
                let stands = failure.is_none();
                properties.push(json!({ "property": property, "stands": stands, "why": failure }));
            }
            if let Some(path) = &search.path {
                details += &format!("\n  as a picture: {} draw {name} --path {path}", me());
                details += &format!("\n  step by step: {} explore {name} --path {path}", me());
            }
            let states = grouped(search.unique_states);
            text = format!("{mark:4}  {name:17} {states:>6} states  {system}{details}");
            report["unique_states"] = search.unique_states.into();
            report["properties"] = properties.into();
        }
        if !json {
            say!("{text}");
        }
        reports.push(report);
    }
    if json {
        print_json(&reports);
    } else {
        say!("These systems are tiny. `chainring prove` covers every size.");
    }
    Ok(if list { ExitCode::SUCCESS } else { claims.exit_code(1) })
}
