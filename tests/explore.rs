//! The models in a browser, and pictures of runs.

#[path = "explore/plain.rs"]
mod plain;
#[path = "explore/sources.rs"]
mod sources;
#[path = "explore/stateright.rs"]
mod stateright;
#[path = "explore/tours.rs"]
mod tours;

use crate::harness::browser::Browser;
use crate::harness::{Process, chainring, run};
use chainring_model::{Mechanism, Rule};
use chainring_proofs::catalogue::{self, Effort};
use chainring_proofs::claim::Claim;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Stdio;
use std::time::Duration;

/// What there is to be said of a drawing in a browser.
const DRAWING: &str = include_str!("explore/drawing.js");

/// A running `chainring explore`, and the addresses that it has printed.
struct Explorer {
    process: Process,
    /// Its host and port.
    addr: String,
    /// The path of its first page.
    page: String,
    /// The whole address of stateright's Explorer.
    stateright: String,
}

impl Explorer {
    fn start(args: &[&str]) -> Self {
        let mut command = chainring();
        command.arg("explore").args(args).args(["--addr", "127.0.0.1:0"]).stdout(Stdio::piped());
        let mut process = Process(command.spawn().expect("the program starts"));
        let mut lines = BufReader::new(process.0.stdout.take().expect("it is piped")).lines();
        let mut line = || lines.next().and_then(Result::ok).expect("it prints its addresses");
        let (first, second) = (line(), line());
        let (addr, page) = first.trim_start_matches("http://").split_once('/').expect("a page");
        let stateright = second.strip_prefix("stateright's Explorer: ").expect(&second).into();
        Explorer { process, addr: addr.to_string(), page: format!("/{page}"), stateright }
    }

    /// A page, or where it is instead.
    fn get(&self, path: &str) -> String {
        request(&self.addr, &format!("GET {path}"))
    }
}

fn request(addr: &str, request: &str) -> String {
    let mut stream = TcpStream::connect(addr).expect("the pages are served");
    stream.set_read_timeout(Some(Duration::from_secs(60))).expect("a time");
    write!(stream, "{request} HTTP/1.0\r\n\r\n").expect("it listens");
    let mut said = String::new();
    stream.read_to_string(&mut said).expect("it answers");
    said
}

/// The run by which a mutant was caught, as a check prints it: the property, and the path.
fn caught(model: &str, mutant: &str) -> (String, String) {
    let out = run(&["check", model, "--mutant", mutant, "--json"]);
    let catches: Value = serde_json::from_slice(&out.stdout).expect("JSON");
    let catch = &catches[0];
    let properties = catch["report"]["properties"].as_array().expect("a list");
    let fallen = properties.iter().find(|it| it["property"] == catch["property"]);
    let text = |value: &Value| value.as_str().expect("text").to_string();
    (text(&catch["property"]), text(&fallen.expect("it fell")["trace"]["path"]))
}

#[test]
fn a_mutant_without_a_model_is_explored_where_it_fails() {
    let explorer = Explorer::start(&["--mutant", "no lease wait"]);
    assert_eq!(explorer.page, "/chain-lease/no-lease-wait/0");
    assert!(explorer.stateright.ends_with("/stateright/chain-lease/no-lease-wait/"));
    assert!(explorer.get(&explorer.page).contains(Mechanism::LeaseWait.sentence()));
}

