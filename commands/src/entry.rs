//! Executes runs item by item, within the bounds of an entry or of a read.

use crate::answer::{
    FRAME_BYTES, put_blocked, put_moved, put_needs_write, put_page, put_reply, put_too_large,
    put_watched,
};
use crate::buffer::RowValue;
use crate::codec::Reader;
use crate::context::Context;
use crate::error::{Error, NODE_FAILED, Result};
use crate::inputs::Inputs;
use crate::invoke::undoing;
use crate::layout::TIME_ROW;
use crate::limits::{
    BRIEF_BYTES, BRIEF_GROWTH, ENTRY_BYTES, ENTRY_TARGET_BYTES, ENTRY_TARGET_WORK, READ_REPLY_BYTES,
};
use crate::message::encode_signal;
use crate::move_limits::MoveLimits;
use crate::reply::Reply;
use crate::rows::{Bytes, Rows, Table};
use crate::run::{Header, Item, Run};
use crate::table::{dispatch, lookup};
use crate::{moves, notify, shared, slices, transaction};

/// How many bytes are reserved for each answer to a read.
const USUAL_ANSWER: usize = 128;

/// The effects of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Executed {
    /// The writes in order, one for each row. `None` deletes the row.
    pub writes: Vec<(Table, Bytes, Option<Bytes>)>,
    /// What [`Rows::keys`] is after the writes.
    pub keys: u64,
    /// For each run, the answers to a prefix of its items. See [`Answers`](crate::Answers).
    pub replies: Vec<Vec<u8>>,
    /// Encoded [`Message`](crate::Message)s, to be delivered when the entry commits.
    pub messages: Vec<Vec<u8>>,
}

/// The effects of a batch, whose writes may refer to its runs.
#[derive(Debug)]
#[non_exhaustive]
pub struct ExecutedRef {
    /// See [`Executed::writes`].
    pub writes: Vec<(Table, Bytes, Option<RowValue>)>,
    /// See [`Executed::keys`].
    pub keys: u64,
    /// See [`Executed::replies`].
    pub replies: Vec<Vec<u8>>,
    /// See [`Executed::messages`].
    pub messages: Vec<Vec<u8>>,
}

/// Executes runs in order, as the log entry with this index, until the entry is full.
///
/// Each of `scripts` is 40 hex digits of a SHA-1 and then the script's body. The first item always
/// gets an answer. A run that cannot be decoded gets none.
pub fn execute(runs: &[&[u8]], scripts: &[&[u8]], index: u64, rows: &dyn Rows) -> Executed {
    execute_with(None, runs, scripts, index, rows)
}

/// Executes runs as [`execute`] does, with a node's inputs, if any.
pub fn execute_with(
    inputs: Option<&Inputs>,
    runs: &[&[u8]],
    scripts: &[&[u8]],
    index: u64,
    rows: &dyn Rows,
) -> Executed {
    execute_limited(inputs, runs, scripts, index, rows, &MoveLimits::NODE)
}

/// Executes runs as [`execute_with`] does, with these limits for moves.
pub fn execute_limited(
    inputs: Option<&Inputs>,
    runs: &[&[u8]],
    scripts: &[&[u8]],
    index: u64,
    rows: &dyn Rows,
    move_limits: &MoveLimits,
) -> Executed {
    let ExecutedRef { writes, keys, replies, messages } =
        execute_in_chain(inputs, runs, scripts, index, rows, move_limits);
    Executed { writes: owned(writes, runs), keys, replies, messages }
}

/// Copies the values that refer to `runs`.
pub(crate) fn owned(
    writes: Vec<(Table, Bytes, Option<RowValue>)>,
    runs: &[&[u8]],
) -> Vec<(Table, Bytes, Option<Bytes>)> {
    writes
        .into_iter()
        .map(|(of, key, value)| (of, key, value.map(|it| it.to_bytes(runs))))
        .collect()
}

/// Executes runs as [`execute_with`] does, but copies no long value out of them.
pub fn execute_ref(
    inputs: Option<&Inputs>,
    runs: &[&[u8]],
    scripts: &[&[u8]],
    index: u64,
    rows: &dyn Rows,
) -> ExecutedRef {
    execute_in_chain(inputs, runs, scripts, index, rows, &MoveLimits::NODE)
}

