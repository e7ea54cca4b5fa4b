//! Published messages, on their way from a connection's mailbox to its client.

use super::{Connection, Finished, SlotState};
use crate::resp::chains::Listener;
use crate::resp::wire::Protocol;
use chainring_commands::Reply;

impl Connection {
    /// Writes messages between two replies, up to so many bytes in `out`; whether there were any.
    /// They pass neither the confirmation of a subscription, nor the reply to a command that was
    /// under way when they came: it may have published them.
    pub(super) fn emit_mail(&mut self, max: usize) -> bool {
        let Some(listener) = self.settings.subscriptions.listener() else { return false };
        if !std::mem::replace(&mut self.awaits_mail, true) {
            let mail = listener.mail();
            self.running.push(Box::pin(async move {
                mail.await;
                Finished::Mail
            }));
        }
        let comes_first = |state: &SlotState| {
            matches!(state, SlotState::Emitting(_) | SlotState::Ready(Reply::Pushes(_)))
        };
        if listener.waiting() == 0 {
            return false;
        }
        let before_blocked = self.slots.len().saturating_sub(self.blocking.is_some().into());
        if self.first < *self.mail_behind.get_or_insert(self.first + before_blocked as u64) {
            return false;
        }
        self.mail_behind = None;
        if self.closing || self.slots.iter().any(|slot| comes_first(&slot.state)) {
            return false;
        }
        let before = self.out.len();
        while self.out.len() < max
            && let Some(message) = listener.take()
        {
            message.encode_push(self.client.protocol() == Protocol::Resp3, &mut self.out);
        }
        self.out.len() > before
    }

    /// How many bytes of messages wait.
    pub(super) fn mail(&self) -> usize {
        self.settings.subscriptions.listener().map_or(0, Listener::waiting)
    }
}
