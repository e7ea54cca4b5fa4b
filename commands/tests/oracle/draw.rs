//! Draws commands from the syntax lines of the table, with edge values and mistakes.
//!
//! No drawn command depends on the exact time: deadlines are long past or hours away, and relative
//! ones are hours apart.

use crate::{derived, large};
use chainring_commands::{Spec, all};

pub type Words = Vec<Vec<u8>>;

/// Commands that a node answers itself, that differ on purpose, or that are drawn in another way.
const LEFT_OUT: &str = "flushdb flushall swapdb select wait waitaof publish spublish dbsize \
    object|encoding object|refcount object|idletime object|freq memory|usage";

/// Syntax lines that lead to more replies that are no errors, or avoid what depends on the clock or
/// on the nodes of Redis's streams.
const SYNTAX: &[(&str, &str)] = &[
    ("set", "key value [NX|XX] [GET] [EX seconds|PX milliseconds|EXAT unix|PXAT unix|KEEPTTL]"),
    ("setbit", "key offset bit"),
    ("setrange", "key offset value"),
    ("incrbyfloat", "key float"),
    ("hincrbyfloat", "key field float"),
    ("zincrby", "key score member"),
    (
        "bitfield",
        "key [GET encoding bits|SET encoding bits int|INCRBY encoding bits int|\
         OVERFLOW WRAP|OVERFLOW SAT|OVERFLOW FAIL ...]",
    ),
    ("bitfield_ro", "key [GET encoding bits ...]"),
    ("scan", "0 COUNT 1000 [MATCH pattern] [TYPE type]"),
    ("hscan", "key 0 COUNT 1000 [MATCH pattern]"),
    ("sscan", "key 0 COUNT 1000 [MATCH pattern]"),
    ("zscan", "key 0 COUNT 1000 [MATCH pattern]"),
    (
        "zrange",
        "key <start stop|min max BYSCORE|start stop> [REV] [LIMIT start count] [WITHSCORES]",
    ),
    ("zrangestore", "key key <start stop|min max BYSCORE> [REV] [LIMIT start count]"),
    ("zrangebylex", "lexkey lex lex [LIMIT start count]"),
    ("zrevrangebylex", "lexkey lex lex [LIMIT start count]"),
    ("zlexcount", "lexkey lex lex"),
    ("zremrangebylex", "lexkey lex lex"),
    ("xadd", "key [NOMKSTREAM] [MAXLEN count|MINID = id] newid field value [field value ...]"),
    ("xtrim", "key <MAXLEN count|MAXLEN = count|MINID id> [LIMIT count]"),
    ("xrange", "key bound bound [COUNT count]"),
    ("xrevrange", "key bound bound [COUNT count]"),
    ("xread", "[COUNT count] [BLOCK count] STREAMS <key from|key key from from>"),
    (
        "xreadgroup",
        "GROUP group consumer [COUNT count] [BLOCK count] [NOACK] \
         STREAMS <key next|key key next next>",
    ),
    ("xgroup|create", "key group from [MKSTREAM] [ENTRIESREAD count]"),
    ("xgroup|setid", "key group from [ENTRIESREAD count]"),
    ("xsetid", "key id [ENTRIESADDED offset] [MAXDELETEDID id]"),
    ("xpending", "key group [[IDLE idle] bound bound count [consumer]]"),
    (
        "xclaim",
        "key group consumer idle id [id ...] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]",
    ),
    ("xautoclaim", "key group consumer idle bound [COUNT count] [JUSTID]"),
];

/// Whether Redis 7.2 gives a wrong answer because a number overflows: `LSET` cuts its index to 32
/// bits, `OVERFLOW SAT` takes a number near the least of 64 bits for too large, and a stream's
/// counters turn negative.
fn overflows_in_redis(name: &str, words: &Words) -> bool {
    let has = |wanted: &str| words.iter().any(|word| word == wanted.as_bytes());
    let is_huge = |word: &Vec<u8>| word.len() >= 19 && word.last().is_some_and(u8::is_ascii_digit);
    match name {
        "lset" => words.get(2).is_some_and(is_huge),
        "bitfield" => has("SAT") && has("-9223372036854775808"),
        _ => words.windows(2).any(|pair| pair[0].starts_with(b"ENTRIES") && is_huge(&pair[1])),
    }
}

const VALUES: &str = "a b c d a b c d ab abc ohmytext mynewtext '' 0 1 -1 10 1.5 007 \
    9223372036854775807 -9223372036854775808 \u{0}\u{7ff} LONG1 LONG2 LONG3";
const SCORES: &str = "0 1 1 2 3 -1 -0 1.5 0.1 1e20 1e-7 123456789012345678 inf -inf 0x10 5e-324";
const FLOATS: &str = "1 -1 0.1 0.2 1000.1 1e17 1e-17 5e-18 -0 3.0e3 .5 1. 0x1.8p1 1e400 1e4932 inf";
const SMALL: &str = "0 1 2 3 -1 -2 -3 0 1 2 -1 7 100 -100";
const INTEGERS: &str = "0 1 -1 5 100 127 128 -129 255 9223372036854775807 -9223372036854775808";
const MISTAKES: &str = "'' x -1 0 1.5 nan 9223372036854775807 -9223372036854775808 +1 NX";

