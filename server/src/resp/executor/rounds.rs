//! Lets callers share a piece of work that has to begin after they have asked for it.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use tokio::sync::Mutex;

/// Runs one round of the work at a time. All who ask during a round share the next one.
pub(in crate::resp) struct Rounds<T> {
    begun: AtomicU64,
    /// The number and the result of the last round that has ended.
    last: Mutex<Option<(u64, T)>>,
}

impl<T> Default for Rounds<T> {
    fn default() -> Self {
        Rounds { begun: AtomicU64::new(0), last: Mutex::new(None) }
    }
}

impl<T: Clone> Rounds<T> {
    /// Returns the result of a round that has begun after this call.
    pub async fn join<F: Future<Output = T>>(&self, work: impl FnOnce() -> F) -> T {
        let before = self.begun.load(SeqCst);
        let mut last = self.last.lock().await;
        if let Some((_, result)) = last.as_ref().filter(|(number, _)| *number > before) {
            return result.clone();
        }
        let number = self.begun.fetch_add(1, SeqCst) + 1;
        last.insert((number, work().await)).1.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::join_all;

    #[tokio::test]
    async fn those_who_ask_during_a_round_share_the_next() {
        let rounds = Rounds::default();
        let ask = |caller: u32| {
            rounds.join(move || async move {
                tokio::task::yield_now().await;
                caller
            })
        };
        assert_eq!(join_all((0..4).map(ask)).await, [0, 1, 1, 1]);
        assert_eq!(ask(4).await, 4);
    }
}
