//! Crashes between any two commands of a step, to check the rule "persist, then send".
//!
//! The checker normally runs a handler and its commands as one atomic step, but a computer can
//! crash after any command. In a model with *crash points*, actors that may crash execute their
//! commands one at a time, in one of two orders. Saves before sends is the runtime's order, and
//! must be indistinguishable from the atomic step. Sends before saves must violate a property. This
//! works for any actors.
//!
//! The message reductions of [`reduce`](super::reduce) are off, and local messages can be delayed.
//! Obsolescence is defined by a receiver's *saved* state, and in mid-step its memory is ahead of
//! its saved state. These models must therefore be small.

use super::checked::{Action, ActionIn, ActionOf, Checked};
use super::intern::Interned;
use super::state::{CheckedState, Effect, EffectOf, Internable, System, effects, opened};
use super::step_log::{StepEvent, log_event};
use crate::history::Recorder;
use crate::refinement::Event;
use crate::sorted::insertion_sort;
use chainring_model::prune::Prune;
use stateright::actor::{ActorModelAction, Envelope, Id, Out, is_no_op};
use std::borrow::Cow;

pub use super::checked::Order;

impl<A, H> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    /// Allows a crash between any two commands of a step, which are executed in `order`.
    pub fn crash_points(mut self, order: Order) -> Self {
        self.order = Some(order);
        self
    }

    /// Starts every actor atomically, so that all are up in the initial state.
    pub(super) fn start_whole(&self, state: &mut CheckedState<A, H>, order: Order) {
        for id in (0..self.inner.actors.len()).map(Id::from) {
            self.start(state, id, order);
            for effect in state.undone.remove(&id).into_iter().flatten() {
                self.carry_out(state, id, &effect);
            }
        }
    }

    /// Lists the enabled actions. An actor in mid-step cannot begin another step.
    pub(super) fn actions_between_commands(
        &self,
        state: &CheckedState<A, H>,
        actions: &mut Vec<ActionIn<A>>,
    ) {
        let system = &state.system;
        let ids = || (0..self.inner.actors.len()).map(Id::from);
        let is_up = |id: &Id| system.crashed.get(usize::from(*id)) == Some(&false);
        let idle = |id: &Id| is_up(id) && !state.undone.contains_key(id);
        let mut step = |action: ActionOf<A>| {
            if self.is_in_scope(system, &action) {
                actions.push(Action::Step(action));
            }
        };
        for Envelope { src, dst, msg } in system.network.iter().filter(|it| idle(&it.dst)) {
            step(ActorModelAction::Deliver { src: *src, dst: *dst, msg: *msg });
        }
        for id in ids().filter(idle) {
            let timers = system.timers_set[usize::from(id)].iter();
            for timer in timers.filter(|timer| system.clock.may_fire(id, timer)) {
                step(ActorModelAction::Timeout(id, timer.clone()));
            }
        }
        actions.extend(state.undone.keys().map(|id| Action::Perform(*id)));
        for id in ids() {
            if !is_up(&id) && self.process(id).first() == Some(&id) {
                actions.push(Action::Step(ActorModelAction::Recover(id)));
            } else if is_up(&id) && state.crashes < self.crashes && self.crash_targets.contains(&id)
            {
                actions.push(Action::Step(ActorModelAction::Crash(id)));
            }
        }
    }

    /// Returns the next state, or `None` if the action changes nothing or does not apply to models
    /// with crash points.
    pub(super) fn next_between_commands(
        &self,
        last: &CheckedState<A, H>,
        action: &ActionIn<A>,
        order: Order,
    ) -> Option<CheckedState<A, H>> {
        let mut next = last.clone();
        match action {
            Action::Perform(id) => {
                log_event::<A>(|| StepEvent::Performs(*id));
                let queue = next.undone.get_mut(id)?;
                let effect = queue.pop_front()?;
                if queue.is_empty() {
                    next.undone.remove(id);
                }
                self.carry_out(&mut next, *id, &effect);
            }
            Action::Step(ActorModelAction::Deliver { src, dst, msg }) => {
                log_event::<A>(|| StepEvent::Hears(Envelope { src: *src, dst: *dst, msg: *msg }));
                let index = usize::from(*dst);
                let mut state = Cow::Borrowed(&*last.system.actor_states[index]);
                let mut out = Out::new();
                let content = Interned::get(*msg).clone();
                self.inner.actors[index].on_msg(*dst, &mut state, *src, content, &mut out);
                if !is_no_op(&state, &out) {
                    let states = [&*last.system.actor_states[index], &state];
                    let failure = self.refine(*dst, Event::Deliver(*src, &**msg), states, &out);
                    self.mark(&mut next.system, failure);
                }
                if let Cow::Owned(state) = state {
                    // The history records a delivery only if it changed the receiver.
                    let envelope = Envelope { src: *src, dst: *dst, msg: *msg };
                    if let Some(history) = next.system.history.received(opened(&envelope)) {
                        next.system.history = history;
                    }
                    self.believe(&mut next.system, *dst, state);
                }
                self.decide(&mut next, *dst, out, order);
            }
            Action::Step(ActorModelAction::Timeout(id, timer)) => {
                log_event::<A>(|| StepEvent::Fires(*id, timer.clone()));
                let index = usize::from(*id);
                let mut state = Cow::Borrowed(&*last.system.actor_states[index]);
                let mut out = Out::new();
                next.system.cancel(*id, timer);
                self.stop(&mut next.system, *id, timer);
                self.inner.actors[index].on_timeout(*id, &mut state, timer, &mut out);
                let states = [&*last.system.actor_states[index], &state];
                self.mark(&mut next.system, self.refine(*id, Event::Timeout(timer), states, &out));
                if let Cow::Owned(state) = state {
                    self.believe(&mut next.system, *id, state);
                }
                self.decide(&mut next, *id, out, order);
            }
            Action::Step(ActorModelAction::Crash(id)) => {
                next.crashes += 1;
                for id in self.process(*id) {
                    log_event::<A>(|| StepEvent::Crashes(id));
                    self.crash(&mut next.system, id);
                    next.undone.remove(&id);
                    self.lose_disk(&mut next.system, id);
                }
            }
            Action::Step(ActorModelAction::Recover(id)) => {
                for id in self.process(*id) {
                    self.start(&mut next, id, order);
                }
            }
            Action::Step(ActorModelAction::Drop(_) | ActorModelAction::SelectRandom { .. }) => {
                return None;
            }
            Action::Sync(_) | Action::CrashAfter(..) => return None,
        }
        let seen = self.witness.and_then(|seen| seen(&last.system, action.step(), &next.system));
        if let Some(history) = seen {
            next.system.history = history;
        }
        (next != *last).then_some(next)
    }

    fn start(&self, state: &mut CheckedState<A, H>, id: Id, order: Order) {
        log_event::<A>(|| StepEvent::Starts(id));
        let index = usize::from(id);
        let mut out = Out::new();
        let storage = state.system.actor_storages[index].map(|saved| Interned::get(saved).clone());
        let started = self.inner.actors[index].on_start(id, &storage, &mut out);
        let failure = self.refine(id, Event::Start(storage.as_ref()), [&started; 2], &out);
        self.mark(&mut state.system, failure);
        self.believe(&mut state.system, id, started);
        self.set_crashed(&mut state.system, id, false);
        self.decide(state, id, out, order);
    }

    /// Replaces an actor's in-memory state.
    fn believe(&self, system: &mut System<A, H>, id: Id, state: A::State) {
        let state = Interned::new(state);
        log_event::<A>(|| StepEvent::Becomes(id, state));
        system.actor_states[usize::from(id)] = state;
    }

    /// Queues a step's commands in the given `order`, or executes them immediately if the actor
    /// cannot crash.
    fn decide(&self, state: &mut CheckedState<A, H>, id: Id, out: Out<A>, order: Order) {
        let mut effects = effects(&self.inner.actors[usize::from(id)], id, out);
        let is_save = |effect: &EffectOf<A>| matches!(effect, Effect::Save(_));
        match order {
            Order::SaveFirst => insertion_sort(&mut effects, |effect| !is_save(effect)),
            Order::SendFirst => insertion_sort(&mut effects, is_save),
        }
        // Timers are volatile: no other actor can tell when in a step they were set.
        let (timers, rest): (Vec<_>, Vec<_>) = (effects.into_iter())
            .partition(|effect| matches!(effect, Effect::Set(..) | Effect::Cancel(_)));
        for effect in timers {
            self.carry_out(state, id, &effect);
        }
        let is_crash_target = self.process(id).iter().any(|one| self.crash_targets.contains(one));
        if is_crash_target && !rest.is_empty() {
            state.undone.insert(id, rest.into());
        } else {
            for effect in rest {
                self.carry_out(state, id, &effect);
            }
        }
    }

    /// Executes one command. A sent message is also recorded in the history.
    fn carry_out(&self, state: &mut CheckedState<A, H>, id: Id, effect: &EffectOf<A>) {
        let system = &mut state.system;
        if let Effect::Send(envelope) = effect {
            log_event::<A>(|| StepEvent::Sends(*envelope));
        }
        if let Effect::Send(envelope) = effect
            && let Some(history) = system.history.sent(opened(envelope))
        {
            system.history = history;
        }
        self.perform(system, id, effect);
    }
}
