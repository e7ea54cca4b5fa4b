//! The step `decide`. It is checked where a view is first proposed, since only that coordinator has
//! the reports. The specification `coordinators` lets no other view be decided.

use super::facts::{Abstract, Fact};
use super::{Exchange, exemption};
use crate::refinement::{Steps, Verdict};
use chainring_model::coordinator;
use chainring_model::ring::{Message, OracleState, Report, View};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

/// Checks a call that may propose the `next` view, given the reports remembered before and after.
pub fn map(
    io: &Exchange,
    last: &View,
    next: Option<&View>,
    [mut known, claimed]: [Vec<Fact>; 2],
    steps: &mut Steps,
) -> Verdict {
    known.extend(io.received.and_then(|(src, msg)| Some(Fact::Stabilized(stabilized(msg)?, src))));
    steps.need("count only reports that were sent", claimed.iter().all(|it| known.contains(it)))?;
    let Some(next) = next else { return Ok(()) };
    if let Some(exemption) = exemption(last, next) {
        return steps.exempt(exemption);
    }
    let decided = positions([last, next]).into_iter().try_for_each(|at| {
        let mut it = Abstract::new(at, [last, next], [&known, &[]], Vec::new(), Vec::new());
        it.state.newest = it.epochs.of(&last.epoch);
        it.state.decide(it.epochs.of(&next.epoch))
    });
    steps.take("decide", decided)
}

/// Returns one position of each range in which no replica set of these views changes.
pub fn positions(views: [&View; 2]) -> BTreeSet<u64> {
    let rings = views.into_iter().flat_map(|view| [&view.old, &view.new]);
    rings.flat_map(|ring| ring.tokens.keys().copied()).chain([u64::MAX]).collect()
}

/// Returns the epoch of a report that a node has finished fetching.
pub fn stabilized(msg: &Message) -> Option<u64> {
    match msg {
        Message::Views(coordinator::Msg::Report(Report::Stabilized { epoch })) => Some(*epoch),
        _ => None,
    }
}

pub fn of_coordinator(reports: &BTreeMap<Id, Report>) -> Vec<Fact> {
    let facts = reports.iter().filter_map(|(src, report)| match report {
        Report::Stabilized { epoch } => Some(Fact::Stabilized(*epoch, *src)),
        _ => None,
    });
    facts.collect()
}

pub fn of_oracle(oracle: &OracleState) -> Vec<Fact> {
    oracle.reported.iter().map(|src| Fact::Stabilized(oracle.view.epoch, *src)).collect()
}
