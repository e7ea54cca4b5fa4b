//! Validation of a ring's incoming messages.
//!
//! Actors drop messages with oversized keys, cursors outside their span, or absurdly large numbers.
//! Handlers rely on these checks: a store panics on a key that is too long, a reversed range cannot
//! be scanned, and counters must not overflow.

use super::place::position;
use super::{Ballot, Content, Copied, MAX_KEY_BYTES, Message, Slice, Span};
use crate::kv;
use crate::ring::msg::{
    Accept, Behind, Compare, Compared, Copies, Fetch, Held, Prepare, Promise, Read, Refuse, Rows,
    Scan, Sweep, Want,
};

/// Exclusive limit for received ballots and versions, so that adding to them cannot overflow.
const BEYOND: u64 = u64::MAX / 2;

/// Maximum number of registers or keys in one repair message.
pub(super) const SHOWN: usize = 1024;

/// Tells whether a message is well formed, so that a correct actor could have sent it.
pub(crate) fn is_believable(msg: &Message) -> bool {
    match msg {
        Message::Read(Read { key, .. }) | Message::Behind(Behind { key, .. }) => fits(key),
        Message::Compare(Compare { slice, .. }) => is_slice(slice),
        Message::Compared(Compared { slice, rows, looked, .. }) => {
            let rows = rows.as_deref().unwrap_or_default();
            is_slice(slice)
                && looked.as_ref().is_none_or(|(_, key)| fits(key))
                && rows.len() <= SHOWN
                && rows.iter().all(|row| fits(&row.key) && is_counted(&row.accepted))
        }
        Message::Want(Want { keys, then, .. }) => are_named(keys) && then.iter().all(is_slice),
        Message::Copies(Copies { rows, rest, then, .. }) => {
            are_named(rest)
                && then.iter().all(is_slice)
                && rows.len() <= SHOWN
                && rows.iter().all(is_copied)
        }
        Message::Prepare(Prepare { key, ballot, .. }) | Message::Held(Held { key, ballot, .. }) => {
            fits(key) && is_counted(ballot)
        }
        Message::Accept(Accept { key, ballot, content, rider, .. }) => {
            fits(key)
                && is_counted(ballot)
                && is_dated(content)
                && rider.is_none_or(|rider| is_counted(&rider) && rider.epoch == ballot.epoch)
        }
        Message::Sweep(Sweep { key, ballot, content, .. }) => {
            fits(key) && is_counted(ballot) && is_dated(content)
        }
        Message::Promise(Promise { accepted, content, .. }) => {
            is_counted(accepted) && is_dated(content)
        }
        Message::Refuse(Refuse { promised, .. }) => is_counted(promised),
        Message::Fetch(Fetch { span, after, .. }) => is_within(span, after.as_ref()),
        Message::Rows(Rows { span, after, rows, floors, .. }) => {
            is_within(span, after.as_ref())
                && is_counted(&floors.ballot)
                && floors.version < BEYOND
                && rows.iter().all(|row| {
                    is_copied(row) && (span.from..=span.upto).contains(&position(&row.key))
                })
        }
        Message::Scan(Scan { after, .. }) => after.as_ref().is_none_or(|(_, key)| fits(key)),
        Message::ReadKeys(read) => {
            msg.is_within_bound() && read.keys.iter().all(|(key, _)| fits(key))
        }
        // Each key of these is checked as a message of its own.
        Message::Votes(_)
        | Message::InvokeReads(_)
        | Message::InvokeKeys(_)
        | Message::PrepareKeys(_)
        | Message::PromiseKeys(_)
        | Message::AcceptKeys(_)
        | Message::AcceptedKeys(_) => msg.is_within_bound(),
        // These are only matched against local state, or are checked by their handlers.
        Message::Opened(_)
        | Message::Invoke(_)
        | Message::Return(_)
        | Message::ReturnReads(_)
        | Message::Vote(_)
        | Message::Accepted(_)
        | Message::Scanned(_)
        | Message::Belong(_)
        | Message::Views(_)
        | Message::Members(_)
        | Message::Outbid(_)
        | Message::Synced
        | Message::Stopping
        | Message::CompareNow
        | Message::Level(_)
        | Message::Rewrite(_)
        | Message::Wake => true,
    }
}

fn fits(key: &kv::Key) -> bool {
    key.len() <= MAX_KEY_BYTES
}

fn are_named(keys: &[kv::Key]) -> bool {
    keys.len() <= SHOWN && keys.iter().all(fits)
}

fn is_copied(row: &Copied) -> bool {
    fits(&row.key) && is_counted(&row.accepted) && is_dated(&row.content)
}

