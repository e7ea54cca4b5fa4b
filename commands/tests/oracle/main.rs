//! Runs seeded sequences of commands here and on a real Redis 7.2, and compares every reply, every
//! keyspace notification and the final contents. Each sequence then checks that `recreate` gives
//! Redis the same contents again, and that deleting all keys leaves no rows.
//!
//! A sequence writes format 5, or format 6, or changes between them. Some have [`large`] values.
//! Sequences on the deadlines of [`fields`] need Redis 8.8.
//!
//! | variable | meaning |
//! |---|---|
//! | `CHAINRING_REDIS` | the path of Redis 7.2; by default `.ci/redis` finds or installs one |
//! | `CHAINRING_ORACLE_SECONDS` | run for this long, instead of a fixed number of sequences |
//! | `CHAINRING_ORACLE_SEED` | the first seed; 0 by default |
#![cfg(unix)]

mod compare;
mod derived;
mod draw;
mod fields;
mod large;
mod ours;
mod redis;
mod thresholds;
mod value;

use chainring_commands::Level;
use chainring_commands::{all, recreate};
use compare::{RANDOM, normalize};
use draw::{Draw, Words, line, word};
use ours::Ours;
use redis::{Connection, Server};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use value::{Value, shown};

const SEQUENCES: u64 = 96;
const STEPS: usize = 200;

/// Each runs the command in its arguments, and converts the reply to Lua and back.
const SCRIPTS: [&str; 3] = [
    "return redis.call(unpack(ARGV))",
    "return redis.pcall(unpack(ARGV))",
    "redis.setresp(3) return redis.call(unpack(ARGV))",
];

