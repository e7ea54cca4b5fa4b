//! File system detection and helpers for stores and journals.

use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::Path;

use crate::disk::DiskError;

pub(crate) use system::{kind, overwrite_in_place, punch_hole, read_ahead, sync_file_system};

/// A kind of file system that needs special handling.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
pub(crate) enum Kind {
    /// Every write goes to new blocks, so that even an overwrite needs free space.
    CopyOnWrite,
    /// A network file system, such as NFS.
    Network,
}

/// Syncs a directory and its parent, to make their entries durable.
///
/// This is also needed when opening an existing store or journal: the previous process may have
/// died between a rename and its sync, and a power cut would then undo the rename.
pub(crate) fn sync_dir_and_parent(dir: &Path) -> Result<(), DiskError> {
    let sync = |dir: &Path| File::open(dir)?.sync_all();
    sync(dir).map_err(|why| DiskError::io("sync", dir, why))?;
    let parent = dir.join("..");
    match sync(&parent) {
        // Ignore an inaccessible parent directory: this user cannot have created an entry there, so
        // there is nothing to sync.
        Err(why) if !is_forbidden(&why) => Err(DiskError::io("sync", &parent, why)),
        _ => Ok(()),
    }
}

/// Creates a directory and its missing ancestors, so that they outlast a power cut.
pub fn create_dir_durably(dir: &Path) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    sync_ancestors(dir)
}

/// Syncs all ancestors of a directory in its file system. An interrupted command or a `mkdir` may
/// have just created any of them.
pub(crate) fn sync_ancestors(dir: &Path) -> io::Result<()> {
    // An empty path is the working directory.
    let mut path = Path::new(".").join(dir);
    let mut child = fs::metadata(&path)?;
    loop {
        path.push("..");
        match sync_parent(&path, &child) {
            Ok(Some(parent)) => child = parent,
            Err(why) if !is_forbidden(&why) => return Err(why),
            _ => return Ok(()),
        }
    }
}

/// Syncs the parent of `child`, which is at `path`. Returns `None` at the root of a file system.
fn sync_parent(path: &Path, child: &Metadata) -> io::Result<Option<Metadata>> {
    let dir = File::open(path)?;
    let parent = dir.metadata()?;
    if parent.dev() != child.dev() || parent.ino() == child.ino() {
        return Ok(None);
    }
    dir.sync_all().map(|()| Some(parent))
}

/// Pads a scratch file to one block with zeros, if possible, so that it can be overwritten on a
/// full disk. btrfs inlines a shorter file in its metadata, where each write needs a free block.
pub(crate) fn pad_to_block(path: &Path) {
    const BLOCK: usize = 4096;
    if kind(path) == Some(Kind::CopyOnWrite)
        && let Ok(file) = File::options().write(true).open(path)
        && file.metadata().is_ok_and(|about| about.len() < BLOCK as u64)
    {
        let _ = file.write_all_at(&[0; BLOCK], 0).and_then(|()| file.sync_all());
    }
}

fn is_forbidden(why: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};
    matches!(why.kind(), PermissionDenied | ReadOnlyFilesystem | InvalidInput)
}

#[cfg(target_os = "linux")]
mod system {
    use std::fs::File;
    use std::num::NonZeroU64;
    use std::path::Path;

    use rustix::fs::{
        Advice, FallocateFlags, IFlags, fadvise, fallocate, ioctl_getflags, ioctl_setflags, statfs,
    };

    use super::Kind;

    /// Returns the kind of file system at `path`, or `None` for an ordinary one.
    pub fn kind(path: &Path) -> Option<Kind> {
        const BTRFS: u32 = 0x9123_683e;
        const ZFS: u32 = 0x2fc1_2fc1;
        const BCACHEFS: u32 = 0xca45_1a4e;
        const NFS: u32 = 0x6969;
        const CIFS: u32 = 0xff53_4d42;
        const SMB2: u32 = 0xfe53_4d42;
        match statfs(path).ok()?.f_type as u32 {
            BTRFS | ZFS | BCACHEFS => Some(Kind::CopyOnWrite),
            NFS | CIFS | SMB2 => Some(Kind::Network),
            _ => None,
        }
    }

    /// Tries to turn off copy-on-write (`chattr +C`) for an empty file or a directory's future
    /// files, so that overwriting them needs no free space.
    pub fn overwrite_in_place(path: &Path) {
        if kind(path) == Some(Kind::CopyOnWrite)
            && let Ok(file) = File::open(path)
            && let Ok(flags) = ioctl_getflags(&file)
        {
            let _ = ioctl_setflags(&file, flags | IFlags::NOCOW);
        }
    }

    /// Tries to give the disk blocks of a byte range back to the file system.
    pub fn punch_hole(file: &File, at: u64, length: u64) {
        let _ = fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, at, length);
    }

    /// Tries to sync the whole file system, which makes the blocks of removed files reusable.
    pub fn sync_file_system(file: &File) {
        let _ = rustix::fs::syncfs(file);
    }

    /// Asks the kernel to prefetch a byte range.
    pub fn read_ahead(file: &File, at: u64, length: u64) {
        let _ = fadvise(file, at, NonZeroU64::new(length), Advice::WillNeed);
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use std::fs::File;
    use std::path::Path;

    pub fn kind(_: &Path) -> Option<super::Kind> {
        None
    }

    pub fn overwrite_in_place(_: &Path) {}

    pub fn punch_hole(_: &File, _: u64, _: u64) {}

    pub fn sync_file_system(_: &File) {}

    pub fn read_ahead(_: &File, _: u64, _: u64) {}
}
