//! `chainring export`: all keys of a running cluster, or of another store, as a file; or those on
//! the disk of one node, where the cluster is lost.

mod other;
mod rescue;

use crate::cli::common::keys::{Pair, Writer};
use crate::cli::common::plural::count;
use crate::cli::common::{Where, identity, output, pages, way};
use chainring::files::Access;
use chainring::node::stores::Rescue;
use chainring_client::Connection;
use clap::Args;
use other::{Held, Server};
use pages::PATIENCE;
use redis::{RedisError, RedisResult};
use std::io::{self, IsTerminal};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

/// What to export, and where to.
#[derive(Args, Debug)]
pub struct ExportArgs {
    /// The file to create, which must not exist; `-` is standard output.
    file: PathBuf,
    #[command(flatten)]
    cluster: Where,
    /// Export from a Redis-compatible server instead (all shards of a Redis Cluster). Only strings
    /// are exported, without expiry times. The password is read from REDISCLI_AUTH.
    #[arg(long, value_name = "HOST:PORT", conflicts_with_all = ["config", "dir"])]
    from: Option<String>,
    /// With --from: the database to export. [default: 0]
    #[arg(long, value_name = "NUMBER", requires = "from")]
    #[arg(conflicts_with_all = ["config", "dir", "store"])]
    db: Option<u32>,
    /// Exit with 0 even if something is skipped: keys of other types or databases, expiry times, or
    /// keys that the user may not read. Skipped data is reported either way.
    #[arg(long, conflicts_with = "store")]
    partial: bool,
    /// Export from the data directory of a stopped node, such as chainring-data/node-3. Use this if
    /// the cluster cannot be recovered, for example after losing most coordinators. It needs no
    /// running node and no cluster file.
    #[arg(long, value_name = "DIRECTORY", conflicts_with_all = ["config", "dir", "from"])]
    store: Option<PathBuf>,
}

/// How many values are asked for at once. All of them may be as long as values can be.
const VALUES: usize = 32;

/// Writes the file, which has its name when it is whole.
pub fn run(args: &ExportArgs) -> Result<ExitCode, String> {
    let mut export = Export::new(output::File::with(&args.file, Access::PrivateAndNew)?);
    if let Some(dir) = &args.store {
        identity::refuse_flags("--store connects to no node")?;
        let mut found = Rescue::open(dir).map_err(|error| error.to_string())?;
        found.pairs.try_for_each(|pair| export.write(&pair))?;
        export.finish(&args.file)?;
        show!("{}\n", rescue::words(dir, &found));
        return Ok(ExitCode::SUCCESS);
    }
    match &args.from {
        Some(address) => export.other_store(address, args.db)?,
        None => {
            let mut connection = way::connect_to_any(&args.cluster.read()?, PATIENCE)?;
            export.cluster(&mut connection, pages::explain)?;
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

/// An export under way.
struct Export {
    to: Writer<output::File>,
    /// When a person at a terminal was last told how many keys there are.
    shown: Instant,
    deleted: u64,
    other_types: Counted,
    expiring: Counted,
    /// What else the file lacks, in sentences.
    left_out: Vec<String>,
}

/// How many keys there are of a kind, and the first of them.
#[derive(Default)]
struct Counted {
    count: u64,
    first: String,
}

impl Counted {
    fn add(&mut self, key: &[u8]) {
        if self.count == 0 {
            self.first = String::from_utf8_lossy(key).escape_debug().take(80).collect();
        }
        self.count += 1;
    }

    fn said(&self, one: &str, several: &str) -> Option<String> {
        (self.count > 0)
            .then(|| format!("{}, such as `{}`", count(self.count, one, several), self.first))
    }
}

impl Export {
    fn new(file: output::File) -> Self {
        Export {
            to: Writer::new(file),
            shown: Instant::now(),
            deleted: 0,
            other_types: Counted::default(),
            expiring: Counted::default(),
            left_out: Vec::new(),
        }
    }

    /// Writes the keys of a Chainring cluster.
    fn cluster(
        &mut self,
        connection: &mut Connection,
        explain: impl Fn(&RedisError) -> String,
    ) -> Result<(), String> {
        if pages::is_restricted(connection) {
            let what = "keys outside the user's patterns (`keys` in the cluster file) are left \
                        out: a user without patterns exports all";
            self.left_out.push(what.to_string());
        }
        let held = |value: Option<_>| value.map_or(Held::Nothing, |it| Held::Text(it, false));
        let read = |connection: &mut _, keys: &[_]| {
            Ok(pages::values(connection, keys)?.into_iter().map(held).collect())
        };
        self.scan(connection, read, explain)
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

    fn server(&mut self, mut server: Server, database: Option<u32>) -> Result<(), String> {
        match database {
            Some(0) => {}
            Some(database) => server.select(database)?,
            None => self.left_out.extend(server.other_databases()),
        }
        self.left_out.extend(server.doubt());
        let is_chainring = server.is_chainring();
        let explain = |error: &RedisError| other::explain(&server.address, error);
        match is_chainring {
            true => self.cluster(&mut server.connection, explain),
            false => self.scan(&mut server.connection, other::held, explain),
        }
    }

    /// Writes all keys that a server lists, page by page.
    fn scan(
        &mut self,
        connection: &mut Connection,
        read: impl Fn(&mut Connection, &[Vec<u8>]) -> RedisResult<Vec<Held>>,
        explain: impl Fn(&RedisError) -> String,
    ) -> Result<(), String> {
        let mut cursor = 0;
        loop {
            let (next, keys) = pages::page(connection, cursor).map_err(|error| explain(&error))?;
            for keys in keys.chunks(VALUES) {
                let held = read(connection, keys).map_err(|error| explain(&error))?;
                keys.iter().zip(held).try_for_each(|(key, held)| self.take(key, held))?;
            }
            if next == 0 {
                return Ok(());
            }
            cursor = next;
        }
    }

    fn take(&mut self, key: &[u8], held: Held) -> Result<(), String> {
        match held {
            Held::Text(value, expires) => {
                if expires {
                    self.expiring.add(key);
                }
                self.write(&(key.to_vec(), value))?;
            }
            Held::OtherType => self.other_types.add(key),
            Held::Nothing => self.deleted += 1,
        }
        Ok(())
    }

    fn write(&mut self, pair: &Pair) -> Result<(), String> {
        if self.shown.elapsed() > Duration::from_secs(1) {
            if io::stderr().is_terminal() {
                show!("\r{} keys ", self.to.keys());
            }
            self.shown = Instant::now();
        }
        self.to.write(pair).map_err(|error| error.to_string())
    }

    /// Puts the file in its place, and says so; what it lacks.
    fn finish(mut self, file: &Path) -> Result<Vec<String>, String> {
        let keys = self.to.keys();
        self.to.finish().map_err(|error| error.to_string())?.finish()?;
        show!("{} in {}.", count(keys, "key is", "keys are"), file.display());
        if self.deleted > 0 {
            show!(" {} more were deleted meanwhile.", self.deleted);
        }
        show!("\n");
        self.left_out.extend(
            self.other_types.said(
                "key is not a string and is left out",
                "keys are not strings and are left out",
            ),
        );
        self.left_out.extend(
            self.expiring.said("key loses its expiry time", "keys lose their expiry times"),
        );
        Ok(self.left_out)
    }
}
