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
    by_sha: HashMap<Sha, (Value, Backoff)>,
    by_age: VecDeque<Sha>,
    bytes: usize,
}

/// The most calls of a script that go straight to the log after one has turned out to write.
const MAX_PAUSE: u32 = 4096;

/// Decides which calls of a script are first tried as reads. A script that only reads may still
/// have to delete a due key, so one write does not decide for ever.
#[derive(Default)]
struct Backoff {
    /// The number of calls that are still to go straight to the log.
    left: u32,
    /// The length of the last pause, less the tries since then.
    pause: u32,
    /// Whether the script may draw random numbers. A second try would draw anew, and so make a
    /// write that depends on them rarer.
    may_draw: bool,
}

impl Backoff {
    fn tries_read(&mut self) -> bool {
        let tries = self.left == 0 && !self.may_draw;
        self.left = self.left.saturating_sub(1);
        self.pause = self.pause.saturating_sub(tries.into());
        tries
    }

    fn note_write(&mut self) {
        self.pause = MAX_PAUSE.min(self.pause * 4 + 16);
        self.left = self.pause;
    }
}

impl Scripts {
    /// Counts a call of a cached script, and returns whether to try it as a read.
    pub fn tries_read(&self, script: &Value) -> bool {
        self.cache().backoff(script).is_some_and(Backoff::tries_read)
    }

    /// Records that a script was tried as a read, and has to write.
    pub fn note_write(&self, script: &Value) {
        self.cache().backoff(script).into_iter().for_each(Backoff::note_write);
    }

    /// Looks a script up by its SHA-1, in upper or lower case.
    pub fn get(&self, sha: &[u8]) -> Option<Value> {
        let mut sha = Sha::try_from(sha).ok()?;
        sha.make_ascii_lowercase();
        self.cache().by_sha.get(&sha).map(|(script, _)| script.clone())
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
    fn backoff(&mut self, script: &Value) -> Option<&mut Backoff> {
        let sha: &Sha = script.first_chunk()?;
        Some(&mut self.by_sha.get_mut(sha)?.1)
    }

    fn insert(&mut self, sha: Sha, script: Value) {
        let bytes = script.len() + OVERHEAD;
        let may_draw = script.windows(4).any(|it| it.eq_ignore_ascii_case(b"rand"));
        if self.by_sha.insert(sha, (script, Backoff { may_draw, ..Backoff::default() })).is_none() {
            self.by_age.push_back(sha);
            self.bytes += bytes;
        }
        while self.bytes > MAX_BYTES
            && let Some(oldest) = self.by_age.pop_front()
        {
            self.bytes -=
                self.by_sha.remove(&oldest).map_or(0, |(script, _)| script.len() + OVERHEAD);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_that_draws_is_not_tried_as_a_read() {
        let scripts = Scripts::default();
        let tries = |text: &str| scripts.tries_read(&scripts.load(text.as_bytes()).unwrap());
        assert!(tries("return 1") && !tries("return math.random()"));
    }

    #[test]
    fn a_script_is_tried_as_a_read_unless_it_writes_often() {
        let tries = |writes_every: usize| {
            let mut backoff = Backoff::default();
            let tried = (0..100_000_usize).filter(|call| {
                let tries = backoff.tries_read();
                if tries && call.is_multiple_of(writes_every) {
                    backoff.note_write();
                }
                tries
            });
            tried.count()
        };
        assert_eq!((tries(1), tries(1000)), (28, 98_400));
    }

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
