//! The gateway's part in a [group of writes](crate::ring::group).
//!
//! A content is most of a promise, and the replicas usually have the same. So a gateway on a
//! replica's node first asks only that replica, which answers within the same turn of the node's
//! loop. It then names that replica's ballot to the others, and they leave an equal content out.
//! It does not wait for its own disk: if that delays a promise, it asks the others for contents.
//!
//! Below the feature level [`GROUPS`] some replicas cannot decode a group, so its keys go alone.

use super::{Gateway, Pending, Phase, ProposerState};
use crate::kv::OpId;
use crate::mechanism::Mechanisms;
use crate::ring::group::{KeyPrepare, PromiseKeys};
use crate::ring::msg::{Accepted, Invoke, Prepare};
use crate::ring::packing::{Outgoing, pass_on};
use crate::ring::place::position;
use crate::ring::wire::GROUPS;
use crate::ring::{Actor, Ballot, Content, Key, Message, Row};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::BTreeSet;

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Notes the feature level that the gateway's process has stored.
    pub(super) fn on_level(&self, state: &mut Cow<'_, ProposerState<S>>, level: u32) {
        if state.level < level {
            state.to_mut().level = level;
        }
    }

    /// Starts a group's writes. In a joint view the replica on this node may be fetching, and so
    /// all replicas are asked at once.
    pub(super) fn on_invoke_keys(
        &self,
        id: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        src: Id,
        invokes: Vec<Invoke>,
        out: &mut Out<Actor<S, M>>,
    ) {
        let mut singles = Out::new();
        let mut prepares = Outgoing::new();
        for invoke in invokes {
            self.on_msg(id, state, src, Message::Invoke(invoke), &mut singles);
        }
        self.pack_accepts(state, singles, out, |dst, msg| {
            let Message::Prepare(prepare) = msg else { return Some(msg) };
            prepares.push(dst, KeyPrepare { prepare, known: None });
            None
        });
        if let Some(own) = self.own.filter(|_| state.view.is_stable())
            && let Some(local) = prepares.0.get(&own)
        {
            let local = BTreeSet::from_iter(local.iter().map(|it| it.prepare.id.lane));
            for (_, parts) in prepares.0.iter_mut().filter(|(dst, _)| **dst != own) {
                parts.retain(|it| !local.contains(&it.prepare.id.lane));
            }
        }
        prepares.send(Message::PrepareKeys, out);
    }

    /// Counts a replica's promises. After those of the replica on this node, asks the other
    /// replicas.
    pub(super) fn on_promise_keys(
        &self,
        id: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        src: Id,
        PromiseKeys { promises, is_synced, delayed }: PromiseKeys,
        out: &mut Out<Actor<S, M>>,
    ) {
        let mut singles = Out::new();
        let mut prepares = Outgoing::new();
        let are_others_unasked = Some(src) == self.own && is_synced && state.view.is_stable();
        for promise in promises {
            let op = promise.id;
            let Some(highest) = state.awaits(op, promise.ballot, src) else { continue };
            if promise.content.is_none() && highest < promise.accepted {
                self.ask(state, op, &mut singles); // the content is large
                continue;
            }
            // An empty content never replaces the one that the gateway has.
            let promise = promise.into_promise(Content::default);
            self.on_msg(id, state, src, Message::Promise(promise), &mut singles);
            if are_others_unasked {
                state.prepare_others(op, src, &mut prepares);
            }
        }
        for (op, ballot) in delayed {
            if are_others_unasked && state.awaits(op, ballot, src).is_some() {
                state.prepare_others(op, src, &mut prepares);
            }
        }
        self.pack_accepts(state, singles, out, |_, msg| Some(msg));
        prepares.send(Message::PrepareKeys, out);
    }

    /// Counts a replica's votes.
    pub(super) fn on_accepted_keys(
        &self,
        id: Id,
        state: &mut Cow<'_, ProposerState<S>>,
        src: Id,
        votes: Vec<Accepted>,
        out: &mut Out<Actor<S, M>>,
    ) {
        let mut singles = Out::new();
        for vote in votes {
            self.on_msg(id, state, src, Message::Accepted(vote), &mut singles);
        }
        pass_on(singles, out, |_, msg| Some(msg));
    }

    /// Passes on single steps' commands, with the proposals of small contents in groups. `pack`
    /// gets the other messages. If the feature level allows no groups, all messages pass as they
    /// are.
    pub(super) fn pack_accepts(
        &self,
        state: &ProposerState<S>,
        singles: Out<Actor<S, M>>,
        out: &mut Out<Actor<S, M>>,
        mut pack: impl FnMut(Id, Message) -> Option<Message>,
    ) {
        let mut accepts = Outgoing::new();
        pass_on(singles, out, |dst, msg| match msg {
            msg if state.level < GROUPS => Some(msg),
            Message::Accept(accept) if accept.content.is_small(&self.limits) => {
                accepts.push(dst, accept);
                None
            }
            msg => pack(dst, msg),
        });
        accepts.send(Message::AcceptKeys, out);
    }
}

impl<S> ProposerState<S> {
    /// Returns the highest accepted ballot that an attempt has seen, if it waits for a promise of
    /// this replica.
    fn awaits(&self, id: OpId, of: Ballot, replica: Id) -> Option<Ballot> {
        let Phase::Preparing { ballot, promised, accepted, .. } = &self.pending(&id)?.phase else {
            return None;
        };
        (*ballot == of && !promised.contains(&replica)).then_some(*accepted)
    }

    /// Adds an attempt's `Prepare` for each replica but `own`, unless it has its quorum.
    fn prepare_others(&self, id: OpId, own: Id, prepares: &mut Outgoing<KeyPrepare>) {
        let Some(Pending { key, phase: Phase::Preparing { ballot, accepted, .. }, .. }) =
            self.pending(&id)
        else {
            return;
        };
        // Missing registers have the same ballot, and different versions.
        let known = Some(*accepted).filter(|it| *it != Ballot::default());
        for replica in self.view.old_replicas(position(key)).into_iter().filter(|it| *it != own) {
            let prepare = Prepare { id, key: key.clone(), ballot: *ballot };
            prepares.push(replica, KeyPrepare { prepare, known });
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
