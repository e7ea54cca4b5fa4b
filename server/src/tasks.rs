//! Spawns background work as boxed `dyn` values. Tokio's task code is compiled anew for each type
//! of future or closure, so this way all such work shares one copy.

use futures_util::future::BoxFuture;
use std::any::Any;
use tokio::task::{AbortHandle, JoinError, JoinSet};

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
    use std::sync::mpsc;
    use std::time::Duration;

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
