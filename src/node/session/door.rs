//! The node's client of one gateway, which is a chain's or the ring's.
//!
//! A [`GatewayClient`] keeps the rules of the models' scripted clients: it waits for the gateway's
//! incarnation, a lane has one operation in flight, and a lane's sequence numbers only grow. Door
//! and gateway share a process, so a crash ends an operation together with its client.
//!
//! An operation may wait before it is sent: for its turn at a key, for a [`Window`] if it writes
//! much, and for a lane. Its deadline does not run meanwhile. If one that it waits for misses its
//! deadline, it is refused; so no queue adds deadlines up.
//!
//! A node has a door for each chain; [`Front`](crate::node::service::Front) puts them together.

use super::sizes::Sizes;
use super::turns::KeyLocks;
use crate::node::protocol::{ClientEvent, Protocol, Traffic};
use crate::resp::{LARGE, Share, Window};
use chainring_model::chain::Reads;
use chainring_model::kv::{Effects, Key, Op, OpId, Outcome, Refusal};
use chainring_runtime::driver::Inbox;
use futures_util::FutureExt;
use stateright::actor::Id;
use std::collections::{BTreeSet, HashMap};
use std::future::Future;
use std::pin::pin;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};

/// The number of ordinary lanes. A chain's gateway treats all higher lanes as persistent.
pub(crate) const LANES: u32 = 1024;

/// How long a listing waits for an answer before it asks again.
const SCAN_RETRY: Duration = Duration::from_millis(500);

/// The limit on buffered answers to one listing. Further ones are dropped.
const ANSWERS: usize = 64;

/// Sends a message of the door to an actor, here or elsewhere; it may be lost.
pub(crate) type MessageSender<Msg> = dyn Fn(Id, Id, Msg) + Send + Sync;

/// A callback for the index and the effects of each batch that the node's replica commits.
type Committed = dyn Fn(u64, &Effects) + Send + Sync;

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
    lanes: Semaphore,
    deadline: Duration,
    /// Admits large writes. Large reads are admitted by the server, which holds their answers.
    writes: Arc<Window>,
    sizes: Arc<Sizes>,
    /// The number of operations that ended as unknown or unavailable.
    late: AtomicU64,
    turns: KeyLocks,
    /// The length of the longest queue of runs for one key.
    hottest: AtomicUsize,
    committed: OnceLock<Box<Committed>>,
    /// The id of the next listing.
    tickets: AtomicU64,
    state: Mutex<State<P::Page>>,
}

struct State<Page> {
    /// The ordinary lanes, and the persistent ones.
    pools: [Pool; 2],
    questions: HashMap<u64, mpsc::Sender<(Id, Page)>>,
    /// The actors that have answered since the last `take_contact`.
    heard: BTreeSet<Id>,
    /// Whether a write has succeeded since the last `take_contact`.
    has_written: bool,
}

/// Lanes of one kind, created on demand.
#[derive(Default)]
struct Pool {
    lanes: Vec<Lane>,
    /// The indices of the lanes without an operation.
    free: Vec<u32>,
}

