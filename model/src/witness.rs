//! What the nodes of a cluster remember of each other's disks.
//!
//! Every protocol here rests on one sentence: a disk keeps what was synced. A node that starts with
//! last week's copy of its directory breaks it, and nothing on that disk says so. It has forgotten
//! votes, promises and entries that others rely on. But *others* can know better. So each node has
//! a *witness* beside its actors, and asks the witnesses of the others before any of its actors
//! starts.
//!
//! | message | from → to | purpose |
//! |---|---|---|
//! | [`Grown`](Msg::Grown) | disk → its witness | the disk has more records now |
//! | [`Ask`](Msg::Ask) | witness → witness | my disk is that far: how far have you seen it? |
//! | [`Answer`](Msg::Answer) | witness → witness | that far |
//!
//! # The protocol
//!
//! 1. A disk has a [`DiskHistory`]: which store it is, how many records it has had, and how many of
//!    them it had at each of the last starts of its node. A start is on the disk before the witness
//!    says a word and before the node writes a record.
//! 2. A witness that is asked remembers how far it has seen the asker's disk: a [`Mark`], which is
//!    a start and a number of records. It saves that before it answers. A past that lacks the mark
//!    changes nothing, so a disk that went back cannot talk a witness out of what it has seen.
//! 3. A witness that starts asks all others, and its node waits. If another witness has seen
//!    records that the past of the disk lacks, or another store, the disk *went back in time*, and
//!    the node does not start.
//! 4. If some are silent, the node does not wait for ever: it has to start while another one is
//!    down. Its witness goes on asking. If it learns later that the disk went back, the node ends.
//!    Meanwhile the node [ignores](RollbackDetector::ignored) the nodes that have not answered. So
//!    it gets no lease and no vote from a node that would refuse its disk.
//! 5. As the disk grows, its witness asks again, until each of the others has seen how far it is. A
//!    witness that it did not know of, and that asks, is one of the others from then on: its node
//!    has joined.
//!
//! A past lacks a mark where it has another start in the place of the seen one, or went on from
//! there with fewer records:
//!
//! ```text
//! seen            start 1 ──────── 400 ── start 2 ────────── 900
//! an older copy   start 1 ──────── 400 ── start 3 ── 700 ── start 4 ──── 1100   lacks 500 records
//! ```
//!
//! Answers to an earlier start do not count: they are of a time when the others had seen less. So
//! each start has a number of its own, drawn at random, as a disk that went back cannot count.
//!
//! # What no witness can see
//!
//! - All disks went back together, or all nodes that knew better are lost, or silent.
//! - A copy lacks the records of the last moment before a crash alone. A disk tells its witness
//!   that it has grown about once a second, and when its node stops; not with each write. (A member
//!   of a chain finds that out from the others, if it lacks a committed entry.)
//! - A node served with an older copy while all that knew better were silent, and started
//!   [`STARTS`] times before it heard one of them: a past goes no farther back.

use crate::mechanism::{Intact, Keeps, Mechanism, Mechanisms, Rule, Rules, Without, impl_keeps};
use crate::release::Release;
use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

// Names of earlier releases.
pub use self::{
    DiskHistory as Past, RollbackDetector as Witness, RollbackDetectorState as WitnessState,
};

/// How many starts a disk remembers.
pub const STARTS: usize = 32;

/// What a disk has been through.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct DiskHistory {
    /// Which store it is: drawn when it was made.
    pub store: u128,
    /// The last starts of its node, oldest first; at most [`STARTS`], and at least one.
    pub starts: Vec<Start>,
    /// How many records it has had.
    pub records: u64,
}

/// A start of a node, as its disk remembers it.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Start {
    /// Which one. No two starts have the same number, whatever the disk says.
    pub number: u64,
    /// How many records the disk had then.
    pub began: u64,
}

/// How far a disk was seen.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Mark {
    /// Which store it was.
    pub store: u128,
    /// The number of the newest start of its node.
    pub start: u64,
    /// How many records it had had.
    pub records: u64,
}

