//! A member that gets SIGTERM alone leaves its chain before it stops.

use crate::harness::{Cluster, answer, eventually, role_of};
use redis::Commands;
use rustix::process::Signal;
use std::sync::mpsc::{TryRecvError, sync_channel};

fn log(cluster: &Cluster, node: usize) -> String {
    std::fs::read_to_string(cluster.log_file(node)).unwrap()
}

fn terminate(cluster: &Cluster, node: usize) {
    let stops = |cluster| log(cluster, node).matches("stopped node=").count();
    let before = stops(cluster);
    cluster.process(node).signal(Signal::TERM);
    eventually("it has stopped", || stops(cluster) > before);
}

fn until_healthy(cluster: &Cluster) {
    eventually("it is healthy", || cluster.report()["verdict"]["state"] == "healthy");
}

/// The middle, the head and the tail in turn.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_rolling_restart_gives_no_error_and_loses_no_write() {
    let mut cluster = Cluster::start(3);
    let mut count = 0;
    for (node, through) in [(1, 2), (0, 2), (0, 1)] {
        until_healthy(&cluster);
        let (mut client, count) = (cluster.connect(through), &mut count);
        std::thread::scope(|scope| {
            // The client ends when this is dropped, also by a panic.
            let (_goes_on, told) = sync_channel::<()>(0);
            scope.spawn(move || {
                while told.try_recv() == Err(TryRecvError::Empty) {
                    *count += 1;
                    assert_eq!(client.incr::<_, _, u64>("n", 1).unwrap(), *count);
                    assert_eq!(client.get::<_, u64>("n").unwrap(), *count);
                }
            });
            terminate(&cluster, node);
            cluster.restart(node);
            until_healthy(&cluster);
        });
    }
    // An overloaded machine may let one of them give up, but not all.
    assert!([0, 1].iter().any(|node| log(&cluster, *node).contains("handed over: the chain")));
    assert_eq!(answer(|| cluster.connect(0).get::<_, u64>("n")), count);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_member_that_min_copies_needs_does_not_leave() {
    let mut cluster = Cluster::start(3);
    answer(|| cluster.connect(0).set::<_, _, ()>("k", 1));
    cluster.kill(2);
    cluster.until_role(1, 1, "tail");
    terminate(&cluster, 1);
    assert!(!log(&cluster, 1).contains("hand"));
    cluster.restart(1);
    let status = cluster.until_role(1, 1, "tail");
    assert_eq!(role_of(&status, 0), "head");
}

#[test]
fn nodes_that_stop_together_stay_members() {
    let mut cluster = Cluster::start(3);
    until_healthy(&cluster);
    cluster.stop();
    assert!((0..3).all(|node| !log(&cluster, node).contains("handed over")));
}
