//! Sends a connection's queued commands to the cluster in groups (*runs*), and turns the results
//! into replies.
//!
//! [`Queue`] decides how commands are ordered, routed and retried. This module adds size limits and
//! I/O.
//!
//! There is one command queue per chain. On a ring or with a custom `Service`, there is instead one
//! queue per key with pending commands. A queue's `number` is its index in [`Runs::queues`].
//!
//! `PUBLISH`, `SPUBLISH`, a script, a function, and a transaction with one of these wait until the
//! connection's earlier commands for other chains are answered. So a pipeline of scripts is faster
//! if those of one chain stand together.

use super::{Connection, Finished, Permit, SlotState};
use crate::resp::Share;
use crate::resp::backend::{Failure, RunResult};
use crate::resp::budget::ReadWindow;
use crate::resp::executor::{RunOptions, Sender, Stamps};
use crate::resp::item::{self, Encoded, Item, TOO_LARGE, Then, UNAVAILABLE};
use crate::resp::large::Patience;
use crate::resp::peers::scripts::Scripts;
use crate::resp::split::{Kind, Split};
use crate::resp::wire::Protocol;
use chainring_commands::{Answer, Answers, Reply};
use chainring_model::chain::Reads;
use chainring_model::front::queue::{self, Command, Queue};
use chainring_model::internal::Rules;
use chainring_model::kv::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Maximum size of a group of commands sent together, including the known sizes of the values that
/// they read.
const RUN_BYTES: usize = 256 << 10;

/// The bytes of queued commands at which a connection stops reading further ones.
const QUEUED_BYTES: usize = 2 << 20;

/// No further part of a split command is queued once the queued commands and the values that they
/// read reach this size. Other connections then wait for only a few of the command's large values.
const PART_BYTES: usize = 4 << 20;

/// The memory of a queued command beside its bytes, if it travels alone and if it shares a run.
const OVERHEAD_ALONE: usize = 1536;
const OVERHEAD_IN_RUN: usize = 384;

/// A connection's commands that are waiting to be sent to the cluster or are in flight.
#[derive(Default)]
pub(super) struct Runs {
    /// The queue of each chain, or of each key with pending commands.
    pub(super) queues: Vec<Queue<Queued>>,
    /// The memory reserved for the replies to a queue's next request, with the index of that queue.
    rooms: Vec<(usize, Share)>,
    /// The number of commands in all queues; `bytes` is their memory.
    count: usize,
    pub(super) bytes: usize,
    /// The sum of [`Item::stored`] over all queued commands.
    stored: usize,
    /// Whether the newest command [holds up](Item::holds_up) later ones.
    is_held_up: bool,
    stamps: Stamps,
}

pub(super) struct Queued {
    pub(super) slot: u64,
    pub(super) item: Box<Item>,
    protocol: Protocol,
}

impl Command for Queued {
    fn reads(&self) -> Option<Reads> {
        self.item.reads
    }

    fn writes(&self) -> bool {
        self.item.writes
    }

    fn is_blocking_pop(&self) -> bool {
        self.item.is_blocking_pop
    }
}

impl Runs {
    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn len(&self) -> usize {
        self.count
    }

    /// Returns whether another command may be read.
    pub(super) fn has_room(&self) -> bool {
        !self.is_held_up && self.bytes < QUEUED_BYTES
    }

    /// Returns whether another part of a split command may be queued.
    pub(super) fn has_room_for_part(&self, max_items: usize) -> bool {
        self.count < max_items && self.bytes + self.stored < PART_BYTES
    }

    /// Removes the unsent per-key parts of the split command in reply slot `slot`. Returns how many
    /// were removed.
    pub(super) fn drop_unsent(&mut self, slot: u64) -> usize {
        let mut dropped = Vec::new();
        for queue in &mut self.queues {
            let start = queue.commands().partition_point(|it| it.slot < slot);
            let end = queue.commands().partition_point(|it| it.slot <= slot);
            dropped.extend(queue.withdraw(start..end));
        }
        dropped.iter().for_each(|queued| self.count_out(&queued.item));
        self.release_rooms();
        dropped.len()
    }

