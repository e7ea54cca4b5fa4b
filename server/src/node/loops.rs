//! Optional extra threads for client connections, each with its own event loop.
//!
//! A replica takes one step at a time, so the actors stay on the first thread, with the socket and
//! the journal that they share. Parsing commands and writing replies can run in parallel, and they
//! are most of the work of a read.
//!
//! With extra threads, each operation crosses to the actors' thread and back. This pays off only
//! when that thread is saturated and there are spare CPUs.

use crate::tasks;
use std::sync::mpsc;
use std::{io, thread};
use tokio::runtime::Handle;
use tokio::sync::watch;

/// The extra threads. Dropping this stops them and closes their connections.
pub(super) struct Loops {
    /// The runtime handle of each thread.
    pub handles: Vec<Handle>,
    _alive: watch::Sender<()>,
}

impl Loops {
    /// Starts `loops - 1` threads, since the node's own thread counts as one.
    ///
    /// # Errors
    /// When the process runs out of threads or file descriptors.
    pub fn start(loops: u32) -> io::Result<Self> {
        let alive = watch::Sender::new(());
        let handles = (1..loops).map(|_| start(alive.subscribe())).collect::<io::Result<_>>()?;
        Ok(Loops { handles, _alive: alive })
    }
}

/// Starts an event-loop thread that runs until the sender of `alive` is dropped.
fn start(mut alive: watch::Receiver<()>) -> io::Result<Handle> {
    let (sender, receiver) = mpsc::sync_channel(1);
    // The runtime is built on the new thread, because it cannot be dropped inside another runtime.
    let run = move || match tasks::runtime() {
        Ok(runtime) => {
            let _ = sender.send(Ok(runtime.handle().clone())); // the caller waits for this
            let _ = runtime.block_on(alive.changed()); // returns when the sender is dropped
        }
        Err(why) => drop(sender.send(Err(why))),
    };
    thread::Builder::new().name("door".to_string()).spawn(run)?;
    receiver.recv().map_err(io::Error::other)?
}
