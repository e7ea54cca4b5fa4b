//! Builds the model for a ring configuration.

use super::actor::{self, Model};
use super::config::{Client, Config, CrashTargets};
use super::invariants;
use super::reached::Reached;
use super::reductions::scope::{is_local, is_within};
use super::reductions::{Reductions, Settings};
use super::world::access::{AnyActor, AnyModel, SystemOf};
use super::world::{ProofStore, decided, installed};
use crate::checker::checked::ActionOf;
use crate::checker::intern::Interned;
use crate::checker::memo::Remembered;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::Saves;
use crate::claim::{Claim, without};
use crate::history::{Decisions, History, Recorder};
use crate::refinement::Mapping;
use chainring_model::Without;
use chainring_model::ring::{ActorState, Message};
use stateright::Property;
use stateright::actor::{Envelope, Id};

/// The actors of a model with their first stores, and what describes them.
pub(crate) struct Cast<A: AnyActor> {
    pub actors: Vec<(A, Option<ProofStore>)>,
    pub mechanisms: Without,
    pub mapping: Mapping<A>,
}

impl Config {
    /// Builds the model for this configuration, with its properties.
    pub(crate) fn node_model(&self, mechanisms: Without, pruning: Pruning) -> Model {
        let actors = self.node_actors(mechanisms);
        let model = self.build(Cast { actors, mechanisms, mapping: actor::map }, pruning);
        if self.traffic.has_groups() && (self.syncs || self.is_unbounded) {
            return model.property(invariants::promises_on_disk());
        }
        model
    }

    pub(crate) fn build<A: AnyActor>(&self, cast: Cast<A>, pruning: Pruning) -> Checked<A, History>
    where
        History: Recorder<A::Msg>,
    {
        let Cast { actors, mechanisms, mapping } = cast;
        let all = actors.iter().map(|(actor, _)| actor.clone()).collect();
        let reductions = Reductions::of(all, self.reductions(mechanisms));
        let mut model = reductions.apply_to(self.surroundings().pruning(pruning));
        if self.is_unbounded {
            model = model.pruning(Pruning::Off); // walks use no reductions
        } else {
            let this = self.clone();
            model = model.scope(move |system, action| this.is_in_scope(system, action));
        }
        for (actor, store) in actors {
            model = model.actor(actor, store);
        }
        let model = self.invariants().into_iter().fold(model, Checked::property);
        let model = model.refining(mapping, mechanisms);
        let model = model.persisting_before_sending(
            |_, it| matches!(A::message(it.msg), Message::PromiseKeys(it) if it.is_synced),
        );
        self.reached.iter().map(|reached| reached.of_any_model()).fold(model, Checked::property)
    }

    /// Builds a model without actors, which has this configuration's crashes and first messages.
    pub(super) fn network<A: AnyActor>(&self) -> Checked<A, History>
    where
        History: Recorder<A::Msg>,
    {
        let wrap = |Envelope { src, dst, msg }| Envelope { src, dst, msg: A::wrap(msg) };
        let model = Checked::new(self.history())
            .crashes(self.crashes, self.mortal())
            .processes(self.processes())
            .in_flight(self.in_flight().into_iter().map(wrap));
        if self.slow_clients {
            return model;
        }
        model.local(|envelope| is_local(A::message(envelope.msg)))
    }

    /// Adds slow disks, lost messages and the bound on ballots to [`Self::network`].
    fn surroundings<A: AnyActor>(&self) -> Checked<A, History>
    where
        History: Recorder<A::Msg>,
    {
        let mut model = self.network().witness(witness);
        if self.all_disks_slow {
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
        model
    }

    /// Returns the safety properties that apply to this configuration.
    fn invariants<W: AnyModel>(&self) -> Vec<Property<W>> {
        let mut all = Vec::new();
        let may_remove = self.has_standby || !self.gives_up.is_empty();
        if may_remove && self.gives_up.len() * 2 <= self.coordinators && !self.reform {
            all.push(invariants::nothing_given_up());
        }
        if self.repairs.is_some() && self.purges_one_key_in_place() {
            all.push(invariants::gone_for_good());
        }
        if self.is_unbounded && self.purges_one_key_in_place() {
            all.push(invariants::of_purges(self.recent));
        }
        if self.is_unbounded {
            all.push(invariants::listed_is_chosen());
        }
        if self.is_annotated() {
            all.push(invariants::annotations_kept());
        }
        if self.are_outcomes_known() {
            all.push(invariants::known());
        }
        if self.clients.iter().any(|client| client.lists) {
            all.push(invariants::listings_current());
        }
        all.extend(without(invariants::of_any_ring(self.recent), &self.not_claimed()));
        all
    }

    /// Returns whether `self.key` is the only key that can be purged, and no node keeps a stale
    /// register for it from an earlier view. All bounded models are built to satisfy this.
    pub(super) fn purges_one_key_in_place(&self) -> bool {
        let mut ops = self.clients.iter().flat_map(|client| &client.ops);
        !self.is_unbounded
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

    /// Returns what the state-space reductions may assume of this configuration.
    fn reductions(&self, mechanisms: Without) -> Settings {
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
        Settings {
            mechanisms,
            groups: self.traffic.has_groups(),
            late_refusals: self.traffic.has_groups() && self.may_outbid(),
            // With more than three replicas, other promises may be counted before the own one.
            postpones: !self.lossy && (!self.traffic.has_groups() || self.replicas <= 3),
            is_lossy: self.lossy,
            one_by_one,
            symmetric,
        }
    }

    /// Returns the system under every permutation of its symmetric nodes.
    pub(crate) fn images_of<A: AnyActor>(
        &self,
        actors: &[A],
        system: &SystemOf<A>,
    ) -> Vec<SystemOf<A>>
    where
        History: Recorder<A::Msg>,
    {
        let reductions = Reductions::of(actors.into(), self.reductions(Without(None)));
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
}

/// Memoizes whether a store write changed the decided or installed view. Other writes leave the
/// history's views unchanged.
static CHANGES_VIEW: Remembered<Saves<ProofStore>, bool> = Remembered::new(|saves| {
    let [before, after] = saves.map(|store| store.map(Interned::get));
    before.and_then(decided) != after.and_then(decided)
        || before.and_then(installed) != after.and_then(installed)
});

/// Records in the history a step's view changes, and any key listing that the step completed.
fn witness<A: AnyActor>(
    before: &SystemOf<A>,
    _: Option<&ActionOf<A>>,
    after: &SystemOf<A>,
) -> Option<History>
where
    History: Recorder<A::Msg>,
{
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
fn listed<A: AnyActor>(before: &SystemOf<A>, after: &SystemOf<A>) -> Option<History> {
    let states = before.actor_states.iter().zip(&after.actor_states).enumerate();
    let mut changed = states.filter(|(_, (before, after))| before != after);
    changed
        .find_map(|(id, (before, now))| note_listing::<A>(&after.history, id.into(), before, now))
}

/// Returns the updated history if this change of an actor's state completed a key listing.
pub(super) fn note_listing<A: AnyActor>(
    history: &History,
    id: Id,
    before: &A::State,
    now: &A::State,
) -> Option<History> {
    let (ActorState::Script(before), ActorState::Script(now)) = (A::state(before), A::state(now))
    else {
        return None;
    };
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
