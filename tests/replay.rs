//! Live traces, replayed through the very handlers that were proved.

use crate::harness::{Cluster, Protocol, answer, eventually, output, run};
use chainring::node::trace::{self, ChainNode, RingNode, Watcher};
use chainring_model::ring::{Msg, RingState};
use chainring_runtime::driver::{Event, Step};
use redis::{Commands, RedisError, RedisResult};
use std::sync::atomic::{AtomicU64, Ordering};

/// Coordinators are traced as well: how they replaced a view is executed again, and how the member
/// that was left out came back.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_change_of_the_view_replays_step_by_step() {
    let mut cluster = Cluster::traced(Protocol::Chain, 3);
    let mut connection = cluster.connect(1);
    for value in 0..50 {
        let _: () = connection.set("key", value).unwrap();
    }
    cluster.kill(0);
    eventually("writes are accepted again", || connection.set::<_, _, ()>("key", 50).is_ok());
    cluster.until_role(1, 0, "removed");
    cluster.restart(0);
    let _: () = answer(|| cluster.connect(0).set("key", 51));
    cluster.until_role(1, 0, "tail");
    cluster.stop();
    let files: Vec<_> = (0..3).map(|node| cluster.trace_file(node)).collect();
    let files: Vec<_> = files.iter().map(|file| file.to_str().unwrap()).collect();
    let out = run(&[&["replay", "--json"], &files[..]].concat());
    let said = String::from_utf8_lossy(&out.stdout).into_owned();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let report: serde_json::Value = serde_json::from_str(&said).unwrap();
    assert_eq!((&report["files"], &report["starts"]), (&3.into(), &4.into()), "{said}");
    assert!(report["received"].as_u64() > Some(300), "{said}");

    // The same as a picture: the view without the node that was killed, and a write before that.
    let drawing = cluster.trace_file(0).with_extension("svg");
    let drawing = drawing.to_str().unwrap();
    let whole = ["--lasts", "600", "--rows", "100000", "--out", drawing];
    let out = run(&[&["draw", "--trace"], &files[..], &whole].concat());
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let drawn = std::fs::read_to_string(drawing).unwrap();
    for shown in ["[SET key 7]", "suspects r1", "view 2: r2 r3", "[SET key 51]"] {
        assert!(drawn.contains(shown), "`{shown}` is not in the picture");
    }
    let out = run(&[&["draw", "--trace"], &files[..], &["--from", "100000"]].concat());
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert!(!out.status.success() && said.contains("the last traced step is at"), "{said}");
}

/// The keys that the released watcher of a ring sees replicas accept.
#[derive(Default)]
struct Accepted(std::collections::BTreeSet<String>);

impl Watcher<ChainNode> for Accepted {}

