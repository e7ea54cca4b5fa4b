//! Decides what follows for each run of a batch that has ended.
//!
//! Replicas execute a batch at most once, by its identity. A run that goes into another batch gets
//! a new identity, so it may do that only if the replies prove that it was not executed.

use super::rules::{Rule, Rules};
use crate::kv::{Outcome, Value};

/// The reason why a run has no answers.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Failure {
    /// No command of the run has taken effect, or will.
    Unavailable,
    /// Any prefix of the run may have taken effect, or still may.
    Unknown,
    /// The run's effects fit no entry. Nothing has changed.
    TooLarge,
}

/// The next step of a run whose batch has ended.
#[derive(Clone, Debug, Eq, PartialEq)]
pub enum Step {
    /// Its connection gets the answers to a prefix of its commands, or a failure.
    Return(Result<Value, Failure>),
    /// It was not executed, and goes into another batch.
    Resend,
    /// It has read dirty rows, and goes into a batch for the tail.
    AskTail,
}

/// Returns the next step of the run at `index` of a batch. An overdue run is not sent again.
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
