//! Builds the model for a ring configuration.

use super::invariants::{self, of_ring};
use super::reached::Reached;
use super::reductions::Reductions;
use super::reductions::scope::{is_local, is_within};
use super::setup::{Client, CrashTargets, Setup};
use super::world::{Action, ProofActor, ProofStore, RingModel, System, decided, installed};
use crate::checker::intern::Interned;
use crate::checker::memo::Remembered;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::run::{Options, Report, run};
use crate::checker::state::Saves;
use crate::claim::{Claim, without};
use crate::history::{Decisions, History};
use crate::refinement;
use chainring_model::ring::RingState;
use chainring_model::{Mechanism, Without};
use stateright::Property;
use stateright::actor::Id;
use std::sync::Arc;

impl Setup {
    /// Builds the model for this configuration, with its properties.
    pub fn model(&self, mechanisms: Without, pruning: Pruning) -> RingModel {
        let (actors, stores): (Vec<_>, Vec<_>) = self.actors(mechanisms).into_iter().unzip();
        let all: Arc<[_]> = actors.clone().into();
        let reductions = Arc::new(self.reductions(all, mechanisms));
        let mut model = Checked::new(self.history())
            .crashes(self.crashes, self.mortal())
            .processes(self.processes())
            .pruning(pruning)
            .in_flight(self.in_flight())
            .witness(witness);
        if !self.decoded().slow_clients {
            model = model.local(|envelope| is_local(envelope.msg));
        }
        if self.decoded().all_disks_slow {
            model = model.slow_disks_everywhere();
        } else if self.syncs {
            model = model.slow_disks(self.mortal());
        }
        if self.lossy {
            model = model.lossy();
        }
        if let Some(rounds) = self.rounds {
            model = model.assume(move |system| is_within(system, rounds));
        }
        let this = Arc::clone(&reductions);
        model = model.equivalent_senders(move |envelope| this.equivalent_senders(envelope));
        let (this, same) = (Arc::clone(&reductions), Arc::clone(&reductions));
        let is_useless = move |system: &System, answer: &_| same.is_useless(system, answer);
        model = model.spent(move |state, msg| this.answer(state, msg), is_useless);
        let (this, same) = (Arc::clone(&reductions), Arc::clone(&reductions));
        let reorder = move |system: &mut System, order: &[usize]| same.reorder(system, order);
        model = model.representative(move |system| this.representative(system), reorder);
        if self.is_unbounded() {
            model = model.pruning(Pruning::Off); // walks use no reductions
        } else {
            let this = self.clone();
            model = model.scope(move |system, action| this.is_in_scope(system, action));
        }
        model = model.persistent_set(move |system, actions| reductions.postpone(system, actions));
        for (actor, store) in actors.into_iter().zip(stores) {
            model = model.actor(actor, store);
        }
        let reached = self.reached.iter().map(|reached| reached.property());
        let claimed = without(of_ring(self.recent), &self.not_claimed());
        if !self.gives_up.is_empty() && self.gives_up.len() * 2 <= self.coordinators && !self.reform
        {
            model = model.property(invariants::nothing_given_up());
        }
        if self.repairs.is_some() && self.purges_one_key_in_place() {
            model = model.property(invariants::gone_for_good());
        }
        if self.is_unbounded() && self.purges_one_key_in_place() {
            model = model.property(invariants::of_purges(self.recent));
        }
        if self.is_unbounded() {
            model = model.property(invariants::listed_is_chosen());
        }
        if self.is_annotated() {
            model = model.property(invariants::annotations_kept());
        }
        if self.are_outcomes_known() {
            model = model.property(invariants::known());
        }
        if self.clients.iter().any(|client| client.lists) {
            model = model.property(invariants::listings_current());
        }
        let model = claimed.into_iter().fold(model, Checked::property);
        let model = model.refining(refinement::ring::map, mechanisms);
        reached.fold(model.persisting_before_sending(|_, _| false), Checked::property)
    }

    /// Returns whether `self.key` is the only key that can be purged, and no node keeps a stale
    /// register for it from an earlier view. All bounded models are built to satisfy this.
    pub(super) fn purges_one_key_in_place(&self) -> bool {
        let mut ops = self.clients.iter().flat_map(|client| &client.ops);
        !self.is_unbounded()
            || self.deciders().is_empty() && ops.all(|(key, _)| **key == *self.key.as_bytes())
    }

    /// Returns the properties that do not apply to this configuration.
    fn not_claimed(&self) -> Vec<Claim> {
        let mut not_claimed = Vec::new();
        // A force-removal that loses a write breaks linearizability and the invariants on chosen
        // values.
        if self.reached.contains(&Reached::WriteLost) {
            not_claimed.extend([Claim::Linearizable, Claim::OneLineage, Claim::Held]);
        }
        // The history does not record which batches of several commands wrote anything.
        if self.has_runs() {
            not_claimed.push(Claim::Held);
        }
        // A gateway that reaches the model's limit on ballot rounds would look like a deadlock.
        if self.rounds.is_some() {
            not_claimed.push(Claim::NoDeadEnd);
        }
        not_claimed
    }

