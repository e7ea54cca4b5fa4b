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

/// Reads a stream. Its `version` is 1 in Redis 5, 2 in 7.0, 3 in 7.2, 4 in 8.6 and 5 in 8.8.
pub(super) fn read(input: &mut Input, version: usize, out: &mut Commands) -> io::Result<()> {
    let (key, mut entries) = (out.key, 0);
    for _ in 0..input.length()? {
        let (first, node) = (input.string()?, input.string()?);
        if !input.is_too_long {
            let first = u128::from_be_bytes(first.try_into().map_err(|_| malformed())?);
            entries += read_node(first, &mut Packed::new(Encoding::Listpack, &node)?, out)?;
        }
    }
    if entries == 0 {
        out.send(&[b"XADD", key, b"MAXLEN", b"0", b"0-1", b"", b""])?;
    }
    let (length, last) = (input.length()?, id(input)?);
    let (deleted, added) = match version {
        1 => (b"0-0".to_vec(), length),
        _ => id(input).and_then(|_first| Ok((id(input)?, input.length()?)))?,
    };
    let added = added.max(entries).to_string().into_bytes();
    out.send(&[b"XSETID", key, &last, b"ENTRIESADDED", &added, b"MAXDELETEDID", &deleted])?;
    (0..input.length()?).try_for_each(|_| read_group(input, version, out))?;
    if version >= 4 { skip_producers(input, out) } else { Ok(()) }
}

fn id(input: &mut Input) -> io::Result<Vec<u8>> {
    Ok(format!("{}-{}", input.length()?, input.length()?).into_bytes())
}

/// Formats the ID that is some milliseconds and sequence numbers away from `base`.
fn id_after(base: u128, ms: i64, sequence: i64) -> Vec<u8> {
    let ms = ((base >> 64) as u64).wrapping_add_signed(ms);
    format!("{ms}-{}", (base as u64).wrapping_add_signed(sequence)).into_bytes()
}

/// Reads a count, and `width` elements for each.
fn counted<'a>(node: &mut Packed<'a>, width: i64) -> io::Result<Vec<Element<'a>>> {
    let count @ 1..=FIELDS = node.integer()? else { return Err(malformed()) };
    (0..count * width).map(|_| node.element()).collect()
}

/// Reads a listpack of entries, and returns how many are not deleted.
fn read_node(first: u128, node: &mut Packed, out: &mut Commands) -> io::Result<u64> {
    let (_live, _deleted, shared) = (node.integer()?, node.integer()?, counted(node, 1)?);
    node.integer()?; // ends the shared fields
    let mut entries = 0;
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
            let words = [b"XADD", out.key, &id].into_iter().chain(fields.iter().map(|it| &**it));
            out.send(&words.collect::<Vec<_>>())?;
            entries += 1;
        }
    }
    Ok(entries)
}

fn read_group(input: &mut Input, version: usize, out: &mut Commands) -> io::Result<()> {
    let text = |number: i64| number.to_string().into_bytes();
    let (key, group, last) = (out.key, input.string()?, id(input)?);
    let read = text(if version >= 2 { input.length()? as i64 } else { -1 });
    out.send(&[b"XGROUP", b"CREATE", key, &group, &last, b"ENTRIESREAD", &read])?;
    let mut pending = BTreeMap::new();
    for _ in 0..input.length()? {
        pending.insert(u128::from_be_bytes(input.array()?), (input.time()?, input.length()?));
    }
    let mut read_pending = |input: &mut Input, out: &mut Commands, start: &[&[u8]]| {
        for _ in 0..input.length()? {
            let id = u128::from_be_bytes(input.array()?);
            let unknown = || damaged("a consumer has an entry that its group lacks");
            let (time, deliveries) = pending.remove(&id).ok_or_else(unknown)?;
            out.add(start, &[&id_after(id, 0, 0), &text(time), &text(deliveries as i64)])?;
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
