//! The machines of a plan's cluster, with their nodes' processes. A node is started whenever
//! nothing keeps it down, as by a service manager.

use super::files::{copy, write_first_file};
use super::hosts::{Host, control};
use super::ledger::Ledger;
use super::plan::Plan;
use super::record::{Judge, Node, Record, Span};
use crate::cli::common::file::CLUSTER_FILE;
use crate::lab::torture::nodes::{Doors, is_clean};
use chainring::config::{KEY_FILE, NodeConfig, Protocol};
use chainring::internal::DATA_DIFFERS;
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// How often processes are looked at.
pub const TICK: Duration = Duration::from_millis(50);

/// The pause before a node that has exited is started again.
const RESTART: Duration = Duration::from_secs(1);

/// How long a node may take to end after SIGTERM.
const STOPPING: Duration = Duration::from_secs(40);

/// The exit code of a node that refuses its stores, or was removed.
const REFUSED: i32 = 78;

/// What a removed node says: it has heard of that, or the command has changed its own file.
const FORGOTTEN: [&str; 3] =
    ["has forgotten this node", "chain has been removed", "the cluster file has no node"];

/// What a node says when it leaves QUIC for the earlier transport.
const FALLS_BACK: &str = "this peer answers, but not over QUIC";

/// The programs of the nodes and of the operators.
pub struct Programs {
    pub current: PathBuf,
    /// What the first nodes start with.
    first: PathBuf,
}

impl Programs {
    pub fn find(
        plan: &Plan,
        current: Option<&Path>,
        earlier: Option<&Path>,
    ) -> Result<Self, String> {
        let whole = |path: &Path| {
            fs::canonicalize(path).map_err(|why| format!("cannot find {}: {why}", path.display()))
        };
        let own = std::env::current_exe().map_err(|why| format!("cannot find myself: {why}"))?;
        let current = whole(current.unwrap_or(&own))?;
        let first = match earlier {
            _ if !plan.is_earlier => current.clone(),
            Some(earlier) => whole(earlier)?,
            None => return Err("the plan has the line `earlier`: add --earlier FILE".into()),
        };
        Ok(Programs { current, first })
    }
}

/// The state of one host.
#[derive(Default)]
pub struct Machine {
    pub program: PathBuf,
    /// The node that it has, or had last.
    pub node: Option<NodeConfig>,
    /// Whether that node can never run again.
    pub is_gone: bool,
    /// How many faults keep the node down, and how many of them keep the power off.
    pub holds: u32,
    pub power_cuts: u32,
    /// Whether the disk has ever been full or failed, which a node may exit for.
    pub had_disk_fault: bool,
    /// Whether the disk may have lost what was synced.
    pub may_be_damaged: bool,
    process: Option<Child>,
    next_start: Duration,
}

impl Machine {
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }
}

/// A cluster on simulated hosts. Whoever needs both locks takes the machines' first.
pub struct Site<'a> {
    pub plan: &'a Plan,
    pub programs: Programs,
    pub seed: u64,
    pub start: Instant,
    pub first_chains: u32,
    pub doors: Doors,
    pub ledger: Ledger,
    pub is_over: AtomicBool,
    machines: Mutex<BTreeMap<Host, Machine>>,
    record: Mutex<Record>,
}

impl<'a> Site<'a> {
    /// Makes the hosts, and gives them their files as `docs/operating/deploy.md` says.
    pub fn deploy(plan: &'a Plan, programs: Programs, seed: u64) -> Result<Self, String> {
        let mut machines = BTreeMap::new();
        for host in Host::all().chain([Host::MAIN]) {
            let program =
                if plan.hosts.contains(&host) { &programs.first } else { &programs.current };
            machines.insert(host, Machine { program: program.clone(), ..Machine::default() });
        }
        for host in Host::all() {
            let sync_time = plan.sync_time.as_micros();
            control(&format!("host {host} {}\nsync-time {host} {sync_time}us", host.ip()))?;
        }
        control(&format!("delay * * {}us", plan.delay.as_micros()))?;
        let cluster = write_first_file(plan, &programs.first)?;
        for host in Host::all() {
            copy(KEY_FILE, Host::MAIN, host)?;
        }
        let is_ring = plan.protocol == Protocol::Ring;
        let has_zones = plan.arguments.iter().any(|it| it == "--zone");
        let earlier_release = plan.is_earlier.then(|| Span::since(Duration::ZERO));
        let record = Record { is_ring, has_zones, earlier_release, ..Record::default() };
        let site = Site {
            plan,
            programs,
            seed,
            start: Instant::now(),
            first_chains: cluster.chains().count() as u32,
            doors: Doors::default(),
            ledger: Ledger::new(plan.keys),
            is_over: AtomicBool::new(false),
            machines: Mutex::new(machines),
            record: Mutex::new(record),
        };
        cluster.nodes.iter().try_for_each(|node| site.install(node, Host::MAIN))?;
        Ok(site)
    }

    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    pub fn sleep_until(&self, time: Duration) {
        thread::sleep(time.saturating_sub(self.now()));
    }

