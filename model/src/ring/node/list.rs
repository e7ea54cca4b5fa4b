//! Key listings: one page of a node's registers, in ring order.
//!
//! A listing is not linearizable, and needs no Paxos round: a node reports what it has accepted,
//! and the client that asks [merges](crate::ring::listing) the answers. Keys are listed in hash
//! order, which membership changes do not affect.
//!
//! A listing's guarantees follow from quorums. A majority of a key's old replicas answers, and the
//! highest ballot among the answers counts. So the answer is at least as new as what was chosen
//! before the first of these replicas answered. If every span of a page has a quorum of answers, a
//! key that exists throughout is listed once, and a key that was deleted before is not listed.
//!
//! As elsewhere, *a copied register does not count as a vote*. If a replica has copied a content
//! after promising a higher ballot, that ballot's proposer may still succeed without the content. A
//! copy from an earlier epoch may be outranked by a ballot of that epoch which its sources never
//! saw. So such a row never counts towards agreement, and the client reads the key. Any other copy
//! is equivalent to the result of an `Accept`.
//!
//! Requests and answers carry the epoch, and a node answers in its own epoch only. In a joint view
//! only the *old* replicas have everything, so only their answers are merged. But a majority of the
//! new replicas has to answer, too, because the ring may have moved on to the new replicas alone,
//! and accepted writes that no old replica has. The client and a majority of the old replicas may
//! not have heard of that view; a majority of the new ones has.
//!
//! The node limits the registers and bytes that it reads for an answer, whatever the request says.

use super::AcceptorState;
use super::fetch::READ;
use crate::mechanism::Mechanisms;
use crate::ring::listing::At;
use crate::ring::msg::{Scan, Scanned};
use crate::ring::{Actor, Ballot, Key, Listed, Message, Node, Row};
use crate::rule::Rule::CopyFenced;
use crate::rule::{Keeps, Rule, Rules};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::ops::Bound;

/// Maximum number of registers that are read for one answer.
const MAX_SCAN_ROWS: usize = 1024;

/// A scan stops once it has read more than this many bytes.
const MAX_SCAN_BYTES: usize = 256 << 10;

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Sends a page of the keys that this node replicates in the old ring, including tombstones.
    pub(super) fn on_scan(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        src: Id,
        Scan { ticket, after, limit, .. }: Scan,
        out: &mut Out<Actor<S, M>>,
    ) {
        if limit == 0 {
            return;
        }
        let (rows, upto) = state.list(id, after, limit as usize, self.rules);
        let epoch = state.view.epoch;
        out.send(src, Message::Scanned(Scanned { epoch, ticket, rows, upto }));
    }
}

