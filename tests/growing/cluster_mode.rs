//! `cluster-mode`: clients of Redis Cluster talk to a node of each chain.

use super::{fill, grown};
use crate::any_node::{ask, subscriber, with_long_deadline};
use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, answer, eventually, run};
use redis::{Value, from_redis_value_ref};
use std::collections::BTreeSet;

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

fn two_shards() -> Cluster {
    let options = ["--nodes", "2", "--chains", "2", "--cluster-mode"];
    let cluster = with_long_deadline(Protocol::Chain, &options);
    cluster.until_newest_level();
    cluster.until_healthy();
    cluster
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn each_chain_has_its_slots_and_counts_only_its_keys() {
    let mut cluster = two_shards();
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
    cluster.kill(1);
    eventually("it is down", || ask(&cluster, 0, "CLUSTER INFO").contains("cluster_state:fail"));
    assert!(Client::of(&cluster, 0).ask("DBSIZE").starts_with("-TRYAGAIN"));
    assert_eq!(ranges(&cluster, 0), moved);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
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

    let new = two_shards();
    assert!(run(&["restore", from, "--into", new.file().to_str().unwrap()]).status.success());
    assert_eq!(new.sizes(), cluster.sizes());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_scan_finds_the_keys_that_leave_its_chain_meanwhile() {
    let cluster = two_shards();
    fill(&cluster, "k", 200);
    let (own, mut connection) = (cluster.sizes()[1], cluster.connect(1));
    let mut page = |cursor: u64| -> (u64, Vec<String>) {
        answer(|| redis::cmd("SCAN").arg(cursor).arg("COUNT").arg(10).query(&mut connection))
    };
    let (mut cursor, first) = page(0);
    assert!(first.len() < own as usize);
    cluster.move_keys(1, "--slots 8192-16000");
    let mut found = BTreeSet::from_iter(first);
    while cursor != 0 {
        let (next, keys) = page(cursor);
        found.extend(keys);
        cursor = next;
    }
    assert_eq!(found.len(), 200);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_first_chain_gets_new_functions_while_it_has_no_slots() {
    let cluster = two_shards();
    let load = |reply| {
        let code =
            format!("#!lua~name=l\nredis.register_function('f',function()~return~{reply}~end)");
        format!("FUNCTION LOAD REPLACE {code}")
    };
    (0..2).for_each(|node| assert_eq!(ask(&cluster, node, &load(1)), "l"));
    cluster.move_keys(2, "--slots 0-8191");
    assert_eq!(ask(&cluster, 1, &load(2)), "l");
    cluster.move_keys(1, "--slots 0-16383");
    assert_eq!(ask(&cluster, 0, "FCALL f 1 key"), "2");
    eventually("the second knows", || ranges(&cluster, 1) == [(0, 16383, 0)]);
    assert_eq!(ask(&cluster, 1, &load(3)), "l");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn each_master_takes_a_change_of_functions_and_status_names_a_difference() {
    let cluster = two_shards();
    let load = "FUNCTION LOAD #!lua~name=l\nredis.register_function('f',function()~end)";
    assert_eq!(ask(&cluster, 1, load), "l");
    eventually("status says so", || cluster.words().contains("have different functions"));
    assert_eq!(ask(&cluster, 0, load), "l");
    cluster.until_healthy();
    cluster.move_keys(2, "--slots 0-8191");
    eventually("the first knows", || ranges(&cluster, 0) == [(0, 16383, 1)]);
    for (line, reply) in [("FUNCTION DELETE l", "OK"), (load, "l")] {
        [1, 0].into_iter().for_each(|node| assert_eq!(ask(&cluster, node, line), reply));
    }
    let other = load.replace("function()~end", "function()~return~2~end");
    assert_eq!(ask(&cluster, 0, &other), "l");
    assert_eq!(ask(&cluster, 1, &other), "-ERR Library 'l' already exists");
    let said = cluster.operate("chains move --to 1 --slots 0-99 --force").unwrap();
    assert!(said.contains("must reconnect"), "{said}");
    let code = ask(&cluster, 0, "FUNCTION LIST WITHCODE");
    assert!(code.contains("function() end"), "a refused load has replaced the library: {code}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn switching_the_mode_off_deletes_no_library_that_only_one_chain_has() {
    let cluster = two_shards();
    let load = "FUNCTION LOAD #!lua~name=l\nredis.register_function('f',function()~return~1~end)";
    assert_eq!(ask(&cluster, 1, load), "l");
    eventually("status says so", || cluster.words().contains("have different functions"));
    let text = std::fs::read_to_string(cluster.file()).unwrap();
    let text = text.replace("cluster-mode = true", "cluster-mode = false");
    chainring::config::write(&cluster.file(), &text).unwrap();
    eventually("it is off", || ranges(&cluster, 0).len() == 1);
    // The chains are compared every two seconds.
    let switched = std::time::Instant::now();
    eventually("they have been compared", || {
        assert_eq!(ask(&cluster, 1, "FCALL f 1 a"), "1");
        switched.elapsed().as_secs() >= 5
    });
    assert!(cluster.words().contains("have different functions"));
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn notifications_and_subscribers_add_up_over_the_shards() {
    let cluster = two_shards();
    ask(&cluster, 0, "CONFIG SET notify-keyspace-events E$");
    let line = "subscribe __keyevent@0__:set";
    let (mut own, mut all) = (subscriber(&cluster, 0, line), Client::of(&cluster, 0));
    all.is("CHAINRING ALLCHAINS", "OK");
    all.is(line, "[subscribe __keyevent@0__:set 1]");
    // The slot of `a` is in the second chain, and that of `b` in the first.
    ask(&cluster, 0, "SET a 1");
    all.hears("[message __keyevent@0__:set a]");
    ask(&cluster, 0, "SET b 1");
    own.hears("[message __keyevent@0__:set b]");
    let count = "PUBSUB NUMSUB __keyevent@0__:set";
    assert_eq!(ask(&cluster, 0, count), "[__keyevent@0__:set 2]");
    assert_eq!(ask(&cluster, 1, count), "[__keyevent@0__:set 0]");
    let everywhere = ask(&cluster, 1, &format!("CHAINRING ALLCHAINS; {count}"));
    assert_eq!(everywhere, "OK; [__keyevent@0__:set 2]");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_dead_shard_is_failed_and_counts_add_up_over_the_shards() {
    let mut cluster = two_shards();
    let _subscriber = subscriber(&cluster, 0, "subscribe news");
    let channels = [0, 1].map(|node| ask(&cluster, node, "PUBSUB CHANNELS"));
    assert_eq!(channels.concat().matches("news").count(), 1, "{channels:?}");
    let counts = [0, 1].map(|node| ask(&cluster, node, "PUBSUB NUMSUB news"));
    assert_eq!(counts, ["[news 1]", "[news 0]"]);
    cluster.kill(1);
    eventually("half of the slots have failed", || {
        let info = ask(&cluster, 0, "CLUSTER INFO");
        info.contains("cluster_slots_ok:8192") && info.contains("cluster_slots_fail:8192")
    });
    assert_eq!(ask(&cluster, 0, "CLUSTER SHARDS").matches("fail").count(), 1);
    assert_eq!(ask(&cluster, 0, "CLUSTER NODES").matches("master,fail").count(), 1);
}
