//! Asks a cluster's nodes which keys its chains have.

use super::failure::{Cause, Failure};
use super::{plural, way};
use chainring::config::NodeConfig;
use chainring::internal::ClusterFile;
use chainring::status::{NodeHealth, me};
use chainring_commands::Level;
use chainring_commands::move_state::ChainsStatus;
use chainring_commands::shard_map::{Base, Hashing, ShardMap};
use redis::{Cmd, FromRedisValue, RedisError};
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// How long a node may take to answer. It waits a second or two for a chain that is down.
const PATIENCE: Duration = Duration::from_secs(8);

/// How long nodes get to raise their feature level, and to follow a change of the chains.
const CATCHING_UP: Duration = Duration::from_secs(5);

/// The warning for a chain that continues from older data while another one is down.
pub const OLD_PLACEMENT: &str = "Another chain does not answer: start it if you can. Keys may have \
    moved to it after this copy was made, so this chain serves only once it answers, or after \
    `chainring recover --accept-loss`.";

/// Why a node has not carried out a subcommand of `CHAINRING`.
pub enum Refusal {
    /// It does not answer, or is another node than the file says.
    Silent(String),
    /// It does not accept the password.
    Login(String),
    /// Its release lacks the subcommand.
    Old,
    /// The code and the text of its error reply.
    Error(String, String),
}

impl Refusal {
    /// Returns the reason for the user.
    pub fn why(self) -> String {
        match self {
            Refusal::Silent(why) | Refusal::Login(why) | Refusal::Error(_, why) => why,
            Refusal::Old => "it runs an earlier release: upgrade all nodes".to_string(),
        }
    }
}

/// Builds a subcommand of `CHAINRING`.
pub fn command(name: &str) -> Cmd {
    redis::cmd("CHAINRING").arg(name).take()
}

/// Sends a command to one node.
pub fn ask<T: FromRedisValue>(
    cluster: &ClusterFile,
    node: &NodeConfig,
    command: &Cmd,
) -> Result<T, Refusal> {
    let failed = |Failure { cause, why }| match cause {
        Cause::Password => Refusal::Login(format!("node {}: {why}", node.id)),
        _ => Refusal::Silent(format!("node {}: {why}", node.id)),
    };
    let refusal = |error: RedisError| match (error.code(), error.detail()) {
        (Some("ERR"), Some(why)) if why.starts_with("unknown subcommand") => Refusal::Old,
        (Some(code @ ("ERR" | "BUSY" | "TRYAGAIN" | "UNKNOWN")), Some(why)) => {
            Refusal::Error(code.into(), why.into())
        }
        (Some(code @ "NOPERM"), Some(why)) => {
            let needs = "This needs the `admin` permission, and for keys no key patterns";
            Refusal::Error(code.into(), format!("{why}. {needs}"))
        }
        _ => failed(Failure::of(cluster, node, &error)),
    };
    let connected = way::connect(cluster, node, PATIENCE).map_err(Refusal::Silent)?;
    let mut connection = connected.map_err(refusal)?;
    let said: String = self::command("STATUS").query(&mut connection).map_err(refusal)?;
    way::said_by(cluster, node, &said).map_err(failed)?;
    command.query(&mut connection).map_err(refusal)
}

/// Asks one node what it knows of the chains.
pub fn status_at(cluster: &ClusterFile, node: &NodeConfig) -> Result<ChainsStatus, Refusal> {
    let text: String = ask(cluster, node, &command("CHAINS"))?;
    serde_json::from_str(&text).map_err(|_| {
        Refusal::Silent(format!("node {}: its reply is not understood: use its program", node.id))
    })
}

/// Returns a node that reaches all chains, or else the one that reaches most, and its view.
pub fn status(cluster: &ClusterFile) -> Result<(&NodeConfig, ChainsStatus), Refusal> {
    let reached = |status: &ChainsStatus| status.chains.iter().flatten().count();
    let (mut best, mut refusal) = (None, Refusal::Silent("the cluster has no node".into()));
    // Asking a node that is frozen or cut off takes long, so repeat that only as a last resort.
    static SLOW: Mutex<BTreeSet<u32>> = Mutex::new(BTreeSet::new());
    let slow = || SLOW.lock().unwrap_or_else(PoisonError::into_inner);
    let mut nodes = Vec::from_iter(cluster.nodes.iter().map(|it| (slow().contains(&it.id), it)));
    nodes.sort_by_key(|(is_slow, _)| *is_slow);
    for (is_slow, node) in nodes {
        if is_slow && best.is_some() {
            break;
        }
        let (began, answer) = (Instant::now(), status_at(cluster, node));
        match answer.is_err() && began.elapsed() > PATIENCE / 2 {
            true => slow().insert(node.id),
            false => slow().remove(&node.id),
        };
        match answer {
            Ok(it) if !it.can_move || reached(&it) == cluster.chains().count() => {
                return Ok((node, it));
            }
            Ok(it) if best.as_ref().is_none_or(|(_, best)| reached(best) < reached(&it)) => {
                best = Some((node, it));
            }
            Ok(_) => {}
            Err(silent @ Refusal::Silent(_)) => refusal = silent,
            Err(refusal) => return Err(refusal),
        }
    }
    best.ok_or(refusal)
}

