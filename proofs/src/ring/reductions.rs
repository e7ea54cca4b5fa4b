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
mod spent;
#[cfg(test)]
mod tests;

use super::traffic::Traffic;
use super::world::ProofStore;
use super::world::access::{AnyActor, SystemOf, state_of};
use crate::checker::checked::{ActionIn, ActionOf, Checked, Places};
use crate::checker::intern::{Interned, Mix};
use crate::checker::memo::Memo;
use crate::checker::state::{Arrival, EnvelopeOf};
use crate::history::{History, Recorder};
use crate::ring::actor::NodeActor;
use crate::sorted::insertion_sort;
use chainring_model::Without;
use chainring_model::coordinator;
use chainring_model::internal::singles;
use chainring_model::ring::msg::{Accepted, Held, Promise, Rows, Vote};
use chainring_model::ring::place::{is_majority, position};
use chainring_model::ring::{
    AcceptorState, ActorState, Ballot, Message, Pending, Phase, ProposerState, Span, Timer,
};
use smallvec::SmallVec;
use spent::Permanence;
use stateright::actor::{ActorModelAction, Command, Envelope, Id, Out};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault};
use std::sync::Arc;

/// What the reductions may assume of a model.
pub struct Settings {
    pub mechanisms: Without,
    /// Whether clients write in groups, and replicas keep promises in memory.
    pub groups: bool,
    /// Whether the refusal of an attempt that has ended can change its gateway.
    pub late_refusals: bool,
    /// Whether the replies of a quorum, and refusals, may be postponed.
    pub postpones: bool,
    pub is_lossy: bool,
    /// Whether each fetch reply must be a separate step, because it may raise the receiver's
    /// highest purged ballot, or a crash may come between two replies.
    pub one_by_one: bool,
    /// Groups of interchangeable nodes.
    pub symmetric: Vec<Vec<usize>>,
}

/// The settings and caches of one ring model's reductions.
pub struct Reductions<A: AnyActor> {
    actors: Arc<[A]>,
    settings: Settings,
    /// The ids of all actors.
    ids: Interned<Vec<Id>>,
    /// The actors that count replies towards a quorum: nodes and gateways.
    counting: Vec<Id>,
    permanence: Permanence,
    /// Caches whether a message is obsolete in a receiver state.
    obsolete: Memo<Arrival, bool>,
    /// Caches the results of `only_counts`.
    steps: Memo<Arrival, bool>,
    /// Caches the results of `counts`.
    in_order: Memo<(Arrival, InFlight<A>), Option<bool>>,
    /// Caches the results of `activity`, by an actor's state and timers.
    activities: Memo<(Id, usize, usize), Option<Activity>>,
    /// Caches a node's state after a permutation of the nodes.
    renamed: Memo<(usize, Places), Interned<A::State>>,
}

/// The in-flight messages of one kind to one actor, with their senders.
type InFlight<A> = SmallVec<[(Id, Interned<<A as stateright::actor::Actor>::Msg>); 3]>;

/// The same messages, each as the reply for a single key.
type Replies = [(Id, Message)];

/// The kinds of reply that count towards a quorum.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Vote,
    Promise,
    Accepted,
    Held,
    Rows,
}

