//! Real clusters for tests: processes of the built program, on free loopback ports, in a temporary
//! directory, none of which outlives the test.

pub mod browser;
pub mod hosts;
pub mod keys;
pub mod packages;

use chainring::local::links::Links;
use chainring::local::processes::{How, Processes};
use chainring_client::Connection;
use redis::RedisResult;
use serde_json::Value;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// The longest that anything is waited for.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// Timeouts for machines that do other work too: no node is suspected that only waits for a turn.
pub const PATIENT: &str =
    "[timeouts]\nheartbeat = 100\nlease = 1000\ngrant = 1200\nsuspect = 1200\ndeadline = 5000\n";

/// The program under test. `cargo xtask release` names another one in `CHAINRING_PROGRAM`.
pub fn chainring() -> Command {
    let other = std::env::var_os("CHAINRING_PROGRAM");
    Command::new(other.unwrap_or_else(|| env!("CARGO_BIN_EXE_chainring").into()))
}

/// Runs the program to its end. A test that fails shows all that it said.
pub fn run(args: &[&str]) -> Output {
    output(chainring().args(args))
}

/// Starts a program by hand. What it says goes to a log, which a test shows that fails.
pub fn start(command: &mut Command, log: &Path) -> Process {
    let log = File::options().create(true).append(true).open(log).expect("a directory of ours");
    command.stdout(log.try_clone().expect("a descriptor")).stderr(log);
    Process(command.spawn().expect("the program starts"))
}

/// Runs any program to its end. A test that fails shows all that it said.
pub fn output(command: &mut Command) -> Output {
    let out = command.output().expect("the program starts");
    let [said, complained] = [&out.stdout, &out.stderr].map(|text| String::from_utf8_lossy(text));
    println!("$ {command:?}: {}\n{said}{complained}", out.status);
    out
}

/// Shows what nodes have logged when the test has failed that had them.
fn show_logs(dir: &Path) {
    /// As much of each as is shown.
    const LINES: usize = 100;
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let is_log = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        name.starts_with("log-")
    };
    let mut logs: Vec<_> = files.map(|file| file.path()).filter(is_log).collect();
    logs.sort();
    for log in logs {
        let text = std::fs::read(&log).unwrap_or_default();
        let text = String::from_utf8_lossy(&text);
        let lines: Vec<_> = text.lines().collect();
        let last = &lines[lines.len().saturating_sub(LINES)..];
        println!("{} ends:\n{}", log.display(), last.join("\n"));
    }
}

thread_local! {
    /// Where this test's `chainring cluster` has its logs.
    static DIRECTORIES: RefCell<Vec<PathBuf>> = const { RefCell::new(Vec::new()) };
}

/// A process that is killed when the test is done with it.
pub struct Process(pub Child);

impl Process {
    /// Sends a signal.
    pub fn signal(&self, signal: rustix::process::Signal) {
        Node(&self.0).signal(signal);
    }

    /// Kills it at once, if it still runs.
    pub fn kill(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            DIRECTORIES.with_borrow_mut(|all| all.drain(..).for_each(|dir| show_logs(&dir)));
        }
    }
}

/// What the nodes of a cluster run.
#[derive(Clone, Copy, Debug, Default, Eq, PartialEq)]
pub enum Protocol {
    #[default]
    Chain,
    Ring,
}

impl Protocol {
    /// As the command line spells it.
    pub fn name(self) -> &'static str {
        match self {
            Protocol::Chain => "chain",
            Protocol::Ring => "ring",
        }
    }
}

/// What a cluster is to be.
#[derive(Clone, Copy, Default)]
pub struct Setup<'a> {
    pub protocol: Protocol,
    /// Options of `chainring cluster`.
    pub options: &'a [&'a str],
    /// What the table `[ring]` says of lost quorums, where that is not the default.
    pub on_quorum_loss: Option<&'a str>,
    /// Whether every node is traced.
    pub trace: bool,
    /// What the nodes log.
    pub log: Option<&'static str>,
    /// What is done with the cluster file before the nodes start.
    pub before_start: Option<fn(&Path)>,
    /// The program that creates and runs the nodes, if not the one under test.
    pub program: Option<&'a Path>,
}

/// A cluster whose nodes are processes of their own. Nodes are counted from 0 here.
pub struct Cluster {
    pub dir: TempDir,
    pub resp: Vec<SocketAddr>,
    nodes: Processes,
}

/// The process of a node.
pub struct Node<'a>(pub &'a Child);

