//! Checks the contents of writes: the entry that a head appends, and the rows that a commit stores.

use super::ReplicaCall;
use super::overlay::{Found, Overlay, Writes};
use super::slots::{self, slot};
use super::tables::Tables;
use crate::refinement::{Broken, Steps, Verdict};
use chainring_model::chain::msg::Reply;
use chainring_model::chain::{Entry, Key, Message, Row};
use chainring_model::kv::{self, Effects, OpId};
use chainring_model::machine::Rows;
use std::collections::BTreeMap;

/// Checks that an entry that the call appends is of a new request, and is that request's result on
/// the log before it.
pub(super) fn check_append(call: &ReplicaCall<'_>, steps: &mut Steps) -> Verdict {
    let (Some(Message::Request(request)), Some((last, earlier))) =
        (&call.received, call.after.log.split_last())
    else {
        return Ok(());
    };
    let (index, entry) = last;
    if *index <= call.before.last || request.op.is_read() {
        return Ok(());
    }
    slots::admit(call, (*index, &request.id), earlier, steps)?;
    let steps = steps.of("chain");
    steps.same("the entry's key", &request.key, &entry.key)?;
    let Some(batch) = request.op.batch() else {
        return steps.same("the entry's operation", &request.op, &entry.op);
    };
    let Some(effects) = entry.op.effects() else {
        return steps.need("a batch is logged with its effects", false);
    };
    let rows = Overlay::new(call.rows, earlier);
    // An entry without replies says that the batch was not executed, and changes nothing. A head
    // logs it in place of effects that are too large.
    if *effects == Effects::new(Vec::new(), rows.keys(), Vec::new()) {
        return Ok(());
    }
    let expected = call.machine(steps)?.execute(batch, *index, &rows);
    steps.same("the entry's replies", &expected.replies, &effects.replies)?;
    steps.same("the entry's effects", &expected, effects)
}

/// Checks each store that a call saves or keeps: it must have the result of the pending entries up
/// to its commit index. Returns the replies to the entries that the call commits.
pub(super) fn check_commit(call: &ReplicaCall<'_>, steps: &Steps) -> Result<Vec<Reply>, Broken> {
    let committed = call.before.log.iter().take_while(|(index, _)| *index <= call.after.committed);
    let (mut committed, mut replies) = (committed.peekable(), Vec::new());
    if committed.peek().is_none() {
        return Ok(replies);
    }
    let commit_of = |store: &dyn Tables| {
        store.commit().ok_or_else(|| steps.broken("the store lacks its commit index".into()))
    };
    let (mut writes, mut slots) = (Writes::after(commit_of(call.old_store)?.1), BTreeMap::new());
    for &store in &call.new_stores {
        let (upto, keys) = commit_of(store)?;
        while let Some((index, entry)) = committed.next_if(|(index, _)| *index <= upto) {
            check_for_copies(call.old_store, store, (*index, entry), steps)?;
            let outcome = writes.apply(*index, entry, &|key| data(call.old_store, key));
            let OpId { incarnation, seq, .. } = entry.id;
            slots.insert(slot(&entry.id), Row::Lane { incarnation, seq, outcome: outcome.clone() });
            replies.push(Reply { id: entry.id, outcome });
        }
        for (key, row) in &writes.rows {
            steps.same("a committed row", (key, row), (key, &data(store, key)))?;
        }
        for (slot, row) in &slots {
            steps.same("a slot's last request", Some(row), store.row(slot).as_ref())?;
        }
        steps.same("the saved number of keys", writes.keys, keys)?;
    }
    steps.same("the number of keys", writes.keys, call.rows.keys())?;
    Ok(replies)
}

/// Checks what the specification `copy` assumes of an entry that is committed between two stores.
fn check_for_copies(
    old: &dyn Tables,
    new: &dyn Tables,
    (index, entry): (u64, &Entry),
    steps: &Steps,
) -> Verdict {
    let is_ahead = entry.op.is_plain() && data(old, &entry.key).is_some_and(|(at, _)| at >= index);
    steps.need("a plain operation is not evaluated on a row that has its effect", !is_ahead)?;
    let is_named = |row: Row| names(&row) == Some((entry.id, entry.keys().collect()));
    steps.need("a retained entry names its keys", new.row(&Key::Log(index)).is_none_or(is_named))
}

/// Returns the request of a log row's entry, and the keys that it may write.
pub(super) fn names(row: &Row) -> Option<(OpId, Vec<&kv::Key>)> {
    Some((row.touched()?.0, row.keys().collect()))
}

fn data(store: &dyn Tables, key: &kv::Key) -> Found {
    let Row::Data { index, value } = store.row(&Key::Data(key.clone()))? else { return None };
    Some((index, value))
}