/// The kind of replies that an actor is counting.
enum Count<'a> {
    /// A gateway counts the replies for an operation's current phase.
    Quorum(&'a Pending),
    /// A joining replica counts the old replicas that have sent this token range.
    Rows(u64, Span),
    /// A node counts the replicas that hold a tombstone.
    Held(&'a chainring_model::kv::Key, Ballot),
}

impl<A: AnyActor> Reductions<A> {
    /// Creates the reductions for a system of actors.
    pub fn of(actors: Arc<[A]>, settings: Settings) -> Self {
        let ids = Interned::new((0..actors.len()).map(Id::from).collect());
        let counts =
            |id: &usize| matches!(*actors[*id].role(), NodeActor::Node(_) | NodeActor::Gateway(_));
        let counting = (0..actors.len()).filter(counts).map(Id::from).collect();
        Reductions {
            actors,
            ids,
            counting,
            permanence: Permanence::of(&settings),
            settings,
            obsolete: Memo::default(),
            steps: Memo::default(),
            in_order: Memo::default(),
            activities: Memo::default(),
            renamed: Memo::default(),
        }
    }

    /// Adds the reductions to a model.
    pub fn apply_to(self, model: Checked<A, History>) -> Checked<A, History>
    where
        History: Recorder<A::Msg>,
    {
        let permanence = self.permanence;
        let this = Arc::new(self);
        let [senders, useless, order, reorder] = std::array::from_fn(|_| Arc::clone(&this));
        model
            .equivalent_senders(move |envelope| senders.equivalent_senders(envelope))
            .spent(
                move |state, msg| {
                    spent::answer(A::state(state), A::message(msg), permanence).map(A::wrap)
                },
                move |system, answer| useless.is_useless(system, answer),
            )
            .representative(
                move |system| order.representative(system),
                move |system, order| reorder.reorder(system, order),
            )
            .persistent_set(move |system, actions| this.postpone(system, actions))
    }

    /// Returns the interchangeable senders of a message.
    fn equivalent_senders(&self, envelope: &EnvelopeOf<A>) -> Option<Interned<Vec<Id>>> {
        match A::message(&envelope.msg) {
            // A coordinator accepts views only from other coordinators.
            Message::Views(coordinator::Msg::Install(_)) if !self.is_coordinator(envelope.dst) => {
                Some(self.ids)
            }
            _ => None,
        }
    }

    fn is_coordinator(&self, id: Id) -> bool {
        let actor = self.actors.get(usize::from(id));
        actor.is_some_and(|it| matches!(*it.role(), NodeActor::Coordinator(_)))
    }

    /// Returns whether a reply is obsolete at the requester, or is a view that is already in
    /// flight.
    fn is_useless(&self, system: &SystemOf<A>, answer: &EnvelopeOf<A>) -> bool {
        let Envelope { src, dst, msg } = *answer;
        let Some(asker) = system.actor_states.get(usize::from(dst)) else { return false };
        if let Message::Views(coordinator::Msg::Install(_)) = A::message(&msg)
            && !self.settings.is_lossy
            && system.network.contains(&Envelope { src: Id::from(0), dst, msg })
        {
            return true;
        }
        *self.obsolete.get(Arrival::of(*asker, answer), || {
            self.actors[usize::from(dst)].is_obsolete(dst, asker, src, &msg)
        })
    }

    /// Removes the actions that the partial-order reduction postpones.
    fn postpone(&self, system: &SystemOf<A>, actions: &mut Vec<ActionIn<A>>) {
        if self.settings.postpones {
            let who = self.first_busy_actor(system);
            actions.retain(|it| it.step().is_none_or(|step| self.is_in_order(system, who, step)));
        }
    }

    /// Returns whether an action is in the persistent set, given the actor that must move next, if
    /// any.
    fn is_in_order(
        &self,
        system: &SystemOf<A>,
        who: Option<(Id, Activity)>,
        action: &ActionOf<A>,
    ) -> bool {
        match (who, action) {
            (Some((id, Activity::Waits(lane))), action) => match action {
                ActorModelAction::Timeout(of, timer) => *of == id && *timer == Timer::Backoff(lane),
                ActorModelAction::Deliver { dst, msg, .. } if *dst == id => match A::message(msg) {
                    Message::Views(coordinator::Msg::Install(_)) => true,
                    Message::Refuse(_) => self.settings.late_refusals,
                    _ => false,
                },
                _ => false,
            },
            (Some((id, Activity::Counts)), ActorModelAction::Deliver { src, dst, msg }) => {
                *dst == id && self.counts(system, *src, *dst, *msg) == Some(true)
            }
            (Some((id, Activity::Counts)), ActorModelAction::Timeout(of, timer)) => {
                *of == id
                    && matches!(timer, Timer::Resend(_))
                    && self.waits_beyond_quorum(system, id)
            }
            (Some(_), _) => false,
            (None, ActorModelAction::Deliver { src, dst, msg }) => {
                self.counts(system, *src, *dst, *msg) != Some(false)
                    || !self.only_counts(system, *src, *dst, *msg)
            }
            // Messages that still matter are never lost here, so the resend timer is needed only by
            // an operation that waits beyond its quorum, which is handled above, and by a write
            // that has asked only one replica so far.
            (None, ActorModelAction::Timeout(id, Timer::Resend(lane))) => {
                let ActorState::Gateway(state) = state_of(system, *id) else { return false };
                let pending = state.lanes.get(lane).and_then(|lane| lane.pending.as_ref());
                pending.is_some_and(|it| self.asked_first(*id, state, it).is_some())
            }
            (None, _) => true,
        }
    }

    /// Returns whether the receiver only counts a message towards a quorum: it sends nothing to
    /// others, and saves only fetched rows.
    fn only_counts(&self, system: &SystemOf<A>, src: Id, dst: Id, msg: Interned<A::Msg>) -> bool {
        let index = usize::from(dst);
        let state = system.actor_states[index];
        let envelope = Envelope { src, dst, msg };
        *self.steps.get(Arrival::of(state, &envelope), || {
            let mut next = Cow::Borrowed(Interned::get(state));
            let mut out = Out::new();
            self.actors[index].on_msg(dst, &mut next, src, (*msg).clone(), &mut out);
            let is_fetched = matches!(A::message(&msg), Message::Rows(_));
            !out.iter().any(|command| match command {
                // A replica with groups tells itself when each save is synced.
                Command::Send(to, _) => *to != dst,
                Command::Save(_) => !is_fetched,
                Command::SetTimer(..) | Command::CancelTimer(_) => false,
                Command::ChooseRandom(..) => false,
            })
        })
    }

    /// Returns the first actor that must move before any other, and why.
    fn first_busy_actor(&self, system: &SystemOf<A>) -> Option<(Id, Activity)> {
        self.counting.iter().find_map(|id| {
            let index = usize::from(*id);
            let (state, timers) = (system.actor_states[index], system.timers_set[index]);
            if let ActorState::Node(node) = A::state(&state)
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
    fn representative(&self, system: &SystemOf<A>) -> Option<Places> {
        if self.settings.symmetric.is_empty()
            || self.settings.is_lossy
            || self.first_busy_actor(system).is_some()
        {
            return None;
        }
        let nodes = 0..1 + self.settings.symmetric.iter().flatten().max().copied().unwrap_or(0);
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
        for group in &self.settings.symmetric {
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
        let count =
            self.actors.iter().filter(|it| matches!(*it.role(), NodeActor::Node(_))).count();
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
        for (one, other) in self.settings.symmetric.iter().flat_map(pairs) {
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
    pub fn reorder(&self, system: &mut SystemOf<A>, order: &[usize])
    where
        History: Recorder<A::Msg>,
    {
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
            if let ActorState::Node(node) = A::state(&state)
                && !node.sweeping.is_empty()
            {
                let key = (Interned::address(state), Places::from_slice(order));
                system.actor_states[new] = *self.renamed.get(key, || {
                    let mut node = node.clone();
                    for (_, held) in node.sweeping.values_mut() {
                        *held = held.iter().map(|id| place(*id)).collect();
                    }
                    Interned::new(A::with_state(&state, ActorState::Node(node)))
                });
            }
            system.timers_set[new] = timers;
            system.set_crashed(Id::from(new), is_down);
            system.actor_storages[new] = storage;
        }
    }

    /// Returns the activity that an actor must finish before any other actor moves.
    fn activity(&self, system: &SystemOf<A>, id: Id) -> Option<Activity> {
        let index = usize::from(id);
        match state_of(system, id) {
            ActorState::Gateway(state) => {
                let is_alone = state.lanes.len() == 1;
                state.lanes.iter().find_map(|(number, lane)| {
                    let timers = &system.timers_set[index];
                    let pending = lane.pending.as_ref()?;
                    if !self.counted_in_order(id, state, pending).is_empty() {
                        return Some(Activity::Counts);
                    }
                    let waits = matches!(pending.phase, Phase::Waiting);
                    let again = waits && is_alone && timers.contains(&Timer::Backoff(*number));
                    again.then_some(Activity::Waits(*number))
                })
            }
            ActorState::Node(state) => {
                let mut swept = state.sweeping.iter();
                let counts = !self.settings.groups
                    && swept.any(|(key, (_, held))| {
                        !held.is_empty() && !awaited(state, id, key).is_subset(held)
                    });
                let mut transfers = state.transfers.values();
                let fetches = !self.settings.one_by_one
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
        state: &AcceptorState<ProofStore>,
        src: Id,
        dst: Id,
        msg: &Message,
    ) -> Option<bool> {
        let Message::Rows(Rows { epoch, span, .. }) = msg else { return None };
        let transfer = state.transfers.get(&span.upto)?;
        if *epoch != state.view.epoch || transfer.done.contains(&src) || self.settings.one_by_one {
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
    fn counts(
        &self,
        system: &SystemOf<A>,
        src: Id,
        dst: Id,
        msg: Interned<A::Msg>,
    ) -> Option<bool> {
        let kind = Kind::of(A::message(&msg))?;
        let state = *system.actor_states.get(usize::from(dst))?;
        let others = system.network.iter().filter(|it| it.dst == dst && it.src != src);
        let others = others.filter(|it| Kind::of(A::message(&it.msg)) == Some(kind));
        let others: InFlight<A> = others.map(|it| (it.src, it.msg)).collect();
        let key = (Arrival::of(state, &Envelope { src, dst, msg }), others.clone());
        *self.in_order.get(key, || {
            let replies =
                others.iter().filter_map(|(src, msg)| Some((*src, reply(A::message(msg))?)));
            let replies = Vec::from_iter(replies);
            self.counts_among(&replies, A::state(&state), src, dst, &reply(A::message(&msg))?)
        })
    }

    /// Returns the replica that an operation's attempt has asked before the others, if it has.
    fn asked_first(
        &self,
        gateway: Id,
        state: &ProposerState<ProofStore>,
        pending: &Pending,
    ) -> Option<Id> {
        let is_first = pending.attempts == 1 && matches!(pending.phase, Phase::Preparing { .. });
        let is_grouped = is_first && Traffic::may_be_grouped(&pending.op);
        let own = self.actors[usize::from(gateway)].asks_first();
        own.filter(|_| is_grouped && state.view.is_stable())
    }

    /// Returns the replies that an operation has counted in the order of their senders. The promise
    /// of a replica that is asked first is not among them: others see when it arrives.
    fn counted_in_order(
        &self,
        gateway: Id,
        state: &ProposerState<ProofStore>,
        pending: &Pending,
    ) -> BTreeSet<Id> {
        let mut counted = counted(pending);
        self.asked_first(gateway, state, pending).inspect(|own| _ = counted.remove(own));
        counted
    }

    /// Returns whether a gateway has a quorum of replies, and waits for more: those to a read
    /// conflict, or those to a `Prepare` show an absent key.
    fn waits_beyond_quorum(&self, system: &SystemOf<A>, id: Id) -> bool {
        let (NodeActor::Gateway(gateway), ActorState::Gateway(state)) =
            (&*self.actors[usize::from(id)].role(), state_of(system, id))
        else {
            return false;
        };
        let mut pending = state.lanes.values().filter_map(|lane| lane.pending.as_ref());
        pending.any(|pending| match &pending.phase {
            Phase::Reading { votes } => {
                let at = position(&pending.key);
                gateway.is_quorum(&state.view, at, |id| votes.contains_key(&id))
            }
            Phase::Preparing { promised, .. } => {
                gateway.is_quorum(&state.view, position(&pending.key), |id| promised.contains(&id))
            }
            Phase::Accepting { .. } | Phase::Waiting => false,
        })
    }

    /// Computes `counts`, given the replies of the same kind in flight from other senders.
    fn counts_among(
        &self,
        replies: &Replies,
        state: &ActorState<ProofStore>,
        src: Id,
        dst: Id,
        msg: &Message,
    ) -> Option<bool> {
        match (&*self.actors[usize::from(dst)].role(), state) {
            (NodeActor::Gateway(gateway), ActorState::Gateway(state)) => {
                let pending = pending_for(state, msg)?;
                let count = Count::Quorum(pending);
                let known = counted(pending);
                if !count.is_one(msg) || known.contains(&src) {
                    return None;
                }
                let at = position(&pending.key);
                let is_enough =
                    |all: &BTreeSet<Id>| gateway.is_quorum(&state.view, at, |id| all.contains(&id));
                let mut all = known;
                all.insert(src);
                if is_enough(&all) {
                    return Some(true); // any sender may complete the quorum
                }
                if self.counted_in_order(dst, state, pending).last() > Some(&src) {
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
            (NodeActor::Node(_), ActorState::Node(state)) => {
                let (key, ballot) = match msg {
                    // With groups, a `Held` also makes the node save its promises.
                    Message::Held(Held { key, ballot, .. }) if !self.settings.groups => {
                        (key, ballot)
                    }
                    Message::Rows(_) => return self.counts_rows(replies, state, src, dst, msg),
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

impl Kind {
    /// Returns the kind of a reply that counts towards a quorum. A group does if it has one key.
    fn of(msg: &Message) -> Option<Kind> {
        match msg {
            Message::Vote(_) => Some(Kind::Vote),
            Message::Promise(_) => Some(Kind::Promise),
            Message::Accepted(_) => Some(Kind::Accepted),
            Message::Held(_) => Some(Kind::Held),
            Message::Rows(_) => Some(Kind::Rows),
            Message::PromiseKeys(it) if it.promises.len() == 1 => Some(Kind::Promise),
            Message::AcceptedKeys(it) if it.len() == 1 => Some(Kind::Accepted),
            _ => None,
        }
    }
}

/// Returns the reply for a single key that a message of some [`Kind`] stands for.
fn reply(msg: &Message) -> Option<Message> {
    singles(msg).pop()
}

impl Count<'_> {
    /// Returns the senders of the `replies` that count towards this quorum.
    fn senders(&self, replies: &Replies) -> BTreeSet<Id> {
        replies.iter().filter(|(_, msg)| self.is_one(msg)).map(|(src, _)| *src).collect()
    }

    /// Returns whether a message counts towards this quorum.
    fn is_one(&self, msg: &Message) -> bool {
        match self {
            Count::Rows(epoch, span) => match msg {
                Message::Rows(Rows { epoch: of, span: this, .. }) => of == epoch && this == span,
                _ => false,
            },
            Count::Quorum(pending) => match (&pending.phase, msg) {
                (Phase::Reading { .. }, Message::Vote(_)) => true,
                (Phase::Preparing { ballot, .. }, Message::Promise(Promise { ballot: of, .. }))
                | (
                    Phase::Accepting { ballot, .. },
                    Message::Accepted(Accepted { ballot: of, .. }),
                ) => ballot == of,
                _ => false,
            },
            Count::Held(key, ballot) => match msg {
                Message::Held(Held { key: of, ballot: swept, .. }) => of == *key && swept == ballot,
                _ => false,
            },
        }
    }
}

/// Returns the pending operation that a reply belongs to.
fn pending_for<'a, S>(state: &'a ProposerState<S>, msg: &Message) -> Option<&'a Pending> {
    match msg {
        Message::Vote(Vote { epoch, id, .. }) => {
            state.pending(id).filter(|_| *epoch == state.view.epoch)
        }
        Message::Promise(Promise { id, .. }) | Message::Accepted(Accepted { id, .. }) => {
            state.pending(id)
        }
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

/// Returns the other replicas that must hold a tombstone before a node purges it.
fn awaited<S>(state: &AcceptorState<S>, id: Id, key: &chainring_model::kv::Key) -> BTreeSet<Id> {
    let mut replicas = state.view.replicas(position(key));
    replicas.remove(&id);
    replicas
}