#[test]
fn an_address_that_is_taken_gets_a_sentence() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let addr = taken.local_addr().expect("it has one").to_string();
    let out = run(&["explore", "chain-one", "--addr", &addr]);
    let said = String::from_utf8_lossy(&out.stderr);
    assert!(!out.status.success() && said.contains("choose another --addr"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn mutants_of_both_kinds_are_listed_and_run_by_name() {
    let list = run(&["check", "--mutants", "--list", "--json"]).stdout;
    let list: Vec<Value> = serde_json::from_slice(&list).expect("JSON");
    let of_components = chainring_proofs::components::all().into_iter().flat_map(|it| it.mutants);
    let of_actors = chainring_proofs::runs::AnyMutant::names();
    assert_eq!(list.len(), of_actors.count() + of_components.count());
    let text = String::from_utf8(run(&["check", "--mutants", "--list"]).stdout).expect("text");
    for name in [Mechanism::DirtyForwarded.mutant(), Rule::OlderHeadRefused.mutant()] {
        let listed = list.iter().find(|it| it["mutant"] == name).expect("it is listed");
        let rule = listed["rule"].as_str().expect("a sentence");
        assert!(text.lines().any(|line| line.starts_with(name) && line.ends_with(rule)), "{text}");
        let out = run(&["check", "--mutant", name]);
        let said = String::from_utf8_lossy(&out.stdout);
        for part in [rule, "caught: `linearizable` is violated", "\n    1. ", " --path "] {
            assert!(out.status.success() && said.contains(part), "{part}: {said}");
        }
    }
    let out = run(&["check", "chain-one", "--mutant", "no lease wait"]);
    assert!(String::from_utf8_lossy(&out.stdout).contains("NOT CAUGHT"));
    assert_eq!(out.status.code(), Some(1));
}

/// Of mutants that are searched for, of one that follows a schedule, of one that breaks a rule, of
/// one that reorders commands, and of one whose check goes beyond the bounds of its model.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn where_a_path_that_a_check_prints_ends_the_same_property_falls() {
    for (model, mutant) in [
        ("chain-count", "no deduplication"),
        ("ring-write", "accept below the promise"),
        ("ring-purge", "purge without ballot floor"),
        ("chain-older-head", "a head that lacks a committed entry is followed"),
        ("chain-torn", "send before save"),
        ("members-stale", "a stale table accepted"),
    ] {
        let (property, path) = caught(model, mutant);
        let explorer = Explorer::start(&[model, "--mutant", mutant, "--path", &path]);
        let (address, fell) = (&explorer.page, format!("({property})</p>"));
        let page = explorer.get(address);
        assert!(page.contains(&fell), "{address} does not say `{fell}`: {page}");
        let (before, _) = address.rsplit_once('/').expect("there are steps");
        let page = explorer.get(before);
        assert!(page.contains(&format!("href=\"{address}\"")), "{mutant}: no link leads there");
        let (_, steps) = explorer.stateright.split_once("#/steps").expect("it opens a state");
        assert!(address.ends_with(steps), "{address} and {steps}");
    }
}

#[test]
fn both_explorers_offer_the_request_of_the_client_first() {
    let explorer = Explorer::start(&["chain-shipped"]);
    let page = explorer.get(&explorer.page);
    let first =
        page.split("<h2>What can happen next").nth(1).and_then(|it| it.split("<li>").nth(1));
    let first = first.expect("a choice");
    assert!(first.contains("WriteBatch SET x"), "{first}");
    // The step keeps its index, so recorded paths lead where they did.
    let step = &stateright::ask(&explorer, "/.states/0")[0];
    assert!(first.contains(&format!("/whole/0/{}\"", step["actionIndex"])), "{first}: {step}");
    assert_ne!(step["actionIndex"], 0, "choose a model whose first action is not the client's");
}

/// By the command that the check prints.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_run_that_never_ends_is_opened_at_the_end_of_its_cycle() {
    let (model, mutant) = ("ends-ring", "a gateway of a ring asks once");
    let out = run(&["check", "--liveness", model, "--mutant", mutant]);
    let said = String::from_utf8_lossy(&out.stdout);
    let hint = format!(" explore {model} --mutant \"{mutant}\" --path ");
    let (_, path) = said.lines().find_map(|line| line.split_once(&hint)).expect(&said);
    let explorer = Explorer::start(&[model, "--mutant", mutant, "--path", path]);
    let page = explorer.get(&explorer.page);
    assert!(page.contains("<svg") && page.contains("One step back"), "{page}");
}

