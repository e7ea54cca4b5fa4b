//! An operator whose commands are killed halfway, name the wrong node, or run at the same time.

use crate::cli::common::{directories, file};
use chainring::local::ports::somewhere;
use chainring_proofs::simulate::dice::Dice;
use std::fs::File;
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How long a command is repeated while the cluster refuses it.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// Runs this program's commands on a cluster, and appends their output to a log.
pub struct Operator {
    dir: PathBuf,
    log: PathBuf,
    rng: Dice,
}

impl Operator {
    pub fn new(dir: &Path, seed: u64) -> Self {
        Self::with_log(dir, "log-operator", seed)
    }

    /// Creates an operator who works beside others.
    pub fn with_log(dir: &Path, log: &str, seed: u64) -> Self {
        Operator { dir: dir.to_path_buf(), log: dir.join(log), rng: Dice::new(seed) }
    }

    /// Runs a command, and kills it once `goes_on` is false. Returns what it printed if it has
    /// succeeded.
    pub fn run_while(
        &self,
        command: &str,
        goes_on: impl Fn() -> bool,
    ) -> io::Result<Option<String>> {
        let (earlier, mut child) = (self.logged().map_or(0, |it| it.len()), self.spawn(command)?);
        while child.try_wait()?.is_none() && goes_on() {
            sleep(Duration::from_millis(10));
        }
        child.kill()?;
        child.wait()?.success().then(|| Ok(self.logged()?.split_off(earlier))).transpose()
    }

    fn logged(&self) -> io::Result<String> {
        std::fs::read_to_string(&self.log)
    }

    /// Runs a command that would do harm. Returns an error unless it is refused.
    pub fn expect_refusal(&self, command: &str) -> Result<(), String> {
        match self.run(command).map_err(|error| format!("cannot run `{command}`: {error}"))? {
            Some(1) => Ok(()),
            _ => Err(format!("`{command}` was a mistake, and was not refused: see log-operator")),
        }
    }

    /// Runs `join` or `replace`, kills it at a random moment, and repeats it once. Returns the
    /// whole command if the cluster has refused it.
    pub fn add_node(&mut self, command: &str, host: Ipv4Addr) -> Result<Option<String>, String> {
        let failed = |error| format!("cannot run `{command}`: {error}");
        let (udp, resp) = free_addresses(host)?;
        let command = format!("{command} --udp {udp} --resp {resp}");
        self.interrupt(&command).map_err(failed)?;
        Ok((self.run(&command).map_err(failed)? != Some(0)).then_some(command))
    }

    /// Runs two commands at once. Returns whether each succeeded, and what both printed.
    pub fn run_both(&self, commands: &[String; 2]) -> io::Result<([bool; 2], String)> {
        let earlier = self.logged().map_or(0, |text| text.len());
        let children = commands.each_ref().map(|command| self.spawn(command));
        let [first, second] = children.map(|child| match child?.wait()? {
            status if matches!(status.code(), Some(0 | 1)) => Ok(status.success()),
            status => Err(io::Error::other(format!("a command has ended with {status}"))),
        });
        Ok(([first?, second?], self.logged()?.split_off(earlier)))
    }

    /// Repeats a command until it succeeds.
    pub fn insist(&self, command: &str) -> Result<(), String> {
        let failed = |error| format!("cannot run `{command}`: {error}");
        let start = Instant::now();
        while self.run(command).map_err(failed)? != Some(0) {
            if start.elapsed() >= RETRY_TIMEOUT {
                return Err(format!("`{command}` keeps failing: see log-operator"));
            }
            sleep(Duration::from_millis(500));
        }
        Ok(())
    }

    /// Kills a command soon after it has created the new node's directory.
    fn interrupt(&mut self, command: &str) -> io::Result<()> {
        let cluster = file::load(&self.dir.join(file::CLUSTER_FILE)).map_err(io::Error::other)?;
        let before = directories::all(&cluster, &self.dir);
        let mut child = self.spawn(command)?;
        while child.try_wait()?.is_none() && directories::all(&cluster, &self.dir) == before {
            sleep(Duration::from_millis(2));
        }
        let max_millis = 1 << self.rng.below(10);
        sleep(Duration::from_millis(self.rng.below(max_millis)));
        child.kill()?;
        child.wait().map(drop)
    }

    fn run(&self, command: &str) -> io::Result<Option<i32>> {
        Ok(self.spawn(command)?.wait()?.code())
    }

    fn spawn(&self, command: &str) -> io::Result<Child> {
        let mut log = File::options().create(true).append(true).open(&self.log)?;
        writeln!(log, "$ {command}")?;
        let mut program = Command::new(std::env::current_exe()?);
        program.args(command.split(' ')).arg("--config").arg(self.dir.join(file::CLUSTER_FILE));
        program.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()
    }
}

/// Finds addresses for a node: one for its peers, and one on `host` for its clients.
pub fn free_addresses(host: Ipv4Addr) -> Result<(SocketAddr, SocketAddr), String> {
    let failed = |error| format!("there is no free port: {error}");
    let udp = somewhere(|port| UdpSocket::bind((Ipv4Addr::LOCALHOST, port))?.local_addr());
    let resp = somewhere(|port| TcpListener::bind((host, port))?.local_addr());
    Ok((udp.map_err(failed)?, resp.map_err(failed)?))
}
