//! Records a ring's messages in a history. A group counts as the messages of its keys.

use super::{History, Recorder};
use crate::machine::single;
use chainring_model::internal::singles;
use chainring_model::kv::{Key, Op, Outcome};
use chainring_model::ring::Message;
use chainring_model::ring::msg::{Accept, Invoke, Opened, Prepare, Read, Return, Scan};
use stateright::actor::Envelope;

/// A ring does not store refused operations, so they do not count as acknowledged updates.
impl Recorder<Message> for History {
    fn earlier(&self) -> Vec<(Key, Op, Option<Outcome>)> {
        self.seen.earlier()
    }

    fn sent(&self, Envelope { src, dst, msg }: Envelope<&Message>) -> Option<Self> {
        // A gateway announces the same incarnation to each of its clients, so incarnations are
        // tracked per receiving client.
        if let Message::Opened(Opened { incarnation }) = msg {
            return Some(self.start(dst, *incarnation));
        }
        self.with_each(msg.invocations(), |history, Invoke { id, key, op }| {
            Some(history.call(src, *id, key, op))
        })
    }

    fn received(&self, Envelope { src, dst, msg }: Envelope<&Message>) -> Option<Self> {
        match msg {
            Message::Read(Read { id, .. })
            | Message::Prepare(Prepare { id, .. })
            | Message::Accept(Accept { id, .. }) => self.begin(*id),
            Message::PrepareKeys(_) | Message::AcceptKeys(_) => {
                self.with_each(&singles(msg), |history, msg| history.begin(msg.operation()?))
            }
            Message::Return(Return { id, outcome }) => {
                let ended = self.end(dst, *id, outcome);
                let is_refused = matches!(single::decoded(outcome), Outcome::Refused(_));
                Some(if is_refused { ended.refused(*id) } else { ended })
            }
            Message::Scan(Scan { ticket, .. }) => self.list(src, *ticket),
            _ => None,
        }
    }

    fn heeds(msg: &Message) -> bool {
        matches!(
            msg,
            Message::Invoke(_)
                | Message::InvokeKeys(_)
                | Message::Return(_)
                | Message::Opened(_)
                | Message::Read(_)
                | Message::Prepare(_)
                | Message::PrepareKeys(_)
                | Message::Accept(_)
                | Message::AcceptKeys(_)
                | Message::Scan(_)
        )
    }
}

impl History {
    /// Records each part of a message. Returns `None` if none changes the history.
    fn with_each<T>(
        &self,
        parts: &[T],
        record: impl Fn(&Self, &T) -> Option<Self>,
    ) -> Option<Self> {
        parts.iter().fold(None, |last, part| record(last.as_ref().unwrap_or(self), part).or(last))
    }
}
