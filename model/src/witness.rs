//! Detection of a disk that was rolled back, from what other nodes remember of it.
//!
//! Every protocol here rests on one assumption: a disk keeps what was synced. A node that starts
//! with last week's copy of its directory breaks it, and nothing on that disk says so. It has
//! forgotten votes, promises and entries that others rely on. But *others* can detect the rollback.
//! So each node has a [`RollbackDetector`], its *witness*, and asks the witnesses of the others
//! before any of its actors starts.
//!
//! | message | from → to | purpose |
//! |---|---|---|
//! | [`Grown`](Msg::Grown) | disk → its witness | the disk has more records now |
//! | [`Ask`](Msg::Ask) | witness → witness | sends the history of the sender's disk |
//! | [`Answer`](Msg::Answer) | witness → witness | the furthest state in which that disk was seen |
//!
//! # The protocol
//!
//! 1. Each disk has a [`DiskHistory`]: its store id, the number of records ever written, and the
//!    record count at each recent *start* of its node. A start is persisted before the witness
//!    sends anything and before the node writes a record.
//! 2. A witness that receives an `Ask` remembers the furthest position seen of the sender's disk: a
//!    [`Mark`], which is a start and a number of records. It saves that before it answers. A
//!    history that lacks the mark changes nothing, so a rolled-back disk cannot erase the evidence.
//! 3. A witness that starts asks all others, and its node waits. If another witness has seen
//!    records that the disk's history lacks, or another store, the disk was *rolled back*, and the
//!    node does not start.
//! 4. If some witnesses do not answer, the node does not wait for ever: it has to start while
//!    another node is down. Its witness goes on asking. If it learns later that the disk was rolled
//!    back, the node exits. Meanwhile the node [ignores](RollbackDetector::ignored) the nodes that
//!    have not answered. So it gets no lease and no vote from a node that would refuse its disk.
//! 5. As records are written, the witness resends its history until every peer has confirmed the
//!    new position. An `Ask` from an unknown witness means that a node has joined, and adds that
//!    witness to the peers.
//!
//! A history lacks a mark if it has another start in place of the marked one, or continued from
//! that start with fewer records:
//!
//! ```text
//! seen            start 1 ──────── 400 ── start 2 ────────── 900
//! an older copy   start 1 ──────── 400 ── start 3 ── 700 ── start 4 ──── 1100   lacks 500 records
//! ```
//!
//! Answers to an earlier start do not count, because the others had seen less then. So each start
//! has its own number. It is random, since a rolled-back disk would repeat a counter.
//!
//! # Rollbacks that go undetected
//!
//! - All disks were rolled back together, or all nodes that saw the newer state are lost or
//!   unreachable.
//! - A copy lacks only the last records before a crash. A disk tells its witness that it has grown
//!   about once a second, and when its node stops; not with each write. (A member of a chain finds
//!   that out from the others, if it lacks a committed entry.)
//! - A node served from an older copy while all nodes that saw the newer state were unreachable,
//!   and restarted [`STARTS`] times before reaching any of them. The history goes no further back.

use crate::mechanism::{Intact, Mechanisms, impl_keeps};
use crate::release::Release;
use crate::rule::{Keeps, Rule, Rules};
use serde::{Deserialize, Serialize};
use stateright::actor::{Actor, Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

// Aliases for the names used by earlier releases.
pub use self::{
    DiskHistory as Past, RollbackDetector as Witness, RollbackDetectorState as WitnessState,
};

/// The maximum number of node startups that a disk's history records.
pub const STARTS: usize = 32;

/// A disk's identity, its node's recent startups, and the number of records written to it.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct DiskHistory {
    /// The store's id, chosen at random when it was created.
    pub store: u128,
    /// The node's most recent startups, oldest first: at least one, and at most [`STARTS`].
    pub starts: Vec<Start>,
    /// Total number of records ever written.
    pub records: u64,
}

/// One startup of a node, as recorded on its disk.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Start {
    /// The startup's random id, which is unique even if the disk was rolled back.
    pub number: u64,
    /// The disk's record count at this startup.
    pub began: u64,
}

/// A point in a disk's history, as another node has seen it.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Mark {
    /// The store's id.
    pub store: u128,
    /// The id of the most recent startup after which a record was written.
    pub start: u64,
    /// The disk's record count.
    pub records: u64,
}

