//! Deletes a large hash of a chain, and measures the slowest write of another client until its
//! elements are gone.
//!
//! ```sh
//! cargo xtask measure delete 1000000
//! ```
//!
//! Then it measures for as long again, with nothing to delete.

use super::bystander::{WRITES, report};
use super::rolling::until_healthy;
use crate::program;
use chainring_client::Connection;
use chainring_examples::{Anything, Cluster};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How many fields one command adds.
const FIELDS: usize = 1000;
/// How long the stores are given to catch up with their journals.
const SETTLING: Duration = Duration::from_secs(10);

/// Measures, and prints the figures.
pub fn run(arguments: &[String]) -> Anything<()> {
    let elements: usize = arguments.first().and_then(|it| it.parse().ok()).unwrap_or(1_000_000);
    let cluster = Cluster::start_of(&program()?, &["chain"], 3)?;
    until_healthy(&cluster)?;
    let client = &mut cluster.connect(1)?;
    for first in (0..elements).step_by(FIELDS) {
        let fields: Vec<_> = (first..elements.min(first + FIELDS)).map(|it| (it, it)).collect();
        redis::cmd("HSET").arg("large").arg(fields).exec(client)?;
    }
    sleep(SETTLING);
    let began = Instant::now();
    redis::cmd("DEL").arg("large").exec(client)?;
    println!("DEL of {elements} elements is answered after {:.1?}", began.elapsed());
    // Slices of the deletion are entries of the log. Without any, it has only this client's.
    let mut seen = committed(client)?;
    report("while they are deleted", client, |client| {
        let before = std::mem::replace(&mut seen, committed(client)?);
        Ok(seen - before <= WRITES + 1)
    })?;
    let took = began.elapsed();
    println!("they are gone after {took:.1?}");
    sleep(SETTLING);
    let end = Instant::now() + took;
    report("with nothing to delete", client, |_| Ok(Instant::now() >= end))
}

/// The index of the newest entry that the client's node has committed.
fn committed(client: &mut Connection) -> Anything<u64> {
    let info: String = redis::cmd("INFO").query(client)?;
    let index = info.lines().find_map(|line| line.strip_prefix("committed:")?.parse().ok());
    Ok(index.ok_or("INFO has no line `committed`")?)
}