impl DiskHistory {
    /// Notes that the node starts. This has to be durable before its witness runs.
    pub fn start(&mut self, number: u64) {
        if self.starts.len() >= STARTS {
            // One without a record says nothing, and goes before the oldest.
            let ends = self.starts.iter().skip(1).map(|start| start.began).chain([self.records]);
            let idle = self.starts.iter().zip(ends).position(|(start, end)| start.began == end);
            self.starts.remove(idle.unwrap_or(0));
        }
        self.starts.push(Start { number, began: self.records });
    }

    /// The number of the newest start.
    pub fn newest(&self) -> u64 {
        self.starts.last().map_or(0, |start| start.number)
    }

    /// How far the disk is, by the last start in which it had a record. A start without any, as one
    /// that was refused, says nothing that the disk as it was before would lack.
    pub fn mark(&self) -> Mark {
        let grown = self.starts.iter().rev().find(|start| start.began < self.records);
        let start = grown.map_or(self.newest(), |start| start.number);
        Mark { store: self.store, start, records: self.records }
    }
}

/// What a witness hears.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Msg {
    /// When the disk beside it has more records, which are durable.
    Grown(u64),
    /// When another witness has started, or its disk has grown.
    Ask(Ask),
    /// When another witness answers that.
    Answer(Answer),
}

/// A witness to another one, until it has an answer.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Ask {
    /// What its disk has been through.
    pub own: DiskHistory,
}

/// A witness that was asked.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Answer {
    /// The newest start in the [`Ask`].
    pub start: u64,
    /// The farthest that the asker's disk was seen.
    pub seen: Mark,
}

/// What a witness does after a while.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Timer {
    /// When some others have not answered: it asks them again.
    Again,
    /// When its node has waited long enough for those that are silent.
    Patience,
}

/// How long a witness waits for what.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Timeouts {
    /// For an answer, while its node waits.
    pub first: Range<Duration>,
    /// For an answer, later.
    pub again: Range<Duration>,
    /// For all answers, before its node starts without them.
    pub patience: Range<Duration>,
}

impl Default for Timeouts {
    fn default() -> Self {
        let millis = |from, to| Duration::from_millis(from)..Duration::from_millis(to);
        let (first, again, patience) = (millis(20, 30), millis(900, 1100), millis(1000, 1000));
        Timeouts { first, again, patience }
    }
}

/// What a witness starts from, and saves.
#[derive(Clone, Debug, Eq, Hash, PartialEq, Serialize, Deserialize)]
pub struct Memory {
    /// What the disk beside this witness has been through.
    pub own: DiskHistory,
    /// The farthest that the disk of each other node was seen.
    pub seen: BTreeMap<Id, Mark>,
}

/// What a witness has found out of the disk beside it.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Verdict {
    /// Nothing yet: its node waits.
    Open,
    /// No other witness that has answered has seen more of the disk than there is.
    Sound,
    /// Another one has.
    WentBack {
        /// Which witness.
        witness: Id,
        /// What it has seen.
        seen: Mark,
    },
}

/// What a witness knows.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct RollbackDetectorState {
    /// What it has saved last.
    pub memory: Memory,
    /// All other witnesses that it knows of.
    pub others: BTreeSet<Id>,
    /// Those that have not answered since it started.
    pub silent: BTreeSet<Id>,
    /// Those that have not said that they have seen how far the disk is.
    pub ignorant: BTreeSet<Id>,
    /// What it makes of the answers.
    pub verdict: Verdict,
}

/// A witness, as a value. Its state is a [`RollbackDetectorState`].
#[derive(Clone, Debug)]
pub struct RollbackDetector<M = Intact> {
    others: BTreeSet<Id>,
    timeouts: Timeouts,
    mechanisms: M,
    rules: Rules,
}

impl_keeps!(RollbackDetector<M>, rules);

impl RollbackDetector {
    /// The witness of a node, beside these others.
    pub fn new(others: impl IntoIterator<Item = Id>, timeouts: Timeouts) -> Self {
        RollbackDetector::with(others, timeouts, Intact)
    }
}

