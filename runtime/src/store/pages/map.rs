//! Bounds-checked access to LMDB's memory map of its data file.

use std::cmp::Ordering;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::{ptr, slice};

use super::page::{Node, Page, bounds};
use super::{
    Fault, LEAF, NODE_HEADER, OVERFLOW_VALUE, PAGE_HEADER, bad_page, damaged, u16_at, u64_at,
};
use crate::filesystem::read_ahead;

/// A value that spans more pages than this is prefetched in one request, because read-ahead is
/// disabled for the memory map.
const FEW_PAGES: usize = 4;

/// Where LMDB has mapped its file.
#[derive(Clone)]
pub(super) struct Map {
    address: usize,
    pub length: usize,
    pub page_size: usize,
    pub file: Arc<File>,
}

impl Map {
    /// Derives the map's address from `value`, the first value of page `leaf`. LMDB does not expose
    /// the address, and a second map would count each page twice as resident memory.
    ///
    /// # Safety
    ///
    /// LMDB must have returned `value` from a read transaction on `file`, of which it has mapped
    /// `length` bytes. The result and its clones may be read only while that mapping exists, and
    /// only at pages that an open read transaction keeps from being reused.
    #[allow(unsafe_code)]
    pub unsafe fn around(
        value: &[u8],
        leaf: u64,
        file: Arc<File>,
        page_size: usize,
        length: usize,
    ) -> Result<Self, Fault> {
        let mut bytes = vec![0; page_size];
        file.read_exact_at(&mut bytes, leaf * page_size as u64)?;
        let first = Page::read(leaf, &bytes, LEAF)?.nodes[0].data;
        let offset = leaf as usize * page_size + (first.as_ptr().addr() - bytes.as_ptr().addr());
        let address = value.as_ptr().expose_provenance().wrapping_sub(offset);
        if first != value || !address.is_multiple_of(rustix::param::page_size()) {
            return bad_page(leaf, "is not the same in the file and in its map");
        }
        Ok(Map { address, length, page_size, file })
    }

    /// Returns `length` bytes from the start of `page`.
    pub fn bytes(&self, page: u64, length: usize) -> Result<&[u8], Fault> {
        let start = usize::try_from(page).ok().and_then(|page| page.checked_mul(self.page_size));
        let fits = |start: &usize| start.checked_add(length).is_some_and(|end| end <= self.length);
        let Some(start) = start.filter(fits) else {
            return damaged(format!("{length} bytes at page {page} lie outside of the file"));
        };
        // SAFETY: the range is within the map. The caller of `around` guarantees that the map is
        // valid and these pages do not change. The file is never shorter than the map.
        #[allow(unsafe_code)]
        Ok(unsafe {
            slice::from_raw_parts(ptr::with_exposed_provenance(self.address + start), length)
        })
    }

    /// Returns whether a page is in the page cache, or the system does not say.
    pub fn is_resident(&self, page: u64) -> Result<bool, Fault> {
        let (start, mut state) = (self.bytes(page, 1)?.as_ptr(), 1);
        // SAFETY: the call reads no memory, and writes one byte for a range within one page.
        #[allow(unsafe_code)]
        unsafe {
            libc::mincore(start.cast_mut().cast(), 1, &raw mut state)
        };
        Ok(state & 1 == 1)
    }

    /// Returns a tree page, which must be of type `kind`.
    pub fn page(&self, number: u64, kind: u16) -> Result<Nodes<'_>, Fault> {
        Nodes::of(number, self.bytes(number, self.page_size)?, kind)
    }

    /// Returns the value of a node of a leaf.
    pub fn value<'a>(&'a self, node: &Node<'a>) -> Result<&'a [u8], Fault> {
        if node.flags & OVERFLOW_VALUE == 0 {
            return Ok(node.data);
        }
        let (first, length) = (u64_at(node.data, 0), PAGE_HEADER + node.length);
        let run = self.bytes(first, length)?;
        if length > FEW_PAGES * self.page_size {
            read_ahead(&self.file, first * self.page_size as u64, length as u64);
        }
        Ok(&run[PAGE_HEADER..])
    }
}

/// A tree page with a validated header. Unlike [`Page`], it parses nodes on demand.
#[derive(Clone, Copy)]
pub(super) struct Nodes<'a> {
    pub number: u64,
    /// Number of nodes; at least one.
    pub count: usize,
    pub bytes: &'a [u8],
    /// Offset at which the nodes' data starts.
    upper: usize,
    kind: u16,
}

impl<'a> Nodes<'a> {
    pub fn of(number: u64, bytes: &'a [u8], kind: u16) -> Result<Self, Fault> {
        let (lower, upper) = bounds(number, bytes, kind)?;
        Ok(Nodes { number, count: (lower - PAGE_HEADER) / 2, bytes, upper, kind })
    }

    /// Returns how many bytes the nodes take.
    pub fn used(&self) -> usize {
        self.bytes.len() - self.upper
    }

    /// Returns the node at an index below `count`.
    #[inline]
    pub fn node(&self, at: usize) -> Result<Node<'a>, Fault> {
        let offset = self.offset(at);
        let node = Node::read(self.bytes, offset, self.kind).filter(|_| offset >= self.upper);
        node.map_or_else(|| self.out_of_bounds(offset), Ok)
    }

    /// Returns the index of the first node whose key is at least `key`, and whether it is an exact
    /// match. The first node of a branch page has no key, and sorts before all keys.
    pub fn search(&self, key: &[u8]) -> Result<(usize, bool), Fault> {
        let (mut low, mut high) = (usize::from(self.kind != LEAF), self.count);
        while low < high {
            let middle = low.midpoint(high);
            let offset = self.offset(middle);
            let node = self.bytes.get(offset..).and_then(|node| node.split_at_checked(NODE_HEADER));
            let found = node.and_then(|(head, rest)| rest.get(..usize::from(u16_at(head, 6))));
            match found.map(|found| found.cmp(key)) {
                None => return self.out_of_bounds(offset),
                Some(Ordering::Less) => low = middle + 1,
                Some(Ordering::Equal) => return Ok((middle, true)),
                Some(Ordering::Greater) => high = middle,
            }
        }
        Ok((low, false))
    }

    /// Returns the index of this branch's child that covers `key`.
    pub fn child_for(&self, key: &[u8]) -> Result<usize, Fault> {
        self.search(key).map(|(at, is_equal)| at - usize::from(!is_equal))
    }

    #[inline]
    fn offset(&self, at: usize) -> usize {
        usize::from(u16_at(self.bytes, PAGE_HEADER + 2 * at))
    }

    #[cold]
    fn out_of_bounds<T>(&self, offset: usize) -> Result<T, Fault> {
        bad_page(self.number, format_args!("has an entry that leaves it, at {offset}"))
    }
}
