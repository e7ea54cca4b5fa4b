//! The in-process client through which a node submits operations to a gateway.
//!
//! A [`GatewayClient`] follows the same rules as the model-checked clients: it waits for the
//! gateway's incarnation number, keeps at most one operation in flight per request slot (lane), and
//! uses increasing sequence numbers in each slot. Client and gateway share a process, so they crash
//! together.
//!
//! Before it is sent, an operation may wait for its key's lock, for space in a [`Window`] if it is
//! a large write, and for a request slot. Its deadline starts only when it is sent. A waiting
//! operation is rejected if an operation ahead of it times out, so timeouts do not accumulate.
//!
//! A node has one such client per chain, and `NodeService` routes operations to them.

use super::key_locks::KeyLocks;
use super::sizes::Sizes;
use crate::node::protocol::{ClientEvent, Protocol, Traffic};
use crate::resp::{LARGE, Share, Window};
use chainring_model::chain::Reads;
use chainring_model::kv::{Effects, Key, Op, OpId, Outcome, Refusal};
use chainring_model::ring::group::ReturnReads;
use chainring_runtime::driver::Inbox;
use futures_util::FutureExt;
use stateright::actor::Id;
use std::collections::{BTreeSet, HashMap};
use std::future::Future;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};

/// The number of ordinary request slots (lanes). A chain's gateway retries operations in
/// higher-numbered slots without a deadline.
pub(crate) const LANES: u32 = 1024;

/// Time to wait for replicas' responses before a request to list keys is resent.
const SCAN_RETRY: Duration = Duration::from_millis(500);

/// Maximum number of buffered responses to one request to list keys. Further responses are dropped.
const ANSWERS: usize = 64;

/// The outcome of an operation that was never sent, and so has no effect.
const UNSENT: Outcome = Outcome::Refused(Refusal::Unavailable);

/// A function that sends a message to a local or remote actor. Delivery is not guaranteed.
pub(crate) type MessageSender<Msg> = dyn Fn(Id, Id, Msg) + Send + Sync;

/// A callback for the index and the effects of each batch that the node's replica commits.
type Committed = dyn Fn(u64, &Effects) + Send + Sync;

/// A callback for the gateway's answers to groups of reads.
type Read = dyn Fn(ReturnReads) + Send + Sync;

/// A request to list keys, which goes to one replica or to several.
pub(crate) trait ListQuery<P: Protocol>: Send {
    /// The merged result.
    type Answer: Send;

    /// Returns the messages to send now. Called again after a timeout, since a replica may be down.
    fn ask(&mut self, ticket: u64) -> Vec<(Id, P::Msg)>;

    /// Takes one replica's page. Returns the result once there are enough pages.
    fn take(&mut self, src: Id, page: P::Page) -> Option<Self::Answer>;
}

/// The client of one gateway. Clones share their state.
pub(crate) struct GatewayClient<P: Protocol>(Arc<Inner<P>>);

struct Inner<P: Protocol> {
    id: Id,
    gateway: Id,
    to_gateway: Inbox<P::Msg>,
    courier: Arc<MessageSender<P::Msg>>,
    incarnation: watch::Sender<Option<u32>>,
    lanes: Arc<Semaphore>,
    deadline: Duration,
    /// The round trip to the farthest node, in microseconds.
    round_trip: AtomicU64,
    /// Limits the bytes of large writes in flight. The Redis server limits large reads itself,
    /// because it buffers their replies.
    writes: Arc<Window>,
    sizes: Arc<Sizes>,
    /// The number of operations that ended as unknown or unavailable.
    late: AtomicU64,
    key_locks: KeyLocks,
    /// The length of the longest per-key queue of client commands.
    hottest: AtomicUsize,
    committed: OnceLock<Box<Committed>>,
    read: OnceLock<Box<Read>>,
    /// The id of the next request to list keys.
    tickets: AtomicU64,
    state: Mutex<State<P::Page>>,
}

struct State<Page> {
    /// The request slots for operations with a deadline (`[0]`) and without a deadline (`[1]`).
    pools: [Pool; 2],
    questions: HashMap<u64, mpsc::Sender<(Id, Page)>>,
    /// The actors that have answered since the last `take_contact`.
    heard: BTreeSet<Id>,
    /// Whether a write has succeeded since the last `take_contact`.
    has_written: bool,
}

