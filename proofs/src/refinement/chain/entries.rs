//! Checks the contents of writes: the entry that a head appends, and the rows that a commit stores.

use super::overlay::{Found, Overlay, Writes};
use super::{ReplicaCall, Stored};
use crate::refinement::{Broken, Steps, Verdict};
use chainring_model::chain::encoding::Message;
use chainring_model::chain::msg::Reply;
use chainring_model::chain::{Key, Row};
use chainring_model::kv::{self, Effects, OpId};
use chainring_model::machine::Rows;
use std::collections::BTreeMap;

/// Checks that an entry that the call appends is of a new request, and is that request's result on
/// the log before it.
pub(super) fn check_append(call: &ReplicaCall<'_>, steps: &Steps) -> Verdict {
    let (Some(Message::Write(request) | Message::WriteBatch(request)), Some((last, earlier))) =
        (&call.received, call.after.log.split_last())
    else {
        return Ok(());
    };
    let (index, entry) = last;
    if *index <= call.before.last {
        return Ok(());
    }
    let (id, number) = (request.id, |id: &OpId| (id.incarnation, id.seq));
    let logged = earlier.iter().map(|(_, entry)| &entry.id).filter(|it| slot(it) == slot(&id));
    let applied = match (call.store)(&slot(&id)) {
        Some(Row::Lane { incarnation, seq, .. }) => Some((incarnation, seq)),
        _ => None,
    };
    let is_new = logged.map(number).chain(applied).all(|other| other < number(&id));
    steps.need("a slot's requests are appended once, in rising order", is_new)?;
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
    let expected = call.machine.execute(batch, *index, &rows);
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
    let commit_of = |store: Stored<'_>| match store(&Key::Committed) {
        Some(Row::Committed { index, keys }) => Ok((index, keys)),
        _ => Err(steps.broken("the store lacks its commit index".into())),
    };
    let (mut writes, mut slots) = (Writes::after(commit_of(call.old_store)?.1), BTreeMap::new());
    for store in call.new_stores {
        let (upto, keys) = commit_of(store)?;
        while let Some((index, entry)) = committed.next_if(|(index, _)| *index <= upto) {
            let outcome = writes.apply(*index, entry, &|key| data(call.old_store, key));
            let OpId { incarnation, seq, .. } = entry.id;
            slots.insert(slot(&entry.id), Row::Lane { incarnation, seq, outcome: outcome.clone() });
            replies.push(Reply { id: entry.id, outcome });
        }
        for (key, row) in &writes.rows {
            steps.same("a committed row", (key, row), (key, &data(store, key)))?;
        }
        for (slot, row) in &slots {
            steps.same("a slot's last request", Some(row), store(slot).as_ref())?;
        }
        steps.same("the saved number of keys", writes.keys, keys)?;
    }
    steps.same("the number of keys", writes.keys, call.rows.keys())?;
    Ok(replies)
}

/// Returns the key of the row that records the last request of an operation's slot.
pub(super) fn slot(id: &OpId) -> Key {
    Key::Lane(id.gateway, id.lane)
}

fn data(store: Stored<'_>, key: &kv::Key) -> Found {
    let Row::Data { index, value } = store(&Key::Data(key.clone()))? else { return None };
    Some((index, value))
}
