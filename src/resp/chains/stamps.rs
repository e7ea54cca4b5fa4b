//! The times with which the runs of one connection are stamped. Only a node of release 0.1.8 uses
//! them, during an upgrade.
//!
//! Queues such as rsmq order their messages by the microseconds of `TIME`. Each item of a run gets
//! one more than the item before it, so the next run has to begin beyond them. Within a millisecond
//! the clock counts at half its speed, which leaves room for 500 items.

/// The millisecond of the last run, and the first microsecond in it that no item has got.
#[derive(Default)]
pub(in crate::resp) struct Stamps {
    millis: i64,
    unused: u64,
}

impl Stamps {
    /// Returns a run's time in milliseconds since 1970, and the microseconds of its first item.
    pub(super) fn next(&mut self, micros: i64, items: usize) -> (i64, u64) {
        let millis = micros.div_euclid(1000);
        let unused = if millis == self.millis { self.unused } else { 0 };
        let first = (micros.rem_euclid(1000).unsigned_abs() / 2).max(unused).min(999);
        *self = Stamps { millis, unused: first + items as u64 };
        (millis, first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_begins_beyond_the_items_of_the_last_one_and_within_its_millisecond() {
        let mut stamps = Stamps::default();
        let runs = [(7_100, 200), (7_300, 1), (7_900, 600), (7_950, 1), (8_010, 1)];
        let got = runs.map(|(micros, items)| stamps.next(micros, items));
        assert_eq!(got, [(7, 50), (7, 250), (7, 450), (7, 999), (8, 5)]);
    }
}
