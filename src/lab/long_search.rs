//! Warns before a search that takes long in an unoptimized program.

use crate::cli::common::unoptimized;
use chainring_proofs::catalogue::Entry;
use chainring_proofs::components::System;
use chainring_proofs::record;

/// An unoptimized program searches so many states in about half a minute of CPU time.
const FEW_STATES: usize = 40_000;

/// Warns of a search whose size is unknown or large.
pub fn warn() {
    unoptimized::warn("a search takes tens of times as long");
}

/// Warns, unless these models are recorded as small.
pub fn warn_unless_small(entries: &[Entry], components: &[System]) {
    let recorded = entries.iter().map(|entry| Some(record::of(entry.name)?.unique_states));
    let pinned = components.iter().map(|system| Some(system.states));
    let states: Option<usize> = recorded.chain(pinned).sum();
    if states.is_none_or(|states| states > FEW_STATES) {
        warn();
    }
}
