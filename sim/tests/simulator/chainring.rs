//! Chainring itself in the simulator. The variable `CHAINRING` names the program.

use crate::harness::{A, B, C, Run, control, disk, launcher, on, run, simulate, sleep};
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use std::{env, fs};

const HOSTS: [(&str, &str); 3] = [("a", A), ("b", B), ("c", C)];

pub fn program() -> String {
    env::var("CHAINRING").expect("set CHAINRING to the absolute path of an optimized `chainring`")
}

/// Three nodes with their default timeouts, and the keys whose writes they have acknowledged.
struct Cluster {
    nodes: Vec<Child>,
    acknowledged: Vec<u32>,
    next_key: u32,
}

impl Cluster {
    /// Follows `docs/operating/deploy.md`.
    fn deploy(protocol: &str) -> Cluster {
        control("delay * * 1ms");
        let hosts = HOSTS.map(|(name, ip)| format!("--host {name}={ip}")).join(" ");
        let plan = format!("$CHAINRING plan {protocol} --data data --without-passwords {hosts}");
        run("main", &format!("{plan} > cluster.toml; $CHAINRING keygen"));
        for (id, (host, _)) in (1..).zip(HOSTS) {
            run(host, "cp -p ../main/cluster.* .; sync -f .");
            run(host, &format!("$CHAINRING init --id {id} --write"));
        }
        let nodes = Vec::from_iter((0..3).map(start_node));
        Cluster { nodes, acknowledged: Vec::new(), next_key: 0 }
    }

    fn power_off(&mut self, node: usize, loss: &str) {
        control(&format!("power-off {} {loss}", HOSTS[node].0));
        self.nodes[node].wait().unwrap();
    }

    fn power_on(&mut self, node: usize) {
        control(&format!("power-on {}", HOSTS[node].0));
        self.nodes[node] = start_node(node);
    }

    /// Tries to write a new key through a node.
    fn write(&mut self, node: usize) -> bool {
        let key = self.next_key;
        self.next_key += 1;
        let is_done = ask(node, &format!("SET {key} {key}")).is_ok_and(|reply| reply == "+OK");
        self.acknowledged.extend(is_done.then_some(key));
        is_done
    }

    /// Writes twenty keys through a node, which may take five seconds.
    fn assert_takes_writes(&mut self, node: usize, when: &str) {
        let wanted = self.acknowledged.len() + 20;
        let start = Instant::now();
        while self.acknowledged.len() < wanted {
            if !self.write(node) {
                sleep(50);
            }
            assert!(start.elapsed().as_secs() < 5, "writes do not resume {when}\n{}", logs());
        }
        println!("{when}, 20 writes through {} take {:.0?}", HOSTS[node].0, start.elapsed());
    }

    /// Counts the acknowledged writes that a node does not return.
    fn missing(&self, node: usize) -> usize {
        let is_there =
            |key| ask(node, &format!("GET {key}")).is_ok_and(|it| it == format!("{key}"));
        self.acknowledged.iter().filter(|key| !is_there(**key)).count()
    }
}

fn start_node(node: usize) -> Child {
    let host = HOSTS[node].0;
    let log = fs::File::options().create(true).append(true).open(disk("main").join(host)).unwrap();
    let mut command = Command::new(program());
    command.args(["node", "--id", &(node + 1).to_string()]).current_dir(disk(host)).stderr(log);
    on(host, || command.spawn().unwrap())
}

fn logs() -> String {
    run("main", "tail -n 30 a b c")
}

/// Sends one command to a node, and returns the last line of its reply.
fn ask(node: usize, command: &str) -> io::Result<String> {
    let patience = Duration::from_secs(1);
    let address = SocketAddr::new(HOSTS[node].1.parse().unwrap(), 6379);
    let mut stream = TcpStream::connect_timeout(&address, patience)?;
    stream.set_read_timeout(Some(patience))?;
    stream.write_all(format!("{command}\r\n").as_bytes())?;
    let mut lines = BufReader::new(stream).lines();
    let mut next = || lines.next().unwrap_or(Err(io::ErrorKind::UnexpectedEof.into()));
    let first = next()?;
    if first.starts_with('$') && first != "$-1" { next() } else { Ok(first) }
}

