//! A client connection: parses commands, sends them to the cluster, and writes the replies in
//! order.
//!
//! [`Connection`] does no socket I/O: the caller puts input into its [`Reader`] and takes output
//! from its `out` buffer. It spawns no tasks. Each command has a *slot* in the reply queue, and
//! replies are written in slot order. A data command is sent to the cluster in a group called a
//! [run](runs), either whole or split into per-key [`parts`].
//!
//! No command is read while [`Limits::operations`](super::Limits::operations) commands are awaiting
//! their replies, or while one is and the node's [budget](super::budget) is crowded.
//!
//! A client may send its whole pipeline before it reads any reply. So while a client is not reading
//! (`stalled`), its commands are still received, up to
//! [`Limits::waiting_bytes`](super::Limits::waiting_bytes), and are executed as long as their
//! replies fit within the same limit.
//!
//! Commands that the connection answers itself are executed as soon as they are parsed, possibly
//! before an earlier command has completed. The client cannot observe this, because their replies
//! wait in the queue. Each reply is encoded in the RESP version that was in effect for its command.

mod blocking;
mod deferred;
mod intake;
mod mail;
mod parts;
mod pipeline;
mod pushes;
mod rerouting;
mod running;
mod runs;
mod subscribing;
mod switch;
mod timing;

use self::blocking::Blocking;
use self::deferred::{Deferred, Wait};
use self::intake::Intake;
use self::mail::Unconfirmed;
use self::parts::Backlog;
use self::pipeline::{Pipeline, invites_retry};
use self::rerouting::Refusal;
use self::running::Running;
use self::runs::Runs;
use self::subscribing::Announced;
use self::switch::Switch;
use self::timing::Timing;
use super::backend::RunResult;
use super::budget::{BULK, Grant, ReadWindow};
use super::client::{Client, Registration};
use super::command::{Action, Call, Command, Exclusive, NO_AUTH, Table};
use super::executor::Executor;
use super::item::UNAVAILABLE;
use super::large::LARGE_BYTES;
use super::mode::Mode;
use super::service::DynService;
use super::settings::Settings;
use super::shared::Shared;
use super::split::Tally;
use super::users::Rights;
use super::wire::{Bounds, Protocol, Reader, WireError, Words};
use super::{Share, commands, compat};
use chainring_commands::Reply;
use chainring_commands::shard_map::{Base, ShardMap};
use chainring_model::chain::Reads;
use chainring_model::front::routing::Routing;
use chainring_model::internal::Rules;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::OwnedSemaphorePermit;

/// The result of one of a connection's futures.
pub(super) enum Finished {
    /// A single-key operation has completed. Holds its queue's index, its reply, and the number of
    /// bytes read.
    Operation(usize, Reply, usize),
    /// A group of commands has completed. Holds its queue's index, the result, and the time it was
    /// sent.
    Run(usize, RunResult, Instant),
    /// Memory was reserved for the large replies to the next request of this queue. Holds `None` if
    /// the cluster stalled instead.
    Room(usize, Option<Share>),
    /// The blocking command should be retried, or has timed out.
    Woken,
    /// The keys that a command waits for may have reached their new chain.
    Paused,
    /// A published message has arrived for this connection.
    Mail,
    /// Pushes have waited long enough for the write in this slot.
    Hold(u64),
    /// Message delivery has reached the start of the oldest unconfirmed subscription (`true`), or
    /// the wait has timed out (`false`).
    Barrier(bool),
    /// Nodes have failed or recovered. Holds the `+switch-master` events to publish, and the new
    /// set of failed nodes.
    Switched(Vec<Switch>, BTreeSet<u32>),
    /// The reply for the given position in the reply queue is complete.
    Reply(u64, Reply),
    /// The permit to buffer a large reply, or `None` after a timeout.
    Permit(Option<OwnedSemaphorePermit>),
    /// Memory was reserved for receiving more of a large command. Also holds the time of the
    /// request.
    Intake(Grant, Instant),
}

