//! `chainring export`: all keys of a running cluster, or of another store, as a file; or those on
//! the disk of one node, where the cluster is lost.

pub mod backup;
pub mod other;
mod oversized;
mod rescue;
mod stored;

use crate::cli::common::plural::count;
use crate::cli::common::source::{Source, SourceTls};
use crate::cli::common::{Where, identity, output, pages, way};
use chainring::config::Protocol;
use chainring::files::Access;
use chainring::internal::ClusterFile;
use chainring_tools::scan::{Export, Oversized, now, walk};
use clap::Args;
use other::Server;
use pages::PATIENCE;
use redis::RedisError;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// What to export, and where to.
#[derive(Args, Debug)]
pub struct ExportArgs {
    /// The file to create, which must not exist; `-` is standard output.
    file: PathBuf,
    #[command(flatten)]
    cluster: Where,
    /// Export from a Redis-compatible server instead (all shards of a Redis Cluster): HOST:PORT, or
    /// a URL such as `rediss://user@host:6379`. The password is read from REDISCLI_AUTH.
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["config", "dir"])]
    from: Option<String>,
    #[command(flatten)]
    source_tls: SourceTls,
    /// With --from: export only this database, as database 0. [default: all, under their numbers]
    #[arg(long, value_name = "NUMBER", requires = "from")]
    #[arg(conflicts_with_all = ["config", "dir", "store"])]
    db: Option<u32>,
    /// Exit with 0 even if something is skipped: keys of a module's type, for example, or keys
    /// that the user may not read. Skipped data is reported either way.
    #[arg(long, conflicts_with = "store")]
    partial: bool,
    /// Export from the data directory of a stopped node, such as chainring-data/node-3. Use this if
    /// the cluster cannot be recovered, for example after losing most coordinators. It needs no
    /// running node and no cluster file.
    #[arg(long, value_name = "DIRECTORY", conflicts_with_all = ["config", "dir", "from"])]
    store: Option<PathBuf>,
}

/// Runs the export. The file appears under its name only when it is complete.
pub fn run(args: &ExportArgs) -> Result<ExitCode, String> {
    let mut export = Export::new(output::File::with(&args.file, Access::PrivateAndNew)?);
    if let Some(dir) = &args.store {
        identity::refuse_flags("--store connects to no node")?;
        let found = stored::copy(dir, &mut export)?;
        finish(export, &args.file)?;
        show!("{}\n", rescue::words(dir, &found));
        return Ok(ExitCode::SUCCESS);
    }
    match &args.from {
        Some(address) => {
            identity::refuse_flags("--from takes --from-ca, --from-cert and --from-key")?;
            other_store(&mut export, &Source::parse(address, &args.source_tls)?, args.db)?;
        }
        None => own_cluster(&mut export, &args.cluster.read()?)?,
    }
    let left_out = finish(export, &args.file)?;
    left_out.iter().for_each(|what| show!("  {what}\n"));
    if left_out.is_empty() || args.partial {
        return Ok(ExitCode::SUCCESS);
    }
    Err("the export can be imported, but lacks what is listed above: pass --partial to accept that"
        .into())
}

/// Exports another server to a temporary file. Returns it, and a sentence for each thing it lacks.
pub fn copy(source: &Source) -> Result<(File, Vec<String>), String> {
    temporary(&|export| other_store(export, source, None))
}

/// Exports a cluster as [`copy`] does another server.
pub fn copy_cluster(cluster: &ClusterFile) -> Result<(File, Vec<String>), String> {
    temporary(&|export| own_cluster(export, cluster))
}

type Fill<'a> = &'a dyn Fn(&mut Export<BufWriter<File>>) -> Result<(), String>;

fn temporary(fill: Fill) -> Result<(File, Vec<String>), String> {
    let failed = |error| format!("cannot keep the copy in $TMPDIR: {error}");
    let file = tempfile::tempfile().map_err(failed)?;
    let mut export = Export::new(BufWriter::new(file.try_clone().map_err(failed)?));
    fill(&mut export)?;
    let left_out = export.take_left_out();
    export.to.finish().map_err(failed)?;
    Ok((file, left_out))
}

/// Writes the keys of a running cluster.
fn own_cluster(export: &mut Export<impl Write>, cluster: &ClusterFile) -> Result<(), String> {
    let mut connection = way::connect_to_any(cluster, PATIENCE)?;
    let explain = |error: &RedisError| explain(cluster.protocol, error);
    export.oversized = (cluster.protocol == Protocol::Chain).then(Oversized::default);
    export.cluster(&mut connection).map_err(|failure| failure.explain(explain))?;
    oversized::copy(cluster, export)
}

/// Explains a failed read. An export also needs a chain that commits, which a stored copy does not.
fn explain(protocol: Protocol, error: &RedisError) -> String {
    let mut text = way::explain_read(error);
    if protocol == Protocol::Chain && matches!(error.code(), Some("TRYAGAIN" | "UNKNOWN")) {
        text += ". If the chain takes no more writes, stop a member and use `export --store`";
    }
    text
}

/// Writes the keys of another store.
fn other_store(
    export: &mut Export<impl Write>,
    source: &Source,
    database: Option<u32>,
) -> Result<(), String> {
    let address = &source.address;
    let mut first = Server::connect(source.clone())?;
    let shards = first.shards().map_err(|error| source.explain(&error))?;
    let Some((masters, missing)) = shards else { return server(export, first, database) };
    show!("{address} is in a Redis Cluster of {} shards.\n", masters.len());
    if missing > 0 {
        export
            .left_out
            .push(format!("{missing} slots of the cluster are not assigned to any server"));
    }
    for master in masters.keys() {
        server(export, Server::connect(source.at(master))?, database)?;
    }
    // A slot may have moved to a shard that was read already. Its old master knows that first.
    for (master, slots) in &masters {
        let mut server = Server::connect(source.at(master))?;
        let now = server.shards().map_err(|error| server.source.explain(&error))?;
        let is_same = now.is_some_and(|(masters, _)| masters.values().any(|it| it == slots));
        let moved =
            || format!("the slots of {master} have changed: keys that moved may be missing");
        let doubt = if is_same { server.doubt() } else { Some(moved()) };
        let doubt = doubt.filter(|it| !export.left_out.contains(it));
        export.left_out.extend(doubt);
    }
    Ok(())
}

fn server(
    export: &mut Export<impl Write>,
    mut server: Server,
    only: Option<u32>,
) -> Result<(), String> {
    if let Some(database @ 1..) = only {
        server.select(database)?;
    }
    export.left_out.extend(server.doubt());
    if server.is_chainring() {
        export.note_patterns(&mut server.connection);
    }
    export.fields_expire = server.may_expire_fields();
    let known = server.databases();
    let done = export.functions(&mut server.connection).and_then(|()| match only {
        Some(_) => walk::database(&mut server.connection, export),
        None => export.databases(&mut server.connection, known),
    });
    done.map_err(|failure| failure.explain(|error| server.source.explain(error)))
}

/// Completes the file, and reports that. Returns a sentence for each thing that it lacks.
fn finish(mut export: Export<output::File>, file: &Path) -> Result<Vec<String>, String> {
    let twice = export.oversized.as_ref().map_or(0, |oversized| oversized.begun);
    let (keys, left_out) = (export.to.keys() - twice, export.take_left_out());
    export.to.finish().map_err(|error| error.to_string())?.finish()?;
    show!("{} in {}.", count(keys, "key is", "keys are"), file.display());
    if export.deleted > 0 {
        show!(" {} more were deleted meanwhile.", export.deleted);
    }
    show!("\n");
    Ok(left_out)
}