/// Tells whether a slice's bounds are in order, and their keys within the size limit.
fn is_slice(slice: &Slice) -> bool {
    let Slice { after, upto } = slice;
    let is_ordered = upto.is_none() || after <= upto;
    is_ordered && after.iter().chain(upto).all(|(_, key)| fits(key))
}

fn is_counted(ballot: &Ballot) -> bool {
    ballot.epoch < BEYOND && ballot.n < BEYOND
}

fn is_dated(content: &Content) -> bool {
    content.version < BEYOND
}

/// Tells whether a span's bounds are in order, and `after` is a valid cursor inside it.
fn is_within(span: &Span, after: Option<&(u64, kv::Key)>) -> bool {
    let is_inside = |at: u64| (span.from..=span.upto).contains(&at);
    span.from <= span.upto && after.is_none_or(|(at, key)| is_inside(*at) && fits(key))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::OpId;
    use crate::mechanism::Intact;
    use crate::ring::{Actor, Copied, Floors, Key, Listed, Node, Ring, Row, Timeouts, View};
    use crate::store::MapStore;
    use stateright::actor::{Actor as _, Id, Out};
    use std::borrow::Cow;

    /// A node ignores malformed messages, but answers their well-formed counterparts.
    #[test]
    fn malformed_messages_are_ignored() {
        let node: Actor<MapStore<Key, Row>, Intact> =
            Actor::Node(Node::new(16, Timeouts::default()));
        let (this, gateway) = (Id::from(0), Id::from(9));
        let mut store = MapStore::default();
        Node::init(&mut store, View::stable(1, Ring::of([this])));
        let state = node.on_start(this, &Some(store), &mut Out::new());
        let is_answered = |msg: Message| {
            let (mut state, mut out) = (Cow::Borrowed(&state), Out::new());
            node.on_msg(this, &mut state, gateway, msg, &mut out);
            matches!(state, Cow::Owned(_)) || !out.is_empty()
        };
        let id = OpId { gateway, incarnation: 1, lane: 0, seq: 1 };
        let ballot = |n| Ballot { epoch: 1, n, gateway, incarnation: 1 };
        let read =
            |length| Message::Read(Read { epoch: 1, id, key: kv::Key::from(vec![b'k'; length]) });
        assert!(is_answered(read(MAX_KEY_BYTES)) && !is_answered(read(MAX_KEY_BYTES + 1)));
        let prepare = |length, n| {
            let key = kv::Key::from(vec![b'k'; length]);
            Message::Prepare(Prepare { id, key, ballot: ballot(n) })
        };
        assert!(is_answered(prepare(1, 1)));
        assert!(!is_answered(prepare(1, u64::MAX)) && !is_answered(prepare(MAX_KEY_BYTES + 1, 1)));
        let accept = |version| {
            let content = Content { version, ..Content::default() };
            Message::Accept(Accept { id, key: "k".into(), ballot: ballot(1), content, rider: None })
        };
        assert!(is_answered(accept(1)) && !is_answered(accept(u64::MAX)));
        let fetch = |from, upto, after: Option<(u64, usize)>| {
            let after = after.map(|(at, length)| (at, kv::Key::from(vec![b'k'; length])));
            Message::Fetch(Fetch { epoch: 1, span: Span { from, upto }, after })
        };
        assert!(is_answered(fetch(1, 5, None)) && is_answered(fetch(1, 5, Some((5, 1)))));
        for mad in [
            fetch(5, 1, None),
            fetch(1, 5, Some((6, 1))),
            fetch(1, 5, Some((2, MAX_KEY_BYTES + 1))),
        ] {
            assert!(!is_answered(mad));
        }
        let rows = |key: &str, span| {
            let (key, content) = (key.into(), Content::default());
            let row = Copied { key, accepted: ballot(1), voted: true, content };
            let (after, floors) = (None, Floors::default());
            Message::Rows(Rows { epoch: 1, span, after, rows: vec![row], more: false, floors })
        };
        let slice = |after: Option<u64>, upto: Option<u64>, length: usize| {
            let place = |at| (at, kv::Key::from(vec![b'k'; length]));
            Slice { after: after.map(place), upto: upto.map(place) }
        };
        let compare =
            |slice| Message::Compare(Compare { epoch: 1, slice, digest: Default::default() });
        assert!(is_answered(compare(slice(None, None, 1))));
        assert!(is_answered(compare(slice(Some(1), Some(1), 1))));
        assert!(!is_answered(compare(slice(Some(2), Some(1), 1))));
        assert!(!is_answered(compare(slice(Some(1), None, MAX_KEY_BYTES + 1))));
        let want = |keys, length| {
            let keys = vec![kv::Key::from(vec![b'k'; length]); keys];
            Message::Want(Want { epoch: 1, keys, then: None })
        };
        assert!(is_answered(want(SHOWN, 1)));
        assert!(!is_answered(want(SHOWN + 1, 1)) && !is_answered(want(1, MAX_KEY_BYTES + 1)));
        let copies = |rows, n| {
            let (key, content) = ("k".into(), Content::default());
            let row = Copied { key, accepted: ballot(n), voted: true, content };
            Message::Copies(Copies { epoch: 1, rows: vec![row; rows], rest: vec![], then: None })
        };
        assert!(is_believable(&copies(SHOWN, 1)));
        assert!(!is_believable(&copies(1, u64::MAX)) && !is_believable(&copies(SHOWN + 1, 1)));
        let at = position(b"k");
        assert!(is_believable(&rows("k", Span { from: at, upto: at })));
        assert!(!is_believable(&rows("k", Span { from: at + 1, upto: u64::MAX })));
    }

    const CIRCLE: Span = Span { from: 0, upto: u64::MAX };

    fn compared(slice: Slice, rows: Vec<Listed>, looked: Option<(u64, kv::Key)>) -> Message {
        Message::Compared(Compared { epoch: 1, slice, rows: Some(rows), looked })
    }

    fn given(after: Option<(u64, kv::Key)>, rows: Vec<Copied>, floors: Floors) -> Message {
        Message::Rows(Rows { epoch: 1, span: CIRCLE, after, rows, more: false, floors })
    }

    /// Returns each kind of message that carries a whole register.
    fn carrying(key: kv::Key, ballot: Ballot, content: Content) -> Vec<Message> {
        let sweep = Sweep { epoch: 1, key: key.clone(), ballot, content: content.clone() };
        let id = OpId { gateway: Id::from(9), incarnation: 1, lane: 0, seq: 1 };
        let accept = Accept { id, key: key.clone(), ballot, content: content.clone(), rider: None };
        let rows = vec![Copied { key, accepted: ballot, voted: true, content }];
        vec![
            Message::Accept(accept),
            Message::Sweep(sweep),
            given(None, rows.clone(), Floors::default()),
            Message::Copies(Copies { epoch: 1, rows, rest: vec![], then: None }),
        ]
    }

    fn listed(key: kv::Key, accepted: Ballot, times: usize) -> Message {
        compared(Slice::default(), vec![Listed { key, accepted, is_live: true }; times], None)
    }

    #[test]
    fn a_key_has_to_fit_wherever_it_stands() {
        for (bytes, is_believed) in [(MAX_KEY_BYTES, true), (MAX_KEY_BYTES + 1, false)] {
            let key = || kv::Key::from(vec![b'k'; bytes]);
            let slice = || Slice { after: Some((1, key())), upto: None };
            let mut msgs = carrying(key(), Ballot::default(), Content::default());
            msgs.extend([
                listed(key(), Ballot::default(), 1),
                compared(slice(), vec![], None),
                compared(Slice::default(), vec![], Some((1, key()))),
                given(Some((1, key())), vec![], Floors::default()),
                Message::Want(Want { epoch: 1, keys: vec![], then: Some(slice()) }),
                Message::Copies(Copies { epoch: 1, rows: vec![], rest: vec![key()], then: None }),
                Message::Copies(Copies {
                    epoch: 1,
                    rows: vec![],
                    rest: vec![],
                    then: Some(slice()),
                }),
            ]);
            for msg in msgs {
                assert_eq!(is_believable(&msg), is_believed, "{msg:?}");
            }
        }
    }

    #[test]
    fn ballots_and_versions_near_overflow_are_invalid() {
        let id = OpId { gateway: Id::from(9), incarnation: 1, lane: 0, seq: 1 };
        for (far, is_believed) in [(BEYOND - 1, true), (BEYOND, false)] {
            let mut msgs = vec![listed("k".into(), Ballot { n: far, ..Ballot::default() }, 1)];
            for (epoch, n, version) in [(far, 1, 1), (1, far, 1), (1, 1, far)] {
                let ballot = Ballot { epoch, n, ..Ballot::default() };
                let content = Content { version, ..Content::default() };
                msgs.extend(carrying("k".into(), ballot, content.clone()));
                msgs.extend([
                    given(None, vec![], Floors { ballot, version }),
                    Message::Promise(Promise {
                        id,
                        ballot,
                        accepted: ballot,
                        voted: true,
                        content,
                    }),
                ]);
            }
            for msg in msgs {
                assert_eq!(is_believable(&msg), is_believed, "{msg:?}");
            }
        }
    }

    #[test]
    fn a_comparison_lists_a_bounded_number_of_registers() {
        assert!(is_believable(&listed("k".into(), Ballot::default(), SHOWN)));
        assert!(!is_believable(&listed("k".into(), Ballot::default(), SHOWN + 1)));
    }
}
