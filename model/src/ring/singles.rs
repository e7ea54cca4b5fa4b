//! Takes a group's step apart, for checks and watchers that know only the steps of single keys.

use super::group::{KeyPromise, KeyVote, ReadKeys, Votes};
use super::msg::{Read, Vote};
use super::place::position;
use super::{ActorState, Content, Key, Message, Phase, Row};
use crate::kv;
use crate::store::Store;
use stateright::actor::Id;

/// One key's part of a step.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KeyStep {
    /// The message that the actor has handled, if the part has one.
    pub received: Option<Message>,
    /// The messages that it has sent, each with its receiver.
    pub sent: Vec<(Id, Message)>,
}

impl KeyStep {
    /// Splits a step that began in the state `before`. There is at least one part, and the first
    /// also has the messages that belong to no received key.
    pub fn split<'a, S: Store<Key, Row>>(
        before: &ActorState<S>,
        received: Option<&Message>,
        sent: impl Iterator<Item = (Id, &'a Message)>,
    ) -> Vec<KeyStep> {
        let received_parts = received.map(|msg| msg.singles_with(|it| before.remembered(it)));
        let part = |msg| KeyStep { received: Some(msg), sent: Vec::new() };
        let mut parts = Vec::from_iter(received_parts.into_iter().flatten().map(part));
        for (dst, msg) in sent {
            if let (Some(Message::ReadKeys(read)), Message::Votes(answer)) = (received, msg) {
                parts.extend(before.reads(read, dst, answer));
            }
            let place = |parts: &[KeyStep], id| {
                parts
                    .iter()
                    .position(|it| it.received.as_ref().and_then(Message::operation) == Some(id))
            };
            let omitted = |promise: &KeyPromise| match place(&parts, promise.id) {
                Some(place) => before.promised(&parts[place]),
                None => Content::default(),
            };
            for msg in msg.singles_with(omitted) {
                let place = msg.operation().and_then(|id| place(&parts, id)).unwrap_or(0);
                parts.resize_with(parts.len().max(1), KeyStep::default);
                parts[place].sent.push((dst, msg));
            }
        }
        parts.resize_with(parts.len().max(1), KeyStep::default);
        parts
    }
}

/// Returns the messages of single keys that a message stands for, except those of a group's reads.
/// A content that a promise leaves out is empty.
pub fn singles(msg: &Message) -> Vec<Message> {
    msg.singles_with(|_| Content::default())
}

impl Message {
    /// Works like [`singles`]. `omitted` supplies the content that a promise leaves out.
    pub(crate) fn singles_with(&self, omitted: impl Fn(&KeyPromise) -> Content) -> Vec<Message> {
        let promise = |it: &KeyPromise| Message::Promise(it.clone().into_promise(|| omitted(it)));
        match self {
            Message::InvokeKeys(invokes) => invokes.iter().cloned().map(Message::Invoke).collect(),
            Message::PrepareKeys(prepares) => {
                prepares.iter().map(|it| Message::Prepare(it.prepare.clone())).collect()
            }
            Message::PromiseKeys(answer) => answer.promises.iter().map(promise).collect(),
            Message::AcceptKeys(accepts) => accepts.iter().cloned().map(Message::Accept).collect(),
            Message::AcceptedKeys(votes) => votes.iter().cloned().map(Message::Accepted).collect(),
            Message::InvokeReads(_)
            | Message::ReturnReads(_)
            | Message::ReadKeys(_)
            | Message::Votes(_)
            | Message::Synced
            | Message::Stopping
            | Message::CompareNow
            | Message::Level(_)
            | Message::Wake => Vec::new(),
            msg => vec![msg.clone()],
        }
    }
}

impl<S: Store<Key, Row>> ActorState<S> {
    /// Returns the content that a gateway has for a promise's ballot.
    fn remembered(&self, promise: &KeyPromise) -> Content {
        let ActorState::Gateway(gateway) = self else { return Content::default() };
        match gateway.pending(&promise.id).map(|pending| &pending.phase) {
            Some(Phase::Preparing { accepted, content, .. }) if *accepted == promise.accepted => {
                content.clone()
            }
            _ => Content::default(),
        }
    }

    /// Returns the content that a node has for the key of a `Prepare`.
    fn promised(&self, part: &KeyStep) -> Content {
        let Some(Message::Prepare(prepare)) = &part.received else { return Content::default() };
        self.content(&prepare.key)
    }

    fn content(&self, key: &kv::Key) -> Content {
        let ActorState::Node(node) = self else { return Content::default() };
        node.register(position(key), key).content
    }

    /// Lists the reads that a node's votes stand for.
    fn reads(&self, read: &ReadKeys, client: Id, answer: &Votes) -> Vec<KeyStep> {
        let (epoch, votes) = (read.epoch, read.keys.iter().zip(&answer.votes));
        let parts = votes.filter_map(|((key, wants_value), vote)| {
            let KeyVote { accepted, voted, value } = vote.clone()?;
            let value = if *wants_value { value } else { self.content(key).value };
            let vote = Message::Vote(Vote { epoch, id: answer.id, accepted, voted, value });
            let received = Some(Message::Read(Read { epoch, id: read.id, key: key.clone() }));
            Some(KeyStep { received, sent: vec![(client, vote)] })
        });
        parts.collect()
    }
}

#[cfg(test)]
mod tests;
