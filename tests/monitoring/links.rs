//! The links' measurements and a slow member, wherever operators look.

use super::page::{close, text, until};
use super::{field, http, metric, send};
use crate::harness::browser::Browser;
use crate::harness::{Cluster, Protocol, answer, eventually};
use serde_json::json;
use std::time::Duration;

/// Keeps writing until all nodes name node 2, and only that one. Returns what `status` says.
fn until_node_2_is_slow(cluster: &Cluster) -> String {
    eventually("all nodes name node 2", || {
        answer(|| send::<()>(&mut cluster.connect(0), "INCR counter"));
        std::thread::sleep(Duration::from_millis(200));
        (0..3).all(|node| field(cluster, node, "slow_members").as_deref() == Some("2"))
    });
    let report = cluster.report();
    assert_eq!(report["verdict"]["state"], "healthy", "{report}");
    assert_eq!(report["health"]["1"]["slow_members"], json!([2]), "{report}");
    let slow = |id| metric(http(cluster, 0), &format!("chainring_slow_member{{member=\"{id}\"}}"));
    assert_eq!([1, 2, 3].map(slow), [0.0, 1.0, 0.0]);
    cluster.words()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn long_links_are_shown_and_only_the_member_with_a_slow_disk_is_named() {
    let browser = Browser::start();
    let (mut cluster, _links) = Cluster::on_network(Protocol::Chain, "regions");
    std::fs::write(cluster.dir.path().join("node-2/sync-delay"), "300").unwrap();
    cluster.restart_all();
    let said = until_node_2_is_slow(&cluster);
    assert!(said.contains("warning: node 2: it slows its chain: its syncs take"), "{said}");
    assert!(said.contains("  links from 1: to 2 (") && said.contains("), to 3 ("), "{said}");
    assert!(field(&cluster, 0, "link_3").unwrap().contains(",round_trip_us="));
    let seconds = metric(http(&cluster, 0), "chainring_link_round_trip_seconds{peer=\"3\"}");
    assert!((0.025..25.0).contains(&seconds), "{seconds}");

    let Some(mut browser) = browser else { return };
    browser.open(&format!("http://{}/", http(&cluster, 0)));
    eventually("the page names the member, and shows six links", || {
        answer(|| send::<()>(&mut cluster.connect(0), "INCR counter"));
        text(&mut browser, "#verdict") == "Node 2 slows its chain"
            && text(&mut browser, "#notes li").contains("node 2: it slows its chain")
            && text(&mut browser, "#links td").matches(" ms · ").count() == 6
    });
    cluster.kill(2);
    until(&mut browser, "#links tr:last-child td", "from node 3|–|–|–");
    close(browser);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_distant_member_is_named_and_a_lossy_link_shows_its_loss() {
    let (cluster, links) = Cluster::on_network(Protocol::Chain, "zones");
    cluster.until_newest_level();
    // A loaded machine makes the third link slow too.
    for (from, to) in [(1, 2), (2, 1), (2, 3), (3, 2)] {
        links.shape(from, to, "rtt=400ms".parse().unwrap());
    }
    let said = until_node_2_is_slow(&cluster);
    assert!(said.contains("warning: node 2: it slows its chain: a round trip to"), "{said}");
    assert!(said.contains(" %, QUIC)"), "{said}");
    let address = http(&cluster, 0);
    assert_eq!(metric(address, "chainring_link_info{peer=\"3\",transport=\"quic\"}"), 1.0);

    links.shape(1, 3, "loss=20%".parse().unwrap());
    eventually("the loss is shown", || {
        answer(|| send::<()>(&mut cluster.connect(2), "INCR counter"));
        (0.02..0.6).contains(&metric(address, "chainring_link_loss_ratio{peer=\"3\"}"))
    });
}
