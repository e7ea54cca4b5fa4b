//! At feature level 1 a batch is small, so a large command is split even within one chain.

/// Maximum size of an atomic `MSET`, `MGET`, `DEL` or `EXISTS`.
const ATOMIC_BYTES: usize = 4 << 20;

/// Maximum number of keys of such a command.
const ATOMIC_KEYS: usize = 10_000;

/// Returns whether a command must be split. `bytes` counts its arguments and the known sizes of the
/// values that it reads.
pub(in crate::resp) fn is_too_large(bytes: usize, mut keys: impl Iterator) -> bool {
    bytes > ATOMIC_BYTES || keys.nth(ATOMIC_KEYS).is_some()
}
