//! Records a ring's messages in a history. A group counts as the messages of its keys.

use super::{History, Recorder};
use crate::machine::single;
use chainring_model::internal::singles;
use chainring_model::kv::{Key, Op, OpId, Outcome, Refusal};
use chainring_model::ring::Message;
use chainring_model::ring::msg::{Accept, Invoke, Opened, Prepare, Read, Return, Scan};
use stateright::actor::{Envelope, Id};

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
            // A replica does not learn the ids of a group's reads, so they begin at the gateway.
            Message::InvokeReads(group) => {
                self.with_each(&group.reads, |history, read| history.begin(read.id))
            }
            Message::Return(returned) => Some(self.returned(dst, returned)),
            Message::ReturnReads(answer) => {
                let unread =
                    |id: &OpId| Return { id: *id, outcome: Outcome::Refused(Refusal::Unavailable) };
                let all = answer.returns.iter().cloned().chain(answer.alone.iter().map(unread));
                self.with_each(&Vec::from_iter(all), |history, it| Some(history.returned(dst, it)))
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
                | Message::InvokeReads(_)
                | Message::Return(_)
                | Message::ReturnReads(_)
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
    fn returned(&self, client: Id, Return { id, outcome }: &Return) -> Self {
        let ended = self.end(client, *id, outcome);
        let is_refused = matches!(single::decoded(outcome), Outcome::Refused(_));
        if is_refused { ended.refused(*id) } else { ended }
    }

    /// Records each part of a message. Returns `None` if none changes the history.
    fn with_each<T>(
        &self,
        parts: &[T],
        record: impl Fn(&Self, &T) -> Option<Self>,
    ) -> Option<Self> {
        parts.iter().fold(None, |last, part| record(last.as_ref().unwrap_or(self), part).or(last))
    }
}
