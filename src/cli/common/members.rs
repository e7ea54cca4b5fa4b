//! Keeps a cluster file and the running nodes in step: commands ask the nodes what the file lacks,
//! and tell them what they have changed in it.
//!
//! That needs the cluster's key, and a way to the nodes' UDP ports. Without them a command has
//! only the file, and the lists in the nodes' directories on its machine.

use super::file::{self, base_of};
use chainring::address::Address;
use chainring::config::{self, KEY_FILE, KeysError, NodeConfig, Protocol};
use chainring::internal::{ClusterFile, NOT_AGREED, TOO_LATE, Unconfirmed, tell_members};
use chainring::members::{Members, Remote};
use chainring::status::NodeHealth;
use chainring_commands::Level;
use chainring_runtime::transport::Requester;
use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::{Duration, Instant};

/// How long a node may take to answer.
const PATIENCE: Duration = Duration::from_secs(1);

/// How long a command that changes nothing waits for further answers, once it has one.
const GRACE: Duration = Duration::from_millis(100);

/// How long any command waits, also for a resolver.
const LONGEST: Duration = Duration::from_secs(5);

/// How long a node may still hear a peer that has stopped, with a margin.
pub const UNTIL_SILENT: Duration = Duration::from_secs(5);

/// The member lists of the cluster file and of the reachable nodes, merged.
pub struct Known {
    pub members: Members,
    /// The nodes that answered, in the order of their numbers.
    pub answering: Vec<(u32, Remote)>,
}

impl Known {
    /// Fetches the member list of each node in `file`, which was read from `path`.
    pub fn ask(path: &Path, file: &ClusterFile) -> Self {
        Self::within(path, file, LONGEST)
    }

    /// Like [`Self::ask`], but waits only for `grace` after the first answer.
    fn within(path: &Path, file: &ClusterFile, grace: Duration) -> Self {
        let cluster = file.cluster();
        let mut members = file.members();
        let keys = cluster.keys(base_of(path)).unwrap_or_default();
        let (answer, answers) = mpsc::sync_channel(cluster.nodes.len());
        for node in cluster.nodes.iter().filter(|_| !keys.is_empty()) {
            let (id, udp) = (node.id, file.tuning().addresses(node).udp);
            let (requester, answer) = (Requester::new(keys.clone()), answer.clone());
            // The thread is not joined, since a name lookup may block for long.
            std::thread::spawn(move || {
                Remote::ask(&requester, &udp, PATIENCE).map(|remote| answer.send((id, remote)).ok())
            });
        }
        drop(answer);
        let (mut end, mut answering) = (Instant::now() + LONGEST, Vec::new());
        while let Ok((id, remote)) = answers.recv_timeout(end.duration_since(Instant::now())) {
            if remote.is_of(&members) {
                end = end.min(Instant::now() + grace);
                answering.push((id, remote));
            }
        }
        answering.sort_by_key(|(id, _)| *id);
        answering.iter().for_each(|(_, remote)| members.merge(remote.members()));
        Known { members, answering }
    }

    /// Adds the lists that the nodes have saved on this machine. A node never writes its cluster
    /// file, so the file can be older than they are.
    fn add_saved_lists(&mut self, path: &Path, file: &ClusterFile) {
        let dirs = file.nodes.iter().map(|node| node.directory(base_of(path)));
        dirs.filter_map(|dir| Members::load(&dir).ok()?).for_each(|it| self.members.merge(&it));
    }

    /// Returns the cluster file, updated from the merged list.
    fn applied_to(&self, path: &Path, file: &ClusterFile) -> Result<ClusterFile, String> {
        file.with_members(&self.members).map_err(|why| {
            format!("{} does not fit the nodes that the cluster knows: {why}", path.display())
        })
    }

    /// Returns whether a node answered.
    pub fn answers(&self, id: u32) -> bool {
        self.answering.iter().any(|(other, _)| *other == id)
    }

    /// Finds a running node whose file sets `min-copies` above a chain's default in a file without
    /// that setting. Returns the node's number and its value.
    ///
    /// `forget` and `replace` can write that setting. A file does not get it if it learns of such a
    /// removal and of a later chain at once.
    pub fn higher_min_copies(&self, file: &ClusterFile, chain: u32) -> Option<(u32, u32)> {
        if file.min_copies.is_some() || file.protocol != Protocol::Chain {
            return None;
        }
        // A node need not hand out its file. `status` then reports a difference.
        let setting = |node: &Remote| ClusterFile::parse(node.file().ok()?).ok()?.min_copies;
        std::thread::scope(|scope| {
            let asked = (self.answering.iter())
                .map(|(id, node)| scope.spawn(move || Some((*id, setting(node)?))));
            let settings = Vec::from_iter(asked).into_iter().filter_map(|it| it.join().ok()?);
            let higher = settings.filter(|(_, copies)| *copies as usize > file.copies(chain));
            higher.max_by_key(|(_, copies)| *copies)
        })
    }

