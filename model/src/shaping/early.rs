//! Keeps the messages that reach a chain's replica too early, which it would drop and ask for
//! again: large updates behind a gap, and pages that the tail has read ahead.
//!
//! **Safety.** A learner keeps a tombstone only until the next page, because it asks for all later
//! pages afterwards. A page that was read ahead may be older than that, and would bring the key
//! back. So a learner gets no page that was read before its commit index. For any other page, the
//! changes of all later entries are still to come.
//!
//! To keep that rule from wasting pages, changes wait for a page that is as new as they are.

use super::{Incoming, Rule};
use crate::chain::{Cursor, Key, Msg, ReplicaState, Row, Transfer};
use stateright::actor::Id;

/// An update up to this size is cheap to resend, and the replica gets it to report the gap.
const SMALL_BYTES: usize = 8192;

/// No further message is kept at this number of them, or at 16 MiB.
const MAX_MESSAGES: usize = 128;
const MAX_BYTES: usize = 16_777_216;

/// The bytes that a row counts for besides its key and its value.
const ROW_BYTES: usize = 64;

/// The messages that wait for one replica.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Early {
    /// The messages, each with its size.
    kept: Vec<(Incoming<Msg>, usize)>,
    /// The transfer and the commit index of the last page that the learner got.
    page: (u64, u64),
    pub without: Option<Rule>,
}

impl Early {
    /// Returns a message for the replica, drops it, or keeps it.
    pub fn hold<S>(&mut self, state: &ReplicaState<S>, sent: Incoming<Msg>) -> Option<Box<Msg>> {
        if !self.is_early(state, &sent.msg) {
            return self.admits(state, &sent.msg).then_some(sent.msg);
        }
        let is_full = self.kept.len() >= MAX_MESSAGES
            || self.kept.iter().map(|it| it.1).sum::<usize>() >= MAX_BYTES;
        if is_full || self.kept.iter().any(|it| is_repeated(&it.0.msg, &sent.msg)) {
            // The predecessor must get an answer, or it would report this replica as silent.
            return matches!(*sent.msg, Msg::Update(_)).then_some(sent.msg);
        }
        let size = bytes(&sent.msg);
        self.kept.push((sent, size));
        None
    }

    /// Returns the replica, if any message waits for it.
    pub fn receiver(&self) -> Option<Id> {
        self.kept.first().map(|it| it.0.dst)
    }

    /// Returns a message that is no longer early.
    pub fn release<S>(&mut self, state: &ReplicaState<S>) -> Option<Incoming<Msg>> {
        loop {
            let place = self.kept.iter().position(|it| !self.is_early(state, &it.0.msg))?;
            let (sent, _) = self.kept.remove(place);
            if self.admits(state, &sent.msg) {
                return Some(sent);
            }
        }
    }

    fn is_early<S>(&self, state: &ReplicaState<S>, msg: &Msg) -> bool {
        match msg {
            Msg::Update(update) => {
                update.index > state.progress.said + 1
                    && (update.term, update.term.epoch) == (state.progress.term, state.view.epoch)
                    && update.entry.bytes() > SMALL_BYTES
            }
            Msg::Rows(rows) => cursor(state, rows.since).is_some_and(|after| rows.after > *after),
            Msg::Changes(it) => {
                cursor(state, it.since).is_some()
                    && it.from == state.committed + 1
                    && (it.since, state.committed + it.changes.len() as u64) > self.page
                    && self.without != Some(Rule::ChangesWait)
            }
            _ => false,
        }
    }

    /// Returns whether the replica may handle a message now.
    fn admits<S>(&mut self, state: &ReplicaState<S>, msg: &Msg) -> bool {
        let Msg::Rows(rows) = msg else { return true };
        if cursor(state, rows.since) != Some(&rows.after) {
            return true; // it takes no rows from this page
        }
        self.page = (rows.since, rows.committed);
        rows.committed >= state.committed || self.without == Some(Rule::FreshPages)
    }
}

/// Returns the last key that a learner has copied, while it copies rows in this transfer.
fn cursor<S>(state: &ReplicaState<S>, transfer: u64) -> Option<&Option<Key>> {
    let Some(Transfer::Learning { since, place: Cursor::After(after) }) = &state.transfer else {
        return None;
    };
    (*since == transfer).then_some(after)
}

/// Returns whether an early message adds nothing to one that is kept.
fn is_repeated(kept: &Msg, msg: &Msg) -> bool {
    match (kept, msg) {
        (Msg::Update(kept), Msg::Update(update)) => kept.index == update.index,
        (Msg::Changes(_), Msg::Changes(_)) => true,
        _ => false,
    }
}

/// Returns about how much data a message carries to a replica.
pub(super) fn bytes(msg: &Msg) -> usize {
    let size = |(key, row): &(Key, Row)| {
        ROW_BYTES + row.bytes() + if let Key::Data(key) = key { key.len() } else { 0 }
    };
    match msg {
        Msg::Update(update) => update.entry.bytes(),
        Msg::Rows(it) => it.rows.iter().map(size).sum(),
        Msg::Changes(it) => it.changes.iter().flatten().map(size).sum(),
        _ => 0,
    }
}
