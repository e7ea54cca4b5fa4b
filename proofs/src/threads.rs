//! A parallel map.

use std::sync::atomic::{AtomicUsize, Ordering};

/// Applies `each` to all items on all processors, and returns the results in any order.
///
/// # Panics
/// When `each` panics.
pub fn side_by_side<'a, T: Sync, R: Send>(
    all: &'a [T],
    each: impl Fn(&'a T) -> R + Sync,
) -> Vec<R> {
    let next = AtomicUsize::new(0);
    let take = || all.get(next.fetch_add(1, Ordering::Relaxed));
    let work = || std::iter::from_fn(take).map(&each).collect::<Vec<_>>();
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("see the panic above")).collect()
    })
}
