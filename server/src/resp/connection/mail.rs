//! Passes published messages to the client, and orders subscription changes relative to those
//! messages.

use super::{Connection, Finished, SlotState};
use crate::resp::events::subscribing::Place;
use crate::resp::events::{Listener, Start};
use crate::resp::wire::Protocol;
use chainring_commands::Reply;

/// A command that is held back until a change of subscriptions can be confirmed.
pub(super) struct Unconfirmed {
    slot: u64,
    awaits: Awaits,
}

#[derive(Clone)]
enum Awaits {
    /// The command's own change. The other nodes must have the changes up to `mark`.
    Own { start: Option<Start>, mark: u64 },
    /// The subscription of another connection.
    Other(Place),
}

impl Connection {
    /// Holds back the confirmation in `slot`, and all later data commands, until the other nodes
    /// know of the change, and messages have been delivered up to the log position `start`.
    pub(super) fn confirm_after(&mut self, slot: u64, start: Option<Start>) {
        let Some(executor) = self.shared.mode.chains() else { return };
        self.hold_back(slot, Awaits::Own { start, mark: executor.updates().mark() });
    }

    /// Holds back the data commands from `slot` on, until another connection has subscribed.
    pub(super) fn hold_until_subscribed(&mut self, slot: u64, place: Place) {
        self.hold_back(slot, Awaits::Other(place));
    }

    fn hold_back(&mut self, slot: u64, awaits: Awaits) {
        self.unconfirmed.push_back(Unconfirmed { slot, awaits });
        if self.unconfirmed.len() == 1 {
            self.await_confirmation();
        }
    }

    /// Releases the oldest subscription confirmation if `has_passed`. After a timeout it keeps
    /// waiting, because the subscription is already active and can no longer be refused.
    pub(super) fn confirm(&mut self, has_passed: bool) {
        if has_passed {
            self.unconfirmed.pop_front();
        } else if self.ended || self.closing {
            return self.client.kill();
        }
        self.await_confirmation();
    }

    /// Returns the reply slot of the oldest subscription confirmation that is held back, or else
    /// `u64::MAX`.
    pub(super) fn first_unconfirmed(&self) -> u64 {
        self.unconfirmed.front().map_or(u64::MAX, |it| it.slot)
    }

    fn await_confirmation(&mut self) {
        let Some(awaits) = self.unconfirmed.front().map(|it| it.awaits.clone()) else {
            return;
        };
        let Some(executor) = self.shared.mode.chains().cloned() else { return };
        let (client, deadline) = (self.client(), self.service.deadline());
        self.running.push(Box::pin(async move {
            let (start, mark) = match awaits {
                Awaits::Own { start, mark } => (start, mark),
                Awaits::Other(place) => {
                    executor.events().subscribing.wait(place).await;
                    return Finished::Barrier(true);
                }
            };
            executor.updates().reach(None, mark).await;
            let Some(start) = start else { return Finished::Barrier(true) };
            let passed = executor.within(deadline, executor.pass(&start)).await;
            if passed == Some(None) {
                client.kill();
                return std::future::pending().await;
            }
            Finished::Barrier(passed.is_some())
        }));
    }

    /// Writes pub/sub messages between replies until `out` has `max` bytes, and returns whether it
    /// wrote any. A message overtakes neither the confirmation of a subscription nor the reply to a
    /// command that was in flight when it arrived, since that command may have published it.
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
        // `UNSUBSCRIBE` may have taken the messages that were waiting.
        if self.mail_behind.is_none() || !listener.has_marked() {
            self.mail_behind = None;
            listener.mark();
        }
        if self.first < *self.mail_behind.get_or_insert(self.first + before_blocked as u64) {
            return false;
        }
        self.mail_behind = None;
        // Messages marked by `listener.mark()` predate the unconfirmed subscriptions, so they may
        // be sent before the confirmations.
        let ahead = self.slots.iter().filter(|slot| comes_first(&slot.state)).count();
        if self.closing || ahead > self.unconfirmed.len() {
            return false;
        }
        let before = self.out.len();
        while self.out.len() < max
            && (before_blocked == 0 || listener.has_marked())
            && let Some(message) = listener.take()
        {
            message.encode_push(self.client.protocol() == Protocol::Resp3, &mut self.out);
        }
        self.out.len() > before
    }

    /// Returns the bytes of messages in the connection's mailbox.
    pub(super) fn mail(&self) -> usize {
        self.settings.subscriptions.listener().map_or(0, Listener::waiting)
    }
}