    /// Returns the first command of a queue.
    pub(super) fn first(&self, number: usize) -> Option<&Queued> {
        self.queues[number].commands().front()
    }

    /// Returns whether a command, or a part of it, is queued.
    pub(super) fn has_slot(&self, slot: u64) -> bool {
        self.queues.iter().flat_map(Queue::commands).any(|it| it.slot == slot)
    }

    /// Appends a command that has been counted to a queue.
    #[inline]
    pub(super) fn push(&mut self, number: usize, command: Queued) {
        if self.queues.len() <= number {
            self.queues.resize_with(number + 1, || Queue::new(Rules::default()));
        }
        self.queues[number].push(command);
    }

    /// Replaces the encoded arguments of the first command of a queue.
    pub(super) fn rewrite_first(&mut self, number: usize, bytes: Vec<u8>) {
        if let Some(first) = self.queues[number].first_mut() {
            self.bytes = self.bytes - first.item.bytes.len() + bytes.len();
            first.item.bytes = Encoded::Own(bytes);
        }
    }

    /// Keeps one copy of the first command of a queue, which is sent in `run`.
    fn share_first(&mut self, number: usize, run: &Value) {
        if let Some(first) = self.queues[number].first_mut() {
            first.item.bytes.share(run);
        }
    }

    /// Resumes a queue that was waiting to reserve memory for its replies. Returns whether the
    /// reservation succeeded.
    pub(super) fn give_room(&mut self, number: usize, room: Option<Share>) -> bool {
        self.queues[number].on_returned();
        room.map(|room| self.rooms.push((number, room))).is_some()
    }

    /// Frees the memory that is reserved for empty queues.
    pub(super) fn release_rooms(&mut self) {
        self.rooms.retain(|(number, _)| !self.queues[*number].commands().is_empty());
    }

    /// Returns the index of the queue that holds commands on `item`'s key, or else of an unused
    /// queue.
    fn queue_of_key(&mut self, item: &Item) -> usize {
        if self.is_empty() {
            self.queues.truncate(1);
        }
        let mut free = self.queues.len();
        for (number, queue) in self.queues.iter().enumerate() {
            match queue.commands().front() {
                Some(first) if first.item.key == item.key => return number,
                Some(_) => {}
                None => free = free.min(number),
            }
        }
        free
    }

    /// Returns the slot of the first command for `chain` that may publish, and is behind an
    /// unanswered command for another chain. Its message may announce that command's write.
    fn first_held_message(&self, chain: usize) -> Option<u64> {
        let others = self.queues.iter().enumerate().filter(|(other, _)| *other != chain);
        let oldest = others.filter_map(|(_, it)| Some(it.commands().front()?.slot)).min()?;
        let is_held = |it: &&Queued| it.slot > oldest && it.item.may_publish;
        self.queues[chain].commands().iter().find(is_held).map(|it| it.slot)
    }

    fn count_in(&mut self, item: &Item) {
        self.count += 1;
        self.bytes += item.memory();
        self.stored += item.stored;
    }

    fn count_out(&mut self, item: &Item) {
        self.count -= 1;
        self.bytes -= item.memory();
        self.stored -= item.stored;
        self.is_held_up &= !item.holds_up();
    }
}

