//! Mutants: protocols that lack one mechanism, each with the property that it must violate.

pub use crate::compat::mutants::{Mutant, all, introduced, of};

use crate::checker::run::Report;
use serde::Serialize;

// An alias for compatibility with earlier releases.
pub use self::MutantResult as Catch;

/// The result of an attempt to catch a mutant.
#[derive(Clone, Debug, Serialize)]
pub struct MutantResult {
    /// The mutant's name.
    pub mutant: &'static str,
    /// The model that catches the mutant.
    pub model: &'static str,
    /// The property that the mutant must violate.
    pub property: &'static str,
    /// Whether the property was violated.
    pub caught: bool,
    /// An error message if a step of the mutant's scripted counterexample was not enabled.
    pub stuck: Option<String>,
    /// The number of steps in the counterexample: the shortest one found, or the scripted one.
    pub length: usize,
    /// The number of distinct states found before the search stopped.
    pub states: usize,
    /// The full report, with the counterexample.
    pub report: Report,
}
