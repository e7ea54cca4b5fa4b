//! The ring's state-space reductions, in addition to dropping obsolete messages.
//!
//! [`reduce`](crate::checker::reduce) justifies them, in the sections *Equivalent senders*, *Spent
//! messages*, *Counted quorums*, *Refused operations* and *Symmetric nodes*.
//!
//! Only some of their assumptions are checked against the handlers. An assertion confirms that a
//! message has no effect when it is dropped as spent
//! ([`Checked::spent`](crate::checker::model::Checked::spent)), and the first reply of a quorum is
//! postponed only if its receiver merely counts it. If a mutant disables the mechanism that makes a
//! fact permanent, the reductions do not rely on that fact (`Permanence`).
//!
//! Nothing here checks that a spent message stays so, that other events ignore a partial count or a
//! refusal, or that nodes are symmetric. The models in `models/unreduced.rs` assume none of that.

pub(super) mod scope;

use super::world::{Action, ProofActor, ProofStore, System};
use crate::checker::checked::{ActionIn, Places};
use crate::checker::intern::{Interned, Mix};
use crate::checker::memo::Memo;
use crate::checker::state::{Arrival, EnvelopeOf};
use crate::sorted::insertion_sort;
use chainring_model::coordinator;
use chainring_model::coordinator::msg::Install;
use chainring_model::prune::Prune;
use chainring_model::ring::msg::{
    Accept, Accepted, Fetch, Held, Prepare, Promise, Read, Refuse, Rows, Scan, Scanned, Sweep, Vote,
};
use chainring_model::ring::place::{is_majority, position};
use chainring_model::ring::{
    Ballot, Floors, GatewayState, Msg, NodeState, Pending, Phase, Register, RingActor, RingState,
    Span, Timer,
};
use chainring_model::{Mechanism, Mechanisms, Without};
use smallvec::SmallVec;
use stateright::actor::{Actor, ActorModelAction, Command, Envelope, Id, Out};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault};
use std::mem::discriminant;
use std::sync::Arc;

/// The settings and caches of one ring model's reductions.
pub struct Reductions {
    actors: Arc<[ProofActor]>,
    /// The ids of all actors.
    ids: Interned<Vec<Id>>,
    /// The actors that count replies towards a quorum: nodes and gateways.
    counting: Vec<Id>,
    /// Whether promises and epoch changes are permanent in this variant of the protocol.
    permanence: Permanence,
    is_lossy: bool,
    /// Whether each fetch reply must be a separate step, because it may raise the receiver's
    /// highest purged ballot, or a crash may come between two replies.
    one_by_one: bool,
    /// Groups of interchangeable nodes.
    symmetric: Vec<Vec<usize>>,
    /// Caches whether a message is obsolete in a receiver state.
    obsolete: Memo<Arrival, bool>,
    /// Caches the results of `only_counts`.
    steps: Memo<Arrival, bool>,
    /// Caches the results of `counts`.
    in_order: Memo<(Arrival, Replies), Option<bool>>,
    /// Caches the results of `activity`, by an actor's state and timers.
    activities: Memo<(Id, usize, usize), Option<Activity>>,
    /// Caches a node's state after a permutation of the nodes.
    renamed: Memo<(usize, Places), Interned<RingState<ProofStore>>>,
}

/// The monotonicity guarantees that the reductions may rely on. A mutant may break either of them.
#[derive(Clone, Copy)]
struct Permanence {
    /// A node never forgets a promise.
    promises: bool,
    /// A node never again serves a past epoch.
    epochs: bool,
}

/// The in-flight messages of one kind to one actor, with their senders.
type Replies = SmallVec<[(Id, Interned<Msg>); 3]>;