impl Node<'_> {
    /// Sends a signal.
    pub fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(self.0);
        rustix::process::kill_process(pid, signal).expect("the process is there");
        if signal == rustix::process::Signal::STOP {
            // Its other threads go on until the main thread has taken the signal.
            use rustix::process::{WaitId, WaitIdOptions as Wait, waitid};
            waitid(WaitId::Pid(pid), Wait::STOPPED | Wait::EXITED | Wait::NOWAIT).expect("a child");
        }
    }
}

/// The number of a node in the cluster file.
fn id(node: usize) -> u32 {
    node as u32 + 1
}

impl Cluster {
    /// Makes a chain and starts its nodes.
    pub fn start(nodes: usize) -> Self {
        Self::of(Protocol::Chain, nodes)
    }

    /// Makes a cluster with this protocol and starts its nodes.
    pub fn of(protocol: Protocol, nodes: usize) -> Self {
        let options = ["--nodes", &nodes.to_string()];
        Self::set_up(Setup { protocol, options: &options, ..Setup::default() })
    }

    /// The same, with every node traced.
    pub fn traced(protocol: Protocol, nodes: usize) -> Self {
        let options = ["--nodes", &nodes.to_string()];
        Self::set_up(Setup { protocol, options: &options, trace: true, ..Setup::default() })
    }

    /// Makes a chain, or several, with these options of `chainring cluster` and starts their nodes.
    pub fn made(options: &[&str]) -> Self {
        Self::set_up(Setup { options, ..Setup::default() })
    }

    /// Makes such a cluster and starts its nodes.
    pub fn set_up(setup: Setup<'_>) -> Self {
        let mut cluster = Self::create(setup);
        cluster.restart_all();
        cluster
    }

    /// Starts three nodes on a simulated network, which is written as for `--network`.
    pub fn on_network(protocol: Protocol, network: &str) -> (Self, Links) {
        Self::set_up_on(Setup { protocol, ..Setup::default() }, network)
    }

    /// Works like [`Self::set_up`] on such a network.
    pub fn set_up_on(setup: Setup<'_>, network: &str) -> (Self, Links) {
        let mut cluster = Self::create(setup);
        let links = Links::over(Some(network.parse().expect("a network")), 1).expect("a thread");
        let file = chainring::config::Cluster::read(&cluster.file()).expect("a file of ours");
        links.lay(&file).expect("free ports");
        for node in 0..cluster.resp.len() {
            cluster.give_file(node, |text| links.rewrite(id(node), &text).expect("links to all"));
        }
        cluster.restart_all();
        (cluster, links)
    }

    /// Makes such a cluster, and starts no node.
    pub fn create(setup: Setup<'_>) -> Self {
        let choosing_ports = starting();
        let Setup { protocol, options, on_quorum_loss, trace, log, before_start, program } = setup;
        let program = program.map_or_else(|| chainring().get_program().into(), Path::to_path_buf);
        let mut dir = TempDir::new().expect("a temporary directory");
        let mut text = String::new();
        eventually("its ports are nobody else's", || {
            // A cluster file that is there is never written again, so every try has a place of its
            // own.
            dir = TempDir::new().expect("a temporary directory");
            let mut command = Command::new(&program);
            let name = protocol.name();
            command.args(["cluster", name, "--only-init", "--resp-port", "0", "--dir"]);
            let out = command.arg(dir.path()).args(options).output();
            let out = out.expect("the program starts");
            let complained = String::from_utf8_lossy(&out.stderr);
            assert!(out.status.success(), "{complained}{}", String::from_utf8_lossy(&out.stdout));
            text = std::fs::read_to_string(dir.path().join("cluster.toml")).expect("just written");
            are_new(&text)
        });
        drop(choosing_ports);
        let (program, log) = (Some(program), log.map(String::from));
        let how = How { program, log, trace, own_files: true, ..How::default() };
        let mut cluster = Cluster { nodes: Processes::new(dir.path(), how), resp: Vec::new(), dir };
        let usual = "on-quorum-loss = \"wait\"\nreform-after = 10\n";
        let text = on_quorum_loss.map_or(text.clone(), |other| text.replace(usual, other));
        let (head, nodes) = text.split_once("[[node]]").expect("there are nodes");
        let text = format!("{head}{PATIENT}\n[[node]]{nodes}");
        std::fs::write(cluster.file(), &text).expect("a file of ours");
        if let Some(change) = before_start {
            change(&cluster.file());
        }
        cluster.resp = addresses(&text);
        cluster
    }

    /// The cluster file.
    pub fn file(&self) -> PathBuf {
        self.dir.path().join("cluster.toml")
    }

