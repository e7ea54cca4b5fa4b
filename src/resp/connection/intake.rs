//! Back-pressure for long commands: a connection reads on only while the node has memory for it.
//!
//! The first [`FREE`] bytes of a command are always read. For more the connection asks the budget,
//! a MiB at a time, and leaves its socket alone meanwhile, so that TCP holds the client up. What it
//! was granted it keeps until the command is answered. A client that sends slowly loses its grant
//! ([`Connection::give_up_intake`]), so that it holds up no other.

use super::{Connection, Finished, SlotState};
use crate::resp::budget::{BULK, Grant};
use std::sync::Arc;
use std::time::Instant;

/// The bytes of a command that are read without a grant of memory.
const FREE: usize = 32 << 10;

/// The memory granted for a partly received command.
#[derive(Default)]
pub(super) struct Intake {
    /// The bytes that may be read beyond [`FREE`].
    allowed: usize,
    /// The grant for those bytes, and when it last grew.
    grant: Option<(Grant, Instant)>,
    /// Whether the connection waits for a larger grant.
    pub(super) is_waiting: bool,
}

impl Connection {
    /// Requests more memory if the partly received command is longer than allowed.
    pub(super) fn ask_for_intake(&mut self) {
        let lacking = self.reader.announced().saturating_sub(FREE + self.intake.allowed);
        if lacking == 0 || !self.is_unfinished() || self.needs_login() {
            return;
        }
        let bytes = lacking.min(BULK) + FREE;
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

    /// Takes a grant that was requested at `asked`.
    pub(super) fn take_intake(&mut self, grant: Grant, asked: Instant) {
        (self.intake.grant, self.intake.is_waiting) = (Some((grant, Instant::now())), false);
        if self.shared.budget.has_stalled(asked) {
            self.shed();
        }
    }

    /// Moves the grant of a completely read command to that command's slot.
    pub(super) fn pass_intake_on(&mut self) {
        if self.intake.allowed == 0 {
            return;
        }
        let Intake { grant, .. } = std::mem::take(&mut self.intake);
        if let Some(slot) = self.slots.back_mut()
            && matches!(slot.state, SlotState::Gathering(_) | SlotState::Executing)
        {
            slot.grant = grant.map(|(grant, _)| Box::new(grant));
        }
    }

    /// Returns when the current grant last grew.
    pub(in crate::resp) fn intake_since(&self) -> Option<Instant> {
        self.intake.grant.as_ref().map(|(_, since)| *since)
    }

    /// Releases the grant. The allowed bytes are still read, and count as ordinary memory.
    pub(in crate::resp) fn give_up_intake(&mut self) {
        self.intake.grant = None;
    }
}
