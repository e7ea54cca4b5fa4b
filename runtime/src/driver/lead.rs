//! Lets a [`Lead`] choose each step, instead of the clock and the order of arrival.
//!
//! Real processes with real disks can thus reproduce a run of a model. The scheduler controls only
//! the timing and order of events, as an arbitrary network and clock could. It may deliver a
//! message twice, or fire a timer as soon as it is set.

use std::fmt::Debug;
use std::time::Duration;

use stateright::actor::{Actor, Id};

use super::inbox::Waiting;
use super::seat::Alarm;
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
    /// The timer's normal deadline; `None` for a message.
    pub due: Option<Duration>,
}

/// The step that a scheduler has chosen.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub struct Choice {
    /// Index of the chosen offer.
    pub place: usize,
    /// Whether to consume the message. Otherwise it can be delivered again.
    pub is_last: bool,
}

/// Chooses the order in which a driver's actors take their steps.
pub trait Lead: Send {
    /// Returns whether the actors may start. It is polled every few milliseconds until then.
    fn may_start(&mut self) -> bool {
        true
    }

    /// Chooses the next step, or `None` to be polled again in a few milliseconds. The previous
    /// step's output is already durable and sent.
    fn choose(&mut self, offers: &[Offer]) -> Option<Choice>;
}

/// Interval at which the scheduler is polled.
pub(super) const PAUSE: Duration = Duration::from_millis(2);

impl<A: Actor + 'static, O: Outbox<A::Msg>> Loop<A, O> {
    /// Runs the steps that the scheduler chooses, until it chooses none.
    pub(super) fn follow(&mut self, lead: &mut dyn Lead, now: Duration) -> Result<(), DriverError> {
        loop {
            self.outbox.flush();
            for waiting in self.hand.queue.drain(..) {
                let is_same = |known: &Waiting<A::Msg>| {
                    (known.place, known.src, &known.msg)
                        == (waiting.place, waiting.src, &waiting.msg)
                };
                if !self.under_way.iter().any(is_same) {
                    self.under_way.push(waiting);
                }
            }
            let timers = self.timers();
            let fires = timers.iter().map(|(place, timer, due)| Offer {
                src: None,
                id: self.seats[*place].id,
                what: format!("{timer:?}"),
                due: Some(*due),
            });
            let hears = self.under_way.iter().map(|Waiting { place, src, msg, .. }| Offer {
                src: Some(*src),
                id: self.seats[*place].id,
                what: format!("{msg:?}"),
                due: None,
            });
            let offers: Vec<_> = fires.chain(hears).collect();
            let Some(Choice { place, is_last }) = lead.choose(&offers) else { return Ok(()) };
            match place.checked_sub(timers.len()) {
                None => {
                    let (place, timer, _) = timers[place].clone();
                    self.seats[place].deadlines.cancel(&Alarm::Timer(timer.clone()));
                    self.ring(place, Alarm::Timer(timer), now);
                }
                Some(message) => self.hear(message, is_last, now),
            }
            self.count_turn(1);
            self.settle_turn()?;
        }
    }

    /// Delivers the in-flight message with this index, and removes it if `is_last`.
    fn hear(&mut self, message: usize, is_last: bool, now: Duration) {
        let Waiting { place, src, msg, .. } = &self.under_way[message];
        let waiting = Waiting { place: *place, src: *src, msg: msg.clone(), bytes: 0 };
        if is_last {
            self.under_way.remove(message);
        }
        let barrier = self.hand.releases.barrier;
        self.hand.at_barrier = barrier(&self.seats[waiting.place].actor, &waiting.msg);
        self.handle(waiting, now);
        self.hand.at_barrier = false;
    }

    /// Returns each active timer with its actor's index and its deadline.
    fn timers(&self) -> Vec<(usize, A::Timer, Duration)> {
        let mut timers = Vec::new();
        for (place, seat) in self.seats.iter().enumerate() {
            for (due, alarm) in seat.deadlines.iter() {
                if let Alarm::Timer(timer) = alarm {
                    timers.push((place, timer.clone(), due));
                }
            }
        }
        timers
    }
}
