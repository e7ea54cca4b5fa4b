//! An export as it comes to `import`: a file or a pipe, plain or compressed by gzip.

use crate::cli::common::keys::{self, Command};
use flate2::read::MultiGzDecoder;
use std::fs::File;
use std::io::{self, Cursor, IsTerminal, Read, Seek, SeekFrom, Write};
use std::os::fd::AsFd;
use std::path::Path;

const GZIP: &[u8] = b"\x1f\x8b";
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// How many bytes it takes to tell what a file is.
const HEAD: u64 = 512;

/// An export that is whole, and can be read again.
pub struct Backup {
    /// What messages call it.
    pub name: String,
    file: File,
    /// Where it begins in that file.
    start: u64,
}

impl Backup {
    /// Reads it to its end; `-` is standard input. What can be read only once is kept in a
    /// temporary file without a name, as it comes: compressed, if it is.
    /// `look` sees each command, before the file is known to be whole.
    pub fn check(path: &Path, mut look: impl FnMut(&Command)) -> Result<Self, String> {
        let look = |command| {
            look(&command);
            Ok(())
        };
        let (name, file) = match path == Path::new("-") {
            true => {
                let stdin = io::stdin().as_fd().try_clone_to_owned();
                ("standard input".to_string(), stdin.map(File::from))
            }
            false => (path.display().to_string(), File::open(path)),
        };
        let failed = |error| format!("cannot read {name}: {error}");
        let mut file = file.map_err(failed)?;
        if file.is_terminal() {
            return Err(format!("{name} is a terminal: name a file, or pipe an export into it"));
        }
        let kind = file.metadata().map_err(failed)?;
        if kind.is_dir() {
            return Err(format!(
                "{name} is a directory, not a file written by `export`. If it is a node's \
                 directory, create one with `export FILE --store {name}`"
            ));
        }
        if kind.is_file() {
            let start = file.stream_position().map_err(failed)?;
            read(&name, &file, look)?;
            return Ok(Backup { name, file, start });
        }
        let copy = tempfile::tempfile().map_err(|error| failed(no_copy(&error)))?;
        read(&name, Tee { from: file, copy: &copy }, look)?;
        Ok(Backup { name, file: copy, start: 0 })
    }

    /// Hands on each command; how many keys there were.
    pub fn read(&mut self, take: impl FnMut(Command) -> Result<(), String>) -> Result<u64, String> {
        let again = self.file.seek(SeekFrom::Start(self.start));
        again.map_err(|error| format!("cannot read {} again: {error}", self.name))?;
        read(&self.name, &self.file, take)
    }
}

/// Keeps a copy of what is read.
struct Tee<'a> {
    from: File,
    copy: &'a File,
}

impl Read for Tee<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.from.read(buffer)?;
        self.copy.write_all(&buffer[..length]).map_err(|error| no_copy(&error))?;
        Ok(length)
    }
}

fn no_copy(error: &io::Error) -> io::Error {
    io::Error::other(format!(
        "piped input is copied to {} to be checked first, and that failed: {error}. Set TMPDIR to \
         a directory with enough free space, or import from a file",
        std::env::temp_dir().display()
    ))
}

fn read(
    name: &str,
    from: impl Read,
    mut take: impl FnMut(Command) -> Result<(), String>,
) -> Result<u64, String> {
    let failed = |error| keys::unreadable(name, &error);
    let (mut head, mut rest) = split(Box::new(from)).map_err(failed)?;
    if head.starts_with(GZIP) {
        let unpacked = MultiGzDecoder::new(Cursor::new(head).chain(rest));
        (head, rest) = split(Box::new(unpacked)).map_err(failed)?;
    }
    let head = head.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&head);
    if let Some(what) = other_format(head) {
        return Err(format!("{name} {what}"));
    }
    keys::read(name, &mut head.chain(rest), &mut take)
}

/// The first bytes of some input, and the rest.
fn split<'a>(mut from: Box<dyn Read + 'a>) -> io::Result<(Vec<u8>, Box<dyn Read + 'a>)> {
    let mut head = Vec::new();
    from.by_ref().take(HEAD).read_to_end(&mut head)?;
    Ok((head, from))
}

/// What a file is that begins so and is no export, and what to do.
fn other_format(head: &[u8]) -> Option<String> {
    let packed = |format: &str, tool: &str| {
        format!("is packed by {format}: pipe the output of `{tool}` into `import -`")
    };
    Some(match head {
        [] => "is empty, which a valid export never is: did the export fail?".to_string(),
        [0x1f, 0x8b, ..] => packed("gzip twice", "zcat"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => packed("zstd", "zstdcat"),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => packed("xz", "xzcat"),
        [b'B', b'Z', b'h', ..] => packed("bzip2", "bzcat"),
        [b'P', b'K', 3, 4, ..] => packed("zip", "unzip -p"),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [b'*', 0, ..] => {
            "was converted to UTF-16, as `>` does in PowerShell, which spoils binary values: let \
             `export FILE` write it, and copy it as it is"
                .to_string()
        }
        [b'*', b'2'..=b'5', b'\n', ..] | [b'*', b'2'..=b'5', b'\r', b'\r' | b'$', ..] => {
            "has had its line ends converted, by an editor, git or a transfer as text: an export \
             is binary, so copy it again as it is"
                .to_string()
        }
        _ if head.starts_with(b"REDIS") => {
            "is an RDB file: start a Redis with it, and use `export --from`".to_string()
        }
        [b'*', ..] => return None,
        _ if head.get(257..262) == Some(b"ustar") => packed("tar", "tar -xOf"),
        _ => "is not a file that `chainring export` has written".to_string(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::common::keys::Writer;
    use flate2::{Compression, write::GzEncoder};

    fn export() -> Vec<u8> {
        let mut writer = Writer::new(Vec::new());
        writer.write(&["SET", "key", "value"]).unwrap();
        writer.finish().unwrap()
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
        packed.write_all(bytes).unwrap();
        packed.finish().unwrap()
    }

    fn count(bytes: &[u8]) -> Result<u64, String> {
        read("it", bytes, |_| Ok(()))
    }

    #[test]
    fn an_export_may_be_compressed_or_joined_to_another() {
        let (plain, packed) = (export(), gzip(&export()));
        assert_eq!(count(&packed), Ok(1));
        assert_eq!(count(&[BYTE_ORDER_MARK, &plain, b"\n"].concat()), Ok(1));
        assert_eq!(count(&plain.repeat(2)), Ok(2));
        assert_eq!(count(&packed.repeat(2)), Ok(2));
        for length in 0..packed.len() {
            assert!(count(&packed[..length]).is_err(), "cut to {length}");
        }
    }

    #[test]
    fn what_is_no_export_is_called_what_it_is() {
        let text = String::from_utf8(export()).unwrap();
        for (bytes, what) in [
            (Vec::new(), "is empty"),
            (text.replace('\r', "").into(), "line ends"),
            (text.replace('\n', "\r\n").into(), "line ends"),
            (text.encode_utf16().flat_map(u16::to_le_bytes).collect(), "UTF-16"),
            (b"\x28\xb5\x2f\xfd".into(), "zstdcat"),
            (gzip(b"REDIS0010"), "RDB"),
            (gzip(&export())[..20].into(), "truncated"),
        ] {
            let said = count(&bytes).unwrap_err();
            assert!(said.contains(what), "{said}");
        }
    }
}
