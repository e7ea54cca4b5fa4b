//! Reads a large store ahead of its verification, and logs the progress.
//!
//! Verification follows the keys. After random writes that is a disk operation for each page,
//! whereas in the order of the file one operation reads dozens.

use std::fs::File;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use super::walk::Walk;
use super::{Meta, Tree};
use crate::filesystem::read_ahead;
use crate::memory;

/// The number of pages from which a store is read ahead.
const MANY_PAGES: u64 = 4096;
/// A group of 32 pages is read whole if more than so many of them are in use.
const FEW_USED: u32 = 2;
const LOG_INTERVAL: Duration = Duration::from_secs(2);

/// Runs `verify` on the tree of `rows`. `found` counts the pages that it has reached.
pub(super) fn during<T>(
    file: &File,
    meta: &Meta,
    rows: &Tree,
    found: impl Fn() -> u64 + Send,
    verify: impl FnOnce() -> T,
) -> T {
    // These counts are not verified yet.
    let pages = rows.branches.saturating_add(rows.leaves).saturating_add(rows.overflows);
    let (pages, size) = (pages.min(meta.last), meta.page_size as u64);
    if pages < MANY_PAGES {
        return verify();
    }
    thread::scope(|scope| {
        let (_running, running) = sync_channel::<()>(0);
        // Verification does not depend on this thread.
        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            let (mut groups, mut logged) = (used_groups(file, meta).into_iter(), Instant::now());
            let mut pause = Duration::ZERO;
            while running.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                if logged.elapsed() >= LOG_INTERVAL {
                    let [done, all] = [found().min(pages), pages].map(|it| (it * size) >> 20);
                    tracing::info!("verifying the store: {done} of {all} MiB");
                    logged = Instant::now();
                }
                match groups.next() {
                    Some(group) => read_ahead(file, group * 32 * size, 32 * size),
                    None => pause = LOG_INTERVAL.saturating_sub(logged.elapsed()),
                }
            }
        });
        verify()
    })
}

/// Lists the groups of 32 pages that are worth reading, as far as they fit in half of the memory.
fn used_groups(file: &File, meta: &Meta) -> Vec<u64> {
    let mut free = Walk::new(file, meta);
    // The verification reports a damaged list.
    let _ = free.free(meta);
    let memory = memory::of_machine().into_iter().chain(memory::of_cgroup()).min().unwrap_or(0);
    let groups = (0..).zip(free.seen().flat_map(|word| [word as u32, (word >> 32) as u32]));
    let used = groups.filter(|(_, free)| free.count_zeros() > FEW_USED);
    used.map(|(group, _)| group).take((memory / 2 / 32 / meta.page_size as u64) as usize).collect()
}
