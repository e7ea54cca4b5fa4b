//! Sends commands again whose keys have moved to another chain. [`Routing`] has the rules.
//!
//! [`Routing`]: chainring_model::front::routing::Routing

use super::runs::Queued;
use super::{Connection, Finished};
use crate::resp::executor::MOVE_PAUSE;
use crate::resp::item::{self, Then};
use crate::resp::split::{self, Kind, Split};
use chainring_commands::Reply;
use chainring_commands::destination::{Destination, command_in};
use chainring_commands::limits::KEY_BYTES;
use std::time::Instant;
use tokio::time::sleep;

const SPANS_CHAINS_NOW: Reply =
    Reply::error("TRYAGAIN keys have moved to another chain; nothing was changed");

/// A command that a chain has answered with *moved*.
pub(super) struct Refusal {
    slot: u64,
    /// When that first happened; `None` once a chain has taken it.
    since: Option<Instant>,
    wait: Wait,
}

/// The state of the pause before the next try by the same map.
#[derive(PartialEq)]
enum Wait {
    Due,
    Running,
    Over,
}

impl Connection {
    /// Takes the node's map if that is newer, and the connection has no commands to keep in order.
    #[inline]
    pub(super) fn refresh_map(&mut self) {
        if let Some(executor) = self.shared.mode.chains()
            && executor.events().maps.number() != self.routing.map().number
        {
            let has_commands = !self.runs.is_empty() || self.backlog.is_some();
            self.routing.on_newer_map(executor.map(), has_commands);
        }
    }

    /// Handles the answer *moved* to the first command of a queue.
    pub(super) fn take_moved(&mut self, chain: usize, map: &[u8]) {
        let (Some(executor), Some(first)) = (self.shared.mode.chains(), self.runs.first(chain))
        else {
            return;
        };
        executor.learn(map);
        self.routing.on_moved();
        match self.refusal.as_mut().filter(|it| self.runs.has_slot(it.slot)) {
            Some(refusal) if refusal.wait == Wait::Over => refusal.wait = Wait::Due,
            Some(_) => {}
            None => {
                let refusal = Refusal { slot: first.slot, since: None, wait: Wait::Due };
                self.refusal = Some(refusal.into());
            }
        }
        self.refusal.iter_mut().for_each(|it| _ = it.since.get_or_insert_with(Instant::now));
        self.interrupt_blocking();
    }

    /// Ends the deadline of a refused command that now blocks in its chain. A later move may refuse
    /// it again.
    pub(super) fn end_refusal(&mut self, chain: usize) {
        if let Some((refusal, first)) = self.refusal.as_mut().zip(self.runs.first(chain))
            && refusal.slot == first.slot
        {
            refusal.since = None;
        }
    }

    pub(super) fn end_pause(&mut self) {
        self.refusal.iter_mut().for_each(|refusal| refusal.wait = Wait::Over);
    }

    /// Queues all commands again by the newest map, as soon as none is under way. Without a newer
    /// map the keys are between two chains, and commands wait for them until the deadline.
    pub(super) fn reroute(&mut self) {
        let (Some(executor), Some(refusal)) = (self.shared.mode.chains(), &mut self.refusal) else {
            return;
        };
        let newest = executor.map();
        let is_same = newest.number == self.routing.map().number;
        if is_same && refusal.wait == Wait::Due {
            refusal.wait = Wait::Running;
            self.running.push(Box::pin(async {
                sleep(MOVE_PAUSE).await;
                Finished::Paused
            }));
        }
        if is_same && refusal.wait == Wait::Running {
            return;
        }
        let (slot, since) = (refusal.slot, refusal.since);
        let Some(commands) = self.routing.switch(newest, &mut self.runs.queues, |it| it.slot)
        else {
            return self.interrupt_blocking();
        };
        self.runs.release_rooms();
        commands.into_iter().for_each(|command| self.requeue(command));
        if let Some(since) = since.filter(|it| is_same && it.elapsed() > self.service.deadline()) {
            let is_late = |chain: &usize| self.runs.first(*chain).is_some_and(|it| it.slot == slot);
            for chain in Vec::from_iter((0..self.runs.queues.len()).filter(is_late)) {
                self.refuse_unsent(chain);
            }
            self.note_failure(since);
        }
    }

    /// Puts a command into the queue of its chain, splits it, or refuses it.
    pub(super) fn requeue(&mut self, mut command: Queued) {
        let Some(executor) = self.shared.mode.chains() else { return };
        let map = self.routing.map();
        let refusal =
            match item::chain_of(executor, map, Destination::of_item(map, &command.item.bytes)) {
                Ok(chain) => {
                    command.item.chain = chain;
                    if matches!(command.item.then, Then::Block(..)) {
                        self.move_blocking(chain);
                    }
                    return self.runs.push(chain, command);
                }
                // By the new map the node may ask each chain, if the client sends it again.
                Err(refusal) if refusal == item::SEVERAL_CHAINS => SPANS_CHAINS_NOW,
                Err(refusal) => refusal,
            };
        let split = command_in(&command.item.bytes).and_then(|(db, spec, words)| {
            let kind = Kind::of(spec).filter(|_| words.len() > 2 && refusal == item::CROSS_SLOT)?;
            let parts = split::parts(kind, &words, &|_| None, (KEY_BYTES, usize::MAX)).ok()?;
            Split::new(&self.shared.mode, kind, db, command.item.reads.unwrap_or_default(), parts)
        });
        let Some(split) = split else { return self.answer(command, refusal) };
        for part in self.replace_by_parts(&command, split) {
            self.requeue(part);
        }
    }
}