/// The words for which a placeholder stands.
fn pool(name: &str) -> &'static str {
    match name {
        "value" | "element" | "pivot" | "member" | "field" | "message" => VALUES,
        "score" => SCORES,
        "min" | "max" => "-inf +inf -inf +inf 0 1 2 (1 (2 (0 1.5 -1 (inf 3",
        "lex" => "- + - + [a (a [b (c [d [ ( [LONG2 (LONG1 (LONG2",
        "float" => FLOATS,
        "int" | "increment" | "decrement" => INTEGERS,
        "start" | "stop" | "end" | "index" | "rank" => SMALL,
        "count" | "length" | "len" | "limit" | "min-match-len" => "0 1 1 2 2 3 10 -1 -3",
        "offset" => "0 1 2 7 8 9 30 100",
        "bits" => "0 1 7 8 13 64 #0 #1 #2",
        "bit" => "0 1",
        "encoding" => "i1 u1 i5 u8 i8 u31 i63 u63 i64",
        "timeout" => "0 0.1 1",
        "unix" | "unix-time-seconds" | "unix-time-milliseconds" => "1 4102444800000 4202444800499",
        "db" | "destination-db" => "0 1 0 1 16",
        "pattern" => "* a* ? [a-c]* *1 [^a] \\a",
        "type" => "string list hash set zset stream ZSET other",
        "id" => "1 1-1 2 2-1 3 3-1 4 5 6 7 0 9-9",
        "bound" => "- + - + - + 1 2 3-1 5 (1-1 (3 (0-0 9",
        "from" => "0 0 $ 1 2-1 4",
        "next" => "> > > > 0 2",
        "group" => "g g g g g h LONG1",
        "consumer" => "c c d LONG2",
        "idle" => "0 0 0 99999999999999",
        _ => panic!("the generator has no words for the placeholder `{name}`"),
    }
}

/// The keys of a group of commands. The first letter stands for the type that they mostly have.
fn keys_of(group: &str) -> &'static str {
    match group {
        "string" | "bitmap" => "a1 a1 a2 '' aLONG1 aLONG2",
        "list" => "l1 l1 l2 lLONG1",
        "hash" => "h1 h1 h2",
        "set" => "s1 s1 s2 s3",
        "sorted-set" => "z1 z1 z1 z2 z2 s1",
        "stream" => "x1 x1 x1 x2",
        _ => "a1 a2 '' aLONG1 l1 l2 lLONG1 h1 h2 s1 s2 z1 z2 x1 x2",
    }
}

/// Long words share more than the prefix under which they are stored.
pub fn word(text: &str) -> Vec<u8> {
    text.replace("''", "").replace("LONG", &"w".repeat(520)).into_bytes()
}

pub fn line(text: &str) -> Words {
    text.split_whitespace().map(word).collect()
}

pub struct Draw {
    state: u64,
    /// The commands to draw from. Some are there several times.
    specs: Vec<&'static Spec>,
    pub group: &'static str,
    /// The relative deadlines and the stream ids that have been drawn.
    deadlines: u64,
    ids: u64,
    /// Whether the words suit [`large`] values.
    pub is_large: bool,
}

/// Says whether Redis 7.2 lacks a command.
pub fn is_newer(spec: &Spec) -> bool {
    spec.since() >= "7.4" || spec.since().is_empty()
}

/// The commands and subcommands that are drawn.
pub fn drawn() -> impl Iterator<Item = &'static Spec> {
    let specs = all().flat_map(|spec| match spec.subcommands() {
        [] => std::slice::from_ref(spec),
        subcommands => subcommands,
    });
    specs.filter(|spec| !is_newer(spec)).filter(|spec| {
        let is_left_out = LEFT_OUT.split_whitespace().any(|name| name == spec.name());
        !is_left_out && spec.group() != "scripting" && !spec.name().ends_with("|help")
    })
}

