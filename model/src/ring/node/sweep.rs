//! Purging of tombstones: each is sent to all replicas, and is deleted when all hold it.
//!
//! A tombstone is needed as long as an actor may hold an older value of its key. When all replicas
//! of a stable view hold it, older values survive only in delayed messages. A purge raises the
//! node's *floors* (the ballot and version assumed for missing keys), so those messages are
//! refused. See the section "Deletes" of the [module of the ring](crate::ring).
//!
//! A purge turns a tombstone into a vote that the key is absent, so the delete has to be *chosen*
//! by then. A tombstone that a replica copied after promising a higher ballot does not prove that:
//! the promise reported the old value to another proposer, which may still build on it. So such a
//! copy does not count as held.
//!
//! Some tombstones have to wait: those with a replica that is down, and those with a higher
//! promised ballot, until their keys are rewritten (`node/rewrite.rs`). So a node sends its
//! tombstones page by page, and none blocks the others. All replicas have to answer before the next
//! page is sent. That happens as soon as most of the current page is purged, so the answers set the
//! pace. After its last tombstone the node pauses.

use super::memory::{self, Memory};
use super::{AcceptorState, Node, mutants, put};
use crate::kv;
use crate::mechanism::Mechanisms;
use crate::ring::msg::{Held, Sweep};
use crate::ring::place::position;
use crate::ring::{Actor, Key, Message, Register, Row, Timer};
use crate::rule::Rule::{CopyFenced, PurgeFenced};
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::{Bound, Range};

/// Maximum number of tombstones in one page of a sweep.
const SWEEP_ROWS: usize = 512;

/// The next page of tombstones is sent early once at most this many of the current page remain
/// unpurged.
const FAST_SWEEP_BACKLOG: usize = 128;

