//! The transitions of [`Checked`]: stateright's [`ActorModel`](stateright::actor::ActorModel) with
//! smaller state spaces and more realistic crashes.
//!
//! Its behaviour differs from stateright's as follows:
//!
//! - **A crashed actor has no volatile state.** stateright keeps the pre-crash state until
//!   recovery; here the actor is reset as if it had started without a store.
//! - **Stores are initialised, and crashes are counted.** Actors start from initialised stores. A
//!   model limits the total number of crashes, and which actors may crash. The actors of one
//!   *process* crash and recover in one step.
//! - **A message may supersede an earlier one of the same step.** Only the later one is then sent,
//!   as in the runtime: see [`uncovered`](chainring_model::release::uncovered).
//! - **A timer that was armed earlier for a shorter time fires first**, among the timers that a
//!   model selects: see [`clock`](crate::checker::clock).
//! - **Models have bounds.** A *scope* limits how often some timers fire, and an *assumption* about
//!   the environment excludes states.
//! - **Steps may have crash points**: see [`crash_points`](crate::checker::crash_points).
//!
//! [`reduce`](crate::checker::reduce) lists the reductions, and explains why they preserve every
//! property.

use super::checked::{ActionIn, ActionOf};
use super::disks::Disks;
use super::intern::Interned;
use super::run::{Explorable, Spare};
use super::schedule;
use super::state::{CheckedState, EnvelopeOf, Internable, Reception, System, opened};
use super::stateright::to_stateright;
use super::step::Touched;
use super::step_log::{StepEvent, log_event, with_log};
use crate::history::Recorder;
use crate::picture;
use chainring_model::encoding::Route;
use chainring_model::prune::Prune;
use smallvec::SmallVec;
use stateright::actor::{ActorModelAction, Envelope, Id, LossyNetwork};
use stateright::{Model, Path, Property};
use std::collections::BTreeSet;

pub use super::checked::{Action, Checked, Pruning};

/// An initial state, and the start-up events that produced it.
pub(crate) type Beginning<A, H> = (CheckedState<A, H>, Vec<StepEvent<A>>);