impl Draw {
    /// Each seed favors one group of commands, so that its keys grow.
    pub fn new(seed: u64) -> Draw {
        let groups = ["string", "bitmap", "list", "hash", "set", "sorted-set", "stream", "generic"];
        let favored = groups[seed as usize % groups.len()];
        let adding = "set rpush lpush hset sadd zadd xadd xgroup|create xreadgroup";
        let copies = |spec: &'static Spec| {
            let adds = adding.split(' ').any(|name| name == spec.name());
            let weight = if spec.group() == favored { 20 } else { 1 };
            std::iter::repeat_n(spec, weight * if adds { 5 } else { 1 })
        };
        let specs = drawn().filter(|it| !derived::is_derived(it)).flat_map(copies).collect();
        Draw { state: seed, specs, group: "", deadlines: 0, ids: 0, is_large: false }
    }

    pub fn with_large_values(mut self, is_large: bool) -> Draw {
        // `LCS` of long strings is beyond the limits, and the pages of a large collection differ.
        self.specs
            .retain(|it| !is_large || !["lcs", "hscan", "sscan", "zscan"].contains(&it.name()));
        Draw { is_large, ids: if is_large { large::ENTRIES as u64 } else { 0 }, ..self }
    }

    pub fn below(&mut self, bound: usize) -> usize {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ self.state >> 31).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        (mixed >> 33) as usize % bound
    }

    pub fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    fn pick(&mut self, pool: &str) -> Vec<u8> {
        let words: Vec<_> = pool.split_whitespace().collect();
        word(words[self.below(words.len())])
    }

    pub fn key(&mut self) -> Vec<u8> {
        let group = if self.one_in(15) { "" } else { self.group };
        self.pick(keys_of(group))
    }

    /// A command with a number of words that fits its arity.
    pub fn command(&mut self) -> (&'static Spec, Words) {
        let at = self.below(self.specs.len());
        let spec = self.specs[at];
        let special = SYNTAX.iter().find(|(name, _)| *name == spec.name());
        let syntax = special.map_or(spec.syntax(), |(_, syntax)| syntax);
        self.group = spec.group();
        let mut words: Words = spec.name().split('|').map(word).collect();
        let names = words.len();
        self.sequence(&syntax.replace("WEIGHTS weight ...", "WEIGHTS"), &mut words);
        if let Some(at) = words.iter().position(|word| word == b"numkeys") {
            let is_key = |word: &&Vec<u8>| !word.first().is_some_and(u8::is_ascii_uppercase);
            let keys = words[at + 1..].iter().take_while(is_key).count();
            words[at] = word(&keys.to_string());
            if let Some(at) = words.iter().position(|word| word == b"WEIGHTS") {
                words.splice(at + 1..at + 1, (0..keys).map(|_| self.pick(SCORES)));
            }
        }
        if self.one_in(8) {
            let mut mistaken = words.clone();
            // Another cursor or count would select a page, and pages differ.
            let page = words.iter().position(|word| word == b"1000").map(|at| at + 1);
            self.mistake(&mut mistaken, page.unwrap_or(names));
            let (least, count) = (spec.arity().unsigned_abs() as usize, mistaken.len());
            if count == least || (spec.arity() < 0 && count > least) {
                words = mistaken;
            }
        }
        if overflows_in_redis(spec.name(), &words) { self.command() } else { (spec, words) }
    }

    fn mistake(&mut self, words: &mut Words, from: usize) {
        let at = from + self.below(words.len() - from + 1);
        match self.below(4) {
            0 => words.truncate(at),
            1 => words.extend_from_within(at..),
            _ if at == words.len() => words.push(self.pick(MISTAKES)),
            _ => words[at] = self.pick(MISTAKES),
        }
    }

    /// `[a b|c]` is optional, `<a b|c>` is not, and `...` at the end of either repeats it.
    pub fn sequence(&mut self, syntax: &str, words: &mut Words) {
        for part in split(syntax, ' ').into_iter().filter(|part| !part.is_empty()) {
            if part.len() > 1 && part.starts_with(['[', '<']) {
                let inner = &part[1..part.len() - 1];
                let repeated = inner.strip_suffix("...");
                let times = match (repeated, part.starts_with('[')) {
                    (Some(_), _) => self.below(4),
                    (None, true) => usize::from(self.below(5) < 2),
                    (None, false) => 1,
                };
                for _ in 0..times {
                    let choices = split(repeated.unwrap_or(inner), '|');
                    let choice = choices[self.below(choices.len())];
                    self.sequence(choice, words);
                }
            } else {
                let choices = split(part, '|');
                let choice = choices[self.below(choices.len())];
                words.push(self.placeholder(choice));
            }
        }
    }

    fn placeholder(&mut self, name: &str) -> Vec<u8> {
        if self.is_large
            && !self.one_in(4)
            && let Some(text) = large::placeholder(self, name)
        {
            return text.into_bytes();
        }
        match name {
            _ if name == "numkeys" || !name.starts_with(char::is_lowercase) => word(name),
            "key" | "key1" | "key2" | "newkey" | "source" | "destination" | "destkey" => self.key(),
            "lexkey" => word("lex"),
            "seconds" | "milliseconds" => {
                self.deadlines += 1;
                let hours = 1 + self.deadlines * 389 % 1009;
                word(&(hours * if name == "seconds" { 3600 } else { 3_600_000 }).to_string())
            }
            "newid" => {
                self.ids += self.below(2) as u64;
                let sequence = ["-*", "-*", "-*", "-1", ""][self.below(5)];
                word(&format!("{}{sequence}", self.ids))
            }
            _ => derived::placeholder(self, name).map_or_else(|| self.pick(pool(name)), Vec::from),
        }
    }
}

/// Splits at each `separator` outside brackets.
fn split(text: &str, separator: char) -> Vec<&str> {
    let mut depth = 0;
    let parts = text.split(|letter| {
        depth += i32::from(matches!(letter, '[' | '<')) - i32::from(matches!(letter, ']' | '>'));
        letter == separator && depth == 0
    });
    parts.collect()
}
