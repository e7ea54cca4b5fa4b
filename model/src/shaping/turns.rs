//! Lets distant gateways of a ring take turns in writing a key.
//!
//! Any rival's ballot ruins an attempt, which lasts two round trips. Random backoff then wastes
//! most of the time. But a node that is a replica of the key sees its rivals' requests. It waits
//! while an attempt is open. When it sees the `Accept`, the next recent writer in the order of ids
//! starts at once, and each later one leaves time to see whether those before it do.

use super::link::{LONG, Network};
use crate::kv::Key;
use crate::ring::Ballot;
use crate::ring::place::position;
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::ops::DerefMut;
use std::time::Duration;

/// For how many round trips a gateway counts as a writer of a key.
const RECENT: u32 = 12;

/// How long a key is remembered at least.
const MEMORY: Duration = Duration::from_secs(1);

/// Maximum number of keys that are remembered.
const MAX_KEYS: usize = 4096;

/// Access to a node's [`Turns`], which its shaper shares with its client.
pub trait Rivals {
    fn turns(&mut self) -> impl DerefMut<Target = Turns>;
}

impl Rivals for Turns {
    fn turns(&mut self) -> impl DerefMut<Target = Turns> {
        self
    }
}

/// The recent attempts that a node's replica has seen.
#[derive(Debug, Default)]
pub struct Turns {
    /// By the position of the key. Two keys with one position would only delay each other.
    keys: BTreeMap<u64, Writers>,
    /// When to forget idle keys.
    purge: Duration,
    /// When the last request arrived.
    latest: Duration,
}

#[derive(Debug, Default)]
struct Writers {
    /// When each gateway's last request arrived.
    seen: Vec<(Id, Duration)>,
    /// The highest ballot, and whether its `Accept` has arrived.
    newest: (Ballot, bool),
    /// When `newest` last changed.
    at: Duration,
}

impl Turns {
    /// Returns whether the gateway `own` may have to wait for its turn to write a key. The shaper
    /// holds only single writes, so such a key stays out of groups.
    pub fn may_delay(&self, key: &Key, own: Id, network: &impl Network) -> bool {
        self.turn(key, own, network, self.latest) > Some(self.latest)
    }

    /// Records a `Prepare` or an `Accept`.
    pub(super) fn note(&mut self, key: &Key, ballot: Ballot, is_accept: bool, now: Duration) {
        self.latest = now;
        let is_full = self.keys.len() >= MAX_KEYS;
        if is_full || now >= self.purge {
            // Keys with one writer make room first.
            self.keys.retain(|_, it| now < it.at + MEMORY && (!is_full || it.seen.len() > 1));
            if self.keys.len() > MAX_KEYS / 2 {
                self.keys.clear();
            }
            self.purge = now + MEMORY;
        }
        let writers = self.keys.entry(position(key)).or_default();
        writers.seen.retain(|(id, _)| *id != ballot.gateway);
        writers.seen.push((ballot.gateway, now));
        if (ballot, is_accept) > writers.newest {
            (writers.newest, writers.at) = ((ballot, is_accept), now);
        }
    }

    /// Returns when the gateway `own` may begin an attempt, or should ask again. Returns `None` if
    /// it has no distant rival.
    pub(super) fn turn(
        &self,
        key: &Key,
        own: Id,
        network: &impl Network,
        now: Duration,
    ) -> Option<Duration> {
        let Writers { seen, newest: (ballot, is_accepted), at } = self.keys.get(&position(key))?;
        let is_rival = |(id, at): &&(Id, Duration)| {
            *id != own && now < *at + network.round_trip([*id]) * RECENT
        };
        let rivals = Vec::from_iter(seen.iter().filter(is_rival).map(|(id, _)| *id));
        let round_trip = network.round_trip(rivals.iter().copied());
        // The last writer comes last.
        let place = |id: Id| (id <= ballot.gateway, id);
        let ahead = rivals.iter().filter(|id| place(**id).lt(&place(own))).count() as u32;
        let open = if *is_accepted { Duration::ZERO } else { round_trip * 2 };
        let turn = *at + open + round_trip * ahead * 3 / 2;
        (round_trip >= LONG).then(|| turn.min(now + round_trip / 8))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shaping::link::tests::ms;

    fn note(this: &mut Turns, key: usize, (gateway, n): (usize, u64), is_accept: bool, now: u64) {
        let ballot = Ballot { n, gateway: gateway.into(), ..Ballot::default() };
        this.note(&key.to_string().into_bytes().into(), ballot, is_accept, ms(now));
    }

    fn turn(this: &Turns, own: usize, round_trip: u64, now: u64) -> Option<Duration> {
        this.turn(&"0".into(), own.into(), &[round_trip; 3], ms(now))
    }

    #[test]
    fn writers_follow_the_highest_ballot_in_the_order_of_their_ids() {
        let mut this = Turns::default();
        [(0, 1), (1, 3), (2, 2)].into_iter().for_each(|it| note(&mut this, 0, it, false, 100));
        let turns = |this: &Turns| [2, 0, 1].map(|own| turn(this, own, 40, 400).unwrap());
        assert_eq!(turns(&this), [180, 240, 300].map(ms));
        [140, 150].into_iter().for_each(|now| note(&mut this, 0, (1, 3), true, now));
        assert_eq!(turns(&this), [140, 200, 260].map(ms));
        assert_eq!(turn(&this, 0, 40, 150), Some(ms(155)));
    }

    #[test]
    fn a_rival_counts_once_however_often_it_writes() {
        let mut this = Turns::default();
        [(0, 1), (0, 2), (2, 3)].into_iter().for_each(|it| note(&mut this, 0, it, true, 100));
        assert_eq!(turn(&this, 1, 40, 400), Some(ms(160)));
    }

    #[test]
    fn only_a_recent_and_distant_writer_is_a_rival() {
        let mut this = Turns::default();
        note(&mut this, 0, (1, 1), true, 100);
        let cases = [(0, 5, 159), (0, 5, 160), (0, 4, 100), (1, 5, 100)];
        let turns = cases.map(|(own, round_trip, now)| turn(&this, own, round_trip, now));
        assert_eq!(turns, [Some(ms(100)), None, None, None]);
    }

    #[test]
    fn idle_keys_are_forgotten_and_the_rest_are_bounded() {
        let mut this = Turns::default();
        for (now, left) in [(0, 1), (1, 2), (1000, 2), (1999, 3), (2000, 2)] {
            note(&mut this, now, (0, 1), true, now as u64);
            assert_eq!(this.keys.len(), left);
        }
        for (contended, left) in [(2048, 2049), (2049, 1)] {
            let mut this = Turns::default();
            (0..contended).for_each(|key| note(&mut this, key, (1, 1), true, 0));
            (0..=MAX_KEYS).for_each(|key| note(&mut this, key, (0, 1), true, 0));
            assert_eq!(this.keys.len(), left);
        }
    }
}
