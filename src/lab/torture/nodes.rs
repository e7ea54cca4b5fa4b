//! The nodes of a tortured cluster: processes that can be killed, put to sleep, cut off, left
//! without room on their disks, and joined by others.

use super::operator::Operator;
use crate::cli::common::file::{self, CLUSTER_FILE};
use crate::cli::common::plan::Plan;
use crate::cli::coordinators::group::Group;
use crate::cli::{leave, status};
use crate::lab::replay;
use crate::lab::replay::Refinement;
use chainring::config::{self, Cluster, NodeConfig, Protocol, TimeoutsConfig};
use chainring::internal::ClusterFile;
use chainring::internal::DATA_DIFFERS;
use chainring::internal::end_node;
use chainring::local::links::Links;
use chainring::local::network::Network;
use chainring::local::processes::{How, Processes};
use chainring::node::trace::Replayed;
use rustix::io::Errno;
use rustix::process::{Resource, Signal, getrlimit};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The nodes, and the links between them.
pub struct Nodes {
    pub cluster: ClusterFile,
    pub links: Links,
    /// How many exits have been judged.
    pub exits: usize,
    setup: Setup,
    pub doors: Doors,
    pub operator: Operator,
    dir: PathBuf,
    processes: Processes,
    states: BTreeMap<u32, State>,
    /// The nodes whose disks are full, and which may therefore exit.
    full: BTreeSet<u32>,
    /// The nodes whose current process has had a full disk, and may still exit because of it.
    were_full: BTreeSet<u32>,
    /// The nodes that were replaced or forgotten.
    replaced: Vec<u32>,
    /// Complaints about nodes that had crashed before they were killed.
    crashes: Vec<String>,
    /// The first chain's newest epoch for which other coordinators were asked for.
    requested: u64,
    /// The initial number of nodes.
    first: usize,
    /// The IP address for clients, unique to this run. On a shared address, another cluster could
    /// take the port of a node that is down.
    pub home: Ipv4Addr,
}

/// How the nodes are connected and configured.
#[derive(Clone, Copy)]
pub struct Setup {
    /// Whether datagrams pass through links. `move` would tell nodes each other's real addresses.
    pub uses_links: bool,
    pub network: Option<Network>,
    /// Whether each node has 1 GiB, whatever the machine has.
    pub has_fixed_memory: bool,
}

/// The state of a node's process.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum State {
    /// When its process runs.
    Up,
    /// When its process is stopped, as by a machine that sleeps.
    Asleep,
    /// When it has no process.
    Down,
}

/// The nodes' client addresses. Clones share the list.
#[derive(Clone, Default)]
pub struct Doors(Arc<Mutex<Vec<(u32, SocketAddr)>>>);

impl Doors {
    /// Returns each node's number and address.
    pub fn all(&self) -> Vec<(u32, SocketAddr)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Creates a list with one server that is not a Chainring node.
    #[cfg(test)]
    pub fn of(address: SocketAddr) -> Self {
        Doors(Arc::new(Mutex::new(vec![(1, address)])))
    }

    fn set(&self, cluster: &Cluster) {
        self.replace(cluster.nodes.iter().map(|node| (node.id, node.resp)).collect());
    }

    pub fn replace(&self, doors: Vec<(u32, SocketAddr)>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = doors;
    }
}

/// Timeouts above the defaults, so that a busy machine seldom causes a suspicion. The injected
/// faults last longer still.
const TIMEOUTS: TimeoutsConfig = TimeoutsConfig {
    heartbeat: Some(100),
    lease: Some(1000),
    grant: Some(1200),
    suspect: Some(1200),
};

/// How many nodes join in a run.
const NEWCOMERS: usize = 2;

/// The file size limit that simulates a full disk, in bytes. Stores write only beyond this offset.
/// A trace's first record must fit, since a node cannot restart with a trace that lacks it.
const ROOM: u64 = 4096;

/// How long a replaced node may run before it has learned of its removal.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);

impl Nodes {
    /// Makes a cluster in a directory, and starts all of its nodes.
    pub fn start(plan: &Plan, dir: &Path, how: How, seed: u64) -> Result<Self, String> {
        let setup = Setup { uses_links: true, network: None, has_fixed_memory: false };
        Self::start_staggered(plan, dir, how, seed, setup, || Duration::ZERO)
    }

