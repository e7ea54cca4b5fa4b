//! The node's answers to [groups](crate::ring::group) of reads and of writes.

use super::Grouping;
use super::packing::Outgoing;
use crate::extension::{Extension, Packet};
use crate::kv;
use crate::mechanism::{Keeps, Mechanism, Mechanisms};
use crate::ring::bounds::fits;
use crate::ring::group::{KeyPrepare, KeyPromise, MAX_VALUE_BYTES, PromiseKeys, ReadKeys, Votes};
use crate::ring::msg::Accept;
use crate::ring::place::position;
use crate::ring::{Key, Memory, Msg, Node, NodeState, Row};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;

impl<S: Store<Key, Row>, M: Mechanisms> Node<S, M> {
    /// Answers the reads of a group. In another epoch it votes on no key, and the reads of single
    /// keys then spread the newer view.
    pub(super) fn on_read_keys(
        &self,
        id: Id,
        state: &NodeState<S>,
        src: Id,
        ReadKeys { epoch, id: group, keys }: ReadKeys,
        out: &mut Out<Grouping<S, M>>,
    ) {
        if !keys.iter().all(|(key, _)| fits(key)) {
            return;
        }
        let is_current = epoch == state.view.epoch || !self.keeps(Mechanism::RingEpochCheck);
        let vote = |(key, wants_value): (kv::Key, bool)| {
            let mut vote = self.vote(id, state, &key)?;
            vote.value.take_if(|_| !wants_value);
            Some(vote).filter(|it| it.value.iter().all(|it| it.weight() <= MAX_VALUE_BYTES))
        };
        let votes = if is_current { keys.into_iter().map(vote).collect() } else { Vec::new() };
        out.send(src, Packet::Extension(Extension::Votes(Votes { id: group, votes })));
    }

    /// Promises a group's ballots. The promises that need no sync leave in a message of their own.
    pub(super) fn on_prepare_keys(
        &self,
        id: Id,
        (state, memory): (&mut Cow<'_, NodeState<S>>, &mut Memory),
        src: Id,
        prepares: Vec<KeyPrepare>,
        out: &mut Out<Grouping<S, M>>,
    ) {
        memory.enable();
        let (mut singles, mut asked) = (Out::new(), Vec::with_capacity(prepares.len()));
        for KeyPrepare { prepare, known } in prepares {
            asked.push((prepare.id, prepare.ballot, position(&prepare.key), known));
            self.on_msg(id, (state, memory), src, Msg::Prepare(prepare), &mut singles);
        }
        let mut early = PromiseKeys { is_synced: true, ..PromiseKeys::default() };
        let (mut late, mut asked) = (PromiseKeys::default(), asked.into_iter());
        Grouping::pass_on(singles, out, |_, msg| {
            let Msg::Promise(promise) = msg else { return Some(msg) };
            let attempt = (promise.id, promise.ballot);
            let (.., at, known) = asked.find(|it| (it.0, it.1) == attempt)?;
            if memory.is_synced(at) {
                early.promises.push(KeyPromise::of(promise, known));
            } else {
                early.delayed.push(attempt);
                late.promises.push(KeyPromise::of(promise, known));
            }
            None
        });
        for answer in [early, late].into_iter().filter(|it| it.len() > 0) {
            out.send(src, Packet::Extension(Extension::PromiseKeys(answer)));
        }
    }

    /// Accepts a group's proposals.
    pub(super) fn on_accept_keys(
        &self,
        id: Id,
        (state, memory): (&mut Cow<'_, NodeState<S>>, &mut Memory),
        src: Id,
        accepts: Vec<Accept>,
        out: &mut Out<Grouping<S, M>>,
    ) {
        let (mut singles, mut votes) = (Out::new(), Outgoing::new());
        for accept in accepts {
            self.on_msg(id, (state, memory), src, Msg::Accept(accept), &mut singles);
        }
        Grouping::pass_on(singles, out, |dst, msg| {
            let Msg::Accepted(vote) = msg else { return Some(msg) };
            votes.push(dst, vote);
            None
        });
        votes.send(Extension::AcceptedKeys, out);
    }
}
