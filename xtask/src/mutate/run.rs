//! Tries the mutations, each in processes of its own, and keeps what came of it.

use super::checks::{self, Check, Seen, TESTS};
use super::copy::Build;
use super::places::Point;
use super::report::{self, REASONS, Reason};
use chainring_proofs::internal::catalogue::{self, Effort};
use chainring_proofs::threads::side_by_side;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// How many seconds a check may compute with a mutation, beside ten times as long as it takes
/// without: after that it is taken to have no end. These are seconds of a processor, so a busy
/// machine catches no more than an idle one.
const PATIENCE: f64 = 3.0;

/// How many seconds a check may compute of which it is not known how long it takes.
const LONGEST: f64 = 600.0;

/// What is said of a check that has used up its seconds, or its memory.
const NO_END: &str = "no end";

/// The signal that ends a process whose seconds are used up.
const SIGXCPU: i32 = 24;

/// The signal that ends a process whose memory or stack is used up.
const SIGABRT: i32 = 6;

/// The exit code of a process that has panicked.
const PANICKED: i32 = 101;

/// How many KiB of addresses a check may use: some mutations have no end in memory.
const MEMORY: u32 = 8 << 20;

/// What to try.
pub struct Options {
    /// Mutations of which the [place](Point::place) contains this.
    pub at: String,
    /// No mutation is begun after so long.
    pub time: Duration,
    /// Models of up to so many states.
    pub states: usize,
    /// So many seeds of each system.
    pub seeds: u64,
    /// Instead, this check alone, whatever its size.
    pub only: Option<String>,
    /// Whether a mutation with a written reason meets only the unit tests. It would pass every
    /// other check, which takes half a minute. The score then never counts too many as caught.
    pub trusts_reasons: bool,
}

/// What came of a mutation.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Verdict {
    /// Which one: see [`name`].
    name: String,
    /// The checks in which it could make a difference, and which it got past.
    pub passed: BTreeSet<String>,
    /// The check that it was caught by, and how.
    pub caught: Option<String>,
    /// Otherwise, the first check in which the numbers of states or steps are others.
    pub differs: Option<String>,
    /// Whether a model had no end. That catches nothing: the mutation may have lifted a bound that
    /// only models have. It meets no other small model then, for those would have no end either.
    #[serde(default)]
    pub is_endless: bool,
}

/// A check without a mutation.
#[derive(Deserialize, Serialize)]
pub struct Known {
    /// Of which build.
    digest: u64,
    /// Which one.
    pub check: Check,
    seen: Seen,
    seconds: f64,
    /// The mutations that could make a difference, and the arms that were taken.
    pub points: BTreeSet<usize>,
}

impl Known {
    /// How many seconds it may compute with a mutation.
    fn limit(&self) -> f64 {
        PATIENCE + self.seconds * 10.0
    }

    /// What a verdict calls it. Unit tests that have changed are another check.
    fn name(&self) -> String {
        let name = &self.check.name;
        if self.check.is_of_tests() { format!("{name} {:x}", self.digest) } else { name.clone() }
    }
}

/// Tries what was not tried yet.
///
/// # Errors
/// When a check fails without any mutation, or a file cannot be written.
pub fn run(root: &Path, folder: &Path, options: &Options) -> Result<(), String> {
    let (build, start) = (Build::read(folder)?, Instant::now());
    let known = baseline(folder, &build, options)?;
    let (verdicts, reasons) = (verdicts(folder, &build), report::read(root, REASONS)?);
    let is_open = |point: &&Point| {
        point.place().contains(&options.at)
            && verdicts.get(&point.number).is_none_or(|verdict| verdict.caught.is_none())
    };
    let open: Vec<_> = build.points.iter().filter(is_open).collect();
    println!("{} mutations to try, with {} checks", open.len(), known.len());
    let results = Mutex::new(append(&folder.join("verdicts.jsonl"))?);
    let tried = side_by_side(&open, |point| {
        if start.elapsed() > options.time {
            return Ok(None);
        }
        let new = || Verdict { name: name(&build, point), ..Verdict::default() };
        let mut verdict = verdicts.get(&point.number).cloned().unwrap_or_else(new);
        let larger = reasons.iter().filter(|it| it.is_of(point)).filter_map(Reason::falls_in);
        for model in larger {
            attempt_larger(&build, model, point, &mut verdict)?;
        }
        let is_trusted = options.trusts_reasons
            && reasons.iter().any(|it| it.is_of(point) && it.falls_in().is_none());
        let matters = |known: &&Known| {
            known.points.contains(&point.number) && (!is_trusted || known.check.is_of_tests())
        };
        if let Some(tests) = known.iter().filter(matters).rfind(|it| it.check.is_of_tests()) {
            attempt_own_tests(&build, tests, point, &mut verdict)?;
        }
        for known in known.iter().filter(matters) {
            attempt(&build, known, point, &mut verdict)?;
        }
        note(&results, &verdict).map(|()| Some(verdict.caught.is_some()))
    });
    let tried: Vec<_> =
        tried.into_iter().filter_map(Result::transpose).collect::<Result<_, _>>()?;
    let caught = tried.iter().filter(|is_caught| **is_caught).count();
    println!("{} tried, {caught} caught, in {:.0} s", tried.len(), start.elapsed().as_secs_f64());
    Ok(())
}

