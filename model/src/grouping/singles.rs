//! Takes a group's step apart, for checks and watchers that know only the steps of single keys.

use super::GroupingState;
use crate::extension::{Extension, Packet};
use crate::kv::{self, OpId};
use crate::ring::group::{KeyPromise, KeyVote, ReadKeys, Votes};
use crate::ring::msg::{Read, Vote};
use crate::ring::place::position;
use crate::ring::{Content, Key, Msg, Phase, RingState, Row};
use crate::store::Store;
use stateright::actor::Id;

/// One key's part of a step.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Single {
    /// The message that the actor has handled, if the part has one.
    pub received: Option<Msg>,
    /// The messages that it has sent, each with its receiver.
    pub sent: Vec<(Id, Msg)>,
}

impl Single {
    /// Splits a step that began in the state `before`. There is at least one part, and the first
    /// also has the messages that belong to no received key.
    pub fn split<'a, S: Store<Key, Row>>(
        before: &GroupingState<S>,
        received: Option<&Packet<Msg>>,
        sent: impl Iterator<Item = (Id, &'a Packet<Msg>)>,
    ) -> Vec<Single> {
        let received_parts = received.map(|msg| msg.singles(|it| before.remembered(it)));
        let part = |msg| Single { received: Some(msg), sent: Vec::new() };
        let mut parts = Vec::from_iter(received_parts.into_iter().flatten().map(part));
        for (dst, msg) in sent {
            if let (
                Some(Packet::Extension(Extension::ReadKeys(read))),
                Packet::Extension(Extension::Votes(answer)),
            ) = (received, msg)
            {
                parts.extend(before.reads(read, dst, answer));
            }
            let place = |parts: &[Single], id| {
                parts
                    .iter()
                    .position(|it| it.received.as_ref().and_then(Msg::operation) == Some(id))
            };
            let omitted = |promise: &KeyPromise| match place(&parts, promise.id) {
                Some(place) => before.promised(&parts[place]),
                None => Content::default(),
            };
            for msg in msg.singles(omitted) {
                let place = msg.operation().and_then(|id| place(&parts, id)).unwrap_or(0);
                parts.resize_with(parts.len().max(1), Single::default);
                parts[place].sent.push((dst, msg));
            }
        }
        parts.resize_with(parts.len().max(1), Single::default);
        parts
    }
}

impl Packet<Msg> {
    /// Returns the messages of single keys that this one stands for, except those of a group's
    /// reads. `omitted` supplies the content that a promise leaves out.
    pub fn singles(&self, omitted: impl Fn(&KeyPromise) -> Content) -> Vec<Msg> {
        let promise = |it: &KeyPromise| Msg::Promise(it.clone().into_promise(|| omitted(it)));
        match self {
            Packet::Released(msg) => vec![msg.clone()],
            Packet::Extension(Extension::InvokeKeys(invokes)) => {
                invokes.iter().cloned().map(Msg::Invoke).collect()
            }
            Packet::Extension(Extension::PrepareKeys(prepares)) => {
                prepares.iter().map(|it| Msg::Prepare(it.prepare.clone())).collect()
            }
            Packet::Extension(Extension::PromiseKeys(answer)) => {
                answer.promises.iter().map(promise).collect()
            }
            Packet::Extension(Extension::AcceptKeys(accepts)) => {
                accepts.iter().cloned().map(Msg::Accept).collect()
            }
            Packet::Extension(Extension::AcceptedKeys(votes)) => {
                votes.iter().cloned().map(Msg::Accepted).collect()
            }
            Packet::Extension(_) => Vec::new(),
        }
    }
}

impl<S: Store<Key, Row>> GroupingState<S> {
    /// Returns the content that a gateway has for a promise's ballot.
    fn remembered(&self, promise: &KeyPromise) -> Content {
        let RingState::Gateway(gateway) = &self.ring else { return Content::default() };
        match gateway.pending(&promise.id).map(|pending| &pending.phase) {
            Some(Phase::Preparing { accepted, content, .. }) if *accepted == promise.accepted => {
                content.clone()
            }
            _ => Content::default(),
        }
    }

    /// Returns the content that a node has for the key of a `Prepare`.
    fn promised(&self, part: &Single) -> Content {
        let Some(Msg::Prepare(prepare)) = &part.received else { return Content::default() };
        self.content(&prepare.key)
    }

    fn content(&self, key: &kv::Key) -> Content {
        let RingState::Node(node) = &self.ring else { return Content::default() };
        node.register(position(key), key).content
    }

    /// Lists the reads that a node's votes stand for.
    fn reads(&self, read: &ReadKeys, client: Id, answer: &Votes) -> Vec<Single> {
        let (epoch, votes) = (read.epoch, read.keys.iter().zip(&answer.votes));
        let parts = votes.filter_map(|((key, wants_value), vote)| {
            let KeyVote { accepted, voted, value } = vote.clone()?;
            let value = if *wants_value { value } else { self.content(key).value };
            let vote = Msg::Vote(Vote { epoch, id: answer.id, accepted, voted, value });
            let received = Some(Msg::Read(Read { epoch, id: read.id, key: key.clone() }));
            Some(Single { received, sent: vec![(client, vote)] })
        });
        parts.collect()
    }
}

impl Msg {
    /// Returns the operation that the message belongs to.
    #[doc(hidden)]
    pub fn operation(&self) -> Option<OpId> {
        Some(match self {
            Msg::Invoke(it) => it.id,
            Msg::Return(it) => it.id,
            Msg::Read(it) => it.id,
            Msg::Vote(it) => it.id,
            Msg::Prepare(it) => it.id,
            Msg::Promise(it) => it.id,
            Msg::Accept(it) => it.id,
            Msg::Accepted(it) => it.id,
            Msg::Refuse(it) => it.id,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests;
