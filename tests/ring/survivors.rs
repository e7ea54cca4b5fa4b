//! A forced removal that leaves a ring with fewer members than replicas.

use super::{create, first_view, read, replicas, until_members};
use crate::harness::{Cluster, Protocol, Setup, answer, eventually, run};

/// The keys are on nodes 0 to 2 and on two of the removed ones. Nodes 0 and 1 miss their writes,
/// and are a majority afterwards.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_write_that_one_survivor_has_is_read_without_that_survivor() {
    let options = &["--nodes", "6", "--replicas", "5"];
    let mut cluster =
        Cluster::set_up(Setup { protocol: Protocol::Ring, options, ..Setup::default() });
    let view = first_view(&cluster);
    let is_on_survivors = |key: &String| (0..3).all(|node| replicas(&view, key).contains(&node));
    let keys: Vec<_> = (0..200).map(|n| format!("key:{n}")).filter(is_on_survivors).collect();
    cluster.kill(0);
    cluster.kill(1);
    let mut connection = cluster.connect(2);
    for key in &keys {
        answer(|| create(&mut connection, key, "1"));
    }
    (3..6).for_each(|node| cluster.kill(node));
    (0..2).for_each(|node| cluster.restart(node));
    let file = cluster.file();
    eventually("the three are removed", || {
        run(&["force-remove", "--all", "--yes", "--config", file.to_str().unwrap()]);
        cluster.report()["stable"] == true && cluster.report()["without_majority"] == 0
    });
    until_members(&cluster, &[0, 1, 2]);
    cluster.kill(2);
    let mut connection = cluster.connect(0);
    for key in &keys {
        assert_eq!(answer(|| read(&mut connection, key)).as_deref(), Some("1"), "{key}");
    }
}
