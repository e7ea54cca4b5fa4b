//! Small JSON files in a node's directory, for what it has learned outside its actors. Earlier
//! releases ignore them, and a node whose file is missing or damaged starts without that knowledge.

use crate::files::{Access, Output};
use crate::tasks::spawn_blocking;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

/// One such file.
pub(crate) struct Note {
    path: PathBuf,
    /// The file's contents, as far as they are known to be on the disk.
    saved: Vec<u8>,
    has_failed: bool,
}

impl Note {
    /// Opens the file `name` in `dir`, and returns its value if it has one.
    pub fn open<T: DeserializeOwned>(dir: &Path, name: &str) -> (Self, Option<T>) {
        let path = dir.join(name);
        let saved = std::fs::read(&path).unwrap_or_default();
        let value = serde_json::from_slice(&saved).ok();
        (Note { path, saved, has_failed: false }, value)
    }

    /// Returns whether there is such a file, even if it is damaged.
    pub fn exists(&self) -> bool {
        self.path.exists()
    }

    /// Writes a value durably, unless the file has it. Returns whether it has it now.
    pub async fn save(&mut self, value: &impl Serialize) -> bool {
        // Numbers and lists of them can always be encoded.
        let bytes = serde_json::to_vec(value).unwrap_or_default();
        bytes == self.saved || self.write(bytes).await
    }

    async fn write(&mut self, bytes: Vec<u8>) -> bool {
        let path = self.path.clone();
        let written = spawn_blocking(move || -> io::Result<_> {
            let mut output = Output::create(&path, Access::Usual)?;
            output.write_all(&bytes)?;
            output.finish().map(|()| bytes)
        });
        let written = written.await.unwrap_or_else(|panic| Err(io::Error::other(panic)));
        let had_failed = std::mem::replace(&mut self.has_failed, written.is_err());
        match written {
            Ok(bytes) => self.saved = bytes,
            Err(error) if !had_failed => warn!(%error, "cannot write {}", self.path.display()),
            Err(_) => {}
        }
        !self.has_failed
    }
}