    /// Builds the state-space reductions for this configuration.
    fn reductions(&self, actors: Arc<[ProofActor]>, mechanisms: Without) -> Reductions {
        // A joining replica saves each fetch reply, and a crash, a tombstone sweep or another chunk
        // of rows may come between two replies. Its store then records which node has replied,
        // which breaks the symmetry between nodes.
        let moves = !self.plan.is_empty() || self.coordinators > 0;
        let crashes = self.crashes > 0 && self.mortal != CrashTargets::Gateways;
        let is_torn = moves && (crashes || self.sweeps || self.parts);
        // With slow disks the crashing node is chosen in advance, which breaks node symmetry.
        let is_even = !is_torn && !self.syncs;
        let symmetric = if is_even { self.symmetric_nodes() } else { Vec::new() };
        // After a forced removal from a large replica set, a fetch needs more than a majority.
        let one_by_one = self.sweeps || is_torn || self.reform && self.replicas > 3;
        Reductions::of(actors, mechanisms, self.lossy, one_by_one, symmetric)
    }

    /// Returns the system under every permutation of its symmetric nodes.
    pub fn images(&self, model: &RingModel, system: &System) -> Vec<System> {
        let reductions = self.reductions(model.actors().to_vec().into(), Without(None));
        let image = |order: &Vec<usize>| {
            let mut image = system.clone();
            reductions.reorder(&mut image, order);
            image
        };
        reductions.orders().iter().map(image).collect()
    }

    /// Returns whether clients must learn the outcome of every operation. This holds if a
    /// register's list of recent operations cannot overflow before a retry, no gateway crashes, no
    /// operation times out, and nothing is purged.
    fn are_outcomes_known(&self) -> bool {
        let updates = |client: &Client| client.ops.iter().filter(|(_, op)| !op.is_read()).count();
        let all: usize = self.clients.iter().map(updates).sum();
        let others = self.clients.iter().map(|client| all - updates(client));
        let immortal = self.crashes == 0 || self.mortal == CrashTargets::Nodes;
        immortal && !self.deadlines && !self.sweeps && others.max() < Some(self.recent)
    }

    /// Model-checks this configuration, with the protocol mechanism `lacks` disabled if given.
    /// Under [`Pruning::Audit`] it also checks [`Checked::audit`], as the property `audit`.
    pub fn check(&self, lacks: Option<Mechanism>, pruning: Pruning, options: &Options) -> Report {
        let model = || {
            let model = self.model(Without(lacks), pruning);
            if pruning == Pruning::Audit {
                model.property(Property::always("audit", RingModel::audit))
            } else {
                model
            }
        };
        run(model, options)
    }
}

/// Memoizes whether a store write changed the decided or installed view. Other writes leave the
/// history's views unchanged.
static CHANGES_VIEW: Remembered<Saves<ProofStore>, bool> = Remembered::new(|saves| {
    let [before, after] = saves.map(|store| store.map(Interned::get));
    before.and_then(decided) != after.and_then(decided)
        || before.and_then(installed) != after.and_then(installed)
});

/// Records in the history a step's view changes, and any key listing that the step completed.
fn witness(before: &System, _: Option<&Action>, after: &System) -> Option<History> {
    let listed = listed(before, after);
    if !after.saved_since(before).any(|saves| CHANGES_VIEW.of(saves)) {
        return listed;
    }
    let history = listed.as_ref().unwrap_or(&after.history);
    let mut decisions = history.decisions().clone();
    for (before, after) in before.actor_storages.iter().zip(&after.actor_storages) {
        if let (Some(before), Some(after)) = (before, after)
            && before != after
        {
            note_views(&mut decisions, before, after);
        }
    }
    let coordinators = after.actor_storages.iter().flatten();
    let epochs = coordinators.filter_map(|store| Some(decided(store)?.epoch));
    decisions.forget(|| epochs.min().unwrap_or(0));
    let decided = (decisions != *history.decisions()).then(|| history.decided(decisions));
    decided.or(listed)
}

/// Returns the updated history if a step completed a client's key listing.
fn listed(before: &System, after: &System) -> Option<History> {
    let states = before.actor_states.iter().zip(&after.actor_states).enumerate();
    let mut changed = states.filter(|(_, (before, after))| before != after);
    changed.find_map(|(id, (before, now))| note_listing(&after.history, id.into(), before, now))
}

/// Returns the updated history if this change of an actor's state completed a key listing.
pub(super) fn note_listing(
    history: &History,
    id: Id,
    before: &RingState<ProofStore>,
    now: &RingState<ProofStore>,
) -> Option<History> {
    let (RingState::Script(before), RingState::Script(now)) = (before, now) else { return None };
    let (ticket, found) = now.found.as_ref().filter(|_| now.found != before.found)?;
    Some(history.found(id, *ticket, found))
}

/// Records the view changes between an old and a new store.
pub(super) fn note_views(decisions: &mut Decisions, before: &ProofStore, after: &ProofStore) {
    match (decided(before), decided(after), installed(before), installed(after)) {
        (Some(before), Some(after), ..) => decisions.decide(before, after),
        (_, _, Some(before), Some(after)) => decisions.move_on(before, after),
        _ => {}
    }
}
