//! `chainring restore`: a new cluster with the keys of a backup.
//!
//! The keys go in as ordinary writes, so the new cluster may have another size or protocol. A
//! cluster on this machine is built beside its directory, and gets that name when it is complete.
//!
//! Keys that have moved go into their chains, if the new cluster has all chains that the moves
//! named. Otherwise they are placed anew.

use super::backup::Backup;
use super::fence::{Fence, Predecessor};
use super::fit::Contents;
use super::marker::{Lease, Marker};
use super::staging::Staging;
use super::writes::Writes;
use super::{has_keys, placement, write};
use crate::cli::common::archive::{Archive, Manifest};
use crate::cli::common::file::{self, CLUSTER_FILE, USUAL_DIR, find, load};
use crate::cli::common::keys::DATABASES;
use crate::cli::common::pages::{self, PATIENCE};
use crate::cli::common::plan::{Plan, ProtocolName};
use crate::cli::common::plural::count;
use crate::cli::common::way::explain_read as explain;
use crate::cli::common::{login, way};
use crate::cli::me;
use chainring::config::Protocol;
use chainring::internal::ClusterFile;
use chainring::local::processes::{How, Processes};
use chainring_commands::shard_map::Hashing;
use clap::Args;
use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// More than `value-size` can be set to.
const LONGEST_VALUE: usize = 256 << 20;

/// What to restore, and where.
#[derive(Args, Debug)]
pub struct RestoreArgs {
    /// A file written by `chainring backup`; `-` is standard input.
    file: PathBuf,
    /// The directory of the new cluster on this machine, which must be empty or not exist.
    #[arg(long, default_value = USUAL_DIR)]
    dir: PathBuf,
    /// The new cluster's protocol. [default: that of the backup]
    #[arg(long)]
    protocol: Option<ProtocolName>,
    /// Number of nodes. [default: 3 for each chain]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100))]
    nodes: Option<u32>,
    /// Number of chains. [default: as many as the backup has]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100))]
    chains: Option<u32>,
    /// Redis port of the first node; the others use the following ports. 0 picks free ports.
    /// [default: 6380]
    #[arg(long)]
    resp_port: Option<u16>,
    /// Fill the new cluster of this cluster file instead. It must be running, and have no keys.
    #[arg(long, value_name = "CLUSTER_FILE")]
    #[arg(conflicts_with_all = ["dir", "protocol", "nodes", "chains", "resp_port"])]
    into: Option<PathBuf>,
}

/// A verified backup that the target protocol can hold.
struct Source {
    archive: Archive,
    backup: Backup,
    contents: Contents,
}

/// Checks all of the backup before it creates or writes anything.
pub fn run(args: &RestoreArgs) -> Result<ExitCode, String> {
    let archive = Archive::open(&args.file).map_err(nothing)?;
    let description = archive.manifest.describe();
    if let Some(file) = &args.into {
        let cluster = load(&find(Some(file), None))?;
        Source::of(archive, cluster.protocol)?.fill(&cluster, true)?;
        say!("Restored {description}");
        return Ok(ExitCode::SUCCESS);
    }
    let had = chains_of(&archive.manifest);
    let usual = if had == 0 { Protocol::Ring } else { Protocol::Chain };
    let protocol = args.protocol.map_or(usual, Protocol::from);
    let chains = args.chains.unwrap_or(if protocol == Protocol::Chain { had.max(1) } else { 1 });
    let base = archive.manifest.map().map(|map| map.base()).filter(|_| protocol == Protocol::Chain);
    // Chains that were added later are added again, so that they can also be removed again.
    let first = base.filter(|_| args.nodes.is_none()).map_or(chains, |it| it.chains.min(chains));
    let (nodes, resp_port) = (args.nodes.or(Some(3 * first)), args.resp_port);
    let by_slots = base.is_some_and(|base| base.hashing == Hashing::Slot);
    let plan = Plan { protocol, nodes, chains: Some(first), resp_port, ..Plan::default() };
    let keeps_mode = archive.manifest.cluster_mode && (by_slots || chains == had);
    create(&args.dir, (&Plan { cluster_mode: by_slots, ..plan }, chains), keeps_mode, archive)?;
    say!("Restored {description}");
    say!(
        "Start it with `{} cluster {} --dir {}`.",
        me(),
        protocol.name(),
        crate::cli::common::file::quoted(&args.dir)
    );
    Ok(ExitCode::SUCCESS)
}

/// Counts the chains that a backup is of. A whole one skips a chain that was down and had no keys,
/// but the later chains keep their numbers.
fn chains_of(manifest: &Manifest) -> u32 {
    let last = manifest.chains.last().filter(|_| manifest.left_out.is_empty());
    let first = manifest.map().map_or(0, |map| map.base().chains);
    last.map_or(manifest.chains.len() as u32, |moment| moment.chain.max(first))
}

fn nothing(why: String) -> String {
    const NOTHING: &str = "nothing was restored: ";
    format!("{NOTHING}{}", why.strip_prefix(NOTHING).unwrap_or(&why))
}

