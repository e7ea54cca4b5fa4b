//! The event loop. The documentation of [`driver`](super) explains the steps of an iteration.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Poll, Waker};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use stateright::actor::{Actor, Envelope, Out};

use super::backlog::Backlog;
use super::changes::Pending;
use super::commits::Commits;
use super::detached::{Detached, Turn};
use super::inbox::{Shared, Waiting};
use super::iteration::{Current, Held, Iteration, Outgoing};
use super::observe::{Event, Observer, Step};
use super::scheduler::{POLL_INTERVAL, Scheduler};
use super::shaper::is_repeated;
use super::slot::{ActorSlot, Alarm, Slots};
use super::{AtomicCounters, Counters, DriverError, Outbox, message_of};
use crate::clock::Clock;

/// Maximum time that the loop sleeps while a timer is set. Time spent in system suspend counts
/// towards deadlines but not towards sleeps, so a long sleep could overshoot a deadline.
const MAX_SLEEP: Duration = Duration::from_secs(1);

/// How long a save is delayed if no message depends on it, so that it can share a disk sync with
/// later saves.
const SAVE_DELAY: Duration = Duration::from_millis(5);

/// Maximum number of outgoing messages that may wait for disk commits. Above this limit, the loop
/// blocks until the commits are durable.
const MAX_HELD: usize = 1 << 16;

/// The time after which a turn that may detach steps handles no further message.
const MAX_TURN: Duration = Duration::from_millis(5);

/// A turn checks its time after each detached step, after a message of `LARGE_MESSAGE` bytes, and
/// once in `SHORT_STEPS` other steps.
const LARGE_MESSAGE: usize = 64 << 10;
const SHORT_STEPS: u64 = 16;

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
    pub(super) slots: Slots<A>,
    pub(super) backlog: Backlog<A::Msg>,
    /// Picks the timers that fire in a detached step.
    pub(crate) timer_may_take_long: fn(&A::State, &A::Timer) -> bool,
    pub(super) current: Current,
    pub(super) iteration: Iteration<A>,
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
    pub(super) counters: Arc<AtomicCounters>,
    /// An optional scheduler that chooses each step.
    pub(super) scheduler: Option<Box<dyn Scheduler>>,
    /// Messages that the scheduler may deliver.
    pub(super) in_flight: Vec<Waiting<A::Msg>>,
    /// The actors' indexes and loaded storages; empty once they have started.
    pub(super) storages: Vec<(usize, Option<A::Storage>)>,
    pub(super) pending: Pending<A>,
}

