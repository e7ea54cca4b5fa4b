//! The size of each model, as its last exhaustive search found it: `data/models.tsv`.
//!
//! The state counts of the models checked by default are pinned: CI fails if a search finds a
//! different count. The rows of models that need `--deep` may come from an earlier version.
//! `cargo xtask regen models` writes the file.

pub use crate::compat::catalogue::records as all;

use std::sync::LazyLock;

/// The contents of `models.tsv`: a header line, and one row per model.
const MODELS: &str = include_str!("../data/models.tsv");

/// The size of one model, from an exhaustive search.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Record {
    /// The model's name.
    pub name: &'static str,
    /// The number of distinct states.
    pub unique_states: usize,
    /// How many states were generated, repeated ones included. For a liveness model, the number of
    /// steps between its states.
    pub states: usize,
    /// The length of the longest path that was searched. A liveness check reports none.
    pub depth: Option<usize>,
    /// How long the search took on two cores.
    pub seconds: f64,
}

/// The records of all models that have been searched exhaustively.
pub(crate) static RECORDS: LazyLock<Vec<Record>> =
    LazyLock::new(|| MODELS.lines().skip(1).filter_map(parse).collect());

/// Returns the record of a model, if it has been searched exhaustively.
pub fn of(name: &str) -> Option<Record> {
    RECORDS.iter().find(|record| record.name == name).copied()
}

fn parse(row: &'static str) -> Option<Record> {
    let cells: Vec<_> = row.split('\t').collect();
    let [name, unique_states, states, depth, seconds] = cells[..] else { return None };
    Some(Record {
        name,
        unique_states: unique_states.parse().ok()?,
        states: states.parse().ok()?,
        depth: if depth == "-" { None } else { Some(depth.parse().ok()?) },
        seconds: seconds.parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::models::{self, Effort};
    use std::collections::BTreeSet;

    #[test]
    fn a_row_is_read_whole_or_not_at_all() {
        let record =
            Record { name: "a", unique_states: 12, states: 34, depth: Some(5), seconds: 0.5 };
        assert_eq!(parse("a\t12\t34\t5\t0.5"), Some(record));
        assert_eq!(parse("a\t12\t34\t-\t0.5"), Some(Record { depth: None, ..record }));
        for other in ["", "a\t12\t34\t5", "a\t1,200\t34\t5\t0.5", "a\t12\t34\tx\t0.5"] {
            assert_eq!(parse(other), None, "{other}");
        }
    }

    #[test]
    fn each_default_model_has_one_row_and_each_row_a_model() {
        let mut names: BTreeSet<_> = RECORDS.iter().map(|record| record.name).collect();
        assert_eq!(names.len(), MODELS.lines().count() - 1, "a row is malformed or repeated");
        for model in models::all() {
            let name = model.name();
            let is_recorded = names.remove(name);
            let is_needed = model.effort() == Effort::Default;
            assert!(is_recorded || !is_needed, "run `cargo xtask regen models {name}`");
        }
        assert!(names.is_empty(), "there are no such models: {names:?}");
    }
}
