//! Maps `INFO` fields to Prometheus metrics. A metric is omitted if the node lacks its field.

use super::families::Family;
use Value::{Any, Number, Words, Yes};
use prometheus::proto::MetricType;

/// A field of `INFO`, and its metric: a counter if the name ends in `_total`, and else a gauge.
pub(super) struct Field {
    pub field: &'static str,
    pub value: Value,
    name: &'static str,
    help: &'static str,
}

/// How the text of a field becomes a number.
#[derive(Clone, Copy)]
pub(super) enum Value {
    /// The text is parsed as a number.
    Number,
    /// 1 for `yes`, and 0 for `no`.
    Yes,
    /// 1 for any text, and 0 for an empty field.
    Any,
    /// The number of words in the text.
    Words,
}

impl Value {
    pub fn of(self, text: &str) -> Option<f64> {
        match self {
            Number => text.parse().ok(),
            Yes => matches!(text, "yes" | "no").then_some(f64::from(text == "yes")),
            Any => Some(f64::from(!text.is_empty())),
            Words => Some(text.split_whitespace().count() as f64),
        }
    }
}

const fn field(field: &'static str, value: Value, name: &'static str) -> Field {
    Field { field, value, name, help: "" }
}

impl Field {
    const fn help(self, help: &'static str) -> Field {
        Field { help, ..self }
    }

    pub fn family(&self) -> Family {
        let is_counter = self.name.ends_with("_total");
        let kind = if is_counter { MetricType::COUNTER } else { MetricType::GAUGE };
        Family { kind, name: self.name, labels: &[], help: self.help }
    }
}

pub(super) const FIELDS: &[Field] = &[
    field("uptime_in_seconds", Number, "chainring_uptime_seconds")
        .help("Time since the node began to serve."),
    field("ready", Yes, "chainring_ready").help("Whether the node is ready for clients."),
    field("in_contact", Yes, "chainring_in_contact").help("Whether the node reaches a majority."),
    field("problems", Any, "chainring_has_problems").help("Whether INFO lists a problem."),
    field("warnings", Any, "chainring_has_warnings").help("Whether INFO lists a warning."),
    field("settings_differ", Any, "chainring_settings_differ")
        .help("Whether other nodes have other settings."),
    field("epoch", Number, "chainring_view_epoch").help("The number of the replica's view."),
    field("coordinator_epoch", Any, "chainring_coordinator").help("Is 1 on a coordinator."),
    field("coordinator_suspects", Words, "chainring_suspected_nodes")
        .help("Nodes that this coordinator suspects."),
    field("coordinator_false_suspicions", Number, "chainring_false_suspicions_total")
        .help("Suspicions of members that were alive."),
    field("operations_under_way", Number, "chainring_operations_in_flight")
        .help("Client operations or batches in flight."),
    field("room_bytes", Number, "chainring_disk_room_bytes")
        .help("Free space for the node's largest store."),
    field("tls_certificate_expires_at", Number, "chainring_certificate_expiry_timestamp_seconds")
        .help("When the TLS certificate expires."),
    field("log_lines_lost", Number, "chainring_log_lines_lost_total")
        .help("Log lines that were dropped."),
    field("lease", Yes, "chainring_lease_held").help("Whether the replica holds a read lease."),
    field("received", Number, "chainring_received_index").help("The highest log index received."),
    field("committed", Number, "chainring_committed_index").help("The highest log index applied."),
    field("keys", Number, "chainring_keys").help("Keys in this replica."),
    field("expired_keys", Number, "chainring_expired_keys_total")
        .help("Keys that expired in the node's chain."),
    field("import_unfinished", Yes, "chainring_import_unfinished")
        .help("Whether an import runs, is interrupted or has failed."),
    field("import_running", Yes, "chainring_import_running")
        .help("Whether an import has made progress in the last minute."),
    field("import_expiry_delay_seconds", Number, "chainring_import_expiry_delay_seconds")
        .help("How much later imported keys expire. Absent while a snapshot loads."),
    field("cluster_time_ms", Any, "chainring_clocks_agree")
        .help("Whether enough clocks agree for keys to expire."),
    field("retained_bytes", Number, "chainring_retained_log_bytes")
        .help("The log kept for returning members."),
    field("returns_caught_up", Number, "chainring_catch_ups_total")
        .help("Rejoins by catching up from the log."),
    field("returns_begun_anew", Number, "chainring_full_resyncs_total")
        .help("Rejoins by a full resync."),
    field("ranges_to_fetch", Number, "chainring_ranges_to_fetch")
        .help("Token ranges that the node has yet to fetch."),
    field("keys_behind", Number, "chainring_keys_behind")
        .help("Keys for which this replica is out of date."),
    field("keys_copied", Number, "chainring_keys_repaired_total")
        .help("Keys that anti-entropy has repaired."),
    field("tombstones", Number, "chainring_tombstones")
        .help("Deleted keys that are not yet purged."),
    field("gone", Words, "chainring_failed_nodes")
        .help("Nodes that the failure detector considers failed."),
    field("connected_clients", Number, "chainring_connected_clients").help("Client connections."),
    field("maxclients", Number, "chainring_max_clients").help("The limit of client connections."),
    field("blocked_clients", Number, "chainring_blocked_clients")
        .help("Clients that wait in a blocking command."),
    field("mem_clients", Number, "chainring_client_memory_bytes")
        .help("Memory that client connections hold."),
    field("total_connections_received", Number, "chainring_connections_total")
        .help("Client connections accepted."),
    field("rejected_connections", Number, "chainring_connections_rejected_total")
        .help("Connections refused at the limit."),
    field("evicted_clients", Number, "chainring_connections_evicted_total")
        .help("Connections closed for their memory."),
    field("acl_access_denied_auth", Number, "chainring_failed_logins_total").help("Failed logins."),
    field("total_net_input_bytes", Number, "chainring_client_received_bytes_total")
        .help("Bytes from clients."),
    field("total_net_output_bytes", Number, "chainring_client_sent_bytes_total")
        .help("Bytes to clients."),
    field("datagrams_sent", Number, "chainring_datagrams_sent_total")
        .help("Datagrams sent to other nodes."),
    field("datagrams_received", Number, "chainring_datagrams_received_total")
        .help("Datagrams received from other nodes."),
    field("bytes_sent", Number, "chainring_peer_sent_bytes_total")
        .help("Bytes sent to other nodes."),
    field("bytes_received", Number, "chainring_peer_received_bytes_total")
        .help("Bytes received from other nodes."),
    field("fragments_repeated", Number, "chainring_fragments_repeated_total")
        .help("Fragments that were sent again."),
    field("used_memory", Number, "chainring_memory_bytes")
        .help("Resident memory without the mapped store."),
    field("used_cpu_user", Number, "chainring_cpu_user_seconds_total")
        .help("CPU time in user mode."),
    field("used_cpu_sys", Number, "chainring_cpu_system_seconds_total")
        .help("CPU time in the kernel."),
];

/// The fields in the `Transport` section of `INFO` that count dropped datagrams and messages.
pub(super) const DROPPED: [&str; 16] = [
    "damaged",
    "foreign",
    "forged",
    "fragments_refused",
    "large_given_up",
    "large_incomplete",
    "no_address",
    "no_link",
    "nobody_here",
    "not_sendable",
    "of_no_link",
    "other_cluster",
    "other_key",
    "receive_failed",
    "send_failed",
    "wrong_source",
];
