//! Warns before a search that takes long in an unoptimized program.

use crate::cli::common::unoptimized;
use chainring_proofs::internal::catalogue::Model;
use chainring_proofs::record;

/// An unoptimized program searches so many states in about half a minute of CPU time.
const FEW_STATES: usize = 40_000;

/// Warns of a search whose size is unknown or large.
pub fn warn() {
    unoptimized::warn("a search takes tens of times as long");
}

/// Warns, unless these models are recorded as small.
pub fn warn_unless_small(models: &[Model]) {
    let states: Option<usize> =
        models.iter().map(|it| Some(record::of(it.name())?.unique_states)).sum();
    if states.is_none_or(|states| states > FEW_STATES) {
        warn();
    }
}
