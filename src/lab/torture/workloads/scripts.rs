//! Scripts that compute for a long time between reading a counter and writing it.

use super::counters::{Op, Writes, count, keys};
use super::session::Session;
use super::{Finding, Outcome, Sent, described};
use std::collections::HashSet;

/// Its loop has 10 to 40 million rounds. It first touches enough data to be allowed that long.
const SCRIPT: &str = "local n = redis.call('INCRBY', KEYS[1], 0) \
    redis.call('SET', KEYS[1], string.rep('x', 2e5)) redis.call('GET', KEYS[1]) \
    for i = 1, (n % 4 + 1) * 1e7 do end \
    redis.call('SET', KEYS[1], n + 1) return n + 1";

/// Runs the client of a chain until the run ends.
pub fn run(session: Session<'_>, chain: u32) -> Vec<(Sent, Op)> {
    let key = &keys("computed", session.shared.chains)[chain as usize];
    count(session, chain, redis::cmd("EVAL").arg(SCRIPT).arg(1).arg(key), 4000)
}

/// Checks that each script took effect at most once, and that none was lost.
pub fn judge(history: &[(Sent, Op)]) -> Finding {
    let overwritten = Vec::from_iter(Writes::of(history).iter().map(Writes::overwritten));
    let (mut possible, mut seen) = (vec![0; overwritten.len()], HashSet::new());
    let mut violations = Vec::new();
    // A chain has one client, so its scripts are in the order in which they were sent.
    for this @ (sent, op) in history {
        let Op::Count { chain, value } = *op else { continue };
        possible[chain as usize] += u64::from(sent.outcome != Outcome::Refused);
        let Some(value) = value else { continue };
        let is_old = overwritten[chain as usize](value).is_some_and(|since| since < sent.began);
        if !seen.insert((chain, value)) || is_old {
            violations.push(format!("{} misses an earlier script", described(this)));
        } else if value > possible[chain as usize] {
            violations.push(format!("{} counts more scripts than were sent", described(this)));
        }
    }
    Finding {
        summary: format!("{} long scripts took effect once", seen.len()),
        violations,
        gap: seen.is_empty().then_some("no long script was answered"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::counters::counted;
    use super::*;

    #[test]
    fn a_script_counts_once() {
        for (value, words) in [(1, "misses"), (2, "misses"), (3, ""), (4, "more scripts")] {
            let open = (Sent::between(0, 1, Outcome::Unknown), Op::Count { chain: 0, value: None });
            judge(&[open, counted(2, 3, 2), counted(4, 5, value)]).assert(words);
        }
    }
}