    /// The cluster file of a node: one of its own, if it was given one.
    pub fn file_of(&self, node: usize) -> PathBuf {
        self.nodes.file_of(id(node))
    }

    /// Gives a node a cluster file of its own, for its next start: the others', changed.
    pub fn give_file(&self, node: usize, change: impl FnOnce(String) -> String) {
        let text = std::fs::read_to_string(self.file()).expect("a file of ours");
        std::fs::write(self.nodes.own_file(id(node)), change(text)).expect("a directory of ours");
    }

    /// Where node `node` (from 0) writes its trace.
    pub fn trace_file(&self, node: usize) -> PathBuf {
        self.nodes.trace(id(node))
    }

    /// Where an actor of a node has its data.
    pub fn data_file(&self, node: usize, actor: &str) -> PathBuf {
        self.dir.path().join(format!("node-{}", node + 1)).join(actor).join("data.mdb")
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, node: usize) {
        self.nodes.kill(id(node)).expect("the node runs");
    }

    /// The process of a node.
    pub fn process(&self, node: usize) -> Node<'_> {
        Node(self.nodes.child(id(node)).expect("the node runs"))
    }

    /// The command that runs a node.
    pub fn command(&self, node: usize) -> Command {
        self.nodes.command(id(node)).expect("the program is named")
    }

    /// Starts a node and waits until it serves.
    pub fn restart(&mut self, node: usize) {
        self.try_restart(node).unwrap_or_else(|why| panic!("node {}: {why}", id(node)));
    }

    /// Starts a node, and waits until it serves or ends.
    ///
    /// # Errors
    /// The last that it said, if it ended.
    pub fn try_restart(&mut self, node: usize) -> Result<(), String> {
        self.forget(node);
        let serves = self.nodes.spawn(id(node)).expect("the program starts");
        self.nodes.wait_for(id(node), &serves).map_err(|_| {
            self.forget(node);
            self.last_line(node)
        })
    }

    /// Waits for the earlier process of a node, if it has one; it is killed if it still runs.
    fn forget(&mut self, node: usize) {
        if self.nodes.child(id(node)).is_some() {
            self.kill(node);
        }
    }

    fn last_line(&self, node: usize) -> String {
        let log = std::fs::read_to_string(self.log_file(node)).expect("it has a log");
        log.lines().last().unwrap_or_default().to_string()
    }

    /// Starts a node again with a file of its own: the others', changed.
    pub fn restart_with(&mut self, node: usize, change: impl FnOnce(String) -> String) {
        self.kill(node);
        self.give_file(node, change);
        self.restart(node);
    }

    /// Starts a node that the others do not let serve; the last that it said. Where they answer
    /// late, it serves first, and ends when it hears them.
    pub fn refused(&mut self, node: usize) -> String {
        if let Err(said) = self.try_restart(node) {
            return said;
        }
        eventually("it ends", || self.nodes.has_ended(id(node)));
        self.forget(node);
        self.last_line(node)
    }

    /// Makes a node's stores a second time: by a file that does not name the first ones.
    pub fn make_anew(&self, node: usize) {
        let nameless = self.dir.path().join("nameless.toml");
        let text = std::fs::read_to_string(self.file()).unwrap();
        let lines = text.lines().filter(|line| !line.starts_with("store = "));
        std::fs::write(&nameless, lines.collect::<Vec<_>>().join("\n")).unwrap();
        let id = (node + 1).to_string();
        let init = run(&["init", "--config", nameless.to_str().unwrap(), "--id", &id]);
        assert!(init.status.success());
    }

    /// Starts all nodes, and waits until all serve.
    pub fn restart_all(&mut self) {
        self.nodes.kill_all();
        self.nodes.start((0..self.resp.len()).map(id)).unwrap_or_else(|why| panic!("{why}"));
    }

    /// Where node `node` writes its log.
    pub fn log_file(&self, node: usize) -> PathBuf {
        self.nodes.log(id(node))
    }

    /// Takes a node that was added to the cluster file among these, without starting it.
    pub fn add(&mut self) {
        let text = std::fs::read_to_string(self.file()).expect("a file of ours");
        self.resp = addresses(&text);
    }

    /// Runs a command on the cluster. Returns all that it said, as an error if it failed.
    pub fn operate(&self, line: &str) -> Result<String, String> {
        let out = output(chainring().args(line.split(' ')).arg("--config").arg(self.file()));
        let said = String::from_utf8_lossy(&[out.stdout, out.stderr].concat()).into_owned();
        if out.status.success() { Ok(said) } else { Err(said) }
    }

    /// Adds a chain of so many nodes, and starts none of them.
    pub fn add_chain(&mut self, nodes: usize) {
        let (_choosing_ports, before) = (starting(), std::fs::read_to_string(self.file()).unwrap());
        self.operate(&format!("chains add --nodes {nodes}")).unwrap();
        let text = std::fs::read_to_string(self.file()).expect("a file of ours");
        let tables = text.split("[[node]]").skip(before.split("[[node]]").count());
        // The ports were free, but one may belong to a node of another test that is down.
        _ = are_new(&String::from_iter(tables));
        self.add();
    }

    /// Waits until `chainring status` says HEALTHY.
    pub fn until_healthy(&self) {
        eventually("it is healthy", || self.report()["verdict"]["state"] == "healthy");
    }

    /// What `chainring status` says, in words.
    pub fn words(&self) -> String {
        String::from_utf8_lossy(&self.ask(&[]).stdout).into_owned()
    }

    /// Waits until all nodes use the newest feature level.
    pub fn until_newest_level(&self) {
        let newest = format!("\"feature_level\":{}", chainring_commands::Level::NEWEST.number());
        eventually("all nodes use the newest feature level", || {
            self.report().to_string().matches(&newest).count() >= self.resp.len()
        });
    }

    /// What `chainring status --json` says.
    pub fn report(&self) -> Value {
        let out = self.ask(&["--json"]);
        let report: Value = serde_json::from_slice(&out.stdout).expect("JSON");
        let state = report["verdict"]["state"].as_str();
        let code = ["healthy", "degraded", "down"].iter().position(|it| Some(*it) == state);
        assert_eq!(out.status.code(), code.map(|code| code as i32), "{report}");
        report
    }

    /// Asks for the status, which tests do often: only a failure to ask is shown.
    fn ask(&self, options: &[&str]) -> Output {
        let mut command = chainring();
        let out = command.arg("status").args(options).arg("--config").arg(self.file()).output();
        let out = out.expect("the program starts");
        let complained = String::from_utf8_lossy(&out.stderr);
        assert!(matches!(out.status.code(), Some(0..=2)), "{}: {complained}", out.status);
        out
    }

    /// What it says of a chain.
    pub fn status(&self, chain: usize) -> Value {
        self.report()["chains"][chain - 1].take()
    }

    /// Waits until a node has a role in the newest view of its chain, and returns the chain's
    /// status.
    pub fn until_role(&self, chain: usize, node: usize, role: &str) -> Value {
        let mut status = Value::Null;
        eventually(&format!("node {} is {role}", node + 1), || {
            status = self.status(chain);
            role_of(&status, node) == role
        });
        status
    }

    /// A connection to a node's front door.
    pub fn connect(&self, node: usize) -> Connection {
        connect(self.resp[node])
    }

    /// Asks every node to end, and expects success.
    pub fn stop(&mut self) {
        assert!(self.nodes.stop(), "a node ended with a failure");
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.nodes.kill_all();
        if std::thread::panicking() {
            show_logs(self.dir.path());
        }
    }
}

