//! Checks that each large write took effect whole, at most once, and in real-time order.

use super::{Op, bytes_of};
use crate::lab::torture::workloads::{Finding, Outcome, Sent, described};
use std::collections::HashMap;

/// Judges a history of large writes and reads.
pub fn judge(history: &[(Sent, Op)]) -> Finding {
    let done: Vec<_> = history.iter().filter(|(sent, _)| sent.outcome == Outcome::Done).collect();
    let possible = history.iter().filter_map(|(sent, op)| match op {
        Op::Write { number, .. } if sent.outcome != Outcome::Refused => Some((*number, sent.began)),
        _ => None,
    });
    let possible: HashMap<_, _> = possible.collect();
    let (mut versions, mut writes) = (HashMap::new(), HashMap::new());
    let (mut violations, mut reads) = (Vec::new(), 0);
    for &this in &done {
        let ((sent, op), version) = (this, version_of(&this.1));
        let mut report = |what: &str| violations.push(format!("{} {what}", described(this)));
        let newest_before = version.saturating_sub(matches!(op, Op::Write { .. }).into());
        let mut before = done.iter().filter(|(earlier, _)| earlier.ended < sent.began);
        if let Some(newer) = before.find(|(_, op)| version_of(op) > newest_before) {
            report(&format!("misses the earlier {}", described(newer)));
        }
        let number = match op {
            Op::Write { number, .. } => *number,
            Op::Read { version: 0, bytes: 0, .. } => continue,
            Op::Read { version: 1.., numbers, bytes } if is_whole(numbers, *bytes) => {
                reads += 1;
                numbers[0]
            }
            Op::Read { .. } => {
                report("has seen part of a write");
                continue;
            }
        };
        if possible.get(&number).is_none_or(|began| *began > sent.ended) {
            report("has seen a write that was refused, or not yet sent");
        } else if *versions.entry(number).or_insert(version) != version
            || *writes.entry(version).or_insert(number) != number
        {
            report("disagrees with another reply on which write has that version");
        } else if version > possible.values().filter(|began| **began <= sent.ended).count() as u64 {
            report("counts more writes than were sent");
        }
    }
    Finding {
        summary: format!("{} writes took effect, and {reads} reads saw one whole", writes.len()),
        violations,
        gap: (reads == 0).then_some("no read has seen a large write"),
    }
}

fn version_of(op: &Op) -> u64 {
    let (Op::Write { version, .. } | Op::Read { version, .. }) = op;
    *version
}

fn is_whole(numbers: &[u64], bytes: usize) -> bool {
    matches!(numbers, [only] if bytes_of(*only) == bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Outcome::{Done, Refused, Unknown};

    #[test]
    fn a_read_must_see_one_whole_write_that_is_current() {
        for (second, version, numbers, bytes, words) in [
            (Done, 2, &[1][..], bytes_of(1), ""),
            (Unknown, 2, &[1], bytes_of(1), ""),
            (Unknown, 1, &[0], bytes_of(0), ""),
            (Unknown, 2, &[0, 1], bytes_of(0), "part of a write"),
            (Unknown, 2, &[1], bytes_of(1) - 16, "part of a write"),
            (Unknown, 2, &[], 0, "part of a write"),
            (Unknown, 2, &[0], bytes_of(0), "disagrees"),
            (Unknown, 1, &[1], bytes_of(1), "disagrees"),
            (Unknown, 3, &[1], bytes_of(1), "more writes than were sent"),
            (Refused, 2, &[1], bytes_of(1), "refused"),
            (Done, 1, &[0], bytes_of(0), "misses the earlier"),
            (Unknown, 0, &[], 0, "misses the earlier"),
        ] {
            let history = [
                (Sent::between(0, 1, Done), Op::Write { number: 0, version: 1 }),
                (Sent::between(2, 3, second), Op::Write { number: 1, version: 2 }),
                (Sent::between(4, 5, Done), Op::Read { version, numbers: numbers.into(), bytes }),
            ];
            judge(&history).assert(words);
        }
        assert!(judge(&[]).gap.is_some());
    }
}