    pub fn goes_on(&self) -> bool {
        !self.is_over.load(Relaxed)
    }

    pub fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Looks at a machine, or changes it.
    pub fn with<T>(&self, host: Host, look: impl FnOnce(&mut Machine) -> T) -> T {
        look(self.machines.lock().unwrap_or_else(PoisonError::into_inner).entry(host).or_default())
    }

    /// Lists the hosts on which a node of the cluster runs.
    pub fn running(&self) -> Vec<Host> {
        let listed = Vec::from_iter(self.record().listed().map(|(id, node)| (id, node.host)));
        let runs = |id, it: &Machine| it.is_running() && it.node.iter().any(|node| node.id == id);
        let running = listed.into_iter().filter(|(id, host)| self.with(*host, |it| runs(*id, it)));
        running.map(|(_, host)| host).collect()
    }

    /// Prints what has just happened.
    pub fn note(&self, text: &str) {
        say!("{:7.3} s  {text}", self.now().as_secs_f64());
    }

    pub fn pass(&self, judge: Judge) {
        self.record().check(judge, None);
    }

    pub fn fail(&self, judge: Judge, text: String) {
        self.record().check(judge, Some(text));
    }

    /// Gives a new node the cluster file of the host `from`, and stores. It then starts.
    pub fn install(&self, node: &NodeConfig, from: Host) -> Result<(), String> {
        let host = Host::with_address(node.udp).ok_or(format!("{} is on no host", node.udp))?;
        if host != from {
            copy(CLUSTER_FILE, from, host)?;
            let program = self.with(host, |it| it.program.clone());
            host.run(&program, &["init", "--write", "--id", &node.id.to_string()])?;
        }
        self.with(host, |machine| {
            self.end_process(host, machine);
            machine.node = Some(node.clone());
            machine.is_gone = false;
            machine.may_be_damaged = false;
            let actors =
                [node.replica(), node.coordinator_actor()].map(|it| usize::from(it) as u64);
            let listed = Span::since(self.now());
            let new = Node { host, chain: node.chain, actors, listed, processes: Vec::new() };
            let mut record = self.record();
            // A chain that was removed may have had its number.
            if !record.listed().any(|(_, other)| other.chain == node.chain) {
                record.views.remove(&node.chain);
            }
            record.nodes.insert(node.id, new);
        });
        let doors = Host::all().filter_map(|host| self.with(host, |it| it.node.clone()));
        self.doors.replace(doors.map(|node| (node.id, node.resp)).collect());
        Ok(())
    }

    /// Notes that a node is no longer in the cluster. It keeps running until it has learned that.
    pub fn note_removal(&self, id: u32) {
        let now = self.now();
        self.record().nodes.entry(id).and_modify(|it| it.listed.ended = it.listed.ended.min(now));
    }

    /// Starts and reaps the nodes' processes until the run is over.
    pub fn supervise(&self) {
        while self.goes_on() {
            for host in Host::all() {
                self.with(host, |machine| {
                    self.reap(host, machine);
                    let may_start = machine.holds == 0 && self.now() >= machine.next_start;
                    if may_start && !machine.is_gone && !machine.is_running() {
                        self.start_node(host, machine)
                            .unwrap_or_else(|it| self.fail(Judge::Nodes, it));
                    }
                });
            }
            thread::sleep(TICK);
        }
    }

    fn start_node(&self, host: Host, machine: &mut Machine) -> Result<(), String> {
        let Some(id) = machine.node.as_ref().map(|node| node.id) else { return Ok(()) };
        let log = File::options().create(true).append(true).open(log_of(id));
        let mut command = Command::new(&machine.program);
        command.args([
            "node",
            "--id",
            &id.to_string(),
            "--refused-exit-code",
            &REFUSED.to_string(),
        ]);
        command.stdout(Stdio::null()).stderr(log.map_err(|why| format!("no log: {why}"))?);
        machine.process = Some(host.spawn(&mut command)?);
        let life = Span::since(self.now());
        self.record().nodes.entry(id).and_modify(|node| node.processes.push(life));
        Ok(())
    }

