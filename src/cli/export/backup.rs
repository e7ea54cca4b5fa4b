//! `chainring backup`: each chain as of one log index, from a snapshot at one of its members; or a
//! ring, key by key.
//!
//! A node takes one backup at a time. On its disk, a backup holds back the pages of one more commit
//! to LMDB, however long it runs. The digest detects damage, but is no signature. Redis refuses one
//! command of a backup: `XGROUP RESTORE`, for a pending entry whose message was deleted. `export`
//! of a running cluster writes such entries in a way that Redis takes.

use super::{Export, now};
use crate::cli::common::archive::{Manifest, Moment, Packer};
use crate::cli::common::chains::{self, Refusal};
use crate::cli::common::moves::{is_down_and_empty, of_chain};
use crate::cli::common::pages::PATIENCE;
use crate::cli::common::{Where, failure, login, output, way};
use chainring::config::{NodeConfig, Protocol};
use chainring::files::Access;
use chainring::internal::ClusterFile;
use chainring_client::Connection;
use chainring_commands::move_state::{ChainsStatus, Role, Status};
use chainring_commands::shard_map::ShardMap;
use chainring_tools::snapshot::{copy, request};
use clap::Args;
use redis::RedisError;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// What to back up, and where to.
#[derive(Args, Debug)]
pub struct BackupArgs {
    /// The file to create, which must not exist; `-` is standard output.
    file: PathBuf,
    #[command(flatten)]
    cluster: Where,
    /// Read the chain of this node from this node. [default: the last node of each chain in the
    /// cluster file that can give a snapshot]
    #[arg(long, value_name = "ID")]
    node: Option<u32>,
    /// Back up only the keys of this chain, for example while another is down. It can be repeated.
    /// [default: all chains]
    #[arg(long, value_name = "NUMBER")]
    chain: Vec<u32>,
}

/// For how long the members of a chain are asked again, as they may be changing their view.
const RETRYING: Duration = Duration::from_secs(10);

const MOVED: &str = "no backup was written, because keys have changed their chain meanwhile: run \
    this command again when the move has ended";

/// Writes the file, which has its name when it is complete.
pub fn run(args: &BackupArgs) -> Result<ExitCode, String> {
    let cluster = args.cluster.read()?;
    let chosen = args.node.map(|id| cluster.node(id)).transpose().map_err(|it| it.to_string())?;
    let left_out = left_out(&cluster, &args.chain)?;
    if let Some(node) = chosen.filter(|node| left_out.contains(&node.chain)) {
        let (id, chain) = (node.id, node.chain);
        return Err(format!("node {id} is in chain {chain}, which --chain leaves out"));
    }
    let mut file = output::File::with(&args.file, Access::PrivateAndNew)?;
    let mut export = Export::new(Packer::new(&mut file));
    let mut manifest = Manifest { cluster: cluster.cluster, began: time(), ..Manifest::default() };
    if cluster.protocol == Protocol::Ring {
        let mut connection = match chosen {
            Some(node) => connect(&cluster, node)?,
            None => way::connect_to_any(&cluster, PATIENCE)?,
        };
        request().exec(&mut connection).map_err(|error| explain(&error))?;
        export.databases(&mut connection, None).map_err(|it| it.explain(explain))?;
    } else {
        let status = settled(&cluster, &left_out)?;
        manifest.cluster_mode = status.as_ref().is_some_and(|it| it.is_cluster_mode);
        let is_skipped = |chain: &u32| {
            left_out.contains(chain)
                || args.chain.is_empty()
                    && status.as_ref().is_some_and(|it| is_down_and_empty(it, chain - 1))
        };
        let chains = Vec::from_iter(cluster.chains().filter(|chain| !is_skipped(chain)));
        let map = status.map(|it| it.map);
        let is_plain = |it: &ShardMap| {
            it.base().placement().is_some() && it.active().len() == cluster.chains().count()
        };
        map.iter().filter(|it| it.number > 0 || !is_plain(it)).for_each(|it| manifest.set_map(it));
        for chain in chains {
            let is_meant = |node: &&NodeConfig| {
                chosen.is_none_or(|chosen| chosen.chain != chain || chosen.id == node.id)
            };
            let nodes: Vec<_> = cluster.nodes_of(chain).filter(is_meant).collect();
            let has_several = cluster.chains().count() > 1;
            let advice = if has_several { "\n`--chain NUMBER` backs up another chain" } else { "" };
            let (mut connection, index) =
                begin(&cluster, chain, &nodes).map_err(|why| why + advice)?;
            manifest.chains.push(Moment { chain, index, at: time() });
            chains::check_file(&cluster).map_err(|why| format!("no backup was written: {why}"))?;
            if map.is_some() && settled(&cluster, &left_out)?.map(|it| it.map) != map {
                return Err(MOVED.to_string());
            }
            if Some(chain) == cluster.chains().next() {
                manifest.notifications = notifications(&mut connection, has_several)?;
            }
            copy(&mut connection, &mut export.to, None).map_err(|it| it.explain(explain))?;
        }
    }
    (manifest.ended, manifest.keys, manifest.left_out) = (time(), export.to.keys(), left_out);
    let packed = export.into_writer().finish().and_then(|packer| packer.finish(&manifest));
    packed.map_err(|error| error.to_string())?;
    file.finish()?;
    say!("{} has {}", args.file.display(), manifest.describe());
    Ok(ExitCode::SUCCESS)
}

