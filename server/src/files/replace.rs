//! Puts a new file in the place of an old one, or of none.
//!
//! The new file has no name while it is written, so the kernel removes it with its process. Linux
//! can give such a file a name (`O_TMPFILE`). Where that is not possible, it is copied at the end.
//! To be renamed over an old file it needs a temporary name for a moment. If the process is killed
//! in that moment, the next write in the directory removes what is left.

use super::{Access, directory};
use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Seek};
use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use tempfile::{Builder, TempPath};

/// How temporary names begin. A file of such a name is locked while its writer lives.
const TEMPORARY: &str = ".chainring-unfinished-";

/// Where a file goes, and what was there.
#[derive(Debug)]
pub(super) struct Replacement {
    path: PathBuf,
    old: Option<Metadata>,
    access: Access,
}

impl Replacement {
    /// Makes the file that will be at `path`, which is no symbolic link.
    pub(super) fn begin(
        path: PathBuf,
        old: Option<Metadata>,
        access: Access,
    ) -> io::Result<(Self, File)> {
        if old.is_some() && access == Access::PrivateAndNew {
            return Err(ErrorKind::AlreadyExists.into());
        }
        let this = Replacement { path, old, access };
        let directory = directory(&this.path);
        remove_leftovers(directory);
        let file = unnamed::create(directory, this.first_mode());
        let file = file.or_else(|_| tempfile::tempfile_in(directory)).map_err(|error| {
            let why = match error.kind() {
                ErrorKind::NotFound => format!("there is no directory {}", directory.display()),
                kind => format!("cannot create a file in {}: {kind}", directory.display()),
            };
            io::Error::new(error.kind(), why)
        })?;
        this.give_rights(&file)?;
        Ok((this, file))
    }

    /// Gives the finished file its name.
    pub(super) fn commit(&self, file: &File) -> io::Result<()> {
        file.sync_all()?;
        if self.old.is_some() || unnamed::link(file, &self.path).is_err() {
            let _ = file.try_lock(); // not every file system has locks
            match names().make_in(directory(&self.path), |name| unnamed::link(file, name)) {
                Ok(linked) => self.rename(linked.into_temp_path())?,
                Err(_) => self.commit_copy(file)?,
            }
        }
        match File::open(directory(&self.path)).and_then(|directory| directory.sync_all()) {
            // A drop box cannot be opened, and some file systems do not sync directories.
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::PermissionDenied | ErrorKind::InvalidInput
                ) =>
            {
                Ok(())
            }
            synced => synced,
        }
    }

    fn commit_copy(&self, mut file: &File) -> io::Result<()> {
        let mode = Permissions::from_mode(self.first_mode());
        let named = names().permissions(mode).tempfile_in(directory(&self.path))?;
        let (mut copy, name) = named.into_parts();
        let _ = copy.try_lock();
        self.give_rights(&copy)?;
        file.rewind()?;
        io::copy(&mut file, &mut copy)?;
        copy.sync_all()?;
        self.rename(name)
    }

    fn rename(&self, name: TempPath) -> io::Result<()> {
        let renamed = match self.access {
            Access::PrivateAndNew => name.persist_noclobber(&self.path),
            Access::Usual | Access::Secret => name.persist(&self.path),
        };
        renamed.map_err(|failed| match failed.error.kind() {
            ErrorKind::ResourceBusy => io::Error::new(
                ErrorKind::ResourceBusy,
                "it is a mount point, which cannot be replaced: mount its directory instead",
            ),
            _ => failed.error,
        })
    }

    /// The mode that a file is made with, before the umask.
    fn first_mode(&self) -> u32 {
        if self.access == Access::Usual && self.old.is_none() { 0o666 } else { 0o600 }
    }

    /// Nodes may run as another user than this program, and have to read the file as before.
    fn give_rights(&self, file: &File) -> io::Result<()> {
        let Some(old) = &self.old else {
            if self.access == Access::Secret {
                let _ = give(file, &fs::metadata(directory(&self.path))?); // only root has to
            }
            return Ok(());
        };
        let mode = old.mode() & if self.access == Access::Secret { 0o660 } else { 0o777 };
        let group_matters = (mode >> 3) & 0o7 != mode & 0o7;
        if give(file, old).is_err() && group_matters && file.metadata()?.gid() != old.gid() {
            let why = format!(
                "this user cannot give the new file the old one's group, {}: run the command as \
                 root, or as a member of that group",
                old.gid()
            );
            return Err(io::Error::new(ErrorKind::PermissionDenied, why));
        }
        unnamed::copy_acl(&self.path, file);
        if file.metadata()?.mode() & 0o777 != mode {
            file.set_permissions(Permissions::from_mode(mode))?;
        }
        Ok(())
    }
}