fn status(arguments: &[&str]) -> Run {
    Run::of(Command::new(program()).arg("status").args(arguments).current_dir(disk("main")))
}

#[track_caller]
fn await_health() {
    let status = status(&["--wait", "healthy", "--timeout", "30"]);
    assert_eq!(status.code, Some(0), "{}{}{}", status.output, status.errors, logs());
}

fn survive_a_cut_and_power_cuts(protocol: &str) {
    let mut cluster = Cluster::deploy(protocol);
    await_health();
    cluster.assert_takes_writes(0, "at first");

    control("cut a b\ncut a c");
    cluster.assert_takes_writes(1, "while a is cut off");
    assert!(!cluster.write(0), "a node that is cut off has acknowledged a write");
    control("heal * *");
    await_health();

    cluster.power_off(1, "some");
    cluster.assert_takes_writes(0, "while b has no power");
    assert_eq!(status(&[]).code, Some(1), "the cluster is not DEGRADED");
    cluster.power_on(1);
    await_health();

    cluster.assert_takes_writes(1, "after b has started again");
    for (node, loss) in [(0, "all"), (1, "some"), (2, "all")] {
        cluster.power_off(node, loss);
    }
    (0..3).for_each(|node| cluster.power_on(node));
    await_health();
    assert_eq!([0, 1, 2].map(|node| cluster.missing(node)), [0; 3]);
    cluster.assert_takes_writes(2, "after a power cut of all hosts");
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_chain_on_three_hosts_survives_a_cut_and_power_cuts() {
    simulate(|| survive_a_cut_and_power_cuts("chain"));
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_ring_on_three_hosts_survives_a_cut_and_power_cuts() {
    simulate(|| survive_a_cut_and_power_cuts("ring"));
}

/// The control of the two tests above: power cuts do lose what a node has not made durable.
#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_chain_whose_syncs_lie_loses_acknowledged_writes() {
    simulate(|| {
        let mut cluster = Cluster::deploy("chain");
        await_health();
        cluster.assert_takes_writes(0, "at first");
        control("syncs a lie\nsyncs b lie\nsyncs c lie");
        cluster.assert_takes_writes(0, "while syncs lie");
        (0..3).for_each(|node| cluster.power_off(node, "all"));
        (0..3).for_each(|node| cluster.power_on(node));
        await_health();
        assert_eq!(cluster.missing(0), 20);
    });
}

/// Runs `torture` unchanged, with all its nodes on one host. The delay of TCP paces its clients.
fn torture(seed: u32, more: &[&str]) -> Run {
    let seed = seed.to_string();
    let mut command = launcher();
    command.args(["--seed", &seed, "--control", "delay main main 1ms\ntcp-delay main main 2ms"]);
    command.args(["--control", "sync-time main 10ms\nlose-on-kill main 100%"]);
    command.arg(program()).args(["torture", "chain", "--minutes", "0.05", "--seed", &seed]);
    Run::of(command.args(["--clients", "6"]).args(more))
}

#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_torture_is_right_and_repeats() {
    let [first, second] = [(); 2].map(|()| torture(2, &[]));
    assert_eq!(first.code, Some(0), "{}{}", first.output, first.errors);
    assert!(first.output.contains("RIGHT"), "{}", first.output);
    assert_eq!((first.hash(), &first.output), (second.hash(), &second.output));
}

/// The control of the test above. Which seeds show the fault depends on the build.
#[test]
#[ignore = "needs the simulator and CHAINRING: run `.ci/sim`"]
fn a_torture_with_eventual_reads_is_wrong() {
    let is_wrong = |seed| torture(seed, &["--read-policy", "eventual"]).output.contains("WRONG");
    assert!((2..10).any(is_wrong));
}
