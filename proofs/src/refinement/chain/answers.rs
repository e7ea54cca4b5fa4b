//! Checks a replica's answers: a write must be applied, and a read needs `may_read`.

use super::numbering::KEPT;
use super::{EVENTUAL_READ, ReplicaCall, UNREPEATABLE_READ};
use crate::refinement::{Broken, Steps, Verdict};
use chainring_model::chain::encoding::Message;
use chainring_model::chain::msg::{Reply, Request, Scan, ScanFor};
use chainring_model::chain::{self, Msg, Reads, Row, SCAN_KEYS};
use chainring_model::kv::{Key, Value};
use chainring_model::machine::{Order, Range, Rows};
use chainring_model::store::Visitor;
use chainring_spec::chain::{self as spec, Epoch, Node, State};
use std::cell::Cell;
use std::ops::RangeBounds;

/// Size of the reply at which a repeated read stops, as the first read of a replica's batch does.
const READ_BYTES: usize = 1 << 20;

/// Checks the answers of a call. `state` is the specification's state after the call.
pub(super) fn check(
    call: &ReplicaCall<'_>,
    state: &mut State,
    node: Node,
    steps: &mut Steps,
) -> Verdict {
    // The specification's one key stands for all that the read depends on.
    let mut may_read = |is_dirty| {
        state.touches[(KEPT, spec::Key(0))] = is_dirty;
        // Without a lease, the next view may be decided, and may lack this member.
        state.newest = Epoch(state.epoch[node].0 + u8::from(!call.has_lease));
        state.may_read(node, spec::Key(0))
    };
    for (_, msg) in call.early.iter().chain(&call.late) {
        let is_dirty = match (msg, &call.received) {
            (Msg::Reply(reply), Some(Message::Read(read) | Message::ReadBatch(read)))
                if reply.id == read.id =>
            {
                if read.reads == Reads::Eventual {
                    return steps.exempt(&EVENTUAL_READ);
                }
                may_read(true) || is_dirty(call, read, reply, steps)?
            }
            (
                Msg::Scanned(page),
                Some(
                    Message::Scan(Scan { after, limit, .. })
                    | Message::ScanFor(ScanFor { after, limit, .. }),
                ),
            ) => {
                let is_full = page.keys.len() >= SCAN_KEYS.min(*limit) as usize;
                let end = page.keys.last().filter(|_| is_full);
                let is_listed =
                    |key: &Key| Some(key) > after.as_ref() && end.is_none_or(|it| key <= it);
                is_written(call, &|key| *limit == 0 || is_listed(key))
            }
            (Msg::Reply(reply), _) => {
                steps.need("only an applied write is acknowledged", is_applied(call, reply))?;
                continue;
            }
            (Msg::Scanned(_), _) => return Err(steps.unsent(msg)),
            _ => continue,
        };
        let result = match may_read(is_dirty) {
            true => Ok(()),
            false if may_read(false) => Err("only the sure, committing tail reads a dirty key"),
            false => Err("only a member with a lease reads"),
        };
        steps.take("may_read", result)?;
    }
    Ok(())
}

/// Tells whether the call has applied a write, or an earlier call has recorded this outcome of it.
fn is_applied(call: &ReplicaCall<'_>, Reply { id, outcome }: &Reply) -> bool {
    let recorded =
        || Row::Lane { incarnation: id.incarnation, seq: id.seq, outcome: outcome.clone() };
    call.before.log.iter().any(|(index, entry)| entry.id == *id && *index <= call.after.committed)
        || (call.store)(&chain::Key::Lane(id.gateway, id.lane)) == Some(recorded())
}

/// Tells whether a pending entry writes one of the selected keys.
fn is_written(call: &ReplicaCall<'_>, is_selected: &dyn Fn(&Key) -> bool) -> bool {
    call.after.log.iter().any(|(_, entry)| entry.keys().any(is_selected))
}

/// Tells whether a reply depends on a key that a pending entry writes. It executes a batch again
/// to learn its keys, and does not rely on the replica's own tracking.
fn is_dirty(
    call: &ReplicaCall<'_>,
    read: &Request,
    reply: &Reply,
    steps: &mut Steps,
) -> Result<bool, Broken> {
    let Some(batch) = read.op.batch() else { return Ok(is_written(call, &|key| *key == read.key)) };
    for (run, reply) in batch.runs.iter().zip(reply.outcome.replies().unwrap_or_default()) {
        let rows = Watched { call, is_dirty: Cell::new(false) };
        // An unanswered run is executed too, because each uses up one clock reading of a trace.
        let again = call.machine.read(run, READ_BYTES, &rows);
        match reply.as_ref().filter(|reply| !reply.is_empty() && rows.is_dirty.get()) {
            Some(reply) if *reply == again => return Ok(true),
            Some(_) => steps.exempt(&UNREPEATABLE_READ)?,
            None => {}
        }
    }
    Ok(false)
}

/// The committed rows, which note whether a pending entry writes one that is read.
struct Watched<'a> {
    call: &'a ReplicaCall<'a>,
    is_dirty: Cell<bool>,
}

impl Watched<'_> {
    fn note(&self, is_read: &dyn Fn(&Key) -> bool) {
        self.is_dirty.set(self.is_dirty.get() || is_written(self.call, is_read));
    }

    /// Notes a scan. If it has stopped at the key `end`, it does not depend on later keys.
    fn note_range(&self, (table, from, to): Range<'_>, order: Order, end: Option<&Key>) {
        self.note(&|key| {
            let is_reached = |end| if order == Order::Ascending { key <= end } else { key >= end };
            let is_within = RangeBounds::<[u8]>::contains(&(from, to), &key[..]);
            key.table() == table && is_within && end.is_none_or(is_reached)
        });
    }
}

impl Rows for Watched<'_> {
    fn get(&self, key: &Key) -> Option<(u64, Value)> {
        self.note(&|other| other == key);
        self.call.rows.get(key)
    }

    fn scan(&self, range: Range<'_>, order: Order, limit: usize) -> Vec<(Key, u64, Value)> {
        let found = self.call.rows.scan(range, order, limit);
        let end = found.last().filter(|_| found.len() == limit).map(|(key, ..)| key);
        self.note_range(range, order, end);
        found
    }

    fn scan_with(&self, range: Range<'_>, order: Order, each: Visitor<'_>) {
        let mut end = None;
        self.call.rows.scan_with(range, order, &mut |key, index, value| {
            end = (!each(key, index, value)).then(|| Key::of(range.0, key.into()));
            end.is_none()
        });
        self.note_range(range, order, end.as_ref());
    }

    fn keys(&self) -> u64 {
        self.note(&|_| true);
        self.call.rows.keys()
    }
}
