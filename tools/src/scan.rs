//! Exports the keys of a running server through ordinary commands, as `export` and a ring's
//! `backup` do.

mod collection;
mod memory;
mod stream;
pub mod walk;

use crate::export::{self as keys, Counted, Word, Writer};
use crate::pages;
use crate::progress::Progress;
use crate::snapshot::Failure;
use chainring_client::Connection;
use redis::{InfoDict, RedisError, Value};
use std::collections::{BTreeSet, HashMap};
use std::io::Write;
use std::time::{SystemTime, UNIX_EPOCH};

/// What ordinary commands could not read.
#[derive(Default)]
pub struct Oversized {
    /// The keys, with their databases.
    pub keys: BTreeSet<(u32, Word)>,
    /// How many of the file's keys are only the beginnings of those, or delete such beginnings.
    pub begun: u64,
    pub has_functions: bool,
}

/// An export under way.
pub struct Export<W: ?Sized> {
    progress: Progress,
    pub deleted: u64,
    /// Whether fields of the server's hashes may have deadlines.
    pub fields_expire: bool,
    other_types: Counted,
    /// Lists that changed between two pages.
    changed: Counted,
    /// What is left to a snapshot, if the source is a cluster of chains.
    pub oversized: Option<Oversized>,
    /// What else the file lacks, in sentences.
    pub left_out: Vec<String>,
    pub to: Writer<W>,
}

impl<W: Write> Export<W> {
    pub fn new(file: W) -> Self {
        Export {
            to: Writer::new(file),
            progress: Progress::default(),
            deleted: 0,
            fields_expire: true,
            other_types: Counted::default(),
            changed: Counted::default(),
            oversized: None,
            left_out: Vec::new(),
        }
    }

    pub fn into_writer(self) -> Writer<W> {
        self.to
    }

    /// Writes the keys of a Chainring cluster, in all its databases.
    pub fn cluster(&mut self, connection: &mut Connection) -> Result<(), Failure> {
        self.note_patterns(connection);
        self.functions(connection)?;
        self.databases(connection, None)
    }

    /// Writes the libraries of functions, if the server has such a thing.
    pub fn functions(&mut self, connection: &mut Connection) -> Result<(), Failure> {
        let ask = redis::cmd("FUNCTION").arg("LIST").arg("WITHCODE").take();
        let libraries: Vec<HashMap<String, Value>> = match pages::all(connection, [ask])?.remove(0)
        {
            Value::ServerError(error) if matches!(error.code(), "NOPERM" | "ERR") => {
                return self.without_functions(connection, error.into());
            }
            reply => redis::from_redis_value(reply.extract_error()?).map_err(RedisError::from)?,
        };
        for library in libraries {
            if let Some(Value::BulkString(code)) = library.get("library_code") {
                self.write(&[&b"FUNCTION"[..], b"LOAD", b"REPLACE", code])?;
            }
        }
        Ok(())
    }

    /// Finds out whether the libraries that the server has refused to list are a loss.
    fn without_functions(
        &mut self,
        connection: &mut Connection,
        refusal: RedisError,
    ) -> Result<(), Failure> {
        let info = redis::cmd("INFO").arg("memory").query::<InfoDict>(connection);
        let libraries: Option<u64> = info.ok().and_then(|info| info.get("number_of_libraries"));
        let is_forbidden = refusal.code() == Some("NOPERM");
        if !libraries.map_or_else(|| pages::knows_functions(connection), |it| Ok(it > 0))? {
            return Ok(());
        }
        match &mut self.oversized {
            _ if is_forbidden => {
                self.left_out.push("functions are left out: allow FUNCTION LIST".into());
            }
            Some(oversized) => oversized.has_functions = true,
            None => self.left_out.push(format!("functions are left out: {refusal}")),
        }
        Ok(())
    }

    pub fn note_patterns(&mut self, connection: &mut Connection) {
        if pages::is_restricted(connection) {
            let what = "keys outside the user's patterns (`keys` in the cluster file) are left \
                        out: a user without patterns exports all";
            self.left_out.push(what.to_string());
        }
    }

    /// Writes these databases, or else all that can be selected, as far as Chainring has them.
    pub fn databases(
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

    /// Returns a sentence for each thing that the file lacks.
    pub fn take_left_out(&mut self) -> Vec<String> {
        self.left_out.extend(self.other_types.said(
            "key has a type that Chainring lacks, and is left out",
            "keys have types that Chainring lacks, and are left out",
        ));
        self.left_out.extend(self.changed.said(
            "long list changed while it was read, and may lack or repeat elements",
            "long lists changed while they were read, and may lack or repeat elements",
        ));
        std::mem::take(&mut self.left_out)
    }
}

impl<W: Write + ?Sized> Export<W> {
    fn write(&mut self, words: &[impl AsRef<[u8]>]) -> Result<(), Failure> {
        self.progress.show(self.to.keys());
        self.to.write(words).map_err(Failure::File)
    }
}

/// The clock of this machine, in milliseconds since 1970.
pub fn now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as i64)
}