impl RollbackDetector<Without> {
    /// The mutant of this witness that breaks a rule.
    pub fn breaking(self, rule: Rule) -> Self {
        RollbackDetector { rules: Rules::without(rule), ..self }
    }
}

impl<M: Mechanisms> RollbackDetector<M> {
    /// A witness that has these mechanisms.
    pub fn with(others: impl IntoIterator<Item = Id>, timeouts: Timeouts, mechanisms: M) -> Self {
        let (others, rules) = (others.into_iter().collect(), Rules::default());
        RollbackDetector { others, timeouts, mechanisms, rules }
    }

    /// The witnesses whose nodes this one's node does not listen to: they might refuse its disk, or
    /// one has.
    pub fn ignored(&self, state: &RollbackDetectorState) -> BTreeSet<Id> {
        match state.verdict {
            Verdict::Sound if !self.keeps(Rule::SilentIgnored) => BTreeSet::new(),
            Verdict::Sound => state.silent.clone(),
            Verdict::Open | Verdict::WentBack { .. } => state.others.clone(),
        }
    }

    /// Whether a disk lacks something of what was seen of it. After the start that was seen, it
    /// went on from the fewest records that it had at any later one.
    fn lacks(&self, own: &DiskHistory, seen: Mark) -> bool {
        if seen.store != own.store {
            return self.keeps(Mechanism::StoresCompared);
        }
        let mut starts = &own.starts[..];
        if !self.keeps(Mechanism::StartsKept) {
            starts = &starts[starts.len().saturating_sub(1)..];
        }
        let same = starts.iter().position(|start| start.number == seen.start);
        let later = &starts[same.map_or(0, |at| at + 1)..];
        let later = later.iter().filter(|_| self.keeps(Mechanism::StartsCompared));
        let fewest = later.map(|start| start.began).min();
        seen.records > fewest.unwrap_or(own.records)
    }

    /// The disk has grown: all others are to know. If it has not, the node wants those asked again
    /// that do not know yet: it has heard one of them, or it is about to stop.
    fn on_grown(
        &self,
        state: &mut Cow<'_, RollbackDetectorState>,
        records: u64,
        out: &mut Out<Self>,
    ) {
        if records <= state.memory.own.records {
            return self.ask(state, out);
        }
        let state = state.to_mut();
        state.memory.own.records = records;
        out.save(state.memory.clone());
        state.ignorant.clone_from(&state.others);
        self.ask(state, out);
    }

    /// Another witness says how far its disk is, and asks how far it was seen.
    fn on_ask(
        &self,
        state: &mut Cow<'_, RollbackDetectorState>,
        src: Id,
        Ask { own: theirs }: Ask,
        out: &mut Out<Self>,
    ) {
        if !(1..=STARTS).contains(&theirs.starts.len()) {
            return; // no witness says that
        }
        let (before, mark) = (state.memory.seen.get(&src).copied(), theirs.mark());
        let is_kept = before.is_some_and(|before| {
            before == mark || self.lacks(&theirs, before) && self.keeps(Mechanism::MarksKept)
        });
        if !is_kept {
            let state = state.to_mut();
            state.memory.seen.insert(src, mark);
            if self.keeps(Mechanism::MarksSaved) {
                out.save(state.memory.clone());
            }
        }
        let seen = before.filter(|_| is_kept).unwrap_or(mark);
        out.send(src, Msg::Answer(Answer { start: theirs.newest(), seen }));
        if !state.others.contains(&src) && self.keeps(Mechanism::JoinedTold) {
            let state = state.to_mut();
            state.others.insert(src);
            state.ignorant.insert(src);
            self.ask(state, out);
        }
    }

