//! Keeps the messages that reach a chain's replica too early, which it would drop and ask for
//! again: large updates behind a gap, and pages that the tail has read ahead.
//!
//! A learner refuses a page that is older than its commit index. So that this wastes no pages,
//! changes wait for a page that is as new as they are.

use super::shaper::Received;
use crate::chain::{Cursor, Key, Message, Row, Term, Transfer, replica};
use crate::rule::{Keeps, Rule, Rules};
use stateright::actor::Id;

/// An update up to this size is cheap to resend, and is not kept.
const SMALL_BYTES: usize = 8192;

/// No further message is kept at this number of them, or at 16 MiB.
const MAX_MESSAGES: usize = 128;
const MAX_BYTES: usize = 16_777_216;

/// The bytes that a row counts for besides its key and its value.
const ROW_BYTES: usize = 64;

/// The messages that wait for one replica.
#[derive(Clone, Debug, Hash)]
pub(super) struct Early<R> {
    /// The messages, each with its size.
    kept: Vec<(R, usize)>,
    /// The transfer and the commit index of the last page that the learner got.
    page: (u64, u64),
    /// The term and the index before the last gap that the replica was shown.
    gap: Option<(Term, u64)>,
    pub rules: Rules,
}

impl<R: Received<Message>> Early<R> {
    pub fn new(rules: Rules) -> Self {
        Early { kept: Vec::new(), page: (0, 0), gap: None, rules }
    }

    /// Returns a message for the replica, drops it, or keeps it.
    pub fn hold<S>(&mut self, state: &replica::State<S>, sent: R) -> Option<R> {
        let msg = sent.read().msg;
        if !self.is_early(state, msg) {
            return Some(self.pass(state, sent));
        }
        let is_full = self.kept.len() >= MAX_MESSAGES
            || self.kept.iter().map(|it| it.1).sum::<usize>() >= MAX_BYTES;
        if is_full || self.kept.iter().any(|it| is_repeated(it.0.read().msg, msg)) {
            // The predecessor must get an answer, or it would report this replica as silent.
            return matches!(msg, Message::Update(_)).then_some(sent);
        }
        let size = bytes(msg);
        self.kept.push((sent, size));
        self.show_gap(state, self.kept.len() - 1)
    }

    /// Returns a copy of a kept update if the replica has yet to report the gap before it. Each gap
    /// is shown once, since the replica may ignore the update.
    fn show_gap<S>(&mut self, state: &replica::State<S>, place: usize) -> Option<R> {
        let sent = &self.kept[place].0;
        let gap = (state.progress.term, state.progress.said);
        let is_unreported = matches!(sent.read().msg, Message::Update(_)) && state.early == 0;
        (is_unreported && self.gap.replace(gap) != Some(gap)).then(|| sent.clone())
    }

    /// Returns the replica, if any message waits for it.
    pub fn receiver(&self) -> Option<Id> {
        self.kept.first().map(|it| it.0.read().dst)
    }

    /// Returns a message that is no longer early, or else one that shows the next gap.
    pub fn release<S>(&mut self, state: &replica::State<S>) -> Option<R> {
        let Some(place) = self.kept.iter().position(|it| !self.is_early(state, it.0.read().msg))
        else {
            return (0..self.kept.len()).find_map(|place| self.show_gap(state, place));
        };
        let (sent, _) = self.kept.remove(place);
        Some(self.pass(state, sent))
    }

    fn is_early<S>(&self, state: &replica::State<S>, msg: &Message) -> bool {
        match msg {
            Message::Update(update) => {
                update.index > state.progress.said + 1
                    && (update.term, update.term.epoch) == (state.progress.term, state.view.epoch)
                    && update.entry.bytes() > SMALL_BYTES
            }
            Message::Rows(rows) => {
                cursor(state, rows.since).is_some_and(|after| rows.after > *after)
            }
            Message::Changes(it) => {
                cursor(state, it.since).is_some()
                    && it.from == state.committed + 1
                    && (it.since, state.committed + it.changes.len() as u64) > self.page
                    && self.rules.keeps(Rule::ChangesWait)
            }
            _ => false,
        }
    }

    /// Lets the replica have a message, and notes it if that is the learner's next page.
    fn pass<S>(&mut self, state: &replica::State<S>, sent: R) -> R {
        if let Message::Rows(rows) = sent.read().msg
            && cursor(state, rows.since) == Some(&rows.after)
        {
            self.page = (rows.since, rows.committed);
        }
        sent
    }
}

/// Returns the last key that a learner has copied, while it copies rows in this transfer.
fn cursor<S>(state: &replica::State<S>, transfer: u64) -> Option<&Option<Key>> {
    let Some(Transfer::Learning { since, place: Cursor::After(after) }) = &state.transfer else {
        return None;
    };
    (*since == transfer).then_some(after)
}

/// Returns whether an early message adds nothing to one that is kept.
fn is_repeated(kept: &Message, msg: &Message) -> bool {
    match (kept, msg) {
        (Message::Update(kept), Message::Update(update)) => kept.index == update.index,
        (Message::Changes(_), Message::Changes(_)) => true,
        _ => false,
    }
}

/// Returns about how much data a message carries to a replica.
pub(super) fn bytes(msg: &Message) -> usize {
    let size = |(key, row): &(Key, Row)| {
        ROW_BYTES + row.bytes() + if let Key::Data(key) = key { key.len() } else { 0 }
    };
    match msg {
        Message::Update(update) => update.entry.bytes(),
        Message::Rows(it) => it.rows.iter().map(size).sum(),
        Message::Changes(it) => it.changes.iter().flatten().map(size).sum(),
        _ => 0,
    }
}