/// Divisor for the delay before the next page of tombstones, once most of the current page is
/// purged.
const FAST_SWEEP_FACTOR: u32 = 10;

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Sends the next page of tombstones to their other replicas.
    pub(super) fn on_sweep_timer(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        out: &mut Out<Actor<S, M>>,
    ) {
        memory::write_back(state, out);
        memory::halve_margin(state);
        if let Some(sweep) = &self.timeouts.sweep {
            out.set_timer(Timer::Sweep, sweep.clone());
        }
        if !state.view.is_stable() {
            return;
        }
        let epoch = state.view.epoch;
        for key in self.next_tombstones(state) {
            let Key::Tombstone(at, key) = key else { continue };
            let register = state.register(at, &key);
            let ballot = register.accepted;
            let replicas = state.view.replicas(at);
            if !replicas.contains(&id) {
                // The key has moved to other nodes. If it moves back, the state transfer deletes
                // the stale register.
                let state = state.to_mut();
                state.store.delete(&Key::Tombstone(at, key));
                out.save(state.store.clone());
                continue;
            }
            if !self.is_settled(&state.memory, &register) {
                self.ask_for_rewrite(state, key.clone(), out);
            }
            if replicas.len() == 1 {
                if self.is_settled(&state.memory, &register) {
                    self.purge(state.to_mut(), at, &key, &register, out);
                }
                continue;
            }
            if state.sweeping.get(&key).is_none_or(|(swept, _)| *swept != ballot) {
                let sweeping = &mut state.to_mut().sweeping;
                sweeping.insert(key.clone(), (ballot, BTreeSet::new()));
            }
            for replica in replicas.into_iter().filter(|replica| *replica != id) {
                let (key, content) = (key.clone(), register.content.clone());
                out.send(replica, Message::Sweep(Sweep { epoch, key, ballot, content }));
            }
        }
        self.set_sweep_timer(state, out);
    }

    /// Sets the timer for the next page, if there are further tombstones.
    fn set_sweep_timer(&self, state: &AcceptorState<S>, out: &mut Out<Actor<S, M>>) {
        if state.unswept.is_some() {
            let Range { start, end } = self.timeouts.slice;
            let sooner =
                if state.sweeping.len() <= FAST_SWEEP_BACKLOG { FAST_SWEEP_FACTOR } else { 1 };
            out.set_timer(Timer::Sweep, start / sooner..end / sooner);
        }
    }

    /// Returns the next page of tombstones, and drops the confirmations for the previous page.
    fn next_tombstones(&self, state: &mut Cow<'_, AcceptorState<S>>) -> Vec<Key> {
        let (first, end) = (Key::Tombstone(0, "".into()), Key::Register(0, "".into()));
        let from = Bound::Included(state.unswept.as_ref().unwrap_or(&first));
        let max = SWEEP_ROWS.min(self.part_rows);
        let rows = state.store.scan(from, Bound::Excluded(&end), max + 1);
        let mut keys = rows.into_iter().map(|(key, _)| key);
        let (shown, unswept) = (keys.by_ref().take(max).collect(), keys.next());
        if state.unswept != unswept {
            let state = state.to_mut();
            state.unswept = unswept;
            state.sweeping.clear();
        }
        shown
    }

    /// Stores a copy of another replica's tombstone and confirms it, unless this node has promised
    /// a higher ballot. Also confirms a tombstone that is already purged here, because the node
    /// then refuses all older ballots, just as if it still held the tombstone.
    pub(super) fn on_sweep(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        Sweep { key, ballot, content, .. }: Sweep,
        out: &mut Out<Actor<S, M>>,
    ) {
        let at = position(&key);
        if !state.view.is_stable() || !self.serves(id, state, at) {
            return;
        }
        let register = state.register(at, &key);
        let is_missing = !state.has(at, &key);
        let promised = state.memory.bound(&register, CopyFenced);
        let is_vote = register.voted || promised == ballot || !self.keeps(Rule::HeldAsVote);
        let is_held = (register.accepted == ballot && is_vote)
            || (is_missing && state.floors.ballot >= ballot);
        if !is_held {
            if register.accepted > ballot {
                return;
            }
            if promised > ballot {
                return self.ask_for_rewrite(state, key, out);
            }
            let state = state.to_mut();
            let register = Register { promised: ballot, accepted: ballot, voted: false, content };
            put(&mut state.store, &key, register);
            out.save(state.store.clone());
        }
        let epoch = state.view.epoch;
        out.send(src, Message::Held(Held { epoch, key, ballot }));
    }

    /// Counts a replica's confirmation of a tombstone, and purges it when all have confirmed.
    pub(super) fn on_held(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        Held { key, ballot, .. }: Held,
        out: &mut Out<Actor<S, M>>,
    ) {
        let at = position(&key);
        let known = state.sweeping.get(&key);
        let replicas = state.view.replicas(at);
        if !known.is_some_and(|(swept, held)| *swept == ballot && !held.contains(&src))
            || !replicas.contains(&src)
        {
            return;
        }
        let state = state.to_mut();
        let Some((_, held)) = state.sweeping.get_mut(&key) else { return };
        held.insert(src);
        let all = !self.keeps(Rule::PurgeAll)
            || replicas.iter().all(|replica| *replica == id || held.contains(replica));
        let register = state.register(at, &key);
        if register.accepted != ballot {
            state.sweeping.remove(&key); // the key has since been overwritten
        } else if all && self.is_settled(&state.memory, &register) {
            state.sweeping.remove(&key);
            self.purge(state, at, &key, &register, out);
        } else {
            return;
        }
        if state.sweeping.len() == FAST_SWEEP_BACKLOG {
            self.set_sweep_timer(state, out);
        }
    }

    /// Returns whether this node has promised no ballot higher than the tombstone's. A purge would
    /// lose such a promise.
    fn is_settled(&self, memory: &Memory, register: &Register) -> bool {
        memory.bound(register, PurgeFenced) == register.accepted || !self.keeps(Rule::PurgePromise)
    }

    /// Deletes a tombstone, and raises the ballot and the version assumed for missing keys, so that
    /// late messages cannot revive its key.
    fn purge(
        &self,
        state: &mut AcceptorState<S>,
        at: u64,
        key: &kv::Key,
        register: &Register,
        out: &mut Out<Actor<S, M>>,
    ) {
        mutants::before_purging(self, state);
        if self.keeps(Rule::BallotFloor) {
            state.floors.ballot = state.floors.ballot.max(register.accepted);
        }
        if self.keeps(Rule::VersionFloor) {
            let beyond = register.content.version + self.recent as u64;
            state.floors.version = state.floors.version.max(beyond);
        }
        state.store.delete(&Key::Register(at, key.clone()));
        state.store.delete(&Key::Tombstone(at, key.clone()));
        state.store.put(Key::Floors, Row::Floors(state.floors));
        out.save(state.store.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::node::install;
    use crate::ring::node::tests::*;
    use crate::ring::{Ring, Timeouts, View};

    fn sweep(key: &str, n: u64) -> Message {
        let content = tombstone(n).content;
        Message::Sweep(Sweep { epoch: 1, key: key.into(), ballot: ballot(n), content })
    }

    fn held(key: &str, n: u64) -> Message {
        Message::Held(Held { epoch: 1, key: key.into(), ballot: ballot(n) })
    }

    /// Starts node 0, which has sent its tombstone of `x` in ballot 5. Node 1 has confirmed it.
    /// Node 2 has not answered yet.
    fn sweeper() -> Lone {
        let mut node = start(usual(), 0, stable(1), &[("x", tombstone(5))]);
        assert_eq!(node.fires(Timer::Sweep), [(1, sweep("x", 5)), (2, sweep("x", 5))]);
        node.hears(1, held("x", 5));
        node
    }

    #[test]
    fn a_tombstone_is_purged_when_all_replicas_have_said_in_any_round_that_they_hold_it() {
        let mut node = sweeper();
        assert!(node.ignores(3, held("x", 5)), "node 3 is no replica");
        node.fires(Timer::Sweep);
        assert_eq!(stored(&node, "x"), Some(tombstone(5)));
        node.hears(2, held("x", 5));
        assert_eq!(stored(&node, "x"), None);
        assert!(saved(&node).sweeping.is_empty());
        assert_eq!(node.fires(Timer::Sweep), []);
    }

    #[test]
    fn a_purged_tombstone_counts_as_held_and_does_not_come_back() {
        let mut node = sweeper();
        node.hears(2, held("x", 5));
        assert_eq!(node.hears(1, sweep("x", 5)), [(1, held("x", 5))]);
        assert_eq!(node.hears(GATEWAY, prepare("x", 5)), [(GATEWAY, refuse(5, 5))]);
        assert_eq!(node.hears(GATEWAY, accept("x", tombstone(5))), [(GATEWAY, refuse(5, 5))]);
        assert_eq!(stored(&node, "x"), None);
    }

    #[test]
    fn a_tombstone_below_a_promise_is_held_and_is_not_purged() {
        let mut node = sweeper();
        node.hears(GATEWAY, prepare("x", 6));
        assert_eq!(node.hears(1, sweep("x", 5)), [(1, held("x", 5))]);
        node.hears(2, held("x", 5));
        assert_eq!(stored(&node, "x"), Some(Register { promised: ballot(6), ..tombstone(5) }));
    }

    /// The node's higher promise reported the old value to another proposer, which may still build
    /// on it.
    #[test]
    fn a_copy_below_a_promise_is_not_held() {
        let copy = Register { voted: false, ..tombstone(5) };
        let below = Register { promised: ballot(6), ..copy.clone() };
        let mut node = start(usual(), 0, stable(1), &[("x", copy), ("y", below)]);
        assert_eq!(node.hears(1, sweep("x", 5)), [(1, held("x", 5))]);
        assert!(node.ignores(1, sweep("y", 5)));
    }

    #[test]
    fn the_next_turn_follows_soon_when_most_of_this_one_is_purged() {
        let mut keys: Vec<_> = (0..=SWEEP_ROWS).map(|n| n.to_string()).collect();
        keys.sort_by_key(|key| position(key.as_bytes()));
        let registers: Vec<_> = keys.iter().map(|key| (key.as_str(), tombstone(5))).collect();
        let mut node = start(usual(), 0, stable(1), &registers);
        let slice = Timeouts::default().slice;
        node.fires(Timer::Sweep);
        for key in &keys[..SWEEP_ROWS - FAST_SWEEP_BACKLOG] {
            assert_eq!(node.timer(&Timer::Sweep), Some(slice.clone()));
            node.hears(1, held(key, 5));
            node.hears(2, held(key, 5));
        }
        assert_eq!(node.timer(&Timer::Sweep), Some(slice.start / 10..slice.end / 10));
        // Later answers do not postpone the next page.
        node.cancel(&Timer::Sweep);
        node.hears(1, held(&keys[SWEEP_ROWS - 1], 5));
        node.hears(2, held(&keys[SWEEP_ROWS - 1], 5));
        assert_eq!(node.timer(&Timer::Sweep), None);
    }

    #[test]
    fn an_only_replica_takes_its_turns_quickly_and_rests_after_the_last() {
        let keys: Vec<_> = (0..=SWEEP_ROWS).map(|n| n.to_string()).collect();
        let registers: Vec<_> = keys.iter().map(|key| (key.as_str(), tombstone(5))).collect();
        let mut node = start(usual(), 0, View::stable(1, Ring::of([Id::from(0)])), &registers);
        let Timeouts { slice, sweep: rest, .. } = Timeouts::default();
        node.fires(Timer::Sweep);
        assert_eq!(node.timer(&Timer::Sweep), Some(slice.start / 10..slice.end / 10));
        node.fires(Timer::Sweep);
        assert_eq!(node.timer(&Timer::Sweep), rest);
    }

    /// Each key was deleted, and a later write was abandoned after its promise.
    #[test]
    fn tombstones_that_stay_are_shown_in_turns_with_all_others() {
        let mut keys: Vec<_> = (0..=SWEEP_ROWS).map(|n| n.to_string()).collect();
        keys.sort_by_key(|key| position(key.as_bytes()));
        let stays = Register { promised: ballot(6), ..tombstone(5) };
        let registers: Vec<_> = keys.iter().map(|key| (key.as_str(), stays.clone())).collect();
        let mut node = start(usual(), 0, stable(1), &registers);
        for turn in [&keys[..SWEEP_ROWS], &keys[SWEEP_ROWS..], &keys[..SWEEP_ROWS]] {
            let shown = turn.iter().flat_map(|key| [(1, sweep(key, 5)), (2, sweep(key, 5))]);
            assert_eq!(node.fires(Timer::Sweep), shown.collect::<Vec<_>>());
            assert_eq!(saved(&node).sweeping.len(), turn.len());
        }
    }

    #[test]
    fn an_only_replica_purges_by_itself_what_is_below_no_promise() {
        let stays = Register { promised: ballot(6), ..tombstone(5) };
        let alone = View::stable(1, Ring::of([Id::from(0)]));
        let mut node = start(usual(), 0, alone, &[("x", tombstone(5)), ("y", stays.clone())]);
        assert_eq!(node.fires(Timer::Sweep), []);
        assert_eq!([stored(&node, "x"), stored(&node, "y")], [None, Some(stays)]);
    }

    #[test]
    fn a_key_that_is_written_again_is_swept_no_more() {
        let mut node = sweeper();
        node.hears(GATEWAY, accept("x", vote(6)));
        node.hears(2, held("x", 5));
        assert_eq!(stored(&node, "x"), Some(vote(6)));
        assert!(saved(&node).sweeping.is_empty());
        assert_eq!(node.fires(Timer::Sweep), []);
    }

    #[test]
    fn answers_about_an_earlier_tombstone_do_not_count() {
        let mut node = sweeper();
        node.hears(GATEWAY, accept("x", tombstone(7)));
        node.fires(Timer::Sweep);
        assert!(node.ignores(1, held("x", 5)));
        node.hears(2, held("x", 7));
        assert_eq!(stored(&node, "x"), Some(tombstone(7)));
        node.hears(1, held("x", 7));
        assert_eq!(stored(&node, "x"), None);
    }

    #[test]
    fn answers_of_an_earlier_view_do_not_count() {
        let mut node = sweeper();
        node.hears(COUNCIL, install(&stable(3)));
        node.fires(Timer::Sweep);
        node.hears(2, Message::Held(Held { epoch: 3, key: "x".into(), ballot: ballot(5) }));
        assert_eq!(stored(&node, "x"), Some(tombstone(5)));
    }

    #[test]
    fn a_replica_copies_a_tombstone_unless_it_has_promised_a_higher_ballot() {
        let registers = [("older", vote(1)), ("promised", promise(2)), ("higher", promise(3))];
        let mut node = start(usual(), 0, stable(1), &registers);
        for key in ["missing", "older", "promised"] {
            assert_eq!(node.hears(1, sweep(key, 2)), [(1, held(key, 2))]);
            assert_eq!(stored(&node, key), Some(Register { voted: false, ..tombstone(2) }));
        }
        assert!(node.ignores(1, sweep("higher", 2)));
    }

    /// Purging `x` raises the highest purged ballot above the ballot of a delete of `y` that this
    /// node has missed.
    #[test]
    fn a_tombstone_below_the_floor_replaces_an_older_value() {
        let mut node = sweeper();
        node.hears(GATEWAY, accept("y", vote(1)));
        node.hears(2, held("x", 5));
        assert_eq!(node.hears(1, sweep("y", 2)), [(1, held("y", 2))]);
        assert_eq!(stored(&node, "y"), Some(Register { voted: false, ..tombstone(2) }));
    }

    #[test]
    fn only_the_replicas_of_a_stable_view_take_part_in_sweeps() {
        for (id, view) in [(1, joint(1)), (3, stable(1))] {
            let mut node = start(usual(), id, view, &[("x", tombstone(1))]);
            assert_eq!(node.fires(Timer::Sweep), []);
            assert!(saved(&node).sweeping.is_empty());
            assert_eq!(node.timer(&Timer::Sweep), Timeouts::default().sweep);
            assert!(node.ignores(2, sweep("x", 1)));
        }
    }

    #[test]
    fn neither_a_value_nor_a_mere_promise_is_swept() {
        let mut node = start(usual(), 0, stable(1), &[("x", vote(1)), ("y", promise(1))]);
        assert_eq!(node.fires(Timer::Sweep), []);
    }

    /// Tombstones of keys that have moved elsewhere must not fill the pages of each sweep.
    #[test]
    fn tombstones_that_live_elsewhere_are_not_shown_again_and_again() {
        let view = View::stable(1, Ring::of((0..10).map(Id::from)));
        let is_own = |key: &String| view.replicas(position(key.as_bytes())).contains(&Id::from(0));
        let (own, others): (Vec<_>, Vec<_>) = (0..300).map(|n| n.to_string()).partition(is_own);
        let keys = others.iter().chain(&own[..1]);
        let held: Vec<_> = keys.map(|key| (key.as_str(), tombstone(1))).collect();
        let mut node = start(usual().parts(64), 0, view, &held);
        for turns in [held.len().div_ceil(64), 1, 1] {
            let sent = (0..turns).flat_map(|_| node.fires(Timer::Sweep));
            let shown: Vec<_> = sent.map(|(_, msg)| msg).collect();
            assert_eq!(shown, [sweep(&own[0], 1), sweep(&own[0], 1)]);
        }
    }
}
