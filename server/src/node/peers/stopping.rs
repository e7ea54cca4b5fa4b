//! Detects whether a node stops alone, as in a rolling restart, or together with others.
//!
//! A node that stops alone hands its work over first. Nodes that stop together must not: they would
//! remove each other from the view, and have to join again. So a stopping node keeps announcing its
//! shutdown to the others.

use crate::config::NodeConfig;
use crate::node::context::{Context, Operate};
use crate::node::shaper::Heartbeats;
use crate::node::topics::{Listener, STOPPING};
use crate::resp::Limits;
use chainring_runtime::driver::Outbox;
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// Interval between announcements of a shutdown.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(20);

/// Nodes whose shutdowns begin within this time count as stopping together.
const TOGETHER: Duration = Duration::from_millis(100);

/// State for the handover at shutdown.
pub(crate) struct Stopping {
    heartbeats: Heartbeats,
    /// When another node last announced its shutdown.
    peer_stopping_at: watch::Receiver<Option<Instant>>,
}

impl Stopping {
    /// Creates a listener for other nodes' shutdown announcements, which have no payload.
    pub fn listener(heartbeats: Heartbeats) -> (Listener, Self) {
        let (sender, peer_stopping_at) = watch::channel(None);
        let listener = move |_, _: &[u8]| _ = sender.send_replace(Some(Instant::now()));
        (Box::new(listener), Stopping { heartbeats, peer_stopping_at })
    }

    /// Waits for `stopped`, and then until clients have had the usual time for their last replies.
    /// That time starts again while a long command runs, up to the server's own limit.
    pub async fn drained<P: Operate>(node: &Context<P>, stopped: impl Future) {
        stopped.await;
        let (mut since, usual) = (Instant::now(), Limits::default().drain_time);
        while since.elapsed() < usual {
            sleep(ANNOUNCE_INTERVAL).await;
            if node.activity.has_long_command() || node.inputs.scripts.has_slow_script() {
                since = Instant::now();
            }
        }
        warn!("connections closed at shutdown");
    }

    /// Hands this node's role over to its peers. Gives up as soon as another node is also stopping.
    pub async fn hand_over<P: Operate>(&mut self, node: &Context<P>) {
        P::prepare_stop(node);
        let Stopping { heartbeats, peer_stopping_at } = self;
        let alone = async {
            // A long command would be lost with this member's place, and be executed again.
            let (command, end) =
                (node.inputs.scripts.command(), Instant::now() + node.activity.policy.bound);
            while command.is_some()
                && node.inputs.scripts.command() == command
                && Instant::now() < end
            {
                sleep(ANNOUNCE_INTERVAL).await;
            }
            sleep(TOGETHER).await;
            P::hand_over(node, heartbeats).await;
        };
        let is_recent = |at: &Option<Instant>| at.is_some_and(|at| at.elapsed() <= TOGETHER);
        tokio::select! {
            biased;
            never = announce(node) => match never {},
            _ = peer_stopping_at.wait_for(is_recent) => {}
            () = alone => {}
        }
    }
}

/// Repeatedly tells the other nodes of the chain that this node is shutting down.
async fn announce<P: Operate>(node: &Context<P>) -> Infallible {
    let is_other = |other: &&NodeConfig| other.id != node.node.id;
    let others: Vec<_> = node.with_roster(|cluster| {
        cluster.nodes_of(node.node.chain).filter(is_other).map(NodeConfig::witness).collect()
    });
    loop {
        if let Some(transport) = node.transport.get() {
            let mut post = transport.urgent_post();
            others.iter().for_each(|other| post.send(node.node.witness(), *other, STOPPING));
            post.flush();
        }
        sleep(ANNOUNCE_INTERVAL).await;
    }
}
