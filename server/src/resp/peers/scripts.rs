//! A node's script cache. Clients load a script again when they get `NOSCRIPT`.
//!
//! Nodes send each other their scripts, with the number of flushes before them. So a node that has
//! missed a `SCRIPT FLUSH` brings no script back.

use super::updates::{Change, Updates};
use crate::mutex::lock;
use chainring_commands::limits::Memory;
use chainring_model::kv::Value;
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

/// Bytes charged per script in addition to its text.
const OVERHEAD: usize = 128;

/// The most functions that are remembered as writing.
const MAX_FUNCTIONS: usize = 10_000;

/// The SHA-1 of a script, in lowercase hex.
type Sha = [u8; 40];

/// What stands before the SHA-1 of a missing script.
const MISSING: &[u8] = b"?";

/// Scripts by SHA-1, each in the form used in batches: the SHA-1 followed by the text.
#[derive(Default)]
pub(in crate::resp) struct Scripts {
    cache: Mutex<Cache>,
    /// The functions that could not be served as reads, by the hashes of their names.
    writing_functions: Mutex<HashMap<u64, Backoff>>,
    updates: Arc<Updates>,
}

#[derive(Default)]
struct Cache {
    by_sha: HashMap<Sha, (Value, Backoff)>,
    by_age: VecDeque<Sha>,
    bytes: usize,
    flushes: u64,
    memory: Option<Memory>,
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
    pub fn new(updates: Arc<Updates>) -> Self {
        Scripts { cache: Mutex::default(), writing_functions: Mutex::default(), updates }
    }

    /// Bounds the cache by its share of `memory`. The oldest scripts are evicted first.
    pub fn set_memory(&self, memory: Memory) {
        self.cache().memory = Some(memory);
    }

    /// Returns a placeholder for a script that this node lacks, unless `sha` is no SHA-1. The other
    /// nodes are asked for it before its call is sent.
    pub fn missing(sha: &[u8]) -> Option<Value> {
        let is_sha = sha.len() == size_of::<Sha>() && sha.iter().all(u8::is_ascii_hexdigit);
        is_sha.then(|| [MISSING, sha].concat().to_ascii_lowercase().into())
    }

    pub fn is_missing(script: &Value) -> bool {
        script.starts_with(MISSING)
    }

    /// Returns the SHA-1 of a script or a placeholder.
    pub fn sha(script: &Value) -> &[u8] {
        &script.strip_prefix(MISSING).unwrap_or(script)[..size_of::<Sha>()]
    }

    /// Counts a call of a cached script, and returns whether to try it as a read.
    pub fn tries_read(&self, script: &Value) -> bool {
        self.cache().backoff(script).is_some_and(Backoff::tries_read)
    }

    /// Records that a script was tried as a read, and has to write.
    pub fn note_write(&self, script: &Value) {
        self.cache().backoff(script).into_iter().for_each(Backoff::note_write);
    }

    /// Counts a call of a function, and returns whether to try it as a read. Only replicas know
    /// whether it has the flag `no-writes`.
    pub fn tries_function_as_read(&self, name_hash: u64) -> bool {
        lock(&self.writing_functions).get_mut(&name_hash).is_none_or(Backoff::tries_read)
    }

    /// Records that a function was tried as a read, and has to go to the log.
    pub fn note_function_write(&self, name_hash: u64) {
        let mut functions = lock(&self.writing_functions);
        if functions.len() == MAX_FUNCTIONS {
            functions.clear();
        }
        functions.entry(name_hash).or_default().note_write();
    }

    /// Looks a script up by its SHA-1, in upper or lower case.
    pub fn get(&self, sha: &[u8]) -> Option<Value> {
        let mut sha = Sha::try_from(sha).ok()?;
        sha.make_ascii_lowercase();
        self.cache().by_sha.get(&sha).map(|(script, _)| script.clone())
    }

    /// Compiles a script and [adds](Self::add) it, unless it is known.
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
        self.add(&script);
        Ok(script)
    }

    /// Adds a compiled script to the caches of all nodes.
    pub fn add(&self, script: &Value) {
        let flushes = self.cache().flushes;
        self.share(flushes, Some(script.clone()));
    }

    /// Returns the number of cached scripts.
    pub fn count(&self) -> usize {
        self.cache().by_sha.len()
    }

    /// Empties the caches of all nodes.
    pub fn flush(&self) {
        let flushes = self.cache().flushes;
        self.share(flushes.saturating_add(1), None);
    }

    fn share(&self, flushes: u64, script: Option<Value>) {
        self.merge(flushes, script.clone());
        self.updates.send(None, &Change::Scripts { flushes, script });
    }

    /// Applies a [`Change::Scripts`].
    pub fn merge(&self, flushes: u64, script: Option<Value>) {
        let mut cache = self.cache();
        if flushes > cache.flushes {
            *cache = Cache { flushes, memory: cache.memory, ..Cache::default() };
        }
        if let Some(script) = script.filter(|_| flushes == cache.flushes)
            && let Some(&sha) = script.first_chunk()
        {
            cache.insert(sha, script);
        }
    }

    /// Returns the changes that copy the cache to another node.
    pub fn as_changes(&self) -> Vec<Change> {
        let Cache { by_sha, by_age, flushes, .. } = &*self.cache();
        let scripts = by_age.iter().map(|sha| by_sha.get(sha).map(|it| it.0.clone()));
        scripts.chain([None]).map(|script| Change::Scripts { flushes: *flushes, script }).collect()
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        lock(&self.cache)
    }
}

impl Cache {
    fn backoff(&mut self, script: &Value) -> Option<&mut Backoff> {
        let sha: &Sha = script.first_chunk()?;
        Some(&mut self.by_sha.get_mut(sha)?.1)
    }

    fn insert(&mut self, sha: Sha, script: Value) {
        if self.by_sha.contains_key(&sha) {
            return;
        }
        self.bytes += script.len() + OVERHEAD;
        let may_draw = script.windows(4).any(|it| it.eq_ignore_ascii_case(b"rand"));
        self.by_sha.insert(sha, (script, Backoff { may_draw, ..Backoff::default() }));
        self.by_age.push_back(sha);
        while self.bytes > self.memory.unwrap_or(Memory::LEAST).script_cache_bytes()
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
    fn a_node_that_missed_a_flush_brings_no_script_back() {
        let scripts = Scripts::default();
        let script = scripts.load(b"return 1").unwrap();
        scripts.flush();
        for (flushes, script, count) in [(0, Some(&script), 0), (1, Some(&script), 1), (2, None, 0)]
        {
            scripts.merge(flushes, script.cloned());
            assert_eq!(scripts.count(), count);
        }
    }

    #[test]
    fn the_oldest_scripts_make_room() {
        let mut cache = Cache { memory: Some(Memory(4096)), ..Cache::default() };
        for number in 0..40 {
            cache.insert([number; 40], vec![0; 1 << 20].into());
        }
        assert_eq!(cache.by_sha.len(), 31);
        assert!(cache.by_sha.contains_key(&[9; 40]) && !cache.by_sha.contains_key(&[8; 40]));
    }
}
