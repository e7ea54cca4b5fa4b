//! A harness for unit tests, which delivers events to one actor and returns its messages.

use stateright::actor::{Actor, Command, Id, Out};
use std::borrow::Cow;
use std::ops::Range;
use std::time::Duration;

/// An actor that has started, with its disk and its timers.
pub(crate) struct Solo<A: Actor> {
    pub actor: A,
    pub id: Id,
    pub state: A::State,
    /// The store as last saved.
    pub disk: Option<A::Storage>,
    /// The timers that are set, each with its duration.
    timers: Vec<(A::Timer, Range<Duration>)>,
}

/// The messages of a step, each with its receiver's id.
pub(crate) type Sent<A> = Vec<(usize, <A as Actor>::Msg)>;

impl<A: Actor> Solo<A> {
    /// Starts an actor with this id from this store.
    pub fn start(actor: A, id: usize, store: A::Storage) -> Self {
        let (id, disk, mut out) = (Id::from(id), Some(store), Out::new());
        let state = actor.on_start(id, &disk, &mut out);
        let mut solo = Solo { actor, id, state, disk, timers: Vec::new() };
        solo.perform(out);
        solo
    }

    /// Crashes the actor, and restarts it from its saved store.
    pub fn restart(&mut self) -> Sent<A> {
        let mut out = Out::new();
        self.timers.clear();
        self.state = self.actor.on_start(self.id, &self.disk, &mut out);
        self.perform(out)
    }

    /// Delivers a message from `src`, and returns the messages that the actor sends.
    pub fn hears(&mut self, src: usize, msg: A::Msg) -> Sent<A> {
        let (mut state, mut out) = (Cow::Borrowed(&self.state), Out::new());
        self.actor.on_msg(self.id, &mut state, Id::from(src), msg, &mut out);
        self.state = state.into_owned();
        self.perform(out)
    }

    /// Tells whether a message would cause no change of state and no output.
    pub fn ignores(&self, src: usize, msg: A::Msg) -> bool {
        let (mut state, mut out) = (Cow::Borrowed(&self.state), Out::new());
        self.actor.on_msg(self.id, &mut state, Id::from(src), msg, &mut out);
        *state == self.state && out.is_empty()
    }

    /// Fires a timer, which must be set.
    #[track_caller]
    pub fn fires(&mut self, timer: A::Timer) -> Sent<A> {
        assert!(self.timer(&timer).is_some(), "{timer:?} is not among {:?}", self.timers);
        self.cancel(&timer);
        let (mut state, mut out) = (Cow::Borrowed(&self.state), Out::new());
        self.actor.on_timeout(self.id, &mut state, &timer, &mut out);
        self.state = state.into_owned();
        self.perform(out)
    }

    /// Returns a timer's duration, if it is set.
    pub fn timer(&self, timer: &A::Timer) -> Option<Range<Duration>> {
        self.timers.iter().find(|(set, _)| set == timer).map(|(_, lasts)| lasts.clone())
    }

    /// Cancels a timer, so that a test can see whether the next step sets it again.
    pub fn cancel(&mut self, timer: &A::Timer) {
        self.timers.retain(|(set, _)| set != timer);
    }

    fn perform(&mut self, out: Out<A>) -> Sent<A> {
        let mut sent = Vec::new();
        for command in out {
            match command {
                Command::Send(dst, msg) => sent.push((dst.into(), msg)),
                Command::Save(store) => self.disk = Some(store),
                Command::SetTimer(timer, lasts) => {
                    self.cancel(&timer);
                    self.timers.push((timer, lasts));
                }
                Command::CancelTimer(timer) => self.cancel(&timer),
                Command::ChooseRandom(..) => unreachable!("no protocol chooses at random"),
            }
        }
        sent
    }
}
