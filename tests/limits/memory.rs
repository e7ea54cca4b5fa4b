//! Nodes with `memory = "512MiB"` stay within it, whatever their clients ask for.
//!
//! The first command below sends large commands of many kinds, alone and all at once, and prints
//! the peaks of the nodes' anonymous memory. CI runs a part of it. The second runs the job queues
//! under the same setting.
//!
//! ```text
//! cargo test --release --test program limits::memory -- --ignored --test-threads 1 --nocapture
//! CHAINRING_MEMORY=512MiB cargo test --release --test program -- \
//!     bullmq_loses celery_loses sidekiq_runs
//! ```

use super::{MIB, refusal, set_memory};
use crate::batches::client::Client;
use crate::harness::{Cluster, Protocol, Setup, answer, eventually, run};
use redis::{Commands, Pipeline, Value, cmd, pipe};
use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::path::Path;
use std::thread::{scope, sleep};
use std::time::Duration;

const MEMORY: usize = 512;

/// What some clients send at the same time.
struct Load {
    name: &'static str,
    clients: usize,
    commands: Pipeline,
    is_refused: bool,
}

fn answered(name: &'static str, clients: usize, commands: &Pipeline) -> Load {
    Load { name, clients, commands: commands.clone(), is_refused: false }
}

fn refused(name: &'static str, clients: usize, commands: &Pipeline) -> Load {
    Load { is_refused: true, ..answered(name, clients, commands) }
}

fn each(count: usize, add: impl Fn(&mut Pipeline, usize) -> &mut Pipeline) -> Pipeline {
    let mut commands = pipe();
    (0..count).for_each(|at| _ = add(&mut commands, at));
    commands
}

fn script(name: &str, body: &str) -> Pipeline {
    pipe().cmd(name).arg((body, 0)).clone()
}

fn start(protocol: Protocol, trace: bool) -> Cluster {
    let plenty = |file: &Path| set_memory(file, "4GiB");
    let cluster =
        Cluster::set_up(Setup { protocol, trace, before_start: Some(plenty), ..Setup::default() });
    cluster.until_newest_level();
    cluster
}

/// Restarts the cluster with less memory at these nodes.
fn lower(cluster: &mut Cluster, nodes: &[usize]) {
    cluster.stop();
    for node in nodes {
        cluster.give_file(*node, |text| text.replace("4GiB", &format!("{MEMORY}MiB")));
    }
    cluster.restart_all();
    for node in 0..3 {
        answer(|| cluster.connect(node).set::<_, _, ()>("job", "j".repeat(100_000)));
        eventually("the setting is announced", || {
            refusal(cluster.connect(node).setrange("k", 1 << 27, "v")).contains("is 512 MiB")
        });
    }
}

/// Returns the anonymous memory of each node, in MiB.
fn used(cluster: &Cluster) -> [usize; 3] {
    [0, 1, 2].map(|node| {
        let file = format!("/proc/{}/status", cluster.process(node).0.id());
        let status = fs::read_to_string(file).unwrap();
        let rest = status.split_once("RssAnon:").expect("the node runs").1;
        rest.split_whitespace().next().unwrap().parse::<usize>().unwrap().div_ceil(1024)
    })
}

/// Sends these loads at once, from clients that take the `nodes` in turn. Returns the most
/// MiB that a node has used.
fn bears(cluster: &Cluster, loads: &[Load], nodes: &[usize]) -> usize {
    let epochs = || [0, 1, 2].map(|node| Client::of(cluster, node).info("epoch"));
    let (before, mut peak) = (epochs(), 0);
    let name = if let [load] = loads { load.name } else { "all at once" };
    let send = |load: &Load, address| {
        let connection = &mut chainring_client::connect(address, Duration::from_secs(600)).unwrap();
        let error = load.commands.query::<Value>(connection).err().map(|it| it.to_string());
        let names_setting = error.as_ref().map(|it| it.contains("`memory` in [limits] is 512 MiB"));
        assert_eq!(names_setting, load.is_refused.then_some(true), "{}: {error:?}", load.name);
        // The connection lives on, and this write waits until the others are stored.
        let () = connection.set(load.name, 1).unwrap();
    };
    scope(|scope| {
        let clients = loads.iter().flat_map(|load| std::iter::repeat_n(load, load.clients));
        let clients = clients.zip(nodes.iter().cycle().map(|node| cluster.resp[*node]));
        let clients = Vec::from_iter(clients.map(|(load, at)| scope.spawn(move || send(load, at))));
        while clients.iter().any(|client| !client.is_finished()) {
            peak = used(cluster).into_iter().fold(peak, usize::max);
            sleep(Duration::from_millis(2));
        }
        println!("{name}, at nodes {nodes:?}: {peak} MiB");
    });
    assert!(peak <= MEMORY, "{name}: {peak} MiB");
    assert_eq!(epochs(), before, "{name}");
    peak
}

fn bears_alone_and_at_once(cluster: &Cluster, loads: &[Load]) {
    loads.chunks(1).for_each(|load| _ = bears(cluster, load, &[0]));
    bears(cluster, loads, &[0]);
    bears(cluster, loads, &[0, 1, 2]);
    until_memory_is_returned(cluster);
}

