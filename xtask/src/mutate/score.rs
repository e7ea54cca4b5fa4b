//! The score: how many mutations of each file are caught. It is kept in a data file, with a digest
//! of the code that was mutated, so that CI mutates what has changed.

use super::copy;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The file that has the score.
pub const FILE: &str = "proofs/data/mutation.tsv";

/// What the table begins with.
const HEAD: &str = "| file | mutations | caught | with a reason | open | score | code |\n\
                    |---|---:|---:|---:|---:|---:|---|\n";

/// What came of the mutations of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Row {
    /// How many a check has caught.
    pub caught: usize,
    /// How many survive, and have a reason.
    pub explained: usize,
    /// How many survive without one.
    pub open: usize,
    /// The [digest](super::code::digest) of the file.
    pub code: u64,
}

/// The rows, by file.
pub type Score = BTreeMap<String, Row>;

/// The score as a table, with its sums.
pub fn table(score: &Score) -> String {
    let line = |name: &str, Row { caught, explained, open, .. }: Row, code: &str| {
        let all = caught + explained + open;
        let share = (100 * caught).checked_div(all).map_or("-".into(), |it| format!("{it} %"));
        format!("| {name} | {all} | {caught} | {explained} | {open} | {share} | {code} |\n")
    };
    let sum = |of: fn(&Row) -> usize| score.values().map(of).sum();
    let (caught, explained) = (sum(|row| row.caught), sum(|row| row.explained));
    let all = Row { caught, explained, open: sum(|row| row.open), code: 0 };
    let rows = score.iter().map(|(file, row)| line(file, *row, &format!("{:016x}", row.code)));
    format!("{HEAD}{}{}", rows.collect::<String>(), line("all", all, "-"))
}

/// The score as the text of its file.
pub fn to_text(score: &Score) -> String {
    let row = |(file, Row { caught, explained, open, code }): (&String, &Row)| {
        format!("{file}\t{caught}\t{explained}\t{open}\t{code:016x}\n")
    };
    let rows: String = score.iter().map(row).collect();
    format!("file\tcaught\twith a reason\topen\tcode\n{rows}")
}

/// The score in the text of its file. A file whose row is malformed has no score.
pub fn parse(text: &str) -> Score {
    let row = |line: &str| {
        let cells: Vec<_> = line.split('\t').collect();
        let [file, caught, explained, open, code] = cells[..] else { return None };
        let [caught, explained, open] = [caught, explained, open].map(|it| it.parse().ok());
        let code = u64::from_str_radix(code, 16).ok()?;
        Some((file.to_string(), Row { caught: caught?, explained: explained?, open: open?, code }))
    };
    text.lines().filter_map(row).collect()
}

/// The files of the protocols whose code is not that of the score.
///
/// # Errors
/// When a file cannot be read.
pub fn changed(root: &Path) -> Result<Vec<String>, String> {
    let score = parse(&copy::read(root, FILE)?);
    let mut files = copy::digests(root)?;
    files.retain(|file, code| score.get(file).is_none_or(|row| row.code != *code));
    Ok(files.into_keys().collect())
}

/// Writes these rows into the score, and removes the rows of files that are gone.
///
/// # Errors
/// When the score cannot be read or written.
pub fn record(root: &Path, rows: Score) -> Result<(), String> {
    let mut score = parse(&copy::read(root, FILE)?);
    score.extend(rows);
    score.retain(|file, _| root.join(file).is_file());
    fs::write(root.join(FILE), to_text(&score)).map_err(|why| format!("{FILE}: {why}"))
}
