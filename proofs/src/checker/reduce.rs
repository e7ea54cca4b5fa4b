//! The state-space reductions, and why each is sound.
//!
//! A model is a system of actors on a network that delays, reorders and duplicates. If no property
//! can distinguish two states or runs, a *reduction* lets the checker visit only one. [`Pruning`]
//! selects the reductions; it is a parameter of `Setup::model`. The built-in chains and rings name
//! theirs in their configurations. For any other model, `chainring check` uses `On`, but `Steps` if
//! its name has the word `stepwise`, and `Off` if it has `unreduced`.
//!
//! Each reduction has a section below that gives the soundness argument, what is not visited, and
//! the test. The last column says whether the reduction also applies when the network drops
//! messages permanently.
//!
//! | reduction | the field's name | `On` | `Senders` | `Steps` | `Off`, `Audit` | with loss |
//! |---|---|---|---|---|---|---|
//! | Last delivery | quotient | ✓ | ✓ | ✓ | ✓ | ✓ |
//! | Idle steps | stuttering | ✓ | ✓ | ✓ | ✓ | ✓ |
//! | Local messages | atomic channel | ✓ | ✓ | ✓ | ✓ | ✓ |
//! | Slow disks | invisible actions | ✓ | ✓ | ✓ | ✓ | ✓ |
//! | Obsolete messages | dead messages (live variables) | ✓ | ✓ | ✓ | | ✓ |
//! | Equivalent senders | data symmetry | ✓ | ✓ | | | ✓ |
//! | Spent messages (ring) | dead messages, one step further | ✓ | | | | ✓ |
//! | Eager sending | eager invisible actions (partial order) | ✓ | | | | |
//! | Sync notices (chain) | eager invisible actions, persistent sets | ✓ | | | | |
//! | Counted quorums (ring) | persistent sets (partial order) | ✓ | | | | |
//! | Refused operations (ring) | persistent sets | ✓ | | | | |
//! | Symmetric nodes (ring) | symmetry | ✓ | | | | |
//!
//! A protocol that lacks a mechanism is explored with the same reductions, except that a message
//! counts as obsolete or spent only for reasons that do not rest on the missing mechanism. A model
//! with [`crash_points`](super::crash_points) has the first two reductions only. No reduction or
//! bound removes a call that fails the refinement check: see `refine.rs`.
//!
//! Tests are in `proofs/tests/proofs/`, unless another folder is named. `reductions.rs` compares
//! the verdicts of `On` and `Off`, for mutants too. Two tests compare `On` with `Steps`:
//! `whatever_is_pruned_the_same_is_reached` (`views.rs`) for chains, and
//! `whatever_is_left_out_the_same_is_reached` (`ring.rs`) for rings. Both settings must reach the
//! same states of actors, disks and histories. (*Spent messages* names an exception.)
//!
//! # Assumptions about the handlers
//!
//! Each argument below is about the intended handlers, so a reduction could hide a wrong one. The
//! table says what each assumes. If the checker cannot assert that, some small default models run
//! without the reduction. An error that shows only in a larger system may still be hidden.
//!
//! | reduction | assumes | covered by |
//! |---|---|---|
//! | Last delivery | nothing: no handler can read it | |
//! | Idle steps | nothing: the handler's result shows that it changes nothing | |
//! | Local messages | a delay of such a message changes no handler's safety | `ring-stepwise-clients`, `ring-stepwise-outbid`, `chain-unreduced-clients`, `chain-lease-tail`, `sync-late` |
//! | Slow disks | only a crash reveals when a save is synced | `sync-all-views`, `ring-sync-all` |
//! | Obsolete messages | the message stays without effect; asserted only when it is dropped | `ring-unreduced-rivals`, `ring-unreduced-view`, `ring-unreduced-move`, `ring-unreduced-purge`, `chain-unreduced-crash`, `chain-unreduced-clients`, `chain-unreduced-grow`, `coordinators-unreduced`, `members-unreduced`, `disks-unreduced` |
//! | Equivalent senders | the receiver does the same for each sender | an assertion |
//! | Spent messages (ring) | the request stays without effect; asserted only when it is dropped | `ring-unreduced-rivals`, `ring-unreduced-view`, `ring-unreduced-move` |
//! | Eager sending | nothing: the handler's result shows that it only sends | |
//! | Sync notices (chain) | an early `Durable` changes nothing but what is passed on | `chain-stepwise-three`, `chain-unreduced-crash` |
//! | Counted quorums (ring) | no other event depends on a partial count; a resend only sends | `ring-stepwise-write`, `ring-stepwise-read`, `ring-stepwise-refused`, `ring-stepwise-three`, `ring-unreduced-rivals`, `ring-stepwise-joint`, `ring-stepwise-fetch`, `ring-stepwise-purge` |
//! | Refused operations (ring) | no other event depends on whether the refusal has arrived | `ring-stepwise-refused` |
//! | Symmetric nodes (ring) | no handler prefers a node for its id | `ring-stepwise-write`, `ring-stepwise-three` |
//!
//! `assumptions.rs` fails if a reduction has no row here, or would not apply in one of its models.
//! The `front-*` models drop obsolete messages too, and none of them runs without that.
//!
//! # Last delivery
//!
//! stateright 0.31 keeps the last delivered message in the fingerprint of a duplicating network. No
//! actor and no property reads it, so it is forgotten.
//!
//! *Not visited:* one state for each message that led to the same state. *Test:*
//! `steps_are_those_of_stateright` (`proofs/src/chain/tests.rs`).
//!
//! # Idle steps
//!
//! A step that changes nothing is discarded, because no property counts steps. A state without
//! steps is then terminal, and *no dead end* is checked in it. (Most such steps are detected
//! without being executed: see `idle.rs`.)
//!
//! *Not visited:* self-loops. *Tests:* the one for *Last delivery*, and
//! `steps_that_are_not_taken_would_change_nothing` (`proofs/src/checker/idle.rs`).
//!
//! # Local messages
//!
//! A client and its gateway share a process, so their messages are neither lost nor delayed. They
//! are delivered in the step that sends them, if the receiver is up ([`Checked::local`]). A late
//! reply would only lengthen an operation, and that keeps a linearizable history linearizable. A
//! modelled client also starts its next operation immediately, whereas a real one may wait. That
//! loses nothing: the history starts an operation when its first message is *received*, and the
//! network may delay that message for as long as any client waits.
//!
//! *Not visited:* states in which a reply is on its way to the client. *Test:*
//! `clients_that_hear_at_once_stand_for_those_that_hear_later` (`agreement.rs`), by
//! `slow_clients`, which switches this off.
//!
//! # Slow disks
//!
//! In chain models a crash loses a replica's unsynced saves: see [`disks`](super::disks) and
//! [`Checked::slow_disks`]. The checker varies the time of a sync only if a crash could observe it:
//!
//! - If no message waits for a save, only a crash reveals whether it was synced. So it is synced
//!   with a later save, or the crash action chooses how many such saves survive.
//! - If all messages of an actor wait for its disk, a crash before the sync equals a crash before
//!   the step, whose message may be redelivered. So the save is synced at once. (The property
//!   *persist, then send* checks that all of them wait.)
//! - If an actor will not crash again, waiting for its disk equals a network delay. So its saves
//!   are synced at once. (A model has one initial state for each choice of the actors that will
//!   crash.)
//! - If a step is a barrier, a crash during it equals a crash before it.
//!
//! *Not visited:* the other moments at which a save could be synced. *Test:*
//! `disks_that_sync_at_any_moment_show_nothing_more` (`reductions.rs`). The models `sync-all*` and
//! `ring-sync-*` do without this reduction.
//!
//! # Obsolete messages
//!
//! A message is obsolete if its receiver ignores it now and for ever, across crashes
//! ([`Prune::is_obsolete`]). It leads nowhere, so it is dropped. The checker asserts that the
//! receiver ignores it now. Under `Audit` messages are kept, and each message that was ever called
//! obsolete is tried again in each later state.
//!
//! One kind of message is classed as obsolete although it can cause a reply. A coordinator ignores
//! a `Prepare` or `Accept` of a lower ballot, but answers it with the view once the epoch is
//! decided. That answer is left out; the coordinator that decided has sent the same view to all.
//!
//! *Not visited:* states that differ in such messages only. *Tests:*
//! `what_was_called_obsolete_stays_obsolete` and
//! `pruned_and_unpruned_agree_on_verdicts_and_on_the_set_of_histories` (`agreement.rs`);
//! `obsolete_messages_stay_obsolete` (`membership.rs`), and two tests with that prefix
//! (`views.rs`).
//!
//! # Equivalent senders
//!
//! Some messages are the same to their receiver whichever of several actors sent them: a view, from
//! any coordinator. They count as sent by the first of these actors
//! ([`Checked::equivalent_senders`]). The checker asserts at each reception that the receiver does
//! the same for each of them. Histories know the true sender, because a message is recorded before
//! it is renamed.
//!
//! *Not visited:* one network for each sender. *Tests:* `whatever_is_pruned_the_same_is_reached`
//! (`views.rs`) and `whatever_is_left_out_the_same_is_reached` (`ring.rs`).
//!
//! # Spent messages
//!
//! A request is spent if it can never change its receiver, and every reply to it is obsolete at the
//! requester ([`Checked::spent`]). It is dropped once both actors' disks are synced. A view query
//! is also spent if its answer is already in flight on a network without loss. The checker asserts
//! that a spent message has no effect now; `Audit` retries it in each later state.
//!
//! Dropping a spent message changes the history only if its operation has not begun. An operation
//! begins when its first message is received, and a crash of its gateway, its deadline or a new
//! view may come first. The operation then begins later, with its next attempt, or never. That
//! history is stricter: the earlier a write begins, the more reads it can explain. So the history
//! that is left out is linearizable if the one that is visited is.
//!
//! In a model with groups, a refusal can raise a gateway's ballot counter after its attempt has
//! ended. If that may happen, no `Prepare` or `Accept` of the current epoch is spent. With groups a
//! `Scan` is never spent, because it makes a replica save its promises.
//!
//! This argument leaves out key listings, which are checked only for keys on which an operation has
//! begun. No model of a ring with listings has deadlines, new views or crashes of a gateway.
//!
//! *Not visited:* states that differ in such messages only, or in that such an operation has begun.
//! *Tests:* `what_was_dropped_would_lead_to_nothing`,
//! `a_message_that_leads_to_something_is_not_spent` and
//! `a_write_whose_messages_are_all_spent_never_begins` (`ring.rs`).
//!
//! # Sync notices
//!
//! A chain's `Durable` tells a replica that all its predecessors have synced the log up to an
//! index. This section applies to a `Durable` of the replica's current term.
//!
//! - *A replica that has a successor* only forwards the `Durable`, up to the index that its own
//!   disk has synced. The network may delay the forwarded message, so no actor can tell when the
//!   `Durable` arrived: it arrives at once ([`Checked::unseen`]). A crash, a new view or a new term
//!   makes the replica forget it, as if it had not arrived.
//! - *The last replica* commits what all disks have. A `Durable` that arrives before its `Update`
//!   does nothing until the `Update` arrives, so it is delivered afterwards
//!   ([`Checked::persistent_set`]).
//!
//! *Not visited:* states that differ in when a replica learned of its predecessors' syncs. *Test:*
//! `whatever_is_pruned_the_same_is_reached` (`views.rs`).
//!
//! # Counted quorums
//!
//! A ring's gateway counts promises, votes and acceptances. No other actor can observe the count
//! before it reaches a quorum, and an uncounted reply stays in flight. So every reply can be
//! postponed until just before the last one of its quorum: the gateway starts counting once a
//! quorum of replies is in flight, and counts them in sender order while no other actor moves
//! ([`Checked::persistent_set`]).
//!
//! A resend timer fires only for a read whose quorum disagrees: any other request is in flight.
//!
//! A write in a group differs in its first attempt, which asks the gateway's own replica before the
//! others. That replica's promise is not postponed, since it causes further requests, and the
//! resend timer fires. *Test:* `the_reductions_reach_the_same_states_with_groups`
//! (`proofs/src/ring/reductions/tests.rs`).
//!
//! This also applies to a node that counts the replicas holding a tombstone, and to a joining
//! replica that counts the old replicas that have sent it a token range. (It does not apply to a
//! joining replica if tombstones are purged: each reply then raises its lower bounds on ballots and
//! versions permanently. With groups it does not apply to a tombstone's replicas either, because
//! their replies make the node save its promises. A fetched range does that too, but only a crash
//! would show it, and then each reply is a step of its own.)
//!
//! *Not visited:* states in which some answers of a quorum are counted, with other steps in
//! between, such as a new view, a refusal or a deadline. One of those steps is visible to others:
//! if the own replica reports a delay after a resend was answered, the gateway's next `PrepareKeys`
//! names the ballot of that answer as known. *Test:* `whatever_is_left_out_the_same_is_reached`
//! (`ring.rs`).
//!
//! # Refused operations
//!
//! Between a refusal and the next attempt, a ring's gateway does nothing that it could not do
//! before the refusal. So the refusal is postponed until just before the next attempt or a new view
//! ([`Checked::persistent_set`]). This is off if the gateway uses several request slots: they share
//! a ballot counter, so the order of their attempts matters. In a model with groups, further
//! refusals may arrive before that attempt, since they can raise its ballot.
//!
//! *Not visited:* other steps between refusal and attempt. *Test:*
//! `whatever_is_left_out_the_same_is_reached` (`ring.rs`).
//!
//! # Symmetric nodes
//!
//! Ring nodes are interchangeable if they are in the same rings, hold the key in each, never join a
//! replica set, and are asked first by no gateway. Swapping two of them only renames the system's
//! runs (Ip & Dill, "Better Verification Through Symmetry", 1996). So one order of the nodes
//! represents all ([`Checked::representative`]).
//!
//! *Not visited:* the other orders. *Test:* `whatever_is_left_out_the_same_is_reached` (`ring.rs`),
//! which compares states up to the order of such nodes.
//!
//! # Bounds
//!
//! A bound is not a reduction: nothing is claimed about the runs that it excludes, and the model's
//! description states it ([`Checked::scope`], [`Checked::assume`]). Some bounds on timers
//! nevertheless lose no behaviour; the reasons are in the documentation of each `is_in_scope`. One
//! of them has a test:
//! `coordinators_that_wait_for_their_proposals_stand_for_those_that_do_not` (`views.rs`), by
//! `impatient`, which switches that bound off.
//!
//! # Eager sending
//!
//! A message that an actor can send without any other change is sent immediately.
//!
//! *Not visited:* states whose network lacks what can be sent, and the steps that only send.
//! *Tests:* `what_is_sent_at_once_covers_what_is_sent_later` (`proofs/src/chain/tests.rs`), and the
//! two that compare `On` with `Steps`.
//!
//! A state *covers* another if they differ only in the messages in flight, and it has a superset of
//! them. We show that every reachable state is covered by a visited one, and that every visited
//! state is reachable. That suffices, because
//!
//! - an *always* property can only forbid messages in flight. The covering state has at least the
//!   same messages, so if it satisfies the property, the covered state does too;
//! - a *sometimes* property can only require messages in flight, so if the covered state satisfies
//!   it, the covering state does too;
//! - a dead end has nothing left to send, so nothing but itself covers it.
//!
//! Visited states are reachable because each of them is produced by steps of the full model: the
//! eager steps are timeouts that are enabled, and deliveries to actors that are up.
//!
//! There is one exception. A model's bounds may exclude the delivery of a message. If the receiver
//! would only reply to it, the checker sends the reply anyway. So a model with such a bound visits
//! runs beyond it. They are runs of the protocol, and the *always* properties are checked on them,
//! too: *members-stale* has 6,126 states, and 5,746 without these replies; *members-confirm* has
//! 132, and 93 without.
//!
//! Reachable states are covered by induction. Let a state be covered, and take any step from it.
//!
//! 1. If the step only sends, its messages are already in flight in the covering state, where the
//!    same step is enabled. So that state also covers the result.
//! 2. Any other step is enabled in the covering state too, and its result there covers its result
//!    here. A step reads one actor and one message or timer, and never tests that a message is
//!    absent. The network may withhold any message and consumes none, so an extra message disables
//!    nothing. (Only a lossy network drops messages, and there this reduction is off. A crash
//!    erases an actor's timers and memory, which are equal in both states. Scopes and clocks read
//!    only timers and the *presence* of messages.)
//!
//! A step *only sends* (`Checked::only_sends`) if no property can see it change anything but the
//! network: the actor's state and store are what they were; every timer that it sets is already set
//! and is not measured by the clock, and a timer that fired is set again; every timer that it
//! cancels is not set; and neither the message that it handles nor one that it sends is recorded in
//! the history (an operation begins when its first message is received: that step is visible). A
//! local message is delivered in the step that sends it, and that delivery can be visible. So a
//! step that sends a local message does not count as one that only sends.

