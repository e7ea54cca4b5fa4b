//! Shows that work goes on which cannot tell how far it is.

use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::{Duration, Instant};

/// The time before the first line of progress, and between the later ones.
const FIRST: Duration = Duration::from_secs(2);
const LATER: Duration = Duration::from_secs(10);

/// Returns whether a line of progress is due, where a caller asks once a second.
pub fn is_due(elapsed: Duration) -> bool {
    elapsed.as_secs() == FIRST.as_secs() || elapsed.as_secs().is_multiple_of(LATER.as_secs())
}

/// Does `work`, and meanwhile says on the standard error for how long it has been `doing` that.
pub fn during<T>(doing: &str, work: impl FnOnce() -> T) -> T {
    let start = Instant::now();
    let (working, end) = sync_channel::<()>(0);
    std::thread::scope(|scope| {
        scope.spawn(move || {
            let mut pause = FIRST;
            while end.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                show!("{doing}: {} s so far\n", start.elapsed().as_secs());
                pause = LATER;
            }
        });
        let _working = working; // dropped also if the work panics
        work()
    })
}
