//! A node's script cache. Clients load a script again when they get `NOSCRIPT`.

use chainring_model::kv::Value;
use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Capacity of the cache. The oldest scripts are evicted first.
const MAX_BYTES: usize = 32 << 20;

/// Bytes charged per script in addition to its text.
const OVERHEAD: usize = 128;

/// The SHA-1 of a script, in lowercase hex.
type Sha = [u8; 40];

/// Scripts by SHA-1, each in the form used in batches: the SHA-1 followed by the text.
#[derive(Default)]
pub(in crate::resp) struct Scripts(Mutex<Cache>);

#[derive(Default)]
struct Cache {
    by_sha: HashMap<Sha, Value>,
    by_age: VecDeque<Sha>,
    bytes: usize,
}

impl Scripts {
    /// Looks a script up by its SHA-1, in upper or lower case.
    pub fn get(&self, sha: &[u8]) -> Option<Value> {
        let mut sha = Sha::try_from(sha).ok()?;
        sha.make_ascii_lowercase();
        self.cache().by_sha.get(&sha).cloned()
    }

    /// Compiles a script and adds it to the cache.
    ///
    /// # Errors
    /// The encoded error reply, if the script does not compile.
    pub fn load(&self, text: &[u8]) -> Result<Value, Vec<u8>> {
        let sha = chainring_commands::script_sha(text);
        if let Some(known) = self.get(&sha) {
            return Ok(known);
        }
        chainring_commands::check_script(text)?;
        let script = Value::from([&sha, text].concat());
        self.cache().insert(sha, script.clone());
        Ok(script)
    }

    /// Returns the number of cached scripts.
    pub fn count(&self) -> usize {
        self.cache().by_sha.len()
    }

    /// Empties the cache.
    pub fn flush(&self) {
        *self.cache() = Cache::default();
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        // No code that holds this lock can panic half way through a change.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Cache {
    fn insert(&mut self, sha: Sha, script: Value) {
        let bytes = script.len() + OVERHEAD;
        if self.by_sha.insert(sha, script).is_none() {
            self.by_age.push_back(sha);
            self.bytes += bytes;
        }
        while self.bytes > MAX_BYTES
            && let Some(oldest) = self.by_age.pop_front()
        {
            self.bytes -= self.by_sha.remove(&oldest).map_or(0, |script| script.len() + OVERHEAD);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_scripts_make_room() {
        let mut cache = Cache::default();
        for number in 0..40 {
            cache.insert([number; 40], vec![0; 1 << 20].into());
        }
        assert_eq!(cache.by_sha.len(), 31);
        assert!(cache.by_sha.contains_key(&[9; 40]) && !cache.by_sha.contains_key(&[8; 40]));
    }
}