/// How many messages have arrived in a drawing, all of which is on the screen and can be read.
fn arrows(browser: &mut Browser) -> u64 {
    let drawing = browser.look(DRAWING, &json!([]));
    assert_eq!(drawing["outside"], json!([]), "these parts are not on the screen");
    assert_eq!(drawing["overlapping"], json!([]), "these texts cannot be read");
    drawing["arrows"].as_u64().expect("a number")
}

/// In a window of 1400 x 1000 pixels, without scrolling.
#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_browser_shows_what_a_run_is_about_on_its_first_screen() {
    let Some(mut browser) = Browser::start() else { return };
    let explorer = Explorer::start(&[]);
    let index = format!("http://{}/", explorer.addr);
    let order = Claim::Linearizable.sentence();

    browser.open(&index);
    browser.click("a chain of three");
    let model = catalogue::find("chain-reads").expect("a model of this name");
    for text in [model.name, model.about, order] {
        assert!(browser.sees(text), "`{text}` is not on the screen");
    }
    let mut seen = vec![arrows(&mut browser)];
    for step in ["g0 > r0: WriteBatch SET x a", "r0 > r1: Update", "One step back"] {
        browser.click(step);
        seen.push(arrows(&mut browser));
    }
    // Two clients have called. With the first step, the call of one becomes its bar.
    assert_eq!(seen, [2, 2, 3, 2], "each step is a message");

    browser.open(&index);
    browser.click("why a ring needs majorities");
    assert!(browser.sees(&format!("This property is violated: {order}")));
    assert!(arrows(&mut browser) > 0);

    // A run that is longer than the screen is seen from its end, and yet it says whose columns
    // these are.
    browser.open(&format!("{index}ring-purge/purge-without-ballot-floor/find/"));
    let drawing = browser.look(DRAWING, &json!([]));
    assert_ne!(drawing["outside"], json!([]), "choose a longer run");
    assert_eq!(drawing["names"], json!(["s0", "g0", "s1", "g1", "n0", "n1", "n2"]));

    // The one thing that it has to complain of.
    browser.open(&format!("{index}nonsense"));
    assert!(browser.sees("There is no such page"));
    let complaints = browser.close();
    let is_known = matches!(&complaints[..], [only] if only.contains("/nonsense"));
    assert!(is_known, "{complaints:#?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_browser_filters_the_index_and_shows_what_a_step_changes() {
    let Some(mut browser) = Browser::start() else { return };
    let explorer = Explorer::start(&[]);
    browser.open(&format!("http://{}/", explorer.addr));
    assert!(browser.sees("Chain replication"), "the models come first, in groups");
    let filter = |browser: &mut Browser, words: &str| {
        let rows = "(words) => {
            const filter = document.querySelector('input');
            filter.value = words;
            filter.dispatchEvent(new Event('input'));
            const rows = [...document.querySelectorAll('tr')].filter((row) => row.offsetParent);
            return rows.map((row) => row.querySelector('a').textContent);
        }";
        let rows = browser.look(rows, &json!([words]));
        serde_json::from_value::<BTreeSet<String>>(rows).expect("names")
    };
    let all = catalogue::all().into_iter().chain(catalogue::endings());
    let partial = all.filter(|it| it.effort == Effort::Partial).map(|it| it.name.to_string());
    assert!(filter(&mut browser, "explored only part").is_superset(&partial.collect()));
    assert!(!filter(&mut browser, "explored only part").contains("chain-reads"));
    assert!(filter(&mut browser, "zzz").is_empty() && browser.sees("No model or mutant"));
    assert!(filter(&mut browser, "Chain-Reads").contains("dirty key answered locally"));

    browser.click("chain-reads");
    browser.click("g0 > r0: WriteBatch");
    let changes = "() => [...document.querySelectorAll('article')]
        .map((it) => [it.querySelector('h3').textContent, it.querySelector('ins')?.textContent])";
    let actors = browser.look(changes, &json!([]));
    let actors: Vec<(String, Option<String>)> = serde_json::from_value(actors).expect("pairs");
    assert_eq!(actors.len(), catalogue::find("chain-reads").expect("a model").cast().len());
    let changed: Vec<_> = actors.iter().filter(|(_, change)| change.is_some()).collect();
    assert!(matches!(changed[..], [(name, _)] if name == "r0 replica"), "{actors:?}");
    for text in ["Legend", "on_write", "model/src/chain/replica.rs:", "pub fn append("] {
        assert!(browser.sees(text), "`{text}` is not on the screen");
    }
    browser.look("() => document.querySelector('.actors').scrollIntoView()", &json!([]));
    assert!(browser.sees("store[Log(1)]") && browser.sees("u64::MAX"));
    assert_eq!(browser.close(), Vec::<String>::new());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_run_of_a_model_and_one_of_a_simulation_are_drawn() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = |name: &str| directory.path().join(name).to_str().expect("text").to_string();
    let (page, drawing, seed) = (file("run.html"), file("run.svg"), file("seed.html"));
    for (args, file, shown) in [
        (
            vec!["--mutant", "no lease wait"],
            &page,
            "Some order of the operations explains what every client saw. (linearizable)",
        ),
        (vec!["chain-one", "--shows", "every operation returned"], &drawing, "GET x"),
        (vec!["--simulate", "ring", "--seed", "5"], &seed, "ring, seed 5"),
    ] {
        let out = run(&[&["draw", "--out", file], &args[..]].concat());
        assert!(out.status.success(), "{args:?}: {}", String::from_utf8_lossy(&out.stderr));
        let drawn = std::fs::read_to_string(file).expect("it was written");
        assert!(drawn.contains(shown) && drawn.contains("</svg>"), "{args:?}: {drawn}");
    }
    let out = run(&["draw", "chain-one", "--shows", "every operation returns"]);
    let said = String::from_utf8_lossy(&out.stderr);
    assert!(said.contains("`every operation returned`"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_simulation_of_a_mutant_can_be_asked_for() {
    let out = run(&[
        "check",
        "--simulate",
        "chain",
        "--seeds",
        "0..3",
        "--mutant",
        "no resend on install",
    ]);
    let said = String::from_utf8_lossy(&out.stdout);
    assert!(said.contains("3 seeds"), "{said}{}", String::from_utf8_lossy(&out.stderr));
}

/// The README's picture is what the command beside it draws.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_picture_in_the_readme_is_drawn_by_the_command_beside_it() {
    let known = concat!(env!("CARGO_MANIFEST_DIR"), "/docs/stale-read.svg");
    let directory = tempfile::tempdir().expect("a directory");
    let drawn = directory.path().join("drawn.svg");
    let out = run(&["draw", "--mutant", "no lease wait", "--out", drawn.to_str().expect("text")]);
    assert!(out.status.success());
    let [known, drawn] =
        [known.as_ref(), drawn.as_path()].map(|it| std::fs::read_to_string(it).ok());
    assert!(
        known == drawn,
        "draw it anew: chainring draw --mutant \"no lease wait\" --out docs/stale-read.svg"
    );
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_pages_fit_a_phone() {
    let Some(mut browser) = Browser::start() else { return };
    let explorer = Explorer::start(&["chain-new-head"]);
    let widest = "(parts) => Math.max(...[...document.querySelectorAll(parts)]
        .map((it) => it.getBoundingClientRect().right), document.documentElement.scrollWidth)";
    browser.resize(390, 844);
    for route in ["/tour/chain/4", "/tour/ring/4", &explorer.page, "/"] {
        browser.open(&format!("http://{}{route}", explorer.addr));
        let right = browser.look(widest, &json!(["figure svg, .node, td"]));
        assert!(right.as_f64().expect("a number") <= 390.0, "{route}: {right}");
    }
    let width = "() => document.querySelector('td:nth-child(2)').offsetWidth";
    assert!(browser.look(width, &json!([])).as_u64() > Some(300), "a description has a whole line");
    assert_eq!(browser.close(), Vec::<String>::new());
}
