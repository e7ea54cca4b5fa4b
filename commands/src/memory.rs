//! `MEMORY USAGE`: how many bytes a key's rows take.

use crate::args::{integer, is};
use crate::buffer::Cursor;
use crate::codec::Reader;
use crate::collection::Collection;
use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::key_use::INSPECTS;
use crate::layout::{CHUNK, ELEMENT_PREFIX, Kind, numbered_row};
use crate::reply::Reply;
use crate::rows::{Bytes, Order, Table};
use crate::spec::{Spec, help};
use std::ops::Bound::{Excluded, Included};

/// What a row takes beside its key and its value: its header in a page, and the index of the entry
/// that wrote it.
const ROW_BYTES: usize = 16;

/// How many elements of a collection are read by default, and at the most.
const SAMPLES: usize = 64;
const MOST_SAMPLES: usize = 10_000;

/// After how many bytes no further row is read.
const SAMPLE_BYTES: usize = 2 << 20;

pub(crate) static COMMANDS: &[Spec] =
    &[Spec::container("server", "memory", MEMORY).doc("4.0.0", "", "Reports the size of keys.")];

static MEMORY: &[Spec] = &[
    Spec::new("server", "memory|usage", -3, "readonly", usage)
        .with(&[Fact::SentByExport])
        .key_flags(INSPECTS)
        .keys_at(2, 2, 1)
        .doc("4.0.0", "key [SAMPLES count]", "Returns about how many bytes a key takes.")
        .differing(
            "These are bytes in one copy on disk. The size of a collection is estimated from 64 \
             samples. `SAMPLES` counts only for elements that are not converted yet.",
        ),
    Spec::new("server", "memory|help", 2, "loading stale", |_, _| Ok(help("MEMORY", MEMORY)))
        .no_keys()
        .doc("4.0.0", "", "Lists the subcommands."),
];

fn usage(context: &mut Context, words: &[&[u8]]) -> Result {
    let mut samples = SAMPLES;
    for option in words[3..].chunks(2) {
        samples = match option {
            [name, count] if is(name, "SAMPLES") => match usize::try_from(integer(count)?) {
                Ok(0) => MOST_SAMPLES,
                Ok(count) => count.min(MOST_SAMPLES),
                Err(_) => return Err(Error::SYNTAX),
            },
            _ => return Err(Error::SYNTAX),
        };
    }
    let key = words[2];
    let Some(value) = context.find(key)? else { return Ok(Reply::Nil) };
    let main = (ROW_BYTES + key.len() + value.body.len()) as u64;
    if value.kind == Kind::String {
        return Ok(Reply::count(
            main + if value.is_packed { value.string_len() as u64 } else { 0 },
        ));
    }
    let (collection, mut bytes) = (Collection::decode(key, &value)?, main);
    for prefix in prefixes(&collection) {
        bytes = bytes.saturating_add(bytes_under(context, &collection, &prefix, samples)?);
    }
    Ok(Reply::count(bytes.saturating_add(chunk_bytes(context, &collection)?)))
}

/// Estimates the bytes of a collection's chunks. It reads a few at each of up to [`SAMPLES`] evenly
/// spaced numbers, since numbers that are no longer in use leave gaps.
fn chunk_bytes(context: &mut Context, of: &Collection) -> Result<u64> {
    let (mut next, end, mut sum) = (1, of.chunks.last + 1, 0);
    let row = |number| Bytes::from(numbered_row(CHUNK, of.object(), number));
    for left in (1..=SAMPLES as u64).rev() {
        let (from, to) = (Included(row(next)), Excluded(row(end)));
        // The first number found, the first that was not read, and the end of the stretch.
        let (mut span, mut bytes) = (None, 0);
        Cursor::new(Table::Parts, from, to, Order::Ascending).visit(
            &mut context.buffer,
            |key, value| {
                let number = Reader(&key[ELEMENT_PREFIX..]).u64().ok_or(Error::CORRUPT)?;
                let (_, read, stop) =
                    span.get_or_insert((number, 0, number + (end - number).div_ceil(left)));
                *read = number.min(*stop);
                if number >= *stop || bytes >= SAMPLE_BYTES / SAMPLES {
                    return Ok(false);
                }
                (*read, bytes) = (*stop, bytes + ROW_BYTES + key.len() + value.len());
                Ok(true)
            },
        )?;
        let Some((start, read, stop)) = span else { break };
        sum += (bytes as u64).saturating_mul(stop - start) / (read - start);
        next = stop;
    }
    Ok(sum)
}

