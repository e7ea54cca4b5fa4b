//! Rewrites rows of `proofs/data/models.tsv` from the reports of `chainring check --json`.

use crate::{program, root};
use chainring_examples::Anything;
use chainring_proofs::internal::catalogue::{self, Model};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::fs;
use std::process::{Command, Stdio};

const FILE: &str = "proofs/data/models.tsv";

/// What is read of a model's report.
#[derive(Deserialize)]
struct Report {
    name: String,
    states: usize,
    seconds: f64,
    #[serde(flatten)]
    kind: Kind,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Kind {
    Safety { exhaustive: bool, unique_states: usize, depth: usize, properties: Vec<Property> },
    Liveness { edges: usize, verdicts: Vec<Claim> },
}

#[derive(Deserialize)]
struct Property {
    stands: bool,
}

#[derive(Deserialize)]
struct Claim {
    lasso: Option<serde_json::Value>,
}

impl Report {
    /// Its row, if the search reached its end and everything holds.
    fn row(&self) -> Result<String, String> {
        let Report { name, states, seconds, kind } = self;
        let (holds, counts) = match kind {
            Kind::Safety { exhaustive, unique_states, depth, properties } => (
                *exhaustive && properties.iter().all(|property| property.stands),
                format!("{unique_states}\t{states}\t{depth}"),
            ),
            Kind::Liveness { edges, verdicts } => (
                verdicts.iter().all(|claim| claim.lasso.is_none()),
                format!("{states}\t{edges}\t-"),
            ),
        };
        let row = holds.then(|| format!("{name}\t{counts}\t{seconds:.1}"));
        row.ok_or_else(|| format!("{name} fails, or was not searched to its end"))
    }
}

/// Checks the named models, or the default ones, or reads `--from FILE...`; and writes their rows.
pub fn regenerate(arguments: &[String]) -> Anything<()> {
    let mut reports = Vec::new();
    match arguments {
        [option, files @ ..] if option == "--from" && !files.is_empty() => {
            for file in files {
                let text = fs::read(file).map_err(|why| format!("{file}: {why}"))?;
                reports.extend(parse(&text).map_err(|why| format!("{file}: {why}"))?);
            }
        }
        names => {
            let (liveness, safety): (Vec<_>, Vec<_>) =
                names.iter().map(String::as_str).partition(|name| name.starts_with("ends-"));
            for (options, chosen) in [(&[][..], safety), (&["--liveness"], liveness)] {
                if names.is_empty() || !chosen.is_empty() {
                    reports.extend(check(&[options, &chosen].concat())?);
                }
            }
        }
    }
    let order = Vec::from_iter(catalogue::all().iter().map(Model::name));
    let path = root().join(FILE);
    fs::write(&path, with_rows(&fs::read_to_string(&path)?, &reports, &order)?)?;
    println!("rows written to {FILE}: {}", reports.len());
    Ok(())
}

fn check(arguments: &[&str]) -> Anything<Vec<Report>> {
    let mut command = Command::new(program()?);
    let out =
        command.args(["check", "--json"]).args(arguments).stderr(Stdio::inherit()).output()?;
    if !out.status.success() {
        let arguments = arguments.join(" ");
        return Err(format!("`chainring check {arguments}` fails, so no row is written").into());
    }
    Ok(parse(&out.stdout)?)
}

fn parse(json: &[u8]) -> Result<Vec<Report>, String> {
    serde_json::from_slice(json).map_err(|why| format!("not a report of `check --json`: {why}"))
}

/// The file with the rows of these reports, in this order of models. Rows of other models go.
fn with_rows(text: &str, reports: &[Report], order: &[&str]) -> Result<String, String> {
    let (head, rows) = text.split_once('\n').ok_or(format!("{FILE} has no heading"))?;
    let named = |row: &str| Some((row.split_once('\t')?.0.to_string(), row.to_string()));
    let mut rows: BTreeMap<_, _> = rows.lines().filter_map(named).collect();
    for report in reports {
        if !order.contains(&report.name.as_str()) {
            return Err(format!("there is no model `{}` in the catalogue", report.name));
        }
        rows.insert(report.name.clone(), report.row()?);
    }
    let rows = order.iter().filter_map(|name| rows.remove(*name));
    Ok([head.to_string()].into_iter().chain(rows).map(|row| row + "\n").collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAFETY: &str = r#"[{"name": "b", "exhaustive": true, "unique_states": 12, "states": 34,
        "depth": 5, "seconds": 0.52, "properties": [{"stands": true}]}]"#;
    const LIVENESS: &str = r#"[{"name": "ends-b", "states": 7, "edges": 9, "seconds": 1.0,
        "verdicts": [{"lasso": null}]}]"#;

    fn written(json: &str) -> Result<String, String> {
        let before = "head\nc\t1\t1\t1\t0.0\ngone\t1\t1\t1\t0.0\nb\t1\t1\t1\t0.0\n";
        with_rows(before, &parse(json.as_bytes())?, &["b", "c", "ends-b"])
    }

    #[test]
    fn rows_are_replaced_added_and_dropped_in_the_order_of_the_catalogue() {
        assert_eq!(written(SAFETY).unwrap(), "head\nb\t12\t34\t5\t0.5\nc\t1\t1\t1\t0.0\n");
        assert!(written(LIVENESS).unwrap().ends_with("c\t1\t1\t1\t0.0\nends-b\t7\t9\t-\t1.0\n"));
    }

    #[test]
    fn a_search_that_fails_or_stops_early_is_not_recorded() {
        for json in [
            SAFETY.replace("\"exhaustive\": true", "\"exhaustive\": false"),
            SAFETY.replace("\"stands\": true", "\"stands\": false"),
            LIVENESS.replace("null", "{}"),
        ] {
            assert!(written(&json).unwrap_err().contains("b fails, or"), "{json}");
        }
        assert!(written(&SAFETY.replace("\"b\"", "\"x\"")).unwrap_err().contains("no model `x`"));
    }
}
