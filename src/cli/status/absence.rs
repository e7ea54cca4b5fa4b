//! What is known of the nodes that could not be asked, so that an operator is told to start only
//! those that do not run.
//!
//! The evidence is how the connection failed, whether peers hear the node, and, on its own machine,
//! whether a process has locked its stores.

use super::words::{nodes, note};
use crate::cli::common::failure::{Cause, Failure};
use chainring::config::NodeConfig;
use chainring_model::coordinator::RECOVERY_GAP;
use chainring_runtime::store::DATA;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::UdpSocket;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The nodes that could not be asked, by their numbers.
#[derive(Debug, Default, Serialize)]
#[serde(transparent)]
pub struct Absences {
    nodes: BTreeMap<u32, Absence>,
    /// The actors of running nodes that the cluster file lacks.
    #[serde(skip)]
    unlisted: BTreeSet<u32>,
}

/// The evidence about one unreachable node.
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
    /// Returns whether the node is presumed to be running.
    fn is_alive(&self) -> bool {
        let is_gone = self.cause == Cause::NotListening && self.holds_stores == Some(false);
        !is_gone && self.heard_by_peers.unwrap_or(self.cause.is_refusal())
    }

    /// Returns advice on the node, or `None` if it only needs to be started.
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
    /// Starts with the actors of running nodes that the cluster file lacks.
    pub fn with_unlisted(unlisted: BTreeSet<u32>) -> Self {
        Absences { nodes: BTreeMap::new(), unlisted }
    }

    /// Returns whether an actor runs in a node that the cluster file lacks.
    pub fn is_unlisted(&self, actor: u32) -> bool {
        self.unlisted.contains(&actor)
    }

    /// Adds a node. `base` is the directory of the cluster file, if that is known.
    pub fn add(
        &mut self,
        node: &NodeConfig,
        Failure { cause, why }: Failure,
        heard_by_peers: Option<bool>,
        base: Option<&Path>,
    ) {
        let holds_stores = base.and_then(|base| holds_stores(node, base));
        self.nodes.insert(node.id, Absence { cause, why, heard_by_peers, holds_stores });
    }

    /// Returns whether an unreachable node is presumed to be running.
    pub fn is_alive(&self, node: u32) -> bool {
        self.nodes.get(&node).is_some_and(Absence::is_alive)
    }

    /// Returns whether a node is presumed running only on the word of its peers, which take a
    /// moment to notice a failure.
    pub fn rests_on_peers(&self) -> bool {
        self.nodes.values().any(|absence| absence.is_alive() && !absence.cause.is_refusal())
    }

    /// Returns the advice on these nodes, while clients are served in a view of this epoch.
    pub fn notes(&self, absent: &BTreeSet<u32>, epoch: u64) -> Vec<String> {
        let (stopped, unless, others) = self.sorted(absent);
        let advice = |verb, them, disks| match epoch > RECOVERY_GAP {
            true => format!(
                "{verb} down: `replace` {them} if {disks} lost or `recover` gave {them} up, and \
                 start {them} otherwise"
            ),
            false => {
                format!("{verb} down: start {them}{unless}, or `replace` {them} if {disks} lost")
            }
        };
        let (one, several) =
            (advice("is", "it", "its disk is"), advice("are", "them", "their disks are"));
        let outdated = (!self.unlisted.is_empty()).then(|| {
            "this cluster file lacks a running node: use the current file and key".to_string()
        });
        note(&stopped, &one, &several).into_iter().chain(others).chain(outdated).collect()
    }

    /// Returns the advice on these nodes while clients are not served, as the end of a sentence.
    pub fn remedy(&self, absent: &BTreeSet<u32>) -> String {
        let (stopped, unless, others) = self.sorted(absent);
        let start = (!stopped.is_empty()).then(|| format!(", start {}{unless}", nodes(&stopped)));
        start.into_iter().chain(others.iter().map(|other| format!("; {other}"))).collect()
    }

    /// Groups the nodes by advice. Returns those to start, a caveat about them, and a sentence for
    /// each other group.
    fn sorted(&self, absent: &BTreeSet<u32>) -> (BTreeSet<u32>, &'static str, Vec<String>) {
        let mut by_advice = BTreeMap::<_, BTreeSet<u32>>::new();
        for node in absent {
            by_advice
                .entry(self.nodes.get(node).and_then(Absence::advice))
                .or_default()
                .insert(*node);
        }
        let stopped = by_advice.remove(&None).unwrap_or_default();
        // A node listens only when it has opened its stores, which other machines cannot see.
        let is_elsewhere = |node| self.nodes.get(node).is_some_and(|it| it.holds_stores.is_none());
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
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap_or_default();
    let names: Vec<_> = files.map(|file| lock_name(file.dev(), file.ino(), &mounts)).collect();
    let locks = fs::read_to_string("/proc/locks").ok().filter(|_| !names.is_empty())?;
    let mut locks = locks.lines().filter(|lock| lock.contains("FLOCK"));
    Some(locks.any(|lock| names.iter().any(|name| lock.contains(name))))
}

/// Returns a file's name in the list of locks, which has the device of its mount. Some file
/// systems, such as btrfs, report another device for their files; then only the inode is known.
fn lock_name(device: u64, inode: u64, mounts: &str) -> String {
    let (major, minor) = (rustix::fs::major(device as _), rustix::fs::minor(device as _));
    let mounted = format!("{major}:{minor}");
    if mounts.lines().any(|mount| mount.split(' ').nth(2) == Some(&mounted)) {
        format!(" {major:02x}:{minor:02x}:{inode} ")
    } else {
        format!(":{inode} ")
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_same_inode_on_another_volume_is_another_file() {
        let mounts = "30 1 0:42 / /a rw - tmpfs none rw\n31 1 0:43 / /b rw - tmpfs none rw";
        let lock = "1: FLOCK  ADVISORY  WRITE 900 00:2a:7 0 EOF";
        let is_locked = |minor| lock.contains(&lock_name(rustix::fs::makedev(0, minor), 7, mounts));
        assert_eq!([42, 43, 99].map(is_locked), [true, false, true]);
    }
}
