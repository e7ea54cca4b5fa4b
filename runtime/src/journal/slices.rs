//! Sizes a checkpoint's LMDB transactions by time.
//!
//! A journal sync queues behind the pages of a transaction. Two thousand scattered pages are
//! nothing to a local disk, but take longer than a lease on a volume of 3,000 IOPS.
//!
//! So the pages that a transaction copies shrink from 8 MiB, down to 512 KiB, until it takes 150 ms
//! and a record beside it 50 ms.

use std::time::Duration;

/// The least bytes of pages that a transaction may copy. Each also writes a few pages of its own.
const LEAST: usize = 512 << 10;
/// The longest that a transaction should take, and a short journal record beside it.
const SLOW_SLICE: Duration = Duration::from_millis(150);
const SLOW_RECORD: Duration = Duration::from_millis(50);

/// The bytes of pages that the next transaction may copy.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Copied(pub usize);

impl Copied {
    pub const FIRST: Copied = Copied(LEAST);

    /// Returns the limit after a full transaction that `took` so long, beside which the slowest
    /// journal record took `record`.
    pub fn next(self, took: Duration, record: Duration, most: usize) -> Self {
        let load = took.div_duration_f64(SLOW_SLICE).max(record.div_duration_f64(SLOW_RECORD));
        Copied(((self.0 as f64 / load.max(0.5)) as usize).min(most).max(LEAST))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_settle_at_what_the_volume_writes_in_time() {
        for (iops, delays_records, pages) in
            [(100_000, true, 2048), (3000, false, 450), (3000, true, 150), (100, true, 128)]
        {
            let settled = (0..8).fold(Copied::FIRST, |copied, _| {
                let took = Duration::from_secs(copied.0 as u64) / 4096 / iops;
                copied.next(took, took * u32::from(delays_records), 8 << 20)
            });
            assert_eq!((settled.0 + 2048) / 4096, pages);
        }
    }
}
