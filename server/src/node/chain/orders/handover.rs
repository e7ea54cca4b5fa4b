//! Removes a node from its chain before shutdown, so that writes do not stall until a failure
//! timeout.
//!
//! A member cannot be removed while it may hold a read lease. It therefore stops sending
//! heartbeats, but keeps forwarding writes until its lease grants have expired. Then it asks the
//! coordinators for a view without itself. To the protocol this looks like message loss followed by
//! an operator's [`Report::Reform`], and the models cover both.

use crate::node::chain::ChainProtocol;
use crate::node::context::Context;
use crate::node::protocol::Role;
use crate::node::shaper::Heartbeats;
use chainring_model::chain::{Message, Report, View};
use chainring_model::coordinator;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// Allowance for the delay between sending a heartbeat and the start of its lease grant. A request
/// to leave that arrives before the grant has expired must wait for the next ballot.
const MARGIN: Duration = Duration::from_millis(10);

/// Maximum lease grant duration for which a handover is attempted. With longer grants, the service
/// manager might kill the node before it has left the chain.
const LONGEST_GRANT: Duration = Duration::from_secs(5);

/// Maximum wait for a view without this node. The view never arrives if the coordinators have no
/// majority.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Interval between requests for the new view.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Removes the node's replica from its chain. Returns once it has left, or if it cannot leave.
pub(crate) async fn run(node: &Context<ChainProtocol>, heartbeats: &Heartbeats) {
    let (replica, chain) = (node.node.replica(), node.node.chain);
    let copies = node.members.copies(chain);
    let grant = node.with_roster(|cluster| cluster.timeouts.views().grant);
    let view = || node.registry.with_role(Role::Replica).next()?.view();
    // Leave only if `min-copies` members remain, because the force-remove request sent below would
    // otherwise lower that minimum. The request carries the epoch, so it applies only to the view
    // checked here.
    let can_leave = |view: &View| {
        view.chain.contains(&replica)
            && view.chain.len() > view.enough(copies).max(1)
            && !view.coordinators.is_empty()
    };
    let client = node.own_client();
    // Also skip the handover if the nodes' settings differ, since another node may have a higher
    // `min-copies`.
    if !view().is_some_and(|it| can_leave(&it))
        || grant > LONGEST_GRANT
        || !node.differences().is_empty()
    {
        return;
    }
    sleep_until(heartbeats.mute() + grant + MARGIN).await;
    let end = Instant::now() + TIMEOUT;
    while let Some(view) = view().filter(|view| can_leave(view) && Instant::now() < end) {
        let report = Report::Reform { epoch: view.epoch, lost: [replica].into() };
        for coordinator in view.coordinators {
            client.send(coordinator, Message::Views(coordinator::Msg::Report(report.clone())));
        }
        sleep(RETRY_INTERVAL).await;
    }
    if view().is_some_and(|view| view.chain.contains(&replica)) {
        warn!("could not hand over: the chain waits for this node, or for its removal");
    } else {
        info!("handed over: the chain goes on without this node");
    }
}