#[derive(Default)]
struct Lane {
    /// The sequence number of the lane's newest operation.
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
    /// Creates the client `id` of a gateway whose operations have this deadline.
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
            lanes: Semaphore::new(LANES as usize),
            deadline,
            writes: Window::new(),
            sizes,
            late: AtomicU64::new(0),
            turns: KeyLocks::default(),
            hottest: AtomicUsize::new(0),
            committed: OnceLock::new(),
            tickets: AtomicU64::new(0),
            state: Mutex::new(State {
                pools: Default::default(),
                questions: HashMap::new(),
                heard: BTreeSet::new(),
                has_written: false,
            }),
        }))
    }

    /// Sends a message that is no operation; it may be lost.
    pub fn send(&self, dst: Id, msg: P::Msg) {
        (self.0.courier)(self.0.id, dst, msg);
    }

    /// Sends a question in the name of an actor of this node, which gets the answer.
    pub fn send_for(&self, src: Id, dst: Id, msg: P::Msg) {
        (self.0.courier)(src, dst, msg);
    }

    /// Sets the callback for each batch that the node's replica commits. Only the first call
    /// counts.
    pub fn on_commit(&self, notify: impl Fn(u64, &Effects) + Send + Sync + 'static) {
        self.0.committed.get_or_init(|| Box::new(notify));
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
                    // The page is dropped if its listing has ended or its buffer is full.
                    let _ = notify.try_send((src, page));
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

    /// Returns how long an operation may take once it was sent.
    pub fn deadline(&self) -> Duration {
        self.0.deadline
    }

    /// Waits until the gateway has started.
    pub async fn opened(&self) -> u32 {
        if let Some(opened) = *self.0.incarnation.borrow() {
            return opened;
        }
        let mut incarnation = self.0.incarnation.subscribe();
        let opened = incarnation.wait_for(Option::is_some).await;
        // The sender is in `self`, so it is there while we wait.
        opened.ok().and_then(|opened| *opened).unwrap_or_default()
    }

    fn returned(&self, id: OpId, outcome: Outcome) {
        let mut state = self.0.state();
        let (pool, index) = (&mut state.pools[usize::from(id.lane >= LANES)], id.lane % LANES);
        let lane = pool.lanes.get_mut(index as usize).filter(|lane| lane.newest == id.seq);
        // The incarnation needs no check: door and gateway start together.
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
            share.leave(!is_late, self.0.deadline);
        }
        self.0.lanes.add_permits(1);
        let _ = notify.send(outcome); // as above
    }

    /// Counts the operations in flight.
    pub fn under_way(&self) -> usize {
        self.0.state().pools.iter().map(|pool| pool.lanes.len() - pool.free.len()).sum()
    }

    /// Returns the largest number of operations or runs that are queued for one key.
    pub fn hottest(&self) -> usize {
        self.0.turns.longest().max(self.0.hottest.load(Ordering::Relaxed))
    }

    /// Records the longest queue of runs for one key. Runs queue before they reach the door.
    pub fn note_hottest(&self, runs: usize) {
        self.0.hottest.store(runs, Ordering::Relaxed);
    }

    /// Carries out one operation: see [`Service::call`](crate::resp::Service::call).
    pub fn call(&self, key: Key, op: Op, reads: Reads) -> impl Future<Output = Outcome> {
        self.invoke(key, op, reads, false)
    }

    /// Executes one operation. A persistent write to a chain has no deadline once it is sent, so
    /// the caller must keep few of them in flight.
    pub async fn invoke(&self, key: Key, op: Op, reads: Reads, is_persistent: bool) -> Outcome {
        // An operation that was never sent has no effect.
        const UNSENT: Outcome = Outcome::Refused(Refusal::Unavailable);
        let door = &self.0;
        let incarnation = self.opened().await;
        let is_write = !op.is_read();
        let _turn = if P::SERIALIZES_KEY_WRITES && op.batch().is_none() {
            let Some(turn) = door.wait(door.turns.wait(key.clone(), !is_write)).await else {
                return UNSENT;
            };
            Some(turn)
        } else {
            None
        };
        let old = if is_write && P::MOVES_OLD_VALUE { door.sizes.of(&key) } else { 0 };
        let mut share = None;
        // Writes with a deadline must not wait for the share of one without.
        if is_write && !is_persistent && op.bytes() + old > LARGE {
            let entering = door.writes.enter(op.bytes() + old, Instant::now().into_std());
            // Boxed, to keep the future of a small operation small.
            let Some(entered) = Box::pin(entering).await else { return UNSENT };
            share = Some(Box::new(entered));
        }
        // Most of the time there is a lane, and nothing has to be set up for waiting.
        let lane = match door.lanes.try_acquire() {
            Ok(lane) => lane,
            Err(_) => match door.wait(door.lanes.acquire()).await {
                Some(Ok(lane)) => lane,
                Some(Err(_)) | None => return UNSENT, // the semaphore is never closed
            },
        };
        // From here on the operation gives lane and share back when it returns, not when its client
        // goes away: until then they are taken.
        lane.forget();
        let written = op.values()[0].map_or(0, |value| value.len());
        let (id, replies) = door.begin(incarnation, is_write, is_persistent, share);
        if !door.to_gateway.try_deliver(door.id, P::invoke(id, key.clone(), op, reads)) {
            // The gateway has not seen it.
            self.returned(id, UNSENT);
        }
        let outcome = replies.await.unwrap_or(Outcome::Unknown);
        match &outcome {
            _ if outcome.replies().is_some() => {}
            Outcome::Value(value) => door.sizes.note(&key, value.len()),
            Outcome::Done => door.sizes.note(&key, written),
            Outcome::Number(_) | Outcome::Refused(Refusal::Absent) => door.sizes.note(&key, 0),
            Outcome::Refused(_) | Outcome::Unknown => {}
        }
        outcome
    }

    /// Lists keys, with retries. Returns `None` if there is no result by the deadline.
    pub async fn run_query<E: ListQuery<P>>(&self, mut enquiry: E) -> Option<E::Answer> {
        let door = &self.0;
        let ticket = door.tickets.fetch_add(1, Ordering::Relaxed);
        let (notify, mut replies) = mpsc::channel(ANSWERS);
        door.state().questions.insert(ticket, notify);
        let _forget = Forget { door, ticket };
        let end = Instant::now() + door.deadline;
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

/// Forgets a question when no client waits for its answers any more.
struct Forget<'a, P: Protocol> {
    door: &'a Inner<P>,
    ticket: u64,
}

