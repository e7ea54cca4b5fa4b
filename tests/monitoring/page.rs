//! The live page, in a browser.

use super::{http, send};
use crate::harness::browser::Browser;
use crate::harness::{Cluster, Protocol, answer, eventually};
use chainring::local::ports;
use serde_json::json;
use std::net::TcpListener;

/// The text of all elements that a selector finds.
pub(super) fn text(browser: &mut Browser, selector: &str) -> String {
    let all = "(it) => [...document.querySelectorAll(it)].map((one) => one.textContent).join('|')";
    browser.look(all, &json!([selector])).as_str().expect("a string").to_string()
}

pub(super) fn until(browser: &mut Browser, selector: &str, wanted: &str) {
    eventually(&format!("{selector} shows {wanted}"), || {
        std::thread::sleep(std::time::Duration::from_millis(20));
        text(browser, selector) == wanted
    });
}

/// Closes the browser. It may only have complained of the node that was killed under it.
pub(super) fn close(browser: Browser) {
    let mut complaints = browser.close();
    complaints.retain(|it| !(it.contains("net::ERR_") && it.contains("/state.json")));
    assert_eq!(complaints, [""; 0]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_page_shows_a_chain_before_during_and_after_a_kill() {
    const ROLES: &str = "#picture .role";
    let Some(mut browser) = Browser::start() else { return };
    let mut cluster = Cluster::start(3);
    // Once this node is killed, another test's node would take the default port, and answer.
    let free = ports::somewhere(|port| TcpListener::bind(("127.0.0.1", port)));
    let address = free.unwrap().local_addr().unwrap();
    cluster.give_file(0, |text| format!("http = '{address}'\n{text}"));
    cluster.restart_all();
    answer(|| send::<()>(&mut cluster.connect(0), "SET private-key private-value"));
    browser.open(&format!("http://{}/", http(&cluster, 0)));
    until(&mut browser, ROLES, "head|middle|tail");
    until(&mut browser, "#verdict", "All 3 nodes are up");
    until(&mut browser, "tbody td:nth-child(7)", "1|1|1");
    eventually("a rate is shown", || {
        send::<()>(&mut cluster.connect(2), "PING").unwrap();
        let rate = text(&mut browser, "tbody tr:last-child td:nth-child(3)");
        rate.replace(',', "").parse::<u64>().is_ok_and(|rate| rate > 0)
    });
    assert!(browser.sees("writes") && browser.sees("replies"));
    assert!(!text(&mut browser, "html").contains("private"));

    cluster.kill(2);
    until(&mut browser, "#verdict", "Node 3 does not answer");
    until(&mut browser, ROLES, "head|tail|down");
    until(&mut browser, "#views li:first-child p", "members from head to tail: nodes 1, 2");

    cluster.restart(2);
    until(&mut browser, ROLES, "head|middle|tail");
    until(&mut browser, "#verdict", "All 3 nodes are up");
    assert!(text(&mut browser, "#views p").contains("learner node 3"));

    cluster.kill(0);
    until(&mut browser, "#verdict", "Node 1, which serves this page, does not answer");
    close(browser);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_page_shows_a_ring_before_during_and_after_a_kill_and_text_stays_text() {
    const ROLES: &str = "#picture .role";
    let Some(mut browser) = Browser::start() else { return };
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    browser.open(&format!("http://{}/", http(&cluster, 0)));
    until(&mut browser, ROLES, "member|member|member");
    let lengths = "() => [...document.querySelectorAll('.arc')].map((it) => it.getTotalLength())";
    let lengths: Vec<f64> = serde_json::from_value(browser.look(lengths, &json!([]))).unwrap();
    let circle: f64 = lengths.iter().sum();
    assert!(lengths.len() == 3 && lengths.iter().all(|it| *it > circle / 6.0), "{lengths:?}");

    cluster.kill(1);
    until(&mut browser, ROLES, "member|down|member");
    cluster.restart(1);
    until(&mut browser, ROLES, "member|member|member");

    // Warnings may quote an operator's files. The node's real state is given one here.
    let markup = "<img src=x onerror=alert(1)>";
    let warn = "(markup) => {
        const real = window.fetch;
        window.fetch = async (url) => {
            const state = await (await real(url)).json();
            state.nodes[0].fields.warnings = markup;
            return Response.json(state);
        };
    }";
    browser.look(warn, &json!([markup]));
    until(&mut browser, "#notes li", &format!("node 1: {markup}"));
    close(browser);
}
