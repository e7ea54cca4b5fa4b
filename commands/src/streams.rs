//! Stream commands.
//!
//! # Rows
//!
//! **This is a stored format**: later releases must read it. Numbers are big-endian, and have 8
//! bytes unless another length is given. An ID is its milliseconds and its sequence number. Times
//! are in ms since 1970. [`layout`](crate::layout) defines short names.
//!
//! The type's own bytes in the main row are the ID of the first entry (0-0 if there is none), the
//! last ID that was given out, the greatest ID that `XDEL` deleted, the number of entries ever
//! added, and the generation (4). Only the entries of that generation count: a trim of nearly all
//! of a long stream copies the rest to the next one. The element rows are:
//!
//! | suffix | value |
//! |---|---|
//! | `e`, generation, 0 (1), ID | 0 (1) and the fields; or 1 (1) and a number of pieces (4) |
//! | `e`, generation, 1 (1), ID, piece (4) | a piece of the fields |
//! | `n` | the number of groups, and the last group number |
//! | `g`, short name | a group |
//! | `r`, group number, `n`, short name | a consumer number |
//! | `r`, group number, `c`, consumer number | a consumer |
//! | `r`, group number, `p`, ID | a pending entry: consumer number, time, count of deliveries |
//! | `r`, group number, `q`, consumer number, ID | empty; the pending entries by consumer |
//!
//! The fields are a number of words (4), and then each word behind its length (4). A group is its
//! number, its counts of pending entries and of consumers, its last consumer number, its count of
//! entries read (-1 if unknown), its last delivered ID, and its name. A consumer is the time when
//! it was last seen, the time when it last got an entry (-1 if never), its count of pending
//! entries, and its name. Group numbers and consumer numbers are not used twice.
//!
//! In format 6, a [tree](crate::tree) takes the place of the rows `e`. Its entries are newer than
//! all that still have rows. A record is the ID, which is its key, and a [cell](crate::chunks) of
//! the words, each behind the varint of its length.

mod entries;
mod group;
mod id;
mod info;
mod manage;
mod pending;
mod read;
mod restore;
mod stream;
#[cfg(test)]
mod tests;
mod trim;

use crate::args::shown;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::key_use::{INSERTS, INSPECTS, Place, READS, REMOVES, REPLACES};
use crate::rows::Order::{Ascending, Descending};
use crate::spec::{Spec, help};
use group::Group;
use stream::Stream;

const GROUP: &str = "stream";

const TRIM: &str =
    "`~` trims blocks of 100 entries whatever their size, and at most 10,000 entries at a time.";
const PAGED: &str = "One call returns at most 10,000 entries or 3 MiB, and at least one entry.";
const PAGED_AND_IDLE: &str = "One call returns at most 10,000 entries or 3 MiB, and at least one \
                              entry. Waiting does not reset a consumer's idle time.";

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new(GROUP, "xadd", -5, "write denyoom fast", entries::xadd).differing(TRIM).doc(
        "5.0.0",
        "key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id field value ...",
        "Appends an entry.",
    ),
    Spec::new(GROUP, "xtrim", -4, "write", entries::xtrim).key_flags(REMOVES).differing(TRIM).doc(
        "5.0.0",
        "key MAXLEN|MINID [=|~] threshold [LIMIT count]",
        "Removes the oldest entries.",
    ),
    Spec::new(GROUP, "xdel", -3, "write fast", entries::xdel).key_flags(REMOVES).doc(
        "5.0.0",
        "key id [id ...]",
        "Deletes entries.",
    ),
    Spec::new(GROUP, "xlen", 2, "readonly fast", entries::xlen).key_flags(INSPECTS).doc(
        "5.0.0",
        "key",
        "Counts the entries.",
    ),
    Spec::new(GROUP, "xrange", -4, "readonly", |c, words| entries::xrange(c, words, Ascending))
        .doc("5.0.0", "key start end [COUNT count]", "Lists the entries between two IDs."),
    Spec::new(GROUP, "xrevrange", -4, "readonly", |c, words| entries::xrange(c, words, Descending))
        .doc(
            "5.0.0",
            "key end start [COUNT count]",
            "Lists the entries between two IDs, newest first.",
        ),
    Spec::new(GROUP, "xsetid", -3, "write denyoom fast", entries::xsetid)
        .differing("It aborts a WATCH of the key.")
        .doc(
            "5.0.0",
            "key last-id [ENTRIESADDED count] [MAXDELETEDID id]",
            "Sets a stream's last ID and its counters.",
        ),
    Spec::new(GROUP, "xread", -4, "readonly blocking", read::xread)
        .with(&[Fact::ReadsStreams])
        .more_keys(&[(Place::Streams(1), READS)])
        .no_keys()
        .movable_keys(read::keys)
        .differing(PAGED)
        .doc(
            "5.0.0",
            "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]",
            "Returns the entries after an ID, or waits for some.",
        ),
    Spec::new(GROUP, "xreadgroup", -7, "write blocking", read::xreadgroup)
        .with(&[Fact::ReadsInGroup])
        .key_flags(READS)
        .more_keys(&[(Place::Streams(4), READS)])
        .no_keys()
        .movable_keys(read::keys)
        .also_reads()
        .differing(PAGED_AND_IDLE)
        .doc(
            "5.0.0",
            "GROUP group consumer [COUNT count] [BLOCK ms] [NOACK] STREAMS key ... id ...",
            "Delivers new or pending entries to a group's consumer, or waits for some.",
        ),
    Spec::new(GROUP, "xack", -4, "write fast", pending::xack).doc(
        "5.0.0",
        "key group id [id ...]",
        "Acknowledges pending entries.",
    ),
    Spec::new(GROUP, "xpending", -3, "readonly", pending::xpending).doc(
        "5.0.0",
        "key group [[IDLE min-idle-time] start end count [consumer]]",
        "Sums up or lists the pending entries of a group.",
    ),
    Spec::new(GROUP, "xclaim", -6, "write fast", pending::xclaim).also_reads().doc(
        "5.0.0",
        "key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-ms] \
             [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]",
        "Gives pending entries to another consumer.",
    ),
    Spec::new(GROUP, "xautoclaim", -6, "write fast", pending::xautoclaim)
        .key_flags(REMOVES)
        .also_reads()
        .doc(
            "6.2.0",
            "key group consumer min-idle-time start [COUNT count] [JUSTID]",
            "Finds idle pending entries, and gives them to a consumer.",
        ),
    Spec::container(GROUP, "xgroup", XGROUP).doc(
        "5.0.0",
        "subcommand ...",
        "Manages consumer groups.",
    ),
    Spec::container(GROUP, "xinfo", XINFO).doc(
        "5.0.0",
        "subcommand ...",
        "Describes streams, groups and consumers.",
    ),
];

