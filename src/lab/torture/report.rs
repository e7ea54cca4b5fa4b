//! The report of a run, as a self-contained HTML file.
//!
//! Faults, views, throughput and p99 latency share one time axis. Around each reply that violates
//! linearizability, the operations on its key are drawn as bars, a row for each client.

use super::chart::{Axis, escaped, text};
use super::clients::Seen;
use super::nemesis::{Act, Kind};
use super::verdict::Verdict;
use super::workloads::Outcome;
use super::{Run, edn};
use std::fmt::Write as _;

const STYLE: &str = "
body { font: 15px/1.5 system-ui, sans-serif; margin: 2rem auto; max-width: 1240px; padding: 0 1rem;
       color: #1c2733; background: #fff }
h1 { font-size: 1.3rem } h2 { font-size: 1.05rem; margin-top: 2rem }
pre { background: #f3f5f7; padding: .7rem 1rem; overflow-x: auto; border-radius: 4px }
.verdict { padding: .7rem 1rem; border-radius: 4px; font-weight: 600 }
.right { background: #dff3e4; color: #14532d } .wrong { background: #fde3e1; color: #7f1d1d }
svg { width: 100%; height: auto; display: block } svg text { font: 11px system-ui, sans-serif; fill: #46535f }
svg .name { font-weight: 600; fill: #1c2733 } svg .light { fill: #fff }
td, th { text-align: left; padding: .1rem 1rem .1rem 0; vertical-align: top }
td.number, th.number { text-align: right }
";

/// Returns the colour for a kind of fault.
fn colour(kind: Kind) -> &'static str {
    match kind {
        Kind::Kill => "#c2410c",
        Kind::Sleep => "#6d5bd0",
        Kind::Link => "#0f766e",
        Kind::Disk => "#9d174d",
        Kind::SlowDisk => "#0369a1",
        Kind::Members => "#4d7c0f",
        Kind::Clock => "#a16207",
    }
}

/// The whole page.
pub fn page(command: &str, run: &Run, verdict: &Verdict) -> String {
    let class = if verdict.is_right() { "right" } else { "wrong" };
    let said = escaped(&verdict.to_string());
    let mut page = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>chainring torture</title>\
         <style>{STYLE}</style><h1>chainring torture</h1>\
         <p class=\"verdict {class}\">{}</p><pre>{}</pre>",
        said.replace('\n', "<br>"),
        escaped(command)
    );
    let kinds = Kind::ALL
        .iter()
        .map(|(kind, name)| format!("<span style=\"color: {}\">■</span> {name} ", colour(*kind)));
    let _ = write!(page, "<h2>The run</h2><p>{}</p>", kinds.collect::<String>());
    page += &over_time(run);
    for (key, place) in verdict.wrong.iter().take(WRONG) {
        let _ =
            write!(page, "<h2>Around the first answer about {key} that is not linearizable</h2>");
        page += &around(run, &run.seen[*place], "#dc2626");
    }
    let answered = run.seen.iter().filter(|seen| !seen.is_refused && seen.call.ended.is_some());
    if let Some(last) = answered.max_by_key(|seen| seen.call.ended) {
        page += "<h2>What each client saw: the last operations on one key</h2>";
        page += &around(run, last, "#93c5fd");
    }
    page += "<h2>What was done</h2><table><tr><th class=\"number\">from, s</th>\
             <th class=\"number\">to, s</th><th>what</th></tr>";
    for Act { what, began, ended, .. } in &run.acts {
        let (began, ended) = (seconds(*began), seconds(*ended));
        let _ = write!(
            page,
            "<tr><td class=\"number\">{began:.2}</td><td class=\"number\">{ended:.2}</td><td>{}</td></tr>",
            escaped(what)
        );
    }
    page += "</table></html>\n";
    page
}

/// Maximum number of keys with violations that are drawn.
const WRONG: usize = 5;

/// How wide drawings are, and where their axis of time begins.
const WIDTH: f64 = 1200.0;
const LEFT: f64 = 90.0;

fn seconds(nanos: u64) -> f64 {
    nanos as f64 / 1e9
}

/// How many pieces the axis of time is cut into.
const PIECES: usize = 300;

/// When each operation that was answered began and ended, in all workloads.
fn answered(run: &Run) -> impl Iterator<Item = (u64, u64)> {
    let registers = run.seen.iter().filter(|seen| !seen.is_refused);
    let others = run.histories.all().filter(|(sent, _)| sent.outcome == Outcome::Done);
    (registers.filter_map(|seen| Some((seen.call.began, seen.call.ended?))))
        .chain(others.map(|(sent, _)| (sent.began, sent.ended)))
}

/// Draws faults, views, throughput and latency.
fn over_time(run: &Run) -> String {
    let ends = answered(run).map(|(_, ended)| ended).chain(run.acts.iter().map(|act| act.ended));
    let axis =
        Axis { from: 0.0, to: seconds(ends.max().unwrap_or(1)), left: LEFT, right: WIDTH - 40.0 };
    let mut drawn = String::new();
    let mut y = 10.0;
    // Draw the faults beneath the curves, so that a dip can be matched to its cause.
    let (rows, acts) = acts(run, &axis, y);
    y += rows * 14.0 + 16.0;
    let views = views(run, &axis, y);
    y += 40.0;
    let (answered, slowest) = pieces(run, &axis);
    for act in &run.acts {
        let (x, width) = axis.span(seconds(act.began), seconds(act.ended));
        let _ = write!(
            drawn,
            "<rect x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"290\" fill=\"{}\" opacity=\"0.08\"/>",
            colour(act.kind)
        );
    }
    drawn += &acts;
    drawn += &views;
    drawn += &axis.line("operations a second", &answered, y, 130.0, "#1d4ed8");
    drawn += &axis.line("p99 latency, ms", &slowest, y + 160.0, 130.0, "#b45309");
    y += 310.0;
    drawn += &axis.ticks(y);
    format!("<svg viewBox=\"0 0 {WIDTH} {}\">{drawn}</svg>", y + 20.0)
}

/// Draws the faults as bars, stacked where they overlap. Also returns the number of rows.
fn acts(run: &Run, axis: &Axis, top: f64) -> (f64, String) {
    let (mut rows, mut drawn) = (Vec::<u64>::new(), text(0.0, top + 10.0, "name", "faults"));
    for act in &run.acts {
        let free = rows.iter().position(|until| *until <= act.began);
        let row = free.unwrap_or(rows.len());
        rows.resize(rows.len().max(row + 1), 0);
        rows[row] = act.ended;
        let (x, width) = axis.span(seconds(act.began), seconds(act.ended));
        let y = top + row as f64 * 14.0;
        let _ = write!(
            drawn,
            "<rect x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"12\" rx=\"2\" fill=\"{}\"><title>{}</title></rect>",
            colour(act.kind),
            escaped(&act.what)
        );
        if act.what.len() as f64 * 6.0 < width {
            drawn += &text(x + 3.0, y + 9.5, "light", &act.what);
        }
    }
    (rows.len() as f64, drawn)
}

/// Marks when each view was first seen.
fn views(run: &Run, axis: &Axis, top: f64) -> String {
    let mut drawn = text(0.0, top + 10.0, "name", "views");
    let places: Vec<_> = run.views.iter().map(|(_, sight)| axis.place(seconds(sight.at))).collect();
    for (number, (epoch, sight)) in run.views.iter().enumerate() {
        let (x, next) = (places[number], places.get(number + 1).unwrap_or(&axis.right));
        let _ = write!(
            drawn,
            "<line x1=\"{x:.1}\" x2=\"{x:.1}\" y1=\"{top}\" y2=\"{}\" stroke=\"#64748b\"><title>view {epoch}: {}</title></line>",
            top + 24.0,
            escaped(&sight.members)
        );
        let said = format!("{epoch}: {}", sight.members);
        if x + 6.0 + said.chars().count() as f64 * 6.0 < *next {
            drawn += &text(x + 3.0, top + 10.0, "", &said);
        }
    }
    drawn
}

/// Returns the throughput per second, and the p99 latency in milliseconds, of each time slice.
fn pieces(run: &Run, axis: &Axis) -> (Vec<f64>, Vec<f64>) {
    let mut took = vec![Vec::new(); PIECES];
    for (began, ended) in answered(run) {
        let piece = (seconds(ended) / axis.to * PIECES as f64) as usize;
        took[piece.min(PIECES - 1)].push(ended - began);
    }
    let length = axis.to / PIECES as f64;
    let answered = took.iter().map(|took| took.len() as f64 / length).collect();
    let slowest = took.iter_mut().map(|took| {
        took.sort_unstable();
        took.get(took.len() * 99 / 100).map_or(0.0, |nanos| *nanos as f64 / 1e6)
    });
    (answered, slowest.collect())
}

/// Draws the operations on a key around `chosen`, which gets `colour`. Each has a row, sorted by
/// client.
fn around(run: &Run, chosen: &Seen, colour: &str) -> String {
    /// Number of earlier operations to draw.
    const BEFORE: usize = 24;
    /// How wide a letter is, about.
    const LETTER: f64 = 6.5;
    let end = chosen.call.ended.unwrap_or(chosen.call.began);
    let mut shown: Vec<&Seen> = (run.seen.iter())
        .filter(|seen| seen.key == chosen.key && !seen.is_refused && seen.call.began <= end)
        .collect();
    // Prefer the operations that ended most recently.
    shown.sort_by_key(|seen| std::cmp::Reverse(seen.call.ended.unwrap_or(end).min(end)));
    let open = shown.iter().take_while(|seen| seen.call.ended.is_none_or(|ended| ended >= end));
    shown.truncate(open.count() + BEFORE);
    shown.sort_by_key(|seen| (seen.call.ended.is_none(), seen.process, seen.call.began));
    let known = shown.iter().filter(|seen| seen.call.ended.is_some());
    let from = known.map(|seen| seen.call.began).min().unwrap_or(0);
    let axis = Axis { from: seconds(from), to: seconds(end), left: LEFT, right: WIDTH - 40.0 };
    let mut drawn = String::new();
    for (row, seen) in shown.iter().copied().enumerate() {
        let ended = seen.call.ended.map_or(axis.to, seconds);
        let (x, width) = axis.span(seconds(seen.call.began), ended);
        let y = row as f64 * 24.0;
        if row == 0 || shown[row - 1].process != seen.process {
            drawn += &text(0.0, y + 14.0, "name", &format!("client {}", seen.process));
        }
        let fill = match seen.call.ended {
            _ if std::ptr::eq(seen, chosen) => colour,
            None => "#cbd5e1",
            Some(_) => "#bfdbfe",
        };
        let said = format!("{} (node {})", edn::words(seen), seen.node);
        let _ = write!(
            drawn,
            "<rect x=\"{x:.1}\" y=\"{y}\" width=\"{width:.1}\" height=\"20\" rx=\"2\" fill=\"{fill}\"><title>{0}</title></rect>",
            escaped(&said)
        );
        drawn += &text((x + 3.0).min(WIDTH - LETTER * said.len() as f64), y + 14.0, "", &said);
    }
    let y = shown.len() as f64 * 24.0 + 4.0;
    drawn += &axis.ticks(y);
    let legend = "A bar lasts from a call to its answer. The outcome of a grey one is unknown.";
    format!("<p>{legend}</p><svg viewBox=\"0 0 {WIDTH} {}\">{drawn}</svg>", y + 20.0)
}