    /// Asks one node to take these members, and passes them on to the others. Returns how many
    /// took them.
    ///
    /// The node with the lowest number is asked first. So of two commands that give one number to
    /// two nodes at the same time, one fails. If it keeps refusing a removal, or lacks the
    /// voters, it may be cut off, and the others are asked.
    fn tell(&self, members: &Members, has_removal: bool) -> Result<usize, String> {
        let Some(((id, first), others)) = self.answering.split_first() else { return Ok(0) };
        let start = Instant::now();
        // An attempt whose outcome is open can take effect after a later one was refused.
        let is_open = Cell::new(false);
        let tell = |node: &Remote| {
            let told = tell_members(node, members);
            told.inspect_err(|why| is_open.set(is_open.get() || may_take_effect(why)))
        };
        while let Err(why) = tell(first) {
            let may_pass = has_removal && !says(&why, TOO_LATE) || says(&why, NOT_AGREED);
            if may_pass && start.elapsed() < UNTIL_SILENT {
                std::thread::sleep(GRACE);
            } else if may_pass && others.iter().any(|(_, other)| tell(other).is_ok()) {
                break;
            } else {
                return Err(explain(*id, why, is_open.get()));
            }
        }
        Ok(self.relay(members))
    }

    /// Passes on members that one node has taken. Returns how many nodes have them now.
    pub fn relay(&self, members: &Members) -> usize {
        self.answering.iter().filter(|(_, node)| node.relay(members).is_ok()).count()
    }
}

/// Reads a cluster file, and applies the running nodes' member lists in memory only.
pub fn current(path: &Path) -> Result<ClusterFile, String> {
    let file = file::load(path)?;
    // If the lists conflict with the file, use the file alone. `status` reports the difference.
    let applied = Known::within(path, &file, GRACE).applied_to(path, &file);
    Ok(applied.unwrap_or(file))
}

/// Gets a cluster file from the node at this address, or what it lacks if it exists. Returns its
/// path.
pub fn fetch(file: &Path, from: &Address) -> Result<PathBuf, String> {
    let keys = config::read_keys(base_of(file)).map_err(|error| match error {
        KeysError::Missing { path } => {
            format!("{} is missing: copy it from a machine of the cluster", path.display())
        }
        error => error.to_string(),
    })?;
    let remote = Remote::ask(&Requester::new(keys), from, LONGEST).map_err(|why| {
        format!(
            "{why}. Check that a node runs with udp = \"{from}\", that it has the same {KEY_FILE}, \
             and that UDP passes from here"
        )
    })?;
    let _lock = file::lock(file)?;
    let own = if file.exists() { file::load(file)? } else { file::parse(remote.file()?, file)? };
    if !remote.is_of(&own.members()) {
        return Err(format!("{} describes another cluster than that at {from}", file.display()));
    }
    file::save(file, &own.with_members(remote.members())?)?;
    if !own.cluster().users.is_empty() {
        file::open_to_all(file).inspect(|note| say!("{note}"));
    }
    Ok(file.to_path_buf())
}

/// A change of the nodes of a cluster, under the lock of its file.
pub struct Change<'a> {
    path: &'a Path,
    _lock: std::fs::File,
    pub known: Known,
    /// The file, updated from the running nodes' member lists.
    pub file: ClusterFile,
    /// The cluster as the file had it.
    pub as_read: ClusterFile,
}

impl<'a> Change<'a> {
    /// Locks a cluster file, asks its nodes, and writes into it what it lacks. That completes a
    /// command that was interrupted after it had told a node.
    pub fn begin(path: &'a Path) -> Result<Self, String> {
        let lock = file::lock(path)?;
        let mut file = file::load(path)?;
        let as_read = file.clone();
        loop {
            let mut known = Known::ask(path, &file);
            if known.answering.is_empty() {
                known.add_saved_lists(path, &file);
            }
            let applied = known.applied_to(path, &file)?;
            if applied.text() == file.text() {
                if !known.answering.is_empty() || file.text() != as_read.text() {
                    file::save(path, &file)?; // also shows that the file can take the change
                }
                return Ok(Change { path, _lock: lock, known, file, as_read });
            }
            file = applied; // it may name nodes that were not asked yet
        }
    }