static XGROUP: &[Spec] = &[
    Spec::new(GROUP, "xgroup|create", -5, "write denyoom", manage::create)
        .key_flags(INSERTS)
        .keys_at(2, 2, 1)
        .doc("5.0.0", "key group id|$ [MKSTREAM] [ENTRIESREAD count]", "Creates a consumer group."),
    Spec::new(GROUP, "xgroup|setid", -5, "write", manage::set_id).keys_at(2, 2, 1).doc(
        "5.0.0",
        "key group id|$ [ENTRIESREAD count]",
        "Sets the ID after which a group reads.",
    ),
    Spec::new(GROUP, "xgroup|destroy", 4, "write", manage::destroy)
        .key_flags(REMOVES)
        .keys_at(2, 2, 1)
        .differing("It aborts a WATCH of the key.")
        .doc("5.0.0", "key group", "Deletes a group with its consumers and pending entries."),
    Spec::new(GROUP, "xgroup|createconsumer", 5, "write denyoom", manage::create_consumer)
        .key_flags(INSERTS)
        .keys_at(2, 2, 1)
        .doc("6.2.0", "key group consumer", "Adds a consumer to a group."),
    Spec::new(GROUP, "xgroup|delconsumer", 5, "write", manage::delete_consumer)
        .key_flags(REMOVES)
        .keys_at(2, 2, 1)
        .doc("5.0.0", "key group consumer", "Deletes a consumer with its pending entries."),
    Spec::new(GROUP, "xgroup|restore", -7, "write denyoom", restore::consumer)
        .key_flags(REPLACES)
        .keys_at(2, 2, 1)
        .differing("Redis does not have it.")
        .doc(
            "",
            "key group consumer seen-time active-time [id time deliveries ...]",
            "Recreates a consumer and its pending entries for `chainring import`.",
        ),
    Spec::new(GROUP, "xgroup|help", 2, "loading stale", |_, _| Ok(help("XGROUP", XGROUP)))
        .no_keys()
        .doc("5.0.0", "", "Lists the subcommands."),
];

static XINFO: &[Spec] = &[
    Spec::new(GROUP, "xinfo|stream", -3, "readonly", info::stream)
        .keys_at(2, 2, 1)
        .differing("The radix-tree fields are derived from the length; there is no such tree.")
        .doc("5.0.0", "key [FULL [COUNT count]]", "Describes a stream."),
    Spec::new(GROUP, "xinfo|groups", 3, "readonly", info::groups).keys_at(2, 2, 1).doc(
        "5.0.0",
        "key",
        "Describes a stream's groups.",
    ),
    Spec::new(GROUP, "xinfo|consumers", 4, "readonly", info::consumers).keys_at(2, 2, 1).doc(
        "5.0.0",
        "key group",
        "Describes a group's consumers.",
    ),
    Spec::new(GROUP, "xinfo|help", 2, "loading stale", |_, _| Ok(help("XINFO", XINFO)))
        .no_keys()
        .doc("5.0.0", "", "Lists the subcommands."),
];

/// Returns the time for IDs and deliveries. A node refuses without one: an entry with too early a
/// time would be trimmed by age, or claimed from its consumer, as soon as the clocks agree. A
/// library's caller that gives no time gets 0.
fn now(context: &Context) -> Result<i64> {
    let now = if context.inputs.is_some() { Some(context.now()?) } else { context.clock() };
    Ok(now.unwrap_or(0).max(0))
}

/// Calls `visit` with the name of each consumer of a group, for as long as it returns `true`.
pub(crate) fn each_consumer(
    context: &mut Context,
    key: &[u8],
    group: &[u8],
    visit: impl FnMut(&[u8]) -> bool,
) -> Result<()> {
    let stream = Stream::open(context, key)?.ok_or(Error::NO_SUCH_KEY)?;
    named_group(context, &stream, group)?.each_consumer(context, visit)
}

/// The group that a subcommand of `XGROUP` or `XINFO` names.
fn named_group<'a>(context: &mut Context, stream: &'a Stream, name: &[u8]) -> Result<Group<'a>> {
    stream.group(context, name)?.ok_or_else(|| {
        let (name, key) = (shown(name), shown(&stream.rows.key));
        Error::new(format!("NOGROUP No such consumer group '{name}' for key name '{key}'"))
    })
}

/// The error for wrong options of a subcommand.
fn bad_subcommand(words: &[&[u8]]) -> Error {
    let (name, subcommand) = (shown(words[0]).to_uppercase(), shown(words[1]));
    Error::new(format!(
        "ERR unknown subcommand or wrong number of arguments for '{subcommand}'. Try {name} HELP."
    ))
}