/// Returns the next group of commands to send from `queue`. They all precede reply slot `before`,
/// and share the same user and RESP version.
fn next_run(queue: &Queue<Queued>, before: u64, map: u32) -> Option<(queue::Run, RunOptions<'_>)> {
    let first = queue.commands().front().filter(|first| first.slot < before)?;
    let (mut user, mut bytes) = (None, 0);
    // The size of a missing script is not known, so only the first command may bring one.
    let is_counted = |it: &Value| !Scripts::is_missing(it) || first.item.scripts().contains(it);
    let run = queue.next_run(|next @ Queued { slot, item, protocol }| {
        let its = item.inner.as_ref().and_then(|inner| inner.0.as_ref());
        let fits = std::ptr::eq(next, first)
            || bytes + item.size() + item.stored <= RUN_BYTES
                && !first.item.is_large
                && item.operation.is_none()
                && item.scripts().iter().all(is_counted)
                && *slot < before
                && *protocol == first.protocol
                && user.zip(its).is_none_or(|(user, its)| Arc::ptr_eq(user, its));
        if fits {
            (user, bytes) = (user.or(its), bytes + item.bytes.len() + item.stored);
        }
        fits
    })?;
    let queue::Run { reads, is_persistent, .. } = run;
    let (resp3, user) = (first.protocol == Protocol::Resp3, user.map(|user| &**user));
    let (is_brief, key) = (!first.item.is_large, first.item.key.as_ref());
    let needs_route = false;
    Some((run, RunOptions { resp3, reads, is_persistent, is_brief, key, user, map, needs_route }))
}

impl Connection {
    /// Estimates the memory that the queued commands use beside their bytes.
    pub(super) fn overhead_of_commands(&self) -> usize {
        let each = if self.shared.mode.sends_by_key() { OVERHEAD_ALONE } else { OVERHEAD_IN_RUN };
        self.runs.len() * each
    }

    /// Estimates the memory of the commands that wait only for the cluster. It is capped, since
    /// large commands have their own [back-pressure](super::intake).
    pub(in crate::resp) fn weight_of_commands(&self) -> usize {
        if self.stalled || self.blocking.is_some() {
            return 0;
        }
        let unparsed = if self.full { self.reader.capacity() } else { 0 };
        (self.runs.bytes + self.overhead_of_commands() + unparsed).min(QUEUED_BYTES) / 4096 * 4096
    }

    /// Returns whether the connection takes no further command until its earlier ones have ended,
    /// because all connections together have queued too much.
    pub(super) fn is_throttled(&self) -> bool {
        !self.runs.is_empty() && self.shared.budget.is_crowded()
    }

    /// Queues a command, or one part of a split command. The reply goes to `slot`.
    pub(super) fn enqueue(&mut self, slot: u64, mut item: Box<Item>) {
        let number = if self.shared.mode.sends_by_key() {
            self.runs.queue_of_key(&item)
        } else {
            item.chain
        };
        self.prepare_to_block(&item);
        if let Some(tracking) = &self.settings.tracking {
            tracking.prepare(slot, &mut item);
        }
        let (runs, protocol) = (&mut self.runs, self.client.protocol());
        let last = runs.queues.get(number).and_then(|queue| queue.commands().back());
        if let ([script], Some(last)) = (item.scripts(), last) {
            item.shares_scripts = self.shared.mode.is_chains()
                && last.item.scripts().iter().any(|it| it.as_ptr() == script.as_ptr());
        }
        runs.count_in(&item);
        runs.is_held_up = item.holds_up();
        // A part is made after its command was read, so it is placed by the map of this moment.
        if matches!(item.then, Then::Part(_)) && self.routing.map().active().len() > 1 {
            return self.requeue(Queued { slot, item, protocol });
        }
        runs.push(number, Queued { slot, item, protocol });
    }

    /// Sends the next group of commands from each queue that has no request in flight. Returns
    /// whether it sent anything.
    pub(super) fn send_runs(&mut self) -> bool {
        let is_rerouted = !self.routing.may_send() && {
            self.reroute();
            self.routing.may_send()
        };
        if self.runs.is_empty() || !self.routing.may_send() {
            return is_rerouted;
        }
        let before = self.awaits_permit().unwrap_or(u64::MAX).min(self.first_unconfirmed());
        // Send the oldest command even if the reply buffer is full, since the buffered replies may
        // be waiting for its reply.
        let has_room = self.has_room_for_replies(self.reader.waiting());
        let before = if has_room { before } else { before.min(self.first + 1) };
        let mut any = is_rerouted;
        // Limit concurrent reads on a ring, where each key is a separate request that may return a
        // large value.
        let width = if self.shared.mode.sends_by_key() { self.window.width() } else { usize::MAX };
        let mut reading = self.runs.queues.iter().filter(|queue| queue.is_reading()).count();
        let spans_chains = self.runs.queues.len() > 1 && self.shared.mode.is_chains();
        for number in 0..self.runs.queues.len() {
            let held = if spans_chains { self.runs.first_held_message(number) } else { None };
            let before = held.map_or(before, |held| held.min(before));
            if self.send_run(number, before, reading < width) {
                (any, reading) =
                    (true, reading + usize::from(self.runs.queues[number].is_reading()));
            }
        }
        any
    }

