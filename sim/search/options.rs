//! The command line.

use crate::draw::{self, Kind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

pub const USAGE: &str = "\
cargo xtask search [OPTION...]

  --seeds FIRST..END  the seeds to run, without END; or one seed [default: 0..100]
  --minutes NUMBER    start no further run after this time
  --plan FILE         run this plan with each seed, and draw none
  --only KIND,...     draw only these faults and operations
  --without KIND,...  draw all but these
  --print             print the seeds' plans, and run none
  --shrink            shrink the first plan of each kind of failure
  --torture FILE      the program whose `torture` runs the plans [default: the release build]
  --program FILE      the program of the nodes and the operators [default: the same]
  --earlier FILE      the program of an earlier release, which some plans upgrade from
  --jobs NUMBER       runs at a time [default: one for each processor]
  --results DIRECTORY where failed runs leave plan and output [default: in target/]
  --keep DIRECTORY    with one seed: copy the hosts' disks there, with the logs on `main`

The exit code is 1 if a run has failed or none has passed, and 2 if the search itself has failed.";

/// What to search, and how.
pub struct Options {
    pub seeds: Range<u64>,
    pub time: Duration,
    pub plan: Option<PathBuf>,
    /// The faults and operations that plans may have.
    pub kinds: Vec<&'static Kind>,
    pub only_prints: bool,
    pub shrinks: bool,
    pub torture: Option<PathBuf>,
    /// The options that name programs, as `torture` takes them.
    pub programs: Vec<(&'static str, PathBuf)>,
    pub jobs: usize,
    pub results: PathBuf,
    pub keep: Option<PathBuf>,
}

impl Options {
    /// Reads the arguments. Returns `None` if they ask for help.
    pub fn parse(mut words: impl Iterator<Item = String>) -> Result<Option<Self>, String> {
        let own = std::env::current_exe().map_err(|why| format!("cannot find myself: {why}"))?;
        let mut options = Options {
            seeds: 0..100,
            time: Duration::MAX,
            plan: None,
            kinds: draw::kinds().collect(),
            only_prints: false,
            shrinks: false,
            torture: None,
            programs: Vec::new(),
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            results: own.with_file_name("search-results"),
            keep: None,
        };
        while let Some(name) = words.next() {
            let mut value = || words.next().ok_or(format!("{name} needs a value"));
            match name.as_str() {
                "--help" | "-h" => return Ok(None),
                "--seeds" => options.seeds = seeds(&value()?)?,
                "--minutes" => options.time = Duration::from_secs(60) * number(&name, &value()?)?,
                "--plan" => options.plan = Some(value()?.into()),
                "--only" | "--without" => options.select(&value()?, name == "--only")?,
                "--print" => options.only_prints = true,
                "--shrink" => options.shrinks = true,
                "--torture" => options.torture = Some(existing(&value()?)?),
                "--program" => options.programs.push(("--program", existing(&value()?)?)),
                "--earlier" => options.programs.push(("--earlier", existing(&value()?)?)),
                "--jobs" => {
                    options.jobs = number::<std::num::NonZeroU8>(&name, &value()?)?.get().into()
                }
                "--results" => options.results = value()?.into(),
                "--keep" => {
                    options.keep = Some(std::path::absolute(value()?).map_err(|it| it.to_string())?)
                }
                _ => return Err(format!("there is no option {name}")),
            }
        }
        if !options.programs.iter().any(|(name, _)| *name == "--earlier") {
            options.kinds.retain(|kind| kind.name != "upgrade");
        }
        if options.kinds.is_empty() {
            return Err("no kind is left to draw; `upgrade` needs --earlier".into());
        }
        if options.keep.is_some() && !options.is_one_run() {
            return Err("--keep needs one seed, as in --seeds 7".into());
        }
        Ok(Some(options))
    }

    pub fn is_one_run(&self) -> bool {
        self.seeds.end - self.seeds.start == 1
    }

    /// Returns the command that repeats a run exactly.
    pub fn again(&self, plan: &Path, seed: u64) -> String {
        let torture = self.torture.iter().map(|path| ("--torture", path.as_path()));
        let programs = self.programs.iter().map(|(name, path)| (*name, path.as_path()));
        let paths = [("--plan", plan)].into_iter().chain(torture).chain(programs);
        let paths =
            String::from_iter(paths.map(|(name, path)| format!(" {name} {}", quoted(path))));
        format!("cargo xtask search --seeds {seed}{paths}")
    }

    /// Keeps only the kinds that are in a list, or those that are not.
    fn select(&mut self, list: &str, keeps_listed: bool) -> Result<(), String> {
        let all = Vec::from_iter(draw::kinds().map(|kind| kind.name));
        if let Some(unknown) = list.split(',').find(|name| !all.contains(name)) {
            return Err(format!("`{unknown}` is none of the kinds {}", all.join(", ")));
        }
        self.kinds.retain(|kind| list.split(',').any(|name| name == kind.name) == keeps_listed);
        Ok(())
    }
}

fn seeds(text: &str) -> Result<Range<u64>, String> {
    let seed = |text| number::<u32>("--seeds", text).map(u64::from);
    let seeds = match text.split_once("..") {
        Some((first, end)) => seed(first)?..seed(end)?,
        None => seed(text)?..seed(text)? + 1,
    };
    if seeds.is_empty() { Err(format!("--seeds {text} has no seed")) } else { Ok(seeds) }
}

fn number<T: FromStr>(name: &str, text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{name} cannot be `{text}`: it needs a whole number"))
}

fn existing(path: &str) -> Result<PathBuf, String> {
    std::fs::canonicalize(path).map_err(|why| format!("cannot find {path}: {why}"))
}

/// Quotes a path for a shell, if it needs that.
fn quoted(path: &Path) -> String {
    let text = path.to_string_lossy();
    match text.chars().all(|it| it.is_ascii_alphanumeric() || "/._-".contains(it)) {
        true => text.into_owned(),
        false => format!("'{}'", text.replace('\'', r"'\''")),
    }
}