/// The addresses for Redis clients in a cluster file.
fn addresses(text: &str) -> Vec<SocketAddr> {
    let resp = text.lines().filter_map(|line| line.strip_prefix("resp = "));
    resp.map(|at| at.trim_matches('"').parse().expect("an address")).collect()
}

/// The role of a node (from 0) in the status of its chain.
pub fn role_of(status: &Value, node: usize) -> &str {
    let places = status["nodes"].as_array().expect("a list");
    let place = places.iter().find(|place| place["node"] == node + 1);
    place.and_then(|place| place["role"].as_str()).unwrap_or("not there")
}

/// A connection to a front door.
pub fn connect(address: SocketAddr) -> Connection {
    chainring_client::connect(address, PATIENCE).expect("it listens")
}

/// Starts `chainring cluster` on free ports, and returns it with its front doors when it is ready.
pub fn start_cluster(
    protocol: Protocol,
    dir: &Path,
    nodes: usize,
) -> (Process, Vec<SocketAddr>, BufReader<ChildStdout>) {
    let _starting = starting();
    let mut command = chainring();
    let nodes_text = nodes.to_string();
    command.args(["cluster", protocol.name(), "--resp-port", "0", "--nodes", &nodes_text, "--dir"]);
    let child = command.arg(dir).stdout(Stdio::piped()).spawn().expect("the program starts");
    let mut process = Process(child);
    DIRECTORIES.with_borrow_mut(|all| all.push(dir.to_path_buf()));
    let said = process.0.stdout.take().expect("it is piped");
    let mut reader = BufReader::new(said);
    let mut lines = Vec::new();
    while lines.len() <= nodes {
        let mut line = String::new();
        assert_ne!(reader.read_line(&mut line).expect("text"), 0, "it said only {lines:?}");
        lines.push(line);
    }
    assert_eq!(lines[0], "ready\n");
    let address = |line: &String| {
        let word = line.split_whitespace().nth(3).expect("node N at ADDRESS: …");
        word.trim_end_matches(':').parse().expect("an address")
    };
    let resp = lines[1..].iter().map(address).collect();
    (process, resp, reader)
}

