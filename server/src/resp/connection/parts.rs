//! Feeds the per-key parts of a split command into the connection's queues, and gathers their
//! replies.
//!
//! Each per-key part is queued like an ordinary command. Parts that do not fit in the queues wait
//! in the [`Backlog`], and no further command is read meanwhile. A command whose reply grows large
//! continues only once it has a permit from the [`budget`](crate::resp::budget).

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

/// The per-key parts of a split command that have not been queued yet.
pub(super) struct Backlog {
    slot: u64,
    parts: Enumerate<std::vec::IntoIter<Part>>,
    item: Box<dyn Fn(Part) -> Item + Send>,
    /// The estimated memory of `parts`, in bytes.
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
    /// Prepares a reply slot to collect the per-key replies of a split command. Returns the parts
    /// to send.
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

    /// Drops the unsent parts of abandoned split commands, and queues as many remaining parts as
    /// fit. Returns whether it made progress.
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
                (slot, Some(item)) => self.enqueue(slot, item.into()),
                (_, None) => self.backlog = None,
            }
            any = true;
        }
        any
    }

    /// Applies `change` to the collected replies of the split command in `slot`. Then completes the
    /// reply, abandons the command or requests a large-reply permit, as needed.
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
            // Drop the unsent parts later: the caller may be matching results to queued commands,
            // so the queues must not change now.
            self.given_up.push(slot);
        } else if held > BULK {
            self.request_permit(slot);
        }
        self.held = self.held + held - before;
    }

    /// Returns the reply slot of the command that is waiting for a large-reply permit. Neither that
    /// command nor later ones are sent meanwhile.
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

    /// Stores the large-reply permit, or fails the waiting command if no permit was obtained.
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
