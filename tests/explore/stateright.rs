//! stateright's Explorer, as `chainring explore` serves it.

use super::{Explorer, request};
use crate::harness::browser::Browser;
use crate::harness::eventually;
use chainring_proofs::claim::Claim;
use serde_json::{Value, json};
use std::fs;

/// Clicks the first link or button that shows a text, once the page has one.
pub fn click(browser: &mut Browser, text: &str) {
    let click = "(text) => {
        const all = [...document.querySelectorAll('a[href], button')];
        const found = all.find((it) => it.textContent.includes(text));
        found?.click();
        return found !== undefined;
    }";
    eventually(text, || browser.look(click, &json!([text])) == true);
}

/// Waits until a part of the page has a text.
pub fn shows(browser: &mut Browser, part: &str, text: &str) {
    let has = "(part, text) => [...document.querySelectorAll(part)]
        .some((it) => it.textContent.replace(/\\s+/g, ' ').includes(text))";
    eventually(text, || browser.look(has, &json!([part, text])) == true);
}

/// What a route of the Explorer answers.
pub fn ask(explorer: &Explorer, route: &str) -> Value {
    let answer = explorer.get(route);
    let (_, body) = answer.split_once("\r\n\r\n").expect("a body");
    serde_json::from_str(body).unwrap_or_else(|_| panic!("{route}: {answer}"))
}

