//! Merges the replies to the per-key parts of a split command.
//!
//! Each per-key part may have a different outcome. The merged error starts with `TRYAGAIN` only if
//! nothing was changed, and with `UNKNOWN` if something may have changed. It reports the number of
//! keys with each outcome.
//!
//! A read-only command is abandoned as soon as its reply is certain to be an error: when a key
//! cannot be read, or the values exceed the reply size limit.

use super::Kind;
use crate::resp::item::{UNAVAILABLE, UNKNOWN, content};
use chainring_commands::Reply;
use std::borrow::Cow;

const TOO_MUCH: &str = "ERR the reply would be too large; ask for fewer keys at once";

/// Accumulates the per-key replies of a split command.
pub(in crate::resp) struct Tally {
    kind: Kind,
    keys: usize,
    /// The number of keys whose reply is outstanding.
    missing: usize,
    /// The elements of the reply to `MGET`. `held` is their total size in bytes.
    values: Vec<Reply>,
    held: usize,
    /// How many keys `DEL` or `EXISTS` has found.
    found: usize,
    /// The number of keys that succeeded. The next three fields count the other outcomes.
    done: usize,
    refused: usize,
    unavailable: usize,
    unknown: usize,
    /// The error for the first key whose operation was refused.
    refusal: Option<Cow<'static, str>>,
    /// An error that becomes the command's reply regardless of the remaining keys.
    error: Option<Reply>,
}

impl Tally {
    pub fn new(kind: Kind, keys: usize) -> Self {
        let values = vec![Reply::Nil; if kind == Kind::Get { keys } else { 0 }];
        Tally {
            kind,
            keys,
            missing: keys,
            values,
            held: 0,
            found: 0,
            done: 0,
            refused: 0,
            unavailable: 0,
            unknown: 0,
            refusal: None,
            error: None,
        }
    }

    /// Records the reply for the key at `index`. The values may total at most `limit` bytes, but a
    /// single value is always accepted.
    pub fn take(&mut self, index: usize, reply: Reply, limit: usize) {
        self.missing -= 1;
        match reply {
            Reply::Error(_) if self.keys == 1 => self.give_up(reply),
            _ if reply == UNKNOWN => self.unknown += 1,
            _ if reply == UNAVAILABLE => self.unavailable += 1,
            Reply::Error(text) => {
                self.refused += 1;
                self.refusal.get_or_insert(text);
            }
            _ => {
                self.done += 1;
                let encoded = reply.as_encoded();
                self.found += usize::from(reply == Reply::Integer(1) || encoded == Some(b":1\r\n"));
                if let Some(value) = self.values.get_mut(index) {
                    *value = encoded.map(content).map(Reply::bulk_or_nil).unwrap_or(reply);
                    let before = self.held;
                    self.held += value.heap_bytes();
                    if before > 0 && self.held > limit {
                        self.give_up(Reply::error(TOO_MUCH));
                    }
                }
            }
        }
        if self.is_given_up() {
            (self.values, self.held) = (Vec::new(), 0);
        }
    }

    /// Makes `error` the command's reply, regardless of later per-key replies.
    pub fn give_up(&mut self, error: Reply) {
        self.error.get_or_insert(error);
        (self.values, self.held) = (Vec::new(), 0);
    }

    /// Records that `parts` of the per-key operations will not be sent.
    pub fn skip(&mut self, parts: usize) {
        self.missing -= parts;
    }

    /// Returns whether the command has already failed, so that its remaining keys need not be sent.
    pub fn is_given_up(&self) -> bool {
        self.error.is_some() || self.kind.is_read() && self.refused + self.unavailable > 0
    }

    /// Returns whether every key has been answered or skipped.
    pub fn is_whole(&self) -> bool {
        self.missing == 0
    }

    /// Returns the total size of the values collected so far.
    pub fn held(&self) -> usize {
        self.held
    }

