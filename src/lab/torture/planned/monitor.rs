//! Records which nodes serve, the views that they know, and when `status` says `HEALTHY`.

use super::hosts::Host;
use super::record::{Fault, Judge, Record, Report, Span, View};
use super::site::Site;
use crate::cli::common::file::CLUSTER_FILE;
use crate::lab::torture::watch::actor_of;
use crate::lab::torture::workloads::counters;
use chainring_client::Connection;
use redis::{ConnectionLike, RedisResult};
use serde_json::Value;
use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

/// The pause between two looks at a node, and how long it may take to answer.
pub const LOOK: Duration = Duration::from_millis(400);
pub const PATIENCE: Duration = Duration::from_secs(1);

/// The starts of keys that plans move.
pub const PREFIXES: [&str; 6] =
    ["ledger:0", "ledger:1", "ledger:2", "ledger:3", "plain:0", "plain:1"];

/// How long after a full disk writes may still be refused.
const FULL: Duration = Duration::from_secs(5);

/// The pause between two runs of `status`.
const STATUS: Duration = Duration::from_secs(3);

/// Looks at a host's node until the run is over.
pub fn watch(site: &Site<'_>, host: Host) {
    let is_ring = site.record().is_ring;
    let mut keys =
        counters::keys(&format!("probe:{host}"), if is_ring { 3 } else { site.first_chains });
    keys.extend(PREFIXES.iter().filter(|_| !is_ring).map(|it| format!("{it}:probe:{host}")));
    let mut kept: Option<Connection> = None;
    let mut last_patience = PATIENCE;
    while site.goes_on() {
        let patience = patience(site);
        kept.take_if(|_| patience != last_patience);
        last_patience = patience;
        let node = site.with(host, |it| it.node.clone().filter(|_| it.is_running()));
        let connection = node.and_then(|node| {
            let connect = || chainring_client::connect(node.resp, patience).ok();
            Some((node.id, kept.take().or_else(connect)?))
        });
        kept = None;
        if let Some((id, mut connection)) = connection {
            ask_for_report(site, &mut connection);
            let is_open = site.record().opened.is_some();
            match is_open.then(|| probe(site, &mut connection, &keys)) {
                Some(Ok(())) => site.record().served.entry(id).or_default().push(site.now()),
                Some(Err(why)) => site.record().unserved.push((id, site.now(), why.to_string())),
                None => {}
            }
            kept = Some(connection).filter(Connection::is_open);
        }
        thread::sleep(LOOK);
    }
}

/// Returns how long a node may take for an answer now.
fn patience(site: &Site<'_>) -> Duration {
    let now = site.now();
    let record = site.record();
    // A chain's slow member is not removed, and sets the pace of each write.
    let is_slow = !record.is_ring
        && record.faults.iter().any(|it| it.kind == "slow" && it.span.contains(now));
    // A write waits a second for its invalidations, if they come from a node of 0.1.10 that has not
    // been restarted since `chains add`.
    PATIENCE * (1 + u32::from(is_slow) + u32::from(site.plan.is_earlier))
}

/// Writes and reads the keys. Around a full disk, the write may be refused.
fn probe(site: &Site<'_>, connection: &mut Connection, keys: &[String]) -> RedisResult<()> {
    let mut write = redis::cmd("MSET");
    keys.iter().for_each(|key| _ = write.arg(key).arg(1));
    let Err(error) = write.exec(connection) else {
        return redis::cmd("MGET").arg(keys).exec(connection);
    };
    let is_recent = |it: &Fault| it.span.ended >= site.now().saturating_sub(FULL);
    let was_full = site.record().faults.iter().any(|it| it.kind == "free-space" && is_recent(it));
    if was_full && error.code() == Some("OOM") { Ok(()) } else { Err(error) }
}

