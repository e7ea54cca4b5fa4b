//! The copy of this workspace that has all mutations in it, and what is built there.

use super::code;
use super::places::{Edits, Point, Source};
use super::points::Finder;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fs, io};
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// What protocols are not made of: rules have mutants of their own, and which messages are
/// obsolete the checker alone asks. `shipped.rs` has settings and `sources.rs` a list of files.
const LEFT_OUT: [&str; 10] = [
    "mechanism.rs",
    "mutants.rs",
    "obsolete.rs",
    "prune.rs",
    "rule.rs",
    "rule/table.rs",
    "compat/rules.rs",
    "shipped.rs",
    "sources.rs",
    "tests.rs",
];

/// What the paths of mutated files begin with: the protocols, and the moves between chains.
const MUTATED: [&str; 5] = [
    "model/src/",
    "commands/src/mover.rs",
    "commands/src/moves.rs",
    "commands/src/moves/",
    "commands/src/ownership.rs",
];

/// The folders of those files' crates. Each gets the module `mutation`.
const CRATES: [&str; 2] = ["model", "commands"];

/// What models, schedules and simulations are made of.
const CHECKED: [&str; 6] = [
    "model/",
    "commands/src/",
    "proofs/src/",
    "xtask/src/mutate/checks.rs",
    "xtask/src/mutate/switch.rs",
    "xtask/src/mutate/worker.rs",
];

/// What the mutated protocols ask.
const SWITCH: &str = include_str!("switch.rs");

/// What was built, and of what.
#[derive(Deserialize, Serialize)]
pub struct Build {
    /// The program that does one check (`worker.rs`), with mutated protocols.
    pub program: PathBuf,
    /// The unit tests of the protocols.
    pub tests: PathBuf,
    /// Stands for the code of the protocols, of the proofs and of the mutations.
    pub digest: u64,
    /// Stands for the unit tests of the protocols.
    pub tests_digest: u64,
    /// The [digest](code::digest) of each file that is mutated.
    pub files: BTreeMap<String, u64>,
    /// Every mutation.
    pub points: Vec<Point>,
    /// Every [arm](Point::is_arm).
    pub arms: Vec<Point>,
}

impl Build {
    /// What was built last.
    ///
    /// # Errors
    /// When nothing was.
    pub fn read(folder: &Path) -> Result<Self, String> {
        let text = fs::read_to_string(folder.join("build.json"))
            .map_err(|_| "nothing is built: `mutate build` comes first".to_string())?;
        serde_json::from_str(&text).map_err(|why| format!("build.json: {why}: build again"))
    }
}

/// Where a point is in the mutated text of a file.
type Places = BTreeMap<String, Vec<(Range<usize>, Point)>>;

/// Copies the workspace at `root`, mutates its protocols and builds them, all in `folder`. What
/// does not compile is taken out, and remembered.
///
/// # Errors
/// When a file cannot be read or written, or the protocols do not compile without mutations either.
pub fn build(root: &Path, folder: &Path) -> Result<Build, String> {
    let source = folder.join("source");
    let (mut code, mut tested) = (Xxh3::new(), Xxh3::new());
    for file in &tracked(root)? {
        let bytes = fs::read(root.join(file)).map_err(|why| format!("{file}: {why}"))?;
        if CHECKED.iter().any(|it| file.starts_with(it)) && !file.ends_with("/tests.rs") {
            code.update(&text_digest(&String::from_utf8_lossy(&bytes)).to_le_bytes());
        }
        if file.starts_with("model/") {
            tested.update(&bytes);
        }
        if !is_mutated(file) {
            write(&source.join(file), &with_switch(file, bytes))?;
        }
    }
    for name in CRATES {
        write(&source.join(name).join("src/mutation.rs"), SWITCH.as_bytes())?;
    }
    let remembered = folder.join("broken.txt");
    let broken = fs::read_to_string(&remembered).unwrap_or_default();
    let mut broken: BTreeSet<String> = broken.lines().map(str::to_string).collect();
    let (files, points) = loop {
        let (files, points, places) = mutate(root, &source, &broken)?;
        let found = errors(&source, folder, &places)?;
        if found.is_empty() {
            break (files, points);
        }
        println!("{} mutations do not compile: {found:#?}", found.len());
        broken.extend(found);
        let lines: Vec<_> = broken.iter().map(String::as_str).collect();
        write(&remembered, lines.join("\n").as_bytes())?;
    };
    let (arms, points): (Vec<_>, Vec<_>) = points.into_iter().partition(Point::is_arm);
    println!("{} mutations and {} arms in {} files", points.len(), arms.len(), files.len());
    for point in points.iter().chain(&arms) {
        code.update(format!("{} {}", point.number, point.what).as_bytes());
    }
    // New tests and comments need no new program, which takes minutes to build.
    let same = Build::read(folder).ok().filter(|it| it.digest == code.digest());
    // A build that is stopped half way leaves programs that the last record is not of.
    let _ = fs::remove_file(folder.join("build.json"));
    let program = ["build", "--release", "--package", "chainring-proofs", "--example", "mutate"];
    let tests = ["test", "--release", "--package", "chainring-model", "--lib", "--no-run"];
    let build = Build {
        program: match same {
            Some(before) => before.program,
            None => executable(&source, folder, &program)?,
        },
        tests: executable(&source, folder, &tests)?,
        digest: code.digest(),
        tests_digest: tested.digest(),
        files,
        points,
        arms,
    };
    let text = serde_json::to_string(&build).expect("names and numbers");
    write(&folder.join("build.json"), text.as_bytes())?;
    Ok(build)
}

