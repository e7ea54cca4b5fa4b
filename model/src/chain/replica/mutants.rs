//! Deliberate bugs for mutants of a replica. The correct protocol runs none of this code.
//!
//! A function named `before_…` or `after_…` is a hook: a handler always calls it, and it does
//! nothing unless a [mechanism](crate::mechanism) is disabled. The other functions replace correct
//! code, and their callers check whether the mechanism is disabled.

use super::overlay::{Committed, Overlaid};
use super::{Cursor, Replica, RetainedLog, State, Transfer};
use crate::chain::msg::{Ack, Reply, Scanned, Update};
use crate::chain::term::Progress;
use crate::chain::{Actor, Entry, Key, Message, Row, Term, Window};
use crate::kv::{self, Batch, Op, Value};
use crate::machine::{Order, Range, Rows};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::cell::RefCell;

/// Injects a bug: the replica forgets after a restart that its uncommitted entries may have been
/// acknowledged.
pub(super) fn after_start<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &mut State<S>,
) {
    if !replica.keeps(Rule::DoubtOnStart) {
        state.doubt = 0;
    }
}

/// Injects a bug: the replica forgets after a view change that its uncommitted entries may have
/// been acknowledged.
pub(super) fn after_install<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &mut State<S>,
) {
    if !replica.keeps(Rule::DoubtOnInstall) {
        state.doubt = 0;
    }
}

/// Injects a bug: the replica times a lease from the arrival of a grant, not from the heartbeat
/// that asked for it.
pub(super) fn after_grant<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &State<S>,
    out: &mut Out<Actor<S, M>>,
) {
    if !replica.keeps(Rule::LeaseFromSending)
        && let Some(held) = &state.lease.held
    {
        replica.set_lapse(held.slot, out);
    }
}

/// Injects a bug: the replica enters a new term, but keeps the old term's log and sync progress.
pub(super) fn note_term_only<S>(state: &mut State<S>, term: Term) {
    state.progress.term = term;
}

/// Injects a bug: the replica counts entries that were received or synced in the previous term as
/// part of the new one.
pub(super) fn after_entering<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &mut State<S>,
    before: Progress,
) {
    if !replica.keeps(Rule::SaidAgain) {
        state.progress.said = state.last();
    }
    if !replica.keeps(Rule::SyncedAgain) {
        state.progress.synced = before.synced;
    }
}

/// Injects a bug: the replica sends a reply, an acknowledgement or a commit notice as soon as it
/// logs an entry, before the entry is committed.
pub(super) fn after_logging<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    id: Id,
    state: &State<S>,
    index: u64,
    entry: &Entry,
    out: &mut Out<Actor<S, M>>,
) {
    if !replica.keeps(Rule::TailReplies) && replica.successor(id, state).is_some() {
        let (id, (_, outcome)) = (entry.id, state.peek(&entry.key, &entry.op));
        out.send(id.gateway, Message::Reply(Reply { id, outcome }));
    }
    if !replica.keeps(Rule::ApplyThenAcknowledge)
        && let Some(predecessor) = replica.predecessor(id, state)
    {
        out.send(predecessor, Message::Ack(Ack { epoch: state.progress.term.epoch, index }));
    }
    if !replica.keeps(Rule::RepliesWait)
        && let Some(effects) = entry.op.effects().filter(|effects| effects.writes.is_empty())
    {
        out.send(
            entry.id.gateway,
            Message::Reply(Reply { id: entry.id, outcome: effects.outcome() }),
        );
    }
    if !replica.keeps(Rule::ToldWhenCommitted)
        && let Some(listener) = replica.listener
    {
        let (term, entry) = (state.progress.term, entry.clone());
        out.send(listener, Message::CommitNotice(Update { term, index, entry }));
    }
}

/// Injects a bug: the last replica commits an entry on receipt, without waiting for disk syncs.
pub(super) fn after_passing_on<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    id: Id,
    state: &mut State<S>,
    index: u64,
    out: &mut Out<Actor<S, M>>,
) {
    if !replica.keeps(Rule::DurableEverywhere) && replica.successor(id, state).is_none() {
        replica.commit_log(id, state, index, out);
    }
}

/// Injects a bug: after a crash, a tail forgets that it has handed over to its learner, or a
/// learner forgets how far it has copied.
pub(super) fn before_resuming<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &mut State<S>,
) {
    match &mut state.transfer {
        Some(Transfer::HandedOver) if !replica.keeps(Rule::HandoverDurable) => {
            state.transfer = None;
        }
        Some(Transfer::Learning { place: place @ (Cursor::After(_) | Cursor::Done), .. })
            if !replica.keeps(Rule::PlaceDurable) =>
        {
            *place = Cursor::After(None);
        }
        _ => {}
    }
}

/// Injects a bug: the learner skips the state transfer, and joins with whatever data it has.
pub(super) fn skip_learning<S: Store<Key, Row>>(state: &mut State<S>, since: u64) {
    (state.retained, state.held) = (state.committed + 1, RetainedLog::default());
    state.put_cursor(since, Cursor::Done);
}

