//! The option `--network`, and the simulated network of `chainring cluster`.
//!
//! Nodes reach that network through cluster files of their own. While `chainring cluster` holds
//! [`LOCK`], `chainring node` takes such a file in place of the common one. So a node that joins or
//! is restarted by hand needs no other command than usual.

use super::file::{self, CLUSTER_FILE};
use chainring::files::{Access, Output};
use chainring::local::links::Links;
use chainring::local::network::{Network, Traffic};
use clap::Args;
use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const LOCK: &str = "network.lock";

/// How long a node that has just joined waits for its file.
const PATIENCE: Duration = Duration::from_secs(10);

/// How long a node waits for its file to be as new as the cluster file.
const REFRESH: Duration = Duration::from_secs(1);

// A doc comment here would become a command's help.
#[derive(Args, Clone, Copy, Debug)]
pub struct NetworkArgs {
    /// Simulate a network between the nodes: `zones` (a round trip of 1 ms), `regions` (30 ms) or
    /// `narrow` (100 Mbit/s). Settings may follow, as in
    /// `regions,rtt=80ms,jitter=1ms,loss=1%,rate=50Mbit,queue=500kB`.
    #[arg(long, value_name = "PROFILE")]
    pub network: Option<Network>,
}

/// The simulated network of the cluster in a directory. Dropping it removes its files.
pub struct Simulation {
    links: Links,
    cluster_file: PathBuf,
    /// The text of that file when it was last read.
    text: String,
    written: BTreeSet<PathBuf>,
    _lock: File,
}

impl Simulation {
    /// Connects the nodes of the cluster file in `dir`.
    pub fn start(network: Network, dir: &Path) -> Result<Self, String> {
        let path = dir.join(LOCK);
        let lock = File::create(&path).and_then(|file| file.lock().map(|()| file));
        let mut this = Simulation {
            links: Links::over(Some(network), fastrand::u64(..))?,
            cluster_file: dir.join(CLUSTER_FILE),
            text: String::new(),
            _lock: lock.map_err(|error| format!("cannot lock {}: {error}", path.display()))?,
            written: BTreeSet::from([path]),
        };
        this.follow().map(|()| this)
    }

    /// Passes a change of the cluster file on to the nodes' files. Each change fails at most once.
    pub fn follow(&mut self) -> Result<(), String> {
        match chainring::files::read_text(&self.cluster_file) {
            Ok(text) if text != self.text => self.text = text,
            // An editor may be replacing the file.
            _ => return Ok(()),
        }
        let file = file::parse(self.text.clone(), &self.cluster_file)?;
        let cluster = file.cluster();
        let mut nodes = cluster.nodes.iter();
        if let Some(far) = nodes.find(|it| !(it.udp.is_ipv4() && it.udp.ip().is_loopback())) {
            return Err(format!(
                "--network connects only nodes at 127.0.0.1: change `udp` of node {} in {}",
                far.id,
                self.cluster_file.display()
            ));
        }
        self.links.lay(cluster)?;
        for node in &cluster.nodes {
            let text = self.links.rewrite(node.id, &self.text)?;
            let path = own_file(&self.cluster_file, node.id);
            // It may hold hashes of passwords.
            Output::create(&path, Access::Secret)
                .and_then(|mut out| out.write_all(text.as_bytes()).and_then(|()| out.finish()))
                .map_err(|error| format!("cannot write {}: {error}", path.display()))?;
            self.written.insert(path);
        }
        Ok(())
    }

    /// Returns what the network has been given so far.
    pub fn traffic(&self) -> Traffic {
        self.links.traffic()
    }
}

impl Drop for Simulation {
    fn drop(&mut self) {
        // Without the lock, a file that is left has no effect.
        self.written.iter().for_each(|path| _ = fs::remove_file(path));
    }
}

/// Returns the file that a node takes in place of `cluster_file`, if that cluster runs on a
/// simulated network.
pub fn file_for(cluster_file: &Path, node: u32) -> Result<Option<PathBuf>, String> {
    let is_held = |lock: File| matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock));
    if !cluster_file.ends_with(CLUSTER_FILE)
        || !File::open(cluster_file.with_file_name(LOCK)).is_ok_and(is_held)
    {
        return Ok(None);
    }
    let (own, start) = (own_file(cluster_file, node), Instant::now());
    // `move` or an editor may just have changed the cluster file. Touching it rewrites nothing.
    let modified = |path: &Path| fs::metadata(path).and_then(|it| it.modified()).ok();
    while modified(&own) < modified(cluster_file) && start.elapsed() < REFRESH {
        std::thread::sleep(Duration::from_millis(20));
    }
    while !own.exists() {
        if start.elapsed() > PATIENCE {
            return Err(format!(
                "`chainring cluster --network` has not written {}; see its output",
                own.display()
            ));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    Ok(Some(own))
}

fn own_file(cluster_file: &Path, node: u32) -> PathBuf {
    cluster_file.with_file_name(format!("network-{node}.toml"))
}