    fn send_run(&mut self, number: usize, before: u64, may_read: bool) -> bool {
        let room = self.runs.rooms.iter().position(|(of, _)| *of == number);
        let room = room.map(|index| self.runs.rooms.swap_remove(index).1);
        let queue = &self.runs.queues[number];
        let may_leave =
            |options: &RunOptions| may_read || room.is_some() || options.reads.is_none();
        let next = next_run(queue, before, self.routing.map().number);
        let Some((run, options)) = next.filter(|(_, it)| may_leave(it)) else { return false };
        if self.pipeline.sheds() {
            self.refuse_unsent(number);
            return true;
        }
        let items = queue.commands().range(..run.count).map(|queued| &*queued.item);
        // On a ring each command moves the whole value, however short its reply is.
        let register = options.key.zip(self.shared.mode.executor());
        let moved = register.map_or(0, |(key, executor)| executor.node().size_hint(key));
        let stored = moved.max(items.clone().map(|item| item.stored).sum());
        // A chain's reads are mostly local, so only their memory counts.
        let free = if self.shared.mode.is_chains() { ReadWindow::LARGE } else { 0 };
        let expects = self.window.expects().max(Some(stored).filter(|stored| *stored > free));
        let mut scripts: Vec<Value> = Vec::new();
        for script in items.clone().flat_map(Item::scripts) {
            if !scripts.iter().any(|known| known.as_ptr() == script.as_ptr()) {
                scripts.push(script.clone());
            }
        }
        let (is_logged, began) = (options.reads.is_none(), self.began);
        let (room, deadline) = (room.filter(|_| !is_logged), self.service.deadline());
        let chain = if self.shared.mode.is_chains() { number } else { 0 };
        if let Some(executor) = self.shared.mode.executor().filter(|_| !options.is_brief) {
            let items = &mut items.map(|item| &item.bytes[..]);
            let request = executor.request(chain, options, items, scripts, &mut self.runs.stamps);
            let (shared, executor) = (Arc::clone(&self.shared), executor.clone());
            self.runs.share_first(number, &request.bytes);
            let patience = match self.blocking.as_ref().filter(|_| run.is_persistent) {
                Some(it) => Patience::Blocking {
                    turn: it.abandoned(Duration::ZERO),
                    result: it.abandoned(deadline),
                },
                None if is_logged => Patience::Write(deadline),
                None => Patience::Read,
            };
            self.running.push_operation(Box::pin(async move {
                let result = shared
                    .large
                    .run(&shared.budget, &executor, request, stored, began, patience)
                    .await;
                Finished::Run(number, result, began)
            }));
        } else if let Some(bytes) = expects.filter(|_| !is_logged && room.is_none()) {
            // Reserve memory first, so that only a few reads with large replies are in flight.
            let (shared, has_permit) =
                (Arc::clone(&self.shared), matches!(self.permit, Permit::Held(..)));
            self.running.push(Box::pin(async move {
                Finished::Room(number, shared.budget.room(bytes, has_permit).await)
            }));
        } else if let Some(executor) = self.shared.mode.executor() {
            let items = &mut items.map(|item| &item.bytes[..]);
            let request = executor.request(chain, options, items, scripts, &mut self.runs.stamps);
            self.runs.share_first(number, &request.bytes);
            let is_lone = self.runs.len() == 1 && self.reader.waiting() == 0;
            let result = executor.submit(request, Some(Sender { client: &self.client, is_lone }));
            let blocking = self.blocking.as_ref().filter(|_| run.is_persistent);
            let abandoned = blocking.map(|blocking| blocking.abandoned(deadline));
            self.running.push_operation(Box::pin(async move {
                let result = match abandoned {
                    None => result.await,
                    Some(abandoned) => tokio::select! {
                        biased;
                        result = result => result,
                        () = abandoned => Err(Failure::Unknown),
                    },
                };
                room.into_iter().for_each(|room| room.leave(result.is_ok(), deadline));
                Finished::Run(number, result, began)
            }));
        } else if let Some(operation) = &queue.commands()[0].item.operation {
            let result = operation.start();
            self.running.push_operation(Box::pin(async move {
                let result = result.await;
                room.into_iter().for_each(|room| room.leave(result.is_ok(), deadline));
                match result {
                    Ok((reply, fetched)) => Finished::Operation(number, reply, fetched),
                    Err(failure) => Finished::Run(number, Err(failure), began),
                }
            }));
        }
        self.runs.queues[number].on_sent(run);
        true
    }

