//! Two clients that load different versions of one library at once. As in one plain store, one of
//! them has to win, and all keys have to run its version.

use super::monitor::PREFIXES;
use super::record::Judge;
use super::site::Site;
use crate::lab::torture::workloads::session::{Session, number};
use redis::Value;
use std::thread;

/// The longest pause between two rounds, in ms.
const PAUSE: u64 = 2000;

/// Loads one library after the other until it is stopped.
pub fn run(site: &Site<'_>, mut sessions: [Session<'_>; 2]) {
    for round in 1.. {
        sessions[0].pause(PAUSE);
        if !sessions[0].goes_on() {
            return;
        }
        let [first, second] = &mut sessions;
        // Until an upgrade is complete, each chain decides such a race by itself.
        let accepted = match site.plan.is_earlier {
            true => [load(first, round, 0), load(second, round, 1)],
            false => thread::scope(|scope| {
                let other = scope.spawn(|| load(second, round, 1));
                [load(first, round, 0), other.join().ok().flatten()]
            }),
        };
        // After any other outcome, the chains may differ until a load is sent again.
        if let [Some(zero), Some(one)] = accepted {
            let finding = match (zero, one) {
                (false, false) => Some(format!("both loads of a library fail: in round {round}")),
                (true, true) => Some(format!("both loads of a library succeed: in round {round}")),
                _ => call(first, round, u64::from(one)),
            };
            if !site.ledger.has_forgiven() {
                site.record().check(Judge::Plain, finding);
            }
        }
        // A command without an answer can take effect in a later round, so this is no `FLUSH`.
        first.ask(redis::cmd("FUNCTION").arg("DELETE").arg(format!("lib{round}")), |_| Some(()));
    }
}

/// Loads a version of a round's library. Returns whether it was accepted, if that is known.
fn load(session: &mut Session<'_>, round: u64, version: u64) -> Option<bool> {
    let code = format!(
        "#!lua name=lib{round}\nredis.register_function('f{round}', function() return {version} end)"
    );
    let is_accepted = |reply: &Value| match reply {
        Value::ServerError(error) => error.details()?.contains("already exists").then_some(false),
        _ => Some(true),
    };
    session.ask(redis::cmd("FUNCTION").arg("LOAD").arg(code), is_accepted)?.1
}

/// Calls a round's function with several keys. Returns what is wrong with a reply.
fn call(session: &mut Session<'_>, round: u64, version: u64) -> Option<String> {
    PREFIXES.iter().find_map(|prefix| {
        let key = format!("{prefix}:round:{round}");
        let command = redis::cmd("FCALL").arg(format!("f{round}")).arg(1).arg(&key).clone();
        let reply = session.ask(&command, |reply| Some(reply.clone()))?.1?;
        let finding = format!("a key does not run the accepted library: {key} gets {reply:?}");
        (number(&reply) != Some(version)).then_some(finding)
    })
}
