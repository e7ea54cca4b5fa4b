//! `chainring import`: writes the keys of a file or of another server into a running cluster.
//!
//! A plain import (an export, an RDB file, or `--from` without `--follow`) writes as a client does,
//! so `status` does not show it. It refuses to start beside an unfinished import, which it can see
//! only with the permissions for `--follow`. If a node fails, it goes on at another.
//!
//! If the source of a plain copy is a replica, it must reach its primary's offset within 5 s. The
//! copy detects concurrent writes by the source's statistics, and warns if a save has reset those.
//!
//! The commands of an append-only file have no checksum. A log that flushes or swaps databases
//! needs an empty cluster.

mod backup;
mod check;
mod compare;
mod fence;
mod fit;
mod follow;
mod handover;
mod lag;
mod logged;
mod marker;
mod placement;
mod progress;
mod redis_files;
mod replica;
pub mod restore;
mod spool;
mod staging;
mod target;
mod writes;

use crate::cli::common::chains;
use crate::cli::common::claims::{Claims, Evidence};
use crate::cli::common::keys::DATABASES;
use crate::cli::common::pages::{PATIENCE, ask, knows_functions, page};
use crate::cli::common::plural::count;
use crate::cli::common::source::{Source, SourceTls};
use crate::cli::common::way::explain_read as explain;
use crate::cli::common::{Where, file, way};
use crate::cli::export::{self, other::Server};
use backup::Backup;
use chainring::config::Protocol;
use chainring::internal::ClusterFile;
use chainring_client::Connection;
use chainring_commands::import_state::plan::Load;
use chainring_commands::limits::Limits;
use chainring_commands::shard_map::{Base, ShardMap};
use chainring_tools::{scan::now, sorter};
use clap::Args;
use fit::Contents;
use follow::Follower;
use progress::Progress;
use redis::{RedisResult, Value};
use redis_files::Item;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use target::Target;
use writes::{Name, Writes};

/// What to import, and where.
#[derive(Args, Debug)]
pub struct ImportArgs {
    /// A file written by `chainring export`, or an RDB file, *.aof file or appendonlydir of Redis
    /// or Valkey. It may be gzipped; `-` is standard input.
    #[arg(required_unless_present_any = ["from", "abandon"])]
    file: Option<PathBuf>,
    /// Copy a running server instead: HOST:PORT, or a URL such as `rediss://user@host:6379`. The
    /// password is read from REDISCLI_AUTH.
    #[arg(long, value_name = "URL", conflicts_with = "file")]
    from: Option<String>,
    /// Attach to that server as a replica, and apply its writes until Ctrl-C.
    #[arg(long, requires = "from", conflicts_with = "file")]
    follow: bool,
    /// Write nothing, and report what would not come along.
    #[arg(long)]
    check: bool,
    /// Write nothing, and compare every key, value and deadline of that server with the cluster's.
    #[arg(long, requires = "from")]
    #[arg(conflicts_with_all = ["file", "follow", "check", "replace", "partial"])]
    compare: bool,
    /// End an unfinished import for good, and keep the cluster's data as it is.
    #[arg(long, conflicts_with_all = ["file", "from", "follow", "compare", "check"])]
    abandon: bool,
    #[command(flatten)]
    source_tls: SourceTls,
    #[command(flatten)]
    cluster: Where,
    /// Import even if the cluster is not empty, overwriting keys and libraries of the same names.
    #[arg(long)]
    replace: bool,
    /// Import even if the cluster cannot hold all of the file. It then gets databases 0 to 15, and
    /// a ring only their strings. Keys of modules, and logged commands that fail, are left out.
    #[arg(long)]
    partial: bool,
}

/// Maximum number of attempts to write a collection.
const PASSES: usize = 10;

