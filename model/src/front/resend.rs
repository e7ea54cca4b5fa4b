//! Decides, when a batch completes, whether to answer or resend each of its *runs* (groups of
//! commands from one connection).
//!
//! Replicas deduplicate batches by operation id. A run that is resent in another batch gets a new
//! id, so it may be resent only if the replies prove that it was not executed.

use crate::kv::{Outcome, Value};
use crate::rule::{Keeps, Rule, Rules};

/// The reason why a group of commands got no replies.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Failure {
    /// None of the commands has taken effect, or ever will.
    Unavailable,
    /// Any prefix of the commands may have taken effect, or still may.
    Unknown,
    /// The commands' effects do not fit in a log entry. Nothing has changed.
    TooLarge,
}

/// What to do with one connection's commands after their batch has completed.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Step {
    /// Give the connection the replies to a prefix of the commands, or a failure.
    Return(Result<Value, Failure>),
    /// Resend the commands in another batch, because they were not executed.
    Resend,
    /// Resend the commands to the chain's tail, because they read rows with uncommitted writes.
    AskTail,
}

/// Decides what to do with the group of commands at `index` in a completed batch. Commands that are
/// past their deadline are not resent.
pub fn settle(
    outcome: &Outcome,
    index: usize,
    is_overdue: impl Fn() -> bool,
    rules: Rules,
) -> Step {
    let failure = match outcome.replies().map(|replies| replies.get(index)) {
        Some(Some(Some(reply))) if !reply.is_empty() => return Step::Return(Ok(reply.clone())),
        Some(Some(Some(_)) | None) if index == 0 && rules.keeps(Rule::OversizeRefused) => {
            Failure::TooLarge
        }
        Some(_) if is_overdue() => Failure::Unavailable,
        Some(Some(None)) => return Step::AskTail,
        Some(_) => return Step::Resend,
        None if *outcome != Outcome::Unknown => Failure::Unavailable,
        None if rules.keeps(Rule::UnknownNotResent) => Failure::Unknown,
        None => return Step::Resend,
    };
    Step::Return(Err(failure))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::Refusal;

    #[test]
    fn only_a_run_that_the_replies_leave_out_is_sent_again() {
        let runs = |replies: &[Option<&str>]| {
            Outcome::of_runs(replies.iter().map(|reply| reply.map(Value::from)).collect())
        };
        let failed = |failure| Step::Return(Err(failure));
        for (outcome, index, step) in [
            (runs(&[Some("a")]), 0, Step::Return(Ok("a".into()))),
            (runs(&[None, Some("b")]), 1, Step::Return(Ok("b".into()))),
            (runs(&[None, Some("b")]), 0, Step::AskTail),
            (runs(&[Some("a"), Some("")]), 1, Step::Resend),
            (runs(&[]), 1, Step::Resend),
            (runs(&[]), 0, failed(Failure::TooLarge)),
            (runs(&[Some("")]), 0, failed(Failure::TooLarge)),
            (Outcome::Unknown, 1, failed(Failure::Unknown)),
            (Outcome::Refused(Refusal::Unavailable), 0, failed(Failure::Unavailable)),
        ] {
            assert_eq!(settle(&outcome, index, || false, Rules::default()), step);
            let late = if let Step::Return(_) = step { step } else { failed(Failure::Unavailable) };
            assert_eq!(settle(&outcome, index, || true, Rules::default()), late);
        }
    }
}
