//! Anti-entropy repair: replicas compare their registers, and copy the writes that they missed.
//!
//! A write completes once a quorum has accepted it, so a replica that was down or lost messages may
//! lack it. Quorums still work, but the write is lost if the other two replicas are lost. So in a
//! stable view every node scans the ring, one *slice* (token range) at a time, and pauses after
//! each round:
//!
//! 1. It sends every other replica of a slice a [`Digest`] of the registers that the two have in
//!    common: their count, and a sum over keys and accepted ballots
//!    ([`Compare`](Message::Compare)).
//!    Equal ballots have equal contents.
//! 2. The peer answers that its registers are the same, or lists them
//!    ([`Compared`](Message::Compared)).
//! 3. The node asks for the registers for which the peer has accepted a higher ballot
//!    ([`Want`](Message::Want)).
//! 4. The peer sends them ([`Copies`](Message::Copies)) in pages of bounded size, with one page in
//!    flight per peer.
//!
//! Each node pulls only what *it* lacks. Nothing is retried: the next round makes up for a lost
//! message. Besides, a gateway whose read shows that a replica is behind tells that replica so
//! ([`Behind`](Message::Behind)), and the replica continues from step 3.
//!
//! A round reads every register three times, so repair dominates the cost of an idle node. After
//! its first round in a view, a node with many keys therefore slows down. When it receives a missed
//! write, it returns to the normal pace for the rest of that round. A node that may have missed
//! writes ends each pause early ([`CompareNow`](crate::extension::Extension::CompareNow)), until it
//! has compared all keys.
//!
//! **A repaired register is a copy, never a vote**, like a register that a newcomer fetches. A copy
//! with ballot b says that another node has accepted b. That is true whatever this node has
//! promised meanwhile, so it may store the copy even after promising a higher ballot. A vote below
//! a promise could break consensus: the vote would complete a quorum for b, while another proposer
//! whose attempt rests on the promise, and has never seen b, gets a quorum for a content that is
//! not built upon b. Every promise from then on reports the copy, so every proposer builds upon it
//! or upon something higher.
//!
//! **Purged keys do not come back.** If a node has accepted nothing for a key, a copy at or below
//! the ballot floor is refused, as an accept is: it may predate a delete that all replicas have
//! forgotten. A register of a live key that only other keys' purges have put below the floor is
//! therefore not copied: it is written again, with a higher ballot (`node/rewrite.rs`).
//!
//! Repair runs only in a stable view. In a joint view, new replicas fetch their data and the
//! remaining replicas keep theirs. Copies from an older epoch are ignored, like all messages from
//! older epochs.

use super::fetch::{PART_BYTES, READ};
use super::{AcceptorState, Node, RepairCursor, put};
use crate::kv;
use crate::mechanism::Mechanisms;
use crate::ring::bounds::SHOWN;
use crate::ring::encoding::SLOW_PACE;
use crate::ring::listing::At;
use crate::ring::msg::{Behind, Compare, Compared, Copies, Want};
use crate::ring::place::position;
use crate::ring::{
    Actor, Ballot, Copied, Digest, Key, Listed, Message, Register, Row, Slice, Timer,
};
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};
use std::time::Duration;

/// Maximum number of registers in a slice, which is the range that one digest covers.
const SLICE_ROWS: usize = 512;

/// A slice (the range that one digest covers) ends once its registers exceed this many bytes.
const SLICE_BYTES: usize = 1 << 20;

/// Maximum number of registers that are read for one answer.
const MAX_SCAN_ROWS: usize = 4096;

/// Maximum number of consecutive times that a range is compared again after repairs. Without a
/// limit, a node that keeps missing writes would never advance to the next range.
const MAX_REPEATS: u8 = 32;

/// Maximum factor by which the pause between comparisons grows when there is nothing to repair.
const MAX_SLOWDOWN: u64 = 16;

/// The limits of one scan along the ring.
struct ScanBounds<'a> {
    /// Exclusive lower bound; `None` is the start of the ring.
    after: Option<&'a At>,
    /// Inclusive upper bound; `None` is the end of the ring.
    upto: Option<&'a At>,
    /// Maximum number of registers to read.
    rows: usize,
    /// The scan stops once it has read more than this many bytes.
    bytes: usize,
}

