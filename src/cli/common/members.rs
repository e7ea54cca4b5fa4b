//! Keeps a cluster file and the running nodes in step: commands ask the nodes what the file lacks,
//! and tell them what they have changed in it.
//!
//! That needs the cluster's key, and a way to the nodes' UDP ports. Without them a command has the
//! file alone.

use super::file::{self, base_of};
use chainring::address::Address;
use chainring::config::{self, Cluster, KEY_FILE, KeysError, NodeConfig, Tuning};
use chainring::members::{Members, Remote};
use chainring_runtime::transport::Requester;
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
    /// Fetches the member list of each node in `text`, the contents of `file`.
    pub fn ask(file: &Path, text: &str) -> Result<Self, String> {
        Self::within(file, text, LONGEST)
    }

    /// Like [`Self::ask`], but waits only for `grace` after the first answer.
    fn within(file: &Path, text: &str, grace: Duration) -> Result<Self, String> {
        let cluster = file::parse(text, file)?;
        let tuning = Tuning::parse(text).map_err(|error| file::explain(&error, file))?;
        let mut members = Members::of(&cluster, &tuning);
        let keys = cluster.keys(base_of(file)).unwrap_or_default();
        let (answer, answers) = mpsc::sync_channel(cluster.nodes.len());
        for node in cluster.nodes.iter().filter(|_| !keys.is_empty()) {
            let (id, udp) = (node.id, tuning.addresses(node).udp);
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
        Ok(Known { members, answering })
    }

    /// Returns the text of the cluster file, updated from the merged list.
    pub fn applied_to(&self, file: &Path, text: &str) -> Result<String, String> {
        self.members.apply(text).map_err(|why| {
            format!("{} does not fit the nodes that the cluster knows: {why}", file.display())
        })
    }

    /// Returns whether a node answered.
    pub fn answers(&self, id: u32) -> bool {
        self.answering.iter().any(|(other, _)| *other == id)
    }

    /// Asks one node to take these members, and passes them on to the others. Returns how many
    /// took them.
    ///
    /// The node with the lowest number is asked first. So of two commands that give one number to
    /// two nodes at the same time, one fails. If it keeps refusing a removal, it may be cut off,
    /// and the others are asked.
    fn tell(&self, members: &Members, has_removal: bool) -> Result<usize, String> {
        let Some(((id, first), others)) = self.answering.split_first() else { return Ok(0) };
        let start = Instant::now();
        while let Err(why) = first.tell(members) {
            if has_removal && start.elapsed() < UNTIL_SILENT {
                std::thread::sleep(GRACE);
            } else if has_removal && others.iter().any(|(_, other)| other.tell(members).is_ok()) {
                break;
            } else {
                return Err(format!("node {id} does not take the change: {why}"));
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
pub fn current(file: &Path) -> Result<Cluster, String> {
    let (text, cluster) = file::read_text(file)?;
    // If the lists conflict with the file, use the file alone. `status` reports the difference.
    let applied = Known::within(file, &text, GRACE)?.members.apply(&text);
    applied.map_or(Ok(cluster), |text| file::parse(&text, file))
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
    let _lock = file.exists().then(|| file::lock(file)).transpose()?;
    let text = if file.exists() { file::read_text(file)?.0 } else { remote.file()? };
    if !remote.is_of(&Members::of_file(&text)?) {
        return Err(format!("{} describes another cluster than that at {from}", file.display()));
    }
    write(file, &remote.members().apply(&text)?)?;
    if file::read(file).is_ok_and(|cluster| !cluster.users.is_empty()) {
        file::open_to_all(file).inspect(|note| say!("{note}"));
    }
    Ok(file.to_path_buf())
}

/// A change of the nodes of a cluster, under the lock of its file.
pub struct Change<'a> {
    file: &'a Path,
    _lock: std::fs::File,
    pub known: Known,
    /// The file's text, updated from the running nodes' member lists.
    pub text: String,
    pub cluster: Cluster,
    /// The cluster as the file had it.
    pub as_read: Cluster,
}

impl<'a> Change<'a> {
    /// Locks a cluster file, asks its nodes, and writes into it what it lacks. That completes a
    /// command that was interrupted after it had told a node.
    pub fn begin(file: &'a Path) -> Result<Self, String> {
        let lock = file::lock(file)?;
        let (mut text, as_read) = file::read_text(file)?;
        loop {
            let known = Known::ask(file, &text)?;
            let applied = known.applied_to(file, &text)?;
            if applied == text {
                let cluster = file::parse(&text, file)?;
                if !known.answering.is_empty() {
                    write(file, &text)?; // also shows that the file can take the change
                }
                return Ok(Change { file, _lock: lock, known, text, cluster, as_read });
            }
            text = applied; // it may name nodes that were not asked yet
        }
    }

    /// Returns whether a node of this number was removed earlier.
    pub fn has_removed(&self, id: u32) -> bool {
        self.cluster.node(id).is_err() && (1..=self.cluster.given_out.node).contains(&id)
    }

    /// Writes `text` to the file, and tells the running nodes. Nodes missing from `text` are
    /// forgotten. Returns how many nodes accepted the change.
    ///
    /// # Errors
    /// When the file cannot be written, or the nodes refuse the change.
    pub fn commit(&self, text: &str) -> Result<usize, String> {
        let (members, has_removal) = self.members_of(text)?;
        let told = self.known.tell(&members, has_removal)?;
        write(self.file, text).map(|()| told)
    }

    /// Commits a text that lacks a chain without keys. Its nodes run, and need no check. They exit
    /// when they hear of it, so the first of the remaining nodes has to take it before.
    pub fn commit_unchecked(&self, text: &str) -> Result<usize, String> {
        let (newer, members) = (file::parse(text, self.file)?, self.members_of(text)?.0);
        let mut remaining = self.known.answering.iter().filter(|(id, _)| newer.node(*id).is_ok());
        if let Some((id, first)) = remaining.next() {
            let taken = first.relay(&members);
            taken.map_err(|why| format!("node {id} does not take the change: {why}"))?;
        }
        let told = self.known.relay(&members);
        write(self.file, text).map(|()| told)
    }

    /// Returns the members of a new text, and whether it forgets any node.
    fn members_of(&self, text: &str) -> Result<(Members, bool), String> {
        let (newer, mut members) = (file::parse(text, self.file)?, Members::of_file(text)?);
        let is_gone = |node: &&NodeConfig| newer.node(node.id).is_err();
        let gone: Vec<_> = self.cluster.nodes.iter().filter(is_gone).collect();
        gone.iter().for_each(|node| members.forget(node));
        Ok((members, !gone.is_empty()))
    }
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    config::write(file, text).map_err(|error| format!("cannot write {}: {error}", file.display()))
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
