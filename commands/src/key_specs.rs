//! Describes where a command's keys are and what it does to them, as `COMMAND` reports it.

use crate::spec::Spec;

pub use crate::key_use::{Place, flag_set};

/// Lists the places of a command's keys, each with its flags.
pub fn of(spec: &Spec) -> Vec<(Place, &'static str)> {
    let (first, last, step) = spec.key_range();
    let [first, last, step] = [first, last, step].map(i64::from);
    let [own, later] = spec.key_flags;
    let mut all = match first {
        0 => Vec::new(),
        _ if first == last || own == later => vec![(Place::Range(first, last, step), own)],
        _ => vec![(Place::Range(first, first, 1), own), (Place::Range(first + 1, last, 1), later)],
    };
    let count = (1..).zip(spec.syntax().split(' ')).find(|(_, word)| *word == "numkeys");
    all.extend(count.map(|(at, _)| (Place::Counted(at), later)));
    all.extend(spec.more_keys);
    all
}

/// Returns the flags of the first key of the command with these words, and those of later keys.
pub fn flags(spec: &Spec, words: &[&[u8]]) -> [&'static str; 2] {
    let [first, later] = spec.key_flags;
    [spec.key_flags_by.map_or(first, |choose| choose(words)), later]
}
