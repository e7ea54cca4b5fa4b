//! From commands to runs, and from answers to replies.
//!
//! A connection has a queue of commands for each chain, and sends what is in it as one run. The
//! next run waits for the answers. So the commands of a connection take effect in the order in
//! which they were sent, across all keys of a chain. A run's answers may cover only its first
//! commands: the others were not executed, and go again.
//!
//! On a ring there is a queue for each key that has commands, so the order holds for each key. The
//! number of that queue stands where the number of a chain does. The same goes for a user's own
//! service, whose runs are single operations.
//!
//! Reads at the front of a queue go to a replica as a run of their own. From the first write on,
//! everything goes through the log.

use super::{Connection, Finished, Permit, SlotState};
use crate::resp::Share;
use crate::resp::chains::{Failure, RunOptions, RunResult, Stamps};
use crate::resp::item::{self, Item, TOO_LARGE, Then};
use crate::resp::split::{Kind, Split};
use crate::resp::wire::Protocol;
use chainring_commands::{Answer, Answers, Reply};
use chainring_model::kv::Value;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

/// After how many bytes of commands, or of values that they are known to read, a run takes no more.
const RUN_BYTES: usize = 256 << 10;

/// After how many bytes of commands in its queues a connection reads no further one.
const QUEUED_BYTES: usize = 2 << 20;

/// After how many bytes of commands and stored values the queues take no further part of a split
/// command. So other connections wait behind a few large values, and not behind all of them.
const PART_BYTES: usize = 4 << 20;

/// The commands of a connection that wait for their chains.
#[derive(Default)]
pub(super) struct Runs {
    /// By chain.
    queues: Vec<Queue>,
    /// How many commands are in all of them, and how many bytes.
    count: usize,
    pub(super) bytes: usize,
    /// The sum of their [`Item::stored`].
    stored: usize,
    /// Whether the last one [holds up](Item::holds_up) those behind it.
    is_held_up: bool,
    stamps: Stamps,
}

#[derive(Default)]
struct Queue {
    commands: VecDeque<Queued>,
    /// How many of the first ones are in a run, or wait to be tried again.
    in_flight: usize,
    /// Whether that run goes through the log.
    is_logged: bool,
    /// Room for the answers of the next run.
    room: Option<Share>,
}

pub(super) struct Queued {
    pub(super) slot: u64,
    pub(super) item: Item,
    protocol: Protocol,
    /// Whether a replica has said that its next try has to go through the log.
    needs_write: bool,
    /// Whether it is a pop behind other waiters, which must not follow a write through the log.
    reads_first: bool,
}

impl Runs {
    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn len(&self) -> usize {
        self.count
    }

    /// Whether another command may be read.
    pub(super) fn has_room(&self) -> bool {
        !self.is_held_up && self.bytes < QUEUED_BYTES
    }

    /// Whether another part of a split command may be queued.
    pub(super) fn has_room_for_part(&self, max_items: usize) -> bool {
        self.count < max_items && self.bytes + self.stored < PART_BYTES
    }

    /// Removes the parts of the command in a slot that are not in flight. Returns their number.
    pub(super) fn drop_unsent(&mut self, slot: u64) -> usize {
        let mut dropped = Vec::new();
        for Queue { commands, in_flight, room, .. } in &mut self.queues {
            let start = commands.partition_point(|it| it.slot < slot).max(*in_flight);
            let end = commands.partition_point(|it| it.slot <= slot).max(start);
            dropped.extend(commands.drain(start..end));
            room.take_if(|_| commands.is_empty());
        }
        dropped.iter().for_each(|queued| self.count_out(&queued.item));
        dropped.len()
    }

    /// Returns the first command of a chain.
    pub(super) fn first(&self, chain: usize) -> Option<&Queued> {
        self.queues[chain].commands.front()
    }

