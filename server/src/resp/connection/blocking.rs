//! Timers and wake-ups for a blocking command, which stays parked in its queue between attempts.
//!
//! Each attempt starts as a read, so a client blocked on an empty list causes no writes. An attempt
//! that fails has popped nothing, and ends the command. Once a pop is submitted to the log, its
//! result is awaited for as long as the client stays connected.
//!
//! If an attempt's initial read finds an element for which other clients of the node have waited
//! longer, those clients retry first. The client that is first in line skips the read when a write
//! wakes it.

use super::{Connection, Finished};
use crate::resp::backend::encoded;
use crate::resp::client::Client;
use crate::resp::events::{Moves, Purpose, Unblock, Waiter};
use crate::resp::item::{Item, Then};
use crate::resp::users::{Refusal, Rights};
use chainring_commands::{Answer, Fact, Reply, main_row};
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// The retry interval of a blocking command when a member reports writes to its keys.
const INTERVAL: Duration = Duration::from_secs(1);

/// The same for a worker of a consumer group that an earlier worker will wake.
const LATER_INTERVAL: Duration = Duration::from_secs(10);

/// The retry interval of a blocking command when no member with a lease reports such writes.
const POLL: Duration = Duration::from_millis(100);

/// Maximum number of consecutive times that a blocking command yields to earlier waiters. If an
/// element remains after that, those waiters are waiting for a different key or data type.
const TURNS: u8 = 3;

const UNBLOCKED: Reply = Reply::error("UNBLOCKED client unblocked via CLIENT UNBLOCK");

/// The blocking command of a connection.
pub(super) struct Blocking {
    waiter: Waiter,
    chain: usize,
    db: u8,
    /// Whether the command keeps waiting when its key changes type, as in Redis. False for a move
    /// such as `BLMOVE`, where `WRONGTYPE` may refer to the destination. Also false for a multi-key
    /// command, where every attempt would fail at the changed key and never reach the others.
    outlasts_types: bool,
    /// The command's deadline, if any, and the reply to send on timeout. Set when an attempt first
    /// finds no data.
    end: Option<(Option<Instant>, Reply)>,
    /// Whether the client has closed its side of the connection.
    has_ended: watch::Sender<bool>,
    /// How many times the command has yielded to earlier waiters since it last found no data.
    turns: u8,
    /// Whether its time was up when an attempt began.
    has_tried_late: bool,
}

impl Blocking {
    /// Returns a future that completes `deadline` after the client has closed its side of the
    /// connection. A client that only stopped sending can still read a reply until then.
    pub(super) fn abandoned(&self, deadline: Duration) -> BoxFuture<'static, ()> {
        let mut has_ended = self.has_ended.subscribe();
        Box::pin(async move {
            let _ = has_ended.wait_for(|it| *it).await; // the sender outlives each attempt
            if !deadline.is_zero() {
                sleep(deadline).await;
            }
        })
    }
}

impl Connection {
    /// Registers a blocking command as a waiter before its first attempt, so that it misses no
    /// write.
    pub(super) fn prepare_to_block(&mut self, item: &Item) {
        let (Then::Block(spec, db, keys), Some(executor)) = (&item.then, self.shared.mode.chains())
        else {
            return;
        };
        let is_move = spec.has(Fact::BlockingMove);
        let purpose = if spec.has(Fact::ReadsInGroup) {
            Purpose::ReadInGroup(item.name_hash)
        } else if spec.has(Fact::ReadsStreams) {
            Purpose::Read
        } else {
            Purpose::Pop
        };
        // A move such as `BLMOVE` waits only on its source key, not on its destination.
        let mut rows: Vec<_> = keys.iter().map(|key| main_row(*db, key)).collect();
        let destination = rows.pop_if(|_| is_move);
        let waiter =
            executor.events().waiters.enter(self.client.number, rows, purpose, destination);
        self.blocking = Some(Blocking {
            waiter,
            chain: item.chain,
            db: *db,
            outlasts_types: !is_move
                && !spec.has(Fact::ReadsInGroup)
                && keys.iter().all(|key| *key == keys[0]),
            end: None,
            has_ended: watch::Sender::new(self.ended),
            turns: 0,
            has_tried_late: false,
        });
    }

    /// Delays the reply to a list push until blocked moves (such as `BLMOVE`) have moved the
    /// element. A client that learns of the push then finds the element in the destination list, as
    /// in Redis.
    pub(super) fn feed(&mut self, moves: Moves, slot: u64, reply: Reply) {
        self.running.push(Box::pin(async move {
            // A client that is stuck must not hold up others.
            let _ = timeout(INTERVAL, moves.made()).await;
            Finished::Reply(slot, reply)
        }));
    }

