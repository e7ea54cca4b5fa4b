//! `chainring bench`: short runs, and what it says of them. How fast anything is, is not asked
//! here.

use crate::harness::{chainring, has_tool, output};
use serde_json::Value;
use std::path::Path;

/// Runs a short benchmark with these options; what it prints, and what it writes as JSON.
fn bench(options: &[&str]) -> (String, Value) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (json, html) = (dir.path().join("bench.json"), dir.path().join("bench.html"));
    let stores = dir.path().join("stores");
    std::fs::create_dir(&stores).expect("a directory of ours");
    let mut command = chainring();
    command.args(["bench", "--keys", "100", "--seconds", "1"]).args(options);
    command.arg("--json").arg(&json).arg("--html").arg(&html).arg("--dir").arg(&stores);
    let out = output(&mut command);
    assert!(out.status.success());
    let left = std::fs::read_dir(&stores).expect("it is there still").count();
    assert_eq!(left, 0, "the stores' directory is removed");
    let json = std::fs::read_to_string(&json).expect("it was written");
    let json = serde_json::from_str(&json).expect("it is JSON");
    is_whole(&std::fs::read_to_string(&html).expect("it was written"));
    (String::from_utf8(out.stdout).expect("text"), json)
}

/// A page that needs no other file, whose elements are all closed, with charts that show something.
fn is_whole(html: &str) {
    assert!(html.starts_with("<!doctype html>") && html.ends_with("</html>\n"), "{html}");
    for element in ["figure", "svg", "table", "tr", "td", "p"] {
        let [opened, closed] = [format!("<{element}"), format!("</{element}>")];
        let begins = |text: &&str| text.starts_with(['>', ' ', '\n']);
        let opened = html.split(&opened).skip(1).filter(begins).count();
        assert_eq!(opened, html.matches(&closed).count(), "{element}: {html}");
        assert!(opened > 0, "there is no {element}");
    }
    assert!(html.contains("<polyline") && !html.contains("NaN"), "{html}");
    let addresses = html.matches("http").count();
    assert_eq!(addresses, html.matches("http://www.w3.org/2000/svg").count(), "{html}");
}

/// The rows of all tables, without heads, by the names of their columns.
fn rows(text: &str) -> Vec<Vec<(String, String)>> {
    let (mut rows, mut heads) = (Vec::new(), Vec::new());
    for line in text.lines() {
        let Some(line) = line.strip_prefix("| ").and_then(|line| line.strip_suffix(" |")) else {
            if !line.starts_with('|') {
                heads.clear();
            }
            continue;
        };
        let cells: Vec<_> = line.split(" | ").map(|cell| cell.trim().to_string()).collect();
        if heads.is_empty() {
            heads = cells;
        } else {
            assert_eq!(heads.len(), cells.len(), "{line}");
            rows.push(heads.iter().cloned().zip(cells).collect());
        }
    }
    rows
}

fn cell<'a>(row: &'a [(String, String)], head: &str) -> &'a str {
    &row.iter().find(|(name, _)| name == head).unwrap_or_else(|| panic!("{row:?}: {head}")).1
}