/// Waits briefly until each running node has a gateway to each chain of the file, and to no other.
///
/// # Errors
/// With the node that has not, and the reason.
pub fn await_gateways(cluster: &ClusterFile) -> Result<(), String> {
    let count = cluster.chains().count() as u32;
    let obstacle = |node| match status_at(cluster, node) {
        Ok(status) if !status.can_move => Ok(Some(
            "the cluster is below feature level 3: upgrade and start all nodes".to_string(),
        )),
        Ok(status) if status.reached < count || status.gateways > count => Ok(Some(format!(
            "the cluster file has {}, but the node has gateways to {}. Compare the files, and see \
             `{} status`. A node of release 0.1.10 needs a restart",
            plural::count(count as usize, "chain", "chains"),
            if status.reached < count { status.reached } else { status.gateways },
            me()
        ))),
        Ok(_) | Err(Refusal::Silent(_)) => Ok(None),
        Err(refusal) => Err(refusal.why()),
    };
    let began = Instant::now();
    for node in &cluster.nodes {
        let failed = |why| format!("node {}: {why}", node.id);
        while let Some(why) = obstacle(node).map_err(failed)? {
            if began.elapsed() > CATCHING_UP {
                return Err(failed(why));
            }
            std::thread::sleep(CATCHING_UP / 50);
        }
    }
    Ok(())
}

/// Returns an error if a node knows of keys in a chain that the cluster file lacks.
pub fn check_file(cluster: &ClusterFile) -> Result<(), String> {
    let last = status(cluster).ok().and_then(|(_, status)| status.map.active().last().copied());
    match last.filter(|last| *last as usize >= cluster.chains().count()) {
        Some(last) => Err(format!(
            "chain {} has keys, but is not in this cluster file: use the current file",
            last + 1
        )),
        None => Ok(()),
    }
}

/// Returns the map of a cluster's keys. If no node tells, that is the one that the file implies.
pub fn map(cluster: &ClusterFile) -> ShardMap {
    let told = (cluster.chains().count() > 1).then(|| status(cluster).ok()).flatten();
    told.map(|(_, status)| status.map).unwrap_or_else(|| {
        let chains = cluster.first_chains();
        let hashing = cluster.tuning().hashing().filter(|_| chains > 1).unwrap_or(Hashing::Key);
        ShardMap::new(Base { chains, hashing })
    })
}

/// Returns what a node says of its health, if it answers.
pub fn health(cluster: &ClusterFile, node: &NodeConfig) -> Option<NodeHealth> {
    let status: String = ask(cluster, node, &command("STATUS")).ok()?;
    let mut status: serde_json::Value = serde_json::from_str(&status).ok()?;
    Some(serde_json::from_value(status["health"].take()).unwrap_or_default())
}

/// Returns what each node that answers says of its health.
pub fn healths(cluster: &ClusterFile) -> impl Iterator<Item = NodeHealth> {
    way::for_each(cluster, |_, node| health(cluster, node)).into_iter().flatten()
}

/// Returns the highest feature level that a running node uses.
pub fn level(cluster: &ClusterFile) -> Option<Level> {
    let level = healths(cluster).map(|health| health.feature_level.unwrap_or(1)).max()?;
    Some(Level::new(level).unwrap_or(Level::NEWEST))
}

/// Refuses a zone while the cluster may have a node of an earlier release, even one that is down.
/// That node could not read the list of nodes.
pub fn allow_zone(cluster: &ClusterFile) -> Result<(), String> {
    match level(cluster) {
        Some(level) if level < Level::THREE => {
            Err("zones need feature level 3: upgrade and start all nodes first".into())
        }
        _ => Ok(()),
    }
}
