//! What is called what.

use chainring_proofs::catalogue;
use chainring_proofs::claim::{self, Claim};
use std::collections::BTreeSet;

/// Words in backticks that look like the name of a test and are none.
pub const OTHER_NAMES: [&str; 2] =
    ["tls_certificate_expires_at", "tls_certificate_expires_in_seconds"];

/// What the proofs claim. The models of walks and of batches have the properties that are no
/// [`Claim`].
pub fn claims() -> BTreeSet<String> {
    let walks = (0..20).filter_map(|seed| catalogue::find(&format!("walk-ring-{seed}")));
    let claims = Claim::ALL.iter().map(|claim| claim.name());
    let has_more = |name: &str| name.starts_with("batch-") || name == "coordinators-return";
    let more = catalogue::all().into_iter().filter(|it| has_more(it.name));
    let more = more.flat_map(|entry| entry.claims());
    let claims = claims.chain(more.filter(|name| claim::sentence(name).is_some()));
    claims.chain(walks.flat_map(|entry| entry.claims())).map(str::to_string).collect()
}