impl Watcher<RingNode> for Accepted {
    fn sees(
        &mut self,
        step: &Step<'_, RingNode>,
        _: &<RingNode as stateright::actor::Actor>::State,
    ) {
        if let (Event::Deliver { msg: Msg::Accept(it), .. }, RingState::Node(_)) =
            (step.event, step.state)
        {
            self.0.insert(it.key.escape_ascii().to_string());
        }
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_watcher_of_the_released_actor_sees_each_key_of_a_rings_groups() {
    let mut cluster = Cluster::traced(Protocol::Ring, 3);
    let mut connection = cluster.connect(0);
    eventually("the node writes in groups", || {
        let _: () = redis::pipe().set("a", 1).set("b", 2).query(&mut connection).unwrap();
        let info: redis::InfoDict = redis::cmd("INFO").query(&mut connection).unwrap();
        info.get::<u64>("keys_written_in_groups") > Some(0)
    });
    let _: () = redis::pipe().set("c", 3).set("d", 4).query(&mut connection).unwrap();
    cluster.stop();
    let mut accepted = Accepted::default();
    let files: Vec<_> = (0..3).map(|node| cluster.trace_file(node)).collect();
    trace::watch(&files, &mut accepted).unwrap();
    assert!(["c", "d"].iter().all(|key| accepted.0.contains(*key)), "{:?}", accepted.0);
}

/// A model goes on from where a real run was: the protocol holds, and without the wait for leases a
/// member that was left out can still answer.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_model_goes_on_from_a_traced_run() {
    let mut cluster = Cluster::traced(Protocol::Chain, 2);
    for value in 0..3 {
        let _: () = cluster.connect(0).set("account", value).unwrap();
    }
    cluster.stop();
    let files: Vec<_> = (0..2).map(|node| cluster.trace_file(node)).collect();
    let files: Vec<_> = files.iter().map(|file| file.to_str().unwrap()).collect();
    let out = cluster.trace_file(0).with_extension("html");
    let go_on = |more: &[&str]| {
        run(&[
            &["check", "--from"],
            &files[..],
            &["--out", out.to_str().unwrap(), "--most", "600"],
            more,
        ]
        .concat())
    };
    let said = |out: &std::process::Output| String::from_utf8_lossy(&out.stdout).into_owned();
    let intact = go_on(&[]);
    assert!(intact.status.success(), "{}", said(&intact));
    assert!(said(&intact).contains("nothing can go wrong from there on"), "{}", said(&intact));
    let mutant = go_on(&["--mutant", "no lease wait"]);
    assert!(!mutant.status.success(), "{}", said(&mutant));
    assert!(said(&mutant).contains("`linearizable` can still be violated"), "{}", said(&mutant));
    assert!(std::fs::read_to_string(&out).unwrap().contains("SET account new"));
}

/// A node that was killed, and left out since, does not answer from where it was.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_model_knows_of_a_traced_run_which_nodes_were_killed() {
    let mut cluster = Cluster::traced(Protocol::Chain, 3);
    let mut connection = cluster.connect(0);
    let _: () = connection.set("account", 1).unwrap();
    cluster.kill(2);
    eventually("writes are accepted again", || connection.set::<_, _, ()>("account", 2).is_ok());
    cluster.stop();
    let files: Vec<_> = (0..3).map(|node| cluster.trace_file(node)).collect();
    let files: Vec<_> = files.iter().map(|file| file.to_str().unwrap()).collect();
    let future = ["--suspicions", "0", "--most", "600"];
    let out = run(&[&["check", "--from"], &files[..], &future].concat());
    let said = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success(), "{said}");
    assert!(said.contains("nothing can go wrong from there on"), "{said}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_with_a_kill_in_it_replays_step_by_step_and_a_forged_one_does_not() {
    a_run_with_a_kill_in_it_replays_and_a_forged_one_does_not(Protocol::Chain);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_with_a_kill_in_it_replays_step_by_step_and_a_forged_one_does_not() {
    a_run_with_a_kill_in_it_replays_and_a_forged_one_does_not(Protocol::Ring);
}

fn a_run_with_a_kill_in_it_replays_and_a_forged_one_does_not(protocol: Protocol) {
    let mut cluster = Cluster::traced(protocol, 3);
    let written = AtomicU64::new(0);
    std::thread::scope(|scope| {
        for writer in 0..6_u64 {
            let mut connection = cluster.connect([0, 2][writer as usize % 2]);
            let written = &written;
            scope.spawn(move || {
                for value in 0..150 {
                    let key = format!("key:{}", (writer + value) % 7);
                    // Its deadline may pass where the machine has much else to do, or many write
                    // one key of a ring.
                    let is_late =
                        |error: &RedisError| matches!(error.code(), Some("UNKNOWN" | "TRYAGAIN"));
                    let counted: RedisResult<i64> = connection.incr(&key, 1);
                    assert!(counted.as_ref().err().is_none_or(is_late), "{counted:?}");
                    let read: RedisResult<Option<i64>> = connection.get(&key);
                    assert!(read.as_ref().err().is_none_or(is_late), "{read:?}");
                    written.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        eventually("some were written", || written.load(Ordering::Relaxed) > 100);
        cluster.kill(1);
        cluster.restart(1);
    });
    cluster.stop();
    let files: Vec<_> = (0..3).map(|node| cluster.trace_file(node)).collect();
    let files: Vec<_> = files.iter().map(|file| file.to_str().unwrap()).collect();
    let replay = |files: &[&str]| run(&[&["replay", "--json"], files].concat());

    let out = replay(&files);
    let said = String::from_utf8_lossy(&out.stdout).into_owned();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    let report: serde_json::Value = serde_json::from_str(&said).unwrap();
    assert_eq!((&report["files"], &report["starts"]), (&3.into(), &4.into()), "{said}");
    // The three clients of a node may share each batch, so 1,800 commands are at least 600 calls.
    assert!(report["steps"].as_u64() > Some(2_000), "{said}");
    assert!(report["received"].as_u64() > Some(2_000), "{said}");
    assert!(report["calls"].as_u64() >= Some(600), "{said}");
    let refinement = &report["refinement"];
    let [mapped, stuttering, unchecked] =
        ["mapped", "stuttering", "unchecked"].map(|it| refinement[it].as_u64().unwrap());
    let (steps, calls) = (report["steps"].as_u64().unwrap(), mapped + stuttering + unchecked);
    assert!(mapped >= 600 && steps <= calls, "{said}");
    // A ring's replica answers the reads of several keys in one step.
    assert!(protocol == Protocol::Ring || (steps, unchecked) == (calls, 0), "{said}");

    // The controls. A trace that ends early is what a killed node leaves, but then others have
    // received what this node seems not to have sent. A flipped bit is damage.
    let whole = std::fs::read(files[0]).unwrap();
    std::fs::write(files[0], &whole[..whole.len() / 2]).unwrap();
    let out = replay(&files);
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert!(!out.status.success() && said.contains("had not sent"), "{said}");
    let mut bytes = whole.clone();
    bytes[whole.len() / 2] ^= 1;
    std::fs::write(files[0], &bytes).unwrap();
    let out = replay(&files);
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert!(!out.status.success() && said.contains("damaged after byte"), "{said}");
    std::fs::write(files[0], &whole).unwrap();

    // What is no trace is neither replayed nor written over.
    let letter = cluster.dir.path().join("letter");
    std::fs::write(&letter, "Dear all, this is no trace, and it is dear to us.").unwrap();
    let out = replay(&[files[0], letter.to_str().unwrap()]);
    assert!(!out.status.success());
    let mut command = crate::harness::chainring();
    command.args(["node", "--id", "1", "--config"]).arg(cluster.file());
    let out = output(command.arg("--trace").arg(&letter));
    let said = String::from_utf8_lossy(&out.stderr).into_owned();
    assert!(!out.status.success() && said.contains("not a trace"), "{said}");
    assert!(std::fs::read_to_string(&letter).unwrap().starts_with("Dear all"));
}