/// Injects a bug: the learner discards an uncommitted log entry in favour of the tail's changed
/// rows for the same index.
pub(super) fn before_retaining<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &mut State<S>,
    index: u64,
) {
    if !replica.keeps(Rule::LogBeforeChanges) {
        state.window.pop(index);
    }
}

/// Injects a bug: the tail trims retained log entries as soon as it sends their changes, before the
/// learner has confirmed them.
pub(super) fn send_and_trim<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &mut Cow<'_, State<S>>,
    learner: Id,
    since: u64,
    from: u64,
    out: &mut Out<Actor<S, M>>,
) {
    let state = state.to_mut();
    replica.send_changes(state, learner, since, from, out);
    state.trim(state.committed, 0, usize::MAX);
    out.save(state.store.clone());
}

/// Injects a bug: the tail sends its learner the logged operations instead of the resulting rows.
pub(super) fn send_operations<S: Store<Key, Row>, M: Mechanisms>(
    state: &State<S>,
    learner: Id,
    log: Vec<(Key, Row)>,
    out: &mut Out<Actor<S, M>>,
) {
    let term = state.progress.term;
    for row in log {
        if let (Key::Log(index), Row::Entry(entry)) = row {
            out.send(learner, Message::Update(Update { term, index, entry }));
        }
    }
}

/// Injects a bug: the tail answers a key scan although some of its uncommitted entries may already
/// have been acknowledged to clients.
pub(super) fn before_listing<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    id: Id,
    state: &State<S>,
    client: Id,
    ticket: u64,
    keys: &[kv::Key],
    out: &mut Out<Actor<S, M>>,
) {
    if !replica.keeps(Rule::ListingWaitsInDoubt)
        && state.view.tail() == Some(id)
        && state.is_in_doubt()
    {
        out.send(
            client,
            Message::Scanned(Scanned { ticket, keys: keys.to_vec(), total: state.keys }),
        );
    }
}

/// Injects a bug: the head executes a batch while ignoring all uncommitted entries, or those from
/// earlier terms.
pub(super) fn execute_without_overlay<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &State<S>,
    batch: &Batch,
) -> Option<Op> {
    let mut window = Window::default();
    if !replica.keeps(Rule::OlderTermsOverlaid) {
        let own = state.window.iter().filter(|(index, _)| *index > state.progress.term.last);
        own.for_each(|(index, entry)| window.push(index, entry.clone()));
    }
    let rows = Overlaid { state, window: &window };
    Some(Op::of_effects(replica.machine?.execute(batch, state.last() + 1, &rows)))
}

/// Injects a bug: the replica saves a batch as committed after applying only its first write.
pub(super) fn before_applying<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &State<S>,
    index: u64,
    entry: &Entry,
    out: &mut Out<Actor<S, M>>,
) {
    if !replica.keeps(Rule::AppliedWhole)
        && let Some(mut half) = entry.op.effects().cloned()
    {
        half.writes.truncate(1);
        let (mut state, entry) =
            (state.clone(), Entry { op: Op::of_effects(half), ..entry.clone() });
        state.apply(index, &entry, replica.lane(&entry.id));
        state.forget(index);
        state.save_committed(out);
    }
}

/// Injects a bug: the check for uncommitted writes covers only the first key that a client's
/// commands read, or skips the absent keys of a scanned range.
pub(super) fn after_reading<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &State<S>,
    run: &Value,
    rows: &Committed<'_, S>,
) {
    if !replica.keeps(Rule::EveryRowChecked) {
        let keys = keys_read(replica, state, run);
        rows.is_dirty.set(keys.first().is_some_and(|key| state.window.is_dirty(key)));
    }
    if !replica.keeps(Rule::RangesChecked) {
        let keys = keys_read(replica, state, run);
        rows.is_dirty.set(keys.iter().any(|key| state.window.is_dirty(key)));
    }
}

/// Returns the keys that the commands in `run` look up directly or find in range scans.
fn keys_read<S: Store<Key, Row>, M: Mechanisms>(
    replica: &Replica<S, M>,
    state: &State<S>,
    run: &Value,
) -> Vec<kv::Key> {
    struct Noted<'a>(&'a dyn Rows, RefCell<Vec<kv::Key>>);

    impl Rows for Noted<'_> {
        fn get(&self, key: &kv::Key) -> Option<(u64, Value)> {
            self.1.borrow_mut().push(key.clone());
            self.0.get(key)
        }

        fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<(kv::Key, u64, Value)> {
            let found = self.0.scan(range, order, limit);
            self.1.borrow_mut().extend(found.iter().map(|(key, ..)| key.clone()));
            found
        }

        fn keys(&self) -> u64 {
            self.0.keys()
        }
    }

    let noted = Noted(state, RefCell::default());
    if let Some(machine) = replica.machine {
        machine.read(run, usize::MAX, &noted);
    }
    noted.1.into_inner()
}
