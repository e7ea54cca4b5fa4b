//! The guided runs, and the picture of the specification's state.

use super::Explorer;
use crate::harness::browser::Browser;
use serde_json::json;

/// Describes a page in one line for each node, operation, step and open source.
const SHOWN: &str = "() => {
    const parts = [...document.querySelectorAll('.node, .others span, .story')];
    parts.push(...document.querySelectorAll('.taken > details > summary'));
    const open = document.querySelectorAll('.calls :checked + label + .pair > div > :first-child');
    parts.push(...[...open].map((it) => it.querySelector('header') ?? it));
    const { right } = document.querySelector('.nodes').getBoundingClientRect();
    return parts.map((part) => {
        const box = part.getBoundingClientRect();
        const isCut = box.bottom > innerHeight || (part.matches('.node') && box.right > right + 1);
        const text = part.innerText.replace(/^\\S+\\.rs:\\d+/, '');
        return isCut ? 'CUT OFF' : text.replace(/\\s+/g, ' ').trim();
    });
}";

fn shown(browser: &mut Browser) -> Vec<String> {
    let lines: Vec<String> = serde_json::from_value(browser.look(SHOWN, &json!([]))).unwrap();
    assert!(!lines.contains(&"CUT OFF".to_string()), "{lines:#?}");
    lines
}

/// Clicks through a guided run. Pages must show the `wanted` lines in order; those joined by ` & `
/// on one page.
fn follow(protocol: &str, wanted: &[&str]) {
    let explorer = Explorer::start(&[]);
    let first = explorer.get(&format!("/tour/{protocol}"));
    assert!(first.contains("Next →"), "{first}");
    let Some(mut browser) = Browser::start() else { return };
    browser.open(&format!("http://{}/", explorer.addr));
    browser.click(&format!("A guided run of the {protocol}"));
    let mut pages = vec![shown(&mut browser)];
    while browser.look("() => !!document.querySelector('[rel=next]')", &json!([])) == true {
        browser.click("Next");
        pages.push(shown(&mut browser));
    }
    let mut rest = pages.iter();
    for lines in wanted {
        let has = |page: &[String], start| page.iter().any(|line| line.starts_with(start));
        let is_shown = rest.any(|page| lines.split(" & ").all(|start| has(page, start)));
        assert!(is_shown, "no later page shows `{lines}`: {pages:#?}");
    }
    browser.click("A failure");
    let nodes = shown(&mut browser)[..4].to_vec();
    assert!(nodes[0].contains("crashed"), "{nodes:?}");
    browser.click("Choose your own steps");
    assert!(browser.sees("What can happen next"));
    assert_eq!(shown(&mut browser)[..4], nodes);
    assert_eq!(browser.close(), Vec::<String>::new());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_browser_follows_the_guided_run_of_the_chain() {
    let wanted = [
        "r0 head no value 1: x = a in memory & append r0 Logs and sends an entry.",
        "r2 tail no value 1: x = a on disk & take_update r1, r2 & The code: on_update",
        "r0 head no value 1: x = a on disk & sync r0",
        "r2 tail x = a 1: x = a committed & r1 middle no value & commit r2 & s0 SET x a → done",
        "s1 GET x → a & may_read r1 Tells whether & The specification: may_read",
        "r0 head x = a 1: x = a committed 2: x = b in memory",
        "The code for Drive: timeout & The specification: decide",
        "r0 not a member & r1 head & The code: on_install & The specification: install",
        "r2 tail x = b & s0 SET x b → done",
        "r3 learner x = b & take_rows r3",
        "hand_over r2 & send_ready r2",
        "r2 middle & r3 tail x = b",
    ];
    follow("chain", &wanted);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_browser_follows_the_guided_run_of_the_ring() {
    let wanted = [
        "prepare n0 & The code: on_prepare_keys & The specification: prepare",
        "propose g0 & The code: on_promise_keys & The specification: propose",
        "n1 replica x = a & n2 replica no value & accept n1 & s0 SET x a → done",
        "g0 reads; answers: n1, n2",
        "s0 GET x → a",
        "n0 replica x = a & n2 replica x = b & s0 SET x b → done",
        "n3 new replica x = a & take_rows n3",
        "n3 new replica x = b & finish_fetch n3",
        "n3 replica x = b",
    ];
    follow("ring", &wanted);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_custom_system_opens_in_both_explorers() {
    let explorer = Explorer::start(&["chain", "--replicas", "4", "--ops", "set y 7, get y"]);
    assert_eq!(explorer.page, "/chain,replicas=4,ops=set_y_7+get_y/whole/0");
    let page = explorer.get(&explorer.page);
    assert!(page.contains("the chain is r0, r1, r2, r3"), "{page}");
    assert!(page.contains("SET y 7</a> <code>append</code>"), "{page}");
    let states = explorer.get(&format!("/stateright{}", explorer.page.replace("/0", "/.states/0")));
    assert!(states.contains("SET y 7"), "{states}");
}
