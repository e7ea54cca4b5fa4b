//! The scripts that a node remembers. Clients load one again when they hear `NOSCRIPT`.

use chainring_model::kv::Value;
use std::collections::{HashMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// How many bytes of scripts are remembered. The oldest ones go first.
const MAX_BYTES: usize = 32 << 20;

/// What a script counts for beside its text.
const OVERHEAD: usize = 128;

/// The SHA-1 of a script, in hex digits of lower case.
type Sha = [u8; 40];

/// Scripts by their SHA-1. Each is held as it travels: the SHA-1, and then the text.
#[derive(Default)]
pub(in crate::resp) struct Scripts(Mutex<Cache>);

#[derive(Default)]
struct Cache {
    by_sha: HashMap<Sha, Value>,
    by_age: VecDeque<Sha>,
    bytes: usize,
}

impl Scripts {
    /// The script with this SHA-1, in either case.
    pub fn get(&self, sha: &[u8]) -> Option<Value> {
        let mut sha = Sha::try_from(sha).ok()?;
        sha.make_ascii_lowercase();
        self.cache().by_sha.get(&sha).cloned()
    }

    /// Remembers a script.
    ///
    /// # Errors
    /// The encoded reply to one that does not compile.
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

    /// How many are remembered.
    pub fn count(&self) -> usize {
        self.cache().by_sha.len()
    }

    /// Forgets all of them.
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