/// One cluster at a time: ports that are free for one that has not started yet are free for another
/// one, too.
fn starting() -> MutexGuard<'static, ()> {
    static STARTING: Mutex<()> = Mutex::new(());
    STARTING.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Whether no running test of this process has one of the ports in a cluster file. A port of a node
/// that is down is free, but not for any other.
pub fn are_new(text: &str) -> bool {
    static USED: Mutex<Vec<(Weak<()>, BTreeSet<u16>)>> = Mutex::new(Vec::new());
    // Each test has a thread of its own.
    thread_local!(static TEST: Arc<()> = Arc::new(()));
    let lines = text.lines().filter(|line| line.starts_with("udp =") || line.starts_with("resp ="));
    let ports = lines.filter_map(|line| line.trim_matches('"').rsplit(':').next()?.parse().ok());
    let ports: BTreeSet<u16> = ports.collect();
    let mut used = USED.lock().unwrap_or_else(PoisonError::into_inner);
    used.retain(|(test, _)| test.strong_count() > 0);
    let are_new = used.iter().all(|(_, others)| others.is_disjoint(&ports));
    used.extend(are_new.then(|| (TEST.with(Arc::downgrade), ports)));
    are_new
}

/// Sets a flag when it goes, so that the threads of a test that fails do not run for ever.
pub struct Stop<'a>(pub &'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Waits until a condition holds.
pub fn eventually(what: &str, mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < PATIENCE, "waited in vain until {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Asks until there is an answer, and returns that: while members change, or where this machine has
/// much else to do, a deadline may pass. Only for what may be done twice. Any other error fails.
pub fn answer<T>(mut ask: impl FnMut() -> RedisResult<T>) -> T {
    let mut answer = None;
    eventually("there is an answer", || {
        match ask() {
            Ok(said) => answer = Some(said),
            Err(error) => {
                assert!(matches!(error.code(), Some("TRYAGAIN" | "UNKNOWN")), "{error}");
            }
        }
        answer.is_some()
    });
    answer.expect("it was just there")
}

/// Whether a program that some tests use is installed. Where `CHAINRING_ALL_TOOLS` is set, as in
/// CI, it has to be.
pub fn has_tool(name: &str, args: &[&str]) -> bool {
    let Some(why) = missing(name, args) else { return true };
    not_tested(&format!("{why}. On Debian, `.ci/tools` installs all that the tests use"));
    false
}

/// What is missing, if this command does not succeed.
fn missing(name: &str, args: &[&str]) -> Option<String> {
    let Ok(out) = Command::new(name).args(args).output() else {
        return Some(format!("{name} is not installed"));
    };
    let complained = String::from_utf8_lossy(&out.stderr);
    let last = complained.lines().last().unwrap_or_default();
    (!out.status.success()).then(|| match last.split_once("No module named ") {
        Some((_, module)) => {
            format!("the Python package `{}` is not installed", module.trim_matches('\''))
        }
        None => format!("`{name} {}` fails: {last}", args.join(" ")),
    })
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_missing_python_package_is_not_called_a_missing_python() {
    assert_eq!(missing("no-such-tool", &[]).unwrap(), "no-such-tool is not installed");
    if has_tool("python3", &["--version"]) {
        for args in [["-c", "import absent"], ["-m", "absent"]] {
            let why = missing("python3", &args).unwrap();
            assert_eq!(why, "the Python package `absent` is not installed");
        }
    }
}

/// Reports a skipped test on standard error, which the test runner does not capture this way.
/// Fails the test instead if `CHAINRING_ALL_TOOLS` is set.
pub fn not_tested(why: &str) {
    assert!(std::env::var_os("CHAINRING_ALL_TOOLS").is_none(), "nothing may be skipped: {why}");
    // A report that cannot be written is no reason to fail.
    let _ = writeln!(std::io::stderr(), "\nNOT TESTED: {why}");
}
