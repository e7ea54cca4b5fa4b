//! Updates the greeting (the settings and status that a node announces in its handshakes), and
//! tracks the feature levels that peers announce.

use super::links::greeting;
use super::{Context, Operate};
use crate::node::level::Levels;
use crate::node::members::DIGEST;
use chainring_runtime::disk::DiskError;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// The interval between checks of the peers' feature levels.
const INTERVAL: Duration = Duration::from_secs(1);

/// The key and value that a node adds to its handshake greeting while its disk is nearly full.
pub(super) const DISK: (&str, &str) = ("disk", "nearly full");

/// The key under which a node announces its memory, in MiB. Earlier releases ignore it.
pub(super) const MEMORY: &str = "memory";

/// The fields of the handshake greeting that can change at run time.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct News {
    is_full: bool,
    members: u64,
    levels: Levels,
}

impl<P: Operate> Context<P> {
    /// Sends peers an updated greeting immediately if its contents have changed since `last`.
    pub(super) fn greet(&self, is_full: bool, last: &mut Option<News>) {
        let news = News { is_full, members: self.members.digest(), levels: self.level.get() };
        let Some(transport) = self.transport.get().filter(|_| last.replace(news) != Some(news))
        else {
            return;
        };
        let mut said = self.with_roster(|cluster| cluster.settings_with(self.hashing));
        said.insert(DIGEST.to_string(), news.members.to_string());
        said.insert(MEMORY.to_string(), self.members.memory.0.to_string());
        said.extend(news.levels.said());
        said.extend(is_full.then(|| (DISK.0.to_string(), DISK.1.to_string())));
        transport.greet(greeting(&said));
    }
}

/// Raises the node's feature level whenever its peers' levels allow. Returns only if the cluster
/// uses a level that this release does not support.
pub(crate) async fn watch_levels<P: Operate>(node: Arc<Context<P>>) -> DiskError {
    let mut timer = interval(INTERVAL);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // Look more often while a level is pending, since clients' limits depend on it.
        let Levels { supported, in_use } = node.level.get();
        let is_due = tokio::select! {
            _ = timer.tick() => true,
            () = tokio::time::sleep(INTERVAL / 40), if in_use < supported => false,
        };
        let Some(transport) = node.transport.get() else { continue };
        let (greetings, silent) = (transport.greetings(), transport.silent());
        let others: Vec<_> = node.with_roster(|cluster| {
            let others = cluster.nodes.iter().filter(|other| other.id != node.node.id);
            let said = |at| greetings.get(&at).filter(|_| !silent.contains(&at));
            others.map(|other| Levels::of(said(other.udp)?)).collect()
        });
        if (is_due || !others.contains(&None))
            && let Err(error) = node.level.follow(&others).await
        {
            return error;
        }
        if node.level.in_use().has_quic() {
            transport.start_quic();
        }
    }
}

#[cfg(test)]
mod golden;
