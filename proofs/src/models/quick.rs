//! The quick sets: for each protocol, the small models that catch its mutants.

use super::system::{ActorSystem, Config};
use super::{controls, systems};
use crate::checker::entry::Effort;
use crate::record;

/// The names of the sets.
pub const SETS: [&str; 2] = ["quick-chain", "quick-ring"];

/// The most states of a model in a set.
const MOST_STATES: usize = 100_000;

/// Returns the model of each mutant of a set's protocol: first those in the set, then the others.
/// Both protocols have coordinators. Returns `None` if there is no such set.
pub fn models(set: &str) -> Option<(Vec<&'static str>, Vec<&'static str>)> {
    let is_chain = SETS.iter().position(|name| *name == set)? == 0;
    let is_of_protocol = |system: &&ActorSystem| match system.config {
        Config::Chain(_) => is_chain,
        Config::Ring(_) | Config::Membership(_) => !is_chain,
        Config::Coordinators(_) => true,
        Config::Witnesses(_) | Config::Front(_) => false,
    };
    let all = controls::all().filter_map(|it| systems().iter().find(|own| own.name == it.model));
    let (quick, larger): (Vec<_>, Vec<_>) = all.filter(is_of_protocol).partition(is_quick);
    let names = |models: Vec<&ActorSystem>| models.iter().map(|it| it.name).collect();
    Some((names(quick), names(larger)))
}

fn is_quick(system: &&ActorSystem) -> bool {
    system.effort == Effort::Default
        && record::of(system.name).is_some_and(|it| it.unique_states <= MOST_STATES)
}
