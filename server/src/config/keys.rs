//! The key file, with which nodes encrypt their traffic.
//!
//! It is `cluster.key`, beside the cluster file on every machine, and private to the user that runs
//! the nodes. Each line is a key in hexadecimal, the newest first. During a key rotation there are
//! two. Running nodes reload the file.

use super::Cluster;
use super::file::write_as;
use crate::files::{self, Access};
use crate::status::me;
use chainring_runtime::transport::Key;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use thiserror::Error;

/// The name of the key file in the directory of the cluster file.
pub const KEY_FILE: &str = "cluster.key";

/// How many keys there may be.
const KEYS: usize = 2;

const HEAD: &str = "\
# With a key from this file any program is a node of the cluster: keep it as secret as the data, and the
# same on every machine. `chainring keygen` changes it. The newest key is the first.
";

/// An error in reading or writing the key file.
#[derive(Debug, Error)]
pub enum KeysError {
    /// When there is no key file.
    #[error(
        "{} is missing, and nodes need the key in it to encrypt their traffic. If another machine \
         of the cluster has the file, copy it from there. Otherwise create it once, by running \
         `{} keygen --config` with the cluster file",
        path.display(),
        me()
    )]
    Missing {
        /// Where it should be.
        path: PathBuf,
    },
    /// When the key file cannot be read, made or written.
    #[error("cannot {what} the cluster key file {}: {source}", path.display())]
    Failed {
        /// The operation that failed.
        what: &'static str,
        /// The file's path.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// Users outside its owner's group can read the key file.
    #[error(
        "every user of this machine can read the cluster key: run `chmod 600 {}`",
        path.display()
    )]
    Open {
        /// The file's path.
        path: PathBuf,
    },
    /// The file's contents are invalid.
    #[error("{} is wrong in line {line}: {what}", path.display())]
    Wrong {
        /// The file's path.
        path: PathBuf,
        /// The line number, from 1.
        line: usize,
        /// The reason. It never quotes the line, which may hold a key.
        what: &'static str,
    },
}

impl Cluster {
    /// Reads the cluster keys in the directory `base`, the newest first. Returns none if encryption
    /// is off.
    ///
    /// # Errors
    /// When there is no key file, or it is invalid.
    pub fn keys(&self, base: &Path) -> Result<Vec<Key>, KeysError> {
        if self.sealed { read(base) } else { Ok(Vec::new()) }
    }

    /// Creates the key file in `base` if encryption is on and the file is missing. Returns the new
    /// key's name.
    ///
    /// # Errors
    /// When it cannot be made.
    pub fn make_key(&self, base: &Path) -> Result<Option<String>, KeysError> {
        let path = base.join(KEY_FILE);
        let failed = |source| KeysError::Failed { what: "make", path: path.clone(), source };
        if !self.sealed || path.try_exists().map_err(failed)? {
            return Ok(None);
        }
        let key = Key::generate().map_err(failed)?;
        let name = key.name();
        write(base, &[key])?;
        Ok(Some(name))
    }
}

/// Reads the key file in this directory.
///
/// # Errors
/// When there is none, or it is invalid.
pub fn read(base: &Path) -> Result<Vec<Key>, KeysError> {
    let path = base.join(KEY_FILE);
    let failed = |source: io::Error| match source.kind() {
        ErrorKind::NotFound => KeysError::Missing { path: path.clone() },
        _ => KeysError::Failed { what: "read", path: path.clone(), source },
    };
    let text = files::read_text(&path).map_err(failed)?;
    if fs::metadata(&path).map_err(failed)?.mode() & 0o007 != 0 {
        return Err(KeysError::Open { path });
    }
    parse(&text).map_err(|(line, what)| KeysError::Wrong { path, line, what })
}

/// Writes the key file, whole or not at all.
///
/// # Errors
/// When it cannot be written.
pub fn write(base: &Path, keys: &[Key]) -> Result<(), KeysError> {
    let path = base.join(KEY_FILE);
    let mut text = HEAD.to_string();
    for key in keys {
        text.extend(key.secret().iter().map(|byte| format!("{byte:02x}")));
        text.push('\n');
    }
    let failed = |source| KeysError::Failed { what: "write", path: path.clone(), source };
    write_as(&path, &text, Access::Secret).map_err(failed)
}

