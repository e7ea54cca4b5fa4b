//! The judges that need the record of a whole run.

mod effects;
mod expectations;
mod service;

use super::record::{Command, Judge, Node, Record, Span, Target, View};
use std::time::Duration;

pub use service::{STEADY, has_steady_verdict};

/// How long nothing has to happen for the views to be judged, and how much of that they may use.
pub const CALM: Duration = Duration::from_secs(7);
const SETTLING: Duration = Duration::from_secs(3);

/// How many views may follow that: enough for a few nodes that rejoin late.
const LATE_VIEWS: u64 = 6;

/// Adds the checks of these judges to a record.
pub fn judge(record: &mut Record) {
    let checks = [
        (Judge::Resumes, service::resumes(record)),
        (Judge::Resumes, service::hot_key_writers_take_turns(record)),
        (Judge::Healthy, service::is_healthy_only_if_serving(record)),
        (Judge::Commands, effects::of_commands(record)),
        (Judge::Settles, expectations::of_plan(record)),
        (Judge::Settles, views_stop_changing(record)),
    ];
    for (judge, checks) in checks {
        checks.into_iter().for_each(|finding| record.check(judge, finding));
    }
}

/// Checks each calm time: one with no command, and no fault but stopped nodes and wrong clocks.
fn views_stop_changing(record: &Record) -> Vec<Option<String>> {
    let changes = Vec::from_iter(record.changes());
    let spans = changes.windows(2).filter(|it| it[1] - it[0] >= CALM);
    let spans =
        spans.map(|it| Span { began: it[0] + SETTLING, ended: it[1] - Duration::from_nanos(1) });
    let is_calm = |span: &Span| {
        let faults = record.faults.iter().filter(|it| it.span.overlaps(*span));
        faults.into_iter().all(|it| matches!(it.target, Target::Process(_) | Target::Clock))
            && !record.commands.iter().any(|it| it.span.overlaps(*span))
    };
    let late_views = |span: Span| {
        let count = |views: &Vec<(Duration, View)>| {
            let epoch_at =
                |time| views.iter().rfind(|(seen, _)| *seen <= time).map(|it| it.1.epoch);
            Some(epoch_at(span.ended)? - epoch_at(span.began)?)
        };
        let most = record.views.values().filter_map(count).max().filter(|it| *it > LATE_VIEWS)?;
        Some(format!("views keep changing: {most} from {:.1?} to {:.1?}", span.began, span.ended))
    };
    // Coordinators of an earlier release keep the zones that they started with, and guess those of
    // new nodes. So they disagree with any that has started later.
    let has_guesses = |span: &Span| {
        let is_new = |node: &Node| {
            record.opened.is_some_and(|at| (at..span.ended).contains(&node.listed.began))
        };
        let moves = |it: &Command| {
            let has_zone = it.is("move") && it.after("--zone").is_some();
            has_zone && it.span.began < span.ended && !record.is_refused(it)
        };
        record.is_ring
            && record.has_zones
            && record.earlier_release.is_some_and(|it| it.overlaps(*span))
            && (record.nodes.values().any(is_new) || record.commands.iter().any(moves))
    };
    spans.filter(|it| is_calm(it) && !has_guesses(it)).map(late_views).collect()
}
