//! The clients that make a cluster's work hard: one with large values, and rivals for one key.

use super::hosts::Host;
use super::monitor::PREFIXES;
use super::record::{Judge, Span};
use super::site::Site;
use crate::lab::torture::workloads::session::{Session, Shared};
use redis::Value;
use std::thread;
use std::time::Duration;

/// How long a writer of the hot key may go without an acknowledged write.
const STARVED: Duration = Duration::from_secs(5);

/// Gives `count` keys new values of `length` bytes, one after the other, until it is stopped.
pub fn replace_values(site: &Site<'_>, mut session: Session<'_>, (count, length): (usize, usize)) {
    let mut written = 0;
    while session.goes_on() {
        let key = format!("{}:value:{}", PREFIXES[0], written % count);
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

/// Increments one key through a host's node without a pause, and checks that writes get through
/// while there is no fault but delays.
pub fn write_hot_key(site: &Site<'_>, shared: &Shared, host: Host) {
    let session = Session::new(shared, 0);
    let Some(node) = site.with(host, |it| it.node.clone()) else { return };
    let mut connection = None;
    let mut began = site.now();
    let mut writes = 0;
    let mut longest = Duration::ZERO;
    while session.goes_on() && !site.record().is_repairing {
        let open = connection.take().or_else(|| chainring_client::connect(node.resp, STARVED).ok());
        connection =
            open.and_then(|mut it| redis::cmd("INCR").arg("hot").exec(&mut it).ok().map(|()| it));
        let span = Span { began, ended: site.now() };
        let waited = span.ended - began;
        if connection.is_none() && waited < STARVED {
            thread::sleep(shared.pace);
            continue;
        }
        let mut record = site.record();
        if !record.faults.iter().any(|fault| fault.span.overlaps(span) && fault.kind != "delay") {
            let text =
                format!("a writer of the hot key starves: node {}, from {began:.1?}", node.id);
            record.check(Judge::Resumes, (waited >= STARVED).then_some(text));
            longest = longest.max(waited);
        }
        writes += u64::from(connection.is_some());
        began = span.ended;
    }
    site.note(&format!("{host} wrote the hot key {writes} times, and waited up to {longest:.1?}"));
}
