//! The time that the nodes have agreed on, as the node's tasks read it.

mod report;

use crate::node::time::Time;
use crate::status::NodeHealth;
use chainring_model::clocks::{Interval, Micros, State};
use report::Report;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// Maximum wait at startup for the nodes to agree on the time. After that the node accepts clients
/// anyway.
const START_WAIT: Duration = Duration::from_millis(600);

/// How long the actors wait for a peer's clock, and then for the time. Over a long link, that takes
/// eight round trips.
const ANSWER_WAIT: Duration = Duration::from_millis(200);
const ACTORS_WAIT: Duration = Duration::from_millis(1500);

/// The interval between polls of the UDP socket during that wait.
const POLL: Duration = Duration::from_millis(2);

/// The time that the nodes have agreed on, and a report of the clocks that deviate from it.
pub(crate) struct Clocks {
    pub time: Arc<Time>,
    report: watch::Sender<Report>,
    /// Whether a peer has answered with its clock.
    has_answer: AtomicBool,
}

impl Clocks {
    pub fn new(time: Arc<Time>) -> Self {
        Clocks { time, report: watch::Sender::default(), has_answer: false.into() }
    }

    /// Waits until the nodes agree on the time, for at most [`START_WAIT`].
    pub async fn compared(&self) {
        _ = timeout(START_WAIT, self.report.subscribe().wait_for(|it| it.has_time)).await;
    }

    /// Waits briefly for the time, and calls `receive` meanwhile. Other nodes' commands reach the
    /// actors before any client of this node does, and would find expired keys without the time.
    pub async fn precede_actors(&self, mut receive: impl FnMut()) {
        let began = Instant::now();
        let limit = || if self.has_answer.load(Relaxed) { ACTORS_WAIT } else { ANSWER_WAIT };
        while !self.has_time() && began.elapsed() < limit() {
            receive();
            sleep(POLL).await;
        }
    }

    /// Returns whether the nodes had agreed on the time at the last report.
    pub fn has_time(&self) -> bool {
        self.report.borrow().has_time
    }

    /// Adds a message to `health` that names the nodes with skewed clocks.
    pub fn report(&self, health: &mut NodeHealth) {
        let report = self.report.borrow();
        let all = if report.has_time { &mut health.warnings } else { &mut health.problems };
        all.extend(report.sentence());
    }

    /// Updates the clock skew report, and logs it if the set of skewed clocks has changed.
    pub fn update_report(&self, node: u32, own: Micros, state: &State) {
        self.has_answer.fetch_or(!state.answers.is_empty(), Relaxed);
        let peers =
            state.answers.iter().map(|(peer, (clock, _))| (crate::status::number(*peer), *clock));
        let report = Report::new(state.offset(), own, peers.chain([(node, Interval(own, own))]));
        let before = self.report.send_replace(report.clone());
        let is_same = before.wrong.keys().eq(report.wrong.keys());
        match report.sentence() {
            Some(text) if !is_same || before.has_time != report.has_time => {
                warn!("{text}");
            }
            None if !is_same => info!("the clocks of the nodes that answer agree again"),
            _ => {}
        }
    }
}
