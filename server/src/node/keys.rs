//! Reloads the cluster's key file while the node runs.

use crate::config::{Cluster, KeysError};
use crate::tasks::spawn_blocking;
use chainring_runtime::transport::{Key, Transport};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Interval between reads of the key file.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Polls the key file and gives its keys to the transport. An invalid file is logged once, and the
/// current keys stay in use.
pub(super) async fn follow(cluster: Cluster, base: PathBuf, transport: Arc<OnceLock<Transport>>) {
    if !cluster.sealed {
        return;
    }
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut logged = None;
    loop {
        ticks.tick().await;
        let (cluster, base) = (cluster.clone(), base.clone());
        let read = spawn_blocking(move || cluster.keys(&base)).await;
        let (Ok(read), Some(transport)) = (read, transport.get()) else { continue };
        let error = read.as_ref().err().map(KeysError::to_string);
        if let Ok(keys) = read {
            renew(transport, &keys);
        }
        if logged != error
            && let Some(error) = &error
        {
            warn!("this node keeps its current keys: {error}");
        }
        logged = error;
    }
}

fn renew(transport: &Transport, keys: &[Key]) {
    let names: Vec<_> = keys.iter().map(Key::name).collect();
    if names != transport.keys() {
        transport.renew(keys);
        let keys = names.join(", ");
        info!(keys, "the key file has changed: switching to its first key");
    }
}
