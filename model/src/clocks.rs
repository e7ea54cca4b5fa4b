//! The agreement on the time by which keys expire.
//!
//! An expiry cannot be undone, so no single wall clock decides it. A node keeps the time as an
//! offset from its monotonic clock, and asks its peers for their wall clocks in rounds. An answer
//! was read at some moment of its round trip, so it gives an *interval* of offsets, as in Marzullo
//! and Owicki, "Maintaining the time in a distributed system" (PODC '83).
//!
//! A quorum has at least two clocks, and so a right one. If a quorum is ahead of the node's time,
//! the time moves forward just until that is no longer so, and likewise backward. It therefore
//! never moves past the right clocks, whatever a wrong one says and however late an answer is.
//! Otherwise the time follows the monotonic clock. A node that starts has no time until a quorum
//! has answered, and two clocks bound it closely from each side. Nothing is stored.
//!
//! The time is within half of [`MARGIN`] of the true time: 10 ms for the error of a right clock,
//! 30 ms for a start or a round trip, and 10 ms for drift. `model/tests/clocks.rs` checks that.
//!
//! This module is no part of the released API.

use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

/// A time, or the difference of two, in microseconds.
pub type Micros = i64;

/// The most by which a key ends early, under the assumptions in `docs/guarantees.md`.
pub const MARGIN: Micros = 100_000;

/// The longest prompt round trip, and the most by which a first time misses the right clocks.
pub const PRECISION: Micros = 30_000;

/// The pause between two rounds of questions, and the age at which an answer no longer counts.
pub const ROUND: Micros = 1_000_000;

/// The pause between two rounds while the node waits for a quorum.
const RETRY: Micros = 50_000;

/// The distance from a new time within which a quorum of clocks has to be.
const SPREAD: Micros = 5_000_000;

/// The number of late answers in a row that shows a peer to be far away.
const FAR: u8 = 8;

/// The number of rounds without an answer after which a node that serves alone trusts its clock.
const SILENT_ROUNDS: u8 = 10;

/// A message between timekeepers. `sent` is the monotonic time of the node that asks.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Msg {
    Question { sent: Micros },
    Answer { sent: Micros, wall: Micros },
}

/// A rule that a mutant lacks.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Rule {
    /// A quorum has two clocks, also where one coordinator is a majority.
    TwoClocks,
    /// A quorum is a majority of the clocks that answered in the last round.
    Majority,
    /// An answer stands for its whole round trip.
    RoundTrip,
    /// An answer counts for one round.
    Fresh,
    /// A first time needs bounds that are close to each other.
    NarrowStart,
    /// The time stays while clocks disagree.
    Holdover,
    /// The time follows a quorum backward too.
    StepBack,
    /// Clocks that are far from each other are no quorum.
    Spread,
    /// Only a node that serves alone trusts its own clock.
    Alone,
}

/// The actor. Its fields are the inputs of one step, so a node sets them before each.
#[derive(Clone, Debug, Default)]
pub struct Timekeeper {
    /// The other nodes whose clocks count.
    pub peers: Vec<Id>,
    /// The fewest nodes that keep the cluster serving.
    pub quorum: usize,
    /// Whether this node takes writes without any other.
    pub serves_alone: bool,
    /// The reading of the monotonic clock.
    pub monotonic: Micros,
    /// The reading of the wall clock at the same moment, since 1970.
    pub wall: Micros,
    /// The missing rule, in a mutant.
    pub without: Option<Rule>,
}

/// The lowest and the highest offset that a wall clock may have from the monotonic clock.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Interval(pub Micros, pub Micros);

impl Interval {
    /// Returns how far the clock is ahead of `offset` at least. That is negative if it is behind.
    pub fn ahead_of(self, offset: Micros) -> Micros {
        offset.clamp(self.0, self.1).saturating_sub(offset)
    }
}

/// A timekeeper's state.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct State {
    /// The agreed time, as an offset from the monotonic clock.
    pub agreed: Option<Micros>,
    /// The offset of the node's own clock, while it serves alone and no peer answers.
    pub fallback: Option<Micros>,
    /// Each peer's last answer, with the time of its question.
    pub answers: BTreeMap<Id, (Interval, Micros)>,
    /// The number of peers that answered in the last round.
    pub heard: usize,
    /// Each peer's late answers in a row, with the arrival of the last, until a time is agreed.
    pub late: BTreeMap<Id, (u8, Micros)>,
    /// The number of rounds for which the node has served alone without an answer.
    pub silent: u8,
}

impl State {
    /// Returns the node's time, as an offset from the monotonic clock.
    pub fn offset(&self) -> Option<Micros> {
        self.agreed.or(self.fallback)
    }

    /// Stops following the node's own clock, but keeps the time, since deadlines were set by it.
    fn end_fallback(&mut self) {
        (self.agreed, self.fallback, self.silent) = (self.offset(), None, 0);
    }
}

impl Timekeeper {
    /// Returns the offset of the node's own wall clock.
    pub fn own(&self) -> Micros {
        self.wall.saturating_sub(self.monotonic)
    }

    fn keeps(&self, rule: Rule) -> bool {
        self.without != Some(rule)
    }

