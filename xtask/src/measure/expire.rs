//! Lets many keys of a chain expire within one minute, and measures another client's writes before
//! that minute and from its start until the keys are gone.
//!
//! ```sh
//! cargo xtask measure expire 1000000 [ordered|random]
//! ```
//!
//! `ordered` keys expire in the order of their names, so one page of the store serves many deletes.
//! With `random` deadlines nearly every delete changes a page of its own.

use super::bystander::report;
use super::rolling::until_healthy;
use crate::program;
use chainring_examples::{Anything, Cluster};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// How many keys one pipeline sets.
const PIPELINE: usize = 1000;
/// The time that is allowed for setting one key. Deadlines are chosen before the first is set.
const SETTING: Duration = Duration::from_micros(80);
/// How long the stores are given to catch up with their journals.
const SETTLING: Duration = Duration::from_secs(10);
/// How long writes are measured before the first key expires.
const BEFORE: Duration = Duration::from_secs(20);
const MINUTE_MS: u64 = 60_000;

/// Measures, and prints the figures.
pub fn run(arguments: &[String]) -> Anything<()> {
    let keys: u32 = match arguments.first() {
        None => 1_000_000,
        Some(word) => word.parse().map_err(|_| format!("`{word}` is not a number of keys"))?,
    };
    let is_random = match arguments.get(1).map(String::as_str) {
        None | Some("ordered") => false,
        Some("random") => true,
        Some(other) => return Err(format!("`{other}` is not `ordered` or `random`").into()),
    };
    let cluster = Cluster::start_of(&program()?, &["chain"], 3)?;
    until_healthy(&cluster)?;
    let client = &mut cluster.connect(1)?;

    let lead = SETTING * keys + 2 * SETTLING + BEFORE;
    let first_due = Instant::now() + lead;
    let first_ms = (SystemTime::now() + lead).duration_since(UNIX_EPOCH)?.as_millis() as u64;
    let (mut rng, value) = (fastrand::Rng::with_seed(1), "x".repeat(100));
    for first in (0..keys).step_by(PIPELINE) {
        let mut pipeline = redis::pipe();
        for key in (first..keys).take(PIPELINE) {
            let in_order = u64::from(key) * MINUTE_MS / u64::from(keys);
            let due = first_ms + if is_random { rng.u64(..MINUTE_MS) } else { in_order };
            pipeline.cmd("SET").arg(format!("key:{key:012}")).arg(&value).arg("PXAT").arg(due);
        }
        pipeline.exec(client)?;
    }
    let left = first_due.saturating_duration_since(Instant::now());
    if left < SETTLING + BEFORE {
        return Err("setting the keys took too long: try again on an idle machine".into());
    }
    sleep(left - BEFORE);

    report("before the first key expires", client, |_| Ok(Instant::now() >= first_due))?;
    // The one key that stays is the measuring client's.
    report("until all are gone", client, |client| {
        Ok(redis::cmd("DBSIZE").query::<u64>(client)? <= 1)
    })?;
    println!("{keys} keys are gone {:.1?} after the first was due", first_due.elapsed());
    Ok(())
}
