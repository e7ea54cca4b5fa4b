//! `INFO`: a node's statistics, with Redis's section and field names.
//!
//! Monitoring tools look fields up by name, and read a missing one as zero or crash. So each
//! section of Redis 7.2 has at least the fields that such tools use, with true values; a field that
//! is not measured is omitted. The service's own sections follow.
//!
//! `# Keyspace` counts the keys of the whole cluster. On a ring this requires a full scan, and
//! monitoring tools poll every few seconds. So the count is cached. It is refreshed when it is
//! older than a second, and older than twenty times the time that it took. A count in progress
//! continues even if its client disconnects.
//!
//! # Fields
//!
//! - `chainring_version`, `redis_version`: Chainring's version, and the Redis version that clients
//!   can expect.
//! - `os`, `arch_bits`, `executable`, `process_id`, `tcp_port`: The platform, the process and its
//!   client port.
//! - `run_id`, `master_replid`: An id that changes when the node restarts.
//! - `server_time_usec`, `uptime_in_seconds`, `uptime_in_days`: Unix time, and time since the
//!   start.
//! - `connected_clients`, `maxclients`, `mem_clients`: Connections, their limit, and the bytes that
//!   they hold.
//! - `blocked_clients`, `total_blocking_keys`, `total_blocking_keys_on_nokey`: Connections that
//!   wait in a blocking command, the keys that they wait for, and those of them that `XREADGROUP`
//!   waits for.
//! - `maxmemory`, `maxmemory_human`: The `used_memory` above which this node refuses commands that
//!   add data; 0 unless `CONFIG SET` has set it.
//! - `number_of_cached_scripts`: Scripts in this node's cache.
//! - `used_memory`, `used_memory_human`: Resident memory without the mapped store.
//! - `used_memory_rss`, `used_memory_rss_human`, `used_memory_peak`, `used_memory_peak_human`:
//!   Resident memory with the mapped store, and its peak.
//! - `total_system_memory`, `total_system_memory_human`: The machine's memory.
//! - `total_connections_received`, `rejected_connections`, `evicted_clients`: Connections accepted,
//!   refused at the limit, and closed for using too much memory.
//! - `total_commands_processed`, `instantaneous_ops_per_sec`: Commands, and their recent rate.
//! - `total_error_replies`: Replies that were errors.
//! - `expired_keys`: Keys that have expired in this node's chain. Every member counts them. On a
//!   ring it is always 0.
//! - `total_net_input_bytes`, `total_net_output_bytes`: Bytes from and to clients.
//! - `acl_access_denied_auth`, `acl_access_denied_cmd`, `acl_access_denied_key`,
//!   `acl_access_denied_channel`: Failed logins, and commands, keys and channels denied to a user.
//! - `role`, `master_link_status`: `master`. A node that cannot reach a majority reports `slave`,
//!   and the link as `down`.
//! - `used_cpu_user`, `used_cpu_sys`, `used_cpu_user_children`, `used_cpu_sys_children`: CPU
//!   seconds.
//! - `pubsub_clients`, `pubsub_channels`, `pubsub_patterns`: This node's subscribers, and the
//!   channels and patterns that they have subscribed to.
//! - `tracking_clients`, `tracking_total_keys`, `tracking_total_items`, `tracking_total_prefixes`:
//!   This node's tracking connections, the distinct keys that they track, the pairs of a connection
//!   and a key, and the tracked prefixes.
//! - `db0`: A recent count of the keys in the whole cluster, or with `cluster-mode` in the node's
//!   chain; absent if there are none.
//! - `cluster_enabled`: 1 with `cluster-mode`, and otherwise 0.
//! - `availability_zone`: The node's zone.
//! - `loading`: 1 while a node of a chain has just started, and cannot confirm a subscription.
//!   Libraries such as ioredis wait for 0.
//! - `master_repl_offset`: A positive number that rises with the node's writes, by which libraries
//!   choose replicas.
//! - `redis_mode`, `multiplexing_api`, `mem_allocator`, `maxmemory_policy`, `aof_enabled`,
//!   `aof_last_write_status`, `rdb_last_bgsave_status`, `master_failover_state`, `master_replid2`,
//!   `second_repl_offset`: Constants, for compatibility.
//! - `cluster_connections`, `watching_clients`, `evicted_keys`, `async_loading`,
//!   `rdb_changes_since_last_save`, `rdb_bgsave_in_progress`, `aof_rewrite_in_progress`,
//!   `aof_rewrite_scheduled`, `connected_slaves`, `repl_backlog_active`, `repl_backlog_size`,
//!   `repl_backlog_first_byte_offset`, `repl_backlog_histlen`: Always 0.

