//! Several hosts on one machine: network namespaces on a bridge that leads nowhere else.
//!
//! Each host has its own addresses and mounts. All share an `/etc` that the test makes, so names
//! resolve through its `hosts` file and in no other way. The test's directories are visible on all.

use super::{Process, has_tool, output};
use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// The hosts, which end when this goes. All addresses are in one /24.
pub struct Hosts {
    /// Each with the process that holds its namespaces, and its address.
    all: BTreeMap<String, (Process, String)>,
    /// Holds the namespace of the bridge.
    switch: Process,
    dir: TempDir,
}

impl Hosts {
    /// A network without hosts; `None` if this machine cannot make one.
    pub fn new() -> Option<Self> {
        let unshare = ["--map-root-user", "--net", "--mount"];
        let bridge = "ip link add bridge0 type bridge && ip link set bridge0 up";
        if !has_tool("unshare", &[&unshare[..], &["sh", "-c", bridge]].concat()) {
            return None;
        }
        let dir = TempDir::new().unwrap();
        let (etc, bin) = (dir.path().join("etc"), dir.path().join("bin"));
        fs::create_dir_all(etc.join("chainring")).unwrap();
        fs::create_dir(&bin).unwrap();
        symlink(env!("CARGO_BIN_EXE_chainring"), bin.join("chainring")).unwrap();
        fs::write(etc.join("nsswitch.conf"), "hosts: files\n").unwrap();
        if let Ok(settings) = fs::read("/etc/ssl/openssl.cnf") {
            fs::create_dir(etc.join("ssl")).unwrap();
            fs::write(etc.join("ssl/openssl.cnf"), settings).unwrap();
        }
        // The name service cache would answer through its socket in /run.
        let mounts = "mount --bind etc /etc && mount -t tmpfs none /run";
        let mut command = Command::new("unshare");
        command.args(unshare).current_dir(dir.path());
        let switch = hold(command, &format!("{bridge} && {mounts}"));
        Some(Hosts { all: BTreeMap::new(), switch, dir })
    }

    /// Adds a host, which has an empty `/var/lib/chainring` and `/etc/chainring`.
    pub fn add(&mut self, name: &str, address: &str) {
        let dir = self.dir(name);
        for inner in ["var/chainring", "etc"] {
            fs::create_dir_all(dir.join(inner)).unwrap();
        }
        let mut command = enter(&self.switch, &dir);
        command.args(["unshare", "--net", "--mount"]);
        let mounts = "mount --bind var /var/lib && mount --bind etc /etc/chainring";
        let host = hold(command, &format!("ip link set lo up && {mounts}"));
        let (port, pid) = (format!("port{}", host.0.id()), host.0.id());
        let cable = format!(
            "ip link add {port} type veth peer name eth0 netns {pid} && \
             ip link set {port} master bridge0 up"
        );
        assert!(output(enter(&self.switch, &dir).args(["sh", "-c", &cable])).status.success());
        self.all.insert(name.to_string(), (host, String::new()));
        self.set_address(name, address);
    }

    /// Gives a host another address, and lets its name resolve to that.
    pub fn set_address(&mut self, name: &str, address: &str) {
        let change = "ip address flush dev eth0 && ip link set eth0 up && ip address add";
        self.sh(name, &format!("{change} {address}/24 dev eth0"));
        self.all.get_mut(name).expect("such a host").1 = address.to_string();
        let lines = self.all.iter().map(|(name, (_, address))| format!("{address} {name}\n"));
        let [new, hosts] = ["etc/hosts.new", "etc/hosts"].map(|it| self.dir.path().join(it));
        fs::write(&new, lines.collect::<String>() + "127.0.0.1 localhost\n").unwrap();
        fs::rename(new, hosts).unwrap();
    }

    /// A host's directory. Its `var` is that host's `/var/lib`, and its `etc` is `/etc/chainring`.
    pub fn dir(&self, name: &str) -> PathBuf {
        self.dir.path().join("hosts").join(name)
    }

    /// What runs its arguments on a host, in this directory. `chainring` is on its path.
    pub fn command(&self, name: &str, dir: &Path) -> Command {
        let mut command = enter(&self.all[name].0, dir);
        let path = std::env::var("PATH").unwrap_or_default();
        command.env("PATH", format!("{}:{path}", self.dir.path().join("bin").display()));
        command.env("no_proxy", "*");
        command
    }

    /// Runs a shell command on a host; what it printed, if it succeeded.
    pub fn try_sh(&self, name: &str, line: &str) -> Option<String> {
        let out = output(self.command(name, &self.dir(name)).args(["bash", "-ec", line]));
        out.status.success().then(|| String::from_utf8_lossy(&out.stdout).into_owned())
    }

    /// The same for a command that has to succeed.
    pub fn sh(&self, name: &str, line: &str) -> String {
        self.try_sh(name, line).unwrap_or_else(|| panic!("`{line}` fails on {name}"))
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.all.keys().for_each(|name| super::show_logs(&self.dir(name)));
        }
    }
}

/// What runs its arguments in the namespaces of a process, as the same process.
fn enter(holder: &Process, dir: &Path) -> Command {
    let mut command = Command::new("nsenter");
    command.args(["--user", "--net", "--mount", "--preserve-credentials", "--target"]);
    command.arg(holder.0.id().to_string()).arg("env").arg("--chdir").arg(dir);
    command
}

/// Runs a script in new namespaces, and keeps them until the test closes its pipe or ends.
fn hold(mut command: Command, script: &str) -> Process {
    command.args(["sh", "-c", &format!("{script} && echo ready && exec cat")]);
    let mut holder = Process(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
    let said = BufReader::new(holder.0.stdout.as_mut().unwrap()).lines().next();
    assert!(said.is_some(), "`{script}` fails");
    holder
}