impl RepairCursor {
    /// Returns whether a repair round has just begun: the cursor is at the first range of the ring,
    /// and that range's comparison has not been repeated.
    pub fn begins_round(&self) -> bool {
        self.from.is_none() && matches!(self.again, 0 | SLOW_PACE)
    }

    /// Tells whether a key is in the slice that is compared.
    fn has(&self, key: kv::Key) -> bool {
        let at = Some((position(&key), key));
        self.from < at && (self.upto.is_none() || at <= self.upto)
    }
}

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Sends digests of the next range of keys to its other replicas, and resets the repair timer.
    pub(super) fn on_repair_timer(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(rest) = &self.timeouts.repair else { return };
        if !state.view.is_stable() || !state.view.new.has(id) {
            return out.set_timer(Timer::Repair, rest.clone());
        }
        let RepairCursor { from, upto, copied, again } = state.walk.clone();
        // If all registers fit in one slice, repair never switches to the slow pace.
        let is_round_over = from.is_some() && upto.is_none();
        let (after, again) = match (copied, again) {
            (true, SLOW_PACE) => (from, 1),
            (true, ..MAX_REPEATS) => (from, again + 1),
            (false, _) if again == SLOW_PACE || is_round_over => (upto, SLOW_PACE),
            _ => (upto, 0),
        };
        let mut digests = BTreeMap::new();
        let bounds =
            ScanBounds { after: after.as_ref(), upto: None, rows: SLICE_ROWS, bytes: SLICE_BYTES };
        let upto = state.scan_slice(id, bounds, |row, all| {
            let others = all.iter().filter(|other| **other != id);
            others.for_each(|other| digests.entry(*other).or_insert(Digest::default()).add(row));
            true
        });
        let slice = Slice { after, upto };
        for other in state.neighbours(id, &slice) {
            let digest = digests.remove(&other).unwrap_or_default();
            let (epoch, slice) = (state.view.epoch, slice.clone());
            out.send(other, Message::Compare(Compare { epoch, slice, digest }));
        }
        let is_last = slice.upto.is_none();
        let Range { start, end } = self.timeouts.slice;
        let times = if again == SLOW_PACE { slowdown(&slice) } else { 1 };
        let soon = start * times..end * times;
        out.set_timer(Timer::Repair, if is_last { rest.clone() } else { soon });
        let walk = RepairCursor { from: slice.after, upto: slice.upto, copied: false, again };
        if state.walk != walk {
            state.to_mut().walk = walk;
        }
    }

    /// Ends the pause before the next comparison.
    pub(super) fn on_compare_now(&self, out: &mut Out<Actor<S, M>>) {
        if self.timeouts.repair.is_some() {
            out.set_timer(Timer::Repair, Duration::ZERO..Duration::ZERO);
        }
    }

    /// Compares another replica's digest with the local registers, and lists them if they differ.
    pub(super) fn on_compare(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        src: Id,
        Compare { slice, digest, .. }: Compare,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !state.view.is_stable() {
            return;
        }
        let (mut own, mut rows) = (Digest::default(), Vec::new());
        let (after, upto) = (slice.after.as_ref(), slice.upto.as_ref());
        let bounds = ScanBounds { after, upto, rows: MAX_SCAN_ROWS, bytes: 2 * SLICE_BYTES };
        let looked = state.scan_slice(id, bounds, |row, all| {
            if all.contains(&src) {
                own.add(row);
                rows.push(row.clone());
            }
            rows.len() < SHOWN
        });
        let is_same = looked.is_none() && own == digest;
        let rows = (!is_same).then_some(rows);
        let epoch = state.view.epoch;
        out.send(src, Message::Compared(Compared { epoch, slice, rows, looked }));
    }

    /// Asks another replica for those of its listed registers that this node has missed.
    pub(super) fn on_compared(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        src: Id,
        Compared { slice, rows, looked, .. }: Compared,
        out: &mut Out<Actor<S, M>>,
    ) {
        let Some(rows) = rows.filter(|_| state.view.is_stable()) else { return };
        let missed =
            rows.into_iter().filter(|row| self.may_copy(id, state, src, &row.key, row.accepted));
        let keys: Vec<_> = missed.map(|row| row.key).collect();
        // A replica with far more registers answers for part of the slice. Compare the rest next.
        let then = looked.map(|looked| Slice { after: Some(looked), upto: slice.upto });
        if !keys.is_empty() {
            let epoch = state.view.epoch;
            out.send(src, Message::Want(Want { epoch, keys, then }));
        } else if let Some(then) = then {
            self.compare(id, state, src, then, out);
        }
    }

    /// Sends as many of the requested registers as fit into a message.
    pub(super) fn on_want(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        src: Id,
        Want { keys, then, .. }: Want,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !state.view.is_stable() {
            return;
        }
        let (mut rows, mut bytes, mut keys) = (Vec::new(), 0, keys.into_iter());
        for key in keys.by_ref() {
            let at = position(&key);
            if !state.view.replicas(at).contains(&src) || !self.serves(id, state, at) {
                continue;
            }
            let Register { accepted, voted, content, .. } = state.register(at, &key);
            if accepted > Ballot::default() {
                bytes += key.len() + content.bytes();
                rows.push(Copied { key, accepted, voted, content });
            }
            if bytes > PART_BYTES {
                break;
            }
        }
        let (rest, epoch) = (keys.collect(), state.view.epoch);
        out.send(src, Message::Copies(Copies { epoch, rows, rest, then }));
    }

    /// Stores missed registers as copies, not votes, and asks for the remaining ones.
    pub(super) fn on_copies(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        Copies { rows, rest, then, .. }: Copies,
        out: &mut Out<Actor<S, M>>,
    ) {
        if !state.view.is_stable() {
            return;
        }
        let (is_given, mut is_new, mut is_of_slice) = (!rows.is_empty(), false, false);
        for Copied { key, accepted, content, .. } in rows {
            if !self.may_copy(id, state, src, &key, accepted) {
                continue;
            }
            let held = state.register(position(&key), &key);
            let promised = held.promised.max(accepted);
            let voted = !self.keeps(Rule::RepairIsNoVote);
            let state = state.to_mut();
            put(&mut state.store, &key, Register { promised, accepted, voted, content });
            is_new = true;
            is_of_slice |= state.walk.has(key);
        }
        if is_new {
            out.save(state.store.clone());
        }
        if is_of_slice {
            let is_first = !std::mem::replace(&mut state.to_mut().walk.copied, true);
            // Wait for the requested copies, and then compare the slice again. Single copies from
            // read repair must not keep postponing that.
            if self.timeouts.repair.is_some() && (is_first || !rest.is_empty() || then.is_some()) {
                out.set_timer(Timer::Repair, self.timeouts.slice.clone());
            }
        }
        let epoch = state.view.epoch;
        if is_given && !rest.is_empty() {
            out.send(src, Message::Want(Want { epoch, keys: rest, then }));
        } else if let Some(then) = then {
            self.compare(id, state, src, then, out);
        }
    }

    /// Requests a key's register from the other replicas, after a read found this node's copy
    /// stale.
    pub(super) fn on_behind(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        Behind { key, .. }: Behind,
        out: &mut Out<Actor<S, M>>,
    ) {
        let at = position(&key);
        if !state.view.is_stable() || !self.serves(id, state, at) {
            return;
        }
        for other in state.view.replicas(at).into_iter().filter(|other| *other != id) {
            let (epoch, keys) = (state.view.epoch, vec![key.clone()]);
            out.send(other, Message::Want(Want { epoch, keys, then: None }));
        }
    }

    /// Compares a slice with one other replica.
    fn compare(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        other: Id,
        slice: Slice,
        out: &mut Out<Actor<S, M>>,
    ) {
        let (Slice { after, upto }, mut digest) = (slice, Digest::default());
        let (from, to) = (after.as_ref(), upto.as_ref());
        let bounds = ScanBounds { after: from, upto: to, rows: SLICE_ROWS, bytes: SLICE_BYTES };
        let looked = state.scan_slice(id, bounds, |row, all| {
            if all.contains(&other) {
                digest.add(row);
            }
            true
        });
        let (slice, epoch) = (Slice { after, upto: looked.or(upto) }, state.view.epoch);
        out.send(other, Message::Compare(Compare { epoch, slice, digest }));
    }

    /// Returns whether to copy another replica's register. Its ballot must exceed the local
    /// register's. If the key is missing locally, it must exceed the highest purged ballot, so that
    /// a purged key cannot return.
    fn may_copy(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        other: Id,
        key: &kv::Key,
        ballot: Ballot,
    ) -> bool {
        let at = position(key);
        let replicas = state.view.replicas(at);
        if !replicas.contains(&other) || !self.serves(id, state, at) {
            return false;
        }
        let accepted = state.register(at, key).accepted;
        let is_newer = match self.keeps(Rule::RepairNewer) {
            true => ballot > accepted,
            false => ballot != accepted,
        };
        let is_purged = accepted == Ballot::default() && ballot <= state.floors.ballot;
        is_newer && !(is_purged && self.keeps(Rule::RepairFloor))
    }
}

