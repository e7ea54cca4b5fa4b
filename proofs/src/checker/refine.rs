//! The [refinement check](crate::refinement) as a property of a model.
//!
//! Each distinct handler call is checked once, when it is memoized. A call that fails marks the
//! states that follow it, so a model without such a call has the same states as without the check.
//!
//! No reduction or bound removes a call that fails. A reached state always has it among its
//! actions. If it is possible only before a local delivery, that delivery marks the state instead.

use super::checked::{Action, ActionIn, ActionOf, Checked};
use super::disks::Change;
use super::intern::Interned;
use super::state::{CheckedState, Internable, System};
use super::step_log::{StepEvent, with_log};
use crate::history::Recorder;
use crate::refinement::{self, Call, Event, Mapping, REFINES, Steps};
use crate::source::Handler;
use chainring_model::Without;
use chainring_model::prune::Prune;
use stateright::actor::{ActorModelAction, Envelope, Id, Out};
use stateright::{Model, Property};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;

impl<A, H> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    /// Sets the mapping to the specifications, and adds the property that the actors follow them.
    /// A mutant lacks the property, so that its counterexample runs on until harm is done.
    pub(crate) fn refining(mut self, mapping: Mapping<A>, Without(lacks): Without) -> Self {
        self.mapping = Some(mapping);
        self.checking_refinement(lacks.is_none())
    }

    /// Adds or removes the property. Call this before the search starts.
    pub(crate) fn checking_refinement(mut self, is_on: bool) -> Self {
        self.checks_refinement = is_on;
        self.properties.retain(|property| property.name != REFINES);
        let holds = |_: &Self, state: &CheckedState<A, H>| state.system.disks.broken.is_none();
        self.properties.extend(is_on.then(|| Property::always(REFINES, holds)));
        self.anew()
    }

    /// Makes refinement the model's only property.
    pub(crate) fn refinement_alone(mut self) -> Self {
        self.properties.clear();
        self.checking_refinement(true)
    }

    /// Checks and counts a handler call. Returns the description of a failure.
    pub(super) fn refine(
        &self,
        id: Id,
        event: Event<'_, A>,
        [before, after]: [&A::State; 2],
        out: &Out<A>,
    ) -> Option<&'static str> {
        let mapping = self.mapping.filter(|_| self.checks_refinement)?;
        let actor = &self.actors()[usize::from(id)];
        let checked = Call { actor, id, event, before, after, out }.check(mapping);
        let failure = checked.map(|steps| refinement::count(&steps)).err()?;
        self.known.has_failed.store(true, Relaxed);
        Some(Interned::get(Interned::new(failure)).as_str())
    }

    /// Returns the first delivery that is possible in a system and fails the check.
    pub(super) fn failing_delivery(
        &self,
        system: &System<A, H>,
    ) -> Option<(ActionOf<A>, &'static str)> {
        // Each message in flight was checked at its receiver when the system was built.
        if !self.known.has_failed.load(Relaxed) {
            return None;
        }
        system.network.iter().find_map(|envelope| {
            let (Envelope { src, dst, msg }, index) = (*envelope, usize::from(envelope.dst));
            let failure = self.recall(system, envelope).step?.broken?;
            let waits =
                self.actors()[index].is_barrier(&msg) && system.disks.awaited().any(|id| id == dst);
            let action = ActorModelAction::Deliver { src, dst, msg };
            (!system.crashed[index] && !waits).then_some((action, failure))
        })
    }

    /// Adds a call that fails the check to a system's actions, if a reduction or a bound has
    /// removed it.
    pub(super) fn add_failing_call(&self, system: &System<A, H>, actions: &mut Vec<ActionIn<A>>) {
        if !self.checks_refinement || system.disks.broken.is_some() {
            return;
        }
        let failing_timeout = |(id, timers): (Id, &Interned<BTreeSet<A::Timer>>)| {
            let fails = |timer: &&A::Timer| {
                system.clock.may_fire(id, timer)
                    && self.expire(system, id, timer).is_some_and(|step| step.broken.is_some())
            };
            Some(ActorModelAction::Timeout(id, timers.iter().find(fails)?.clone()))
        };
        let delivery = self.failing_delivery(system).map(|(action, _)| action);
        let timeout = || (0..).map(Id::from).zip(&system.timers_set).find_map(failing_timeout);
        let failing = delivery.or_else(timeout).map(Action::Step);
        actions.extend(failing.filter(|action| !actions.contains(action)));
    }

    /// Marks a system as reached by a call that has failed the check, if there is a `failure`.
    pub(super) fn mark(&self, system: &mut System<A, H>, failure: Option<&'static str>) {
        if let Some(failure) = failure {
            self.change_disks(system, Change::Break(failure));
        }
    }

    /// Lists the handler calls of an action, each with its actor, its handler, and the steps that
    /// it maps to or its failure. This also works for a mutant.
    #[doc(hidden)]
    pub fn spec_steps(
        &self,
        last: &CheckedState<A, H>,
        action: &ActionIn<A>,
    ) -> Vec<(Id, Option<Handler>, Result<Steps, String>)> {
        let Some(mapping) = self.mapping else { return Vec::new() };
        let (mut states, mut calls) = (last.system.actor_states.clone(), Vec::new());
        for logged in with_log::<A, _>(|| self.next_state(last, action.clone())).1 {
            let (id, event) = match &logged {
                StepEvent::Starts(id) => {
                    (*id, Event::Start(last.system.actor_storages[usize::from(*id)].as_deref()))
                }
                StepEvent::Hears(it) => (it.dst, Event::<A>::Deliver(it.src, &it.msg)),
                StepEvent::Fires(id, timer) => (*id, Event::Timeout(timer)),
                StepEvent::Becomes(id, state) => {
                    states[usize::from(*id)] = *state;
                    continue;
                }
                _ => continue,
            };
            let (actor, before) = (&self.actors()[usize::from(id)], &*states[usize::from(id)]);
            let (mut after, out) = (Cow::Borrowed(before), &mut Out::new());
            match event {
                Event::Start(store) => after = Cow::Owned(actor.on_start(id, &store.cloned(), out)),
                Event::Deliver(src, msg) => actor.on_msg(id, &mut after, src, msg.clone(), out),
                Event::Timeout(timer) => actor.on_timeout(id, &mut after, timer, out),
            }
            let call = Call { actor, id, event, before, after: &after, out };
            calls.push((id, A::handler(&call), call.check(mapping)));
        }
        calls
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::{self, Subject};
    use crate::checker::reduce::Pruning;
    use crate::checker::run::{Options, run};
    use crate::picture::Ending;
    use crate::ring::{ProofActor, RingModel};
    use chainring_model::coordinator::{self, Msg::Install};
    use chainring_model::ring::{Msg, Phase, RingActor, RingState, Timer};

    /// Searches a model of a ring with another mapping, and requires a run to a call that fails.
    fn assert_fails(name: &str, mapping: Mapping<ProofActor>, bound: fn(RingModel) -> RingModel) {
        let entry = catalogue::find(name).expect("a model");
        let Subject::Ring(setup) = &entry.subject else { panic!("{name} is no ring") };
        let intact = Without(None);
        let model = || bound(setup.model(intact, Pruning::On)).refining(mapping, intact);
        let report = run(model, &Options::default());
        let trace = report.verdict(REFINES).and_then(|verdict| verdict.trace.as_ref());
        let path = &trace.unwrap_or_else(|| panic!("{report}")).path;
        let ending = model().picture(path).expect("a path").ending;
        assert!(matches!(ending, Some(Ending::Falls(_, text)) if text.contains("planted")));
    }

    /// Returns the phases of the operations that a gateway had in flight before a call.
    fn phases<'a>(call: &Call<'a, ProofActor>) -> Option<Vec<&'a Phase>> {
        let RingState::Gateway(gateway) = call.before else { return None };
        Some(gateway.lanes.values().flat_map(|it| &it.pending).map(|it| &it.phase).collect())
    }

    fn is_install(call: &Call<'_, ProofActor>) -> bool {
        matches!(call.event, Event::Deliver(_, Msg::Views(Install(_))))
    }

    #[test]
    fn a_postponed_delivery_fails_its_model() {
        let mapping: Mapping<ProofActor> = |call, steps| {
            let counts = |it: &&Phase| matches!(it, Phase::Reading { votes } if votes.len() == 1);
            let is_half_counted = phases(call).is_some_and(|phases| phases.iter().any(counts));
            steps.need("planted", !(is_install(call) && is_half_counted))
        };
        assert_fails("ring-move-spans", mapping, |model| model);
    }

    #[test]
    fn a_postponed_timeout_fails_its_model() {
        let mapping: Mapping<ProofActor> = |call, steps| {
            let is_resend = matches!(call.event, Event::Timeout(Timer::Resend(_)));
            let accepts = |phase: &&Phase| matches!(phase, Phase::Accepting { .. });
            steps.need("planted", !(is_resend && phases(call).iter().flatten().any(accepts)))
        };
        assert_fails("ring-once", mapping, |model| model);
    }

    /// The client invokes its only read at once, so no state has a gateway that has yet to get it.
    #[test]
    fn a_call_that_a_local_delivery_overtakes_fails_its_model() {
        let mapping: Mapping<ProofActor> = |call, steps| {
            let is_unused = matches!(call.before, RingState::Gateway(it) if it.lanes.is_empty());
            steps.need("planted", !(is_install(call) && is_unused))
        };
        assert_fails("ring-move-spans", mapping, |model| {
            let gateway = model.actors().iter().position(|it| matches!(it, RingActor::Gateway(_)));
            let node = model.init_states()[0].system.actor_states[0];
            let mut view = node.view().expect("a node has a view").clone();
            view.epoch += 1;
            let (src, dst) = (view.coordinators[0], gateway.expect("a gateway").into());
            let msg = Msg::Views(Install(coordinator::msg::Install { view }));
            model.in_flight([Envelope { src, dst, msg }])
        });
    }

    #[test]
    fn a_call_beyond_a_bound_fails_its_model() {
        let mapping: Mapping<ProofActor> = |call, steps| {
            steps.need("planted", !matches!(call.event, Event::Deliver(_, Msg::Prepare(_))))
        };
        assert_fails("ring-once", mapping, |model| model.scope(|_, _| false));
        assert_fails("ring-once", mapping, |model| model.assume(|_| false));
    }
}
