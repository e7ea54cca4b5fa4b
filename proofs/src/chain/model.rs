//! Builds the model for a chain configuration.

use super::invariants::{leases_end, may_leave_early, nothing_given_up, of_chain};
use super::reached::failover;
use super::reductions::{Senders, equivalent_senders, is_in_order, is_unseen, measured};
use super::setup::Setup;
use super::world::{
    ChainModel, ProofActor, ProofStore, System, World, decided, finished, installed, members,
};
use crate::checker::intern::Interned;
use crate::checker::memo::Remembered;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::run::{Options, Report, run};
use crate::checker::state::Saves;
use crate::claim::{Claim, without};
use crate::history::{Decisions, History};
use crate::machine::INTACT;
use crate::refinement::{self, Mapping};
use chainring_model::chain::{self, Timer};
use chainring_model::{Mechanism, Mechanisms, Without};
use stateright::actor::{ActorModelAction, Id};

impl Setup {
    /// Builds the model for this configuration, with its properties.
    pub fn model(&self, mechanisms: Without, pruning: Pruning) -> ChainModel {
        let mut model =
            Checked::new(self.history()).crashes(self.crashes, self.mortal()).pruning(pruning);
        model = model.processes(self.processes()).slow_disks(self.slow());
        if self.decoded().all_disks_slow {
            model = model.slow_disks_everywhere();
        }
        if self.lossy {
            model = model.lossy();
        }
        if self.hears_late {
            model = model.hearing_late();
        }
        if self.disks_lost {
            model = model.losing_disks(!mechanisms.has(Mechanism::StoreRequired));
        }
        if self.plan().is_some() {
            model = self.with_plan(model);
        } else if !self.decoded().force_removed.is_empty() {
            model = model.in_flight(self.force_remove_requests());
        }
        if self.anew {
            model = model.in_flight([self.rebootstrap_request()]);
        }
        if self.behind {
            model = model.in_flight([self.late_view()]);
        }
        if self.voted {
            let second = self.view().coordinators[1];
            model = model.last_to_start(second).in_flight(self.late_grants_and_promise());
        }
        if self.granted {
            model = model.in_flight([self.late_grant()]);
        }
        if self.overtaken {
            model = model.in_flight([self.late_ballot()]);
        }
        if self.late {
            model = model.in_flight(self.late_update());
        }
        model = model.in_flight(self.finding().into_iter().chain(self.leave_requests()));
        let this = self.clone();
        model = model.local(move |envelope| this.is_local(envelope));
        if self.coordinators > 0 {
            let this = self.clone();
            model = model.scope(move |system, action| this.is_in_scope(system, action));
            model = model.witness(witness).measured(measured);
        }
        if self.has_listener() {
            model = model.witness(record_step_with_listener);
        }
        if self.is_unbounded() {
            model = model.unbounded().pruning(Pruning::Off); // walks use no reductions
        }
        if !self.lossy {
            model = model.unseen(is_unseen).persistent_set(|system, actions| {
                actions.retain(|action| action.step().is_none_or(|step| is_in_order(system, step)));
            });
        }
        let (actors, stores): (Vec<_>, Vec<_>) = self.actors(mechanisms).into_iter().unzip();
        let senders = Senders::among(&actors);
        let this = self.clone();
        model = model.equivalent_senders(move |it| {
            let is_told_apart = matches!(*it.msg, chain::Msg::Views(_)) && this.is_informed(it.dst);
            equivalent_senders(senders, &it.msg).filter(|_| !is_told_apart)
        });
        for (actor, store) in actors.into_iter().zip(stores) {
            model = model.actor(actor, store);
        }
        if self.is_rebootstrap_disputed() {
            model = model.property(nothing_given_up());
        }
        let reached = self.reached.iter().map(|reached| reached.property());
        let reached = reached.chain(super::models::shows_failover(self).then(failover));
        // Losing disks destroys copies, and may leave the chain stuck for good.
        let resting = [Claim::NoDeadEnd, Claim::Copies];
        let not_claimed = match (self.disks_lost, self.ends_early) {
            (true, _) => &resting[..],
            (false, true) => &resting[..1],
            (false, false) => &[],
        };
        let leases = (self.coordinators > 0).then(leases_end);
        let claimed = without(of_chain().into_iter().chain(leases).collect(), not_claimed);
        let claimed = self.with_claims_of_batches(self.adjust_claims_for_faults(claimed));
        let model = claimed.into_iter().fold(model, Checked::property);
        let mapping: Mapping<ProofActor> = if self.has_only_operations() {
            |call, steps| refinement::chain::map(call, None, steps)
        } else {
            |call, steps| refinement::chain::map(call, Some(INTACT), steps)
        };
        let model = model.refining(mapping, mechanisms);
        reached.fold(model.persisting_before_sending(may_leave_early), Checked::property)
    }

    /// Returns whether all clients have finished and, if the chain must grow, it has grown.
    pub fn is_finished<W: World>(&self, world: &W, state: &W::State) -> bool {
        let members = members(W::system(state));
        let mut joiners = (self.replicas..self.all_replicas()).map(Id::from);
        let is_known = |joiner: Id| {
            let of_newest = members.iter().filter(|it| it.view.chain.contains(&joiner));
            of_newest.count() > self.replicas
        };
        finished(world, state) && (!self.grows || joiners.any(is_known))
    }

    /// Model-checks this configuration, with the protocol mechanism `lacks` disabled if given.
    pub fn check(&self, lacks: Option<Mechanism>, pruning: Pruning, options: &Options) -> Report {
        run(|| self.model(Without(lacks), pruning), options)
    }
}

/// Memoizes whether a store write changed the decided or installed view. Other writes leave the
/// history's views unchanged.
static CHANGES_VIEW: Remembered<Saves<ProofStore>, bool> = Remembered::new(|saves| {
    let [before, after] = saves.map(|store| store.map(Interned::get));
    before.and_then(decided) != after.and_then(decided)
        || before.and_then(installed) != after.and_then(installed)
});

/// Records a step's view changes in the history.
fn witness<Msg>(
    before: &System,
    _: Option<&ActorModelAction<Msg, Timer, ()>>,
    after: &System,
) -> Option<History> {
    if !after.saved_since(before).any(|saves| CHANGES_VIEW.of(saves)) {
        return None;
    }
    let mut decisions = after.history.decisions().clone();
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
    (decisions != *after.history.decisions()).then(|| after.history.decided(decisions))
}

/// Records a step's view changes, and resets the commit listeners of crashed replicas.
fn record_step_with_listener<Msg>(
    before: &System,
    action: Option<&ActorModelAction<Msg, Timer, ()>>,
    after: &System,
) -> Option<History> {
    let down = after.crashed.iter().enumerate().filter(|(_, is_down)| **is_down);
    down.fold(witness(before, action, after), |noted, (id, _)| {
        noted.as_ref().unwrap_or(&after.history).without_listener_of(Id::from(id)).or(noted)
    })
}

/// Records the view changes between an old and a new store.
pub(super) fn note_views(decisions: &mut Decisions, before: &ProofStore, after: &ProofStore) {
    match (decided(before), decided(after), installed(before), installed(after)) {
        (Some(before), Some(after), ..) => {
            decisions.regrow(before, after);
            decisions.decide(before, after);
        }
        (_, _, Some(before), Some(after)) => decisions.move_on(before, after),
        _ => {} // a gateway saves a view for the first time
    }
}