/// A pool of request slots (lanes), which grows on demand.
#[derive(Default)]
struct Pool {
    lanes: Vec<Lane>,
    /// The indices of the idle request slots in `lanes`.
    free: Vec<u32>,
}

#[derive(Default)]
struct Lane {
    /// The sequence number of the latest operation in this request slot.
    newest: u64,
    /// The operation in flight.
    operation: Option<Operation>,
}

struct Operation {
    notify: oneshot::Sender<Outcome>,
    is_write: bool,
    share: Option<Box<Share>>,
}

impl<P: Protocol> Clone for GatewayClient<P> {
    fn clone(&self) -> Self {
        GatewayClient(Arc::clone(&self.0))
    }
}

impl<P: Traffic> GatewayClient<P> {
    /// Creates a client of `gateway` with the actor id `id`. `deadline` is the timeout of each
    /// operation.
    pub fn new(
        id: Id,
        (gateway, to_gateway): (Id, Inbox<P::Msg>),
        courier: Arc<MessageSender<P::Msg>>,
        sizes: Arc<Sizes>,
        deadline: Duration,
    ) -> Self {
        GatewayClient(Arc::new(Inner {
            id,
            gateway,
            to_gateway,
            courier,
            incarnation: watch::Sender::new(None),
            lanes: Arc::new(Semaphore::new(LANES as usize)),
            deadline,
            round_trip: AtomicU64::new(0),
            writes: Window::new(),
            sizes,
            late: AtomicU64::new(0),
            key_locks: KeyLocks::default(),
            hottest: AtomicUsize::new(0),
            committed: OnceLock::new(),
            read: OnceLock::new(),
            tickets: AtomicU64::new(0),
            state: Mutex::new(State {
                pools: Default::default(),
                questions: HashMap::new(),
                heard: BTreeSet::new(),
                has_written: false,
            }),
        }))
    }

    /// Sends a control message, such as a probe, directly to an actor. Delivery is not guaranteed.
    pub fn send(&self, dst: Id, msg: P::Msg) {
        (self.0.courier)(self.0.id, dst, msg);
    }

    /// Sends a request on behalf of the local actor `src`, which receives the reply.
    pub fn send_for(&self, src: Id, dst: Id, msg: P::Msg) {
        (self.0.courier)(src, dst, msg);
    }

    /// Sets the callback for each batch that the node's replica commits. Only the first call
    /// counts.
    pub fn on_commit(&self, notify: impl Fn(u64, &Effects) + Send + Sync + 'static) {
        self.0.committed.get_or_init(|| Box::new(notify));
    }

    /// Sets the callback for the answers to groups of reads. Only the first call counts.
    pub fn on_reads(&self, notify: impl Fn(ReturnReads) + Send + Sync + 'static) {
        self.0.read.get_or_init(|| Box::new(notify));
    }

    /// Queues a message for the gateway. Returns `false` if its queue is full.
    pub fn tell_gateway(&self, msg: P::Msg) -> bool {
        self.0.to_gateway.try_deliver(self.0.id, msg)
    }

    /// Handles a message from an actor.
    pub fn deliver(&self, src: Id, msg: P::Msg) {
        match P::client_event(msg) {
            Some(ClientEvent::Opened(incarnation)) => {
                self.0.incarnation.send_replace(Some(incarnation));
            }
            Some(ClientEvent::Returned(id, outcome)) => self.returned(id, outcome),
            Some(ClientEvent::Committed(index, op)) => {
                if let Some((notify, effects)) = self.0.committed.get().zip(op.effects()) {
                    notify(index, effects);
                }
            }
            Some(ClientEvent::Listed(ticket, page)) => {
                let mut state = self.0.state();
                state.heard.insert(src);
                if let Some(notify) = state.questions.get(&ticket) {
                    // Drop the page of keys if the query has finished or its buffer is full.
                    let _ = notify.try_send((src, page));
                }
            }
            Some(ClientEvent::Read(answer)) => {
                if let Some(notify) = self.0.read.get() {
                    notify(answer);
                }
            }
            None => drop(self.0.state().heard.insert(src)),
        }
    }

    /// Returns the actors that have answered since the last call, and whether a write succeeded.
    pub fn take_contact(&self) -> (BTreeSet<Id>, bool) {
        let mut state = self.0.state();
        (std::mem::take(&mut state.heard), std::mem::take(&mut state.has_written))
    }

    /// Returns the id of the gateway.
    pub fn gateway(&self) -> Id {
        self.0.gateway
    }