/// A command's entry in the queue of replies.
struct Slot {
    protocol: Protocol,
    /// Whether the client wants no reply.
    silent: bool,
    /// Whether the command is a write that passed the checks of rights and arguments.
    writes: bool,
    /// The memory reservation of a large command, held until the command is answered.
    grant: Option<Box<Grant>>,
    state: SlotState,
}

enum SlotState {
    /// The reply is complete, and is written once all earlier replies have been.
    Ready(Reply),
    /// A long reply is partly written to the output buffer. Holds the remaining elements or pieces.
    Emitting(std::vec::IntoIter<Reply>),
    /// The command was split by key, and the replies for some keys are outstanding.
    Gathering(Box<Tally>),
    /// The command is waiting for its result from the cluster.
    Executing,
    /// The command runs alone, after all earlier commands of the connection and before all later
    /// ones.
    Exclusive,
}

/// The state of the connection's permit to buffer a large reply.
enum Permit {
    None,
    /// The command in this reply slot waits for the permit.
    Asked(u64),
    /// The permit is held until the reply at this position in the reply queue is written.
    Held(u64, #[allow(dead_code, reason = "it is held, and never looked at")] OwnedSemaphorePermit),
}

/// A connection without its socket.
pub(super) struct Connection {
    service: Arc<dyn DynService>,
    shared: Arc<Shared>,
    table: &'static Table,
    client: Registration,
    settings: Settings,
    /// The time at which the current call of `advance` started.
    began: Instant,
    /// The input buffer and its parser.
    pub(super) reader: Reader,
    /// The output buffer.
    pub(super) out: Vec<u8>,
    /// The futures in progress.
    pub(super) running: Running,
    slots: VecDeque<Slot>,
    /// The sequence number of the first entry in the reply queue `slots`.
    first: u64,
    runs: Runs,
    routing: Routing<Arc<ShardMap>>,
    /// The oldest command that a chain has answered with *moved*.
    refusal: Option<Box<Refusal>>,
    blocking: Option<Blocking>,
    /// Whether a future waits for published messages.
    awaits_mail: bool,
    /// Pending pub/sub messages are held back until all replies before this reply slot are written.
    mail_behind: Option<u64>,
    unconfirmed: VecDeque<Unconfirmed>,
    deferred: Option<Box<Deferred>>,
    /// Whether the next subscription change can skip waiting for message delivery, because the
    /// command had already arrived when the previous wait began.
    is_delivered: bool,
    /// The bytes at the end of the input that have arrived since that wait began.
    late_input: usize,
    /// Set from a change of subscriptions until all commands are answered.
    announced: Option<Box<Announced>>,
    /// Whether a future watches for failed nodes, for `+switch-master`.
    awaits_switch: bool,
    hold: pushes::Hold,
    backlog: Option<Backlog>,
    /// The reply slots of failed multi-key commands whose unsent per-key parts must be dropped.
    given_up: Vec<u64>,
    window: ReadWindow,
    intake: Intake,
    pipeline: Pipeline,
    timing: Timing,
    permit: Permit,
    /// The memory used by complete and partial replies in the reply queue, in bytes.
    held: usize,
    /// Whether the client has not read any of its replies for a while.
    pub(super) stalled: bool,
    /// Whether work is left because the connection has used up its time slice.
    pub(super) paused: bool,
    /// The pending work of a command that runs alone, once all earlier commands are answered.
    exclusive: Option<Exclusive>,
    /// Whether parsing has stopped at a limit, so that the reader may hold further commands.
    full: bool,
    /// Whether the connection is closing, and so executes no further commands.
    pub(super) closing: bool,
    /// Whether the client has asked for that.
    has_quit: bool,
    /// Whether the connection closes because a command failed while the node could not reach a
    /// majority.
    pub(super) is_sent_away: bool,
    /// Whether the client has closed its side. Complete commands in the reader still run.
    pub(super) ended: bool,
}

impl Connection {
    /// Creates a connection that has received nothing.
    pub(super) fn new(
        service: Arc<dyn DynService>,
        shared: Arc<Shared>,
        client: Registration,
    ) -> Self {
        shared.guard.log_in_default(&client);
        let table = match shared.mode {
            Mode::Chains(_) => &*commands::OF_CHAINS,
            Mode::Ring(_) => &*commands::OF_RING,
            Mode::Service => &*compat::TABLE,
        };
        let map =
            shared.mode.executor().map_or_else(|| ShardMap::new(Base::ONE).into(), Executor::map);
        Connection {
            routing: Routing::new(map, Rules::default()),
            refusal: None,
            service,
            client,
            settings: Settings::default(),
            began: Instant::now(),
            reader: Reader::new(shared.limits.bounds()),
            table,
            shared,
            out: Vec::new(),
            running: Running::default(),
            slots: VecDeque::new(),
            first: 0,
            runs: Runs::default(),
            blocking: None,
            awaits_mail: false,
            mail_behind: None,
            unconfirmed: VecDeque::new(),
            deferred: None,
            is_delivered: false,
            late_input: 0,
            announced: None,
            awaits_switch: false,
            hold: pushes::Hold::None,
            backlog: None,
            given_up: Vec::new(),
            window: ReadWindow::new(),
            intake: Intake::default(),
            pipeline: Pipeline::new(),
            timing: Timing::default(),
            permit: Permit::None,
            held: 0,
            stalled: false,
            paused: false,
            exclusive: None,
            full: false,
            closing: false,
            has_quit: false,
            is_sent_away: false,
            ended: false,
        }
    }

