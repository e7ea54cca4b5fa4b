//! `chainring explore`: the models in a browser, step by step.
//!
//! One address serves two explorers: Chainring's own [pages](state), and stateright's
//! [Explorer](stateright). Both count steps in the same way, so each links to the other at the same
//! state. An address says everything about a page: the model, the mutant (or `whole`), and the
//! places of the steps among the possible ones. So a page can be bookmarked and sent.
//!
//! The [plain](super::plain) models have no actors, and open only in stateright's Explorer.

mod address;
mod choices;
mod index;
mod state;
mod stateright;
mod taken;
mod tour;
mod workers;

use crate::lab::long_search;
use crate::lab::page::Page;
use crate::lab::plain::Plain;
use crate::lab::system::SystemArgs;
use crate::lab::variant;
use address::{Answer, INDEX, Model};
use chainring_proofs::internal::catalogue::HasSystem;
use clap::Args;
use std::io::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::process::ExitCode;
use tiny_http::{Header, Method, Response, Server};
use workers::Workers;

/// What to open.
#[derive(Args, Debug)]
pub struct ExploreArgs {
    /// The model to open, as `chainring check --list` prints it, or a specification such as
    /// `spec-chain`. `chain` or `ring` is a system of your own. [default: an index of all, with
    /// guided runs; or with --mutant the model that catches that mutant]
    model: Option<String>,
    /// Where to serve both explorers. There is no login: anyone who reaches this address can start
    /// searches.
    #[arg(long, default_value = "127.0.0.1:3000", value_parser = listen_address)]
    addr: SocketAddr,
    /// Explore a mutant, which is the protocol with one deliberate bug. `chainring check --mutants
    /// --list` prints their names.
    #[arg(long, value_name = "MUTANT")]
    mutant: Option<String>,
    /// Open the state at the end of this run, as a failed check prints it.
    #[arg(long, requires = "model")]
    path: Option<String>,
    /// Pause "Run to completion" in stateright's Explorer after this many states, which bounds its
    /// time and memory.
    #[arg(long, value_name = "N", default_value = "2000000")]
    max_states: usize,
    /// Serve only stateright's Explorer, until standard input is closed.
    #[arg(long, hide = true)]
    worker: bool,
    #[command(flatten)]
    system: SystemArgs,
}

/// The model of stateright's Explorer where none is named.
const DEFAULT_MODEL: &str = "chain-crash";

/// How many requests are answered at a time.
const THREADS: usize = 16;

/// How long the address of a request may be: some thousand steps.
const LONGEST_URL: usize = 16 << 10;

/// The state that request handlers share.
struct Site {
    /// The model of stateright's routes at the root.
    first: Model,
    workers: Workers,
}

/// Parses `IP:PORT`. A port alone, or with `localhost`, is on loopback.
fn listen_address(text: &str) -> Result<SocketAddr, &'static str> {
    let port = text.strip_prefix("localhost:").unwrap_or(text).parse::<u16>();
    let address = port.map(|port| ([127, 0, 0, 1], port).into()).or_else(|_| text.parse());
    address.map_err(|_| "write a port, or an IP address and a port, such as 127.0.0.1:3000")
}

/// Serves the pages until the process ends.
pub fn explore(args: &ExploreArgs) -> Result<ExitCode, String> {
    let custom = args.system.entry(args.model.as_slice())?;
    let model = match custom.map(|entry| entry.name).or(args.model.as_deref()) {
        Some("chain") => Some("chain,replicas=3"),
        Some("ring") => Some("ring,replicas=3"),
        model => model,
    };
    let named = match Plain::named(model, args.mutant.as_deref())? {
        Some(plain) => Some(Model::Plain(plain)),
        None => variant::named(model, args.mutant.as_deref())?.map(Model::from),
    };
    let first = match named.clone() {
        Some(named) => named,
        None => Model::at(DEFAULT_MODEL, None)?,
    };
    if args.worker {
        return Ok(workers::work(&first, args.addr, args.max_states));
    }
    let path = args.path.as_deref().map(|path| match &first {
        Model::Actors(variant) => variant.single_steps(&variant.picture(path, None)?),
        Model::Plain(plain) => plain.follow(path).map(|_| path.to_string()),
    });
    let path = path.transpose()?;
    let cannot = |error: &dyn std::fmt::Display| {
        format!("cannot serve the models at {}: {error}; choose another --addr", args.addr)
    };
    let listener = TcpListener::bind(args.addr).map_err(|error| cannot(&error))?;
    let addr = listener.local_addr().map_err(|error| cannot(&error))?;
    let server = Server::from_listener(listener, None).map_err(|error| cannot(&error))?;
    if let Some(Model::Actors(variant)) = &named {
        long_search::warn_unless_small(&[variant.system().clone().into()]);
    }
    let page = match (named, path.as_deref()) {
        (None, _) | (Some(Model::Plain(_)), None) => None,
        (Some(named), path) => Some(named.page(path.unwrap_or("0"))),
    };
    say!("http://{addr}{}", page.as_deref().unwrap_or("/"));
    let explorer = first.stateright(path.as_deref());
    say!("stateright's Explorer: http://{addr}{explorer}");
    say!("Guided runs: http://{addr}/tour/chain and http://{addr}/tour/ring");
    say!("Open an address in a browser. Ctrl-C stops the server.");
    let _ = std::io::stdout().flush();
    let site = Site { first, workers: Workers::new(args.max_states) };
    std::thread::scope(|scope| {
        for _ in 0..THREADS {
            scope.spawn(|| {
                for request in server.incoming_requests() {
                    let answer = site.answer(request.method(), request.url());
                    let _ = request.respond(response(answer)); // a browser may have gone away
                }
            });
        }
    });
    Ok(ExitCode::SUCCESS)
}

