//! Sealed links of a whole cluster: what forgers and old recordings do to it under load, and a key
//! that is exchanged while it serves.

use crate::harness::{Cluster, Stop, connect, eventually, role_of, run};
use chainring::config;
use chainring_client::Connection;
use chainring_model::chain::msg::Update;
use chainring_model::chain::{Entry, Msg, Term, View};
use chainring_model::coordinator::{self, msg::Install};
use chainring_model::kv::{Op, OpId};
use chainring_runtime::driver::{Outbox, Routes};
use chainring_runtime::transport::{AddressBook, Endpoint, Key, TransportConfig};
use redis::Commands;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How many datagrams of each kind a node is sent: a hundred thousand, or as `CHAINRING_VOLLEY`
/// says.
fn volley() -> u64 {
    let asked = std::env::var("CHAINRING_VOLLEY").ok();
    asked.map_or(100_000, |asked| asked.parse().expect("a number"))
}

/// How many of them are on their way at once: a socket's buffer has room for more.
const SALVO: u64 = 64;

/// A network between two nodes, which records what the first says to the second.
struct Tap {
    /// To each node the other one is at the socket of its own number.
    sockets: [UdpSocket; 2],
    nodes: [SocketAddr; 2],
    recorded: Mutex<Vec<Vec<u8>>>,
    done: AtomicBool,
}

impl Tap {
    fn sockets() -> [UdpSocket; 2] {
        [(); 2].map(|()| {
            let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
            socket.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
            socket
        })
    }

    fn between(nodes: [SocketAddr; 2], sockets: [UdpSocket; 2]) -> Arc<Self> {
        let (recorded, done) = Default::default();
        let tap = Arc::new(Self { sockets, nodes, recorded, done });
        for from in 0..2 {
            let tap = Arc::clone(&tap);
            std::thread::spawn(move || tap.pass(from));
        }
        tap
    }

    fn pass(&self, from: usize) {
        let mut buffer = [0; 1 << 16];
        while !self.done.load(Ordering::Relaxed) {
            let Ok(length) = self.sockets[from].recv(&mut buffer) else { continue };
            let _ = self.sockets[1 - from].send_to(&buffer[..length], self.nodes[1 - from]);
            let mut recorded = self.recorded.lock().unwrap();
            if from == 0 && recorded.len() < 5000 {
                recorded.push(buffer[..length].to_vec());
            }
        }
    }

    /// Sends the second node something, as if the first had.
    fn hit(&self, datagram: &[u8]) {
        self.sockets[1].send_to(datagram, self.nodes[1]).unwrap();
    }

    fn recorded(&self) -> Vec<Vec<u8>> {
        self.recorded.lock().unwrap().clone()
    }
}

/// What a program sends that knows the format, the number and the `Id`s of a cluster, and has
/// another key or none.
fn forged(cluster: &config::Cluster, keys: &[Key]) -> Vec<Vec<u8>> {
    let bind = || {
        let config = TransportConfig {
            cluster: cluster.wire_number(),
            keys: keys.to_vec(),
            greeting: b"hello".to_vec(),
            ..TransportConfig::default()
        };
        Endpoint::bind("127.0.0.1:0".parse().unwrap(), config).unwrap()
    };
    let (ends, sockets) = ([bind(), bind()], Tap::sockets());
    let at = [0, 1].map(|node: usize| sockets[node].local_addr().unwrap());
    let tap = Tap::between([0, 1].map(|node: usize| ends[node].address()), sockets);
    let _stop = Stop(&tap.done);
    let ids = [0, 1].map(|node: usize| cluster.nodes[node].replica());
    let mut other = 0;
    let running = ends.map(|end| {
        let book = AddressBook::new();
        book.insert(ids[other], end.address());
        book.insert(ids[1 - other], at[other]);
        let routes = Routes::new().listener(ids[other], |_, _, _: Msg| {});
        other += 1;
        end.start(book, Arc::new(routes)).unwrap()
    });
    let id = OpId { gateway: 3.into(), incarnation: 1, lane: 0, seq: 9 };
    let op = Op::Put("forged".into());
    let entry = Entry { id, key: "held".into(), op };
    let view = View::new(u64::MAX / 2 - 1, vec![ids[1]]).decided_by(cluster.coordinators(1));
    let term = Term { epoch: 1, boot: 1, last: 0 };
    let mut post = running[0].post();
    eventually("something of each kind was sent", || {
        for index in 1..200 {
            let update = Update { term, index, entry: entry.clone() };
            post.send(ids[0], ids[1], Msg::Update(update));
        }
        let install = Install { view: view.clone() };
        post.send(ids[0], ids[1], Msg::Views(coordinator::Msg::Install(install)));
        let large = Entry { op: Op::Put(vec![7; 5000].into()), ..entry.clone() };
        post.send(ids[0], ids[1], Msg::Update(Update { term, index: 5, entry: large }));
        post.flush();
        let kinds = [1, 2, 4];
        kinds.iter().all(|kind| tap.recorded().iter().any(|datagram| datagram[5] == *kind))
    });
    tap.recorded()
}

