//! Scripts that publish each value of a counter in each chain, and subscribers that get them.

use super::counters::{Op, SECOND, Writes, count, keys};
use super::listener::Listener;
use super::session::{Session, number};
use super::{Finding, Sent, described};
use redis::Value;

/// How late a message of the first chain may be at a subscriber that stays open. A node takes 10 s
/// to give up on that chain, not counting the time for which it is paused.
const MAX_DELAY: u64 = 20 * SECOND;

const SCRIPT: &str = "local n = redis.call('INCR', KEYS[1]) \
    redis.call('PUBLISH', KEYS[1], n) return n";

/// Runs a client until the run ends. The first ones publish, one through each chain.
pub fn run(mut session: Session<'_>, place: u32) -> Vec<(Sent, Op)> {
    let (keys, mut history) = (keys("published", session.shared.chains), Vec::new());
    if let Some(key) = keys.get(place as usize) {
        return count(session, place, redis::cmd("EVAL").arg(SCRIPT).arg(1).arg(key), 60);
    }
    while session.goes_on() {
        let chain = session.dice.below(keys.len() as u64) as u32;
        history.extend(listen(&mut session, chain, &keys[chain as usize]));
        session.pause(100);
    }
    history
}

/// Uses one connection until it fails, or for up to a minute.
fn listen(session: &mut Session<'_>, chain: u32, channel: &str) -> Option<(Sent, Op)> {
    let mut listener = Listener::connect(session)?;
    let (sent, _) = listener.ask(redis::cmd("SUBSCRIBE").arg(channel))?;
    let (mut until, end) = (sent.ended, sent.ended + session.dice.below(3 * MAX_DELAY));
    while session.goes_on()
        && until < end
        && let Some((ping, _)) = listener.ask(&redis::cmd("PING"))
    {
        until = ping.began;
        session.pause(200);
    }
    let value = |push: &Vec<Value>| push.last().and_then(number).unwrap_or(0);
    Some((sent, Op::Listen { chain, values: listener.pushes.iter().map(value).collect(), until }))
}

/// Checks that a subscriber gets exactly the messages since its subscription, in order. Only those
/// of the first chain have a deadline. One message at any subscriber makes the run conclusive, so a
/// pass does not show that every chain has delivered.
pub fn judge(history: &[(Sent, Op)]) -> Finding {
    let (writes, mut violations, mut heard) = (Writes::of(history), Vec::new(), 0);
    for this @ (sent, op) in history {
        let Op::Listen { chain, values, until } = op else { continue };
        heard += values.len();
        let jump = values.windows(2).find(|pair| pair[1] != pair[0] + 1);
        let wrong = |(write, value): &(Sent, u64)| {
            let is_heard = values.binary_search(value).is_ok();
            let is_due =
                values.last() > Some(value) || *chain == 0 && write.ended + MAX_DELAY < *until;
            if is_heard {
                (write.ended < sent.began).then(|| format!("got the earlier message {value}"))
            } else {
                (is_due && write.began > sent.ended).then(|| format!("misses message {value}"))
            }
        };
        let what = jump.map(|pair| format!("got message {} after {}", pair[1], pair[0]));
        let what = what.or_else(|| writes[*chain as usize].0.iter().find_map(wrong));
        violations.extend(what.map(|what| format!("{} {what}", described(this))));
    }
    Finding {
        summary: format!("{heard} messages arrived with no gap and no repeat"),
        violations,
        gap: (heard == 0).then_some("no message has arrived"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Outcome, counters::counted};
    use super::*;

    #[test]
    fn a_subscriber_gets_each_later_message_once_and_in_time() {
        for (values, seconds, words) in [
            (&[2, 3][..], 21, ""),
            (&[2], 20, ""),
            (&[2], 21, "misses message 3"),
            (&[3], 1, "misses message 2"),
            (&[2, 4], 1, "4 after 2"),
            (&[2, 2], 1, "2 after 2"),
            (&[1, 2], 1, "earlier message 1"),
        ] {
            let op = Op::Listen { chain: 0, values: values.into(), until: seconds * SECOND };
            let listen = (Sent::between(2, 3, Outcome::Done), op);
            judge(&[counted(0, 1, 1), listen, counted(4, 5, 2), counted(6, 7, 3)]).assert(words);
        }
        assert!(judge(&[]).gap.is_some());
    }
}
