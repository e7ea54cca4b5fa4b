//! The thread that notices long work. It wakes the spare thread (see `takeover`), and sends
//! [busy messages](chainring_model::busy) and the [names of long commands](chainring_model::fatal).

use super::activity::Activity;
use super::context::{Context, Operate};
use super::inputs::InputSource;
use super::observe::Roster;
use super::shaper::Heartbeats;
use crate::config::NodeConfig;
use chainring_model::busy::{INTERVAL, Observation, Sender};
use chainring_model::extension::Extension;
use chainring_model::fatal::Announcer;
use chainring_model::witness;
use chainring_runtime::clock::{BootClock, Clock};
use chainring_runtime::driver::Outbox;
use chainring_runtime::journal;
use chainring_runtime::transport::Transport;
use stateright::actor::Id;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender};
use std::sync::{Arc, OnceLock, PoisonError};
use std::time::Duration;

/// The duration from which a step counts as long.
const LONG_STEP: Duration = Duration::from_millis(5);

/// For this time after a long step, the watchdog looks for the next one every [`LONG_STEP`].
/// Otherwise it looks every [`INTERVAL`], since each wake-up costs CPU time.
const ALERT: Duration = Duration::from_millis(250);

pub(super) struct Watchdog {
    pub activity: Arc<Activity>,
    own: NodeConfig,
    roster: Roster,
    inputs: Arc<InputSource>,
    transport: Arc<OnceLock<Transport>>,
    heartbeats: Heartbeats,
    journal: journal::Activity,
    lease: Duration,
    /// Asks the other nodes of the chain for an answer. `None` if their silence means nothing.
    probe: Option<Box<dyn Fn() + Send>>,
    sender: Sender,
    announcer: Announcer,
}

impl Watchdog {
    /// Creates a node's watchdog. `is_led` says that a test scheduler decides when actors speak.
    pub fn new<P: Operate>(
        node: &Arc<Context<P>>,
        heartbeats: Heartbeats,
        journal: journal::Activity,
        is_led: bool,
    ) -> Self {
        let context = Arc::clone(node);
        let probe = move || {
            let NodeConfig { id, chain, .. } = context.node;
            let probes = context.with_roster(|cluster| {
                let others = cluster.nodes_of(chain).filter(|other| other.id != id);
                Vec::from_iter(others.filter_map(|other| P::probe(other, 0)))
            });
            probes.into_iter().for_each(|(dst, msg)| context.own_client().send(dst, msg));
        };
        Watchdog {
            probe: (!is_led && !P::SERVES_BY_QUORUM).then(|| Box::new(probe) as _),
            activity: Arc::clone(&node.activity),
            own: node.node.clone(),
            roster: Arc::clone(&node.roster),
            inputs: Arc::clone(&node.inputs),
            transport: Arc::clone(&node.transport),
            heartbeats,
            journal,
            lease: node.with_roster(|cluster| cluster.timeouts.views().lease),
            sender: Sender::default(),
            announcer: Announcer::default(),
        }
    }

    /// Watches the node until the sender of `alive` is dropped.
    pub fn run(mut self, spare: &SyncSender<()>, alive: &Receiver<()>) {
        let Activity { policy, step, turn, .. } = &*Arc::clone(&self.activity);
        let (mut pause, mut alert_until, mut reported) = (INTERVAL, Duration::ZERO, Duration::ZERO);
        let mut was_hung = false;
        while alive.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            let now = BootClock.now();
            if (LONG_STEP..policy.bound).contains(&step.age(now)) {
                _ = spare.try_send(()); // it may be at work already
                alert_until = now + ALERT;
            }
            pause = if now < alert_until { LONG_STEP } else { INTERVAL };
            let stalled = step.age(now).max(turn.age(now));
            if now >= reported + INTERVAL {
                reported = now;
                self.report(now, stalled);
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

    /// Tells all nodes about this node's work, if it has any.
    fn report(&mut self, now: Duration, step: Duration) {
        let Some(transport) = self.transport.get() else { return };
        let (policy, peers) = (&self.activity.policy, self.peers(transport));
        let seen = Observation {
            now,
            step,
            commit: self.journal.commit(),
            large_bytes: self.journal.take_large_bytes(),
            commit_bytes: self.journal.commit_bytes(),
            slice: self.journal.slice(),
            is_carrying: transport.is_carrying_large() || self.journal.pressure().is_on(),
            has_backlog: self.activity.backlog.age(now) >= INTERVAL,
            silence: peers.iter().filter_map(|(_, silence)| *silence).min().unwrap_or_default(),
        };
        let work = self.sender.on_observation(policy, seen);
        let is_deaf = self.sender.hears_no_peer(policy, self.lease);
        self.activity.is_deaf.store(is_deaf, Relaxed);
        // A learner gets no grants, and a deaf member asks for none.
        if self.sender.hears_no_peer(policy, self.lease / 2) {
            self.probe.iter().for_each(|probe| probe());
        }
        // A node that is leaving its chain wants to be suspected, and no command is to blame.
        let is_leaving = self.heartbeats.is_muted();
        let command = self.inputs.scripts.command().filter(|_| !is_leaving);
        // A hung node leaves its last name standing, as a dead one does.
        let name = self
            .announcer
            .on_observation(command, now, policy.rules)
            .filter(|_| step <= policy.bound);
        work.iter().chain(&name).for_each(|msg| self.activity.on_message(policy.own, msg));

        let packet = |msg: Extension| msg.at_level::<witness::Msg>(self.inputs.level.get().in_use);
        // Feature level 2 has one message for all work.
        let work = work.and_then(|msg| packet(msg).or(packet(Extension::Busy)));
        let (work, name) = (work.filter(|_| !is_leaving), name.and_then(packet));
        if work.is_some() || name.is_some() {
            let mut post = transport.urgent_post();
            for (peer, silence) in peers {
                let work = work.iter().filter(|_| {
                    silence.is_none_or(|it| !is_deaf && Sender::tells_peer(policy, it))
                });
                work.chain(&name).for_each(|packet| post.send(policy.own, peer, packet.clone()));
            }
            post.flush();
        }
    }

    /// Lists the other nodes. For those of this node's chain, adds how long they have been silent.
    fn peers(&self, transport: &Transport) -> Vec<(Id, Option<Duration>)> {
        let cluster = self.roster.read().unwrap_or_else(PoisonError::into_inner);
        let peer = |other: &NodeConfig| {
            let is_watched = self.probe.is_some() && other.chain == self.own.chain;
            (other.witness(), is_watched.then(|| transport.silence(other.replica())).flatten())
        };
        cluster.nodes.iter().filter(|other| other.id != self.own.id).map(peer).collect()
    }
}
