//! Lets tasks wait for their [`Admission`].

use crate::mutex::lock;
use chainring_model::front::admission::Admission;
use std::collections::HashMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Poll, Waker};
use std::time::Duration;

/// The queue of large commands.
#[derive(Clone, Debug)]
pub(super) struct Turns(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    admission: Admission,
    waiting: HashMap<u64, Waker>,
    last_id: u64,
}

/// A command's place in the queue, and then its share of memory. Dropping it gives up either.
pub(super) struct Turn {
    state: Arc<Mutex<State>>,
    id: u64,
}

impl Turns {
    pub fn new(capacity: usize) -> Self {
        let admission = Admission::new(capacity);
        Turns(Arc::new(Mutex::new(State { admission, waiting: HashMap::new(), last_id: 0 })))
    }

    /// Queues a command that may use `share` bytes.
    pub fn ask(&self, share: usize) -> Turn {
        let state = &mut *lock(&self.0);
        state.last_id += 1;
        state.admission.ask(state.last_id, share);
        Turn { state: Arc::clone(&self.0), id: state.last_id }
    }

    /// Returns once the queue has made no progress for a whole `deadline`.
    pub async fn stuck(&self, deadline: Duration) {
        loop {
            let executed = lock(&self.0).admission.executed();
            tokio::time::sleep(deadline).await;
            if lock(&self.0).admission.is_stuck_since(executed) {
                return;
            }
        }
    }
}

impl Turn {
    /// Waits until the command has its share.
    pub fn admitted(&self) -> impl Future<Output = ()> {
        poll_fn(|context| {
            let mut state = lock(&self.state);
            if state.admission.admitted().any(|id| id == self.id) {
                return Poll::Ready(());
            }
            state.waiting.insert(self.id, context.waker().clone());
            Poll::Pending
        })
    }

    /// See [`Admission::execute`].
    pub fn execute(&self) {
        lock(&self.state).admission.execute(self.id);
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let State { admission, waiting, .. } = &mut *lock(&self.state);
        admission.leave(self.id);
        waiting.remove(&self.id);
        admission.admitted().filter_map(|id| waiting.remove(&id)).for_each(Waker::wake);
    }
}
