//! What a step of a model was: its steps of the specifications, and their source beside that of the
//! handlers that took them.

use crate::lab::page::escaped;
use crate::lab::{source, spec};
use chainring_proofs::checker::explore::{Mapped, MappedCall, StepName};
use std::collections::BTreeSet;
use std::fmt::Write as _;

/// Names steps in a few words, to stand beside a link.
pub fn names(mapped: &Mapped) -> String {
    let calls: Vec<_> = mapped.calls.iter().collect();
    split(&calls).0.iter().map(|it| format!(" <code>{}</code>", it.step)).collect()
}

/// Lists steps, each with the actors that took it and its comment in the specification. The first
/// sentence says what the step does, and a click shows why its guards are there.
pub fn explain(taken: &[Mapped]) -> String {
    let calls: Vec<_> = taken.iter().flat_map(|it| &it.calls).collect();
    let departures: Vec<_> = taken.iter().flat_map(|it| &it.departures).collect();
    let (main, beside) = split(&calls);
    let mut html = "<div class=\"taken\"><h2>In the specification, that was</h2>".to_string();
    if main.is_empty() && departures.is_empty() {
        html += "<p>no step. It has none for crashes before the restart, for most timers, or for \
                 messages that change none of its fields.</p>";
    }
    html.extend(departures.iter().map(|it| format!("<p class=\"note\">{}</p>", prose(it))));
    html.extend(main.iter().map(|kind| describe(*kind, &calls)));
    if !beside.is_empty() {
        html += "<details><summary><small>Steps of leases, consensus, retries and copies</small></summary>";
        html.extend(beside.iter().map(|kind| describe(*kind, &calls)));
        html += "</details>";
    }
    html + "</div>"
}

/// Shows each handler's source beside that of its steps. Each kind of call has a tab, and the first
/// one that takes a step of the protocol is open.
pub fn sources(taken: &[Mapped]) -> String {
    let mut calls: Vec<_> = taken.iter().flat_map(|it| &it.calls).collect();
    calls.retain(|call| call.handler.is_some() || !call.steps.is_empty());
    let is_alike = |one: &MappedCall, other: &MappedCall| {
        one.handler == other.handler && distinct(&[one]) == distinct(&[other])
    };
    let is_first = |n: &usize| !calls[..*n].iter().any(|it| is_alike(it, calls[*n]));
    let kinds: Vec<_> = (0..calls.len()).filter(is_first).map(|n| calls[n]).collect();
    if kinds.is_empty() {
        return String::new();
    }
    let main = split(&calls).0;
    let is_main = |call: &&MappedCall| {
        call.handler.is_some() && call.steps.iter().any(|step| main.contains(step))
    };
    let open = kinds.iter().position(is_main).unwrap_or(0);
    let mut html = "<div class=\"calls\"><h2>This code took that step</h2>".to_string();
    for (n, kind) in kinds.iter().enumerate() {
        let actors = actors(calls.iter().copied().filter(|call| is_alike(call, kind)));
        let event = kind.handler.as_ref().map_or("its disk syncs", |handler| {
            handler.variant.as_deref().unwrap_or(handler.function)
        });
        let steps: Vec<_> = split(&[kind]).0.iter().map(|it| it.step).collect();
        let arrow = if steps.is_empty() { "" } else { " → " };
        let checked = if n == open { " checked" } else { "" };
        let _ = write!(
            html,
            "<input type=\"radio\" name=\"call\" id=\"call-{n}\"{checked}>\
             <label for=\"call-{n}\"><b>{actors}</b> {event}{arrow}{}</label>{}",
            steps.join(", "),
            pair(kind)
        );
    }
    html + "</div>"
}

fn pair(call: &MappedCall) -> String {
    let code = match &call.handler {
        Some(handler) => source::of_handler(handler),
        None => "<p>No handler runs: the runtime syncs what a handler has saved.</p>".to_string(),
    };
    let step = |it: &StepName| {
        Some(source::of_specification(spec::named(it.specification).ok()?, it.step))
    };
    let (main, beside) = split(&[call]);
    let mut steps: String = main.iter().chain(&beside).filter_map(step).collect();
    if call.steps.is_empty() {
        let why = call.departure.as_deref().unwrap_or("The check maps this call to no step.");
        steps = format!("<p>{}</p>", prose(why));
    }
    format!("<div class=\"pair\"><div>{code}</div><div>{steps}</div></div>")
}

fn describe(kind: StepName, calls: &[&MappedCall]) -> String {
    let StepName { specification, step } = kind;
    let actors = actors(calls.iter().copied().filter(|call| call.steps.contains(&kind)));
    let comment = spec::named(specification).ok().and_then(|it| it.comment(step));
    let comment = prose(comment.unwrap_or_default());
    let (what, why) = comment.split_at(comment.find(". ").map_or(comment.len(), |end| end + 1));
    format!(
        "<details><summary><code>{step}</code> <b>{actors}</b> {what}</summary>{why} \
         <small>Specification: {specification}</small></details>"
    )
}

fn actors<'a>(calls: impl Iterator<Item = &'a MappedCall>) -> String {
    Vec::from_iter(calls.map(|call| &*call.actor).collect::<BTreeSet<_>>()).join(", ")
}

/// Converts text with `code` and *emphasis* to HTML.
pub fn prose(text: &str) -> String {
    let tagged = |text: String, (mark, tag): (char, &str)| {
        let parts = text.split(mark).enumerate();
        parts
            .map(|(n, it)| if n % 2 == 0 { it.into() } else { format!("<{tag}>{it}</{tag}>") })
            .collect()
    };
    [('`', "samp"), ('*', "em")].into_iter().fold(escaped(text), tagged)
}

/// Returns the first step of each name.
fn distinct(calls: &[&MappedCall]) -> Vec<StepName> {
    let mut steps = Vec::new();
    for step in calls.iter().flat_map(|call| &call.steps) {
        if !steps.contains(step) {
            steps.push(*step);
        }
    }
    steps
}

/// Sets the steps of the other specifications apart from those of the chain or the ring, if any.
fn split(calls: &[&MappedCall]) -> (Vec<StepName>, Vec<StepName>) {
    let steps = distinct(calls);
    let is_main = |step: &StepName| ["chain", "ring"].contains(&step.specification);
    steps.iter().partition(|step| is_main(step) || !steps.iter().any(is_main))
}