fn until_memory_is_returned(cluster: &Cluster) {
    let mut last = [0; 3];
    eventually("freed memory is returned", || {
        if std::mem::replace(&mut last, used(cluster)) != last {
            println!("afterwards: {last:?} MiB");
        }
        last.iter().all(|it| *it < MEMORY / 4)
    });
}

/// The loads on a chain that need little data and time.
fn short_loads(cluster: &Cluster) -> Vec<Load> {
    let () = cluster.connect(0).setrange("long", 64 * MIB as isize - 1, "v").unwrap();
    let () = cluster.connect(0).sadd("set", &[1, 2, 3]).unwrap();
    let keep = "local all = {} for at = 1, 4500 do all[at] = redis.call('GET', 'job') .. at end";
    let writing = format!("redis.call('INCR', 'runs') {keep}");
    vec![
        answered("SET of 16 MiB", 1, pipe().set("k", vec![1_u8; 16 * MIB])),
        refused("four SETs of 64 MiB", 4, pipe().set("k", vec![1_u8; 64 * MIB])),
        answered("six GETs of 64 MiB", 6, pipe().get("long")),
        refused("MGET of 320 MiB", 1, pipe().mget(&["long"; 5])),
        refused("an endless script", 1, &script("EVAL", &writing.replace("4500", "1e9"))),
        refused("string.rep", 1, &script("EVAL", "return #string.rep('x', 500 * 2^20)")),
        refused("a script of 450 MB", 1, &script("EVAL", &writing)),
        refused("two that read", 2, &script("EVAL_RO", keep)),
        refused("SRANDMEMBER", 1, pipe().cmd("SRANDMEMBER").arg(("set", -15_000_000))),
    ]
}

