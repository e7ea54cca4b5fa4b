//! The explorer's URLs and response types.

use crate::lab::plain::Plain;
use chainring_proofs::internal::catalogue::HasSystem;
use chainring_proofs::internal::catalogue::{self, ActorSystem, Config};
use chainring_proofs::runs::{AnyMutant, Variant};

/// What the addresses of stateright's Explorer begin with, after the first slash.
pub const STATERIGHT: &str = "stateright/";

/// The address of the index. It is also at `/`, unless the first model has no page of Chainring's.
pub const INDEX: &str = "/index";

/// Stands for the real protocol where an address names a mutant.
const WHOLE: &str = "whole";

/// Returns a link to the guided run that is closest to a model.
pub fn tour_link(entry: &ActorSystem) -> String {
    let is_ring = matches!(entry.config, Config::Ring(_) | Config::Membership(_));
    let protocol = if is_ring { "ring" } else { "chain" };
    format!("<a href=\"/tour/{protocol}\">A guided run of the {protocol}</a>")
}

/// A model that stateright's Explorer can open.
#[derive(Clone)]
pub enum Model {
    /// A system of actors, which also has Chainring's pages.
    Actors(Box<Variant>),
    Plain(Plain),
}

impl Model {
    /// Looks up the model and the mutant that these URL segments name.
    pub fn at(model: &str, mutant: Option<&str>) -> Result<Self, String> {
        let mutant = mutant.filter(|mutant| !["", WHOLE].contains(mutant));
        let mut own = Plain::all().into_iter().filter(|it| it.name == model).peekable();
        if own.peek().is_none() {
            return variant(model, mutant).map(Model::from);
        }
        let found = own.find(|it| it.mutant.map(|(name, _)| slug(name)).as_deref() == mutant);
        let none = || format!("`{model}` has no mutant `{}`.", mutant.unwrap_or_default());
        found.map(Model::Plain).ok_or_else(none)
    }

    /// Returns the names of the model and of the mutant.
    pub fn names(&self) -> (&str, Option<&str>) {
        match self {
            Model::Actors(it) => (it.system().name, it.mutant().map(AnyMutant::name)),
            Model::Plain(it) => (&it.name, it.mutant.map(|(name, _)| name)),
        }
    }

    /// Returns both names as one text.
    pub fn title(&self) -> String {
        match self {
            Model::Actors(it) => it.title(),
            Model::Plain(it) => it.title(),
        }
    }

    /// The address of stateright's Explorer, perhaps at the state where a path ends.
    pub fn stateright(&self, path: Option<&str>) -> String {
        let state = path.map(|path| format!("#/steps/{path}")).unwrap_or_default();
        format!("/{STATERIGHT}{}/{state}", segments(self.names()))
    }

    /// The address of the state where a path ends: Chainring's page, if the model has one.
    pub fn page(&self, path: &str) -> String {
        match self {
            Model::Actors(variant) => page(variant, path),
            Model::Plain(_) => self.stateright(Some(path)),
        }
    }
}

impl From<Variant> for Model {
    fn from(variant: Variant) -> Self {
        Model::Actors(Box::new(variant))
    }
}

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
    Ok(entry.variant(mutant.transpose()?))
}

/// The address of Chainring's page of the state where a path ends.
pub fn page(variant: &Variant, path: &str) -> String {
    format!("/{}/{path}", segments((variant.system().name, variant.mutant().map(AnyMutant::name))))
}

fn segments((model, mutant): (&str, Option<&str>)) -> String {
    format!("{model}/{}", mutant.map_or(WHOLE.to_string(), slug))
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
        let plain = Plain::all().into_iter().filter_map(|it| Some(it.mutant?.0));
        assert!(are_different(AnyMutant::names().chain(plain).collect()));
        for entry in catalogue::systems() {
            assert!(are_different(entry.claims()), "{}", entry.name);
        }
    }
}