    /// Handles the result of the group of commands that was sent from a queue at `began`.
    pub(super) fn take_run(&mut self, number: usize, result: RunResult, began: Instant) {
        let answers = match result {
            Ok(answers) => answers,
            Err(failure) => return self.fail_run(number, failure, began),
        };
        for answer in Answers::new(&answers).take(self.runs.queues[number].on_returned()) {
            if let Answer::Moved(map) = answer {
                return self.take_moved(number, map);
            }
            self.pipeline.has_progressed = true;
            if !matches!(answer, Answer::Reply(_)) && self.note_refusal(number, &answer) {
                break;
            }
            // A blocking command that keeps waiting counts as blocked, regardless of the replica's
            // answer.
            let kind = match &answer {
                _ if self.goes_on_waiting(number, &answer) => {
                    self.end_refusal(number);
                    queue::Answer::Blocked
                }
                Answer::Reply(_) | Answer::Watched(_) | Answer::Blocked(_) => queue::Answer::Reply,
                Answer::NeedsWrite => queue::Answer::NeedsWrite,
                _ => queue::Answer::TooLarge,
            };
            let Some(command) = self.runs.queues[number].on_answer(kind) else { break };
            let reply = match answer {
                Answer::Reply(bytes) => {
                    if bytes.starts_with(b"-") && command.item.runs_lua() {
                        self.timing.note_script_error(command.slot);
                    }
                    self.window.note(bytes.len(), self.shared.limits.operations);
                    let mut reply = item::reply(&answers, bytes);
                    if let (Reply::Error(text), Some(executor)) =
                        (&mut reply, self.shared.mode.executor())
                    {
                        executor.explain(text);
                    }
                    reply
                }
                Answer::Watched(versions) => {
                    if let Then::Watch(db, keys) = &command.item.then {
                        self.settings.transaction.watch(*db, keys, versions);
                    }
                    Reply::OK
                }
                Answer::Blocked(blocked) => Reply::encoded(blocked.on_timeout),
                _ => return self.split(number, command),
            };
            self.answer(command, reply);
        }
    }

    /// Learns from a command that was not executed. Returns whether it stays first in its queue, to
    /// be sent again as a large one.
    fn note_refusal(&mut self, number: usize, answer: &Answer) -> bool {
        let executor = self.shared.mode.executor().filter(|it| it.level().carries_limits());
        let Some((executor, Queued { item, .. })) =
            executor.zip(self.runs.queues[number].first_mut())
        else {
            return false;
        };
        if *answer == Answer::NeedsWrite {
            item.scripts().iter().for_each(|script| executor.scripts().note_write(script));
            if item.calls_function {
                executor.scripts().note_function_write(item.name_hash);
            }
        }
        // Another client has taken the large element, or a long read has turned out to write.
        item.is_large &= !matches!(answer, Answer::Blocked(_) | Answer::NeedsWrite);
        *answer == Answer::TooLarge && !std::mem::replace(&mut item.is_large, true)
    }

