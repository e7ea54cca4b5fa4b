//! Membership lives in the cluster: no test here copies a cluster file after the first start.

use crate::harness::{self, Cluster, Process, Protocol, answer, chainring, eventually, output};
use crate::metadata::last_restore;
use chainring::config::{self, Addresses, Tuning};
use chainring::local::ports::somewhere;
use chainring::members::{Members, Remote};
use chainring_runtime::transport::Requester;
use redis::Commands;
use std::fs;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::path::Path;
use std::process::Output;
use tempfile::TempDir;

fn run(dir: &Path, line: &str) -> Output {
    output(chainring().args(line.split(' ')).current_dir(dir))
}

fn refusal(dir: &Path, line: &str) -> String {
    let out = run(dir, line);
    assert_eq!(out.status.code(), Some(1));
    String::from_utf8_lossy(&out.stderr).into_owned()
}

fn read(file: &Path) -> config::Cluster {
    config::Cluster::read(file).unwrap()
}

/// Restarts all nodes, each with a file that names no store but its own, as `init --write` leaves
/// it on three machines.
fn separate(cluster: &mut Cluster) {
    let nodes = read(&cluster.file()).nodes;
    for (at, node) in nodes.iter().enumerate() {
        let own = node.store.as_deref().unwrap();
        let stays = |line: &&str| !line.starts_with("store") || line.contains(own);
        cluster.give_file(at, |text| text.lines().filter(stays).collect::<Vec<_>>().join("\n"));
        cluster.kill(at);
        let _ = fs::remove_file(node.directory(cluster.dir.path()).join("members.toml"));
    }
    cluster.restart_all();
}

/// A machine that has nothing but the cluster's key.
fn machine(cluster: &Cluster) -> TempDir {
    let dir = TempDir::new().unwrap();
    fs::copy(cluster.dir.path().join("cluster.key"), dir.path().join("cluster.key")).unwrap();
    dir
}

/// Returns a machine that has added nodes to its own cluster file while no node ran.
fn join_offline(cluster: &mut Cluster, nodes: usize) -> TempDir {
    let late = machine(cluster);
    fs::copy(cluster.file(), late.path().join("cluster.toml")).unwrap();
    cluster.stop();
    (0..nodes).for_each(|_| assert!(run(late.path(), "join").status.success()));
    cluster.restart_all();
    late
}

fn text_of_file(machine: &TempDir) -> String {
    fs::read_to_string(machine.path().join("cluster.toml")).unwrap()
}

fn start(cluster: &Cluster, dir: &Path, id: u32) -> Process {
    let mut node = chainring();
    node.args(["node", "--with-parent", "--id", &id.to_string()]).current_dir(dir);
    harness::start(&mut node, &cluster.dir.path().join(format!("log-elsewhere-{id}")))
}

/// What a node tells clients of the others.
fn sentinels(cluster: &Cluster, node: usize) -> String {
    let asked = redis::cmd("SENTINEL").arg("SENTINELS").arg("m").query(&mut cluster.connect(node));
    format!("{:?}", asked.unwrap_or(redis::Value::Nil))
}

fn a_node_joins_with_the_key_and_one_address(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol, 3);
    separate(&mut cluster);
    let () = answer(|| cluster.connect(0).set("key", "value"));
    let (elsewhere, first) = (machine(&cluster), read(&cluster.file()));
    let kept = |node| fs::read_to_string(cluster.dir.path().join(node).join("members.toml"));
    let has_all = |text: String| text.matches("\nstore = ").count() == 3;
    eventually("node 2 has heard of all stores", || kept("node-2").is_ok_and(has_all));
    cluster.kill(2); // it misses the join
    let line = format!("join --from {}", first.nodes[1].udp);
    // On a busy machine the two remaining voters may be late, and the command asks to be repeated.
    eventually("it joins", || {
        let out = run(elsewhere.path(), &line);
        let is_open = String::from_utf8_lossy(&out.stderr).contains("run the command again");
        assert!(out.status.success() || is_open);
        out.status.success()
    });
    let fetched = read(&elsewhere.path().join("cluster.toml"));
    assert_eq!(fetched.nodes[..3], first.nodes, "with the identities of all three stores");
    let fourth = start(&cluster, elsewhere.path(), 4);
    cluster.restart(2);
    eventually("it listens", || TcpStream::connect(fetched.nodes[3].resp).is_ok());
    // `status` reads a file of three nodes.
    eventually("all four serve", || {
        let words = cluster.words();
        words.starts_with("HEALTHY") && words.contains(&fetched.nodes[3].resp.to_string())
    });
    let value: String = answer(|| harness::connect(fetched.nodes[3].resp).get("key"));
    assert_eq!(value, "value");
    eventually("the node that was down knows it", || sentinels(&cluster, 2).contains("node-4"));

    // A node remembers that with no other node to ask.
    let kept = cluster.dir.path().join("node-1/members.toml");
    assert!(fs::read_to_string(kept).unwrap().contains("id = 4"));
    drop(fourth);
    (0..3).for_each(|node| cluster.kill(node));
    cluster.restart(0);
    assert!(sentinels(&cluster, 0).contains("node-4"));
}

