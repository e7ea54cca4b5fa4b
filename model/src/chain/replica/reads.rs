//! The choice of the replica that answers a read.
//!
//! A read is not logged, but its answer must not be stale. Two conditions ensure that:
//!
//! - The replica has a *lease*. So no view has removed it, and every acknowledged update has passed
//!   through it.
//! - The key is *clean*. So every update of it that has passed through the replica is committed.
//!
//! If the key is dirty, only the tail knows which updates are committed. A tail that has handed
//! over to a learner does not know it either, and the learner answers no reads: for that short
//! while the gateway retries.
//!
//! A listing reads all keys of a range, including absent ones, so the whole range must be clean.
//! The listing is then a consistent snapshot: every update that was acknowledged before the request
//! has passed through this replica, and none is still uncommitted here.

use super::{Replica, State};
use crate::chain::msg::{Redirect, Reply, Request};
use crate::chain::{Actor, Key, Message, Reads, Row};
use crate::kv::Op;
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};

/// The replica that may answer a read.
pub(super) enum Responder {
    /// The replica that was asked.
    Here,
    /// The tail, to which the read is forwarded.
    Tail(Id),
    /// No replica can answer right now. The gateway will retry.
    Unavailable,
}

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Answers a read if the key is clean or this is the tail, and otherwise forwards it to the
    /// tail (ATC '09, section 2.3).
    pub(super) fn on_read(
        &self,
        id: Id,
        state: &State<S>,
        request: Request,
        out: &mut Out<Actor<S, M>>,
    ) {
        if self.redirects_read(id, state, &request, out) {
            return;
        }
        let Request { id: op_id, key, reads, .. } = request;
        if reads == Reads::Eventual {
            let (_, outcome) = state.peek(&key, &Op::Get);
            return out.send(op_id.gateway, Message::Reply(Reply { id: op_id, outcome }));
        }
        let is_dirty = state.window.is_dirty(&key)
            && (self.keeps(Rule::DirtyToAll) || state.window.is_written_by(op_id.gateway, &key));
        match self.responder(id, state, is_dirty) {
            Responder::Here => {
                let (_, outcome) = state.peek(&key, &Op::Get);
                out.send(op_id.gateway, Message::Reply(Reply { id: op_id, outcome }));
            }
            Responder::Tail(tail) => {
                let op = Op::Get;
                out.send(tail, Message::Request(Request { id: op_id, key, op, reads }));
            }
            Responder::Unavailable => {} // the gateway retries
        }
    }

    /// Redirects a read if this replica is outside the chain, and returns whether it did.
    pub(super) fn redirects_read(
        &self,
        id: Id,
        state: &State<S>,
        request: &Request,
        out: &mut Out<Actor<S, M>>,
    ) -> bool {
        let learner = state.view.learner() == Some(id) && !self.keeps(Rule::LearnerSilent);
        if state.view.chain.contains(&id) || learner {
            return false;
        }
        out.send(request.id.gateway, Message::Redirect(Redirect { view: state.view.clone() }));
        true
    }

    /// Chooses the replica for a read. `is_dirty` says whether an uncommitted entry affects it.
    pub(super) fn responder(&self, id: Id, state: &State<S>, is_dirty: bool) -> Responder {
        let learner = state.view.learner() == Some(id) && !self.keeps(Rule::LearnerSilent);
        if !state.view.chain.contains(&id) && !learner {
            return Responder::Unavailable;
        }
        if !learner && !self.may_read(state) && self.keeps(Rule::LeaseForReads) {
            return Responder::Unavailable; // the lease may be renewed before the gateway retries
        }
        match state.view.tail() {
            Some(tail) if tail != id && is_dirty && self.keeps(Rule::DirtyForwarded) => {
                Responder::Tail(tail)
            }
            Some(_)
                if state.has_handed_over(id) && is_dirty && self.keeps(Rule::HandedOverWaits) =>
            {
                Responder::Unavailable
            }
            Some(_) if state.is_in_doubt() && is_dirty => Responder::Unavailable,
            _ => Responder::Here,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chain::msg::Scan;
    use crate::chain::replica::tests::*;
    use crate::chain::{Entry, SCAN_KEYS, Timer};
    use crate::kv::Outcome;

    /// Starts a member of the chain `[0, 1]`. It holds a lease, and stores `rows` and the keys `v`,
    /// `w` and `x`.
    fn member(own: usize, rows: impl IntoIterator<Item = (Key, Row)>) -> Tested {
        let rows = ["v", "w", "x"].map(|key| data(key, 0)).into_iter().chain(rows);
        let mut member = started(replica(), own, view(5, &[0, 1], Some((2, 5))), rows);
        member.gets_grant_of(COORDINATOR);
        member
    }

    fn get(key: &str, reads: Reads) -> Message {
        Message::Request(Request { id: op_id(9), key: key.into(), op: Op::Get, reads })
    }

    fn found() -> (usize, Message) {
        (GATEWAY, Message::Reply(Reply { id: op_id(9), outcome: Outcome::Value("a".into()) }))
    }

    fn scan(after: Option<&str>, limit: u32) -> Message {
        Message::Scan(Scan { ticket: 1, after: after.map(Into::into), limit })
    }

    #[test]
    fn a_clean_key_is_read_at_any_member_and_a_dirty_one_at_the_tail() {
        let (mut head, mut tail) = (member(0, []), member(1, []));
        head.writes(entry(1));
        tail.hears(0, update(TERM, 1));
        assert_eq!(head.hears(GATEWAY, get("w", Reads::Any)), [found()]);
        assert_eq!(head.hears(GATEWAY, get("x", Reads::Any)), [(1, get("x", Reads::Any))]);
        assert_eq!(tail.hears(0, get("x", Reads::Any)), [found()]);
    }

    #[test]
    fn a_tail_that_is_in_doubt_or_has_handed_over_reads_clean_keys_alone() {
        let mut handed_over = member(1, [HANDED_OVER]);
        handed_over.hears(0, update(TERM, 1));
        for mut tail in [member(1, history(0, [1])), handed_over] {
            assert!(tail.ignores(GATEWAY, get("x", Reads::Any)));
            assert_eq!(tail.hears(GATEWAY, get("w", Reads::Any)), [found()]);
        }
    }

    #[test]
    fn an_eventual_read_needs_neither_a_lease_nor_a_clean_key() {
        let mut head = member(0, history(0, [1]));
        head.fires(Timer::Lapse(0));
        assert_eq!(head.hears(GATEWAY, get("x", Reads::Eventual)), [found()]);
    }

    #[test]
    fn a_replica_outside_the_chain_redirects_reads_and_lists_nothing() {
        let view = view(5, &[0], None).decided_by(Vec::new()); // so reads need no lease
        let mut outside = started(replica(), 1, view.clone(), []);
        assert_eq!(
            outside.hears(GATEWAY, get("x", Reads::Eventual)),
            [(GATEWAY, Message::Redirect(Redirect { view }))]
        );
        assert!(outside.ignores(GATEWAY, scan(None, 1)));
    }

    #[test]
    fn a_listing_goes_to_the_tail_exactly_if_its_stretch_is_dirty() {
        let (mut head, mut tail) = (member(0, []), member(1, []));
        head.writes(Entry { key: "y".into(), ..entry(1) });
        for (after, limit, is_dirty) in [
            (None, 3, false),
            (None, 4, true), // a page that is not full covers all later keys
            (Some("y"), 4, false),
            (Some("y"), 0, true), // a count covers all keys
        ] {
            let mut sent = head.hears(GATEWAY, scan(after, limit));
            if is_dirty {
                let [(1, passed)] = &sent[..] else { panic!("{after:?} {limit}: {sent:?}") };
                sent = tail.hears(0, passed.clone());
            }
            assert!(matches!(sent[..], [(GATEWAY, Message::Scanned(_))]), "{after:?} {limit}");
        }
    }

    #[test]
    fn a_page_is_bounded_whatever_the_client_asks_for() {
        let mut head = member(0, (0..SCAN_KEYS).map(|key| data(&key.to_string(), 0)));
        let sent = head.hears(GATEWAY, scan(None, u32::MAX));
        let [(_, Message::Scanned(page))] = &sent[..] else { panic!("{sent:?}") };
        assert_eq!(page.keys.len(), SCAN_KEYS as usize);
    }
}
