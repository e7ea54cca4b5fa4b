//! Sorted set commands.
//!
//! # Rows
//!
//! **This is a stored format**: later releases must read it. Numbers are big-endian. A score is
//! the 8 bytes of its double with the sign bit flipped, and all other bits too if it is negative,
//! so that bytes compare as numbers do. -0 is stored as 0. A *chunk* is up to 384 bytes of a member
//! from a multiple of 384, and a member is *long* if its first chunk is whole. A member's *name* is
//! the byte 0 and the member, or if it is long, the byte 1 and its BLAKE2s-256 digest.
//!
//! Format 6 has [`packed`] members. [`compat`] describes format 5.

mod algebra;
mod bounds;
mod compat;
pub(crate) mod member;
mod members;
mod packed;
mod pops;
mod ranges;
mod samples;
mod set;
#[cfg(test)]
mod tests;

use crate::key_use::{CHANGES, INSPECTS, READS, REMOVES, REPLACES, TAKES};
use crate::reply::Reply;
use crate::rows::Order::{Ascending, Descending};
use crate::spec::{Spec, counted_keys};
use algebra::Operation::{Difference, Intersection, Union};
use algebra::{combine, combine_into};
use bounds::By;
use member::Pair;
use pops::{bzpop, zpop};
use ranges::{zcount, zrange, zremrange};

/// A set of up to this many members is cheap to read whole. Redis keeps such a set in one piece.
const SMALL: u64 = 128;

