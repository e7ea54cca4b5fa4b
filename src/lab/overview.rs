//! Draws the specification's state of a chain or a ring.

use crate::lab::page::escaped;
use chainring_proofs::picture::{EARLIER, Picture};
use chainring_proofs::runs::overview::{LogEntry, Node, Overview};
use std::f64::consts::TAU;
use std::fmt::Write as _;

/// How the drawing and the [source](super::source) below it look.
pub const STYLE: &str = concat!("<style>", include_str!("overview.css"), "</style>");

/// The radius of a ring, in pixels.
const RADIUS: f64 = 62.0;

/// What the fields and flags of a node mean. A reader sees this by hovering over one.
const MEANINGS: [(&str, &str); 13] = [
    ("epoch", "The number of the view that this node has installed."),
    ("term", "The epoch, and how often its head has started."),
    ("matched", "Up to this index, the log is known to equal the head's."),
    ("committed", "Up to this index, the entries are applied to the values."),
    ("lease", "No view removes this member while its lease lasts."),
    ("in doubt", "Pending entries may have been committed without this tail knowing it."),
    ("handed over", "This tail no longer commits: its learner does."),
    ("promised", "The node accepts no lower ballot. A ballot is epoch:number and a gateway."),
    ("accepted", "The ballot of the stored value."),
    ("floor", "The ballot that a purged register counts as having promised."),
    ("copy, no vote", "The value came from another replica, and does not count for a quorum."),
    ("fetching", "The node has yet to hear from a majority of the old replicas."),
    ("not synced", "A crash would lose the last change."),
];

/// Draws a state, and marks what differs from the state `before`.
pub fn draw(now: &Overview, before: &Overview, run: &Picture) -> String {
    let mut html = format!(
        "<div class=\"overview\"><h2><span class=\"{}\">{}</span></h2><div class=\"nodes\">",
        changed(now.view != before.view),
        escaped(&now.view)
    );
    html.extend(now.key.as_ref().map(|key| ring(key, &now.nodes)));
    for (place, node) in now.nodes.iter().enumerate() {
        if place > 0 && now.key.is_none() {
            html += match node.role {
                "middle" | "tail" => "<span class=\"link\">→</span>",
                "learner" => "<span class=\"link\">⇢</span>",
                _ => "<span class=\"link\"></span>",
            };
        }
        html += &card(node, before.nodes.iter().find(|it| it.name == node.name).unwrap_or(node));
    }
    html += "</div><p class=\"others\">";
    for operation in run.operations.iter().filter(|it| run.actors[it.client] != EARLIER) {
        let (client, what) = (&run.actors[operation.client], escaped(&operation.what));
        let result = operation.ended.as_ref().map_or("…".into(), |it| format!("→ {}", it.1));
        let _ = write!(html, "<span><b>{client}</b> {what} {}</span> ", escaped(&result));
    }
    for (name, text) in &now.others {
        let _ = write!(html, "<span class=\"waits\"><b>{name}</b> {}</span> ", escaped(text));
    }
    html + "</p></div>"
}

fn card(node: &Node, before: &Node) -> String {
    let Node { name, role, believed_role, values, .. } = node;
    let mut html = format!(
        "<div class=\"node {}\" id=\"{name}\"><h3>{name} <span class=\"{}\">{role}</span></h3>\
         <p class=\"values\"><span class=\"{}\">{}</span></p>",
        standing(node),
        changed(*role != before.role),
        changed(*values != before.values),
        if values.is_empty() { "<small>no value</small>".to_string() } else { escaped(values) }
    );
    for entry @ LogEntry { index, text, status } in &node.log {
        let _ = write!(
            html,
            "<p class=\"entry {status}\"><span>{index}: {}</span> <small class=\"{}\">{status}\
             </small></p>",
            escaped(text),
            changed(!before.log.contains(entry))
        );
    }
    html += "<p class=\"fields\">";
    for field @ (name, value) in &node.fields {
        let (class, title) = (changed(!before.fields.contains(field)), meaning(name));
        let _ =
            write!(html, "<span class=\"{class}\" title=\"{title}\">{name} <b>{value}</b></span> ");
    }
    html += "</p><p class=\"flags\">";
    for flag in &node.flags {
        let (class, title) = (changed(!before.flags.contains(flag)), meaning(flag));
        let _ = write!(html, "<span class=\"{class}\" title=\"{title}\">{flag}</span> ");
    }
    if node.is_down {
        html += "<strong>crashed: this is its disk</strong>";
    } else if role != believed_role {
        let _ = write!(html, "<strong>in its own view: {believed_role}</strong>");
    }
    html + "</p></div>"
}

/// Draws the key and the tokens in their clockwise order, evenly spaced, with the key at the top.
fn ring((key, at): &(String, u64), nodes: &[Node]) -> String {
    let mut members: Vec<_> = nodes.iter().filter(|node| node.token.is_some()).collect();
    members.sort_by_key(|node| node.token.map(|token| token.wrapping_sub(*at)));
    let mut svg = format!(
        "<svg class=\"ring\" viewBox=\"-85 -85 170 170\" role=\"img\" aria-label=\"The ring\">\
         <circle r=\"{RADIUS}\"/><text class=\"turn\">↻</text>\
         <g class=\"key\" transform=\"translate(0 -{RADIUS})\"><path d=\"M0-15 15 0 0 15-15 0z\"/>\
         <text>{}</text></g>",
        escaped(key)
    );
    for (place, node) in members.iter().enumerate() {
        let (sin, cos) = (TAU * (place + 1) as f64 / (members.len() + 1) as f64).sin_cos();
        let _ = write!(
            svg,
            "<g class=\"{}\" transform=\"translate({:.0} {:.0})\"><circle r=\"17\"/>\
             <text>{}</text></g>",
            standing(node),
            RADIUS * sin,
            -RADIUS * cos,
            node.name
        );
    }
    svg + "</svg>"
}

/// Returns the CSS class that colours a node.
fn standing(node: &Node) -> &'static str {
    match (node.is_down, node.is_replica) {
        (true, _) => "down",
        (false, true) => "replica",
        (false, false) => "outside",
    }
}

fn changed(is_changed: bool) -> &'static str {
    if is_changed { "new" } else { "" }
}

fn meaning(name: &str) -> &'static str {
    MEANINGS.iter().find(|(it, _)| *it == name).map_or("", |(_, meaning)| meaning)
}