fn bitmaps(count: usize, first: usize) -> Load {
    answered("SETBIT", 1, &each(count, |it, at| it.setbit(first + at, (1 << 26) - 1, true)))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_chain_bears_large_commands_at_once() {
    let mut cluster = start(Protocol::Chain, false);
    let loads = short_loads(&cluster);
    lower(&mut cluster, &[0, 1, 2]);
    bears(&cluster, &loads, &[0]);
    assert_eq!(cluster.connect(0).exists("runs"), Ok(false));
    until_memory_is_returned(&cluster);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_ring_bears_short_commands_that_make_long_values() {
    let mut cluster = start(Protocol::Ring, false);
    lower(&mut cluster, &[0, 1, 2]);
    bears(&cluster, &[bitmaps(20, 0)], &[0]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn tracked_keys_and_loaded_scripts_keep_to_their_shares() {
    let before_start = Some((|file| set_memory(file, "512MiB")) as fn(&Path));
    let options = &["--nodes", "1"];
    let cluster = Cluster::set_up(Setup { options, before_start, ..Setup::default() });
    cluster.until_newest_level();
    let [mut client, mut observer] = [0, 0].map(|node| Client::of(&cluster, node));
    client.is("SCRIPT FLUSH; CLIENT TRACKING ON", "OK; OK");
    // With its overhead, a key takes 32 KiB and a script 250,170 bytes.
    (0..600).for_each(|key| client.is(&format!("EXISTS {key:032672}"), "0"));
    assert_eq!(observer.info("tracking_total_keys"), 585);
    let text = "x".repeat(249_998);
    (0..40).for_each(|script| _ = client.ask(&format!("SCRIPT LOAD --{script:02}{text}")));
    assert_eq!(observer.info("number_of_cached_scripts"), 38);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_smallest_node_limits_all_and_the_trace_replays() {
    let mut cluster = start(Protocol::Chain, true);
    lower(&mut cluster, &[2]);
    let connection = &mut cluster.connect(0);
    let fill = "for at = 1, 19 do redis.call('SET', at, ('x'):rep(2^20)) end";
    assert!(refusal(script("EVAL", fill).exec(connection)).contains("19173962 bytes of writes"));
    cmd("MULTI").exec(connection).unwrap();
    let () = connection.set(1, 1).unwrap();
    assert!(refusal(connection.set(2, vec![0_u8; 30 * MIB])).contains("bytes of arguments"));
    assert_eq!(cmd("EXEC").exec(connection).unwrap_err().code(), Some("EXECABORT"));
    assert_eq!(connection.exists(1), Ok(false));
    cluster.stop();
    let files = [0, 1, 2].map(|node| cluster.trace_file(node).display().to_string());
    let out = run(&["replay", &files[0], &files[1], &files[2]]);
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}

#[test]
#[ignore = "needs an idle machine"]
fn every_load_on_a_chain() {
    let mut cluster = start(Protocol::Chain, false);
    let (mut loads, mut connection) = (short_loads(&cluster), cluster.connect(0));
    for round in 0..40 {
        let numbers = Vec::from_iter((0..50_000).map(|at| at * 40 + round));
        let () = connection.rpush("numbers", numbers).unwrap();
        let () = connection.rpush("list", vec!["e".repeat(100_000); 30]).unwrap();
    }
    let keys =
        |count| script("EVAL", &format!("for at = 1, {count} do redis.call('SET', at, at) end"));
    loads.extend([
        refused("MSET of 180 MiB", 1, pipe().mset(&[("k", &vec![1_u8; MIB]); 180])),
        refused("COPY of 120 MB", 1, pipe().cmd("COPY").arg(("list", "copy"))),
        refused("500,000 keys", 1, &keys(500_000)),
        refused("SORT", 1, pipe().cmd("SORT").arg("numbers")),
        refused("LRANGE", 1, pipe().lrange("numbers", 0, -1)),
        answered("SETs of 2 MiB", 30, &each(5, |it, at| it.set(at, vec![1_u8; 2 * MIB]))),
        // What just fits takes more than what is refused.
        answered("140,000 keys", 1, &keys(140_000)),
        answered("six SETs of 16 MiB", 6, pipe().set("k", vec![1_u8; 16 * MIB])),
    ]);
    lower(&mut cluster, &[0, 1, 2]);
    bears_alone_and_at_once(&cluster, &loads);

    let () = cluster.connect(0).mset(&[1, 2].map(|key| (key, vec![2_u8; 9 * MIB]))).unwrap();
    (0..3).for_each(|node| cluster.kill(node));
    cluster.restart_all();
    assert_eq!(answer(|| cluster.connect(0).strlen::<_, usize>(2)), 9 * MIB);
    assert!(used(&cluster).iter().all(|it| *it <= MEMORY));
}

#[test]
#[ignore = "needs an idle machine"]
fn every_load_on_a_ring() {
    let mut cluster = start(Protocol::Ring, false);
    lower(&mut cluster, &[0, 1, 2]);
    (100..140).for_each(|key| _ = bears(&cluster, &[bitmaps(1, key)], &[0]));
    let lengths = answered("STRLEN", 1, &each(20, |it, at| it.strlen(100 + at)));
    bears_alone_and_at_once(&cluster, &[bitmaps(100, 0), lengths, bitmaps(20, 120)]);
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_large_value_takes_at_most_four_times_its_size_at_each_member() {
    const SIZE: usize = 60;
    let (cluster, mut rng) = (start(Protocol::Chain, false), fastrand::Rng::with_seed(1));
    let value = Vec::from_iter((0..MIB).map(|_| rng.u8(..))).repeat(SIZE);
    let before = used(&cluster).into_iter().max().unwrap();
    let peak = bears(&cluster, &[answered("SET", 1, pipe().set("k", &value))], &[0]);
    assert!(peak <= before + 4 * SIZE, "from {before} to {peak} MiB");
    for node in 0..3 {
        assert!(answer(|| cluster.connect(node).get::<_, Vec<u8>>("k")) == value);
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn the_commands_of_clients_that_have_left_keep_their_share() {
    const LEAST: usize = 384;
    let least = |file: &Path| set_memory(file, "384MiB");
    let value = "v".repeat(6000);
    let commands = each(20, |it, at| it.set(at, &value)).get_packed_pipeline();
    for protocol in [Protocol::Chain, Protocol::Ring] {
        let setup = Setup { protocol, before_start: Some(least), ..Setup::default() };
        let (cluster, _links) = Cluster::set_up_on(setup, "narrow");
        cluster.until_newest_level();
        // Together they send more than the node may hold, and far more than its links carry.
        for _ in 0..5000 {
            let mut client = TcpStream::connect(cluster.resp[0]).unwrap();
            client.set_nonblocking(true).unwrap();
            _ = client.write_all(&commands);
            assert!(used(&cluster).iter().all(|mib| *mib <= LEAST), "{:?}", used(&cluster));
        }
        answer(|| cluster.connect(0).set::<_, _, ()>("afterwards", 1));
        assert!(used(&cluster).iter().all(|mib| *mib <= LEAST), "{:?}", used(&cluster));
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn more_memory_than_the_machine_has_is_reported() {
    let cluster = super::one_node(Protocol::Chain, |file| set_memory(file, "1TiB"));
    let warning = "`memory` is 1048576 MiB, but ";
    assert!(cluster.words().contains(warning), "{}", cluster.words());
    assert!(fs::read_to_string(cluster.log_file(0)).unwrap().contains(warning));
}

#[test]
fn a_client_that_has_gone_takes_no_element_however_much_it_has_sent() {
    let cluster = Cluster::start(1);
    let mut observer = Client::of(&cluster, 0);
    answer(|| cluster.connect(0).set::<_, _, ()>("ready", 1));
    let mut commands = pipe();
    commands.blpop("none", 0.5).blpop("jobs", 0.0);
    (0..1040).for_each(|at| _ = commands.set(at, "v".repeat(1000)));
    let mut client = TcpStream::connect(cluster.resp[0]).unwrap();
    client.write_all(&commands.get_packed_pipeline()).unwrap();
    eventually("it is connected", || observer.info("connected_clients") == 2);
    drop(client);
    eventually("it is closed", || observer.info("connected_clients") == 1);
    assert_eq!([observer.ask("RPUSH jobs job"), observer.ask("LLEN jobs")], ["1", "1"]);
}
