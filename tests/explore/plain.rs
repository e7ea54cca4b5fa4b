//! The models of components and the specifications, in stateright's Explorer and in pages.

use super::stateright::{ask, click, shows};
use super::{Explorer, request};
use crate::harness::browser::Browser;
use crate::harness::{eventually, has_tool, run};
use chainring_proofs::components;
use chainring_spec::Specification;
use serde_json::json;

const MUTANT: &str = "a run mixes read policies";

/// Runs a command that writes a page, and returns its exit code and the page.
fn written(args: &[&str]) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("page.html");
    let out = run(&[args, &["--out", file.to_str().expect("text")]].concat());
    let page = std::fs::read_to_string(file);
    (out.status.code(), page.unwrap_or_else(|_| panic!("{args:?}: {out:?}")))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_index_lists_each_component_mutant_and_specification() {
    let index = Explorer::start(&[]).get("/");
    let mut names =
        Vec::from_iter(Specification::all().iter().map(|it| format!("spec-{}", it.name())));
    for system in components::all() {
        names
            .extend(system.mutants.iter().map(|it| it.name).chain([system.name]).map(String::from));
    }
    names.retain(|name| !index.contains(&format!("\">{name}</a>")));
    assert_eq!(names, [""; 0]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_browser_steps_through_a_specification_and_opens_a_mutant_of_a_component() {
    let Some(mut browser) = Browser::start() else { return };
    let explorer = Explorer::start(&["spec-chain"]);
    browser.open(&format!("http://{}/", explorer.addr));
    shows(&mut browser, ".overview", "the chain is A, B");
    shows(&mut browser, ".path-list ~ ul li:first-child", "invoke(op 0)");
    for step in ["invoke(op 0)", "restart(node A, term 1)", "append(node A, index 1, entry 0)"] {
        click(&mut browser, step);
        shows(&mut browser, ".is-selected-state", step);
    }
    shows(&mut browser, "#A", "1: entry 0 in memory");
    for text in ["pub fn append(", "last: node A → index 1", "Legend"] {
        assert!(browser.sees(text), "`{text}` is not on the screen");
    }

    browser.click("All models");
    let find = "(name) => [...document.links].find((it) => it.textContent == name).href";
    let address = browser.look(find, &json!([MUTANT]));
    browser.open(address.as_str().expect("a link"));
    shows(&mut browser, ".fell", "This property is violated: a read keeps its policy");
    shows(&mut browser, ".main-flex-right", "[WrongPolicy]");
    assert_eq!(browser.close(), Vec::<String>::new());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_search_of_a_component_pauses_at_its_limit() {
    let explorer = Explorer::start(&["memory", "--max-states", "50"]);
    assert!(request(&explorer.addr, "POST /.runtocompletion").contains(" 200 "));
    eventually("the search pauses", || ask(&explorer, "/.status")["state_count"] == 50);
    assert_eq!(ask(&explorer, "/.status")["done"], false, "that would say that safety holds");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_path_of_a_mutant_of_a_component_is_drawn_and_explored() {
    let systems = components::all();
    let hunt =
        |of: &components::System| Some(of.hunt(of.mutants.iter().find(|it| it.name == MUTANT)?));
    let catch = systems.iter().find_map(hunt).expect("a mutant");
    let verdict = catch.report.verdict(catch.property);
    let trace = verdict.and_then(|it| it.trace.as_ref()).expect("it is caught");
    let (code, page) = written(&["draw", "--mutant", MUTANT, "--path", &trace.path]);
    assert_eq!(code, Some(0));
    for (number, step) in (1..).zip(&trace.steps) {
        assert!(page.contains(&format!("<h2>{number}. {step}</h2>")), "{page}");
    }
    assert!(page.contains("violated: a read keeps its policy") && page.contains(" → "), "{page}");
    assert!(written(&["draw", "--mutant", MUTANT]).1 == page, "the search finds that run");
    let (_, start) = written(&["draw", "--mutant", MUTANT, "--path", "0"]);
    assert!(!start.contains("This property is violated"), "{start}");
    let explorer =
        Explorer::start(&["connection-order", "--mutant", MUTANT, "--path", &trace.path]);
    assert!(explorer.stateright.ends_with(&format!("/#/steps/{}", trace.path)));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn each_specification_with_nodes_has_a_picture() {
    for specification in Specification::all() {
        let name = specification.name();
        let (_, page) = written(&["draw", &format!("spec-{name}"), "--path", "0/0"]);
        let has_nodes = !["recent", "moves", "routes"].contains(&name);
        assert_eq!(page.contains("<h3>A <span"), has_nodes, "{page}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_browser_shows_the_state_of_a_failed_proof() {
    if !has_tool("z3", &["--version"]) {
        return;
    }
    let (code, page) = written(&["prove", "purge", "--without", "all hold it"]);
    assert_eq!(code, Some(1));
    let Some(mut browser) = Browser::start() else { return };
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("proof.html");
    std::fs::write(&file, page).expect("it is ours");
    browser.open(&format!("file://{}", file.display()));
    for text in ["x is on A, B", "After purge(node ", "purged_is_held() is false", "pub fn purge("]
    {
        assert!(browser.sees(text), "`{text}` is not on the screen");
    }
    shows(&mut browser, ".node .values", "tombstone");
    assert_eq!(browser.close(), Vec::<String>::new());
}

#[test]
fn wrong_names_of_these_models_get_advice() {
    for (args, wanted) in [
        (&["explore", "clocks"][..], "choose one of clocks-two, "),
        (&["explore", "memory", "--mutant", "no lease wait"], "check memory --mutants --list"),
        (&["draw", "chain-one", "--mutant", MUTANT], "runs only in `connection-order`"),
        (&["draw", "memory", "--path", "0/999"], "has no run `0/999`"),
        (&["draw", "memory", "--shows", "no dead ends"], "`no dead end`"),
        (&["draw", "memory", "--out", "run.svg"], "ends in .html"),
    ] {
        let out = run(args);
        let said = String::from_utf8_lossy(&out.stderr);
        assert!(out.status.code() == Some(1) && said.contains(wanted), "{args:?}: {said}");
    }
}
