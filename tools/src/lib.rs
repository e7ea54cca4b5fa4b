//! The inner loops of the `chainring` program's command line. This is no stable API.
//!
//! The profile `release` compiles the command line without optimization. What a node, a backup, an
//! export or a benchmark runs for every byte, request or allocation is here. Entry points take
//! `dyn` arguments, because a generic function would be compiled with its caller.

#[doc(hidden)]
pub mod archive;
#[doc(hidden)]
pub mod digests;
#[doc(hidden)]
pub mod export;
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "load")]
#[doc(hidden)]
pub mod load;
#[doc(hidden)]
pub mod log;
#[doc(hidden)]
pub mod pages;
#[doc(hidden)]
pub mod plural;
#[doc(hidden)]
pub mod progress;
#[doc(hidden)]
pub mod scan;
#[doc(hidden)]
pub mod snapshot;
#[doc(hidden)]
pub mod sorter;
#[doc(hidden)]
pub mod subscriber;
#[cfg(feature = "load")]
#[doc(hidden)]
pub mod wire;

use chainring_runtime::allocator::{Caching, RELEASE};
use std::pin::Pin;
use std::process::ExitCode;
use tokio::runtime::Runtime;

/// The checker and the node make many small allocations.
#[global_allocator]
#[allow(unsafe_code)]
// SAFETY: it is the global allocator.
static ALLOCATOR: Caching<mimalloc::MiMalloc> = unsafe { Caching::new(mimalloc::MiMalloc) };

// SAFETY: this is its signature in the mimalloc that `ALLOCATOR` links. Any thread may call it.
#[allow(unsafe_code)]
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Runs a command on a runtime. Tokio's scheduler loop is generic over the future, and all tasks
/// of a node pass through it.
#[doc(hidden)]
pub fn block_on(
    runtime: &Runtime,
    command: Pin<&mut dyn Future<Output = Result<ExitCode, String>>>,
) -> Result<ExitCode, String> {
    RELEASE.get_or_init(|| || mi_collect(true));
    runtime.block_on(command)
}
