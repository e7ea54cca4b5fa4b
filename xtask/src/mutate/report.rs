//! What came of all mutations: a table of the files, and the survivors with their reasons.

use super::copy::{self, Build};
use super::places::Point;
use super::run::{Verdict, verdicts};
use super::score::{self, Row, Score};
use std::path::Path;

/// The file that says why survivors are no holes.
pub const REASONS: &str = "xtask/src/mutate/reasons.txt";

/// Why a survivor is no hole.
#[derive(Debug, PartialEq)]
pub struct Reason {
    /// Where it is written.
    pub line: usize,
    /// The file, the function, and what is different.
    pub of: [String; 3],
    /// In words.
    pub why: String,
}

/// Prints the survivors of which the [place](Point::place) contains `at`, with their reasons, and
/// the score of the files of which the name does. Returns that score.
///
/// # Errors
/// When a mutation was not tried, a survivor has no reason, or a reason is of no survivor.
pub fn report(root: &Path, folder: &Path, at: &str) -> Result<Score, String> {
    let build = Build::read(folder)?;
    let (verdicts, reasons) = (verdicts(folder, &build), read(root, REASONS)?);
    let files = build.files.iter().filter(|(file, _)| file.contains(at));
    let mut score: Score =
        files.map(|(file, &code)| (file.clone(), Row { code, ..Row::default() })).collect();
    let (mut wrong, mut untried, mut of_a_line) = (Vec::new(), 0, Row::default());
    for point in build.points.iter().filter(|point| point.place().contains(at)) {
        let Point { number, file, line, function, what, .. } = point;
        let said = format!("{number:>4} {file}:{line}: {function}: {what}");
        let row = score.get_mut(file).unwrap_or(&mut of_a_line);
        let reason = reasons.iter().find(|it| it.is_of(point) && it.falls_in().is_none());
        match (verdicts.get(number), reason) {
            (None, _) => untried += 1,
            (Some(Verdict { caught: Some(_), .. }), _) => row.caught += 1,
            (Some(verdict), Some(reason)) => {
                row.explained += 1;
                println!("{said} ({})\n    {}", difference(verdict), reason.why);
            }
            (Some(verdict), None) => {
                row.open += 1;
                wrong.push(format!("{said} ({}): it has no reason", difference(verdict)));
            }
        }
    }
    println!("\n{}", score::table(&score));
    if untried > 0 {
        wrong.push(format!("{untried} mutations were not tried: `mutate run` comes first"));
    }
    let survives = |point: &Point| verdicts.get(&point.number).is_none_or(|it| it.caught.is_none());
    for reason in reasons.iter().filter(|reason| reason.of[0].contains(at)) {
        let mut points = build.points.iter().filter(|point| reason.is_of(point));
        if !points.any(|point| survives(point) || reason.falls_in().is_some()) {
            wrong.push(format!("{REASONS}:{}: no such mutation survives", reason.line));
        }
    }
    if wrong.is_empty() { Ok(score) } else { Err(wrong.join("\n")) }
}

/// What the checks have seen of a survivor.
fn difference(verdict: &Verdict) -> String {
    match &verdict.differs {
        Some(_) if verdict.is_endless => "a model has no end".to_string(),
        Some(check) => format!("other counts in {check}"),
        None if verdict.passed.is_empty() => "no check takes it".to_string(),
        None => "no difference".to_string(),
    }
}

/// The reasons in a file of the workspace.
///
/// # Errors
/// When it cannot be read, or has a line of another form.
pub fn read(root: &Path, file: &str) -> Result<Vec<Reason>, String> {
    reasons(&copy::read(root, file)?).map_err(|why| format!("{file}:{why}"))
}

impl Reason {
    /// The model, if the reason is `Falls in MODEL.` That excuses nothing: `run` tries it.
    pub fn falls_in(&self) -> Option<&str> {
        self.why.strip_prefix("Falls in ")?.split('.').next()
    }

    /// Whether it is given for this point.
    pub fn is_of(&self, point: &Point) -> bool {
        self.of == [point.file.as_str(), &point.function, &point.what]
    }
}

/// Reads reasons: `[file]`, then lines of `function: what is different`, and below them, indented,
/// the reason that goes for all of these. An error begins with its line.
pub fn reasons(text: &str) -> Result<Vec<Reason>, String> {
    let (mut file, mut reasons, mut open) = ("", Vec::<Reason>::new(), 0);
    for (place, text) in text.lines().enumerate() {
        let line = place + 1;
        if let Some(why) = text.strip_prefix("    ") {
            for reason in &mut reasons[open..] {
                let space = if reason.why.is_empty() { "" } else { " " };
                reason.why += &format!("{space}{}", why.trim());
            }
            continue;
        }
        if reasons.last().is_some_and(|reason| !reason.why.is_empty()) {
            open = reasons.len();
        }
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        if let Some(name) = text.strip_prefix('[').and_then(|name| name.strip_suffix(']')) {
            file = name;
        } else if let Some((function, what)) = text.split_once(": ") {
            let of = [file, function, what].map(str::to_string);
            reasons.push(Reason { line, of, why: String::new() });
        } else {
            return Err(format!("{line}: neither [file] nor `function: what`"));
        }
    }
    match reasons.iter().find(|reason| reason.why.is_empty()) {
        Some(reason) => Err(format!("{}: no reason follows", reason.line)),
        None => Ok(reasons),
    }
}
