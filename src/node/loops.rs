//! A node's loops beyond the first: threads for the connections of its clients.
//!
//! A node has one replica, and a replica takes one step at a time. So its actors stay on the first
//! loop, with the socket and the journal that they share. What can go on side by side is the rest:
//! to read commands, and to write replies. That is most of the work of a read.
//!
//! An operation then passes from one thread to another and back. That pays where the first loop is
//! always busy, and there are processors to spare.

use std::sync::mpsc;
use std::{io, thread};
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;

/// The threads, if there are any. They end when this is dropped, and their connections with them.
pub(super) struct Loops {
    /// The ways to them.
    pub handles: Vec<Handle>,
    _alive: watch::Sender<()>,
}

impl Loops {
    /// Starts all but the first of so many loops.
    ///
    /// # Errors
    /// When the system gives no more threads, or no more descriptors.
    pub fn start(loops: u32) -> io::Result<Self> {
        let alive = watch::Sender::new(());
        let handles = (1..loops).map(|_| start(alive.subscribe())).collect::<io::Result<_>>()?;
        Ok(Loops { handles, _alive: alive })
    }
}

/// Starts a loop that runs until the sender of `alive` is dropped.
fn start(mut alive: watch::Receiver<()>) -> io::Result<Handle> {
    let (tell, told) = mpsc::channel();
    // Its runtime is made on its own thread, because it cannot be dropped inside another one.
    let run = move || match Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => {
            let _ = tell.send(Ok(runtime.handle().clone())); // the caller waits for this
            let _ = runtime.block_on(alive.changed()); // an error is the end
        }
        Err(why) => drop(tell.send(Err(why))),
    };
    thread::Builder::new().name("door".to_string()).spawn(run)?;
    told.recv().map_err(io::Error::other)?
}
