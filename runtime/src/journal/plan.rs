//! Decides how many writes a checkpoint takes.
//!
//! LMDB writes a whole page for a changed row, so random writes are cheap only if several of them
//! share each leaf. A journal file therefore grows to half the size of the largest store's leaves.
//! It also grows with the rate of writes, since a checkpoint stores only each key's last write.
//!
//! # When a checkpoint starts
//!
//! With a node's options, a checkpoint starts after four seconds, or when a file is full. Files
//! start short, and double when one fills within eight seconds. Their usual length is 32 MiB, or
//! 131,072 writes. From feature level 3 on, a file can grow beyond that, and then holds a write for
//! each 256 bytes. It does so in two cases:
//!
//! - A store is *large*: its leaves take more than 32 MiB.
//! - Files still fill within eight seconds. They double up to 128 MiB, until one lasts a minute.
//!   That ends at a sixteenth of `maxmemory`, above which a node refuses writes.
//!
//! With at least 1 GiB of room, a checkpoint then waits until a file is full, four seconds pass
//! without a write, or 256 seconds in all. A node that stops gives it two seconds, and replays the
//! rest at its next start.
//!
//! # The bounds of a file
//!
//! - A sixteenth of the node's `memory`. The writes of both files, with their indexes, then take up
//!   to a quarter of it.
//! - A sixteenth of `room_bytes`, and of the file system's free space, since the files and their
//!   rows must fit. With less room than four times the leaves, a file also ends at a write for each
//!   32 KiB of room, or 16,384 at the least.
//! - 256 MiB, because a start reads both files.
//!
//! A file shrinks when it is reused. Release 0.1.9 opens grown files, but never shrinks them.
//!
//! While checkpoints wait, a record of 512 KiB or more extends the active file if it would take
//! over half of the space left, and the other file cannot take it. That adds at most an eighth of
//! `memory`, a sixteenth of the free space, or 256 MiB.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

/// How many times its usual length a journal file may take. A start reads both files, and two of
/// 256 MiB take under five seconds at a cloud volume's 125 MB a second.
const MAX_GROWTH: usize = 8;
/// How many times its usual length it may take for the rate of writes alone.
const MAX_BUSY_GROWTH: usize = 4;
/// A file that fills within the first time is too short for the rate of writes. One that lasts for
/// the second shows that the rate has fallen.
const BUSY_FILL: Duration = Duration::from_secs(8);
const CALM_FILL: Duration = Duration::from_secs(60);
/// Memory for each byte of a file: the writes of both files, their indexes, and the sorted keys.
const MEMORY_PER_BYTE: usize = 4;
/// Free space for each byte of a file: both files and their rows in LMDB, with a margin.
const SPACE_PER_BYTE: u64 = 16;

/// The most writes in a file of the usual length, and the least to which a lack of space lowers it.
const USUAL_WRITES: u64 = 128 << 10;
const MIN_WRITES: u64 = 16 << 10;
/// Free space that a large store needs per write in a journal file: a new and a replaced page for
/// each of the two files, doubled as a margin.
const SPACE_PER_WRITE: u64 = 8 * 4096;

/// The longest file that the rate of writes may ask for. It is shared by all journals of a process,
/// as the memory is.
static MAX_DEMAND: AtomicUsize = AtomicUsize::new(usize::MAX);

/// Keeps the rate of writes from growing the journals of this process towards a limit of its
/// resident memory.
pub fn note_memory_limit(bytes: Option<usize>) {
    MAX_DEMAND.store(bytes.unwrap_or(usize::MAX) / (4 * MEMORY_PER_BYTE), Relaxed);
}

/// The size of checkpoints.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Plan {
    /// The bytes and the number of writes at which a journal file counts as full.
    pub bytes: usize,
    pub writes: u64,
    /// The length up to which large records may extend the active file, or 0.
    pub extended: usize,
    /// Whether a store has so many leaves that most writes touch different ones.
    pub is_large: bool,
    /// Whether a checkpoint waits for a full file while writes keep coming.
    pub waits: bool,
}

/// The length of a file that suits the rate of writes.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) struct Demand(pub usize);

impl Demand {
    /// Notes how long it took to fill a file of this `length`.
    pub fn note_full_file(&mut self, usual: usize, length: usize, took: Duration) {
        if took < BUSY_FILL {
            self.0 = self.0.max(2 * length).min(usual * MAX_BUSY_GROWTH);
        }
    }

    /// Notes for how long the active file has been in use.
    pub fn note_age(&mut self, age: Duration) {
        if age >= CALM_FILL {
            self.0 = 0;
        }
    }
}

/// The sizes on disk that a plan depends on, in bytes.
#[derive(Clone, Copy)]
pub(super) struct Sizes {
    /// The leaves of the largest store.
    pub leaves: u64,
    /// The free space of that store, which includes its free pages.
    pub room: u64,
    /// The free space of the file system, which is all that a journal can use.
    pub disk: u64,
}

