//! The simulator's hosts, and its control file.

use rustix::process::{Pid, Signal, kill_process};
use std::fmt::{self, Display, Formatter};
use std::fs::File;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::str::FromStr;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// The variable by which the simulator names its control file.
const CONTROL: &str = "CHAINRING_SIM_CONTROL";

/// How long a command may run.
pub const PATIENCE: Duration = Duration::from_secs(150);

/// One of the hosts `a` to `l`, or `main`, which has the clients and no faults.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Host(u8);

impl Host {
    pub const MAIN: Host = Host(12);

    /// Lists the hosts that can have a node.
    pub fn all() -> impl Iterator<Item = Host> {
        (0..Host::MAIN.0).map(Host)
    }

    pub fn with_address(address: SocketAddr) -> Option<Host> {
        Host::all().find(|host| host.ip() == address.ip())
    }

    pub fn ip(self) -> IpAddr {
        Ipv4Addr::new(10, 0, 0, self.0 + 1).into()
    }

    /// Returns the path of a file on its disk.
    pub fn path(self, name: impl AsRef<Path>) -> PathBuf {
        Path::new("/dev/shm").join(self.to_string()).join(name)
    }

    /// Keeps a power cut and the operator's work on this host's disk apart. The operator runs on
    /// `main`, so it would go on after the cut, and not notice that half of its work is lost.
    /// Take this lock before those of the site.
    pub fn lock_disk(self) -> MutexGuard<'static, ()> {
        const HOSTS: usize = Host::MAIN.0 as usize + 1;
        static DISKS: [Mutex<()>; HOSTS] = [const { Mutex::new(()) }; HOSTS];
        DISKS[usize::from(self.0)].lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a process on this host, at the top of its disk.
    pub fn spawn(self, command: &mut Command) -> Result<Child, String> {
        control(&format!("enter {self}"))?;
        let child = command.current_dir(self.path("")).spawn();
        control("enter main")?;
        child.map_err(|why| format!("cannot start {}: {why}", command.get_program().display()))
    }

    /// Runs a command that has to succeed, and returns its output.
    pub fn run(self, program: &Path, words: &[&str]) -> Result<String, String> {
        match self.try_to_run(program, words)? {
            (Some(0), output) => Ok(output),
            (_, output) => Err(format!("{self}$ {}: {output}", words.join(" "))),
        }
    }

    /// Runs a command, and kills it if it hangs. Returns its exit code and its standard output,
    /// which its errors follow if it has failed.
    pub fn try_to_run(
        self,
        program: &Path,
        words: &[&str],
    ) -> Result<(Option<i32>, String), String> {
        let mut command = Command::new(program);
        let child =
            self.spawn(command.args(words).stdout(Stdio::piped()).stderr(Stdio::piped()))?;
        let pid = Pid::from_child(&child);
        let (ended, has_ended) = mpsc::sync_channel::<()>(0);
        let done = thread::scope(|scope| {
            scope.spawn(move || {
                if has_ended.recv_timeout(PATIENCE) == Err(RecvTimeoutError::Timeout) {
                    _ = kill_process(pid, Signal::KILL);
                }
            });
            let done = child.wait_with_output();
            drop(ended);
            done
        });
        let mut done = done.map_err(|why| why.to_string())?;
        if !done.status.success() {
            done.stdout.append(&mut done.stderr);
        }
        Ok((done.status.code(), String::from_utf8_lossy(&done.stdout).into_owned()))
    }
}

impl Display for Host {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match *self {
            Host::MAIN => f.write_str("main"),
            Host(number) => write!(f, "{}", char::from(b'a' + number)),
        }
    }
}

impl FromStr for Host {
    type Err = String;

    fn from_str(name: &str) -> Result<Host, String> {
        let host = Host::all().find(|host| host.to_string() == name);
        host.ok_or(format!("`{name}` is no host: choose from `a` to `l`"))
    }
}

/// Gives the simulator lines of its control language.
pub fn control(lines: &str) -> Result<(), String> {
    let file = std::env::var_os(CONTROL).ok_or(
        "a plan needs simulated hosts: in Chainring's repository, run `cargo xtask search --plan \
         FILE`",
    )?;
    let written = File::create(file).and_then(|mut it| it.write_all(format!("{lines}\n").as_ref()));
    written.map_err(|why| format!("the simulator refuses `{lines}`: {why}"))
}