/// Executes runs on a chain's rows, and stores the time that they have used.
fn execute_in_chain(
    inputs: Option<&Inputs>,
    runs: &[&[u8]],
    scripts: &[&[u8]],
    index: u64,
    rows: &dyn Rows,
    move_limits: &MoveLimits,
) -> ExecutedRef {
    if let Some(Inputs { clock, .. }) = inputs {
        clock.resume(rows.get(Table::Parts, TIME_ROW).and_then(|row| Reader(&row.value).i64()));
    }
    let mut done = execute_in(inputs, runs, scripts, index, rows, None, move_limits);
    if let Some(time) = inputs.and_then(Inputs::time_to_store) {
        let at = done.writes.partition_point(|it| (it.0, &*it.1) < (Table::Parts, TIME_ROW));
        let time = RowValue::Owned(time.to_be_bytes().into());
        done.writes.insert(at, (Table::Parts, TIME_ROW.into(), Some(time)));
    }
    done
}

/// Executes runs on the rows of a chain or of a register: see [`Context::register`]. A register
/// comes with the length of its value.
pub(crate) fn execute_in(
    inputs: Option<&Inputs>,
    runs: &[&[u8]],
    scripts: &[&[u8]],
    index: u64,
    rows: &dyn Rows,
    register: Option<(Option<&[u8]>, usize)>,
    move_limits: &MoveLimits,
) -> ExecutedRef {
    // A ring's node has reserved memory for the batch and the stored value.
    let (register, stored) = register.unzip();
    let reserved = stored
        .map(|stored| stored + runs.iter().map(|run| run.len()).sum::<usize>() + BRIEF_GROWTH);
    let encoded = runs;
    let runs: Vec<_> = runs.iter().map(|run| Run::decode(run)).collect();
    let header = Header::default();
    let mut context = Context::new(rows, Some(index), &header, scripts);
    (context.register, context.inputs, context.buffer.runs) = (register, inputs, encoded);
    context.move_limits = move_limits;
    context.load_ownership();
    if register.is_some() {
        // A register is one row, which the limit on values bounds.
        context.buffer.row_limit = usize::MAX;
    }
    context.notes.has_no_loop =
        runs.iter().flatten().flat_map(|run| &run.tags).any(|(_, tag)| tag.no_loop);
    let mut replies = vec![Vec::new(); runs.len()];
    // The bytes of the replies to earlier runs.
    let mut replied = 0;
    'entry: for (number, (run, out)) in runs.iter().zip(&mut replies).enumerate() {
        let Some(run) = run else { continue };
        context.buffer.run = number;
        context.start_run(&run.header);
        let carries_limits = run.header.level().carries_limits();
        for (place, item) in run.items.iter().enumerate() {
            context.notes.tag = run.tags.iter().find(|it| it.0 == place).map(|it| it.1);
            let (start, before) = (out.len(), replied + out.len() + context.buffer.bytes);
            if before >= ENTRY_TARGET_BYTES || context.buffer.work >= ENTRY_TARGET_WORK {
                break 'entry;
            }
            if let (Item::Step(step), None) = (item, register) {
                moves::note_entry(&mut context);
                moves::answer(&mut context, step, out).unwrap_or_else(|_| put_too_large(out));
                break 'entry;
            }
            // A read that begins its run is here because it has to delete a due key.
            context.start_item(start > 0 && run.header.is_brief && only_reads(run, item));
            let (mark, written) = (context.buffer.mark(), context.buffer.bytes);
            let usual = answer_bytes(&context, ENTRY_BYTES);
            let is_brief = run.header.is_brief && register.is_none();
            let most = if is_brief { usual.min(BRIEF_BYTES + FRAME_BYTES) } else { usual };
            let outcome = answer(&mut context, run, item, out, start + most);
            let after = replied + out.len() + context.buffer.bytes;
            let outgrows = reserved.is_some_and(|it| context.buffer.bytes > it.max(written))
                && run.header.is_brief
                && context.limits().memory.is_some();
            let fits = !outgrows && (carries_limits || after <= most);
            if let (Ok(goes_on), true) = (&outcome, fits) {
                // A later write of this entry would not change the version of a watched key.
                if matches!(item, Item::Watch { .. }) {
                    break 'entry;
                }
                if *goes_on {
                    continue;
                }
                break;
            }
            context.buffer.undo(mark);
            context.notifications = None;
            out.truncate(start);
            let may_fit_alone = match outcome {
                Ok(_) => after.saturating_sub(before) <= most,
                Err(_) => context.buffer.passed_deleted && !carries_limits,
            };
            if before > 0 && may_fit_alone {
                break 'entry;
            }
            // The sender of a write with a large result sends it again when it has the memory.
            context.is_brief |= (outgrows || most < usual) && context.buffer.exceeded.is_none();
            refuse(&mut context, out);
            break;
        }
        replied += out.len();
    }
    moves::note_entry(&mut context);
    let mut buffer = context.buffer;
    buffer.messages.extend(context.notes.into_message());
    let (keys, messages) = (buffer.keys(), std::mem::take(&mut buffer.messages));
    ExecutedRef { writes: buffer.into_writes(), keys, replies, messages }
}