/// The kind of replies that an actor is counting.
enum Count<'a> {
    /// A gateway counts the replies for an operation's current phase.
    Quorum(&'a Pending),
    /// A joining replica counts the old replicas that have sent this token range.
    Rows(u64, Span),
    /// A node counts the replicas that hold a tombstone.
    Held(&'a chainring_model::kv::Key, Ballot),
}

impl Reductions {
    /// Creates the reductions for a system of actors.
    pub fn of(
        actors: Arc<[ProofActor]>,
        mechanisms: Without,
        is_lossy: bool,
        one_by_one: bool,
        symmetric: Vec<Vec<usize>>,
    ) -> Self {
        let has = |all: &[Mechanism]| all.iter().all(|mechanism| mechanisms.has(*mechanism));
        let permanence = Permanence {
            promises: has(&[
                Mechanism::PromiseKept,
                Mechanism::PromiseDurable,
                Mechanism::PurgePromise,
                Mechanism::BallotFloor,
                Mechanism::FloorsFetched,
                Mechanism::BallotEpoch,
            ]),
            epochs: has(&[Mechanism::RingEpochCheck]),
        };
        let ids = Interned::new((0..actors.len()).map(Id::from).collect());
        let counts = |id: &usize| matches!(actors[*id], RingActor::Node(_) | RingActor::Gateway(_));
        let counting = (0..actors.len()).filter(counts).map(Id::from).collect();
        Reductions {
            actors,
            ids,
            counting,
            permanence,
            is_lossy,
            one_by_one,
            symmetric,
            obsolete: Memo::default(),
            steps: Memo::default(),
            in_order: Memo::default(),
            activities: Memo::default(),
            renamed: Memo::default(),
        }
    }

    /// Returns the interchangeable senders of a message.
    pub fn equivalent_senders(
        &self,
        envelope: &EnvelopeOf<ProofActor>,
    ) -> Option<Interned<Vec<Id>>> {
        match &*envelope.msg {
            // A coordinator accepts views only from other coordinators.
            Msg::Views(coordinator::Msg::Install(_)) if !self.is_coordinator(envelope.dst) => {
                Some(self.ids)
            }
            _ => None,
        }
    }

    fn is_coordinator(&self, id: Id) -> bool {
        matches!(self.actors.get(usize::from(id)), Some(RingActor::Coordinator(_)))
    }

    /// If `msg` is a request that can never change its receiver's state, returns one reply that
    /// represents all possible replies.
    pub fn answer(&self, state: &RingState<ProofStore>, msg: &Msg) -> Option<Msg> {
        is_request(msg).then(|| answer(state, msg, self.permanence))?
    }

    /// Returns whether a reply is obsolete at the requester, or is a view that is already in
    /// flight.
    pub fn is_useless(&self, system: &System, answer: &EnvelopeOf<ProofActor>) -> bool {
        let Envelope { src, dst, msg } = *answer;
        let Some(asker) = system.actor_states.get(usize::from(dst)) else { return false };
        if let Msg::Views(coordinator::Msg::Install(_)) = &*msg
            && !self.is_lossy
            && system.network.contains(&Envelope { src: Id::from(0), dst, msg })
        {
            return true;
        }
        *self.obsolete.get(Arrival::of(*asker, answer), || {
            self.actors[usize::from(dst)].is_obsolete(dst, asker, src, &msg)
        })
    }

    /// Removes the actions that the partial-order reduction postpones.
    pub fn postpone(&self, system: &System, actions: &mut Vec<ActionIn<ProofActor>>) {
        if !self.is_lossy {
            let who = self.first_busy_actor(system);
            actions.retain(|it| it.step().is_none_or(|step| self.is_in_order(system, who, step)));
        }
    }

    /// Returns whether an action is in the persistent set, given the actor that must move next, if
    /// any.
    fn is_in_order(&self, system: &System, who: Option<(Id, Activity)>, action: &Action) -> bool {
        match (who, action) {
            (Some((id, Activity::Waits(lane))), action) => match action {
                ActorModelAction::Timeout(of, timer) => *of == id && *timer == Timer::Backoff(lane),
                ActorModelAction::Deliver { dst, msg, .. } => {
                    *dst == id && matches!(&**msg, Msg::Views(coordinator::Msg::Install(_)))
                }
                _ => false,
            },
            (Some((id, Activity::Counts)), ActorModelAction::Deliver { src, dst, msg }) => {
                *dst == id && self.counts(system, *src, *dst, *msg) == Some(true)
            }
            (Some((id, Activity::Counts)), ActorModelAction::Timeout(of, timer)) => {
                *of == id
                    && matches!(timer, Timer::Resend(_))
                    && has_conflicting_read_quorum(self, system, id)
            }
            (Some(_), _) => false,
            (None, ActorModelAction::Deliver { src, dst, msg }) => {
                self.counts(system, *src, *dst, *msg) != Some(false)
                    || !self.only_counts(system, *src, *dst, *msg)
            }
            // Messages that still matter are never lost here, so the resend timer is needed only by
            // a read with a quorum of conflicting replies, which is handled above.
            (None, ActorModelAction::Timeout(_, Timer::Resend(_))) => false,
            (None, _) => true,
        }
    }

    /// Returns whether the receiver only counts a message towards a quorum: it sends nothing, and
    /// saves only fetched rows.
    fn only_counts(&self, system: &System, src: Id, dst: Id, msg: Interned<Msg>) -> bool {
        let index = usize::from(dst);
        let state = system.actor_states[index];
        let envelope = Envelope { src, dst, msg };
        *self.steps.get(Arrival::of(state, &envelope), || {
            let mut next = Cow::Borrowed(Interned::get(state));
            let mut out = Out::new();
            self.actors[index].on_msg(dst, &mut next, src, (*msg).clone(), &mut out);
            let is_fetched = matches!(&*msg, Msg::Rows(_));
            !out.iter().any(|command| match command {
                Command::Send(..) => true,
                Command::Save(_) => !is_fetched,
                Command::SetTimer(..) | Command::CancelTimer(_) => false,
                Command::ChooseRandom(..) => false,
            })
        })
    }

    /// Returns the first actor that must move before any other, and why.
    fn first_busy_actor(&self, system: &System) -> Option<(Id, Activity)> {
        self.counting.iter().find_map(|id| {
            let index = usize::from(*id);
            let (state, timers) = (system.actor_states[index], system.timers_set[index]);
            if let RingState::Node(node) = &*state
                && node.sweeping.is_empty()
                && node.transfers.is_empty()
            {
                return None; // fast path for an idle node
            }
            let key = (*id, Interned::address(state), Interned::address(timers));
            Some((*id, (*self.activities.get(key, || self.activity(system, *id)))?))
        })
    }

    /// Returns the canonical permutation of the nodes, or `None` if there is nothing to permute.
    /// Nodes are sorted by a hash of their state and messages. Any order is sound; this one merges
    /// most symmetric states.
    pub fn representative(&self, system: &System) -> Option<Places> {
        if self.symmetric.is_empty() || self.is_lossy || self.first_busy_actor(system).is_some() {
            return None;
        }
        let nodes = 0..1 + self.symmetric.iter().flatten().max().copied().unwrap_or(0);
        let is_node = |id: Id| usize::from(id) < nodes.end;
        let digest = BuildHasherDefault::<Mix>::default();
        let own = |node: usize| {
            let (state, timers) = (system.actor_states[node], system.timers_set[node]);
            digest.hash_one((state, timers, system.actor_storages[node], system.crashed[node]))
        };
        let own: SmallVec<[u64; 8]> = nodes.clone().map(own).collect();
        let mut known = SmallVec::<[u64; 8]>::from_slice(&own);
        for envelope in system.network.iter() {
            for (id, other, is_sender) in
                [(envelope.src, envelope.dst, true), (envelope.dst, envelope.src, false)]
            {
                if is_node(id) {
                    let other = if is_node(other) {
                        own[usize::from(other)]
                    } else {
                        usize::from(other) as u64
                    };
                    let said = digest.hash_one((other, is_sender, envelope.msg));
                    let known = &mut known[usize::from(id)];
                    *known = known.wrapping_add(said);
                }
            }
        }
        let mut order: Places = nodes.collect();
        for group in &self.symmetric {
            let mut sorted = Places::from_slice(group);
            insertion_sort(&mut sorted, |node| known[*node]);
            for (place, node) in group.iter().zip(sorted) {
                order[*place] = node;
            }
        }
        (!order.is_sorted()).then_some(order)
    }

    /// Returns all permutations of the symmetric nodes.
    pub fn orders(&self) -> Vec<Vec<usize>> {
        let count = self.actors.iter().filter(|it| matches!(it, RingActor::Node(_))).count();
        let mut orders = vec![(0..count).collect::<Vec<_>>()];
        let pairs = |group: &Vec<usize>| {
            let group = group.clone();
            (0..group.len()).flat_map(move |i| {
                let group = group.clone();
                (i + 1..group.len()).map(move |j| (group[i], group[j]))
            })
        };
        // Generate each permutation by swapping the first node with another, then the second, and
        // so on.
        for (one, other) in self.symmetric.iter().flat_map(pairs) {
            let exchanged = orders.iter().map(|order| {
                let mut order = order.clone();
                order.swap(one, other);
                order
            });
            let exchanged: Vec<_> = exchanged.collect();
            orders.extend(exchanged);
        }
        orders.sort();
        orders.dedup();
        orders
    }

    /// Permutes the nodes: new node `i` is old node `order[i]`.
    pub fn reorder(&self, system: &mut System, order: &[usize]) {
        let place = |id: Id| {
            let place = order.iter().position(|old| *old == usize::from(id));
            place.map_or(id, Id::from)
        };
        system.network.readdress(place);
        let node = |old: &usize| {
            let (state, timers) = (system.actor_states[*old], system.timers_set[*old]);
            (state, timers, system.crashed[*old], system.actor_storages[*old])
        };
        let nodes: SmallVec<[_; 8]> = order.iter().map(node).collect();
        for (new, (state, timers, is_down, storage)) in nodes.into_iter().enumerate() {
            system.actor_states[new] = state;
            if let RingState::Node(node) = &*state
                && !node.sweeping.is_empty()
            {
                let key = (Interned::address(state), Places::from_slice(order));
                system.actor_states[new] = *self.renamed.get(key, || {
                    let mut node = node.clone();
                    for (_, held) in node.sweeping.values_mut() {
                        *held = held.iter().map(|id| place(*id)).collect();
                    }
                    Interned::new(RingState::Node(node))
                });
            }
            system.timers_set[new] = timers;
            system.set_crashed(Id::from(new), is_down);
            system.actor_storages[new] = storage;
        }
    }

    /// Returns the activity that an actor must finish before any other actor moves.
    fn activity(&self, system: &System, id: Id) -> Option<Activity> {
        let index = usize::from(id);
        match &*system.actor_states[index] {
            RingState::Gateway(state) => {
                let is_alone = state.lanes.len() == 1;
                state.lanes.iter().find_map(|(number, lane)| {
                    let timers = &system.timers_set[index];
                    let pending = lane.pending.as_ref()?;
                    if !counted(pending).is_empty() {
                        return Some(Activity::Counts);
                    }
                    let waits = matches!(pending.phase, Phase::Waiting);
                    let again = waits && is_alone && timers.contains(&Timer::Backoff(*number));
                    again.then_some(Activity::Waits(*number))
                })
            }
            RingState::Node(state) => {
                let mut swept = state.sweeping.iter();
                let counts = swept.any(|(key, (_, held))| {
                    !held.is_empty() && !awaited(state, id, key).is_subset(held)
                });
                let mut transfers = state.transfers.values();
                let fetches = !self.one_by_one
                    && transfers.any(|transfer| transfer.done.iter().any(|done| *done != id));
                (counts || fetches).then_some(Activity::Counts)
            }
            _ => None,
        }
    }

    /// Implements `counts` for the replies to a joining replica's fetch.
    fn counts_rows(
        &self,
        replies: &Replies,
        state: &NodeState<ProofStore>,
        src: Id,
        dst: Id,
        msg: &Msg,
    ) -> Option<bool> {
        let Msg::Rows(Rows { epoch, span, .. }) = msg else { return None };
        let transfer = state.transfers.get(&span.upto)?;
        if *epoch != state.view.epoch || transfer.done.contains(&src) || self.one_by_one {
            return None;
        }
        let old = state.view.old_replicas(span.upto);
        let is_enough = |all: &BTreeSet<Id>| is_majority(&old, |id| all.contains(&id));
        let mut known = transfer.done.clone();
        let last = known.iter().copied().filter(|done| *done != dst).max();
        known.insert(src);
        if is_enough(&known) {
            return Some(true);
        }
        let others = Count::Rows(*epoch, *span).senders(replies);
        let mut later = known;
        later.extend(others.iter().filter(|other| **other > src));
        let with = |one: &Id| {
            let mut all = later.clone();
            all.insert(*one);
            is_enough(&all)
        };
        Some(last <= Some(src) && (is_enough(&later) || others.iter().any(with)))
    }

    /// Returns whether to deliver a reply now: it completes a quorum, or it is next in order of
    /// sender id and the rest of the quorum is in flight. Returns `None` if the receiver does not
    /// count the reply towards a quorum.
    fn counts(&self, system: &System, src: Id, dst: Id, msg: Interned<Msg>) -> Option<bool> {
        // Only these kinds of reply count towards a quorum.
        if !matches!(
            *msg,
            Msg::Vote(_) | Msg::Promise(_) | Msg::Accepted(_) | Msg::Held(_) | Msg::Rows(_)
        ) {
            return None;
        }
        let state = *system.actor_states.get(usize::from(dst))?;
        let others = system.network.iter().filter(|it| it.dst == dst && it.src != src);
        let replies = others.filter(|it| discriminant(&*it.msg) == discriminant(&*msg));
        let replies: Replies = replies.map(|it| (it.src, it.msg)).collect();
        let key = (Arrival::of(state, &Envelope { src, dst, msg }), Replies::from_slice(&replies));
        *self.in_order.get(key, || self.counts_among(&replies, &state, src, dst, &msg))
    }

    /// Computes `counts`, given the replies of the same kind in flight from other senders.
    fn counts_among(
        &self,
        replies: &Replies,
        state: &RingState<ProofStore>,
        src: Id,
        dst: Id,
        msg: &Msg,
    ) -> Option<bool> {
        match (&self.actors[usize::from(dst)], state) {
            (RingActor::Gateway(gateway), RingState::Gateway(state)) => {
                let pending = pending_for(state, msg)?;
                let count = Count::Quorum(pending);
                let known = counted(pending);
                if !count.is_one(msg) || known.contains(&src) {
                    return None;
                }
                let at = position(&pending.key);
                let is_enough =
                    |all: &BTreeSet<Id>| gateway.is_quorum(&state.view, at, |id| all.contains(&id));
                let mut all = known.clone();
                all.insert(src);
                if is_enough(&all) {
                    return Some(true); // any sender may complete the quorum
                }
                if known.last() > Some(&src) {
                    return Some(false);
                }
                let others = count.senders(replies);
                all.extend(others.iter().filter(|other| **other > src));
                let with = |last: &Id| {
                    let mut all = all.clone();
                    all.insert(*last);
                    is_enough(&all)
                };
                Some(is_enough(&all) || others.iter().any(with))
            }
            (RingActor::Node(_), RingState::Node(state)) => {
                let (key, ballot) = match msg {
                    Msg::Held(Held { key, ballot, .. }) => (key, ballot),
                    Msg::Rows(_) => return self.counts_rows(replies, state, src, dst, msg),
                    _ => return None,
                };
                let (swept, held) = state.sweeping.get(key)?;
                let awaited = awaited(state, dst, key);
                if swept != ballot || held.contains(&src) || !awaited.contains(&src) {
                    return None;
                }
                let mut all = Count::Held(key, *ballot).senders(replies);
                all.retain(|other| *other > src);
                all.extend(held);
                all.insert(src);
                Some(awaited.is_subset(&all))
            }
            _ => None,
        }
    }
}

#[derive(Clone, Copy)]
enum Activity {
    /// The actor has started counting a quorum.
    Counts,
    /// The operation in this request slot was refused, and awaits its retry.
    Waits(u32),
}

impl Count<'_> {
    /// Returns the senders of the `replies` that count towards this quorum.
    fn senders(&self, replies: &Replies) -> BTreeSet<Id> {
        replies.iter().filter(|(_, msg)| self.is_one(msg)).map(|(src, _)| *src).collect()
    }

    /// Returns whether a message counts towards this quorum.
    fn is_one(&self, msg: &Msg) -> bool {
        match self {
            Count::Rows(epoch, span) => match msg {
                Msg::Rows(Rows { epoch: of, span: this, .. }) => of == epoch && this == span,
                _ => false,
            },
            Count::Quorum(pending) => match (&pending.phase, msg) {
                (Phase::Reading { .. }, Msg::Vote(_)) => true,
                (Phase::Preparing { ballot, .. }, Msg::Promise(Promise { ballot: of, .. }))
                | (Phase::Accepting { ballot, .. }, Msg::Accepted(Accepted { ballot: of, .. })) => {
                    ballot == of
                }
                _ => false,
            },
            Count::Held(key, ballot) => match msg {
                Msg::Held(Held { key: of, ballot: swept, .. }) => of == *key && swept == ballot,
                _ => false,
            },
        }
    }
}

