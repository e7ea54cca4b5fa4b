//! The launcher on the one kind of system where the simulator runs.

mod header;
mod library;
mod supervisor;
mod system;

use crate::options::Options;
use std::fmt::Display;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::{env, fs};

/// The variable by which the supervisor knows its role. Its value is the path of the library.
const LIBRARY_VARIABLE: &str = "SIM_SUPERVISOR_LIBRARY";

/// Runs a simulation, and returns the exit code of its program.
pub fn run(options: &Options) -> Result<u8, String> {
    if let Some(library) = env::var_os(LIBRARY_VARIABLE).filter(|_| std::process::id() == 1) {
        return supervisor::supervise(options, Path::new(&library));
    }
    if !system::has_syscall_user_dispatch() {
        return Err("the simulator needs syscall user dispatch, from Linux 5.11 on".into());
    }
    let launcher = env::current_exe().context("the launcher cannot find itself")?;
    let library = library::build(&launcher.with_file_name("sim-library"))?;
    isolate().context("the simulator needs root or user namespaces, and cannot make namespaces")?;
    let mut supervisor = Command::new(launcher);
    supervisor.args(env::args_os().skip(1)).env(LIBRARY_VARIABLE, library);
    supervisor.status().map(exit_code).context("the supervisor does not start")
}

/// Makes the namespaces for the next child. They make process numbers, paths and inodes repeat. The
/// one for the network has no interface that is up, so nothing can leave it.
fn isolate() -> std::io::Result<()> {
    let kinds = libc::CLONE_NEWPID | libc::CLONE_NEWNS | libc::CLONE_NEWNET;
    let (user, group) = system::user_and_group();
    if user == 0 && system::unshare(kinds).is_ok() {
        return Ok(());
    }
    // The user becomes root of the namespace, since the library mounts the hosts' disks.
    system::unshare(kinds | libc::CLONE_NEWUSER)?;
    fs::write("/proc/self/setgroups", "deny")?;
    fs::write("/proc/self/uid_map", format!("0 {user} 1"))?;
    fs::write("/proc/self/gid_map", format!("0 {group} 1"))
}

/// Returns the code that a shell would report.
fn exit_code(status: ExitStatus) -> u8 {
    status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default()) as u8
}

/// Puts what has failed in front of an error.
trait Context<T> {
    fn context(self, what: impl Display) -> Result<T, String>;
}

impl<T> Context<T> for std::io::Result<T> {
    fn context(self, what: impl Display) -> Result<T, String> {
        self.map_err(|why| format!("{what}: {why}"))
    }
}