/// The sum of these lines of a node's `INFO`.
fn info(node: &mut Connection, names: &[&str]) -> u64 {
    let text: String = redis::cmd("INFO").query(node).expect("an answer");
    let lines = text.lines().filter_map(|line| line.split_once(':'));
    let of_these = lines.filter(|(name, _)| names.contains(name));
    of_these.map(|(_, count)| count.trim().parse::<u64>().expect("a number")).sum()
}

const REFUSED: [&str; 6] =
    ["foreign", "other_cluster", "other_key", "forged", "of_no_link", "damaged"];

/// What a node holds in memory, without the pages of its files.
fn memory(cluster: &Cluster, node: usize) -> u64 {
    let status = format!("/proc/{}/status", cluster.process(node).0.id());
    let status = std::fs::read_to_string(status).expect("it runs");
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).expect("a line");
    line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") << 10
}

/// Waits until all three are members, and makes node 2 follow node 1 in the chain: one that was
/// away for too long comes back as the tail, and then updates might not pass between these two.
fn bring_together(cluster: &mut Cluster) {
    loop {
        eventually("all three are members", || cluster.words().starts_with("HEALTHY"));
        let status = cluster.status(1);
        let late = match [0, 1].map(|node| role_of(&status, node)) {
            ["head", "middle"] | ["middle", "tail"] => return,
            ["head", "tail"] => 2,
            _ => 1,
        };
        cluster.kill(late);
        eventually("it is left out", || {
            let status = cluster.status(1);
            !["head", "middle", "tail"].contains(&role_of(&status, late))
        });
        cluster.restart(late);
    }
}

/// A chain of three under load, whose first two nodes hear each other through a tap.
struct Tapped {
    cluster: Cluster,
    tap: Arc<Tap>,
}

impl Tapped {
    fn start() -> Self {
        let mut cluster = Cluster::start(3);
        let file = config::Cluster::read(&cluster.file()).expect("a file of ours");
        let nodes = [0, 1].map(|node: usize| file.nodes[node].udp);
        let sockets = Tap::sockets();
        for node in 0..2 {
            let (there, tapped) = (nodes[1 - node], sockets[node].local_addr().unwrap());
            cluster.kill(node);
            cluster.give_file(node, |text| text.replace(&there.to_string(), &tapped.to_string()));
        }
        let tap = Tap::between(nodes, sockets);
        cluster.restart(0);
        cluster.restart(1);
        bring_together(&mut cluster);
        Self { cluster, tap }
    }