/// Makes a cluster on this machine, runs it until it has all keys, and moves it to `dir`.
/// Cluster mode starts only then, since it would refuse some of the backup's moves.
fn create(
    dir: &Path,
    (plan, chains): (&Plan, u32),
    cluster_mode: bool,
    archive: Archive,
) -> Result<(), String> {
    let failed = |error: io::Error| nothing(format!("cannot create {}: {error}", dir.display()));
    if !Staging::make_room(dir).map_err(failed)? {
        return Err(nothing(format!("{} is not empty: choose another --dir", dir.display())));
    }
    let draft = plan.draft(dir).map_err(nothing)?;
    let mut source = Source::of(archive, plan.protocol)?;
    let staging = Staging::create(dir).map_err(failed)?;
    let built = staging.cluster();
    let path = built.join(CLUSTER_FILE);
    draft.settle(&built).map_err(nothing)?;
    let grown = placement::with_chains(&path, chains).map_err(nothing)?;
    let hidden = placement::hidden(&grown).map_err(nothing)?;
    file::save(&path, &hidden).map_err(nothing)?;
    let mut processes = Processes::new(&built, How::default());
    // The new cluster has no users, whichever the environment names for the old one.
    login::go_without();
    let ids = hidden.nodes.iter().map(|node| node.id);
    let filled = processes.start(ids).and_then(|()| source.fill(&hidden, false));
    let has_stopped = processes.stop();
    filled.map_err(nothing)?;
    if !has_stopped {
        return Err(nothing("a node of the new cluster has failed".to_string()));
    }
    let last = grown.with_cluster_mode(cluster_mode).map_err(nothing)?;
    file::save(&path, &last).map_err(nothing)?;
    staging.finish().map_err(failed)
}

/// Refuses a cluster that has keys, unless they are those of an incomplete restore of this backup.
/// Returns whether there is one.
fn check_target(cluster: &ClusterFile, marker: &Marker) -> Result<bool, String> {
    let is_incomplete = marker.await_end()?;
    let mut connection = way::connect_to_any(cluster, PATIENCE)?;
    let databases = (0..DATABASES).collect();
    if !is_incomplete && has_keys(&mut connection, &databases).map_err(|error| explain(&error))? {
        return Err(nothing(
            "the cluster has keys, so it is not a new one. To discard them, run FLUSHALL as a user \
             with the permissions `admin` and `write`, and restore again"
                .to_string(),
        ));
    }
    Ok(is_incomplete)
}

impl Source {
    fn of(archive: Archive, protocol: Protocol) -> Result<Self, String> {
        let mut contents = Contents::new(protocol);
        let backup = Backup::check(&archive.path, LONGEST_VALUE, &mut contents);
        let backup = backup.map_err(nothing)?;
        match contents.misfits() {
            Some(misfits) => Err(nothing(format!("{misfits}. Restore it as a chain"))),
            None => Ok(Source { archive, backup, contents }),
        }
    }

    /// Writes all keys into a running cluster. `stays` says whether the cluster is kept, partly
    /// filled, after a failure.
    fn fill(&mut self, cluster: &ClusterFile, stays: bool) -> Result<(), String> {
        let predecessor = stays.then(|| Predecessor::find(cluster)).flatten();
        let marker = Marker::of(cluster, &self.archive.manifest);
        // A restore that is refused must not replace a running one.
        let is_incomplete = check_target(cluster, &marker)?;
        let fence = Fence::begin(cluster, predecessor, is_incomplete).map_err(nothing)?;
        let filled = self.fill_behind(&fence, cluster, marker, stays);
        match fence.end(cluster) {
            false if filled.is_err() => Err("another restore has replaced this one".to_string()),
            _ => filled,
        }
    }

    fn fill_behind(
        &mut self,
        fence: &Fence,
        cluster: &ClusterFile,
        marker: Marker,
        stays: bool,
    ) -> Result<(), String> {
        // Another restore may have ended since the first check. From here on the fence holds.
        if check_target(cluster, &marker)? {
            say!("Continuing an incomplete restore: the backup's keys are written again.");
        }
        if let Some(map) = self.archive.manifest.map() {
            placement::repeat(cluster, &map).map_err(nothing)?;
        }
        let marked = marker.set(fence.clone())?;
        let written = self.write_all(cluster, fence, marked.lease());
        let advise = |why: String, more: &str| match stays {
            true => format!(
                "{why}. Keep clients away, remove the cause, and run this command again{more}"
            ),
            false => why,
        };
        let marker = (marked.end(written))
            .map_err(|why| advise(format!("the restore is incomplete: {why}"), ""))?;
        marker.remove().map_err(|why| {
            let why = format!("all keys are written, but the restore's own keys may remain: {why}");
            advise(why, ". If that finds that the cluster has keys, the restore is complete")
        })
    }

    fn write_all(
        &mut self,
        cluster: &ClusterFile,
        fence: &Fence,
        lease: Lease,
    ) -> Result<(), String> {
        let mut writes = Writes::new(cluster, fence.clone(), Some(lease))?;
        let claims = write(&mut self.backup, &self.contents, &mut writes)?;
        match (writes.refused(), writes.refused_libraries) {
            (0, 0) if !claims.hold() => Err("the cluster has not confirmed all keys".to_string()),
            (0, 0) => self.set_notifications(cluster, fence),
            (0, refused) => Err(count(refused, "library was", "libraries were") + " refused"),
            (refused, _) => Err(count(refused, "key was", "keys were") + " refused"),
        }
    }

    /// Restores `notify-keyspace-events`, which a ring lacks.
    fn set_notifications(&self, cluster: &ClusterFile, fence: &Fence) -> Result<(), String> {
        let flags = &self.archive.manifest.notifications;
        if flags.is_empty() {
            return Ok(());
        }
        if cluster.protocol == Protocol::Ring {
            say!("note: notify-keyspace-events was {flags:?}, and needs a chain.");
            return Ok(());
        }
        let set = redis::cmd("CONFIG").arg("SET").arg("notify-keyspace-events").arg(flags).take();
        let replies = fence.connect(cluster)?.exchange(|it| pages::all(it, [set]));
        let done = replies.and_then(|replies| redis::Value::Array(replies).extract_error());
        done.map(drop).map_err(|error| format!("cannot set notify-keyspace-events: {error}"))
    }
}