    /// Returns whether a node of this number was removed earlier.
    pub fn has_removed(&self, id: u32) -> bool {
        self.file.node(id).is_err() && (1..=self.file.given_out.node).contains(&id)
    }

    /// Tells the running nodes of a newer file, and writes it. Nodes that it lacks are forgotten.
    /// Returns how many nodes accepted the change.
    ///
    /// # Errors
    /// When the file cannot be written, or the nodes refuse the change.
    pub fn commit(&self, newer: &ClusterFile) -> Result<usize, String> {
        self.check_readable(newer)?;
        let (members, has_removal) = self.members_of(newer);
        let told = self.known.tell(&members, has_removal)?;
        let rebased = (told > 0).then(|| self.rebased(newer)).flatten();
        file::save(self.path, rebased.as_ref().unwrap_or(newer)).map(|()| told)
    }

    /// Returns a newer file as it would be if this command had begun after those that have added or
    /// removed nodes meanwhile, if there are any. The order matters, because a removal may write
    /// `min-copies`, which then holds for a chain that is added later.
    fn rebased(&self, newer: &ClusterFile) -> Option<ClusterFile> {
        let now = Known::within(self.path, newer, GRACE).members;
        if newer.with_members(&now).ok()?.nodes == newer.nodes {
            return None;
        }
        let mut earlier = self.file.members();
        let removed = newer.nodes.iter().filter(|node| now.has_forgotten(node));
        removed.for_each(|node| earlier.forget(node));
        let rebased = self.file.with_members(&earlier).ok()?.with_members(&now).ok()?;
        // The nodes accept a chain that is too short for the new value only before the removal.
        let is_long_enough = |chain| rebased.nodes_of(chain).count() >= rebased.copies(chain);
        let mut added = rebased.chains().skip(self.file.chains().count());
        added.all(is_long_enough).then(|| rebased.clone())
    }

    /// Refuses a newer file that a running node of an earlier release could not read.
    fn check_readable(&self, newer: &ClusterFile) -> Result<(), String> {
        let is_old = |it: NodeHealth| it.supported_feature_level < Some(Level::FOUR.number());
        if newer.has_default_copies()
            && !self.file.has_default_copies()
            && super::chains::healths(&self.file).any(is_old)
        {
            return Err("the chains differ in their default of min-copies, and a node of an \
                        earlier release cannot keep that: upgrade the nodes that run, and try again"
                .to_string());
        }
        Ok(())
    }

    /// Returns the members of a newer file, and whether it forgets any node.
    fn members_of(&self, newer: &ClusterFile) -> (Members, bool) {
        let mut members = newer.members();
        let is_gone = |node: &&NodeConfig| newer.cluster().node(node.id).is_err();
        let gone: Vec<_> = self.file.nodes.iter().filter(is_gone).collect();
        gone.iter().for_each(|node| members.forget(node));
        (members, !gone.is_empty())
    }
}

/// Describes for the user why node `id` is not known to have a change, after a single attempt.
pub fn unconfirmed(id: u32, why: Unconfirmed) -> String {
    let is_open = may_take_effect(&why);
    explain(id, why, is_open)
}

fn explain(id: u32, why: Unconfirmed, is_open: bool) -> String {
    let why = why.why();
    match is_open {
        true => format!(
            "node {id} has not confirmed the change, and it may still take effect: run the \
             command again ({why})"
        ),
        false => format!("node {id} does not take the change: {why}"),
    }
}

/// Returns whether a node has refused with these words.
fn says(why: &Unconfirmed, words: &str) -> bool {
    matches!(why, Unconfirmed::Refused(why) if why.contains(words))
}

fn may_take_effect(why: &Unconfirmed) -> bool {
    matches!(why, Unconfirmed::Unanswered(_)) || says(why, NOT_AGREED)
}

/// Describes for the user how far a change has spread, given that `told` nodes accepted it.
pub fn spread(told: usize) -> String {
    match told {
        0 => "No running node was reached. The nodes that use this file read the change from it, \
              and pass it on."
            .to_string(),
        1 => "1 running node has the change, and passes it on.".to_string(),
        told => format!("{told} running nodes have the change, and pass it on."),
    }
}
