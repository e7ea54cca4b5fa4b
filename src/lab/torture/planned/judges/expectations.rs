//! Judges the lines of a plan that say what its faults and commands should lead to.

use crate::lab::torture::planned::hosts::Host;
use crate::lab::torture::planned::plan::Expectation;
use crate::lab::torture::planned::record::{Record, Span, View};
use std::collections::BTreeSet;
use std::time::Duration;

/// A view is known to have lasted if a node of its chain has answered this shortly afterwards.
const FRESH: Duration = Duration::from_secs(2);

/// Checks each expectation. One for which the record has no evidence fails.
pub fn of_plan(record: &Record) -> Vec<Option<String>> {
    record.expectations.iter().map(|(it, span)| check(record, it, *span).err()).collect()
}

fn check(record: &Record, expectation: &Expectation, span: Span) -> Result<(), String> {
    let finding = match expectation {
        Expectation::Members(hosts) => {
            let expected = hosts.iter().map(|host| node_on(record, *host, span));
            let expected: BTreeSet<u32> = expected.collect::<Result<_, _>>()?;
            let other = views(record, span)?.into_iter().find(|view| view.members != expected);
            other.map(|it| format!("the members are not those of the plan: {:?}", it.members))
        }
        Expectation::MostlyOut(host) => {
            views(record, span)?;
            let time = record.time_as_member(1, node_on(record, *host, span)?, span);
            let is_long = time * 3 > span.ended - span.began;
            is_long.then(|| format!("a node is a member for too long: on {host}, for {time:.1?}"))
        }
        Expectation::SameView => {
            views(record, span)?.get(1).map(|it| format!("the view changes: to {}", it.epoch))
        }
        Expectation::Serves(host) => {
            let has_served = record.has_served(node_on(record, *host, span)?, span);
            (!has_served).then(|| format!("a node does not serve: the one on {host}"))
        }
        Expectation::Done => {
            let mut earlier = record.commands.iter().filter(|it| it.span.began <= span.began);
            let last = earlier.clone().max_by_key(|it| it.span.began);
            let last = last.ok_or("no command has run")?;
            match earlier.find(|it| it.span.ended > span.began) {
                Some(late) => Some(format!("a command is still running: {late}")),
                None => (last.code != Some(0)).then(|| format!("a command has failed: {last}")),
            }
        }
    };
    finding.map_or(Ok(()), Err)
}

fn node_on(record: &Record, host: Host, span: Span) -> Result<u32, String> {
    let mut nodes = record.nodes.iter();
    let node = nodes.rfind(|(_, node)| node.host == host && node.listed.overlaps(span));
    node.map(|(id, _)| *id).ok_or(format!("a host has no node: {host}"))
}

/// Lists the first chain's views during a time, if the monitor has followed them to its end.
fn views(record: &Record, span: Span) -> Result<Vec<&View>, String> {
    let after = Span { began: span.ended, ended: span.ended + FRESH };
    let is_heard = record.first_chain_reports.iter().any(|time| after.contains(*time));
    let views = record.views_during(1, span).filter(|_| is_heard);
    views.ok_or(format!("no view is known: up to {:.1?}", span.ended))
}
