//! Chooses the next move of a walk.
//!
//! If all moves were equally likely, every message would arrive soon, and a run would be much like
//! one in a healthy network. So moves have weights that span many orders of magnitude, and a
//! low-weight move waits until nearly everything else has happened. Each run randomly chooses which
//! moves get low weights:
//!
//! - some kinds of message on some links, and some timers and disks;
//! - some kinds of message everywhere, once one of them has made its receiver save;
//! - all messages from and to an actor that has stalled in the middle of a broadcast.
//!
//! The last two leave writes half done, which is where most bugs of a replicated store are. A
//! timer's weight drops each time it fires, so routine messages do not fill the run.

use super::live::{Link, Live, Move, MoveOf};
use super::{Walked, kind};
use crate::checker::intern::Mix;
use crate::checker::state::Internable;
use crate::history::{History, Recorder};
use crate::simulate::dice::SeededRng;
use chainring_model::prune::Prune;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hasher;

/// The base-2 logarithm of an undelayed message's weight in the random choice of the next move.
/// Each unit of *delay* halves the weight.
const FULL: u64 = 48;

/// The number of times that a message's selection weight is halved if its sender or receiver has
/// stalled.
const STALLED: u64 = 36;

/// Maximum number of messages in flight. Above this limit, messages are dropped at random.
const NETWORK: usize = 100;

/// The names of the timers that time out an operation or suspect a member.
const GIVING_UP: [&str; 2] = ["Deadline", "Suspect"];

/// The timers that only resend a request.
const REPEATING: [&str; 7] = ["Resend", "Retry", "Follow", "Fetch", "Drive", "Learn", "Silence"];

/// A walk's random settings and observations for one kind (enum variant) of message or timer.
struct Kind {
    name: String,
    /// The number of times that the selection weight of a timer of this kind is halved.
    delay: u64,
    has_had_effect: bool,
    has_caused_save: bool,
    /// Whether all messages of this kind are delayed once any of them has made its receiver save to
    /// disk.
    trickles: bool,
    /// Whether a sender may stall after a message of this kind has made its receiver save to disk.
    stalls: bool,
}

/// The random parameters of one walk. Probabilities are in parts per million.
struct Odds {
    /// The percentage of links that are slow.
    slow: u64,
    /// The maximum delay of a slow link. Each unit of delay halves a message's selection weight.
    spread: u64,
    /// The probabilities that a kind of message has [`Kind::trickles`] and [`Kind::stalls`] set,
    /// respectively.
    trickle: u64,
    stall: u64,
    /// The next three fields are the base delay of timers, the extra delay of [`REPEATING`] timers,
    /// and the delay of [`GIVING_UP`] timers. Each unit halves a timer's selection weight.
    timer: u64,
    repeating: u64,
    giving_up: u64,
    /// The delay added to a timer each time it fires, which makes it less likely to fire again. The
    /// added delay is reset when a message makes the timer's actor save to disk.
    tiring: u64,
    /// Whether disk syncs can be delayed like messages. If not, a pending sync is more likely to be
    /// chosen than any other move.
    slow_disks: bool,
    /// The probabilities per move of choosing new slow links, and of a crash.
    redraw: u64,
    crash: u64,
    /// The probabilities that a message is duplicated, and that it is lost.
    duplicate: u64,
    loss: u64,
}

/// The random scheduler that chooses a walk's moves.
pub(super) struct Chance {
    rng: SeededRng,
    odds: Odds,
    /// The hash salt that decides which links are slow.
    salt: u64,
    /// The kinds of message and timer seen so far. Index 0 stands for crashes.
    kinds: Vec<Kind>,
    /// A bit set of the stalled actors.
    stalled: u64,
    /// The timers that have fired, with one entry per firing.
    fired: Vec<Link>,
    /// The sender, receiver and kind of the most recently chosen message or timer.
    chosen: Link,
    /// The number of crashes that are left, if they are bounded.
    crashes: Option<u8>,
}

/// Returns an id's bit in [`Chance::stalled`]. An id of 64 or more shares the bit of a lower one,
/// which only changes the weights of its messages.
fn bit(id: u8) -> u64 {
    1 << (id % 64)
}