impl Plan {
    /// Plans for files of the `usual` length.
    pub fn new(usual: usize, memory: usize, demand: Demand, sizes: Sizes) -> Self {
        let Sizes { leaves, room, disk } = sizes;
        let is_large = leaves > usual as u64;
        let space = (room.min(disk) / SPACE_PER_BYTE) as usize;
        let allowed = (memory / MEMORY_PER_BYTE).min(space);
        let wanted = demand.0.min(MAX_DEMAND.load(Relaxed)).max((leaves / 2) as usize);
        let wanted = wanted.min(allowed).clamp(usual, usual * MAX_GROWTH);
        let quarters = wanted / (usual / 4);
        let mut writes = USUAL_WRITES / 4 * quarters as u64;
        // No checkpoint copies more than all leaves.
        if is_large && room < 4 * leaves {
            writes = writes.min(room / SPACE_PER_WRITE).max(MIN_WRITES);
        }
        let bytes = (usual / 4 * quarters).next_multiple_of(super::file::BLOCK);
        let waits = (is_large || bytes > usual) && memory > 0 && has_room(usual, room);
        let extended =
            if waits { bytes + (memory / 2).min(space).min(usual * MAX_GROWTH) } else { 0 };
        Plan { bytes, writes, extended, is_large, waits }
    }
}

/// Returns whether writes may wait for long, although the free space does not count them yet.
fn has_room(usual: usize, room: u64) -> bool {
    room / SPACE_PER_BYTE >= 2 * usual as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const USUAL: usize = 32 << 20;

    #[test]
    fn checkpoints_follow_the_rate_of_writes_within_memory_and_space() {
        let plan = |demand, memory: usize, room: u64| {
            let sizes = Sizes { leaves: 12 << 20, room: room << 20, disk: u64::MAX };
            let plan = Plan::new(USUAL, memory << 20, demand, sizes);
            (plan.bytes >> 20, plan.writes >> 10, plan.waits)
        };
        let mut demand = Demand::default();
        for (length, seconds, expected) in [
            (16, 1, (32, 128, false)),
            (32, 8, (32, 128, false)),
            (32, 3, (64, 256, true)),
            (64, 9, (64, 256, true)),
            (64, 6, (128, 512, true)),
            (32, 1, (128, 512, true)),
            (128, 1, (128, 512, true)),
        ] {
            demand.note_full_file(USUAL, length << 20, Duration::from_secs(seconds));
            assert_eq!(plan(demand, 4096, 99_999), expected, "{length} MiB in {seconds} s");
        }
        assert_eq!(plan(demand, 256, 99_999), (64, 256, true));
        assert_eq!(plan(demand, 96, 99_999), (32, 128, false));
        assert_eq!(plan(demand, 0, 99_999), (32, 128, false));
        assert_eq!(plan(demand, 4096, 500), (32, 128, false));
        for (seconds, expected) in [(59, (128, 512, true)), (60, (32, 128, false))] {
            demand.note_age(Duration::from_secs(seconds));
            assert_eq!(plan(demand, 4096, 99_999), expected);
        }
    }

    #[test]
    fn checkpoints_grow_with_the_store_within_memory_space_and_replay() {
        for ((memory, leaves, room), expected) in [
            ((4096, 32, 99_999), (32, 128, false)),
            ((4096, 33, 99_999), (32, 128, true)),
            ((4096, 150, 99_999), (72, 288, true)),
            ((4096, 9000, 99_999), (256, 1024, true)),
            ((256, 9000, 99_999), (64, 256, true)),
            ((96, 9000, 99_999), (32, 128, true)),
            ((0, 9000, 99_999), (32, 128, false)),
            ((4096, 500, 2048), (128, 512, true)),
            ((4096, 9000, 2048), (128, 64, true)),
            ((4096, 9000, 300), (32, 16, false)),
        ] {
            let sizes = Sizes { leaves: leaves << 20, room: room << 20, disk: u64::MAX };
            let plan = Plan::new(USUAL, memory << 20, Demand(0), sizes);
            assert_eq!((plan.bytes >> 20, plan.writes >> 10, plan.waits), expected);
        }
    }

    #[test]
    fn free_pages_of_a_store_are_no_space_for_the_journal() {
        for (disk, expected) in [(0, (32, 32)), (1024, (64, 128)), (99_999, (256, 512))] {
            let sizes = Sizes { leaves: 9 << 30, room: 99 << 30, disk: disk << 20 };
            let plan = Plan::new(USUAL, 4 << 30, Demand(0), sizes);
            assert_eq!((plan.bytes >> 20, plan.extended >> 20), expected);
        }
    }
}
