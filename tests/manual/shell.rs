//! Takes the steps of a page as a reader would, in a temporary directory and on free ports.

use super::page::Step;
use crate::harness::hosts::Hosts;
use crate::harness::{self, PATIENCE, PATIENT, Process, eventually};
use chainring::config::Cluster;
use chainring::local::ports;
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// The first words that a command may have. Others could touch the machine that runs the tests.
const PROGRAMS: [&str; 11] = [
    "chainring",
    "chmod",
    "redis-cli",
    "redis-server",
    "openssl",
    "scp",
    "cat",
    "echo",
    "sed",
    "for",
    "(umask",
];

/// The commands that keep running, and what each prints when it is ready.
const SERVERS: [(&str, &str); 6] = [
    ("chainring cluster ", "ready\n"),
    ("chainring node ", " serves "),
    ("chainring explore", "http://"),
    ("chainring status --watch", "HEALTHY"),
    ("chainring import --follow", "can be switched"),
    ("redis-server ", "Ready to accept"),
];

/// The commands that may fail until the nodes have noticed an earlier step. They are repeated.
const REPEATED: [&str; 6] = [
    "curl ",
    "redis-cli ",
    "chainring status",
    "chainring forget ",
    "chainring force-remove ",
    "chainring keygen --retire",
];

/// The ports that pages use besides those of `chainring cluster`.
const PORTS: [u16; 3] = [3000, 6379, 7000];

/// `scp -p FILE… MACHINE:` copies to that machine's directory, and replaces each file at once.
const SCP: &str = r#"scp() {
    local to="$MACHINES/${!#}" file
    mkdir -p "${to%:}"
    for file in "${@:2:$#-2}"; do cp -p "$file" "$to$file" && mv "$to$file" "${to%:}/$file"; done
}"#;

pub struct Shell {
    /// The servers that run, by their commands. They end before their directory is removed.
    servers: Vec<(String, Process)>,
    /// The machines, if they are hosts of their own.
    hosts: Option<Hosts>,
    root: TempDir,
    /// The port that stands for each port of the page.
    ports: BTreeMap<u16, u16>,
    /// The `export` lines so far, by machine.
    exports: BTreeMap<String, String>,
    logs: Vec<PathBuf>,
}

impl Shell {
    pub fn new() -> Self {
        let root = TempDir::new().unwrap();
        fs::write(root.path().join("input"), "a password\n").unwrap();
        let ports = PORTS.map(|port| (port, free_port())).into();
        let (servers, exports, logs) = Default::default();
        Shell { servers, hosts: None, root, ports, exports, logs }
    }

    /// One whose machines are hosts of their own; `None` if this machine cannot have any.
    pub fn on_hosts() -> Option<Self> {
        let (mut shell, mut hosts) = (Shell::new(), Hosts::new()?);
        for (machine, number) in ["a", "b", "c", "d"].into_iter().zip(1..) {
            hosts.add(&format!("{machine}.example"), &format!("10.0.0.{number}"));
        }
        shell.hosts = Some(hosts);
        Some(shell)
    }

    /// Takes a step, and panics if it does not go as the page says.
    pub fn take(&mut self, step: &Step) {
        let Step { place, command, .. } = step;
        println!("{place}: {command}");
        match command.split_once(' ').unwrap_or((command, "")) {
            ("reset", "") => *self = Shell::new(),
            ("stop", server) => self.end(server, Signal::INT),
            ("kill", server) => self.end(server, Signal::KILL),
            ("address", address) => {
                let hosts = self.hosts.as_mut().expect("the page runs on hosts");
                hosts.set_address(&format!("{}.example", step.machine), address);
            }
            ("lose-disk", "") => {
                let hosts = self.hosts.as_ref().expect("the page runs on hosts");
                let data = hosts.dir(&format!("{}.example", step.machine)).join("var/chainring");
                fs::remove_dir_all(&data).and_then(|()| fs::create_dir(&data)).unwrap();
            }
            ("curl", _) if self.hosts.is_some() => self.execute(step),
            ("export", _) => {
                self.exports.entry(step.machine.clone()).or_default().extend([command, "\n"]);
            }
            (program, _) => {
                let is_known = PROGRAMS.contains(&program);
                assert!(is_known, "{place}: `{command}` is no command that this test may run");
                self.execute(step);
            }
        }
    }

    fn execute(&mut self, step: &Step) {
        let mut command = step.command.clone();
        if command.starts_with("chainring cluster ") {
            command = self.create_cluster(step);
        } else if command.starts_with("chainring explore") {
            command.push_str(" --addr 127.0.0.1:3000");
        } else if let Some(rest) = command.strip_prefix("chainring plan ") {
            command = format!("chainring plan --resp-port 6379 --udp-port 7000 {rest}");
        }
        let server = SERVERS.iter().find(|(start, _)| command.starts_with(start));
        match server.filter(|_| !command.contains("--only-init")) {
            Some((_, ready)) => self.serve(step, &self.localize(&command), ready),
            None => self.run(step, &self.localize(&command)),
        }
        if command.starts_with("chainring plan ") {
            make_patient(&self.directory(step).join("cluster.toml"));
        }
    }

