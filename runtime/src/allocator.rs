//! A per-thread cache of freed blocks, in front of another allocator.
//!
//! mimalloc hands out all blocks of a page before it reuses a freed one, so a node's short-lived
//! buffers keep missing the CPU's caches. This cache reuses the block that was freed last.
//!
//! All threads round sizes up to a size class, since a block may be freed on any thread. Only a
//! thread that holds a [`ThreadCache`] keeps blocks.

#![allow(unsafe_code)]

mod coloring;
mod mapped;

use coloring::{Colored, relocate};
use mapped::Mapped;
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::marker::PhantomData;
use std::mem::ManuallyDrop;
use std::ptr::dangling_mut;
use std::sync::OnceLock;

/// The alignment of cached blocks, and the size of the smallest.
const ALIGN: usize = 16;
/// The size of the largest cached block.
const LARGEST: usize = 64 << 10;
const CLASSES: usize = class_of(LARGEST) + 1;
/// How many blocks, and how many bytes, a thread keeps of each size class.
const MAX_BLOCKS: usize = 1024;
const MAX_BYTES: usize = 256 << 10;

thread_local! {
    /// Has no destructor, so that using it never allocates.
    static LISTS: [Cell<FreeList>; CLASSES] = const { [const { Cell::new(CLOSED) }; CLASSES] };
}

/// The free blocks of one size class: the parts of a `Vec` of their addresses. A list that ran
/// through the blocks would have to read each one, which often misses the CPU's caches.
#[derive(Clone, Copy)]
struct FreeList {
    blocks: *mut *mut u8,
    len: usize,
    capacity: usize,
}

/// A list that takes no blocks.
const CLOSED: FreeList = FreeList { blocks: dangling_mut(), len: 0, capacity: 0 };

/// Wraps a program's global allocator.
pub struct Caching<A>(Colored<Mapped<A>>);

/// Makes the current thread cache blocks until it is dropped. It has no effect unless the global
/// allocator is [`Caching`].
pub struct ThreadCache(PhantomData<*mut u8>);

impl<A> Caching<A> {
    /// # Safety
    /// The result must be used only as the global allocator.
    pub const unsafe fn new(inner: A) -> Self {
        Caching(Colored(Mapped(inner)))
    }
}

impl ThreadCache {
    pub fn enable() -> Self {
        for class in 0..CLASSES {
            let blocks = MAX_BLOCKS.min(MAX_BYTES / layout_of(class).size());
            let mut list = ManuallyDrop::new(Vec::with_capacity(blocks));
            replace(
                class,
                FreeList { blocks: list.as_mut_ptr(), len: 0, capacity: list.capacity() },
            );
        }
        ThreadCache(PhantomData)
    }
}

impl Drop for ThreadCache {
    fn drop(&mut self) {
        (0..CLASSES).for_each(|class| replace(class, CLOSED));
    }
}

/// Replaces a list, and frees the old one with its blocks.
fn replace(class: usize, list: FreeList) {
    let FreeList { blocks, len, capacity } = LISTS.with(|lists| lists[class].replace(list));
    // SAFETY: these are the parts of a `Vec`. The global allocator made its blocks for this class,
    // and nobody uses them.
    unsafe {
        for block in Vec::from_raw_parts(blocks, len, capacity) {
            std::alloc::dealloc(block, layout_of(class));
        }
    }
}

/// The function with which the program's allocator returns a thread's freed memory to the system.
pub static RELEASE: OnceLock<fn()> = OnceLock::new();

/// Returns this thread's freed memory to the system. An allocator does that by itself only while
/// the thread goes on allocating.
pub fn release() {
    RELEASE.get().inspect(|release| release());
}

/// Turns transparent huge pages off for this process. mimalloc asks for them, so a node would keep
/// 2 MiB for each page that any of its threads has touched, and clear 2 MiB again for each that it
/// has released.
pub(crate) fn disable_huge_pages() {
    // SAFETY: the call has no preconditions, and changes no contents.
    #[cfg(target_os = "linux")]
    unsafe {
        libc::prctl(libc::PR_SET_THP_DISABLE, 1usize, 0usize, 0usize, 0usize);
    }
}

/// Returns the memory that LMDB has freed to the system.
pub(crate) fn release_malloc_memory() {
    // SAFETY: the call has no preconditions.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    unsafe {
        libc::malloc_trim(0);
    }
}

/// Makes glibc's `malloc` keep twice `bytes` of freed memory, as it does once a block of that size
/// was freed. LMDB would otherwise fault in fresh pages for the large rows of each transaction.
pub(crate) fn keep_malloc_memory(bytes: usize) {
    let Ok(layout) = Layout::array::<u8>(bytes.max(1)) else { return };
    // SAFETY: the size is not 0, and the block is freed with its layout.
    unsafe {
        let block = std::hint::black_box(System.alloc(layout));
        if !block.is_null() {
            System.dealloc(block, layout);
        }
    }
}

