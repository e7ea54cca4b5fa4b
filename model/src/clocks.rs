//! Clock agreement: how nodes agree on the time that is used to expire keys.
//!
//! An expiry cannot be undone, so no single wall clock decides it. A node keeps the time as an
//! offset from its monotonic clock, and asks its peers for their wall clocks in rounds. A peer
//! reads its clock at some point during the round trip, so each answer gives an *interval* of
//! offsets, as in Marzullo and Owicki, "Maintaining the time in a distributed system" (PODC '83).
//!
//! A quorum has at least two clocks, so it includes a correct clock. If a quorum is ahead of the
//! node's time, the time moves forward just until no quorum is ahead, and likewise backward. It
//! therefore never moves past the correct clocks, whatever a faulty clock reports and however late
//! an answer is. Otherwise the time follows the monotonic clock. After startup, a node has no
//! agreed time until a quorum has answered and two clocks bound the time closely from each side.
//! Nothing is persisted.
//!
//! The time is within half of [`MARGIN`] of the true time: 10 ms for the error of a correct clock,
//! 30 ms for the initial estimate or a round trip, and 10 ms for drift. `chainring check clocks`
//! checks that.
//!
//! Nodes of different chains may share a machine, so only the clocks of one chain vote. A node
//! whose peers' clocks give it no time *adopts* the time of a peer that has one. That adds at most
//! [`ADOPTION_ERROR`], and is no vote: the node still answers with its wall clock.
//!
//! This module is not part of the released API.

mod mutants;

use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::Duration;

/// A timestamp or a time difference, in microseconds.
pub type Micros = i64;

/// The maximum time by which a key can expire early, under the assumptions in `docs/guarantees.md`.
pub const MARGIN: Micros = 100_000;

/// The round-trip time above which an answer counts as late. Also the maximum distance of a node's
/// initial agreed time from the correct clocks.
pub const PRECISION: Micros = 30_000;

/// The maximum distance of an adopted time from the agreed time that it stems from.
pub const ADOPTION_ERROR: Micros = 15_000;

/// The interval between rounds of clock queries, and the age at which an answer expires.
pub const ROUND: Micros = 1_000_000;

/// The interval between rounds of clock queries while the node has no agreed time.
const RETRY: Micros = 50_000;

/// A new agreed time is accepted only if a quorum of clocks is within this distance of it.
const SPREAD: Micros = 5_000_000;

/// The number of consecutive late answers after which a peer is assumed to have a slow link.
const FAR: u8 = 8;

/// The number of unanswered rounds of clock queries after which a node falls back to its own clock,
/// if it can accept writes without its peers.
const SILENT_ROUNDS: u8 = 10;

/// A clock query or its answer. `sent` is the querying node's monotonic time when it sent the
/// query.
#[derive(Clone, Copy, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub enum Msg {
    Question {
        sent: Micros,
    },
    Answer {
        sent: Micros,
        wall: Micros,
    },
    /// Asks for a time to adopt. An earlier release ignores this.
    TimeQuestion {
        sent: Micros,
    },
    /// The sender's time, and its distance from an agreed time at most.
    TimeAnswer {
        sent: Micros,
        time: Micros,
        error: Micros,
    },
}

/// A rule of clock agreement that a mutant can disable.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Rule {
    /// A quorum has at least two clocks, even if a single coordinator is a majority.
    TwoClocks,
    /// A quorum is a majority of the clocks that answered in the last round.
    Majority,
    /// A peer may have read its clock at any point during the round trip.
    RoundTrip,
    /// A peer's clock reading expires after one round.
    Fresh,
    /// The initial time is accepted only if its lower and upper bounds are close together.
    NarrowStart,
    /// A node keeps its last agreed offset while the clocks disagree.
    Holdover,
    /// The agreed time moves backward if a quorum of clocks is behind it.
    StepBack,
    /// Clocks that are far apart do not form a quorum.
    Spread,
    /// A node falls back to its own clock only if it can accept writes without its peers.
    Alone,
    /// Only the nodes of one chain vote.
    OneChain,
    /// A node without a time adopts a peer's.
    Adoption,
    /// The round trips over which a time was adopted are short in sum.
    AdoptionBound,
    /// A node answers a clock query with its wall clock, and not with an adopted time.
    NoSecondVote,
}

