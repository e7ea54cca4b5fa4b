//! `chainring explore`: the models in a browser, step by step.
//!
//! A page is a state of a model: how it was reached, what holds there, and what can happen next,
//! each a link. Its address says all that there is to know: the model, the mechanism that it lacks
//! (or `whole`), and the places of the steps among what was possible. So a page can be kept, sent,
//! and gone back from.

use crate::lab::draw;
use crate::lab::mutant::mechanism;
use crate::lab::page::{Page, escaped};
use chainring_model::Mechanism;
use chainring_proofs::catalogue::{self, Entry};
use chainring_proofs::checker::explore::{Next, Sight};
use chainring_proofs::claim::Claim;
use chainring_proofs::mutants;
use clap::Args;
use std::fmt::Write as _;
use std::io::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::process::ExitCode;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tiny_http::{Header, Method, Response, Server};

/// What to open.
#[derive(Args, Debug)]
pub struct ExploreArgs {
    /// The model to begin with, as `chainring check --list` prints it. [default: a list of all, or
    /// with --mutant the model in which that mutant fails]
    model: Option<String>,
    /// Where to serve the pages.
    #[arg(long, default_value = "127.0.0.1:3000")]
    addr: SocketAddr,
    /// Explore the protocol without a mechanism: the name of a mutant.
    #[arg(long, value_name = "MUTANT")]
    mutant: Option<String>,
    /// Open this run, as a failed check prints it.
    #[arg(long, requires = "model")]
    path: Option<String>,
}

/// How long a run is searched for. (What a search has seen stays in memory until the process ends.)
const LONGEST_SEARCH: Duration = Duration::from_secs(60);

/// How wide a drawing is that has text beside it, and perhaps a scroll bar.
const BESIDE: f64 = 930.0;

/// What a page is of.
struct Place<'a> {
    entry: &'a Entry,
    lacks: Option<Mechanism>,
    /// The places of the steps so far; the first one is that of a first state.
    path: &'a str,
}

/// What comes of a request.
enum Answer {
    Page(String),
    /// It is at this address.
    Elsewhere(String),
    Nothing(String),
}

/// Serves the pages until the process ends.
pub fn explore(args: &ExploreArgs) -> Result<ExitCode, String> {
    let lacks = args.mutant.as_deref().map(mechanism).transpose()?;
    let entry = match (&args.model, lacks) {
        (Some(model), _) => Some(catalogue::find(model).ok_or_else(|| catalogue::unknown(model))?),
        (None, Some(lacks)) => Some(mutants::of(lacks).entry),
        (None, None) => None,
    };
    let first = match entry {
        None => "/".to_string(),
        Some(entry) => {
            let path = args.path.as_deref().map(|path| entry.single_steps(lacks, path));
            let path = path.transpose()?.unwrap_or_else(|| "0".to_string());
            Place { entry: &entry, lacks, path: &path }.address()
        }
    };
    let cannot = |error: &dyn std::fmt::Display| {
        format!("cannot serve the models at {}: {error}; choose another --addr", args.addr)
    };
    let listener = TcpListener::bind(args.addr).map_err(|error| cannot(&error))?;
    let addr = listener.local_addr().map_err(|error| cannot(&error))?;
    let server = Server::from_listener(listener, None).map_err(|error| cannot(&error))?;
    say!("http://{addr}{first}");
    say!("Ctrl-C ends it.");
    let _ = std::io::stdout().flush();
    std::thread::scope(|scope| {
        for request in server.incoming_requests() {
            scope.spawn(move || {
                let answer = match request.method() {
                    Method::Get => answer(request.url()),
                    _ => Answer::Nothing("pages are there to be looked at".to_string()),
                };
                let _ = request.respond(response(answer)); // a browser may have gone away
            });
        }
    });
    Ok(ExitCode::SUCCESS)
}