/// What a mutation is called as long as the code of its file is the same.
fn name(build: &Build, Point { file, rank, what, .. }: &Point) -> String {
    format!("{file} {:x} {rank} {what}", build.files[file])
}

/// The newest verdict on each mutation that has one, by its number.
pub fn verdicts(folder: &Path, build: &Build) -> BTreeMap<usize, Verdict> {
    let numbers: BTreeMap<_, _> =
        build.points.iter().map(|point| (name(build, point), point.number)).collect();
    let verdicts = read::<Verdict>(&folder.join("verdicts.jsonl")).into_iter();
    verdicts.filter_map(|verdict| Some((*numbers.get(&verdict.name)?, verdict))).collect()
}

/// Stands for all that a check of this build is made of.
fn digest(build: &Build, check: &Check) -> u64 {
    if check.is_of_tests() { build.digest ^ build.tests_digest } else { build.digest }
}

/// All that was checked of this build without a mutation.
pub fn unmutated(folder: &Path, build: &Build) -> Vec<Known> {
    let known = read::<Known>(&folder.join("baseline.jsonl")).into_iter();
    known.filter(|known| known.digest == digest(build, &known.check)).collect()
}

/// Every check without a mutation: what it comes to, and which mutations could matter in it. The
/// quickest comes first.
fn baseline(folder: &Path, build: &Build, options: &Options) -> Result<Vec<Known>, String> {
    let read = || unmutated(folder, build).into_iter();
    let there: BTreeSet<_> = read().map(|known| known.check.name).collect();
    let states = if options.only.is_some() { usize::MAX } else { options.states };
    let mut checks = checks::all(states, options.seeds);
    if let Some(only) = &options.only {
        checks.retain(|check| check.name == *only);
        if checks.is_empty() {
            return Err(format!("`{only}` is no default model in proofs/data/models.tsv"));
        }
    }
    let missing: Vec<_> = checks.iter().filter(|check| !there.contains(&check.name)).collect();
    let file = Mutex::new(append(&folder.join("baseline.jsonl"))?);
    let done = side_by_side(&missing, |check| {
        let notes = folder.join(format!("notes-{}.txt", check.name.replace(' ', "-")));
        let _ = fs::remove_file(&notes); // a stopped run may have left it
        let start = Instant::now();
        let variable = ("MUTATION_NOTES", notes.as_os_str());
        let seen = observe(build, &check.name, variable, LONGEST)?;
        if seen.fell.is_some() || check.states > 0 && seen.states != check.states {
            return Err(format!("{} without a mutation: {seen:?}", check.name));
        }
        let text = fs::read_to_string(&notes).map_err(|why| format!("{notes:?}: {why}"))?;
        let points = text.lines().filter_map(|line| line.parse().ok()).collect();
        let _ = fs::remove_file(&notes);
        let (digest, seconds) = (digest(build, check), start.elapsed().as_secs_f64());
        note(&file, &Known { digest, check: (*check).clone(), seen, seconds, points })
    });
    done.into_iter().collect::<Result<(), _>>()?;
    let is_wanted = |known: &Known| checks.iter().any(|check| check.name == known.check.name);
    let mut known: Vec<_> = read().filter(is_wanted).collect();
    known.sort_by(|one, other| one.seconds.total_cmp(&other.seconds));
    Ok(known)
}