    /// The first command of a chain is not to be sent until it is [released](Self::release).
    pub(super) fn hold(&mut self, chain: usize, bytes: Option<Vec<u8>>) {
        let queue = &mut self.queues[chain];
        queue.in_flight = 1;
        if let (Some(first), Some(bytes)) = (queue.commands.front_mut(), bytes) {
            self.bytes = self.bytes - first.item.bytes.len() + bytes.len();
            first.item.bytes = bytes;
        }
    }

    pub(super) fn release(&mut self, chain: usize) {
        self.queues[chain].in_flight = 0;
    }

    /// The next try of the first command of a chain goes through the log.
    pub(super) fn skip_read(&mut self, chain: usize) {
        if let Some(first) = self.queues[chain].commands.front_mut() {
            first.needs_write = true;
        }
    }

    /// The next run of a chain has waited for room for its answers. Whether it has got any.
    pub(super) fn give_room(&mut self, chain: usize, room: Option<Share>) -> bool {
        let queue = &mut self.queues[chain];
        (queue.in_flight, queue.room) = (0, room);
        queue.room.is_some()
    }

    /// On a ring: the queue that has the commands of an item's key, or else a free one.
    fn queue_of_key(&mut self, item: &Item) -> usize {
        if self.is_empty() {
            self.queues.truncate(1);
        }
        let mut free = self.queues.len();
        for (number, queue) in self.queues.iter().enumerate() {
            match queue.commands.front() {
                Some(first) if first.item.key == item.key => return number,
                Some(_) => {}
                None => free = free.min(number),
            }
        }
        free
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
    }

    fn pop(&mut self, chain: usize) -> Option<Queued> {
        let first = self.queues[chain].commands.pop_front()?;
        self.count_out(&first.item);
        self.is_held_up &= !first.item.holds_up();
        Some(first)
    }
}

impl Queue {
    /// How many of its first commands make the next run, and in which manner.
    fn next_run(&self, before: u64) -> Option<(usize, RunOptions<'_>)> {
        let first = self.commands.front().filter(|it| self.in_flight == 0 && it.slot < before)?;
        let reads = first.item.reads.filter(|_| !first.needs_write);
        let (mut user, mut bytes, mut count) = (None, 0, 0);
        for Queued { slot, item, protocol, reads_first, .. } in &self.commands {
            let its = item.inner.as_ref().and_then(|inner| inner.0.as_ref());
            let fits = bytes + item.size() + item.stored <= RUN_BYTES
                && item.operation.is_none()
                && *slot < before
                && *protocol == first.protocol
                && (if reads.is_none() { !reads_first } else { item.reads == reads })
                && user.zip(its).is_none_or(|(user, its)| Arc::ptr_eq(user, its));
            if count > 0 && !fits {
                break;
            }
            (user, bytes, count) =
                (user.or(its), bytes + item.bytes.len() + item.stored, count + 1);
        }
        let (resp3, user) = (first.protocol == Protocol::Resp3, user.map(|user| &**user));
        Some((count, RunOptions { resp3, reads, key: first.item.key.as_ref(), user }))
    }
}

impl Connection {
    /// Queues the command in a slot, or a part of it, for its chain.
    pub(super) fn enqueue(&mut self, slot: u64, mut item: Item) {
        if self.shared.chains.is_none() {
            item.chain = self.runs.queue_of_key(&item);
        }
        let reads_first = self.prepare_to_block(&item);
        let (runs, protocol) = (&mut self.runs, self.client.protocol());
        if runs.queues.len() <= item.chain {
            runs.queues.resize_with(item.chain + 1, Queue::default);
        }
        runs.count_in(&item);
        runs.is_held_up = item.holds_up();
        let commands = &mut runs.queues[item.chain].commands;
        commands.push_back(Queued { slot, item, protocol, needs_write: false, reads_first });
    }