const GROUP: &str = "sorted-set";

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new(GROUP, "zadd", -4, "write denyoom fast", members::zadd)
        .also_reads_if(members::increments)
        .doc(
            "1.2.0",
            "key [NX|XX] [GT|LT] [CH] [INCR] score member [score member ...]",
            "Adds members or changes their scores.",
        ),
    Spec::new(GROUP, "zincrby", 4, "write denyoom fast", members::zincrby)
        .key_flags(CHANGES)
        .also_reads()
        .doc("1.2.0", "key increment member", "Adds a number to a member's score."),
    Spec::new(GROUP, "zrem", -3, "write fast", members::zrem).key_flags(REMOVES).doc(
        "1.2.0",
        "key member [member ...]",
        "Removes members.",
    ),
    Spec::new(GROUP, "zcard", 2, "readonly fast", members::zcard).key_flags(INSPECTS).doc(
        "1.2.0",
        "key",
        "Counts the members.",
    ),
    Spec::new(GROUP, "zscore", 3, "readonly fast", members::zscore).doc(
        "1.2.0",
        "key member",
        "Returns a member's score.",
    ),
    Spec::new(GROUP, "zmscore", -3, "readonly fast", members::zmscore).doc(
        "6.2.0",
        "key member [member ...]",
        "Returns the scores of several members.",
    ),
    Spec::new(GROUP, "zrank", -3, "readonly fast", |c, words| members::zrank(c, words, false)).doc(
        "2.0.0",
        "key member [WITHSCORE]",
        "Counts the members that come before a member.",
    ),
    Spec::new(GROUP, "zrevrank", -3, "readonly fast", |c, words| members::zrank(c, words, true))
        .doc("2.0.0", "key member [WITHSCORE]", "Counts the members that come after a member."),
    Spec::new(GROUP, "zrange", -4, "readonly", |context, words| zrange(context, words, None)).doc(
        "1.2.0",
        "key start stop [BYSCORE|BYLEX] [REV] [LIMIT offset count] [WITHSCORES]",
        "Lists the members in a range of ranks, scores or names.",
    ),
    Spec::new(GROUP, "zrevrange", -4, "readonly", |context, words| {
        zrange(context, words, Some((By::Rank, Descending)))
    })
    .doc(
        "1.2.0",
        "key start stop [WITHSCORES]",
        "Lists a range of ranks, highest score first.",
    ),
    Spec::new(GROUP, "zrangebyscore", -4, "readonly", |context, words| {
        zrange(context, words, Some((By::Score, Ascending)))
    })
    .doc(
        "1.0.5",
        "key min max [WITHSCORES] [LIMIT offset count]",
        "Lists the members between two scores.",
    ),
    Spec::new(GROUP, "zrevrangebyscore", -4, "readonly", |context, words| {
        zrange(context, words, Some((By::Score, Descending)))
    })
    .doc(
        "2.2.0",
        "key max min [WITHSCORES] [LIMIT offset count]",
        "Lists the members between two scores, highest first.",
    ),
    Spec::new(GROUP, "zrangebylex", -4, "readonly", |context, words| {
        zrange(context, words, Some((By::Lex, Ascending)))
    })
    .doc(
        "2.8.9",
        "key min max [LIMIT offset count]",
        "Lists the members between two names, in a set of equal scores.",
    ),
    Spec::new(GROUP, "zrevrangebylex", -4, "readonly", |context, words| {
        zrange(context, words, Some((By::Lex, Descending)))
    })
    .doc(
        "2.8.9",
        "key max min [LIMIT offset count]",
        "Lists the members between two names, last first, in a set of equal scores.",
    ),
    Spec::new(GROUP, "zrangestore", -5, "write denyoom", ranges::zrangestore)
        .key_flags(REPLACES)
        .later_key_flags(READS)
        .keys_at(1, 2, 1)
        .also_reads()
        .doc(
            "6.2.0",
            "destination source min max [BYSCORE|BYLEX] [REV] [LIMIT offset count]",
            "Copies a range to another key.",
        ),
    Spec::new(GROUP, "zcount", 4, "readonly fast", |context, words| {
        zcount(context, words, By::Score)
    })
    .doc("2.0.0", "key min max", "Counts the members between two scores."),
    Spec::new(GROUP, "zlexcount", 4, "readonly fast", |context, words| {
        zcount(context, words, By::Lex)
    })
    .doc(
        "2.8.9",
        "key min max",
        "Counts the members between two names, in a set of equal scores.",
    ),
    Spec::new(GROUP, "zremrangebyrank", 4, "write", |context, words| {
        zremrange(context, words, By::Rank)
    })
    .key_flags(REMOVES)
    .doc("2.0.0", "key start stop", "Removes the members between two ranks."),
    Spec::new(GROUP, "zremrangebyscore", 4, "write", |context, words| {
        zremrange(context, words, By::Score)
    })
    .key_flags(REMOVES)
    .doc("1.2.0", "key min max", "Removes the members between two scores."),
    Spec::new(GROUP, "zremrangebylex", 4, "write", |context, words| {
        zremrange(context, words, By::Lex)
    })
    .key_flags(REMOVES)
    .doc(
        "2.8.9",
        "key min max",
        "Removes the members between two names, in a set of equal scores.",
    ),
    Spec::new(GROUP, "zpopmin", -2, "write fast", |context, words| zpop(context, words, Ascending))
        .key_flags(TAKES)
        .also_reads()
        .doc("5.0.0", "key [count]", "Pops the members with the lowest scores."),
    Spec::new(GROUP, "zpopmax", -2, "write fast", |context, words| {
        zpop(context, words, Descending)
    })
    .key_flags(TAKES)
    .also_reads()
    .doc("5.0.0", "key [count]", "Pops the members with the highest scores."),
    Spec::new(GROUP, "bzpopmin", -3, "write blocking fast", |context, words| {
        bzpop(context, words, Ascending)
    })
    .key_flags(TAKES)
    .keys_at(1, -2, 1)
    .also_reads()
    .doc(
        "5.0.0",
        "key [key ...] timeout",
        "Pops the member with the lowest score, or waits for one.",
    ),
    Spec::new(GROUP, "bzpopmax", -3, "write blocking fast", |context, words| {
        bzpop(context, words, Descending)
    })
    .key_flags(TAKES)
    .keys_at(1, -2, 1)
    .also_reads()
    .doc(
        "5.0.0",
        "key [key ...] timeout",
        "Pops the member with the highest score, or waits for one.",
    ),
    Spec::new(GROUP, "zmpop", -4, "write", pops::zmpop)
        .key_flags(TAKES)
        .no_keys()
        .movable_keys(|words| counted_keys(words, 1).collect())
        .also_reads()
        .doc(
            "7.0.0",
            "numkeys key [key ...] MIN|MAX [COUNT count]",
            "Pops members of the first sorted set that exists.",
        ),
    Spec::new(GROUP, "bzmpop", -5, "write blocking", pops::bzmpop)
        .key_flags(TAKES)
        .no_keys()
        .movable_keys(|words| counted_keys(words, 2).collect())
        .also_reads()
        .doc(
            "7.0.0",
            "timeout numkeys key [key ...] MIN|MAX [COUNT count]",
            "Pops members of the first sorted set that exists, or waits for one.",
        ),
    Spec::new(GROUP, "zunion", -3, "readonly", |context, words| combine(context, words, Union))
        .no_keys()
        .movable_keys(|words| counted_keys(words, 1).collect())
        .doc(
            "6.2.0",
            "numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]",
            "Lists the members that are in any of the sets.",
        ),
    Spec::new(GROUP, "zinter", -3, "readonly", |context, words| {
        combine(context, words, Intersection)
    })
    .no_keys()
    .movable_keys(|words| counted_keys(words, 1).collect())
    .doc(
        "6.2.0",
        "numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]",
        "Lists the members that are in all of the sets.",
    ),
    Spec::new(GROUP, "zdiff", -3, "readonly", |context, words| combine(context, words, Difference))
        .no_keys()
        .movable_keys(|words| counted_keys(words, 1).collect())
        .doc(
            "6.2.0",
            "numkeys key [key ...] [WITHSCORES]",
            "Lists the members that are only in the first set.",
        ),
    Spec::new(GROUP, "zunionstore", -4, "write denyoom", |context, words| {
        combine_into(context, words, Union)
    })
    .key_flags(REPLACES)
    .later_key_flags(READS)
    .movable_keys(destination_and_sources)
    .also_reads()
    .doc(
        "2.0.0",
        "destination numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX]",
        "Stores the members that are in any of the sets.",
    ),
    Spec::new(GROUP, "zinterstore", -4, "write denyoom", |context, words| {
        combine_into(context, words, Intersection)
    })
    .key_flags(REPLACES)
    .later_key_flags(READS)
    .movable_keys(destination_and_sources)
    .also_reads()
    .doc(
        "2.0.0",
        "destination numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM|MIN|MAX]",
        "Stores the members that are in all of the sets.",
    ),
    Spec::new(GROUP, "zdiffstore", -4, "write denyoom", |context, words| {
        combine_into(context, words, Difference)
    })
    .key_flags(REPLACES)
    .later_key_flags(READS)
    .movable_keys(destination_and_sources)
    .also_reads()
    .doc(
        "6.2.0",
        "destination numkeys key [key ...]",
        "Stores the members that are only in the first set.",
    ),
    Spec::new(GROUP, "zintercard", -3, "readonly", algebra::zintercard)
        .no_keys()
        .movable_keys(|words| counted_keys(words, 1).collect())
        .doc(
            "7.0.0",
            "numkeys key [key ...] [LIMIT limit]",
            "Counts the members that are in all of the sets.",
        ),
    Spec::new(GROUP, "zrandmember", -2, "readonly", samples::zrandmember).doc(
        "6.2.0",
        "key [count [WITHSCORES]]",
        "Returns members at random.",
    ),
    Spec::new(GROUP, "zscan", -3, "readonly", samples::zscan).doc(
        "2.8.0",
        "key cursor [MATCH pattern] [COUNT count]",
        "Lists members and scores, a page at a time.",
    ),
];

fn destination_and_sources(words: &[&[u8]]) -> Vec<usize> {
    [1].into_iter().chain(counted_keys(words, 2)).collect()
}

/// A reply of members. With scores, it is an array of pairs if `is_nested`, and flat otherwise.
fn listing(pairs: Vec<Pair>, with_scores: bool, is_nested: bool) -> Reply {
    let pairs =
        pairs.into_iter().map(|(member, score)| [Reply::Bulk(member), Reply::Double(score)]);
    Reply::Array(match (with_scores, is_nested) {
        (false, _) => pairs.map(|[member, _]| member).collect(),
        (true, false) => pairs.flatten().collect(),
        (true, true) => pairs.map(|pair| Reply::Array(pair.into())).collect(),
    })
}