    /// Makes a cluster, and starts each node after a `pause`. The seed picks the first node.
    pub fn start_staggered(
        plan: &Plan,
        dir: &Path,
        how: How,
        seed: u64,
        setup: Setup,
        mut pause: impl FnMut() -> Duration,
    ) -> Result<Self, String> {
        let mut cluster = plan.prepare(dir)?.cluster().clone();
        cluster.timeouts = TIMEOUTS;
        let drawn = getrandom::u32().map_err(|error| format!("got no address: {error}"))?;
        let [_, two, three, four] = drawn.to_be_bytes();
        let home = Ipv4Addr::new(127, two, three, four.clamp(1, 254));
        cluster.nodes.iter_mut().for_each(|node| node.resp.set_ip(home.into()));
        let cluster = file::parse(cluster.to_text(), &dir.join(CLUSTER_FILE))?;
        let how = How { own_files: true, survive_limits: true, ..how };
        let mut nodes = Nodes {
            first: cluster.nodes.len(),
            links: Links::over(setup.network, seed)?,
            setup,
            doors: Doors::default(),
            operator: Operator::new(dir, seed),
            dir: dir.to_path_buf(),
            processes: Processes::new(dir, how),
            states: cluster.nodes.iter().map(|node| (node.id, State::Up)).collect(),
            full: BTreeSet::new(),
            were_full: BTreeSet::new(),
            replaced: Vec::new(),
            crashes: Vec::new(),
            exits: 0,
            requested: 0,
            home,
            cluster,
        };
        nodes.write_cluster_file(&dir.join(CLUSTER_FILE), nodes.cluster.text())?;
        nodes.connect()?;
        nodes.cluster.nodes.iter().try_for_each(|node| nodes.delay_syncs(node.id, 0))?;
        let mut ids = nodes.which_are(State::Up);
        ids.rotate_left(seed as usize % nodes.first);
        let ids = ids.into_iter().inspect(|_| std::thread::sleep(pause()));
        nodes.processes.start(ids)?;
        Ok(nodes)
    }

    /// Creates the missing links, and writes each node's cluster file.
    fn connect(&mut self) -> Result<(), String> {
        self.links.lay(&self.cluster)?;
        for node in &self.cluster.nodes {
            let own = &self.processes.own_file(node.id);
            match self.setup.uses_links {
                true => {
                    self.write_cluster_file(own, &self.links.file_of(node.id, &self.cluster)?)?
                }
                false => write(own, file::load(&self.dir.join(CLUSTER_FILE))?.text())?,
            }
        }
        self.doors.set(&self.cluster);
        Ok(())
    }

    /// Writes a cluster file. A node that joins several chains needs `hash-tags` in it.
    fn write_cluster_file(&self, file: &Path, text: &str) -> Result<(), String> {
        let tags = if self.cluster.chains().count() > 1 { "hash-tags = true\n" } else { "" };
        let limits =
            if self.setup.has_fixed_memory { "\n[limits]\nmemory = \"1GiB\"\n" } else { "" };
        write(file, &format!("{tags}{text}{limits}"))
    }

    /// Returns the nodes in this state, in order.
    pub fn which_are(&self, state: State) -> Vec<u32> {
        let alike = self.states.iter().filter(|(_, it)| **it == state);
        alike.map(|(id, _)| *id).collect()
    }

    /// Returns the number, process id and directory of each node that has a process.
    pub fn running(&self) -> impl Iterator<Item = (u32, u32, PathBuf)> {
        self.cluster.nodes.iter().filter_map(|node| {
            Some((node.id, self.processes.child(node.id)?.id(), node.directory(&self.dir)))
        })
    }

    /// Kills a node, even if it is paused.
    pub fn kill(&mut self, id: u32) -> Result<(), String> {
        self.states.insert(id, State::Down);
        self.end_process(id)
    }

    /// Kills a node's process, and notes if that had ended by itself.
    fn end_process(&mut self, id: u32) -> Result<(), String> {
        let earlier = end_node(&mut self.processes, id)?;
        let complaint = earlier.and_then(|status| self.judge_exit(id, status));
        self.crashes.extend(complaint);
        Ok(())
    }

