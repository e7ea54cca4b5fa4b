//! Traffic shaping: deliberately drops or delays some messages of a node's actors.

mod prefetch;
mod writes;

use super::activity::Activity;
use super::protocol::Traffic;
use chainring_model::ring::promises::Promises;
use chainring_runtime::driver::{RequestId, Shaper};
use chainring_runtime::journal;
use prefetch::Prefetch;
use stateright::actor::{Envelope, Id};
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use writes::Writes;

/// How often the loop looks whether a held write may go on, and whether rows have been read.
const WRITE_POLL: Duration = Duration::from_millis(2);
const READ_POLL: Duration = Duration::from_micros(200);

/// A switch that suppresses a replica's heartbeats and join requests once its node starts to leave
/// the chain at shutdown.
#[derive(Clone)]
pub(crate) struct Heartbeats(Arc<Mutex<Sent>>);

struct Sent {
    last: Instant,
    is_muted: bool,
}

impl Heartbeats {
    pub fn new() -> Self {
        Heartbeats(Arc::new(Mutex::new(Sent { last: Instant::now(), is_muted: false })))
    }

    /// Drops all further heartbeats. Returns the time at which the last one was sent.
    pub fn mute(&self) -> Instant {
        let mut sent = self.sent();
        sent.is_muted = true;
        sent.last
    }

    pub fn is_muted(&self) -> bool {
        self.sent().is_muted
    }

    fn passes(&self) -> bool {
        let mut sent = self.sent();
        if !sent.is_muted {
            sent.last = Instant::now();
        }
        !sent.is_muted
    }

    fn sent(&self) -> MutexGuard<'_, Sent> {
        // Poisoning is harmless, since each change is one assignment.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Drops and delays messages according to the protocol's [`Traffic`] rules.
pub(crate) struct NodeShaper<P: Traffic>(
    Heartbeats,
    Arc<Activity>,
    Promises<Envelope<Box<P::Msg>>>,
    ForDisk<P>,
);

/// The messages that wait for this node's disk.
struct ForDisk<P: Traffic> {
    writes: Writes<Envelope<Box<P::Msg>>>,
    reads: Prefetch<P>,
    /// When the loop last asked for them.
    polled: Duration,
}

impl<P: Traffic> ForDisk<P> {
    #[inline]
    fn hold(
        &mut self,
        state: &P::State,
        sent: Envelope<Box<P::Msg>>,
        now: Duration,
    ) -> Option<Envelope<Box<P::Msg>>> {
        let Some(store) = P::replica_store(state) else { return Some(sent) };
        if let Some(write) = P::write(sent.src, sent.dst, &sent.msg)
            && self.writes.pressure.is_on()
        {
            return self.writes.hold(sent, write);
        }
        if self.reads.is_cold(now) { self.reads.hold(store, sent) } else { Some(sent) }
    }

    fn due(&self) -> Option<Duration> {
        let reads = (!self.reads.is_empty()).then_some(READ_POLL);
        Some(self.polled + reads.or((!self.writes.is_empty()).then_some(WRITE_POLL))?)
    }

    #[inline]
    fn release(&mut self, now: Duration) -> Option<Envelope<Box<P::Msg>>> {
        self.polled = now;
        self.due()?;
        self.writes.release().or_else(|| self.reads.release())
    }
}

impl<P: Traffic> NodeShaper<P> {
    pub fn new(
        heartbeats: &Heartbeats,
        activity: &Arc<Activity>,
        journal: &journal::Activity,
    ) -> Self {
        let (writes, reads) =
            (Writes::new(journal.pressure().clone()), Prefetch::new(Arc::clone(activity)));
        let for_disk = ForDisk { writes, reads, polled: Duration::ZERO };
        NodeShaper(heartbeats.clone(), Arc::clone(activity), Promises::new(None), for_disk)
    }
}

impl<P: Traffic> Shaper<P::Actor> for NodeShaper<P> {
    fn drops(&self, _: Id, msg: &P::Msg) -> bool {
        P::is_heartbeat(msg) && !self.0.passes()
    }

    fn drops_remote(&self, msg: &P::Msg) -> bool {
        P::asks_for_lease(msg) && self.1.is_deaf.load(Relaxed)
    }

    fn hold(
        &mut self,
        state: &P::State,
        sent: Envelope<Box<P::Msg>>,
        now: Duration,
    ) -> Option<Box<P::Msg>> {
        if P::ignores(&self.1.policy, state, sent.src, &sent.msg) {
            return None;
        }
        let sent = self.3.hold(state, sent, now)?;
        let Some(promise) = P::promise(state, &sent.msg) else { return Some(sent.msg) };
        self.2.hold(sent.src, promise, sent, now).map(|sent| sent.msg)
    }

    fn held_until(&self) -> Option<Duration> {
        let promise = P::SERVES_BY_QUORUM.then(|| self.2.due()).flatten();
        promise.into_iter().chain(self.3.due()).min()
    }

    fn next_held(&mut self, now: Duration) -> Option<Envelope<Box<P::Msg>>> {
        self.3.release(now).or_else(|| P::SERVES_BY_QUORUM.then(|| self.2.release(now))?)
    }

    fn trim(&self, state: &mut P::State) {
        P::release_stored(state);
    }

    fn may_take_long(&self, state: &P::State, msg: &P::Msg) -> bool {
        P::may_take_long(state, msg)
    }

    fn request(&self, msg: &P::Msg) -> Option<RequestId> {
        P::request(msg)
    }

    fn postpone(
        &self,
        state: &P::State,
        timer: &P::Timer,
        set: Range<Duration>,
    ) -> Option<Duration> {
        P::postpone(&self.1.policy, &self.1.heard(), state, *timer, set)
    }

    fn repeats(&self, earlier: &P::Msg, later: &P::Msg) -> bool {
        P::repeats(earlier, later)
    }

    fn defers(&self, msg: &P::Msg) -> bool {
        P::defers(msg)
    }

    fn is_ready(&self, id: Id, state: &P::State) -> bool {
        P::is_ready(id, state)
    }

    fn work(&self, msg: &P::Msg) -> usize {
        P::work(msg)
    }

    fn under_way(&self, id: Id, state: &P::State) -> usize {
        P::under_way(id, state)
    }
}
