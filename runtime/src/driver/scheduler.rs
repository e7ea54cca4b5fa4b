//! Lets a [`Scheduler`] choose each step, instead of the clock and the order of arrival.
//!
//! Real processes with real disks can thus reproduce a run of a model. The scheduler controls only
//! the timing and order of events, as an arbitrary network and clock could. It may deliver a
//! message twice, or fire a timer as soon as it is set.

use std::fmt::Debug;
use std::time::Duration;

use stateright::actor::{Actor, Id};

use super::inbox::Waiting;
use super::slot::Alarm;
use super::{DriverError, Loop, Outbox};

/// A possible next step: delivering a message or firing a timer.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Offer {
    /// The message's sender; `None` for a timer.
    pub src: Option<Id>,
    /// The actor that would take the step.
    pub id: Id,
    /// The message or timer in `Debug` format.
    pub what: String,
    /// The time at which the timer would fire without a scheduler; `None` for a message.
    pub due: Option<Duration>,
}

/// The step that a scheduler has chosen.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Choice {
    /// Index of the chosen step in the `offers` passed to `Scheduler::choose`.
    pub place: usize,
    /// Whether to consume the message. Otherwise it can be delivered again.
    pub is_last: bool,
}

/// Chooses the order in which a driver's actors take their steps.
pub trait Scheduler: Send {
    /// Returns whether the actors may start. It is polled every few milliseconds until it returns
    /// `true`.
    fn may_start(&mut self) -> bool {
        true
    }

    /// Chooses the next step, or `None` to be polled again in a few milliseconds. The previous
    /// step's output is already durable and sent.
    fn choose(&mut self, offers: &[Offer]) -> Option<Choice>;
}

/// Interval at which the scheduler is polled.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(2);

impl<A: Actor + 'static, O: Outbox<A::Msg>> Loop<A, O> {
    /// Runs the steps that the scheduler chooses, until it chooses none.
    pub(super) fn run_scheduled(
        &mut self,
        scheduler: &mut dyn Scheduler,
        now: Duration,
    ) -> Result<(), DriverError> {
        loop {
            self.outbox.flush();
            for waiting in self.iteration.queue.drain(..) {
                let is_same = |known: &Waiting<A::Msg>| {
                    (known.index, known.src, &known.msg)
                        == (waiting.index, waiting.src, &waiting.msg)
                };
                if !self.in_flight.iter().any(is_same) {
                    self.in_flight.push(waiting);
                }
            }
            let timers = self.timers();
            let fires = timers.iter().map(|(index, timer, due)| Offer {
                src: None,
                id: self.slots[*index].id,
                what: format!("{timer:?}"),
                due: Some(*due),
            });
            let deliveries = self.in_flight.iter().map(|Waiting { index, src, msg, .. }| Offer {
                src: Some(*src),
                id: self.slots[*index].id,
                what: format!("{msg:?}"),
                due: None,
            });
            let offers: Vec<_> = fires.chain(deliveries).collect();
            let Some(Choice { place: index, is_last }) = scheduler.choose(&offers) else {
                return Ok(());
            };
            match index.checked_sub(timers.len()) {
                None => {
                    let (index, timer, _) = timers[index].clone();
                    self.slots[index].deadlines.cancel(&Alarm::Timer(timer.clone()));
                    self.run_alarm(index, Alarm::Timer(timer), now);
                }
                Some(message) => self.deliver_chosen(message, is_last, now),
            }
            self.count_turn(1);
            self.submit_and_sync()?;
        }
    }

    /// Delivers the in-flight message with this index, and removes it if `is_last`.
    fn deliver_chosen(&mut self, message: usize, is_last: bool, now: Duration) {
        let Waiting { index, src, msg, .. } = &self.in_flight[message];
        let waiting = Waiting::new(*index, *src, msg.clone(), 0);
        if is_last {
            self.in_flight.remove(message);
        }
        let barrier = self.iteration.releases.barrier;
        self.iteration.at_barrier = barrier(&self.slots[waiting.index].actor, &waiting.msg);
        self.handle(waiting, now);
        self.iteration.at_barrier = false;
    }

    /// Returns each active timer with its actor's index and its deadline.
    fn timers(&self) -> Vec<(usize, A::Timer, Duration)> {
        let mut timers = Vec::new();
        for (index, slot) in self.slots.iter().enumerate() {
            for (due, alarm) in slot.deadlines.iter() {
                if let Alarm::Timer(timer) = alarm {
                    timers.push((index, timer.clone(), due));
                }
            }
        }
        timers
    }
}
