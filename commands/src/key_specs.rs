//! Describes where a command's keys are and what it does to them, as `COMMAND` reports it.
//!
//! The places follow from a command's key range and syntax, and the flags from its rights and name.

use crate::args::is;
use crate::reply::Reply;
use crate::spec::Spec;

const READS: &str = "RO access";
const REPLACES: &str = "OW update";
const CHANGES: &str = "RW access update";

/// The commands whose first key has other flags than their rights suggest.
const FIRST_KEYS: &[(&str, &str)] = &[
    (
        "RO",
        "exists hexists hlen hstrlen llen memory object scard sismember strlen touch type xlen \
         zcard",
    ),
    (READS, "copy georadius georadiusbymember sort xreadgroup"),
    (REPLACES, "bitop mset psetex setex"),
    ("OW insert", "msetnx setnx"),
    ("RM delete", "del unlink"),
    ("RW access", "pfcount"),
    ("RW access insert", "pfmerge"),
    ("RW access delete", "blmove getdel hgetdel lmove rename renamenx smove"),
    (CHANGES, "eval evalsha fcall getex getset hgetex move setbit"),
    ("RW access update variable_flags", "bitfield set"),
    ("RW insert", "append hsetnx linsert pfadd sadd xgroup|create xgroup|createconsumer"),
    ("RW delete", "xautoclaim xgroup|destroy"),
];

/// The flags of the first key of the other writing commands, by a part of their names.
const VERBS: &[(&str, &str)] = &[
    (REPLACES, "store"),
    ("RW access delete", "pop"),
    ("RW insert", "push"),
    ("RW delete", "del rem trim"),
    (CHANGES, "incr decr"),
];

/// How a client finds some of a command's keys.
#[derive(Clone, Copy, Debug)]
pub enum Place {
    /// The first key, the last one (negative: from the end) and the step.
    Range(i64, i64, i64),
    /// The keys follow their number, which has this index.
    Counted(i64),
    /// One key follows this word, which is searched from this index.
    After(&'static str, i64),
    /// Half of the words after `STREAMS`, which is searched from this index.
    Streams(i64),
    /// Only `COMMAND GETKEYS` can tell.
    Unknown,
}

impl Place {
    /// Builds the key specification. `flags` have spaces between them.
    pub fn describe(self, flags: &'static str) -> Reply {
        let map = |pairs: Vec<(&str, Reply)>| {
            Reply::Map(pairs.into_iter().map(|(name, it)| (Reply::text(name), it)).collect())
        };
        let typed = |kind, spec| map(vec![("type", Reply::text(kind)), ("spec", map(spec))]);
        let three = |kind, names: [&'static str; 3], numbers: [i64; 3]| {
            typed(kind, names.into_iter().zip(numbers.map(Reply::Integer)).collect())
        };
        let range = |numbers| three("range", ["lastkey", "keystep", "limit"], numbers);
        let index = |at| typed("index", vec![("index", Reply::Integer(at))]);
        let keyword = |word, from| {
            let from = ("startfrom", Reply::Integer(from));
            typed("keyword", vec![("keyword", Reply::text(word)), from])
        };
        let (begin, find) = match self {
            Place::Range(first, last, step) => {
                (index(first), range([if last < 0 { last } else { last - first }, step, 0]))
            }
            Place::Counted(at) => {
                (index(at), three("keynum", ["keynumidx", "firstkey", "keystep"], [0, 1, 1]))
            }
            Place::After(word, from) => (keyword(word, from), range([0, 1, 0])),
            Place::Streams(from) => (keyword("STREAMS", from), range([-1, 1, 2])),
            Place::Unknown => (typed("unknown", Vec::new()), typed("unknown", Vec::new())),
        };
        map(vec![("flags", flag_set(flags)), ("begin_search", begin), ("find_keys", find)])
    }
}

/// Makes a reply of flags that have spaces between them.
pub fn flag_set(flags: &'static str) -> Reply {
    Reply::Set(flags.split(' ').map(|flag| Reply::Simple(flag.into())).collect())
}

/// Lists the places of a command's keys, each with its flags.
pub fn of(spec: &Spec) -> Vec<(Place, &'static str)> {
    let (first, last, step) = spec.key_range();
    let [first, last, step, fewest] = [first, last, step, spec.arity().abs()].map(i64::from);
    let (own, later) = (first_flags(spec), later_flags(spec));
    let mut all = match first {
        0 => Vec::new(),
        _ if first == last || own == later => vec![(Place::Range(first, last, step), own)],
        _ => vec![(Place::Range(first, first, 1), own), (Place::Range(first + 1, last, 1), later)],
    };
    let count = (1..).zip(spec.syntax().split(' ')).find(|(_, word)| *word == "numkeys");
    all.extend(count.map(|(at, _)| (Place::Counted(at), later)));
    match spec.name() {
        "xread" | "xreadgroup" => all.push((Place::Streams(fewest - 3), own)),
        "georadius" | "georadiusbymember" => {
            all.extend(["STORE", "STOREDIST"].map(|word| (Place::After(word, fewest), later)));
        }
        "sort" => all.extend([(Place::Unknown, own), (Place::Unknown, later)]),
        "sort_ro" => all.push((Place::Unknown, own)),
        _ => {}
    }
    all
}

/// Returns the flags of the first key of the command with these words, and those of later keys.
pub fn flags(spec: &Spec, words: &[&[u8]]) -> [&'static str; 2] {
    let has = |from, option| words.iter().skip(from).any(|word| is(word, option));
    let first = match spec.name() {
        "set" if !has(3, "GET") => REPLACES,
        "bitfield" if !has(2, "SET") && !has(2, "INCRBY") => READS,
        "set" | "bitfield" => CHANGES,
        _ => first_flags(spec),
    };
    [first, later_flags(spec)]
}

fn first_flags(spec: &Spec) -> &'static str {
    let name = spec.name();
    let find = |table: &[(&'static str, &str)], test: &dyn Fn(&str) -> bool| {
        table.iter().find(|(_, words)| words.split(' ').any(test)).map(|(flags, _)| *flags)
    };
    find(FIRST_KEYS, &|it| it == name || name.split('|').next() == Some(it))
        .or((!spec.is_write()).then_some(READS))
        .or_else(|| find(VERBS, &|verb| name.contains(verb)))
        .unwrap_or("RW update")
}

fn later_flags(spec: &Spec) -> &'static str {
    match spec.name() {
        "copy" | "rename" | "sort" | "georadius" | "georadiusbymember" => REPLACES,
        "renamenx" => "OW insert",
        "lmove" | "blmove" | "rpoplpush" | "brpoplpush" | "smove" => "RW insert",
        "bitop" | "pfmerge" => READS,
        name if name.ends_with("store") => READS,
        _ => first_flags(spec),
    }
}