impl Site {
    fn answer(&self, method: &Method, url: &str) -> Answer {
        self.route(method, url).unwrap_or_else(Answer::Nothing)
    }

    fn route(&self, method: &Method, url: &str) -> Result<Answer, String> {
        if url.len() > LONGEST_URL {
            return Err(format!("An address has {LONGEST_URL} bytes at most."));
        }
        let url = url.split_once('?').map_or(url, |(url, _)| url).trim_start_matches('/');
        if url.starts_with('.') {
            return stateright::answer(&self.workers, &self.first, method, url);
        }
        let inner = url.strip_prefix(address::STATERIGHT);
        if *method != Method::Get && inner.is_none() {
            return Err("These pages answer only GET.".to_string());
        }
        if url.is_empty() && matches!(self.first, Model::Plain(_)) {
            return Ok(Answer::Elsewhere(self.first.stateright(None)));
        }
        if url.is_empty() || url == &INDEX[1..] {
            return Ok(Answer::Page(index::page()));
        }
        if let Some(route) = url.strip_prefix("tour/") {
            return tour::page(route).map(Answer::Page);
        }
        let mut parts = inner.unwrap_or(url).splitn(3, '/');
        let model = Model::at(parts.next().unwrap_or_default(), parts.next())?;
        let rest = parts.next();
        if let Some(property) = rest.and_then(|rest| rest.strip_prefix("find/")) {
            let path = state::find(&model, property)?;
            return Ok(Answer::Elsewhere(match inner {
                Some(_) => model.stateright(Some(&path)),
                None => model.page(&path),
            }));
        }
        let path = rest.filter(|rest| !rest.is_empty()).unwrap_or("0");
        match (inner, rest, &model) {
            (Some(_), Some(rest), _) => stateright::answer(&self.workers, &model, method, rest),
            // Redirect to add the slash, since the Explorer's URLs are relative.
            (Some(_), None, _) => Ok(Answer::Elsewhere(model.stateright(None))),
            (None, _, Model::Actors(variant)) => state::page(variant, path).map(Answer::Page),
            (None, _, Model::Plain(plain)) => {
                plain.follow(path).map(|_| Answer::Elsewhere(model.page(path)))
            }
        }
    }
}

fn response(answer: Answer) -> Response<std::io::Cursor<Vec<u8>>> {
    const HTML: &str = "text/html; charset=utf-8";
    let header = |field: &str, value: &str| {
        Header::from_bytes(field, value).unwrap_or_else(|()| unreachable!("names are plain text"))
    };
    let error = |title: &str, why: &str| {
        let mut page = Page::wide(title);
        page.paragraph(why);
        page.raw(&format!("<p><a href=\"{INDEX}\">All models</a></p>"));
        page.finish()
    };
    let (status, kind, body) = match answer {
        Answer::Elsewhere(address) => {
            let there = header("Location", &address);
            return Response::from_string("").with_status_code(302).with_header(there);
        }
        Answer::Page(page) => (200, HTML, page),
        Answer::Forwarded { status, kind, body } => (status, kind, body),
        Answer::Nothing(why) => (404, HTML, error("There is no such page", &why)),
        Answer::Failed(why) => (502, HTML, error("stateright's Explorer does not answer", &why)),
    };
    Response::from_string(body).with_status_code(status).with_header(header("Content-Type", kind))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_without_an_ip_address_is_on_loopback() {
        for text in ["3000", "localhost:3000", "127.0.0.1:3000"] {
            assert_eq!(listen_address(text).unwrap().to_string(), "127.0.0.1:3000");
        }
        assert!(listen_address("localhost").is_err());
    }

    #[test]
    fn what_is_not_there_gets_a_sentence() {
        let first = Model::at(DEFAULT_MODEL, None).expect("a model");
        let site = Site { first, workers: Workers::new(1) };
        for (url, why) in [
            ("/nonsense", "there is no model `nonsense`"),
            ("/stateright/nonsense/whole/", "there is no model `nonsense`"),
            ("/stateright/chain-one/whole/nonsense", "has no route `/nonsense`"),
            ("/.runtocompletion", "has no route `/.runtocompletion`"),
            ("/chain-one/nonsense/0", "There is no mutant `nonsense`"),
            ("/chain-one/whole/0/999", "`chain-one` has no run `0/999`"),
            ("/stateright/memory/no-lease-wait/", "`memory` has no mutant `no-lease-wait`"),
            ("/memory/whole/0/999", "`memory` has no run `0/999`"),
            ("/tour/raft", "are /tour/chain and /tour/ring"),
            ("/tour/ring/0", "has the pages 1 to "),
            ("/ring,replicas=99/whole/0", "choose 1 to 7"),
            ("/chain-one/whole/x", "`chain-one` has no run `x`"),
            ("/chain-one/whole/find/nonsense", "`chain-one` has no property `nonsense`"),
            ("/chain-one/no-lease-wait/find/", "does not fail in the model `chain-one`"),
            (&"/0".repeat(LONGEST_URL), "bytes at most"),
        ] {
            let Answer::Nothing(said) = site.answer(&Method::Get, url) else { panic!("{url}") };
            assert!(said.contains(why), "{url}: {said}");
        }
    }
}
