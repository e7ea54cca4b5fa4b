//! Cache coloring: large blocks start at different offsets within a page.
//!
//! An allocator starts most large blocks at the same offset, and a node often copies a value from
//! one block to a few bytes after the start of another, behind a header. glibc's `memcpy` takes
//! twenty times as long on some AMD processors if the target is 1 to 31 bytes ahead of the source,
//! modulo 4 KiB.

use std::alloc::{GlobalAlloc, Layout};

/// The size above which a block is colored.
const SMALL: usize = 4 << 10;
/// The distance between two colors, which is also the largest alignment that they keep.
const STEP: usize = 32;
const COLORS: usize = 32;

/// Wraps an allocator. A colored block is preceded by a byte with its offset, in steps.
pub(super) struct Colored<A>(pub A);

/// Returns the layout that has room for a block in any color, unless the block is not colored.
fn padded(layout: Layout) -> Option<Layout> {
    (layout.size() > SMALL && layout.align() <= STEP).then_some(())?;
    Layout::from_size_align(layout.size() + COLORS * STEP, layout.align()).ok()
}

/// Places a block in its padded memory.
///
/// # Safety
/// `start` is null, or has a [`padded`] layout.
unsafe fn place(start: *mut u8) -> *mut u8 {
    if start.is_null() {
        return start;
    }
    let hash = (start.addr() as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
    let steps = 1 + hash as usize % COLORS;
    unsafe {
        start.add(steps * STEP - 1).write(steps as u8);
        start.add(steps * STEP)
    }
}

/// Returns a block's offset in its padded memory.
///
/// # Safety
/// `block` is colored.
unsafe fn offset_of(block: *mut u8) -> usize {
    usize::from(unsafe { block.sub(1).read() }) * STEP
}

// SAFETY: the layout alone says whether a block is colored. Its offset is at most the padding, and
// is a multiple of its alignment.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Colored<A> {
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match padded(layout) {
            Some(padded) => unsafe { place(self.0.alloc(padded)) },
            None => unsafe { self.0.alloc(layout) },
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        match padded(layout) {
            Some(padded) => unsafe { place(self.0.alloc_zeroed(padded)) },
            None => unsafe { self.0.alloc_zeroed(layout) },
        }
    }

    #[inline(never)]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        match padded(layout) {
            Some(padded) => unsafe { self.0.dealloc(block.sub(offset_of(block)), padded) },
            None => unsafe { self.0.dealloc(block, layout) },
        }
    }

    unsafe fn realloc(&self, block: *mut u8, old: Layout, size: usize) -> *mut u8 {
        unsafe {
            let new = Layout::from_size_align_unchecked(size, old.align());
            let Some((old, new)) = padded(old).zip(padded(new)) else {
                return relocate(self, block, old, new);
            };
            let offset = offset_of(block);
            let start = self.0.realloc(block.sub(offset), old, new.size());
            if start.is_null() { start } else { start.add(offset) }
        }
    }
}

/// Moves a block's bytes to a new block.
///
/// # Safety
/// As for [`GlobalAlloc::realloc`].
#[inline]
pub(super) unsafe fn relocate(
    allocator: &impl GlobalAlloc,
    block: *mut u8,
    old: Layout,
    new: Layout,
) -> *mut u8 {
    unsafe {
        let moved = allocator.alloc(new);
        if !moved.is_null() {
            moved.copy_from_nonoverlapping(block, new.size().min(old.size()));
            allocator.dealloc(block, old);
        }
        moved
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::alloc::System;
    use std::collections::BTreeSet;

    #[test]
    fn large_blocks_differ_in_their_offsets_and_keep_their_alignment() {
        for align in [1, STEP, 2 * STEP] {
            let layout = Layout::from_size_align(20 << 10, align).unwrap();
            let blocks = [(); 100].map(|()| unsafe { Colored(System).alloc_zeroed(layout) });
            let mut offsets = BTreeSet::new();
            for block in blocks {
                assert!(block.addr().is_multiple_of(align));
                assert!(unsafe { std::slice::from_raw_parts(block, 20 << 10) } == [0; 20 << 10]);
                offsets.extend(padded(layout).map(|_| unsafe { offset_of(block) }));
                unsafe { Colored(System).dealloc(block, layout) };
            }
            assert_eq!(offsets.len() > 4, align <= STEP, "{offsets:?}");
        }
    }
}