/// The ids of the processes that the command has started.
fn workers(explorer: &Explorer) -> Vec<String> {
    let parent = format!("\nPPid:\t{}\n", explorer.process.0.id());
    let is_child = |id: &String| {
        fs::read_to_string(format!("/proc/{id}/status")).is_ok_and(|it| it.contains(&parent))
    };
    let all = fs::read_dir("/proc").expect("Linux has it").flatten();
    all.filter_map(|it| it.file_name().into_string().ok()).filter(is_child).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_page_claims_of_no_single_state_that_a_property_holds() {
    let script = Explorer::start(&["chain-one"]).get("/stateright/chain-one/whole/app.js");
    let (_, of_a_state) = script.split_once("function getPropertyForState").expect("it is there");
    assert!(!of_a_state.contains(" holds: ") && of_a_state.contains("No counterexample recorded"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_click_takes_a_step_and_both_explorers_link_to_the_same_state() {
    let Some(mut browser) = Browser::start() else { return };
    let explorer = Explorer::start(&["chain-crash"]);
    browser.open(&explorer.stateright);
    assert!(browser.sees("Stateright Explorer") && browser.sees("chain-crash"));
    click(&mut browser, "g1 > r0: WriteBatch");
    shows(&mut browser, ".is-selected-state", "g1 > r0: WriteBatch");
    shows(&mut browser, "svg", "WriteBatch: SET x b");
    shows(&mut browser, ".main-flex-right", "r0 store[Log(1)]: none → ");

    browser.click("This state in Chainring's explorer");
    assert!(browser.sees("WriteBatch: SET x b") && browser.sees("One step back"));
    browser.click("r0 > r1: Update");
    browser.click("This state in stateright's Explorer");
    shows(&mut browser, ".is-selected-state", "r0 > r1: Update 1: x = b");
    assert_eq!(browser.close(), Vec::<String>::new());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_failover_starts_with_the_crash_and_its_next_steps_are_in_sight() {
    let Some(mut browser) = Browser::start() else { return };
    let explorer = Explorer::start(&["chain-new-head"]);
    browser.resize(1366, 768);
    browser.open(&format!("http://{}{}", explorer.addr, explorer.page));
    assert!(browser.sees("A guided run of the chain"));
    browser.click("the head crashed and a write committed in the next view");
    browser.click("This state in stateright's Explorer");
    shows(&mut browser, ".is-selected-state", "r2 > g0: Reply");
    let path = browser.look("() => document.querySelector('.path-list').innerText", &json!([]));
    let path = path.as_str().expect("text");
    assert!(path.find("r0: crash").expect(path) < path.find("c0: Suspect r0").expect(path));
    assert_eq!(path.lines().find(|step| step.len() > 60), None);
    eventually("the next steps are in sight", || browser.sees("r0: recover"));
    browser.click("A guided run of the chain");
    assert!(browser.sees("Next"));
    assert_eq!(browser.close(), Vec::<String>::new());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_search_of_the_readmes_model_completes() {
    let Some(mut browser) = Browser::start() else { return };
    let explorer = Explorer::start(&["chain-new-head"]);
    browser.open(&explorer.stateright);
    click(&mut browser, "Run to completion");
    eventually("the search ends", || ask(&explorer, "/.status")["done"] == true);
    let status = ask(&explorer, "/.status");
    for property in status["properties"].as_array().expect("a list") {
        assert_eq!(property[2].is_null(), property[0] != "Sometimes", "{property}");
    }
    assert_eq!(browser.close(), Vec::<String>::new());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_property_that_a_mutant_violates_is_shown() {
    let Some(mut browser) = Browser::start() else { return };
    let explorer = Explorer::start(&["--mutant", "no epoch check"]);
    let violated = Claim::Linearizable.sentence();
    browser.open(&explorer.stateright);
    browser.click("Show a counterexample");
    shows(&mut browser, "svg", violated);

    // And by stateright's own search.
    assert!(ask(&explorer, "/.status")["properties"][0][2].is_null(), "it has found nothing yet");
    click(&mut browser, "Run to completion");
    eventually("the search ends", || ask(&explorer, "/.status")["done"] == true);
    browser.open("data:,");
    browser.open(&explorer.stateright);
    shows(&mut browser, "li", "Counterexample found: Always linearizable");
    click(&mut browser, "Always linearizable");
    shows(&mut browser, "svg", violated);
    assert_eq!(browser.close(), Vec::<String>::new());
}

/// A check calls whichever node of a ring is asked first `n0`.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn an_answer_comes_from_the_node_that_was_asked() {
    let explorer = Explorer::start(&["ring-write"]);
    let step = |path: &str, action: &str| {
        let steps = ask(&explorer, &format!("/.states/{path}"));
        let mut steps = steps.as_array().expect("a list").iter();
        let step = steps.find(|it| it["action"].as_str().is_some_and(|it| it.starts_with(action)));
        step.map(|step| format!("{path}/{}", step["actionIndex"]))
    };
    for node in ["n0", "n1", "n2"] {
        let asked = step("0", &format!("g0 > {node}: Prepare")).expect("each node is asked");
        for sender in ["n0", "n1", "n2"] {
            let answer = step(&asked, &format!("{sender} > g0: Promise"));
            assert_eq!(answer.is_some(), sender == node, "{node} was asked; {sender} answers");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn searches_and_processes_are_bounded_and_end_with_the_command() {
    let mut explorer = Explorer::start(&["chain-crash", "--max-states", "500"]);
    assert!(request(&explorer.addr, "POST /.runtocompletion").contains(" 200 "));
    eventually("the search pauses", || ask(&explorer, "/.status")["state_count"] == 500);
    assert_eq!(ask(&explorer, "/.status")["done"], false, "that would say that safety holds");

    // One of each family of actors, and a mutant of a rule.
    for model in [
        "ring-read/whole",
        "coordinators/whole",
        "members-two/whole",
        "front-order/whole",
        "disks-two/whole",
        "ends-copies-tail/a-learner-waits-for-its-tail",
    ] {
        let steps = ask(&explorer, &format!("/stateright/{model}/.states/0"));
        assert!(steps[0]["action"].is_string(), "{model}: {steps}");
    }
    assert_eq!(workers(&explorer).len(), 4);
    assert!(ask(&explorer, "/.status")["state_count"].as_u64() < Some(500), "it starts again");

    let workers = workers(&explorer);
    explorer.process.0.kill().expect("it is ours");
    for worker in workers {
        let status = || fs::read_to_string(format!("/proc/{worker}/status"));
        eventually("a worker ends", || status().map_or(true, |it| it.contains("(zombie)")));
    }
}