    /// Returns whether the first command queued for `chain` stays blocked after `answer`, and if so
    /// schedules its wake-up.
    pub(super) fn goes_on_waiting(&mut self, chain: usize, answer: &Answer<'_>) -> bool {
        let (Some(blocking), Some(executor)) = (&mut self.blocking, self.shared.mode.chains())
        else {
            return false;
        };
        if !self.runs.first(chain).is_some_and(|it| matches!(it.item.then, Then::Block(..))) {
            return false;
        }
        let outlasts_types = blocking.outlasts_types && blocking.end.is_some();
        match answer {
            Answer::NeedsWrite if blocking.turns < TURNS && blocking.waiter.is_behind() => {
                blocking.turns += 1;
                let turn = blocking.waiter.turn();
                self.wake_after(INTERVAL, turn);
                return true;
            }
            Answer::Blocked(blocked) => {
                let (now, timeout) = (Instant::now(), Duration::from_millis(blocked.timeout_ms));
                let end = now.checked_add(timeout).filter(|end| *end > now);
                blocking.end.get_or_insert_with(|| (end, Reply::encoded(blocked.on_timeout)));
                if let Some(words) = &blocked.words {
                    let bytes = encoded(|run| run.command(blocking.db, words, true, 0));
                    self.runs.rewrite_first(chain, bytes);
                }
            }
            Answer::Reply(reply) if reply.starts_with(b"-") => {
                blocking.waiter.pass_on();
                if !outlasts_types || !reply.starts_with(b"-WRONGTYPE") {
                    return false;
                }
            }
            _ => return false,
        }
        blocking.turns = 0;
        // This comes first: an earlier worker that leaves passes its duty only to one that rests.
        let woken = blocking.waiter.rest();
        let interval = match executor.node().follows(chain) {
            Some(_) if blocking.waiter.is_later_worker() => LATER_INTERVAL,
            Some(_) => INTERVAL,
            None if executor.watch_rows(chain, blocking.waiter.rows()) => INTERVAL,
            None => POLL,
        };
        self.wake_after(interval, woken);
        true
    }

    /// Has a parked command try again at once, so that it can change its queue.
    pub(super) fn interrupt_blocking(&self) {
        self.blocking.iter().for_each(|blocking| blocking.waiter.interrupt());
    }

    /// Records that the blocking command is in the queue of another chain now.
    pub(super) fn move_blocking(&mut self, chain: usize) {
        self.blocking.iter_mut().for_each(|blocking| blocking.chain = chain);
    }

    /// Schedules a wake-up for when `woken` ends, the command times out, or `longest` has passed.
    fn wake_after(&mut self, longest: Duration, woken: impl Future<Output = ()> + Send + 'static) {
        let Some(blocking) = &mut self.blocking else { return };
        let end = blocking.end.as_ref().and_then(|it| it.0).filter(|_| blocking.turns == 0);
        let next = Instant::now() + longest;
        let woken = timeout_at(end.map_or(next, |end| end.min(next)), woken);
        self.running.push(Box::pin(async move {
            // A wake-up and a timeout are handled alike.
            let _ = woken.await;
            Finished::Woken
        }));
    }

    /// Tries the parked command again, unless it has timed out or was unblocked. One that may have
    /// an element waiting for it does not time out: earlier waiters may just have been slow.
    pub(super) fn wake(&mut self) {
        let Some(blocking) = &mut self.blocking else { return };
        if let Some(refusal) =
            self.runs.first(blocking.chain).and_then(|first| lost_right(&self.client, &first.item))
        {
            self.cancel_blocking(self.shared.guard.refuse(refusal));
            return;
        }
        let unblocked = blocking.waiter.unblocked();
        let is_up =
            blocking.end.as_ref().and_then(|it| it.0).is_some_and(|it| it <= Instant::now());
        let may_find = blocking.turns > 0 || blocking.waiter.has_news() && !blocking.has_tried_late;
        blocking.has_tried_late |= is_up;
        let end = blocking.end.take_if(|_| unblocked.is_some() || is_up && !may_find);
        let reply = match (end, unblocked) {
            (Some(_), Some(Unblock::Error)) => UNBLOCKED,
            (Some((_, on_timeout)), _) => on_timeout,
            (None, _) => return self.runs.queues[blocking.chain].wake(blocking.waiter.begin_try()),
        };
        self.cancel_blocking(reply);
    }

    /// Cancels the blocked command of a connection that is ending, so that it pops nothing. The
    /// connection closes without a reply, as in Redis.
    pub(super) fn abandon_blocking(&mut self) {
        let Some(blocking) = self.blocking.as_ref().filter(|_| self.ended || self.closing) else {
            return;
        };
        let ended = self.ended;
        blocking.has_ended.send_if_modified(|it| std::mem::replace(it, ended) != ended);
        if let Some(slot) = self.cancel_blocking(Reply::Nil).and_then(|slot| self.slot(slot)) {
            slot.silent = true;
            self.closing = true;
        }
    }

    /// Ends the blocked command with `reply` and returns its reply slot, unless an attempt is in
    /// flight.
    fn cancel_blocking(&mut self, reply: Reply) -> Option<u64> {
        let blocking = self.blocking.as_ref()?;
        let queue = &mut self.runs.queues[blocking.chain];
        // A queue does not know that a command has blocked in another one.
        let is_requeued = blocking.end.is_some() && queue.is_at_rest();
        let last = queue.commands().len().checked_sub(1).filter(|_| is_requeued);
        let command = queue.cancel().or_else(|| queue.withdraw(last?..last? + 1).pop())?;
        self.blocking.take()?.waiter.give_up();
        self.runs.release_rooms();
        let slot = command.slot;
        self.answer(command, reply);
        Some(slot)
    }
}

/// Rechecks the permissions for a blocking command, which may have changed while it waited.
fn lost_right(client: &Client, item: &Item) -> Option<Refusal> {
    let (Then::Block(spec, _, keys), Some(user)) = (&item.then, client.user()) else { return None };
    let needs = if spec.needs_write() { Rights::READ.and(Rights::WRITE) } else { Rights::READ };
    if !client.rights().has(needs) {
        return Some(user.may_not(spec.name()));
    }
    keys.iter().any(|key| !user.may_use(key)).then_some(Refusal::Key)
}
