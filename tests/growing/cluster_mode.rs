//! `cluster-mode`: clients of Redis Cluster talk to a node of each chain.

use super::{fill, grown};
use crate::any_node::{ask, with_long_deadline};
use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, answer, eventually, run};
use redis::{Value, from_redis_value_ref};

/// Returns each range of slots that a node tells of, and the place of its master in the file.
fn ranges(cluster: &Cluster, node: usize) -> Vec<(u16, u16, usize)> {
    let ranges: Vec<Vec<Value>> =
        answer(|| redis::cmd("CLUSTER").arg("SLOTS").query(&mut cluster.connect(node)));
    let range = |range: &Vec<Value>| {
        let [first, last] = [0, 1].map(|at| from_redis_value_ref(&range[at]).unwrap());
        let master = from_redis_value_ref::<(String, u16, String, Value)>(range.get(2)?).unwrap();
        Some((first, last, cluster.resp.iter().position(|it| it.port() == master.1)?))
    };
    ranges.iter().filter_map(range).collect()
}

#[test]
fn each_chain_has_its_slots_and_counts_only_its_keys() {
    let options = ["--nodes", "2", "--chains", "2", "--cluster-mode"];
    let mut cluster = with_long_deadline(Protocol::Chain, &options);
    cluster.until_newest_level();
    let halves = [(0, 8191, 0), (8192, 16383, 1)];
    eventually("both name both", || (0..2).all(|node| ranges(&cluster, node) == halves));
    fill(&cluster, "k", 100);
    let sizes = || [0, 1].map(|node| ask(&cluster, node, "DBSIZE").parse::<u64>().unwrap());
    assert!(sizes()[..] == cluster.sizes() && sizes().iter().sum::<u64>() == 100);
    assert_eq!(ask(&cluster, 0, "CHAINRING ALLCHAINS; DBSIZE"), "OK; 100");
    let refusal = cluster.operate("chains move --to 2 --prefix k").unwrap_err();
    assert!(refusal.contains("slots"), "{refusal}");
    cluster.move_keys(2, "--slots 4096-8191");
    let moved = [(0, 4095, 0), (4096, 16383, 1)];
    eventually("both name the new owner", || (0..2).all(|node| ranges(&cluster, node) == moved));
    assert!(sizes()[..] == cluster.sizes() && sizes().iter().sum::<u64>() == 100);
    (0..100).for_each(|it| Client::of(&cluster, 0).is(&format!("GET k{it}"), &it.to_string()));
    let export = cluster.operate("export -").unwrap();
    assert!((0..100).all(|it| export.contains(&format!("\nk{it}\r"))), "{export}");
    cluster.restart_with(0, |text| text.replace("deadline = 60000", "deadline = 1000"));
    cluster.kill(1);
    eventually("the first has all slots", || ranges(&cluster, 0).iter().all(|it| it.2 == 0));
    let said = Client::of(&cluster, 0).ask("CLUSTER INFO; DBSIZE");
    assert!(said.contains("cluster_state:fail") && said.contains("; -TRYAGAIN"), "{said}");
}

#[test]
fn the_setting_is_refused_until_each_slot_has_one_owner() {
    let mut cluster = grown(1);
    fill(&cluster, "a:", 20);
    cluster.move_keys(2, "--prefix a:");
    let text = std::fs::read_to_string(cluster.file()).unwrap();
    std::fs::write(cluster.file(), format!("cluster-mode = true\n{text}")).unwrap();
    cluster.restart_all();
    eventually("status says why", || cluster.words().contains("`cluster-mode` is refused"));
    assert_eq!(ask(&cluster, 0, "DBSIZE"), "20");
    cluster.move_keys(1, "--slots 0-8191");
    cluster.move_keys(2, "--slots 8192-16383");
    eventually("it is on", || ranges(&cluster, 0) == [(0, 8191, 0), (8192, 16383, 1)]);
    cluster.until_healthy();
    let [file, dir] = ["backup", "new"].map(|name| cluster.dir.path().join(name));
    cluster.operate(&format!("backup {}", file.display())).unwrap();
    let [from, to] = [&file, &dir].map(|path| path.to_str().unwrap());
    assert!(
        run(&["restore", from, "--dir", to, "--resp-port", "0", "--nodes", "2"]).status.success()
    );
    let text = std::fs::read_to_string(dir.join("cluster.toml")).unwrap();
    assert!(text.contains("\ncluster-mode = true\n"), "{text}");
}
