//! The [refinement check](crate::refinement) as a property of a model.
//!
//! Each distinct handler call is checked once, when it is memoized. A call that fails marks the
//! states that follow it, so a model without such a call has the same states as without the check.

use super::checked::{ActionIn, Checked};
use super::disks::Change;
use super::intern::Interned;
use super::state::{CheckedState, Internable, System};
use super::step_log::{StepEvent, with_log};
use crate::history::Recorder;
use crate::refinement::{self, Call, Event, Mapping, REFINES, Steps};
use chainring_model::Without;
use chainring_model::prune::Prune;
use stateright::actor::{Id, Out};
use stateright::{Model, Property};
use std::borrow::Cow;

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
        Some(Interned::get(Interned::new(failure)).as_str())
    }

    /// Marks a system as reached by a call that has failed the check, if there is a `failure`.
    pub(super) fn mark(&self, system: &mut System<A, H>, failure: Option<&'static str>) {
        if let Some(failure) = failure {
            self.change_disks(system, Change::Break(failure));
        }
    }

    /// Lists the handler calls of an action, each with its actor, and with the steps that it maps
    /// to or its failure. This also works for a mutant.
    #[doc(hidden)]
    pub fn spec_steps(
        &self,
        last: &CheckedState<A, H>,
        action: &ActionIn<A>,
    ) -> Vec<(Id, Result<Steps, String>)> {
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
            calls.push((id, Call { actor, id, event, before, after: &after, out }.check(mapping)));
        }
        calls
    }
}
