//! Holds back the [promises of absent keys](crate::ring::promises), and releases those that came in
//! groups as groups again.

use super::Held;
use crate::extension::{Extension, Packet};
use crate::ring::Msg;
use crate::ring::RingState;
use crate::ring::group::{KeyPromise, MAX_KEYS, PromiseKeys};
use crate::ring::promises::{Arrival, Promises};
use stateright::actor::Envelope;
use std::collections::VecDeque;
use std::time::Duration;

#[derive(Debug)]
pub(super) struct HeldPromises {
    promises: Promises<Promise>,
    /// The released messages, in the order in which the gateway has to get them.
    ready: VecDeque<Held>,
}

#[derive(Debug)]
enum Promise {
    Alone(Held),
    Grouped(Envelope<KeyPromise>),
}

impl Default for HeldPromises {
    fn default() -> Self {
        HeldPromises { promises: Promises::new(None), ready: VecDeque::new() }
    }
}

impl HeldPromises {
    /// Keeps a promise, or those of a group that have to wait. Returns the rest.
    pub fn hold<S>(
        &mut self,
        state: &RingState<S>,
        mut sent: Held,
        round_trip: Duration,
        now: Duration,
    ) -> Option<Box<Packet<Msg>>> {
        self.promises.round_trip = round_trip;
        let Envelope { src, dst, .. } = sent;
        if let Packet::Extension(Extension::PromiseKeys(answer)) = &mut *sent.msg {
            let passed = std::mem::take(&mut answer.promises).into_iter().filter_map(|msg| {
                let arrival = Arrival::in_group(state, &msg);
                let promise = Promise::Grouped(Envelope { src, dst, msg });
                match self.promises.hold(src, arrival, promise, now)? {
                    Promise::Grouped(sent) => Some(sent.msg),
                    Promise::Alone(_) => None,
                }
            });
            answer.promises = passed.collect();
            return Some(sent.msg);
        }
        let arrival = sent.msg.released().and_then(|msg| Arrival::of(state, msg));
        let Some(arrival) = arrival else { return Some(sent.msg) };
        match self.promises.hold(src, arrival, Promise::Alone(sent), now)? {
            Promise::Alone(sent) => Some(sent.msg),
            Promise::Grouped(_) => None,
        }
    }

    /// Returns the next message for the gateway, if its time has come.
    pub fn release(&mut self, now: Duration) -> Option<Held> {
        // The promises of an attempt follow each other, and must keep their order.
        let mut last = None;
        while let Some(promise) = self.promises.release(now) {
            let (attempt, place) = match promise {
                Promise::Alone(sent) => {
                    let Packet::Released(Msg::Promise(it)) = &*sent.msg else { continue };
                    let attempt = it.ballot;
                    self.ready.push_back(sent);
                    (attempt, self.ready.len() - 1)
                }
                Promise::Grouped(sent) => {
                    let attempt = sent.msg.ballot;
                    let after = last.filter(|(of, _)| *of == attempt).map(|(_, place)| place + 1);
                    (attempt, self.add_to_group(sent, after.unwrap_or(0)))
                }
            };
            last = Some((attempt, place));
        }
        self.ready.pop_front()
    }

    /// Adds a promise to the first group of its sender from the place `first` on, or to a new one.
    /// Returns that group's place.
    fn add_to_group(
        &mut self,
        Envelope { src, dst, msg }: Envelope<KeyPromise>,
        first: usize,
    ) -> usize {
        for (place, sent) in self.ready.iter_mut().enumerate().skip(first) {
            if let Packet::Extension(Extension::PromiseKeys(group)) = &mut *sent.msg
                && sent.src == src
                && group.promises.len() < MAX_KEYS
            {
                group.promises.push(msg);
                return place;
            }
        }
        let group = PromiseKeys { promises: vec![msg], ..PromiseKeys::default() };
        let msg = Box::new(Packet::Extension(Extension::PromiseKeys(group)));
        self.ready.push_back(Envelope { src, dst, msg });
        self.ready.len() - 1
    }

    /// Returns when [`Self::release`] has a message.
    pub fn due(&self) -> Option<Duration> {
        self.ready.front().map(|_| Duration::ZERO).or(self.promises.due())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::gateway::groups::tests::promise;

    #[test]
    fn a_full_group_takes_no_more_keys() {
        let mut this = HeldPromises::default();
        let sent = || Envelope { src: 0.into(), dst: 1.into(), msg: promise(0, None, None) };
        (0..MAX_KEYS).for_each(|_| assert_eq!(this.add_to_group(sent(), 0), 0));
        assert_eq!(this.add_to_group(sent(), 0), 1);
    }
}
