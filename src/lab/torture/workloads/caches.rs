//! Clients that cache a counter of each chain with `CLIENT TRACKING`, while others increment it.

use super::counters::{Op, SECOND, Writes, count, keys};
use super::listener::Listener;
use super::session::{Session, number};
use super::{Finding, Sent, described};
use redis::{Cmd, Value};
use std::cell::Cell;
use std::collections::HashMap;

/// How long a cache may be stale, by docs/operating/caching.md.
const MAX_STALE: u64 = 6 * SECOND;

/// Runs a client until the run ends. The first ones write, one to each chain.
pub fn run(mut session: Session<'_>, place: u32) -> Vec<(Sent, Op)> {
    let (keys, mut history) = (keys("cached", session.shared.chains), Vec::new());
    if let Some(key) = keys.get(place as usize) {
        return count(session, place, &Cmd::incr(key, 1), 400);
    }
    while session.goes_on() {
        cache(&mut session, &keys, &mut history);
        session.pause(100);
    }
    history
}

/// Uses one connection until it fails. After a reply that takes a second, the cache is kept but not
/// sampled for half a second: the node may have been frozen, and notices that at its next poll.
fn cache(session: &mut Session<'_>, keys: &[String], history: &mut Vec<(Sent, Op)>) -> Option<()> {
    let sample_from = Cell::new(0);
    let ask = |listener: &mut Listener<'_>, command: &Cmd| {
        listener.ask(command).inspect(|(sent, _)| {
            if sent.ended - sent.began >= SECOND {
                sample_from.set(sent.ended + SECOND / 2);
            }
        })
    };
    let (listener, mut cached) = (&mut Listener::connect(session)?, vec![None; keys.len()]);
    let mode = session.dice.pick(&[&[][..], &["BCAST", "PREFIX", "cached:"]]);
    ask(listener, redis::cmd("CLIENT").arg(&["TRACKING", "ON"]).arg(mode))?;
    let writes = session.dice.below(2) == 0;
    while session.goes_on() {
        let at = session.dice.below(keys.len() as u64) as usize;
        if writes && session.dice.below(10) == 0 {
            let (sent, reply) = ask(listener, &Cmd::incr(&keys[at], 1))?;
            history.push((sent, Op::Count { chain: at as u32, value: number(&reply) }));
        }
        let (sent, _) = ask(listener, &redis::cmd("PING"))?;
        invalidate(listener, keys, &mut cached);
        if let Some(value) = cached[at] {
            if sent.began >= sample_from.get() {
                history.push((sent, Op::Cached { chain: at as u32, value }));
            }
        } else {
            let (_, reply) = ask(listener, &Cmd::get(&keys[at]))?;
            invalidate(listener, keys, &mut cached);
            cached[at] = Some(number(&reply).unwrap_or(0));
        }
        session.pause(60);
    }
    Some(())
}

fn invalidate(listener: &mut Listener<'_>, keys: &[String], cached: &mut [Option<u64>]) {
    for named in listener.pushes.drain(..).flatten() {
        for (key, value) in keys.iter().zip(&mut *cached) {
            let key = Value::BulkString(key.as_bytes().into());
            value.take_if(|_| !matches!(&named, Value::Array(named) if !named.contains(&key)));
        }
    }
}

/// Checks that no cache is stale for too long, or lacks its client's own write.
pub fn judge(history: &[(Sent, Op)]) -> Finding {
    let overwritten = Vec::from_iter(Writes::of(history).iter().map(Writes::overwritten));
    let (mut own, mut violations, mut hits, mut longest) = (HashMap::new(), Vec::new(), 0, 0);
    for this @ (sent, op) in history {
        if let Op::Count { chain, value: Some(value) } = op {
            own.insert((sent.process, chain), value);
        }
        let Op::Cached { chain, value } = op else { continue };
        let since = overwritten[*chain as usize](*value);
        let stale = since.map_or(0, |since| sent.began.saturating_sub(since));
        (hits, longest) = (hits + usize::from(since.is_some()), longest.max(stale));
        if stale > MAX_STALE {
            violations.push(format!("{} is stale by {:.1} s", described(this), stale as f64 / 1e9));
        } else if own.get(&(sent.process, chain)) > Some(&value) {
            violations.push(format!("{} misses its client's own write", described(this)));
        }
    }
    let longest = longest as f64 / 1e9;
    Finding {
        summary: format!("{hits} reads of caches were stale by at most {longest:.1} s"),
        violations,
        gap: (hits == 0).then_some("no cached value was overwritten"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Outcome, counters::counted};
    use super::*;

    #[test]
    fn a_cache_is_stale_only_briefly_and_never_by_its_own_write() {
        for (process, at, value, words) in
            [(1, 6020, 1, ""), (1, 6021, 1, "stale by"), (0, 9000, 2, ""), (0, 40, 1, "own write")]
        {
            let sent = Sent { process, ..Sent::between(at, at + 1, Outcome::Done) };
            let hit = (sent, Op::Cached { chain: 0, value });
            judge(&[counted(0, 30, 1), counted(10, 20, 2), hit]).assert(words);
        }
        assert!(judge(&[]).gap.is_some());
    }
}
