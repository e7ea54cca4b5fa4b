//! The loop: computes for all actors of a driver, a turn at a time. The driver's documentation
//! lists the duties; their numbers are here.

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

/// How long a loop sleeps at most when a deadline is set. A sleeping thread's clock stands still
/// while the machine is suspended; the deadline's does not.
const LONGEST_SLEEP: Duration = Duration::from_secs(1);

/// How long a save for which no message waits may wait for company.
const LAZY: Duration = Duration::from_millis(5);

/// How many messages wait for commits at most; then the loop waits for the disk.
const MOST_HELD: usize = 1 << 16;

/// What a loop needs until its next turn.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Next {
    /// When there is more to do: let others have the thread, and take the next turn.
    Now,
    /// When there is nothing to do until [`Loop::poll_ready`] says so, or so much time has passed.
    Wait(Option<Duration>),
    /// When all of its actors have ended.
    Ended,
}

/// The actors of a driver while they run. [`Driver::start`](super::Driver::start) makes one; its
/// owner calls [`turn`](Self::turn) again and again, on any thread that it likes.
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
    /// Steps that are not in `trace` yet.
    pub(super) steps: Vec<u8>,
    pub(super) commits: Arc<Commits<A::Storage>>,
    pub(super) disk: Option<JoinHandle<()>>,
    pub(super) outbox: O,
    pub(super) counters: Arc<Tally>,
    /// What says what the actors do next, if anything but time and arrival does.
    pub(super) lead: Option<Box<dyn Lead>>,
    /// Of actors that are led: what they can hear.
    pub(super) under_way: Vec<Waiting<A::Msg>>,
    /// What the actors begin with; empty once they have started.
    pub(super) storages: Vec<Option<A::Storage>>,
}

impl<A: Actor + 'static, O: Outbox<A::Msg>> Loop<A, O> {
    /// Takes a turn. The first one starts the actors.
    ///
    /// # Errors
    /// When the actors have ended because something failed. Nothing of this turn was sent.
    pub fn turn(&mut self) -> Result<Next, DriverError> {
        let ended = self.try_turn();
        if !matches!(ended, Ok(Next::Now | Next::Wait(_))) {
            self.end();
        }
        ended
    }

    /// Whether there is something for the loop. Where there is nothing, the waker is called as soon
    /// as there is.
    pub fn poll_ready(&mut self, waker: &Waker) -> Poll<()> {
        if self.inbox.is_ready(waker) { Poll::Ready(()) } else { Poll::Pending }
    }

    /// What the actors have done so far.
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
        // What has become durable speaks now, first to actors of this driver.
        self.release();
        // Duty 1.
        self.inbox.take(&mut self.hand.queue, self.batch, &mut self.stopped);
        self.end_stopped();
        if self.seats.iter().all(|seat| seat.state.is_none()) {
            self.speak(true)?;
            self.settle()?;
            self.outbox.flush();
            return Ok(Next::Ended);
        }
        // Duty 2.
        let now = self.clock.now();
        if let Some(mut lead) = self.lead.take() {
            self.guarded(|this| this.follow(&mut *lead, now))?;
            self.lead = Some(lead);
            return Ok(Next::Wait(Some(PAUSE)));
        }
        self.guarded(|this| {
            let fired = this.fire(now); // Duty 3.
            let steps = fired + this.deliver(now)?; // Duty 4.
            this.count_turn(steps);
            Ok(())
        })?;
        let is_lazy = now.saturating_sub(self.hand.since) < LAZY;
        self.speak(!is_lazy)?; // Duties 5 and 6.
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

    /// Starts the actors. What they save is durable before any of them says or hears anything.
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

    /// Runs handlers. When one panics, nothing of the turn is kept but its trace, and the actors
    /// end.
    fn guarded(
        &mut self,
        handlers: impl FnOnce(&mut Self) -> Result<(), DriverError>,
    ) -> Result<(), DriverError> {
        // After a panic nothing is used again that a handler could have left half-changed.
        catch_unwind(AssertUnwindSafe(|| handlers(self))).unwrap_or_else(|panic| {
            self.hand.saves.clear();
            self.hand.said.clear();
            self.hand.queue.clear();
            self.write_trace()?;
            Err(DriverError::Panicked { place: "a handler", what: message_of(&*panic) })
        })
    }

    /// Ends the actors that were asked to.
    fn end_stopped(&mut self) {
        for (seat, stopped) in self.seats.iter_mut().zip(&self.stopped) {
            if *stopped && seat.state.is_some() {
                seat.state = None;
                seat.deadlines.clear();
            }
        }
    }

    /// Fires what is due, of each actor in turn.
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

    /// Tells an actor of an alarm; whether there was anything to tell.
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

    /// Handles what has come, and what the actors say to each other, up to a bound or a barrier.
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
            break; // the disk has taken its time: the next turn reads the clock
        }
        Ok(steps)
    }

    /// The next message that the [shaper](super::Shaper) lets pass.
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

    /// Handles a message; whether its actor runs.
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

    /// Hands the saves of the turn over, if a message waits for them or they are to wait no longer,
    /// and lets go what waits for nothing.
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

    /// Lets go what waited for commits that are durable: to actors of this driver, to be handled in
    /// the turn that begins; to others at once.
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

    /// Waits until all that was computed is durable, in the middle of a turn.
    pub(super) fn settle_turn(&mut self) -> Result<(), DriverError> {
        self.speak(true)?;
        self.settle()
    }

    /// Waits until all that was handed over is durable, and lets go what waited for it.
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

    /// How long the loop may sleep: until the next deadline, or until saves or deferred messages
    /// have waited enough.
    fn patience(&self) -> Option<Duration> {
        let saves = (!self.hand.saves.is_empty()).then(|| self.hand.since + LAZY);
        let due = self.seats.iter().flat_map(|seat| [seat.deadlines.next(), seat.deferred.due()]);
        let next = due.flatten().chain(saves).min()?;
        Some(next.saturating_sub(self.clock.now()).min(LONGEST_SLEEP))
    }

    /// The actors have ended: what was handed over is committed, and then speaks; nothing else is
    /// taken in.
    fn end(&mut self) {
        self.inbox.close();
        if self.commits.wait(self.hand.commit - 1) {
            self.release();
            self.outbox.flush();
        }
        self.commits.close();
        if let Some(disk) = self.disk.take() {
            // It reports its own panics.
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
