//! Steps of actors with slow [disks](super::disks): holding messages back, and releasing them on a
//! sync.

use super::checked::{Checked, Sent, Step};
use super::disks::{Change, ChangeOf};
use super::intern::Interned;
use super::reduce::Cause;
use super::state::{CheckedState, EnvelopeOf, Internable, System, opened};
use super::step::Touched;
use super::step_log::{StepEvent, log_event};
use crate::claim::PERSIST_THEN_SEND;
use crate::history::Recorder;
use crate::sorted::insertion_sort;
use chainring_model::prune::Prune;
use smallvec::SmallVec;
use stateright::Property;
use stateright::actor::{Envelope, Id};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

impl<A, H> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    /// Gives these actors slow disks: as long as an actor may still crash, its saves become durable
    /// only in a later sync step.
    pub fn slow_disks(mut self, slow: impl IntoIterator<Item = Id>) -> Self {
        self.slow = slow.into_iter().collect();
        self
    }

    /// Delays the syncs of all actors throughout the run, and syncs one save at a time. This
    /// switches the reduction *slow disks* off.
    pub(crate) fn slow_disks_everywhere(mut self) -> Self {
        self.stays_slow = true;
        self
    }

    /// Adds the property that only messages selected by `but` are sent before their sender's disk
    /// syncs. Most models sync most disks immediately, which is sound only if this property holds.
    pub(crate) fn persisting_before_sending(
        mut self,
        but: impl Fn(&A, Envelope<&A::Msg>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.may_leave_early = Some(Arc::new(but));
        let holds = |model: &Self, state: &CheckedState<A, H>| {
            let Some(premature) = model.known.premature.get() else { return true };
            let premature = premature.lock().unwrap_or_else(PoisonError::into_inner);
            // An in-process message never appears in a state's network, so it is a violation as
            // soon as it is recorded in `premature`.
            premature.iter().all(|sent| !sent.is_near && !model.is_sent(&state.system, sent))
        };
        self.property(Property::always(PERSIST_THEN_SEND, holds))
    }

    /// Creates a mutant in which the selected messages do not wait for a sync.
    pub(crate) fn sending_early(
        mut self,
        early: impl Fn(&A, Envelope<&A::Msg>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.leaves_early = Some(Arc::new(early));
        self
    }

    /// Returns whether a message is sent without waiting for its sender's sync.
    pub(crate) fn leaves_at_once(&self, envelope: Envelope<&A::Msg>) -> bool {
        let actor = &self.inner.actors[usize::from(envelope.src)];
        actor.leaves_at_once(envelope.src, envelope.dst, envelope.msg)
            || self.leaves_early.as_ref().is_some_and(|early| early(actor, envelope))
    }

    /// Records a violation of "persist, then send" if this message must wait for its sender's disk
    /// sync but does not.
    pub(super) fn note_premature(&self, sent: &Sent<A>) {
        let envelope = opened(&sent.envelope);
        let actor = &self.inner.actors[usize::from(envelope.src)];
        if self.may_leave_early.as_ref().is_some_and(|may| !may(actor, envelope))
            && self.leaves_at_once(envelope)
        {
            let premature = self.known.premature.get_or_init(Mutex::default);
            premature.lock().unwrap_or_else(PoisonError::into_inner).push(*sent);
        }
    }

    /// Lets an actor's messages to itself be delayed arbitrarily.
    pub fn hearing_late(mut self) -> Self {
        self.hears_late = true;
        self
    }

    /// Returns whether an actor sent this message to itself. This is a hot path, so the common case
    /// is decided without a call.
    #[inline]
    pub(super) fn is_to_itself(&self, envelope: &EnvelopeOf<A>) -> bool {
        envelope.src == envelope.dst && self.is_own(envelope)
    }

    /// Returns whether an envelope with equal `src` and `dst` was really sent by its receiver.
    /// `src` could instead be the representative of several interchangeable senders or, in an
    /// initial message, stand for an operator.
    fn is_own(&self, envelope: &EnvelopeOf<A>) -> bool {
        let is_first = |it: &Envelope<A::Msg>| {
            (it.src, it.dst, &it.msg) == (envelope.src, envelope.dst, &*envelope.msg)
        };
        self.senders(envelope).is_empty() && !self.in_flight.iter().any(is_first)
    }

    /// Drops a crashed actor's messages to itself.
    pub(super) fn forget_own(&self, system: &mut System<A, H>, id: Id) {
        system.network.retain(|envelope| envelope.dst != id || !self.is_to_itself(envelope));
    }

    /// Applies a step. With a slow disk, queues its save and the messages that must wait for the
    /// sync.
    pub(super) fn take(
        &self,
        step: &Step<A>,
        system: &mut System<A, H>,
        id: Id,
        touched: &mut Touched,
    ) {
        if !(self.stays_slow || system.disks.may_crash(id) && self.slow.contains(&id)) {
            return self.take_whole(step, system, id, touched);
        }
        self.change(step, system, id, touched);
        let mut waiting = SmallVec::<[&Sent<A>; 4]>::new();
        for sent @ Sent { envelope, .. } in &step.sent {
            if self.leaves_at_once(opened(envelope)) {
                self.send(system, sent, touched);
            } else {
                log_event::<A>(|| StepEvent::Waits(*envelope));
                waiting.push(sent);
            }
        }
        let newest = system.disks.newest(id).or(system.actor_storages[usize::from(id)]);
        if let Some(saved) = step.saved().filter(|saved| Some(*saved) != newest) {
            self.change_disks(system, Change::Save(id, saved));
        }
        if system.disks.have_all_of(id) {
            insertion_sort(&mut waiting, |it| it.envelope); // same order as after a sync
            waiting.dedup_by_key(|it| it.envelope);
            waiting.iter().for_each(|sent| self.send(system, sent, touched));
        } else {
            waiting.iter().for_each(|it| self.change_disks(system, Change::Wait(it.envelope)));
        }
    }

    /// Applies a memoized update to the unsynced saves.
    pub(super) fn change_disks(&self, system: &mut System<A, H>, change: ChangeOf<A>) {
        let disks = system.disks;
        system.disks = *self.known.disks.get((Interned::address(disks), change.clone()), || {
            let mut disks = Interned::get(disks).clone();
            disks.change(change);
            Interned::new(disks)
        });
    }

    /// Returns whether a message can still have an effect, and is neither in flight nor waiting for
    /// a sync.
    pub(super) fn is_news(&self, system: &System<A, H>, sent: &Sent<A>) -> bool {
        let one = self.under_way(sent);
        let is_useless = || {
            let reception = self.receive(system, &one);
            self.is_obsolete_for_good(system, &one, reception)
                || self.is_spent(system, &one, reception)
        };
        !self.is_sent(system, sent) && !is_useless()
    }

    /// Returns whether a message is in flight or waiting for its sender's sync.
    pub(super) fn is_sent(&self, system: &System<A, H>, sent: &Sent<A>) -> bool {
        let envelope = &sent.envelope;
        system.network.contains(&self.under_way(sent))
            || system.disks.waiting(envelope.src).any(|it| it == envelope)
    }

    /// Sends a message for the eager-sending reduction, or holds it until its sender's saves are
    /// synced. Returns whether the network gained a message.
    pub(super) fn leave(&self, system: &mut System<A, H>, cause: Cause<A>, sent: &Sent<A>) -> bool {
        if !self.is_news(system, sent) {
            return false;
        }
        let (id, envelope) = (sent.envelope.src, &sent.envelope);
        log_event::<A>(|| StepEvent::Aside);
        log_event::<A>(|| match cause {
            Cause::Heard(envelope) => StepEvent::Hears(envelope),
            Cause::Fired(timer) => StepEvent::Fires(id, timer.clone()),
        });
        if system.disks.have_all_of(id) || self.leaves_at_once(opened(envelope)) {
            log_event::<A>(|| StepEvent::Sends(*envelope));
            system.network.insert(self.under_way(sent));
            return true;
        }
        log_event::<A>(|| StepEvent::Waits(*envelope));
        self.change_disks(system, Change::Wait(*envelope));
        false
    }

    /// Syncs an actor's disk up to the oldest save that has waiting messages, and sends those
    /// messages. Syncs all of the actor's saves if no message is waiting.
    pub(super) fn sync(&self, system: &mut System<A, H>, id: Id, touched: &mut Touched) {
        if system.disks.have_all_of(id) {
            return;
        }
        let awaited = Interned::get(system.disks).released(id);
        log_event::<A>(|| StepEvent::Syncs(id));
        self.keep(system, id, system.disks.silent(id) + 1, touched);
        awaited.for_each(|envelope| self.send(system, &self.sent(envelope), touched));
    }

    /// Executes an [`Action::Sync`](super::checked::Action::Sync).
    pub(super) fn sync_next(&self, system: &mut System<A, H>, id: Id, touched: &mut Touched) {
        if self.stays_slow && system.disks.silent(id) > 0 {
            log_event::<A>(|| StepEvent::Syncs(id));
            self.keep(system, id, 1, touched);
        } else {
            self.sync(system, id, touched);
        }
    }

    /// Makes an actor's `count` oldest unsynced saves durable.
    pub(super) fn keep(
        &self,
        system: &mut System<A, H>,
        id: Id,
        count: usize,
        touched: &mut Touched,
    ) {
        let kept = system.disks.newest_of(id, count);
        self.change_disks(system, Change::Sync(id, count));
        if let Some(saved) = kept {
            system.actor_storages[usize::from(id)] = Some(saved);
            touched.add(id); // a sync can make messages obsolete for good
        }
    }

    /// Syncs all disks after the last allowed crash, and makes later saves durable immediately.
    pub(super) fn sync_all(&self, system: &mut System<A, H>, touched: &mut Touched) {
        if self.stays_slow {
            return;
        }
        for id in (0..system.actor_storages.len()).map(Id::from) {
            while !system.disks.have_all_of(id) {
                log_event::<A>(|| StepEvent::AtOnce);
                self.sync(system, id, touched);
            }
        }
        self.change_disks(system, Change::SpareAll);
    }

    /// Returns each possible set of actors that may crash; every set yields one initial state. A
    /// set combines as many candidates as the model allows crashes. Each process with a slow disk
    /// is one candidate. All other processes together are a single candidate, because their saves
    /// are durable immediately.
    pub(super) fn doomed(&self) -> Vec<BTreeSet<Id>> {
        if self.order.is_some() {
            return vec![BTreeSet::new()]; // a crash may be anywhere in a step
        }
        let of = |id: &Id| self.process(*id);
        if self.stays_slow {
            return vec![self.crash_targets.iter().flat_map(of).collect()];
        }
        let is_slow = |id: &&Id| of(id).iter().any(|id| self.slow.contains(id));
        let (slow, others): (Vec<&Id>, Vec<_>) = self.crash_targets.iter().partition(is_slow);
        let others: BTreeSet<_> = others.into_iter().flat_map(of).collect();
        let slow = slow.into_iter().map(|id| of(id).into_iter().collect());
        let kinds: Vec<BTreeSet<Id>> = slow.chain([others]).filter(|it| !it.is_empty()).collect();
        let mut choices = vec![BTreeSet::new()];
        for _ in 0..usize::from(self.crashes).min(kinds.len()) {
            let more = |choice: &BTreeSet<Id>| {
                let choice = choice.clone();
                let others = kinds.iter().filter(|kind| !kind.is_subset(&choice));
                others.map(|kind| &choice | kind).collect::<Vec<_>>()
            };
            let larger: BTreeSet<_> = choices.iter().flat_map(more).collect();
            choices = larger.into_iter().collect();
        }
        choices
    }
}
