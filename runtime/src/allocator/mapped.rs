//! Gives each very large block a mapping of its own.
//!
//! Such a block goes back to the system as soon as any thread frees it, and on Linux it grows
//! without a copy. An allocator would keep it for the thread that made it.

use super::coloring::relocate;
use libc::{MAP_ANONYMOUS, MAP_FAILED, MAP_PRIVATE, PROT_READ, PROT_WRITE};
use std::alloc::{GlobalAlloc, Layout};
use std::ptr::null_mut;

/// The size from which a block is mapped. The buffers of ordinary commits are smaller.
const LARGE: usize = 6 << 20;

/// The least alignment of a mapping.
const PAGE: usize = 4096;

/// Wraps an allocator.
pub(super) struct Mapped<A>(pub A);

#[inline]
fn is_mapped(layout: Layout) -> bool {
    layout.size() >= LARGE && layout.align() <= PAGE
}

/// Maps zeroed memory, or returns null.
#[cold]
fn map(size: usize) -> *mut u8 {
    let (access, kind) = (PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS);
    // SAFETY: a new mapping overlaps nothing, and the advice changes no contents.
    unsafe {
        let block = libc::mmap(null_mut(), size, access, kind, -1, 0);
        if block == MAP_FAILED {
            return null_mut();
        }
        #[cfg(target_os = "linux")]
        libc::madvise(block, size, libc::MADV_HUGEPAGE);
        block.cast()
    }
}

// SAFETY: the layout alone says whether a block is a mapping, and how long that is.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Mapped<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if is_mapped(layout) { map(layout.size()) } else { unsafe { self.0.alloc(layout) } }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        if is_mapped(layout) { map(layout.size()) } else { unsafe { self.0.alloc_zeroed(layout) } }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if is_mapped(layout) {
            unsafe { libc::munmap(block.cast(), layout.size()) };
        } else {
            unsafe { self.0.dealloc(block, layout) };
        }
    }

    unsafe fn realloc(&self, block: *mut u8, old: Layout, size: usize) -> *mut u8 {
        unsafe {
            let new = Layout::from_size_align_unchecked(size, old.align());
            match (is_mapped(old), is_mapped(new)) {
                (false, false) => self.0.realloc(block, old, size),
                #[cfg(target_os = "linux")]
                (true, true) => {
                    let moved = libc::mremap(block.cast(), old.size(), size, libc::MREMAP_MAYMOVE);
                    if moved == MAP_FAILED { null_mut() } else { moved.cast() }
                }
                _ => relocate(self, block, old, new),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::LARGE;

    /// The tests' global allocator has this one inside.
    #[test]
    fn a_block_keeps_its_bytes_across_the_threshold() {
        let mut block = vec![7_u8; 100];
        for size in [LARGE, 3 * LARGE + 1, LARGE + 1, LARGE / 2, 2 * LARGE] {
            block.resize(size, 7);
            block.shrink_to_fit();
            assert!(block == vec![7; size]);
        }
    }
}
