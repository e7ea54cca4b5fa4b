//! Shuts out the late writes of a restore that was paused, or whose node was.
//!
//! The cluster's metadata names the one restore that may write, and nodes close the connections of
//! any other. So a restore that replaces an unfinished one first waits for every running node.
//!
//! A node may still have the commands of a connection that has failed. So a restore that loses a
//! connection replaces itself in the same way before it goes on, and otherwise stays unfinished.

use crate::cli::common::chains::{self, Refusal, command};
use crate::cli::common::failure::{Cause, Failure};
use crate::cli::common::{pages, way};
use chainring::config::NodeConfig;
use chainring::internal::ClusterFile;
use chainring_client::Connection;
use redis::RedisResult;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How long nodes get to found the metadata, and to learn of a version.
const PATIENCE: Duration = Duration::from_secs(5);
const AGAIN: Duration = Duration::from_millis(20);

/// The last restore, as a node knows it: the reply to `CHAINRING LASTRESTORE`.
#[derive(Clone, Copy)]
pub struct Predecessor {
    begun: u64,
    is_running: bool,
    deadline: Duration,
}

/// This restore's entry in the metadata, unless the cluster or the user cannot have one.
#[derive(Clone, Default)]
pub struct Fence(Option<Arc<Mutex<Entry>>>);

#[derive(Clone, Copy)]
struct Entry {
    id: u64,
    /// What a restore that replaces this one has to know of it.
    known: Predecessor,
    /// Whether a connection with this id has failed.
    has_lost_connection: bool,
}

/// Locks an entry. Each change is one assignment, so a poisoned lock is sound.
fn lock(entry: &Mutex<Entry>) -> MutexGuard<'_, Entry> {
    entry.lock().unwrap_or_else(PoisonError::into_inner)
}

fn has_code(refusal: &Refusal, wanted: &str) -> bool {
    matches!(refusal, Refusal::Error(code, _) if code == wanted)
}

fn new_id() -> u64 {
    fastrand::u64(..1 << 63)
}

/// Chooses one of all nodes' refusals: one with this code, or else any other than silence.
fn most_telling(refusals: impl IntoIterator<Item = Refusal>, code: &str) -> Refusal {
    let rank = |it: &Refusal| (has_code(it, code), !matches!(it, Refusal::Silent(_)));
    refusals.into_iter().max_by_key(rank).expect("a cluster has a node")
}

fn note_unfenced(why: &str) {
    say!("note: end a paused restore before the next, since the nodes cannot shut it out: {why}.");
}

impl Predecessor {
    fn at(cluster: &ClusterFile, node: &NodeConfig) -> Result<Self, Refusal> {
        let (begun, is_running, millis) = chains::ask(cluster, node, &command("LASTRESTORE"))?;
        Ok(Predecessor { begun, is_running, deadline: Duration::from_millis(millis) })
    }

    /// Asks for the last restore. Returns `None` if the cluster or the user cannot have a fence.
    pub fn find(cluster: &ClusterFile) -> Option<Self> {
        let why = match Self::newest(cluster) {
            Ok(last) => return Some(last),
            Err(it) if has_code(&it, "NOPERM") => "this user may not write all keys".into(),
            Err(refusal) => refusal.why(),
        };
        note_unfenced(&why);
        None
    }

    /// Asks all nodes, since one that has just come back has an old version.
    fn newest(cluster: &ClusterFile) -> Result<Self, Refusal> {
        let began = Instant::now();
        loop {
            let answers = way::for_each(cluster, |_, node| Self::at(cluster, node));
            let lasts = answers.iter().flatten();
            if let Some(last) = lasts.max_by_key(|last| (last.begun, !last.is_running)) {
                return Ok(*last);
            }
            let refusals = answers.into_iter().filter_map(Result::err);
            let refusal = most_telling(refusals, "TRYAGAIN");
            if !has_code(&refusal, "TRYAGAIN") || began.elapsed() >= PATIENCE {
                return Err(refusal);
            }
            sleep(AGAIN);
        }
    }

    /// Begins this restore, and waits until no node takes writes of the last one.
    ///
    /// # Errors
    /// When another restore has begun in the meantime, or a node may still have such writes.
    pub fn replace(self, cluster: &ClusterFile) -> Result<Fence, String> {
        let entry = match self.begin(cluster, new_id()) {
            Ok(entry) => entry,
            Err(refusal) if has_code(&refusal, "UNKNOWN") => {
                note_unfenced(&refusal.why());
                return Ok(Fence(None));
            }
            Err(refusal) => return Err(refusal.why()),
        };
        if self.is_running {
            entry.await_nodes(cluster)?;
        }
        Ok(Fence(Some(Arc::new(Mutex::new(entry)))))
    }

    /// Lets the voters replace this restore with a new one. That may be repeated with the same id.
    fn begin(self, cluster: &ClusterFile, id: u64) -> Result<Entry, Refusal> {
        let begin = command("BEGINRESTORE").arg(id).arg(self.begun).take();
        let mut refusals = Vec::new();
        for node in &cluster.nodes {
            match chains::ask(cluster, node, &begin) {
                Ok(begun) => {
                    let known = Predecessor { begun, is_running: true, ..self };
                    return Ok(Entry { id, known, has_lost_connection: false });
                }
                Err(refusal) if has_code(&refusal, "BUSY") => return Err(refusal),
                Err(refusal) => refusals.push(refusal),
            }
        }
        Err(most_telling(refusals, "UNKNOWN"))
    }
}

