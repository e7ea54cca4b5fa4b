//! An operator who moves keys between chains, and clients whose scans and backups must miss none.

use super::session::Session;
use super::{Edn, Finding, Outcome, Sent, described};
use crate::lab::torture::operator::Operator;
use flate2::read::MultiGzDecoder;
use redis::{Value, from_redis_value_ref};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::time::Duration;

/// One moves keys, one takes backups, and one scans.
pub const CLIENTS: u64 = 3;

/// The start of the names of keys that exist for the whole run, and their number.
const LISTED: &str = "listed:";
const KEYS: usize = 200;

/// What moves. None of these splits a command of another workload. The keys of a soak are most of
/// its data, so only an eighth of them moves: a chain that got all would seem to leak memory.
const SELECTIONS: [&str; 12] = [
    "--prefix {list}:",
    "--prefix {jobs}:",
    "--prefix {large}:",
    "--prefix lock:",
    "--prefix cached:",
    "--prefix computed:",
    "--prefix count:",
    "--prefix key:",
    "--prefix key: --slots 0-8191",
    "--prefix soak: --slots 0-2047",
    "--prefix listed:",
    "--prefix listed: --slots 4000-12000",
];

/// An operation that has succeeded.
#[derive(Clone, Copy, Debug)]
pub enum Op {
    Move,
    /// A whole iteration of `SCAN`, and how many different listed keys it returned.
    Scan(usize),
    /// A backup, and how many listed keys it has.
    Backup(usize),
}

impl Edn for Op {
    fn edn(&self, _: bool) -> (&'static str, String) {
        match self {
            Op::Move => ("move", "nil".into()),
            Op::Scan(keys) => ("scan", keys.to_string()),
            Op::Backup(keys) => ("backup", keys.to_string()),
        }
    }
}

/// Runs one of the clients until the run ends.
pub fn run(mut session: Session<'_>, place: u32) -> Vec<(Sent, Op)> {
    let (shared, mut history, mut fill) = (session.shared, Vec::new(), redis::cmd("MSET"));
    (0..KEYS).for_each(|number| _ = fill.arg(format!("{LISTED}{number}")).arg(number));
    while session.goes_on() && session.ask(&fill, |_| Some(())).and_then(|it| it.1).is_none() {}
    let operator = Operator::with_log(&shared.dir, &format!("log-moves-{place}"), shared.seed);
    while session.goes_on() {
        let began = shared.now();
        let (op, pause_ms) = match place {
            0 => (move_keys(&mut session, &operator), 200),
            1 => match back_up(&session, &operator) {
                Ok(None) => (Ok(None), 500),
                ended => (ended, 10_000),
            },
            _ => (Ok(scan(&mut session)), 50),
        };
        let (process, ended) = (shared.process(), shared.now());
        let sent = Sent { process, node: 0, began, ended, outcome: Outcome::Done };
        match op {
            Ok(op) => history.extend(op.map(|op| (sent, op))),
            Err(error) => shared.complain(0, &redis::cmd("an operator"), &error.to_string()),
        }
        shared.sleep(Duration::from_millis(pause_ms).max(shared.interval));
    }
    history
}

/// Moves some keys. One command in five is killed, and its move is cancelled if it still can be.
fn move_keys(session: &mut Session<'_>, operator: &Operator) -> io::Result<Option<Op>> {
    let (shared, dice) = (session.shared, &mut session.dice);
    let (keys, to) = (dice.pick(&SELECTIONS), 1 + dice.below(shared.chains.into()));
    let end = (dice.below(5) == 0).then(|| shared.now() + dice.below(2_000_000_000));
    let command = format!("chains move --to {to} --watch 1 {keys}");
    let goes_on = || session.goes_on() && end.is_none_or(|end| shared.now() < end);
    let said = operator.run_while(&command, goes_on)?;
    if said.is_none() && end.is_some() {
        operator.run_while("chains cancel", || session.goes_on())?;
    }
    Ok(said.filter(|said| said.contains("Moved ")).map(|_| Op::Move))
}

fn back_up(session: &Session<'_>, operator: &Operator) -> io::Result<Option<Op>> {
    let path = session.shared.dir.join(format!("backup-{}", session.shared.now()));
    if operator.run_while(&format!("backup {}", path.display()), || session.goes_on())?.is_none() {
        return Ok(None);
    }
    let mut keys = 0;
    for line in BufReader::new(MultiGzDecoder::new(File::open(&path)?)).split(b'\n') {
        keys += usize::from(line?.starts_with(LISTED.as_bytes()));
    }
    if keys == KEYS {
        fs::remove_file(path)?;
    }
    Ok(Some(Op::Backup(keys)))
}

/// Returns `None` if a page fails. A restarted node rightly knows no cursor.
fn scan(session: &mut Session<'_>) -> Option<Op> {
    let (mut cursor, mut found) = (0, BTreeSet::new());
    while session.goes_on() {
        let mut page = redis::cmd("SCAN");
        page.arg(cursor).arg("MATCH").arg(format!("{LISTED}*")).arg("COUNT").arg(20);
        let reply: Value = session.send(&[page])?.replies.pop()?;
        let (next, keys): (u64, Vec<String>) = from_redis_value_ref(&reply).ok()?;
        found.extend(keys);
        if next == 0 {
            return Some(Op::Scan(found.len()));
        }
        cursor = next;
        session.pause(10);
    }
    None
}

/// Checks that each scan has all listed keys, and that each backup has each of them once.
pub fn judge(history: &[(Sent, Op)]) -> Finding {
    let (mut counts, mut violations) = ([0; 3], Vec::new());
    for this @ (_, op) in history {
        let (kind, keys) = match *op {
            Op::Move => (0, KEYS),
            Op::Scan(keys) => (1, keys),
            Op::Backup(keys) => (2, keys),
        };
        counts[kind] += 1;
        if keys != KEYS {
            violations.push(format!("{} should have {KEYS} keys", described(this)));
        }
    }
    let [moves, scans, backups] = counts;
    Finding {
        summary: format!("beside {moves} moves, {scans} scans and {backups} backups missed no key"),
        violations,
        gap: counts.contains(&0).then_some("a move, a scan and a backup must each succeed once"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_key_and_a_repeated_one_are_found() {
        let of = |op| {
            let ops = [Op::Move, Op::Scan(KEYS), op];
            judge(&ops.map(|op| (Sent::between(0, 1, Outcome::Done), op)))
        };
        of(Op::Backup(KEYS)).assert("");
        assert!(of(Op::Backup(KEYS)).gap.is_none() && of(Op::Move).gap.is_some());
        of(Op::Scan(KEYS - 1)).assert("scan 199");
        of(Op::Backup(KEYS + 1)).assert("backup 201");
    }
}
