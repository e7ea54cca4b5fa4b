//! The event loop. The documentation of [`driver`](super) explains the steps of an iteration.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Poll, Waker};
use std::thread::JoinHandle;
use std::time::Duration;

use stateright::actor::{Actor, Out};

use super::commits::Commits;
use super::hand::{Hand, Held, Said};
use super::inbox::{Shared, Waiting};
use super::lead::{Lead, PAUSE};
use super::observe::{Event, Observer, Step};
use super::seat::{Alarm, Seat};
use super::shaper::is_repeated;
use super::{Counters, DriverError, Outbox, Tally, message_of};
use crate::clock::Clock;

/// Maximum sleep while a timer is set. A suspended machine pauses sleeps, but not deadlines.
const LONGEST_SLEEP: Duration = Duration::from_secs(1);

/// How long a save that no message waits for is delayed, to share a sync with later ones.
const LAZY: Duration = Duration::from_millis(5);

/// With more messages than this waiting for commits, the loop blocks on the disk.
const MOST_HELD: usize = 1 << 16;

/// When to call [`Loop::turn`] again.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Next {
    /// There is more work: yield to other tasks, and call again.
    Now,
    /// Wait until [`Loop::poll_ready`] is ready, or this timeout has passed.
    Wait(Option<Duration>),
    /// All actors have stopped.
    Ended,
}

/// A driver's event loop, created by [`Driver::start`](super::Driver::start). Its owner calls
/// [`turn`](Self::turn) repeatedly, on any thread.
pub struct Loop<A: Actor + 'static, O> {
    pub(super) seats: Vec<Seat<A>>,
    pub(super) hand: Hand<A>,
    pub(super) held: Held<A::Msg>,
    pub(super) inbox: Arc<Shared<A::Msg>>,
    pub(super) stopped: Vec<bool>,
    pub(super) clock: Box<dyn Clock>,
    pub(super) batch: usize,
    pub(super) observer: Option<Box<dyn Observer<A>>>,
    pub(super) trace: Option<Box<dyn Write + Send>>,
    /// Encoded steps that are not yet written to `trace`.
    pub(super) steps: Vec<u8>,
    pub(super) commits: Arc<Commits<A::Storage>>,
    pub(super) disk: Option<JoinHandle<()>>,
    pub(super) outbox: O,
    pub(super) counters: Arc<Tally>,
    /// An optional scheduler that chooses each step.
    pub(super) lead: Option<Box<dyn Lead>>,
    /// Messages that the scheduler may deliver.
    pub(super) under_way: Vec<Waiting<A::Msg>>,
    /// The actors' loaded storages; empty once they have started.
    pub(super) storages: Vec<Option<A::Storage>>,
}