impl<P: Protocol> Drop for Forget<'_, P> {
    fn drop(&mut self) {
        self.door.state().questions.remove(&self.ticket);
    }
}

impl<P: Protocol> Inner<P> {
    fn state(&self) -> MutexGuard<'_, State<P::Page>> {
        // No code that holds this lock can panic half way through a change.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a lock or a lane. Returns `None` if that took long and an operation failed
    /// meanwhile, since the caller would add its own deadline to the time that it has waited.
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

    /// Assigns a free lane and an id to an operation. The caller holds a permit of `lanes`.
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
    use crate::node::trace::ChainNode;
    use chainring_model::chain::{Msg, Script};
    use chainring_model::session::Opened;
    use chainring_runtime::disk::MemoryDisk;
    use chainring_runtime::driver::Driver;
    use tokio::time::timeout;

    const SOON: Duration = Duration::from_millis(20);

    /// A door whose gateway never runs.
    fn door() -> GatewayClient<ChainProtocol> {
        let [gateway, id] = [0, 1].map(Id::from);
        let script = Script { gateway, reads: Reads::Any, lanes: Vec::new(), lists: None };
        let disk = MemoryDisk::<StoreOf<ChainProtocol>>::new();
        let driver = Driver::new(gateway, ChainNode::Script(script), disk);
        let courier = Arc::new(|_, _, _| ());
        let door = GatewayClient::new(id, (gateway, driver.inbox()), courier, Arc::default(), SOON);
        door.deliver(gateway, Msg::Opened(Opened { incarnation: 1 }));
        door
    }

    #[tokio::test]
    async fn a_client_that_leaves_takes_no_room_with_it() {
        let door = door();
        let lanes = door.0.lanes.acquire_many(LANES).await.unwrap();
        let write = door.call("k".into(), Op::Put(vec![0; 1 << 20].into()), Reads::Any);
        assert!(timeout(SOON, write).await.is_err());
        drop(lanes);
        let all = door.0.writes.enter(usize::MAX, Instant::now().into_std());
        assert!(timeout(Duration::from_secs(60), all).await.unwrap().is_some());
        assert_eq!(door.0.lanes.available_permits(), LANES as usize);
    }

    #[tokio::test]
    async fn waiting_ends_with_a_refusal_only_behind_a_failure() {
        let door = door();
        for failures in [0, 1] {
            let held = async {
                tokio::time::sleep(SOON * 2).await;
                door.0.late.fetch_add(failures, Ordering::Relaxed);
            };
            assert_eq!(door.0.wait(held).await.is_some(), failures == 0);
        }
    }
}
