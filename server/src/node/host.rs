//! A node's own thread and tokio runtime. The node needs to own them so that a second thread can
//! drive the runtime during a long step: see `takeover`.

use super::NodeError;
use crate::tasks;
use chainring_runtime::allocator::ThreadCache;
use futures_util::future::BoxFuture;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{io, sync};
use tokio::runtime::{Handle, Runtime};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// The stack size of the threads that run a node's tasks, which is that of a main thread.
pub(super) const STACK_BYTES: usize = 8 << 20;

/// How long a stopping node waits for its thread, and that for its blocking tasks. Either may hang.
const THREAD_WAIT: Duration = Duration::from_secs(2);
const TASKS_WAIT: Duration = Duration::from_millis(200);

/// A queue of functions that each take the thread over, and must drive the runtime meanwhile.
pub(super) type Jobs = mpsc::UnboundedSender<Box<dyn FnOnce(&Runtime) + Send>>;

/// A node's thread. Dropping this ends the thread and all tasks on it.
pub(super) struct Host {
    pub jobs: Jobs,
    runtime: Handle,
    /// Comes last, since the thread ends only after `jobs` is dropped.
    _thread: Awaited,
}

impl Host {
    /// Starts the thread.
    ///
    /// # Errors
    /// When the process runs out of threads or file descriptors.
    pub fn start() -> io::Result<Self> {
        #[expect(clippy::disallowed_methods, reason = "only a node's start submits jobs")]
        let (jobs, mut queue): (Jobs, _) = mpsc::unbounded_channel();
        let (sender, started) = sync::mpsc::sync_channel(1);
        // The runtime is built on the new thread, because it cannot be dropped inside another one.
        let run = move || match tasks::runtime() {
            Ok(runtime) => {
                let _cache = ThreadCache::enable();
                _ = sender.send(Ok(runtime.handle().clone())); // the caller waits for this
                while let Some(job) = runtime.block_on(queue.recv()) {
                    // After a panic the tasks go on, and stop the node with an error.
                    _ = catch_unwind(AssertUnwindSafe(|| job(&runtime)));
                }
                runtime.shutdown_timeout(TASKS_WAIT);
            }
            Err(why) => _ = sender.send(Err(why)),
        };
        let thread =
            thread::Builder::new().name("node".into()).stack_size(STACK_BYTES).spawn(run)?;
        let runtime = started.recv().map_err(io::Error::other)??;
        Ok(Host { jobs, runtime, _thread: Awaited(thread) })
    }

    /// Runs a task on the node's thread. Dropping the returned future cancels the task.
    pub async fn run<T: Send + 'static>(
        &self,
        task: BoxFuture<'static, Result<T, NodeError>>,
    ) -> Result<T, NodeError> {
        let mut tasks = JoinSet::new();
        tasks.spawn_on(task, &self.runtime);
        match tasks.join_next().await {
            Some(Ok(result)) => result,
            Some(Err(error)) if error.is_panic() => resume_unwind(error.into_panic()),
            Some(Err(_)) | None => Err(NodeError::EndedEarly),
        }
    }
}

/// Waits for a thread when dropped, so that the node's ports and stores can be opened again.
struct Awaited(JoinHandle<()>);

impl Drop for Awaited {
    fn drop(&mut self) {
        let began = Instant::now();
        while !self.0.is_finished() && began.elapsed() < THREAD_WAIT {
            thread::sleep(Duration::from_millis(1));
        }
    }
}