fn response(answer: Answer) -> Response<std::io::Cursor<Vec<u8>>> {
    let header = |field: &str, value: &str| {
        Header::from_bytes(field, value).unwrap_or_else(|()| unreachable!("names are plain text"))
    };
    let html = header("Content-Type", "text/html; charset=utf-8");
    match answer {
        Answer::Page(page) => Response::from_string(page).with_header(html),
        Answer::Elsewhere(address) => {
            let there = header("Location", &address);
            Response::from_string("").with_status_code(302).with_header(there)
        }
        Answer::Nothing(why) => {
            let mut page = Page::wide("There is no such page");
            page.paragraph(&why);
            page.raw("<p><a href=\"/\">All models</a></p>");
            Response::from_string(page.finish()).with_status_code(404).with_header(html)
        }
    }
}

fn answer(url: &str) -> Answer {
    let mut parts = url.trim_start_matches('/').splitn(3, '/');
    let (first, lacks, rest) = (parts.next().unwrap_or_default(), parts.next(), parts.next());
    if first.is_empty() {
        return Answer::Page(index());
    }
    let Some(entry) = catalogue::find(first) else {
        return Answer::Nothing(catalogue::unknown(first));
    };
    let lacks = match lacks {
        None | Some("" | "whole") => None,
        Some(mutant) => match Mechanism::ALL.iter().find(|it| slug(it.mutant()) == mutant) {
            Some(lacks) => Some(*lacks),
            None => return Answer::Nothing(format!("There is no mutant `{mutant}`.")),
        },
    };
    if let Some(property) = rest.and_then(|rest| rest.strip_prefix("find/")) {
        return find(&entry, lacks, property);
    }
    let place =
        Place { entry: &entry, lacks, path: rest.filter(|rest| !rest.is_empty()).unwrap_or("0") };
    match entry.look(lacks, place.path) {
        Some(sight) => Answer::Page(page(&place, &sight)),
        None => Answer::Nothing(format!("`{first}` has no run `{}`.", place.path)),
    }
}

/// The run that shows a property, which is searched for.
fn find(entry: &Entry, lacks: Option<Mechanism>, property: &str) -> Answer {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);
    let claims = entry.claims();
    let claim = claims.iter().find(|claim| slug(claim) == property).copied();
    if claim.is_none() && !property.is_empty() {
        return Answer::Nothing(format!("`{}` has no property `{property}`.", entry.name));
    }
    let found = draw::search(entry, lacks, claim, Some(LONGEST_SEARCH));
    let single = found.and_then(|(path, _)| entry.single_steps(lacks, &path));
    match single {
        Ok(path) => Answer::Elsewhere(Place { entry, lacks, path: &path }.address()),
        Err(why) => Answer::Nothing(why),
    }
}

/// What a property says.
fn sentence(property: &str) -> &'static str {
    Claim::named(property).map_or("", Claim::sentence)
}

/// A name as a part of an address.
fn slug(name: &str) -> String {
    name.replace(|letter: char| !letter.is_alphanumeric(), "-")
}

impl Place<'_> {
    fn address(&self) -> String {
        let Place { entry, lacks, path } = self;
        let lacks = lacks.map_or("whole".to_string(), |lacks| slug(lacks.mutant()));
        format!("/{}/{lacks}/{path}", entry.name)
    }
}

/// The list of the mutants, and of all models.
fn index() -> String {
    let mut page = Page::wide("The models of Chainring");
    page.raw(
        "<p>Each model is a small system, of which every run was explored. Open one, and take its \
         steps. To begin with: <a href=\"/chain-reads/whole/0\">a chain of three</a>, <a \
         href=\"/chain-lease/no-lease-wait/find/\">how a read becomes stale without one wait</a>, <a \
         href=\"/ring-write-read/quorum-of-one/find/\">why a ring needs majorities</a>. <a \
         href=\"#models\">All models</a> are below.</p>",
    );
    page.heading("What goes wrong without a mechanism");
    let mut rows = String::new();
    for mutant in mutants::all() {
        let (name, model) = (mutant.lacks.mutant(), mutant.entry.name);
        let (slug, lacks) = (slug(name), escaped(mutant.lacks.sentence()));
        let _ = write!(rows, "<tr><td><a href=\"/{model}/{slug}/find/\">{name}</a><td>{lacks}");
    }
    page.raw(&format!("<table class=\"words\">{rows}</table><h2 id=\"models\">All models</h2>"));
    let mut rows = String::new();
    for Entry { name, about, .. } in catalogue::all() {
        let about = escaped(about);
        let _ = write!(rows, "<tr><td><a href=\"/{name}/whole/0\">{name}</a><td>{about}");
    }
    page.raw(&format!("<table class=\"words\">{rows}</table>"));
    page.finish()
}