    /// Sends the second node datagrams until it has refused as many as a volley has; or, of those
    /// that it need not refuse, as many as that.
    fn volley(&self, what: &str, refused: bool, mut make: impl FnMut(u64) -> Vec<u8>) {
        let mut node = self.cluster.connect(1);
        let mut info = |names: &[&str]| info(&mut node, names);
        let (before, memory_before) = (info(&REFUSED), memory(&self.cluster, 1));
        let (mut sent, mut count) = (0, 0);
        let volley = volley();
        while count < volley {
            let arrived = info(&["datagrams_received"]);
            (sent..sent + SALVO).for_each(|number| self.tap.hit(&make(number)));
            sent += SALVO;
            eventually("they have arrived", || info(&["datagrams_received"]) >= arrived + SALVO);
            count = if refused { info(&REFUSED) - before } else { sent };
            // Others than these arrive, too, but nothing that is refused.
            assert!(sent < 2 * volley, "{what}: {count} of {sent} were refused");
        }
        let grown = memory(&self.cluster, 1).saturating_sub(memory_before) >> 20;
        println!("{what}: {sent} sent, {} refused, {grown} MiB", info(&REFUSED) - before);
        assert!(grown < 16, "{what}: node 2 has grown by {grown} MiB");
    }
}

/// Writes to keys of its own until the end, and expects every answer to be right.
fn load(at: SocketAddr, name: &str, done: &AtomicBool, written: &AtomicU64) {
    let mut connection = connect(at);
    let mut count = 0_u64;
    while !done.load(Ordering::Relaxed) {
        let key = format!("{name}:{}", count % 50);
        let before: Option<u64> = connection.get(&key).expect("an answer");
        assert_eq!(before, count.checked_sub(50), "{key}");
        let () = connection.set(&key, count).expect("an answer");
        count += 1;
        written.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn forgers_and_recordings_change_nothing_under_load() {
    let tapped = Tapped::start();
    let (cluster, tap) = (&tapped.cluster, &*tapped.tap);
    let (done, written) = (AtomicBool::new(false), AtomicU64::new(0));
    let _done = Stop(&tap.done);
    let file = config::Cluster::read(&cluster.file()).expect("a file of ours");
    let unsealed = forged(&file, &[]);
    let other_key = forged(&file, &[Key::generate().unwrap()]);
    let mut head = cluster.connect(0);
    let () = head.set("held", "first").unwrap();
    std::thread::scope(|scope| {
        let stop = Stop(&done);
        for (node, &at) in cluster.resp[..3].iter().enumerate() {
            let (done, written) = (&done, &written);
            scope.spawn(move || load(at, &format!("load:{node}"), done, written));
        }
        eventually("enough is recorded", || tap.recorded().len() >= 2000);
        let recorded = tap.recorded();
        let () = head.set("held", "second").unwrap();
        let mut rng = fastrand::Rng::with_seed(7);
        let pick =
            |from: &[Vec<u8>], rng: &mut fastrand::Rng| from[rng.usize(..from.len())].clone();

        tapped
            .volley("random bytes", true, |_| (0..rng.usize(..300)).map(|_| rng.u8(..)).collect());
        tapped.volley("no key", true, |_| pick(&unsealed, &mut rng));
        tapped.volley("another key", true, |_| pick(&other_key, &mut rng));
        tapped.volley("changed recordings", true, |_| {
            let mut datagram = pick(&recorded, &mut rng);
            let at = rng.usize(..datagram.len());
            datagram[at] ^= 1 << rng.u8(..8);
            datagram
        });
        tapped.volley("recordings as they were", false, |_| pick(&recorded, &mut rng));
        let before = written.load(Ordering::Relaxed);
        eventually("writes go on", || written.load(Ordering::Relaxed) > before + 100);
        drop(stop);
    });
    println!("{} writes meanwhile", written.load(Ordering::Relaxed));
    eventually("all is well", || cluster.words().starts_with("HEALTHY"));
    for node in 0..3 {
        let held: String = cluster.connect(node).get("held").unwrap();
        assert_eq!(held, "second", "node {}", node + 1);
    }
}

/// The names of a node's keys.
fn keys(cluster: &Cluster, node: usize) -> String {
    let mut connection = cluster.connect(node);
    let status: String = redis::cmd("CHAINRING").arg("STATUS").query(&mut connection).unwrap();
    let status: serde_json::Value = serde_json::from_str(&status).unwrap();
    status["settings"]["key"].as_str().expect("a word").to_string()
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_key_is_exchanged_under_load_without_an_error_and_never_shown() {
    let cluster = Cluster::start(3);
    let key_file = cluster.dir.path().join(config::KEY_FILE);
    let secret = || {
        let text = std::fs::read_to_string(&key_file).unwrap();
        text.lines().find(|line| !line.starts_with('#')).expect("a key").to_string()
    };
    let keygen_at = |file: &Path, more: &[&str]| {
        run(&[&["keygen", "--config", file.to_str().unwrap()], more].concat()).status.success()
    };
    let keygen = |more: &[&str]| keygen_at(&cluster.file(), more);
    // Copies of both files, at which no node looks.
    let aside = tempfile::tempdir().unwrap();
    for name in ["cluster.toml", config::KEY_FILE] {
        std::fs::copy(cluster.dir.path().join(name), aside.path().join(name)).unwrap();
    }
    let copy = aside.path().join("cluster.toml");
    assert!(keygen_at(&copy, &[]) && !keygen_at(&copy, &["--retire"]), "no node has the new key");
    let (done, written) = (AtomicBool::new(false), AtomicU64::new(0));
    let first = secret();
    let secrets = std::thread::scope(|scope| {
        let stop = Stop(&done);
        for (node, &at) in cluster.resp[..3].iter().enumerate() {
            let (done, written) = (&done, &written);
            scope.spawn(move || load(at, &format!("load:{node}"), done, written));
        }
        let old = keys(&cluster, 0);
        assert!(keygen(&[]) && !keygen(&[]), "one at a time");
        eventually("all have both", || (0..3).all(|node| keys(&cluster, node).ends_with(&old)));
        eventually("the old one can go", || keygen(&["--retire"]));
        eventually("it is gone", || (0..3).all(|node| !keys(&cluster, node).contains(&old)));
        let before = written.load(Ordering::Relaxed);
        eventually("writes go on", || written.load(Ordering::Relaxed) > before + 100);
        drop(stop);
        [first, secret()]
    });
    println!("{} writes meanwhile", written.load(Ordering::Relaxed));
    eventually("all is well", || cluster.words().starts_with("HEALTHY"));
    assert_eq!(cluster.report()["links"], serde_json::json!({}), "no links in trouble");

    for node in 0..3 {
        let process = cluster.process(node).0.id();
        let info: String = redis::cmd("INFO").query(&mut cluster.connect(node)).unwrap();
        let log = std::fs::read_to_string(cluster.log_file(node)).unwrap();
        let arguments = std::fs::read_to_string(format!("/proc/{process}/cmdline")).unwrap();
        let status = cluster.report().to_string();
        for said in [info, log, arguments, status] {
            assert!(secrets.iter().all(|secret| !said.contains(&secret[..16])), "{said}");
        }
    }
}

/// A cluster from before links were sealed has no key file.
#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_node_without_the_clusters_key_says_what_to_do_and_one_command_does_it() {
    let mut cluster = Cluster::start(3);
    (0..3).for_each(|node| cluster.kill(node));
    std::fs::remove_file(cluster.dir.path().join(config::KEY_FILE)).unwrap();
    let out = crate::harness::output(&mut cluster.command(0));
    let said = String::from_utf8_lossy(&out.stderr);
    assert!(!out.status.success() && said.contains("chainring keygen --config"), "{said}");
    let out = run(&["keygen", "--config", cluster.file().to_str().unwrap()]);
    let said = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success() && said.contains("with the cluster key"), "{said}");
    cluster.restart_all();
    eventually("they hear each other", || cluster.words().starts_with("HEALTHY"));
}
