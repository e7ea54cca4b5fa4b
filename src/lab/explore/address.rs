//! The explorer's URLs and response types.

use chainring_proofs::catalogue;
use chainring_proofs::runs::{AnyMutant, Variant};

/// What the addresses of stateright's Explorer begin with, after the first slash.
pub const STATERIGHT: &str = "stateright/";

/// Stands for the real protocol where an address names a mutant.
const WHOLE: &str = "whole";

/// The response to a request.
pub enum Answer {
    Page(String),
    /// What stateright's Explorer has answered, with its media type.
    Forwarded {
        status: u16,
        kind: &'static str,
        body: String,
    },
    /// A redirect to this URL.
    Elsewhere(String),
    /// There is no such page, for this reason.
    Nothing(String),
    /// stateright's Explorer could not be asked, for this reason.
    Failed(String),
}

/// Converts a name to a URL segment.
pub fn slug(name: &str) -> String {
    name.replace(|letter: char| !letter.is_ascii_alphanumeric(), "-")
}

/// Looks up the model and the mutant that these URL segments name.
pub fn variant(model: &str, mutant: Option<&str>) -> Result<Variant, String> {
    let entry = catalogue::find(model).ok_or_else(|| catalogue::unknown(model))?;
    let named = |mutant: &str| {
        let name = AnyMutant::names().find(|name| slug(name) == mutant);
        name.and_then(AnyMutant::named).ok_or_else(|| format!("There is no mutant `{mutant}`."))
    };
    let mutant = mutant.filter(|mutant| !["", WHOLE].contains(mutant)).map(named);
    Ok(Variant::new(entry, mutant.transpose()?))
}

/// The address of Chainring's page of the state where a path ends.
pub fn page(variant: &Variant, path: &str) -> String {
    let mutant = variant.mutant().map_or(WHOLE.to_string(), |mutant| slug(mutant.name()));
    format!("/{}/{mutant}/{path}", variant.entry().name)
}

/// The address of stateright's Explorer, perhaps at the state where a path ends.
pub fn stateright(variant: &Variant, path: Option<&str>) -> String {
    let state = path.map(|path| format!("#/steps/{path}")).unwrap_or_default();
    format!("/{STATERIGHT}{}{state}", &page(variant, "")[1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// No two mutants, and no two properties of a model, may share a URL.
    #[test]
    fn addresses_tell_mutants_and_properties_apart() {
        let are_different = |names: Vec<&str>| {
            let slugs: std::collections::BTreeSet<_> = names.iter().map(|it| slug(it)).collect();
            slugs.len() == names.len() && !slugs.contains(WHOLE)
        };
        assert!(are_different(AnyMutant::names().collect()));
        for entry in catalogue::all() {
            assert!(are_different(entry.claims()), "{}", entry.name);
        }
    }
}
