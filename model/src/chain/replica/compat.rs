//! Requests that no node sends any more: listings by [`Scan`](Message::Scan), and writes of one
//! key.
//!
//! Nodes send batches. Programs that embed the actors and many models still send these, and the
//! log of an earlier release may hold such writes.

use super::reads::Responder;
use super::{Replica, State, mutants};
use crate::chain::msg::{ScanFor, Scanned};
use crate::chain::{Actor, Entry, Key, Message, Row};
use crate::kv::Outcome;
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::ops::Bound;

/// Maximum number of keys in one [`Message::Scanned`].
pub const SCAN_KEYS: u32 = 1024;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Answers a request for a page of keys, or for their total number.
    ///
    /// A listing is a read of a whole range, including its absent keys. This replica answers if the
    /// range has no uncommitted writes, and otherwise forwards the request to the tail.
    pub(super) fn on_scan(
        &self,
        id: Id,
        state: &State<S>,
        ScanFor { client, ticket, after, limit }: ScanFor,
        out: &mut Out<Actor<S, M>>,
    ) {
        let [_, (first, end), _] = Key::copied();
        let from = after.clone().map(Key::Data);
        let from = from.as_ref().map_or(Bound::Included(&first), Bound::Excluded);
        let max = limit.min(SCAN_KEYS) as usize;
        let keys = state.store.keys(from, Bound::Excluded(&end), max).into_iter();
        let keys: Vec<_> =
            keys.map_while(|key| if let Key::Data(key) = key { Some(key) } else { None }).collect();
        // A page that is not full covers all later keys, and a count (limit 0) covers all keys.
        let is_full = max > 0 && keys.len() == max;
        let (after_all, upto) = (after.as_ref().filter(|_| max > 0), keys.last());
        let is_dirty = state.window.is_dirty_within(after_all, upto.filter(|_| is_full))
            && self.keeps(Rule::StretchClean);
        mutants::before_listing(self, id, state, client, ticket, &keys, out);
        match self.responder(id, state, is_dirty) {
            Responder::Here => {
                let total = state.keys;
                out.send(client, Message::Scanned(Scanned { ticket, keys, total }));
            }
            Responder::Tail(tail) => {
                out.send(tail, Message::ScanFor(ScanFor { client, ticket, after, limit }))
            }
            Responder::Unavailable => {} // the client retries
        }
    }
}

impl<S: Store<Key, Row>> State<S> {
    pub(super) fn apply_operation(&mut self, index: u64, entry: &Entry) -> Outcome {
        let before = self.value(&entry.key);
        let (after, outcome) = entry.op.apply(before.as_ref());
        match (&before, after) {
            (None, None) => {}
            (Some(_), None) => {
                self.keys -= 1;
                self.store.delete(&Key::Data(entry.key.clone()));
            }
            (before, Some(value)) => {
                if before.is_none() {
                    self.keys += 1;
                }
                if before.as_ref() != Some(&value) {
                    let row = Row::Data { index, value };
                    self.store.put(Key::Data(entry.key.clone()), row);
                }
            }
        }
        outcome
    }
}
