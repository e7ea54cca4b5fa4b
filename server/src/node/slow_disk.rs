//! Lets `chainring torture` slow a node's disk down.

use std::path::PathBuf;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Delays each sync of the journal by the milliseconds in the file `sync-delay` of the node's
/// directory, for as long as that file exists from the node's start on.
pub(crate) async fn watch_sync_delay(dir: PathBuf) {
    let file = dir.join("sync-delay");
    while cfg!(feature = "lab")
        && let Ok(text) = crate::files::read_text(&file)
    {
        chainring_runtime::journal::delay_syncs(text.trim().parse().unwrap_or(0));
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    chainring_runtime::journal::delay_syncs(0);
}
