//! Timestamps for the groups of commands (runs) that one connection sends. Only nodes of release
//! 0.1.8 use them, during an upgrade.
//!
//! Queue libraries such as rsmq order their messages by the microseconds of `TIME`. Each command in
//! a group sees a time 1 µs later than the previous command, so the next group must start after all
//! these times. The microseconds within each millisecond are halved, which leaves room for 500
//! commands.

use chainring_commands::Header;

/// The millisecond of the latest timestamp, and the first microsecond within it that is not yet
/// assigned to a command.
#[derive(Default)]
pub(in crate::resp) struct Stamps {
    millis: i64,
    unused: u64,
}

impl Stamps {
    /// Puts the time into the header of `items` commands. The microseconds become the last three
    /// digits of the seed, which must be zeros.
    pub fn stamp(&mut self, header: &mut Header<'_>, micros: i64, items: usize) {
        let (millis, first) = self.next(micros, items);
        (header.now, header.seed) = (Some(millis), header.seed + first);
    }

    /// Assigns timestamps to `items` commands. Returns the time in milliseconds since 1970, and the
    /// first command's microsecond within that millisecond.
    fn next(&mut self, micros: i64, items: usize) -> (i64, u64) {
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
