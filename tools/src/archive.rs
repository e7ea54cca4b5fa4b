//! The file of a backup. **This is a stored format**: later releases must read it.
//!
//! It is a gzip file of two members. The first holds an [export](crate::export). The second is
//! empty, and has this comment, in which the digest is the SHA-256 of all bytes before it:
//!
//! ```text
//! chainring backup 1 MANIFEST-AS-JSON DIGEST-IN-HEX
//! ```
//!
//! So `zcat` and `chainring import` take a backup as an export.

use crate::export as keys;
use crate::plural::count;
use chainring_commands::limits::KEY_BYTES;
use chainring_commands::shard_map::ShardMap;
use flate2::Compression;
use flate2::bufread::MultiGzDecoder;
use flate2::write::GzEncoder;
use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, BufReader, BufWriter, IsTerminal, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use tempfile::NamedTempFile;

/// The header of the last member, and the beginning of its comment.
const HEAD: &[u8] = b"\x1f\x8b\x08\x10\0\0\0\0\0\xffchainring backup ";
const VERSION: &str = "1";
/// The end of the comment, an empty block, and the checksum and the length of no bytes.
const TAIL: &[u8] = b"\0\x03\0\0\0\0\0\0\0\0\0";
const DIGEST: usize = 64;

/// The last member begins within so many bytes of the end.
const LONGEST_END: u64 = 128 << 10;

const BUFFER: usize = 64 << 10;

/// What a backup is of. Times are in milliseconds since 1970, by the clock of `chainring backup`.
#[derive(Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct Manifest {
    /// The number of the cluster.
    pub cluster: u64,
    pub began: u64,
    pub ended: u64,
    /// A ring has none.
    pub chains: Vec<Moment>,
    pub keys: u64,
    /// The setting `notify-keyspace-events`.
    pub notifications: String,
    /// The cluster's chains that `--chain` has left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<u32>,
    /// The encoded map of the keys in hex digits, unless a hash alone has placed them.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub placement: String,
    /// Whether the cluster was in cluster mode.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cluster_mode: bool,
}

/// As of when a backup has a chain.
#[derive(Debug, Deserialize, PartialEq, Serialize)]
pub struct Moment {
    pub chain: u32,
    pub index: u64,
    pub at: u64,
}

impl Manifest {
    /// Records where the cluster had its keys.
    pub fn set_map(&mut self, map: &ShardMap) {
        self.placement = map.encode().iter().map(|byte| format!("{byte:02x}")).collect();
    }

    /// Returns where the cluster had its keys, if the backup records that.
    pub fn map(&self) -> Option<ShardMap> {
        let byte = |digits: &[u8]| u8::from_str_radix(str::from_utf8(digits).ok()?, 16).ok();
        ShardMap::decode(
            &self.placement.as_bytes().chunks(2).map(byte).collect::<Option<Vec<_>>>()?,
        )
    }

    /// What the backup holds and as of when, in lines for people.
    pub fn describe(&self) -> String {
        let time = |ms: u64| {
            // The formatter ends with the year 9999.
            let since = Duration::from_millis(ms.min(253_402_300_799_999));
            humantime::format_rfc3339_millis(UNIX_EPOCH + since)
        };
        let mut lines = format!("{} of cluster {}.", count(self.keys, "key", "keys"), self.cluster);
        for Moment { chain, index, at } in &self.chains {
            lines += &format!("\nChain {chain} is as of log index {index}, at {}.", time(*at));
        }
        for chain in &self.left_out {
            lines += &format!("\nThe keys of chain {chain} are not in this backup.");
        }
        if self.chains.len() > 1 {
            lines += "\nEach chain is of one moment, but the chains are of different ones.";
        } else if self.chains.is_empty() {
            lines += &format!(
                "\nA ring has no single moment: each key has a value that it held between {} and \
                 {}. A key that was created or deleted in that time may be missing.",
                time(self.began),
                time(self.ended)
            );
        }
        lines
    }
}

/// Hashes what is written.
struct Hashed<W>(W, Context);

impl<W: Write> Write for Hashed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes).inspect(|written| self.1.update(&bytes[..*written]))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl<W> Hashed<W> {
    fn finish(self) -> (W, String) {
        (self.0, self.1.finish().as_ref().iter().map(|byte| format!("{byte:02x}")).collect())
    }
}

/// Makes a backup of the export that is written to it.
pub struct Packer<'a>(BufWriter<GzEncoder<Hashed<&'a mut dyn Write>>>);

impl<'a> Packer<'a> {
    pub fn new(to: &'a mut dyn Write) -> Self {
        let packed = GzEncoder::new(Hashed(to, Context::new(&SHA256)), Compression::fast());
        Packer(BufWriter::with_capacity(BUFFER, packed))
    }

    /// Writes the end.
    pub fn finish(self, manifest: &Manifest) -> io::Result<()> {
        let mut to = self.0.into_inner()?.finish()?;
        to.write_all(HEAD)?;
        write!(to, "{VERSION} {} ", serde_json::to_string(manifest)?)?;
        let (to, digest) = to.finish();
        to.write_all(&[digest.as_bytes(), TAIL].concat())
    }
}