/// Returns the pending operation that a reply belongs to.
fn pending_for<'a, S>(state: &'a GatewayState<S>, msg: &Msg) -> Option<&'a Pending> {
    match msg {
        Msg::Vote(Vote { epoch, id, .. }) => {
            state.pending(id).filter(|_| *epoch == state.view.epoch)
        }
        Msg::Promise(Promise { id, .. }) | Msg::Accepted(Accepted { id, .. }) => state.pending(id),
        _ => None,
    }
}

/// Returns the nodes whose replies an operation has counted in its current phase.
fn counted(pending: &Pending) -> BTreeSet<Id> {
    match &pending.phase {
        Phase::Reading { votes } => votes.keys().copied().collect(),
        Phase::Preparing { promised, .. } => promised.clone(),
        Phase::Accepting { accepted, .. } => accepted.clone(),
        Phase::Waiting => BTreeSet::new(),
    }
}

/// Returns whether a gateway has a quorum of conflicting replies to a read.
fn has_conflicting_read_quorum(this: &Reductions, system: &System, id: Id) -> bool {
    let index = usize::from(id);
    let (RingActor::Gateway(gateway), RingState::Gateway(state)) =
        (&this.actors[index], &*system.actor_states[index])
    else {
        return false;
    };
    let mut pending = state.lanes.values().filter_map(|lane| lane.pending.as_ref());
    pending.any(|pending| match &pending.phase {
        Phase::Reading { votes } => {
            let at = position(&pending.key);
            gateway.is_quorum(&state.view, at, |id| votes.contains_key(&id))
        }
        Phase::Preparing { .. } | Phase::Accepting { .. } | Phase::Waiting => false,
    })
}

