//! One connection: from commands to runs, and from their answers to replies in order.
//!
//! [`Connection`] is all of it but the socket: bytes are put into its [`Reader`], and bytes
//! are taken from its `out`. It spawns no tasks. Each command has a *slot*, and replies leave in
//! the order of the slots. A command on data goes in a [run](runs), whole or in [`parts`].
//!
//! No command is read while [`Limits::operations`](super::Limits::operations) slots are taken.
//!
//! A client may send everything before it reads anything. While replies wait that it does not take
//! (`stalled`), commands are therefore still taken from the socket, up to
//! [`Limits::waiting_bytes`], and carried out as far as their replies fit the same bound.
//!
//! Commands that the connection answers by itself are carried out when they are read, which may be
//! before an earlier operation has its outcome; no client can tell, because their replies wait in
//! the queue, each with the version of the protocol that was spoken where its command stood.

mod blocking;
mod intake;
mod mail;
mod parts;
mod pipeline;
mod running;
mod runs;
mod switch;
mod timing;

use self::blocking::Blocking;
use self::intake::Intake;
use self::mail::Deferred;
use self::parts::Backlog;
use self::pipeline::{Pipeline, invites_retry};
use self::running::Running;
use self::runs::Runs;
use self::switch::Switch;
use self::timing::Timing;
use super::budget::{BULK, Grant, ReadWindow};
use super::chains::RunResult;
use super::client::{Client, Registration};
use super::command::{Action, Call, Command, Exclusive, NO_AUTH, Table};
use super::item::UNAVAILABLE;
use super::service::DynService;
use super::settings::{Replies, Settings};
use super::shared::Shared;
use super::split::Tally;
use super::users::Rights;
use super::wire::{Bounds, Protocol, Reader, WireError, Words};
use super::{Share, commands, compat};
use chainring_commands::Reply;
use chainring_model::chain::Reads;
use futures_util::FutureExt;
use futures_util::stream::StreamExt;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::OwnedSemaphorePermit;

/// What a connection's futures end with.
pub(super) enum Finished {
    /// The operation at the front of this queue has its reply, and has read so many bytes.
    Operation(usize, Reply, usize),
    /// A run to this chain has ended, which was sent then.
    Run(usize, RunResult, Instant),
    /// A run to this chain has room for its large answers, or the cluster has stalled.
    Room(usize, Option<Share>),
    /// A blocking command is to be looked at again.
    Woken,
    /// A message has come for a subscriber.
    Mail,
    /// Nodes have gone or come back, which may switch the master of sentinels.
    Switched(Vec<Switch>, BTreeSet<u32>),
    /// The whole reply of a command is there.
    Reply(u64, Reply),
    /// A large reply has its turn to be gathered, or has waited too long for it.
    Permit(Option<OwnedSemaphorePermit>),
    /// More of a long command may be read; that was asked for then.
    Intake(Grant, Instant),
}

/// The place of a command's reply in the queue.
struct Slot {
    protocol: Protocol,
    /// Whether the client wants no reply.
    silent: bool,
    /// Whether the command is a write that was let in.
    writes: bool,
    /// The memory of a long command, until it is answered.
    grant: Option<Box<Grant>>,
    state: SlotState,
}

enum SlotState {
    /// When the reply only waits for the replies before it.
    Ready(Reply),
    /// When the beginning of a long reply is in `out`, and these elements are not.
    Emitting(std::vec::IntoIter<Reply>),
    /// When some of the command's keys are not answered for.
    Gathering(Box<Tally>),
    /// When the command waits for its chain.
    Executing,
    /// When the whole reply is made by one future.
    Exclusive,
}

