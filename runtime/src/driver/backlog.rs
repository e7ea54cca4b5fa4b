//! The messages that wait for an actor that has fallen behind.
//!
//! They are kept apart, so that other actors' messages pass them. Clients' requests come last, so
//! that leases and acknowledgements pass those too.

use std::collections::VecDeque;
use std::time::Duration;

use hashbrown::HashSet;
use stateright::actor::Actor;

use super::inbox::Waiting;
use super::shaper::{RequestId, is_repeated};
use super::{DriverConfig, Shaper};

/// After a turn of at least `LONG_TURN`, requests wait until the actor is ready and has no work
/// in flight, for at most `MAX_HOLD`. So before the next long step it can renew its lease, and
/// answer the last one.
const LONG_TURN: Duration = Duration::from_millis(50);
const MAX_HOLD: Duration = Duration::from_millis(250);

pub(super) struct Backlog<Msg> {
    /// The index of the one actor whose steps may be long, once it is known.
    pub actor: Option<usize>,
    /// Whether that actor's messages go through the backlog. Invariant: if not, it is empty.
    pub is_open: bool,
    /// Messages other than requests.
    urgent: VecDeque<Waiting<Msg>>,
    requests: VecDeque<(RequestId, Waiting<Msg>)>,
    /// The ids in `requests`.
    ids: HashSet<RequestId>,
    /// Until when requests wait if the actor is not idle.
    hold_until: Duration,
    /// Whether the last call of `pop` held the requests back.
    is_holding: bool,
    free_bytes: usize,
    max_messages: usize,
}

impl<Msg> Backlog<Msg> {
    /// Creates a backlog with the same limits as the inbox.
    pub fn new(config: &DriverConfig) -> Self {
        Backlog {
            actor: None,
            is_open: false,
            urgent: VecDeque::new(),
            requests: VecDeque::new(),
            ids: HashSet::new(),
            hold_until: Duration::ZERO,
            is_holding: false,
            free_bytes: config.inbox_bytes,
            max_messages: config.inbox_messages,
        }
    }

    /// Opens the backlog after a turn that has run out of time.
    pub fn fall_behind(&mut self, took: Duration, now: Duration) {
        (self.is_open, self.is_holding) = (true, false);
        if took >= LONG_TURN {
            self.hold_until = now + took.min(MAX_HOLD);
        }
    }

    /// Adds a message, unless it repeats a waiting request. Returns `false` if there is no room.
    /// There always is for local messages other than requests, since actors rely on their delivery.
    pub fn push(&mut self, waiting: Waiting<Msg>, request: Option<RequestId>) -> bool {
        let is_full = self.urgent.len() + self.requests.len() >= self.max_messages;
        if waiting.bytes > self.free_bytes || is_full && (waiting.bytes > 0 || request.is_some()) {
            return false;
        }
        if request.is_none_or(|id| self.ids.insert(id)) {
            self.free_bytes -= waiting.bytes;
            self.is_holding = false;
            match request {
                Some(id) => self.requests.push_back((id, waiting)),
                None => self.urgent.push_back(waiting),
            }
        } else if waiting.is_fetched
            && let Some((_, copy)) = self.requests.iter_mut().rfind(|it| Some(it.0) == request)
        {
            copy.is_fetched = true;
        }
        true
    }

    /// Takes the next message, and closes the backlog if there is none.
    pub fn pop<A: Actor<Msg = Msg>>(
        &mut self,
        shaper: &dyn Shaper<A>,
        is_idle: impl FnOnce() -> bool,
        now: Duration,
    ) -> Option<Waiting<Msg>> {
        while let Some(waiting) = self.urgent.pop_front() {
            self.free_bytes += waiting.bytes;
            if !is_repeated(shaper, &waiting, &self.urgent) {
                return Some(waiting);
            }
        }
        self.is_holding = now < self.hold_until && !is_idle();
        if self.is_holding {
            return None;
        }
        self.hold_until = Duration::ZERO;
        self.is_open = !self.requests.is_empty();
        let (id, waiting) = self.requests.pop_front()?;
        self.ids.remove(&id);
        self.free_bytes += waiting.bytes;
        Some(waiting)
    }

    /// Returns when [`Self::pop`] has to be called next.
    pub fn due(&self) -> Option<Duration> {
        self.is_open.then_some(if self.is_holding { self.hold_until } else { Duration::ZERO })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_retry_that_takes_the_place_of_a_fetched_request_counts_as_fetched() {
        let (mut backlog, src) = (Backlog::new(&DriverConfig::default()), 0_usize.into());
        for (seq, is_fetched) in [(1, false), (2, false), (1, true), (1, false)] {
            let waiting = Waiting { is_fetched, ..Waiting::new(0, src, Box::new(()), 0) };
            assert!(backlog.push(waiting, Some((src, 0, seq))));
        }
        assert!(backlog.requests.iter().map(|it| it.1.is_fetched).eq([true, false]));
    }
}
