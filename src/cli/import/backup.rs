//! The input of `import`: an export or the files of Redis, from disk or a pipe, plain or gzipped.

use super::fit::Contents;
use super::progress::Progress;
use super::redis_files::{self, Item, Take};
use crate::cli::common::archive;
use crate::cli::common::keys;
use chainring_commands::{LATEST_FIELD_DEADLINE, rdb};
use chainring_tools::sorter::Sorter;
use flate2::bufread::GzDecoder;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, IsTerminal, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::fd::AsFd;
use std::path::Path;

const GZIP: &[u8] = b"\x1f\x8b";
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Number of leading bytes needed to detect a file's format.
const HEAD: u64 = 512;

/// Validated input that can be read repeatedly.
pub struct Backup {
    /// What messages call it.
    pub name: String,
    /// The most bytes of a value that is kept.
    longest: usize,
    /// Each file with its name, and the part of it that was checked.
    files: Vec<(String, File, Range<u64>)>,
}

impl Backup {
    /// Reads the whole input, and counts it in `contents`; `-` is standard input. Input that can be
    /// read only once is copied, still compressed, to an anonymous temporary file.
    pub fn check(path: &Path, longest: usize, contents: &mut Contents) -> Result<Self, String> {
        let mut backup = Backup { name: path.display().to_string(), longest, files: Vec::new() };
        if path == Path::new("-") {
            backup.name = "standard input".into();
            let stdin = io::stdin().as_fd().try_clone_to_owned().map(File::from);
            return backup.add(backup.name.clone(), stdin, contents).map(|()| backup);
        }
        // A URL may have a password, so no message shows it.
        if backup.name.contains("://") && !path.exists() {
            return Err("the file's name is a URL: pass a running server with --from".into());
        }
        if let Some(log) = redis_files::newer_log(path) {
            let (name, log) = (&backup.name, log.display());
            show!("warning: {log} is newer than {name}. Import that to get the later writes.\n");
        }
        let is_listed = path.is_dir() || redis_files::is_manifest(path);
        if !is_listed && redis_files::is_part(path) {
            return Err(format!("{} has only some writes: name its directory", backup.name));
        }
        for path in if is_listed { redis_files::listed(path)? } else { vec![path.into()] } {
            backup.add(path.display().to_string(), File::open(path), contents)?;
        }
        Ok(backup)
    }

    /// Like [`Self::check`], for a file that has just been written.
    pub fn of_file(
        name: String,
        mut file: File,
        longest: usize,
        contents: &mut Contents,
    ) -> Result<Self, String> {
        let mut backup = Backup { name: name.clone(), longest, files: Vec::new() };
        backup.add(name, file.rewind().map(|()| file), contents).map(|()| backup)
    }

    fn add(
        &mut self,
        name: String,
        file: io::Result<File>,
        contents: &mut Contents,
    ) -> Result<(), String> {
        let failed = |error| format!("cannot read {name}: {error}");
        let (mut file, mut start, mut progress) = (file.map_err(failed)?, 0, Progress::new());
        let mut look = |item| {
            contents.add(&item);
            progress
                .show(|| format!("{} keys and commands checked", contents.keys + contents.logged));
            Ok(())
        };
        if file.is_terminal() {
            return Err(format!("{name} is a terminal: name a file, or pipe an export into it"));
        } else if file.metadata().map_err(failed)?.is_file() {
            start = file.stream_position().map_err(failed)?;
            read(&name, &file, self.longest, &mut look)?;
        } else {
            let copy = tempfile::tempfile().map_err(|error| failed(no_copy(&error)))?;
            read(&name, Tee { from: file, copy: &copy }, self.longest, &mut look)?;
            file = copy;
        }
        let end = file.stream_position().map_err(failed)?;
        for chain in archive::manifest(&file).iter().flat_map(|it| &it.left_out) {
            show!("warning: {name} is a backup without the keys of chain {chain}.\n");
        }
        self.files.push((name, file, start..end));
        Ok(())
    }

    /// Calls `take` with each item of the input.
    pub fn read(&mut self, take: Take) -> Result<(), String> {
        self.files.iter_mut().try_for_each(|(name, file, part)| {
            let again = file.seek(SeekFrom::Start(part.start));
            again.map_err(|error| format!("cannot read {name} again: {error}"))?;
            read(name, file.take(part.end - part.start), self.longest, take)
        })
    }

