//! Checks a replica's answers. A write gets the outcome of its applied entry. A read gets what the
//! committed rows give, and needs `may_read`.

use super::numbering::KEPT;
use super::overlay::{Found, first_rows, is_upto, is_within};
use super::slots::slot;
use super::{EVENTUAL_READ, ReplicaCall};
use crate::refinement::{Broken, Steps, Verdict};
use chainring_model::chain::msg::{Reply, Request, Scan, ScanFor, Scanned};
use chainring_model::chain::{Message, Reads, Row, SCAN_KEYS};
use chainring_model::kv::{Key, Outcome, Table, Value};
use chainring_model::machine::{Order, Range, Rows};
use chainring_model::store::Visitor;
use chainring_spec::chain::{self as spec, Epoch, Node, State};
use std::cell::Cell;
use std::ops::Bound::{Excluded, Unbounded};

/// Checks the answers of a call. `committed` has the replies to the entries that it commits, and
/// `state` is the specification's state after it.
pub(super) fn check(
    call: &ReplicaCall<'_>,
    committed: &[Reply],
    state: &mut State,
    node: Node,
    steps: &mut Steps,
) -> Verdict {
    for msg in call.sent() {
        let is_dirty = match (msg, &call.received) {
            (Message::Reply(reply), Some(Message::Request(read)))
                if read.op.is_read() && reply.id == read.id =>
            {
                let is_dirty = check_read(call, read, &reply.outcome, steps)?;
                if read.reads == Reads::Eventual {
                    return steps.exempt(&EVENTUAL_READ);
                }
                is_dirty
            }
            (
                Message::Scanned(page),
                Some(
                    Message::Scan(Scan { after, limit, .. })
                    | Message::ScanFor(ScanFor { after, limit, .. }),
                ),
            ) => check_page(call, (after.as_ref(), *limit), page, steps)?,
            (Message::Reply(reply), _) => {
                check_write(call, committed, reply, steps)?;
                continue;
            }
            (Message::Scanned(_), _) => return Err(steps.unsent(msg)),
            _ => continue,
        };
        // Without a lease, the next view may be decided, and may lack this member.
        state.newest = Epoch(state.epoch[node].0 + u8::from(!call.has_lease));
        serve_read(state, node, is_dirty, steps)?;
    }
    Ok(())
}

/// Answers the read that the call has received. The specification's one key stands for all that the
/// read depends on.
fn serve_read(state: &mut State, node: Node, is_dirty: bool, steps: &mut Steps) -> Verdict {
    let (op, key) = (spec::Op(0), spec::Key(0));
    (state.is_read[op], state.request[op]) = (true, true);
    // `may_read` comes first, so that a failure names the condition that is unmet.
    state.touches[(KEPT, key)] = false;
    let may_read_clean = state.may_read(node, key);
    state.touches[(KEPT, key)] = is_dirty;
    let result = match state.may_read(node, key) {
        true => Ok(()),
        false if may_read_clean => Err("only the sure, committing tail reads a dirty key"),
        false => Err("only a member with a lease reads"),
    };
    steps.take("may_read", result)?;
    steps.take("serve_read", state.serve_read(node, op))
}

/// Checks that the call has applied a write with this outcome, or that an earlier call has.
fn check_write(
    call: &ReplicaCall<'_>,
    committed: &[Reply],
    Reply { id, outcome }: &Reply,
    steps: &Steps,
) -> Verdict {
    let recorded = || match call.store.row(&slot(id))? {
        Row::Lane { incarnation, seq, outcome } => {
            ((incarnation, seq) == (id.incarnation, id.seq)).then_some(outcome)
        }
        _ => None,
    };
    let applied = committed.iter().find(|it| it.id == *id).map(|it| it.outcome.clone());
    match applied.or_else(recorded) {
        Some(applied) => steps.same("the reply to a write", &applied, outcome),
        None => steps.need("only an applied write is acknowledged", false),
    }
}

/// Executes a read again, and compares the replies. Returns whether they depend on a key that a
/// pending entry writes, without relying on the replica's own tracking.
fn check_read(
    call: &ReplicaCall<'_>,
    read: &Request,
    outcome: &Outcome,
    steps: &Steps,
) -> Result<bool, Broken> {
    let rows = Watched { call, is_dirty: Cell::new(false) };
    let Some(batch) = read.op.batch() else {
        let (_, expected) = read.op.apply(rows.get(&read.key).map(|(_, value)| value).as_ref());
        steps.same("the reply to a read", &expected, outcome)?;
        return Ok(rows.is_dirty.get());
    };
    let (machine, replies) = (call.machine(steps)?, outcome.replies().unwrap_or_default());
    steps.same("the number of replies", batch.runs.len(), replies.len())?;
    for (run, reply) in batch.runs.iter().zip(replies) {
        match reply.as_ref().filter(|reply| !reply.is_empty()) {
            // A replica may answer any prefix of a run. With this room the machine stops there too.
            Some(reply) => {
                let expected = machine.read(run, reply.len(), &rows);
                steps.same("the reply to a read", &expected, reply)?;
            }
            // Each run uses up one of the inputs that a trace has recorded for the step.
            None => _ = machine.read(run, 0, call.rows),
        }
    }
    Ok(rows.is_dirty.get())
}

/// Lists a page of keys again, and compares it. Returns whether a pending entry writes its range.
fn check_page(
    call: &ReplicaCall<'_>,
    (after, limit): (Option<&Key>, u32),
    page: &Scanned,
    steps: &Steps,
) -> Result<bool, Broken> {
    let rows = Watched { call, is_dirty: Cell::new(false) };
    let range = (Table::Plain, after.map_or(Unbounded, |key| Excluded(&key[..])), Unbounded);
    let found = rows.scan(range, Order::Ascending, SCAN_KEYS.min(limit) as usize);
    let keys: Vec<_> = found.into_iter().map(|(key, ..)| key).collect();
    // Only a request for no keys is a count. The total beside a page may be stale.
    let total = if limit == 0 { rows.keys() } else { call.rows.keys() };
    steps.same("the page of keys", (&keys, total), (&page.keys, page.total))?;
    Ok(rows.is_dirty.get())
}

/// The committed rows, which note whether a pending entry writes one that is read.
struct Watched<'a> {
    call: &'a ReplicaCall<'a>,
    is_dirty: Cell<bool>,
}

impl Watched<'_> {
    fn note(&self, is_read: &dyn Fn(&Key) -> bool) {
        let is_written = || self.call.after.log.iter().any(|(_, entry)| entry.keys().any(is_read));
        self.is_dirty.set(self.is_dirty.get() || is_written());
    }
}

impl Rows for Watched<'_> {
    fn get(&self, key: &Key) -> Found {
        self.note(&|other| other == key);
        self.call.rows.get(key)
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<(Key, u64, Value)> {
        first_rows(self, range, order, limit)
    }

    /// A scan that stops does not depend on the keys after its last one.
    fn scan_with(&self, range: Range<'_>, order: Order, each: Visitor<'_>) {
        let mut end = None;
        self.call.rows.scan_with(range, order, &mut |key, index, value| {
            end = (!each(key, index, value)).then(|| key.to_vec());
            end.is_none()
        });
        self.note(&|key| {
            is_within(range, key) && end.as_ref().is_none_or(|end| is_upto(order, key, end))
        });
    }

    fn keys(&self) -> u64 {
        self.note(&|_| true);
        self.call.rows.keys()
    }
}