    /// Another witness says how far it has seen the disk.
    fn on_answer(
        &self,
        state: &mut Cow<'_, RollbackDetectorState>,
        src: Id,
        answer: Answer,
        out: &mut Out<Self>,
    ) {
        if self.is_late(state, &answer) || !state.ignorant.contains(&src) {
            return;
        }
        let seen = answer.seen;
        let state = state.to_mut();
        state.silent.remove(&src);
        if self.lacks(&state.memory.own, seen) {
            state.verdict = Verdict::WentBack { witness: src, seen };
        }
        if seen == state.memory.own.mark() {
            state.ignorant.remove(&src);
        }
        if state.verdict == Verdict::Open && state.silent.is_empty() {
            state.verdict = Verdict::Sound;
            out.cancel_timer(Timer::Patience);
        }
        if state.ignorant.is_empty() {
            out.cancel_timer(Timer::Again);
        }
    }

    /// Whether an answer is to an earlier start than this one.
    fn is_late(&self, state: &RollbackDetectorState, answer: &Answer) -> bool {
        answer.start != state.memory.own.newest() && self.keeps(Mechanism::AnswersOfStart)
    }

    /// Whether a message can matter no more, where starts are numbered upwards: the checker alone
    /// asks.
    pub fn is_obsolete(&self, state: &RollbackDetectorState, msg: &Msg) -> bool {
        match msg {
            Msg::Answer(answer) => self.is_late(state, answer),
            Msg::Grown(_) | Msg::Ask(_) => false,
        }
    }

    /// Asks all that do not know how far the disk is; a disk that went back has nothing to say.
    fn ask(&self, state: &RollbackDetectorState, out: &mut Out<Self>) {
        if state.ignorant.is_empty() || matches!(state.verdict, Verdict::WentBack { .. }) {
            return;
        }
        out.broadcast(&state.ignorant, &Msg::Ask(Ask { own: state.memory.own.clone() }));
        let Timeouts { first, again, .. } = &self.timeouts;
        let wait = if state.verdict == Verdict::Open { first } else { again };
        out.set_timer(Timer::Again, wait.clone());
    }
}

impl<M: Mechanisms> Actor for RollbackDetector<M> {
    type Msg = Msg;
    type Timer = Timer;
    type State = RollbackDetectorState;
    type Storage = Memory;
    type Random = ();

    /// The process gives it what there is; its node waits for the verdict.
    fn on_start(
        &self,
        _: Id,
        storage: &Option<Memory>,
        out: &mut Out<Self>,
    ) -> RollbackDetectorState {
        let own = DiskHistory { store: 0, starts: vec![Start { number: 0, began: 0 }], records: 0 };
        let nothing = Memory { own, seen: BTreeMap::new() };
        let waits = !self.others.is_empty() && self.keeps(Mechanism::WitnessesAsked);
        let state = RollbackDetectorState {
            memory: storage.clone().unwrap_or(nothing),
            others: self.others.clone(),
            silent: self.others.clone(),
            ignorant: self.others.clone(),
            verdict: if waits { Verdict::Open } else { Verdict::Sound },
        };
        self.ask(&state, out);
        if waits {
            out.set_timer(Timer::Patience, self.timeouts.patience.clone());
        }
        state
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, RollbackDetectorState>,
        src: Id,
        msg: Msg,
        out: &mut Out<Self>,
    ) {
        match msg {
            Msg::Grown(records) if src == id => self.on_grown(state, records, out),
            Msg::Grown(_) => {}
            Msg::Ask(ask) => self.on_ask(state, src, ask, out),
            Msg::Answer(answer) => self.on_answer(state, src, answer, out),
        }
    }

    fn on_timeout(
        &self,
        _: Id,
        state: &mut Cow<'_, RollbackDetectorState>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        match timer {
            Timer::Again if self.keeps(Mechanism::WitnessesAskedAgain) => {
                self.ask(state, out);
            }
            Timer::Patience if state.verdict == Verdict::Open => {
                state.to_mut().verdict = Verdict::Sound;
            }
            Timer::Again | Timer::Patience => {}
        }
    }
}

impl<M: Mechanisms> Release for RollbackDetector<M> {}

#[cfg(test)]
mod tests;
