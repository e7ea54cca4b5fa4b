//! Counts of the handler calls that were checked.

use super::Steps;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::sync::{Mutex, PoisonError};

static TOTAL: Mutex<Tally> = Mutex::new(Tally::new());

/// Returns the calls that all searches and walks of this process have checked. A search checks
/// each distinct call once, in however many states it occurs.
pub fn total() -> Tally {
    TOTAL.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Adds a call to the [`total`].
pub(crate) fn count(steps: &Steps) {
    TOTAL.lock().unwrap_or_else(PoisonError::into_inner).count(steps);
}

/// Numbers of checked handler calls.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Tally {
    /// Calls that map to at least one step of a specification.
    pub mapped: u64,
    /// Calls that map to no step, and change nothing that a specification describes.
    pub stuttering: u64,
    /// Calls of actors that no specification describes, such as a model's clients.
    pub unchecked: u64,
    /// Calls that leave the specification on purpose, by the name of their exemption.
    pub exempt: BTreeMap<&'static str, u64>,
}

impl Tally {
    /// Creates a tally of no calls.
    pub const fn new() -> Self {
        Tally { mapped: 0, stuttering: 0, unchecked: 0, exempt: BTreeMap::new() }
    }

    /// Counts one call.
    pub fn count(&mut self, steps: &Steps) {
        match steps.exemption {
            Some(exemption) => *self.exempt.entry(exemption.name).or_default() += 1,
            None if steps.is_unchecked => self.unchecked += 1,
            None if steps.taken.is_empty() => self.stuttering += 1,
            None => self.mapped += 1,
        }
    }
}

impl Display for Tally {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Tally { mapped, stuttering, unchecked, exempt } = self;
        let count: u64 = exempt.values().sum();
        write!(f, "refinement: {mapped} steps mapped to specified steps, {stuttering} to none, ")?;
        write!(f, "{unchecked} not checked, {count} exempt")?;
        exempt.iter().try_for_each(|(name, count)| write!(f, "\n  {name}: {count}"))
    }
}
