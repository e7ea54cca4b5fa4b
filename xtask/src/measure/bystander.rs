//! The latency of one client's writes while a cluster is busy with something else.

use super::disk::slowest_sync_during;
use chainring_client::Connection;
use chainring_examples::Anything;
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How many writes are made between two calls of `is_over`.
pub(super) const WRITES: u64 = 200;

/// Writes until `is_over` says so, and prints how long that took.
pub(super) fn report(
    when: &str,
    client: &mut Connection,
    mut is_over: impl FnMut(&mut Connection) -> Anything<bool>,
) -> Anything<()> {
    let (mut waits, sync) = slowest_sync_during(|| {
        let mut waits = Vec::new();
        while waits.is_empty() || !is_over(client)? {
            for _ in 0..WRITES {
                let began = Instant::now();
                redis::cmd("INCR").arg("other").exec(client)?;
                waits.push(began.elapsed());
                sleep(Duration::from_millis(1));
            }
        }
        Ok(waits)
    })?;
    waits.sort_unstable();
    let [p99, p999, worst] = [990, 999, 1000].map(|share| waits[(waits.len() - 1) * share / 1000]);
    println!(
        "{when}: {} writes, p99 {p99:.1?}, p99.9 {p999:.1?}, at worst {worst:.1?}; the disk \
         alone: {sync:.1?}",
        waits.len()
    );
    Ok(())
}
