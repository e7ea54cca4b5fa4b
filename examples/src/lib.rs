//! A cluster of real processes in a temporary directory, for examples and measurements.

use chainring::config;
use chainring::local::processes::{CLUSTER_FILE, How, Processes};
use chainring_client::Connection;
use redis::RedisResult;
use rustix::process::{Signal, kill_process};
use std::error::Error;
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// How long a client waits for anything.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// What a program here comes to, or why it does not.
pub type Anything<T> = Result<T, Box<dyn Error>>;

/// The built `chainring` beside the program that runs.
///
/// # Errors
/// When it is not there.
pub fn program() -> Anything<PathBuf> {
    let program = std::env::current_exe()?.with_file_name("chainring");
    if !program.exists() {
        let wanted = program.display();
        return Err(format!("there is no {wanted}: build it with `cargo build --release`").into());
    }
    Ok(program)
}

/// Sets its flag when it goes, so that load ends also where something failed.
pub struct Stop<'a>(pub &'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A cluster of processes; dropping it kills them.
pub struct Cluster {
    program: PathBuf,
    resp: Vec<SocketAddr>,
    nodes: Processes,
    // The last field, so that it is removed when it is not used any more.
    dir: tempfile::TempDir,
}

impl Cluster {
    /// Makes a cluster of so many nodes in one chain, and starts them.
    ///
    /// # Errors
    /// When it cannot be made, or a node does not start.
    pub fn start(program: &Path, nodes: usize) -> Anything<Self> {
        Self::start_of(program, &["chain"], nodes)
    }

    /// Makes a cluster of so many nodes, as `chainring cluster` with these arguments does, and
    /// starts them.
    ///
    /// # Errors
    /// When it cannot be made, or a node does not start.
    pub fn start_of(program: &Path, arguments: &[&str], nodes: usize) -> Anything<Self> {
        let dir = tempfile::tempdir()?;
        let mut command = Command::new(program);
        command.arg("cluster").args(arguments);
        command.args(["--only-init", "--resp-port", "0", "--nodes"]);
        command.arg(nodes.to_string()).arg("--dir").arg(dir.path());
        if !command.stdout(Stdio::null()).status()?.success() {
            return Err("the cluster could not be made".into());
        }
        let program = program.to_path_buf();
        let how = How { program: Some(program.clone()), ..How::default() };
        let processes = Processes::new(dir.path(), how);
        let mut cluster = Cluster { program, resp: Vec::new(), nodes: processes, dir };
        cluster.read_addresses()?;
        cluster.nodes.start((0..nodes).map(id))?;
        Ok(cluster)
    }

    /// Adds a node, starts it, and waits until it serves.
    ///
    /// # Errors
    /// When any of that cannot be done.
    pub fn join(&mut self) -> Anything<()> {
        let mut command = Command::new(&self.program);
        command.arg("join").arg("--config").arg(self.file()).stdout(Stdio::null());
        if !command.status()?.success() {
            return Err("no node could be added".into());
        }
        self.read_addresses()?;
        Ok(self.nodes.start([id(self.resp.len() - 1)])?)
    }

    /// Where a node's front door is.
    pub fn address(&self, node: usize) -> SocketAddr {
        self.resp[node]
    }

    /// A connection to a node's front door.
    ///
    /// # Errors
    /// When no process listens there.
    pub fn connect(&self, node: usize) -> RedisResult<Connection> {
        chainring_client::connect(self.resp[node], PATIENCE)
    }

    /// Writes so many keys, by [`name`], with values of so many bytes, through all nodes.
    ///
    /// # Errors
    /// When one cannot be written.
    pub fn fill(&self, keys: u64, value_bytes: usize) -> Anything<()> {
        /// How many keys a pipeline writes.
        const BATCH: u64 = 1000;
        let value = "0".repeat(value_bytes);
        let count = self.resp.len() as u64;
        std::thread::scope(|scope| {
            let filling: Vec<_> = (0..count)
                .map(|node| {
                    let value = &value;
                    let mut connection = self.connect(node as usize)?;
                    Ok(scope.spawn(move || -> RedisResult<()> {
                        for first in (node * BATCH..keys).step_by((count * BATCH) as usize) {
                            let mut pipe = redis::pipe();
                            for number in first..(first + BATCH).min(keys) {
                                pipe.set(name(number), value).ignore();
                            }
                            pipe.exec(&mut connection)?;
                        }
                        Ok(())
                    }))
                })
                .collect::<RedisResult<_>>()?;
            for filled in filling {
                filled.join().map_err(|_| "a client panicked")??;
            }
            Ok(())
        })
    }

    /// Sends SIGKILL to a node, and does not wait for its end.
    ///
    /// # Errors
    /// When it cannot be killed.
    pub fn kill(&mut self, node: usize) -> io::Result<()> {
        let process = self.nodes.pid(id(node)).ok_or(io::ErrorKind::NotFound)?;
        Ok(kill_process(process, Signal::KILL)?)
    }

    /// Sends SIGTERM to a node, and waits for its end.
    ///
    /// # Errors
    /// When it does not run.
    pub fn terminate(&mut self, node: usize) -> io::Result<()> {
        let process = self.nodes.pid(id(node)).ok_or(io::ErrorKind::NotFound)?;
        kill_process(process, Signal::TERM)?;
        while !self.nodes.has_ended(id(node)) {
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }

    /// Starts a node again that was killed, and waits until it serves. Returns what it has logged
    /// until then.
    ///
    /// # Errors
    /// When it does not start.
    pub fn restart(&mut self, node: usize) -> Anything<String> {
        self.nodes.kill(id(node))?;
        let log = self.nodes.log(id(node));
        File::create(&log)?;
        self.nodes.start([id(node)])?;
        Ok(std::fs::read_to_string(log)?)
    }

    /// What `chainring status --json` says.
    ///
    /// # Errors
    /// When it says nothing.
    pub fn status(&self) -> Anything<serde_json::Value> {
        let mut command = Command::new(&self.program);
        let said = command.args(["status", "--json", "--dir"]).arg(self.dir.path()).output()?;
        Ok(serde_json::from_slice(&said.stdout)?)
    }

    /// Ends all nodes, so that their stores can be read.
    ///
    /// # Errors
    /// When one cannot be ended.
    pub fn stop(&mut self) -> io::Result<()> {
        let mut running: Vec<_> = (0..self.resp.len()).map(id).collect();
        running.retain(|id| self.nodes.pid(*id).is_some());
        running.into_iter().try_for_each(|id| self.nodes.kill(id)).map_err(io::Error::other)
    }

    /// The cluster file.
    pub fn file(&self) -> PathBuf {
        self.dir.path().join(CLUSTER_FILE)
    }

    fn read_addresses(&mut self) -> Anything<()> {
        let nodes = config::Cluster::read(&self.file())?.nodes;
        self.resp = nodes.iter().map(|node| node.resp).collect();
        Ok(())
    }
}

/// The number of a node in the cluster file, which counts from 1.
fn id(node: usize) -> u32 {
    node as u32 + 1
}

/// The key of this number.
pub fn name(number: u64) -> String {
    format!("key:{number:012}")
}
