//! Runs third-party servers as child processes.

use chainring::local::ports::somewhere;
use std::fs::{self, File};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Running servers. Dropping them kills them.
pub struct Servers {
    children: Vec<Child>,
    logs: Vec<PathBuf>,
}

/// A program that is installed.
pub struct Program {
    path: PathBuf,
    /// The first word that it prints with its version.
    pub product: String,
    /// Its version, as it says itself.
    pub version: String,
}

impl Program {
    /// Finds an installed program. `package` is its Debian package, and `before` is the text that
    /// precedes the number in its version output.
    pub fn find(name: &str, package: &str, before: &str) -> Result<Self, String> {
        let path = find(name).ok_or_else(|| {
            format!(
                "{name} is not installed, or not in PATH. On Debian and Ubuntu: apt-get install {package}"
            )
        })?;
        let said = Command::new(&path).arg("--version").output();
        let said = said.map_err(|error| format!("cannot run {}: {error}", path.display()))?;
        let said = String::from_utf8_lossy(&said.stdout);
        let behind = said.split_once(before).map(|(_, behind)| behind);
        let version = behind.and_then(|behind| behind.split_whitespace().next());
        let version = version.unwrap_or("of an unknown version").to_string();
        let product = said.split_whitespace().next().unwrap_or(name).to_string();
        Ok(Program { path, product, version })
    }

    /// Starts one server for each list of arguments, in a directory of its own in `dir`.
    pub fn start(&self, dir: &Path, arguments: Vec<Vec<String>>) -> Result<Servers, String> {
        let mut servers = Servers { children: Vec::new(), logs: Vec::new() };
        for (number, arguments) in arguments.into_iter().enumerate() {
            let dir = dir.join(format!("{}", number + 1));
            let log = dir.join("log");
            let start = || {
                fs::create_dir_all(&dir)?;
                let (said, complained) =
                    (File::create(&log)?, File::options().append(true).open(&log)?);
                let mut command = self.command();
                command.args(arguments).current_dir(&dir).stdin(Stdio::null());
                command.stdout(said).stderr(complained).spawn()
            };
            let child = start()
                .map_err(|error| format!("cannot start {}: {error}", self.path.display()))?;
            servers.children.push(child);
            servers.logs.push(log);
        }
        Ok(servers)
    }

    /// Builds a command whose process dies with this one.
    fn command(&self) -> Command {
        // `setpriv` is part of util-linux. Without it, a server outlives a benchmark that is killed
        // with SIGKILL.
        let Some(setpriv) = find("setpriv") else { return Command::new(&self.path) };
        let mut command = Command::new(setpriv);
        command.args(["--pdeathsig", "KILL"]).arg(&self.path);
        command
    }
}

impl Servers {
    /// Their process numbers.
    pub fn pids(&self) -> Vec<u32> {
        self.children.iter().map(Child::id).collect()
    }

    /// Kills the first one with SIGKILL.
    pub fn kill_first(&mut self) -> Result<(), String> {
        let killed = self.children.first_mut().map_or(Ok(()), Child::kill);
        killed.map_err(|error| format!("cannot kill a server: {error}"))
    }

    /// Returns the end of a server's log, if one has exited.
    pub fn ended(&mut self) -> Option<String> {
        let ended = |child: &mut Child| matches!(child.try_wait(), Ok(Some(_)));
        let place = self.children.iter_mut().position(ended)?;
        let log = fs::read_to_string(&self.logs[place]).unwrap_or_default();
        Some(format!("a server has exited: {}", log.lines().last().unwrap_or("its log is empty")))
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for child in &mut self.children {
            // One that has ended needs no signal.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Returns distinct free ports on loopback.
pub fn free(count: usize) -> Result<Vec<SocketAddr>, String> {
    let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port));
    // Keep each socket open until all ports are chosen, so that they differ.
    let listeners = (0..count).map(|_| somewhere(bind)).collect::<Result<Vec<_>, _>>();
    let addresses = listeners.and_then(|all| all.iter().map(TcpListener::local_addr).collect());
    addresses.map_err(|error| format!("there is no free port: {error}"))
}

/// Where a program is.
fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    std::env::split_paths(&path).map(|dir| dir.join(name)).find(|path| path.is_file())
}