impl Odds {
    fn draw(rng: &mut SeededRng) -> Self {
        Odds {
            slow: rng.pick(&[0, 10, 10, 25]),
            spread: rng.pick(&[16, 20]),
            trickle: rng.pick(&[0, 0, 350_000]),
            stall: rng.pick(&[0, 500_000, 500_000]),
            timer: rng.pick(&[2, 4, 8, 8]),
            repeating: rng.pick(&[4, 12, 24]),
            giving_up: rng.pick(&[8, 14, 20, 40, 40]),
            tiring: rng.pick(&[6, 16, 16]),
            slow_disks: rng.below(3) == 0,
            redraw: rng.pick(&[0, 0, 10_000]),
            crash: rng.pick(&[0, 0, 3_000, 15_000]),
            duplicate: rng.pick(&[0, 50_000, 200_000]),
            loss: rng.pick(&[0, 0, 50_000]),
        }
    }
}

impl Chance {
    pub fn new(mut rng: SeededRng, crashes: Option<u8>) -> Self {
        let (mut odds, salt) = (Odds::draw(&mut rng), rng.below(u64::MAX));
        if crashes.is_some() {
            // Such a system has few operations, so its runs are short.
            odds.crash = rng.pick(&[5_000, 20_000, 60_000]);
        }
        let (kinds, fired, chosen) = (Vec::new(), Vec::new(), Link::default());
        let mut chance = Chance { rng, odds, salt, kinds, stalled: 0, fired, chosen, crashes };
        chance.place_of("crash".to_string());
        chance
    }

    /// Returns the kinds of the moves that had an effect.
    pub fn kinds(self) -> BTreeSet<String> {
        self.kinds.into_iter().filter(|kind| kind.has_had_effect).map(|kind| kind.name).collect()
    }

    /// Chooses a move, or returns `None` if none is enabled.
    pub fn next<A>(&mut self, walked: &Walked<A>, live: &mut Live<A>) -> Option<MoveOf<A>>
    where
        A: Prune + Internable,
        History: Recorder<A::Msg>,
    {
        self.admit(live);
        if self.rng.chance(self.odds.redraw) {
            self.salt = self.rng.below(u64::MAX);
        }
        self.chosen = Link::default();
        let crash_targets = &walked.model.crash_targets;
        let down = crash_targets.iter().copied().find(|id| live.down[usize::from(*id)]);
        if down.is_some() && self.rng.below(4) == 0 {
            return down.map(Move::Recover);
        }
        if down.is_none() && self.crashes != Some(0) && self.rng.chance(self.odds.crash) {
            self.crashes = self.crashes.map(|left| left - 1);
            return Some(Move::Crash(self.rng.pick(crash_targets)));
        }
        let messages = live.network.iter().map(|(envelope, link)| {
            let is_outside = usize::from(envelope.src) >= live.states.len();
            let delay = if is_outside { self.odds.timer + 3 } else { 0 };
            link.filter(|_| walked.may_arrive(live, envelope))
                .map_or(0, |it| self.weight(it, delay))
        });
        let timers = || {
            let timers = live.timers.iter().enumerate();
            timers.flat_map(|(id, timers)| timers.iter().map(move |timer| (Id::from(id), timer)))
        };
        let of_timers = timers().map(|(id, (timer, link))| {
            let may_fire =
                (walked.model.measured)(id, timer).is_none() || live.clock.may_fire(id, timer);
            let is_allowed = |link: &Link| {
                let kind = &self.kinds[usize::from(link.kind)].name;
                walked.bounds.as_ref().is_none_or(|bounds| bounds.allow(live, kind))
            };
            link.filter(|link| may_fire && is_allowed(link)).map_or(0, |it| self.timer_weight(it))
        });
        let disks = (0..).zip(&live.unsynced).map(|(id, unsynced)| match () {
            () if unsynced.is_empty() => 0,
            () if self.odds.slow_disks => self.weight(Link { src: id, dst: id, kind: 0 }, 2),
            () => 4 << FULL,
        });
        let weights: Vec<_> = messages.chain(of_timers).chain(disks).collect();
        let Some(place) = self.pick(&weights) else { return down.map(Move::Recover) };
        if let Some((envelope, link)) = live.network.get(place) {
            self.chosen = (*link)?;
            return Some(Move::Deliver(envelope.clone()));
        }
        let place = place - live.network.len();
        let Some((id, (timer, link))) = timers().nth(place) else {
            return Some(Move::Sync(Id::from(place - timers().count())));
        };
        self.chosen = (*link)?;
        self.fired.push(self.chosen);
        Some(Move::Fire(id, timer.clone()))
    }