    /// Sends a run to each chain that has none under way; whether there was any.
    pub(super) fn send_runs(&mut self) -> bool {
        if self.runs.is_empty() {
            return false;
        }
        let before = self.awaits_permit().unwrap_or(u64::MAX);
        // The first command in line is sent in any case: replies that wait may wait for it.
        let has_room = self.has_room_for_replies(self.reader.waiting());
        let before = if has_room { before } else { before.min(self.first + 1) };
        let mut any = false;
        // Each key of a ring has a run of its own, and any of them may bring a large value.
        let width = if self.shared.chains.is_none() { self.window.width() } else { usize::MAX };
        let is_reading = |queue: &Queue| queue.in_flight > 0 && !queue.is_logged;
        let mut reading = self.runs.queues.iter().filter(|queue| is_reading(queue)).count();
        for chain in 0..self.runs.queues.len() {
            if self.send_run(chain, before, reading < width) {
                (any, reading) =
                    (true, reading + usize::from(is_reading(&self.runs.queues[chain])));
            }
        }
        any
    }

    fn send_run(&mut self, chain: usize, before: u64, may_read: bool) -> bool {
        let room = self.runs.queues[chain].room.take();
        let queue = &self.runs.queues[chain];
        let may_leave =
            |options: &RunOptions| may_read || room.is_some() || options.reads.is_none();
        let Some((count, options)) = queue.next_run(before).filter(|(_, it)| may_leave(it)) else {
            return false;
        };
        if self.pipeline.sheds() {
            self.fail(chain, usize::MAX, Failure::Unavailable);
            return true;
        }
        let items = queue.commands.range(..count).map(|queued| &queued.item);
        let stored: usize = items.clone().map(|item| item.stored).sum();
        let expects = self.window.expects().max(Some(stored).filter(|stored| *stored > 0));
        let mut scripts: Vec<Value> = Vec::new();
        for script in items.clone().flat_map(Item::scripts) {
            if !scripts.iter().any(|known| known.as_ptr() == script.as_ptr()) {
                scripts.push(script.clone());
            }
        }
        let (is_logged, began) = (options.reads.is_none(), self.began);
        let (room, deadline) = (room.filter(|_| !is_logged), self.service.deadline());
        if let Some(bytes) = expects.filter(|_| !is_logged && room.is_none()) {
            // Large answers are asked for a few at a time.
            let (shared, has_permit) =
                (Arc::clone(&self.shared), matches!(self.permit, Permit::Held(..)));
            self.running.push(Box::pin(async move {
                Finished::Room(chain, shared.budget.room(bytes, has_permit).await)
            }));
        } else if let Some(chains) = self.shared.executor() {
            let of = if self.shared.ring.is_some() { 0 } else { chain };
            let items = &mut items.map(|item| &item.bytes[..]);
            let result = chains.send(of, options, items, scripts, &mut self.runs.stamps);
            self.running.push_operation(Box::pin(async move {
                let result = result.await;
                room.into_iter().for_each(|room| room.leave(result.is_ok(), deadline));
                Finished::Run(chain, result, began)
            }));
        } else if let Some(operation) = &queue.commands[0].item.operation {
            let result = operation.start();
            self.running.push_operation(Box::pin(async move {
                let result = result.await;
                room.into_iter().for_each(|room| room.leave(result.is_ok(), deadline));
                match result {
                    Ok((reply, fetched)) => Finished::Operation(chain, reply, fetched),
                    Err(failure) => Finished::Run(chain, Err(failure), began),
                }
            }));
        }
        let queue = &mut self.runs.queues[chain];
        (queue.in_flight, queue.is_logged) = (count, is_logged);
        true
    }

