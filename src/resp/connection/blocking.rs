//! Blocking commands: an ordinary command that is tried again.
//!
//! One try is under way at a time, and a timeout waits for it. Otherwise an element could be popped
//! for a client that was already told "nothing". Each try begins as a read, so an idle worker
//! causes no write. A try that fails ends the command.
//!
//! If that read finds an element for which other clients of the node have waited longer, they get a
//! try first. The first in line skips the read when a write wakes it.

use super::{Connection, Finished};
use crate::resp::chains::{Moves, Purpose, Unblock, Waiter, encoded};
use crate::resp::client::Client;
use crate::resp::item::{Item, Then};
use crate::resp::users::{Refusal, Rights};
use chainring_commands::{Blocked, Reply, main_row};
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// How often a command is tried without a wake-up, where the node's replica would give one.
const INTERVAL: Duration = Duration::from_secs(1);

/// The same, where it would not: it is of another chain, or no member.
const POLL: Duration = Duration::from_millis(100);

/// How often in a row a command lets earlier waiters try. What it still finds then is not for them:
/// it is in another of its keys, or of another type.
const TURNS: u8 = 3;

const UNBLOCKED: Reply = Reply::error("UNBLOCKED client unblocked via CLIENT UNBLOCK");

/// The blocking command of a connection.
pub(super) struct Blocking {
    waiter: Waiter,
    chain: usize,
    db: u8,
    /// Whether it goes on waiting when its key has become one of another type, as in Redis. A move
    /// does not: the error may be about its destination. Nor does a command on several keys: each
    /// try would fail at that key, and never see the others.
    outlasts_types: bool,
    /// When its time is up, if ever, and the reply then. Known from the first try on.
    end: Option<(Option<Instant>, Reply)>,
    /// Whether no try is under way.
    is_resting: bool,
    /// How often it has let earlier waiters try since it has last found nothing.
    turns: u8,
}

impl Connection {
    /// A blocking command is among the waiters before its first try, so that it misses no write.
    /// Returns whether others have waited longer for one of its keys.
    pub(super) fn prepare_to_block(&mut self, item: &Item) -> bool {
        let (Then::Block(spec, db, keys), Some(chains)) = (&item.then, &self.shared.chains) else {
            return false;
        };
        let is_move = matches!(spec.name(), "blmove" | "brpoplpush");
        let purpose = match spec.name() {
            "xread" => Purpose::Read,
            "xreadgroup" => Purpose::ReadInGroup,
            _ => Purpose::Pop,
        };
        // A move does not wait for its destination.
        let mut rows: Vec<_> = keys.iter().map(|key| main_row(*db, key)).collect();
        let destination = rows.pop_if(|_| is_move);
        let waiter = chains.events().waiters.enter(self.client.number, rows, purpose, destination);
        let is_behind = waiter.is_behind();
        self.blocking = Some(Blocking {
            waiter,
            chain: item.chain,
            db: *db,
            outlasts_types: !is_move
                && purpose != Purpose::ReadInGroup
                && keys.iter().all(|key| *key == keys[0]),
            end: None,
            is_resting: false,
            turns: 0,
        });
        is_behind
    }

    /// The read of the blocking command has found something. Returns whether it lets earlier
    /// waiters try first, and then reads again.
    pub(super) fn lets_others_try(&mut self) -> bool {
        let yields = |it: &&mut Blocking| it.turns < TURNS && it.waiter.is_behind();
        let Some(blocking) = self.blocking.as_mut().filter(yields) else { return false };
        blocking.turns += 1;
        let turn = blocking.waiter.turn();
        self.pause(None, INTERVAL, turn);
        true
    }

    /// Holds the reply to a push back until blocked moves have taken the element to its
    /// destination. So whoever learns of the push finds it there, as in Redis.
    pub(super) fn feed(&mut self, moves: Moves, slot: u64, reply: Reply) {
        self.running.push(Box::pin(async move {
            // A client that is stuck must not hold up others.
            let _ = timeout(INTERVAL, moves.made()).await;
            Finished::Reply(slot, reply)
        }));
    }

    /// A try has found nothing.
    pub(super) fn block(&mut self, chain: usize, blocked: &Blocked<'_>) {
        let on_timeout = Reply::encoded(blocked.on_timeout);
        let Some(blocking) = &mut self.blocking else { return self.answer(chain, on_timeout) };
        let (now, timeout) = (Instant::now(), Duration::from_millis(blocked.timeout_ms));
        blocking.end.get_or_insert((now.checked_add(timeout).filter(|end| *end > now), on_timeout));
        let again = |words| encoded(|run| run.command(blocking.db, words, true, 0));
        let again = blocked.words.as_ref().map(again);
        self.rest(again);
    }