/// The clock agreement actor. Its fields are inputs, which the node updates before each step.
#[derive(Clone, Debug, Default)]
pub struct Timekeeper {
    /// The other nodes whose clocks take part in the agreement.
    pub peers: Vec<Id>,
    /// The minimum number of nodes that the cluster needs to serve requests.
    pub quorum: usize,
    /// Whether this node can accept writes without any other node.
    pub serves_alone: bool,
    /// The reading of the monotonic clock.
    pub monotonic: Micros,
    /// The reading of the wall clock at the same moment, since 1970.
    pub wall: Micros,
    /// The disabled rule, if this actor is a mutant.
    pub without: Option<Rule>,
}

/// The lowest and the highest offset that a wall clock may have from the monotonic clock.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct Interval(pub Micros, pub Micros);

impl Interval {
    /// Returns the signed distance from `offset` to this interval: positive if the clock is ahead,
    /// negative if it is behind, and 0 if the interval contains `offset`.
    pub fn ahead_of(self, offset: Micros) -> Micros {
        offset.clamp(self.0, self.1).saturating_sub(offset)
    }
}

/// A timekeeper's state.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct State {
    /// The agreed time, as an offset from the monotonic clock.
    pub agreed: Option<Micros>,
    /// The offset of the node's own wall clock. It is set only while the node can accept writes
    /// alone and no peer answers.
    pub fallback: Option<Micros>,
    /// Each peer's latest clock offset, with the monotonic time at which the query was sent.
    pub answers: BTreeMap<Id, (Interval, Micros)>,
    /// The number of peers that answered in the last round.
    pub heard: usize,
    /// For each peer, the number of consecutive late answers and the arrival time of the latest.
    /// Cleared once a time is agreed.
    pub late: BTreeMap<Id, (u8, Micros)>,
    /// The number of consecutive rounds in which the node served alone and no peer answered.
    pub silent: u8,
    /// A peer's time as an offset, and the error that adopting it has added. Cleared once a time is
    /// agreed.
    pub adopted: Option<(Micros, Micros)>,
    /// Whether the time stems from the node's own clock alone. No peer adopts such a time.
    pub is_unconfirmed: bool,
}

impl State {
    /// Returns the node's time, as an offset from the monotonic clock.
    pub fn offset(&self) -> Option<Micros> {
        self.agreed.or(self.adopted.map(|(offset, _)| offset)).or(self.fallback)
    }

    /// Stops following the node's own wall clock. Keeps the current offset, because keys' expiry
    /// times were computed from it.
    fn end_fallback(&mut self) {
        if self.agreed.is_none() && self.adopted.is_none() {
            (self.agreed, self.is_unconfirmed) = (self.fallback, self.fallback.is_some());
        }
        (self.fallback, self.silent) = (None, 0);
    }
}

