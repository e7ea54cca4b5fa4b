//! The quick sets: for each protocol, the small models that catch its mutants.

use super::list::wrapped;
use crate::cli::me;
use crate::lab::table::count;
use chainring_proofs::catalogue::{Effort, Entry, Subject};
use chainring_proofs::record;
use chainring_proofs::runs::AnyMutant;

/// The names of the sets.
const SETS: [&str; 2] = ["quick-chain", "quick-ring"];

/// The most states of a model in a set.
const MOST_STATES: usize = 100_000;

/// Replaces the names of quick sets with those of their models.
pub fn expand(models: &[String]) -> Vec<String> {
    let names = |model: &String| match SETS.contains(&model.as_str()) {
        true => mutants(model).filter(is_quick).map(|it| it.entry().name.to_string()).collect(),
        false => vec![model.clone()],
    };
    models.iter().flat_map(names).collect()
}

/// Says what each quick set among these names is, and what it leaves out.
pub fn say_what_is_left_out(models: &[String]) {
    for set in models.iter().filter(|it| SETS.contains(&it.as_str())) {
        let (caught, left): (Vec<_>, Vec<_>) = mutants(set).partition(is_quick);
        let mut larger = Vec::from_iter(left.iter().map(|it| it.entry().name));
        larger.sort_unstable();
        larger.dedup();
        let text = format!(
            "`{set}` catches {} of its protocol's {}. The others need these larger models: {}. \
             `{} check --mutants` tries all mutants, with a scripted run where a model is too \
             large to search.",
            caught.len(),
            count(caught.len() + left.len(), "mutant"),
            larger.join(", "),
            me()
        );
        say!("{}\n", wrapped(&text, ""));
    }
}

/// Lists the mutants of a set's protocol. Both protocols have coordinators.
fn mutants(set: &str) -> impl Iterator<Item = AnyMutant> {
    let is_chain = set == SETS[0];
    AnyMutant::all().into_iter().filter(move |mutant| match mutant.entry().subject {
        Subject::Chain(_) => is_chain,
        Subject::Ring(_) | Subject::Membership(_) => !is_chain,
        Subject::Coordinators(_) => true,
        Subject::Witnesses(_) | Subject::Front(_) => false,
    })
}

fn is_quick(mutant: &AnyMutant) -> bool {
    let Entry { name, effort, .. } = mutant.entry();
    *effort == Effort::Default && record::of(name).is_some_and(|it| it.unique_states <= MOST_STATES)
}