/// Whether a large reply may be gathered now.
enum Permit {
    None,
    /// By the command in this slot.
    Asked(u64),
    /// For the command in this slot.
    Held(u64, #[allow(dead_code, reason = "it is held, and never looked at")] OwnedSemaphorePermit),
}

/// A connection without its socket.
pub(super) struct Connection {
    service: Arc<dyn DynService>,
    shared: Arc<Shared>,
    table: &'static Table,
    client: Registration,
    settings: Settings,
    /// When it began to do what can be done without waiting.
    began: Instant,
    /// What has arrived.
    pub(super) reader: Reader,
    /// What is to be sent.
    pub(super) out: Vec<u8>,
    /// What is being waited for.
    pub(super) running: Running,
    slots: VecDeque<Slot>,
    /// The number of the first slot.
    first: u64,
    runs: Runs,
    blocking: Option<Blocking>,
    /// Whether a future waits for published messages.
    awaits_mail: bool,
    /// The messages that have come wait for the replies before this slot.
    mail_behind: Option<u64>,
    deferred: Option<Box<Deferred>>,
    /// Whether the wait of the previous command also covers the next one, which had arrived by then.
    is_delivered: bool,
    /// Whether a future waits for nodes to go.
    awaits_switch: bool,
    backlog: Option<Backlog>,
    /// The slots of split commands whose unsent parts are to be dropped.
    given_up: Vec<u64>,
    window: ReadWindow,
    intake: Intake,
    pipeline: Pipeline,
    timing: Timing,
    permit: Permit,
    /// How many bytes the answers and replies in the queue hold.
    held: usize,
    /// Whether the client has not taken any of its replies for a while.
    pub(super) stalled: bool,
    /// Whether commands wait in the reader only because others are to have the thread.
    pub(super) paused: bool,
    /// A command that wants the connection for itself.
    exclusive: Option<Exclusive>,
    /// Whether there may be a command in the reader that was not looked at for want of room.
    full: bool,
    /// Whether no further command is carried out.
    pub(super) closing: bool,
    /// Whether it closes because an operation has failed at a node that is cut off.
    pub(super) is_sent_away: bool,
    /// Whether no further bytes come; whole commands that have come are still carried out.
    pub(super) ended: bool,
}

impl Connection {
    /// A connection before the first byte.
    pub(super) fn new(
        service: Arc<dyn DynService>,
        shared: Arc<Shared>,
        client: Registration,
    ) -> Self {
        shared.guard.log_in_default(&client);
        let table = match shared.executor() {
            Some(chains) if chains.is_ring() => &*commands::OF_RING,
            Some(_) => &*commands::OF_CHAINS,
            None => &*compat::TABLE,
        };
        Connection {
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
            deferred: None,
            is_delivered: false,
            awaits_switch: false,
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
            is_sent_away: false,
            ended: false,
        }
    }

    /// The connection, as others see it.
    pub(super) fn client(&self) -> Arc<Client> {
        Arc::clone(&self.client)
    }

    /// What it shares with the other connections.
    pub(super) fn shared(&self) -> Arc<Shared> {
        Arc::clone(&self.shared)
    }

