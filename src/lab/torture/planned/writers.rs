//! The clients that write the ledger's keys, and the checks of what nodes and backups hold.

use super::ledger::{Entry, key};
use super::record::{Command, Judge};
use super::site::Site;
use crate::lab::torture::workloads::Outcome;
use crate::lab::torture::workloads::session::{Session, number};
use flate2::read::MultiGzDecoder;
use redis::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::time::Duration;

pub const CLIENTS: u64 = 2;

/// How many keys a client's command has, and how many one that fills or checks all keys has.
const BATCH: usize = 4;
const PAGE: usize = 50;

/// How long the last check waits for an answer.
const PATIENCE: Duration = Duration::from_secs(10);

/// Writes and reads the keys of one client until it is stopped.
pub fn run(site: &Site<'_>, mut session: Session<'_>, client: u64) {
    let own = site.plan.keys as u64 / CLIENTS;
    while session.goes_on() {
        let draw = |_| (client * own + session.dice.below(own)) as usize;
        let keys = Vec::from_iter(BTreeSet::from_iter((0..BATCH).map(draw)));
        if session.dice.below(3) == 0 {
            read(site, &mut session, &keys);
        } else {
            write(site, &mut session, &keys);
        }
    }
}

/// Gives these keys a new value. Returns whether that was acknowledged.
fn write(site: &Site<'_>, session: &mut Session<'_>, keys: &[usize]) -> bool {
    let value = site.ledger.next_value();
    let mut command = redis::cmd("MSET");
    keys.iter().for_each(|index| _ = command.arg(key(*index)).arg(value));
    let asked = session.ask(&command, |reply| (*reply == Value::Okay).then_some(()));
    let outcome = asked.map_or(Outcome::Refused, |(sent, _)| sent.outcome);
    site.ledger.settle(keys, value, outcome);
    outcome == Outcome::Done
}

/// Checks the values of these keys. Returns whether they came.
fn read(site: &Site<'_>, session: &mut Session<'_>, keys: &[usize]) -> bool {
    let mut command = redis::cmd("MGET");
    keys.iter().for_each(|index| _ = command.arg(key(*index)));
    let value = |it: &Value| if *it == Value::Nil { Some(0) } else { number(it) };
    let values = |reply: &Value| {
        reply.as_sequence().filter(|it| it.len() == keys.len())?.iter().map(value).collect()
    };
    let Some((sent, Some(values))) = session.ask::<Vec<u64>>(&command, values) else {
        return false;
    };
    site.record().has_valid_reply = true;
    let is_evidence = values.iter().any(|value| *value > 0);
    let objection =
        keys.iter().zip(values).find_map(|(index, it)| site.ledger.objection(*index, it));
    let time = site.now().as_secs_f64();
    let finding = objection.map(|it| format!("{it}, through node {} at {time:.3} s", sent.node));
    if is_evidence || finding.is_some() {
        site.record().check(Judge::Durable, finding);
    }
    true
}

/// Repeats an action for each page of keys until it succeeds. Returns whether all did in time.
fn for_all(site: &Site<'_>, mut action: impl FnMut(&[usize]) -> bool) -> bool {
    Vec::from_iter(0..site.plan.keys).chunks(PAGE).all(|keys| {
        let deadline = site.now() + PATIENCE;
        std::iter::repeat_with(|| action(keys)).find(|is_done| *is_done || site.now() > deadline)
            == Some(true)
    })
}

/// Writes all keys, takes a backup, and empties the cluster.
pub fn fill_and_flush(
    site: &Site<'_>,
    mut session: Session<'_>,
    back_up: impl FnOnce() -> Result<(), String>,
) -> Result<(), String> {
    if !for_all(site, |keys| write(site, &mut session, keys)) {
        return Err("the new cluster takes no writes".into());
    }
    back_up()?;
    let flushed = session.ask(&redis::cmd("FLUSHALL"), |_| Some(())).and_then(|(_, said)| said);
    flushed.ok_or("the new cluster cannot be flushed".into())
}

/// Reads all keys at the end of a run that has healed.
pub fn check_all(site: &Site<'_>, mut session: Session<'_>) {
    let is_ready = {
        let record = site.record();
        record.has_healed && record.opened.is_some()
    };
    if is_ready && !for_all(site, |keys| read(site, &mut session, keys)) {
        site.fail(Judge::Healthy, "some keys cannot be read at the end".into());
    }
}

/// Checks that a backup has the writes which were acknowledged `before` its command.
pub fn check_backup(site: &Site<'_>, command: &Command, before: &[Entry]) {
    let is_empty = site.record().opened.is_none_or(|time| time > command.span.began);
    if is_empty || command.after("--chain").is_some() || site.ledger.has_forgiven() {
        return;
    }
    let path = command.host.path(command.after("backup").unwrap_or_default());
    let mut bytes = Vec::new();
    let read = File::open(path).and_then(|file| MultiGzDecoder::new(file).read_to_end(&mut bytes));
    if read.as_ref().is_err_and(|why: &io::Error| why.raw_os_error().is_some_and(|it| it == 5)) {
        return; // the plan has made the disk fail
    }
    let text = String::from_utf8_lossy(&bytes);
    let lines = Vec::from_iter(text.lines());
    // A key's line is followed by the length of its value, and by that value.
    let saved = BTreeMap::from_iter(lines.windows(3).map(|it| (it[0], it[2])));
    let now = site.ledger.entries();
    let is_missing = |index: &usize| {
        let value = saved.get(key(*index).as_str()).and_then(|it| it.parse().ok()).unwrap_or(0);
        value < before[*index].acknowledged && !now[*index].unknown.contains(&value)
    };
    let missing = (0..before.len()).find(is_missing).map(key);
    let finding = missing.map(|key| format!("a backup lacks a write: to {key}, after {command}"));
    site.record().check(Judge::Commands, finding);
}