    /// Returns how long an operation may take once it was sent.
    pub fn deadline(&self) -> Duration {
        self.0.deadline
    }

    /// Returns the round trip to the farthest node.
    pub fn round_trip(&self) -> Duration {
        Duration::from_micros(self.0.round_trip.load(Ordering::Relaxed))
    }

    pub fn set_round_trip(&self, round_trip: Duration) {
        self.0.round_trip.store(round_trip.as_micros() as u64, Ordering::Relaxed);
    }

    /// Returns the gateway's incarnation number, if it has started.
    pub fn incarnation(&self) -> Option<u32> {
        *self.0.incarnation.borrow()
    }

    /// Waits until the gateway has started, and returns its incarnation number.
    pub async fn opened(&self) -> u32 {
        if let Some(opened) = self.incarnation() {
            return opened;
        }
        let mut incarnation = self.0.incarnation.subscribe();
        let opened = incarnation.wait_for(Option::is_some).await;
        // `self` owns the channel's sender, so the wait cannot fail.
        opened.ok().and_then(|opened| *opened).unwrap_or_default()
    }

    fn returned(&self, id: OpId, outcome: Outcome) {
        let mut state = self.0.state();
        let (pool, index) = (&mut state.pools[usize::from(id.lane >= LANES)], id.lane % LANES);
        let lane = pool.lanes.get_mut(index as usize).filter(|lane| lane.newest == id.seq);
        // The incarnation needs no check: this client and its gateway always restart together.
        let Some(Operation { notify, is_write, share }) =
            lane.and_then(|lane| lane.operation.take())
        else {
            return;
        };
        let is_late = matches!(outcome, Outcome::Unknown | Outcome::Refused(Refusal::Unavailable));
        pool.free.push(index);
        state.has_written |= is_write && !is_late;
        drop(state);
        // Count the failure before waking the operations that wait for this one.
        if is_late {
            self.0.late.fetch_add(1, Ordering::Relaxed);
        }
        if let Some(share) = share {
            share.excusing(self.round_trip() * 2).leave(!is_late, self.0.deadline);
        }
        self.0.lanes.add_permits(1);
        let _ = notify.send(outcome); // the caller may have been cancelled
    }

    /// Waits for something that other operations hold: see [`Inner::wait`].
    pub async fn wait<T>(&self, held: impl Future<Output = T>) -> Option<T> {
        self.0.wait(held).await
    }

    /// Counts the operations in flight.
    pub fn under_way(&self) -> usize {
        self.0.state().pools.iter().map(|pool| pool.lanes.len() - pool.free.len()).sum()
    }

    /// Returns the length of the longest per-key queue of operations or client commands.
    pub fn hottest(&self) -> usize {
        self.0.key_locks.longest().max(self.0.hottest.load(Ordering::Relaxed))
    }

    /// Records the length of the longest per-key queue in the batching task, which this client
    /// cannot see itself.
    pub fn note_hottest(&self, runs: usize) {
        self.0.hottest.store(runs, Ordering::Relaxed);
    }

    /// Carries out one operation: see [`Service::call`](crate::resp::Service::call).
    pub fn call(&self, key: Key, op: Op, reads: Reads) -> impl Future<Output = Outcome> {
        self.invoke(key, op, reads, false)
    }

