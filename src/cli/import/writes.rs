//! Sends the commands of an export to a cluster, so that each key arrives whole or is named.
//!
//! A string is one command, which may be sent twice. A collection is several, and `RPUSH` may not
//! be. So a collection of which any command fails is deleted, and is sent again from its beginning
//! in a further pass over the file.

use super::fence::{Fence, Fenced};
use super::marker::Lease;
use crate::cli::common::keys::{Command, Word};
use crate::cli::common::pages::{PATIENCE, PAUSE, is_node_failure};
use crate::cli::common::way;
use chainring::internal::ClusterFile;
use chainring_tools::sorter;
use redis::{ConnectionLike, RedisError, Value};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Maximum number of commands in flight, and their maximum size.
const WRITES: usize = 256;
const BYTES: usize = 4 << 20;

/// How many keys that are refused are named.
const NAMED: usize = 10;

/// A key with its database.
pub type Name = (u32, Word);

/// An import under way.
pub struct Writes {
    cluster: ClusterFile,
    connection: Fenced,
    /// The restore that each connection is bound to.
    fence: Fence,
    /// The lease of that restore.
    lease: Option<Lease>,
    /// The database that the connection has selected, if that is known.
    selected: Option<u32>,
    /// The commands to send next, all for one database.
    waiting: Vec<Command>,
    /// The size of `waiting`.
    bytes: usize,
    /// The number of the newest key that was given up in this pass.
    dropped: Option<u64>,
    /// The collections that need a further pass.
    again: BTreeSet<Name>,
    /// The numbers of the keys during which a node has failed. Each is sent once more.
    repeated: BTreeSet<u64>,
    /// The numbers of the keys that the cluster does not take.
    refused: BTreeSet<u64>,
    /// How many of those are libraries of functions.
    pub refused_libraries: u64,
    /// How many first commands of keys the cluster has acknowledged.
    pub acknowledged: u64,
}

impl Writes {
    /// Connects to a node. With a restore's fence and lease, it writes only for as long as that
    /// restore is the running one.
    pub fn new(cluster: &ClusterFile, fence: Fence, lease: Option<Lease>) -> Result<Self, String> {
        let (waiting, again, refused) = Default::default();
        let (selected, dropped) = (None, None);
        Ok(Writes {
            cluster: cluster.clone(),
            connection: fence.connect(cluster)?,
            fence,
            lease,
            selected,
            waiting,
            bytes: 0,
            dropped,
            again,
            repeated: BTreeSet::new(),
            refused,
            refused_libraries: 0,
            acknowledged: 0,
        })
    }

    /// How many keys were refused.
    pub fn refused(&self) -> u64 {
        self.refused.len() as u64 - self.refused_libraries
    }

    /// Takes one more command, and sends when there are enough.
    pub fn take(&mut self, command: Command) -> Result<(), String> {
        let is_elsewhere = self.waiting.last().is_some_and(|last| last.db != command.db);
        if is_elsewhere || self.waiting.len() >= WRITES || self.bytes >= BYTES {
            self.send()?;
        }
        if self.dropped == Some(command.number) {
            return Ok(());
        }
        if command.is_cut {
            self.refuse(&command, "it has a value that is longer than `value-size` in [limits]");
            self.dropped = Some(command.number);
            if !command.is_whole() {
                self.waiting.push(command.into_delete());
            }
            return Ok(());
        }
        self.bytes += command.words.iter().map(Vec::len).sum::<usize>();
        self.waiting.push(command);
        Ok(())
    }

    /// Sends what is left of a pass, and returns the keys for the next one.
    pub fn end_pass(&mut self) -> Result<BTreeSet<Name>, String> {
        self.send()?;
        self.dropped = None;
        Ok(std::mem::take(&mut self.again))
    }

