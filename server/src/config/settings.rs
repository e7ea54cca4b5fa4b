//! The settings that all nodes must agree on, by name.
//!
//! Nodes exchange these settings in the greetings of their
//! [transports](chainring_runtime::transport), only so that both sides can report a difference.
//! Files may differ for a while, as in a rolling restart. Settings for which that is unsafe are
//! also part of [`Cluster::wire_number`].

use super::{Cluster, Protocol, Tuning};
use chainring_commands::internal::cold;
use chainring_commands::shard_map::Hashing;
use std::collections::BTreeMap;
use std::fmt::Debug;
use xxhash_rust::xxh3::xxh3_64;

/// The values of settings as text, by name.
pub type Settings = BTreeMap<String, String>;

/// The settings that each chain has.
const FIRST_NODES: &str = "first members and coordinators";
const MIN_COPIES: &str = "min-copies";

/// The most chains whose settings a greeting has one by one.
const NAMED_CHAINS: usize = 4;

impl Cluster {
    /// Returns the settings that all nodes must agree on.
    pub fn settings(&self) -> Settings {
        self.common_settings(&Tuning::default())
    }

    fn common_settings(&self, tuning: &Tuning) -> Settings {
        let mut settings = match self.protocol {
            Protocol::Chain => self.settings_of_chains(tuning),
            Protocol::Ring => self.ring.settings(),
        };
        settings.insert("cluster".to_string(), self.cluster.to_string());
        settings.insert("protocol".to_string(), self.protocol.name().to_string());
        for chain in self.chains().filter(|_| !self.has_forgotten()) {
            let first = (self.first_members(chain), self.coordinators(chain));
            settings.insert(of_chain(self, FIRST_NODES, chain), fingerprint(&first));
        }
        settings
    }

    /// Like [`settings`](Self::settings), for a node that places keys in this way.
    pub(crate) fn settings_with(&self, tuning: &Tuning, hashing: Hashing) -> Settings {
        let mut settings = self.common_settings(tuning);
        if self.first_chains() > 1 {
            settings.insert("hash-tags".to_string(), (hashing == Hashing::Tag).to_string());
        }
        if hashing == Hashing::Slot {
            settings.insert("hash-slots".to_string(), true.to_string());
        }
        settings
    }

    /// Returns the settings for a greeting, whose size is bounded. With many chains, each setting
    /// of theirs has one fingerprint for all.
    pub(crate) fn announced_settings(&self, tuning: &Tuning, hashing: Hashing) -> Settings {
        let mut settings = self.settings_with(tuning, hashing);
        let count = self.chains().count();
        for name in [FIRST_NODES, MIN_COPIES].into_iter().filter(|_| count > NAMED_CHAINS) {
            let values = self.chains().map(|chain| settings.remove(&of_chain(self, name, chain)));
            let values = Vec::from_iter(values.flatten());
            if !values.is_empty() {
                settings.insert(format!("{name} of all {count} chains"), fingerprint(&values));
            }
        }
        settings
    }

    /// Returns the chain whose `min-copies` has this name in a cluster of several chains.
    pub(crate) fn chain_of_copies(&self, setting: &str) -> Option<u32> {
        self.chains().find(|chain| setting == of_chain(self, MIN_COPIES, *chain))
    }

    fn settings_of_chains(&self, tuning: &Tuning) -> Settings {
        let views = self.timeouts.views();
        let times = [
            ("lease", views.lease),
            ("grant", views.grant),
            ("suspect", views.suspect.start),
            ("heartbeat", (views.heartbeat.start + views.heartbeat.end) / 2),
        ];
        let times =
            times.map(|(name, time)| (name.to_string(), format!("{} ms", time.as_millis())));
        let copies = self.chains().map(|chain| {
            (of_chain(self, MIN_COPIES, chain), tuning.copies(self, chain).to_string())
        });
        cold::map(times.into_iter().chain(copies))
    }
}

fn fingerprint(value: &dyn Debug) -> String {
    format!("of fingerprint {:016x}", xxh3_64(format!("{value:?}").as_bytes()))
}

/// Returns the name of a per-chain setting.
fn of_chain(cluster: &Cluster, name: &str, chain: u32) -> String {
    match (cluster.first_chains(), chain) {
        (1, 1) => name.to_string(),
        _ => format!("{name} of chain {chain}"),
    }
}