/// The starts of the suffixes under which a type has a row for each element, or for each long one.
fn prefixes(collection: &Collection) -> Vec<Vec<u8>> {
    let letters = |letters: &[u8]| letters.iter().map(|letter| vec![*letter]).collect();
    match collection.kind {
        Kind::Hash | Kind::Set => letters(b"env"),
        Kind::SortedSet => letters(b"bmo"),
        Kind::Stream => {
            let generation = &collection.extra[collection.extra.len().saturating_sub(4)..];
            [0, 1].map(|part| [b"e", generation, &[part]].concat()).into()
        }
        Kind::List | Kind::String => vec![Vec::new()],
    }
}

/// The bytes of the rows under a prefix. If there are more than `samples`, each element is taken to
/// have one of the average size.
fn bytes_under(
    context: &mut Context,
    of: &Collection,
    prefix: &[u8],
    samples: usize,
) -> Result<u64> {
    let mut walk = of.walk_prefix(prefix, Order::Ascending).expecting(samples.min(SAMPLES));
    let (mut rows, mut bytes) = (0, 0);
    while rows < samples && bytes < SAMPLE_BYTES {
        let Some(row) = walk.next(context)? else { return Ok(bytes as u64) };
        bytes += ROW_BYTES + ELEMENT_PREFIX + row.suffix().len() + row.value.len();
        rows += 1;
    }
    Ok(of.unpacked_len.saturating_mul(bytes as u64) / rows as u64)
}

#[cfg(test)]
mod tests {
    use crate::testing::Store;

    fn usage(store: &mut Store, words: &str) -> usize {
        let reply = store.run(&format!("MEMORY USAGE {words}"));
        reply.parse().unwrap_or_else(|_| panic!("{words}: {reply}"))
    }

    #[test]
    fn the_size_grows_with_the_content_and_the_estimate_is_near_the_sum() {
        [Store::at(crate::Level::ONE), Store::newest()].into_iter().for_each(check_sizes);
    }

    #[test]
    fn the_estimate_leaves_out_chunks_that_are_gone() {
        let mut store = Store::newest();
        store.fill("RPUSH l", 0..5000, |n| format!("{n:01000}"));
        store.run("LTRIM l 2000 -1");
        store.parts();
        assert!((3_000_000..3_300_000).contains(&usage(&mut store, "l")));
    }

    fn check_sizes(mut store: Store) {
        store.run("SET key value");
        assert_eq!(usage(&mut store, "key"), super::ROW_BYTES + 8);
        for (key, command) in [
            ("list", "RPUSH list"),
            ("set", "SADD set"),
            ("hash", "HSET hash FIELD"),
            ("zset", "ZADD zset 1"),
            ("stream", "XADD stream * field"),
        ] {
            for number in 0..300 {
                let command = command.replace("FIELD", &format!("{number:03}"));
                store.run(&format!("{command} {number:0100}"));
            }
            let (estimate, sum) =
                (usage(&mut store, key), usage(&mut store, &format!("{key} SAMPLES 0")));
            assert!((30_000..120_000).contains(&sum), "{key}: {sum}");
            assert!(estimate.abs_diff(sum) < sum / 4, "{key}: {estimate}, {sum}");
        }
        assert_eq!(store.run("MEMORY USAGE absent"), store.run("GET absent"));
        for options in ["SAMPLES", "SAMPLES -1", "OTHER 1"] {
            assert!(store.run(&format!("MEMORY USAGE key {options}")).contains("syntax error"));
        }
    }
}
