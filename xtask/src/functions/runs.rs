//! Runs the marked program: as nodes under torture, as the default models, and as the fixed walks.

use super::instrument::{Function, mark};
use super::marks::FOLDER;
use chainring_proofs::internal::catalogue::{self, Effort};
use chainring_proofs::walk::Protocol;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// The arguments of each run of torture.
const TORTURES: [&str; 5] = [
    "ring --nodes 4 --clients 4",
    "chain --clients 2 --workload registers,transactions,queue,locks --slow-disks also",
    "chain --clients 2 --nodes 4 --chains 2 --workload registers,caches,messages,scripts",
    "chain --clients 2 --workload registers,large",
    "ring --clients 4 --network regions,loss=1%",
];

/// A file of each protocol that nodes execute only once they serve clients.
const SERVING: [&str; 2] =
    ["model/src/chain/replica/overlay.rs", "model/src/ring/gateway/batches.rs"];

/// Who executes functions.
#[derive(Clone, Copy, PartialEq)]
pub enum Side {
    /// Nodes under torture, and the operators' commands that it runs.
    Nodes,
    /// The default models, and those of components.
    Models,
    /// The walks that the tests run.
    Walks,
}

impl Side {
    pub const ALL: [Side; 3] = [Side::Nodes, Side::Models, Side::Walks];

    pub fn name(self) -> &'static str {
        match self {
            Side::Nodes => "nodes",
            Side::Models => "models",
            Side::Walks => "walks",
        }
    }

    /// Returns the marks that this side has left below a folder.
    pub fn marked(self, folder: &Path) -> Result<BTreeSet<String>, String> {
        let files = fs::read_dir(self.marks(folder));
        let files =
            files.map_err(|_| format!("{} have no marks: do not --keep them", self.name()))?;
        Ok(files.filter_map(|file| file.ok()?.file_name().into_string().ok()).collect())
    }

    fn marks(self, folder: &Path) -> PathBuf {
        folder.join("marks").join(self.name())
    }
}

/// The marked program, and where its marks and its output go.
pub struct Runs<'a> {
    pub program: &'a Path,
    pub folder: &'a Path,
    pub functions: &'a [Function],
}

impl Runs<'_> {
    /// Replaces the marks of a side. Each torture lasts `minutes`, and each check at most `limit`.
    pub fn run(&self, side: Side, minutes: f64, limit: Duration) -> Result<(), String> {
        empty(&side.marks(self.folder))?;
        match side {
            Side::Nodes => self.tortures(minutes),
            Side::Models => {
                let models = catalogue::select(&[], Effort::Default)?;
                let names: BTreeSet<_> = models.iter().map(|model| model.name()).collect();
                self.checks(side, names.into_iter().map(str::to_string).collect(), limit)
            }
            Side::Walks => {
                let walks =
                    |of: Protocol| format!("--walk {} --runs {}", of.name(), of.fixed_seeds().end);
                self.checks(side, [Protocol::Chain, Protocol::Ring].map(walks).into(), limit)
            }
        }
    }

    /// Runs the tortures. One that is `FAILED` counts, since slow nodes miss its deadlines and have
    /// still executed what they marked.
    fn tortures(&self, minutes: f64) -> Result<(), String> {
        empty(&self.folder.join("tmp"))?;
        for torture in TORTURES {
            let arguments = format!("torture {torture} --minutes {minutes}");
            println!("{arguments}");
            let (_, said) = self.start(Side::Nodes, &arguments, Duration::MAX)?;
            let is_verdict = |line: &&str| line.starts_with("RIGHT") || line.starts_with("FAILED");
            let verdict = said.lines().find(is_verdict);
            println!("    {}", verdict.ok_or_else(|| format!("`{arguments}` says:\n{said}"))?);
        }
        let marked = Side::Nodes.marked(self.folder)?;
        let has_run = |file: &str| {
            self.functions.iter().any(|it| it.file == file && marked.contains(&mark(it)))
        };
        match SERVING.into_iter().find(|file| !has_run(file)) {
            Some(file) => Err(format!("no node has executed {file}: raise --minutes")),
            None => Ok(()),
        }
    }

    /// Runs `chainring check` with each of these arguments.
    fn checks(&self, side: Side, checks: Vec<String>, limit: Duration) -> Result<(), String> {
        let (all, mut stopped) = (checks.len(), 0);
        println!("{all} checks of {}", side.name());
        for check in checks {
            match self.start(side, &format!("check {check}"), limit)? {
                (Some(true), _) => {}
                (Some(false), said) => return Err(format!("`check {check}` fails:\n{said}")),
                (None, _) => stopped += 1,
            }
        }
        println!("    {} ran to their end, and {stopped} were stopped", all - stopped);
        Ok(())
    }

    /// Runs the program for at most `limit`. Returns whether it succeeded, unless it was stopped,
    /// and its output.
    fn start(
        &self,
        side: Side,
        arguments: &str,
        limit: Duration,
    ) -> Result<(Option<bool>, String), String> {
        let log = self.folder.join("output.txt");
        let run = || -> std::io::Result<_> {
            let (output, start) = (File::create(&log)?, Instant::now());
            let mut command = Command::new(self.program);
            command.args(arguments.split(' ')).stdout(output.try_clone()?).stderr(output);
            if side == Side::Nodes {
                // A failed torture keeps its stores, which the next run then deletes.
                command.env("TMPDIR", self.folder.join("tmp"));
            }
            let mut child = command.env(FOLDER, side.marks(self.folder)).spawn()?;
            let status = loop {
                match child.try_wait()? {
                    None if start.elapsed() < limit => {
                        std::thread::sleep(Duration::from_millis(10))
                    }
                    None => break child.kill().and_then(|()| child.wait()).map(|_| None)?,
                    ended => break ended,
                }
            };
            Ok((status.map(|it| it.success()), fs::read_to_string(&log)?))
        };
        run().map_err(|why| format!("{} {arguments}: {why}", self.program.display()))
    }
}

/// Makes an empty folder, in place of any that is there.
fn empty(folder: &Path) -> Result<(), String> {
    let removed = if folder.exists() { fs::remove_dir_all(folder) } else { Ok(()) };
    let made = removed.and_then(|()| fs::create_dir_all(folder));
    made.map_err(|why| format!("{}: {why}", folder.display()))
}
