//! The further clients of a soak. Their data stays at one size, while its keys, scripts, channels
//! and connections keep changing. So whatever a node keeps of any of those shows as growth.

use super::operator::Operator;
use super::workloads::session::Session;
use redis::{Cmd, Value, cmd};
use std::fs;
use std::time::{Duration, Instant};

/// One takes backups, and the others write.
pub const CLIENTS: u64 = 3;

/// How long a key lives, in seconds.
const LIFETIME: u64 = 120;

/// The size of scripts, messages and some keys. It fills the nodes' bounded caches of those within
/// about ten minutes, so that later growth is not theirs.
const FILLING_BYTES: usize = 32 << 10;

/// How many backups in a row may fail, since faults and moves end them. Writes get as long.
const PATIENCE: u32 = 4;

/// The least time that each of those backups gets, even in a short soak.
const SHORTEST: Duration = Duration::from_secs(5);

/// Runs one of the clients until the run ends. It complains if it keeps failing.
pub fn run(mut session: Session<'_>, place: u32, has_collections: bool) {
    let (shared, start, mut succeeded) = (session.shared, Instant::now(), None);
    let is_overdue = |succeeded: Option<Instant>| {
        succeeded.unwrap_or(start).elapsed() > (PATIENCE + 1) * shared.interval.max(SHORTEST)
    };
    for round in 0.. {
        if !session.goes_on() || is_overdue(succeeded) {
            break;
        }
        let name = format!("soak:{place}:{round}");
        let is_done =
            if place == 0 { back_up(&session) } else { write_and_read(&mut session, &name) };
        succeeded = is_done.then(Instant::now).or(succeeded);
        if place == 0 {
            shared.sleep(shared.interval);
        } else if has_collections {
            for command in others(&name, round) {
                let is_valid = |reply: &Value| !matches!(reply, Value::ServerError(_));
                session.ask(&command, |reply| is_valid(reply).then_some(()));
            }
        }
    }
    if succeeded.is_none() || is_overdue(succeeded) {
        let what = if place == 0 { "the soak's backups" } else { "the soak's writes" };
        shared.complain(0, &cmd(what), "nothing but failures for too long");
    }
}

fn back_up(session: &Session<'_>) -> bool {
    let shared = session.shared;
    let path = shared.dir.join(format!("backup-soak-{}", shared.now()));
    let operator = Operator::with_log(&shared.dir, "log-soak", shared.seed);
    let said = operator.run_while(&format!("backup {}", path.display()), || session.goes_on());
    matches!(said, Ok(Some(_))) && fs::remove_file(path).is_ok()
}

/// Writes a new key that expires, and reads it back. Every other one is then deleted.
fn write_and_read(session: &mut Session<'_>, key: &str) -> bool {
    let size = session.dice.pick(&[10, 100, 100, 1000, 1000, 5000, 20_000, 200_000]);
    let value = Vec::from_iter(key.bytes().cycle().take(size));
    let mut set = cmd("SET");
    set.arg(key).arg(&value).arg("EX").arg(LIFETIME);
    let is_set = session.ask(&set, |reply| (*reply == Value::Okay).then_some(()));
    let expected = Value::BulkString(value);
    let is_read = is_set.is_some_and(|(_, reply)| reply.is_some())
        && (session.ask(&Cmd::get(key), |reply| (*reply == expected).then_some(())))
            .is_some_and(|(_, reply)| reply.is_some());
    if session.dice.below(2) == 0 {
        session.ask(&Cmd::del(key), |reply| matches!(reply, Value::Int(0 | 1)).then_some(()));
    }
    is_read
}

/// Returns commands of a chain that add `name` somewhere, and remove what has aged.
fn others(name: &str, round: u64) -> Vec<Cmd> {
    let long = name.repeat(FILLING_BYTES / name.len());
    let lines = match round % 6 {
        0 => format!("HSETEX soak:hash EX {LIFETIME} FIELDS 1 {name} {round};SET {long} 1 EX 1"),
        1 => format!("ZADD soak:scores {round} {name};ZREMRANGEBYRANK soak:scores 0 -2000"),
        2 => format!("XADD soak:stream MAXLEN 2000 * name {name};PUBLISH {name} {long}"),
        3 => format!("LPUSH soak:list {name};LTRIM soak:list 0 2000;BLPOP {name}:none 0.01"),
        4 => format!("EVAL redis.call('DEL',KEYS[1])return#'{long}' 1 {name}"),
        _ => format!("SCAN 0 MATCH {name}*;WATCH {name};UNWATCH"),
    };
    let command = |line: &str| {
        let mut command = Cmd::new();
        line.split(' ').for_each(|word| _ = command.arg(word));
        command
    };
    lines.split(';').map(command).collect()
}
