//! Lets a run wait briefly while the node that executes it has no agreed time, as after a start.
//!
//! Such a run ends before the item that needs the time, or refuses that item if it is the first.
//! So a run that begins with this refusal has changed nothing, and can be sent again. Release
//! 0.1.8, which went on after a refusal, words it differently.

use chainring_commands::{Answer, Answers, NO_TIME};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// The pause before a run is sent again.
pub(super) const PAUSE: Duration = Duration::from_millis(25);

/// How long runs are sent again after the first refusal.
const WAIT: Duration = Duration::from_secs(1);

/// How long no run has to be refused before a new wait begins.
const QUIET: Duration = Duration::from_secs(2);

/// The moments of the first and of the latest refusal. All runs of a node share one wait, so that a
/// pipeline does not wait for each of its commands.
#[derive(Default)]
pub(super) struct TimeWait(Mutex<Option<(Instant, Instant)>>);

impl TimeWait {
    /// Notes a refusal, and returns whether to send again a run that was first refused at `since`.
    pub fn retries(&self, since: Instant, now: Instant) -> bool {
        let mut refusals = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let first = refusals.filter(|(_, latest)| now - *latest < QUIET).map_or(now, |it| it.0);
        *refusals = Some((first, now));
        now - first.min(since) < WAIT
    }
}

/// Returns whether a run's only answer is the refusal for lack of a time.
pub(super) fn lacks_time(answers: &[u8]) -> bool {
    let mut answers = Answers::new(answers);
    let Some(Answer::Reply([b'-', text @ .., _, _])) = answers.next() else { return false };
    text == NO_TIME.as_bytes() && answers.next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_share_one_wait_until_refusals_have_stopped() {
        let (wait, start) = (TimeWait::default(), Instant::now());
        let at = |millis| start + Duration::from_millis(millis);
        let refusals = [(0, 0), (0, 999), (900, 1000), (2999, 2999), (4999, 4999), (4999, 9000)];
        let retries = refusals.map(|(since, now)| wait.retries(at(since), at(now)));
        assert_eq!(retries, [true, true, false, false, true, false]);
    }
}
