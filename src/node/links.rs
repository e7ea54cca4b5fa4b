//! Logs failing links, and nodes whose cluster file differs.

use crate::node::operate::{Context, Notes, Operate};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Interval between checks of the links.
const LOOK: Duration = Duration::from_secs(1);

/// Checks the links periodically until the node stops.
pub(super) async fn tell<P: Operate>(node: Arc<Context<P>>) {
    let mut look = interval(LOOK);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut notes = Notes::default();
    loop {
        look.tick().await;
        notes.look(&node);
    }
}
