//! Updates the greeting (the settings and status that a node announces in its handshakes), and
//! tracks the feature levels that peers announce.

use super::links::greeting;
use crate::config::Settings;
use crate::mutex::lock;
use crate::node::context::{Context, Notice, Notices, Operate};
use crate::node::level::Levels;
use crate::node::members::DIGEST;
use chainring_commands::limits::Memory;
use chainring_runtime::disk::DiskError;
use chainring_runtime::transport::Transport;
use std::collections::{BTreeMap, BTreeSet};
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
#[derive(Clone, PartialEq)]
pub(super) struct News {
    is_full: bool,
    members: u64,
    levels: Levels,
    notices: Notices,
}

impl News {
    /// Encodes a greeting. Its size does not grow with the cluster, so nothing in it is ever cut.
    fn greeting(&self, mut said: Settings, memory: Memory) -> Vec<u8> {
        said.insert(DIGEST.to_string(), self.members.to_string());
        said.insert(MEMORY.to_string(), memory.0.to_string());
        said.extend(self.levels.said());
        said.extend(self.is_full.then(|| (DISK.0.to_string(), DISK.1.to_string())));
        for (notice, key) in Notice::ALL {
            said.extend(self.notices.get(notice).map(|value| (key.to_string(), value.to_string())));
        }
        greeting(&said)
    }
}

impl<P: Operate> Context<P> {
    /// Sends peers an updated greeting immediately if its contents have changed since `last`.
    pub(super) fn greet(&self, is_full: bool, last: &mut Option<News>) {
        let Some(transport) = self.transport.get() else { return };
        self.announce(Notice::Unready, self.unready().map(|_| 1));
        self.announce(Notice::Leaving, P::is_leaving(self).then_some(1));
        let notices = lock(&self.findings.announced).clone();
        let news =
            News { is_full, members: self.members.digest(), levels: self.level.get(), notices };
        if last.as_ref() != Some(&news) {
            let settings = self.members.announced_settings(self.hashing);
            transport.greet(news.greeting(settings, self.members.memory));
            *last = Some(news);
        }
    }

    /// Sets or withdraws a notice in the next greeting.
    pub fn announce(&self, notice: Notice, value: Option<u64>) {
        lock(&self.findings.announced).set(notice, value);
    }

    /// Returns the notices in the last greeting of each other node that has sent one.
    pub fn notices(&self) -> BTreeMap<u32, Notices> {
        let greetings = self.transport.get().map(Transport::greetings).unwrap_or_default();
        let mut all = BTreeMap::new();
        for (at, greeting) in greetings {
            all.extend(self.node_at(at).zip(Notices::of(&greeting)));
        }
        all.remove(&self.node.id);
        all
    }

    /// Returns the nodes that have not answered for about two seconds. An unencrypted cluster has
    /// no handshakes, and cannot tell.
    pub fn silent_nodes(&self) -> BTreeSet<u32> {
        let silent = self.transport.get().map(Transport::silent).unwrap_or_default();
        let nodes = silent.into_iter().filter_map(|at| self.node_at(at));
        nodes.filter(|node| *node != self.node.id).collect()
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Cluster, Protocol};
    use chainring_commands::shard_map::Hashing;
    use chainring_runtime::transport::LONGEST_GREETING;

    fn cluster(protocol: Protocol, chains: u16) -> Cluster {
        let node = |id: u16| {
            let chain = if chains > 1 { format!("chain = {id}\n") } else { String::new() };
            let addresses = format!("udp = \"127.0.0.1:{id}\"\nresp = \"127.0.0.1:{id}\"");
            let actors = |from: u32| {
                let first = from + u32::from(id) * 100;
                format!("{:?}", Vec::from_iter(first..first + u32::from(chains)))
            };
            let (gateway, door) = (actors(100_000), actors(200_000));
            let member =
                if protocol == Protocol::Ring { "member = 7\ncoordinator = 8\n" } else { "" };
            let ids = format!("replica = {id}\ngateway = {gateway}\ndoor = {door}\n{member}");
            format!("[[node]]\nid = {id}\n{addresses}\n{ids}{chain}")
        };
        let nodes: String = (1..=chains).map(node).collect();
        Cluster::parse(&format!("cluster = 1\nprotocol = \"{}\"\n{nodes}", protocol.name()))
            .unwrap()
    }

    #[test]
    fn the_longest_greeting_fits_however_many_chains_there_are() {
        let mut notices = Notices::default();
        Notice::ALL.iter().for_each(|(notice, _)| notices.set(*notice, Some(u64::MAX)));
        let levels = Levels { supported: u32::MAX, in_use: u32::MAX };
        let news = News { is_full: true, members: u64::MAX, levels, notices };
        let shapes = (1..=100).map(|chains| (Protocol::Chain, chains)).chain([(Protocol::Ring, 1)]);
        for (protocol, chains) in shapes {
            let cluster = cluster(protocol, chains);
            let settings = cluster.announced_settings(&Default::default(), Hashing::Slot);
            let bytes = news.greeting(settings, Memory(u32::MAX));
            assert!(bytes.len() <= LONGEST_GREETING, "{} bytes for {chains} chains", bytes.len());
            assert_eq!(Notices::of(&bytes).as_ref(), Some(&news.notices));
        }
    }
}
