//! docs/reference/info.md names exactly the `INFO` fields that nodes report.

use crate::harness::{Cluster, Protocol, answer, eventually, keys};
use std::collections::BTreeSet;

const PAGE: &str = include_str!("../../docs/reference/info.md");

/// The names in the first column of the tables.
fn documented() -> BTreeSet<String> {
    let cells = PAGE.lines().filter_map(|line| line.strip_prefix("| ")?.split(" | ").next());
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).map(str::to_string).collect()
}

/// Adds the fields of the first node until one of them is `last`.
fn add_until(fields: &mut BTreeSet<String>, cluster: &Cluster, last: &str) {
    eventually(&format!("INFO has {last}"), || {
        // A node that is cut off closes its connections.
        let info: String = redis::cmd("INFO").query(&mut cluster.connect(0)).unwrap_or_default();
        fields.extend(info.lines().filter_map(|line| Some(line.split_once(':')?.0.to_string())));
        fields.retain(|field| !field.starts_with("errorstat_") && !field.starts_with("link_"));
        fields.contains(last)
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_monitoring_page_names_exactly_the_fields_of_info() {
    if !crate::harness::has_tool("openssl", &["version"]) {
        return;
    }
    let mut reported = BTreeSet::new();
    let ring = Cluster::of(Protocol::Ring, 1);
    answer(|| redis::cmd("SET").arg("key").arg("value").exec(&mut ring.connect(0)));
    add_until(&mut reported, &ring, "db0");

    // The other fields need a chain, a certificate, and a node that is cut off.
    let mut chain = Cluster::of(Protocol::Chain, 3);
    chain.kill(0);
    keys::certificate(chain.file().parent().unwrap(), "node");
    let tls = "[tls]\ncertificate = 'node.crt'\nkey = 'node.key'\nallow-plaintext = true\n";
    std::fs::write(chain.file(), std::fs::read_to_string(chain.file()).unwrap() + tls).unwrap();
    chain.restart(0);
    chain.kill(1);
    chain.kill(2);
    add_until(&mut reported, &chain, "master_link_status");

    let documented = documented();
    let missing: Vec<_> = reported.difference(&documented).collect();
    let surplus: Vec<_> = documented.difference(&reported).collect();
    assert!(missing.is_empty() && surplus.is_empty(), "add {missing:?}, remove {surplus:?}");
}
