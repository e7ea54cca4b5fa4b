//! Parses a page of an LMDB tree.

use super::{Fault, LEAF, NODE_HEADER, OVERFLOW_VALUE, PAGE_HEADER, bad_page, u16_at, u64_at};

/// A fully parsed and bounds-checked tree page.
pub(super) struct Page<'a> {
    pub number: u64,
    pub nodes: Vec<Node<'a>>,
}

/// An entry of a page: a key with a value or a child pointer.
pub(super) struct Node<'a> {
    pub key: &'a [u8],
    pub flags: u16,
    /// Length of the value, in a leaf.
    pub length: usize,
    /// In a leaf, the value or the number of its first overflow page.
    pub data: &'a [u8],
    low: u16,
    high: u16,
}

impl<'a> Page<'a> {
    /// Parses a page of type `kind`, and checks that its nodes have no gaps or overlaps.
    pub fn read(number: u64, bytes: &'a [u8], kind: u16) -> Result<Self, Fault> {
        let (lower, upper) = bounds(number, bytes, kind)?;
        let count = (lower - PAGE_HEADER) / 2;
        let (mut nodes, mut places) = (Vec::with_capacity(count), Vec::with_capacity(count));
        for at in 0..count {
            let offset = usize::from(u16_at(bytes, PAGE_HEADER + 2 * at));
            let Some(node) = Node::read(bytes, offset, kind) else {
                return bad_page(number, format_args!("has an entry that leaves it, at {offset}"));
            };
            places.push((offset, node.size().next_multiple_of(2)));
            nodes.push(node);
        }
        places.sort_unstable();
        let mut end = upper;
        for (offset, size) in places {
            if offset != end {
                return bad_page(
                    number,
                    format_args!("has no entry at {end}, where one should be"),
                );
            }
            end += size;
        }
        if end != bytes.len() {
            return bad_page(number, format_args!("has entries that end at {end}"));
        }
        Ok(Page { number, nodes })
    }
}

/// Validates a page header. Returns the end of the offset array and the start of the nodes.
pub(super) fn bounds(number: u64, bytes: &[u8], kind: u16) -> Result<(usize, usize), Fault> {
    if u64_at(bytes, 0) != number {
        return bad_page(number, format_args!("says that it is page {}", u64_at(bytes, 0)));
    }
    if u16_at(bytes, 10) != kind {
        let what = if kind == LEAF { "leaf" } else { "branch" };
        return bad_page(number, format_args!("is not the expected {what}"));
    }
    let (lower, upper) = (usize::from(u16_at(bytes, 12)), usize::from(u16_at(bytes, 14)));
    let in_order = PAGE_HEADER < lower && lower <= upper && upper < bytes.len();
    if !in_order || !lower.is_multiple_of(2) {
        return bad_page(number, format_args!("has bounds of {lower} and {upper}"));
    }
    Ok((lower, upper))
}

impl<'a> Node<'a> {
    /// Parses the node at `offset`. Returns `None` if it extends beyond the page.
    #[inline]
    pub fn read(bytes: &'a [u8], offset: usize, kind: u16) -> Option<Self> {
        let (head, rest) = bytes.get(offset..)?.split_at_checked(NODE_HEADER)?;
        let (low, high, flags) = (u16_at(head, 0), u16_at(head, 2), u16_at(head, 4));
        let length = usize::from(low) | usize::from(high) << 16;
        let data_length = match (kind, flags & OVERFLOW_VALUE != 0) {
            (LEAF, true) => 8,
            (LEAF, false) => length,
            _ => 0,
        };
        let (key, rest) = rest.split_at_checked(usize::from(u16_at(head, 6)))?;
        Some(Node { key, flags, length, data: rest.get(..data_length)?, low, high })
    }

    /// Returns the node's size within its page.
    pub fn size(&self) -> usize {
        NODE_HEADER + self.key.len() + self.data.len()
    }

    /// Returns the page number that a branch node points to.
    pub fn child(&self) -> u64 {
        u64::from(self.low) | u64::from(self.high) << 16 | u64::from(self.flags) << 32
    }
}
