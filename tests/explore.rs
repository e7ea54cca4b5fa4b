//! The models in a browser, and pictures of runs.

use crate::harness::browser::Browser;
use crate::harness::{Process, chainring, run};
use chainring_proofs::catalogue;
use chainring_proofs::claim::Claim;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Stdio;
use std::time::Duration;

/// What there is to be said of a drawing in a browser.
const DRAWING: &str = include_str!("explore/drawing.js");

/// Serves the pages, and returns the address of the first one.
fn explorer(args: &[&str]) -> (Process, String) {
    let mut command = chainring();
    command.arg("explore").args(args).args(["--addr", "127.0.0.1:0"]).stdout(Stdio::piped());
    let mut explorer = Process(command.spawn().expect("the program starts"));
    let mut said = String::new();
    let out = explorer.0.stdout.take().expect("it is piped");
    BufReader::new(out).read_line(&mut said).expect("it says where the page is");
    (explorer, said.trim().to_string())
}

/// A page, or where it is instead.
fn get(addr: &str, path: &str) -> String {
    let mut stream = TcpStream::connect(addr).expect("the pages are served");
    stream.set_read_timeout(Some(Duration::from_secs(60))).expect("a time");
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").expect("it listens");
    let mut said = String::new();
    stream.read_to_string(&mut said).expect("it answers");
    said
}

/// The run by which a mutant was caught, as a check prints it: the property, and the path.
fn caught(model: &str, mutant: &str) -> (String, String) {
    let out = run(&["check", model, "--mutants", "--json"]);
    let catches: Value = serde_json::from_slice(&out.stdout).expect("JSON");
    let catches = catches.as_array().expect("a list");
    let catch = catches.iter().find(|catch| catch["mutant"] == mutant);
    let catch = catch.unwrap_or_else(|| panic!("{mutant} is not of {model}: {catches:?}"));
    let properties = catch["report"]["properties"].as_array().expect("a list");
    let fallen = properties.iter().find(|it| it["property"] == catch["property"]);
    let text = |value: &Value| value.as_str().expect("text").to_string();
    (text(&catch["property"]), text(&fallen.expect("it fell")["trace"]["path"]))
}

#[test]
fn a_mutant_without_a_model_is_explored_where_it_fails() {
    let (_explorer, url) = explorer(&["--mutant", "no lease wait"]);
    assert!(url.ends_with("/chain-lease/no-lease-wait/0"), "{url}");
}

/// Of mutants that are searched for, and of one that follows a schedule.
#[test]
fn where_a_path_that_a_check_prints_ends_the_same_property_falls() {
    for (model, mutant) in [
        ("chain-count", "no deduplication"),
        ("ring-write", "accept below the promise"),
        ("ring-purge", "purge without ballot floor"),
        ("members-two", "a suspicion not refuted"),
    ] {
        let (property, path) = caught(model, mutant);
        let (_explorer, url) = explorer(&[model, "--mutant", mutant, "--path", &path]);
        let place = url.strip_prefix("http://").expect("an address");
        let (addr, path) = place.split_once('/').expect("a page");
        let page = get(addr, &format!("/{path}"));
        let fell = format!("({property})</p>");
        assert!(page.contains(&fell), "{mutant}: {url} does not say `{fell}`: {page}");
        let (before, _) = path.rsplit_once('/').expect("there are steps");
        let page = get(addr, &format!("/{before}"));
        assert!(page.contains(&format!("href=\"/{path}\"")), "{mutant}: no link leads there");
    }
}

/// By the command that the check prints.
#[test]
fn a_run_that_never_ends_is_opened_at_the_end_of_its_cycle() {
    let (model, mutant) = ("ends-ring", "a gateway of a ring asks once");
    let out = run(&["check", "--liveness", model, "--mutant", mutant]);
    let said = String::from_utf8_lossy(&out.stdout);
    let hint = format!(" explore {model} --mutant \"{mutant}\" --path ");
    let (_, path) = said.lines().find_map(|line| line.split_once(&hint)).expect(&said);
    let (_explorer, url) = explorer(&[model, "--mutant", mutant, "--path", path]);
    let (addr, path) = url.trim_start_matches("http://").split_once('/').expect("a page");
    let page = get(addr, &format!("/{path}"));
    assert!(page.contains("<svg") && page.contains("One step back"), "{url}: {page}");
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
fn a_browser_shows_what_a_run_is_about_on_its_first_screen() {
    let Some(mut browser) = Browser::start() else { return };
    let (_explorer, index) = explorer(&[]);
    let order = Claim::Linearizable.sentence();

    browser.open(&index);
    browser.click("a chain of three");
    let model = catalogue::find("chain-reads").expect("a model of this name");
    for text in [model.name, model.about, order] {
        assert!(browser.sees(text), "`{text}` is not on the screen");
    }
    let mut seen = vec![arrows(&mut browser)];
    for step in ["g0 > r0: Request x Put a", "r0 > r1: Update", "One step back"] {
        browser.click(step);
        seen.push(arrows(&mut browser));
    }
    assert_eq!(seen, [0, 1, 2, 1], "each step is a message");

    browser.open(&index);
    browser.click("why a ring needs majorities");
    assert!(browser.sees(&format!("This is not true here: {order}")));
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
        (vec!["chain-one", "--shows", "every operation returned"], &drawing, "get x"),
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