/// Gives a file the owner and group of another one, or else the group.
fn give(file: &File, like: &Metadata) -> io::Result<()> {
    fchown(file, Some(like.uid()), Some(like.gid()))
        .or_else(|_| fchown(file, None, Some(like.gid())))
}

fn names() -> Builder<'static, 'static> {
    let mut names = Builder::new();
    names.prefix(TEMPORARY);
    names
}

/// Removes the temporary files whose writers have died.
fn remove_leftovers(directory: &Path) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        if entry.file_name().to_string_lossy().starts_with(TEMPORARY)
            && entry.file_type().is_ok_and(|kind| kind.is_file())
            && File::open(entry.path()).is_ok_and(|file| file.try_lock_shared().is_ok())
        {
            let _ = fs::remove_file(entry.path()); // it may be another user's
        }
    }
}

#[cfg(target_os = "linux")]
mod unnamed {
    use rustix::fs::{AtFlags, CWD, Mode, OFlags, XattrFlags};
    use std::fs::File;
    use std::io;
    use std::os::fd::AsRawFd;
    use std::path::Path;

    pub fn create(directory: &Path, mode: u32) -> io::Result<File> {
        let flags = OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC;
        Ok(rustix::fs::open(directory, flags, Mode::from_raw_mode(mode))?.into())
    }

    pub fn link(file: &File, name: &Path) -> io::Result<()> {
        let open = format!("/proc/self/fd/{}", file.as_raw_fd());
        Ok(rustix::fs::linkat(CWD, open, CWD, name, AtFlags::SYMLINK_FOLLOW)?)
    }

    /// Hands on what `setfacl` has granted, if anything.
    pub fn copy_acl(from: &Path, to: &File) {
        const ACL: &str = "system.posix_acl_access";
        let mut acl = vec![0; 1 << 16];
        if let Ok(length) = rustix::fs::getxattr(from, ACL, &mut acl[..]) {
            let _ = rustix::fs::fsetxattr(to, ACL, &acl[..length], XattrFlags::empty());
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod unnamed {
    use std::fs::File;
    use std::io::{self, ErrorKind};
    use std::path::Path;

    pub fn create(_: &Path, _: u32) -> io::Result<File> {
        Err(ErrorKind::Unsupported.into())
    }

    pub fn link(_: &File, _: &Path) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    pub fn copy_acl(_: &Path, _: &File) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn a_file_that_cannot_be_linked_is_copied() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, Permissions::from_mode(0o640)).unwrap();
        let old = fs::metadata(&path).ok();
        let (replacement, _) = Replacement::begin(path.clone(), old, Access::Usual).unwrap();
        // As without O_TMPFILE: a file that has had a name, and can never get one again.
        let mut file = tempfile::NamedTempFile::new_in(&dir).unwrap().into_file();
        file.write_all(b"new").unwrap();
        replacement.commit(&file).unwrap();
        assert_eq!(fs::read_to_string(&path).unwrap(), "new");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o640);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
    }

    #[test]
    fn the_leftovers_of_a_dead_writer_are_removed_and_those_of_a_live_one_stay() {
        let dir = tempfile::tempdir().unwrap();
        let [dead, live] = ["dead", "live"].map(|it| dir.path().join(format!("{TEMPORARY}{it}")));
        fs::write(&dead, "keys").unwrap();
        let writer = File::create(&live).unwrap();
        writer.lock().unwrap();
        Replacement::begin(dir.path().join("file"), None, Access::Usual).unwrap();
        assert!(!dead.exists() && live.exists());
    }
}
