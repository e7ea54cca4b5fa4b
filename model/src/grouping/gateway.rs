//! The gateway's part in a [group of writes](crate::ring::group).
//!
//! A content is most of a promise, and the replicas usually have the same. So a gateway on a
//! replica's node first asks only that replica, which answers within the same turn of the node's
//! loop. It then names that replica's ballot to the others, and they leave an equal content out.
//! It does not wait for its own disk: if that delays a promise, it asks the others for contents.

use super::Grouping;
use super::packing::Outgoing;
use crate::extension::Extension;
use crate::kv::OpId;
use crate::mechanism::Mechanisms;
use crate::ring::bounds::is_believable;
use crate::ring::group::{KeyPrepare, PromiseKeys};
use crate::ring::msg::{Accepted, Invoke, Prepare, Refuse};
use crate::ring::place::position;
use crate::ring::{
    Ballot, Content, Gateway, GatewayState, Key, Msg, Pending, Phase, RingActor, Row,
};
use crate::store::Store;
use stateright::actor::{Id, Out};
use std::borrow::Cow;
use std::collections::BTreeSet;

impl<S: Store<Key, Row>, M: Mechanisms> Gateway<S, M> {
    /// Starts a group's writes. `own` is the replica on this node. In a joint view it may be
    /// fetching, and so all replicas are asked at once.
    pub(super) fn on_invoke_keys(
        &self,
        (id, own): (Id, Id),
        state: &mut Cow<'_, GatewayState<S>>,
        src: Id,
        invokes: Vec<Invoke>,
        out: &mut Out<Grouping<S, M>>,
    ) {
        let (mut singles, mut prepares) = (Out::new(), Outgoing::new());
        for invoke in invokes {
            self.on_msg(id, state, src, Msg::Invoke(invoke), &mut singles);
        }
        pack_accepts(singles, out, |dst, msg| {
            let Msg::Prepare(prepare) = msg else { return Some(msg) };
            prepares.push(dst, KeyPrepare { prepare, known: None });
            None
        });
        if let Some(local) = prepares.0.get(&own).filter(|_| state.view.is_stable()) {
            let local = BTreeSet::from_iter(local.iter().map(|it| it.prepare.id.lane));
            for (_, parts) in prepares.0.iter_mut().filter(|(dst, _)| **dst != own) {
                parts.retain(|it| !local.contains(&it.prepare.id.lane));
            }
        }
        prepares.send(Extension::PrepareKeys, out);
    }

    /// Counts a replica's promises. After those of `own`, asks the other replicas.
    pub(super) fn on_promise_keys(
        &self,
        (id, own): (Id, Id),
        state: &mut Cow<'_, GatewayState<S>>,
        src: Id,
        PromiseKeys { promises, is_synced, delayed }: PromiseKeys,
        out: &mut Out<Grouping<S, M>>,
    ) {
        let (mut singles, mut prepares) = (Out::new(), Outgoing::new());
        let are_others_unasked = src == own && is_synced && state.view.is_stable();
        for promise in promises {
            let (op, ballot) = (promise.id, promise.ballot);
            let Some(highest) = state.awaits(op, ballot, src) else { continue };
            if promise.content.is_none() && highest < promise.accepted {
                self.ask(state, op, &mut singles); // the content is large
                continue;
            }
            // An empty content never replaces the one that the gateway has.
            let promise = promise.into_promise(Content::default);
            self.on_msg(id, state, src, Msg::Promise(promise), &mut singles);
            if are_others_unasked {
                state.prepare_others(op, own, &mut prepares);
            }
        }
        for (op, ballot) in delayed {
            if are_others_unasked && state.awaits(op, ballot, src).is_some() {
                state.prepare_others(op, own, &mut prepares);
            }
        }
        pack_accepts(singles, out, |_, msg| Some(msg));
        prepares.send(Extension::PrepareKeys, out);
    }

    /// Counts a replica's votes.
    pub(super) fn on_accepted_keys(
        &self,
        id: Id,
        state: &mut Cow<'_, GatewayState<S>>,
        src: Id,
        votes: Vec<Accepted>,
        out: &mut Out<Grouping<S, M>>,
    ) {
        let mut singles = Out::new();
        for vote in votes {
            self.on_msg(id, state, src, Msg::Accepted(vote), &mut singles);
        }
        Grouping::pass_on(singles, out, |_, msg| Some(msg));
    }
}

/// Skips the ballots that a replica refuses, even if the operation has ended. The refusals
/// of a distant replica are all late, and it would otherwise take no write below its fence.
pub(super) fn note_refusal<S: Clone>(state: &mut Cow<'_, GatewayState<S>>, msg: &Msg) {
    let Msg::Refuse(Refuse { promised, .. }) = msg else { return };
    if is_believable(msg) && state.n < promised.n {
        state.to_mut().n = promised.n;
    }
}

/// Passes on single steps' commands, with the proposals of small contents in groups. `pack` gets
/// the other messages.
fn pack_accepts<S: Store<Key, Row>, M: Mechanisms>(
    singles: Out<RingActor<S, M>>,
    out: &mut Out<Grouping<S, M>>,
    mut pack: impl FnMut(Id, Msg) -> Option<Msg>,
) {
    let mut accepts = Outgoing::new();
    Grouping::pass_on(singles, out, |dst, msg| match msg {
        Msg::Accept(accept) if accept.content.is_small() => {
            accepts.push(dst, accept);
            None
        }
        msg => pack(dst, msg),
    });
    accepts.send(Extension::AcceptKeys, out);
}

impl<S> GatewayState<S> {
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