// SAFETY: a block of a class always comes from the inner allocator with that class's layout, which
// fits every layout of the class. It is on at most one list, and only after it was freed.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Caching<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match class(layout) {
            Some(class) => pop(class).unwrap_or_else(|| unsafe { self.0.alloc(layout_of(class)) }),
            None => unsafe { self.0.alloc(layout) },
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        unsafe { self.0.alloc_zeroed(rounded(layout)) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        if !class(layout).is_some_and(|class| unsafe { push(class, block) }) {
            unsafe { self.0.dealloc(block, rounded(layout)) };
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, old: Layout, size: usize) -> *mut u8 {
        unsafe {
            let new = Layout::from_size_align_unchecked(size, old.align());
            match (class(old), class(new)) {
                (None, None) => self.0.realloc(block, old, size),
                (before, after) if before == after => block,
                _ => relocate(self, block, old, new),
            }
        }
    }
}

#[inline]
fn pop(class: usize) -> Option<*mut u8> {
    LISTS.with(|lists| {
        let list = lists.get(class)?;
        let len = list.get().len.checked_sub(1)?;
        list.set(FreeList { len, ..list.get() });
        // SAFETY: `push` wrote an address there.
        Some(unsafe { list.get().blocks.add(len).read() })
    })
}

/// Keeps a block if its list has room, and returns whether it did.
///
/// # Safety
/// `block` is a freed block of this class.
#[inline]
unsafe fn push(class: usize, block: *mut u8) -> bool {
    LISTS.with(|lists| {
        let Some(list) = lists.get(class) else { return false };
        let FreeList { blocks, len, capacity } = list.get();
        if len < capacity {
            list.set(FreeList { blocks, len: len + 1, capacity });
            unsafe { blocks.add(len).write(block) };
        }
        len < capacity
    })
}

#[inline]
fn class(layout: Layout) -> Option<usize> {
    (layout.size() <= LARGEST && layout.align() <= ALIGN).then(|| class_of(layout.size()))
}

#[inline]
fn rounded(layout: Layout) -> Layout {
    class(layout).map_or(layout, layout_of)
}

/// Returns the class of a size, which is not 0. As in mimalloc, the classes are the multiples of 16
/// up to 128, and then four for each power of two.
#[inline]
const fn class_of(size: usize) -> usize {
    let shift = ((size - 1) | 64).ilog2() as usize - 2;
    (shift - 4) * 4 + ((size - 1) >> shift)
}

#[inline]
fn layout_of(class: usize) -> Layout {
    let doublings = (class / 4).saturating_sub(1);
    // SAFETY: the alignment is a power of two, and the size is at most `LARGEST`.
    unsafe {
        Layout::from_size_align_unchecked((class - 4 * doublings + 1) << (4 + doublings), ALIGN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    // SAFETY: it is the global allocator.
    #[global_allocator]
    static ALLOCATOR: Caching<System> = unsafe { Caching::new(System) };

    #[test]
    fn each_size_has_the_smallest_class_that_fits() {
        for size in 1..=LARGEST {
            let class = class_of(size);
            assert!(class < CLASSES && size <= layout_of(class).size(), "{size}");
            assert!(class == 0 || layout_of(class - 1).size() < size, "{size}");
        }
    }

    #[test]
    fn a_thread_keeps_a_bounded_number_of_blocks_until_its_cache_is_dropped() {
        let cache = ThreadCache::enable();
        let blocks: Vec<_> = (0..10).map(|_| vec![1_u8; LARGEST]).collect();
        let last_kept = blocks[MAX_BYTES / LARGEST - 1].as_ptr();
        drop(blocks);
        let reused = Vec::<u8>::with_capacity(LARGEST - 1);
        assert_eq!(reused.as_ptr(), last_kept);
        drop(cache);
        drop(std::hint::black_box(Vec::<u8>::with_capacity(100)));
        assert!((0..CLASSES).all(|class| pop(class).is_none()));
    }

    #[test]
    fn blocks_keep_their_bytes_when_resized_and_passed_between_threads() {
        let mut blocks = vec![Vec::new(); 64];
        for seed in 0..8 {
            let resize = move || {
                let _cache = (seed % 4 != 0).then(ThreadCache::enable);
                let mut rng = fastrand::Rng::with_seed(seed);
                for _ in 0..2000 {
                    let (number, bits) = (rng.u8(..64), rng.u32(..18));
                    let block: &mut Vec<u8> = &mut blocks[usize::from(number)];
                    assert!(*block == vec![number; block.len()]);
                    block.resize(rng.usize(..1 << bits), number);
                    block.shrink_to_fit();
                }
                blocks
            };
            blocks = std::thread::spawn(resize).join().unwrap();
        }
    }
}
