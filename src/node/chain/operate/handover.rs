//! A member that is to stop leaves its chain first, so that writes do not wait for a timeout.
//!
//! No view may leave a member out while it may hold a lease. So the member sends no more
//! heartbeats, and goes on passing writes along until its last grants have ended. Then it asks for
//! a view without it. To the protocol these are lost messages and an operator's
//! [`Report::Reform`], and the models have both.

use crate::node::chain::ChainProtocol;
use crate::node::operate::Context;
use crate::node::protocol::Role;
use crate::node::shaper::Heartbeats;
use chainring_model::chain::{Msg, Report, View};
use chainring_model::coordinator;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// Allowance for the delay between sending a heartbeat and the start of its lease grant. A request
/// to leave that arrives before the grant has expired must wait for the next ballot.
const MARGIN: Duration = Duration::from_millis(10);

/// With grants longer than this, the service manager might kill the node before it has left.
const LONGEST_GRANT: Duration = Duration::from_secs(5);

/// Maximum wait for the new view. The coordinators may have no majority.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Interval between requests for the new view.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// Removes the node's replica from its chain. Returns once it has left, or if it cannot leave.
pub(super) async fn run(node: &Context<ChainProtocol>, heartbeats: &Heartbeats) {
    let (replica, chain) = (node.node.replica(), node.node.chain);
    let (copies, grant) = node.with_roster(|it| (it.copies(chain), it.timeouts.views().grant));
    let view = || node.board.with_role(Role::Replica).next()?.view();
    // If `min-copies` needs this member, the report would lower that minimum. The report names its
    // epoch, so it applies only to the view checked here.
    let can_leave = |view: &View| {
        view.chain.contains(&replica)
            && view.chain.len() > view.enough(copies).max(1)
            && !view.coordinators.is_empty()
    };
    let Some(door) = node.doors.get(chain as usize - 1) else { return };
    // Another node's file may ask for more copies than this one's.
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
            door.send(coordinator, Msg::Views(coordinator::Msg::Report(report.clone())));
        }
        sleep(RETRY_INTERVAL).await;
    }
    if view().is_some_and(|view| view.chain.contains(&replica)) {
        tracing::warn!("could not hand over: the chain waits for this node, or for its removal");
    } else {
        tracing::info!("handed over: the chain goes on without this node");
    }
}
