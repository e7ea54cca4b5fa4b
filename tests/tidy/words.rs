//! What is called what.

use super::files::File;
use chainring_proofs::claim::Claim;
use std::collections::{BTreeMap, BTreeSet};

/// Words in backticks that look like the name of a test and are none.
pub const OTHER_NAMES: [&str; 2] =
    ["tls_certificate_expires_at", "tls_certificate_expires_in_seconds"];

/// The pinned numbers of unique states.
pub fn pinned(agreement: &File) -> BTreeMap<String, usize> {
    let row = |line: &str| {
        let (name, states) =
            line.trim().strip_prefix("(\"")?.strip_suffix("),")?.split_once("\", ")?;
        Some((name.to_string(), states.replace('_', "").parse().ok()?))
    };
    agreement.text.lines().filter_map(row).collect()
}

/// What the proofs claim.
pub fn claims() -> BTreeSet<String> {
    Claim::ALL.iter().map(|claim| claim.name().to_string()).collect()
}
