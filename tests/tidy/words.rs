//! What is called what.

use chainring_proofs::claim::Claim;
use std::collections::BTreeSet;

/// Words in backticks that look like the name of a test and are none.
pub const OTHER_NAMES: [&str; 2] =
    ["tls_certificate_expires_at", "tls_certificate_expires_in_seconds"];

/// What the proofs claim.
pub fn claims() -> BTreeSet<String> {
    Claim::ALL.iter().map(|claim| claim.name().to_string()).collect()
}