    /// Judges the exit of a machine's node, if it has exited.
    fn reap(&self, host: Host, machine: &mut Machine) {
        let status = machine.process.as_mut().and_then(|child| child.try_wait().ok().flatten());
        let (Some(status), Some(id)) = (status, self.note_exit(machine, status.is_some())) else {
            return;
        };
        let log = fs::read_to_string(log_of(id)).unwrap_or_default();
        let last = log.lines().last().unwrap_or("its log is empty");
        let is_ordered = machine.holds > 0 && is_clean(status);
        let is_forgotten = FORGOTTEN.iter().any(|words| log.contains(words));
        let is_explained = match status.code() {
            Some(0 | 1 | REFUSED) if is_forgotten => true,
            Some(1) => machine.had_disk_fault,
            Some(REFUSED) => machine.may_be_damaged,
            _ => is_ordered,
        };
        if is_forgotten {
            self.note_removal(id);
        }
        if !is_ordered {
            self.note(&format!("node {id} on {host} ends with {status}: {last:.200}"));
            machine.next_start = self.now() + RESTART;
        }
        machine.is_gone |= is_forgotten || status.code() == Some(REFUSED);
        let finding = format!("a node ends by itself ({status}): node {id} says {last:.400}");
        self.record().check(Judge::Nodes, (!is_explained).then_some(finding));
    }

    /// Forgets a machine's process if that `has_ended`, and then returns its node.
    fn note_exit(&self, machine: &mut Machine, has_ended: bool) -> Option<u32> {
        machine.process.take_if(|_| has_ended)?;
        let id = machine.node.as_ref()?.id;
        self.record().nodes.get_mut(&id)?.processes.last_mut()?.ended = self.now();
        Some(id)
    }

    /// Ends a machine's node by `end`, unless it has ended by itself.
    pub fn end_process_by(
        &self,
        host: Host,
        machine: &mut Machine,
        end: impl FnOnce(&mut Machine),
    ) {
        self.reap(host, machine);
        end(machine);
        machine.process.iter_mut().for_each(|child| _ = child.wait());
        self.note_exit(machine, true);
    }

    /// Kills a machine's node.
    pub fn end_process(&self, host: Host, machine: &mut Machine) {
        let kill = |it: &mut Machine| it.process.iter_mut().for_each(|child| _ = child.kill());
        self.end_process_by(host, machine, kill);
    }

    /// Sends SIGTERM to the nodes of these hosts, which must be held down, and waits for their end.
    pub fn terminate(&self, hosts: &[Host]) {
        for host in hosts {
            let pid = self.with(*host, |it| it.process.as_ref().map(Pid::from_child));
            pid.into_iter().for_each(|pid| _ = kill_process(pid, Signal::TERM));
        }
        let deadline = self.now() + STOPPING;
        for &host in hosts {
            let runs = |machine: &mut Machine| {
                self.reap(host, machine);
                machine.is_running()
            };
            while self.with(host, runs) && self.now() < deadline {
                thread::sleep(TICK);
            }
            if self.with(host, runs) {
                self.fail(Judge::Nodes, format!("a node ignores SIGTERM: that on {host}"));
                self.with(host, |machine| self.end_process(host, machine));
            }
        }
    }

    /// Stops all nodes, and reads their logs. Returns one warning of each kind.
    pub fn shut_down(&self) -> Vec<String> {
        self.record().ended = self.now();
        Host::all().for_each(|host| self.with(host, |it| it.holds += 1));
        self.terminate(&Vec::from_iter(Host::all()));
        let ids = Vec::from_iter(self.record().nodes.keys().copied());
        // Earlier releases fall back for mere loss.
        let may_fall_back = self.plan.is_earlier || self.plan.may_be_too_narrow_for_quic();
        let mut warnings = BTreeMap::new();
        for id in ids {
            let log = fs::read_to_string(log_of(id)).unwrap_or_default();
            if log.contains(DATA_DIFFERS) {
                self.fail(Judge::Nodes, format!("members have different data: see log-{id}"));
            }
            if log.contains(FALLS_BACK) && !may_fall_back {
                self.fail(Judge::Nodes, format!("a link leaves QUIC on a wide path: see log-{id}"));
            }
            for (_, text) in log.lines().filter_map(|line| line.split_once(" WARN ")) {
                let kind = String::from_iter(text.chars().filter(|it| it.is_alphabetic()).take(60));
                warnings.entry(kind).or_insert_with(|| format!("{text:.300}"));
            }
        }
        warnings.into_values().collect()
    }
}

fn log_of(id: u32) -> PathBuf {
    Host::MAIN.path(format!("log-{id}"))
}
