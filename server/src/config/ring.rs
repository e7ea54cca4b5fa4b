//! A ring's settings: the table `[ring]`.

use super::{Protocol, Settings, units};
use chainring_commands::internal::cold;
use chainring_model::ring::RECENT;
use chainring_model::ring::place::{REPLICAS, TOKENS};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// How a ring places keys, and how it handles the loss of a quorum.
///
/// All but `on-quorum-loss` and `reform-after` are fixed when the cluster is made: nodes that do
/// not agree on them do not hear each other.
#[derive(Clone, Copy, Debug, Deserialize, Eq, PartialEq, Serialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct RingConfig {
    /// How many tokens a member has.
    pub tokens: u32,
    /// How many replicas a key has.
    pub replicas: u8,
    /// Number of recent operations that a register remembers. The retry of an older one has an
    /// unknown outcome.
    pub recent: usize,
    /// What is done about a range that has lost the majority of its replicas.
    pub on_quorum_loss: OnQuorumLoss,
    /// Seconds without a majority until `on-quorum-loss = "reform"` force-removes the lost
    /// replicas.
    #[serde(alias = "force-remove-after", deserialize_with = "units::seconds")]
    pub reform_after: u32,
}

/// What is done about a range that has lost the majority of its replicas.
#[derive(Clone, Copy, Debug, Default, Deserialize, Eq, PartialEq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum OnQuorumLoss {
    /// Wait for a lost replica to return, since its disk may have acknowledged writes.
    #[default]
    Wait,
    /// Force-remove the lost replicas, and lose the writes that only they had.
    #[serde(alias = "force-remove")]
    Reform,
}

impl Default for RingConfig {
    fn default() -> Self {
        RingConfig {
            tokens: TOKENS,
            replicas: REPLICAS,
            recent: RECENT,
            on_quorum_loss: OnQuorumLoss::Wait,
            reform_after: 10,
        }
    }
}

impl RingConfig {
    /// Returns the delay before lost replicas are force-removed; `None` for never.
    pub fn gives_up_after(&self) -> Option<Duration> {
        (self.on_quorum_loss == OnQuorumLoss::Reform)
            .then(|| Duration::from_secs(self.reform_after.into()))
    }

    /// Returns the ring settings that all nodes must agree on, by name.
    pub(super) fn settings(&self) -> Settings {
        // Nodes of different releases compare these words, so they keep the older name.
        let what = match self.gives_up_after() {
            None => "wait".to_string(),
            Some(after) => format!("reform after {} s", after.as_secs()),
        };
        let RingConfig { tokens, replicas, recent, .. } = self;
        let numbers = [
            ("tokens", tokens.to_string()),
            ("replicas", replicas.to_string()),
            ("recent", recent.to_string()),
        ];
        let all = numbers.into_iter().chain([("on-quorum-loss", what)]);
        cold::map(all.map(|(name, value)| (name.to_string(), value)))
    }

    /// Encodes the settings that all nodes must agree on.
    pub(super) fn agreed(&self) -> Vec<u8> {
        let numbers = [u64::from(self.tokens), u64::from(self.replicas), self.recent as u64];
        numbers.map(u64::to_le_bytes).concat()
    }

    /// Returns an error message if these settings are invalid.
    pub(super) fn mistake(&self, protocol: Protocol) -> Option<String> {
        let RingConfig { tokens, replicas, recent, .. } = *self;
        if protocol != Protocol::Ring {
            return Some("the file has a [ring] table, but protocol is not \"ring\"".to_string());
        }
        if !(1..=4096).contains(&tokens) {
            return Some(format!("tokens = {tokens} is not between 1 and 4096"));
        }
        if !(1..=9).contains(&replicas) {
            return Some(format!("replicas = {replicas} is not between 1 and 9"));
        }
        if !(1..=1024).contains(&recent) {
            return Some(format!("recent = {recent} is not between 1 and 1024"));
        }
        None
    }
}
