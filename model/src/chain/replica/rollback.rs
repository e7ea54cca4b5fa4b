//! Detection of a rolled-back disk by a chain's members.
//!
//! Every member has each committed entry in its data or log, and a head had all entries that were
//! committed in earlier terms when its own term began. So a member that hears of a committed entry
//! which it lacks has lost synced data. It stops, and its node exits.
//!
//! - An [`Ack`] for an index beyond the member's log reveals such a loss.
//! - A head may have logged other entries in the place of the lost ones, so it needs to hear in
//!   which term they were committed. A member tells it with [`Message::Committed`].
//! - A member rejects a term that began without an entry which the member has committed. It tells
//!   the head so.
//! - An idle chain sends none of these messages. So a member that has just started, or has no
//!   lease, sends all other members a `CommitQuery` before each heartbeat. A node answers that
//!   before it grants a lease, so unless the answer is lost, the member stops before it has
//!   answered a read.
//!
//! The [`witness`](crate::witness) detects a rollback of any node's disk, but only if more than the
//! last second of writes is lost.

use super::{Replica, State};
use crate::chain::msg::{Ack, Durable, Unsure, Update};
use crate::chain::{Actor, Key, Message, Row, Term};
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};

/// Number of heartbeats after startup during which a member queries the others' commit indexes even
/// if it has a lease, since queries may be lost. It then stops, because the answers would make a
/// link that drops only updates look healthy.
const PROBES: u64 = 40;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Returns whether a message shows that this member lacks a committed entry.
    pub(in crate::chain) fn detects_rollback(
        &self,
        id: Id,
        state: &State<S>,
        src: Id,
        msg: &Message,
    ) -> bool {
        let (view, own) = (&state.view, state.progress.term);
        let lacks = match msg {
            Message::Ack(Ack { epoch, index }) => *epoch >= view.epoch && *index > state.last(),
            Message::Committed(Durable { term, index }) => {
                let had = if *term < own { own.last } else { state.last() };
                term.epoch == view.epoch && *index > had
            }
            _ => false,
        };
        lacks
            && view.chain.contains(&id)
            && view.chain.contains(&src)
            && self.keeps(Rule::RollbackStops)
    }

    /// Returns whether a message belongs to a new term whose head lacks entries that this member
    /// has committed.
    pub(super) fn is_of_older_head(&self, id: Id, state: &State<S>, msg: &Message) -> bool {
        let (Message::Update(Update { term, .. })
        | Message::Durable(Durable { term, .. })
        | Message::Synced(Durable { term, .. })
        | Message::Committed(Durable { term, .. })) = msg
        else {
            return false;
        };
        *term > state.progress.term
            && term.last < state.committed
            && term.epoch == state.view.epoch
            && state.view.chain.contains(&id)
            && self.keeps(Rule::OlderHeadRefused)
    }

    /// Tells the head how far this member has committed, and in which term.
    pub(super) fn send_committed_to_head(&self, state: &State<S>, out: &mut Out<Actor<S, M>>) {
        let term = state.progress.term.max(Term { epoch: state.view.epoch, ..Term::default() });
        let committed = Message::Committed(Durable { term, index: state.committed });
        out.broadcast(&state.view.head(), &committed);
    }

    /// Asks the other members for their commit indexes, after a start or while there is no lease.
    pub(super) fn probe(&self, id: Id, state: &State<S>, out: &mut Out<Actor<S, M>>) {
        let view = &state.view;
        let asks = self.probes && self.keeps(Rule::MembersProbed);
        let is_due = state.lease.n < PROBES || !state.lease.is_live();
        if asks && is_due && view.chain.contains(&id) {
            let others = view.chain.iter().filter(|other| **other != id);
            out.broadcast(others, &Message::CommitQuery(Unsure { epoch: view.epoch }));
        }
    }

    /// Answers a query for the commit index. The asker's epoch may be old, since a rolled-back disk
    /// may have lost the newest view too.
    pub(super) fn on_commit_query(
        &self,
        id: Id,
        state: &State<S>,
        src: Id,
        epoch: u64,
        out: &mut Out<Actor<S, M>>,
    ) {
        let view = &state.view;
        let is_current = epoch == view.epoch;
        let are_members = view.chain.contains(&id) && view.chain.contains(&src);
        if !self.probes || !are_members || is_current && view.head() == Some(id) {
            self.resolve_doubt(id, state, src, epoch, out);
        } else if is_current && view.head() == Some(src) {
            self.send_committed_to_head(state, out);
        } else if epoch <= view.epoch {
            out.send(src, Message::Ack(Ack { epoch: view.epoch, index: state.committed }));
        }
    }
}

#[cfg(test)]
mod tests;