fn ask_for_report(site: &Site<'_>, connection: &mut Connection) -> Option<()> {
    let text: String = redis::cmd("CHAINRING").arg("STATUS").query(connection).ok()?;
    let status: Value = serde_json::from_str(&text).ok()?;
    let id = u32::try_from(status["node"].as_u64()?).ok()?;
    let mut record = site.record();
    let chain = record.nodes.get(&id)?.chain;
    let read = |actor: &str| view(&record, &status[actor]["view"], &status["replica"]);
    let own = read("replica")?;
    let newest = read("coordinator").filter(|it| it.epoch > own.epoch).unwrap_or(own.clone());
    record.epochs.entry(id).or_default().entry(newest.epoch).or_insert(site.now());
    if record.view(chain).is_none_or(|known| known.epoch < newest.epoch) {
        let View { epoch, members, coordinators, .. } = &newest;
        site.note(&format!("chain {chain} has view {epoch}: {members:?}, by {coordinators:?}"));
        record.views.entry(chain).or_default().push((site.now(), newest));
    } else if let Some((_, known)) = record.views.get_mut(&chain).and_then(|all| all.last_mut())
        && known.epoch == newest.epoch
        && known.members.contains(&0)
        && newest.members.is_superset(&(&known.members - &[0].into()))
    {
        // A node of a new chain may have been installed after another had reported this view.
        *known = View { needed: known.needed, ..newest };
    }
    let chains = status["gateways"].as_array().map_or(1, Vec::len);
    record.first_chain_reports.extend((chain == 1).then(|| site.now()));
    record.reports.insert(id, Report { view: own, chains });
    Some(())
}

/// Reads a view of either protocol from a node's status.
fn view(record: &Record, view: &Value, replica: &Value) -> Option<View> {
    let node = |entry: &Value| {
        let has_it = |actors: &[u64]| actor_of(entry).is_some_and(|it| actors.contains(&it));
        record.nodes.iter().find(|(_, node)| has_it(&node.actors)).map_or(0, |(id, _)| *id)
    };
    let nodes = |list: &str| view[list].as_array().into_iter().flatten().map(node);
    let members = BTreeSet::from_iter(["members", "old", "new"].into_iter().flat_map(nodes));
    let needed = match view["replicas"].as_u64() {
        // Any minority of a key's replicas may be missing.
        Some(replicas) => {
            let copies = nodes("old").count().min(nodes("new").count()).min(replicas as usize);
            members.len() - copies.saturating_sub(1) / 2
        }
        None => view["allowed"].as_u64().or(replica["min_copies"].as_u64())? as usize,
    };
    let coordinators = nodes("coordinators").collect();
    let learner = view.get("learner").filter(|it| !it.is_null()).map(node);
    let joining = nodes("new").filter(|id| nodes("old").all(|old| old != *id)).collect();
    Some(View { epoch: view["epoch"].as_u64()?, members, joining, learner, coordinators, needed })
}

/// Runs `status` with the file of each node in turn, until the run is over.
pub fn ask_for_health(site: &Site<'_>) {
    for turn in (0..).take_while(|_| site.goes_on()) {
        let hosts = site.running();
        if let Some(host) = hosts.get(turn % hosts.len().max(1)) {
            _ = status(site, *host);
        }
        thread::sleep(STATUS);
    }
}

/// Runs `status` with a host's file. Returns what it says, unless that is `HEALTHY`.
pub fn status(site: &Site<'_>, host: Host) -> Result<(), String> {
    let began = site.now();
    let file = host.path(CLUSTER_FILE);
    let words = ["status", "--config", &file.to_string_lossy()];
    let (code, output) = Host::MAIN.try_to_run(&site.programs.current, &words)?;
    match code {
        Some(0) => site.record().healthy.push(Span { began, ended: site.now() }),
        Some(1..=3) => {}
        _ => site.fail(Judge::Commands, format!("`status` crashes or hangs: {output:.300}")),
    }
    if code == Some(0) { Ok(()) } else { Err(output) }
}