/// Returns the other replicas that must hold a tombstone before a node purges it.
fn awaited<S>(state: &NodeState<S>, id: Id, key: &chainring_model::kv::Key) -> BTreeSet<Id> {
    let mut replicas = state.view.replicas(position(key));
    replicas.remove(&id);
    replicas
}

/// Returns whether [`answer`] can apply to this kind of message.
fn is_request(msg: &Msg) -> bool {
    matches!(
        msg,
        Msg::Read(_)
            | Msg::Prepare(_)
            | Msg::Accept(_)
            | Msg::Sweep(_)
            | Msg::Fetch(_)
            | Msg::Scan(_)
            | Msg::Views(coordinator::Msg::Ask(_))
    )
}

/// Returns a representative reply, if the request can never change its receiver, even after a
/// crash. If that reply is obsolete at the requester, so is every other possible reply.
fn answer(state: &RingState<ProofStore>, msg: &Msg, permanence: Permanence) -> Option<Msg> {
    let install = |view: &chainring_model::ring::View| {
        Msg::Views(coordinator::Msg::Install(Install { view: view.clone() }))
    };
    match (state, msg) {
        (RingState::Node(node), msg) => answer_of(node, msg, install(&node.view), permanence),
        (RingState::Gateway(gateway), Msg::Views(coordinator::Msg::Ask(_))) => {
            Some(install(&gateway.view))
        }
        (RingState::Oracle(oracle), Msg::Views(coordinator::Msg::Ask(_))) => {
            Some(install(&oracle.view))
        }
        (RingState::Coordinator(state), Msg::Views(coordinator::Msg::Ask(_))) => {
            Some(install(&state.decided))
        }
        _ => None,
    }
}