    /// Takes what has become of the run of a chain, which was sent then.
    pub(super) fn take_run(&mut self, chain: usize, result: RunResult, began: Instant) {
        let count = std::mem::take(&mut self.runs.queues[chain].in_flight);
        let answers = match result {
            Ok(answers) => answers,
            Err(Failure::TooLarge) => return self.fail(chain, 1, Failure::TooLarge),
            Err(failure) => {
                if !self.runs.queues[chain].is_logged && self.shared.chains.is_none() {
                    self.window.note_failure();
                }
                self.fail(chain, count, failure);
                if self.note_failure(began) {
                    self.fail(chain, usize::MAX, Failure::Unavailable);
                    self.leave_if_cut_off();
                }
                return;
            }
        };
        self.pipeline.has_progressed = true;
        for answer in Answers::new(&answers).take(count) {
            let queue = &mut self.runs.queues[chain];
            let Some(first) = queue.commands.front_mut() else { break };
            let was_forced = std::mem::take(&mut first.needs_write);
            match answer {
                Answer::Reply(bytes) => {
                    if bytes.starts_with(b"-") && !first.item.scripts().is_empty() {
                        self.timing.note_script_error(first.slot);
                    }
                    self.window.note(bytes.len(), self.shared.limits.operations);
                    if !self.keeps_blocking(chain, bytes) {
                        self.answer(chain, item::reply(&answers, bytes));
                    }
                }
                Answer::NeedsWrite => {
                    if !(matches!(first.item.then, Then::Block(..)) && self.lets_others_try()) {
                        self.runs.skip_read(chain);
                    }
                }
                Answer::Watched(versions) => {
                    if let Then::Watch(db, keys) = &first.item.then {
                        self.settings.transaction.watch(*db, keys, versions);
                    }
                    self.answer(chain, Reply::OK);
                }
                Answer::Blocked(blocked) => self.block(chain, &blocked),
                // A read may return more than an entry holds: it is the first of the next run.
                _ if queue.is_logged && first.item.reads.is_some() && !was_forced => {}
                _ => self.split(chain),
            }
        }
    }

    /// Takes the reply to an operation, for which so many bytes were read.
    pub(super) fn take_operation(&mut self, chain: usize, reply: Reply, fetched: usize) {
        self.runs.release(chain);
        self.pipeline.has_progressed = true;
        self.window.note(fetched, self.shared.limits.operations);
        self.answer(chain, reply);
    }

    /// The first command of a chain has its reply.
    pub(super) fn answer(&mut self, chain: usize, reply: Reply) {
        let Some(Queued { slot, item, .. }) = self.runs.pop(chain) else { return };
        match (item.then, &reply) {
            (Then::Part(index), _) => {
                let limit = self.shared.limits.reply_bytes;
                return self.update_tally(slot, |tally| tally.take(index, reply, limit));
            }
            (Then::Watch(..), Reply::Error(_)) => self.settings.transaction.fail_watch(),
            // Only a transaction that has run has an array of replies.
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

    /// The first commands of a chain have failed.
    pub(super) fn fail(&mut self, chain: usize, count: usize, failure: Failure) {
        for _ in 0..count {
            let Some(first) = self.runs.queues[chain].commands.front() else { break };
            self.answer(chain, item::failed(failure, first.item.writes));
        }
    }

    /// The first command of a chain is too large as a whole: it is split by keys, or refused.
    fn split(&mut self, chain: usize) {
        let Some(&Queued { slot, ref item, protocol, .. }) =
            self.runs.queues[chain].commands.front()
        else {
            return;
        };
        let split = if let Then::Split(spec, db, keys) = &item.then
            && let Some((chains, kind)) = self.shared.executor().zip(Kind::of(spec.name()))
        {
            let parts = keys.iter().map(|key| (key.clone(), None)).collect();
            Split::new(chains, kind, *db, item.reads.unwrap_or_default(), parts)
        } else {
            return self.answer(chain, TOO_LARGE);
        };
        self.runs.pop(chain);
        // All parts take the command's place at once, since later commands are queued already.
        let later = std::mem::take(&mut self.runs.queues[chain].commands);
        for item in self.gather(slot, split) {
            self.runs.count_in(&item);
            let part = Queued { slot, item, protocol, needs_write: false, reads_first: false };
            self.runs.queues[chain].commands.push_back(part);
        }
        self.runs.queues[chain].commands.extend(later);
    }
}
