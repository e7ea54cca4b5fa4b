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

/// What a cluster file and the nodes that answer know together.
pub struct Known {
    pub members: Members,
    /// The nodes that answered, in the order of their numbers.
    pub answering: Vec<(u32, Remote)>,
}

impl Known {
    /// Asks all nodes of this text of a cluster file.
    pub fn ask(file: &Path, text: &str) -> Result<Self, String> {
        Self::within(file, text, LONGEST)
    }

    /// The same, but it waits only for `grace` after the first answer.
    fn within(file: &Path, text: &str, grace: Duration) -> Result<Self, String> {
        let cluster = file::parse(text, file)?;
        let tuning = Tuning::parse(text).map_err(|error| file::explain(&error, file))?;
        let mut members = Members::of(&cluster, &tuning);
        let keys = cluster.keys(base_of(file)).unwrap_or_default();
        let (answer, answers) = mpsc::channel();
        for node in cluster.nodes.iter().filter(|_| !keys.is_empty()) {
            let (id, udp) = (node.id, tuning.addresses(node).udp);
            let (requester, answer) = (Requester::new(keys.clone()), answer.clone());
            // It is not joined: a resolver may take longer than anybody wants to wait.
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

    /// The text of the cluster file with all of it.
    pub fn applied_to(&self, file: &Path, text: &str) -> Result<String, String> {
        self.members.apply(text).map_err(|why| {
            format!("{} does not fit the nodes that the cluster knows: {why}", file.display())
        })
    }

    /// Tells these members to the nodes that answered, one after the other. Returns how many took
    /// them.
    ///
    /// # Errors
    /// When the first node does not take them; then no other is told. So of two commands that give
    /// one number to two nodes at the same time, one fails.
    pub fn tell(&self, members: &Members) -> Result<usize, String> {
        let Some(((id, first), others)) = self.answering.split_first() else { return Ok(0) };
        first.tell(members).map_err(|why| format!("node {id} does not take the change: {why}"))?;
        Ok(1 + others.iter().filter(|(_, other)| other.tell(members).is_ok()).count())
    }
}

/// A cluster file with what the running nodes know beyond it. The file stays as it is.
pub fn current(file: &Path) -> Result<Cluster, String> {
    let (text, cluster) = file::read_text(file)?;
    // A file that does not fit is used as it is: `status` then says what differs.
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
    config::write(file, &remote.members().apply(&text)?)
        .map_err(|error| format!("cannot write {}: {error}", file.display()))?;
    Ok(file.to_path_buf())
}

/// A change of the nodes of a cluster, under the lock of its file.
pub struct Change<'a> {
    file: &'a Path,
    _lock: std::fs::File,
    pub known: Known,
    /// The file with what the running nodes know beyond it.
    pub text: String,
    pub cluster: Cluster,
}

impl<'a> Change<'a> {
    /// Locks and reads a cluster file, and asks its nodes.
    pub fn begin(file: &'a Path) -> Result<Self, String> {
        let lock = file::lock(file)?;
        let (mut text, _) = file::read_text(file)?;
        loop {
            let known = Known::ask(file, &text)?;
            let applied = known.applied_to(file, &text)?;
            if applied == text {
                let cluster = file::parse(&text, file)?;
                return Ok(Change { file, _lock: lock, known, text, cluster });
            }
            text = applied; // it may name nodes that were not asked yet
        }
    }

    /// Makes this the text of the file, and tells the running nodes. Those that it lacks are
    /// forgotten. Returns how many nodes took the change.
    ///
    /// # Errors
    /// When the file cannot be written, or the nodes refuse the change.
    pub fn commit(&self, text: &str) -> Result<usize, String> {
        let write = |text| {
            config::write(self.file, text)
                .map_err(|error| format!("cannot write {}: {error}", self.file.display()))
        };
        if !self.known.answering.is_empty() {
            write(&self.text)?; // so that no node is told what the file cannot take
        }
        let (newer, mut members) = (file::parse(text, self.file)?, Members::of_file(text)?);
        let is_gone = |node: &&NodeConfig| newer.node(node.id).is_err();
        self.cluster.nodes.iter().filter(is_gone).for_each(|node| members.forget(node));
        let told = self.known.tell(&members)?;
        write(text).map(|()| told)
    }
}

/// What became of a change that so many nodes took, in a sentence.
pub fn spread(told: usize) -> String {
    match told {
        0 => "No running node was reached. The nodes that use this file read the change from it, \
              and pass it on."
            .to_string(),
        1 => "1 running node has the change, and passes it on.".to_string(),
        told => format!("{told} running nodes have the change, and pass it on."),
    }
}
