//! Finds the keys that a node's call concerns, and what its messages say about each.
//!
//! Only a start or a new view reads the whole store. Keys without a register cannot be listed, so
//! an empty key at the end of each token range stands for them.

use super::facts::{Evidence, Fact, key_of};
use super::replica::{At, Replica};
use super::{Exchange, views};
use chainring_model::kv;
use chainring_model::ring::place::position;
use chainring_model::ring::{Ballot, Copied, Key, Message, Timer, msg};
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::ops::Bound::{self, Excluded, Included, Unbounded};

/// For each key, what the received message says, and what the sent ones say.
pub type Concerned<'a> = BTreeMap<At, [Evidence<'a>; 2]>;

/// Number of registers, from the first, in which each save is checked for a write that the call's
/// messages do not explain.
const WATCHED_ROWS: usize = 4;

/// Number of tombstones that are checked when a node purges without a message. It is a whole page.
const SWEPT_ROWS: usize = 512;

pub fn concerned<'a>(io: &Exchange<'a>, before: &Replica, after: &Replica) -> Concerned<'a> {
    let received = io.received.map(|(src, msg)| (0, src, msg));
    let messages = || received.into_iter().chain(io.sent.iter().map(|msg| (1, io.id, *msg)));
    let asked = io.received.and_then(|(_, msg)| key_of(msg));
    let rider = if let Some((_, Message::Accept(it))) = io.received { it.rider } else { None };
    let mut all = Concerned::new();
    for at in unnamed(io, before, after) {
        all.entry(at).or_default();
    }
    for (side, src, msg) in messages() {
        match msg {
            Message::Copies(it) => copied(&mut all, side, it.epoch, src, &it.rows),
            Message::Rows(it) => {
                copied(&mut all, side, it.epoch, src, &it.rows);
                lacking(&mut all, side, src, it, after);
            }
            // An answer is about the key of its request.
            _ => {
                if let Some(key) = key_of(msg).or(asked) {
                    all.entry(at(key)).or_default()[side].message(src, msg, rider);
                }
            }
        }
    }
    all
}

/// Lists the keys that the call may change although no message names them.
fn unnamed(io: &Exchange, before: &Replica, after: &Replica) -> Vec<At> {
    let (mut keys, first) = (Vec::new(), Key::Register(0, "".into()));
    let is_whole = io.is_start || before.view != after.view;
    if is_whole || io.sent.iter().any(|msg| views::stabilized(msg).is_some()) {
        keys.extend(views::positions([&before.view, &after.view]).into_iter().map(absent));
    }
    if is_whole || io.saved.is_some() {
        let limit = if is_whole { usize::MAX } else { WATCHED_ROWS };
        let mut stored = before.store.keys_in(Included(&first), Unbounded, limit);
        stored.extend(after.store.keys_in(Included(&first), Unbounded, limit));
        if io.timer == Some(&Timer::Sweep) {
            let from = before.unswept.cloned().unwrap_or(Key::Tombstone(0, "".into()));
            stored.extend(before.store.keys_in(Included(&from), Excluded(&first), SWEPT_ROWS));
        }
        stored.sort();
        stored.dedup();
        stored.retain(|at| is_whole || before.store.register(at) != after.store.register(at));
        stored.retain(|at| io.group.iter().all(|msg| key_of(msg) != Some(&at.1)));
        keys.extend(stored);
    }
    for (upto, transfer) in before.transfers.iter().chain(&*after.transfers) {
        if before.transfers.get(upto) != after.transfers.get(upto) {
            keys.push(absent(*upto));
            if !transfer.begun {
                keys.extend(stored(after, Included(&absent(transfer.from)), *upto));
            }
        }
    }
    if before.floors.ballot != after.floors.ballot {
        keys.push(absent(0));
    }
    keys
}

fn copied<'a>(all: &mut Concerned<'a>, side: usize, epoch: u64, src: Id, rows: &'a [Copied]) {
    for row in rows {
        let evidence = &mut all.entry(at(&row.key)).or_default()[side];
        evidence.facts.push(Fact::Rows(epoch, src, row.accepted));
        evidence.vote(row.voted, epoch, src, row.accepted);
        evidence.content(row.accepted, &row.content);
    }
}

/// Adds that a page is a vote for the absence of each key that it covers and lacks.
fn lacking(all: &mut Concerned, side: usize, src: Id, page: &msg::Rows, node: &Replica) {
    let (first, span) = (absent(page.span.from), page.span.from..=page.span.upto);
    let last = page.rows.last().filter(|_| page.more).map(|row| at(&row.key));
    let from = page.after.as_ref().map_or(Included(&first), Excluded);
    let mut keys = stored(node, from, last.as_ref().map_or(page.span.upto, |last| last.0));
    keys.push(absent(page.span.upto));
    for at in keys {
        all.entry(at).or_default();
    }
    for (at, evidence) in all.range_mut((from, Unbounded)) {
        let is_covered = span.contains(&at.0) && last.as_ref().is_none_or(|last| at <= last);
        if is_covered && evidence[side].facts.is_empty() {
            evidence[side].facts.push(Fact::Rows(page.epoch, src, Ballot::default()));
            evidence[side].vote(true, page.epoch, src, Ballot::default());
        }
    }
}

/// Lists the keys of a node's registers, up to and including a position.
fn stored(node: &Replica, from: Bound<&At>, upto: u64) -> Vec<At> {
    if matches!(from, Included(from) | Excluded(from) if from.0 > upto) {
        return Vec::new();
    }
    let from = from.map(|(at, key)| Key::Register(*at, key.clone()));
    let end = upto.checked_add(1).map(|end| Key::Register(end, "".into()));
    node.store.keys_in(from.as_ref(), end.as_ref().map_or(Unbounded, Excluded), usize::MAX)
}

fn at(key: &kv::Key) -> At {
    (position(key), key.clone())
}

fn absent(position: u64) -> At {
    (position, "".into())
}