    /// Whether this reply from a chain is to a later try of the blocking command, and does not end
    /// it. Then the command rests again.
    pub(super) fn keeps_blocking(&mut self, chain: usize, reply: &[u8]) -> bool {
        let waits = |it: &Blocking| it.chain == chain && it.end.is_some() && it.outlasts_types;
        let keeps = self.blocking.as_ref().is_some_and(waits) && reply.starts_with(b"-WRONGTYPE");
        if keeps {
            self.rest(None);
        }
        keeps
    }

    /// The command waits for its next try, which has these bytes if they are others.
    fn rest(&mut self, again: Option<Vec<u8>>) {
        let (Some(blocking), Some(chains)) = (&mut self.blocking, &self.shared.chains) else {
            return;
        };
        let is_told = chains.node().follows(blocking.chain).is_some();
        blocking.turns = 0;
        let woken = blocking.waiter.rest();
        self.pause(again, if is_told { INTERVAL } else { POLL }, woken);
    }

    /// No try is made until `woken` ends, or the command's time is up, or `longest` has passed.
    fn pause(
        &mut self,
        again: Option<Vec<u8>>,
        longest: Duration,
        woken: impl Future<Output = ()> + Send + 'static,
    ) {
        let Some(blocking) = &mut self.blocking else { return };
        let (next, end) = (Instant::now() + longest, blocking.end.as_ref().and_then(|it| it.0));
        blocking.is_resting = true;
        self.runs.hold(blocking.chain, again);
        let woken = timeout_at(end.map_or(next, |end| end.min(next)), woken);
        self.running.push(Box::pin(async move {
            // Woken or not, it is time to look.
            let _ = woken.await;
            Finished::Woken
        }));
    }

    /// A command that rests is tried again, unless its time is up or it was unblocked.
    pub(super) fn wake(&mut self) {
        let Some(blocking) = self.blocking.as_mut().filter(|it| it.is_resting) else { return };
        blocking.is_resting = false;
        self.runs.release(blocking.chain);
        if let Some(refusal) =
            self.runs.first(blocking.chain).and_then(|first| lost_right(&self.client, &first.item))
        {
            return self.stop_blocking(self.shared.guard.refuse(refusal));
        }
        let unblocked = blocking.waiter.unblocked();
        let is_up = |end: Option<Instant>| end.is_some_and(|end| end <= Instant::now());
        match (blocking.end.take_if(|(end, _)| unblocked.is_some() || is_up(*end)), unblocked) {
            (Some(_), Some(Unblock::Error)) => self.stop_blocking(UNBLOCKED),
            (Some((_, on_timeout)), _) => self.stop_blocking(on_timeout),
            (None, _) if blocking.waiter.begin_try() => self.runs.skip_read(blocking.chain),
            (None, _) => {}
        }
    }

    /// Nothing is popped for a client that has gone, or whose node ends. Its connection is closed,
    /// as Redis does.
    pub(super) fn abandon_blocking(&mut self) {
        let Some(Blocking { chain, is_resting: true, .. }) = self.blocking else { return };
        if self.ended || self.closing {
            let slot = self.runs.first(chain).map(|first| first.slot);
            if let Some(slot) = slot.and_then(|slot| self.slot(slot)) {
                slot.silent = true;
            }
            self.runs.release(chain);
            self.stop_blocking(Reply::Nil);
            self.closing = true;
        }
    }

    fn stop_blocking(&mut self, reply: Reply) {
        if let Some(Blocking { waiter, chain, .. }) = self.blocking.take() {
            waiter.give_up();
            self.answer(chain, reply);
        }
    }
}

/// Checks a blocking command again, because its user may have changed while it waited.
fn lost_right(client: &Client, item: &Item) -> Option<Refusal> {
    let (Then::Block(spec, _, keys), Some(user)) = (&item.then, client.user()) else { return None };
    let needs = if spec.needs_write() { Rights::READ.and(Rights::WRITE) } else { Rights::READ };
    if !client.rights().has(needs) {
        return Some(user.may_not(spec.name()));
    }
    keys.iter().any(|key| !user.may_use(key)).then_some(Refusal::Key)
}