    /// Starts a node if it is down, and does not wait until it serves.
    pub fn restart(&mut self, id: u32) -> Result<(), String> {
        if self.processes.pid(id).is_some() {
            return Ok(());
        }
        self.states.insert(id, State::Up);
        self.were_full.remove(&id);
        self.processes.spawn(id).map(drop)
    }

    /// Stops the process of a node for a while.
    pub fn put_to_sleep(&mut self, id: u32) {
        self.states.insert(id, State::Asleep);
        self.processes.signal(id, Signal::STOP);
    }

    /// Resumes a paused node.
    pub fn wake(&mut self, id: u32) {
        if self.states.get(&id) == Some(&State::Asleep) {
            self.states.insert(id, State::Up);
            self.processes.signal(id, Signal::CONT);
        }
    }

    /// Simulates a full disk for a node. Returns whether this system supports that.
    pub fn fill_disk(&mut self, id: u32) -> bool {
        let is_full = self.limit(id, Some(ROOM));
        if is_full {
            self.full.insert(id);
            self.were_full.insert(id);
        }
        is_full
    }

    /// Ends a node's simulated full disk, and restarts the node if it has exited.
    pub fn make_room(&mut self, id: u32) -> Result<(), String> {
        self.full.remove(&id);
        self.limit(id, getrlimit(Resource::Fsize).current);
        self.restart(id)
    }

    #[cfg(target_os = "linux")]
    fn limit(&self, id: u32, current: Option<u64>) -> bool {
        use rustix::process::{Rlimit, prlimit};

        let limit = Rlimit { current, ..getrlimit(Resource::Fsize) };
        self.processes.pid(id).is_some_and(|pid| prlimit(Some(pid), Resource::Fsize, limit).is_ok())
    }

    /// Other systems cannot set a limit of another process.
    #[cfg(not(target_os = "linux"))]
    fn limit(&self, _: u32, _: Option<u64>) -> bool {
        false
    }

    /// Sets a node's clock so many milliseconds ahead.
    pub fn shift_clock(&self, id: u32, millis: i64) -> Result<(), String> {
        let node = self.cluster.node(id).map_err(|error| error.to_string())?;
        write(&node.directory(&self.dir).join("clock-shift"), &millis.to_string())
    }

    /// Makes each sync of a node take so many milliseconds longer. The first call must precede the
    /// node's start.
    pub fn delay_syncs(&self, id: u32, millis: u64) -> Result<(), String> {
        let node = self.cluster.node(id).map_err(|error| error.to_string())?;
        write(&node.directory(&self.dir).join("sync-delay"), &millis.to_string())
    }

    /// Adds a node and returns its number, unless [`NEWCOMERS`] have joined already. That
    /// needs most coordinators, so after a refusal `repair` has to end the faults.
    pub fn join(&mut self, repair: impl FnOnce(&mut Self)) -> Result<Option<u32>, String> {
        if self.cluster.nodes.len() >= self.first + NEWCOMERS {
            return Ok(None);
        }
        self.add_node("join", repair).map(Some)
    }

    /// Lets the operator add a node by this command, and starts that node.
    fn add_node(&mut self, command: &str, repair: impl FnOnce(&mut Self)) -> Result<u32, String> {
        if let Some(refused) = self.operator.add_node(command, self.home)? {
            repair(self);
            self.operator.insist(&refused)?;
        }
        match self.start_added()?[..] {
            [id] => Ok(id),
            ref added => {
                Err(format!("`{command}` was repeated, and has added the nodes {added:?}"))
            }
        }
    }

    /// Reads the cluster file after the operator has changed it. Starts the new nodes, and returns
    /// them.
    pub fn start_added(&mut self) -> Result<Vec<u32>, String> {
        self.cluster = file::load(&self.dir.join(CLUSTER_FILE))?;
        let ids = self.cluster.nodes.iter().map(|node| node.id);
        let added: Vec<_> = ids.filter(|id| !self.states.contains_key(id)).collect();
        self.replaced.extend(self.states.keys().filter(|id| self.cluster.node(**id).is_err()));
        self.states.retain(|id, _| self.cluster.node(*id).is_ok());
        self.connect()?;
        added.iter().try_for_each(|id| self.delay_syncs(*id, 0))?;
        added.iter().try_for_each(|id| self.restart(*id)).map(|()| added)
    }

