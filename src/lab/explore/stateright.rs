//! stateright's Explorer, forwarded from the [worker](super::workers) that serves it.
//!
//! Its routes answer as stateright wrote them, with two edits to its files: the script asks for
//! routes relative to the page, and the page gets a banner that names the model and links back.

use super::address::{self, Answer};
use super::state::notes;
use super::workers::{MOST, Workers};
use crate::lab::page::escaped;
use chainring_proofs::checker::run::grouped;
use chainring_proofs::runs::Variant;
use std::fmt::Write as _;
use tiny_http::Method;

/// The banner's style, and the script that keeps its link at the selected state.
const BANNER: &str = include_str!("banner.html");

/// Answers a request for a route of the Explorer, which is given without its first slash.
pub fn answer(
    workers: &Workers,
    variant: &Variant,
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
    let (status, body) = match workers.ask(variant, method.as_str(), route) {
        Ok(answer) => answer,
        Err(error) => return Ok(Answer::Failed(format!("{}: {error}", variant.title()))),
    };
    let body = match route {
        "" => body
            .replacen("<main ", &format!("{}<main ", banner(variant, workers.max_states())), 1)
            .replacen("</head>", "<link rel=\"icon\" href=\"data:,\"></head>", 1),
        "app.js" => body.replace("fetch('/.", "fetch('.").replace("fetch(`/.", "fetch(`."),
        _ => body,
    };
    let kind = if status == 200 { kind } else { "text/plain; charset=utf-8" };
    Ok(Answer::Forwarded { status, kind, body })
}

fn banner(variant: &Variant, max_states: usize) -> String {
    let (title, page) = (escaped(&variant.title()), address::page(variant, ""));
    let mut html = format!(
        "<aside id=\"chainring\"><p><b>{title}</b> <a id=\"back\" href=\"{page}\">This state in \
         Chainring's explorer</a> <a href=\"/\">All models</a>"
    );
    if variant.mutant().is_some() {
        html += " <a href=\"find/\">Show a counterexample</a>";
    }
    let _ = write!(html, "<p>{}.", escaped(variant.entry().about));
    for note in notes(variant) {
        let _ = write!(html, " {}", escaped(&note));
    }
    let _ = write!(
        html,
        "<p>“Run to completion” takes every step separately, so it meets more states than \
         <code>chainring check</code>. It pauses after {} states (<code>--max-states</code>), and is \
         dropped when {MOST} other models have been opened since.</aside>{BANNER}",
        grouped(max_states)
    );
    html
}
