//! What each of some keys may hold at any time. That is known, since each has one writer.

use crate::lab::torture::workloads::Outcome;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// What a key may hold. Values rise with time, and 0 stands for none.
#[derive(Clone, Default)]
pub struct Entry {
    pub acknowledged: u64,
    /// The writes of unknown outcome, which may take effect at any time.
    pub unknown: Vec<u64>,
}

#[derive(Default)]
struct State {
    entries: Vec<Entry>,
    last_value: u64,
    /// How many commands are running that may lose writes.
    losing: u32,
    /// Writes up to this value may have been lost by such a command.
    forgiven: Option<u64>,
}

pub struct Ledger(Mutex<State>);

impl Ledger {
    pub fn new(keys: usize) -> Self {
        Ledger(Mutex::new(State { entries: vec![Entry::default(); keys], ..State::default() }))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn entries(&self) -> Vec<Entry> {
        self.state().entries.clone()
    }

    pub fn next_value(&self) -> u64 {
        let mut state = self.state();
        state.last_value += 1;
        state.last_value
    }

    /// Records how a write of a value to these keys has ended.
    pub fn settle(&self, keys: &[usize], value: u64, outcome: Outcome) {
        let entries = &mut self.state().entries;
        for index in keys {
            match outcome {
                Outcome::Done => entries[*index].acknowledged = value,
                Outcome::Unknown => entries[*index].unknown.push(value),
                Outcome::Refused => {}
            }
        }
    }

    /// Runs a command. If it `may_lose` writes, those that were sent before its end are not missed.
    pub fn forgive_if<T>(&self, may_lose: bool, command: impl FnOnce() -> T) -> T {
        self.state().losing += u32::from(may_lose);
        let result = command();
        let mut state = self.state();
        state.losing -= u32::from(may_lose);
        if may_lose {
            state.forgiven = Some(state.last_value);
        }
        result
    }

    /// Returns whether a command may have lost writes.
    pub fn has_forgiven(&self) -> bool {
        let state = self.state();
        state.losing > 0 || state.forgiven.is_some()
    }

    /// Returns what is wrong with a value that was read.
    pub fn objection(&self, index: usize, value: u64) -> Option<String> {
        let state = self.state();
        let Entry { acknowledged, unknown } = &state.entries[index];
        let is_forgiven = state.losing > 0 || state.forgiven >= Some(*acknowledged);
        let is_right = value == *acknowledged || unknown.contains(&value) || is_forgiven;
        let what = if value < *acknowledged {
            "an acknowledged write is missing"
        } else {
            "a refused write has taken effect"
        };
        (!is_right).then(|| format!("{what}: {} has {value}, and not {acknowledged}", key(index)))
    }
}

/// Returns a key's name. Its first digit lets a plan move a quarter of the keys.
pub fn key(index: usize) -> String {
    format!("ledger:{}:{index}", index % 4)
}
