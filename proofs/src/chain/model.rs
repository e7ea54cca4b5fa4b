//! Builds the model for a chain configuration.

use super::access::{
    AnyActor, ChainModel, ProofStore, SystemAccess, World, decided, finished, installed, members,
};
use super::config::Config;
use super::invariants::{leases_end, may_leave_early, nothing_given_up, of_chain};
use super::reached::failover;
use super::reductions::{Senders, arrives_unseen, may_come_now, measured};
use crate::checker::checked::ActionOf;
use crate::checker::intern::Interned;
use crate::checker::memo::Remembered;
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use crate::checker::state::{CheckedState, Saves, System, opened};
use crate::claim::{Claim, without};
use crate::history::{Decisions, History, Recorder};
use crate::machine::INTACT;
use crate::refinement::Mapping;
use chainring_model::Without;
use chainring_model::chain::Message;
use chainring_model::internal::{Keeps, Rule};
use stateright::Property;
use stateright::actor::{Envelope, Id};

impl Config {
    /// Builds the model of a node's actor for this configuration, with its properties.
    pub(crate) fn node_model(&self, mechanisms: Without, pruning: Pruning) -> ChainModel {
        self.build(mechanisms, pruning)
    }

    /// Builds the model of a node's actor, or of the released one.
    pub(crate) fn build<A: AnyActor>(
        &self,
        mechanisms: Without,
        pruning: Pruning,
    ) -> Checked<A, History>
    where
        History: Recorder<A::Msg>,
        System<A, History>: SystemAccess,
        Checked<A, History>: World<State = CheckedState<A, History>>,
    {
        let (actors, stores): (Vec<_>, Vec<_>) = self.roles(mechanisms).into_iter().unzip();
        let model = self.with_faults(Checked::new(self.history()).pruning(pruning), mechanisms);
        let mut model = self.with_reductions(model, Senders::of(&actors));
        for (actor, store) in actors.into_iter().zip(stores) {
            model = model.actor(A::from(actor), store);
        }
        let model = self.claims().into_iter().fold(model, Checked::property);
        let mapping: Mapping<A> = if self.has_only_operations() {
            |call, steps| A::map(call, None, steps)
        } else {
            |call, steps| A::map(call, Some(INTACT), steps)
        };
        let model = model.refining(mapping, mechanisms).persisting_before_sending(may_leave_early);
        let reached = self.reached.iter().map(|reached| reached.property());
        let reached = reached.chain(self.shows_failover.then(failover));
        reached.fold(model, Checked::property)
    }

    /// Adds the crashes, the slow disks, the loss, and the messages that are in flight at first.
    fn with_faults<A: AnyActor>(
        &self,
        model: Checked<A, History>,
        mechanisms: Without,
    ) -> Checked<A, History>
    where
        History: Recorder<A::Msg>,
    {
        let mut model = model.crashes(self.crashes, self.mortal());
        model = model.processes(self.processes()).slow_disks(self.slow());
        if self.all_disks_slow {
            model = model.slow_disks_everywhere();
        }
        if self.lossy {
            model = model.lossy();
        }
        if self.hears_late {
            model = model.hearing_late();
        }
        if self.disks_lost {
            model = model.losing_disks(!mechanisms.keeps(Rule::StoreRequired));
        }
        if self.voted {
            model = model.last_to_start(self.view().coordinators[1]);
        }
        let wrap = |Envelope { src, dst, msg }| Some(Envelope { src, dst, msg: A::wrap(msg)? });
        model.in_flight(self.in_flight().into_iter().filter_map(wrap))
    }

    /// Adds the bounds, the reductions, and what the history records besides messages.
    fn with_reductions<A: AnyActor>(
        &self,
        model: Checked<A, History>,
        senders: Senders,
    ) -> Checked<A, History>
    where
        History: Recorder<A::Msg>,
        System<A, History>: SystemAccess,
    {
        let this = self.clone();
        let mut model = model.local(move |sent| {
            this.is_local(Envelope { src: sent.src, dst: sent.dst, msg: A::message(sent) })
        });
        if self.coordinators > 0 {
            let this = self.clone();
            model = model.scope(move |system, action| this.is_in_scope(system, &A::action(action)));
            model = model.witness(witness).measured(measured);
        }
        if self.has_listener() {
            model = model.witness(record_step_with_listener);
        }
        if self.is_unbounded {
            model = model.unbounded().pruning(Pruning::Off); // walks use no reductions
        }
        if !self.lossy {
            model = model.unseen(|state, it| {
                arrives_unseen(A::state(state), it.dst, A::message(opened(it)))
            });
            model = model.persistent_set(|system, actions| {
                let is_due = |step: &ActionOf<A>| may_come_now(system, &A::action(step));
                actions.retain(|action| action.step().is_none_or(is_due));
            });
        }
        let this = self.clone();
        model.equivalent_senders(move |it| {
            let msg = A::message(opened(it));
            let is_told_apart = matches!(msg, Message::Views(_)) && this.is_informed(it.dst);
            senders.equivalent(msg).filter(|_| !is_told_apart)
        })
    }

    /// Returns the safety properties, with the reachability checks that follow from the scenario.
    fn claims<A: AnyActor>(&self) -> Vec<Property<Checked<A, History>>>
    where
        History: Recorder<A::Msg>,
        Checked<A, History>: World<State = CheckedState<A, History>>,
    {
        let mut claims = self.goals_of_plan();
        claims.extend(self.is_rebootstrap_disputed().then(nothing_given_up));
        // Losing disks destroys copies, and may leave the chain stuck for good.
        let resting = [Claim::NoDeadEnd, Claim::Copies];
        let not_claimed = match (self.disks_lost || self.faulty_disk.is_some(), self.ends_early) {
            (true, _) => &resting[..],
            (false, true) => &resting[..1],
            (false, false) => &[],
        };
        let leases = (self.coordinators > 0).then(leases_end);
        let claimed = without(of_chain().into_iter().chain(leases).collect(), not_claimed);
        claims.extend(self.with_claims_of_batches(self.adjust_claims_for_faults(claimed)));
        claims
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
}

/// Memoizes whether a store write changed the decided or installed view. Other writes leave the
/// history's views unchanged.
static CHANGES_VIEW: Remembered<Saves<ProofStore>, bool> = Remembered::new(|saves| {
    let [before, after] = saves.map(|store| store.map(Interned::get));
    before.and_then(decided) != after.and_then(decided)
        || before.and_then(installed) != after.and_then(installed)
});

/// Records a step's view changes in the history.
fn witness<A: AnyActor>(
    before: &System<A, History>,
    _: Option<&ActionOf<A>>,
    after: &System<A, History>,
) -> Option<History>
where
    History: Recorder<A::Msg>,
{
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
fn record_step_with_listener<A: AnyActor>(
    before: &System<A, History>,
    action: Option<&ActionOf<A>>,
    after: &System<A, History>,
) -> Option<History>
where
    History: Recorder<A::Msg>,
{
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
