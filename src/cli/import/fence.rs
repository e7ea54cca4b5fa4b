//! Shuts out a restore that was paused, and then replaced by another one.
//!
//! The cluster's metadata names the one restore that may write, and nodes close the connections of
//! any other. So a restore that replaces an unfinished one first waits for every running node.

use crate::cli::common::chains::{self, Refusal, command};
use crate::cli::common::failure::{Cause, Failure};
use crate::cli::common::{pages, way};
use chainring::config::NodeConfig;
use chainring::internal::ClusterFile;
use chainring_client::Connection;
use std::thread::{self, sleep};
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

/// The id of this restore in the metadata, unless the cluster or the user cannot have one.
#[derive(Clone, Copy, Default)]
pub struct Fence(Option<u64>);

fn has_code(refusal: &Refusal, wanted: &str) -> bool {
    matches!(refusal, Refusal::Error(code, _) if code == wanted)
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
        let began = Instant::now();
        let mut why = String::new();
        for node in &cluster.nodes {
            let mut answer = Self::at(cluster, node);
            while answer.as_ref().is_err_and(|it| has_code(it, "TRYAGAIN"))
                && began.elapsed() < PATIENCE
            {
                sleep(AGAIN);
                answer = Self::at(cluster, node);
            }
            why = match answer {
                Ok(last) => return Some(last),
                Err(it) if has_code(&it, "NOPERM") => "this user may not write all keys".into(),
                Err(refusal) => refusal.why(),
            };
        }
        note_unfenced(&why);
        None
    }

    /// Begins this restore, and waits until no node takes writes of the last one.
    ///
    /// # Errors
    /// When another restore has begun in the meantime, or a node may still have such writes.
    pub fn replace(self, cluster: &ClusterFile) -> Result<Fence, String> {
        let id = fastrand::u64(..1 << 63);
        let Some(begun) = self.begin(cluster, id)? else { return Ok(Fence(None)) };
        if !self.is_running {
            return Ok(Fence(Some(id)));
        }
        let unsure = thread::scope(|scope| {
            let ask =
                |node| scope.spawn(move || (!has_shut_out(cluster, node, begun)).then_some(node));
            let asked = Vec::from_iter(cluster.nodes.iter().map(ask));
            asked.into_iter().find_map(|it| it.join().expect("asking a node does not panic"))
        });
        if let Some(NodeConfig { id, .. }) = unsure {
            return Err(format!(
                "node {id} does not answer, and may still have writes of an unfinished restore: \
                 let it run, stop its process, or replace it, and then restore again"
            ));
        }
        // The writes that have left their nodes end by their deadline.
        sleep(self.deadline);
        Ok(Fence(Some(id)))
    }

    /// Returns the version in which this restore begins, or `None` if the voters do not answer.
    fn begin(self, cluster: &ClusterFile, id: u64) -> Result<Option<u64>, String> {
        let begin = command("BEGINRESTORE").arg(id).arg(self.begun).take();
        let mut refusals = Vec::new();
        for node in &cluster.nodes {
            match chains::ask(cluster, node, &begin) {
                Ok(begun) => return Ok(Some(begun)),
                Err(refusal) if has_code(&refusal, "BUSY") => return Err(refusal.why()),
                Err(refusal) => refusals.push(refusal),
            }
        }
        let lacks_voters = |refusal: &Refusal| has_code(refusal, "UNKNOWN");
        let refusal = refusals.into_iter().max_by_key(lacks_voters).ok_or("there is no node")?;
        if !lacks_voters(&refusal) {
            return Err(refusal.why());
        }
        note_unfenced(&refusal.why());
        Ok(None)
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
    /// Connects to any node, for only as long as this restore is the running one.
    pub fn connect(self, cluster: &ClusterFile) -> Result<Connection, String> {
        let began = Instant::now();
        loop {
            let mut connection = way::connect_to_any(cluster, pages::PATIENCE)?;
            let Some(id) = self.0 else { return Ok(connection) };
            match command("USERESTORE").arg(id).exec(&mut connection) {
                Ok(()) => return Ok(connection),
                // The node may have died, or may not have the newest version yet.
                Err(_) if began.elapsed() < PATIENCE => sleep(AGAIN),
                Err(error) => return Err(error.detail().map_or(error.to_string(), Into::into)),
            }
        }
    }

    /// Ends this restore. Returns `false` if another one has replaced it.
    pub fn end(self, cluster: &ClusterFile) -> bool {
        let Some(id) = self.0 else { return true };
        let end = command("ENDRESTORE").arg(id).take();
        let mut replies = cluster.nodes.iter().map(|node| chains::ask(cluster, node, &end));
        // If no node answers, the next restore only takes longer to begin.
        replies.find_map(Result::ok).unwrap_or(true)
    }
}