/// A command, and the name of the command whose reply it gives.
type Named = (&'static str, Words);

/// The name of the command that differed, and how.
type Outcome = Result<(), (&'static str, String)>;

/// Takes the steps of the sequence with this seed.
type Steps = fn(&mut Sequence, u64) -> Outcome;

struct Sequence<'a> {
    ours: Ours,
    redis: Connection,
    subscriber: &'a mut Connection,
    draw: Draw,
    started: Instant,
    hashes: Vec<Vec<u8>>,
    history: Vec<String>,
    /// The notifications of keys that have expired here, and that Redis has not looked at since.
    still_due: BTreeSet<String>,
    /// The commands that have had a reply that is no error.
    succeeded: &'a mut BTreeSet<&'static str>,
}

impl Sequence<'_> {
    fn run(&mut self, seed: u64, steps: Steps) -> Outcome {
        let resp3 = seed / 8 % 2 == 1;
        self.ours.resp3 = resp3;
        self.ours.enable_notifications();
        self.redis.ask(&["HELLO", if resp3 { "3" } else { "2" }]);
        self.redis.ask(&["FLUSHALL"]);
        self.redis.ask(&["FUNCTION", "FLUSH"]);
        self.subscriber.messages();
        for script in SCRIPTS {
            let hash = self.redis.ask(&["SCRIPT", "LOAD", script]).leaves().remove(0);
            self.ours.scripts.push([&hash, script.as_bytes()].concat());
            self.hashes.push(hash);
        }
        steps(self, seed)?;
        self.finish()
    }

    fn mixed_steps(&mut self, seed: u64) -> Outcome {
        for step in 0..STEPS {
            let is_upgraded = match seed / 16 % 6 {
                0 => false,
                1 | 2 => true,
                3 => step % 50 > 0,
                4 => step >= STEPS / 2,
                // Nodes learn of the feature level at different times.
                _ => step > 20 && self.draw.one_in(2),
            };
            self.ours.level = if is_upgraded { Level::NEWEST } else { Level::ONE };
            if self.draw.is_large && step % 50 == 0 {
                for words in large::fill(&mut self.draw, seed) {
                    self.command(("fill", words))?;
                }
            }
            if self.draw.one_in(20) {
                self.ours.sweep();
            }
            // Ranges by name are defined only where all scores are equal.
            if step % 40 == 0 {
                self.command(("zadd", line("ZADD lex 0 '' 0 a 0 b 0 c 0 LONG3 0 LONG1 0 LONG2")))?;
            }
            self.step()?;
            if self.draw.one_in(3) {
                self.compare_messages()?;
                self.derived_step(seed)?;
            }
            self.compare_messages()?;
        }
        Ok(())
    }

    fn finish(&mut self) -> Outcome {
        self.transaction(Vec::new())?;
        self.compare_contents(false)?;
        self.history.push("(recreated)".into());
        self.recreate()?;
        self.compare_contents(true)?;
        self.command(("function", line("FUNCTION STATS")))?;
        self.ours.ask(&["FUNCTION", "FLUSH"]);
        let left = self.ours.flush();
        if left.is_empty() { Ok(()) } else { Err(("flush", format!("rows are left: {left:?}"))) }
    }

    fn step(&mut self) -> Outcome {
        match self.draw.below(100) {
            0 => {
                let db = u8::from(self.ours.db == 0 && self.draw.one_in(2));
                self.select(db);
            }
            1..5 => {
                let key = self.draw.key();
                self.note(&[word("WATCH"), key.clone()]);
                self.redis.ask(&[b"WATCH", &key[..]]);
                self.ours.watch(&key);
            }
            5..15 => {
                let steps = (0..self.draw.below(6)).map(|_| self.determined()).collect();
                return self.transaction(steps);
            }
            15..25 => {
                let named = self.determined();
                return self.command(named);
            }
            _ => {
                let (spec, words) = self.draw.command();
                return match RANDOM.iter().find(|(name, _)| *name == spec.name()) {
                    Some((name, listing)) => self.random(name, &words, listing),
                    None => self.command((spec.name(), words)),
                };
            }
        }
        Ok(())
    }

    /// A command that makes no random choice, sometimes inside a script.
    fn determined(&mut self) -> Named {
        let (spec, words) = self.draw.command();
        if RANDOM.iter().any(|(name, _)| *name == spec.name()) {
            return self.determined();
        }
        // Lua orders the items of RESP3's maps and sets by its hash table.
        let is_unordered = ["xinfo", "lcs", "xread"].iter().any(|it| spec.name().starts_with(it));
        let hash = self.draw.below(SCRIPTS.len() - usize::from(is_unordered));
        if self.draw.one_in(2) {
            return (spec.name(), words);
        }
        (spec.name(), [vec![word("EVALSHA"), self.hashes[hash].clone(), word("0")], words].concat())
    }

    fn select(&mut self, db: u8) {
        self.note(&line(&format!("SELECT {db}")));
        self.redis.ask(&["SELECT", &db.to_string()]);
        self.ours.db = db;
    }

    fn note(&mut self, words: &[Vec<u8>]) {
        self.history
            .push(words.iter().take(40).map(|word| shown(word)).collect::<Vec<_>>().join(" "));
    }

    fn compare(&mut self, name: &'static str, mut ours: Value, mut theirs: Value) -> Outcome {
        normalize(name, &mut ours, &mut theirs, self.started.elapsed().as_millis() as i64 + 1000);
        if ours != theirs {
            return Err((name, format!("here:  {ours:?}\nRedis: {theirs:?}")));
        }
        self.succeeded.extend((!ours.is_error()).then_some(name));
        Ok(())
    }

    fn command(&mut self, (name, words): Named) -> Outcome {
        // These can abort a transaction here and not in Redis, so no key stays watched. An
        // `XREADGROUP` that would block has created its consumer, so Redis has to run it too.
        if matches!(name, "xsetid" | "xgroup|destroy" | "bitfield" | "xreadgroup") {
            self.transaction(Vec::new())?;
        }
        let Some(ours) = self.ours.try_command(&words) else {
            // It would block, which it does not do in a transaction.
            return self.transaction(vec![(name, words)]);
        };
        self.note(&words);
        let theirs = self.redis.ask(&words);
        self.compare(name, ours, theirs)
    }

    fn transaction(&mut self, steps: Vec<Named>) -> Outcome {
        let (names, steps): (Vec<_>, Vec<_>) = steps.into_iter().unzip();
        let mut theirs = Value::Nil(0);
        for words in [&[line("MULTI")], &steps[..], &[line("EXEC")]].concat() {
            self.note(&words);
            theirs = self.redis.ask(&words);
        }
        let mut ours = self.ours.exec(&steps);
        if ours.items().len() != theirs.items().len() || ours.items().is_empty() {
            return self.compare("exec", ours, theirs);
        }
        let mut replies = names.into_iter().zip(ours.items().iter().zip(theirs.items()));
        replies.try_for_each(|(name, (a, b))| self.compare(name, a.clone(), b.clone()))
    }

    /// The reply must have the shape of Redis's, and only items that the key holds.
    fn random(&mut self, name: &'static str, words: &Words, listing: &str) -> Outcome {
        let mut listing = line(listing);
        if let Some(key) = words.get(1) {
            listing[1].clone_from(key);
        } else {
            self.delete_due_keys()?;
        }
        self.note(words);
        let (mut candidates, mut ours) = (self.redis.ask(&listing), self.ours.ask(words));
        normalize(name, &mut ours, &mut candidates, 0);
        let candidates = candidates.leaves();
        let chosen = if ours.is_error() { Vec::new() } else { ours.leaves() };
        let mut theirs = if name == "spop" {
            // Redis pops from a copy, and then loses the members that were popped here.
            self.redis.ask(&[b"COPY", &words[1][..], b"copy"]);
            let theirs = self.redis.ask(&[&line("SPOP copy"), &words[2..]].concat());
            self.redis.ask(&["DEL", "copy"]);
            self.redis.ask(&[&[word("SREM")], &words[1..2], &chosen].concat());
            self.subscriber.messages();
            self.ours.messages.clear();
            theirs
        } else {
            self.redis.ask(words)
        };
        if let Some(odd) = chosen.iter().find(|word| !candidates.contains(word)) {
            return Err((name, format!("{} is no candidate", shown(odd))));
        }
        ours.blank();
        theirs.blank();
        self.compare(name, ours, theirs)
    }

    /// Redis's `KEYS` leaves due keys in place, and `KEYS` here deletes them.
    fn delete_due_keys(&mut self) -> Outcome {
        self.command(("scan", line("SCAN 0 COUNT 1000")))
    }

    fn compare_messages(&mut self) -> Outcome {
        let shown = |messages: Vec<Words>| {
            let texts = messages.iter().map(|it| format!("{} {}", shown(&it[0]), shown(&it[1])));
            texts.partition::<Vec<_>, _>(|text| text.contains(":expired "))
        };
        let (expired, ours) = shown(std::mem::take(&mut self.ours.messages));
        let (also_expired, mut theirs) = shown(self.subscriber.messages());
        self.still_due.extend(expired);
        self.still_due.retain(|it| !also_expired.contains(it));
        // Redis says `del` of a due key that an empty result replaces.
        theirs.retain(|it| {
            ours.contains(it) || !self.still_due.remove(&it.replace(":del ", ":expired "))
        });
        if ours == theirs {
            return Ok(());
        }
        Err(("notifications", format!("here:  {ours:?}\nRedis: {theirs:?}")))
    }

    fn compare_contents(&mut self, is_recreated: bool) -> Outcome {
        for db in [0, 1] {
            self.select(db);
            self.delete_due_keys()?;
            self.command(("dbsize", line("DBSIZE")))?;
            for key in self.redis.ask(&["KEYS", "*"]).leaves() {
                let kind = self.redis.ask(&[b"TYPE", &key[..]]).leaves().remove(0);
                let whole: &[_] = match &kind[..] {
                    b"string" => &[("get", "GET key")],
                    b"list" => &[("lrange", "LRANGE key 0 -1")],
                    b"hash" => &[("hgetall", "HGETALL key")],
                    b"set" => &[("smembers", "SMEMBERS key")],
                    b"zset" => &[("zrange", "ZRANGE key 0 -1 WITHSCORES")],
                    // Pending entries that were deleted from the stream are not recreated.
                    _ if is_recreated => {
                        &[("xinfo", "XINFO STREAM key"), ("xrange", "XRANGE key - +")]
                    }
                    _ => &[("xinfo", "XINFO STREAM key FULL COUNT 0")],
                };
                for (name, text) in whole.iter().chain(&[("pexpiretime", "PEXPIRETIME key")]) {
                    let fill = |word| if word == b"key" { key.clone() } else { word };
                    self.command((name, line(text).into_iter().map(fill).collect()))?;
                }
            }
        }
        Ok(())
    }

    /// Replaces Redis's contents with those that `recreate` gives.
    fn recreate(&mut self) -> Outcome {
        self.redis.ask(&["FLUSHALL"]);
        self.redis.ask(&["FUNCTION", "FLUSH"]);
        let result = recreate(&self.ours.rows, |db, _, words| {
            // Redis has no command for a pending entry whose message was deleted.
            if words.starts_with(&[b"XGROUP", b"RESTORE"]) {
                return Ok(());
            }
            self.redis.ask(&["SELECT", &db.to_string()]);
            let reply = self.redis.ask(words);
            let words = || words.iter().map(|word| shown(word)).collect::<Vec<_>>();
            let refused = || std::io::Error::other(format!("{:?}: {reply:?}", words()));
            if reply.is_error() { Err(refused()) } else { Ok(()) }
        });
        result.map_err(|error| ("recreate", error.to_string()))
    }
}