/// Executes a run that is expected only to read, and returns the answers to a prefix of its items.
///
/// No further item is answered once the answers have `room` bytes. One answer has at most
/// [`READ_REPLY_BYTES`], unless the run has [limits](Header::limits).
pub fn read(run: &[u8], rows: &dyn Rows, room: usize) -> Vec<u8> {
    read_with(None, run, rows, room)
}

/// Executes a run as [`read`] does, with a node's inputs, if any. It does not read the stored
/// time: most entries write that row, so only the tail could answer.
pub fn read_with(inputs: Option<&Inputs>, run: &[u8], rows: &dyn Rows, room: usize) -> Vec<u8> {
    read_in(inputs, run, rows, room, None)
}

/// Reads the rows of a chain or of a register.
pub(crate) fn read_in(
    inputs: Option<&Inputs>,
    run: &[u8],
    rows: &dyn Rows,
    room: usize,
    register: Option<Option<&[u8]>>,
) -> Vec<u8> {
    Run::decode(run).map_or_else(Vec::new, |run| read_run(inputs, &run, rows, room, register))
}

/// Reads a brief run only to touch its rows, and gives up at replies of 128 KiB.
#[doc(hidden)]
pub fn trial_read(run: &[u8], rows: &dyn Rows) {
    const BYTES: usize = 128 << 10;
    let Some(mut run) = Run::decode(run) else { return };
    let Some(limits) = &mut run.header.limits else { return };
    limits.command_bytes = limits.command_bytes.min(BYTES);
    read_run(None, &run, rows, BYTES, None);
}

fn read_run(
    inputs: Option<&Inputs>,
    run: &Run,
    rows: &dyn Rows,
    room: usize,
    register: Option<Option<&[u8]>>,
) -> Vec<u8> {
    let mut out = Vec::with_capacity(room.min(run.items.len() * USUAL_ANSWER));
    let mut context = Context::new(rows, None, &run.header, &run.scripts);
    (context.register, context.inputs) = (register, inputs);
    context.load_ownership();
    context.start_run(&run.header);
    for item in &run.items {
        let start = out.len();
        if start >= room || context.buffer.work >= ENTRY_TARGET_WORK {
            break;
        }
        context.start_item(true);
        let most = answer_bytes(&context, READ_REPLY_BYTES);
        let outcome = match (item, register) {
            (Item::Step(step), None) => moves::answer(&mut context, step, &mut out).map(|()| false),
            _ => answer(&mut context, run, item, &mut out, start + most),
        };
        if let Err(error) = &outcome {
            out.truncate(start);
            match error {
                Error::NeedsWrite => put_needs_write(&mut out),
                _ => refuse(&mut context, &mut out),
            }
        }
        if outcome != Ok(true) {
            break;
        }
    }
    out
}

fn only_reads(run: &Run, item: &Item) -> bool {
    let Item::Command { words, .. } = item else { return false };
    let words = &run.words[words.clone()];
    lookup(words[0]).is_some_and(|spec| spec.resolve(words).is_ok_and(|spec| spec.is_read_only()))
}

/// Returns the most bytes of the item's answer, which are `fixed` in a run without limits.
fn answer_bytes(context: &Context, fixed: usize) -> usize {
    if context.run_level().carries_limits() { context.buffer.ceiling + FRAME_BYTES } else { fixed }
}

/// Appends the answer to an item that has exceeded a limit.
fn refuse(context: &mut Context, out: &mut Vec<u8>) {
    if context.is_brief || !context.run_level().carries_limits() {
        return put_too_large(out);
    }
    let limits = context.limits();
    let text = context.buffer.exceeded.take().unwrap_or_else(|| limits.size_error("reply"));
    put_reply(out, |out| Reply::Error(text.into()).encode(false, out, usize::MAX));
}

