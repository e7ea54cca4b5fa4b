//! The settings that all nodes must agree on, by name.
//!
//! Nodes exchange these settings in the greetings of their
//! [transports](chainring_runtime::transport), only so that both sides can report a difference.
//! Files may differ for a while, as in a rolling restart. Settings for which that is unsafe are
//! also part of [`Cluster::wire_number`].

use super::{Cluster, Protocol};
use chainring_commands::internal::cold;
use chainring_commands::shard_map::Hashing;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// The values of settings as text, by name.
pub type Settings = BTreeMap<String, String>;

impl Cluster {
    /// Returns the settings that all nodes must agree on.
    pub fn settings(&self) -> Settings {
        let mut settings = match self.protocol {
            Protocol::Chain => self.settings_of_chains(),
            Protocol::Ring => self.ring.settings(),
        };
        settings.insert("cluster".to_string(), self.cluster.to_string());
        settings.insert("protocol".to_string(), self.protocol.name().to_string());
        for chain in self.chains().filter(|_| !self.has_forgotten()) {
            let first = (self.first_members(chain), self.coordinators(chain));
            let print = format!("of fingerprint {:016x}", xxh3_64(format!("{first:?}").as_bytes()));
            settings.insert(of_chain(self, "first members and coordinators", chain), print);
        }
        settings
    }

    /// Like [`settings`](Self::settings), for a node that places keys in this way.
    pub(crate) fn settings_with(&self, hashing: Hashing) -> Settings {
        let mut settings = self.settings();
        if self.first_chains() > 1 {
            settings.insert("hash-tags".to_string(), (hashing == Hashing::Tag).to_string());
        }
        if hashing == Hashing::Slot {
            settings.insert("hash-slots".to_string(), true.to_string());
        }
        settings
    }

    fn settings_of_chains(&self) -> Settings {
        let views = self.timeouts.views();
        let times = [
            ("lease", views.lease),
            ("grant", views.grant),
            ("suspect", views.suspect.start),
            ("heartbeat", (views.heartbeat.start + views.heartbeat.end) / 2),
        ];
        let times =
            times.map(|(name, time)| (name.to_string(), format!("{} ms", time.as_millis())));
        let copies = self
            .chains()
            .map(|chain| (of_chain(self, "min-copies", chain), self.copies(chain).to_string()));
        cold::map(times.into_iter().chain(copies))
    }
}

/// Returns the name of a per-chain setting.
fn of_chain(cluster: &Cluster, name: &str, chain: u32) -> String {
    match (cluster.first_chains(), chain) {
        (1, 1) => name.to_string(),
        _ => format!("{name} of chain {chain}"),
    }
}
