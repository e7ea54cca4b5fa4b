//! Slowly and repeatedly verifies all rows, to find damage in those that nobody reads.
//!
//! Each step resumes after the previous step's last key, in the newest commit. It reads the file
//! instead of the map, so pages do not become resident, and a bad sector gives an error instead of
//! a signal.

use std::os::unix::fs::FileExt;
use std::time::{Duration, Instant};

use super::map::Nodes;
use super::page::Node;
use super::read::Commit;
use super::{Fault, LEAF, MAX_ROW_LEN, OVERFLOW_VALUE, PAGE_HEADER, bad_page, u64_at};
use crate::store::rows::{check, open, put_hasher};

/// Default read rate of the scrub, in bytes per second.
const RATE: u64 = 1 << 20;
/// Minimum time between the starts of two passes, since a pass over a small store is instant.
const PAUSE: Duration = Duration::from_secs(5);
/// Minimum time between two incremental scrub steps.
const BETWEEN: Duration = Duration::from_millis(250);
/// Maximum duration of one scrub step. It is short because commits wait for the step to finish.
const LONGEST_STEP: Duration = Duration::from_millis(10);

/// Maximum bytes of a large value to read at a time.
const PIECE: usize = 1 << 20;

/// Progress of a store's background verification.
pub(in crate::store) struct Scrub {
    /// Read rate in bytes per second.
    pub rate: u64,
    /// The last key that was verified. Empty between passes.
    after: Vec<u8>,
    /// When the last pass began.
    began: Instant,
    /// The time from which the rate limiter accrues new read budget. It is in the future after a
    /// step that read more than its budget.
    spent: Instant,
}

impl Scrub {
    pub fn new() -> Self {
        let now = Instant::now();
        Scrub { rate: RATE, after: Vec::new(), began: now, spent: now }
    }

    /// Verifies the next rows of the newest commit, reading as many bytes as the scrub's rate limit
    /// allows.
    pub fn step(&mut self, commit: &Commit) -> Result<(), Fault> {
        let now = Instant::now();
        let unspent = now.saturating_duration_since(self.spent).min(Duration::from_secs(1));
        let rests = self.after.is_empty() && now < self.began + PAUSE;
        if self.rate == 0 || unspent < BETWEEN || rests {
            return Ok(());
        }
        if self.after.is_empty() {
            self.began = now;
            commit.verify_bookkeeping()?;
        }
        let allowed = (self.rate as f64 * unspent.as_secs_f64()) as u64;
        let is_enough = |read| read >= allowed || now.elapsed() >= LONGEST_STEP;
        let read = verify(commit, &mut self.after, is_enough)?;
        // A large value may exceed this step's read budget. The excess delays the next step.
        let debt = read.saturating_sub(allowed) as f64 / self.rate as f64;
        self.spent = now + Duration::from_secs_f64(debt);
        Ok(())
    }

    /// Verifies all of the newest commit.
    pub fn all(commit: &Commit) -> Result<(), Fault> {
        commit.verify_bookkeeping()?;
        verify(commit, &mut Vec::new(), |_| false).map(drop)
    }
}

/// Verifies the rows that follow the key `after` (at least one, if any) until `is_enough` returns
/// `true`. Sets `after` to the last verified key, or clears it if no rows remain. Returns the
/// number of bytes read.
fn verify(
    commit: &Commit,
    after: &mut Vec<u8>,
    is_enough: impl Fn(u64) -> bool,
) -> Result<u64, Fault> {
    let (file, size) = (&commit.map.file, commit.map.page_size);
    let (mut page, mut run, mut read) = (vec![0; size], Vec::new(), 0);
    let from = std::mem::take(after);
    let mut leaves = commit.leaves_from(&from);
    while let Some(leaf) = leaves.next()? {
        file.read_exact_at(&mut page, leaf.page.saturating_mul(size as u64))?;
        read += size as u64;
        leaf.verify(&page)?;
        let nodes = Nodes::of(leaf.page, &page, LEAF)?;
        let (at, is_done) = nodes.search(&from)?;
        for at in at + usize::from(is_done)..nodes.count {
            let node = nodes.node(at)?;
            let is_large = node.flags & OVERFLOW_VALUE != 0;
            if is_large {
                if !(size_of::<u32>()..=MAX_ROW_LEN).contains(&node.length) {
                    return bad_page(
                        leaf.page,
                        format_args!("has a value of {} bytes", node.length),
                    );
                }
                verify_large(commit, &node, &mut run)?;
                read += (PAGE_HEADER + node.length) as u64;
            } else {
                open(node.key, node.data).map_err(Fault::Damaged)?;
            }
            if (is_large || at + 1 == nodes.count) && is_enough(read) {
                *after = node.key.to_vec();
                return Ok(read);
            }
        }
    }
    Ok(read)
}

/// Verifies a value in overflow pages, reading it piece by piece into `buffer`.
fn verify_large(commit: &Commit, node: &Node<'_>, buffer: &mut Vec<u8>) -> Result<(), Fault> {
    let (file, first) = (&commit.map.file, u64_at(node.data, 0));
    let start = first.saturating_mul(commit.map.page_size as u64);
    let (mut head, mut stored, mut crc) = ([0; PAGE_HEADER], [0; 4], put_hasher(node.key));
    file.read_exact_at(&mut head, start)?;
    commit.verify_run(first, &head, node.length)?;
    let end = PAGE_HEADER + node.length - stored.len();
    for at in (PAGE_HEADER..end).step_by(PIECE) {
        buffer.resize(PIECE.min(end - at), 0);
        file.read_exact_at(buffer, start + at as u64)?;
        crc.update(buffer);
    }
    file.read_exact_at(&mut stored, start + end as u64)?;
    check(node.key, stored, crc.finalize()).map_err(Fault::Damaged)
}