/// Appends the answer to an item, and says whether the run goes on. `out` may grow to `limit`
/// bytes. The error is `TooLarge` or `NeedsWrite`, and the caller undoes the item.
fn answer(
    context: &mut Context,
    run: &Run,
    item: &Item,
    out: &mut Vec<u8>,
    limit: usize,
) -> Result<bool> {
    context.expired.clear();
    (context.in_transaction, context.used) = (matches!(item, Item::Exec { .. }), [None, None]);
    let (start, resp3) = (out.len(), context.resp3);
    // The node's own runs have no seed.
    let seed = run.header.seed;
    let interrupts = context.buffer.interrupts.filter(|_| seed != 0);
    let is_fatal =
        interrupts.is_some_and(|it| it.begin_command(seed.wrapping_add(context.answered)));
    let result = match item {
        _ if is_fatal => Err(Error::fixed(NODE_FAILED)),
        _ if context.route_number() < context.map_number() && item.is_routed() => Err(Error::Moved),
        Item::Command { .. } => perform(context, run, item, out, limit),
        _ => undoing(context, |context| perform(context, run, item, out, limit)),
    };
    interrupts.inspect(|it| _ = it.begin_command(0));
    context.inputs.inspect(|it| it.clock.end_item());
    // A node sends such an item again, so it is refused only as the first of its run, and ends it.
    let awaits_time = context.inputs.is_some() && result == Err(Error::NoTime);
    if awaits_time && start > 0 {
        out.truncate(start);
        return Ok(false);
    }
    let result = match result {
        Err(Error::NoTime) => Err(Error::TRY_AGAIN),
        Err(Error::Foreign) => Err(Error::CROSS_SLOT),
        Ok(()) | Err(Error::Blocked(_)) => moves::count_split(context, run, item).and(result),
        result => result,
    };
    context.answered += 1;
    let goes_on = !awaits_time && matches!(result, Ok(()) | Err(Error::Reply(_)));
    match result {
        Ok(()) => {}
        Err(Error::Reply(text)) => {
            out.truncate(start);
            put_reply(out, |out| Reply::Error(text).encode(resp3, out, limit));
        }
        Err(Error::Blocked(wait)) => {
            let mut on_timeout = Vec::new();
            wait.on_timeout.encode(resp3, &mut on_timeout, limit);
            put_blocked(out, wait.timeout_ms, &on_timeout, &wait.keys, &wait.words);
        }
        Err(Error::Moved) => {
            out.truncate(start);
            let map = context.ownership.as_ref().map(|it| it.map.encode());
            put_moved(out, &map.unwrap_or_default());
        }
        Err(error) => return Err(error),
    }
    let limit = context.reply_limit(start, limit);
    if out.len() > limit { Err(Error::TooLarge) } else { Ok(goes_on) }
}

fn perform(
    context: &mut Context,
    run: &Run,
    item: &Item,
    out: &mut Vec<u8>,
    limit: usize,
) -> Result<()> {
    let mut page = |(names, next): slices::Page| put_page(out, &names, next.as_deref());
    let reply = match item {
        Item::Command { db, words, may_block, receivers } => {
            (context.db, context.may_block, context.receivers) = (*db, *may_block, *receivers);
            dispatch(context, &run.words[words.clone()])?
        }
        Item::Literal(reply) => {
            put_reply(out, |out| out.extend_from_slice(reply));
            return Ok(());
        }
        Item::Watch { db, keys } => {
            context.db = *db;
            // Deleting a due key changes the versions of the absent keys of its hash bucket.
            keys.iter().try_for_each(|key| context.find(key).map(drop))?;
            let versions = keys.iter().map(|key| transaction::version(context, key));
            put_watched(out, &versions.collect::<Result<Vec<_>>>()?);
            return Ok(());
        }
        Item::Exec { db, watched, steps } => {
            context.db = *db;
            return transaction::exec(context, watched, (steps, &run.words), out, limit);
        }
        Item::Flush { db, after } => {
            context.require_settled(*db)?;
            slices::flush(context, *db, *after).map(&mut page)?;
            return context.note_client_flush();
        }
        Item::List { db, after, count, kind } => {
            context.require_settled(Some(*db))?;
            context.db = *db;
            return slices::list(context, *after, *count, *kind).map(&mut page);
        }
        Item::Sweep => slices::sweep(context)?,
        Item::Notifications(None) => notify::get(context)?,
        Item::Notifications(Some(letters)) => {
            context.require_settled(None)?;
            notify::set(context, letters)?
        }
        Item::Step(_) => return Err(Error::SYNTAX),
        Item::Shared(request) => shared::answer(context, request)?,
        Item::Index => Reply::count(context.buffer.index.ok_or(Error::NeedsWrite)?),
        Item::Keyspace => {
            context.require_settled(None)?;
            slices::keyspace(context)?
        }
        Item::Signal(content) => {
            context.buffer.publish(encode_signal(content))?;
            Reply::OK
        }
    };
    let limit = context.reply_limit(out.len(), limit);
    put_reply(out, |out| reply.encode(context.resp3, out, limit));
    Ok(())
}

#[cfg(test)]
mod large_tests;
#[cfg(test)]
mod tests;
