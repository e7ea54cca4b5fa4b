//! Checks, for each actor and kind of message, that some model detects the bug of sending the
//! message before the actor's disk has synced.

use super::Protocol;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::Internable;
use crate::checker::walk::{Walked, kind};
use crate::claim::PERSIST_THEN_SEND;
use crate::history::{History, Recorder};
use crate::models::{self, Config, Effort, Steps, lack};
use crate::simulate::dice::SeededRng;
use crate::{chain, ring};
use chainring_model::prune::Prune;
use stateright::Model;
use std::collections::{BTreeSet, HashSet};
use std::sync::{Arc, Mutex};

/// The letter of the sender's role (such as `r` for a replica), and the name of a message variant.
type Kind = (char, String);

type Kinds = Arc<Mutex<BTreeSet<Kind>>>;

/// Makes a model record the kinds of message that wait for a sync. Skips the modelled clients (`s`)
/// and oracles (`o`), which have no disk.
fn noting<A: Prune + Internable>(model: Checked<A, History>, kinds: &Kinds) -> Checked<A, History>
where
    History: Recorder<A::Msg>,
{
    let kinds = Arc::clone(kinds);
    model.sending_early(move |actor, envelope| {
        if !"so".contains(actor.letter()) {
            kinds.lock().unwrap().insert((actor.letter(), kind(envelope.msg)));
        }
        false
    })
}

/// Returns whether "persist, then send" is violated in the first 1,500 states of a model.
fn is_caught<A: Prune + Internable>(model: &Checked<A, History>) -> bool
where
    History: Recorder<A::Msg>,
{
    let property = model.property(PERSIST_THEN_SEND);
    let (mut stack, mut seen) = (model.init_states(), HashSet::new());
    while let Some(state) = stack.pop().filter(|_| seen.len() < 1_500) {
        if !(property.condition)(model, &state) {
            return true;
        }
        let next = model.next_states(&state).into_iter();
        stack.extend(next.filter(|next| seen.insert(crate::checker::intern::fingerprint(next))));
    }
    false
}

/// Removes from `left` each kind of message for which this model detects a send before the disk
/// sync.
fn catch<A: Prune + Internable>(model: impl Fn() -> Checked<A, History>, left: &mut BTreeSet<Kind>)
where
    History: Recorder<A::Msg>,
{
    if left.is_empty() {
        return;
    }
    let sent = Kinds::default();
    assert!(!is_caught(&noting(model(), &sent)));
    let sent = sent.lock().unwrap().clone();
    left.retain(|early| {
        let mutated = early.clone();
        let mutant =
            || model().sending_early(move |actor, it| (actor.letter(), kind(it.msg)) == mutated);
        !(sent.contains(early) && is_caught(&mutant()))
    });
}

/// Runs 100 random walks and collects the kinds of message that wait for a disk sync.
fn waiting<A: Prune + Internable>(walked: impl Fn(u64, &Kinds) -> Walked<A>) -> BTreeSet<Kind>
where
    History: Recorder<A::Msg>,
{
    let kinds = Kinds::default();
    for seed in 0..100 {
        walked(seed, &kinds).run(SeededRng::new(seed));
    }
    kinds.lock().unwrap().clone()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_message_that_leaves_too_early_is_caught_by_a_default_model() {
    let mut of_chain = waiting(|seed, kinds| {
        let Config::Chain(config) = Protocol::Chain.config(seed) else { panic!("a chain") };
        chain::walk::walked(&config, noting(lack::chain(None, &config, Pruning::Off), kinds))
    });
    let mut of_ring = waiting(|seed, kinds| {
        let Config::Ring(config) = Protocol::Ring.config(seed) else { panic!("a ring") };
        ring::walk::walked(&config, noting(lack::ring(None, &config, Pruning::Off), kinds))
    });
    assert!(of_chain.len() >= 20 && of_ring.len() >= 28, "{of_chain:?} {of_ring:?}");
    // These queries and hints promise nothing about their sender's disk. Most models never send
    // them. A `DiskProbe` only times a sync, and a unit test checks that it waits for that.
    let exempt = ["Ask", "Behind", "Unheard", "DiskProbe"];
    for kinds in [&mut of_chain, &mut of_ring] {
        kinds.retain(|(_, kind)| !exempt.contains(&kind.as_str()));
    }
    let models = models::systems().iter();
    for entry in models.filter(|it| it.effort == Effort::Default && it.steps == Steps::Whole) {
        match &entry.config {
            Config::Chain(config) => {
                catch(|| lack::chain(None, config, Pruning::On), &mut of_chain)
            }
            Config::Ring(config) => catch(|| lack::ring(None, config, Pruning::On), &mut of_ring),
            _ => {}
        }
    }
    assert!(of_chain.is_empty() && of_ring.is_empty(), "not caught: {of_chain:?} {of_ring:?}");
}
