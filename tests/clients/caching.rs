//! Caches in clients, `MONITOR` and key specifications, on real nodes.

use super::failover::{linked, links_of, until_it_says};
use super::{ports, program, run};
use crate::harness::{Cluster, Protocol, Setup, has_tool, output, start};
use rustix::process::Signal;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

const SETTING: &str = "answer-as-redis = true";

fn two_chains() -> Cluster {
    fn set(file: &Path) {
        let text = fs::read_to_string(file).expect("a cluster file");
        fs::write(file, format!("{SETTING}\n{text}")).expect("a file of ours");
    }
    let options = &["--nodes", "6", "--chains", "2"];
    Cluster::set_up(Setup { options, before_start: Some(set), ..Setup::default() })
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn replies_and_pushes_are_those_of_redis() {
    let finder = concat!(env!("CARGO_MANIFEST_DIR"), "/.ci/redis");
    if !has_tool(finder, &[]) || !has_tool("python3", &["--version"]) {
        return;
    }
    let redis = String::from_utf8(output(&mut Command::new(finder)).stdout).expect("a path");
    for cluster in [|| Cluster::start(3), two_chains].iter().map(|start| start()) {
        cluster.until_newest_level();
        let mut python = Command::new("python3");
        python.arg(program("like_redis.py")).arg(redis.trim()).args(&ports(&cluster)[..2]);
        run(&mut python).unwrap_or_else(|why| panic!("{} nodes: {why}", cluster.resp.len()));
    }
}

/// Runs `cache.py` at these nodes, and calls `act` with each word that it says.
fn cache_through(cluster: &Cluster, nodes: [usize; 3], act: &dyn Fn(&str)) {
    if !has_tool("python3", &["-c", "import redis.cache"]) {
        return;
    }
    let (mut python, log) = (Command::new("python3"), cluster.dir.path().join("log-client"));
    python.arg(program("cache.py")).args(nodes.map(|node| cluster.resp[node].port().to_string()));
    let mut client = start(python.stdin(Stdio::piped()), &log);
    for word in ["ready", "written", "dropped", "cached"] {
        until_it_says(&mut client, &log, word);
        act(word);
        if let Some(mut input) = client.0.stdin.take() {
            writeln!(input).expect("it reads");
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_stale_value_stays_cached_at_a_head_that_is_cut_off() {
    let (cluster, links) = linked(Protocol::Chain, SETTING);
    cache_through(&cluster, [0, 1, 2], &|word| {
        links_of(0).concat().into_iter().for_each(|(from, to)| match word {
            "ready" => links.cut(from, to),
            "dropped" => links.mend(from, to),
            _ => {}
        });
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_stale_value_stays_cached_in_either_chain_when_a_tail_pauses() {
    let cluster = two_chains();
    cache_through(&cluster, [2, 3, 4], &|word| match word {
        "ready" => cluster.process(2).signal(Signal::STOP),
        "written" => cluster.process(2).signal(Signal::CONT),
        _ => {}
    });
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_client_sees_its_own_writes_until_its_leaving_node_closes_the_connection() {
    let cluster = Cluster::start(3);
    cluster.until_newest_level();
    let mut stream = BufReader::new(TcpStream::connect(cluster.resp[2]).unwrap());
    let mut ask = |command: &str| {
        write!(stream.get_mut(), "{command}\r\nPING\r\n").ok()?;
        let mut heard = String::new();
        while !heard.ends_with("+PONG\r\n") {
            stream.read_line(&mut heard).ok().filter(|bytes| *bytes > 0)?;
        }
        Some(heard)
    };
    assert!(ask("HELLO 3\r\nCLIENT TRACKING ON").unwrap().contains("+OK"));
    thread::scope(|scope| {
        scope.spawn(|| cluster.operate("leave 3 --wait").unwrap());
        while let (Some(read), Some(written), Some(later)) = (ask("GET k"), ask("INCR k"), ask(""))
        {
            let is_acknowledged = written.lines().any(|line| line.starts_with(':'));
            let heard = read + &written + &later;
            assert!(!is_acknowledged || heard.contains("invalidate"), "{heard}");
            // A write that is under way at the removal waits until the connection is closed.
            thread::sleep(Duration::from_millis(20));
        }
    });
}
