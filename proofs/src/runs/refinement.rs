//! Runs mutants with refinement as their only property.
//!
//! Each mutant must fail, unless `unspecified.txt` says why no specification has its rule.

use super::AnyMutant;
use crate::checker::explore::Erased;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::{CheckedState, Internable};
use crate::history::Recorder;
use crate::models::{ActorSystem, Question};
use crate::picture::Ending;
use crate::refinement::REFINES;
use chainring_model::internal::Rule;
use chainring_model::prune::Prune;
use stateright::{Checker, Model};

/// Number of generated states after which a search gives up. A mutant may have infinitely many.
const MAX_STATES: usize = 5_000_000;

/// Lists the mutants whose rules no specification has, each with the reason.
pub fn all_unspecified() -> impl Iterator<Item = (&'static str, &'static str)> {
    include_str!("unspecified.txt").split("\n\n").flat_map(|paragraph| {
        let (reason, names) = paragraph.split_once('\n').unwrap_or_default();
        names.lines().map(move |name| (name.trim(), reason))
    })
}

/// Says why no specification has a mutant's rule. Returns `None` if one has it.
pub fn unspecified(mutant: &AnyMutant) -> Option<&'static str> {
    all_unspecified().find(|(name, _)| *name == mutant.name()).map(|(_, reason)| reason)
}

/// Searches a mutant's model for a call that fails the check, and describes it. The last line of
/// the description names the broken rule.
pub fn hunt(mutant: &AnyMutant) -> Option<String> {
    hunt_within(mutant, MAX_STATES)
}

#[doc(hidden)]
pub fn hunt_within(mutant: &AnyMutant, max_states: usize) -> Option<String> {
    let system = &mutant.system;
    let lack = mutant.lack();
    let Some(schedule) = mutant.schedule() else { return search(system, lack, max_states) };
    let path = system.follow(lack, schedule, Some(mutant.violates())).trace.path;
    failure(&system.ask_of(lack, Pruning::Steps, Alone), &path)
}

/// Searches breadth first for a call that fails the check.
fn search(system: &ActorSystem, lack: Option<Rule>, max_states: usize) -> Option<String> {
    let checker = system.ask(lack, Alone).checker().target_state_count(max_states);
    let checker = checker.spawn_bfs().join();
    failure(checker.model(), &checker.discovery(REFINES)?.encode(checker.model()))
}

/// Describes the first call on a path that fails the check.
fn failure(model: &Erased, path: &str) -> Option<String> {
    let Ending::Falls(_, text) = model.stepper.drawn(path).ok()?.ending? else { return None };
    Some(text.split_once('\n')?.1.to_string())
}

/// The operation that builds a model with refinement as its only property.
struct Alone;

impl Question for Alone {
    type Answer = Erased;

    fn ask<A, H>(
        self,
        model: impl Fn() -> Checked<A, H>,
        finished: impl Fn(&Checked<A, H>, &CheckedState<A, H>) -> bool + Send + Sync + 'static,
    ) -> Erased
    where
        A: Prune + Internable + Send + Sync,
        H: Recorder<A::Msg> + Send + Sync + 'static,
    {
        Erased::new(model().refinement_alone(), finished)
    }
}