mod counters;

pub(super) use counters::reset;

use crate::resp::command::{Action, Call, Command, CommandResult, LOCAL};
use crate::resp::executor::Executor;
use crate::resp::info_cache::Count;
use crate::resp::mode::Mode;
use crate::resp::service::DynService;
use crate::resp::shared::Shared;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::wire::Words;
use crate::resp::{Lines, Unready, keyspace};
use chainring_commands::Reply;
use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

pub(super) const INFO: Command = Command {
    name: "INFO",
    arity: -1,
    flags: LOCAL,
    group: "server",
    summary: "Returns statistics of this node in sections: those of Redis (Server, Clients, \
        Memory, Persistence, Stats, Replication, CPU, Errorstats, Cluster, Keyspace), Chainring \
        and Transport. `all` and `everything` add Commandstats and Latencystats. Keyspace has a \
        recent count of the keys in the whole cluster.",
    differs: Some((
        "INFO",
        "`role:master` on every node; fields that are not measured are omitted; latencies include \
         replication; steps of transactions and scripts are not counted as commands",
    )),
    arguments: &[Argument::new("section", Kind::Text).optional().many()],
    run: info,
    ..Command::NEW
};

/// The Redis version whose behaviour clients may expect.
const REDIS_VERSION: &str = "7.2.0";

/// How long `INFO` waits for a key count before it reports the previous one.
const COUNT_TIME: Duration = Duration::from_millis(500);

/// Minimum time for which a key count is cached.
const MIN_CACHE_TIME: Duration = Duration::from_secs(1);

/// A key count is cached for this multiple of the time that counting took.
const CACHE_FACTOR: u32 = 20;

/// The `INFO` sections that the client requested.
#[derive(Clone, Debug)]
struct Sections {
    /// The requested section names, in lower case.
    names: Vec<String>,
}

/// The length in bytes to which a requested section name is truncated.
const LONGEST: usize = 64;

/// The sections that `INFO` without arguments leaves out, as in Redis.
const NOT_BY_DEFAULT: [&str; 2] = ["Commandstats", "Latencystats"];

/// Limit on the number of arguments of one `INFO` command.
const MAX_SECTIONS: usize = 100;

fn info(call: &mut Call<'_>) -> CommandResult {
    if call.words.len() > MAX_SECTIONS {
        return Err(Reply::error("ERR too many sections; `INFO all` has all of them"));
    }
    let (wanted, local) = (Sections::of(&call.words[1..]), call.client.local);
    if wanted.has("keyspace") && !call.settings.transaction.is_running {
        return Action::exclusive(move |service, shared| async move {
            let keys = match &shared.mode {
                Mode::Chains(_) => databases(&shared).await,
                Mode::Ring(_) => {
                    count(&service, &shared).await;
                    shared.info_cache.databases().clone()
                }
                Mode::Service => keyspace(count(&service, &shared).await),
            };
            reply(&wanted, &*service, &shared, local, &keys)
        });
    }
    Ok(Action::Reply(reply(
        &wanted,
        &**call.service,
        call.shared,
        local,
        &call.shared.info_cache.databases(),
    )))
}

impl Sections {
    /// Parses the arguments of `INFO`.
    fn of(words: &Words<'_>) -> Self {
        // Truncate to bound memory while the command waits. No section has a longer name.
        let kept = words.iter().map(|word| &word[..word.len().min(LONGEST)]);
        let names: Vec<_> =
            kept.map(|word| String::from_utf8_lossy(word).to_ascii_lowercase()).collect();
        Sections { names }
    }

    fn has(&self, section: &str) -> bool {
        let is_named =
            |wanted: &str| self.names.iter().any(|name| name.eq_ignore_ascii_case(wanted));
        let has_default = self.names.is_empty() || is_named("default");
        [section, "all", "everything"].into_iter().any(is_named)
            || has_default && !NOT_BY_DEFAULT.contains(&section)
    }
}

/// Returns the `# Keyspace` fields of a cluster of chains, or the cached fields if counting the
/// keys times out.
async fn databases(shared: &Shared) -> Lines {
    let _ = tokio::time::timeout(COUNT_TIME, count_databases(shared)).await;
    shared.info_cache.databases().clone()
}

/// Counts the keys of each database for `# Keyspace`. Returns their sum.
async fn count_databases(shared: &Shared) -> Option<u64> {
    let counts = keyspace::counts(&shared.mode).await?;
    let lines = counts.iter().map(|(db, [keys, expires])| {
        (db.clone(), format!("keys={keys},expires={expires},avg_ttl=0"))
    });
    *shared.info_cache.databases() = lines.collect();
    Some(counts.values().map(|[keys, _]| keys).sum())
}