/// Validates the whole input, and then writes it.
pub fn run(args: &ImportArgs) -> Result<ExitCode, String> {
    let source = args.from.as_ref().map(|it| Source::parse(it, &args.source_tls)).transpose()?;
    let path = args.cluster.file();
    // `--check` must work before the cluster exists.
    let (protocol, longest, map) = if args.check && !args.cluster.is_named() && !path.exists() {
        (Protocol::Chain, Limits::CHAIN.value_bytes, ShardMap::new(Base::ONE))
    } else {
        let file = file::load(&path)?;
        let current = if args.check { file.clone() } else { args.cluster.read()? };
        (file.protocol, file.tuning().value_bytes(&file), chains::map(&current))
    };
    if args.abandon {
        match protocol == Protocol::Chain && Target::open(args.cluster.read()?, &map)?.abandon()? {
            true => say!("The import is abandoned. Its keys stay."),
            false => say!("The cluster has no unfinished import."),
        }
        return Ok(ExitCode::SUCCESS);
    }
    let (asked, mut server) = (now(), source.clone().map(connect).transpose()?);
    let skew = server.as_ref().and_then(|server| check::clock(server, asked..=now()));
    if let Some(source) = source.as_ref().filter(|_| args.compare) {
        skew.iter().for_each(|why| show!("warning: {why}.\n"));
        return compare::run(source, &args.cluster.read()?).map(|()| ExitCode::SUCCESS);
    }
    source.iter().try_for_each(check::show_notifications)?;
    if let Some(server) = server.as_mut().filter(|_| args.follow) {
        check_can_follow(server, protocol)?;
        if !args.check {
            skew.iter().for_each(|why| show!("warning: {why}.\n"));
            return follow(args, &server.source, longest, &map).map(|()| ExitCode::SUCCESS);
        }
        replica::probe(server)?;
    }
    let (mut contents, mut lacking) = (Contents::new(protocol), Vec::from_iter(skew));
    contents.placement = (map.active().len() > 1).then(|| map.clone());
    let mut backup = match &source {
        None => Backup::check(&args.file.clone().unwrap_or_default(), longest, &mut contents)?,
        Some(source) => {
            if args.check {
                lacking.extend(check::usage(source, protocol)?);
            }
            let (copy, left_out) = export::copy(source)?;
            lacking.extend(left_out);
            Backup::of_file(source.address.clone(), copy, longest, &mut contents)?
        }
    };
    if contents.logged > 0 && protocol == Protocol::Ring {
        return Err("a ring cannot apply a log exactly once: import a snapshot (BGSAVE)".into());
    }
    if args.check {
        return report(&backup, &contents, lacking);
    }
    lacking.iter().for_each(|what| show!("  {what}\n"));
    if !lacking.is_empty() && !args.partial {
        return Err("nothing was imported: pass --partial to accept what is listed above".into());
    }
    contents.accept(args.partial)?;
    let code = import(args, (args.cluster.read()?, &map), &mut backup, &contents)?;
    server.iter().try_for_each(|before| check_unwritten(before, args.partial)).map(|()| code)
}

/// Fails if the source of a plain copy shows a write since `before`.
fn check_unwritten(before: &Server, partial: bool) -> Result<(), String> {
    let why = "the source was written to during the copy, so the cluster may lack writes";
    match Server::connect(before.source.clone()).ok().and_then(|it| it.is_written_since(before)) {
        Some(true) if partial => show!("warning: {why}.\n"),
        Some(true) => {
            return Err(format!("{why}: stop its writers and copy again, or use --follow"));
        }
        Some(false) => {}
        None => show!("warning: the source may have been written to: run `import --compare`.\n"),
    }
    Ok(())
}

fn connect(source: Source) -> Result<Server, String> {
    let server = Server::connect(source)?;
    match server.field("sentinel_masters").filter(|_| !server.is_chainring()) {
        None => Ok(server),
        Some(_) => Err(format!(
            "{} is a Sentinel: pass the address that SENTINEL GET-MASTER-ADDR-BY-NAME returns",
            server.source.address
        )),
    }
}

