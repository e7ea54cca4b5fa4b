//! Batches: executed once at the head, applied by every replica, and read at any member.
//!
//! - **The head executes** a batch against all its logged entries, committed or not. The entry
//!   holds the writes and the replies. So it is valid only after the entries on which it was
//!   executed. `take` ensures that: two entries are the same only if their effects are, and a
//!   replica that replaces an entry drops all later ones.
//! - **No reply is sent before its entry is committed**, even if it writes nothing: it has read
//!   rows that may never be committed.
//! - **The other replicas execute nothing.** They apply the writes when the entry commits, in one
//!   save.
//! - **A read is dirty** if an uncommitted entry writes any row or range that it has read. A clean
//!   read sees a consistent snapshot of the chain: see `reads`. Dirtiness is decided per *run* (one
//!   connection's commands in the batch), so that a client's later read never sees older data than
//!   its earlier read.
//!
//! A log may also hold single-key operations, written by earlier releases or by clients that do not
//! use batches. They are logged unexecuted, and are applied when they commit. The head executes no
//! batch while such an operation is uncommitted.

use super::overlay::{Committed, Overlaid};
use super::reads::Responder;
use super::{Replica, State, mutants};
use crate::chain::msg::{Reply, Request};
use crate::chain::{Actor, Key, Message, Reads, Row};
use crate::kv::{Effects, Op, Outcome, Value};
use crate::machine::Rows;
use crate::mechanism::Mechanisms;
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};

/// Reply budget of one read batch, in bytes. Once it is used up, the remaining clients' commands in
/// the batch are not executed.
const READ_BYTES: usize = 1 << 20;

/// Bytes charged against [`READ_BYTES`] for each row read, because a command with a short reply may
/// still read many rows.
const ROW_BYTES: usize = 64;

impl<S: Store<Key, Row>, M: Mechanisms> Replica<S, M> {
    /// Returns the operation that the head logs: a single-key operation unchanged, or a batch's
    /// effects. Returns `None` if a batch cannot be executed yet.
    pub(super) fn execute(&self, state: &State<S>, op: Op) -> Option<Op> {
        let Some(batch) = op.batch() else { return Some(op) };
        let window = &state.window;
        if window.iter().any(|(_, entry)| entry.op.is_plain())
            && self.keeps(Rule::OperationsAwaited)
        {
            return None;
        }
        if !self.keeps(Rule::WindowOverlaid) || !self.keeps(Rule::OlderTermsOverlaid) {
            return mutants::execute_without_overlay(self, state, batch);
        }
        let rows = Overlaid { state, window };
        let effects = self.machine?.execute(batch, state.last() + 1, &rows);
        if effects.fits() && (self.machine?.allows_large_effects() || !effects.is_large()) {
            return Some(Op::of_effects(effects));
        }
        // No successor would accept effects this large. Log an entry without replies instead, which
        // signals that the batch was not executed.
        let keys = rows.keys();
        Some(Op::of_effects(Effects::new(Vec::new(), keys, Vec::new())))
    }

    /// Executes a read batch, and replies for each client whose commands this member may answer.
    /// The other clients retry at the tail. If this member may answer no client, it forwards the
    /// whole batch to the tail.
    pub(super) fn on_read_batch(
        &self,
        id: Id,
        state: &State<S>,
        request: &Request,
        out: &mut Out<Actor<S, M>>,
    ) {
        if self.redirects_read(id, state, request, out) {
            return;
        }
        let (Some(machine), Some(batch)) = (self.machine, request.op.batch()) else { return };
        let who = |is_dirty| match request.reads {
            Reads::Eventual => Responder::Here,
            Reads::Tail | Reads::Any => self.responder(id, state, is_dirty),
        };
        let (Responder::Here, if_dirty) = (who(false), who(true)) else { return };
        let mut free_bytes = READ_BYTES;
        let answer = |run| {
            if free_bytes == 0 {
                return Some(Value::from(""));
            }
            let rows = Committed::of(state);
            let reply = machine.read(run, free_bytes, &rows);
            mutants::after_reading(self, state, run, &rows);
            free_bytes = free_bytes.saturating_sub(reply.len() + rows.read.get() * ROW_BYTES);
            (!rows.is_dirty.get() || matches!(if_dirty, Responder::Here)).then_some(reply)
        };
        let replies: Vec<_> = batch.runs.iter().map(answer).collect();
        if replies.iter().flatten().any(|reply| !reply.is_empty()) || !replies.contains(&None) {
            let (id, outcome) = (request.id, Outcome::of_runs(replies));
            out.send(id.gateway, Message::Reply(Reply { id, outcome }));
        } else if let Responder::Tail(tail) = if_dirty {
            out.send(tail, Message::Request(request.clone()));
        }
    }
}

impl<S: Store<Key, Row>> State<S> {
    /// Applies the effects of the log entry at `index`, without reading any rows.
    pub(super) fn apply_effects(&mut self, index: u64, effects: &Effects) -> Outcome {
        for (key, value) in &effects.writes {
            let key = Key::Data(key.clone());
            match value.clone() {
                Some(value) => self.store.put(key, Row::Data { index, value }),
                None => self.store.delete(&key),
            }
        }
        self.keys = effects.keys;
        effects.outcome()
    }
}

#[cfg(test)]
pub(super) mod tests;
