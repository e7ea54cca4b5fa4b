//! Shuts out the late writes of a restore that was paused, or whose node was.
//!
//! The cluster's metadata names the one restore that may write, and nodes close the connections of
//! any other. So a restore that replaces an unfinished one first waits for every running node.
//!
//! A node may still have the commands of a connection that has failed. So a restore that loses a
//! connection replaces itself in the same way, and waits for that node before it goes on. Otherwise
//! it stays unfinished. A restore that cannot have an entry in the metadata waits for the same
//! nodes to run, so that their commands end.
//!
//! An import has no entry, since several may run at once. Without one, nothing tells whether an
//! earlier run was interrupted. So such a run does not begin beside a node that is paused.

use crate::cli::common::chains::{self, Refusal, command};
use crate::cli::common::failure::{Cause, Failure};
use crate::cli::common::operations::new_id;
use crate::cli::common::{pages, way};
use chainring::config::{Addresses, NodeConfig};
use chainring::internal::ClusterFile;
use chainring_client::Connection;
use redis::RedisResult;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How long nodes get to found the metadata, and to learn of a version.
const PATIENCE: Duration = Duration::from_secs(5);
const AGAIN: Duration = Duration::from_millis(20);

/// A node that takes this long to answer may just have resumed.
const LATE: Duration = Duration::from_secs(1);

/// The last restore, as a node knows it: the reply to `CHAINRING LASTRESTORE`.
#[derive(Clone, Copy)]
pub struct Predecessor {
    begun: u64,
    is_running: bool,
    deadline: Duration,
}

/// Guards the connections of one restore. The default has no entry, and serves imports too.
#[derive(Clone, Default)]
pub struct Fence(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// This restore's entry in the metadata, unless the cluster or the user cannot have one.
    entry: Option<Entry>,
    /// The nodes that may still have the commands of a failed connection.
    lost: BTreeSet<u32>,
}

#[derive(Clone, Copy)]
struct Entry {
    id: u64,
    /// What a restore that replaces this one has to know of it.
    known: Predecessor,
}

fn has_code(refusal: &Refusal, wanted: &str) -> bool {
    matches!(refusal, Refusal::Error(code, _) if code == wanted)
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

    /// Replaces this restore with a new one. That gets no entry if the voters do not answer, which
    /// is allowed only after a finished restore.
    fn replace(self, cluster: &ClusterFile) -> Result<Option<Entry>, String> {
        match self.begin(cluster, new_id()) {
            Ok(entry) => Ok(Some(entry)),
            Err(refusal) if has_code(&refusal, "UNKNOWN") && !self.is_running => {
                note_unfenced(&refusal.why());
                Ok(None)
            }
            Err(refusal) => Err(refusal.why()),
        }
    }

    /// Lets the voters replace this restore with a new one. That may be repeated with the same id.
    fn begin(self, cluster: &ClusterFile, id: u64) -> Result<Entry, Refusal> {
        let begin = command("BEGINRESTORE").arg(id).arg(self.begun).take();
        let mut refusals = Vec::new();
        for node in &cluster.nodes {
            match chains::ask(cluster, node, &begin) {
                Ok(begun) => {
                    let known = Predecessor { begun, is_running: true, ..self };
                    return Ok(Entry { id, known });
                }
                Err(refusal) if has_code(&refusal, "BUSY") => return Err(refusal),
                Err(refusal) => refusals.push(refusal),
            }
        }
        Err(most_telling(refusals, "UNKNOWN"))
    }
}

impl Entry {
    /// Gives this restore a new id, so that nodes close its connections.
    fn renew(self, cluster: &ClusterFile) -> Result<Entry, String> {
        let began = Instant::now();
        let id = new_id();
        loop {
            match self.known.begin(cluster, id) {
                // The lost node may have been the voters' proposer.
                Err(it) if !has_code(&it, "BUSY") && began.elapsed() < PATIENCE => sleep(AGAIN),
                renewed => return renewed.map_err(Refusal::why),
            }
        }
    }
}

/// Waits until these nodes have no writes left that were sent before the restore got this entry.
fn await_nodes(
    cluster: &ClusterFile,
    nodes: &BTreeSet<u32>,
    entry: Option<Entry>,
) -> Result<(), String> {
    let known = entry.map(|entry| entry.known);
    let check = |_, node: &NodeConfig| match nodes.contains(&node.id) {
        true => await_node(cluster, node, known.map(|known| known.begun)),
        false => Ok(()),
    };
    way::for_each(cluster, check).into_iter().collect::<Result<(), String>>()?;
    // The writes that have left their nodes end by their deadline.
    sleep(known.map_or_else(|| cluster.tuning().deadline(cluster), |known| known.deadline));
    Ok(())
}

/// Waits until a node has no process, or answers and knows the restore that began in this version.
fn await_node(cluster: &ClusterFile, node: &NodeConfig, begun: Option<u64>) -> Result<(), String> {
    let began = Instant::now();
    loop {
        let why = match Predecessor::at(cluster, node) {
            Err(Refusal::Silent(_)) if has_no_process(cluster, node) => return Ok(()),
            Err(Refusal::Silent(why)) => why,
            Ok(last) if Some(last.begun) < begun => "it is cut off from the others".into(),
            Err(refusal) if begun.is_some() => refusal.why(),
            _ => return Ok(()),
        };
        if began.elapsed() >= PATIENCE {
            return Err(format!(
                "node {} may still have writes that it has not answered, and has to run or be \
                 replaced first ({why})",
                node.id
            ));
        }
        sleep(AGAIN);
    }
}