fn number(variable: &str) -> Option<u64> {
    let text = std::env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} must be a number")))
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn replies_and_contents_are_those_of_redis() {
    let Some(server) = Server::start("replies", "7.2") else { return };
    let expected = draw::drawn().map(|it| it.name()).chain(thresholds::EXPECTED.split(", "));
    compare_sequences(&server, SEQUENCES, |it, seed| it.mixed_steps(seed), expected.collect());
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn fields_expire_as_in_redis() {
    let Some(server) = Server::start("fields", "8.8") else { return };
    let commands = all().filter(|it| it.group() == "hash" && draw::is_newer(it));
    let expected = commands.map(|it| it.name()).chain(fields::EXPECTED);
    compare_sequences(&server, 16, |it, seed| it.field_steps(seed), expected.collect());
}

/// Runs sequences, which together must reach the `expected` commands and [`thresholds`].
fn compare_sequences(server: &Server, sequences: u64, steps: Steps, mut expected: Vec<&str>) {
    let mut subscriber = server.connect();
    subscriber.ask(&["PSUBSCRIBE", "*"]);
    let first = number("CHAINRING_ORACLE_SEED").unwrap_or(0);
    let end = number("CHAINRING_ORACLE_SECONDS").map(|it| Instant::now() + Duration::from_secs(it));
    let goes_on = |seed: &u64| end.map_or(seed - first < sequences, |end| Instant::now() < end);
    let (mut succeeded, mut differences, mut count) = (BTreeSet::new(), BTreeMap::new(), 0);
    for seed in (first..).take_while(goes_on) {
        let mut sequence = Sequence {
            ours: Ours::at(Level::NEWEST),
            redis: server.connect(),
            subscriber: &mut subscriber,
            draw: Draw::new(seed).with_large_values(matches!(seed / 16 % 6, 2 | 3 | 5)),
            still_due: BTreeSet::new(),
            started: Instant::now(),
            hashes: Vec::new(),
            history: Vec::new(),
            succeeded: &mut succeeded,
        };
        if let Err((name, how)) = sequence.run(seed, steps) {
            let last = sequence.history[sequence.history.len().saturating_sub(8)..].join("\n  ");
            // `LCS` of long strings is beyond the limits here, which ends the sequence.
            if how.starts_with("here:  -TooLarge") && last.contains("lcs ") {
                continue;
            }
            println!("seed {seed} differs in {name}");
            differences
                .entry(name)
                .or_insert(format!("seed {seed}, {name}, after\n  {last}\n{how}"));
        }
        expected.retain(|it| !sequence.ours.shapes.contains(*it));
        count += sequence.history.len();
    }
    println!("{count} commands were compared");
    let differences: Vec<_> = differences.into_values().collect();
    assert!(differences.is_empty(), "{}", differences.join("\n\n"));
    expected.retain(|it| !succeeded.contains(it));
    assert!(end.is_some() || expected.is_empty(), "these were never reached: {expected:?}");
}

#[test]
#[cfg_attr(debug_assertions, ignore = "needs a tool: run `cargo test --release --workspace`")]
fn the_table_describes_commands_as_redis_does() {
    let Some(server) = Server::start("table", "7.2") else { return };
    let (mut redis, mut differences) = (server.connect(), BTreeSet::new());
    let text = |value: &Value| String::from_utf8_lossy(&value.leaves().join(&b' ')).into_owned();
    for spec in all().flat_map(|spec| std::iter::once(spec).chain(spec.subcommands())) {
        if draw::is_newer(spec) {
            continue;
        }
        let mut info = redis.ask(&["COMMAND", "INFO", spec.name()]);
        let mut docs = redis.ask(&["COMMAND", "DOCS", spec.name()]);
        let (info, docs) = (info.items()[0].items(), docs.items()[1].items());
        let theirs = [&info[1], &info[2], &info[3], &info[4], &info[5], &docs[3], &docs[5]];
        let theirs = theirs.map(text).join(" ");
        let (flags, (first, last, step)) = (spec.flags().collect::<Vec<_>>(), spec.key_range());
        let (arity, flags, since, group) =
            (spec.arity(), flags.join(" "), spec.since(), spec.group());
        let ours = format!("{arity} {flags} {first} {last} {step} {since} {group}");
        // Redis counts a shard channel as a key.
        if ours != theirs && spec.name() != "spublish" {
            differences.insert(format!("{}: `{ours}` here, `{theirs}` in Redis", spec.name()));
        }
    }
    for seed in 0..16 {
        let mut draw = Draw::new(seed);
        for (spec, words) in (0..200).map(|_| draw.command()) {
            let theirs = redis.ask(&[line("COMMAND GETKEYS"), words.clone()].concat());
            let slices: Vec<_> = words.iter().map(Vec::as_slice).collect();
            let ours: Words = spec.keys(&slices).map(|place| words[place].clone()).collect();
            // Redis also finds keys among words that the command then refuses.
            let is_malformed = |reply: Value| text(&reply).starts_with("ERR");
            let is_refused = ours.is_empty()
                && Ours::at(Level::NEWEST).try_command(&words).is_some_and(is_malformed);
            if !theirs.is_error() && !is_refused && ours != theirs.leaves() {
                let words: Vec<_> = words.iter().map(|word| shown(word)).collect();
                differences.insert(format!("{words:?} has the keys {theirs:?} in Redis"));
            }
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
}