    /// Like [`Self::read`], with large collections in the order that is cheapest to write. `size`
    /// is the most for a command of a sorted set.
    pub fn read_sorted(&mut self, size: usize, take: Take) -> Result<(), String> {
        let mut sorter = Sorter::new(size.min(self.longest / 8));
        self.read(&mut |item| match item {
            Item::Key(command) => sorter.add(command, &mut |it| take(Item::Key(it))),
            other => sorter.flush(&mut |it| take(Item::Key(it))).and_then(|()| take(other)),
        })?;
        sorter.flush(&mut |it| take(Item::Key(it)))
    }
}

/// Unpacks the members of a gzip file. As `gzip` does, it ignores zeros after them.
struct Unpacked<R>(Option<GzDecoder<R>>);

impl<R: BufRead> Read for Unpacked<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = self.0.as_mut().filter(|_| !buffer.is_empty()) {
            if let length @ 1.. = member.read(buffer)? {
                return Ok(length);
            }
            let rest = member.get_mut();
            while rest.fill_buf()?.first() == Some(&0) {
                rest.consume(1);
            }
            let goes_on = !rest.fill_buf()?.is_empty();
            self.0 = self.0.take().filter(|_| goes_on).map(|it| GzDecoder::new(it.into_inner()));
        }
        Ok(0)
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

fn read(name: &str, from: impl Read, longest: usize, take: Take) -> Result<(), String> {
    let failed = |error| keys::unreadable(name, &error);
    let (mut head, mut rest) = split(Box::new(from)).map_err(failed)?;
    if head.starts_with(GZIP) {
        let unpacked =
            Unpacked(Some(GzDecoder::new(BufReader::new(Cursor::new(head).chain(rest)))));
        (head, rest) = split(Box::new(unpacked)).map_err(failed)?;
    }
    // A log without a snapshot begins as an export may, so only its name tells them apart.
    let file_name = name.rsplit('/').next().unwrap_or(name);
    let is_log = name.trim_end_matches(".gz").ends_with(".aof")
        || file_name.starts_with("appendonly.aof") && !rdb::is_file(&head);
    if rdb::is_file(&head) || is_log {
        let mut from = BufReader::with_capacity(64 << 10, head.chain(rest));
        if rdb::is_file(&head) {
            redis_files::read_snapshot(name, &mut from, longest, take)?;
        }
        return match from.fill_buf().map_err(failed)? {
            next if rdb::is_file(next) => Err(format!("{name} has several snapshots: import each")),
            [b'*' | b'#', ..] => redis_files::read_log(name, &mut from, longest, take),
            _ if is_log => redis_files::read_log(name, &mut from, longest, take),
            _ => is_only_padding(from).map_err(failed)?.then_some(()).ok_or_else(|| {
                format!(
                    "{name} has other data after its snapshot. If it joins the files of an \
                 appendonlydir, unpack them into a directory, and import that"
                )
            }),
        };
    }
    let head = head.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&head);
    if let Some(what) = other_format(head) {
        return Err(format!("{name} {what}"));
    }
    keys::read(name, &mut head.chain(rest), longest, &mut |mut command| {
        if let [name, _, at, ..] = &mut command.words[..]
            && name == b"HPEXPIREAT"
            && String::from_utf8_lossy(at).parse().is_ok_and(|at: i64| at > LATEST_FIELD_DEADLINE)
        {
            *at = LATEST_FIELD_DEADLINE.to_string().into();
        }
        take(Item::Key(command))
    })
    .map(drop)
}

