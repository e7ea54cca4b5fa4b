//! The specifications as models `spec-NAME`, for `chainring check` and `chainring explore`.

use crate::cli::common::output::print_json;
use chainring_proofs::checker::run::grouped;
use chainring_spec::Specification;
use serde_json::json;
use std::io::Write as _;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::ExitCode;
use std::time::Duration;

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
    let (mut reports, mut code) = (Vec::new(), ExitCode::SUCCESS);
    for specification in select(models)? {
        let (name, system) =
            (format!("spec-{}", specification.name()), specification.configuration());
        let mut report = json!({ "name": name, "configuration": system });
        let mut text = format!("{name:17}  {system}");
        if !list {
            let search = specification.model().search();
            let (mut mark, mut details, mut properties) = ("ok", String::new(), Vec::new());
            for (property, failure) in &search.properties {
                if failure.is_some() {
                    (mark, code) = ("FAIL", ExitCode::FAILURE);
                }
                if failure.is_some() || verbose {
                    details +=
                        &format!("\n      {property}: {}", failure.as_deref().unwrap_or("ok"));
                }
                let stands = failure.is_none();
                properties.push(json!({ "property": property, "stands": stands, "why": failure }));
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
    Ok(code)
}

/// Serves stateright's Explorer for one specification, until the process ends.
pub fn explore(name: &str, addr: SocketAddr, max_states: usize) -> Result<ExitCode, String> {
    let model = named(name)?.model();
    // stateright panics if its port is taken, and does not say which one it got for port 0.
    let addr =
        TcpListener::bind(addr).and_then(|listener| listener.local_addr()).map_err(|error| {
            format!("cannot serve `{name}` at {addr}: {error}; choose another --addr")
        })?;
    // It also serves a folder `ui` in place of its own pages, if it finds one.
    std::env::set_current_dir("/").map_err(|error| format!("cannot change to `/`: {error}"))?;
    let server = std::thread::spawn(move || model.serve(addr, max_states));
    while !server.is_finished() && TcpStream::connect(addr).is_err() {
        std::thread::sleep(Duration::from_millis(10));
    }
    if !server.is_finished() {
        say!("http://{addr}/");
        say!("Open this address for stateright's Explorer. Ctrl-C stops the server.");
        let _ = std::io::stdout().flush();
    }
    let _ = server.join();
    Err(format!("stateright's Explorer at {addr} has stopped; try another --addr"))
}
