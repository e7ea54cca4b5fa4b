//! Restarts the nodes of a cluster one after the other with SIGTERM, under load, and measures the
//! slowest operation.
//!
//! ```sh
//! cargo xtask measure rolling 3 [chain|ring]
//! ```
//!
//! A round restarts each of three nodes once. Each of the other two has a client that increments a
//! key and one that reads it, so that many reads are dirty. Any error ends the measurement.

use super::disk;
use crate::program;
use chainring_client::Connection;
use chainring_examples::{Anything, Cluster, Stop};
use redis::RedisResult;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

const NODES: usize = 3;
/// How long a node stays down.
const DOWN: Duration = Duration::from_secs(1);

/// Measures, and prints the figures.
pub fn run(arguments: &[String]) -> Anything<()> {
    let rounds: usize = arguments.first().and_then(|word| word.parse().ok()).unwrap_or(3);
    let protocol = arguments.get(1).map_or("chain", String::as_str);
    let mut cluster = Cluster::start_of(&program()?, &[protocol], NODES)?;
    until_healthy(&cluster)?;
    let mut pauses = Vec::new();
    // Forth and back: a node that returns becomes the tail, and so each role is stopped.
    let order = |round| (0..NODES).map(move |at| if round % 2 == 0 { at } else { NODES - 1 - at });
    for node in (0..rounds).flat_map(order) {
        let (pause, sync) = disk::slowest_sync_during(|| restart(&mut cluster, node))?;
        eprintln!(
            "node {}: {} ms; the disk alone: {} ms",
            node + 1,
            pause.as_millis(),
            sync.as_millis()
        );
        pauses.push(pause.as_millis());
    }
    pauses.sort_unstable();
    let (worst, median) = pauses.last().zip(pauses.get(pauses.len() / 2)).ok_or("no rounds")?;
    let restarts = pauses.len();
    println!("{restarts} restarts; the slowest operation of each: {median} ms, at worst {worst}");
    Ok(())
}

/// The slowest operation from the signal until the cluster is healthy again.
fn restart(cluster: &mut Cluster, node: usize) -> Anything<Duration> {
    let stop = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let (stopping, mut clients) = (Stop(stop), Vec::new());
        for other in (0..NODES).filter(|other| *other != node) {
            for name in ["INCR", "GET"] {
                let (connection, mut command) = (cluster.connect(other)?, redis::cmd(name));
                command.arg(other);
                clients.push(scope.spawn(move || slowest(connection, &command, stop)));
            }
        }
        cluster.terminate(node)?;
        sleep(DOWN);
        cluster.restart(node)?;
        until_healthy(cluster)?;
        drop(stopping);
        let mut worst = Duration::ZERO;
        for client in clients {
            worst = worst.max(client.join().map_err(|_| "a client panicked")??);
        }
        Ok(worst)
    })
}

fn slowest(mut to: Connection, command: &redis::Cmd, stop: &AtomicBool) -> RedisResult<Duration> {
    let mut worst = Duration::ZERO;
    while !stop.load(Ordering::Relaxed) {
        let began = Instant::now();
        command.exec(&mut to)?;
        worst = worst.max(began.elapsed());
        sleep(Duration::from_millis(1));
    }
    Ok(worst)
}

pub(super) fn until_healthy(cluster: &Cluster) -> Anything<()> {
    let end = Instant::now() + Duration::from_secs(60);
    while cluster.status()?["verdict"]["state"] != "healthy" {
        if Instant::now() > end {
            return Err("the cluster was not healthy after a minute".into());
        }
        sleep(Duration::from_millis(100));
    }
    Ok(())
}