impl DiskHistory {
    /// Records a startup of the node. This must be durable before the rollback detector runs.
    pub fn start(&mut self, number: u64) {
        if self.starts.len() >= STARTS {
            // A startup that wrote no records cannot reveal a rollback, so drop it rather than the
            // oldest startup.
            let ends = self.starts.iter().skip(1).map(|start| start.began).chain([self.records]);
            let idle = self.starts.iter().zip(ends).position(|(start, end)| start.began == end);
            self.starts.remove(idle.unwrap_or(0));
        }
        self.starts.push(Start { number, began: self.records });
    }

    /// Returns the id of the node's most recent startup.
    pub fn newest(&self) -> u64 {
        self.starts.last().map_or(0, |start| start.number)
    }

    /// Returns the disk's current position, labelled with the last startup that wrote a record.
    /// Later startups, such as refused ones, wrote nothing that another copy of the disk could
    /// lack.
    pub fn mark(&self) -> Mark {
        let grown = self.starts.iter().rev().find(|start| start.began < self.records);
        let start = grown.map_or(self.newest(), |start| start.number);
        Mark { store: self.store, start, records: self.records }
    }
}

/// A message to a rollback detector.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Msg {
    /// The detector's own disk now has this many durable records.
    Grown(u64),
    /// Another node reports its disk's history, at startup or after writing more records.
    Ask(Ask),
    /// Another detector answers an `Ask`.
    Answer(Answer),
}

/// A request to record the position of the sender's disk, and to reply with the furthest position
/// seen so far. It is resent until answered.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Ask {
    /// The history of the sender's disk.
    pub own: DiskHistory,
}

/// A rollback detector's answer to an [`Ask`].
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub struct Answer {
    /// The id of the most recent startup in the [`Ask`], which lets the requester discard stale
    /// answers.
    pub start: u64,
    /// The furthest position of the requester's disk that this detector has seen.
    pub seen: Mark,
}

/// The timers of a rollback detector.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Timer {
    /// Fires to repeat the request to the detectors that have not answered.
    Again,
    /// Fires when the node should stop waiting for its peers' rollback checks, and start anyway.
    Patience,
}

/// The timeouts of a rollback detector.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct Timeouts {
    /// Retry interval while the node waits to start.
    pub first: Range<Duration>,
    /// Retry interval after the node has started.
    pub again: Range<Duration>,
    /// Time after which the node starts even if answers are missing.
    pub patience: Range<Duration>,
}

impl Default for Timeouts {
    fn default() -> Self {
        let millis = |from, to| Duration::from_millis(from)..Duration::from_millis(to);
        let (first, again, patience) = (millis(20, 30), millis(900, 1100), millis(1000, 1000));
        Timeouts { first, again, patience }
    }
}

/// The durable state of a rollback detector.
#[derive(Clone, Debug, Eq, Hash, PartialEq, Serialize, Deserialize)]
pub struct Memory {
    /// The history of this node's disk.
    pub own: DiskHistory,
    /// The furthest position seen of each other node's disk.
    pub seen: BTreeMap<Id, Mark>,
}

/// A rollback detector's judgement of its own node's disk.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Verdict {
    /// Some peers have not answered yet, so the node waits to start.
    Open,
    /// No node that has answered has seen records that the disk lacks.
    Sound,
    /// Another node has seen records that the disk lacks, or a different store.
    WentBack {
        /// The peer's detector whose answer revealed the rollback.
        witness: Id,
        /// The furthest position of this node's disk that the peer has seen.
        seen: Mark,
    },
}

/// The state of a rollback detector.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct RollbackDetectorState {
    /// The durable state, as last saved.
    pub memory: Memory,
    /// The detectors of all other known nodes.
    pub others: BTreeSet<Id>,
    /// The peers' detectors that have not answered since this node started.
    pub silent: BTreeSet<Id>,
    /// The detectors that have not confirmed the disk's current record count.
    pub ignorant: BTreeSet<Id>,
    /// The judgement of this node's disk, given the answers so far.
    pub verdict: Verdict,
}

/// The configuration of a rollback detector actor. Its state is a [`RollbackDetectorState`].
#[derive(Clone, Debug)]
pub struct RollbackDetector<M = Intact> {
    others: BTreeSet<Id>,
    timeouts: Timeouts,
    mechanisms: M,
    rules: Rules,
}

impl_keeps!(RollbackDetector<M>);

impl RollbackDetector {
    /// Creates a node's detector, given those of the other nodes.
    pub fn new(others: impl IntoIterator<Item = Id>, timeouts: Timeouts) -> Self {
        RollbackDetector::with(others, timeouts, Intact)
    }
}

