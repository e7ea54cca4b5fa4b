//! `chainring export`: all keys of a running cluster, or of another store, as a file; or those on
//! the disk of one node, where the cluster is lost.

pub mod backup;
mod collection;
mod other;
mod rescue;
mod stored;
mod stream;
mod walk;

use crate::cli::common::keys::{self, Counted, Writer};
use crate::cli::common::plural::count;
use crate::cli::common::{Where, identity, output, pages, way};
use chainring::config::Protocol;
use chainring::files::Access;
use chainring_client::Connection;
use clap::Args;
use other::Server;
use pages::PATIENCE;
use redis::RedisError;
use std::collections::BTreeSet;
use std::io::{self, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// What to export, and where to.
#[derive(Args, Debug)]
pub struct ExportArgs {
    /// The file to create, which must not exist; `-` is standard output.
    file: PathBuf,
    #[command(flatten)]
    cluster: Where,
    /// Export from a Redis-compatible server instead (all shards of a Redis Cluster). The password
    /// is read from REDISCLI_AUTH.
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["config", "dir"])]
    from: Option<String>,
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

/// Writes the file, which has its name when it is whole.
pub fn run(args: &ExportArgs) -> Result<ExitCode, String> {
    let mut export = Export::new(output::File::with(&args.file, Access::PrivateAndNew)?);
    if let Some(dir) = &args.store {
        identity::refuse_flags("--store connects to no node")?;
        let found = stored::copy(dir, &mut export)?;
        export.finish(&args.file)?;
        show!("{}\n", rescue::words(dir, &found));
        return Ok(ExitCode::SUCCESS);
    }
    match &args.from {
        Some(address) => export.other_store(address, args.db)?,
        None => {
            let cluster = args.cluster.read()?;
            let mut connection = way::connect_to_any(&cluster, PATIENCE)?;
            let explain = |error: &RedisError| explain(cluster.protocol, error);
            export.cluster(&mut connection).map_err(|failure| failure.explain(explain))?;
        }
    }
    let left_out = export.finish(&args.file)?;
    left_out.iter().for_each(|what| show!("  {what}\n"));
    if left_out.is_empty() || args.partial {
        return Ok(ExitCode::SUCCESS);
    }
    Err("the export can be imported, but lacks what is listed above: pass --partial to accept that"
        .into())
}

/// Explains an error of the cluster. A listing has to delete the expired keys that it finds, so it
/// can fail on a chain that still answers reads. A backup deletes nothing.
fn explain(protocol: Protocol, error: &RedisError) -> String {
    let mut text = pages::explain(error);
    if protocol == Protocol::Chain && matches!(error.code(), Some("TRYAGAIN" | "UNKNOWN")) {
        text += ". If the chain still answers reads, use `backup`: `import` reads its file too";
    }
    text
}

/// An export under way.
struct Export<W> {
    to: Writer<W>,
    /// When a person at a terminal was last told how many keys there are.
    shown: Instant,
    deleted: u64,
    other_types: Counted,
    /// Lists that changed between two pages.
    changed: Counted,
    /// What else the file lacks, in sentences.
    left_out: Vec<String>,
}

/// Why an export ends early.
enum Failure {
    Server(RedisError),
    File(io::Error),
}

impl From<RedisError> for Failure {
    fn from(error: RedisError) -> Self {
        Failure::Server(error)
    }
}

impl Failure {
    fn explain(&self, of_server: impl Fn(&RedisError) -> String) -> String {
        match self {
            Failure::Server(error) => of_server(error),
            Failure::File(error) => error.to_string(),
        }
    }
}

impl<W: Write> Export<W> {
    fn new(file: W) -> Self {
        Export {
            to: Writer::new(file),
            shown: Instant::now(),
            deleted: 0,
            other_types: Counted::default(),
            changed: Counted::default(),
            left_out: Vec::new(),
        }
    }

    /// Writes the keys of a Chainring cluster, in all its databases.
    fn cluster(&mut self, connection: &mut Connection) -> Result<(), Failure> {
        self.note_patterns(connection);
        self.databases(connection, None)
    }

    fn note_patterns(&mut self, connection: &mut Connection) {
        if pages::is_restricted(connection) {
            let what = "keys outside the user's patterns (`keys` in the cluster file) are left \
                        out: a user without patterns exports all";
            self.left_out.push(what.to_string());
        }
    }

    /// Writes these databases, or else all that can be selected, as far as Chainring has them.
    fn databases(
        &mut self,
        connection: &mut Connection,
        known: Option<BTreeSet<u32>>,
    ) -> Result<(), Failure> {
        let is_known = known.is_some();
        for db in known.unwrap_or_else(|| (0..keys::DATABASES).collect()) {
            if db > 0 {
                match redis::cmd("SELECT").arg(db).exec(connection) {
                    Err(error) if !is_known && error.code() == Some("ERR") => break,
                    selected => selected?,
                }
            }
            self.to.db = db;
            walk::database(connection, self)?;
        }
        Ok(())
    }

    /// Writes the keys of another store.
    fn other_store(&mut self, address: &str, database: Option<u32>) -> Result<(), String> {
        identity::refuse_flags("--from connects without TLS")?;
        let mut first = Server::connect(address)?;
        let shards = first.shards().map_err(|error| other::explain(address, &error))?;
        let Some((masters, missing)) = shards else { return self.server(first, database) };
        show!("{address} is in a Redis Cluster of {} shards.\n", masters.len());
        if missing > 0 {
            self.left_out
                .push(format!("{missing} slots of the cluster are not assigned to any server"));
        }
        masters.iter().try_for_each(|master| self.server(Server::connect(master)?, database))
    }

    fn server(&mut self, mut server: Server, only: Option<u32>) -> Result<(), String> {
        if let Some(database @ 1..) = only {
            server.select(database)?;
        }
        self.left_out.extend(server.doubt());
        self.left_out.extend(server.expiring_fields(only));
        if server.is_chainring() {
            self.note_patterns(&mut server.connection);
        }
        let known = server.databases();
        let done = match only {
            Some(_) => walk::database(&mut server.connection, self),
            None => self.databases(&mut server.connection, known),
        };
        done.map_err(|failure| failure.explain(|error| other::explain(&server.address, error)))
    }

    fn write(&mut self, words: &[impl AsRef<[u8]>]) -> Result<(), Failure> {
        self.put(words).map_err(Failure::File)
    }

    fn put(&mut self, words: &[impl AsRef<[u8]>]) -> io::Result<()> {
        if self.shown.elapsed() > Duration::from_secs(1) {
            if io::stderr().is_terminal() {
                show!("\r{} keys ", self.to.keys());
            }
            self.shown = Instant::now();
        }
        self.to.write(words)
    }
}

impl Export<output::File> {
    /// Puts the file in its place, and says so; what it lacks.
    fn finish(mut self, file: &Path) -> Result<Vec<String>, String> {
        let keys = self.to.keys();
        self.to.finish().map_err(|error| error.to_string())?.finish()?;
        show!("{} in {}.", count(keys, "key is", "keys are"), file.display());
        if self.deleted > 0 {
            show!(" {} more were deleted meanwhile.", self.deleted);
        }
        show!("\n");
        self.left_out.extend(self.other_types.said(
            "key has a type that Chainring lacks, and is left out",
            "keys have types that Chainring lacks, and are left out",
        ));
        self.left_out.extend(self.changed.said(
            "long list changed while it was read, and may lack or repeat elements",
            "long lists changed while they were read, and may lack or repeat elements",
        ));
        Ok(self.left_out)
    }
}

/// The clock of this machine, in milliseconds since 1970.
fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as i64)
}