    /// Returns the connection's entry in the list of clients.
    pub(super) fn client(&self) -> Arc<Client> {
        Arc::clone(&self.client)
    }

    /// Returns the state that all connections share.
    pub(super) fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.shared)
    }

    /// Parses commands, sends them to the cluster, handles results and writes replies to `out`.
    /// Returns when it would have to wait, or when one time [`SLICE`] has passed since `began`.
    pub(super) fn advance(&mut self, began: Instant) {
        let end = began + SLICE;
        (self.began, self.paused) = (began, false);
        let (was_idle, unparsed) = (self.runs.is_empty(), self.reader.waiting());
        loop {
            self.abandon_blocking();
            let read = self.read_commands(end) | self.send_runs();
            self.watch_switches();
            let mut answers = 0_usize;
            while let Some(finished) = self.running.try_next() {
                self.finish(finished);
                answers += 1;
                if answers.is_multiple_of(16) && Instant::now() >= end {
                    self.paused = true;
                    break;
                }
            }
            self.paused |= self.backlog.is_some() && Instant::now() >= end;
            let emitted = self.emit();
            // Handling results and writing replies frees capacity, so loop again if work is
            // pending.
            let has_left = self.full || self.backlog.is_some() || self.exclusive.is_some();
            let has_left = has_left || !self.given_up.is_empty();
            let has_left = has_left || !self.runs.is_empty() && (answers > 0 || emitted);
            if self.paused || !has_left || (answers == 0 && !read && !emitted) {
                break;
            }
        }
        self.client.set_buffer_sizes(
            (self.reader.waiting(), self.reader.room()),
            self.out.len(),
            self.held,
        );
        if let Permit::Held(slot, _) = self.permit
            && self.first > slot
            && self.held + self.out.len() < BULK
        {
            self.permit = Permit::None;
        }
        if self.announced.is_some() {
            self.announce_subscriptions(unparsed - self.reader.waiting());
        }
        self.follow_pipeline(was_idle);
        self.ask_for_intake();
        self.reader.rest();
    }

    /// Clears `out` after all of it was written to the socket.
    pub(super) fn sent(&mut self) {
        self.out.clear();
        if self.out.capacity() > 4 << 10 {
            self.out = Vec::new();
        }
        self.client.set_buffer_sizes((self.reader.waiting(), self.reader.room()), 0, self.held);
    }

    /// Returns whether the connection has no work and no output until more input arrives.
    pub(super) fn is_at_rest(&self) -> bool {
        let has_left = self.full || self.paused || !self.slots.is_empty() || !self.out.is_empty();
        let has_left = has_left || self.client.inbox.bytes() > 0;
        let is_ending = self.closing || self.ended;
        !has_left && !is_ending && self.mail() == 0 && matches!(self.permit, Permit::None)
    }

    /// Returns whether a command blocks, or waits for the node to be ready.
    pub(super) fn is_waiting(&self) -> bool {
        self.blocking.is_some() || self.deferred.is_some()
    }

    /// Returns whether to read from the socket. A client that reads no replies may be blocked in
    /// sending, so its input is read ahead.
    pub(super) fn wants_input(&self) -> bool {
        let ahead = self.stalled
            && self.reader.waiting() < self.shared.limits.waiting_bytes
            && !self.needs_login();
        // Keep reading during a blocking command: only a socket read detects a disconnect.
        let is_blocked = self.blocking.is_some() && self.reader.waiting() < BULK;
        // The same holds for a command that waits for its share.
        let awaits_end = || self.reader.waiting() == 0 && self.is_throttled();
        let wants = is_blocked || !self.closing && (!self.full || ahead || awaits_end());
        wants && !self.ended && !self.intake.is_waiting
    }

    /// Returns whether to read input that cannot be executed yet, to find its `SUBSCRIBE`s.
    pub(super) fn looks_ahead(&self) -> bool {
        (self.deferred.is_some() || self.announced.is_some() && !self.unconfirmed.is_empty())
            && self.reader.waiting() < BULK
            && !(self.closing || self.ended || self.intake.is_waiting)
    }

    /// Returns whether the connection is ending and its final reply has been written to `out`. Call
    /// [`advance`](Self::advance) first.
    pub(super) fn is_finished(&self) -> bool {
        (self.closing || (self.ended && !self.full)) && self.slots.is_empty()
    }

    /// Returns whether unread replies hold up later commands.
    pub(super) fn is_held_up(&self) -> bool {
        self.full && !self.closing && !self.has_room_for_replies(self.reader.waiting())
    }

    /// Returns whether the client has yet to log in.
    pub(super) fn needs_login(&self) -> bool {
        !self.client.rights().has(Rights::LOGIN)
    }

    /// Returns whether the connection waits for the rest of a partly received command.
    pub(super) fn is_unfinished(&self) -> bool {
        !self.full && self.wants_input() && self.reader.has_begun()
    }

    /// Returns whether the client has filled the input buffer and is not reading its replies.
    pub(super) fn is_overrun(&self) -> bool {
        self.stalled
            && self.is_held_up()
            && self.reader.waiting() >= self.shared.limits.waiting_bytes
    }

    /// Returns whether the oldest command is one that runs alone on its connection, such as `KEYS`.
    pub(super) fn is_listing(&self) -> bool {
        matches!(self.slots.front(), Some(Slot { state: SlotState::Exclusive, .. }))
    }

    /// Returns whether `out` ends with a complete reply.
    pub(super) fn is_between_replies(&self) -> bool {
        !matches!(self.slots.front(), Some(Slot { state: SlotState::Emitting(_), .. }))
    }

    /// Estimates the connection's memory in bytes: the ordinary part, and that of
    /// [large](super::large) commands and replies.
    pub(super) fn weight(&self) -> (usize, usize) {
        let backlog = self.backlog.as_ref().map_or(0, |backlog| backlog.bytes);
        let bytes = self.reader.capacity() + self.out.capacity() + backlog + self.held;
        let bytes = bytes + self.runs.bytes + self.settings.weight() + self.mail();
        let bytes = bytes + self.client.inbox.bytes() + self.overhead_of_commands();
        let mut bytes =
            bytes + self.timing.weight() + self.deferred.as_ref().map_or(0, |it| it.bytes);
        let (mut large, reply) = (0, self.largest_reply());
        if self.settings.backup.is_some() {
            // A page holds a whole value, however little memory clients have.
            large = self.held + self.out.capacity();
            bytes -= large;
        } else if bytes.max(reply) > LARGE_BYTES && self.shared.takes_large_commands() {
            let (queued, transaction) = (self.runs.bytes, self.settings.transaction.bytes);
            let parts = [
                (self.reader.partial(), self.reader.capacity()),
                (queued, queued),
                (transaction, transaction),
                (reply, self.held),
            ];
            for (size, counted) in parts.into_iter().filter(|(size, _)| *size > LARGE_BYTES) {
                (bytes, large) = (bytes - counted, large + counted.max(size));
            }
        }
        // Round down, so that small changes do not update the shared memory budget.
        (bytes / 4096 * 4096, large)
    }

    /// Returns the memory of the largest encoded reply, if it may be large. None of it is freed
    /// before its last piece is written.
    fn largest_reply(&self) -> usize {
        let slots = self.slots.iter().take(if self.held > LARGE_BYTES { usize::MAX } else { 1 });
        let replies = slots.filter_map(|slot| match &slot.state {
            SlotState::Ready(reply) => Some(reply),
            SlotState::Emitting(rest) => rest.as_slice().first(),
            _ => None,
        });
        let size = |reply: &Reply| if let Reply::Encoded(all, _) = reply { all.len() } else { 0 };
        replies.map(size).max().unwrap_or(0)
    }

    /// Returns whether the connection holds the permit for a large reply that is already complete.
    pub(super) fn keeps_permit(&self) -> bool {
        matches!(self.permit, Permit::Held(..)) && !self.is_gathering(self.first)
    }

    /// Releases the permit for a large reply, because the client does not read that reply.
    pub(super) fn release_permit(&mut self) {
        self.permit = Permit::None;
    }

    /// Returns whether the client accepts stale reads and waits for no news, and so needs no
    /// majority.
    pub(super) fn stays_when_cut_off(&self) -> bool {
        self.settings.reads == Reads::Eventual
            && self.settings.tracking.is_none()
            && self.settings.subscriptions.listener().is_none()
    }

    /// Closes the connection, and the one that gets its invalidations.
    pub(super) fn close_as_cut_off(&mut self) {
        self.closing = true;
        self.settings.tracking.iter().flat_map(|it| &it.options.redirect).for_each(|it| it.kill());
    }

    /// Stops executing commands, and queues `why` as the last reply.
    pub(super) fn close(&mut self, why: String) {
        self.push(Reply::Error(why.into()));
        self.closing = true;
    }

    /// Handles the result of a future.
    pub(super) fn finish(&mut self, finished: Finished) {
        match finished {
            Finished::Reply(slot, reply) => {
                let Some(reply) = self.resume(slot, reply) else { return };
                let (weight, protocol) = (reply.heap_bytes(), self.client.protocol());
                if let Some(slot) = self.slot(slot) {
                    // A `HELLO` that waited for its password check may have changed the protocol.
                    slot.protocol = protocol;
                    slot.state = SlotState::Ready(reply);
                    self.held += weight;
                }
            }
            Finished::Run(queue, result, began) => self.take_run(queue, result, began),
            Finished::Room(queue, room) => {
                if !self.runs.give_room(queue, room) {
                    self.refuse_unsent(queue);
                }
            }
            Finished::Woken => {
                self.timing.wake();
                self.wake();
            }
            Finished::Paused => self.end_pause(),
            Finished::Hold(slot) => self.hold = pushes::Hold::Over(slot),
            Finished::Mail => self.awaits_mail = false,
            Finished::Barrier(has_passed) => self.confirm(has_passed),
            Finished::Switched(switches, gone) => self.publish_switches(&switches, gone),
            Finished::Permit(permit) => self.take_permit(permit),
            Finished::Intake(grant, asked) => self.take_intake(grant, asked),
            Finished::Operation(queue, reply, fetched) => {
                self.take_operation(queue, reply, fetched)
            }
        }
    }

    /// Closes the connection after a missed deadline if the node cannot reach a majority, so that
    /// the client tries another node.
    fn leave_if_cut_off(&mut self) {
        self.is_sent_away |= !self.stays_when_cut_off() && self.service.is_cut_off();
        if self.is_sent_away {
            self.close_as_cut_off();
        }
    }

    /// Returns the reply queue entry with sequence number `slot`, unless its reply has been
    /// written.
    fn slot(&mut self, slot: u64) -> Option<&mut Slot> {
        self.slots.get_mut(slot.checked_sub(self.first)? as usize)
    }

    /// Starts an exclusive command once all earlier commands are answered, or else queues the
    /// per-key parts of a split command. Returns whether it made progress.
    fn admit(&mut self) -> bool {
        let is_first = self.is_listing();
        let Some(exclusive) = self.exclusive.take_if(|_| is_first) else {
            return self.queue_parts();
        };
        let (slot, work) = (self.first, exclusive(Arc::clone(&self.service), self.shared()));
        self.running.push(Box::pin(async move { Finished::Reply(slot, work.await) }));
        true
    }

    /// Parses and executes commands until a resource limit or the time `end` is reached. Returns
    /// whether it made progress.
    fn read_commands(&mut self, end: Instant) -> bool {
        self.refresh_map();
        let mut any = self.admit();
        let mut read = 0_usize;
        // Move the reader out of `self`, so that a command's arguments can borrow from its buffer.
        let mut reader =
            std::mem::replace(&mut self.reader, Reader::new(self.shared.limits.bounds()));
        loop {
            self.full = !self.has_room(reader.waiting());
            if self.full || self.closing {
                break;
            }
            read += 1;
            if read.is_multiple_of(16) && Instant::now() >= end {
                (self.full, self.paused) = (true, true);
                break;
            }
            let waiting = (reader.waiting(), reader.room());
            self.is_delivered &= waiting.0 > self.late_input;
            reader.within(self.bounds());
            match reader.next() {
                Ok(None) => break,
                Ok(Some(arguments)) => {
                    any = true;
                    self.shared.commands.fetch_add(1, Ordering::Relaxed);
                    self.client.set_buffer_sizes(waiting, self.out.len(), self.held);
                    self.execute(&arguments);
                    self.pass_intake_on();
                    self.admit();
                }
                Err(WireError::Skipped) => {
                    any = true;
                    self.refuse_skipped();
                }
                Err(WireError::Http) => {
                    warn!(peer = %self.client.peer, "received an HTTP request on the Redis port");
                    self.closing = true;
                }
                Err(error) => {
                    self.push(Reply::Error(error.to_string().into()));
                    self.closing = true;
                }
            }
        }
        self.is_delivered = false;
        if let Some(deferred) = &mut self.deferred {
            deferred.buffered.get_or_insert(reader.waiting());
        }
        // Free a large command's input before its run is made, which is another copy.
        if reader.capacity() > BULK {
            reader.rest();
        }
        self.reader = reader;
        any
    }

    /// Returns the size limits for the next request.
    fn bounds(&self) -> (Bounds, Bounds) {
        if self.needs_login() {
            (Bounds::BEFORE_LOGIN, Bounds::BEFORE_LOGIN)
        } else {
            self.shared.bounds()
        }
    }

    fn has_room(&self, waiting: usize) -> bool {
        let limits = &self.shared.limits;
        let exclusive = matches!(self.slots.back(), Some(Slot { state: SlotState::Exclusive, .. }));
        // The exclusive command is not always last in the reply queue: a `+switch-master` message
        // may have been queued after it.
        !(exclusive || self.exclusive.is_some() || self.is_listing())
            && self.runs.has_room()
            && !self.is_throttled()
            && self.backlog.is_none()
            && self.runs.len() < limits.operations
            && self.slots.len() < limits.operations
            && self.has_room_for_replies(waiting)
    }

    fn has_room_for_replies(&self, waiting: usize) -> bool {
        self.held + self.out.len() < self.max_reply_bytes(waiting)
    }

    /// Returns the limit on buffered replies, given `waiting` bytes of input. The limit rises for a
    /// client that has sent a lot and is not reading, since it may read only after it has sent its
    /// whole pipeline.
    fn max_reply_bytes(&self, waiting: usize) -> usize {
        let limits = &self.shared.limits;
        let ahead = self.stalled && waiting > limits.waiting_bytes / 2;
        if self.needs_login() {
            Bounds::BEFORE_LOGIN.bytes.min(limits.buffered_bytes)
        } else if ahead {
            limits.waiting_bytes
        } else {
            limits.buffered_bytes
        }
    }

    /// Writes the ready replies at the front of the queue to `out`. Returns whether there were any.
    fn emit(&mut self) -> bool {
        let mut any = false;
        let max = self.max_reply_bytes(self.reader.waiting());
        let end = self.first_unconfirmed();
        while self.out.len() < max
            && self.first < end
            && let Some(slot) = self.slots.front()
        {
            let is_retry = matches!(&slot.state, SlotState::Ready(reply) if invites_retry(reply));
            let has_written = slot.may_have_written();
            if is_retry && !self.judge_retry() {
                break;
            }
            let Some(Slot { protocol, silent, state, .. }) = self.slots.front_mut() else { break };
            match state {
                SlotState::Ready(Reply::Array(list)) if list.len() > LONG && !*silent => {
                    Reply::begin_array(list.len(), &mut self.out);
                    *state = SlotState::Emitting(std::mem::take(list).into_iter());
                }
                SlotState::Ready(Reply::Encoded(all, part))
                    if part.len() > 2 * BULK && !*silent =>
                {
                    let piece =
                        |at| Reply::Encoded(all.clone(), at..part.end.min(at + BULK as u32));
                    let pieces: Vec<_> = part.clone().step_by(BULK).map(piece).collect();
                    self.held += pieces.len() * size_of::<Reply>();
                    self.pipeline.has_written |= has_written;
                    *state = SlotState::Emitting(pieces.into_iter());
                }
                SlotState::Ready(reply) => {
                    self.pipeline.has_written |= has_written;
                    self.held -= reply.heap_bytes();
                    if let Reply::Error(error) = reply {
                        self.timing.fail(self.first, error, &self.shared.stats);
                    }
                    if !*silent {
                        protocol.encode(reply, &mut self.out);
                    }
                    self.slots.pop_front();
                    self.first += 1;
                }
                SlotState::Emitting(rest) => match rest.next() {
                    Some(element) => {
                        self.held -= size_of::<Reply>() + element.heap_bytes();
                        protocol.encode(&element, &mut self.out);
                    }
                    None => {
                        self.slots.pop_front();
                        self.first += 1;
                    }
                },
                SlotState::Gathering(_) | SlotState::Executing | SlotState::Exclusive => break,
            }
            any = true;
        }
        self.timing.finish(self.first, &self.shared.stats, &self.client);
        if self.closing && self.slots.is_empty() {
            self.client.is_closing.store(true, Ordering::Relaxed);
            self.end_pushes();
        }
        any |= self.client.inbox.bytes() > 0 && self.emit_pushes(max, any);
        self.emit_mail(max) || any
    }

    /// Queues a reply that is ready.
    fn push(&mut self, reply: Reply) {
        self.held += reply.heap_bytes();
        self.queue(SlotState::Ready(reply), false);
    }

    /// Queues a handler's reply, unless that is a temporary error for a setup command.
    fn reply_to(&mut self, row: &Command, words: &Words<'_>, reply: Reply) {
        if row.is_setup && invites_retry(&reply) {
            self.defer(words, Wait::Pause);
        } else {
            self.push(reply);
        }
    }

    fn queue(&mut self, state: SlotState, writes: bool) -> u64 {
        let is_pushed = matches!(state, SlotState::Ready(Reply::Pushes(_)));
        let (protocol, silent) = (self.client.protocol(), self.settings.is_silent && !is_pushed);
        self.slots.push_back(Slot { protocol, silent, writes, grant: None, state });
        self.first + (self.slots.len() as u64 - 1)
    }

    /// Runs a command's handler, adds the command to the reply queue, and starts the resulting
    /// action.
    fn execute(&mut self, words: &Words<'_>) {
        let is_open = |command: &Command| command.flags.needs == Rights::NONE;
        if self.needs_login() && !self.table.find(words[0]).is_some_and(is_open) {
            return self.push(NO_AUTH);
        }
        self.settings.begin_command();
        if let Some(tracking) = &mut self.settings.tracking {
            let keeps_caching = self.table.find(words[0]).is_some_and(|it| it.keeps_caching);
            tracking.begin(keeps_caching, self.settings.transaction.steps.is_some());
        }
        let mut call = Call {
            command: &Command::NEW,
            row: &Command::NEW,
            words,
            client: &self.client,
            settings: &mut self.settings,
            service: &self.service,
            table: self.table,
            shared: &self.shared,
            map: self.routing.map(),
        };
        let done = if let Some(reply) = (self.table.intercept)(&mut call) {
            Ok(Action::Reply(reply))
        } else {
            let resolved = call.resolve();
            self.timing.begin(self.first + self.slots.len() as u64, self.began, &call);
            resolved.and_then(|()| (call.row.run)(&mut call))
        };
        if self.shared.monitors.has_clients() {
            pushes::show(&call, self.first + self.slots.len() as u64);
        }
        let (row, writes) = (call.row, call.command.flags.needs.has(Rights::WRITE));
        self.is_delivered &= matches!(done, Ok(Action::AfterDelivery { .. }));
        match done {
            Ok(Action::AfterDelivery { change, subscribes, is_optional }) => {
                let slot = self.first + self.slots.len() as u64;
                self.announced.get_or_insert_default().add(
                    &self.shared.mode,
                    &self.client,
                    slot,
                    words,
                );
                let may_start = subscribes && !self.is_delivered && self.runs.is_empty();
                let executor = self.shared.mode.chains().filter(|_| may_start);
                let start = executor.and_then(Executor::start_subscription);
                if self.is_delivered || start.is_some() {
                    let (Ok(reply) | Err(reply)) = change(&mut call, start.as_ref());
                    if let Reply::Pushes(_) = reply {
                        self.confirm_after(slot, start);
                    }
                    self.reply_to(row, words, reply);
                } else if self.pipeline.sheds() && !is_optional {
                    self.reply_to(row, words, UNAVAILABLE);
                } else {
                    self.defer(words, Wait::Delivery { change, is_optional });
                }
            }
            Ok(Action::Reply(reply)) | Err(reply) => self.reply_to(row, words, reply),
            Ok(Action::LastReply(reply)) => {
                self.push(reply);
                self.closing = true;
                self.has_quit = true;
            }
            Ok(Action::Run(item)) => {
                self.shared.mode.chains().inspect(|it| it.note_command(&item.bytes));
                let slot = self.queue(SlotState::Executing, item.writes);
                if !item.writes && !item.holds_up() {
                    self.follow_subscriptions(slot, row, words);
                }
                self.enqueue(slot, item);
            }
            Ok(Action::Split(split)) => {
                let slot = self.queue(SlotState::Executing, writes);
                if !writes {
                    self.follow_subscriptions(slot, row, words);
                }
                self.backlog = Some(self.gather(slot, split));
            }
            Ok(Action::Exclusive(exclusive)) => {
                self.queue(SlotState::Exclusive, writes);
                self.exclusive = Some(exclusive);
            }
        }
        self.settings.is_silent = false;
    }
}

/// How long a connection works before it yields the thread.
pub(super) const SLICE: Duration = Duration::from_millis(2);

/// An array reply with more elements than this is encoded incrementally.
const LONG: usize = 16;
