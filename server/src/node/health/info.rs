//! A node's sections of `INFO`.
//!
//! # Fields
//!
//! - `protocol`, `node`: `chain` or `ring`, and this node's id.
//! - `zone`: Its zone, if it has one.
//! - `ready`: `yes` if the node is a full member and can serve every command. `/health/ready`,
//!   `SENTINEL` and `CLUSTER` go by the same.
//! - `in_contact`: `no` while the node cannot reach a majority.
//! - `move`: At the head of a chain that gives up keys: the progress of that move, as text.
//! - `problems`: What makes the cluster `DEGRADED` at this node, as text; normally empty.
//! - `warnings`: What needs attention but does not change the verdict; normally empty.
//! - `room_bytes`: Free space for the node's largest store. Below 256 MiB, writes other than
//!   deletes are refused.
//! - `operations_under_way`: Client operations in flight.
//! - `epoch`: The number of the replica's current view. It rises with each membership change.
//! - `settings_differ`: Settings that other nodes have with a different value.
//! - `datagrams_in_trouble`: Datagrams refused or not sent, as `status` lists them.
//! - `log_lines_lost`: Log lines that were dropped.
//! - `memory_mib`, `smallest_memory_mib`: This node's memory, and the smallest among the nodes,
//!   which limits commands.
//! - `long_step_ms`: How long the node has been working on its current command or entry. Usually 0.
//! - `sync_median_us`: The median of the syncs in the last 10 s, or in up to 60 s to have three;
//!   else empty.
//! - `slow_members`: The members that slow this node's chain; normally empty.
//! - `http_address`: The node's HTTP port; empty if it is off.
//! - `coordinator_epoch`, `coordinator_suspects`: On a coordinator: the newest view that it knows
//!   to be decided, and the nodes that it suspects.
//! - `tls_certificate_expires_at`, `tls_certificate_expires_in_seconds`: With TLS: when the
//!   certificate expires, as Unix time and from now.

use crate::node::context::{Context, Operate};
use crate::node::session::client::GatewayClient;
use crate::resp::Lines;
use crate::status::MeasuredLink;
use crate::tell;
use chainring_runtime::clock::{BootClock, Clock};
use chainring_runtime::transport::Transport;

impl<P: Operate> Context<P> {
    /// Returns the sections of `INFO`.
    pub fn sections(&self) -> Vec<(String, Lines)> {
        let line = |name: &str, value: String| (name.to_string(), value);
        let under_way: usize = self.clients.all().iter().map(GatewayClient::under_way).sum();
        let is_in_contact = self.reach().minority.is_none();
        let mut chainring = vec![
            line("protocol", P::NAME.to_string()),
            line("node", self.node.id.to_string()),
            line("zone", self.members.zone(self.node.id).unwrap_or_default()),
            line("ready", yes_or_no(self.unready().is_none()).to_string()),
            line("in_contact", yes_or_no(is_in_contact).to_string()),
            line("operations_under_way", under_way.to_string()),
            line("long_step_ms", self.activity.step.age(BootClock.now()).as_millis().to_string()),
            line("log_lines_lost", tell::lost().to_string()),
            line("http_address", self.http.map(|it| it.to_string()).unwrap_or_default()),
        ];
        chainring.extend(P::info(self));
        let (links, differences) = (self.links(), self.differences());
        let refused = links.iter().map(|link| link.count).sum::<u64>();
        let differ: Vec<_> = (differences.iter())
            .map(|it| format!("node {} {} {} here {}", it.node, it.setting, it.there, it.here))
            .collect();
        chainring.extend([
            line("datagrams_in_trouble", refused.to_string()),
            line("settings_differ", differ.join("; ")),
            line("memory_mib", self.members.memory.0.to_string()),
            line("smallest_memory_mib", self.smallest_memory().0.to_string()),
            line("room_bytes", self.room.bytes().to_string()),
        ]);
        chainring.extend(self.access.lines());
        let health = self.health();
        // An `INFO` field must be a single line, but a cluster file error may span several lines.
        let said = |sentences: &[String]| sentences.join("; ").replace(['\r', '\n'], " ");
        chainring.push(line("problems", said(&health.problems)));
        chainring.push(line("warnings", said(&health.warnings)));
        chainring.push(line("move", said(health.moving.as_slice())));
        let slow: Vec<_> = health.slow_members.iter().map(u32::to_string).collect();
        let sync = health.sync_median_us.map(|micros| micros.to_string()).unwrap_or_default();
        chainring.extend([line("slow_members", slow.join(" ")), line("sync_median_us", sync)]);
        chainring.extend(health.links.iter().map(MeasuredLink::to_field));
        let counters = self.transport.get().map(Transport::counters).unwrap_or_default();
        let transport = counters.named().map(|(name, count)| line(name, count.to_string()));
        vec![("Chainring".to_string(), chainring), ("Transport".to_string(), transport.collect())]
    }
}

pub(crate) fn yes_or_no(yes: bool) -> &'static str {
    if yes { "yes" } else { "no" }
}
