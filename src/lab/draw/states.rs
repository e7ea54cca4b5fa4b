//! Pages of states: a run of a model that has no actors, and the state that refutes a proof.

use crate::lab::page::{Page, escaped};
use crate::lab::plain::Plain;
use crate::lab::{overview, source};
use chainring_proofs::checker::plain::Run;
use chainring_proofs::picture::Picture;
use chainring_proofs::runs::overview::of_specification;
use chainring_spec::{Refutation, Snapshot, Specification};
use std::fmt::Write as _;

const STYLE: &str = "<style>h2{font-size:1em;margin:.8em 0 .2em}\
    summary{cursor:pointer;color:#1d4ed8}.fell{color:#b91c1c;font-weight:600}\
    pre{font:12px/1.4 monospace;white-space:pre-wrap;overflow-wrap:anywhere;margin:.2em 0}\
    .halves{display:flex;flex-wrap:wrap;gap:.5em}.halves>*{flex:1 1 34em}</style>";

/// The page of a run: each step, what it has changed, and the state after it.
pub fn of_run(plain: &Plain, run: &Run) -> String {
    let mut page = Page::wide(&plain.title());
    page.raw(&[overview::STYLE, STYLE].concat());
    page.paragraph(&plain.about());
    page.raw(&violations(run));
    for (number, now) in run.moments.iter().enumerate() {
        let before = &run.moments[number.saturating_sub(1)];
        page.heading(&now.step.as_ref().map_or("The start".into(), |it| format!("{number}. {it}")));
        page.raw(&now.snapshot().zip(before.snapshot()).map(picture).unwrap_or_default());
        page.raw(&format!(
            "<pre>{}</pre><details><summary>The whole state</summary><pre>{}</pre></details>",
            escaped(&now.changes(before)),
            escaped(&now.text())
        ));
    }
    page.raw(&violations(run));
    page.raw(&plain.specification.map(legend).unwrap_or_default());
    page.finish()
}

/// What stateright's Explorer shows above the last state of a run.
pub fn of_last_step(specification: Option<&Specification>, run: &Run) -> String {
    let mut html = violations(run);
    if let (Some(specification), Some(now)) = (specification, run.moments.last()) {
        let before = &run.moments[run.moments.len().saturating_sub(2)];
        html.extend(now.snapshot().zip(before.snapshot()).map(picture));
        html.extend(now.step.as_ref().map(|call| called(specification, call)));
    }
    html
}

/// The page of a failed proof. `verdict` says what is not proved.
pub fn of_refutation(
    specification: &Specification,
    verdict: &str,
    refutation: &Refutation,
) -> String {
    let Refutation { state, step, goal, holds } = refutation;
    let mut page = Page::wide(verdict);
    page.raw(&[overview::STYLE, STYLE].concat());
    page.paragraph(
        "The solver has found this state, which may be unreachable: it satisfies only what this \
         query assumes. Zeros are left out.",
    );
    let half = |heading: &str, states, text: &str| {
        let (heading, text) = (escaped(heading), escaped(text));
        format!("<div><h2>{heading}</h2>{}<pre>{text}</pre></div>", picture(states))
    };
    let mut states = half("The state", (state, state), &format!("{state:?}"));
    let mut sources = String::new();
    if let Some((call, after)) = step {
        states += &half(&format!("After {call}"), (after, state), &after.changes(state));
        sources = format!("<div>{}</div>", called(specification, call));
    }
    page.raw(&format!(
        "<div class=\"halves\">{states}</div><p class=\"fell\">✗ Then {} is {holds}.</p>\
         <div class=\"halves\">{sources}<div>{}</div></div>{}",
        escaped(goal),
        called(specification, goal),
        legend(specification)
    ));
    page.finish()
}

/// Says what each field of a specification's state means.
pub fn legend(specification: &Specification) -> String {
    let mut html = "<details><summary>Legend: the fields of the state</summary><ul>".to_string();
    for (name, comment) in specification.fields().into_iter().filter(|(_, it)| !it.is_empty()) {
        let _ = write!(html, "<li><b>{name}</b> {}", escaped(&comment.replace('`', "")));
    }
    html + "</ul></details>"
}

/// Draws a state, and marks what differs from the one before.
fn picture((now, before): (&Snapshot, &Snapshot)) -> String {
    let both = of_specification(now).zip(of_specification(before));
    both.map(|(now, before)| overview::draw(&now, &before, &Picture::default())).unwrap_or_default()
}

/// Shows the source of the function in a call such as `sync(node A)`.
fn called(specification: &Specification, call: &str) -> String {
    source::of_specification(specification, call.split('(').next().unwrap_or(call))
}

fn violations(run: &Run) -> String {
    let violation = |name| format!("<p class=\"fell\">✗ This property is violated: {name}</p>");
    run.violated.iter().copied().map(escaped).map(violation).collect()
}