    /// Executes one operation. With `is_persistent`, a write to a chain has no deadline once it is
    /// sent, so the caller must limit how many such writes are in flight.
    pub async fn invoke(&self, key: Key, op: Op, reads: Reads, is_persistent: bool) -> Outcome {
        let client = &self.0;
        let incarnation = self.opened().await;
        let is_write = !op.is_read();
        let _turn = if P::SERIALIZES_KEY_WRITES && op.batch().is_none() {
            let Some(turn) = client.wait(client.key_locks.wait(key.clone(), !is_write)).await
            else {
                return UNSENT;
            };
            Some(turn)
        } else {
            None
        };
        let old = if is_write && P::MOVES_OLD_VALUE { client.sizes.of(&key) } else { 0 };
        let mut share = None;
        // Persistent writes bypass the limit on bytes in flight. They have no deadline, so they
        // could hold their share indefinitely and block other writes.
        if is_write && !is_persistent && op.bytes() + old > LARGE {
            let entering = client.writes.enter(op.bytes() + old, Instant::now().into_std());
            // Boxed, to keep the future of a small operation small.
            let Some(entered) = Box::pin(entering).await else { return UNSENT };
            share = Some(Box::new(entered));
        }
        // Fast path: a request slot is usually free, which avoids setting up a wait.
        let lane = match client.lanes.try_acquire() {
            Ok(lane) => lane,
            Err(_) => match client.wait(client.lanes.acquire()).await {
                Some(Ok(lane)) => lane,
                Some(Err(_)) | None => return UNSENT, // the semaphore is never closed
            },
        };
        // From here on, the request slot and the share of the write window are released only when
        // the gateway returns the operation, even if the caller is cancelled earlier.
        lane.forget();
        let written = op.values()[0].map_or(0, |value| value.len());
        let (id, replies) = client.begin(incarnation, is_write, is_persistent, share);
        if !self.tell_gateway(P::invoke(id, key.clone(), op, reads)) {
            // The gateway never received the operation, so it certainly had no effect.
            self.returned(id, UNSENT);
        }
        let outcome = replies.await.unwrap_or(Outcome::Unknown);
        match &outcome {
            _ if outcome.replies().is_some() => {}
            Outcome::Value(value) => client.sizes.note(&key, value.len()),
            Outcome::Done => client.sizes.note(&key, written),
            Outcome::Number(_) | Outcome::Refused(Refusal::Absent) => client.sizes.note(&key, 0),
            Outcome::Refused(_) | Outcome::Unknown => {}
        }
        outcome
    }

    /// Takes up to `most` free request slots. None is free while an operation waits for one.
    pub fn free_slots(&self, most: usize) -> Option<OwnedSemaphorePermit> {
        let count = most.min(self.0.lanes.available_permits()) as u32; // at most `LANES`
        (count > 0).then(|| Arc::clone(&self.0.lanes).try_acquire_many_owned(count).ok())?
    }

    /// Waits for request slots in the same queue as single operations, and is refused as they are:
    /// see [`Inner::wait`].
    pub async fn wait_for_slots(&self, count: u32) -> Option<OwnedSemaphorePermit> {
        self.0.wait(Arc::clone(&self.0.lanes).acquire_many_owned(count)).await?.ok()
    }

    /// Submits a small batch of writes in each of `slots`, in the one message that `pack` makes of
    /// their ids. Returns where their outcomes arrive, or `None` if the gateway has not opened.
    pub fn invoke_group(
        &self,
        slots: OwnedSemaphorePermit,
        pack: impl FnOnce(&[OpId]) -> P::Msg,
    ) -> Option<Vec<oneshot::Receiver<Outcome>>> {
        let (client, incarnation) = (&self.0, self.incarnation()?);
        let begun = (0..slots.num_permits()).map(|_| client.begin(incarnation, true, false, None));
        let (ids, outcomes): (Vec<_>, _) = begun.unzip();
        slots.forget();
        if !self.tell_gateway(pack(&ids)) {
            ids.into_iter().for_each(|id| self.returned(id, UNSENT));
        }
        Some(outcomes)
    }

    /// Lists keys, with retries. Returns `None` if there is no result by the deadline.
    pub async fn run_query<E: ListQuery<P>>(&self, mut enquiry: E) -> Option<E::Answer> {
        let client = &self.0;
        let ticket = client.tickets.fetch_add(1, Ordering::Relaxed);
        let (notify, mut replies) = mpsc::channel(ANSWERS);
        client.state().questions.insert(ticket, notify);
        let _forget = Forget { client, ticket };
        let end = Instant::now() + client.deadline;
        while Instant::now() < end {
            for (dst, msg) in enquiry.ask(ticket) {
                self.send(dst, msg);
            }
            let again = end.min(Instant::now() + SCAN_RETRY);
            while let Ok(Some((src, page))) = timeout_at(again, replies.recv()).await {
                if let Some(answer) = enquiry.take(src, page) {
                    return Some(answer);
                }
            }
        }
        None
    }
}

/// A guard that unregisters a request to list keys when its caller finishes or is cancelled.
struct Forget<'a, P: Protocol> {
    client: &'a Inner<P>,
    ticket: u64,
}

impl<P: Protocol> Drop for Forget<'_, P> {
    fn drop(&mut self) {
        self.client.state().questions.remove(&self.ticket);
    }
}

