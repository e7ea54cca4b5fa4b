//! Retries commands briefly while the executing node does not know the cluster's agreed time, for
//! example just after startup.
//!
//! A node without the agreed time stops executing a request before the command that needs the time,
//! or refuses that command if it is the first. A request whose first reply is this refusal has
//! therefore changed nothing and can be retried. Release 0.1.8 keeps executing after a refusal, but
//! its error text is different.
//!
//! These commands need the time, and wait for up to a second: `TIME`, those that set or read a
//! relative deadline, `XADD` with the ID `*`, and those that set or read an idle time in a consumer
//! group. A transaction or script with one of them is refused whole, and `pcall` cannot catch that.

use crate::mutex::lock;
use chainring_commands::{Answer, Answers, NO_TIME};
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The delay before retrying commands that were refused for lack of an agreed time.
pub(super) const PAUSE: Duration = Duration::from_millis(25);

/// Maximum time to keep retrying after commands are first refused for lack of an agreed time.
const WAIT: Duration = Duration::from_secs(1);

/// After this long without a refused command, the next refusal starts a new retry period.
const QUIET: Duration = Duration::from_secs(2);

/// The times at which commands were first and last refused for lack of an agreed time. The whole
/// node shares one retry period, so that a pipeline does not wait once per command.
#[derive(Default)]
pub(super) struct TimeWait(Mutex<Option<(Instant, Instant)>>);

impl TimeWait {
    /// Records a refusal, and returns whether to retry the request, which was first refused at
    /// `since`.
    pub fn retries(&self, since: Instant, now: Instant) -> bool {
        let mut refusals = lock(&self.0);
        let first = refusals.filter(|(_, latest)| now - *latest < QUIET).map_or(now, |it| it.0);
        *refusals = Some((first, now));
        now - first.min(since) < WAIT
    }
}

/// Returns whether `answers` holds only the error of a node that does not know the agreed time.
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
