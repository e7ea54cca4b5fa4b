//! Traffic shaping: deliberately drops or delays some messages of a node's actors.

mod prefetch;
mod writes;

use super::activity::Activity;
use super::protocol::Traffic;
use super::round_trips::RoundTrips;
use chainring_model::internal::Shaper as _;
use chainring_model::shaping::Incoming;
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
pub(crate) struct NodeShaper<P: Traffic> {
    heartbeats: Heartbeats,
    activity: Arc<Activity>,
    round_trips: Arc<RoundTrips>,
    shaping: P::Shaper<Incoming<P::Msg>>,
    writes: Writes<Envelope<Box<P::Msg>>>,
    reads: Prefetch<P>,
    /// When the loop last asked for held messages.
    polled: Duration,
}

impl<P: Traffic> NodeShaper<P> {
    pub fn new(
        heartbeats: &Heartbeats,
        activity: &Arc<Activity>,
        round_trips: &Arc<RoundTrips>,
        journal: &journal::Activity,
    ) -> Self {
        NodeShaper {
            heartbeats: heartbeats.clone(),
            activity: Arc::clone(activity),
            round_trips: Arc::clone(round_trips),
            shaping: P::shaper(&activity.rivals),
            writes: Writes::new(journal.clone()),
            reads: Prefetch::new(Arc::clone(activity)),
            polled: Duration::ZERO,
        }
    }
}

impl<P: Traffic> Shaper<P::Actor> for NodeShaper<P> {
    fn sends(&mut self, sent: Envelope<&P::Msg>, local: &[Id], now: Duration) -> bool {
        if P::is_heartbeat(sent.msg) {
            let is_deaf = P::asks_for_lease(sent.msg) && self.activity.is_deaf.load(Relaxed);
            return !self.activity.is_distant.load(Relaxed)
                && self.heartbeats.passes()
                && (!is_deaf || local.contains(&sent.dst));
        }
        self.shaping.on_send(sent, now);
        true
    }

    fn hold(
        &mut self,
        state: &P::State,
        sent: Envelope<Box<P::Msg>>,
        now: Duration,
    ) -> Option<Box<P::Msg>> {
        if self.activity.lacks_room.load(Relaxed) && P::adds_share(state, &sent) {
            *crate::mutex::lock(&self.activity.refused_keys) = Some(std::time::Instant::now());
            return None;
        }
        if P::is_needless_barrier(state, &sent.msg) {
            return None;
        }
        let sent = self.shaping.hold(state, sent, &*self.round_trips, now)?;
        match P::replica_store(state).and_then(|_| P::write(&sent.msg)) {
            Some(write) if self.writes.must_wait() => {
                self.writes.hold(sent, write).map(|sent| sent.msg)
            }
            _ => Some(sent.msg),
        }
    }

    fn fetch(
        &mut self,
        state: &P::State,
        sent: Envelope<Box<P::Msg>>,
        now: Duration,
    ) -> Option<Box<P::Msg>> {
        match P::replica_store(state) {
            Some(_) if self.reads.has_copy(&sent.msg) => None,
            Some(store) if self.reads.is_cold(now) => {
                self.reads.hold(store, sent).map(|sent| sent.msg)
            }
            _ => Some(sent.msg),
        }
    }

    fn next_fetched(&mut self) -> Option<(Envelope<Box<P::Msg>>, usize)> {
        self.reads.release()
    }

    fn trim(&self, state: &mut P::State) {
        P::release_stored(state);
    }

    fn held_until(&self) -> Option<Duration> {
        let reads = (!self.reads.is_empty()).then_some(READ_POLL);
        let poll = reads.or((!self.writes.is_empty()).then_some(WRITE_POLL));
        self.shaping.due().into_iter().chain(poll.map(|poll| self.polled + poll)).min()
    }

    fn next_held<'a>(
        &mut self,
        states: &dyn Fn(Id) -> Option<&'a P::State>,
        now: Duration,
    ) -> Option<Envelope<Box<P::Msg>>> {
        self.polled = now;
        self.activity.holds_writes.store(!self.writes.is_empty(), Relaxed);
        self.shaping.release(states, &*self.round_trips, now).or_else(|| self.writes.release(now))
    }

    fn may_take_long(&self, state: &P::State, msg: &P::Msg) -> bool {
        P::may_take_long(state, msg)
    }

    fn request(&self, msg: &P::Msg) -> Option<RequestId> {
        P::request(msg)
    }

    fn on_due(
        &mut self,
        actor @ (_, state): (Id, &P::State),
        timer: &P::Timer,
        set: Range<Duration>,
        now: Duration,
    ) -> Option<Duration> {
        let NodeShaper { activity, round_trips, shaping, .. } = self;
        let busy = P::postpone(&activity.policy, &activity.heard(), state, *timer, set.clone());
        busy.filter(|until| *until > now)
            .or_else(|| shaping.postpone(actor, *timer, set, &**round_trips, now))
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
