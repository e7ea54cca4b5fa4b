//! Runs one plan in the simulator, and reads its output.

use crate::options::Options;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Where the launcher puts the file that it gets by `--input`.
const INPUT: &str = "/dev/shm/.sim/input";

/// The simulated seconds after which a run counts as hung.
const TIME_LIMIT: &str = "4000";

/// Starts the launcher.
pub struct Runner {
    launcher: PathBuf,
    torture: PathBuf,
    programs: Vec<(&'static str, PathBuf)>,
    directory: PathBuf,
    runs: AtomicU64,
}

/// How a run has ended.
pub struct Outcome {
    pub has_passed: bool,
    /// What the judges have found, each as `JUDGE: WHAT: DETAILS`.
    pub findings: Vec<String>,
    pub output: String,
    pub hash: String,
    pub simulated: Duration,
    pub processor: Duration,
}

impl Runner {
    pub fn new(options: &Options) -> Result<Runner, String> {
        let own = std::env::current_exe().map_err(|why| format!("cannot find myself: {why}"))?;
        let directory = std::path::absolute(&options.results).map_err(|why| why.to_string())?;
        let made = fs::create_dir_all(&directory);
        made.map_err(|why| format!("cannot create {}: {why}", directory.display()))?;
        Ok(Runner {
            launcher: own.with_file_name("chainring-sim"),
            torture: options.torture.clone().ok_or("name an optimized `chainring` by --torture")?,
            programs: options.programs.clone(),
            directory,
            runs: AtomicU64::new(0),
        })
    }

    /// Runs a plan. Its hash depends on no path but those of the programs.
    pub fn run(&self, plan: &str, seed: u64, keep: Option<&Path>) -> Result<Outcome, String> {
        let name = format!("running-{}-{}", std::process::id(), self.runs.fetch_add(1, Relaxed));
        let file = self.directory.join(name);
        crate::write(&file, plan)?;
        let seed = seed.to_string();
        let mut command = Command::new(&self.launcher);
        command.current_dir("/").args(["--seed", &seed, "--time-limit", TIME_LIMIT]);
        command.arg("--input").arg(&file);
        keep.into_iter().for_each(|directory| _ = command.arg("--keep").arg(directory));
        command.arg(&self.torture).args(["torture", "--plan", INPUT, "--seed", &seed]);
        self.programs.iter().for_each(|(name, path)| _ = command.arg(name).arg(path));
        let done = command.output();
        _ = fs::remove_file(file);
        let done =
            done.map_err(|why| format!("{} does not start: {why}", self.launcher.display()))?;
        let [output, errors] =
            [done.stdout, done.stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
        if let Some((_, why)) = errors.split_once(&format!("{INPUT}, ")) {
            let why = why.split("\nsim: ").next().unwrap_or(why);
            return Err(format!("the plan of seed {seed} is wrong: {why}"));
        }
        Outcome::read(done.status.success(), &output, &errors).ok_or(errors)
    }
}

impl Outcome {
    /// Returns `None` if the simulator has not started the program.
    fn read(has_passed: bool, output: &str, errors: &str) -> Option<Outcome> {
        let summary = errors.lines().find(|line| line.starts_with("sim: seed "))?;
        let words = Vec::from_iter(summary.split([' ', ',']).filter(|word| !word.is_empty()));
        let seconds =
            |index: usize| Duration::try_from_secs_f64(words.get(index)?.parse().ok()?).ok();
        let findings = output.lines().filter_map(|line| line.strip_prefix("FAILED "));
        let mut findings = Vec::from_iter(findings.map(String::from));
        let is_error = |line: &&str| *line != summary && !line.starts_with("no pass: ");
        let error = errors.lines().find(|line| !line.is_empty() && is_error(line));
        findings.extend(
            error
                .filter(|_| !has_passed)
                .map(|it| format!("run: {}", it.split_once(": ").map_or(it, |it| it.1))),
        );
        Some(Outcome {
            has_passed,
            findings,
            output: format!("{output}{errors}"),
            hash: words.get(4)?.to_string(),
            simulated: seconds(5)?,
            processor: seconds(8)?,
        })
    }
}

/// Returns the judge of a finding and what it has found, without details and numbers.
pub fn kind_of(finding: &str) -> String {
    let kind = Vec::from_iter(finding.splitn(3, ": ").take(2)).join(": ");
    kind.chars().filter(|it| !it.is_ascii_digit()).take(100).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SUMMARY: &str = "sim: seed 7, hash 00ff, 31.500 s in 2.25 CPU s; 9 calls\n";

    #[test]
    fn findings_come_from_judges_and_from_errors() {
        let output = "  1.000 s  kill a\nFAILED durable: a write is missing: key 17\n";
        let run = Outcome::read(false, output, SUMMARY).unwrap();
        assert_eq!((run.hash.as_str(), run.processor), ("00ff", Duration::from_millis(2250)));
        assert_eq!(kind_of(&run.findings[0]), "durable: a write is missing");

        let run = Outcome::read(false, "", &format!("no pass: too little\n{SUMMARY}")).unwrap();
        assert!(run.findings.is_empty());
        let run = Outcome::read(false, "", &format!("{SUMMARY}sim: unknown call\n")).unwrap();
        assert_eq!(run.findings, ["run: unknown call"]);
        assert!(Outcome::read(false, "", "sim: no namespaces\n").is_none());
    }
}
