//! Spawns background work as boxed `dyn` values. Tokio's task code is compiled anew for each type
//! of future or closure, so this way all such work shares one copy.

use futures_util::future::BoxFuture;
use std::any::Any;
use std::io;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::task::{AbortHandle, JoinError, JoinSet};

/// How long an idle thread for blocking work lives. A node polls some files every second, and idle
/// threads take turns at that. With tokio's 10 s, all threads of the busiest moment would stay.
const KEEP_ALIVE: Duration = Duration::from_millis(1500);

/// Builds the runtime of one of a node's threads.
pub(crate) fn runtime() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_all().thread_keep_alive(KEEP_ALIVE).build()
}

/// Adds [`spawn_boxed`](Self::spawn_boxed) to [`JoinSet`].
pub(crate) trait SpawnBoxed<T> {
    /// Works like [`JoinSet::spawn`].
    fn spawn_boxed(&mut self, task: impl Future<Output = T> + Send + 'static) -> AbortHandle;
}

impl<T: Send + 'static> SpawnBoxed<T> for JoinSet<T> {
    fn spawn_boxed(&mut self, task: impl Future<Output = T> + Send + 'static) -> AbortHandle {
        self.spawn::<BoxFuture<'static, T>>(Box::pin(task))
    }
}

/// Works like [`tokio::task::spawn_blocking`]: the work starts at once, and goes on if the future
/// is dropped.
pub(crate) fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = Result<T, JoinError>> {
    type Work = Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>;
    let task = tokio::task::spawn_blocking::<Work, _>(Box::new(move || Box::new(work())));
    async move { Ok(*task.await?.downcast().expect("the task returns what `work` does")) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;
    use std::sync::{Arc, Barrier, mpsc};
    use std::time::Instant;

    #[test]
    fn most_threads_of_a_burst_end_although_work_keeps_coming() {
        thread_local!(static HELD: Cell<Option<Arc<Barrier>>> = const { Cell::new(None) });
        let barrier = Arc::new(Barrier::new(32));
        let work = || {
            let barrier = Arc::clone(&barrier);
            spawn_blocking(move || {
                barrier.wait();
                HELD.set(Some(barrier));
            })
        };
        runtime().unwrap().block_on(async {
            futures_util::future::join_all((0..32).map(|_| work())).await;
            let start = Instant::now();
            while Arc::strong_count(&barrier) > 16 {
                assert!(start.elapsed() < Duration::from_secs(60), "the threads stay");
                spawn_blocking(|| ()).await.unwrap();
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        });
    }

    #[tokio::test]
    async fn blocking_work_returns_its_value_or_its_panic_and_needs_no_poll() {
        assert_eq!(spawn_blocking(|| vec![7]).await.unwrap(), [7]);
        let panicked = spawn_blocking::<()>(|| std::panic::resume_unwind(Box::new(7_u8))).await;
        assert_eq!(panicked.unwrap_err().into_panic().downcast_ref(), Some(&7_u8));
        let (sender, receiver) = mpsc::sync_channel(1);
        drop(spawn_blocking(move || sender.send(())));
        receiver.recv_timeout(Duration::from_secs(60)).unwrap();
    }
}
