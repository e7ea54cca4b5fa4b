//! The HTTP routes of nodes and of the explorer, and the metrics.
//!
//! A server cannot list its routes, so add a request here for each new one.

use super::Found;
use crate::harness::{Cluster, PATIENCE, Process, Protocol, Setup, answer, chainring, keys};
use crate::monitoring::{get, http};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Stdio;

const NODE: [&str; 11] = [
    "GET /",
    "GET /draw.js",
    "GET /health/live",
    "GET /health/ready",
    "GET /icon.svg",
    "GET /metrics",
    "GET /page.css",
    "GET /page.js",
    "GET /state.json",
    "HEAD /health/ready",
    "OPTIONS /health/ready",
];

const EXPLORER: [&str; 22] = [
    "GET /",
    "GET /.states",
    "GET /.status",
    "GET /chain,replicas=2/whole/0",
    "GET /chain-one",
    "GET /chain-one/whole/0/0",
    "GET /ring-write-read/quorum-of-one/0",
    "GET /ring-write-read/quorum-of-one/find/",
    "GET /ring-write-read/quorum-of-one/find/linearizable",
    "GET /stateright/chain-one/whole",
    "GET /stateright/chain-one/whole/",
    "GET /stateright/chain-one/whole/.states/0",
    "GET /stateright/chain-one/whole/.status",
    "GET /stateright/chain-one/whole/app.css",
    "GET /stateright/chain-one/whole/app.js",
    "GET /stateright/chain-one/whole/knockout-3.5.0.js",
    "GET /stateright/ring-write-read/quorum-of-one/find/",
    "GET /tour/chain",
    "GET /tour/chain/2",
    "GET /tour/ring",
    "POST /.runtocompletion",
    "POST /stateright/chain-one/whole/.runtocompletion",
];

/// Adds each request that succeeds, with the status and the media type of its response.
fn add_routes(found: &mut Found, address: SocketAddr, requests: &[&str]) {
    for request in requests {
        let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream.write_all(format!("{request} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
        stream.read_to_string(&mut response).unwrap();
        let head = response.split_once("\r\n\r\n").expect("a response").0.to_lowercase();
        let kind = head.lines().find_map(|it| it.strip_prefix("content-type: ")?.split(';').next());
        match head.split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status") {
            200_u16 => found.add(format!("{request} 200 {}", kind.expect("a media type"))),
            status @ ..400 => found.add(format!("{request} {status}")),
            _ => {}
        }
    }
}

#[test]
fn released_routes_of_a_node_are_there() {
    let cluster = Cluster::start(1);
    Found::new("route").assert_all_appears(|found| add_routes(found, http(&cluster, 0), &NODE));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn released_routes_of_the_explorer_are_there() {
    let arguments = ["explore", "chain-one", "--addr", "127.0.0.1:0", "--max-states", "100"];
    let mut process = Process(chainring().args(arguments).stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(process.0.stdout.take().expect("it is piped")).lines();
    let url = lines.next().expect("it prints its address").unwrap();
    let mut found = Found::new("explorer");
    add_routes(&mut found, url.split('/').nth(2).unwrap().parse().unwrap(), &EXPLORER);
    found.assert_all_is_there();
}

/// Adds each metric's type and labels, and the values of the labels that do not vary between runs.
fn add_metrics(found: &mut Found, protocol: &str, text: &str) {
    for line in text.lines().filter(|line| !line.starts_with("# HELP ")) {
        if let Some(name_and_type) = line.strip_prefix("# TYPE ") {
            found.add(format!("{protocol} {name_and_type}"));
        }
        let Some((name, rest)) = line.split_once('{') else { continue };
        for pair in rest.split_once('}').expect("the labels end").0.split(',') {
            let (label, _) = pair.split_once('=').expect("a label and its value");
            let is_fixed = ["le", "protocol", "reason", "role"].contains(&label);
            found.add(format!("{protocol} {name} {{{}}}", if is_fixed { pair } else { label }));
        }
    }
}

/// One metric needs a certificate.
fn add_tls(file: &Path) {
    keys::certificate(file.parent().unwrap(), "node");
    let tls = "[tls]\ncertificate = 'node.crt'\nkey = 'node.key'\nallow-plaintext = true\n";
    std::fs::write(file, std::fs::read_to_string(file).unwrap() + tls).unwrap();
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn released_metrics_are_there() {
    if !crate::harness::has_tool("openssl", &["version"]) {
        return;
    }
    let clusters = [Protocol::Chain, Protocol::Ring].map(|protocol| {
        let setup = Setup { protocol, before_start: Some(add_tls), ..Setup::default() };
        let cluster = Cluster::set_up(setup);
        answer(|| redis::cmd("SET").arg("key").arg("value").exec(&mut cluster.connect(0)));
        (protocol.name(), cluster)
    });
    Found::new("metric").assert_all_appears(|found| {
        for (protocol, cluster) in &clusters {
            for node in 0..cluster.resp.len() {
                add_metrics(found, protocol, &get(http(cluster, node), "/metrics").1);
            }
        }
    });
}