impl<P: Protocol> Inner<P> {
    fn state(&self) -> MutexGuard<'_, State<P::Page>> {
        // No code that holds this lock can panic half way through a change.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a key lock or a request slot. Returns `None` if the wait was long and another
    /// operation failed meanwhile, since the caller could otherwise wait through a second full
    /// timeout.
    async fn wait<T>(&self, held: impl Future<Output = T>) -> Option<T> {
        let mut held = pin!(held);
        if let Some(free) = held.as_mut().now_or_never() {
            return Some(free);
        }
        let (since, late) = (Instant::now(), self.late.load(Ordering::Relaxed));
        let free = held.await;
        let has_failed = self.late.load(Ordering::Relaxed) != late;
        (!has_failed || since.elapsed() < self.deadline / 8).then_some(free)
    }

    /// Assigns a free request slot and an id to an operation. The caller holds a permit of `lanes`.
    fn begin(
        &self,
        incarnation: u32,
        is_write: bool,
        is_persistent: bool,
        share: Option<Box<Share>>,
    ) -> (OpId, oneshot::Receiver<Outcome>) {
        let (notify, replies) = oneshot::channel();
        let mut state = self.state();
        let pool = &mut state.pools[usize::from(is_persistent)];
        let index = pool.free.pop().unwrap_or_else(|| {
            pool.lanes.push(Lane::default());
            pool.lanes.len() as u32 - 1 // below `LANES`
        });
        let lane = if is_persistent { LANES + index } else { index };
        let Lane { newest, operation } = &mut pool.lanes[index as usize];
        *newest += 1;
        *operation = Some(Operation { notify, is_write, share });
        (OpId { gateway: self.gateway, incarnation, lane, seq: *newest }, replies)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::chain::ChainProtocol;
    use crate::node::protocol::StoreOf;
    use crate::node::trace::ChainRole;
    use chainring_model::chain::{Message, Script};
    use chainring_model::session::Opened;
    use chainring_runtime::disk::MemoryDisk;
    use chainring_runtime::driver::Driver;
    use tokio::time::timeout;

    const SOON: Duration = Duration::from_millis(20);

    /// Creates a client whose gateway never runs.
    fn client() -> GatewayClient<ChainProtocol> {
        let [gateway, id] = [0, 1].map(Id::from);
        let script = Script { gateway, reads: Reads::Any, lanes: Vec::new(), lists: None };
        let disk = MemoryDisk::<StoreOf<ChainProtocol>>::new();
        let driver = Driver::new(gateway, ChainRole::Script(script), disk);
        let courier = Arc::new(|_, _, _| ());
        let client =
            GatewayClient::new(id, (gateway, driver.inbox()), courier, Arc::default(), SOON);
        client.deliver(gateway, Message::Opened(Opened { incarnation: 1 }));
        client
    }

    #[tokio::test]
    async fn a_client_that_leaves_takes_no_room_with_it() {
        let client = client();
        let lanes = client.0.lanes.acquire_many(LANES).await.unwrap();
        let write = client.call("k".into(), Op::Put(vec![0; 1 << 20].into()), Reads::Any);
        assert!(timeout(SOON, write).await.is_err());
        drop(lanes);
        let all = client.0.writes.enter(usize::MAX, Instant::now().into_std());
        assert!(timeout(Duration::from_secs(60), all).await.unwrap().is_some());
        assert_eq!(client.0.lanes.available_permits(), LANES as usize);
    }

    #[tokio::test]
    async fn a_group_gets_slots_in_its_turn_and_is_refused_behind_a_failure() {
        let client = client();
        for failures in [0, 1] {
            let all = client.free_slots(usize::MAX).unwrap();
            let mut group = pin!(client.wait_for_slots(3));
            let mut later = pin!(client.0.lanes.acquire_many(LANES));
            assert!(timeout(SOON, &mut group).await.is_err());
            assert!(timeout(SOON, &mut later).await.is_err());
            client.0.late.fetch_add(failures, Ordering::Relaxed);
            drop(all);
            assert!(client.free_slots(1).is_none());
            assert_eq!(group.await.map(|it| it.num_permits()), (failures == 0).then_some(3));
        }
    }

    #[tokio::test]
    async fn waiting_ends_with_a_refusal_only_behind_a_failure() {
        let client = client();
        for failures in [0, 1] {
            let held = async {
                tokio::time::sleep(SOON * 2).await;
                client.0.late.fetch_add(failures, Ordering::Relaxed);
            };
            assert_eq!(client.0.wait(held).await.is_some(), failures == 0);
        }
    }
}
