//! The thread that notices long work. It wakes the spare thread (see `takeover`), and sends
//! [busy messages](chainring_model::busy).

use super::activity::{Activity, Moment};
use super::operate::{Context, Operate};
use super::shaper::Heartbeats;
use chainring_model::busy::INTERVAL;
use chainring_model::extension::Extension;
use chainring_model::witness;
use chainring_runtime::clock::{BootClock, Clock};
use chainring_runtime::driver::Outbox;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::time::Duration;

/// The duration from which a step counts as long.
const LONG_STEP: Duration = Duration::from_millis(5);

/// For this time after a long step, the watchdog looks for the next one every [`LONG_STEP`].
/// Otherwise it looks every [`INTERVAL`], since each wake-up costs CPU time.
const ALERT: Duration = Duration::from_millis(250);

/// A test for work that goes on beside the loop.
pub(super) type Probe = Box<dyn Fn() -> bool + Send>;

pub(super) struct Watchdog {
    pub activity: Arc<Activity>,
    /// Whether a large message is making progress to or from this node.
    pub is_carrying: Probe,
    /// Whether a large save is being written.
    pub is_writing: Probe,
    /// Sends a message to all other nodes.
    broadcast: Box<dyn Fn(Extension) + Send>,
}

impl Watchdog {
    pub fn new<P: Operate>(node: Arc<Context<P>>, heartbeats: Heartbeats) -> Self {
        let activity = Arc::clone(&node.activity);
        let broadcast = move |msg: Extension| {
            // A node that is leaving its chain wants to be suspected.
            let Some(transport) = node.transport.get().filter(|_| !heartbeats.is_muted()) else {
                return;
            };
            let Some(packet) = msg.at_level::<witness::Msg>(node.level.get().in_use) else {
                return;
            };
            let mut post = transport.post();
            node.with_roster(|cluster| {
                for other in cluster.nodes.iter().filter(|other| other.id != node.node.id) {
                    post.send(node.node.replica(), other.witness(), packet.clone());
                }
            });
            post.flush();
        };
        let (is_carrying, is_writing) = (Box::new(|| false), Box::new(|| false));
        Watchdog { activity, is_carrying, is_writing, broadcast: Box::new(broadcast) }
    }

    /// Watches the node until the sender of `alive` is dropped.
    pub fn run(self, spare: &SyncSender<()>, alive: &Receiver<()>) {
        let Activity { policy, step, turn, backlog, .. } = &*self.activity;
        let (mut pause, mut alert_until, mut sent) = (INTERVAL, Duration::ZERO, Duration::ZERO);
        let (writing, mut was_hung) = (Moment::default(), false);
        while alive.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            let now = BootClock.now();
            if (LONG_STEP..policy.bound).contains(&step.age(now)) {
                _ = spare.try_send(()); // it may be at work already
                alert_until = now + ALERT;
            }
            pause = if now < alert_until { LONG_STEP } else { INTERVAL };
            writing.track((self.is_writing)(), now);
            // Work that shows its progress may go on for any time.
            let progressing = if (self.is_carrying)() { INTERVAL } else { backlog.age(now) };
            let stalled = step.age(now).max(turn.age(now)).max(writing.age(now));
            if let Some(msg) = policy.message(stalled.max(progressing.min(INTERVAL)))
                && now >= sent + INTERVAL
            {
                sent = now;
                self.activity.on_busy(policy.own);
                (self.broadcast)(msg);
            }
            let is_hung = stalled > policy.bound;
            if !std::mem::replace(&mut was_hung, is_hung) && is_hung {
                tracing::warn!(
                    "this node has made no progress for {:?}, and now counts as failed. If its \
                     commands need that long, raise `busy` in [timeouts]",
                    policy.bound
                );
            }
        }
    }
}
