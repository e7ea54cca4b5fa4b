//! The metrics that do not map directly to one field of `INFO`.

use prometheus::proto::MetricType;

/// The description of a metric.
pub(super) struct Family {
    pub kind: MetricType,
    pub name: &'static str,
    /// The names of its labels.
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

macro_rules! families {
    ($($constant:ident: $kind:ident $name:literal $labels:tt $help:literal;)+) => {
        $(pub(super) const $constant: Family =
            Family { kind: MetricType::$kind, name: $name, labels: &$labels, help: $help };)+

        #[cfg(test)]
        pub(super) const ALL: &[Family] = &[$($constant),+];
    };
}

families! {
    NODE_INFO: GAUGE "chainring_node_info" ["chain", "node", "protocol", "version"]
        "Identifies the node; always 1.";
    CHAIN_ROLE: GAUGE "chainring_chain_role" ["role"]
        "The node's role in its chain; always 1.";
    MEMBER: GAUGE "chainring_member" []
        "Whether the node is a member.";
    MEMBERS: GAUGE "chainring_members" []
        "Members of the node's chain or ring.";
    NODES: GAUGE "chainring_nodes" []
        "Nodes that belong to its chain or ring.";
    LAG: GAUGE "chainring_lag_entries" []
        "Log entries received and not yet committed.";
    DROPS: COUNTER "chainring_datagrams_dropped_total" ["reason"]
        "Datagrams and messages between nodes that were dropped.";
    SYNCS: HISTOGRAM "chainring_sync_duration_seconds" []
        "How long a write to the journal and its sync take.";
    LINK_INFO: GAUGE "chainring_link_info" ["peer", "transport"]
        "The transport to another node; always 1.";
    ROUND_TRIP: GAUGE "chainring_link_round_trip_seconds" ["peer"]
        "The round trip to another node.";
    LOSS: GAUGE "chainring_link_loss_ratio" ["peer"]
        "The share of recent packets to another node that were lost.";
    SLOW_MEMBER: GAUGE "chainring_slow_member" ["member"]
        "Whether a member slows the node's chain.";
    COMMANDS: HISTOGRAM "chainring_command_duration_seconds" ["command"]
        "The time from reading a command until its reply is ready, without blocking.";
    FAILED: COUNTER "chainring_commands_failed_total" ["command"]
        "Commands that ended in an error.";
    REJECTED: COUNTER "chainring_commands_rejected_total" ["command"]
        "Commands refused for their number of arguments, their user or a full disk.";
    ERRORS: COUNTER "chainring_error_replies_total" ["code"]
        "Error replies, by their code.";
}
