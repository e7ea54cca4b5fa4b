//! The Redis server from outside: bytes in, bytes out.
//!
//! The tests run on the path that nodes take, with a chain in memory. Those that depend on how keys
//! are handled also run on a user's own `Service`.

/// Makes two tests of each function, one for each [`memory::Path`].
macro_rules! on_both_paths {
    ($($name:ident),+ $(,)?) => {$(
        mod $name {
            use crate::resp::memory::Path;

            #[tokio::test]
            async fn batches() {
                super::$name(Path::Chains(1)).await;
            }

            #[tokio::test]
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