/// Returns whether the node's own port refuses connections.
fn has_no_process(cluster: &ClusterFile, node: &NodeConfig) -> bool {
    let is_refusal = |error| Failure::of(cluster, node, &error).cause == Cause::NotListening;
    !has_forwarder(cluster, node)
        && way::connect(cluster, node, PATIENCE).is_ok_and(|it| it.is_err_and(is_refusal))
}

/// Returns whether a node may be behind a forwarder, which can refuse connections while it hangs.
fn has_forwarder(cluster: &ClusterFile, node: &NodeConfig) -> bool {
    let Addresses { resp, resp_listen, .. } = cluster.tuning().addresses(node);
    resp_listen.is_some_and(|listen| resp.socket() != Some(listen))
}

/// Refuses to begin while a node's process is paused, since it may have the last commands of an
/// earlier run. A node that may just as well be down gets only a warning.
pub fn refuse_paused_nodes(cluster: &ClusterFile) -> Result<(), String> {
    way::for_each(cluster, |_, node| refuse_paused_node(cluster, node)).into_iter().collect()
}

fn refuse_paused_node(cluster: &ClusterFile, node: &NodeConfig) -> Result<(), String> {
    let began = Instant::now();
    let connected = way::connect(cluster, node, PATIENCE)?;
    let answer = connected.and_then(|mut connection| command("STATUS").exec(&mut connection));
    let failure = answer.err().map(|error| Failure::of(cluster, node, &error));
    let Some(Failure { cause, why }) = failure.filter(|it| !it.cause.is_refusal()) else {
        if began.elapsed() >= LATE {
            sleep(cluster.tuning().deadline(cluster));
        }
        return Ok(());
    };
    let risk = format!(
        "if an earlier import or restore was interrupted, node {} may still have its writes ({why})",
        node.id
    );
    match cause {
        Cause::Silent => {
            return Err(format!("{risk}. Let that node run or kill it, and try again"));
        }
        Cause::NotListening if !has_forwarder(cluster, node) => {}
        _ => show!(
            "warning: {risk}. In that case, keep clients away until that node is killed or \
             `status` says HEALTHY.\n"
        ),
    }
    Ok(())
}

impl Fence {
    /// Locks the state. Each change is one step, so a poisoned lock is sound.
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Begins a restore. After an unfinished one, it waits until no node has writes of that.
    ///
    /// # Errors
    /// When another restore has begun in the meantime, or a node may still have such writes.
    pub fn begin(
        cluster: &ClusterFile,
        predecessor: Option<Predecessor>,
        is_incomplete: bool,
    ) -> Result<Self, String> {
        let entry = predecessor.map_or(Ok(None), |last| last.replace(cluster))?;
        if is_incomplete || predecessor.is_some_and(|last| last.is_running) {
            await_nodes(cluster, &cluster.nodes.iter().map(|node| node.id).collect(), entry)?;
        } else if entry.is_none() {
            refuse_paused_nodes(cluster)?;
        }
        Ok(Fence(Arc::new(Mutex::new(State { entry, lost: BTreeSet::new() }))))
    }

    /// Returns whether the nodes shut this restore out once another one has begun.
    pub fn has_entry(&self) -> bool {
        self.state().entry.is_some()
    }

    /// Returns a fence of the same restore, for commands that change no data of the backup.
    /// This one does not wait for the nodes that the new one loses.
    pub fn for_harmless_commands(&self) -> Self {
        Fence(Arc::new(Mutex::new(State { entry: self.state().entry, lost: BTreeSet::new() })))
    }

    /// Connects to any node, for only as long as this restore is the running one.
    pub fn connect(&self, cluster: &ClusterFile) -> Result<Fenced, String> {
        let began = Instant::now();
        loop {
            let (node, connection) = way::choose_and_connect(cluster, pages::PATIENCE)?;
            let mut fenced = Fenced { connection, fence: self.clone(), node: node.id };
            let Some(Entry { id, .. }) = self.state().entry else { return Ok(fenced) };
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
        let lost = std::mem::take(&mut self.state().lost);
        if lost.is_empty() {
            return Ok(());
        }
        let old = self.state().entry;
        let settled = old.map(|old| old.renew(cluster)).transpose().and_then(|new| {
            self.state().entry = new;
            await_nodes(cluster, &lost, new)
        });
        settled.inspect_err(|_| self.state().lost.extend(lost))
    }

    /// Ends this restore, unless a node may still have its commands. Returns `false` if another
    /// restore has replaced it.
    pub fn end(self, cluster: &ClusterFile) -> bool {
        let state = self.state();
        let Some(Entry { id, known }) = state.entry else { return true };
        if !state.lost.is_empty() {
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
    node: u32,
}

impl Fenced {
    /// Exchanges commands and replies. After a failure of the connection, the fence has to
    /// [settle](Fence::settle).
    pub fn exchange<T>(
        &mut self,
        exchange: impl FnOnce(&mut Connection) -> RedisResult<T>,
    ) -> RedisResult<T> {
        let replies = exchange(&mut self.connection);
        if replies.as_ref().is_err_and(|error| error.code().is_none()) {
            self.fence.state().lost.insert(self.node);
        }
        replies
    }
}
