//! Runs and memoizes handlers, and applies their steps to a system.

use super::checked::{Action, ActionIn, ActionOf, Checked, Reception, Sent, Step};
use super::disks::Change;
use super::intern::{Interned, Mix};
use super::state::{Arrival, Effect, EffectOf, EnvelopeOf, Internable, System, effects, opened};
use super::step_log::{StepEvent, log_event};
use crate::history::Recorder;
use crate::refinement::Event;
use chainring_model::prune::Prune;
use stateright::actor::{ActorModelAction, Envelope, Id, Out, is_no_op, is_no_op_with_timer};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault};

/// A bit set of the actors that changed state or were sent a message; only their messages need
/// re-examining. An id of 64 or more, from outside the model, shares a bit with an actor, which
/// only causes extra work.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Touched(pub(super) u64);

impl Touched {
    pub(super) fn add(&mut self, id: Id) {
        self.0 |= 1_u64.wrapping_shl(usize::from(id) as u32);
    }

    pub(super) fn has(self, id: Id) -> bool {
        self.0.wrapping_shr(usize::from(id) as u32) & 1 == 1
    }

    /// Returns whether the set contains a message's sender or receiver.
    pub(super) fn has_either<Msg>(self, envelope: &Envelope<Msg>) -> bool {
        self.has(envelope.src) || self.has(envelope.dst)
    }
}

