//! The node's answers to [groups](crate::ring::group) of reads and of writes.

use super::{AcceptorState, Node};
use crate::kv;
use crate::mechanism::Mechanisms;
use crate::ring::group::{KeyPrepare, KeyPromise, PromiseKeys, ReadKeys, Votes};
use crate::ring::msg::Accept;
use crate::ring::packing::{Outgoing, pass_on};
use crate::ring::place::position;
use crate::ring::{Actor, Key, Message, Row};
use crate::rule::{Keeps, Rule};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Answers the reads of a group. In another epoch it votes on no key, and the reads of single
    /// keys then spread the newer view.
    pub(super) fn on_read_keys(
        &self,
        id: Id,
        state: &AcceptorState<S>,
        src: Id,
        ReadKeys { epoch, id: group, keys }: ReadKeys,
        out: &mut Out<Actor<S, M>>,
    ) {
        let is_current = epoch == state.view.epoch || !self.keeps(Rule::RingEpochCheck);
        let vote = |(key, wants_value): (kv::Key, bool)| {
            let mut vote = self.vote(id, state, &key)?;
            vote.value.take_if(|_| !wants_value);
            let is_small = vote.value.iter().all(|it| it.weight() <= self.limits.grouped_bytes);
            is_small.then_some(vote)
        };
        let votes = if is_current { keys.into_iter().map(vote).collect() } else { Vec::new() };
        out.send(src, Message::Votes(Votes { id: group, votes }));
    }

    /// Promises a group's ballots. The promises that need no sync leave in a message of their own.
    pub(super) fn on_prepare_keys(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        prepares: Vec<KeyPrepare>,
        out: &mut Out<Actor<S, M>>,
    ) {
        let mut singles = Out::new();
        let mut asked = Vec::with_capacity(prepares.len());
        for KeyPrepare { prepare, known } in prepares {
            asked.push((prepare.id, prepare.ballot, position(&prepare.key), known));
            self.on_msg(id, state, src, Message::Prepare(prepare), &mut singles);
        }
        let mut early = PromiseKeys { is_synced: true, ..PromiseKeys::default() };
        let mut late = PromiseKeys::default();
        let mut asked = asked.into_iter();
        pass_on(singles, out, |_, msg| {
            let Message::Promise(promise) = msg else { return Some(msg) };
            let attempt = (promise.id, promise.ballot);
            let (.., at, known) = asked.find(|it| (it.0, it.1) == attempt)?;
            if state.memory.is_synced(at) {
                early.promises.push(KeyPromise::of(promise, known, &self.limits));
            } else {
                early.delayed.push(attempt);
                late.promises.push(KeyPromise::of(promise, known, &self.limits));
            }
            None
        });
        for answer in [early, late].into_iter().filter(|it| it.len() > 0) {
            out.send(src, Message::PromiseKeys(answer));
        }
    }

    /// Accepts a group's proposals.
    pub(super) fn on_accept_keys(
        &self,
        id: Id,
        state: &mut Cow<'_, AcceptorState<S>>,
        src: Id,
        accepts: Vec<Accept>,
        out: &mut Out<Actor<S, M>>,
    ) {
        let mut singles = Out::new();
        let mut votes = Outgoing::new();
        for accept in accepts {
            self.on_msg(id, state, src, Message::Accept(accept), &mut singles);
        }
        pass_on(singles, out, |dst, msg| {
            let Message::Accepted(vote) = msg else { return Some(msg) };
            votes.push(dst, vote);
            None
        });
        votes.send(Message::AcceptedKeys, out);
    }
}