impl<A, H> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    /// Returns the actors' names, by id.
    pub(crate) fn names(&self) -> Vec<String> {
        schedule::names(self.actors())
    }

    /// Formats an action. A message variant can have several meanings, so a message is printed with
    /// the meaning that it has for its receiver in `state`.
    pub(super) fn format_in(&self, state: &CheckedState<A, H>, action: &ActionIn<A>) -> String {
        schedule::show_with(action, &self.names(), &|src, dst, msg| {
            let receiver = state.system.actor_states.get(usize::from(dst));
            A::print(msg, receiver.map_or(Route::ToPeer, |it| A::route(src, dst, it)))
        })
    }

    /// Formats a delivery with the label that a picture gives its message, if that has one.
    pub(super) fn label_in(
        &self,
        state: &CheckedState<A, H>,
        action: &ActionIn<A>,
    ) -> Option<String> {
        let ActorModelAction::Deliver { src, dst, msg } = action.step()? else { return None };
        let receiver = state.system.actor_states.get(usize::from(*dst))?;
        let label = A::label_on(msg, A::route(*src, *dst, receiver))?;
        Some(schedule::show_with(action, &self.names(), &|_, _, _| label.clone()))
    }

    /// Returns the initial states, each with its start-up events.
    pub(crate) fn beginnings(&self) -> Vec<Beginning<A, H>> {
        let doomed = self.doomed().into_iter();
        doomed.map(|doomed| with_log(|| self.first_state(doomed))).collect()
    }

    /// Builds the initial state in which the actors in `doomed` may later crash.
    fn first_state(&self, doomed: BTreeSet<Id>) -> CheckedState<A, H> {
        if let Some(begun) = &self.begun {
            let mut system = begun.clone();
            system.disks = Interned::new(Disks::new(doomed));
            let mut state = CheckedState::new(system);
            self.tidy(&mut state, Touched(u64::MAX));
            return state;
        }
        let ids = || (0..self.inner.actors.len()).map(Id::from);
        let down = ids().map(|id| Interned::new(self.down(id))).collect();
        let history = self.inner.init_history.clone();
        let mut system = System::new(down, self.stores.clone(), history);
        system.disks = Interned::new(Disks::new(doomed));
        for Envelope { src, dst, msg } in self.in_flight.iter().cloned() {
            system.network.insert(Envelope { src, dst, msg: Interned::new(msg) });
        }
        let mut state = CheckedState::new(system);
        if let Some(order) = self.order {
            self.start_whole(&mut state, order);
            return state;
        }
        // Start in descending id order, so that the coordinators start first. The clock then does
        // not order their timers after the timers of a member that has no lease grant yet, which
        // allows more runs than ascending order.
        let starts_last = |id: &Id| self.last_to_start == Some(*id);
        let others = ids().rev().filter(|id| !starts_last(id));
        for id in others.chain(self.last_to_start) {
            self.start_up(&mut state.system, id, &mut Touched(0));
        }
        self.tidy(&mut state, Touched(u64::MAX));
        state
    }

    /// Applies `action` to `next`, a copy of `last`. Returns whether the state changed.
    fn advance(
        &self,
        last: &CheckedState<A, H>,
        action: &ActionIn<A>,
        next: &mut CheckedState<A, H>,
    ) -> bool {
        let Some(mut touched) = self.act(&mut next.system, action) else { return false };
        if let Action::Step(ActorModelAction::Crash(id)) | Action::CrashAfter(id, _) = action {
            next.crashes += 1;
            for id in self.process(*id) {
                self.lose_disk(&mut next.system, id);
            }
            if next.crashes == self.crashes {
                self.sync_all(&mut next.system, &mut touched);
            }
        }
        self.tidy(next, touched);
        let seen = self.witness.and_then(|seen| seen(&last.system, action.step(), &next.system));
        if let Some(history) = seen {
            next.system.history = history;
        }
        if self.pruning == Pruning::On
            && let Some(representative) = &self.representative
            && let Some(order) = (representative.order)(&next.system)
        {
            log_event::<A>(|| StepEvent::Reorders(order.to_vec()));
            (representative.reorder)(&mut next.system, &order);
        }
        next != last
    }
}

impl<A, H> Explorable for Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    fn successor(
        &self,
        last: &Self::State,
        action: Self::Action,
        spare: &mut Spare<Self::State>,
    ) -> Option<Box<Self::State>> {
        let possible = |next: &CheckedState<A, H>| {
            self.assumption.as_ref().is_none_or(|assumption| assumption(&next.system))
                || next.system.disks.broken.is_some() && last.system.disks.broken.is_none()
        };
        if let Some(order) = self.order {
            return self.next_between_commands(last, &action, order).filter(possible).map(Box::new);
        }
        if self.is_idle(last, &action, spare) {
            return None;
        }
        let mut next = spare.copy(last);
        if self.advance(last, &action, &mut next) && possible(&next) {
            return Some(next);
        }
        spare.keep(next);
        None
    }

    fn fingerprint(state: &Self::State) -> u64 {
        state.fingerprint()
    }
}

