//! The inner loops of the `chainring` program's command line. This is no stable API.
//!
//! A checkout compiles the command line without optimization (see `.cargo/rustc`). Its code that
//! runs for every byte, request or allocation is here. Entry points take `dyn` arguments, because a
//! generic function would be compiled with its caller.

#[doc(hidden)]
pub mod export;
#[cfg(feature = "load")]
#[doc(hidden)]
pub mod load;
#[doc(hidden)]
pub mod plural;
#[cfg(feature = "load")]
#[doc(hidden)]
pub mod wire;
