//! Kills a node of a chain under writes, starts it again, and measures how long that takes.
//!
//! ```sh
//! cargo xtask measure restart 10000000 6
//! ```
//!
//! A chain of three gets so many keys with values of 100 bytes. In each of so many rounds, eight
//! clients write keys all over the store for some seconds, in pipelines, so that the stores fall
//! behind their journals. Then one node is killed with SIGKILL, the clients stop, and the node is
//! started again. Printed are the writes that its journal had and its stores lacked, and the times
//! from the start until it serves and until it has answered a read. Before the next round the chain
//! is whole again.

use crate::program;
use chainring_client::Connection;
use chainring_examples::{Anything, Cluster, PATIENCE, Stop, name};
use redis::{Commands, RedisResult};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const NODES: usize = 3;
const CLIENTS: u64 = 8;
const PIPELINE: usize = 128;
const VALUE_BYTES: usize = 100;
/// How long the clients write before a node is killed.
const LOADED: Duration = Duration::from_secs(10);
/// What a node logs when it has read writes from its journal.
const LACKED: &str = "the journal had writes that its stores lacked";

/// Measures, and prints the figures.
pub fn run(arguments: &[String]) -> Anything<()> {
    let (keys, rounds) = (number(arguments.first(), 1_000_000)?, number(arguments.get(1), 3)?);
    let mut cluster = Cluster::start(&program()?, NODES)?;
    cluster.fill(keys, VALUE_BYTES)?;
    println!("{:>4} {:>14} {:>10} {:>14}", "node", "journal, MiB", "serves, s", "first read, s");
    for round in 0..rounds {
        let victim = round as usize % NODES;
        kill_under_writes(&mut cluster, victim, keys, round)?;
        let started = Instant::now();
        let log = cluster.restart(victim)?;
        let serves = started.elapsed().as_secs_f64();
        let value: Option<String> = cluster.connect(victim)?.get(name(0))?;
        let read = started.elapsed().as_secs_f64();
        value.ok_or("the first key is not there any more")?;
        let lacked = lacked(&log)? / f64::from(1 << 20);
        println!("{:>4} {lacked:>14.1} {serves:>10.2} {read:>14.2}", victim + 1);
        wait_until_whole(&cluster)?;
    }
    Ok(())
}

/// This argument, or what is usual.
fn number(word: Option<&String>, usual: u64) -> Result<u64, String> {
    let Some(word) = word else { return Ok(usual) };
    let number = word.parse().ok().filter(|number| *number > 0);
    number.ok_or_else(|| format!("`{word}` is no number above 0; say how many keys and rounds"))
}

/// Lets clients write through another node, and kills this one meanwhile.
fn kill_under_writes(cluster: &mut Cluster, victim: usize, keys: u64, round: u64) -> Anything<()> {
    let stop = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let stopping = Stop(stop);
        let mut writing = Vec::new();
        for client in round * CLIENTS..(round + 1) * CLIENTS {
            let connection = cluster.connect((victim + 1) % NODES)?;
            writing.push(scope.spawn(move || write(connection, client, keys, stop)));
        }
        std::thread::sleep(LOADED);
        cluster.kill(victim)?;
        drop(stopping);
        for client in writing {
            client.join().map_err(|_| "a client panicked")??;
        }
        Ok(())
    })
}

/// Writes until it is to stop. Each value is a new one: a chain does not store the same one again.
fn write(mut connection: Connection, client: u64, keys: u64, stop: &AtomicBool) -> RedisResult<()> {
    let mut numbers = client << 32..;
    while !stop.load(Ordering::Relaxed) {
        let mut pipe = redis::pipe();
        for number in numbers.by_ref().take(PIPELINE) {
            // Spread as random ones would be.
            let key = name(number.wrapping_mul(0x9E37_79B9_7F4A_7C15) % keys);
            pipe.set(key, format!("{number:0>VALUE_BYTES$}")).ignore();
        }
        pipe.exec(&mut connection)?;
    }
    Ok(())
}

/// How many bytes of writes a node has read from its journal, by its log.
fn lacked(log: &str) -> Result<f64, String> {
    let Some(line) = log.lines().find(|line| line.contains(LACKED)) else { return Ok(0.0) };
    let bytes = line.rsplit_once("bytes=").and_then(|(_, bytes)| bytes.trim().parse().ok());
    bytes.ok_or_else(|| format!("this line does not say how many bytes: {line}"))
}

fn wait_until_whole(cluster: &Cluster) -> Anything<()> {
    let since = Instant::now();
    loop {
        let status = cluster.status()?;
        if status["verdict"]["state"] == "healthy" {
            return Ok(());
        }
        if since.elapsed() > 10 * PATIENCE {
            return Err(format!("the chain does not become whole again: {status}").into());
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}
