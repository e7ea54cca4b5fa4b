//! The nodes of a cluster as child processes.

use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

/// The name of the cluster file in its directory.
pub const CLUSTER_FILE: &str = "cluster.toml";

/// A running cluster of processes. Dropping it kills them.
pub struct Processes {
    dir: PathBuf,
    how: How,
    children: Vec<(u32, Child)>,
}

/// How nodes are run.
#[derive(Clone, Debug, Default)]
pub struct How {
    /// Whether each records its steps, in `trace-N`.
    pub trace: bool,
    /// Whether a node for which there is a `cluster-N.toml` is started with that file.
    pub own_files: bool,
    /// Another build of this program, if they run that.
    pub program: Option<PathBuf>,
    /// What they log, as `CHAINRING_LOG` says it, if not what this process is told.
    pub log: Option<String>,
    /// Options beyond the usual.
    pub options: Vec<String>,
    /// Whether writing more than a limit allows is an error to them, as a full disk is, rather than
    /// their end by a signal.
    pub survive_limits: bool,
}

/// How large a log may become before it begins anew: what was in it is in `log-N.1` then.
const LARGEST_LOG: u64 = 16 << 20;

/// How long a node may take to start: it reads its whole store.
const START_TIME: Duration = Duration::from_secs(120);

impl Processes {
    /// No process yet, of the cluster in this directory.
    pub fn new(dir: &Path, how: How) -> Self {
        Processes { dir: dir.to_path_buf(), how, children: Vec::new() }
    }

    /// Where to write a cluster file for one node alone; see [`How::own_files`].
    pub fn own_file(&self, id: u32) -> PathBuf {
        self.dir.join(format!("cluster-{id}.toml"))
    }

    /// The cluster file that a node is started with.
    pub fn file_of(&self, id: u32) -> PathBuf {
        let own = self.own_file(id);
        if self.how.own_files && own.exists() { own } else { self.dir.join(CLUSTER_FILE) }
    }

    /// Starts nodes, all at once, and waits until each serves: what one of them needs to start may
    /// be another one.
    pub fn start(&mut self, ids: impl IntoIterator<Item = u32>) -> Result<(), String> {
        self.spawn_all(ids)?.into_iter().try_for_each(|(id, said)| self.wait_for(id, &said))
    }

    /// Starts nodes, all at once; each is still to be [waited for](Self::wait_for).
    pub fn spawn_all(
        &mut self,
        ids: impl IntoIterator<Item = u32>,
    ) -> Result<Vec<(u32, Receiver<()>)>, String> {
        ids.into_iter().map(|id| Ok((id, self.spawn(id)?))).collect()
    }