#[test]
fn a_node_joins_a_chain_with_the_key_and_one_address() {
    a_node_joins_with_the_key_and_one_address(Protocol::Chain);
}

#[test]
fn a_node_joins_a_ring_with_the_key_and_one_address() {
    a_node_joins_with_the_key_and_one_address(Protocol::Ring);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn joins_on_two_machines_get_two_numbers_and_a_forgotten_node_stays_away() {
    let cluster = Cluster::start(1);
    let line = format!("join --from {}", read(&cluster.file()).nodes[0].udp);
    let [one, other, stranger] = [(); 3].map(|()| machine(&cluster));
    assert!(run(one.path(), &line).status.success() && run(other.path(), &line).status.success());
    assert!(other.path().join("node-3").exists() && !other.path().join("node-2").exists());

    // On a machine whose file has never heard of it.
    assert!(run(one.path(), "forget 3").status.success());
    let told = sentinels(&cluster, 0);
    assert!(told.contains("node-2") && !told.contains("node-3"), "{told}");
    let forgotten = start(&cluster, other.path(), 3);
    let kept = other.path().join("node-3/members.toml");
    eventually("it hears of it", || {
        fs::read_to_string(&kept).is_ok_and(|it| !it.contains("id = 3"))
    });
    drop(forgotten);
    assert!(refusal(other.path(), "node --id 3").contains("has forgotten this node"));
    assert!(!sentinels(&cluster, 0).contains("node-3"));

    let key = stranger.path().join("cluster.key");
    fs::write(&key, "ab".repeat(32)).unwrap();
    assert!(refusal(stranger.path(), &line).contains("that it has the same cluster.key"));
    fs::remove_file(key).unwrap();
    assert!(refusal(stranger.path(), &line).contains("copy it from a machine of the cluster"));
    assert_eq!(fs::read_dir(stranger.path()).unwrap().count(), 0);
}

/// The command reaches no node here, so the others have the new address from the node itself.
#[test]
fn a_node_that_was_moved_tells_the_others_where_it_is() {
    let mut cluster = Cluster::start(3);
    separate(&mut cluster);
    let free = somewhere(|port| UdpSocket::bind(("127.0.0.1", port))?.local_addr()).unwrap();
    let (dir, own) = (cluster.dir.path().to_path_buf(), cluster.file_of(1));
    let line = |file: &Path| format!("move 2 --udp {free} --config {}", file.display());
    assert!(refusal(&dir, &line(&own)).contains("stop it first"));

    cluster.kill(1);
    let keyless = TempDir::new().unwrap();
    let copy = keyless.path().join("cluster.toml");
    fs::copy(&own, &copy).unwrap();
    let moved = run(keyless.path(), &line(&copy));
    assert!(String::from_utf8_lossy(&moved.stdout).contains("No running node was reached"));
    fs::copy(&copy, &own).unwrap();
    cluster.restart(1);
    eventually("it is a member again", || cluster.words().starts_with("HEALTHY"));
    let () = answer(|| cluster.connect(1).set("key", "value"));
    for node in [0, 2] {
        let log = fs::read_to_string(cluster.log_file(node)).unwrap();
        assert!(log.contains("has moved to another address") && log.contains(&free.to_string()));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_move_with_an_old_file_follows_the_moves_that_the_node_has_heard_of() {
    let mut cluster = Cluster::start(3);
    cluster.until_newest_level();
    separate(&mut cluster);
    let dir = cluster.dir.path().to_path_buf();
    cluster.operate("move 2 --zone a").unwrap();
    let saved = || fs::read_to_string(dir.join("node-2/members.toml")).unwrap();
    eventually("it has saved its zone", || saved().contains("zone = \"a\""));
    (0..3).for_each(|node| cluster.kill(node));
    let free = somewhere(|port| UdpSocket::bind(("127.0.0.1", port))?.local_addr()).unwrap();
    let own = cluster.file_of(1);
    assert!(run(&dir, &format!("move 2 --udp {free} --config {}", own.display())).status.success());
    let text = fs::read_to_string(own).unwrap();
    assert!(text.contains("moves = 2") && text.contains("zone = \"a\""), "{text}");
}

#[test]
fn of_two_moves_of_one_node_at_once_the_second_is_refused() {
    let cluster = Cluster::start(1);
    let file = read(&cluster.file());
    let requester = Requester::new(file.keys(cluster.dir.path()).unwrap());
    let ask = || Remote::ask(&requester, &file.nodes[0].udp.into(), harness::PATIENCE).unwrap();
    let told = [(ask(), "a"), (ask(), "b")].map(|(remote, zone)| {
        let mut members = remote.members().clone();
        let mut addresses = members.addresses(1).unwrap().clone();
        addresses.zone = Some(zone.into());
        members.move_node(1, addresses);
        remote.tell(&members)
    });
    assert!(matches!(&told, [Ok(()), Err(why)] if why.contains("just been moved")), "{told:?}");
}

/// A command chooses its node's number, and may be held up before it tells the cluster.
#[test]
fn a_late_join_is_refused_if_its_number_was_given_out_and_forgotten_meanwhile() {
    let mut cluster = Cluster::start(1);
    let late = join_offline(&mut cluster, 2);

    let file = read(&cluster.file());
    let other = machine(&cluster);
    assert!(run(other.path(), &format!("join --from {}", file.nodes[0].udp)).status.success());
    assert!(run(other.path(), "forget 2").status.success());

    let requester = Requester::new(file.keys(cluster.dir.path()).unwrap());
    let node = Remote::ask(&requester, &file.nodes[0].udp.into(), harness::PATIENCE).unwrap();
    let members = Members::of_file(&text_of_file(&late)).unwrap();
    for told in [node.tell(&members), node.relay(&members)] {
        assert!(matches!(&told, Err(why) if why.contains("node 2 can no longer join")), "{told:?}");
    }

    let _late = start(&cluster, late.path(), 2);
    let log = cluster.dir.path().join("log-elsewhere-2");
    eventually("the node says why it stays out", || {
        fs::read_to_string(&log).unwrap().contains("node 2 can no longer join")
    });
    for why in ["join", "replace 3"].map(|line| refusal(late.path(), line)) {
        assert!(why.contains("node 2 can no longer join"), "{why}");
    }
}

/// A removal that has begun meanwhile would record the higher number, and its file would then never
/// take the late node.
#[test]
fn a_late_join_is_refused_if_another_has_skipped_its_number() {
    let mut cluster = Cluster::start(1);
    let late = join_offline(&mut cluster, 1);

    let file = read(&cluster.file());
    let join = format!("join --from {}", file.nodes[0].udp);
    let other = machine(&cluster);
    fs::create_dir(other.path().join("node-2")).unwrap();
    assert!(run(other.path(), &join).status.success());
    assert_eq!(read(&other.path().join("cluster.toml")).nodes[1].id, 3);

    let why = refusal(late.path(), "join");
    assert!(why.contains("node 2 can no longer join"), "{why}");
    assert!(run(late.path(), "forget 2").status.success());
    assert!(run(late.path(), "join").status.success());
}

#[test]
fn a_node_does_not_spread_a_late_node_of_its_file() {
    let mut cluster = Cluster::start(3);
    let late = join_offline(&mut cluster, 2);
    last_restore(&cluster, 0); // waits until changes are agreed

    let file = read(&cluster.file());
    let other = machine(&cluster);
    assert!(run(other.path(), &format!("join --from {}", file.nodes[0].udp)).status.success());
    eventually("it is forgotten", || run(other.path(), "forget 4").status.success());

    cluster.kill(2);
    let saved = file.nodes[2].directory(cluster.dir.path()).join("members.toml");
    fs::remove_file(saved).unwrap();
    cluster.give_file(2, |_| text_of_file(&late));
    cluster.restart_all();

    let requester = Requester::new(file.keys(cluster.dir.path()).unwrap());
    let ask = || Remote::ask(&requester, &file.nodes[0].udp.into(), harness::PATIENCE).unwrap();
    eventually("node 1 has fetched the list", || ask().members().config(5).is_some());
    assert_eq!(ask().members().config(4), None);
}

#[test]
fn forgetting_one_of_two_nodes_with_one_number_keeps_the_agreed_one() {
    let mut cluster = Cluster::start(1);
    let late = join_offline(&mut cluster, 1);
    last_restore(&cluster, 0); // waits until changes are agreed

    let file = read(&cluster.file());
    let other = machine(&cluster);
    assert!(run(other.path(), &format!("join --from {}", file.nodes[0].udp)).status.success());
    let agreed = read(&other.path().join("cluster.toml")).nodes[1].replica;

    cluster.kill(0);
    fs::remove_file(file.nodes[0].directory(cluster.dir.path()).join("members.toml")).unwrap();
    cluster.give_file(0, |_| text_of_file(&late));
    cluster.restart_all();
    last_restore(&cluster, 0);

    let requester = Requester::new(file.keys(cluster.dir.path()).unwrap());
    let ask = || Remote::ask(&requester, &file.nodes[0].udp.into(), harness::PATIENCE).unwrap();
    let second = || ask().members().config(2).map(|node| node.replica);
    assert_ne!(second(), Some(agreed));
    eventually("it is forgotten", || run(late.path(), "forget 2").status.success());
    assert_eq!(second(), Some(agreed));
}

#[test]
fn a_node_gives_out_no_file_with_users_that_it_has_replaced() {
    let cluster = Cluster::start(1);
    let (text, first) = (fs::read_to_string(cluster.file()).unwrap(), read(&cluster.file()));
    let user = "[[user]]\nname = 'default'\npermissions = ['read']\n";
    fs::write(cluster.file(), format!("retain-bytes = 1000\n{text}\n{user}")).unwrap();
    let log = || fs::read_to_string(cluster.log_file(0)).unwrap();
    eventually("the rest is refused", || log().contains("cluster file change ignored"));
    let line = format!("join --from {}", first.nodes[0].udp);
    assert!(refusal(machine(&cluster).path(), &line).contains("needs a restart"));
}

#[test]
fn init_before_every_start_refuses_a_node_whose_disk_is_lost() {
    let mut cluster = Cluster::start(3);
    let (dir, text) =
        (cluster.dir.path().to_path_buf(), fs::read_to_string(cluster.file()).unwrap());
    let lines = text.lines().filter(|line| !line.starts_with("store"));
    fs::write(dir.join("plain.toml"), lines.collect::<Vec<_>>().join("\n")).unwrap();
    cluster.kill(2);
    let line = "init --if-new --id 3 --config plain.toml";
    assert!(run(&dir, line).status.success());
    fs::remove_dir_all(dir.join("node-3")).unwrap();
    assert!(refusal(&dir, line).contains("although the cluster records that it had"));
    assert!(!dir.join("node-3").exists());
}

#[test]
fn clients_are_told_one_address_and_users_are_needed_for_the_other() {
    let mut cluster = Cluster::start(1);
    let (file, listen) = (read(&cluster.file()), cluster.resp[0]);
    let with = |resp: &str, listen: SocketAddr| {
        let mut addresses = Addresses::new(file.nodes[0].udp.into(), resp.parse().unwrap());
        addresses.resp_listen = Some(listen);
        file.to_text_with(&Tuning::default().with_addresses(1, addresses))
    };
    // A node does not resolve the name that it tells clients.
    cluster.restart_with(0, |_| with("db.invalid:16379", listen));
    let client = &mut cluster.connect(0);
    let master = redis::cmd("SENTINEL").arg("GET-MASTER-ADDR-BY-NAME").arg("m").query(client);
    assert_eq!(master, Ok(("db.invalid".to_string(), 16379)));
    let slots: redis::Value = redis::cmd("CLUSTER").arg("SLOTS").query(client).unwrap();
    assert!(
        format!("{slots:?}").contains(r#"bulk-string('"db.invalid"'), int(16379)"#),
        "{slots:?}"
    );

    let everywhere = SocketAddr::from(([0, 0, 0, 0], listen.port()));
    cluster.give_file(0, |_| with(&listen.to_string(), everywhere));
    assert!(cluster.refused(0).contains("the cluster file has no [[user]]"));
}
