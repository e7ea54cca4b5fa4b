use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Waits for an event that rarely happens.
pub(super) struct Rare<F> {
    future: Pin<Box<F>>,
    /// The waker of the future's last poll.
    signal: Option<Arc<Signal>>,
}

struct Signal {
    is_woken: AtomicBool,
    task: Waker,
}

impl<F> Rare<F> {
    pub fn new(future: F) -> Self {
        Rare { future: Box::pin(future), signal: None }
    }
}

impl<F: Future> Future for Rare<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        if let Some(signal) = &self.signal
            && !signal.is_woken.load(Ordering::Acquire)
            && signal.task.will_wake(cx.waker())
        {
            return Poll::Pending;
        }
        let signal = Arc::new(Signal { is_woken: false.into(), task: cx.waker().clone() });
        self.signal = Some(Arc::clone(&signal));
        self.future.as_mut().poll(&mut Context::from_waker(&signal.into()))
    }
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}
