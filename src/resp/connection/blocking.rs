//! Blocking commands: an ordinary command that is tried again.
//!
//! One try is under way at a time, and a timeout waits for it. Otherwise an element could be popped
//! for a client that was already told "nothing". Each try begins as a read, so an idle worker
//! causes no write. A try that fails ends the command.

use super::{Connection, Finished};
use crate::resp::Service;
use crate::resp::chains::{Waiter, encoded};
use crate::resp::item::{Item, Then};
use crate::resp::wire::Reply;
use chainring_commands::{Blocked, main_row};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How often a command is tried without a wake-up, where the node's replica would give one.
const INTERVAL: Duration = Duration::from_secs(1);

/// The same, where it would not: it is of another chain, or no member.
const POLL: Duration = Duration::from_millis(100);

/// The blocking command of a connection.
pub(super) struct Blocking {
    waiter: Waiter,
    chain: usize,
    db: u8,
    /// Whether it goes on waiting when its key has become one of another type, as in Redis. A move
    /// does not: the error may be about its destination.
    outlasts_types: bool,
    /// When its time is up, if ever, and the reply then. Known from the first try on.
    end: Option<(Option<Instant>, Reply)>,
    /// Whether no try is under way.
    is_resting: bool,
}

impl<S: Service> Connection<S> {
    /// A blocking command is among the waiters before its first try, so that it misses no write.
    pub(super) fn prepare_to_block(&mut self, item: &Item) {
        let (Then::Block(spec, db, keys), Some(chains)) = (&item.then, &self.shared.chains) else {
            return;
        };
        let rows = keys.iter().map(|key| main_row(*db, key)).collect();
        self.blocking = Some(Blocking {
            waiter: chains.events().waiters.enter(rows, spec.group() == "stream"),
            chain: item.chain,
            db: *db,
            outlasts_types: !matches!(spec.name(), "blmove" | "brpoplpush" | "xreadgroup"),
            end: None,
            is_resting: false,
        });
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
        let next = Instant::now() + if is_told { INTERVAL } else { POLL };
        let end = blocking.end.as_ref().and_then(|(end, _)| *end);
        blocking.is_resting = true;
        self.runs.hold(blocking.chain, again);
        let woken = timeout_at(end.map_or(next, |end| end.min(next)), blocking.waiter.rest());
        self.running.push(Box::pin(async move {
            // Woken or not, it is time to look.
            let _ = woken.await;
            Finished::Woken
        }));
    }

    /// A command that rests is tried again, unless its time is up.
    pub(super) fn wake(&mut self) {
        let Some(blocking) = self.blocking.as_mut().filter(|it| it.is_resting) else { return };
        blocking.is_resting = false;
        self.runs.release(blocking.chain);
        match blocking.end.take_if(|(end, _)| end.is_some_and(|end| end <= Instant::now())) {
            Some((_, on_timeout)) => self.stop_blocking(on_timeout),
            None => blocking.waiter.stir(),
        }
    }

    /// Nothing is popped for a client that has gone, or whose node ends. Its connection is closed,
    /// as Redis does.
    pub(super) fn abandon_blocking(&mut self) {
        let Some(Blocking { chain, is_resting: true, .. }) = self.blocking else { return };
        if self.ended || self.closing {
            let slot = self.runs.first_slot(chain);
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