    /// Builds the merged reply. Call this only after every key has been answered or skipped.
    pub fn reply(&mut self) -> Reply {
        let Tally { kind, keys, done, refused, unavailable, unknown, .. } = *self;
        if let Some(error) = self.error.take() {
            return error;
        }
        if done == keys {
            return match kind {
                Kind::Get => Reply::Array(std::mem::take(&mut self.values)),
                Kind::Exists | Kind::Delete => Reply::count(self.found),
                Kind::Set => Reply::OK,
            };
        }
        let text = if !kind.is_read() && done + unknown > 0 {
            let refusals = self.refusal.as_ref().map(|why| format!(" ({refused} refused: {why})"));
            format!(
                "UNKNOWN of {keys} keys: {done} carried out, {} not carried out, {unknown} \
                 unknown; read the keys before trying again{}",
                refused + unavailable,
                refusals.unwrap_or_default()
            )
        } else if let Some(why) = &self.refusal {
            format!("{why} ({refused} of {keys} keys; nothing was changed)")
        } else {
            format!(
                "TRYAGAIN no replica could answer before the deadline for {unavailable} of {keys} \
                 keys; nothing was changed"
            )
        };
        Reply::Error(text.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DONE: Reply = Reply::Integer(1);
    const ABSENT: Reply = Reply::Integer(0);
    const REFUSED: Reply = Reply::error("ERR a key is longer");

    fn value() -> Reply {
        Reply::encoded(b"*1\r\n$1\r\nv\r\n")
    }

    fn reply(kind: Kind, outcomes: &[Reply]) -> String {
        let mut tally = Tally::new(kind, outcomes.len());
        // Replies may arrive in any order, so feed them in reverse.
        for (index, outcome) in outcomes.iter().enumerate().rev() {
            assert!(!tally.is_whole());
            tally.take(index, outcome.clone(), 1 << 20);
        }
        assert!(tally.is_whole());
        match tally.reply() {
            Reply::Error(text) => text.into_owned(),
            reply => format!("{reply:?}"),
        }
    }

    /// Checks the merged reply for every combination of three outcomes.
    #[test]
    fn every_combination_says_what_was_changed_and_what_was_not() {
        let ends = [DONE, REFUSED, UNAVAILABLE, UNKNOWN];
        let all = (0..64).map(|n| [n % 4, n / 4 % 4, n / 16].map(|end: usize| &ends[end]));
        for outcomes in all.map(|outcomes| outcomes.map(Clone::clone)) {
            let count = |end: &Reply| outcomes.iter().filter(|outcome| *outcome == end).count();
            let (done, unknown) = (count(&DONE), count(&UNKNOWN));
            let (refused, away) = (count(&REFUSED), count(&UNAVAILABLE));
            for kind in [Kind::Delete, Kind::Set] {
                let message = reply(kind, &outcomes);
                let changed = done + unknown > 0;
                if done == 3 {
                    let whole = [r#"Integer(3)"#, r#"Simple("OK")"#];
                    assert!(whole.contains(&message.as_str()), "{message}");
                    continue;
                }
                assert_eq!(
                    message.contains("nothing was changed"),
                    !changed,
                    "{outcomes:?} {message}"
                );
                assert_eq!(message.starts_with("UNKNOWN "), changed, "{outcomes:?} {message}");
                let again = !changed && refused == 0;
                assert_eq!(message.starts_with("TRYAGAIN "), again, "{outcomes:?} {message}");
                if changed {
                    let counts = format!(
                        "of 3 keys: {done} carried out, {} not carried out, {unknown} unknown;",
                        refused + away
                    );
                    assert!(message.contains(&counts), "{outcomes:?} {message}");
                    let why = format!("({refused} refused: ERR a key is longer");
                    assert_eq!(message.contains(&why), refused > 0, "{outcomes:?} {message}");
                } else {
                    let which = if refused > 0 { refused } else { away };
                    assert!(
                        message.contains(&format!("{which} of 3 keys")),
                        "{outcomes:?} {message}"
                    );
                }
            }
        }
    }

    #[test]
    fn reads_of_several_keys_change_nothing() {
        for (outcomes, expected) in [
            (vec![DONE, ABSENT], "Integer(1)"),
            (vec![DONE; 3], "Integer(3)"),
            (
                vec![DONE, UNAVAILABLE],
                "TRYAGAIN no replica could answer before the deadline for 1 of 2 keys; nothing was \
                 changed",
            ),
            (
                vec![UNAVAILABLE, UNAVAILABLE, ABSENT],
                "TRYAGAIN no replica could answer before the deadline for 2 of 3 keys; nothing was \
                 changed",
            ),
        ] {
            assert_eq!(reply(Kind::Exists, &outcomes), expected);
            if expected.starts_with("TRYAGAIN") {
                assert_eq!(reply(Kind::Get, &outcomes), expected);
            }
        }
        assert!(reply(Kind::Get, &[value(), Reply::Nil]) == "Array([Bulk([118]), Nil])");
        assert_eq!(reply(Kind::Get, &[Reply::encoded(b"*1\r\n_\r\n")]), "Array([Nil])");
        assert_eq!(reply(Kind::Delete, &[ABSENT, DONE]), "Integer(1)");
        assert_eq!(reply(Kind::Delete, &[ABSENT]), "Integer(0)");
    }

    #[test]
    fn a_read_of_several_keys_ends_with_the_first_that_cannot_be_read() {
        let mut tally = Tally::new(Kind::Get, 60);
        tally.take(0, value(), 1 << 20);
        assert_eq!((tally.held(), tally.is_given_up()), (1, false));
        tally.take(2, UNAVAILABLE, 1 << 20);
        assert_eq!((tally.held(), tally.is_given_up()), (0, true));
        // Replies to parts that were already sent still arrive.
        tally.take(1, value(), 1 << 20);
        tally.skip(57);
        assert!(tally.is_whole() && tally.held() == 0);
        let away = "TRYAGAIN no replica could answer before the deadline for 1 of 60 keys; nothing was \
                    changed";
        assert_eq!(tally.reply(), Reply::error(away));
        // A write is not abandoned when one key fails: the other keys must still be written.
        let mut tally = Tally::new(Kind::Set, 60);
        tally.take(0, UNAVAILABLE, 1 << 20);
        assert!(!tally.is_given_up());
    }

    #[test]
    fn one_key_keeps_its_own_words() {
        let unknown = "UNKNOWN the operation may or may not have happened: its outcome was not \
                       known before the deadline";
        let away = "TRYAGAIN no replica could answer before the deadline; nothing was changed";
        for kind in [Kind::Delete, Kind::Set] {
            assert_eq!(reply(kind, &[UNKNOWN]), unknown);
            assert_eq!(reply(kind, &[UNAVAILABLE]), away);
        }
        assert_eq!(reply(Kind::Get, &[UNAVAILABLE]), away);
        assert_eq!(reply(Kind::Exists, &[UNAVAILABLE]), away);
    }

    #[test]
    fn values_beyond_the_bound_are_dropped_at_once_and_a_count_holds_none() {
        let answer = || Reply::bulk(vec![b'x'; 600]);
        let mut tally = Tally::new(Kind::Get, 100);
        tally.take(0, answer(), 1000);
        assert_eq!((tally.held(), tally.is_given_up()), (600, false));
        tally.take(1, answer(), 1000);
        assert_eq!((tally.held(), tally.is_given_up()), (0, true));
        tally.skip(98);
        assert!(tally.is_whole());
        assert_eq!(tally.reply(), Reply::error(TOO_MUCH));
        let mut tally = Tally::new(Kind::Exists, 3);
        for at in 0..3 {
            tally.take(at, DONE, 1000);
            assert_eq!(tally.held(), 0);
        }
        assert_eq!(tally.reply(), Reply::Integer(3));
    }
}