impl<A: Actor + 'static, O: Outbox<A::Msg>> Loop<A, O> {
    /// Runs one iteration of the loop. The first iteration starts the actors.
    ///
    /// # Errors
    /// If a failure has stopped the actors. This iteration's messages are not sent.
    pub fn turn(&mut self) -> Result<Next, DriverError> {
        match self.begin(false)? {
            Turn::Done(next) => Ok(next),
            Turn::Paused(_) => unreachable!("this turn detaches no step"),
        }
    }

    /// Checks whether the event loop has work. If not, registers `waker` to be woken when work
    /// arrives.
    pub fn poll_ready(&mut self, waker: &Waker) -> Poll<()> {
        if self.inbox.is_ready(waker) { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Returns the driver's activity counters.
    pub fn counters(&self) -> Counters {
        self.counters.read(self.inbox.lost())
    }

    /// Runs a turn to its end, or up to its first detached step.
    pub(super) fn begin(&mut self, may_detach: bool) -> Result<Turn<A>, DriverError> {
        let turn = self.try_begin(may_detach);
        if matches!(turn, Ok(Turn::Done(Next::Ended)) | Err(_)) {
            self.end();
        }
        turn
    }

    fn try_begin(&mut self, may_detach: bool) -> Result<Turn<A>, DriverError> {
        if !self.storages.is_empty() {
            if self.scheduler.as_mut().is_some_and(|scheduler| !scheduler.may_start()) {
                return Ok(Turn::Done(Next::Wait(Some(POLL_INTERVAL))));
            }
            let storages = std::mem::take(&mut self.storages);
            self.start(storages)?;
        }
        // Release the messages whose saves are now durable before reading the inbox, so that
        // messages between local actors are handled ahead of the new batch.
        self.release();
        let changes = self.inbox.take(&mut self.iteration.queue, self.batch, &mut self.stopped);
        if changes > 0 {
            self.change_actors(changes)?;
        }
        self.queue_fetched();
        self.end_stopped();
        let is_beside_step = self.backlog.actor.is_some_and(|index| !self.slots.has(index));
        self.backlog.is_open |= is_beside_step;
        if !is_beside_step && self.slots.iter().all(|slot| slot.state.is_none()) {
            self.submit_and_send(true)?;
            self.wait_durable()?;
            self.outbox.flush();
            return Ok(Turn::Done(Next::Ended));
        }
        // Read the clock only after taking the messages from the inbox. A lease that is valid at
        // `now` was then also valid when each message was sent.
        let now = self.clock.now();
        if let Some(mut scheduler) = self.scheduler.take() {
            self.guarded(|this| this.run_scheduled(&mut *scheduler, now))?;
            self.scheduler = Some(scheduler);
            return Ok(Turn::Done(Next::Wait(Some(POLL_INTERVAL))));
        }
        let began = may_detach.then(Instant::now);
        self.current = Current { now, began, is_beside_step, fired: 0, delivered: 0 };
        let step = self.guarded(|this| {
            if let Some(step) = this.fire(now) {
                return Ok(Some(step));
            }
            this.slots.iter_mut().for_each(|slot| slot.deferred.close());
            this.deliver()
        })?;
        match step {
            Some(step) => Ok(Turn::Paused(step)),
            None => self.finish().map(Turn::Done),
        }
    }

    /// Submits the turn's saves, and sends its messages.
    pub(super) fn finish(&mut self) -> Result<Next, DriverError> {
        let Current { now, fired, delivered, .. } = self.current;
        self.count_turn(fired + delivered);
        let is_lazy = now.saturating_sub(self.iteration.since) < SAVE_DELAY;
        self.submit_and_send(!is_lazy)?;
        self.outbox.flush();
        if self.held.count > MAX_HELD {
            self.wait_durable()?;
        }
        if let Some(failed) = self.commits.failure() {
            return Err(failed);
        }
        if !self.iteration.queue.is_empty() || self.commits.durable() > self.iteration.durable {
            return Ok(Next::Now);
        }
        Ok(Next::Wait(self.sleep_time()))
    }

    /// Starts actors, and syncs their first saves before any message is sent or handled.
    pub(super) fn start(
        &mut self,
        storages: Vec<(usize, Option<A::Storage>)>,
    ) -> Result<(), DriverError> {
        let now = self.clock.now();
        self.iteration.at_barrier = true;
        self.guarded(|this| {
            for (index, storage) in storages {
                let slot = &mut this.slots[index];
                let mut out = Out::new();
                let state = slot.actor.on_start(slot.id, &storage, &mut out);
                slot.state = Some(Cow::Owned(state));
                this.observe(index, &Event::Start { storage }, &out, now);
                this.slots[index].interpret(out, now, &mut this.iteration);
                this.count_turn(1);
            }
            Ok(())
        })?;
        self.iteration.at_barrier = false;
        self.submit_and_sync()
    }

    /// Runs `handlers`, converting a panic into an error. After a panic the iteration's saves and
    /// messages are discarded, but its trace is still written.
    pub(super) fn guarded<T>(
        &mut self,
        handlers: impl FnOnce(&mut Self) -> Result<T, DriverError>,
    ) -> Result<T, DriverError> {
        // This is unwind safe, because the actors' state is never used after a panic.
        catch_unwind(AssertUnwindSafe(|| handlers(self))).unwrap_or_else(|panic| {
            self.iteration.saves.clear();
            self.iteration.outgoing.clear();
            self.iteration.queue.clear();
            self.write_trace()?;
            Err(DriverError::Panicked { place: "a handler", what: message_of(&*panic) })
        })
    }

    /// Queues the messages whose rows the shaper has fetched.
    fn queue_fetched(&mut self) {
        while let Some((Envelope { src, dst, msg }, bytes)) =
            self.iteration.shaper.as_mut().and_then(|shaper| shaper.next_fetched())
            && let Some(index) = self.iteration.index(dst)
        {
            self.iteration.queue.push_back(Waiting { index, src, msg, bytes, is_fetched: true });
        }
    }

    /// Drops the state and timers of actors that were asked to stop.
    fn end_stopped(&mut self) {
        for slot in self.slots.iter_mut() {
            if self.stopped[slot.index] && slot.state.is_some() {
                slot.stop();
            }
        }
    }

    /// Fires all due timers. Returns early with a step that may take long.
    fn fire(&mut self, now: Duration) -> Option<Detached<A>> {
        for index in 0..self.iteration.ids.len() {
            if !self.slots.has(index) {
                continue;
            }
            let mark = self.slots[index].deadlines.mark();
            while let Some(alarm) =
                self.slots[index].take_due(&mut self.iteration.shaper, now, mark)
            {
                match alarm {
                    Alarm::Timer(timer) if self.detaches_timer(index, &timer) => {
                        return Some(self.detach_timer(index, timer));
                    }
                    alarm => self.current.fired += u64::from(self.run_alarm(index, alarm, now)),
                }
            }
        }
        None
    }

    /// Runs the handler for a timer or random choice. Returns whether a handler ran.
    pub(super) fn run_alarm(
        &mut self,
        index: usize,
        alarm: Alarm<A::Timer>,
        now: Duration,
    ) -> bool {
        let slot = &mut self.slots[index];
        let Some(state) = &mut slot.state else { return false };
        if let (Some(shaper), Cow::Owned(state)) = (&self.iteration.shaper, &mut *state) {
            shaper.trim(state);
        }
        let mut out = Out::new();
        let event = match alarm {
            Alarm::Timer(timer) => {
                slot.actor.on_timeout(slot.id, state, &timer, &mut out);
                Event::Timeout { timer }
            }
            Alarm::Random(key) => {
                let Some(random) = slot.choices.remove(&key) else { return false };
                slot.actor.on_random(slot.id, state, &random, &mut out);
                Event::Random { random }
            }
        };
        self.observe(index, &event, &out, now);
        self.slots[index].interpret(out, now, &mut self.iteration);
        true
    }

    /// Handles queued messages until the batch limit or the time limit is reached, or a barrier
    /// message has forced a disk sync. Returns early with a step that may take long.
    pub(super) fn deliver(&mut self) -> Result<Option<Detached<A>>, DriverError> {
        let now = self.current.now;
        while self.current.delivered < self.batch as u64
            && let Some(waiting) = self.next_message(now)
        {
            if (self.iteration.releases.barrier)(&self.slots[waiting.index].actor, &waiting.msg) {
                self.submit_and_sync()?;
                self.iteration.at_barrier = true;
                self.current.delivered += u64::from(self.handle(waiting, now));
                self.iteration.at_barrier = false;
                self.submit_and_sync()?;
                break; // the syncs took time, so the clock must be read again
            }
            if self.detaches(&waiting) {
                return Ok(Some(self.detach(waiting)));
            }
            let is_large = waiting.bytes >= LARGE_MESSAGE;
            self.current.delivered += u64::from(self.handle(waiting, now));
            let looks = is_large || self.current.delivered.is_multiple_of(SHORT_STEPS);
            if looks && self.is_out_of_time() {
                break;
            }
        }
        Ok(None)
    }

    /// Returns whether the turn has used up its time, and if so opens the backlog.
    pub(super) fn is_out_of_time(&mut self) -> bool {
        let took = self.current.began.map_or(Duration::ZERO, |began| began.elapsed());
        if took >= MAX_TURN && self.backlog.actor.is_some() {
            self.backlog.fall_behind(took, self.clock.now());
        }
        took >= MAX_TURN
    }

    /// Returns the next message that the [shaper](super::Shaper) neither delays nor drops.
    fn next_message(&mut self, now: Duration) -> Option<Waiting<A::Msg>> {
        loop {
            // Beside a step, the receiver of a held message may be out of the loop.
            let shaper = self.iteration.shaper.as_mut().filter(|_| !self.current.is_beside_step);
            let states = |id| self.slots.iter().find(|slot| slot.id == id)?.state.as_deref();
            if let Some(Envelope { src, dst, msg }) =
                shaper.and_then(|it| it.next_held(&states, now))
            {
                return Some(Waiting::new(self.iteration.index(dst)?, src, msg, 0));
            }
            let waiting @ Waiting { index, src, bytes, is_fetched, .. } = self.next_queued(now)?;
            let ActorSlot { id, state, .. } = &self.slots[index];
            let Some((shaper, state)) = self.iteration.shaper.as_mut().zip(state.as_deref()) else {
                return Some(waiting);
            };
            let sent = |msg| Envelope { src, dst: *id, msg };
            let msg = match is_fetched {
                true => Some(waiting.msg),
                false => shaper.fetch(state, sent(waiting.msg), now),
            };
            if let Some(msg) = msg.and_then(|msg| shaper.hold(state, sent(msg), now)) {
                return Some(Waiting::new(index, src, msg, bytes));
            }
        }
    }

    /// Returns the next message of the queue or the backlog that need not be deferred.
    fn next_queued(&mut self, now: Duration) -> Option<Waiting<A::Msg>> {
        let Iteration { shaper, queue, running, .. } = &mut self.iteration;
        let Some(shaper) = shaper.as_deref() else { return queue.pop_front() };
        let behind = self.backlog.actor.filter(|_| self.backlog.is_open);
        loop {
            for slot in self.slots.iter_mut().filter(|slot| !slot.deferred.is_empty()) {
                slot.deferred.release(shaper, (slot.id, slot.state.as_deref()), queue, now);
            }
            let Some(waiting) = queue.pop_front() else { break };
            if behind == Some(waiting.index) {
                let request = shaper.request(&waiting.msg);
                let is_running = request.is_some() && request == *running;
                if !is_running && !self.backlog.push(waiting, request) {
                    self.inbox.count_loss();
                }
                continue;
            }
            let ActorSlot { id, state, deferred, .. } = &mut self.slots[waiting.index];
            let admitted = deferred.admit(shaper, (*id, state.as_deref()), waiting, now);
            if let Some(waiting) = admitted.filter(|it| !is_repeated(shaper, it, queue)) {
                return Some(waiting);
            }
        }
        let slot = &self.slots[behind.filter(|_| !self.current.is_beside_step)?];
        let is_idle = |state: &A::State| {
            shaper.is_ready(slot.id, state) && shaper.under_way(slot.id, state) == 0
        };
        self.backlog.pop(shaper, || slot.state.as_deref().is_none_or(is_idle), now)
    }

    /// Handles a message. Returns `false` if its actor has stopped.
    pub(super) fn handle(
        &mut self,
        Waiting { index, src, msg, .. }: Waiting<A::Msg>,
        now: Duration,
    ) -> bool {
        let slot = &mut self.slots[index];
        let Some(state) = &mut slot.state else { return false };
        let mut out = Out::new();
        let observer = self.observer.as_ref().filter(|observer| observer.wants(&msg));
        let observed = observer.map(|_| msg.clone());
        slot.actor.on_msg(slot.id, state, src, *msg, &mut out);
        if let Some(msg) = observed {
            self.observe(index, &Event::Deliver { src, msg: *msg }, &out, now);
        }
        self.slots[index].interpret(out, now, &mut self.iteration);
        true
    }

    pub(super) fn observe(&mut self, index: usize, event: &Event<A>, out: &Out<A>, now: Duration) {
        let ActorSlot { id, state, .. } = &self.slots[index];
        if let (Some(observer), Some(state)) = (&mut self.observer, state) {
            let step = Step { id: *id, now, event, state, out };
            observer.step(step, &mut self.steps);
        }
    }

    /// Submits the pending saves if a message waits for them or `hurry` is set. Sends the messages
    /// that need no commit, and holds the others.
    fn submit_and_send(&mut self, hurry: bool) -> Result<(), DriverError> {
        self.write_trace()?;
        let iteration = &mut self.iteration;
        if !iteration.saves.is_empty() && (iteration.urgent || hurry) {
            self.commits.submit(iteration.commit, &mut iteration.saves);
            iteration.commit += 1;
            iteration.urgent = false;
        }
        let mut released = 0;
        for outgoing in iteration.outgoing.drain(..) {
            if outgoing.after <= iteration.durable {
                self.outbox.send(outgoing.src, outgoing.dst, *outgoing.msg);
                released += 1;
            } else {
                self.held.keep(outgoing);
            }
        }
        self.counters.released.fetch_add(released, Ordering::Relaxed);
        Ok(())
    }

    /// Releases the messages whose commits are now durable, to the local queue or the outbox.
    fn release(&mut self) {
        let (iteration, outbox, mut released) = (&mut self.iteration, &mut self.outbox, 0);
        iteration.durable = self.commits.durable();
        self.held.release(iteration.durable, |Outgoing { src, dst, msg, .. }| {
            released += 1;
            match iteration.index(dst) {
                Some(index) => iteration.queue.push_back(Waiting::new(index, src, msg, 0)),
                None => outbox.send(src, dst, *msg),
            }
        });
        self.counters.released.fetch_add(released, Ordering::Relaxed);
    }

    /// Submits the pending saves, and waits until they are durable.
    pub(super) fn submit_and_sync(&mut self) -> Result<(), DriverError> {
        self.submit_and_send(true)?;
        self.wait_durable()
    }

    /// Waits until all submitted saves are durable, and releases the messages that were waiting for
    /// them.
    fn wait_durable(&mut self) -> Result<(), DriverError> {
        if !self.commits.wait(self.iteration.commit - 1) {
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
    fn sleep_time(&self) -> Option<Duration> {
        let saves = (!self.iteration.saves.is_empty()).then(|| self.iteration.since + SAVE_DELAY);
        let due = self.slots.iter().flat_map(|slot| [slot.deadlines.next(), slot.deferred.due()]);
        let held = self.iteration.shaper.as_ref().and_then(|shaper| shaper.held_until());
        let backlog =
            self.backlog.due().into_iter().chain(held).filter(|_| !self.current.is_beside_step);
        let next = due.flatten().chain(saves).chain(backlog).min()?;
        Some(next.saturating_sub(self.clock.now()).min(MAX_SLEEP))
    }

    /// Shuts down: closes the inbox, finishes the submitted commits, and sends the messages that
    /// were waiting for those commits.
    pub(super) fn end(&mut self) {
        self.inbox.close();
        if self.commits.wait(self.iteration.commit - 1) {
            self.release();
            self.outbox.flush();
        }
        self.commits.close();
        if let Some(disk) = self.disk.take() {
            // The disk thread reports its own panics.
            let _ = disk.join();
        }
        self.iteration.queue = VecDeque::new();
    }
}

impl<A: Actor + 'static, O> Drop for Loop<A, O> {
    fn drop(&mut self) {
        self.inbox.close();
        self.commits.close();
    }
}