/// Returns whether the rest of a snapshot's file is at most the end mark of a transfer, which has
/// 40 hexadecimal digits, and zeros or white space.
fn is_only_padding(rest: impl BufRead) -> io::Result<bool> {
    for (place, byte) in rest.bytes().enumerate() {
        let byte = byte?;
        if !(byte == 0 || byte.is_ascii_whitespace() || place < 40 && byte.is_ascii_hexdigit()) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The first bytes of some input, and the rest.
fn split<'a>(mut from: Box<dyn Read + 'a>) -> io::Result<(Vec<u8>, Box<dyn Read + 'a>)> {
    let mut head = Vec::new();
    from.by_ref().take(HEAD).read_to_end(&mut head)?;
    Ok((head, from))
}

/// Recognizes an unsupported format by its first bytes, and returns advice.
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
        [b'*', ..] => return None,
        _ if head.get(257..262) == Some(b"ustar") => {
            "is packed by tar: unpack it, and import the file or the appendonlydir in it"
                .to_string()
        }
        _ => "is not a file that `chainring export` has written, nor one of Redis".to_string(),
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
        let mut keys = 0;
        read("it", bytes, 100, &mut |_| {
            keys += 1;
            Ok(())
        })
        .map(|()| keys)
    }

    #[test]
    fn an_export_may_be_compressed_or_joined_to_another() {
        let (plain, packed) = (export(), gzip(&export()));
        assert_eq!(count(&packed), Ok(1));
        assert_eq!(count(&[BYTE_ORDER_MARK, &plain, b"\n"].concat()), Ok(1));
        assert_eq!(count(&plain.repeat(2)), Ok(2));
        assert_eq!(count(&packed.repeat(2)), Ok(2));
        assert_eq!(count(&[&packed[..], &[0; 600]].concat()), Ok(1));
        assert!(count(&[&packed[..], b"\0other"].concat()).is_err());
        for length in 0..packed.len() {
            assert!(count(&packed[..length]).is_err(), "cut to {length}");
        }
    }

    #[test]
    fn only_padding_may_be_ignored_after_a_snapshot() {
        let with = |rest: &[u8]| count(&[b"REDIS0004\0\x01k\x01v\xff", rest].concat());
        for rest in [&[][..], b"\n", &[b'f'; 40], &[0; 600]] {
            assert_eq!(with(rest), Ok(1));
        }
        for rest in [&b"file a seq 1 type b\n"[..], b"\0*1\r\n$7\r\nFLUSHDB\r\n", &[b'f'; 41]] {
            assert!(with(rest).unwrap_err().contains("other data after its snapshot"));
        }
    }

    #[test]
    fn a_deadline_of_keydb_is_named_with_its_member() {
        let (file, mut named) = (b"REDIS0004\xfa\x13keydb-subexpire-key\x01m\xff", Vec::new());
        let read = read("it", &file[..], 100, &mut |item| {
            named.push(matches!(item, Item::LeftOut(_, member) if member == b"m"));
            Ok(())
        });
        assert_eq!((read, named), (Ok(()), vec![true]));
    }

    #[test]
    fn a_log_is_named_if_it_is_newer_than_the_dump_beside_it() {
        let dir = tempfile::tempdir().unwrap();
        let [dump, log] = ["dump.rdb", "appendonlydir"].map(|name| dir.path().join(name));
        std::fs::create_dir(&log).unwrap();
        let touch = |path: &Path, seconds| {
            let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(seconds);
            File::create(path).unwrap().set_modified(time).unwrap();
        };
        touch(&dump, 200);
        for (seconds, named) in [(100, None), (300, Some(&log))] {
            touch(&log.join("appendonly.aof.1.incr.aof"), seconds);
            assert_eq!(redis_files::newer_log(&dump).as_ref(), named);
        }
    }

    #[test]
    fn a_manifest_may_escape_a_name_and_have_a_companion_of_macos() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["é.aof.manifest", "._é.aof.manifest", "é.aof.1.incr.aof"] {
            let line = r#"file "\xc3\xa9.aof.1.incr.aof" seq 1 type i"#;
            std::fs::write(dir.path().join(name), line).unwrap();
        }
        assert_eq!(redis_files::listed(dir.path()), Ok(vec![dir.path().join("é.aof.1.incr.aof")]));
    }

    #[test]
    fn a_url_is_not_shown() {
        let contents = &mut Contents::new(chainring::config::Protocol::Chain);
        let said = Backup::check("redis://app:secret@host".as_ref(), 1, contents).err().unwrap();
        assert!(said.contains("--from") && !said.contains("secret"), "{said}");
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
            (b"REDIS0011\x6b\x80\0\x10\0\0".into(), "RDB type 107"),
            (gzip(b"REDIS0010"), "cut short"),
            (gzip(&export())[..20].into(), "truncated"),
        ] {
            let said = count(&bytes).unwrap_err();
            assert!(said.contains(what), "{said}");
        }
    }
}
