//! Executes a client's operation again, to check what its gateway proposes and answers.
//!
//! A call executes at most one batch, and so does its check. In a replay both therefore get the
//! same recorded inputs.

use super::Exchange;
use super::recent::{self, Parent};
use crate::refinement::{Broken, Steps, Verdict};
use chainring_model::kv::{Key, Op, OpId, Outcome, Value};
use chainring_model::ring::encoding::encode_proposal;
use chainring_model::ring::msg::Invoke;
use chainring_model::ring::{Content, Executed, Pending};

/// An operation, with what its gateway has to remember of its attempts.
pub struct Operation<'a> {
    pub id: OpId,
    pub key: &'a Key,
    op: &'a Op,
    /// The `base` of `recent`, or `None` if no write was proposed. A gateway's may be lower, which
    /// only forbids more.
    base: Option<u64>,
    /// The outcome of each proposal of a batch. A register lists only the proposal's number.
    proposals: Vec<Outcome>,
}

/// A write's new value, and what the register lists as its outcome.
type Write = (Option<Value>, Outcome);

impl<'a> Operation<'a> {
    pub fn invoked(Invoke { id, key, op }: &'a Invoke) -> Self {
        Operation { id: *id, key, op, base: None, proposals: Vec::new() }
    }

    pub fn remembered(id: OpId, pending: &'a Pending) -> Self {
        let (op, proposals) = pending.op.proposals();
        let base = pending.base.filter(|_| pending.proposed);
        Operation { id, key: &pending.key, op, base, proposals: proposals.to_vec() }
    }

    /// Checks the gateway's state of the operation after the call.
    pub fn check_remembered(&self, pending: &Pending, steps: &Steps) -> Verdict {
        let kept = Operation::remembered(self.id, pending);
        steps.same("the operation", (self.key, self.op), (kept.key, kept.op))?;
        steps.same("the outcomes of its proposals", &self.proposals, &kept.proposals)?;
        let Some(base) = self.base else { return Ok(()) };
        steps.need("a gateway remembers that it has proposed a write", pending.proposed)?;
        steps.need("a gateway remembers the smallest base", kept.base.is_some_and(|it| it <= base))
    }

    /// Checks that the operation may end without effect, although no quorum has accepted a ballot
    /// above its attempts. Another gateway could still build on a write that it has proposed.
    pub fn check_unproposed(&self, steps: &Steps) -> Verdict {
        steps.need("a proposed write is refused only under a later ballot", self.base.is_none())
    }

    /// Checks an attempt that has `proposed` a content, or that ends with its chosen parent.
    /// Returns the operation's outcome.
    pub fn build(
        &mut self,
        io: &Exchange,
        parent: Parent,
        proposed: Option<&Content>,
        steps: &mut Steps,
    ) -> Result<Outcome, Broken> {
        let (held, version) = (parent.content(), proposed.map(|content| content.version));
        let listed = held.outcome(&self.id);
        if proposed.is_none() && listed.is_none() {
            self.check_unproposed(steps)?;
        }
        let attempt = (self.id, self.base);
        let attempted = recent::attempt(io.recent, attempt, parent, version, steps.of("recent"))?;
        self.base = attempted.base;
        steps.of("ring");
        let (write, outcome) = match listed {
            Some(listed) => (None, self.recall(listed)),
            None if self.op.is_read() => (None, self.read(io, held.value.as_ref(), steps)?),
            None => self.execute(io, held),
        };
        let expected = write.map(|(value, listed)| {
            let earlier = held.recent.iter().skip(usize::from(!attempted.lists_oldest)).cloned();
            let recent = earlier.chain(attempted.lists_own.then_some((self.id, listed))).collect();
            Content { version: held.version + 1, value, recent }
        });
        steps.same("the content", expected.as_ref().unwrap_or(held), proposed.unwrap_or(held))?;
        Ok(outcome)
    }

    /// Returns the outcome of a read of this value.
    pub fn read(
        &self,
        io: &Exchange,
        value: Option<&Value>,
        steps: &Steps,
    ) -> Result<Outcome, Broken> {
        steps.need("only a read ends without promises", self.op.is_read())?;
        Ok(match self.op.batch().zip(io.machine) {
            Some((batch, machine)) => of_replies(machine.read(batch, self.key, value)),
            None => self.op.apply(value).1,
        })
    }

    fn execute(&mut self, io: &Exchange, held: &Content) -> (Option<Write>, Outcome) {
        let Some((batch, machine)) = self.op.batch().zip(io.machine) else {
            let (value, outcome) = self.op.apply(held.value.as_ref());
            let is_refused = matches!(outcome, Outcome::Refused(_));
            return ((!is_refused).then(|| (value, outcome.clone())), outcome);
        };
        let Executed { write, replies, .. } =
            machine.execute(batch, self.key, held.version, held.value.as_ref());
        let (number, outcome) = (encode_proposal(self.proposals.len()), of_replies(replies));
        self.proposals.extend(write.is_some().then(|| outcome.clone()));
        (write.map(|value| (value, number)), outcome)
    }

    /// Returns the outcome that an entry of a register's list stands for.
    fn recall(&self, listed: &Outcome) -> Outcome {
        let mut proposals = self.proposals.iter().enumerate();
        proposals.find(|it| encode_proposal(it.0) == *listed).map_or(listed, |it| it.1).clone()
    }
}

fn of_replies(replies: Vec<Value>) -> Outcome {
    Outcome::of_runs(replies.into_iter().map(Some).collect())
}