/// Stands for what the program is built of in a file: lines of comments make no difference, nor
/// does the module of tests at its end.
fn text_digest(text: &str) -> u64 {
    let code = text.lines().take_while(|line| !line.ends_with("mod tests {")).map(str::trim);
    let is_of_tests = |line: &str| line == "#[cfg(test)]" || line.ends_with("mod tests;");
    let code =
        code.filter(|line| !line.is_empty() && !line.starts_with("//") && !is_of_tests(line));
    xxh3_64(code.collect::<Vec<_>>().join("\n").as_bytes())
}

/// The text of a file of the workspace.
///
/// # Errors
/// When it cannot be read.
pub fn read(root: &Path, file: &str) -> Result<String, String> {
    fs::read_to_string(root.join(file)).map_err(|why| format!("{file}: {why}"))
}

/// The text of each file that is mutated.
///
/// # Errors
/// When one cannot be read.
pub fn protocols(root: &Path) -> Result<BTreeMap<String, String>, String> {
    let files = tracked(root)?.into_iter().filter(|file| is_mutated(file));
    files.map(|file| read(root, &file).map(|text| (file, text))).collect()
}

/// The [digest](code::digest) of each file that is mutated.
///
/// # Errors
/// When one cannot be read, or is not Rust.
pub fn digests(root: &Path) -> Result<BTreeMap<String, u64>, String> {
    each_source(root, &BTreeSet::new(), |source| {
        code::digest(source).map_err(|why| format!("{}: {why}", source.path))
    })
}

/// What `visit` makes of each file that is mutated.
pub(super) fn each_source<T>(
    root: &Path,
    broken: &BTreeSet<String>,
    mut visit: impl FnMut(&Source<'_>) -> Result<T, String>,
) -> Result<BTreeMap<String, T>, String> {
    let texts = protocols(root)?;
    let is_of_mutants =
        |file: &String| file.starts_with("model/src/") && file.ends_with("/mutants.rs");
    let mutants = tracked(root)?.into_iter().filter(is_of_mutants);
    let mutants = mutants.map(|file| read(root, &file)).collect::<Result<Vec<_>, _>>()?;
    let single = single(texts.values().chain(&mutants).map(String::as_str));
    let hooks = code::hooks(mutants.iter().map(String::as_str));
    let hooks = hooks.map_err(|why| format!("a mutants.rs in model/src: {why}"))?;
    let sources = texts.iter();
    let sources =
        sources.map(|(path, text)| Source { path, text, broken, single: &single, hooks: &hooks });
    sources.map(|source| Ok((source.path.to_string(), visit(&source)?))).collect()
}

/// The files that git knows, or would know.
///
/// # Errors
/// When git fails.
pub fn tracked(root: &Path) -> Result<Vec<String>, String> {
    let mut git = Command::new("git");
    git.current_dir(root).args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
    let output = git.output().map_err(|why| format!("git does not run: {why}"))?;
    if !output.status.success() {
        return Err(format!("git ls-files: {}", String::from_utf8_lossy(&output.stderr)));
    }
    let names = String::from_utf8_lossy(&output.stdout);
    let names = names.split_terminator('\0').map(str::to_string);
    Ok(names.filter(|name| root.join(name).is_file()).collect())
}

fn is_mutated(file: &str) -> bool {
    let is_left_out = LEFT_OUT.iter().any(|name| Path::new(file).ends_with(name));
    MUTATED.iter().any(|it| file.starts_with(it)) && !is_left_out
}

/// Declares the module `mutation` in a file, if that is the root of a mutated crate.
fn with_switch(file: &str, text: Vec<u8>) -> Vec<u8> {
    if file.strip_suffix("/src/lib.rs").is_some_and(|name| CRATES.contains(&name)) {
        [b"#![allow(warnings)] ", &text[..], b"pub mod mutation;\n"].concat()
    } else {
        text
    }
}

type Mutated = (BTreeMap<String, u64>, Vec<Point>, Places);

fn mutate(root: &Path, source: &Path, broken: &BTreeSet<String>) -> Result<Mutated, String> {
    let mut points = Vec::new();
    let places = each_source(root, broken, |of| {
        let Source { path, text, .. } = *of;
        let edits = Finder::search(of, points.len() + 1).map_err(|why| format!("{path}: {why}"))?;
        let (applied, places) = Edits::applied(&edits, text);
        write(&source.join(path), &with_switch(path, applied.into_bytes()))?;
        points.extend(edits.points.clone());
        Ok(places.into_iter().zip(edits.points).collect())
    })?;
    Ok((digests(root)?, points, places))
}

/// The mechanisms that are named once.
fn single<'a>(texts: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
    let mut counts = BTreeMap::<_, usize>::new();
    for named in texts.flat_map(|text| text.split("Rule::").skip(1)) {
        let end = named.find(|it: char| !it.is_alphanumeric()).unwrap_or(named.len());
        *counts.entry(named[..end].to_string()).or_default() += 1;
    }
    counts.into_iter().filter(|(_, count)| *count == 1).map(|(name, _)| name).collect()
}

