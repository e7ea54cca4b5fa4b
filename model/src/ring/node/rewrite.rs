//! Rewrites of keys that neither anti-entropy repair nor tombstone purging can fix.
//!
//! A copied register does not count as a vote, and repair copies nothing below the ballot floor
//! (the highest purged ballot). So there are two cases that a node cannot fix by itself:
//!
//! - A tombstone has a lower ballot than the promise given to an abandoned attempt. The node may
//!   not purge the tombstone, nor confirm it to other replicas if it is only a copy.
//! - A live key is missing, and purges of other keys have raised the floor above its ballot.
//!
//! A write with a new ballot fixes both. The node proposes nothing itself: it sends the key to a
//! client in its own process, with [`Message::Rewrite`]. That client swaps the key's value for the
//! same value. This is an ordinary operation which changes no value, so safety does not depend on
//! when or how often it runs. If the key is absent the swap is refused, and its gateway has the
//! tombstone accepted with its own ballot.

use super::{AcceptorState, Node};
use crate::kv;
use crate::mechanism::Mechanisms;
use crate::ring::msg::{Behind, Compared};
use crate::ring::place::position;
use crate::ring::{Actor, Ballot, Key, Message, Row};
use crate::store::Store;
use stateright::actor::{Id, Out};

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Sets the client that rewrites keys which cannot otherwise be repaired or purged.
    pub fn rewriting(self, client: Id) -> Self {
        Node { rewriter: Some(client), ..self }
    }

    /// Asks the in-process client to rewrite a key's current value under a new ballot.
    pub(super) fn ask_for_rewrite(
        &self,
        state: &AcceptorState<S>,
        key: kv::Key,
        out: &mut Out<Actor<S, M>>,
    ) {
        if let Some(client) = self.rewriter {
            out.send(client, Message::Rewrite(Behind { epoch: state.view.epoch, key }));
        }
    }

    /// Requests a rewrite of each live key in `compared` that this node lacks but cannot copy,
    /// because the key's ballot does not exceed the highest purged ballot.
    pub(super) fn rewrite_below_floor(
        &self,
        state: &AcceptorState<S>,
        compared: &Compared,
        out: &mut Out<Actor<S, M>>,
    ) {
        for row in compared.rows.iter().flatten() {
            if row.is_live
                && row.accepted <= state.floors.ballot
                && state.register(position(&row.key), &row.key).accepted == Ballot::default()
            {
                self.ask_for_rewrite(state, row.key.clone(), out);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::msg::Behind;
    use crate::ring::msg::{Held, Sweep};
    use crate::ring::node::tests::*;
    use crate::ring::{Listed, Register, Slice, Timer};

    const CLIENT: usize = 30;

    fn started(registers: &[(&str, Register)]) -> Lone {
        start(usual().rewriting(CLIENT.into()), 0, stable(1), registers)
    }

    /// Returns the rewrite requests among a node's messages.
    fn named(sent: Vec<(usize, Message)>) -> Vec<Message> {
        sent.into_iter().filter(|(dst, _)| *dst == CLIENT).map(|(_, msg)| msg).collect()
    }

    fn behind(key: &str) -> Message {
        Message::Rewrite(Behind { epoch: 1, key: key.into() })
    }

    #[test]
    fn a_tombstone_below_a_promise_is_to_be_written_again() {
        let unsettled = Register { promised: ballot(6), ..tombstone(5) };
        let mut node = started(&[("x", unsettled), ("y", tombstone(5))]);
        assert_eq!(named(node.fires(Timer::Sweep)), [behind("x")]);
    }

    #[test]
    fn a_key_whose_tombstone_a_promise_keeps_out_is_to_be_written_again() {
        let mut node = started(&[("promised", promise(3)), ("newer", vote(3))]);
        let mut shown = |key: &str| {
            let content = tombstone(2).content;
            node.hears(
                1,
                Message::Sweep(Sweep { epoch: 1, key: key.into(), ballot: ballot(2), content }),
            )
        };
        assert_eq!(shown("promised"), [(CLIENT, behind("promised"))]);
        assert_eq!(shown("newer"), []);
    }

    #[test]
    fn a_live_key_that_the_floor_keeps_out_is_to_be_written_again() {
        let mut node = started(&[("x", tombstone(5)), ("older", vote(1))]);
        node.fires(Timer::Sweep);
        for other in [1, 2] {
            node.hears(other, Message::Held(Held { epoch: 1, key: "x".into(), ballot: ballot(5) }));
        }
        let rows = [("below", 4, true), ("at", 5, true), ("above", 6, true), ("deleted", 4, false)];
        let rows = rows.into_iter().chain([("older", 4, true)]);
        let rows =
            rows.map(|(key, n, is_live)| Listed { key: key.into(), accepted: ballot(n), is_live });
        let slice = Slice { after: None, upto: None };
        let compared = Compared { epoch: 1, slice, rows: Some(rows.collect()), looked: None };
        assert_eq!(
            named(node.hears(1, Message::Compared(compared))),
            [behind("below"), behind("at")]
        );
    }
}
