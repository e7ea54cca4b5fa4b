//! A node's loops beyond the first: threads for the connections of its clients.
//!
//! A node has one replica, and a replica takes one step at a time. So its actors stay on the first
//! loop, with the socket and the journal that they share. What can go on side by side is the rest:
//! to read commands, and to write replies. That is most of the work of a read.
//!
//! An operation then passes from one thread to another and back. That pays where the first loop is
//! always busy, and there are processors to spare.

use std::io;
use tokio::runtime::{Builder, Handle, Runtime};

/// The threads, if there are any. They end when this is dropped, and their connections with them.
pub(super) struct Loops(Option<Runtime>);

impl Loops {
    /// Starts all but the first of so many loops.
    ///
    /// # Errors
    /// When there are too many open files.
    pub fn start(loops: u32) -> io::Result<Self> {
        let start = || {
            let mut builder = Builder::new_multi_thread();
            builder.worker_threads(loops as usize - 1).thread_name("door").enable_all().build()
        };
        (loops > 1).then(start).transpose().map(Loops)
    }

    /// The way to them.
    pub fn handle(&self) -> Option<Handle> {
        self.0.as_ref().map(|runtime| runtime.handle().clone())
    }
}

impl Drop for Loops {
    /// Waits for nothing: this is the thread of the actors.
    fn drop(&mut self) {
        self.0.take().into_iter().for_each(Runtime::shutdown_background);
    }
}
