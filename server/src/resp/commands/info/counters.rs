//! The `INFO` counters, which accumulate since startup or the last `CONFIG RESETSTAT`.

use super::line;
use crate::resp::Lines;
use crate::resp::guard::Denied;
use crate::resp::shared::Shared;
use crate::resp::stats::{Baseline, CommandStats};
use std::sync::atomic::{AtomicU64, Ordering};

/// Returns the counters of `# Stats` since the server started.
pub(in crate::resp) fn totals(shared: &Shared) -> [(&'static str, u64); 13] {
    let load = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let Denied { passwords, commands, keys, channels } = shared.guard.denied();
    [
        ("total_connections_received", load(&shared.connections)),
        ("total_commands_processed", load(&shared.commands)),
        ("total_net_input_bytes", load(&shared.bytes_in)),
        ("total_net_output_bytes", load(&shared.bytes_out)),
        ("total_error_replies", shared.stats.errors().values().sum()),
        ("rejected_connections", load(&shared.rejected)),
        ("evicted_clients", (shared.budget.closed() + shared.large.budget.closed()) as u64),
        ("acl_access_denied_auth", load(passwords)),
        ("acl_access_denied_cmd", load(commands)),
        ("acl_access_denied_key", load(keys)),
        ("acl_access_denied_channel", load(channels)),
        ("expired_keys", shared.mode.chains().map_or(0, |executor| executor.node().expired())),
        ("evicted_keys", 0),
    ]
}

/// Makes the current totals the baseline, for `CONFIG RESETSTAT`.
pub(in crate::resp) fn reset(shared: &Shared) {
    let (counters, stats) = (totals(shared).into(), &shared.stats);
    *stats.baseline() = Baseline { counters, commands: stats.commands(), errors: stats.errors() };
}

/// Returns the counters of `# Stats` since the last reset.
pub(super) fn stats(shared: &Shared) -> Lines {
    let (totals, baseline) = (totals(shared), shared.stats.baseline());
    let before = |name| baseline.counters.get(name).copied().unwrap_or(0);
    totals.map(|(name, total)| line(name, total.saturating_sub(before(name)))).into()
}

/// Returns the fields of `# Commandstats`.
pub(super) fn commands(shared: &Shared) -> Lines {
    let one = |(name, CommandStats { latencies, rejected, failed }): (String, _)| {
        let (calls, usec) = (latencies.count(), latencies.micros);
        let each = usec as f64 / calls.max(1) as f64;
        let text = format!(
            "calls={calls},usec={usec},usec_per_call={each:.2},rejected_calls={rejected},\
             failed_calls={failed}"
        );
        (calls + rejected > 0).then(|| (format!("cmdstat_{name}"), text))
    };
    since_reset(shared).into_iter().filter_map(one).collect()
}

/// Returns the fields of `# Latencystats`.
pub(super) fn latencies(shared: &Shared) -> Lines {
    let one = |(name, stats): (String, CommandStats)| {
        let usec = |percent| Some(stats.latencies.percentile(percent)?.as_secs_f64() * 1e6);
        let (p50, p99, p999) = (usec(50.0)?, usec(99.0)?, usec(99.9)?);
        let text = format!("p50={p50:.3},p99={p99:.3},p99.9={p999:.3}");
        Some((format!("latency_percentiles_usec_{name}"), text))
    };
    since_reset(shared).into_iter().filter_map(one).collect()
}

/// Returns the fields of `# Errorstats`.
pub(super) fn errors(shared: &Shared) -> Lines {
    let (totals, baseline) = (shared.stats.errors(), shared.stats.baseline());
    let one = |(code, total): (String, u64)| {
        let count = total.saturating_sub(baseline.errors.get(&code).copied().unwrap_or(0));
        (count > 0).then(|| (format!("errorstat_{code}"), format!("count={count}")))
    };
    totals.into_iter().filter_map(one).collect()
}

fn since_reset(shared: &Shared) -> Vec<(String, CommandStats)> {
    let (totals, baseline) = (shared.stats.commands(), shared.stats.baseline());
    let one = |(name, total): (String, CommandStats)| match baseline.commands.get(&name) {
        Some(earlier) => (name, total.since(earlier)),
        None => (name, total),
    };
    totals.into_iter().map(one).collect()
}
