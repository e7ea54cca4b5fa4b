//! The futures of a connection, which end in any order.
//!
//! Most clients have one operation in flight at a time. Polling that single future directly is
//! cheaper than tracking wake-ups in a `FuturesUnordered`, which is used for any further futures.

use super::Finished;
use futures_util::FutureExt;
use futures_util::stream::{FuturesUnordered, Stream, StreamExt};
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

/// A future that a connection waits for.
type Awaited = Pin<Box<dyn Future<Output = Finished> + Send>>;

/// The futures that a connection waits for.
#[derive(Default)]
pub(in crate::resp) struct Running {
    /// An operation that started while no other future was running.
    lone: Option<Awaited>,
    others: FuturesUnordered<Awaited>,
}

impl Running {
    /// Returns whether no future is running.
    pub fn is_empty(&self) -> bool {
        self.lone.is_none() && self.others.is_empty()
    }

    /// Adds the future of a cluster operation. It may be polled on every poll of the connection,
    /// even without a wake-up.
    pub fn push_operation(&mut self, operation: Awaited) {
        if self.is_empty() {
            self.lone = Some(operation);
        } else {
            self.others.push(operation);
        }
    }

    /// Returns the result of a future that has ended, without waiting. Skips a lone operation,
    /// which the connection polls when it waits.
    pub fn try_next(&mut self) -> Option<Finished> {
        if self.others.is_empty() { None } else { self.next().now_or_never()? }
    }

    /// Adds a future that is polled only when it is woken, since it may be long work that yields.
    pub fn push(&mut self, other: Awaited) {
        self.others.push(other);
    }
}

impl Stream for Running {
    type Item = Finished;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Finished>> {
        if let Some(lone) = &mut self.lone
            && let Poll::Ready(finished) = lone.as_mut().poll(cx)
        {
            self.lone = None;
            return Poll::Ready(Some(finished));
        }
        if !self.others.is_empty() {
            self.others.poll_next_unpin(cx)
        } else if self.lone.is_some() {
            Poll::Pending
        } else {
            Poll::Ready(None)
        }
    }
}