/// Returns the cached key count, after refreshing it if it is stale. `None` if no count has
/// succeeded yet.
async fn count(service: &Arc<dyn DynService>, shared: &Arc<Shared>) -> Option<u64> {
    let counted = &shared.info_cache.counted;
    let mut begins = false;
    counted.send_if_modified(|count| {
        let now = Instant::now();
        let is_due = count.is_none_or(|count| {
            let age = now.duration_since(count.at);
            !count.is_counting
                && (!count.is_known || age > MIN_CACHE_TIME.max(CACHE_FACTOR * count.took))
        });
        if is_due {
            begins = true;
            let none = Count {
                keys: 0,
                at: now,
                took: MIN_CACHE_TIME,
                is_counting: true,
                is_known: false,
            };
            count.get_or_insert(none).is_counting = true;
        }
        false // do not notify waiting clients until the key count has finished
    });
    if begins {
        let (service, shared) = (Arc::clone(service), Arc::clone(shared));
        tokio::spawn(async move {
            let at = Instant::now();
            let keys = match &shared.mode {
                Mode::Chains(_) | Mode::Ring(_) => count_databases(&shared).await,
                Mode::Service => service.size().await,
            };
            shared.info_cache.counted.send_modify(|count| {
                let before = count.filter(|count| count.is_known && keys.is_none());
                let (took, is_known) = (at.elapsed(), keys.is_some());
                let keys = keys.unwrap_or_default();
                let new = Count { keys, at, took, is_counting: false, is_known };
                *count = Some(before.map_or(new, |old| Count { is_counting: false, ..old }));
            });
        });
    }
    let mut counts = counted.subscribe();
    let done = counts.wait_for(|count| count.is_some_and(|count| !count.is_counting));
    // After a timeout, the previous count is returned.
    let _ = tokio::time::timeout(COUNT_TIME, done).await;
    (*counted.borrow()).filter(|count| count.is_known).map(|count| count.keys)
}

/// Builds the reply to `INFO`.
fn reply(
    wanted: &Sections,
    service: &dyn DynService,
    shared: &Shared,
    local: SocketAddr,
    keys: &Lines,
) -> Reply {
    let is_loading = || {
        // ioredis sends no command to a server that is loading, so this must not last.
        shared.mode.is_chains()
            && shared.started.elapsed() < service.deadline()
            && shared.mode.unready(service).is_some_and(Unready::delays_subscriptions)
    };
    // Sections are computed lazily, since some read files in `/proc`.
    let sections: [(&str, &dyn Fn() -> Lines); 13] = [
        ("Server", &|| server(shared, local)),
        ("Clients", &|| clients(shared)),
        ("Memory", &|| [memory(), memory_settings(shared)].concat()),
        ("Persistence", &|| persistence(is_loading())),
        ("Stats", &|| stats(shared)),
        ("Replication", &|| replication(shared, service.is_cut_off())),
        ("CPU", &cpu),
        ("Modules", &Vec::new),
        ("Commandstats", &|| counters::commands(shared)),
        ("Errorstats", &|| counters::errors(shared)),
        ("Latencystats", &|| counters::latencies(shared)),
        ("Cluster", &|| vec![line("cluster_enabled", u8::from(shared.mode.name() == "cluster"))]),
        ("Keyspace", &|| keys.clone()),
    ];
    let wanted_of_redis = sections.iter().filter(|(section, _)| wanted.has(section));
    let mut sections: Vec<(String, Lines)> =
        wanted_of_redis.map(|(section, make)| (section.to_string(), make())).collect();
    sections.extend(service.info().into_iter().filter(|(section, _)| wanted.has(section)));
    let mut text = String::new();
    for (section, lines) in sections {
        if !text.is_empty() {
            text.push_str("\r\n");
        }
        text.push_str(&format!("# {section}\r\n"));
        for (name, value) in lines {
            text.push_str(&format!("{name}:{value}\r\n"));
        }
    }
    Reply::verbatim(text)
}

/// Returns the `INFO` fields for the Prometheus metrics and the HTTP status page. Counters are
/// totals since startup.
pub(in crate::resp) fn figures(shared: &Shared) -> Lines {
    let process = vec![
        line("chainring_version", env!("CARGO_PKG_VERSION")),
        line("uptime_in_seconds", shared.started.elapsed().as_secs()),
    ];
    let totals = counters::totals(shared).map(|(name, total)| line(name, total));
    [process, clients(shared), memory(), cpu(), totals.into()].concat()
}