    /// Sends all that waits, until each key is written, deleted for a further pass, or refused.
    fn send(&mut self) -> Result<(), String> {
        let start = Instant::now();
        // The longest wait for a lost node, which does not count against the patience.
        let mut settling = Duration::ZERO;
        self.bytes = 0;
        while !self.waiting.is_empty() {
            self.lease.iter().try_for_each(Lease::check)?;
            let sent = std::mem::take(&mut self.waiting);
            let answers = match self.exchange(&sent) {
                Ok(answers) => answers.into_iter().map(Some).collect(),
                // The node has died or is cut off: another one takes over.
                Err(error) => {
                    let lost = Instant::now();
                    self.fence.settle(&self.cluster).map_err(|why| self.advise(why))?;
                    settling = settling.max(lost.elapsed());
                    let another = (start.elapsed() < 2 * PATIENCE + settling)
                        .then(|| self.fence.connect(&self.cluster).ok());
                    self.connection = another.flatten().ok_or_else(|| {
                        self.advise(format!("the cluster stopped answering: {error}"))
                    })?;
                    self.selected = None;
                    vec![None; sent.len()]
                }
            };
            let mut failed = None;
            for (command, answer) in sent.into_iter().zip(answers) {
                let error = match answer {
                    Some(Value::ServerError(error)) => Some(RedisError::from(error)),
                    Some(_) => {
                        self.acknowledged += u64::from(command.is_first() && !command.is_library());
                        continue;
                    }
                    None => None,
                };
                if failed.replace(command.number) != Some(command.number) {
                    self.fail(command, error, start.elapsed() < PATIENCE + settling)?;
                }
            }
            if !self.waiting.is_empty() {
                std::thread::sleep(PAUSE);
            }
        }
        Ok(())
    }

    fn exchange(&mut self, commands: &[Command]) -> Result<Vec<Value>, RedisError> {
        let db = commands.first().map_or(0, |first| first.db);
        if self.selected != Some(db) {
            self.connection.exchange(|it| redis::cmd("SELECT").arg(db).exec(it))?;
            self.selected = Some(db);
        }
        let packed = commands.iter().map(Command::packed).collect::<Vec<_>>().concat();
        self.connection.exchange(|it| it.req_packed_commands(&packed, 0, commands.len()))
    }

    /// Deals with the first command of a key that got an error, or no answer.
    fn fail(
        &mut self,
        command: Command,
        error: Option<RedisError>,
        is_patient: bool,
    ) -> Result<(), String> {
        let is_refused = match &error {
            None => false,
            Some(error) => match error.code() {
                Some("TRYAGAIN" | "UNKNOWN") if is_patient => false,
                _ if is_node_failure(error) => match self.repeated.insert(command.number) {
                    true => false,
                    false => return Err(self.advise(error.to_string())),
                },
                // The next pass has smaller commands.
                Some("ERR" | "OOM") if sorter::is_large(&command.words) => false,
                Some("ERR" | "WRONGTYPE" | "NOGROUP" | "BUSYGROUP") => true,
                Some("NOPERM") if command.is_library() => true,
                _ => return Err(way::explain_data(error).unwrap_or(error.to_string())),
            },
        };
        if is_refused {
            let why = error.as_ref().and_then(RedisError::detail);
            self.refuse(&command, why.unwrap_or("it is refused"));
        }
        if command.is_whole() {
            self.waiting.extend((!is_refused).then_some(command));
            return Ok(());
        }
        self.dropped = self.dropped.max(Some(command.number));
        if !self.refused.contains(&command.number) {
            self.again.insert(command.name());
        }
        if !(is_refused && command.is_first()) {
            self.waiting.push(command.into_delete());
        }
        Ok(())
    }

    /// Adds what to do after an import has failed. A restore has its own advice.
    fn advise(&self, why: String) -> String {
        if self.lease.is_some() { why } else { why + ". Then import again, with --replace" }
    }

    fn refuse(&mut self, command: &Command, why: &str) {
        let is_new = self.refused.insert(command.number);
        self.refused_libraries += u64::from(is_new && command.is_library());
        if is_new && self.refused.len() <= NAMED {
            let key = command.key();
            let shown = String::from_utf8_lossy(&key[..key.len().min(1024)]);
            show!("{}: {why}\n", shown.escape_debug());
        }
    }
}
