//! What stores and journals need to know of file systems, and to ask of them.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::disk::DiskError;

pub(crate) use system::{kind, overwrite_in_place, read_ahead};

/// How a file system differs from an ordinary local one.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
pub(crate) enum Kind {
    /// When every write goes to new blocks, so that even an overwrite needs free space.
    CopyOnWrite,
    /// When it is on another machine.
    Network,
}

/// Makes the names in a directory durable, and its own name.
///
/// For what is opened, too: a process that was killed between a rename and the sync of the
/// directory has left a name that the next one sees, and that a power cut would take back.
pub(crate) fn sync_names(dir: &Path) -> Result<(), DiskError> {
    let sync = |dir: &Path| File::open(dir)?.sync_all();
    sync(dir).map_err(|why| DiskError::io("sync", dir, why))?;
    let parent = dir.join("..");
    match sync(&parent) {
        // A directory that may not be read or written has no name that this user has made.
        Err(why) if !is_forbidden(&why) => Err(DiskError::io("sync", &parent, why)),
        _ => Ok(()),
    }
}

/// Makes a file whose content is not needed at least a block long, where that is necessary to
/// overwrite it on a full disk. btrfs keeps a shorter one among its metadata, and asks for a free
/// block at each write to it. Without the file or the space, this does nothing.
pub(crate) fn keep_a_block(path: &Path) {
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

    use rustix::fs::{Advice, IFlags, fadvise, ioctl_getflags, ioctl_setflags, statfs};

    use super::Kind;

    /// Of the file system that this is on; `None` for an ordinary one.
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

    /// Asks that this empty file, or the files that are made in this directory, be overwritten in
    /// place (`chattr +C`), so that the space which they have stays theirs. Not every file system
    /// can.
    pub fn overwrite_in_place(path: &Path) {
        if kind(path) == Some(Kind::CopyOnWrite)
            && let Ok(file) = File::open(path)
            && let Ok(flags) = ioctl_getflags(&file)
        {
            let _ = ioctl_setflags(&file, flags | IFlags::NOCOW);
        }
    }

    /// Says that these bytes are read next. Without this advice, reading takes longer.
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

    pub fn read_ahead(_: &File, _: u64, _: u64) {}
}
