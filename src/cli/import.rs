//! `chainring import`: writes the keys of a file into a running cluster.

mod backup;

use crate::cli::common::keys::Pair;
use crate::cli::common::pages::{PATIENCE, PAUSE, explain, page};
use crate::cli::common::plural::count;
use crate::cli::common::{Where, way};
use backup::Backup;
use chainring::config::Cluster;
use chainring_client::Connection;
use chainring_model::kv::MAX_VALUE_BYTES;
use clap::Args;
use redis::{ConnectionLike, RedisError, Value};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

/// What to import, and where.
#[derive(Args, Debug)]
pub struct ImportArgs {
    /// A file written by `chainring export`, plain or gzipped; `-` is standard input.
    file: PathBuf,
    #[command(flatten)]
    cluster: Where,
    /// Import even if the cluster is not empty, overwriting keys with the same names.
    #[arg(long)]
    replace: bool,
}

/// How many writes are under way at once, and of how many bytes.
const WRITES: usize = 256;
const BYTES: usize = 4 << 20;

/// How many keys that are refused are named.
const NAMED: u64 = 10;

/// Looks at the whole file first, and then writes each of its keys.
pub fn run(args: &ImportArgs) -> Result<ExitCode, String> {
    let mut backup = Backup::check(&args.file)?;
    let cluster = args.cluster.read()?;
    let mut connection = way::connect_to_any(&cluster, PATIENCE)?;
    if !args.replace && has_keys(&mut connection)? {
        return Err(
            "the cluster has keys, and those with the same names would be overwritten: pass \
             --replace to allow that"
                .to_string(),
        );
    }
    let mut import = Import { cluster, connection, writes: Vec::new(), bytes: 0, refused: 0 };
    let keys = backup.read(|pair| import.take(pair))?;
    import.write()?;
    let refused = import.refused;
    let of = &backup.name;
    say!(
        "{} in the cluster.",
        count(keys - refused, &format!("key of {of} is"), &format!("keys of {of} are"))
    );
    if refused > 0 {
        return Err(count(refused, "key was", "keys were") + " refused, and not imported");
    }
    Ok(ExitCode::SUCCESS)
}

fn has_keys(connection: &mut Connection) -> Result<bool, String> {
    let mut cursor = 0;
    loop {
        let (next, keys) = page(connection, cursor).map_err(|error| explain(&error))?;
        if !keys.is_empty() || next == 0 {
            return Ok(!keys.is_empty());
        }
        cursor = next;
    }
}

/// An import under way.
struct Import {
    cluster: Cluster,
    connection: Connection,
    /// What is to be written next.
    writes: Vec<Pair>,
    /// How long that is.
    bytes: usize,
    /// How many keys the cluster does not take.
    refused: u64,
}

impl Import {
    /// Takes one more key, and writes when there are enough.
    fn take(&mut self, pair: Pair) -> Result<(), String> {
        if pair.1.len() > MAX_VALUE_BYTES {
            self.refuse(&pair, &format!("its value has more than {MAX_VALUE_BYTES} bytes"));
            return Ok(());
        }
        self.bytes += pair.0.len() + pair.1.len();
        self.writes.push(pair);
        if self.writes.len() < WRITES && self.bytes < BYTES { Ok(()) } else { self.write() }
    }

    /// Writes all that was taken, and again what was not written, or perhaps not: a value may be
    /// written twice. What can never be written is named and passed over.
    fn write(&mut self) -> Result<(), String> {
        let start = Instant::now();
        self.bytes = 0;
        while !self.writes.is_empty() {
            let mut pipe = redis::pipe();
            for (key, value) in &self.writes {
                pipe.cmd("SET").arg(key).arg(value);
            }
            let (packed, writes) = (pipe.get_packed_pipeline(), self.writes.len());
            let answers = self.connection.req_packed_commands(&packed, 0, writes);
            // The node has died or is cut off: another one gets the same writes.
            if answers.is_err()
                && start.elapsed() < 2 * PATIENCE
                && let Ok(another) = way::connect_to_any(&self.cluster, PATIENCE)
            {
                self.connection = another;
                std::thread::sleep(PAUSE);
                continue;
            }
            let answers = answers.map_err(|error| {
                format!("the cluster stopped answering: {error}. Import it again, with --replace")
            })?;
            let writes = std::mem::take(&mut self.writes);
            for (write, answer) in writes.into_iter().zip(answers) {
                let Value::ServerError(error) = answer else { continue };
                match error.code() {
                    "TRYAGAIN" | "UNKNOWN" if start.elapsed() < PATIENCE => self.writes.push(write),
                    "ERR" => {
                        let error = RedisError::from(error);
                        self.refuse(&write, error.detail().unwrap_or("it is refused"));
                    }
                    _ => {
                        let error = RedisError::from(error);
                        return Err(way::explain_data(&error).unwrap_or(error.to_string()));
                    }
                }
            }
            if !self.writes.is_empty() {
                std::thread::sleep(PAUSE);
            }
        }
        Ok(())
    }

    fn refuse(&mut self, (key, _): &Pair, why: &str) {
        self.refused += 1;
        if self.refused <= NAMED {
            let shown = String::from_utf8_lossy(&key[..key.len().min(1024)]);
            show!("{}: {why}\n", shown.escape_debug());
        }
    }
}
