//! What only the `chainring` program needs. Any release may change or remove it.

/// Whether this crate was compiled with optimization. The command line asks here, because it is
/// unoptimized even in the profile `release`.
pub const IS_OPTIMIZED: bool = !matches!(env!("OPT_LEVEL").as_bytes(), b"0");
