//! Which models take which arms of the protocols: the coverage of their handlers.

use super::copy::Build;
use super::places::Point;
use super::report::{self, Reason};
use super::run::{Known, unmutated};
use std::path::Path;

/// The file that says why no model takes an arm.
pub const ARMS: &str = "xtask/src/mutate/arms.txt";

/// Prints which checks take the arms of which the [place](Point::place) contains `at`.
///
/// # Errors
/// When no model takes one of them and no reason is given, or when a reason is given for what is no
/// such arm.
pub fn arms(root: &Path, folder: &Path, at: &str) -> Result<(), String> {
    let build = Build::read(folder)?;
    let reasons = report::read(root, ARMS)?;
    let known = unmutated(folder, &build).into_iter();
    let (mut models, others): (Vec<_>, Vec<_>) = known.partition(|known| known.check.states > 0);
    models.sort_by_key(|known| known.check.states);
    let Some(greatest) = models.last() else {
        return Err("no model was checked: `mutate run --seconds 0` comes first".to_string());
    };
    println!("{} models of up to {} states\n", models.len(), greatest.check.states);
    let (taken, untaken): (Vec<_>, Vec<_>) =
        build.arms.iter().partition(|arm| !takers(&models, arm).is_empty());
    let is_shown = |arm: &&&Point| arm.place().contains(at);
    println!("| file | arms | taken |\n|---|---:|---:|");
    for file in build.files.keys() {
        let count =
            |arms: &[&Point]| arms.iter().filter(is_shown).filter(|arm| arm.file == *file).count();
        let (taken, all) = (count(&taken), count(&taken) + count(&untaken));
        if all > 0 {
            println!("| {file} | {all} | {taken} |");
        }
    }
    println!("\n## taken by models\n");
    for arm in taken.iter().filter(is_shown) {
        let by = takers(&models, arm);
        println!("{}: taken by {} and {} larger ones", said(arm), by[0], by.len() - 1);
    }
    println!("\n## taken by no model\n");
    for arm in untaken.iter().filter(is_shown) {
        let by = takers(&others, arm);
        let by =
            if by.is_empty() { "nothing".to_string() } else { format!("{} alone", by.join(", ")) };
        println!("{}: taken by {by}", said(arm));
        if let Some(reason) = reasons.iter().find(|reason| reason.is_of(arm)) {
            println!("    {}", reason.why);
        }
    }
    let wrong = complaints(&untaken, at, &reasons);
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join("\n")) }
}

/// The checks that take an arm.
fn takers<'a>(checks: &'a [Known], arm: &Point) -> Vec<&'a str> {
    let takes = checks.iter().filter(|known| known.points.contains(&arm.number));
    takes.map(|known| known.check.name.as_str()).collect()
}

fn said(Point { file, line, function, what, .. }: &Point) -> String {
    format!("{file}:{line}: {function}: {what}")
}

/// What is wrong: arms that no model takes and that have no reason, and reasons of no such arm.
pub fn complaints(untaken: &[&Point], at: &str, reasons: &[Reason]) -> Vec<String> {
    let has_reason = |arm: &Point| reasons.iter().any(|reason| reason.is_of(arm));
    let open = untaken.iter().filter(|arm| arm.place().contains(at) && !has_reason(arm));
    let open = open.map(|arm| format!("{}: it needs a reason in arms.txt", said(arm)));
    let gone = reasons.iter().filter(|reason| !untaken.iter().any(|arm| reason.is_of(arm)));
    let gone = gone.map(|it| format!("arms.txt:{}: a model takes it, or it is not there", it.line));
    open.chain(gone).collect()
}
