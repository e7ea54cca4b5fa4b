//! Steps that run apart from the event loop, so that the loop can go on if they take long.
//!
//! The owner of a loop calls [`Loop::begin_turn`]. If that returns a step, it runs the step and
//! passes it to [`Loop::resume`] until no step is left, and then calls [`Loop::end_turn`]. While a
//! step runs, another thread may call `begin_turn`, which runs whole turns of the other actors.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use stateright::actor::{Actor, Id, Out};

use super::inbox::Waiting;
use super::iteration::Current;
use super::slot::ActorSlot;
use super::{DriverError, Event, Loop, Next, Outbox};

/// The result of [`Loop::begin_turn`].
pub enum Turn<A: Actor + 'static> {
    /// The turn waits for this step.
    Paused(Detached<A>),
    /// The turn is complete.
    Done(Next),
}

/// An actor that was taken out of its loop to handle one message or one timer.
#[must_use = "the actor is lost unless it is given back to its loop"]
pub struct Detached<A: Actor + 'static> {
    slot: Box<ActorSlot<A>>,
    /// What the handler gets. It is `None` once that has run.
    input: Option<Input<A>>,
    /// A copy of it, unless it is a message that the observer does not want.
    observed: Option<Input<A>>,
    out: Out<A>,
    panic: Option<Box<dyn Any + Send>>,
    turn: Current,
}

enum Input<A: Actor> {
    Message(Id, Box<A::Msg>),
    Timer(A::Timer),
}

impl<A: Actor + 'static> Detached<A> {
    /// Runs the handler.
    pub fn run(&mut self) {
        let ActorSlot { id, actor, state, .. } = &mut *self.slot;
        if let (Some(state), Some(input)) = (state, self.input.take()) {
            let handler = || match input {
                Input::Message(src, msg) => actor.on_msg(*id, state, src, *msg, &mut self.out),
                Input::Timer(timer) => actor.on_timeout(*id, state, &timer, &mut self.out),
            };
            // This is unwind safe, because `resume` then stops the actors.
            self.panic = catch_unwind(AssertUnwindSafe(handler)).err();
        }
    }
}

#[doc(hidden)]
impl<A: Actor + 'static, O: Outbox<A::Msg>> Loop<A, O> {
    /// Works like [`turn`](Self::turn), but pauses at a step that may take long, and ends the turn
    /// after a few milliseconds.
    ///
    /// # Errors
    /// As for `turn`.
    pub fn begin_turn(&mut self) -> Result<Turn<A>, DriverError> {
        self.begin(true)
    }

    /// Takes back a step that has run on this thread, and continues its turn up to the next one.
    ///
    /// # Errors
    /// As for [`turn`](Self::turn).
    pub fn resume(&mut self, step: Detached<A>) -> Result<Option<Detached<A>>, DriverError> {
        let Detached { slot, observed, out, panic, turn, .. } = step;
        let index = slot.index;
        self.slots.put_back(slot);
        self.iteration.running = None;
        let was_overtaken = std::mem::replace(&mut self.current, turn).is_beside_step;
        self.guarded(|this| {
            if let Some(panic) = panic {
                resume_unwind(panic);
            }
            let event = observed.map(|input| match input {
                Input::Message(src, msg) => Event::Deliver { src, msg: *msg },
                Input::Timer(timer) => Event::Timeout { timer },
            });
            if let Some(event) = &event {
                this.observe(index, event, &out, turn.now);
            }
            this.slots[index].interpret(out, turn.now, &mut this.iteration);
            if matches!(event, Some(Event::Timeout { .. })) {
                // The other due timers must fire before any message, so the next turn does both.
                this.current.fired += 1;
                return Ok(None);
            }
            this.current.delivered += 1;
            // Messages that arrived during the step need a new reading of the clock.
            if this.is_out_of_time() || was_overtaken { Ok(None) } else { this.deliver() }
        })
        .inspect_err(|_| self.end())
    }

    /// Completes a turn after its last step: submits its saves, and sends its messages.
    ///
    /// # Errors
    /// As for [`turn`](Self::turn).
    pub fn end_turn(&mut self) -> Result<Next, DriverError> {
        self.finish().inspect_err(|_| self.end())
    }

    /// Returns whether an actor has yet to catch up after a turn that ran out of time.
    pub fn is_behind(&self) -> bool {
        self.backlog.is_open
    }

    /// Returns the number of the oldest commit that was not durable in the last turn, if any.
    pub fn awaited_commit(&self) -> Option<u64> {
        Some(self.iteration.durable + 1).filter(|next| *next < self.iteration.commit)
    }

    /// Returns whether to handle a message in a detached step.
    pub(super) fn detaches(&self, Waiting { index, msg, .. }: &Waiting<A::Msg>) -> bool {
        let subject = self.iteration.shaper.as_ref().zip(self.slots[*index].state.as_deref());
        self.may_detach(*index)
            && subject.is_some_and(|(shaper, state)| shaper.may_take_long(state, msg))
    }

    /// Returns whether to fire an actor's timer in a detached step.
    pub(super) fn detaches_timer(&self, index: usize, timer: &A::Timer) -> bool {
        let state = self.slots[index].state.as_deref();
        self.may_detach(index) && state.is_some_and(|it| (self.timer_may_take_long)(it, timer))
    }

    fn may_detach(&self, index: usize) -> bool {
        self.current.began.is_some() && self.backlog.actor.is_none_or(|actor| actor == index)
    }

    pub(super) fn detach(&mut self, waiting: Waiting<A::Msg>) -> Detached<A> {
        let Waiting { index, src, msg, .. } = waiting;
        self.iteration.running = self.iteration.shaper.as_ref().and_then(|it| it.request(&msg));
        let observer = self.observer.as_ref().filter(|it| it.wants(&msg));
        let observed = observer.map(|_| Input::Message(src, msg.clone()));
        self.take_out(index, Input::Message(src, msg), observed)
    }

    pub(super) fn detach_timer(&mut self, index: usize, timer: A::Timer) -> Detached<A> {
        self.take_out(index, Input::Timer(timer.clone()), Some(Input::Timer(timer)))
    }

    fn take_out(
        &mut self,
        index: usize,
        input: Input<A>,
        observed: Option<Input<A>>,
    ) -> Detached<A> {
        self.backlog.actor = Some(index);
        Detached {
            slot: self.slots.take(index),
            input: Some(input),
            observed,
            out: Out::new(),
            panic: None,
            turn: self.current,
        }
    }
}