/// The keys in a text, or the line that is wrong and why.
fn parse(text: &str) -> Result<Vec<Key>, (usize, &'static str)> {
    let mut keys = Vec::new();
    for (line, said) in (1..).zip(text.lines()) {
        let said = said.split('#').next().unwrap_or_default().trim().trim_matches(['"', '\'']);
        if said.is_empty() {
            continue;
        }
        let key = key(said).ok_or((line, "a key is 64 hexadecimal digits"))?;
        if keys.contains(&key) {
            return Err((line, "this key is listed twice"));
        }
        if keys.len() == KEYS {
            return Err((line, "the file may hold at most two keys, and this is the third"));
        }
        keys.push(key);
    }
    if keys.is_empty() { Err((1, "the file contains no key")) } else { Ok(keys) }
}

fn key(digits: &str) -> Option<Key> {
    let mut bytes = [0; 32];
    if digits.len() != 64 || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        return None;
    }
    for (place, byte) in bytes.iter_mut().enumerate() {
        *byte = u8::from_str_radix(digits.get(2 * place..2 * place + 2)?, 16).ok()?;
    }
    Some(Key::from_bytes(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    fn cluster(more: &str) -> Cluster {
        let node = "[[node]]\nid = 1\nudp = \"127.0.0.1:1\"\nresp = \"127.0.0.1:2\"\nreplica = 0\n\
                    gateway = 1\ndoor = 2\n";
        Cluster::parse(&format!("cluster = 1\nprotocol = \"chain\"\n{more}{node}")).unwrap()
    }

    #[test]
    fn keys_come_back_and_are_for_their_owner_alone() {
        let (dir, cluster) = (tempfile::tempdir().unwrap(), cluster(""));
        let path = dir.path().join(KEY_FILE);
        let missing = cluster.keys(dir.path()).unwrap_err().to_string();
        assert!(missing.contains("cluster.key") && missing.contains("keygen"), "{missing}");
        let name = cluster.make_key(dir.path()).unwrap().expect("there was none");
        assert_eq!(cluster.make_key(dir.path()).unwrap(), None, "it stays as it is");
        let first = cluster.keys(dir.path()).unwrap();
        assert_eq!((first.len(), first[0].name()), (1, name));
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);

        let both = [Key::generate().unwrap(), first[0].clone()];
        fs::set_permissions(&path, PermissionsExt::from_mode(0o640)).unwrap();
        write(dir.path(), &both).unwrap();
        assert_eq!(cluster.keys(dir.path()).unwrap(), both);
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o640, "as its owner wanted");

        fs::set_permissions(&path, PermissionsExt::from_mode(0o644)).unwrap();
        let open = cluster.keys(dir.path()).unwrap_err().to_string();
        assert!(open.contains("chmod 600"), "{open}");
    }

    #[test]
    fn what_is_no_key_file_is_refused_without_its_words() {
        let (one, other) = ("ab".repeat(32), "cd".repeat(32));
        for (text, line, what) in [
            (String::new(), 1, "no key"),
            (format!("# yes\n\n{one}0\n"), 3, "64 hexadecimal"),
            (format!("{}é\n", &one[..62]), 1, "64 hexadecimal"),
            (format!("{one}\n{one}\n"), 2, "listed twice"),
            (format!("{one}\n{other}\n{}\n", "ef".repeat(32)), 3, "two keys"),
        ] {
            let (found, said) = parse(&text).unwrap_err();
            assert!((found, said.contains(what)) == (line, true), "{text}: {found}, {said}");
        }
        let saved = format!(" {one} # new\n\"{}\"", other.to_uppercase());
        assert_eq!(parse(&saved), Ok(vec![key(&one).unwrap(), key(&other).unwrap()]));
    }

    #[test]
    fn a_cluster_whose_links_are_not_sealed_has_no_keys() {
        let (dir, cluster) = (tempfile::tempdir().unwrap(), cluster("sealed = false\n"));
        assert_eq!(cluster.make_key(dir.path()).unwrap(), None);
        assert_eq!(cluster.keys(dir.path()).unwrap(), []);
    }
}