impl<S: Store<Key, Row>> AcceptorState<S> {
    /// Calls `show` with each register that this node replicates, and with its replica set, until
    /// `show` returns false or a limit is reached. Returns where it stopped, or `None` at the end.
    fn scan_slice(
        &self,
        id: Id,
        ScanBounds { after, upto, rows: max_rows, bytes: max_bytes }: ScanBounds<'_>,
        mut show: impl FnMut(&Listed, &BTreeSet<Id>) -> bool,
    ) -> Option<At> {
        let key_of = |(at, key): &At| Key::Register(*at, key.clone());
        let (first, last) = (Key::Register(0, "".into()), upto.map(key_of));
        let to = last.as_ref().map_or(Bound::Unbounded, Bound::Included);
        let mut cursor = after.map(key_of);
        let (mut rows, mut bytes) = (0, 0);
        // Registers are scanned in ring order, so the replica set is cached until the next token.
        let (mut replicas, mut span_end) = (BTreeSet::new(), None);
        loop {
            let from = cursor.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
            if let (Bound::Excluded(from), Some(last)) = (from, &last)
                && from >= last
            {
                return None;
            }
            let (found, is_end) = self.store.scan_page(from, to, READ);
            for (at, row) in found {
                let (Key::Register(at, key), Row::Register(register)) = (at, row) else { continue };
                rows += 1;
                bytes += key.len() + register.content.bytes();
                let (accepted, is_live) = (register.accepted, register.content.value.is_some());
                if span_end.is_none_or(|end| at > end) {
                    (replicas, span_end) = (self.view.replicas(at), Some(self.view.span_end(at)));
                }
                let listed = Listed { key, accepted, is_live };
                let is_shown = accepted > Ballot::default() && replicas.contains(&id);
                let goes_on = !is_shown || show(&listed, &replicas);
                if !goes_on || rows == max_rows || bytes > max_bytes {
                    return Some((at, listed.key));
                }
                cursor = Some(Key::Register(at, listed.key));
            }
            if is_end {
                return None;
            }
        }
    }

    /// Returns the other nodes that replicate some part of a slice together with this one.
    fn neighbours(&self, id: Id, slice: &Slice) -> BTreeSet<Id> {
        let first = slice.after.as_ref().map_or(0, |(at, _)| *at);
        let last = slice.upto.as_ref().map_or(u64::MAX, |(at, _)| *at);
        let spans = self.view.spans().into_iter();
        let within = spans.filter(|span| span.upto >= first && span.from <= last);
        let mut neighbours = BTreeSet::new();
        for span in within {
            let replicas = self.view.replicas(span.upto);
            if replicas.contains(&id) {
                neighbours.extend(replicas);
            }
        }
        neighbours.remove(&id);
        neighbours
    }
}

/// Returns the factor by which a slow repair round lengthens the pause after `slice`. It is a
/// quarter of the number of slices of this width in the ring, so a small store keeps the normal
/// pace.
fn slowdown(slice: &Slice) -> u32 {
    let from = slice.after.as_ref().map_or(0, |(at, _)| *at);
    let upto = slice.upto.as_ref().map_or(u64::MAX, |(at, _)| *at);
    (u64::MAX / 4 / (upto - from).max(1)).clamp(1, MAX_SLOWDOWN) as u32
}

#[cfg(test)]
mod tests;