    /// Does all that can be done without waiting, for a few milliseconds at the most since it
    /// began: reads commands, starts operations, takes answers, writes replies to `out`.
    pub(super) fn advance(&mut self, began: Instant) {
        let end = began + SLICE;
        (self.began, self.paused) = (began, false);
        let was_idle = self.runs.is_empty();
        loop {
            self.abandon_blocking();
            let read = self.read_commands(end) | self.send_runs();
            self.watch_switches();
            let mut answers = 0_usize;
            while let Some(Some(finished)) = self.running.next().now_or_never() {
                self.finish(finished);
                answers += 1;
                if answers.is_multiple_of(16) && Instant::now() >= end {
                    self.paused = true;
                    break;
                }
            }
            self.paused |= self.backlog.is_some() && Instant::now() >= end;
            let emitted = self.emit();
            // Answers and written replies make room for what was left behind, if anything was.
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
        self.follow_pipeline(was_idle);
        self.ask_for_intake();
        self.reader.rest();
    }

    /// The client has taken all of `out`.
    pub(super) fn sent(&mut self) {
        self.out.clear();
        self.out.shrink_to(4 << 10);
        self.client.set_buffer_sizes((self.reader.waiting(), self.reader.room()), 0, self.held);
    }

    /// Whether there is nothing to do, nor to say, before more bytes come.
    pub(super) fn is_at_rest(&self) -> bool {
        let has_left = self.full || self.paused || !self.slots.is_empty() || !self.out.is_empty();
        let is_ending = self.closing || self.ended;
        !has_left && !is_ending && self.mail() == 0 && matches!(self.permit, Permit::None)
    }

    /// Whether more bytes are of use now. Where the client does not read, it may be busy sending.
    pub(super) fn wants_input(&self) -> bool {
        let ahead = self.stalled
            && self.reader.waiting() < self.shared.limits.waiting_bytes
            && !self.needs_login();
        // Only a read shows that a blocked client has gone.
        let is_blocked = self.blocking.is_some() && self.reader.waiting() < BULK;
        let wants = is_blocked || !self.closing && (!self.full || ahead);
        wants && !self.ended && !self.intake.is_waiting
    }

    /// Whether everything that will ever be said is in `out`, once [`advance`](Self::advance) has
    /// nothing to do.
    pub(super) fn is_finished(&self) -> bool {
        (self.closing || (self.ended && !self.full)) && self.slots.is_empty()
    }

    /// Whether replies that are not taken hold up the commands behind them.
    pub(super) fn is_held_up(&self) -> bool {
        self.full && !self.closing && !self.has_room_for_replies(self.reader.waiting())
    }

    /// Whether the client is no user yet, and has to be one.
    pub(super) fn needs_login(&self) -> bool {
        !self.client.rights().has(Rights::LOGIN)
    }

    /// Whether a command has begun to come, and all before it is looked at.
    pub(super) fn is_unfinished(&self) -> bool {
        !self.full && self.wants_input() && self.reader.waiting() > 0
    }

    /// Whether the client has sent as much as may wait, and takes no replies.
    pub(super) fn is_overrun(&self) -> bool {
        self.stalled
            && self.is_held_up()
            && self.reader.waiting() >= self.shared.limits.waiting_bytes
    }

    /// Whether keys are being listed.
    pub(super) fn is_listing(&self) -> bool {
        matches!(self.slots.front(), Some(Slot { state: SlotState::Exclusive, .. }))
    }

    /// Whether the last byte in `out` is the last one of a reply.
    pub(super) fn is_between_replies(&self) -> bool {
        !matches!(self.slots.front(), Some(Slot { state: SlotState::Emitting(_), .. }))
    }

    /// About how many bytes the connection holds.
    pub(super) fn weight(&self) -> usize {
        let backlog = self.backlog.as_ref().map_or(0, |backlog| backlog.bytes);
        let bytes = self.reader.capacity() + self.out.capacity() + backlog + self.held;
        let bytes = bytes + self.runs.bytes + self.settings.weight() + self.mail();
        let bytes = bytes + self.timing.weight() + self.deferred.as_ref().map_or(0, |it| it.bytes);
        // Small changes are not worth counting.
        bytes / 4096 * 4096
    }

    /// Whether it keeps a turn for a large reply that is gathered.
    pub(super) fn keeps_permit(&self) -> bool {
        matches!(self.permit, Permit::Held(..)) && !self.is_gathering(self.first)
    }

    /// Lets others gather large replies: its own is gathered, and its client does not take it.
    pub(super) fn release_permit(&mut self) {
        self.permit = Permit::None;
    }

    /// Whether its client can do without a majority: it has asked for reads that may be stale.
    pub(super) fn stays_when_cut_off(&self) -> bool {
        self.settings.reads == Reads::Eventual
    }

    /// Carries out no further command, and says why.
    pub(super) fn close(&mut self, why: String) {
        self.push(Reply::Error(why.into()));
        self.closing = true;
    }

    /// Takes one answer.
    pub(super) fn finish(&mut self, finished: Finished) {
        match finished {
            Finished::Reply(slot, reply) => {
                let reply = self.resume(slot, reply);
                let (weight, protocol) = (reply.heap_bytes(), self.client.protocol());
                if let Some(slot) = self.slot(slot) {
                    // Another one than before where a `HELLO` had to wait for its password.
                    slot.protocol = protocol;
                    slot.state = SlotState::Ready(reply);
                    self.held += weight;
                }
            }
            Finished::Run(chain, result, began) => self.take_run(chain, result, began),
            Finished::Room(chain, room) => {
                if !self.runs.give_room(chain, room) {
                    self.refuse_unsent(chain);
                }
            }
            Finished::Woken => {
                self.timing.wake();
                self.wake();
            }
            Finished::Mail => self.awaits_mail = false,
            Finished::Switched(switches, gone) => self.publish_switches(&switches, gone),
            Finished::Permit(permit) => self.take_permit(permit),
            Finished::Intake(grant, asked) => self.take_intake(grant, asked),
            Finished::Operation(chain, reply, fetched) => {
                self.take_operation(chain, reply, fetched)
            }
        }
    }

    /// A command has missed its deadline. At a node that is cut off, the client is sent elsewhere.
    fn leave_if_cut_off(&mut self) {
        self.is_sent_away |= !self.stays_when_cut_off() && self.service.is_cut_off();
        self.closing |= self.is_sent_away;
    }

    /// Returns the slot with this number, unless its reply has been written.
    fn slot(&mut self, slot: u64) -> Option<&mut Slot> {
        self.slots.get_mut(slot.checked_sub(self.first)? as usize)
    }

    /// Queues the parts of a split command, or starts a command that has waited for all before it.
    /// Returns whether there was any.
    fn admit(&mut self) -> bool {
        let is_first = self.is_listing();
        let Some(exclusive) = self.exclusive.take_if(|_| is_first) else {
            return self.queue_parts();
        };
        let (slot, work) = (self.first, exclusive(Arc::clone(&self.service), self.shared()));
        self.running.push(Box::pin(async move { Finished::Reply(slot, work.await) }));
        true
    }

    /// Reads commands while there is room; whether there was any.
    fn read_commands(&mut self, end: Instant) -> bool {
        let mut any = self.admit();
        let mut read = 0_usize;
        // Taken out, so that a command's arguments can stay where they are in its buffer.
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
                Err(WireError::Http) => {
                    tracing::warn!(peer = %self.client.peer, "received an HTTP request on the Redis port");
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
        self.reader = reader;
        any
    }

    /// What the next request may measure.
    fn bounds(&self) -> Bounds {
        if self.needs_login() { Bounds::BEFORE_LOGIN } else { self.shared.limits.bounds() }
    }

    fn has_room(&self, waiting: usize) -> bool {
        let limits = &self.shared.limits;
        let exclusive = matches!(self.slots.back(), Some(Slot { state: SlotState::Exclusive, .. }));
        // A sentinel's message may have taken a slot behind the exclusive command.
        !(exclusive || self.exclusive.is_some() || self.is_listing())
            && self.runs.has_room()
            && self.backlog.is_none()
            && self.runs.len() < limits.operations
            && self.slots.len() < limits.operations
            && self.has_room_for_replies(waiting)
    }

    fn has_room_for_replies(&self, waiting: usize) -> bool {
        self.held + self.out.len() < self.max_reply_bytes(waiting)
    }

    /// How many bytes of replies may wait, where so many bytes of commands do. A client that does
    /// not read is to be able to send, so that it can come to read: when it has sent much, its
    /// commands are carried out up to a higher bound.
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

    /// Writes what is ready at the front of the queue; whether anything was.
    fn emit(&mut self) -> bool {
        let mut any = false;
        let max = self.max_reply_bytes(self.reader.waiting());
        while self.out.len() < max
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
        self.emit_mail(max) || any
    }

    /// Queues a reply that is ready.
    fn push(&mut self, reply: Reply) {
        self.held += reply.heap_bytes();
        self.queue(SlotState::Ready(reply), false);
    }

    fn queue(&mut self, state: SlotState, writes: bool) -> u64 {
        let is_pushed = matches!(state, SlotState::Ready(Reply::Pushes(_)));
        let (protocol, silent) = (self.client.protocol(), self.settings.is_silent && !is_pushed);
        self.slots.push_back(Slot { protocol, silent, writes, grant: None, state });
        self.first + (self.slots.len() as u64 - 1)
    }

    /// Gives a command its slot, and does what its row in the table says.
    fn execute(&mut self, words: &Words<'_>) {
        let is_open = |command: &Command| command.flags.needs == Rights::NONE;
        if self.needs_login() && !self.table.find(words[0]).is_some_and(is_open) {
            return self.push(NO_AUTH);
        }
        self.settings.is_silent = self.settings.replies != Replies::On;
        if self.settings.replies == Replies::SkipNext {
            self.settings.replies = Replies::On;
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
        };
        let done = if let Some(reply) = (self.table.intercept)(&mut call) {
            Ok(Action::Reply(reply))
        } else {
            let resolved = call.resolve();
            self.timing.begin(self.first + self.slots.len() as u64, self.began, &call);
            resolved.and_then(|()| (call.row.run)(&mut call))
        };
        let writes = call.command.flags.needs.has(Rights::WRITE);
        self.is_delivered &= matches!(done, Ok(Action::AfterDelivery(_)));
        match done {
            Ok(Action::AfterDelivery(change)) if self.is_delivered => {
                let (Ok(reply) | Err(reply)) = change(&mut call);
                self.push(reply);
            }
            Ok(Action::AfterDelivery(_)) if self.pipeline.sheds() => self.push(UNAVAILABLE),
            Ok(Action::AfterDelivery(change)) => self.defer(words, change),
            Ok(Action::Reply(reply)) | Err(reply) => self.push(reply),
            Ok(Action::LastReply(reply)) => {
                self.push(reply);
                self.closing = true;
            }
            Ok(Action::Run(item)) => {
                let slot = self.queue(SlotState::Executing, item.writes);
                self.enqueue(slot, item);
            }
            Ok(Action::Split(split)) => {
                let slot = self.queue(SlotState::Executing, writes);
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

/// How long a connection works before others have the thread.
pub(super) const SLICE: Duration = Duration::from_millis(2);

/// A list with more elements is written piece by piece.
const LONG: usize = 16;
