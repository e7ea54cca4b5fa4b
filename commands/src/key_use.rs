//! The places and flags of keys, as rows state them and `COMMAND` reports them.

use crate::reply::Reply;

pub(crate) const INSPECTS: &str = "RO";
pub(crate) const READS: &str = "RO access";
pub(crate) const REPLACES: &str = "OW update";
pub(crate) const CREATES: &str = "OW insert";
pub(crate) const DELETES: &str = "RM delete";
pub(crate) const CACHES: &str = "RW access";
pub(crate) const MERGES: &str = "RW access insert";
pub(crate) const TAKES: &str = "RW access delete";
pub(crate) const CHANGES: &str = "RW access update";
pub(crate) const VARIES: &str = "RW access update variable_flags";
pub(crate) const INSERTS: &str = "RW insert";
pub(crate) const REMOVES: &str = "RW delete";
pub(crate) const UPDATES: &str = "RW update";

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