    /// The command that runs a node.
    pub fn command(&self, id: u32) -> std::io::Result<Command> {
        let program = self.how.program.clone().map_or_else(std::env::current_exe, Ok)?;
        let mut command = if self.how.survive_limits {
            // What a shell ignores, a program that takes its place ignores, too.
            let mut command = Command::new("sh");
            command.args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\""]).arg(program);
            command
        } else {
            Command::new(program)
        };
        command.args(["node", "--with-parent", "--config"]).arg(self.file_of(id));
        command.arg("--id").arg(id.to_string()).args(&self.how.options);
        if self.how.trace {
            command.arg("--trace").arg(self.trace(id));
        }
        command.envs(self.how.log.iter().map(|log| ("CHAINRING_LOG", log)));
        Ok(command)
    }

    /// Starts a node; what is returned tells when it serves. Its log goes to `log-ID`.
    pub fn spawn(&mut self, id: u32) -> Result<Receiver<()>, String> {
        let _ = bound(&self.log(id), &self.dir.join(format!("log-{id}.1")), LARGEST_LOG);
        let failed = |error| format!("cannot start node {id}: {error}");
        let log = File::options().create(true).append(true).open(self.log(id)).map_err(failed)?;
        let mut command = self.command(id).map_err(failed)?;
        let command = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(log);
        let mut child = command.spawn().map_err(failed)?;
        let said = child.stdout.take();
        self.children.push((id, child));
        let said = said.ok_or_else(|| format!("cannot read the output of node {id}"))?;
        Ok(first_line(said))
    }

    /// Waits until a node serves that was just spawned.
    pub fn wait_for(&self, id: u32, said: &Receiver<()>) -> Result<(), String> {
        let log_path = self.log(id);
        match said.recv_timeout(START_TIME) {
            Ok(()) => Ok(()),
            Err(RecvTimeoutError::Timeout) => Err(format!(
                "node {id} did not start serving in time; its log is {}",
                log_path.display()
            )),
            Err(RecvTimeoutError::Disconnected) => {
                let log = fs::read_to_string(&log_path).unwrap_or_default();
                let last = log.lines().last().unwrap_or("its log is empty");
                Err(format!("node {id} did not start: {last}"))
            }
        }
    }

    /// Where a node logs.
    pub fn log(&self, id: u32) -> PathBuf {
        self.dir.join(format!("log-{id}"))
    }

    /// Where a node records its steps, if it does. A restart goes on behind the last whole one.
    pub fn trace(&self, id: u32) -> PathBuf {
        self.dir.join(format!("trace-{id}"))
    }

    /// Begins logs anew that have become too large. The nodes write at the end of a file that stays
    /// the same one, so what it holds is copied and cut off; a line that comes between the two is
    /// lost.
    pub fn bound_logs(&self) {
        for (id, _) in &self.children {
            let log = self.log(*id);
            // A log that cannot be bounded now may be at the next look: nothing ends because of it.
            let _ = bound(&log, &self.dir.join(format!("log-{id}.1")), LARGEST_LOG);
        }
    }

    /// The nodes' process numbers.
    pub fn pids(&self) -> Vec<u32> {
        self.children.iter().map(|(_, child)| child.id()).collect()
    }

    /// Whether none is left.
    pub fn is_empty(&self) -> bool {
        self.children.is_empty()
    }

    /// Kills a node with SIGKILL.
    pub fn kill(&mut self, id: u32) -> Result<(), String> {
        self.end(id).map(drop)
    }

    /// Kills a node with SIGKILL. Returns its exit status if it had ended by itself.
    pub(crate) fn end(&mut self, id: u32) -> Result<Option<ExitStatus>, String> {
        let place = self.children.iter().position(|(child, _)| *child == id);
        let place = place.ok_or(format!("node {id} does not run"))?;
        let (_, mut child) = self.children.remove(place);
        let failed = |error| format!("cannot kill node {id}: {error}");
        let earlier = child.try_wait().map_err(failed)?;
        let status = child.kill().and_then(|()| child.wait()).map_err(failed)?;
        Ok(earlier.or(Some(status).filter(|it| it.signal() != Some(Signal::KILL.as_raw()))))
    }

    /// The process of a node, if it has not been seen to end.
    pub fn pid(&self, id: u32) -> Option<Pid> {
        self.child(id).map(Pid::from_child)
    }

    /// The same, as a child of this process.
    pub fn child(&self, id: u32) -> Option<&Child> {
        self.children.iter().find(|(child, _)| *child == id).map(|(_, child)| child)
    }

    /// Whether a node does not run. Unlike [`reap`](Self::reap), this forgets none.
    pub fn has_ended(&mut self, id: u32) -> bool {
        let mut children = self.children.iter_mut();
        !children.any(|(of, child)| *of == id && matches!(child.try_wait(), Ok(None)))
    }

    /// Sends a signal to a node, if it runs.
    pub fn signal(&self, id: u32, signal: Signal) {
        if let Some(pid) = self.pid(id) {
            // One that has ended needs no signal.
            let _ = kill_process(pid, signal);
        }
    }

    /// The nodes that have ended since the last call.
    pub fn reap(&mut self) -> Vec<(u32, ExitStatus)> {
        let mut ended = Vec::new();
        self.children.retain_mut(|(id, child)| match child.try_wait() {
            Ok(Some(status)) => {
                ended.push((*id, status));
                false
            }
            _ => true,
        });
        ended
    }

    /// Asks all nodes to end, and waits for them. Returns whether all ended with success.
    pub fn stop(&mut self) -> bool {
        for (id, _) in &self.children {
            self.signal(*id, Signal::TERM);
        }
        let ends = self.children.drain(..).map(|(_, mut child)| child.wait());
        ends.filter(|end| !end.as_ref().is_ok_and(ExitStatus::success)).count() == 0
    }

    /// Kills all nodes with SIGKILL, and waits for them.
    pub fn kill_all(&mut self) {
        for (_, mut child) in self.children.drain(..) {
            // One that has ended needs no signal.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        self.kill_all();
    }
}

/// Moves what is in a log that is larger than that to another file, in place of what was there.
fn bound(log: &Path, old: &Path, largest: u64) -> std::io::Result<()> {
    if fs::metadata(log)?.len() <= largest {
        return Ok(());
    }
    fs::copy(log, old)?;
    File::options().write(true).open(log)?.set_len(0)
}

/// Tells when a node has said its first line, which is that it serves.
fn first_line(said: impl std::io::Read + Send + 'static) -> Receiver<()> {
    let (tell, told) = sync_channel(1);
    std::thread::spawn(move || {
        let mut lines = BufReader::new(said).lines();
        if let Some(Ok(_)) = lines.next() {
            let _ = tell.send(());
        }
        // Reads on, so that the node never waits for a reader.
        for _ in lines.map_while(Result::ok) {}
    });
    told
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_log_begins_anew_when_it_is_too_large_and_its_writer_goes_on() {
        let dir = tempfile::tempdir().expect("a directory");
        let (log, old) = (dir.path().join("log-1"), dir.path().join("log-1.1"));
        let mut writer = File::options().create(true).append(true).open(&log).expect("a file");
        let read = |path: &Path| fs::read_to_string(path).unwrap_or_default();
        for (line, now, before) in
            [("one\n", "one\n", ""), ("two\n", "", "one\ntwo\n"), ("3\n", "3\n", "one\ntwo\n")]
        {
            writer.write_all(line.as_bytes()).expect("room");
            bound(&log, &old, 5).expect("ours");
            assert_eq!((read(&log).as_str(), read(&old).as_str()), (now, before));
        }
    }

    #[test]
    fn an_exit_before_a_kill_is_reported() {
        let mut processes = Processes::new(Path::new("."), How::default());
        for (id, script) in [(1, "exit 0"), (2, "kill -KILL $$"), (3, "read line")] {
            let child = Command::new("sh").args(["-c", script]).stdin(Stdio::piped()).spawn();
            processes.children.push((id, child.unwrap()));
        }
        while !(processes.has_ended(1) && processes.has_ended(2)) {
            std::thread::yield_now();
        }
        let ends = [1, 2, 3].map(|id| processes.end(id).unwrap().map(|status| status.code()));
        assert_eq!(ends, [Some(Some(0)), Some(None), None]);
    }
}
