//! Reads a stream with its groups, consumers and pending entries.

use super::commands::{Commands, Record};
use super::input::{Input, damaged};
use super::packed::{Element, Encoding, Packed, malformed};
use std::collections::BTreeMap;
use std::io;

/// The flags of an entry.
const DELETED: i64 = 1;
const SHARES_FIELDS: i64 = 2;

/// The most fields of an entry. It bounds the memory for a node of many tiny ones.
const FIELDS: i64 = 1 << 20;

/// The number of a stream's entries, the first one's ID, and the last ID that was given out.
#[derive(Default)]
struct Extent {
    entries: u64,
    first: Id,
    last: Id,
}

/// Milliseconds and a sequence number.
type Id = (u64, u64);

impl Extent {
    /// Estimates how many entries a group has read up to `id`, which version 1 does not store. As
    /// in Redis, that is -1 unless the group is at either end.
    fn read_until(&self, id: Id) -> i64 {
        match id {
            _ if self.entries == 0 || id == self.last => self.entries as i64,
            _ if id <= self.first => (id == self.first).into(),
            _ => -1,
        }
    }
}

/// Reads a stream. Its `version` is 1 in Redis 5, 2 in 7.0, 3 in 7.2, 4 in 8.6 and 5 in 8.8.
pub(super) fn read(input: &mut Input, version: usize, out: &mut Commands) -> io::Result<()> {
    let (key, mut extent) = (out.key, Extent::default());
    for _ in 0..input.length()? {
        let (first, node) = (input.string()?, input.string()?);
        if !input.is_too_long {
            let first = u128::from_be_bytes(first.try_into().map_err(|_| malformed())?);
            read_node(first, &mut Packed::new(Encoding::Listpack, &node)?, &mut extent, out)?;
        }
    }
    if extent.entries == 0 {
        out.send(&[b"XADD", key, b"MAXLEN", b"0", b"0-1", b"", b""])?;
    }
    let length = input.length()?;
    extent.last = id(input)?;
    let (deleted, added) = match version {
        1 => ((0, 0), length),
        _ => id(input).and_then(|_first| Ok((id(input)?, input.length()?)))?,
    };
    let [last, deleted] = [extent.last, deleted].map(id_text);
    let added = added.max(extent.entries).to_string().into_bytes();
    out.send(&[b"XSETID", key, &last, b"ENTRIESADDED", &added, b"MAXDELETEDID", &deleted])?;
    (0..input.length()?).try_for_each(|_| read_group(input, version, &extent, out))?;
    if version >= 4 { skip_producers(input, out) } else { Ok(()) }
}

fn id(input: &mut Input) -> io::Result<Id> {
    Ok((input.length()?, input.length()?))
}

fn id_text((ms, sequence): Id) -> Vec<u8> {
    format!("{ms}-{sequence}").into_bytes()
}

/// Returns the ID that is some milliseconds and sequence numbers away from `base`.
fn id_after(base: u128, ms: i64, sequence: i64) -> Id {
    (((base >> 64) as u64).wrapping_add_signed(ms), (base as u64).wrapping_add_signed(sequence))
}

/// Reads a count, and `width` elements for each.
fn counted<'a>(node: &mut Packed<'a>, width: i64) -> io::Result<Vec<Element<'a>>> {
    let count @ 1..=FIELDS = node.integer()? else { return Err(malformed()) };
    (0..count * width).map(|_| node.element()).collect()
}

/// Reads a listpack of entries, and adds those that are not deleted to `extent`.
fn read_node(
    first: u128,
    node: &mut Packed,
    extent: &mut Extent,
    out: &mut Commands,
) -> io::Result<()> {
    let (_live, _deleted, shared) = (node.integer()?, node.integer()?, counted(node, 1)?);
    node.integer()?; // ends the shared fields
    while node.has_next()? {
        let (flags, id) = (node.integer()?, id_after(first, node.integer()?, node.integer()?));
        let mut fields = if flags & SHARES_FIELDS == 0 { counted(node, 2)? } else { Vec::new() };
        if flags & SHARES_FIELDS != 0 {
            for field in &shared {
                fields.extend([Element::Borrowed(field), node.element()?]);
            }
        }
        node.integer()?; // the entry's number of elements, for reading backwards
        if flags & DELETED == 0 {
            if extent.entries == 0 {
                extent.first = id;
            }
            let id = id_text(id);
            let words = [b"XADD", out.key, &id].into_iter().chain(fields.iter().map(|it| &**it));
            out.send(&words.collect::<Vec<_>>())?;
            extent.entries += 1;
        }
    }
    Ok(())
}

fn read_group(
    input: &mut Input,
    version: usize,
    extent: &Extent,
    out: &mut Commands,
) -> io::Result<()> {
    let text = |number: i64| number.to_string().into_bytes();
    let (key, group, last) = (out.key, input.string()?, id(input)?);
    let read = text(if version >= 2 { input.length()? as i64 } else { extent.read_until(last) });
    out.send(&[b"XGROUP", b"CREATE", key, &group, &id_text(last), b"ENTRIESREAD", &read])?;
    let mut pending = BTreeMap::new();
    for _ in 0..input.length()? {
        pending.insert(u128::from_be_bytes(input.array()?), (input.time()?, input.length()?));
    }
    let mut read_pending = |input: &mut Input, out: &mut Commands, start: &[&[u8]]| {
        for _ in 0..input.length()? {
            let id = u128::from_be_bytes(input.array()?);
            let unknown = || damaged("a consumer has an entry that its group lacks");
            let (time, deliveries) = pending.remove(&id).ok_or_else(unknown)?;
            out.add(start, &[&id_text(id_after(id, 0, 0)), &text(time), &text(deliveries as i64)])?;
        }
        out.flush()
    };
    for _ in 0..input.length()? {
        let (name, seen) = (input.string()?, input.time()?);
        let active = text(if version >= 3 { input.time()? } else { seen });
        let start = [&b"XGROUP"[..], b"RESTORE", key, &group, &name, &text(seen), &active];
        out.add(&start, &[])?;
        read_pending(input, out, &start)?;
    }
    if version >= 5 {
        // The entries that `XNACK` has released, which Redis shows under an empty name.
        read_pending(input, out, &[b"XGROUP", b"RESTORE", key, &group, b"", b"0", b"-1"])?;
    }
    if pending.is_empty() { Ok(()) } else { Err(damaged("a pending entry has no consumer")) }
}

/// Passes over the IDs by which `XADD … IDMP` recognizes a repeated entry.
fn skip_producers(input: &mut Input, out: &mut Commands) -> io::Result<()> {
    input.skip_lengths(2)?;
    let producers = input.length()?;
    for _ in 0..producers {
        input.string()?;
        (0..input.length()?)
            .try_for_each(|_| input.string().and_then(|_| input.skip_lengths(2)))?;
    }
    if producers > 0 {
        (out.take)(Record::Incomplete(out.key, "the IDs of idempotent producers"))?;
    }
    input.skip_lengths(2)
}