impl<A, H> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    /// Returns the state of an actor that is down.
    pub(crate) fn down(&self, id: Id) -> A::State {
        self.inner.actors[usize::from(id)].on_start(id, &None, &mut Out::new())
    }

    /// Builds a [`Step`] from a handler's event, states and commands. A start has no `before`.
    fn step_of(
        &self,
        id: Id,
        event: Event<'_, A>,
        before: Option<&A::State>,
        state: Cow<'_, A::State>,
        out: Out<A>,
    ) -> &'static Step<A> {
        let fired = if let Event::Timeout(timer) = event { Some(timer) } else { None };
        let broken = self.refine(id, event, [before.unwrap_or(&state), &state], &out);
        let state = match state {
            Cow::Borrowed(_) => None,
            Cow::Owned(state) => Some(Interned::new(state)),
        };
        let effects = effects(&self.inner.actors[usize::from(id)], id, out);
        let sent = effects.iter().filter_map(|effect| match effect {
            Effect::Send(envelope) => Some(self.sent(envelope)),
            Effect::Set(..) | Effect::Cancel(_) | Effect::Save(_) => None,
        });
        let sent: Vec<_> = sent.collect();
        sent.iter().for_each(|sent| self.note_premature(sent));
        let timed = effects.iter().filter(|it| matches!(it, Effect::Set(..) | Effect::Cancel(_)));
        let over = fired.cloned().map(Effect::Cancel);
        let timing: Vec<_> = over.into_iter().chain(timed.cloned()).collect();
        let timing = (!timing.is_empty()).then(|| Interned::new(timing));
        Box::leak(Box::new(Step { state, effects, sent, timing, broken }))
    }

    /// Computes the state-independent attributes of a sent message.
    pub(super) fn sent(&self, envelope: &EnvelopeOf<A>) -> Sent<A> {
        Sent {
            envelope: *envelope,
            first: self.senders(envelope).first().copied().unwrap_or(envelope.src),
            is_near: (self.local)(opened(envelope)) || self.is_to_itself(envelope),
            is_heeded: H::heeds(&envelope.msg),
        }
    }

    /// Returns the receiver's reaction to a message.
    pub(super) fn receive(&self, system: &System<A, H>, envelope: &EnvelopeOf<A>) -> &Reception<A> {
        self.receive_by(&system.actor_states, envelope)
    }

    /// Returns the receiver's reaction to an in-flight message, using the reaction cached with the
    /// message if it is still valid.
    pub(super) fn recall<'a>(
        &'a self,
        system: &'a System<A, H>,
        envelope: &EnvelopeOf<A>,
    ) -> &'a Reception<A> {
        let known = system.network.heard(envelope, &system.actor_states);
        known.unwrap_or_else(|| self.receive(system, envelope))
    }

    /// Returns the receiver's reaction to a message, given all actors' states.
    pub(super) fn receive_by(
        &self,
        states: &[Interned<A::State>],
        envelope: &EnvelopeOf<A>,
    ) -> &Reception<A> {
        match states.get(usize::from(envelope.dst)) {
            Some(state) => self.receive_in(*state, envelope),
            // The receiver is outside the model.
            None => &Reception {
                answer: None,
                is_obsolete: true,
                is_local: false,
                is_unseen: false,
                stays: true,
                step: None,
            },
        }
    }

    /// Returns how a receiver in `state` reacts to a message. The result is memoized.
    pub(super) fn receive_in(
        &self,
        state: Interned<A::State>,
        envelope: &EnvelopeOf<A>,
    ) -> &Reception<A> {
        self.known.receptions.get(Arrival::of(state, envelope), || {
            let (id, actor) = (envelope.dst, &self.inner.actors[usize::from(envelope.dst)]);
            let receive = |src| {
                let mut next = Cow::Borrowed(Interned::get(state));
                let mut out = Out::new();
                actor.on_msg(id, &mut next, src, Interned::get(envelope.msg).clone(), &mut out);
                let is_obsolete = actor.is_obsolete(id, &state, src, &envelope.msg);
                let is_step = !is_no_op(&next, &out);
                let event = Event::Deliver(src, &*envelope.msg);
                (is_obsolete, is_step.then(|| self.step_of(id, event, Some(&state), next, out)))
            };
            let (is_obsolete, mut step) = receive(envelope.src);
            for other in self.senders(envelope) {
                let theirs = receive(*other);
                let is_alike = theirs == (is_obsolete, step);
                assert!(is_alike, "{envelope:?} is another one from {other:?} in {state:?}");
                step = theirs.1.filter(|step| step.broken.is_some()).or(step);
            }
            let stays = step.is_none_or(|step| step.keeps(state));
            let is_local = (self.local)(opened(envelope));
            let is_unseen = self.unseen.is_some_and(|unseen| unseen(&state, envelope));
            let answer = self.spent.as_ref().and_then(|it| (it.answer)(&state, &envelope.msg));
            let answer = answer.map(Interned::new);
            Reception { is_obsolete, is_local, is_unseen, stays, answer, step }
        })
    }

    /// Returns the step of an actor that starts from `storage`.
    pub(super) fn started(
        &self,
        id: Id,
        storage: Option<Interned<A::Storage>>,
    ) -> &'static Step<A> {
        self.known.starts.get((storage.map(Interned::address), id), || {
            let storage = storage.map(|saved| Interned::get(saved).clone());
            let (actor, mut out) = (&self.inner.actors[usize::from(id)], Out::new());
            let state = actor.on_start(id, &storage, &mut out);
            self.step_of(id, Event::Start(storage.as_ref()), None, Cow::Owned(state), out)
        })
    }

    /// Returns the state of an actor that has just started from `storage`.
    pub(super) fn restarted(
        &self,
        id: Id,
        storage: Option<Interned<A::Storage>>,
    ) -> Interned<A::State> {
        self.started(id, storage).state.expect("to start is to have a new state")
    }

    /// Returns an actor's step for a timeout, or `None` if it only re-arms the timer.
    pub(super) fn expire(
        &self,
        system: &System<A, H>,
        id: Id,
        timer: &A::Timer,
    ) -> Option<&'static Step<A>> {
        let index = usize::from(id);
        let state = system.actor_states[index];
        *self.known.timeouts.get((Interned::address(state), (id, timer.clone())), || {
            let mut next = Cow::Borrowed(Interned::get(state));
            let (actor, mut out) = (&self.inner.actors[index], Out::new());
            actor.on_timeout(id, &mut next, timer, &mut out);
            let is_step = !is_no_op_with_timer(&next, &out, timer);
            is_step.then(|| self.step_of(id, Event::Timeout(timer), Some(&state), next, out))
        })
    }

    /// Returns the updated history after a message is sent or received, or `None` if it is
    /// unchanged. The result is memoized by the history's digest, which is also how the search
    /// identifies histories.
    #[inline]
    pub(super) fn record(
        &self,
        history: &H,
        envelope: &EnvelopeOf<A>,
        is_received: bool,
    ) -> Option<&H> {
        if !H::heeds(&envelope.msg) {
            return None;
        }
        let digest = BuildHasherDefault::<Mix>::default().hash_one(history);
        let record = if is_received { H::received } else { H::sent };
        let key = (digest, *envelope, is_received);
        self.known.records.get(key, || record(history, opened(envelope))).as_ref()
    }

    /// Applies a step whose save is durable immediately.
    pub(super) fn take_whole(
        &self,
        step: &Step<A>,
        system: &mut System<A, H>,
        id: Id,
        touched: &mut Touched,
    ) {
        self.change(step, system, id, touched);
        step.sent.iter().for_each(|sent| self.send(system, sent, touched));
        if let Some(saved) = step.saved() {
            system.actor_storages[usize::from(id)] = Some(saved);
        }
    }

    /// Applies a step's changes to its actor's state and timers.
    pub(super) fn change(
        &self,
        step: &Step<A>,
        system: &mut System<A, H>,
        id: Id,
        touched: &mut Touched,
    ) {
        let index = usize::from(id);
        self.mark(system, step.broken);
        if let Some(state) = step.state {
            log_event::<A>(|| StepEvent::Becomes(id, state));
            system.actor_states[index] = state;
            touched.add(id);
        }
        if let Some(timing) = step.timing {
            let key = (id, (system.timers_set[index], system.clock), timing);
            (system.timers_set[index], system.clock) = *self.known.timings.get(key, || {
                let mut next = system.clone();
                timing.iter().for_each(|effect| self.perform(&mut next, id, effect));
                (next.timers_set[index], next.clock)
            });
        }
    }

    /// Crashes an actor, which loses everything that is not synced.
    pub(super) fn crash(&self, system: &mut System<A, H>, id: Id) {
        let (index, clock) = (usize::from(id), system.clock);
        system.actor_states[index] = self.restarted(id, None);
        let key = (id, Interned::address(clock));
        (system.timers_set[index], system.clock) = *self.known.lost_timers.get(key, || {
            let mut clock = Interned::get(clock).clone();
            clock.crash(id);
            (Interned::new(BTreeSet::new()), Interned::new(clock))
        });
        self.change_disks(system, Change::Lose(id));
        self.set_crashed(system, id, true);
        self.forget_own(system, id);
    }

    /// Marks an actor as down or up.
    pub(super) fn set_crashed(&self, system: &mut System<A, H>, id: Id, is_down: bool) {
        let key = (id, Interned::address(system.crashed), is_down);
        system.crashed = *self.known.crashed.get(key, || {
            system.set_crashed(id, is_down);
            system.crashed
        });
    }

    /// Puts a message in flight, and records it in the history.
    pub(super) fn send(&self, system: &mut System<A, H>, sent: &Sent<A>, touched: &mut Touched) {
        log_event::<A>(|| StepEvent::Sends(sent.envelope));
        touched.add(sent.envelope.dst);
        if sent.is_heeded
            && let Some(history) = self.record(&system.history, &sent.envelope, false)
        {
            system.history.clone_from(history);
        }
        system.network.insert(self.under_way(sent));
    }

    /// Applies an actor's command. If it sets or cancels a timer whose firing order the clock
    /// constrains, also updates the clock.
    pub(super) fn perform(&self, system: &mut System<A, H>, id: Id, effect: &EffectOf<A>) {
        system.perform(id, effect);
        match effect {
            Effect::Set(timer, lasts) => {
                if let Some(whose) = (self.measured)(id, timer) {
                    system.change_clock(|clock| clock.arm(id, timer, whose, lasts));
                }
            }
            Effect::Cancel(timer) => self.stop(system, id, timer),
            Effect::Send(_) | Effect::Save(_) => {}
        }
    }

    /// Removes a timer from the clock's ordering constraints, so that the timers ordered after it
    /// may fire.
    pub(super) fn stop(&self, system: &mut System<A, H>, id: Id, timer: &A::Timer) {
        if (self.measured)(id, timer).is_some() {
            system.change_clock(|clock| clock.end(id, timer));
        }
    }

    /// Records a delivery, and applies the receiver's step.
    pub(super) fn deliver(
        &self,
        step: &Step<A>,
        system: &mut System<A, H>,
        envelope: &EnvelopeOf<A>,
        touched: &mut Touched,
    ) {
        if let Some(history) = self.record(&system.history, envelope, true) {
            system.history.clone_from(history);
        }
        let actor = &self.inner.actors[usize::from(envelope.dst)];
        let is_barrier = actor.is_barrier(&envelope.msg);
        if is_barrier {
            self.sync(system, envelope.dst, touched); // no message is waiting for these saves
        }
        log_event::<A>(|| StepEvent::Hears(*envelope));
        if is_barrier {
            self.take_whole(step, system, envelope.dst, touched);
        } else {
            self.take(step, system, envelope.dst, touched);
        }
    }

    /// Starts an actor from its synced store.
    pub(super) fn start_up(&self, system: &mut System<A, H>, id: Id, touched: &mut Touched) {
        let index = usize::from(id);
        let step = self.started(id, system.actor_storages[index]);
        log_event::<A>(|| StepEvent::Starts(id));
        self.set_crashed(system, id, false);
        if self.inner.actors[index].starts_durably() {
            self.take_whole(step, system, id, touched);
        } else {
            self.take(step, system, id, touched);
        }
    }

    /// Applies an action to a copy of a system.
    pub(super) fn happen(
        &self,
        last: &System<A, H>,
        action: &ActionIn<A>,
    ) -> Option<(System<A, H>, Touched)> {
        let mut next = last.clone();
        self.act(&mut next, action).map(|touched| (next, touched))
    }

    /// Applies an action in place. Returns the affected actors, or `None` for a no-op.
    pub(super) fn act(&self, system: &mut System<A, H>, action: &ActionIn<A>) -> Option<Touched> {
        match action {
            Action::Step(step) => self.step(system, step),
            Action::Sync(id) => {
                let mut touched = Touched(0);
                self.sync_next(system, *id, &mut touched);
                Some(touched)
            }
            Action::CrashAfter(id, count) => {
                self.keep(system, *id, *count, &mut Touched(0));
                self.step(system, &ActorModelAction::Crash(*id))
            }
            Action::Perform(_) => None,
        }
    }

    /// Applies an action as stateright does, except that the actors of a process crash and recover
    /// together.
    pub(crate) fn step(&self, system: &mut System<A, H>, action: &ActionOf<A>) -> Option<Touched> {
        let mut touched = Touched(0);
        match action {
            ActorModelAction::Deliver { src, dst, msg } => {
                let envelope = Envelope { src: *src, dst: *dst, msg: *msg };
                if *system.crashed.get(usize::from(*dst))? {
                    return None;
                }
                let step = self.recall(system, &envelope).step?;
                self.deliver(step, system, &envelope, &mut touched);
            }
            ActorModelAction::Timeout(id, timer) => {
                let step = self.expire(system, *id, timer)?;
                log_event::<A>(|| StepEvent::Fires(*id, timer.clone()));
                self.take(step, system, *id, &mut touched);
            }
            ActorModelAction::Drop(envelope) => {
                log_event::<A>(|| StepEvent::Loses(*envelope));
                system.network.remove(envelope);
            }
            ActorModelAction::Crash(id) => {
                for id in self.process(*id) {
                    log_event::<A>(|| StepEvent::Crashes(id));
                    self.crash(system, id);
                    touched.add(id);
                }
            }
            ActorModelAction::Recover(id) => {
                for id in self.process(*id) {
                    self.start_up(system, id, &mut touched);
                }
            }
            ActorModelAction::SelectRandom { .. } => return None,
        }
        Some(touched)
    }
}

impl<A: Internable> Step<A> {
    /// Returns whether the step leaves `state` unchanged.
    pub(super) fn keeps(&self, state: Interned<A::State>) -> bool {
        self.state.is_none_or(|next| next == state)
    }

    /// Returns the step's last save, if any.
    pub(super) fn saved(&self) -> Option<Interned<A::Storage>> {
        self.effects.iter().rev().find_map(|effect| match effect {
            Effect::Save(storage) => Some(*storage),
            Effect::Send(_) | Effect::Set(..) | Effect::Cancel(_) => None,
        })
    }

    /// Returns whether the actor sets this timer.
    pub(super) fn sets(&self, timer: &A::Timer) -> bool {
        self.effects.iter().any(|effect| matches!(effect, Effect::Set(set, _) if set == timer))
    }
}

impl<A: Internable> PartialEq for Step<A> {
    fn eq(&self, other: &Self) -> bool {
        self.state == other.state && self.effects == other.effects
    }
}

impl<A: Internable> Clone for Reception<A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A: Internable> Copy for Reception<A> {}
