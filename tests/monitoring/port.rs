//! The HTTP port: metrics, probes, its setting and its bounds.

use super::{exchange, field, get, http, metric, send};
use crate::harness::{self, Cluster, Protocol, answer, eventually, has_tool, keys, output};
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, Read};
use std::net::{TcpListener, TcpStream};
use std::process::Command;

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/monitoring/alerts.yml");

/// The names of metrics in a text.
fn names(text: &str) -> BTreeSet<&str> {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    words.filter(|word| word.starts_with("chainring_")).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn promtool_accepts_the_metrics_and_the_rules_which_name_only_metrics_that_exist() {
    if !has_tool("openssl", &["version"]) {
        return;
    }
    let mut chain = Cluster::of(Protocol::Chain, 1);
    keys::certificate(chain.dir.path(), "node");
    let tls = "[tls]\ncertificate = 'node.crt'\nkey = 'node.key'\nallow-plaintext = true\n";
    chain.restart_with(0, |text| text + tls);
    let (has_promtool, mut all) = (has_tool("promtool", &["--version"]), String::new());
    for cluster in [chain, Cluster::of(Protocol::Ring, 1)] {
        let (address, mut client) = (http(&cluster, 0), cluster.connect(0));
        answer(|| send::<()>(&mut client, "SET private-key private-value"));
        for _ in 0..3 {
            send::<()>(&mut client, "ECHO hello").unwrap();
        }
        send::<()>(&mut client, "INCR private-key").unwrap_err();
        for (series, value) in [
            ("chainring_command_duration_seconds_count{command=\"echo\"}", 3.0),
            ("chainring_command_duration_seconds_bucket{command=\"echo\",le=\"10\"}", 3.0),
            ("chainring_commands_failed_total{command=\"incr\"}", 1.0),
            ("chainring_error_replies_total{code=\"ERR\"}", 1.0),
            ("chainring_member", 1.0),
            ("chainring_members", 1.0),
        ] {
            assert_eq!(metric(address, series), value, "{series}");
        }
        assert!(metric(address, "chainring_sync_duration_seconds_sum") > 0.0);
        let (_, metrics) = get(address, "/metrics");
        assert!(!metrics.contains("private") && !get(address, "/state.json").1.contains("private"));
        if has_promtool {
            let file = cluster.dir.path().join("metrics");
            fs::write(&file, &metrics).unwrap();
            let mut promtool = Command::new("promtool");
            promtool.args(["check", "metrics"]).stdin(fs::File::open(file).unwrap());
            assert!(output(&mut promtool).status.success());
        }
        all += &metrics;
    }
    if has_promtool {
        assert!(output(Command::new("promtool").args(["check", "rules", RULES])).status.success());
    }
    let named = fs::read_to_string(RULES).unwrap();
    let (named, exported) = (names(&named), names(&all));
    assert_eq!(Vec::from_iter(named.difference(&exported)), [&""; 0], "these are not exported");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_is_ready_while_it_can_commit_and_live_throughout() {
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let mut cluster = Cluster::of(protocol, 3);
        let address = http(&cluster, 0);
        eventually("it is ready", || get(address, "/health/ready") == (200, "ready\n".into()));
        cluster.kill(1);
        cluster.kill(2);
        eventually("it is not ready", || get(address, "/health/ready").0 == 503);
        assert!(get(address, "/health/ready").1.ends_with(" in time\n"));
        assert_eq!(get(address, "/health/live"), (200, "live\n".into()));
        cluster.restart(1);
        eventually("it is ready again", || get(address, "/health/ready").0 == 200);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn any_host_is_served_unless_the_environment_lists_some() {
    let statuses = |cluster: &Cluster, host: &str| {
        ["/", "/state.json", "/metrics", "/health/live"].map(|path| {
            let request = format!("GET {path} HTTP/1.1\r\nhost: {host}\r\n\r\n");
            exchange(http(cluster, 0), request.as_bytes()).0
        })
    };
    let mut cluster = Cluster::start(1);
    assert_eq!(statuses(&cluster, "localhost.example:80"), [200; 4]);
    cluster.stop();
    let mut command = cluster.command(0);
    command.env("CHAINRING_HTTP_HOSTS", "localhost, node.example");
    let _node = harness::start(&mut command, &cluster.log_file(0));
    eventually("it is healthy", || cluster.words().starts_with("HEALTHY"));
    assert_eq!(statuses(&cluster, "localhost.example:80"), [403, 403, 403, 200]);
    for host in ["LocalHost:80", "node.example.", "127.0.0.1", "[::1]:80"] {
        assert_eq!(statuses(&cluster, host), [200; 4], "{host}");
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn bad_requests_are_refused_and_idle_connections_keep_no_probe_out() {
    let cluster = Cluster::start(1);
    let address = http(&cluster, 0);
    let long = format!("GET /{} HTTP/1.1\r\n\r\n", "x".repeat(40_000));
    let many = format!("GET / HTTP/1.1\r\n{}\r\n", "A: b\r\n".repeat(200));
    for (request, status) in [
        ("GET /health/live?verbose HTTP/1.0\r\n\r\n", 200),
        ("*1\r\n$4\r\nPING\r\n", 400),
        ("GET /../cluster.key HTTP/1.1\r\n\r\n", 404),
        ("POST /metrics HTTP/1.1\r\nContent-Length: 2\r\n\r\nhi", 405),
        ("OPTIONS /health/live HTTP/1.0\r\n\r\n", 200),
        ("GET http://localhost:1/metrics?a=/b HTTP/1.1\r\n\r\n", 200),
        ("GET http://localhost/nothing HTTP/1.1\r\n\r\n", 404),
        (&long, 431),
        (&many, 431),
    ] {
        assert_eq!(exchange(address, request.as_bytes()).0, status, "{request:.40}");
    }
    assert_eq!(exchange(address, b"HEAD / HTTP/1.1\r\n\r\n"), (200, String::new()));
    let mut idle: Vec<_> = (0..100).map(|_| TcpStream::connect(address).unwrap()).collect();
    assert_eq!(get(address, "/health/live").0, 200);
    idle.retain_mut(|stream| {
        stream.set_nonblocking(true).unwrap();
        stream.read(&mut [0]).is_err()
    });
    assert!(idle.len() <= 32, "{} connections are open", idle.len());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn only_a_port_that_the_file_names_has_to_be_free() {
    // Both nodes have the id 1, and so the same default port.
    let [mut cluster, other] = [(); 2].map(|()| Cluster::start(1));
    assert_ne!(http(&cluster, 0), http(&other, 0));
    assert!(http(&cluster, 0).ip().is_loopback());

    cluster.restart_with(0, |text| format!("http = 'off'\n{text}"));
    assert_eq!(field(&cluster, 0, "http_address").unwrap(), "");

    let taken = chainring::local::ports::somewhere(|port| TcpListener::bind(("127.0.0.1", port)));
    let address = taken.as_ref().unwrap().local_addr().unwrap();
    cluster.give_file(0, |text| format!("http = '{address}'\n{text}"));
    let said = cluster.try_restart(0).unwrap_err();
    assert!(said.contains(&format!("could not listen for HTTP at {address}")), "{said}");
    drop(taken);
    cluster.restart(0);
    assert_eq!(http(&cluster, 0), address);

    cluster.give_file(0, |text| format!("http = 'localhost'\n{text}"));
    let said = cluster.try_restart(0).unwrap_err();
    assert!(said.contains("line 1") && said.contains("is not an IP address"), "{said}");
}

#[test]
fn a_local_cluster_prints_the_address_of_its_page() {
    let dir = tempfile::tempdir().unwrap();
    let (_process, _, said) = harness::start_cluster(Protocol::Chain, dir.path(), 3);
    let line = said.lines().next().unwrap().unwrap();
    let address = line.strip_prefix("live page: http://").expect(&line).trim_end_matches('/');
    assert!(get(address.parse().unwrap(), "/").1.contains("<title>Chainring</title>"));
}
