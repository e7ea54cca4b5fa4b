//! The clients that make a cluster's work hard: some with large values, and rivals for one key.

use super::hosts::Host;
use super::monitor::PREFIXES;
use super::plan::Values;
use super::record::Judge;
use super::site::Site;
use crate::lab::torture::workloads::session::Session;
use redis::Value;
use std::thread;
use std::time::Duration;

/// How long a writer of the hot key waits for a reply.
const WAIT: Duration = Duration::from_secs(10);

/// Gives a client's share of the keys new values, one after the other, until it is stopped.
pub fn replace_values(site: &Site<'_>, mut session: Session<'_>, values: Values, client: usize) {
    let Values { count, length, clients } = values;
    let mut written = 0;
    while session.goes_on() {
        let key = format!("{}:value:{}", PREFIXES[0], (client + written * clients) % count);
        let value = vec![written as u8; length];
        let asked = session
            .ask(redis::cmd("SET").arg(key).arg(value), |it| (*it == Value::Okay).then_some(()));
        written += usize::from(asked.and_then(|(_, reply)| reply).is_some());
    }
    site.note(&format!("{written} large values were written"));
    if written == 0 {
        site.fail(Judge::Clients, "no large value was written".into());
    }
}

/// Increments one key through a host's first node without a pause, until the plan ends.
pub fn write_hot_key(site: &Site<'_>, host: Host) {
    let Some(node) = site.with(host, |it| it.node.clone()) else { return };
    let mut connection = None;
    let mut writes = Vec::new();
    while site.goes_on() && site.record().plan_ended.is_none() {
        let open = connection.take().or_else(|| chainring_client::connect(node.resp, WAIT).ok());
        match open.map(|mut it| redis::cmd("INCR").arg("hot").exec(&mut it).map(|()| it)) {
            Some(Ok(open)) => {
                connection = Some(open);
                writes.push(site.now());
            }
            Some(Err(error)) => {
                site.note(&format!("a write of the hot key fails on {host}: {error}"));
                thread::sleep(site.plan.pace);
            }
            None => thread::sleep(site.plan.pace),
        }
    }
    let longest = writes.windows(2).map(|it| it[1] - it[0]).max().unwrap_or_default();
    site.note(&format!(
        "{host} wrote the hot key {} times, and waited up to {longest:.1?}",
        writes.len()
    ));
    site.record().hot_writes.insert(node.id, writes);
}