/// Returns the status of a cluster whose keys can move, at a time when each key is in a chain.
fn settled(cluster: &ClusterFile, left_out: &[u32]) -> Result<Option<ChainsStatus>, String> {
    let began = Instant::now();
    while cluster.chains().count() > 1 {
        let status = match chains::status(cluster) {
            Ok((_, status)) if status.can_move => status,
            Ok(_) | Err(Refusal::Old) => break,
            Err(refusal) => return Err(format!("no backup was written: {}", refusal.why())),
        };
        let is_sealed = |it: &Status| matches!(it.ownership.role, Role::Sealed(..));
        let is_silent = |chain: u32| of_chain(&status, chain - 1).is_none();
        let is_unknown =
            cluster.chains().any(|chain| !left_out.contains(&chain) && is_silent(chain));
        // A source that does not answer may have sealed the move of a target that does.
        let is_moving = status.chains.iter().flatten().any(|it| it.ownership.plan().is_some());
        let may_be_sealed = is_unknown && is_moving;
        if !may_be_sealed && !status.chains.iter().flatten().any(is_sealed) {
            return Ok(Some(status));
        }
        if began.elapsed() > RETRYING {
            return Err(MOVED.to_string());
        }
        std::thread::sleep(RETRYING / 50);
    }
    Ok(None)
}

/// Returns the chains that are not among the `chosen` ones, if any are chosen.
fn left_out(cluster: &ClusterFile, chosen: &[u32]) -> Result<Vec<u32>, String> {
    if cluster.protocol == Protocol::Ring && !chosen.is_empty() {
        return Err("a ring has no chains: leave out --chain".to_string());
    }
    let all = Vec::from_iter(cluster.chains());
    if let Some(unknown) = chosen.iter().find(|chain| !all.contains(chain)) {
        return Err(format!("there is no chain {unknown}; the cluster has {}", all.len()));
    }
    Ok(all.into_iter().filter(|chain| !chosen.is_empty() && !chosen.contains(chain)).collect())
}

/// Has one of these nodes take a snapshot. Returns the connection to it, and the log index.
pub(super) fn begin(
    cluster: &ClusterFile,
    chain: u32,
    nodes: &[&NodeConfig],
) -> Result<(Connection, u64), String> {
    let began = Instant::now();
    loop {
        let (mut reasons, mut may_pass) = (String::new(), false);
        // The first ones are usually nearer to the head, which has most to do.
        for node in nodes.iter().rev() {
            let begun = connect(cluster, node).and_then(|mut connection| {
                let (_, index): (u32, u64) = request().query(&mut connection).map_err(|error| {
                    may_pass |= error.code() == Some("TRYAGAIN");
                    format!("node {}: {}", node.id, explain(&error))
                })?;
                Ok((connection, index))
            });
            match begun {
                Ok(begun) => return Ok(begun),
                Err(why) => reasons += &format!("\n  {why}"),
            }
        }
        if !may_pass || began.elapsed() > RETRYING {
            return Err(format!("no node of chain {chain} has begun a backup:{reasons}"));
        }
        std::thread::sleep(RETRYING / 50);
    }
}

/// Connects to a node, and makes sure that it is this one.
fn connect(cluster: &ClusterFile, node: &NodeConfig) -> Result<Connection, String> {
    let failed = |failure: failure::Failure| format!("node {}: {}", node.id, failure.why);
    let refused = |error| failed(failure::Failure::of(cluster, node, &error));
    let mut connection = way::connect(cluster, node, PATIENCE)?.map_err(refused)?;
    let said = redis::cmd("CHAINRING").arg("STATUS").query::<String>(&mut connection);
    way::said_by(cluster, node, &said.map_err(refused)?).map_err(failed)?;
    Ok(connection)
}

/// The one setting that a chain stores. `CONFIG GET` leaves it out if the chain is slow to answer.
/// With several chains, release 0.1.8 lacks it, and answers without that second of waiting.
fn notifications(connection: &mut Connection, has_several: bool) -> Result<String, String> {
    let began = Instant::now();
    while began.elapsed() < RETRYING {
        let asked = Instant::now();
        let pairs = redis::cmd("CONFIG").arg("GET").arg("notify-keyspace-events").query(connection);
        let mut pairs: Vec<String> = pairs.map_err(|error| explain(&error))?;
        if let Some(flags) = pairs.pop() {
            return Ok(flags);
        }
        if has_several && asked.elapsed() < Duration::from_secs(1) {
            return Ok(String::new());
        }
        std::thread::sleep(RETRYING / 50);
    }
    Err("no backup was written, because the chain answers no reads: see `status`".to_string())
}

fn time() -> u64 {
    now().unsigned_abs()
}

pub(super) fn explain(error: &RedisError) -> String {
    match (error.code(), error.detail()) {
        (Some("NOPERM"), _) => {
            "a backup needs a user with the `admin` permission and no key patterns".to_string()
        }
        (Some("ERR" | "TRYAGAIN"), Some(why)) => why.to_string(),
        _ => login::explain(error).unwrap_or_else(|| {
            format!("the node stopped answering, and no backup was written: {error}")
        }),
    }
}