fn lines(of: &[(&str, &str)]) -> Lines {
    of.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

fn line(name: &str, value: impl ToString) -> (String, String) {
    (name.to_string(), value.to_string())
}

fn server(shared: &Shared, local: SocketAddr) -> Lines {
    let uptime = shared.started.elapsed().as_secs();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let os = fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let os = format!("{} {} {}", std::env::consts::OS, os.trim(), std::env::consts::ARCH);
    let executable = std::env::current_exe().unwrap_or_default();
    vec![
        line("redis_version", shared.claimed_version().unwrap_or(REDIS_VERSION)),
        line("redis_mode", shared.mode.name()),
        line("chainring_version", env!("CARGO_PKG_VERSION")),
        line("os", os),
        line("arch_bits", usize::BITS),
        line("multiplexing_api", "epoll"),
        line("process_id", std::process::id()),
        line("run_id", shared.info_cache.run()),
        line("tcp_port", local.port()),
        line("server_time_usec", now.as_micros()),
        line("uptime_in_seconds", uptime),
        line("uptime_in_days", uptime / (24 * 60 * 60)),
        line("executable", executable.display()),
        line("availability_zone", shared.mode.zone().unwrap_or_default()),
    ]
}

fn clients(shared: &Shared) -> Lines {
    let mut all = vec![line("connected_clients", shared.connected())];
    all.extend(lines(&[("cluster_connections", "0")]));
    all.push(line("maxclients", shared.limits.connections));
    all.push(line("mem_clients", shared.budget.used() + shared.large.budget.used()));
    let events = shared.mode.chains().map(Executor::events);
    all.push(line("blocked_clients", events.map_or(0, |events| events.waiters.blocked())));
    let (keys, in_groups) = events.map_or((0, 0), |events| events.waiters.keys());
    all.extend([
        line("total_blocking_keys", keys),
        line("total_blocking_keys_on_nokey", in_groups),
    ]);
    all.push(line("tracking_clients", trackers(shared)[0]));
    all.push(line("pubsub_clients", subscribers(shared)[0]));
    all.push(line("watching_clients", 0));
    all
}

/// Returns the process's memory fields. Mapped pages of the store count as resident, but not as
/// used.
fn memory() -> Lines {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let system = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let of = |text: &str, name: &str| {
        let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        let kib = line.and_then(|line| line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok());
        kib.map(|kib| kib * 1024)
    };
    let figures = [
        ("used_memory", of(&status, "RssAnon")),
        ("used_memory_rss", of(&status, "VmRSS")),
        ("used_memory_peak", of(&status, "VmHWM")),
        ("total_system_memory", of(&system, "MemTotal")),
    ];
    let mut all = Vec::new();
    for (name, bytes) in figures {
        // Without `/proc` the field is omitted, since zero would be wrong.
        let Some(bytes) = bytes else { continue };
        all.extend([line(name, bytes), line(&format!("{name}_human"), human_size(bytes))]);
    }
    all
}

fn memory_settings(shared: &Shared) -> Lines {
    let executor = shared.mode.executor();
    let limit = executor.map_or(0, |executor| executor.memory().get());
    let mut all = vec![line("maxmemory", limit), line("maxmemory_human", human_size(limit))];
    all.push(line("number_of_cached_scripts", executor.map_or(0, |it| it.scripts().count())));
    all.extend(lines(&[("maxmemory_policy", "noeviction"), ("mem_allocator", "mimalloc")]));
    all
}

/// Formats a size as in Redis's `_human` fields.
fn human_size(bytes: u64) -> String {
    let units = [("T", 40), ("G", 30), ("M", 20), ("K", 10)];
    match units.iter().find(|(_, power)| bytes >= 1 << power) {
        Some((unit, power)) => format!("{:.2}{unit}", bytes as f64 / (1_u64 << power) as f64),
        None => format!("{bytes}B"),
    }
}

/// Returns the `# Persistence` fields. Acknowledged writes are on disk, and there are no snapshots.
/// Libraries such as ioredis wait while a server is loading, and only then subscribe again.
fn persistence(is_loading: bool) -> Lines {
    lines(&[
        ("loading", if is_loading { "1" } else { "0" }),
        ("async_loading", "0"),
        ("rdb_changes_since_last_save", "0"),
        ("rdb_bgsave_in_progress", "0"),
        ("rdb_last_bgsave_status", "ok"),
        ("aof_enabled", "1"),
        ("aof_rewrite_in_progress", "0"),
        ("aof_rewrite_scheduled", "0"),
        ("aof_last_write_status", "ok"),
    ])
}

fn stats(shared: &Shared) -> Lines {
    let mut all = counters::stats(shared);
    let commands = shared.commands.load(Ordering::Relaxed);
    all.push(line("instantaneous_ops_per_sec", shared.info_cache.commands_a_second(commands)));
    let [_, keys, items, prefixes] = trackers(shared);
    all.extend([line("tracking_total_keys", keys), line("tracking_total_items", items)]);
    all.push(line("tracking_total_prefixes", prefixes));
    let [_, channels, patterns] = subscribers(shared);
    all.extend([line("pubsub_channels", channels), line("pubsub_patterns", patterns)]);
    all
}

fn trackers(shared: &Shared) -> [usize; 4] {
    shared.mode.chains().map_or([0; 4], |executor| executor.events().trackers.totals())
}

/// Returns the numbers of subscribers, subscribed channels and subscribed patterns.
fn subscribers(shared: &Shared) -> [usize; 3] {
    shared.mode.chains().map(|executor| executor.events().subscribers.totals()).unwrap_or_default()
}

/// Reports the node as a master without replicas, since every node serves every key. The service's
/// sections show the real replication. A node that cannot reach a majority reports itself as a
/// replica without a master, so that clients switch to another node.
fn replication(shared: &Shared, is_cut_off: bool) -> Lines {
    let mut all = match is_cut_off {
        true => lines(&[("role", "slave"), ("master_link_status", "down")]),
        false => lines(&[("role", "master")]),
    };
    all.extend(lines(&[("connected_slaves", "0"), ("master_failover_state", "no-failover")]));
    all.push(line("master_replid", shared.info_cache.run()));
    all.push(line("master_replid2", "0".repeat(40)));
    all.push(line("master_repl_offset", shared.mode.offset()));
    all.extend(lines(&[
        ("second_repl_offset", "-1"),
        ("repl_backlog_active", "0"),
        ("repl_backlog_size", "0"),
        ("repl_backlog_first_byte_offset", "0"),
        ("repl_backlog_histlen", "0"),
    ]));
    all
}

/// Returns the process's CPU times from `/proc`.
fn cpu() -> Lines {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // Skip the program's name, which may contain spaces and ends with a parenthesis.
    let fields: Vec<&str> = stat.rsplit(") ").next().unwrap_or_default().split(' ').collect();
    let ticks = rustix::param::clock_ticks_per_second().max(1) as f64;
    let seconds = |at: usize| Some(fields.get(at)?.parse::<f64>().ok()? / ticks);
    let figures = [
        ("used_cpu_sys", seconds(12)),
        ("used_cpu_user", seconds(11)),
        ("used_cpu_sys_children", seconds(14)),
        ("used_cpu_user_children", seconds(13)),
    ];
    let figures = figures.into_iter();
    figures.filter_map(|(name, seconds)| Some(line(name, format!("{:.6}", seconds?)))).collect()
}

fn keyspace(keys: Option<u64>) -> Lines {
    match keys {
        Some(keys @ 1..) => vec![line("db0", format!("keys={keys},expires=0,avg_ttl=0"))],
        Some(0) | None => Vec::new(), // Redis also omits an empty database
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_are_chosen_by_name_whatever_the_case() {
        let wanted = |words: &[&'static str]| {
            let words: Vec<_> = words.iter().map(|word| word.as_bytes()).collect();
            Sections::of(&words)
        };
        assert!(wanted(&[]).has("CPU") && wanted(&[]).has("keyspace"));
        assert!(wanted(&["wat", "EVERYTHING"]).has("Keyspace"));
        let two = wanted(&["cpu", "Replication"]);
        assert!(two.has("CPU") && two.has("Replication") && !two.has("Server"));
        assert!(!two.has("keyspace"));
        assert!(!wanted(&["default"]).has("Commandstats") && wanted(&["all"]).has("Commandstats"));
    }

    #[test]
    fn figures_of_the_process_are_there_and_are_not_zero() {
        let figure = |lines: Lines, wanted: &str| {
            let line = lines.into_iter().find(|(name, _)| name == wanted);
            line.unwrap_or_else(|| panic!("{wanted} is missing")).1
        };
        assert!(figure(memory(), "used_memory").parse::<u64>().unwrap() > 100_000);
        assert!(figure(memory(), "used_memory_rss").parse::<u64>().unwrap() > 100_000);
        assert!(figure(cpu(), "used_cpu_user").parse::<f64>().unwrap() >= 0.0);
        assert_eq!(human_size(1_572_864), "1.50M");
        assert_eq!(human_size(1023), "1023B");
    }
}
