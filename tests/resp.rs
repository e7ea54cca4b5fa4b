//! The Redis server from outside: bytes in, bytes out.
//!
//! The tests run on the path that nodes take, at the newest feature level, with a chain in memory.
//! Those that depend on how keys are handled also run at level 1 and on a user's own `Service`.
//!
//! The transcript also runs on a real node, except for the lines marked `>>`.

/// Makes three tests of each function, one for each [`memory::Path`].
macro_rules! on_all_paths {
    ($($(#[$attribute:meta])* $name:ident),+ $(,)?) => {$(
        mod $name {
            use crate::resp::memory::Path;

            #[tokio::test]
            $(#[$attribute])*
            async fn batches() {
                super::$name(Path::Chains(1)).await;
            }

            #[tokio::test]
            $(#[$attribute])*
            async fn level_one() {
                super::$name(Path::LevelOne(1)).await;
            }

            #[tokio::test]
            $(#[$attribute])*
            async fn operations() {
                super::$name(Path::Operations).await;
            }
        }
    )+};
}

mod bounds;
mod clients;
mod guard;
mod hostile;
mod memory;
mod pipelining;
mod rights;
mod transcript;
