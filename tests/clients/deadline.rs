//! Clients hear within the deadline, however many wait for a cluster that does not answer.

use crate::harness::{Cluster, Protocol, Setup, eventually};
use redis::Commands;
use rustix::process::Signal;
use std::path::Path;
use std::time::Instant;

fn with_a_short_deadline(file: &Path) {
    let text = std::fs::read_to_string(file).expect("a file of ours");
    let text = text.replace("deadline = 5000", "deadline = \"0.5s\"");
    std::fs::write(file, text).expect("a file of ours");
}

/// Each of these queues would take 20 deadlines or more, one after the other.
fn no_queue_adds_deadlines_up(protocol: Protocol) {
    let (options, before_start) = (&["--nodes", "3"], Some(with_a_short_deadline as fn(&Path)));
    let cluster = Cluster::set_up(Setup { protocol, options, before_start, ..Setup::default() });
    eventually("it serves", || cluster.connect(0).set::<_, _, ()>("key", 1).is_ok());
    let mut asks = vec![redis::pipe(); 2];
    for number in 0..3000 {
        asks[0].incr("one key", 1);
        asks[1].set(number, 1);
    }
    for number in 0..40 {
        asks.push(redis::pipe().incr("hot key", 1).clone());
        asks.push(redis::pipe().set(format!("large:{number}"), vec![b'x'; 1 << 20]).clone());
    }
    let connections: Vec<_> = asks.iter().map(|_| cluster.connect(0)).collect();
    [1, 2].iter().for_each(|node| cluster.process(*node).signal(Signal::STOP));
    let begun = Instant::now();
    assert!(cluster.connect(0).set::<_, _, ()>("alone", 1).is_err());
    let one_deadline = begun.elapsed();
    let begun = Instant::now();
    std::thread::scope(|scope| {
        for (ask, mut connection) in asks.iter().zip(connections) {
            scope.spawn(move || assert!(ask.exec(&mut connection).is_err()));
        }
    });
    assert!(begun.elapsed() < one_deadline * 20, "{:?}, alone {one_deadline:?}", begun.elapsed());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_queue_of_a_chain_adds_deadlines_up() {
    no_queue_adds_deadlines_up(Protocol::Chain);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn no_queue_of_a_ring_adds_deadlines_up() {
    no_queue_adds_deadlines_up(Protocol::Ring);
}
