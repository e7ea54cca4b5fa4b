//! Logs network problems with peers, and peers whose cluster file differs from this node's.

use crate::node::context::{Context, Operate};
use crate::node::peers::LinkWarnings;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Interval between checks of the links.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Checks the links periodically until the node stops.
pub(super) async fn watch<P: Operate>(node: Arc<Context<P>>) {
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut warnings = LinkWarnings::default();
    loop {
        ticks.tick().await;
        warnings.check(&node);
    }
}
