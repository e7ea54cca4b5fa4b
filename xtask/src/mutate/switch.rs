//! What the mutated protocols ask at each point that can be mutated: is it this one?
//!
//! `mutate build` puts this file into each mutated crate, as the module `mutation`. Which
//! mutation is on is an environment variable, so one program is the protocol with any of them.
//! Where none is on, and the name of a file is given, the points are written there that *could make
//! a difference* in this run: at which the mutated value was another one, once at least. The arms
//! that were taken are written there, too.

use std::fs::File;
use std::io::Write;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// The number of the mutation that is on.
static CHOSEN: LazyLock<usize> = LazyLock::new(|| {
    let number = std::env::var("MUTATION").ok().and_then(|number| number.parse().ok());
    number.unwrap_or(if NOTES.is_some() { LISTENS } else { 0 })
});

/// Where the points go that could make a difference. All mutated crates append to it.
static NOTES: LazyLock<Option<File>> = LazyLock::new(|| {
    File::options().create(true).append(true).open(std::env::var_os("MUTATION_NOTES")?).ok()
});

/// No mutation is on, and the points are written down.
const LISTENS: usize = usize::MAX;

/// Which points are written down already: one of every so many, so no two of a build are mixed up.
static NOTED: [AtomicBool; 1 << 16] = [const { AtomicBool::new(false) }; 1 << 16];

/// The value, or the other one where this mutation is on.
#[inline]
pub fn either<T: PartialEq>(point: usize, value: T, other: impl FnOnce() -> T) -> T {
    match *CHOSEN {
        LISTENS => {
            if value != other() {
                note(point);
            }
            value
        }
        chosen if chosen == point => other(),
        _ => value,
    }
}

/// Whether a statement is there: where its mutation is on, it is not.
#[inline]
pub fn keeps(point: usize) -> bool {
    either(point, true, || false)
}

/// Notes that an arm was taken.
#[inline]
pub fn takes(point: usize) {
    if *CHOSEN == LISTENS {
        note(point);
    }
}

fn note(point: usize) {
    if !NOTED[point % NOTED.len()].swap(true, Ordering::Relaxed)
        && let Some(mut notes) = NOTES.as_ref()
    {
        // Written at once: unit tests do this side by side.
        notes.write_all(format!("{point}\n").as_bytes()).expect("the notes are written");
    }
}