use super::checked::Checked;
use super::checked::{Reception, Reminder, Sent, Step};
use super::intern::Interned;
use super::state::{CheckedState, Effect, EffectOf, EnvelopeOf, Internable, Near, System};
use super::step::Touched;
use super::step_log::{StepEvent, is_logging, log_event};
use crate::history::Recorder;
use chainring_model::prune::Prune;
use smallvec::SmallVec;
use stateright::actor::{ActorModelAction, Envelope, Id, LossyNetwork};
use std::collections::BTreeSet;

pub use super::checked::Pruning;

/// Messages, each with the step that its receiver takes when it arrives.
pub(super) type Heard<A> = SmallVec<[(EnvelopeOf<A>, &'static Step<A>); 16]>;

/// The trigger of a step that only sends messages.
pub(super) enum Cause<A: Internable> {
    /// The actor received this message.
    Heard(EnvelopeOf<A>),
    /// This timer fired.
    Fired(&'static A::Timer),
}

impl<A: Internable> Clone for Cause<A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A: Internable> Copy for Cause<A> {}

impl<A, H> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    /// Returns the interchangeable senders of a message; empty if the sender matters.
    pub(super) fn senders(&self, envelope: &EnvelopeOf<A>) -> &'static [Id] {
        let senders = self.equivalent.as_ref().and_then(|senders| senders(envelope));
        let senders = senders.filter(|senders| senders.contains(&envelope.src));
        senders.map(Interned::get).map_or(&[], Vec::as_slice)
    }

    /// Returns a message with its sender replaced by the first equivalent one, if senders are
    /// merged.
    pub(crate) fn one_of(&self, envelope: &EnvelopeOf<A>) -> EnvelopeOf<A> {
        self.under_way(&self.sent(envelope))
    }

    /// Returns the envelope that the network stores for a sent message, after merging equivalent
    /// senders.
    pub(super) fn under_way(&self, sent: &Sent<A>) -> EnvelopeOf<A> {
        let is_one = matches!(self.pruning, Pruning::On | Pruning::Senders);
        if is_one { Envelope { src: sent.first, ..sent.envelope } } else { sent.envelope }
    }

    /// Delivers local messages until none has an effect.
    pub(super) fn deliver_local(&self, system: &mut System<A, H>, touched: &mut Touched) {
        /// Maximum number of local deliveries in one step. Guards against an infinite message loop,
        /// which the search's time limit could not interrupt.
        const MOST: usize = 100_000;
        let mut delivered = 0;
        while let Some((envelope, step)) = self.next_local(system, *touched) {
            delivered += 1;
            assert!(delivered < MOST, "local messages never end: {envelope:?} is one of them");
            if is_logging() && self.sent(&envelope).is_near {
                log_event::<A>(|| StepEvent::AtOnce);
            }
            let failure = self.failing_delivery(system).map(|(_, failure)| failure);
            self.deliver(step, system, &envelope, touched);
            let skipped = failure.filter(|_| self.failing_delivery(system).is_none());
            self.mark(system, skipped);
        }
    }

    /// Returns the next local message that has an effect, with its receiver's step. An actor's
    /// messages to itself come first, and are delivered once.
    pub(super) fn next_local(
        &self,
        system: &mut System<A, H>,
        touched: Touched,
    ) -> Option<(EnvelopeOf<A>, &'static Step<A>)> {
        let mut near = Near::new();
        loop {
            let states = &system.actor_states;
            let receive = |envelope: &EnvelopeOf<A>| self.receive_by(states, envelope);
            system.network.hear(states, |it| touched.has(it.dst), receive, &mut near);
            let is_own = |place: &&usize| self.is_to_itself(system.network.at(**place));
            let Some(place) = near.iter().filter(|_| !self.hears_late).find(is_own) else { break };
            let own = *system.network.at(*place);
            system.network.remove_at(&[*place]);
            if let Some(step) = self.receive(system, &own).step {
                return Some((own, step));
            }
            near.clear();
        }
        near.iter().find_map(|place| {
            let envelope = system.network.at(*place);
            let reception = system.network.heard_at(*place, &system.actor_states)?;
            let Reception { is_local, is_unseen, stays, step, .. } = *reception;
            let step = step.filter(|_| touched.has(envelope.dst))?;
            let is_swift = is_local || is_unseen && self.pruning == Pruning::On;
            if !is_swift || system.crashed[usize::from(envelope.dst)] {
                return None;
            }
            let says = |sent: &Sent<A>| !self.is_sent(system, sent);
            (!stays || step.sent.iter().any(says)).then_some((*envelope, step))
        })
    }

    /// Normalizes a state: delivers local messages, drops obsolete messages, and executes the steps
    /// that only send, until nothing changes.
    pub(super) fn tidy(&self, state: &mut CheckedState<A, H>, mut touched: Touched) {
        while touched != Touched(0) {
            self.deliver_local(&mut state.system, &mut touched);
            let mut heard = Heard::new();
            self.drop_obsolete(state, touched, &mut heard);
            touched = self.saturate(&mut state.system, touched, &heard);
        }
    }

    /// Drops obsolete messages as `drop_useless` does, or only records them under
    /// [`Pruning::Audit`].
    pub(super) fn drop_obsolete(
        &self,
        state: &mut CheckedState<A, H>,
        touched: Touched,
        heard: &mut Heard<A>,
    ) {
        match self.pruning {
            Pruning::Off => {}
            Pruning::Audit => self.retire(state, touched),
            Pruning::On | Pruning::Steps | Pruning::Senders => {
                self.drop_useless(&mut state.system, touched, heard);
            }
        }
    }

    /// Records the messages that a reduction would now drop, so that the audit can recheck them in
    /// later states.
    fn retire(&self, state: &mut CheckedState<A, H>, touched: Touched) {
        let system = &state.system;
        for envelope in system.network.iter().filter(|envelope| touched.has_either(envelope)) {
            let reception = self.receive(system, envelope);
            if touched.has(envelope.dst) && self.is_obsolete_for_good(system, envelope, reception) {
                state.retired.insert(*envelope);
            }
            if self.is_spent(system, envelope, reception) {
                state.spent.insert(*envelope);
            }
        }
    }

    /// Drops the messages that can have no further effect. Adds to `heard` each remaining message
    /// that an actor in `touched` reacts to without changing its state.
    fn drop_useless(&self, system: &mut System<A, H>, touched: Touched, heard: &mut Heard<A>) {
        let mut useless = SmallVec::<[usize; 16]>::new();
        let spends = self.pruning == Pruning::On && self.spent.is_some();
        for (place, envelope) in system.network.iter().enumerate() {
            let is_touched = touched.has(envelope.dst);
            if !(is_touched || spends && touched.has(envelope.src)) {
                continue;
            }
            let known = system.network.heard_at(place, &system.actor_states);
            let reception = known.unwrap_or_else(|| self.receive(system, envelope));
            if is_touched && self.is_obsolete_for_good(system, envelope, reception)
                || spends && self.is_spent(system, envelope, reception)
            {
                useless.push(place);
            } else if let Some(step) = reception.step.filter(|_| is_touched && reception.stays) {
                heard.push((*envelope, step));
            }
        }
        system.network.remove_at(&useless);
    }

    /// Returns whether the receiver classes a message as obsolete, and if so asserts that it is a
    /// no-op.
    #[inline]
    fn is_obsolete(
        system: &System<A, H>,
        envelope: &EnvelopeOf<A>,
        reception: &Reception<A>,
    ) -> bool {
        let Reception { is_obsolete, step, .. } = *reception;
        assert!(!is_obsolete || step.is_none(), "{envelope:?} is not obsolete in {system:?}");
        is_obsolete
    }

    /// Returns whether an obsolete message stays obsolete if its receiver loses unsynced saves.
    #[inline(never)]
    fn stays_obsolete(&self, system: &System<A, H>, envelope: &EnvelopeOf<A>) -> bool {
        let id = envelope.dst;
        let is_obsolete =
            |storage| self.receive_in(self.restarted(id, Some(storage)), envelope).is_obsolete;
        system.disks.have_all_of(id) || {
            let oldest = system.actor_storages[usize::from(id)];
            oldest.into_iter().chain(system.disks.between(id)).all(is_obsolete)
        }
    }

    /// Returns whether a message is obsolete now and after any crash of its receiver.
    #[inline]
    pub(super) fn is_obsolete_for_good(
        &self,
        system: &System<A, H>,
        envelope: &EnvelopeOf<A>,
        reception: &Reception<A>,
    ) -> bool {
        Self::is_obsolete(system, envelope, reception) && self.stays_obsolete(system, envelope)
    }

    /// Returns whether neither a request nor its reply can have an effect: see [`Checked::spent`].
    #[inline]
    pub(super) fn is_spent(
        &self,
        system: &System<A, H>,
        envelope: &EnvelopeOf<A>,
        reception: &Reception<A>,
    ) -> bool {
        let (Some(msg), Some(spent)) = (reception.answer, &self.spent) else { return false };
        let answer = Envelope { src: envelope.dst, dst: envelope.src, msg };
        (spent.is_useless)(system, &answer)
            && reception.step.is_none_or(|step| step.broken.is_none())
            && self.stays_spent(system, envelope)
    }

    /// Returns whether a request that can have no further effect remains so if its sender or
    /// receiver crashes. If it does, asserts that delivering it now has no effect.
    #[inline(never)]
    fn stays_spent(&self, system: &System<A, H>, envelope: &EnvelopeOf<A>) -> bool {
        let is_spent = [envelope.src, envelope.dst].iter().all(|id| system.disks.have_all_of(*id));
        if is_spent && self.pruning == Pruning::On {
            let leads_on = self.first_use(system, envelope, &BTreeSet::new());
            assert!(
                leads_on.is_none(),
                "{envelope:?} is not spent in {system:?}, but leads to {leads_on:?}"
            );
        }
        is_spent
    }

    /// Describes the first effect of delivering a message now, ignoring replies that are obsolete,
    /// listed in `spent`, or already in flight.
    fn first_use(
        &self,
        system: &System<A, H>,
        envelope: &EnvelopeOf<A>,
        spent: &BTreeSet<EnvelopeOf<A>>,
    ) -> Option<String> {
        let step = self.receive(system, envelope).step?;
        let index = usize::from(envelope.dst);
        if !step.keeps(system.actor_states[index]) {
            return Some("another state".to_string());
        }
        let is_nothing = |effect: &EffectOf<A>| match effect {
            Effect::Send(envelope) => {
                let is_up = system.crashed.get(usize::from(envelope.dst)) == Some(&false);
                !is_up // checked again when the receiver is up
                    || Self::is_obsolete(system, envelope, self.receive(system, envelope))
                    || spent.contains(envelope)
                    || system.network.iter().any(|known| self.stands_for(known, envelope))
            }
            Effect::Set(..) | Effect::Cancel(_) | Effect::Save(_) => false,
        };
        step.effects.iter().find(|effect| !is_nothing(effect)).map(|effect| format!("{effect:?}"))
    }

    /// Returns whether the reduction "Eager sending" is on.
    pub(super) fn sends_eagerly(&self) -> bool {
        self.pruning == Pruning::On && self.inner.lossy_network != LossyNetwork::Yes
    }

    /// Executes the timeouts and deliveries whose only effect is to send messages, for each actor
    /// in `touched`. Returns the receivers of those messages.
    fn saturate(&self, system: &mut System<A, H>, touched: Touched, heard: &Heard<A>) -> Touched {
        let mut receivers = Touched(0);
        if !self.sends_eagerly() {
            return receivers;
        }
        let mut sent = SmallVec::<[_; 8]>::new();
        let mut send = |system: &System<A, H>, id, cause: Cause<A>, step: &'static Step<A>| {
            if self.only_sends(system, id, step) {
                sent.extend(step.sent.iter().map(|sent| (cause, sent)));
            }
        };
        // Most steps send nothing new, and that is cheap to test, so it is tested first.
        let has_news = |system: &System<A, H>, step: &Step<A>| {
            step.sent.iter().any(|it| self.is_news(system, it))
        };
        for (envelope, step) in heard {
            // The history records an operation's invocation when its first message is received, so
            // such a delivery must remain a separate step.
            if system.crashed.get(usize::from(envelope.dst)) == Some(&false)
                && has_news(system, step)
                && self.record(&system.history, envelope, true).is_none()
            {
                send(system, envelope.dst, Cause::Heard(*envelope), step);
            }
        }
        let ids = (0..system.actor_states.len()).map(Id::from);
        for id in ids.filter(|id| touched.has(*id)) {
            for (timer, step) in self.reminders(system, id) {
                let action = ActorModelAction::Timeout(id, timer.clone());
                if system.clock.may_fire(id, timer)
                    && self.is_in_scope(system, &action)
                    && has_news(system, step)
                    && !self.is_postponed(system, action)
                {
                    send(system, id, Cause::Fired(timer), step);
                }
            }
        }
        for (cause, sent) in &sent {
            if self.leave(system, *cause, sent) {
                receivers.add(sent.envelope.dst);
            }
        }
        receivers
    }

    /// Returns the timers that re-arm themselves without changing their actor's state, each with
    /// its step.
    fn reminders(&self, system: &System<A, H>, id: Id) -> &'static [Reminder<A>] {
        let (state, timers) =
            (system.actor_states[usize::from(id)], system.timers_set[usize::from(id)]);
        if timers.is_empty() {
            return &[]; // a client, or a gateway that waits for nothing
        }
        let parts = (Interned::address(state), Interned::address(timers), id);
        self.known.reminders.get(parts, || {
            let reminder = |timer: &A::Timer| {
                let step = self.expire(system, id, timer)?;
                (step.keeps(state) && step.sets(timer)).then(|| (timer.clone(), step))
            };
            Vec::leak(timers.iter().filter_map(reminder).collect())
        })
    }

    /// Returns whether a step's only effect is to send messages that the history ignores.
    pub(super) fn only_sends(&self, system: &System<A, H>, id: Id, step: &Step<A>) -> bool {
        let index = usize::from(id);
        let timers = &system.timers_set[index];
        let is_recorded = |sent: &Sent<A>| {
            sent.is_heeded && self.record(&system.history, &sent.envelope, false).is_some()
        };
        step.broken.is_none()
            && step.keeps(system.actor_states[index])
            && step.sent.iter().all(|sent| !sent.is_near && !is_recorded(sent))
            && step.effects.iter().all(|effect| match effect {
                Effect::Send(_) => true,
                Effect::Set(timer, _) => {
                    timers.contains(timer) && (self.measured)(id, timer).is_none()
                }
                Effect::Cancel(timer) => !timers.contains(timer),
                Effect::Save(saved) => system.newest_storage(id) == Some(*saved),
            })
    }

    /// Checks the reductions under [`Pruning::Audit`], at the actors that are up. Every message
    /// ever classed as obsolete must still be a no-op. Every request ever classed as spent (see
    /// `Checked::spent`) may cause only replies that are obsolete, spent or already in flight.
    pub fn audit(&self, state: &CheckedState<A, H>) -> bool {
        let CheckedState { system, retired, spent, .. } = state;
        let up = |envelope: &&EnvelopeOf<A>| {
            system.crashed.get(usize::from(envelope.dst)) == Some(&false)
        };
        retired.iter().filter(up).all(|envelope| {
            let Reception { is_obsolete, step, .. } = *self.receive(system, envelope);
            is_obsolete && step.is_none()
        }) && spent.iter().filter(up).all(|it| self.first_use(system, it, spent).is_none())
    }

    /// Returns whether two messages are equal up to equivalent senders.
    pub(super) fn stands_for(&self, one: &EnvelopeOf<A>, other: &EnvelopeOf<A>) -> bool {
        let is_same = (one.dst, one.msg) == (other.dst, other.msg);
        is_same && (one.src == other.src || self.senders(one).contains(&other.src))
    }
}
