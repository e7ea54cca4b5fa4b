//! Feeds the parts of a split command into the connection's queues, and gathers their replies.
//!
//! Parts are ordinary items. Those that the queues have no room for wait in the [`Backlog`], and no
//! further command is read meanwhile. A command whose reply grows large goes on only when it has a
//! permit from the [`budget`](crate::resp::budget).

use super::{Connection, Finished, Permit, Slot, SlotState};
use crate::resp::budget::BULK;
use crate::resp::item::{Item, Then};
use crate::resp::split::{Kind, Part, Split, Tally};
use chainring_commands::Reply;
use std::iter::Enumerate;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

const NO_PERMIT: &str = "TRYAGAIN other large replies are being read; nothing was changed: ask for \
                       fewer keys at once";

/// The parts of a command that are in no queue yet.
pub(super) struct Backlog {
    slot: u64,
    parts: Enumerate<std::vec::IntoIter<Part>>,
    item: Box<dyn Fn(Part) -> Item + Send>,
    /// About how much memory the parts hold.
    pub(super) bytes: usize,
}

impl Iterator for Backlog {
    type Item = Item;

    fn next(&mut self) -> Option<Item> {
        let (index, part) = self.parts.next()?;
        self.bytes -= size(&part);
        Some(Item { then: Then::Part(index), ..(self.item)(part) })
    }
}

fn size((key, value): &Part) -> usize {
    size_of::<(Part, Reply)>() + key.len() + value.as_ref().map_or(0, |value| value.len())
}

impl Connection {
    /// Lets a slot gather the replies to a split command. Returns the parts to send.
    pub(super) fn gather(&mut self, slot: u64, Split { kind, parts, item }: Split) -> Backlog {
        if let Some(slot) = self.slot(slot) {
            slot.state = SlotState::Gathering(Box::new(Tally::new(kind, parts.len())));
        }
        let hints = parts.iter().map(|(key, _)| self.service.size_hint(key));
        if kind == Kind::Get && hints.sum::<usize>() > 2 * BULK {
            self.request_permit(slot);
        }
        let bytes = parts.iter().map(size).sum();
        Backlog { slot, parts: parts.into_iter().enumerate(), item, bytes }
    }

    /// Drops the parts that are no longer needed, and queues as many others as there is room for.
    /// Returns whether there were any.
    pub(super) fn queue_parts(&mut self) -> bool {
        let mut any = false;
        while let Some(slot) = self.given_up.pop() {
            let backlog = self.backlog.take_if(|backlog| backlog.slot == slot);
            let dropped = self.runs.drop_unsent(slot) + backlog.map_or(0, |it| it.parts.len());
            self.update_tally(slot, |tally| tally.skip(dropped));
            any = true;
        }
        while let Some(backlog) = &mut self.backlog
            && self.runs.has_room_for_part(self.shared.limits.operations)
        {
            match (backlog.slot, backlog.next()) {
                (slot, Some(item)) => self.enqueue(slot, item),
                (_, None) => self.backlog = None,
            }
            any = true;
        }
        any
    }

    /// Changes the tally in a slot, and does what follows from its new state.
    pub(super) fn update_tally(&mut self, slot: u64, change: impl FnOnce(&mut Tally)) {
        let Some(Slot { state, grant, .. }) = self.slot(slot) else { return };
        let SlotState::Gathering(tally) = state else { return };
        let (before, was_given_up) = (tally.held(), tally.is_given_up());
        change(tally);
        let mut held = tally.held();
        if tally.is_whole() {
            let reply = tally.reply();
            held = reply.heap_bytes();
            (*state, *grant) = (SlotState::Ready(reply), None);
        } else if tally.is_given_up() && !was_given_up {
            // The queues must not change while the answers to a run are taken from them.
            self.given_up.push(slot);
        } else if held > BULK {
            self.request_permit(slot);
        }
        self.held = self.held + held - before;
    }

    /// Returns the slot of the command that waits for a permit. Nothing is sent from there on.
    pub(super) fn awaits_permit(&self) -> Option<u64> {
        let Permit::Asked(slot) = self.permit else { return None };
        self.is_gathering(slot).then_some(slot)
    }

    pub(super) fn is_gathering(&self, slot: u64) -> bool {
        let slot = slot.checked_sub(self.first).and_then(|at| self.slots.get(at as usize));
        matches!(slot, Some(Slot { state: SlotState::Gathering(_), .. }))
    }

    fn request_permit(&mut self, slot: u64) {
        let first = self.awaits_permit().map_or(slot, |waiting| waiting.min(slot));
        match &mut self.permit {
            Permit::Held(last, _) => *last = slot.max(*last),
            Permit::Asked(waiting) => *waiting = first,
            Permit::None => {
                self.permit = Permit::Asked(slot);
                let shared = Arc::clone(&self.shared);
                self.running
                    .push(Box::pin(async move { Finished::Permit(shared.budget.permit().await) }));
            }
        }
    }

    /// Takes the permit, or gives up the command that has waited too long for it.
    pub(super) fn take_permit(&mut self, permit: Option<OwnedSemaphorePermit>) {
        let waiting = self.awaits_permit();
        self.permit = Permit::None;
        match (waiting, permit) {
            (Some(slot), Some(permit)) => self.permit = Permit::Held(slot, permit),
            (Some(slot), None) => {
                self.update_tally(slot, |tally| tally.give_up(Reply::error(NO_PERMIT)))
            }
            (None, _) => {}
        }
    }
}