impl Entry {
    /// Waits until no node takes writes of an earlier restore.
    fn await_nodes(self, cluster: &ClusterFile) -> Result<(), String> {
        let Predecessor { begun, deadline, .. } = self.known;
        let has_shut_out = way::for_each(cluster, |_, node| has_shut_out(cluster, node, begun));
        let unsure = cluster.nodes.iter().zip(has_shut_out).find(|(_, has)| !has);
        if let Some((NodeConfig { id, .. }, _)) = unsure {
            return Err(format!(
                "node {id} does not answer, and may still have writes of an unfinished restore: \
                 let it run, stop its process, or replace it, and then restore again"
            ));
        }
        // The writes that have left their nodes end by their deadline.
        sleep(deadline);
        Ok(())
    }
}

/// Returns whether a node knows the restore that began in this version, or has no process.
fn has_shut_out(cluster: &ClusterFile, node: &NodeConfig, begun: u64) -> bool {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        if let Ok(Err(error)) = way::connect(cluster, node, PATIENCE)
            && Failure::of(cluster, node, &error).cause == Cause::NotListening
        {
            return true;
        }
        if Predecessor::at(cluster, node).is_ok_and(|last| last.begun >= begun) {
            return true;
        }
        sleep(AGAIN);
    }
    false
}

impl Fence {
    fn entry(&self) -> Option<Entry> {
        self.0.as_deref().map(|entry| *lock(entry))
    }

    /// Connects to any node, for only as long as this restore is the running one.
    pub fn connect(&self, cluster: &ClusterFile) -> Result<Fenced, String> {
        let began = Instant::now();
        loop {
            let connection = way::connect_to_any(cluster, pages::PATIENCE)?;
            let id = self.entry().map(|entry| entry.id);
            let mut fenced = Fenced { connection, fence: self.clone(), id };
            let Some(id) = id else { return Ok(fenced) };
            match command("USERESTORE").arg(id).exec(&mut fenced.connection) {
                Ok(()) => return Ok(fenced),
                // The node may have died, or may not have the newest version yet.
                Err(_) if began.elapsed() < PATIENCE => sleep(AGAIN),
                Err(error) => return Err(error.detail().map_or(error.to_string(), Into::into)),
            }
        }
    }

    /// Makes sure that no command of a failed connection takes effect from now on.
    ///
    /// # Errors
    /// When another restore has begun in the meantime, or a node may still have such commands.
    pub fn settle(&self, cluster: &ClusterFile) -> Result<(), String> {
        let Some(shared) = &self.0 else { return Ok(()) };
        let old = *lock(shared);
        if !old.has_lost_connection {
            return Ok(());
        }
        let began = Instant::now();
        let id = new_id();
        let new = loop {
            match old.known.begin(cluster, id) {
                Ok(new) => break new,
                // The lost node may have been the voters' proposer.
                Err(it) if !has_code(&it, "BUSY") && began.elapsed() < PATIENCE => sleep(AGAIN),
                Err(refusal) => return Err(refusal.why()),
            }
        };
        *lock(shared) = new;
        new.await_nodes(cluster).inspect_err(|_| lock(shared).has_lost_connection = true)
    }

    /// Ends this restore, unless a node may still have its commands. Returns `false` if another
    /// restore has replaced it.
    pub fn end(self, cluster: &ClusterFile) -> bool {
        let Some(Entry { id, known, has_lost_connection }) = self.entry() else { return true };
        if has_lost_connection {
            return !Predecessor::newest(cluster).is_ok_and(|last| last.begun > known.begun);
        }
        let end = command("ENDRESTORE").arg(id).take();
        let mut replies = cluster.nodes.iter().map(|node| chains::ask(cluster, node, &end));
        // If no node answers, the next restore only takes longer to begin.
        replies.find_map(Result::ok).unwrap_or(true)
    }
}

/// A connection that lasts only as long as its restore's id.
pub struct Fenced {
    connection: Connection,
    fence: Fence,
    id: Option<u64>,
}

impl From<Connection> for Fenced {
    /// Takes a connection that belongs to no restore.
    fn from(connection: Connection) -> Self {
        Fenced { connection, fence: Fence::default(), id: None }
    }
}

impl Fenced {
    /// Exchanges commands and replies. After a failure of the connection, the fence has to
    /// [settle](Fence::settle).
    pub fn exchange<T>(
        &mut self,
        exchange: impl FnOnce(&mut Connection) -> RedisResult<T>,
    ) -> RedisResult<T> {
        let replies = exchange(&mut self.connection);
        if replies.as_ref().is_err_and(|error| error.code().is_none())
            && let Some(mut entry) = self.fence.0.as_deref().map(lock)
            && Some(entry.id) == self.id
        {
            entry.has_lost_connection = true;
        }
        replies
    }
}
