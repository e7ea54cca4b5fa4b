//! The thread that notices long work. It wakes the spare thread (see `takeover`), and sends
//! [busy messages](chainring_model::busy).

use super::activity::Activity;
use super::operate::{Context, Operate};
use super::shaper::Heartbeats;
use chainring_model::busy::INTERVAL;
use chainring_model::extension::Extension;
use chainring_model::witness;
use chainring_runtime::clock::{BootClock, Clock};
use chainring_runtime::driver::Outbox;
use chainring_runtime::journal;
use chainring_runtime::transport::Transport;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The duration from which a step counts as long.
const LONG_STEP: Duration = Duration::from_millis(5);

/// For this time after a long step, the watchdog looks for the next one every [`LONG_STEP`].
/// Otherwise it looks every [`INTERVAL`], since each wake-up costs CPU time.
const ALERT: Duration = Duration::from_millis(250);

/// A node that postpones deadlines by more than this has sent several busy messages in a row.
const LONG_GRACE: Duration = Duration::from_millis(250);

pub(super) struct Watchdog {
    pub activity: Arc<Activity>,
    transport: Arc<OnceLock<Transport>>,
    journal: journal::Activity,
    /// Sends a message to all other nodes.
    broadcast: Box<dyn Fn(Extension) + Send>,
}

impl Watchdog {
    pub fn new<P: Operate>(
        node: &Arc<Context<P>>,
        heartbeats: Heartbeats,
        journal: journal::Activity,
    ) -> Self {
        let (activity, transport) = (Arc::clone(&node.activity), Arc::clone(&node.transport));
        let node = Arc::clone(node);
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
        Watchdog { activity, transport, journal, broadcast: Box::new(broadcast) }
    }

    /// Watches the node until the sender of `alive` is dropped.
    pub fn run(self, spare: &SyncSender<()>, alive: &Receiver<()>) {
        let Activity { policy, step, turn, backlog, commit, .. } = &*self.activity;
        let (mut pause, mut alert_until, mut sent) = (INTERVAL, Duration::ZERO, Duration::ZERO);
        let (mut was_hung, mut explained) = (false, None);
        while alive.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            let now = BootClock.now();
            if (LONG_STEP..policy.bound).contains(&step.age(now)) {
                _ = spare.try_send(()); // it may be at work already
                alert_until = now + ALERT;
            }
            pause = if now < alert_until { LONG_STEP } else { INTERVAL };
            let is_carrying = self.transport.get().is_some_and(Transport::is_carrying_large);
            // Work that shows its progress may go on for any time.
            let progressing = if is_carrying { INTERVAL } else { backlog.age(now) };
            // A slow commit shows a failing disk, unless large work explains it. Other nodes count
            // too, since they may share the disk.
            if self.journal.is_writing_large()
                || self.activity.grace(&|id| id != policy.own) > Some(LONG_GRACE)
            {
                explained = commit.get();
            }
            let syncing = if explained == commit.get() { commit.age(now) } else { Duration::ZERO };
            let stalled = step.age(now).max(turn.age(now)).max(syncing);
            if let Some(msg) = policy.message(stalled.max(progressing.min(INTERVAL)))
                && now >= sent + INTERVAL
            {
                sent = now;
                self.activity.on_busy(policy.own);
                (self.broadcast)(msg);
            }
            let is_hung = stalled > policy.bound;
            if !std::mem::replace(&mut was_hung, is_hung) && is_hung {
                warn!(
                    "this node has made no progress for {:?}, and now counts as failed. If its \
                     commands need that long, raise `busy` in [timeouts]",
                    policy.bound
                );
            }
        }
    }
}
