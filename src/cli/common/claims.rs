//! What a run claims to show, and the evidence for it.
//!
//! A run declares its claims before it gathers evidence, and passes only if each has some. So an
//! observation that was forgotten, or a search that saw nothing, is no pass.

use std::collections::BTreeMap;
use std::process::ExitCode;

/// What is known of a claim. A later variant outweighs an earlier one.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub enum Evidence {
    Unchecked,
    /// The input was read to its end, and has nothing to check.
    Empty,
    /// It held in so many cases, which are at least one.
    Held(u64),
    Failed,
}

impl Evidence {
    /// Judges so many checked cases.
    pub fn of(cases: impl TryInto<u64>, has_failed: bool) -> Self {
        match cases.try_into().unwrap_or(0) {
            _ if has_failed => Evidence::Failed,
            0 => Evidence::Unchecked,
            cases => Evidence::Held(cases),
        }
    }

    /// Judges an input that is known to have `expected` items, of which `checked` were found right.
    pub fn of_input(checked: u64, expected: u64) -> Self {
        match expected {
            0 => Evidence::Empty,
            _ if checked < expected => Evidence::Unchecked,
            _ => Evidence::Held(checked),
        }
    }
}

/// The claims of a run, by their names.
#[derive(Clone, Debug)]
pub struct Claims(BTreeMap<String, Evidence>);

impl Claims {
    pub fn declare(names: impl IntoIterator<Item = impl ToString>) -> Self {
        Claims(names.into_iter().map(|name| (name.to_string(), Evidence::Unchecked)).collect())
    }

    /// Declares one claim, and records its evidence.
    pub fn one(name: &str, evidence: Evidence) -> Self {
        let mut claims = Claims::declare([name]);
        claims.record(name, evidence);
        claims
    }

    /// # Panics
    /// If the claim was not declared.
    pub fn record(&mut self, name: &str, evidence: Evidence) {
        let known = self.0.get_mut(name).unwrap_or_else(|| panic!("`{name}` was not declared"));
        *known = evidence.max(*known);
    }

    /// Lists the claims that have ended in this way.
    pub fn with(&self, evidence: Evidence) -> Vec<&str> {
        self.0.iter().filter(|(_, it)| **it == evidence).map(|(name, _)| name.as_str()).collect()
    }

    pub fn hold(&self) -> bool {
        self.code(1) == 0
    }

    fn code(&self, unchecked: u8) -> u8 {
        if !self.with(Evidence::Failed).is_empty() {
            1
        } else if self.0.is_empty() || !self.with(Evidence::Unchecked).is_empty() {
            unchecked
        } else {
            0
        }
    }

    /// Returns 0 if all claims hold, 1 if one has failed, and otherwise `unchecked`. In that case
    /// it says what lacks evidence. The caller has reported the failures.
    pub fn exit_code(&self, unchecked: u8) -> ExitCode {
        if !self.hold() && self.with(Evidence::Failed).is_empty() {
            match self.with(Evidence::Unchecked)[..] {
                [] => show!("no pass: there was nothing to check\n"),
                [only] => show!("no pass: there is too little evidence for: {only}\n"),
                [first, ref rest @ ..] => {
                    show!(
                        "no pass: there is too little evidence for: {first}, and {} more\n",
                        rest.len()
                    );
                }
            }
        }
        self.code(unchecked).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_evidence_for_each_claim_passes() {
        let code = |all: &[Evidence]| {
            let mut claims = Claims::declare(["first", "second"]);
            claims.record("first", Evidence::Held(1));
            all.iter().for_each(|evidence| claims.record("second", *evidence));
            claims.code(2)
        };
        assert_eq!(code(&[]), 2);
        assert_eq!(code(&[Evidence::of(0, false)]), 2);
        assert_eq!(code(&[Evidence::of_input(9, 10)]), 2);
        assert_eq!(code(&[Evidence::of_input(0, 0)]), 0);
        assert_eq!(code(&[Evidence::of(3, false)]), 0);
        assert_eq!(code(&[Evidence::of(3, true), Evidence::of(5, false)]), 1);
        assert_eq!(Claims::declare([""; 0]).code(2), 2);
    }
}
