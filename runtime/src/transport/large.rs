//! Carries messages above [`largest`](super::TransportConfig::largest), of up to 2 GiB.
//!
//! Such a message takes seconds to encode, send and decode, while protocols retry within
//! milliseconds. So large messages are treated differently:
//!
//! - They have their own stream and buffers, and a thread encodes and decodes them. All other
//!   messages pass them.
//! - Both ends keep a message for a while. If the protocol sends it again during the
//!   transfer, nothing happens. Afterwards one datagram makes the receiver deliver its copy again.
//! - While a large message arrives, its recipient's retries to the sender are dropped. Each would
//!   make the sender build the answer again.
//!
//! To a protocol all of this is loss, duplication and reordering.
//!
//! # Memory
//!
//! - A receiver reserves a whole message at its first bytes, up to 2.5 GiB in sum. The same bound
//!   holds for encoded messages, and for the copies of each direction. Beyond half of that in sum,
//!   each pair of actors keeps only its newest copy.
//! - A copy is kept until it is unused for 5 s plus eight times the length of its transfer.
//! - A sender encodes no more for a peer that has 128 MiB waiting, or less with a low `memory`.
//! - Over QUIC, a write's values of 16 KiB or more are sent without being copied into the message.

mod worker;

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::socket::SharedSocket;
use super::transfers::Purpose;
use super::{AddressBook, Receiver, Transport, TransportError, UdpOutbox};
use worker::{Job, Worker};

/// Capacity of the thread's queue.
const JOBS: usize = 256;

/// Maximum number of one outbox's messages in that queue. Each may hold its own copy of a value.
const SENDS: usize = 12;

/// The length from which a byte string of a message is shared. Shorter ones are copied, because
/// QUIC walks through the parts in flight for each packet.
const SHARED_BYTES: usize = 16 << 10;

/// Lets [`Bytes`] own a message's byte string.
struct Owner<S>(S);

impl<S: Deref<Target = [u8]>> AsRef<[u8]> for Owner<S> {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// Creates outboxes that also send large messages: see [`Receiver::carry_large`].
pub struct LargeMessages<Msg> {
    shared: Arc<SharedSocket>,
    book: AddressBook,
    jobs: SyncSender<Job<Msg>>,
    purpose: fn(&Msg) -> Purpose,
}

impl<Msg: Serialize + Send + 'static> LargeMessages<Msg> {
    /// Creates an outbox for the thread that turns the receiver.
    pub fn post(&self) -> UdpOutbox<Msg> {
        let (jobs, queued) = (self.jobs.clone(), Arc::new(()));
        let send = Box::new(move |to, ids, msg| {
            Arc::strong_count(&queued) <= SENDS
                && jobs.try_send(Job::Send(to, ids, msg, Arc::clone(&queued))).is_ok()
        });
        UdpOutbox::new(Arc::clone(&self.shared), self.book.reader(), self.purpose, Some(send))
    }
}

impl<Msg: Clone + PartialEq + Serialize + DeserializeOwned + Send + 'static> Receiver<Msg> {
    /// Accepts messages of up to 2 GiB from now on, and starts the thread that encodes and decodes
    /// them. `transport` must be this receiver's. The thread ends with the receiver and the
    /// outboxes.
    ///
    /// # Errors
    /// If the thread cannot start.
    #[doc(hidden)]
    pub fn carry_large(
        &mut self,
        transport: &Transport,
        purpose: fn(&Msg) -> Purpose,
    ) -> Result<LargeMessages<Msg>, TransportError> {
        self.carry_large_sharing::<Bytes>(transport, purpose, |_, _| ())
    }

    /// Works like [`carry_large`](Self::carry_large). `strings` visits byte strings of a message
    /// whose clones share their memory. QUIC sends those without a copy of the whole message.
    ///
    /// # Errors
    /// If the thread cannot start.
    #[doc(hidden)]
    pub fn carry_large_sharing<S: Clone + Deref<Target = [u8]> + Send + 'static>(
        &mut self,
        transport: &Transport,
        purpose: fn(&Msg) -> Purpose,
        strings: impl Fn(&Msg, &mut dyn FnMut(&S)) + Send + 'static,
    ) -> Result<LargeMessages<Msg>, TransportError> {
        let strings = Box::new(move |msg: &Msg| {
            let mut long = Vec::new();
            strings(msg, &mut |string| {
                if string.len() >= SHARED_BYTES {
                    long.push(Bytes::from_owner(Owner(string.clone())));
                }
            });
            long
        });
        let (jobs, queue) = sync_channel(JOBS);
        let worker = Worker::new(Arc::downgrade(&self.routes), purpose, strings);
        let shared = Arc::downgrade(&self.shared);
        let thread = thread::Builder::new().name("large".to_string());
        thread.spawn(move || worker.run(&queue, &shared)).map_err(TransportError::Thread)?;
        self.shared.transfers.is_enabled.store(true, Relaxed);
        let events = jobs.clone();
        // A full queue loses the event, and the protocol retries.
        self.on_large = Some(Box::new(move |from, event| {
            let _ = events.try_send(Job::Receive(from, event));
        }));
        let (shared, book) = (Arc::clone(&self.shared), transport.book.clone());
        Ok(LargeMessages { shared, book, jobs, purpose })
    }
}

#[cfg(test)]
mod tests;
