//! Encodes keys into a reused thread-local buffer, to avoid an allocation for each of the several
//! rows that an operation accesses.

use std::cell::Cell;
use std::mem;
use std::ops::Deref;

use chainring_store::OrderedKey;

thread_local! {
    /// The thread's key buffer, while it is not in use.
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// An encoded key.
pub(super) struct KeyBytes(Vec<u8>);

impl KeyBytes {
    pub fn of(key: &impl OrderedKey) -> Self {
        let mut bytes = SPARE.take();
        bytes.clear();
        key.write_bytes(&mut bytes);
        KeyBytes(bytes)
    }
}

impl Deref for KeyBytes {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for KeyBytes {
    fn drop(&mut self) {
        // This fails only while the thread exits, when the buffer is no longer needed.
        let _ = SPARE.try_with(|spare| spare.set(mem::take(&mut self.0)));
    }
}