/// Implements [`answer`] for a node. A request from an older epoch, or with a ballot up to the
/// promised one, never changes the node's state. A refusal represents all possible replies, since a
/// proposer that would ignore the refusal has abandoned the ballot.
fn answer_of(
    node: &NodeState<ProofStore>,
    msg: &Msg,
    install: Msg,
    permanence: Permanence,
) -> Option<Msg> {
    let epoch = match msg {
        Msg::Views(coordinator::Msg::Ask(_)) => return Some(install),
        Msg::Read(Read { epoch, .. })
        | Msg::Sweep(Sweep { epoch, .. })
        | Msg::Fetch(Fetch { epoch, .. })
        | Msg::Scan(Scan { epoch, .. }) => *epoch,
        Msg::Prepare(Prepare { ballot, .. }) | Msg::Accept(Accept { ballot, .. }) => ballot.epoch,
        _ => return None,
    };
    if epoch != node.view.epoch {
        return (epoch < node.view.epoch && permanence.epochs).then_some(install);
    }
    match msg {
        Msg::Read(Read { epoch, id, .. }) => {
            let (accepted, value) = (Ballot::default(), None);
            Some(Msg::Vote(Vote { epoch: *epoch, id: *id, accepted, voted: true, value }))
        }
        Msg::Prepare(Prepare { id, key, ballot }) => {
            let promised = node.register(position(key), key).promised;
            let (id, ballot) = (*id, *ballot);
            let is_refused = promised >= ballot && permanence.promises;
            is_refused.then_some(Msg::Refuse(Refuse { id, ballot, promised }))
        }
        Msg::Accept(Accept { id, key, ballot, rider, .. }) => {
            let Register { promised, accepted, voted, .. } = node.register(position(key), key);
            let is_done = accepted == *ballot && voted && rider.is_none();
            let refuse = Msg::Refuse(Refuse { id: *id, ballot: *ballot, promised });
            ((promised > *ballot || is_done) && permanence.promises).then_some(refuse)
        }
        Msg::Fetch(Fetch { epoch, span, after }) => Some(Msg::Rows(Rows {
            epoch: *epoch,
            span: *span,
            after: after.clone(),
            rows: Vec::new(),
            more: false,
            floors: Floors::default(),
        })),
        Msg::Scan(Scan { epoch, ticket, .. }) => {
            let (epoch, ticket, rows, upto) = (*epoch, *ticket, Vec::new(), None);
            Some(Msg::Scanned(Scanned { epoch, ticket, rows, upto }))
        }
        _ => None,
    }
}