/// The numbers of a cell: `1.31 (1.25 to 1.40)` has three.
fn numbers(cell: &str) -> Vec<f64> {
    let words = cell.split([' ', '(', ')']).map(|word| word.trim_end_matches(','));
    words.filter_map(|word| word.replace(',', "").parse().ok()).collect()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_is_measured_and_the_table_says_what_the_data_say() {
    let (text, json) = bench(&["--clients", "1,3", "--reads", "0,50", "--rounds", "2"]);
    let rows = rows(&text);
    assert_eq!(rows.len(), 4, "{text}");
    for (row, case) in rows.iter().zip(json["cases"].as_array().expect("cases")) {
        assert_eq!(cell(row, "store"), "chain");
        assert_eq!(numbers(cell(row, "clients")), [case["clients"].as_f64().expect("a number")]);
        let rounds = case["rounds"][0].as_array().expect("rounds");
        let speeds: Vec<_> =
            rounds.iter().filter_map(|round| round["per_second"].as_f64()).collect();
        assert_eq!(speeds.len(), 2);
        let mean = (speeds[0] + speeds[1]) / 2.0;
        assert!((numbers(cell(row, "operations/s"))[0] - mean).abs() <= 1.0, "{row:?}: {speeds:?}");
        assert!(speeds.iter().all(|speed| *speed > 0.0));
        let [p50, p99] = numbers(cell(row, "writes p50, p99 ms"))[..] else { panic!("{row:?}") };
        assert!(0.0 < p50 && p50 <= p99, "{row:?}");
        assert!(numbers(cell(row, "nodes MiB"))[0] > 0.0, "{row:?}");
    }
    let mixed = rows.iter().filter(|row| row.iter().any(|(head, _)| head == "reads p50, p99 ms"));
    assert_eq!(mixed.count(), 2);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_more_is_asked_than_is_due_and_several_operations_are_under_way() {
    let options = ["--clients", "4", "--reads", "50", "--rounds", "1"];
    let (_, json) = bench(&[&options[..], &["--rate", "100"]].concat());
    let speed = json["cases"][0]["rounds"][0][0]["per_second"].as_f64().expect("a number");
    // What was due in the warm-up may come late.
    assert!(speed < 200.0, "{speed} operations a second, not 100");
    let (text, _) = bench(&[&options[..], &["--pipeline", "8", "--protocol", "ring"]].concat());
    assert!(text.contains("8 at once"), "{text}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn an_application_has_one_address_and_sends_no_wait() {
    if !has_tool("redis-server", &["--version"]) {
        return;
    }
    let options = "--one-address --no-wait --against redis --clients 2 --rounds 1 --commands zrank";
    let (text, _) = bench(&Vec::from_iter(options.split(' ')));
    assert_eq!(text.matches("all clients use the first node").count(), 1, "{text}");
    assert!(!text.contains("WAIT 2"), "{text}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn other_stores_are_measured_in_turn_with_ours() {
    for (name, tool) in [("etcd", "etcd"), ("redis", "redis-server")] {
        if !has_tool(tool, &["--version"]) {
            continue;
        }
        let options = ["--clients", "4", "--reads", "50", "--rounds", "3", "--pipeline", "2"];
        let (text, json) = bench(&[&options[..], &["--against", name]].concat());
        let rows = rows(&text);
        let stores: Vec<_> = rows.iter().take(2).map(|row| cell(row, "store")).collect();
        assert_eq!(stores, ["chain", name]);
        let [median, least, most] = numbers(cell(&rows[0], &format!("times {name}")))[..] else {
            panic!("{text}")
        };
        assert!(0.0 < least && least <= median && median <= most, "{text}");
        let ratio = &json["cases"][0]["ratios"][0];
        assert_eq!((&ratio["of"], &ratio["to"]), (&"chain".into(), &name.into()));
    }
}

/// Valkey takes part where it is installed.
#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn named_loads_are_shown_beside_the_faster_peer() {
    if !has_tool("redis-server", &["--version"]) {
        return;
    }
    let loads = ["--load", "pipelined-reads,hot-key,pipelined-writes", "--rounds", "1"];
    let (text, json) = bench(&[&loads[..], &["--against", "peers", "--ordinary-network"]].concat());
    let (rows, cases) = (rows(&text), json["cases"].as_array().expect("cases"));
    let beside = &rows[rows.len() - 3..];
    let loads: Vec<_> = beside.iter().map(|row| cell(row, "load")).collect();
    assert_eq!(loads, ["writes, 64 on one key", "writes, 50 x 16", "reads, 50 x 16"], "{text}");
    for (row, case) in beside.iter().zip(cases) {
        let rounds = case["rounds"].as_array().expect("rounds");
        let speed = |at: &usize| rounds[*at][0]["per_second"].as_f64().expect("a number");
        let peer = (1..rounds.len()).max_by(|one, other| speed(one).total_cmp(&speed(other)));
        let peer = peer.expect("a peer");
        assert_eq!(case["peer"], json["stores"][peer]["name"]);
        assert_eq!(case["peer"], cell(row, "peer"));
        let times = numbers(cell(row, "times peer"))[0];
        assert!((times - speed(&0) / speed(&peer)).abs() < 0.01, "{text}");
        let kind = if case["reads"] == 0 { "writes" } else { "reads" };
        let p99 = rounds[peer][0][kind]["p99"].as_f64().expect("a number");
        assert_eq!(cell(row, "peer's p99 ms"), format!("{p99:.2}"));
    }
    // Three copies of each value reach a disk. On tmpfs, nothing does.
    if let Some(bytes) = cases[1]["disk_bytes_per_write"][1].as_f64() {
        assert!(bytes == 0.0 || bytes >= 300.0, "{text}");
    }
    assert!(cases[2]["disk_bytes_per_write"][0].is_null(), "nothing was written");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn each_command_is_shown_beside_the_peer() {
    if !has_tool("redis-server", &["--version"]) {
        return;
    }
    let names = "set,incr,lpush,rpush,lpop,rpop,sadd,hset,spop,zadd,zpopmin,mset,lock,\
                 setex,publish,job,get,hgetall,lrange,zrange,zrank,eval";
    let measure = |seconds| {
        let mut command = chainring();
        command.args(["bench", "--keys", "100", "--rounds", "1", "--clients", "3"]);
        output(command.args(["--seconds", seconds, "--against", "redis", "--commands", names]))
    };
    let mut out = measure("0.3");
    // One sync of a busy disk can outlast so short a round.
    if String::from_utf8_lossy(&out.stderr).contains("choose a larger --seconds") {
        out = measure("3");
    }
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let rows = rows(&String::from_utf8_lossy(&out.stdout));
    let beside = &rows[rows.len() - names.split(',').count()..];
    for (row, name) in beside.iter().zip(names.split(',')) {
        assert_eq!(cell(row, "load"), format!("{name}, 3"));
        assert!(numbers(cell(row, "times peer"))[0] > 0.0, "{row:?}");
    }
    let out = output(chainring().args(["bench", "--commands", "lpop", "--rate", "100"]));
    assert!(String::from_utf8_lossy(&out.stderr).contains("remove --rate"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn other_builds_and_other_settings_are_measured_in_turn_with_ours() {
    let others = ["--against", "traced,two-loops", "--before", env!("CARGO_BIN_EXE_chainring")];
    let (text, json) =
        bench(&[&others[..], &["--clients", "3", "--reads", "50", "--rounds", "1"]].concat());
    let ratios = json["cases"][0]["ratios"].as_array().expect("ratios");
    let to: Vec<_> = ratios.iter().filter_map(|ratio| ratio["to"].as_str()).collect();
    assert_eq!(to, ["chain before", "traced", "two-loops"], "{text}");
    let out = output(chainring().args(["bench", "--before", "/nowhere/chainring"]));
    assert!(!out.status.success());
    assert!(String::from_utf8_lossy(&out.stderr).contains("/nowhere/chainring: there is no such"));
}

/// Whether Sentinel fails over in so short a time, and so what Redis loses, depends on the machine.
#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn a_chain_loses_nothing_in_a_failover_beside_redis_with_sentinel() {
    if !has_tool("redis-server", &["--version"]) {
        return;
    }
    let out = output(chainring().args(["bench", "--preset", "failover", "--seconds", "0.8"]));
    let text = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let rows = rows(&text);
    assert_eq!(rows.len(), 6, "{text}");
    for (rows, fault) in rows.chunks(3).zip(["kill", "partition"]) {
        let stores = ["Chainring", "with Sentinel", "with Sentinel and WAIT 1"];
        for (row, store) in rows.iter().zip(stores) {
            assert!(cell(row, "fault") == fault && cell(row, "store").ends_with(store), "{text}");
            assert!(numbers(cell(row, "jobs"))[0] > 0.0, "{text}");
        }
        assert_eq!(
            ["jobs lost", "increments lost"].map(|it| cell(&rows[0], it)),
            ["0"; 2],
            "{text}"
        );
    }
}

/// An older build cannot open the stores of this one.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn another_build_is_asked_to_make_its_own_cluster() {
    let out = output(chainring().args(["bench", "--before", "/bin/false"]));
    let complained = String::from_utf8_lossy(&out.stderr);
    assert!(!out.status.success());
    assert!(complained.contains("/bin/false made no cluster (exit status: 1)"), "{complained}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_store_that_is_not_installed_is_asked_for() {
    let empty = tempfile::tempdir().expect("a temporary directory");
    for (name, package) in [
        ("etcd", "etcd-server"),
        ("redis", "redis-server"),
        ("valkey", "valkey-server"),
        ("peers", "redis-server"),
    ] {
        let mut command = chainring();
        let out = output(command.args(["bench", "--against", name]).env("PATH", empty.path()));
        let complained = String::from_utf8_lossy(&out.stderr);
        assert!(!out.status.success());
        assert!(complained.contains(&format!("apt-get install {package}")), "{complained}");
    }
}

#[test]
fn a_file_that_cannot_be_written_is_known_before_anything_is_measured() {
    let mut command = chainring();
    let out = output(command.args(["bench", "--json"]).arg(Path::new("/nowhere/bench.json")));
    assert!(!out.status.success());
    assert!(String::from_utf8_lossy(&out.stderr).contains("cannot write /nowhere/bench.json"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_replication_of_every_store_crosses_the_network() {
    if !has_tool("redis-server", &["--version"]) || !has_tool("etcd", &["--version"]) {
        return;
    }
    let options = "--network regions --against redis,etcd --clients 4 --reads 0 --rounds 1";
    let (text, json) = bench(&options.split(' ').collect::<Vec<_>>());
    assert!(json["settings"]["network"].as_str().expect("text").starts_with("rtt=30ms,"));
    for (at, row) in rows(&text)[..3].iter().enumerate() {
        assert!(numbers(cell(row, "writes p50, p99 ms"))[0] >= 30.0, "{row:?}");
        let bytes = |name| json["cases"][0]["rounds"][at][0]["wire"][name].as_f64().expect("bytes");
        let ratio = bytes("offered_bytes") / bytes("useful_bytes");
        assert!(ratio > 1.0, "{row:?}");
        assert_eq!(cell(row, "wire bytes/useful byte"), format!("{ratio:.2}"));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_comparison_with_tcp_under_loss_is_refused() {
    let out = output(chainring().args(["bench", "--network", "loss=1%", "--against", "valkey"]));
    assert!(!out.status.success() && String::from_utf8_lossy(&out.stderr).contains("unfair"));
}