    /// Creates the files of a `chainring cluster` on free ports, unless they exist. Returns the
    /// command without its port.
    fn create_cluster(&mut self, step: &Step) -> String {
        let option = |name| step.command.split(' ').skip_while(|word| *word != name).nth(1);
        let first: u16 = option("--resp-port").map_or(6380, |port| port.parse().unwrap());
        let command = step.command.replace(&format!("--resp-port {first}"), "");
        let dir = self.directory(step).join(option("--dir").unwrap_or("chainring-data"));
        let file = dir.join("cluster.toml");
        if !file.exists() {
            let create = command.replace("--only-init", "") + " --only-init --resp-port 0";
            eventually("its ports are no other test's", || {
                let _ = fs::remove_dir_all(&dir);
                self.run(step, &create);
                harness::are_new(&fs::read_to_string(&file).unwrap())
            });
            make_patient(&file);
            for (node, port) in Cluster::read(&file).unwrap().nodes.iter().zip(first..) {
                self.ports.insert(port, node.resp.port());
                ports::keep(node.resp.port());
                ports::keep(node.udp.port());
            }
        }
        command
    }

    /// The command with this test's addresses, ports and directories.
    fn localize(&self, command: &str) -> String {
        if self.hosts.is_some() {
            return command.to_string();
        }
        let is_digit = |c: char| c.is_ascii_digit();
        let port = |piece: &str| {
            let digits = piece.trim_end_matches(|c| !is_digit(c));
            let Ok(port @ 1024..) = digits.parse::<u16>() else { return piece.to_string() };
            let ours = self.ports.get(&port);
            let ours =
                ours.unwrap_or_else(|| panic!("`{command}`: no step has opened port {port}"));
            format!("{ours}{}", &piece[digits.len()..])
        };
        let has_port = !command.starts_with("redis-cli") || command.contains(" -p ");
        assert!(has_port, "`{command}` has to name its port with -p");
        let command: String = command.split_inclusive(|c| !is_digit(c)).map(port).collect();
        command.replace("10.0.0.", "127.0.0.").replace("/var/lib/", "\"$MACHINES\"/var/")
    }

    fn directory(&self, step: &Step) -> PathBuf {
        let dir = self.root.path().join("machines").join(&step.machine);
        fs::create_dir_all(&dir).unwrap();
        dir
    }

    fn bash(&self, step: &Step, command: &str) -> Command {
        let program = Path::new(env!("CARGO_BIN_EXE_chainring"));
        let path = std::env::var("PATH").unwrap_or_default();
        let exports = self.exports.get(&step.machine).map_or("", String::as_str);
        let host = format!("{}.example", step.machine);
        let on_host = |hosts: &Hosts| hosts.command(&host, &self.directory(step));
        let mut bash = self.hosts.as_ref().map_or_else(|| Command::new("env"), on_host);
        bash.args(["bash", "-e", "-o", "pipefail", "-c", &format!("{SCP}\n{exports}{command}")])
            .current_dir(self.directory(step))
            .env("PATH", format!("{}:{path}", program.parent().unwrap().display()))
            .env("MACHINES", self.root.path().join("machines"))
            .env("TOML", &step.toml)
            .stdin(File::open(self.root.path().join("input")).unwrap());
        bash
    }

    fn run(&self, step: &Step, command: &str) {
        let is_repeated = REPEATED.iter().any(|start| command.starts_with(start));
        let start = Instant::now();
        loop {
            let out = self.bash(step, command).output().expect("bash starts");
            let printed = String::from_utf8_lossy(&out.stdout);
            if out.status.code() == Some(step.exit_code) && printed.contains(&step.prints) {
                return;
            }
            assert!(
                is_repeated && start.elapsed() < PATIENCE,
                "{}: `{}` should exit with {} and print {:?}, but ended with {}:\n{printed}{}",
                step.place,
                step.command,
                step.exit_code,
                step.prints,
                out.status,
                String::from_utf8_lossy(&out.stderr)
            );
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn serve(&mut self, step: &Step, command: &str, ready: &str) {
        let log = self.root.path().join(format!("log-{}", self.logs.len()));
        let mut server = harness::start(&mut self.bash(step, &format!("exec {command}")), &log);
        self.logs.push(log.clone());
        eventually(&format!("{}: `{}` is ready", step.place, step.command), || {
            let ended = server.0.try_wait().unwrap();
            assert_eq!(ended, None, "{}: `{}` has ended", step.place, step.command);
            String::from_utf8_lossy(&fs::read(&log).unwrap()).contains(ready)
        });
        self.servers.push((step.command.clone(), server));
    }

    fn end(&mut self, text: &str, signal: Signal) {
        let place = self.servers.iter().position(|(command, _)| command.contains(text));
        let (command, mut server) = self.servers.remove(place.expect("such a server runs"));
        server.signal(signal);
        let ended = server.0.wait().unwrap();
        assert!(signal == Signal::KILL || ended.success(), "`{command}` ended with {ended}");
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for log in &self.logs {
                println!("{}:\n{}", log.display(), fs::read_to_string(log).unwrap_or_default());
            }
        }
    }
}

/// A port that is free for TCP and UDP, and that no other test has used.
fn free_port() -> u16 {
    let bind = |port| {
        let address = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?.local_addr()?;
        UdpSocket::bind(address).map(|_| address)
    };
    loop {
        let address = ports::somewhere(bind).expect("a free port");
        if harness::are_new(&format!("resp = \"{address}\"")) {
            return address.port();
        }
    }
}

/// Gives a cluster the timeouts of the other tests, so that a busy machine changes no view.
fn make_patient(file: &Path) {
    fs::write(file, format!("{}\n{PATIENT}", fs::read_to_string(file).unwrap())).unwrap();
}
