//! stateright's Explorer, forwarded from the [worker](super::workers) that serves it.
//!
//! Its routes answer as stateright wrote them, with three edits: the script asks for routes
//! relative to the page, the page gets a banner that names the model and links back, and the next
//! steps are [sorted](super::choices).

use super::address::{self, Answer, INDEX, Model};
use super::choices;
use super::state::notes;
use super::workers::{MOST, Workers};
use crate::lab::draw::states;
use crate::lab::overview;
use crate::lab::page::escaped;
use crate::lab::plain::Plain;
use chainring_proofs::checker::run::grouped;
use chainring_proofs::internal::catalogue::HasSystem;
use std::fmt::Write as _;
use tiny_http::Method;

/// The icon and the words for a property of which the page knows nothing at a state.
const UNJUDGED: &str = "['❔', ' No counterexample recorded on this path: ']";

/// The banner's style, and the script that keeps its link at the selected state.
const BANNER: &str = include_str!("banner.html");

/// Answers a request for a route of the Explorer, which is given without its first slash.
pub fn answer(
    workers: &Workers,
    model: &Model,
    method: &Method,
    route: &str,
) -> Result<Answer, String> {
    let route = route.trim_start_matches('/');
    let is_path = |path: &str| path.chars().all(|it| it.is_ascii_alphanumeric() || it == '/');
    let kind = match (method, route) {
        (Method::Get, "") => "text/html; charset=utf-8",
        (Method::Get, "app.css") => "text/css; charset=utf-8",
        (Method::Get, "app.js" | "knockout-3.5.0.js") => "text/javascript; charset=utf-8",
        (Method::Get, ".status") | (Method::Post, ".runtocompletion") => "application/json",
        (Method::Get, _) if route.strip_prefix(".states").is_some_and(is_path) => {
            "application/json"
        }
        _ => return Err(format!("stateright's Explorer has no route `/{route}` for {method}.")),
    };
    let (status, body) = match workers.ask(model, method.as_str(), route) {
        Ok(answer) => answer,
        Err(error) => return Ok(Answer::Failed(format!("{}: {error}", model.title()))),
    };
    let body = match route {
        "" => body
            .replacen("<main ", &format!("{}<main ", banner(model, workers.max_states())), 1)
            .replacen("</head>", "<link rel=\"icon\" href=\"data:,\"></head>", 1),
        // Of a single state, the page knows only whether it is on the one recorded counterexample.
        "app.js" => (body.replace("fetch('/.", "fetch('.").replace("fetch(`/.", "fetch(`."))
            .replace("['✅', ' Safety holds: ']", UNJUDGED)
            .replace("['✅', ' Liveness holds: ']", UNJUDGED),
        _ if route.starts_with(".states") => choices::sorted(body),
        _ => body,
    };
    let kind = if status == 200 { kind } else { "text/plain; charset=utf-8" };
    Ok(Answer::Forwarded { status, kind, body })
}

fn banner(model: &Model, max_states: usize) -> String {
    let mut html = format!("<aside id=\"chainring\"><p><b>{}</b> ", escaped(&model.title()));
    let (about, steps) = match model {
        Model::Actors(variant) => {
            let page = address::page(variant, "");
            let _ = write!(
                html,
                "<a id=\"back\" href=\"{page}\">This state in Chainring's explorer</a> {} ",
                address::tour_link(variant.system())
            );
            let about = format!("{}. {}", variant.system().about, notes(variant).join(" "));
            (about, "takes every step separately, so it meets more states than")
        }
        Model::Plain(plain) => (plain.about(), "searches the same states as"),
    };
    let _ = write!(html, "<a href=\"{INDEX}\">All models</a>");
    if model.names().1.is_some() {
        html += " <a href=\"find/\">Show a counterexample</a>";
    }
    let _ = write!(html, "<p>{}</p>", escaped(&about));
    if let Model::Plain(Plain { specification: Some(specification), .. }) = model {
        html.extend([overview::STYLE, &states::legend(specification)]);
    }
    let _ = write!(
        html,
        "<p>“Run to completion” {steps} <code>chainring check</code>. It pauses after {} states \
         (<code>--max-states</code>), and is dropped when {MOST} other models have been opened \
         since.</aside>{BANNER}",
        grouped(max_states)
    );
    html
}
