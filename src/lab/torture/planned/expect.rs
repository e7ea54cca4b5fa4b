//! The lines of a plan that say what its faults and commands should lead to.

use super::plan::Expectation;
use super::record::{Judge, Span};
use super::site::Site;
use std::collections::BTreeSet;
use std::time::Duration;

/// Waits for a time, and checks that the expectation has held.
pub fn check(site: &Site<'_>, expectation: &Expectation, lasts: Duration) {
    let span = Span { began: site.now(), ended: site.now() + lasts };
    let earlier = site.record().views.get(&1).map_or(0, Vec::len).saturating_sub(1);
    site.sleep_until(span.ended);
    let views = site.record().views.get(&1).cloned().unwrap_or_default();
    let mut views = views.into_iter().skip(earlier).map(|(_, view)| view).peekable();
    let number = |host: &_| site.with(*host, |it| Some(it.node.as_ref()?.id));
    let finding = match expectation {
        _ if views.peek().is_none() => Some("no view is known".to_string()),
        Expectation::Members(hosts) => {
            let expected = BTreeSet::from_iter(hosts.iter().filter_map(number));
            let other = views.find(|view| view.members != expected);
            other.map(|it| format!("the members are not those of the plan: {:?}", it.members))
        }
        Expectation::SameView => {
            views.nth(1).map(|it| format!("the view changes: to {}", it.epoch))
        }
        Expectation::Serves(host) => {
            let has_served = number(host).is_some_and(|id| site.record().has_served(id, span));
            (!has_served).then(|| format!("a node does not serve: the one on {host}"))
        }
        // The record has a command only once that has ended.
        Expectation::NoCommand => return site.record().without_commands.push(span),
    };
    site.record().check(Judge::Settles, finding);
}