    fn is_fresh(&self, sent: Micros) -> bool {
        (0..ROUND).contains(&self.monotonic.saturating_sub(sent)) || !self.keeps(Rule::Fresh)
    }

    fn begin_round(&self, state: &mut State, out: &mut Out<Self>) {
        state.heard = state.answers.len();
        state.answers.retain(|_, (_, sent)| self.is_fresh(*sent));
        if self.peers.is_empty() {
            (state.agreed, state.silent) = (None, SILENT_ROUNDS);
        } else if self.serves_alone || !self.keeps(Rule::Alone) {
            state.silent = SILENT_ROUNDS.min(state.silent + 1);
        } else {
            state.end_fallback();
        }
        state.fallback = (state.silent == SILENT_ROUNDS).then(|| self.own());
        out.broadcast(&self.peers, &Msg::Question { sent: self.monotonic });
        let waits = state.agreed.is_none() && !self.peers.is_empty();
        let pause = Duration::from_micros(if waits { RETRY } else { ROUND }.unsigned_abs());
        out.set_timer((), pause..pause);
    }

    fn on_answer(&self, state: &mut State, peer: Id, sent: Micros, wall: Micros) {
        state.end_fallback();
        let earliest = if self.keeps(Rule::RoundTrip) { sent } else { self.monotonic };
        let mut clock =
            Interval(wall.saturating_sub(self.monotonic), wall.saturating_sub(earliest));
        // Nodes that are far apart would never get a first time, so they favour their own clocks.
        if self.is_far(state, peer, sent) {
            let nearest = self.own().max(clock.0).min(clock.1);
            clock = Interval(nearest, nearest);
        }
        state.answers.insert(peer, (clock, sent));
        state.answers.retain(|_, (_, sent)| self.is_fresh(*sent));
        let held = state.agreed.filter(|_| self.keeps(Rule::Holdover));
        state.agreed = self.decide(state, held).or(held);
        if state.agreed.is_some() {
            state.late.clear();
        }
    }

    /// Counts a peer's late answers, and returns whether there were [`FAR`] in a row. Round trips
    /// that overlap count once, since one pause delays them all.
    fn is_far(&self, state: &mut State, peer: Id, sent: Micros) -> bool {
        if self.monotonic - sent <= PRECISION {
            state.late.remove(&peer);
            return false;
        }
        let (count, arrival) = state.late.entry(peer).or_insert((0, sent));
        if sent >= *arrival {
            (*count, *arrival) = (count.saturating_add(1), self.monotonic);
        }
        *count >= FAR
    }

    /// Returns the offset that a quorum supports and that is nearest to the one `held`, or at a
    /// start to that of the node's own clock.
    fn decide(&self, state: &State, held: Option<Micros>) -> Option<Micros> {
        let answers = state.answers.values().map(|(clock, _)| *clock);
        let mut clocks: Vec<_> = answers.chain([Interval(self.own(), self.own())]).collect();
        let heard = if self.keeps(Rule::Majority) { state.heard } else { 0 };
        let majority = clocks.len().max(heard + 1) / 2 + 1;
        let quorum = self.quorum.max(if self.keeps(Rule::TwoClocks) { majority } else { 1 });
        clocks.sort_by_key(|clock| clock.1);
        let upper = clocks.get(quorum - 1)?.1;
        // One of any two clocks is right, so two bound the error of a first time.
        let pair = quorum.min(2);
        let from = clocks[pair - 1].1.saturating_sub(PRECISION);
        clocks.sort_by_key(|clock| clock.0);
        let lower = clocks[clocks.len() - quorum].0;
        let to = clocks[clocks.len() - pair].0.saturating_add(PRECISION);

        let is_narrow = from <= to || !self.keeps(Rule::NarrowStart);
        let before = held.or(is_narrow.then(|| self.own().max(from).min(to)))?;
        let may_go_back = held.is_none() || self.keeps(Rule::StepBack);
        let offset = if may_go_back { before.min(upper) } else { before }.max(lower);
        let near = clocks.iter().filter(|it| it.ahead_of(offset).saturating_abs() <= SPREAD);
        (near.count() >= quorum || !self.keeps(Rule::Spread)).then_some(offset)
    }
}

impl Actor for Timekeeper {
    type Msg = Msg;
    type State = State;
    /// Fires when the next round is due.
    type Timer = ();
    type Random = ();
    type Storage = ();

    fn on_start(&self, _: Id, _: &Option<()>, out: &mut Out<Self>) -> State {
        let mut state = State::default();
        self.begin_round(&mut state, out);
        state
    }

    fn on_msg(&self, _: Id, state: &mut Cow<'_, State>, src: Id, msg: Msg, out: &mut Out<Self>) {
        match msg {
            Msg::Question { sent } => out.send(src, Msg::Answer { sent, wall: self.wall }),
            Msg::Answer { sent, wall } if self.is_fresh(sent) && self.peers.contains(&src) => {
                self.on_answer(state.to_mut(), src, sent, wall);
            }
            Msg::Answer { .. } => {}
        }
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<'_, State>, (): &(), out: &mut Out<Self>) {
        self.begin_round(state.to_mut(), out);
    }
}

#[cfg(test)]
mod tests;