impl<A, H> Model for Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    type State = CheckedState<A, H>;
    type Action = ActionIn<A>;

    fn init_states(&self) -> Vec<Self::State> {
        self.doomed().into_iter().map(|doomed| self.first_state(doomed)).collect()
    }

    fn actions(&self, state: &Self::State, actions: &mut Vec<Self::Action>) {
        if self.order.is_some() {
            return self.actions_between_commands(state, actions);
        }
        let system = &state.system;
        let count = self.inner.actors.len();
        let ids = || (0..count).map(Id::from);
        let mut step = |action: ActionOf<A>| {
            if self.is_in_scope(system, &action) {
                actions.push(Action::Step(action));
            }
        };
        let is_local = |envelope, known: Option<&Reception<A>>| {
            known.map_or_else(|| (self.local)(opened(envelope)), |known| known.is_local)
        };
        let far = || system.network.iter_heard().filter(|(it, known)| !is_local(it, *known));
        let far = || far().map(|(envelope, _)| envelope);
        if self.inner.lossy_network == LossyNetwork::Yes {
            let others = far().filter(|envelope| !self.is_to_itself(envelope));
            others.for_each(|envelope| step(ActorModelAction::Drop(*envelope)));
        }
        // A message that acts as a sync barrier is not delivered while its receiver has outgoing
        // messages waiting for a disk sync.
        let awaited: SmallVec<[Id; 4]> = system.disks.awaited().collect();
        let waits = |envelope: &EnvelopeOf<A>| {
            let actor = &self.inner.actors[usize::from(envelope.dst)];
            awaited.contains(&envelope.dst) && actor.is_barrier(&envelope.msg)
        };
        let known = |envelope: &&EnvelopeOf<A>| usize::from(envelope.dst) < count;
        for envelope in far().filter(known).filter(|envelope| !waits(envelope)) {
            let Envelope { src, dst, msg } = *envelope;
            step(ActorModelAction::Deliver { src, dst, msg });
        }
        for (id, timers) in ids().zip(&system.timers_set) {
            for timer in timers.iter().filter(|timer| system.clock.may_fire(id, timer)) {
                step(ActorModelAction::Timeout(id, timer.clone()));
            }
        }
        if state.crashes < self.crashes && !system.crashed.contains(&true) {
            let is_crash_target =
                |id: &Id| self.crash_targets.contains(id) && system.disks.may_crash(*id);
            let crash_targets = ids().filter(is_crash_target);
            crash_targets.for_each(|id| step(ActorModelAction::Crash(id)));
        }
        let is_first = |id: &Id| self.process(*id).first() == Some(id);
        let crashed = ids().filter(|id| system.crashed[usize::from(*id)] && is_first(id));
        crashed.for_each(|id| step(ActorModelAction::Recover(id)));
        self.postpone(system, actions);
        if self.stays_slow {
            let behind = ids().filter(|id| !system.disks.have_all_of(*id));
            actions.extend(behind.map(Action::Sync));
            return self.add_failing_call(system, actions);
        }
        actions.extend(awaited.iter().copied().map(Action::Sync));
        let crashes = |action: &ActionIn<A>| match action {
            Action::Step(ActorModelAction::Crash(id)) => Some(*id),
            Action::Step(_) | Action::Sync(_) | Action::CrashAfter(..) | Action::Perform(_) => None,
        };
        let crashing: SmallVec<[Id; 8]> = actions.iter().filter_map(crashes).collect();
        for id in crashing {
            let silent = 1..=system.disks.silent(id);
            actions.extend(silent.map(|count| Action::CrashAfter(id, count)));
        }
        self.add_failing_call(system, actions);
    }

    fn next_state(&self, last: &Self::State, action: Self::Action) -> Option<Self::State> {
        self.successor(last, action, &mut Spare::default()).map(|next| *next)
    }

    fn format_action(&self, action: &Self::Action) -> String {
        schedule::show_with(action, &self.names(), &|src, dst, msg| {
            let route = match self.actors().get(usize::from(dst)) {
                _ if src == dst => Route::ToSelf,
                Some(actor) if actor.is_client() => Route::ToClient,
                _ => Route::ToPeer,
            };
            A::print(msg, route)
        })
    }

    fn format_step(&self, last: &Self::State, action: Self::Action) -> Option<String> {
        match action {
            Action::Step(step) if self.order.is_none() => {
                self.inner.format_step(&last.system.to_stateright(), to_stateright::<A>(&step))
            }
            Action::Step(_) | Action::Perform(_) | Action::Sync(_) | Action::CrashAfter(..) => {
                self.next_state(last, action).map(|next| format!("{next:#?}"))
            }
        }
    }

    /// Draws every actor step on the path, including those that the search merges.
    fn as_svg(&self, path: Path<Self::State, Self::Action>) -> Option<String> {
        Some(self.picture_of(&path.into_vec()).to_svg(picture::WIDTH))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        self.properties.clone()
    }
}
