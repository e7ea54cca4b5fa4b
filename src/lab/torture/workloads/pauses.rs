//! Small writes to each chain, which measure for how long it acknowledges none.

use super::counters::{Op, Writes, count, keys};
use super::session::Session;
use super::{Finding, Sent};
use redis::Cmd;

/// The number of clients for each chain. One alone might wait at a paused node.
pub const CLIENTS: u64 = 3;

/// Runs a client until the run ends.
pub fn run(session: Session<'_>, place: u32) -> Vec<(Sent, Op)> {
    let (chain, keys) = (place % session.shared.chains, keys("small", session.shared.chains));
    count(session, chain, &Cmd::incr(&keys[chain as usize], 1), 100)
}

/// Finds the longest pause, and those of more than `limit` seconds.
pub fn judge(history: &[(Sent, Op)], limit: Option<u32>) -> Finding {
    let (writes, mut pauses) = (Writes::of(history), Vec::new());
    let began = || history.iter().map(|(sent, _)| sent.began);
    let (start, end) = (began().min(), began().max());
    for (chain, writes) in (1..).zip(&writes) {
        let times = start.into_iter().chain(writes.0.iter().map(|(sent, _)| sent.ended)).chain(end);
        let times = Vec::from_iter(times.map(|nanos| nanos as f64 / 1e9));
        pauses.extend(times.windows(2).map(|pair| (pair[1] - pair[0], pair[0], chain)));
    }
    pauses.sort_by(|one, other| other.0.total_cmp(&one.0));
    let describe = |(length, from, chain): &(f64, f64, u32)| {
        format!("chain {chain} acknowledged no write for {length:.1} s, from {from:.1} s on")
    };
    let too_long = pauses.iter().take_while(|it| limit.is_some_and(|limit| it.0 > limit.into()));
    let has_none = writes.is_empty() || writes.iter().any(|it| it.0.is_empty());
    Finding {
        summary: format!("at worst, {}", pauses.first().map(describe).unwrap_or_default()),
        violations: too_long.map(describe).collect(),
        gap: has_none.then_some("a chain has acknowledged no write"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Outcome, counters::counted};
    use super::*;

    #[test]
    fn a_pause_counts_also_at_the_start_and_if_it_never_ends() {
        let mut history = vec![counted(0, 1000, 1), counted(1000, 3500, 2)];
        assert!(judge(&history, None).summary.contains("for 2.5 s, from 1.0 s on"));
        judge(&history, Some(2)).assert("for 2.5 s");
        judge(&history, Some(3)).assert("");
        let open = Op::Count { chain: 0, value: None };
        history.push((Sent::between(7500, 8000, Outcome::Unknown), open));
        judge(&history, Some(3)).assert("for 4.0 s");
        judge(&[counted(0, 9000, 1)], Some(3)).assert("for 9.0 s, from 0.0 s on");
    }
}
