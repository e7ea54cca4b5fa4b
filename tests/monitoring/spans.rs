//! `--otlp`: a collector reads back the spans of one write.

use super::{field, send};
use crate::harness::{self, Cluster, PATIENCE, Protocol, answer, eventually};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};

/// Answers one request with `status`, and returns its header lines and its body.
fn receive(stream: TcpStream, status: u16) -> (Vec<String>, String) {
    stream.set_nonblocking(false).unwrap();
    stream.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut stream = BufReader::new(stream);
    let lines = stream.by_ref().lines().map(Result::unwrap);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")).unwrap();
    let mut body = vec![0; length.parse().unwrap()];
    stream.read_exact(&mut body).unwrap();
    let response = format!("HTTP/1.1 {status} X\r\nContent-Length: 2\r\n\r\n{{}}");
    stream.get_mut().write_all(response.as_bytes()).unwrap();
    (head, String::from_utf8(body).unwrap())
}

/// Takes one request, and returns its spans, each with the id of its node.
fn collect(stream: TcpStream) -> Vec<(u32, Value)> {
    let (head, body) = receive(stream, 200);
    assert_eq!(head[0], "POST /v1/traces HTTP/1.1");
    assert!(!body.contains("private"));
    let request: Value = serde_json::from_str(&body).unwrap();
    let of_node = &request["resourceSpans"][0];
    let mut attributes = of_node["resource"]["attributes"].as_array().unwrap().iter();
    let node = attributes.find(|it| it["key"] == "service.instance.id").unwrap();
    let node = node["value"]["stringValue"].as_str().unwrap().parse().unwrap();
    let spans = of_node["scopeSpans"][0]["spans"].as_array().unwrap();
    spans.iter().map(|span| (node, span.clone())).collect()
}

fn nanos(span: &Value, name: &str) -> u128 {
    span[name].as_str().unwrap().parse().unwrap()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_collector_gets_the_spans_of_one_write_from_three_nodes() {
    for (protocol, root, children) in [
        (Protocol::Chain, "SET", ["replicate", "sync"]),
        (Protocol::Ring, "write", ["prepare", "accept"]),
    ] {
        let collector = TcpListener::bind("127.0.0.1:0").unwrap();
        collector.set_nonblocking(true).unwrap();
        let url = format!("http://{}", collector.local_addr().unwrap());
        let mut cluster = Cluster::of(protocol, 3);
        cluster.stop();
        let _nodes = [0, 1, 2].map(|node| {
            let mut command = cluster.command(node);
            command.args(["--otlp", &url, "--otlp-sample", "1"]);
            harness::start(&mut command, &cluster.log_file(node))
        });
        eventually("all are healthy", || cluster.words().starts_with("HEALTHY"));

        let wanted: BTreeSet<_> = (1..=3).flat_map(|node| children.map(|it| (node, it))).collect();
        let (mut spans, mut client, mut round) = (Vec::new(), cluster.connect(1), 0);
        eventually("one trace has the spans of all nodes", || {
            // A ring does not repeat a message that one replica has missed, so a write may not do.
            if round % 200 == 0 {
                answer(|| send::<()>(&mut client, &format!("set private-{round} private-value")));
            }
            round += 1;
            spans.extend(collector.accept().into_iter().flat_map(|(stream, _)| collect(stream)));
            let mut roots = spans.iter().filter(|(node, span)| *node == 2 && span["name"] == root);
            roots.any(|(_, root)| {
                let is_child = |span: &Value| {
                    span["traceId"] == root["traceId"] && span["parentSpanId"] == root["spanId"]
                };
                let found = spans.iter().filter(|(_, span)| is_child(span));
                let found = found.map(|(node, span)| (*node, span["name"].as_str().unwrap()));
                found.collect::<BTreeSet<_>>() == wanted && root["parentSpanId"] == ""
            })
        });
        for (_, span) in &spans {
            assert!(nanos(span, "startTimeUnixNano") < nanos(span, "endTimeUnixNano"), "{span}");
            let lengths = ["traceId", "spanId"].map(|id| span[id].as_str().unwrap().len());
            assert_eq!(lengths, [32, 16]);
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_that_exports_spans_reads_in_groups_and_has_their_spans() {
    let collector = TcpListener::bind("127.0.0.1:0").unwrap();
    collector.set_nonblocking(true).unwrap();
    let url = format!("http://{}", collector.local_addr().unwrap());
    let mut cluster = Cluster::of(Protocol::Ring, 3);
    cluster.until_newest_level();
    cluster.kill(0);
    let mut command = cluster.command(0);
    command.args(["--otlp", &url, "--otlp-sample", "1"]);
    let _node = harness::start(&mut command, &cluster.log_file(0));
    eventually("all are healthy", || cluster.words().starts_with("HEALTHY"));
    let mut client = cluster.connect(0);
    eventually("keys are read in groups", || {
        answer(|| send::<()>(&mut client, "MGET a b c d e f g h"));
        field(&cluster, 0, "keys_read_in_groups").unwrap() != "0"
    });
    eventually("a read has a span", || {
        let mut spans = collector.accept().into_iter().flat_map(|(stream, _)| collect(stream));
        spans.any(|(_, it)| it["name"] == "read" && it["parentSpanId"] == "")
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_wrong_url_is_refused_before_a_cluster_is_created() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("data");
    let out =
        harness::run(&["cluster", "chain", "--otlp", "no-url", "--dir", data.to_str().unwrap()]);
    assert!(!out.status.success() && !data.exists());
    assert!(String::from_utf8_lossy(&out.stderr).contains("only http:// is supported"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_exporter_reads_its_environment_and_retries() {
    let collector = TcpListener::bind("127.0.0.1:0").unwrap();
    collector.set_nonblocking(true).unwrap();
    let url = format!("http://{}/base", collector.local_addr().unwrap());
    let mut cluster = Cluster::start(1);
    cluster.stop();
    let mut command = cluster.command(0);
    command.args(["--otlp", &url, "--otlp-sample", "1"]).envs([
        ("OTEL_EXPORTER_OTLP_TRACES_HEADERS", "split=a%0D%0Ab"),
        ("OTEL_EXPORTER_OTLP_HEADERS", "a=1, tenant=our%20shop"),
        ("OTEL_RESOURCE_ATTRIBUTES", "zone=north,service.name=overridden"),
        ("OTEL_SERVICE_NAME", "carts"),
    ]);
    let _node = harness::start(&mut command, &cluster.log_file(0));
    eventually("it is healthy", || cluster.words().starts_with("HEALTHY"));
    answer(|| send::<()>(&mut cluster.connect(0), "set a 1"));
    let [first, _, (head, body)] = [404, 503, 200].map(|status| {
        let mut accepted = None;
        eventually("a request comes", || {
            accepted = collector.accept().ok();
            accepted.is_some()
        });
        receive(accepted.unwrap().0, status)
    });
    assert_eq!([&first.0[0], &head[0]], ["POST /base HTTP/1.1", "POST /base/v1/traces HTTP/1.1"]);
    assert_eq!(first.1, body);
    assert!(head.contains(&"tenant: our shop".into()) && !head.concat().contains("split"));
    assert!(["north", "carts", "chainring.cluster"].iter().all(|it| body.contains(it)), "{body}");
}
