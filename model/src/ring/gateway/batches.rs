//! Batches: the queued commands for one key form a single operation, which a [`Machine`] executes.
//!
//! Each attempt executes the batch anew, on the content that it has found. So two attempts may have
//! different replies, and either may be the one that takes effect. Replies can be large, so the
//! register remembers only the *number* of the proposal, and the gateway keeps the replies of each
//! proposal until the operation ends. An attempt that finds its batch among the recent operations
//! answers with the replies of the recorded proposal.
//!
//! A batch that writes nothing is treated like a refused operation: its replies are returned only
//! once the content that it read is chosen. A read-only batch follows the ordinary read path.

use super::{Gateway, Pending};
use crate::kv::{self, Op, OpId, Outcome, Refusal, Value};
use crate::mechanism::Mechanisms;
use crate::ring::encoding::{decode_proposal, encode_proposal};
use crate::ring::machine::{Executed, Machine};
use crate::ring::{Content, Key, MAX_KEY_BYTES, Row};
use crate::rule::{Keeps, Rule};
use crate::store::Store;

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Sets the state machine that executes batches. Without it, the gateway refuses all batches.
    pub fn executing(self, machine: &'static dyn Machine) -> Self {
        Gateway { machine: Some(machine), ..self }
    }

    /// Refuses a key, value or batch that is too large for a register.
    pub(super) fn check(&self, key: &kv::Key, op: &Op) -> Result<(), Refusal> {
        match op.batch().filter(|_| self.machine.is_some()) {
            _ if key.len() > MAX_KEY_BYTES => Err(Refusal::TooLarge),
            Some(batch) if batch.fits() => Op::Get.check(key),
            Some(_) | None => op.check(key),
        }
    }

    /// Returns the outcome of a read that has found this value.
    pub(super) fn read_outcome(&self, key: &kv::Key, op: &Op, value: Option<&Value>) -> Outcome {
        match op.batch().zip(self.machine) {
            Some((batch, machine)) => outcome(machine.read(batch, key, value)),
            None => Op::Get.apply(value).1,
        }
    }

    /// Executes an operation against the register content `newest`. Returns the content to propose
    /// (`None` if nothing changes), and the outcome to report once the proposal is chosen.
    pub(super) fn execute(
        &self,
        pending: &mut Pending,
        id: OpId,
        newest: &Content,
    ) -> (Option<Content>, Outcome) {
        let held = newest.value.as_ref();
        if pending.op.is_read() {
            return (None, self.read_outcome(&pending.key, &pending.op, held));
        }
        let (op, earlier) = pending.op.proposals();
        let Some((batch, machine)) = op.batch().zip(self.machine) else {
            let (value, outcome) = op.apply(held);
            let writes = !matches!(outcome, Outcome::Refused(_));
            return (
                writes.then(|| newest.after(value, id, outcome.clone(), self.recent)),
                outcome,
            );
        };
        let Executed { write, replies } =
            machine.execute(batch, &pending.key, newest.version, held);
        let outcome = outcome(replies);
        let Some(value) = write else { return (None, outcome) };
        let number = encode_proposal(earlier.len());
        pending.op = pending.op.with_proposal(outcome.clone());
        (Some(newest.after(value, id, number, self.recent)), outcome)
    }

    /// Returns an operation's outcome, if `newest` shows that it has already taken effect.
    pub(super) fn recall(&self, pending: &Pending, id: OpId, newest: &Content) -> Option<Outcome> {
        let (remembered, (_, proposals)) = (newest.outcome(&id)?, pending.op.proposals());
        let (Some(number), [.., last]) = (decode_proposal(remembered), proposals) else {
            return Some(remembered.clone());
        };
        if !self.keeps(Rule::BatchRecalled) {
            return None;
        }
        if !self.keeps(Rule::RepliesOfProposal) {
            return Some(last.clone());
        }
        Some(proposals.get(number).cloned().unwrap_or(Outcome::Unknown))
    }
}

fn outcome(replies: Vec<Value>) -> Outcome {
    Outcome::of_runs(replies.into_iter().map(Some).collect())
}

#[cfg(test)]
mod tests;