    /// Returns the first chain's coordinators, if the cluster is healthy and can bear to lose one.
    pub fn replaceable(&self) -> Option<Vec<u32>> {
        if !status::is_healthy(&self.cluster).0 {
            return None;
        }
        let Group { coordinators, members, epoch, .. } = Group::look(&self.cluster, 1).ok()?;
        // A change that is still to be decided could make the lost one indispensable.
        let can_spare = coordinators.len() == 3 && members.len() >= 3 && epoch > self.requested;
        can_spare.then(|| coordinators.iter().map(|coordinator| coordinator.node).collect())
    }

    /// Replaces a killed node, and returns the new one. The old one loses its disk, unless it
    /// `returns`.
    pub fn replace(&mut self, id: u32, returns: bool) -> Result<u32, String> {
        let lost = self.cluster.node(id).map_err(|error| error.to_string())?.clone();
        if returns {
            // The simulated links do not carry requests for the member list, so give the node the
            // real addresses.
            self.write_cluster_file(&self.processes.own_file(id), &self.cluster.to_text())?;
        } else {
            let removed = std::fs::remove_dir_all(lost.directory(&self.dir));
            removed.map_err(|error| format!("cannot remove the data of node {id}: {error}"))?;
        }
        let new = self.add_node(&format!("replace {id}"), |_| ())?;
        if returns {
            self.start_replaced(lost)?;
        }
        Ok(new)
    }

    /// Starts a replaced node with its old file, and sends clients to it until it exits.
    fn start_replaced(&mut self, node: NodeConfig) -> Result<(), String> {
        let (id, mut with_node, start) = (node.id, self.cluster.cluster().clone(), Instant::now());
        with_node.nodes.push(node);
        self.doors.set(&with_node);
        self.processes.spawn(id)?;
        while !self.processes.has_ended(id) && start.elapsed() < EXIT_TIMEOUT {
            std::thread::sleep(Duration::from_millis(10));
        }
        self.doors.set(&self.cluster);
        let has_refused =
            end_node(&mut self.processes, id)?.is_some_and(|status| status.code() == Some(1));
        let log = std::fs::read_to_string(self.processes.log(id)).unwrap_or_default();
        if has_refused && log.contains("has forgotten this node") {
            return Ok(());
        }
        Err(format!("node {id} was replaced, and did not exit for that reason: see log-{id}"))
    }

    /// Asks through a node that it becomes a coordinator in place of another one, or that it gives
    /// its role to a node that has none. Returns what was asked for, if the node took the request.
    pub fn move_role(&mut self, id: u32, drawn: usize) -> Option<String> {
        let asked = self.cluster.node(id).ok()?;
        let status: serde_json::Value = status::probe(&self.cluster, asked).ok()?;
        let view = &status["replica"]["view"];
        let mut actors: Vec<usize> = serde_json::from_value(view["coordinators"].clone()).ok()?;
        let all = self
            .cluster
            .nodes_of(asked.chain)
            .map(|it| (it.id, usize::from(it.coordinator_actor())));
        let (seated, standbys): (Vec<_>, Vec<_>) = all.partition(|(_, it)| actors.contains(it));
        // While a lost coordinator is not replaced, one more change could cost the majority.
        let (from, old) =
            *seated.get(drawn % actors.len()).filter(|_| seated.len() == actors.len())?;
        let what = match standbys.get(drawn % standbys.len().max(1)) {
            Some((to, new)) => {
                actors.push(*new);
                if actors.len() > 3 {
                    format!("{to} is to be a coordinator for {from}")
                } else {
                    format!("{to} is to be a coordinator")
                }
            }
            None => format!("{from} is to be no coordinator"),
        };
        if standbys.is_empty() || actors.len() > 3 {
            actors.retain(|actor| *actor != old);
        }
        if asked.chain == 1 {
            self.requested = self.requested.max(view["epoch"].as_u64()?);
        }
        let mut words = vec!["COORDINATORS".to_string(), view["epoch"].to_string()];
        words.extend(actors.iter().map(usize::to_string));
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        status::order(&self.cluster, asked, &words).ok().map(|()| what)
    }

