//! What is known of the nodes that could not be asked, so that an operator is told to start only
//! those that do not run.
//!
//! Three things tell: how the connection failed, whether the node's peers hear it, and, on the
//! node's own machine, whether a process holds its stores.

use super::words::{nodes, note};
use crate::cli::common::failure::{Cause, Failure};
use chainring::config::NodeConfig;
use chainring_runtime::store::DATA;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::UdpSocket;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The nodes that could not be asked, by their numbers.
#[derive(Debug, Default, Serialize)]
pub struct Absences(BTreeMap<u32, Absence>);

/// What is known of one of them.
#[derive(Debug, Serialize)]
struct Absence {
    cause: Cause,
    #[serde(skip)]
    why: String,
    /// Whether its peers hear it; `None` if none that watches it could be asked.
    heard_by_peers: Option<bool>,
    /// Whether a process holds its stores; `None` if they are not on this machine.
    holds_stores: Option<bool>,
}

impl Absence {
    /// Whether it is taken to work.
    fn is_alive(&self) -> bool {
        let is_gone = self.cause == Cause::NotListening && self.holds_stores == Some(false);
        !is_gone && self.heard_by_peers.unwrap_or(self.cause.is_refusal())
    }

    /// What to tell an operator of it, unless that is to start it.
    fn advice(&self) -> Option<&str> {
        match self.cause {
            Cause::NotListening | Cause::NoRoute if self.is_alive() => Some(
                "it runs and its peers hear it, but it cannot be reached from here: check `resp` \
                 in this cluster file, and firewalls",
            ),
            Cause::NotListening if self.holds_stores == Some(true) => Some(
                "a process holds its stores and does not listen at `resp`: it is starting or \
                 stopping, see its log",
            ),
            Cause::NotListening => None,
            _ => Some(&self.why),
        }
    }
}

impl Absences {
    /// Adds a node. `base` is the directory of the cluster file, if that is known.
    pub fn add(
        &mut self,
        node: &NodeConfig,
        Failure { cause, why }: Failure,
        heard_by_peers: Option<bool>,
        base: Option<&Path>,
    ) {
        let holds_stores = base.and_then(|base| holds_stores(node, base));
        self.0.insert(node.id, Absence { cause, why, heard_by_peers, holds_stores });
    }

    /// Whether a node that could not be asked is taken to work.
    pub fn is_alive(&self, node: u32) -> bool {
        self.0.get(&node).is_some_and(Absence::is_alive)
    }

    /// Whether a node is taken to work only because its peers do not miss it, which may take them
    /// a moment.
    pub fn rests_on_peers(&self) -> bool {
        self.0.values().any(|absence| absence.is_alive() && !absence.cause.is_refusal())
    }

    /// What a verdict says of these nodes where clients are served.
    pub fn notes(&self, absent: &BTreeSet<u32>) -> Vec<String> {
        let (stopped, unless, others) = self.sorted(absent);
        let start = note(&stopped, "is down: start it", "are down: start them");
        start.map(|start| start + unless).into_iter().chain(others).collect()
    }

    /// The same where they are not, as the end of a sentence.
    pub fn remedy(&self, absent: &BTreeSet<u32>) -> String {
        let (stopped, unless, others) = self.sorted(absent);
        let start = (!stopped.is_empty()).then(|| format!(", start {}{unless}", nodes(&stopped)));
        start.into_iter().chain(others.iter().map(|other| format!("; {other}"))).collect()
    }

    /// The nodes to start, the doubt about that, and a sentence for each kind of the others.
    fn sorted(&self, absent: &BTreeSet<u32>) -> (BTreeSet<u32>, &'static str, Vec<String>) {
        let mut by_advice = BTreeMap::<_, BTreeSet<u32>>::new();
        for node in absent {
            by_advice.entry(self.0.get(node).and_then(Absence::advice)).or_default().insert(*node);
        }
        let stopped = by_advice.remove(&None).unwrap_or_default();
        // A node listens only when it has opened its stores, which other machines cannot see.
        let is_elsewhere = |node| self.0.get(node).is_some_and(|it| it.holds_stores.is_none());
        let unless = if stopped.iter().any(is_elsewhere) { " unless already starting" } else { "" };
        let others = by_advice.iter();
        let others =
            others.filter_map(|(advice, of)| Some(format!("{}: {}", nodes(of), (*advice)?)));
        (stopped, unless, others.collect())
    }
}

/// Whether a process has locked a store of a node; `None` unless the node belongs on this machine.
///
/// It reads the kernel's list of locks: to try the lock would turn away a node that starts just
/// then.
fn holds_stores(node: &NodeConfig, base: &Path) -> Option<bool> {
    UdpSocket::bind((node.resp.ip(), 0)).ok()?; // only an address of this machine can be bound
    let stores = fs::read_dir(node.directory(base)).ok()?.flatten();
    let files = stores.filter_map(|store| fs::metadata(store.path().join(DATA)).ok());
    // A lock's file is named as `major:minor:inode`. Some file systems report another device.
    let inodes: Vec<_> = files.map(|file| format!(":{} ", file.ino())).collect();
    let locks = fs::read_to_string("/proc/locks").ok().filter(|_| !inodes.is_empty())?;
    let mut locks = locks.lines().filter(|lock| lock.contains("FLOCK"));
    Some(locks.any(|lock| inodes.iter().any(|inode| lock.contains(inode))))
}
