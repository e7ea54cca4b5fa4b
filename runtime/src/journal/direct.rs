//! Writes that bypass the page cache (`O_DIRECT`).
//!
//! A record is synced at once and read only at the next start, so caching it is useless. Copying it
//! and tracking its dirty pages takes up to half of a sync's CPU time.
//!
//! A direct write still needs a sync, which flushes the disk's own cache.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Maximum number of bytes per write call.
const PIECE: usize = 1 << 20;

/// A file opened with `O_DIRECT`, which needs whole blocks from block-aligned memory.
pub(super) struct Direct {
    file: File,
    block: usize,
    /// Staging buffer for writes. It is one block longer than needed, so that it always contains a
    /// block-aligned region.
    buffer: Vec<u8>,
}

impl Direct {
    /// Reopens a file for direct writes. Returns `None` if its file system does not support this
    /// block size, or `path` now refers to another file.
    #[cfg(any(target_os = "linux", target_os = "android"))]
    pub fn open(same: &File, path: &Path, block: usize) -> Option<Self> {
        use rustix::fs::{AtFlags, Mode, OFlags, StatxFlags, open, statx};

        // An unknown alignment is reported as 0, which fails the check below.
        let about = statx(same, "", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN).ok()?;
        let needs = [about.stx_dio_mem_align, about.stx_dio_offset_align];
        needs.iter().all(|need| block.is_multiple_of(*need as usize)).then_some(())?;
        let flags = OFlags::WRONLY | OFlags::DIRECT | OFlags::CLOEXEC;
        let file = File::from(open(path, flags, Mode::empty()).ok()?);
        crate::disk::check_not_moved(same, path).ok()?;
        Some(Direct { file, block, buffer: Vec::new() })
    }

    /// Returns `None`: only Linux uses direct writes.
    #[cfg(not(any(target_os = "linux", target_os = "android")))]
    pub fn open(_: &File, _: &Path, _: usize) -> Option<Self> {
        None
    }

    /// Writes `bytes` at a block-aligned offset, padded with zeros to whole blocks. Whole blocks in
    /// aligned memory are not copied.
    pub fn write(&mut self, bytes: &[u8], at: u64) -> io::Result<()> {
        for (piece, at) in bytes.chunks(PIECE).zip((at..).step_by(PIECE)) {
            let length = piece.len().next_multiple_of(self.block);
            if length == piece.len() && piece.as_ptr().addr().is_multiple_of(self.block) {
                self.file.write_all_at(piece, at)?;
                continue;
            }
            self.buffer.resize(self.buffer.len().max(self.block + length), 0);
            let address = self.buffer.as_ptr().addr();
            let start = address.next_multiple_of(self.block) - address;
            let blocks = &mut self.buffer[start..start + length];
            blocks[..piece.len()].copy_from_slice(piece);
            blocks[piece.len()..].fill(0);
            self.file.write_all_at(blocks, at)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: usize = 4096;

    #[test]
    fn whole_blocks_are_written_and_no_others() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let mut expected = vec![0xff; 3 * PIECE];
        std::fs::write(&path, &expected).unwrap();
        let file = File::options().write(true).open(&path).unwrap();
        // Without support for `O_DIRECT`, the test falls back to buffered writes.
        let direct = Direct::open(&file, &path, BLOCK);
        #[cfg(target_os = "linux")]
        {
            use rustix::fs::{AtFlags, OFlags, StatxFlags, fcntl_getfl, statx};
            let about = statx(&file, "", AtFlags::EMPTY_PATH, StatxFlags::DIOALIGN).unwrap();
            let flags = direct.as_ref().map(|direct| fcntl_getfl(&direct.file).unwrap());
            let is_direct = flags.is_some_and(|flags| flags.contains(OFlags::DIRECT));
            assert_eq!(is_direct, (1..=BLOCK as u32).contains(&about.stx_dio_offset_align));
        }
        let mut direct = direct.unwrap_or(Direct { file, block: BLOCK, buffer: Vec::new() });
        for (at, length) in [(2, 2 * PIECE + 1), (0, 1), (3, BLOCK), (5, BLOCK + 1)] {
            let bytes: Vec<u8> = (0..length).map(|index| (index % 241 + at) as u8).collect();
            direct.write(&bytes, (at * BLOCK) as u64).unwrap();
            expected[at * BLOCK..][..length.next_multiple_of(BLOCK)].fill(0);
            expected[at * BLOCK..][..length].copy_from_slice(&bytes);
            assert!(std::fs::read(&path).unwrap() == expected, "{length} bytes at block {at}");
        }
    }
}