fn follow(
    args: &ImportArgs,
    source: &Source,
    longest: usize,
    map: &ShardMap,
) -> Result<(), String> {
    let (cluster, &ImportArgs { partial, replace, .. }) = (args.cluster.read()?, args);
    let has_data = &|| {
        let mut connection = way::connect_to_any(&cluster, PATIENCE)?;
        let has_keys = has_keys(&mut connection, &(0..DATABASES).collect());
        Ok(has_keys.map_err(|it| explain(&it))? || has_functions(&mut connection)?)
    };
    let target = Target::connect(cluster.clone(), map)?;
    // An unfinished import was checked when it began, and its own late batches have no effect.
    if !target.states().iter().any(|it| it.is_unfinished()) {
        refuse_paused_nodes(&cluster)?;
    }
    let seen = handover::Seen::default();
    Follower { source, target, longest, partial, replace, has_data, seen, snapshots: 0 }.run()
}

fn refuse_paused_nodes(cluster: &ClusterFile) -> Result<(), String> {
    fence::refuse_paused_nodes(cluster).map_err(|why| format!("nothing was imported: {why}"))
}

fn check_can_follow(server: &mut Server, protocol: Protocol) -> Result<(), String> {
    let why = match redis::cmd("REPLCONF").arg("capa").arg("eof").exec(&mut server.connection) {
        Err(error) => return Err(replica::forbidden(&server.source.address, &error.to_string())),
        _ if protocol == Protocol::Ring => "a cluster of chains",
        _ if server.field("cluster_enabled").as_deref() == Some("1") => {
            "a source that is no Redis Cluster"
        }
        _ if server.field("master_repl_offset").is_none() => {
            "a user of the source with +info, to measure the lag"
        }
        _ => return Ok(()),
    };
    Err(format!("--follow needs {why}. Otherwise stop the writers, and import without --follow"))
}

fn report(
    backup: &Backup,
    contents: &Contents,
    mut lacking: Vec<String>,
) -> Result<ExitCode, String> {
    lacking.extend(contents.misfits());
    let long = contents.too_long.said("key is too large", "keys are too large");
    lacking.extend(
        long.map(|it| it + ": a name may have 64 KiB, and a value `value-size` in [limits]"),
    );
    say!("{} has {}. Nothing was written.", backup.name, size(contents));
    lacking.iter().for_each(|what| say!("  {what}"));
    if !lacking.is_empty() {
        return Err("what is listed above would not come along".into());
    }
    say!("All of it would come along.");
    Ok(ExitCode::SUCCESS)
}

fn size(contents: &Contents) -> String {
    match (count(contents.keys, "key", "keys"), contents.logged) {
        (keys, 0) => keys,
        (keys, logged) => {
            format!("{keys} and {}", count(logged, "later command", "later commands"))
        }
    }
}

fn import(
    args: &ImportArgs,
    (cluster, map): (ClusterFile, &ShardMap),
    backup: &mut Backup,
    contents: &Contents,
) -> Result<ExitCode, String> {
    refuse_paused_nodes(&cluster)?;
    let mut connection = way::connect_to_any(&cluster, PATIENCE)?;
    if contents.logged == 0 && cluster.protocol == Protocol::Chain {
        // A plain import needs neither the permissions nor the feature level to read the state.
        if let Ok(mut target) = Target::open(cluster.clone(), map)
            && target.read_state().is_ok()
            && target.states().iter().any(|it| it.is_unfinished())
        {
            return Err("the cluster has an unfinished import: run `import --abandon` first".into());
        }
    }
    if !args.replace
        && has_keys(&mut connection, &contents.databases).map_err(|error| explain(&error))?
    {
        return Err(
            "the cluster has keys, and those with the same names would be overwritten: pass \
             --replace to allow that"
                .to_string(),
        );
    }
    let meets_functions = contents.has_functions && has_functions(&mut connection)?;
    if meets_functions && !args.replace {
        return Err("the cluster has libraries of functions, and those with the same names would \
                    be overwritten: pass --replace to allow that"
            .to_string());
    }
    if contents.logged > 0 {
        let mut target = Target::connect(cluster, map)?;
        let keeps = meets_functions
            || target.states().iter().any(|state| state.has_other_data)
            || has_keys(&mut connection, &(0..DATABASES).collect()).map_err(|it| explain(&it))?;
        if keeps && contents.empties {
            return Err(
                "nothing was imported: the log flushes or swaps databases, so it needs an \
                        empty cluster. Run FLUSHALL and FUNCTION FLUSH on the cluster, or import \
                        a snapshot (BGSAVE)"
                    .into(),
            );
        }
        target.begin("file", if keeps { Load::Beside } else { Load::IntoEmpty })?;
        let deleted = if keeps { delete_logged_keys(backup, &mut target) } else { Ok(()) };
        let loaded = deleted.and_then(|()| target.load(backup, contents, &|| Ok(())));
        loaded.and_then(|()| target.finish(args.partial)).inspect_err(|_| target.interrupt())?;
        say!("{} of {} are in the cluster.", size(contents), backup.name);
        return Ok(ExitCode::SUCCESS);
    }
    let mut writes = Writes::new(&cluster, fence::Fence::default(), None)?;
    let claims = write(backup, contents, &mut writes)?;
    let (refused, of) = (writes.refused(), &backup.name);
    let written = contents.keys.saturating_sub(refused);
    say!(
        "{} in the cluster.",
        count(written, &format!("key of {of} is"), &format!("keys of {of} are"))
    );
    if refused > 0 {
        return Err(count(refused, "key was", "keys were") + " refused, and not imported");
    }
    if writes.refused_libraries > 0 && !args.partial {
        let were = count(writes.refused_libraries, "library was", "libraries were");
        return Err(were + " refused, and not imported");
    }
    Ok(claims.exit_code(1))
}