/// Lets a mutation that has survived so far meet a check, unless it has done so before.
fn attempt(
    build: &Build,
    known: &Known,
    point: &Point,
    verdict: &mut Verdict,
) -> Result<(), String> {
    let is_model = known.check.states > 0;
    if verdict.caught.is_some()
        || verdict.passed.contains(&known.name())
        || verdict.is_endless && is_model
    {
        return Ok(());
    }
    let (check, number) = (&known.check.name, point.number.to_string());
    let seen = observe(build, check, ("MUTATION", number.as_ref()), known.limit())?;
    if is_model && seen.fell.as_deref() == Some(NO_END) {
        verdict.is_endless = true;
    } else if let Some(how) = &seen.fell {
        verdict.caught = Some(format!("{check}: {how}"));
        return Ok(());
    }
    if seen != known.seen {
        verdict.differs.get_or_insert_with(|| check.clone());
    }
    verdict.passed.insert(known.name());
    Ok(())
}

/// Lets it meet the unit tests of its own file. They take milliseconds and catch most mutations, so
/// they come before all other checks, among which all unit tests are.
fn attempt_own_tests(
    build: &Build,
    tests: &Known,
    point: &Point,
    verdict: &mut Verdict,
) -> Result<(), String> {
    if verdict.caught.is_none() && !verdict.passed.contains(&tests.name()) {
        let module = point.file.trim_start_matches("model/src/").trim_end_matches(".rs");
        let check = format!("{TESTS} {}::tests::", module.replace('/', "::"));
        let number = point.number.to_string();
        let seen = observe(build, &check, ("MUTATION", number.as_ref()), tests.limit())?;
        verdict.caught = seen.fell.map(|how| format!("{TESTS}: {how}"));
    }
    Ok(())
}

/// Lets it meet the larger model that is said to catch it. The tests of the proofs show that this
/// model holds without a mutation.
fn attempt_larger(
    build: &Build,
    model: &str,
    point: &Point,
    verdict: &mut Verdict,
) -> Result<(), String> {
    if catalogue::find(model).is_none_or(|entry| entry.effort != Effort::Default) {
        return Err(format!("{REASONS}: `{model}` is no model of the default set"));
    }
    if verdict.caught.is_none() && verdict.passed.insert(model.to_string()) {
        let seen = observe(build, model, ("MUTATION", point.number.to_string().as_ref()), LONGEST)?;
        verdict.caught = seen.fell.filter(|how| how != NO_END).map(|how| format!("{model}: {how}"));
    }
    Ok(())
}

/// Does a check in a process of its own, which may compute for so many seconds.
///
/// # Errors
/// When the process does not start, or is ended from outside: that says nothing of a mutation.
fn observe(
    build: &Build,
    check: &str,
    (name, value): (&str, &std::ffi::OsStr),
    seconds: f64,
) -> Result<Seen, String> {
    let limits = format!("ulimit -c 0; ulimit -v {MEMORY}; ulimit -S -t {seconds:.0}");
    let mut command = Command::new("sh");
    command.args(["-c", &format!("{limits}; exec \"$@\""), "sh"]);
    let filter = check.strip_prefix(TESTS);
    match filter {
        Some(filter) => command.arg(&build.tests).args(filter.split_whitespace()),
        None => command.arg(&build.program).args(["one", check]),
    };
    let output =
        command.env(name, value).env_remove("RUST_BACKTRACE").stderr(Stdio::null()).output();
    let output = output.map_err(|why| format!("{check} does not run: {why}"))?;
    let text = String::from_utf8_lossy(&output.stdout);
    let failed =
        text.lines().find_map(|line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED"));
    let fell = |how: &str| Ok(Seen { fell: Some(how.to_string()), ..Seen::default() });
    match (output.status.code(), output.status.signal()) {
        (Some(0), _) if filter.is_some() => Ok(Seen::default()),
        (Some(0), _) => serde_json::from_str(&text).map_err(|why| format!("{check}: {why}")),
        (Some(PANICKED), _) => fell(failed.unwrap_or("a panic")),
        (_, Some(SIGXCPU | SIGABRT)) => fell(NO_END),
        _ => Err(format!("{check} with {name}={value:?} has ended by {}", output.status)),
    }
}

fn append(path: &Path) -> Result<File, String> {
    let file = File::options().create(true).append(true).open(path);
    file.map_err(|why| format!("{}: {why}", path.display()))
}

/// Adds a line, which is whole or not there when the run is stopped.
fn note(file: &Mutex<File>, value: &impl Serialize) -> Result<(), String> {
    let line = serde_json::to_string(value).expect("words and numbers") + "\n";
    let mut file = file.lock().expect("no thread panics while it writes");
    file.write_all(line.as_bytes()).map_err(|why| format!("cannot write: {why}"))
}

fn read<T: for<'de> Deserialize<'de>>(path: &Path) -> Vec<T> {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}