impl Timekeeper {
    /// Chooses the peers of a node of `chain` among the other nodes, each given with its chain. A
    /// node that is or serves alone has only the other chains' clocks to go by.
    pub fn choose_peers(&mut self, chain: u32, others: &[(Id, u32)]) {
        let has_own = others.iter().any(|(_, its)| *its == chain) && self.keeps(Rule::OneChain);
        let votes = others.iter().filter(|(_, its)| *its == chain || !has_own || self.serves_alone);
        self.peers = votes.map(|(peer, _)| *peer).collect();
    }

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
            (state.agreed, state.adopted, state.silent) = (None, None, SILENT_ROUNDS);
        } else if self.serves_alone || !self.keeps(Rule::Alone) {
            state.silent = SILENT_ROUNDS.min(state.silent + 1);
        } else {
            state.end_fallback();
        }
        state.fallback = (state.silent == SILENT_ROUNDS).then(|| self.own());
        out.broadcast(&self.peers, &Msg::Question { sent: self.monotonic });
        if state.agreed.is_none() && state.heard > 0 && self.keeps(Rule::Adoption) {
            out.broadcast(&self.peers, &Msg::TimeQuestion { sent: self.monotonic });
        }
        let waits = state.agreed.is_none() && !self.peers.is_empty();
        let pause = Duration::from_micros(if waits { RETRY } else { ROUND }.unsigned_abs());
        out.set_timer((), pause..pause);
    }

    fn on_answer(&self, state: &mut State, peer: Id, sent: Micros, wall: Micros) {
        state.end_fallback();
        let earliest = if self.keeps(Rule::RoundTrip) { sent } else { self.monotonic };
        let mut clock =
            Interval(wall.saturating_sub(self.monotonic), wall.saturating_sub(earliest));
        // Over a slow link the interval is always too wide to yield an initial time, so narrow it
        // to the point nearest to this node's own clock.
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
            state.adopted = None;
        }
        state.is_unconfirmed = state.is_unconfirmed && self.decide(state, None).is_none();
    }

    fn on_time_question(&self, state: &State, peer: Id, sent: Micros, out: &mut Out<Self>) {
        let agreed = state.agreed.filter(|_| !state.is_unconfirmed).map(|offset| (offset, 0));
        if let Some((offset, error)) = agreed.or(state.adopted) {
            out.send(
                peer,
                Msg::TimeAnswer { sent, time: self.monotonic.saturating_add(offset), error },
            );
        }
    }

    /// Adopts a peer's time, as of the middle of the round trip. An adopted time then changes only
    /// if a peer's agreed time has moved away from it.
    fn on_time_answer(&self, state: &mut State, sent: Micros, time: Micros, error: Micros) {
        let half = (self.monotonic - sent + 1) / 2;
        let (offset, sum) = (time.saturating_sub(sent + half), error.saturating_add(half));
        let is_close = (0..=ADOPTION_ERROR).contains(&sum) || !self.keeps(Rule::AdoptionBound);
        let is_news = state.adopted.is_none_or(|(held, held_error)| {
            error == 0 && held.saturating_sub(offset).saturating_abs() > held_error + half
        });
        if state.agreed.is_none() && is_close && is_news {
            state.adopted = Some((offset, sum));
        }
    }

    /// Counts a peer's late answers, and returns whether there were [`FAR`] in a row. Round trips
    /// that overlap count once, since a single process pause delays them all.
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

    /// Returns the quorum-supported clock offset that is nearest to the current offset, `held`. At
    /// startup, `held` is `None` and the offset of the node's own clock takes its place.
    fn decide(&self, state: &State, held: Option<Micros>) -> Option<Micros> {
        let answers = state.answers.values().map(|(clock, _)| *clock);
        let mut clocks: Vec<_> = answers.chain([Interval(self.own(), self.own())]).collect();
        let heard = if self.keeps(Rule::Majority) { state.heard } else { 0 };
        let majority = clocks.len().max(heard + 1) / 2 + 1;
        let quorum = self.quorum.max(if self.keeps(Rule::TwoClocks) { majority } else { 1 });
        clocks.sort_by_key(|clock| clock.1);
        let upper = clocks.get(quorum - 1)?.1;
        // At most one clock is assumed faulty, so two clocks bound the error of the initial time.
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
    /// Fires when the next round of clock queries should start.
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
            Msg::Question { sent } => {
                let wall = mutants::second_vote(self, state).unwrap_or(self.wall);
                out.send(src, Msg::Answer { sent, wall });
            }
            Msg::TimeQuestion { sent } => self.on_time_question(state, src, sent, out),
            Msg::Answer { sent, .. } | Msg::TimeAnswer { sent, .. }
                if !self.is_fresh(sent) || !self.peers.contains(&src) => {}
            Msg::Answer { sent, wall } => self.on_answer(state.to_mut(), src, sent, wall),
            Msg::TimeAnswer { sent, time, error } => {
                self.on_time_answer(state.to_mut(), sent, time, error)
            }
        }
    }

    fn on_timeout(&self, _: Id, state: &mut Cow<'_, State>, (): &(), out: &mut Out<Self>) {
        self.begin_round(state.to_mut(), out);
    }
}

#[cfg(test)]
mod tests;
