//! The actor that agrees on the time.

mod mutants;

use super::{ADOPTION_ERROR, Interval, Micros, Msg, PRECISION, ROUND, State};
use crate::rule::{Keeps, Rule, Rules};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::time::Duration;

/// The interval between rounds of clock queries while the node has no agreed time.
const RETRY: Micros = 50_000;

/// A new agreed time is accepted only if a quorum of clocks is within this distance of it.
const SPREAD: Micros = 5_000_000;

/// The number of consecutive late answers after which a peer is assumed to have a slow link.
const FAR: u8 = 8;

/// The number of unanswered rounds of clock queries after which a node falls back to its own clock,
/// if it can accept writes without its peers.
const SILENT_ROUNDS: u8 = 10;

/// How often a node checks its clock's slew, and how much of that begins a round. At chrony's rate,
/// the slew then stays within 10 ms until answers that take 30 ms have arrived.
const SLEW_INTERVAL: Micros = 50_000;
const MAX_SLEW: Micros = 2_000;

/// The actor's timer. It fires for each check of the slew, until the next round begins.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub struct NextRound {
    /// The monotonic time at which the round begins at the latest.
    pub due: Micros,
    /// The slew when the last round began.
    slew: Micros,
}

impl NextRound {
    /// A timer that begins a round whenever it fires.
    pub const NOW: Self = NextRound { due: Micros::MIN, slew: 0 };
}

/// The clock agreement actor. Its fields are inputs, which the node updates before each step.
#[derive(Clone, Debug, Default)]
pub struct ClockActor {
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
    /// How far the monotonic clock is ahead of the hardware's clock, which no time daemon adjusts.
    pub slew: Micros,
    /// The rules that it keeps.
    pub rules: Rules,
}

impl ClockActor {
    /// Chooses the peers of a node of `chain` among the other nodes, each given with its chain. A
    /// node that is or serves alone has only the other chains' clocks to go by.
    pub fn choose_peers(&mut self, chain: u32, others: &[(Id, u32)]) {
        let has_own =
            others.iter().any(|(_, its)| *its == chain) && self.rules.keeps(Rule::ClocksOfOneChain);
        let votes = others.iter().filter(|(_, its)| *its == chain || !has_own || self.serves_alone);
        self.peers = votes.map(|(peer, _)| *peer).collect();
    }

    /// Returns the offset of the node's own wall clock.
    pub fn own(&self) -> Micros {
        self.wall.saturating_sub(self.monotonic)
    }

    /// Returns whether this timer begins a round if it fires now.
    pub fn is_due(&self, next: &NextRound) -> bool {
        let is_slewed = (self.slew - next.slew).abs() >= MAX_SLEW;
        self.monotonic >= next.due || is_slewed && self.rules.keeps(Rule::SlewBeginsRound)
    }

    fn await_round(&self, next: NextRound, out: &mut Out<Self>) {
        let pause = SLEW_INTERVAL.min(next.due - self.monotonic);
        let pause = Duration::from_micros(pause.unsigned_abs());
        out.set_timer(next, pause..pause);
    }

    fn is_fresh(&self, sent: Micros) -> bool {
        (0..ROUND).contains(&self.monotonic.saturating_sub(sent))
            || !self.rules.keeps(Rule::ReadingsFresh)
    }

    fn begin_round(&self, state: &mut State, out: &mut Out<Self>) {
        state.heard = state.answers.len();
        state.answers.retain(|_, (_, sent)| self.is_fresh(*sent));
        if self.peers.is_empty() {
            (state.agreed, state.adopted, state.silent) = (None, None, SILENT_ROUNDS);
        } else if self.serves_alone || !self.rules.keeps(Rule::OwnClockIfAlone) {
            state.silent = SILENT_ROUNDS.min(state.silent + 1);
        } else {
            state.end_fallback();
        }
        state.fallback = (state.silent == SILENT_ROUNDS).then(|| self.own());
        out.broadcast(&self.peers, &Msg::Question { sent: self.monotonic });
        if state.agreed.is_none() && state.heard > 0 && self.rules.keeps(Rule::TimeAdopted) {
            out.broadcast(&self.peers, &Msg::TimeQuestion { sent: self.monotonic });
        }
        let waits = state.agreed.is_none() && !self.peers.is_empty();
        let due = self.monotonic.saturating_add(if waits { RETRY } else { ROUND });
        self.await_round(NextRound { due, slew: self.slew }, out);
    }

    fn on_answer(&self, state: &mut State, peer: Id, sent: Micros, wall: Micros) {
        state.end_fallback();
        let earliest = if self.rules.keeps(Rule::RoundTripCounted) { sent } else { self.monotonic };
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
        let held = state.agreed.filter(|_| self.rules.keeps(Rule::OffsetHeld));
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
        let is_close =
            (0..=ADOPTION_ERROR).contains(&sum) || !self.rules.keeps(Rule::AdoptionBound);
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
        let heard = if self.rules.keeps(Rule::MajorityOfClocks) { state.heard } else { 0 };
        let majority = clocks.len().max(heard + 1) / 2 + 1;
        let quorum = self.quorum.max(if self.rules.keeps(Rule::TwoClocks) { majority } else { 1 });
        clocks.sort_by_key(|clock| clock.1);
        let upper = clocks.get(quorum - 1)?.1;
        // At most one clock is assumed faulty, so two clocks bound the error of the initial time.
        let pair = quorum.min(2);
        let from = clocks[pair - 1].1.saturating_sub(PRECISION);
        clocks.sort_by_key(|clock| clock.0);
        let lower = clocks[clocks.len() - quorum].0;
        let to = clocks[clocks.len() - pair].0.saturating_add(PRECISION);

        let is_narrow = from <= to || !self.rules.keeps(Rule::NarrowStart);
        let before = held.or(is_narrow.then(|| self.own().max(from).min(to)))?;
        let may_go_back = held.is_none() || self.rules.keeps(Rule::TimeStepsBack);
        let offset = if may_go_back { before.min(upper) } else { before }.max(lower);
        let near = clocks.iter().filter(|it| it.ahead_of(offset).saturating_abs() <= SPREAD);
        (near.count() >= quorum || !self.rules.keeps(Rule::ClocksClose)).then_some(offset)
    }
}

impl Actor for ClockActor {
    type Msg = Msg;
    type State = State;
    type Timer = NextRound;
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

    fn on_timeout(&self, _: Id, state: &mut Cow<'_, State>, next: &NextRound, out: &mut Out<Self>) {
        if self.is_due(next) {
            self.begin_round(state.to_mut(), out);
        } else {
            self.await_round(*next, out);
        }
    }
}

#[cfg(test)]
mod tests;