impl<S: Store<Key, Row>> AcceptorState<S> {
    /// Returns a page of registers after the cursor `after`, and the cursor for the next page
    /// (`None` at the end of the ring).
    fn list(
        &self,
        id: Id,
        after: Option<At>,
        limit: usize,
        rules: Rules,
    ) -> (Vec<Listed>, Option<At>) {
        let first = Key::Register(0, "".into());
        let mut cursor = after.map(|(at, key)| Key::Register(at, key));
        let (mut rows, mut scanned, mut bytes) = (Vec::new(), 0, 0);
        loop {
            let from = cursor.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
            let (found, is_end) = self.store.scan_page(from, Bound::Unbounded, READ);
            for (at, row) in found {
                let (Key::Register(at, key), Row::Register(register)) = (at, row) else { continue };
                scanned += 1;
                bytes += key.len() + register.content.bytes();
                let is_something = register.accepted > Ballot::default();
                if is_something && self.view.old_replicas(at).contains(&id) {
                    let is_current = register.accepted.epoch == self.view.epoch
                        || !rules.keeps(Rule::ListedAsVote);
                    let promised = self.memory.bound(&register, CopyFenced);
                    let is_vote = register.voted || (is_current && promised == register.accepted);
                    let is_live = register.content.value.is_some();
                    let row = Listed { key: key.clone(), accepted: register.accepted, is_live };
                    rows.push(if is_vote { row } else { row.without_vote(id) });
                    let deadline = register.content.value.and_then(|value| value.deadline());
                    rows.extend(deadline.map(|it| Listed::of_deadline(key.clone(), it)));
                }
                if rows.len() >= limit || scanned == MAX_SCAN_ROWS || bytes > MAX_SCAN_BYTES {
                    return (rows, Some((at, key)));
                }
                cursor = Some(Key::Register(at, key));
            }
            if is_end {
                return (rows, None);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv;
    use crate::kv::Value;
    use crate::mechanism::Intact;
    use crate::ring::listing::{Page, merge};
    use crate::ring::place::position;
    use crate::ring::{ActorState, Content, Floors, MAX_KEY_BYTES, Register, Ring, Timeouts, View};
    use crate::store::MapStore;
    use crate::tests::Solo;
    use stateright::actor::{Actor as _, Command};
    use std::borrow::Cow;
    use std::collections::BTreeMap;

    type Ours = MapStore<Key, Row>;

    /// Returns node 0's answer to a scan, if any. The node holds `keys` keys with values of size
    /// `bytes`.
    fn ask(
        members: usize,
        keys: usize,
        bytes: usize,
        (after, limit): (Option<At>, u32),
    ) -> Option<(Vec<Listed>, Option<At>)> {
        let id = Id::from(0);
        let mut store = Ours::default();
        Node::init(&mut store, View::stable(1, Ring::of((0..members).map(Id::from))));
        for n in 0..keys {
            let value = Some(Value::from(vec![b'v'; bytes]));
            let accepted = ballot(1);
            let content = Content { version: 1, value, recent: Vec::new() };
            let register = Register { promised: accepted, accepted, voted: true, content };
            Node::plant(&mut store, &kv::Key::from(format!("{n}").as_str()), register);
        }
        let node = Actor::Node(Node::new(16, Timeouts::default()));
        let state = node.on_start(id, &Some(store), &mut Out::new());
        let mut out = Out::new();
        let scan = Message::Scan(Scan { epoch: 1, ticket: 7, after, limit });
        node.on_msg(id, &mut Cow::Borrowed(&state), Id::from(8), scan, &mut out);
        out.iter().find_map(|command| match command {
            Command::Send(_, Message::Scanned(Scanned { ticket: 7, rows, upto, .. })) => {
                Some((rows.clone(), upto.clone()))
            }
            _ => None,
        })
    }

    fn ballot(n: u64) -> Ballot {
        Ballot { epoch: 1, n, gateway: Id::from(9), incarnation: 1 }
    }

    fn three() -> View {
        View::stable(1, Ring::of((0..3).map(Id::from)))
    }

    /// Returns the scan result of node `id` in a ring of three, if it holds `register` for key `k`.
    fn answer(id: usize, register: Register) -> (Id, Page) {
        let mut store = Ours::default();
        Node::init(&mut store, three());
        Node::plant(&mut store, &"k".into(), register);
        let node = Solo::start(Actor::Node(Node::new(16, Timeouts::default())), id, store);
        let ActorState::Node(state) = node.state else { panic!("it runs") };
        let (rows, upto) = state.list(node.id, None, 9, Rules::default());
        (node.id, Page { epoch: 1, rows, upto })
    }

    #[test]
    fn answers_are_bounded_whatever_is_asked() {
        let (rows, upto) = ask(1, 3000, 1, (None, u32::MAX)).expect("an answer");
        assert_eq!(rows.len(), MAX_SCAN_ROWS);
        let last = rows.last().expect("there are some");
        assert_eq!(upto, Some((position(&last.key), last.key.clone())));
        let (rows, upto) = ask(1, 100, 100_000, (None, u32::MAX)).expect("an answer");
        assert!(rows.len() < 10 && upto.is_some(), "{} rows", rows.len());
        let too_long = kv::Key::from(vec![0; MAX_KEY_BYTES + 1]);
        assert_eq!(ask(1, 3, 1, (Some((0, too_long)), 10)), None);
        assert_eq!(ask(1, 3, 1, (None, 0)), None);
    }

    #[test]
    fn pages_follow_each_other_and_tell_of_own_keys_only() {
        let (mut after, mut seen) = (None, 0);
        loop {
            let (rows, upto) = ask(10, 300, 1, (after, 7)).expect("an answer");
            assert!(rows.iter().all(|row| row.is_live));
            seen += rows.len();
            match upto {
                Some(upto) => after = Some(upto),
                None => break,
            }
        }
        assert!((40..160).contains(&seen), "{seen} of 300 at one of ten, three replicas each");
    }

    #[test]
    fn an_answer_has_as_many_keys_as_were_asked_for_and_each_once() {
        let limit = 2 * READ;
        let (rows, _) = ask(1, 3 * READ, 1, (None, limit as u32)).expect("an answer");
        assert_eq!(rows.len(), limit);
        assert!(rows.is_sorted_by(|one, next| position(&one.key) < position(&next.key)));
    }

    #[test]
    fn a_deadline_follows_its_key_and_changes_no_merge() {
        let value = Some(Value::from("v").annotated(Some(77), None));
        let content = Content { version: 1, value, recent: Vec::new() };
        let held = Register { promised: ballot(1), accepted: ballot(1), voted: true, content };
        let answers = BTreeMap::from([0, 1].map(|id| answer(id, held.clone())));
        let rows = &answers[&Id::from(0)].rows;
        assert_eq!(rows.iter().map(Listed::deadline).collect::<Vec<_>>(), [None, Some(77)]);
        assert!(rows.iter().all(|row| *row.key == *b"k" && row.is_live));
        let merged = merge(&three(), None, &answers, 9, &Intact);
        assert_eq!(merged, Some((vec![("k".into(), true)], None)));
    }

    #[test]
    fn a_mere_promise_is_not_listed() {
        let promise = Register { promised: ballot(1), ..Register::missing(&Floors::default()) };
        assert_eq!(answer(0, promise).1.rows, []);
    }

    /// One of three replicas has accepted a delete, and a second has copied it. If the second had
    /// already promised a higher ballot, that ballot's proposer may write without seeing the
    /// delete. The key then exists throughout, so the listing has to read it.
    #[test]
    fn a_copy_below_a_promise_is_no_vote_in_a_listing() {
        let page = |id: usize, promised: Ballot, voted: bool| {
            let content = Content { version: 2, value: None, recent: Vec::new() };
            answer(id, Register { promised, accepted: ballot(2), voted, content })
        };
        let listed = |copy: (Id, Page)| {
            let answers = BTreeMap::from([page(0, ballot(2), true), copy]);
            merge(&three(), None, &answers, 9, &Intact).expect("two of three have answered").0
        };
        assert_eq!(listed(page(1, ballot(3), false)), [("k".into(), false)]);
        assert_eq!(listed(page(1, ballot(3), true)), [], "the promise has told of the vote");
        assert_eq!(listed(page(1, ballot(2), false)), [], "no rival can miss it");
    }

    /// A new replica has fetched a delete that one old replica had accepted. Another old replica
    /// may have accepted a higher ballot in the same epoch as the delete.
    #[test]
    fn a_copy_of_an_earlier_epoch_is_no_vote_in_a_listing() {
        let page = |id: usize, voted: bool| {
            let content = Content { version: 2, value: None, recent: Vec::new() };
            let accepted = Ballot { epoch: 0, ..ballot(2) };
            answer(id, Register { promised: accepted, accepted, voted, content })
        };
        let listed = |other: (Id, Page)| {
            let answers = BTreeMap::from([page(0, true), other]);
            merge(&three(), None, &answers, 9, &Intact).expect("two of three have answered").0
        };
        assert_eq!(listed(page(1, false)), [("k".into(), false)]);
        assert_eq!(listed(page(1, true)), []);
    }
}