    fn fail_run(&mut self, number: usize, failure: Failure, began: Instant) {
        let is_late = failure != Failure::TooLarge;
        if is_late && self.runs.queues[number].is_reading() && self.shared.mode.sends_by_key() {
            self.window.note_failure();
        }
        if let (Failure::Unknown, Some(tracking)) = (failure, &mut self.settings.tracking) {
            tracking.on_unknown_write();
        }
        for (command, failure) in self.runs.queues[number].on_failure(failure) {
            self.answer(command, item::failed(failure, true));
        }
        if is_late && self.note_failure(began) {
            self.refuse_unsent(number);
            self.leave_if_cut_off();
        }
    }

    /// Handles the reply to a single operation, which has read `fetched` bytes.
    pub(super) fn take_operation(&mut self, number: usize, reply: Reply, fetched: usize) {
        self.pipeline.has_progressed = true;
        self.window.note(fetched, self.shared.limits.operations);
        self.runs.queues[number].on_returned();
        if let Some(command) = self.runs.queues[number].on_answer(queue::Answer::Reply) {
            self.answer(command, reply);
        }
    }

    /// Records the reply to a command that has been removed from its queue.
    pub(super) fn answer(&mut self, Queued { slot, item, .. }: Queued, reply: Reply) {
        self.runs.count_out(&item);
        match (item.then, &reply) {
            (Then::Part(index), _) => {
                let limit = self.shared.limits.reply_bytes;
                return self.update_tally(slot, |tally| tally.take(index, reply, limit));
            }
            (Then::Watch(..), Reply::Error(_)) => self.settings.transaction.fail_watch(),
            // `EXEC` returns an array only if the transaction, including its `SELECT`, was
            // executed.
            (Then::Select(db), _)
                if matches!(reply.as_encoded(), Some([b'*', b'0'..=b'9', ..])) =>
            {
                self.settings.select(&self.client, db);
            }
            (Then::Feed(moves), Reply::Encoded(..)) => return self.feed(moves, slot, reply),
            (Then::Block(..), _) => self.blocking = None,
            _ => {}
        }
        self.held += reply.heap_bytes();
        if let Some(slot) = self.slot(slot) {
            (slot.state, slot.grant) = (SlotState::Ready(reply), None);
        }
    }

    /// Refuses all commands of a queue that are not in flight.
    pub(super) fn refuse_unsent(&mut self, number: usize) {
        let queue = &mut self.runs.queues[number];
        for command in queue.withdraw(0..queue.commands().len()) {
            self.answer(command, UNAVAILABLE);
        }
    }

    /// Splits an oversized command by key, or refuses it if it cannot be split.
    fn split(&mut self, number: usize, command: Queued) {
        let item = &command.item;
        let Then::Split(spec, db, keys) = &item.then else {
            return self.answer(command, TOO_LARGE);
        };
        let parts = keys.iter().map(|key| (key.clone(), None)).collect();
        let reads = item.reads.unwrap_or_default();
        let Some(split) =
            Kind::of(spec).and_then(|kind| Split::new(&self.shared.mode, kind, *db, reads, parts))
        else {
            return self.answer(command, TOO_LARGE);
        };
        let parts = self.replace_by_parts(&command, split);
        self.runs.queues[number].push_parts(parts);
    }

    /// Makes all parts of a command that has left its queue. They are queued at once, since they
    /// must precede the later commands that are queued already.
    pub(super) fn replace_by_parts(&mut self, command: &Queued, split: Split) -> Vec<Queued> {
        let Queued { slot, ref item, protocol } = *command;
        self.runs.count_out(item);
        let parts = self.gather(slot, split).inspect(|item| self.runs.count_in(item));
        parts.map(|item| Queued { slot, item: Box::new(item), protocol }).collect()
    }
}
