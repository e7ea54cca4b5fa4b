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
    /// When its time is up, if ever; known from the first try on.
    end: Option<Option<Instant>>,
    /// The reply when its time is up, while no try is under way.
    resting: Option<Reply>,
}

impl<S: Service> Connection<S> {
    /// A blocking command is among the waiters before its first try, so that it misses no write.
    pub(super) fn prepare_to_block(&mut self, item: &Item) {
        let (Then::Block(db, keys, are_streams), Some(chains)) = (&item.then, &self.shared.chains)
        else {
            return;
        };
        let rows = keys.iter().map(|key| main_row(*db, key)).collect();
        let waiter = chains.events().waiters.enter(rows, *are_streams);
        let (chain, db) = (item.chain, *db);
        self.blocking = Some(Blocking { waiter, chain, db, end: None, resting: None });
    }

    /// A try has found nothing.
    pub(super) fn block(&mut self, chain: usize, blocked: &Blocked<'_>) {
        let (Some(blocking), Some(chains)) = (&mut self.blocking, &self.shared.chains) else {
            return self.answer(chain, Reply::encoded(blocked.on_timeout));
        };
        let (now, timeout) = (Instant::now(), Duration::from_millis(blocked.timeout_ms));
        let end = *blocking.end.get_or_insert(now.checked_add(timeout).filter(|end| *end > now));
        let next = now + if chains.node().follows(chain).is_some() { INTERVAL } else { POLL };
        blocking.resting = Some(Reply::encoded(blocked.on_timeout));
        let again = |words| encoded(|run| run.command(blocking.db, words, true, 0));
        self.runs.hold(chain, blocked.words.as_ref().map(again));
        let woken = timeout_at(end.map_or(next, |end| end.min(next)), blocking.waiter.rest());
        self.running.push(Box::pin(async move {
            // Woken or not, it is time to look.
            let _ = woken.await;
            Finished::Woken
        }));
    }

    /// A command that rests is tried again, unless its time is up.
    pub(super) fn wake(&mut self) {
        let Some(blocking) = &mut self.blocking else { return };
        let Some(on_timeout) = blocking.resting.take() else { return };
        self.runs.release(blocking.chain);
        if blocking.end.flatten().is_some_and(|end| end <= Instant::now()) {
            return self.stop_blocking(on_timeout);
        }
        blocking.waiter.stir();
    }

    /// Nothing is popped for a client that has gone, or whose node ends. Its connection is closed,
    /// as Redis does.
    pub(super) fn abandon_blocking(&mut self) {
        let is_ending = self.ended || self.closing;
        let Some(Blocking { chain, resting: Some(_), .. }) = self.blocking else { return };
        if is_ending {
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