/// Deletes the keys that a log names, since a command such as `INCR` would build on their values.
fn delete_logged_keys(backup: &mut Backup, target: &mut Target) -> Result<(), String> {
    backup.read(&mut |item| {
        if let Item::Logged(command) = item
            && command.db < DATABASES
        {
            let keys = logged::keys(&command);
            keys.iter().for_each(|key| target.delete(command.db, key));
            if let Some((db, key)) = command.other_database().zip(keys.last()) {
                target.delete(db, key);
            }
        }
        if target.batches() > 0 { target.send("", 0) } else { Ok(()) }
    })
}

/// Writes all keys, and then again those that a failure in the cluster has interrupted.
fn write(backup: &mut Backup, contents: &Contents, writes: &mut Writes) -> Result<Claims, String> {
    const ANSWERED: &str = "the cluster has answered for each key";
    let mut claims = Claims::declare([ANSWERED]);
    let mut only: Option<BTreeSet<Name>> = None;
    for _ in 0..PASSES {
        let mut progress = Progress::new();
        let size = if only.is_none() { sorter::LARGE } else { sorter::SMALL };
        backup.read_sorted(size, &mut |item| {
            let Item::Key(command) = item else { return Ok(()) };
            let done = command.number.min(contents.keys);
            progress.show(|| format!("{done} of {} keys written", contents.keys));
            let is_wanted = only.as_ref().is_none_or(|only| only.contains(&command.name()));
            contents.fitted(command).filter(|_| is_wanted).map_or(Ok(()), |it| writes.take(it))
        })?;
        if only.insert(writes.end_pass()?).is_empty() {
            let answered = writes.acknowledged + writes.refused();
            claims.record(ANSWERED, Evidence::of_input(answered, contents.keys));
            return Ok(claims);
        }
    }
    Err("the cluster keeps failing in the middle of collections, so some are missing: check its \
         status, and import the file again with --replace"
        .to_string())
}

fn has_functions(connection: &mut Connection) -> Result<bool, String> {
    let listed = ask::<Vec<Value>>(connection, redis::cmd("FUNCTION").arg("LIST"));
    match listed {
        // Either the list is too long for a reply, or the cluster lacks the command.
        Err(error) if error.code() == Some("ERR") => {
            knows_functions(connection).map_err(|error| explain(&error))
        }
        listed => listed.map(|all| !all.is_empty()).map_err(|error| explain(&error)),
    }
}

fn has_keys(connection: &mut Connection, databases: &BTreeSet<u32>) -> RedisResult<bool> {
    for db in databases {
        redis::cmd("SELECT").arg(db).exec(connection)?;
        let mut cursor = Some(0);
        while let Some(at) = cursor {
            let (next, keys) = page(connection, at)?;
            if !keys.is_empty() {
                return Ok(true);
            }
            cursor = (next != 0).then_some(next);
        }
    }
    Ok(false)
}
