//! Real processes: nodes whose connections have threads of their own.

use crate::harness::{Cluster, Protocol, Setup, answer, connect};
use chainring_client::Connection;
use redis::Commands;
use std::path::Path;

fn with_three_loops(file: &Path) {
    let text = std::fs::read_to_string(file).unwrap();
    std::fs::write(file, format!("loops = 3\n{text}")).unwrap();
}

/// How many threads for connections a node has.
fn doors(cluster: &Cluster, node: usize) -> usize {
    let threads = std::fs::read_dir(format!("/proc/{}/task", cluster.process(node).0.id()));
    let names = threads.unwrap().flatten().map(|it| std::fs::read(it.path().join("comm")));
    names.flatten().filter(|name| name == b"door\n").count()
}

/// Clients of all nodes count at the same time: each the keys of its own, and all one more.
fn count_side_by_side(cluster: &Cluster) {
    const KEYS: usize = 20;
    let count = |client: usize, mut connection: Connection| {
        let mut told = Vec::new();
        for key in 0..KEYS {
            let key = format!("{client}:{key}");
            answer(|| connection.set::<_, _, ()>(&key, client));
            assert_eq!(answer(|| connection.get::<_, usize>(&key)), client);
            // On a busy machine the outcome of some may be unknown.
            told.extend(connection.incr::<_, _, usize>("all", 1));
        }
        told
    };
    let mut told: Vec<usize> = std::thread::scope(|scope| {
        let doors = cluster.resp.iter().cycle().take(8).enumerate();
        let start = |(client, door): (_, &_)| {
            let connection = connect(*door);
            scope.spawn(move || count(client, connection))
        };
        let clients: Vec<_> = doors.map(start).collect();
        clients.into_iter().flat_map(|client| client.join().unwrap()).collect()
    });
    told.sort_unstable();
    assert!(told.len() > KEYS && told.is_sorted_by(|one, next| one < next), "{told:?}");
    let mut connection = cluster.connect(0);
    assert_eq!(answer(|| connection.keys::<_, Vec<String>>("*:*")).len(), 8 * KEYS);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn connections_on_other_loops_reach_every_chain_and_the_ring() {
    let two_chains = ["--nodes", "4", "--chains", "2"];
    for (protocol, options) in [(Protocol::Chain, &two_chains[..]), (Protocol::Ring, &[])] {
        let before_start = Some(with_three_loops as fn(&Path));
        let mut cluster =
            Cluster::set_up(Setup { protocol, options, before_start, ..Setup::default() });
        count_side_by_side(&cluster);
        assert_eq!(doors(&cluster, 0), 2);
        let _waits = cluster.connect(0);
        cluster.stop();
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_has_one_loop_unless_its_own_file_asks_for_more() {
    let mut cluster = Cluster::start(3);
    cluster.restart_with(1, |text| format!("loops = 2\n{text}"));
    count_side_by_side(&cluster);
    assert_eq!([0, 1].map(|node| doors(&cluster, node)), [0, 1]);
}
