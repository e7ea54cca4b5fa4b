//! HyperLogLog commands. A counter is a string in Redis's format, so it can move between the two.

mod registers;

use crate::context::Context;
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::key_use::{CACHES, INSERTS, MERGES, READS};
use crate::layout::{Kind, Value};
use crate::notify::Class;
use crate::reply::Reply;
use crate::spec::Spec;
use registers::{DENSE_BYTES, Registers};

const GROUP: &str = "hyperloglog";

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new(GROUP, "pfadd", -2, "write denyoom fast", pfadd)
        .with(&[Fact::OnRegister])
        .key_flags(INSERTS)
        .doc(
            "2.8.9",
            "key [element ...]",
            "Adds elements to a HyperLogLog, and says whether its estimate may have changed.",
        ),
    Spec::new(GROUP, "pfcount", -2, "readonly", pfcount)
        .with(&[Fact::OnRegister])
        .key_flags(CACHES)
        .keys_at(1, -1, 1)
        .doc(
            "2.8.9",
            "key [key ...]",
            "Estimates the number of distinct elements in the union of HyperLogLogs.",
        ),
    Spec::new(GROUP, "pfmerge", -2, "write denyoom", pfmerge)
        .with(&[Fact::OnRegister])
        .key_flags(MERGES)
        .later_key_flags(READS)
        .keys_at(1, -1, 1)
        .also_reads()
        .doc("2.8.9", "destkey [source ...]", "Adds the elements of HyperLogLogs to another one."),
];

const NOT_ONE: Error = Error::fixed("WRONGTYPE Key is not a valid HyperLogLog string value.");
const DAMAGED: Error = Error::fixed("INVALIDOBJ Corrupted HLL object detected");

/// The bit of a cached estimate that marks it as outdated.
const STALE: u64 = 1 << 63;

/// The work of passing over all registers.
const PASS_WORK: usize = 100;

/// A counter's string: `HYLL`, 1 if it is sparse and else 0, three zero bytes, the cached estimate
/// (8 bytes, little-endian), and the registers.
#[derive(Default)]
struct Counter {
    cached: u64,
    registers: Registers,
}

impl Counter {
    fn open(context: &mut Context, key: &[u8]) -> Result<Option<Counter>> {
        /// More than any counter has: its header, and two bytes for each register.
        const TOO_LONG: usize = 33 << 10;
        let Some(value) = context.find_kind(key, Kind::String)? else { return Ok(None) };
        let bytes = context.part_of(&value, 0..TOO_LONG)?;
        let (header, rest) = bytes.split_first_chunk::<8>().ok_or(NOT_ONE)?;
        let (cached, body) = rest.split_first_chunk().ok_or(NOT_ONE)?;
        context.spend(body.len() / 128)?;
        let registers = match &header[..5] {
            b"HYLL\0" if body.len() == DENSE_BYTES => Registers::Dense(body.into()),
            b"HYLL\x01" => Registers::from_sparse(body).ok_or(DAMAGED)?,
            _ => return Err(NOT_ONE),
        };
        Ok(Some(Counter { cached: u64::from_le_bytes(*cached), registers }))
    }

    fn save(self, context: &mut Context, key: &[u8]) -> Result<()> {
        let (is_sparse, body) = self.registers.encode();
        let header = [b'H', b'Y', b'L', b'L', is_sparse.into(), 0, 0, 0];
        let bytes = [&header[..], &self.cached.to_le_bytes(), &body].concat();
        let old = context.find_kind(key, Kind::String)?;
        let deadline = old.as_ref().and_then(|old| old.deadline);
        context.replace(key, old.as_ref(), &Value::string(bytes, deadline))
    }

    fn save_changed(mut self, context: &mut Context, key: &[u8]) -> Result<()> {
        self.cached |= STALE;
        self.save(context, key)?;
        context.notify(Class::String, "pfadd", key)
    }

    /// Returns the union of the counters at `keys`, with the cached estimate of the first key.
    fn union(context: &mut Context, keys: &[&[u8]]) -> Result<Counter> {
        let mut union = Counter::open(context, keys[0])?.unwrap_or_default();
        for key in &keys[1..] {
            if let Some(other) = Counter::open(context, key)? {
                context.spend(PASS_WORK)?;
                union.registers.merge(&other.registers);
            }
        }
        Ok(union)
    }
}

fn pfadd(context: &mut Context, words: &[&[u8]]) -> Result {
    let found = Counter::open(context, words[1])?;
    let (mut has_changed, mut counter) = (found.is_none(), found.unwrap_or_default());
    for element in &words[2..] {
        context.spend(1 + element.len() / 512)?;
        has_changed |= counter.registers.add(element);
    }
    if has_changed {
        counter.save_changed(context, words[1])?;
    }
    Ok(Reply::count(has_changed))
}

fn pfcount(context: &mut Context, words: &[&[u8]]) -> Result {
    let mut counter = Counter::union(context, &words[1..])?;
    if words.len() == 2 && counter.cached & STALE == 0 {
        return Ok(Reply::count(counter.cached));
    }
    context.spend(PASS_WORK)?;
    let (estimate, header) = (counter.registers.estimate(), context.header);
    // Redis stores the estimate, and clients can see that in the string.
    if words.len() == 2 && !header.hides_due && header.out_of_space().is_none() {
        counter.cached = estimate;
        counter.save(context, words[1])?;
    }
    Ok(Reply::count(estimate))
}

fn pfmerge(context: &mut Context, words: &[&[u8]]) -> Result {
    Counter::union(context, &words[1..])?.save_changed(context, words[1]).map(|()| Reply::OK)
}
