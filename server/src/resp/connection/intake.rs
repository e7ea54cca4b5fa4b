//! Back-pressure for large commands: a connection keeps reading a command only while the node has
//! memory for it.
//!
//! The first [`FREE`] bytes of a command are always read. Beyond that, the connection reserves
//! memory from the shared budget, a MiB at a time. While it waits for memory it does not read the
//! socket, so TCP slows the client down. The reservation is held until the command is answered. A
//! client that sends slowly loses its reservation ([`Connection::give_up_intake`]), so that it does
//! not block other clients.

use super::{Connection, Finished, SlotState};
use crate::resp::budget::{BULK, Grant};
use crate::resp::item::TOO_LARGE;
use chainring_commands::Reply;
use std::sync::Arc;
use std::time::Instant;

/// The number of bytes of a command that may be read without reserving memory. While memory is
/// plentiful, the first read may bring more.
const FREE: usize = 32 << 10;

/// The memory reserved for a partly received command.
#[derive(Default)]
pub(super) struct Intake {
    /// The bytes that may be read beyond [`FREE`].
    allowed: usize,
    /// The memory reservation for the `allowed` bytes, and the time it was last extended.
    grant: Option<(Grant, Instant)>,
    /// Whether the connection is waiting to reserve more memory.
    pub(super) is_waiting: bool,
}

impl Connection {
    /// Requests more memory if the partly received command exceeds its current allowance.
    pub(super) fn ask_for_intake(&mut self) {
        let queued = self.large_transaction();
        let lacking = (self.reader.announced() + queued).saturating_sub(FREE + self.intake.allowed);
        let awaits_more = self.is_unfinished() || queued > 0 && !self.full && self.wants_input();
        if lacking == 0 || !awaits_more || self.needs_login() {
            return;
        }
        let bytes = if queued > 0 { BULK } else { lacking.min(BULK) } + FREE;
        self.intake.allowed += bytes;
        let mut grant = self.intake.grant.take().map(|(grant, _)| grant).unwrap_or_default();
        let asked = self.began;
        if self.shared.budget.try_grant(&mut grant, bytes) {
            self.intake.grant = Some((grant, asked));
            return;
        }
        self.intake.is_waiting = true;
        let shared = Arc::clone(&self.shared);
        self.running.push(Box::pin(async move {
            shared.budget.grant(&mut grant, bytes).await;
            Finished::Intake(grant, asked)
        }));
    }

    /// Returns the bytes of an open transaction beyond its first MiB. They count as a part of the
    /// next command.
    fn large_transaction(&self) -> usize {
        let transaction = &self.settings.transaction;
        transaction.steps.as_ref().map_or(0, |_| transaction.bytes.saturating_sub(BULK))
    }

    /// Stores a memory reservation that was requested at time `asked`.
    pub(super) fn take_intake(&mut self, grant: Grant, asked: Instant) {
        (self.intake.grant, self.intake.is_waiting) = (Some((grant, Instant::now())), false);
        if self.shared.budget.has_stalled(asked) {
            self.shed();
        }
    }

    /// Moves the memory reservation of a fully received command to its entry in the reply queue.
    pub(super) fn pass_intake_on(&mut self) {
        if self.intake.allowed == 0 || self.large_transaction() > 0 {
            return;
        }
        let Intake { grant, .. } = std::mem::take(&mut self.intake);
        if let Some(slot) = self.slots.back_mut()
            && matches!(slot.state, SlotState::Gathering(_) | SlotState::Executing)
        {
            slot.grant = grant.map(|(grant, _)| Box::new(grant));
        }
    }

    /// Answers a command that was too large to be buffered.
    pub(super) fn refuse_skipped(&mut self) {
        self.settings.begin_command();
        self.settings.transaction.refuse();
        let text = self.shared.command_limits().map(|it| it.size_error("arguments"));
        self.push(text.map_or(TOO_LARGE, |text| Reply::Error(text.into())));
        self.pass_intake_on();
    }

    /// Returns when the memory reservation for the partly received command was last extended.
    pub(in crate::resp) fn intake_since(&self) -> Option<Instant> {
        self.intake.grant.as_ref().map(|(_, since)| *since)
    }

    /// Releases the memory reservation for the partly received command. The bytes that it covered
    /// may still be read, and count as ordinary connection memory.
    pub(in crate::resp) fn give_up_intake(&mut self) {
        self.intake.grant = None;
    }
}
