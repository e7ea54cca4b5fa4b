//! Steps on the deadlines of a hash's fields.

use crate::draw::{Words, line, word};
use crate::{Outcome, STEPS, Sequence, large};
use chainring_commands::Level;
use chainring_commands::lookup;
use std::time::Duration;

/// The [shapes](crate::thresholds) that a run must reach.
pub const EXPECTED: [&str; 4] =
    ["expiring hash 0", "expiring hash 1", "expiring hash 2", "mixed expiring hash"];

/// `FIELDS` gets its number and its fields afterwards.
const LINES: &[&str] = &[
    "<HEXPIRE key seconds|HPEXPIRE key milliseconds> [NX|XX|GT|LT] FIELDS",
    "HEXPIREAT key 1|4102444800|4202444800|4202444801 [NX|XX|GT|LT] FIELDS",
    "HPEXPIREAT key unix [NX|XX|GT|LT] FIELDS",
    "HTTL|HPTTL|HEXPIRETIME|HPEXPIRETIME key FIELDS",
    "HTTL|HPTTL|HPERSIST|HGETDEL key FIELDS",
    "HGETEX key [EX seconds|PX milliseconds|PXAT unix|PERSIST] FIELDS",
    "HSETEX key [FNX|FXX] [EX seconds|PX milliseconds|PXAT unix|KEEPTTL] FIELDS",
    "HSET key field value [field value ...]",
    "<HSETNX key field value|HINCRBY key field 1|HDEL key field|HLEN key|HGET key field>",
    "<COPY key key [REPLACE]|RENAMENX key key|EXPIRE key seconds|PERSIST key>",
];

impl Sequence<'_> {
    pub fn field_steps(&mut self, seed: u64) -> Outcome {
        (self.draw.group, self.draw.is_large) = ("hash", seed % 2 == 1);
        for step in 0..STEPS {
            if self.draw.is_large && step % 100 == 0 {
                self.ours.level = if self.draw.one_in(2) { Level::NEWEST } else { Level::ONE };
                for words in large::fill(&mut self.draw, 3) {
                    self.command(("fill", words))?;
                }
            }
            self.ours.level = Level::NEWEST;
            let syntax = LINES[self.draw.below(LINES.len())];
            let words = self.with_fields(syntax);
            self.command((lookup(&words[0]).expect("a command").name(), words))?;
            self.compare_messages()?;
            if step % 50 == 49 {
                self.let_fields_expire()?;
                self.compare_deadlines()?;
            }
        }
        self.recreate()?;
        self.compare_deadlines()
    }

    fn with_fields(&mut self, syntax: &str) -> Words {
        let mut words = Words::new();
        self.draw.sequence(syntax, &mut words);
        if syntax.ends_with("FIELDS") {
            let most = if self.draw.is_large && self.draw.one_in(4) { 300 } else { 4 };
            let count = 1 + self.draw.below(most);
            words.push(word(&count.to_string()));
            let each = if words[0] == b"HSETEX" { "field value " } else { "field " };
            self.draw.sequence(&each.repeat(count), &mut words);
        }
        words
    }

    /// Redis deletes only the due fields that a command names, so this names all of them.
    fn let_fields_expire(&mut self) -> Outcome {
        let words = self.with_fields("HPEXPIRE key 1 FIELDS");
        let read = [&[word("HMGET")], &words[1..2], &words[5..]].concat();
        let has_one_field = self.redis.ask(&[b"HKEYS", &words[1][..]]).items().len() == 1;
        self.command(("hpexpire", words))?;
        std::thread::sleep(Duration::from_millis(3));
        self.command(("hmget", read))?;
        // If a hash's only field is due, Redis's `HMGET` says only `del`.
        if has_one_field && self.ours.messages.last().is_some_and(|it| it[0].ends_with(b":del")) {
            self.ours.messages.retain(|it| !it[0].ends_with(b":hexpired"));
        }
        self.compare_messages()
    }

    fn compare_deadlines(&mut self) -> Outcome {
        for key in ["h1", "h2"] {
            let fields = [self.redis.ask(&["HKEYS", key]).leaves(), line("absent")].concat();
            let start = line(&format!("HPEXPIRETIME {key} FIELDS {}", fields.len()));
            self.command(("hpexpiretime", [start, fields].concat()))?;
        }
        Ok(())
    }
}