impl<M: Mechanisms> RollbackDetector<M> {
    /// Creates a detector with the given protocol mechanisms enabled. A mutant disables one of
    /// them.
    pub fn with(others: impl IntoIterator<Item = Id>, timeouts: Timeouts, mechanisms: M) -> Self {
        let (others, rules) = (others.into_iter().collect(), Rules::default());
        RollbackDetector { others, timeouts, mechanisms, rules }
    }

    /// Returns the detectors of the peers that this node must ignore. If the verdict is `Sound`,
    /// these are the peers that have not answered, and so might still report a rollback. Otherwise
    /// all peers are ignored.
    pub fn ignored(&self, state: &RollbackDetectorState) -> BTreeSet<Id> {
        match state.verdict {
            Verdict::Sound if !self.keeps(Rule::SilentIgnored) => BTreeSet::new(),
            Verdict::Sound => state.silent.clone(),
            Verdict::Open | Verdict::WentBack { .. } => state.others.clone(),
        }
    }

    /// Returns whether a disk lacks records that a peer has seen on it. Records from the startup
    /// `seen.start` survive only up to the lowest record count at any later startup.
    fn lacks(&self, own: &DiskHistory, seen: Mark) -> bool {
        if seen.store != own.store {
            return self.keeps(Rule::StoresCompared);
        }
        let mut starts = &own.starts[..];
        if !self.keeps(Rule::StartsKept) {
            starts = &starts[starts.len().saturating_sub(1)..];
        }
        let same = starts.iter().position(|start| start.number == seen.start);
        let later = &starts[same.map_or(0, |at| at + 1)..];
        let later = later.iter().filter(|_| self.keeps(Rule::StartsCompared));
        let fewest = later.map(|start| start.began).min();
        seen.records > fewest.unwrap_or(own.records)
    }

    /// Saves the disk's new record count, and sends it to all peers. If the count is unchanged,
    /// only resends the unanswered requests. A node uses that when an unresponsive peer reappears,
    /// and before it stops.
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

    /// Records the position of a peer's disk, unless the disk was rolled back, and answers with the
    /// furthest position seen.
    fn on_ask(
        &self,
        state: &mut Cow<'_, RollbackDetectorState>,
        src: Id,
        Ask { own: theirs }: Ask,
        out: &mut Out<Self>,
    ) {
        if !(1..=STARTS).contains(&theirs.starts.len()) {
            return; // malformed
        }
        let (before, mark) = (state.memory.seen.get(&src).copied(), theirs.mark());
        let is_kept = before.is_some_and(|before| {
            before == mark || self.lacks(&theirs, before) && self.keeps(Rule::MarksKept)
        });
        if !is_kept {
            let state = state.to_mut();
            state.memory.seen.insert(src, mark);
            if self.keeps(Rule::MarksSaved) {
                out.save(state.memory.clone());
            }
        }
        let seen = before.filter(|_| is_kept).unwrap_or(mark);
        out.send(src, Msg::Answer(Answer { start: theirs.newest(), seen }));
        if !state.others.contains(&src) && self.keeps(Rule::JoinedTold) {
            let state = state.to_mut();
            state.others.insert(src);
            state.ignorant.insert(src);
            self.ask(state, out);
        }
    }

    /// Checks this node's disk for a rollback, against the furthest position that a peer has seen.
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

    /// Returns whether an answer is to a request from before this node's last restart.
    fn is_late(&self, state: &RollbackDetectorState, answer: &Answer) -> bool {
        answer.start != state.memory.own.newest() && self.keeps(Rule::AnswersOfStart)
    }

    /// Returns whether a message can never have an effect again. Only the model checker calls this,
    /// and in models the startup ids always increase.
    pub fn is_obsolete(&self, state: &RollbackDetectorState, msg: &Msg) -> bool {
        match msg {
            Msg::Answer(answer) => self.is_late(state, answer),
            Msg::Grown(_) | Msg::Ask(_) => false,
        }
    }

    /// Sends the disk's history to all peers that have not confirmed it, unless the disk was rolled
    /// back.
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

    /// Starts from the saved state, and asks the peers' detectors to check this disk for a
    /// rollback.
    fn on_start(
        &self,
        _: Id,
        storage: &Option<Memory>,
        out: &mut Out<Self>,
    ) -> RollbackDetectorState {
        let own = DiskHistory { store: 0, starts: vec![Start { number: 0, began: 0 }], records: 0 };
        let nothing = Memory { own, seen: BTreeMap::new() };
        let waits = !self.others.is_empty() && self.keeps(Rule::WitnessesAsked);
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
            Timer::Again if self.keeps(Rule::WitnessesAskedAgain) => {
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