    /// Updates the selection weights and the network after a move. A delivered message is usually
    /// removed. Messages from an operator or a failure detector usually stay for redelivery, and so
    /// does a `Scan`, which a modelled client never resends.
    pub fn settle<A: Internable>(
        &mut self,
        live: &mut Live<A>,
        chosen: &MoveOf<A>,
        is_taken: bool,
    ) {
        let link = self.chosen;
        let kind = &mut self.kinds[usize::from(link.kind)];
        kind.has_had_effect |= is_taken && !matches!(chosen, Move::Sync(_));
        let Move::Deliver(envelope) = chosen else { return };
        self.stalled &= !(bit(link.src) | bit(link.dst));
        if is_taken && live.is_ahead_of_disk(envelope.dst) {
            kind.has_caused_save = true;
            self.fired.retain(|timer| timer.src != link.dst);
            if kind.stalls && self.rng.below(3) > 0 {
                self.stalled |= bit(link.src);
            }
        }
        let stays = match () {
            () if usize::from(envelope.src) >= live.states.len() => 800_000,
            () if kind.name == "Scan" => 600_000,
            () => self.odds.duplicate,
        };
        if !self.rng.chance(stays) {
            live.network.retain(|(other, of)| *of != Some(link) || other != envelope);
        }
    }

    /// Assigns a [`Link`] to each new message and timer, and drops some messages at random.
    fn admit<A: Internable>(&mut self, live: &mut Live<A>) {
        live.network.retain_mut(|(envelope, link)| {
            link.is_some() || {
                *link = Some(self.link(envelope.src, envelope.dst, &envelope.msg));
                !self.rng.chance(self.odds.loss)
            }
        });
        while live.network.len() > NETWORK {
            live.network.remove(self.rng.below(NETWORK as u64) as usize);
        }
        for (id, timers) in live.timers.iter_mut().enumerate() {
            for (timer, link) in timers.iter_mut().filter(|(_, link)| link.is_none()) {
                *link = Some(self.link(id.into(), id.into(), timer));
            }
        }
    }

    /// Builds the [`Link`] of a message or timer. A protocol has fewer than 256 kinds of message
    /// and timer. Ids that are equal in their lowest byte share their links' weights.
    fn link(&mut self, src: Id, dst: Id, value: &dyn Debug) -> Link {
        let kind = self.place_of(kind(value)) as u8;
        Link { src: usize::from(src) as u8, dst: usize::from(dst) as u8, kind }
    }

    /// Returns the index in `kinds` of the message or timer kind `name`, adding it if it is new.
    fn place_of(&mut self, name: String) -> usize {
        self.kinds.iter().position(|known| known.name == name).unwrap_or_else(|| {
            let delay = match &name.as_str() {
                name if GIVING_UP.contains(name) => self.odds.giving_up,
                name if REPEATING.contains(name) => self.odds.timer + self.odds.repeating,
                _ => self.odds.timer,
            };
            let [trickles, stalls] =
                [self.odds.trickle, self.odds.stall].map(|odds| self.rng.chance(odds));
            let (has_had_effect, has_caused_save) = (false, false);
            self.kinds.push(Kind {
                name,
                delay,
                has_had_effect,
                has_caused_save,
                trickles,
                stalls,
            });
            self.kinds.len() - 1
        })
    }

    /// Returns the weight with which a move on this link is chosen. Each unit of `delay` halves the
    /// weight.
    fn weight(&self, Link { src, dst, kind }: Link, delay: u64) -> u64 {
        let mut mix = Mix::default();
        mix.write_u64(self.salt ^ u64::from_le_bytes([src, dst, kind, 0, 0, 0, 0, 0]));
        let (drawn, kind) = (mix.finish(), &self.kinds[usize::from(kind)]);
        let more = match () {
            () if self.stalled & (bit(src) | bit(dst)) != 0 => STALLED,
            () if kind.trickles && kind.has_caused_save => self.odds.spread,
            () if drawn % 100 < self.odds.slow => 1 + (drawn >> 32) % self.odds.spread,
            () => 0,
        };
        1 << FULL.saturating_sub(delay + more)
    }

    fn timer_weight(&self, link: Link) -> u64 {
        let fired = self.fired.iter().filter(|fired| **fired == link).count() as u64;
        self.weight(link, self.kinds[usize::from(link.kind)].delay + self.odds.tiring * fired)
    }

    /// Picks an index with probability proportional to its weight, or `None` if all weights are 0.
    fn pick(&mut self, weights: &[u64]) -> Option<usize> {
        let mut left = self.rng.below(weights.iter().sum());
        weights.iter().position(|weight| {
            let is_here = left < *weight;
            left = left.wrapping_sub(*weight);
            is_here
        })
    }
}