    /// Tells a node to leave the ring, if the ring can spare it. Returns whether it accepted.
    pub fn leave(&self, id: u32) -> bool {
        self.cluster.protocol == Protocol::Ring
            && self.cluster.nodes.len() > usize::from(self.cluster.ring.replicas)
            && leave::belong(&self.cluster, id, "LEAVE").is_ok()
    }

    /// Tells a node to rejoin the ring. Returns whether it accepted.
    pub fn come_back(&self, id: u32) -> bool {
        leave::belong(&self.cluster, id, "JOIN").is_ok()
    }

    /// Returns the nodes that have exited unexpectedly since the last call, each with the end of
    /// its log.
    pub fn ended(&mut self) -> Vec<String> {
        self.processes.bound_logs();
        let mut complaints = Vec::new();
        for (id, status) in self.processes.reap() {
            self.states.insert(id, State::Down);
            match self.judge_exit(id, status) {
                None if self.full.contains(&id) => {}
                None => complaints.extend(self.restart(id).err()),
                Some(complaint) => complaints.push(complaint),
            }
        }
        complaints
    }

    /// Returns a complaint about an exit that the run has not ordered, unless a full disk explains
    /// it. Even then a node must not crash.
    fn judge_exit(&mut self, id: u32, status: ExitStatus) -> Option<String> {
        self.exits += 1;
        let log = std::fs::read_to_string(self.processes.log(id)).unwrap_or_default();
        let last = log.lines().last().unwrap_or("its log is empty");
        // The limit holds for the log too, so a node that ends slowly may have lost its error.
        let is_unlogged = log.len() as u64 >= ROOM && !last.to_lowercase().contains("error");
        let was_full = self.were_full.contains(&id)
            && (is_unlogged || last.contains(&Errno::FBIG.to_string()));
        let is_explained = status.code() == Some(1) && (self.full.contains(&id) || was_full);
        (!is_explained).then(|| format!("node {id} exited unexpectedly ({status}): {last}"))
    }

    /// Stops all nodes. Returns a complaint for each unreported exit, and each node whose data has
    /// differed from another member's. A resync would hide that from the clients.
    pub fn stop(&mut self) -> Vec<String> {
        self.states.keys().for_each(|id| self.processes.signal(*id, Signal::TERM));
        let mut crashes = std::mem::take(&mut self.crashes);
        while self.states.keys().any(|id| self.processes.pid(*id).is_some()) {
            for (id, status) in self.processes.reap() {
                match is_clean(status) {
                    true => self.exits += 1,
                    false => crashes.extend(self.judge_exit(id, status)),
                }
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        self.processes.stop();
        for id in self.ever_started() {
            let log = self.processes.log(id);
            let texts = [log.with_extension("1"), log].map(std::fs::read_to_string);
            if texts.iter().flatten().any(|text| text.contains(DATA_DIFFERS)) {
                crashes.push(format!("the data of node {id} has differed from another member's"));
            }
        }
        crashes
    }

    /// Returns the nodes of the cluster, and those that have been removed from it.
    fn ever_started(&self) -> impl Iterator<Item = u32> {
        self.cluster.nodes.iter().map(|node| node.id).chain(self.replaced.iter().copied())
    }

    /// Replays the traces of all nodes, newcomers too. The nodes have to be stopped.
    pub fn replay(&self, with_coverage: bool) -> Result<(Replayed, Option<Refinement>), String> {
        let traces = self.ever_started().map(|id| self.processes.trace(id));
        let replay = if with_coverage { replay::replay_with_coverage } else { replay::replay };
        replay(&traces.collect::<Vec<_>>()).map_err(|error| {
            format!(
                "the traces of the nodes do not replay: {error}\nthe same again: {} replay {}/trace-*",
                crate::cli::me(),
                self.dir.display()
            )
        })
    }
}

/// Returns whether SIGTERM has ended a node as it should. One that only starts has no handler yet.
pub fn is_clean(status: ExitStatus) -> bool {
    status.success() || status.signal() == Some(Signal::TERM.as_raw())
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    config::write(file, text).map_err(|error| format!("cannot write {}: {error}", file.display()))
}