impl<A: Actor + 'static, O: Outbox<A::Msg>> Loop<A, O> {
    /// Runs one iteration of the loop. The first one starts the actors.
    ///
    /// # Errors
    /// If a failure has stopped the actors. This iteration's messages are not sent.
    pub fn turn(&mut self) -> Result<Next, DriverError> {
        let ended = self.try_turn();
        if !matches!(ended, Ok(Next::Now | Next::Wait(_))) {
            self.end();
        }
        ended
    }

    /// Checks whether the loop has work. If not, `waker` is called when it has.
    pub fn poll_ready(&mut self, waker: &Waker) -> Poll<()> {
        if self.inbox.is_ready(waker) { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Returns the driver's activity counters.
    pub fn counters(&self) -> Counters {
        self.counters.read(self.inbox.lost())
    }

    fn try_turn(&mut self) -> Result<Next, DriverError> {
        if !self.storages.is_empty() {
            if self.lead.as_mut().is_some_and(|lead| !lead.may_start()) {
                return Ok(Next::Wait(Some(PAUSE)));
            }
            self.start()?;
        }
        // Release first, so that messages between local actors are ahead of the new batch.
        self.release();
        self.inbox.take(&mut self.hand.queue, self.batch, &mut self.stopped);
        self.end_stopped();
        if self.seats.iter().all(|seat| seat.state.is_none()) {
            self.speak(true)?;
            self.settle()?;
            self.outbox.flush();
            return Ok(Next::Ended);
        }
        // Read the clock only after taking the batch: leases rely on this order.
        let now = self.clock.now();
        if let Some(mut lead) = self.lead.take() {
            self.guarded(|this| this.follow(&mut *lead, now))?;
            self.lead = Some(lead);
            return Ok(Next::Wait(Some(PAUSE)));
        }
        self.guarded(|this| {
            let fired = this.fire(now);
            let steps = fired + this.deliver(now)?;
            this.count_turn(steps);
            Ok(())
        })?;
        let is_lazy = now.saturating_sub(self.hand.since) < LAZY;
        self.speak(!is_lazy)?;
        self.outbox.flush();
        if self.held.count > MOST_HELD {
            self.settle()?;
        }
        if let Some(failed) = self.commits.failure() {
            return Err(failed);
        }
        if !self.hand.queue.is_empty() || self.commits.durable() > self.hand.durable {
            return Ok(Next::Now);
        }
        Ok(Next::Wait(self.patience()))
    }

    /// Starts the actors, and syncs their first saves before any message is sent or handled.
    fn start(&mut self) -> Result<(), DriverError> {
        let now = self.clock.now();
        let storages = std::mem::take(&mut self.storages);
        self.hand.at_barrier = true;
        self.guarded(|this| {
            for (place, storage) in storages.into_iter().enumerate() {
                let seat = &mut this.seats[place];
                let mut out = Out::new();
                let state = seat.actor.on_start(seat.id, &storage, &mut out);
                seat.state = Some(Cow::Owned(state));
                this.observe(place, &Event::Start { storage }, &out, now);
                this.seats[place].interpret(out, now, &mut this.hand);
                this.count_turn(1);
            }
            Ok(())
        })?;
        self.hand.at_barrier = false;
        self.settle_turn()
    }

    /// Runs handlers. A panic becomes an error, and discards the iteration's output except its
    /// trace.
    fn guarded(
        &mut self,
        handlers: impl FnOnce(&mut Self) -> Result<(), DriverError>,
    ) -> Result<(), DriverError> {
        // This is unwind safe, because the actors' state is never used after a panic.
        catch_unwind(AssertUnwindSafe(|| handlers(self))).unwrap_or_else(|panic| {
            self.hand.saves.clear();
            self.hand.said.clear();
            self.hand.queue.clear();
            self.write_trace()?;
            Err(DriverError::Panicked { place: "a handler", what: message_of(&*panic) })
        })
    }

    /// Drops the state and timers of actors that were asked to stop.
    fn end_stopped(&mut self) {
        for (seat, stopped) in self.seats.iter_mut().zip(&self.stopped) {
            if *stopped && seat.state.is_some() {
                seat.state = None;
                seat.deadlines.clear();
            }
        }
    }

    /// Fires all due timers, and returns their number.
    fn fire(&mut self, now: Duration) -> u64 {
        let mut fired = 0;
        for place in 0..self.seats.len() {
            let mark = self.seats[place].deadlines.mark();
            while let Some(alarm) = self.seats[place].deadlines.take_due(now, mark) {
                fired += u64::from(self.ring(place, alarm, now));
            }
        }
        fired
    }

    /// Runs the handler for a timer or random choice. Returns whether one ran.
    pub(super) fn ring(&mut self, place: usize, alarm: Alarm<A::Timer>, now: Duration) -> bool {
        let seat = &mut self.seats[place];
        let Some(state) = &mut seat.state else { return false };
        let mut out = Out::new();
        let event = match alarm {
            Alarm::Timer(timer) => {
                seat.actor.on_timeout(seat.id, state, &timer, &mut out);
                Event::Timeout { timer }
            }
            Alarm::Random(key) => {
                let Some(random) = seat.choices.remove(&key) else { return false };
                seat.actor.on_random(seat.id, state, &random, &mut out);
                Event::Random { random }
            }
        };
        self.observe(place, &event, &out, now);
        self.seats[place].interpret(out, now, &mut self.hand);
        true
    }

    /// Handles queued messages up to the batch limit or a barrier. Returns the number of steps.
    fn deliver(&mut self, now: Duration) -> Result<u64, DriverError> {
        let mut steps = 0;
        self.seats.iter_mut().for_each(|seat| seat.deferred.close());
        while steps < self.batch as u64
            && let Some(waiting) = self.next_message(now)
        {
            let actor = &self.seats[waiting.place].actor;
            if !(self.hand.releases.barrier)(actor, &waiting.msg) {
                steps += u64::from(self.handle(waiting, now));
                continue;
            }
            self.settle_turn()?;
            self.hand.at_barrier = true;
            steps += u64::from(self.handle(waiting, now));
            self.hand.at_barrier = false;
            self.settle_turn()?;
            break; // the syncs took time, so the clock must be read again
        }
        Ok(steps)
    }

    /// Returns the next message that the [shaper](super::Shaper) lets pass.
    fn next_message(&mut self, now: Duration) -> Option<Waiting<A::Msg>> {
        let Hand { shaper, queue, .. } = &mut self.hand;
        let Some(shaper) = shaper.as_deref() else { return queue.pop_front() };
        loop {
            for Seat { id, state, deferred, .. } in &mut self.seats {
                deferred.release(shaper, (*id, state.as_deref()), queue, now);
            }
            let waiting = queue.pop_front()?;
            let Seat { id, state, deferred, .. } = &mut self.seats[waiting.place];
            let admitted = deferred.admit(shaper, (*id, state.as_deref()), waiting, now);
            if let Some(waiting) = admitted.filter(|it| !is_repeated(shaper, it, queue)) {
                return Some(waiting);
            }
        }
    }

    /// Handles a message. Returns `false` if its actor has stopped.
    pub(super) fn handle(
        &mut self,
        Waiting { place, src, msg, .. }: Waiting<A::Msg>,
        now: Duration,
    ) -> bool {
        let seat = &mut self.seats[place];
        let Some(state) = &mut seat.state else { return false };
        let mut out = Out::new();
        let observer = self.observer.as_ref().filter(|observer| observer.wants(&msg));
        let event = observer.map(|_| Event::Deliver { src, msg: msg.clone() });
        seat.actor.on_msg(seat.id, state, src, msg, &mut out);
        if let Some(event) = event {
            self.observe(place, &event, &out, now);
        }
        self.seats[place].interpret(out, now, &mut self.hand);
        true
    }

    fn observe(&mut self, place: usize, event: &Event<A>, out: &Out<A>, now: Duration) {
        let Seat { id, state, .. } = &self.seats[place];
        if let (Some(observer), Some(state)) = (&mut self.observer, state) {
            let step = Step { id: *id, now, event, state, out };
            observer.step(step, &mut self.steps);
        }
    }

    /// Submits the pending saves if a message waits for them or `hurry` is set. Sends the messages
    /// that need no commit, and holds the others.
    fn speak(&mut self, hurry: bool) -> Result<(), DriverError> {
        self.write_trace()?;
        let hand = &mut self.hand;
        if !hand.saves.is_empty() && (hand.urgent || hurry) {
            self.commits.submit(hand.commit, &mut hand.saves);
            hand.commit += 1;
            hand.urgent = false;
        }
        let mut released = 0;
        for said in hand.said.drain(..) {
            if said.after <= hand.durable {
                self.outbox.send(said.src, said.dst, said.msg);
                released += 1;
            } else {
                self.held.keep(said);
            }
        }
        self.counters.released.fetch_add(released, Ordering::Relaxed);
        Ok(())
    }

    /// Releases the messages whose commits are now durable, to the local queue or the outbox.
    fn release(&mut self) {
        let (hand, outbox, mut released) = (&mut self.hand, &mut self.outbox, 0);
        hand.durable = self.commits.durable();
        self.held.release(hand.durable, |Said { src, dst, msg, .. }| {
            released += 1;
            match hand.place(dst) {
                Some(place) => hand.queue.push_back(Waiting { place, src, msg, bytes: 0 }),
                None => outbox.send(src, dst, msg),
            }
        });
        self.counters.released.fetch_add(released, Ordering::Relaxed);
    }

    /// Submits the pending saves, and waits until they are durable.
    pub(super) fn settle_turn(&mut self) -> Result<(), DriverError> {
        self.speak(true)?;
        self.settle()
    }

    /// Waits until all submitted saves are durable, and releases their messages.
    fn settle(&mut self) -> Result<(), DriverError> {
        if !self.commits.wait(self.hand.commit - 1) {
            return Err(self.commits.failure().unwrap_or(DriverError::Ended));
        }
        self.release();
        Ok(())
    }

    fn write_trace(&mut self) -> Result<(), DriverError> {
        if let Some(trace) = &mut self.trace
            && !self.steps.is_empty()
        {
            trace
                .write_all(&self.steps)
                .and_then(|()| trace.flush())
                .map_err(DriverError::Trace)?;
        }
        self.steps.clear();
        Ok(())
    }

    pub(super) fn count_turn(&self, steps: u64) {
        if steps > 0 {
            self.counters.steps.fetch_add(steps, Ordering::Relaxed);
            self.counters.batches.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns how long the loop may sleep before a timer, save or deferred message is due.
    fn patience(&self) -> Option<Duration> {
        let saves = (!self.hand.saves.is_empty()).then(|| self.hand.since + LAZY);
        let due = self.seats.iter().flat_map(|seat| [seat.deadlines.next(), seat.deferred.due()]);
        let next = due.flatten().chain(saves).min()?;
        Some(next.saturating_sub(self.clock.now()).min(LONGEST_SLEEP))
    }

    /// Shuts down: closes the inbox, finishes the submitted commits, and sends their messages.
    fn end(&mut self) {
        self.inbox.close();
        if self.commits.wait(self.hand.commit - 1) {
            self.release();
            self.outbox.flush();
        }
        self.commits.close();
        if let Some(disk) = self.disk.take() {
            // The disk thread reports its own panics.
            let _ = disk.join();
        }
        self.hand.queue = VecDeque::new();
    }
}

impl<A: Actor + 'static, O> Drop for Loop<A, O> {
    fn drop(&mut self) {
        self.inbox.close();
        self.commits.close();
    }
}