/// A state of a model.
fn page(place: &Place<'_>, sight: &Sight) -> String {
    let Place { entry, lacks, path } = place;
    let lacking = lacks.map_or(String::new(), |lacks| format!(", {}", lacks.mutant()));
    let mut page = Page::wide(&format!("{}{lacking}", entry.name));
    page.paragraph(&format!("{}: {}", entry.about, entry.configuration()));
    if let Some(lacks) = lacks {
        page.paragraph(&mutants::introduced(*lacks));
    }
    let mut beside = String::new();
    for name in &sight.fallen {
        let sentence = sentence(name);
        let _ = write!(
            beside,
            "<p class=\"fell\">✗ This is not true here: {} ({name})</p>",
            escaped(sentence)
        );
    }
    for name in &sight.reached {
        let _ = write!(beside, "<p class=\"reached\">✓ {}</p>", escaped(name));
    }
    beside += "<h2>What can happen next</h2><ul>";
    for Next { place: number, label, line } in &sight.next {
        let address = Place { path: &format!("{path}/{number}"), ..*place }.address();
        let (label, line) = (escaped(label), escaped(line).replace('"', "&quot;"));
        let _ = write!(beside, "<li><a href=\"{address}\" title=\"{line}\">{label}</a>");
    }
    if sight.next.is_empty() {
        beside += "<li>nothing: here every run ends";
    }
    beside += "</ul>";
    if let Some((before, _)) = path.rsplit_once('/') {
        let back = Place { path: before, ..*place }.address();
        let _ = write!(beside, "<p><a href=\"{back}\">One step back</a></p>");
    }
    beside += "<h2>Find a run on which</h2><ul>";
    let find = Place { path: "find/", ..*place }.address();
    if lacks.is_some() {
        let _ = write!(beside, "<li><a href=\"{find}\">it goes wrong</a>");
    }
    for claim in &sight.sometimes {
        let _ = write!(beside, "<li><a href=\"{find}{}\">{claim}</a>", slug(claim));
    }
    beside += "</ul><h2>What has to hold always</h2><ul>";
    for claim in &sight.always {
        let _ = write!(beside, "<li><b>{claim}</b>: {}", escaped(sentence(claim)));
    }
    beside += "</ul><p><a href=\"/\">All models</a></p>";
    let picture = &sight.picture;
    if picture.rows.is_empty() {
        let nothing = "<p>Nothing has happened yet. Choose a step on the right.</p>";
        page.beside("", nothing, &beside);
    } else {
        page.beside(&picture.names_to_svg(BESIDE), &picture.to_svg(BESIDE), &beside);
    }
    page.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two mutants, or two properties of a model, with one address would be one to a browser.
    #[test]
    fn addresses_tell_mutants_and_properties_apart() {
        let are_different = |names: Vec<&str>| {
            let slugs: std::collections::BTreeSet<_> =
                names.iter().map(|name| slug(name)).collect();
            slugs.len() == names.len() && !slugs.contains("whole")
        };
        assert!(are_different(Mechanism::ALL.iter().map(|lacks| lacks.mutant()).collect()));
        for entry in catalogue::all() {
            assert!(are_different(entry.claims()), "{}", entry.name);
        }
    }

    #[test]
    fn what_is_not_there_gets_a_sentence() {
        for (url, why) in [
            ("/nonsense", "there is no model `nonsense`"),
            ("/chain-one/nonsense/0", "There is no mutant `nonsense`"),
            ("/chain-one/whole/0/999", "`chain-one` has no run `0/999`"),
            ("/chain-one/whole/x", "`chain-one` has no run `x`"),
            ("/chain-one/whole/find/nonsense", "`chain-one` has no property `nonsense`"),
            ("/chain-one/no-lease-wait/find/", "does not fail in the model `chain-one`"),
        ] {
            let Answer::Nothing(said) = answer(url) else { panic!("{url} is there") };
            assert!(said.contains(why), "{url}: {said}");
        }
    }
}