impl Write for Packer<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// A backup whose every byte is as it was written.
pub struct Archive {
    pub manifest: Manifest,
    /// What messages call it.
    pub name: String,
    /// Where it can be read again.
    pub path: PathBuf,
    /// Of what can be read only once.
    _copy: Option<NamedTempFile>,
}

impl Archive {
    /// Checks the digest of a file; `-` is standard input.
    pub fn open(path: &Path) -> Result<Self, String> {
        let (name, path) = match path == Path::new("-") {
            true => ("standard input".to_string(), Path::new("/dev/stdin")),
            false => (path.display().to_string(), path),
        };
        let failed = |error| format!("cannot read {name}: {error}");
        let (mut file, mut copy) = (File::open(path).map_err(failed)?, None);
        if file.is_terminal() || path.is_dir() {
            return Err(format!(
                "{name} is no file: name one that `backup` has written. Redis's \
                 appendonlydir is for `import`"
            ));
        }
        if !path.is_file() {
            let no_copy = |error| format!("cannot copy {name} to $TMPDIR to check it: {error}");
            let copy = copy.insert(NamedTempFile::new().map_err(no_copy)?);
            io::copy(&mut file, copy).map_err(no_copy)?;
            file = copy.reopen().map_err(no_copy)?;
        }
        let manifest = check(&mut file).map_err(failed)?.map_err(|why| format!("{name} {why}"))?;
        let path = copy.as_ref().map_or(path, NamedTempFile::path).to_path_buf();
        Ok(Archive { manifest, name, path, _copy: copy })
    }

    /// Reads all of its commands, and checks that they have as many keys as the manifest says.
    pub fn verify_keys(&self) -> Result<(), String> {
        let file = File::open(&self.path).map_err(|error| keys::unreadable(&self.name, &error))?;
        let mut export = MultiGzDecoder::new(BufReader::new(file));
        let (keys, named) =
            (keys::read(&self.name, &mut export, KEY_BYTES, &mut |_| Ok(()))?, self.manifest.keys);
        let differs = || format!("{} has {keys} keys, and its manifest says {named}", self.name);
        (keys == named).then_some(()).ok_or_else(differs)
    }
}

/// Returns the manifest of a file, if it is an intact backup.
pub fn manifest(mut file: &File) -> Option<Manifest> {
    check(&mut file).ok()?.ok()
}

/// The manifest, or what is wrong with the file.
fn check(file: &mut (impl Read + Seek)) -> io::Result<Result<Manifest, &'static str>> {
    let (length, mut end) = (file.seek(SeekFrom::End(0))?, Vec::new());
    file.seek(SeekFrom::Start(length.saturating_sub(LONGEST_END)))?;
    file.take(LONGEST_END).read_to_end(&mut end)?;
    let comment = end.strip_suffix(TAIL).and_then(|end| {
        let start = end.windows(HEAD.len()).rposition(|bytes| bytes == HEAD)?;
        end[start + HEAD.len()..].split_last_chunk::<DIGEST>()
    });
    let Some((text, digest)) = comment else {
        let mut start = Vec::new();
        file.rewind()?;
        file.take(16).read_to_end(&mut start)?;
        if chainring_commands::rdb::is_file(&start) {
            return Ok(Err(
                "is a snapshot of Redis or Valkey. Start a cluster, and load the file \
                           with `import`, or the running server with `import --from`",
            ));
        }
        return Ok(Err(
            "does not end as a backup does. It was cut short or changed, or `backup` did \
                       not write it; a file from `export` is for `import`",
        ));
    };
    let mut hashed = Hashed(io::sink(), Context::new(&SHA256));
    file.rewind()?;
    io::copy(&mut file.take(length.saturating_sub((DIGEST + TAIL.len()) as u64)), &mut hashed)?;
    if hashed.finish().1.as_bytes() != digest {
        return Ok(Err("was changed or damaged: its SHA-256 digest does not match"));
    }
    let json = text.strip_prefix(format!("{VERSION} ").as_bytes());
    let manifest = json.and_then(|json| serde_json::from_slice(json).ok());
    Ok(manifest.ok_or("is a backup of a later release: use the program that wrote it"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Cursor;

    #[test]
    fn every_cut_and_every_changed_bit_is_refused() {
        let moment = Moment { chain: 1, index: 7, at: 5 };
        let manifest = Manifest { cluster: 3, chains: vec![moment], ..Manifest::default() };
        let mut whole = Vec::new();
        let mut packer = Packer::new(&mut whole);
        packer.write_all(b"the export").unwrap();
        packer.finish(&manifest).unwrap();
        let checked = |bytes: &[u8]| check(&mut Cursor::new(bytes)).unwrap();
        assert_eq!(checked(&whole), Ok(manifest));
        assert_eq!(io::read_to_string(MultiGzDecoder::new(&whole[..])).unwrap(), "the export");
        for place in 0..whole.len() {
            assert!(checked(&whole[..place]).is_err() && checked(&whole[place + 1..]).is_err());
            for bit in 0..8 {
                let mut changed = whole.clone();
                changed[place] ^= 1 << bit;
                assert!(checked(&changed).is_err(), "bit {bit} of byte {place}");
            }
        }
        assert!(checked(&whole.repeat(2)).is_err());
    }
}