/// Writes a file, unless that is what is in it: so cargo builds what changed.
///
/// # Errors
/// When it cannot be written.
pub fn write(path: &Path, bytes: &[u8]) -> Result<(), String> {
    let write = || -> io::Result<()> {
        if fs::read(path).is_ok_and(|known| known == bytes) {
            return Ok(());
        }
        fs::create_dir_all(path.parent().unwrap_or(path))?;
        fs::write(path, bytes)
    };
    write().map_err(|why| format!("{}: {why}", path.display()))
}

fn cargo(source: &Path, folder: &Path, arguments: &[&str]) -> Result<Vec<Value>, String> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or("cargo".into()));
    cargo.current_dir(source).args(arguments).arg("--target-dir");
    cargo.arg(folder.join("build")).stderr(Stdio::inherit());
    let output = cargo.output().map_err(|why| format!("cargo does not run: {why}"))?;
    let lines = String::from_utf8_lossy(&output.stdout);
    Ok(lines.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
}

/// Builds one program of the copy in `source`, into `folder`.
///
/// # Errors
/// When it does not compile.
pub fn executable(source: &Path, folder: &Path, arguments: &[&str]) -> Result<PathBuf, String> {
    let quiet = ["--message-format", "json-render-diagnostics"];
    let messages = cargo(source, folder, &[arguments, &quiet].concat())?;
    let built = messages.iter().rev().find_map(|message| message["executable"].as_str());
    built.map(PathBuf::from).ok_or_else(|| format!("cargo {}: see above", arguments.join(" ")))
}

/// The mutations that keep the protocols from compiling.
fn errors(source: &Path, folder: &Path, places: &Places) -> Result<BTreeSet<String>, String> {
    let packages = CRATES.map(|name| format!("--package=chainring-{name}"));
    let mut check = vec!["check", "--release", "--keep-going", "--message-format=json"];
    check.extend(packages.iter().map(String::as_str));
    let messages = cargo(source, folder, &check)?;
    let mut found = BTreeSet::new();
    for message in messages.iter().map(|message| &message["message"]) {
        let spans = message["spans"].as_array().map_or(&[][..], Vec::as_slice);
        if message["level"] != "error" || spans.is_empty() {
            continue;
        }
        let of = |is_primary: bool, is_arm: bool| {
            let spans = spans.iter().filter(move |span| span["is_primary"] == is_primary);
            spans.filter_map(|span| innermost(span, places, is_arm)).next()
        };
        // Arms change nothing, so one is to blame only where no mutation is.
        let mutation = of(true, false).or_else(|| of(false, false));
        let Some(point) = mutation.or_else(|| of(true, true)) else {
            return Err(format!("no mutation is to blame: {}", message["rendered"]));
        };
        found.insert(point.place());
    }
    Ok(found)
}

/// The mutation in which the compiler found something, or the arm.
fn innermost<'a>(span: &Value, places: &'a Places, is_arm: bool) -> Option<&'a Point> {
    let at = usize::try_from(span["byte_start"].as_u64()?).ok()?;
    let of_file = places.get(span["file_name"].as_str()?)?.iter();
    let around = of_file.filter(|(place, it)| place.contains(&at) && it.is_arm() == is_arm);
    around.min_by_key(|(place, _)| place.len()).map(|(_, point)| point)
}
