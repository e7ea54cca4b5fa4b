//! How every file of every command is written.

use super::replace::Replacement;
use super::{Access, directory};
use std::fs::{self, File, Metadata};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// How many symbolic links are followed: as many as Linux follows.
const LINKS: usize = 40;

/// A file that is being written. It appears when it is [finished](Self::finish): until then the old
/// file is as it was, and a process that ends before leaves nothing behind, however it ends.
///
/// Symbolic links are followed, and stay. A file that is replaced keeps its mode, its group and, as
/// far as this process may give files away, its owner. A pipe, a device or an open descriptor such
/// as `/dev/stdout` cannot be replaced, and gets the bytes as they come.
#[derive(Debug)]
pub struct Output {
    to: BufWriter<File>,
    /// `None` where the bytes go straight to their destination.
    replacement: Option<Replacement>,
}

impl Output {
    /// Begins to write a file.
    ///
    /// # Errors
    /// When it cannot be written there.
    pub fn create(path: &Path, access: Access) -> io::Result<Self> {
        let real = real_path(path)?;
        let old = match fs::metadata(&real) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            old => Some(old?),
        };
        if old.as_ref().is_some_and(Metadata::is_dir) || real.as_os_str().as_bytes().ends_with(b"/")
        {
            let why = "that is a directory: name a file in it";
            return Err(io::Error::new(ErrorKind::IsADirectory, why));
        }
        if let Some(old) = old.as_ref().filter(|old| !old.is_file() || is_descriptor(&real)) {
            // A socket cannot be opened by name, and a file would get an offset of its own.
            let shared =
                same(io::stdout().as_fd(), old).or_else(|| same(io::stderr().as_fd(), old));
            let file = shared.map_or_else(|| File::options().append(true).open(&real), Ok)?;
            return Ok(Output { to: BufWriter::new(file), replacement: None });
        }
        let (replacement, file) = Replacement::begin(real, old, access)?;
        Ok(Output { to: BufWriter::new(file), replacement: Some(replacement) })
    }

    /// Whether the bytes go to this process's standard output.
    pub fn is_stdout(&self) -> bool {
        let own = self.to.get_ref().metadata();
        own.is_ok_and(|own| same(io::stdout().as_fd(), &own).is_some())
    }

    /// Puts the file in its place, durably.
    ///
    /// # Errors
    /// When not all of it could be written. The old file is as it was then.
    pub fn finish(self) -> io::Result<()> {
        let file = self.to.into_inner().map_err(io::IntoInnerError::into_error)?;
        self.replacement.map_or(Ok(()), |replacement| replacement.commit(&file))
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.to.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// The file that a path leads to through symbolic links. It need not exist.
///
/// # Errors
/// When the links form a loop.
pub fn real_path(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_path_buf();
    for _ in 0..LINKS {
        match fs::read_link(&path) {
            Ok(target) if !is_descriptor(&path) => path = directory(&path).join(target),
            _ => return Ok(path),
        }
    }
    Err(rustix::io::Errno::LOOP.into())
}

/// Whether a path names an open file of a process, and not an entry of a directory.
fn is_descriptor(path: &Path) -> bool {
    let is_table =
        |it: PathBuf| it == Path::new("/dev/fd") || (it.starts_with("/proc") && it.ends_with("fd"));
    directory(path).canonicalize().is_ok_and(is_table)
}

/// A duplicate of a descriptor, if it is open on this file.
fn same(descriptor: BorrowedFd<'_>, file: &Metadata) -> Option<File> {
    let open = File::from(descriptor.try_clone_to_owned().ok()?);
    let own = open.metadata().ok()?;
    ((own.dev(), own.ino()) == (file.dev(), file.ino())).then_some(open)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::os::fd::AsRawFd;
    use std::os::unix::fs::{PermissionsExt, chown, symlink};

    fn begun(path: &Path, access: Access, text: &str) -> Output {
        let mut output = Output::create(path, access).unwrap();
        output.write_all(text.as_bytes()).unwrap();
        output.flush().unwrap();
        output
    }

    #[test]
    fn the_old_file_stays_until_the_new_one_is_whole_and_hands_on_its_mode_and_owner() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        fs::write(&path, "old").unwrap();
        fs::set_permissions(&path, PermissionsExt::from_mode(0o460)).unwrap();
        let _ = chown(&path, Some(12), Some(34)); // where tests run as root
        let rights = || fs::metadata(&path).map(|it| (it.mode(), it.uid(), it.gid())).unwrap();
        let before = rights();
        let output = begun(&path, Access::Usual, "new");
        assert_eq!(fs::read_to_string(&path).unwrap(), "old");
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1, "a kill would leave nothing");
        output.finish().unwrap();
        assert_eq!((fs::read_to_string(&path).unwrap(), rights()), ("new".to_string(), before));
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
    }

    #[test]
    fn links_are_followed_to_their_end_and_stay() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        fs::create_dir(at("real")).unwrap();
        symlink("real/second", at("first")).unwrap();
        symlink("file", at("real/second")).unwrap();
        for text in ["where the link dangled", "again"] {
            begun(&at("first"), Access::Usual, text).finish().unwrap();
            assert_eq!(fs::read_to_string(at("real/file")).unwrap(), text);
            assert!(at("first").is_symlink() && at("real/second").is_symlink());
        }
        symlink("loop", at("loop")).unwrap();
        assert!(Output::create(&at("loop"), Access::Usual).is_err());
        for directory in ["real", "none/"] {
            let error = Output::create(&at(directory), Access::Usual).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::IsADirectory);
        }
    }

    #[test]
    fn a_new_file_replaces_none_that_came_meanwhile() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let late = begun(&path, Access::PrivateAndNew, "late");
        begun(&path, Access::PrivateAndNew, "first").finish().unwrap();
        assert_eq!(late.finish().unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(fs::read_to_string(&path).unwrap(), "first");
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
    }

    #[test]
    fn a_pipe_gets_the_bytes() {
        let (mut reader, writer) = io::pipe().unwrap();
        let path = PathBuf::from(format!("/dev/fd/{}", writer.as_raw_fd()));
        begun(&path, Access::PrivateAndNew, "bytes").finish().unwrap();
        let mut read = [0; 5];
        reader.read_exact(&mut read).unwrap();
        assert_eq!(&read, b"bytes");
    }
}
