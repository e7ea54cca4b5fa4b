//! The builder of a model: its actors, initial stores, faults, properties and reductions.
//! [`model`](super::model) defines its transitions.

use super::clock::Clock;
use super::disks::{ChangeOf, DisksOf};
use super::intern::Interned;
use super::memo::Memo;
use super::state::{Arrival, EnvelopeOf, Internable, System, Timing};
use crate::claim::Claim;
use crate::history::Recorder;
use crate::refinement::Mapping;
use chainring_model::prune::Prune;
use smallvec::SmallVec;
use stateright::Property;
use stateright::actor::{Actor, ActorModel, ActorModelAction, Envelope, Id, LossyNetwork, Network};
use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};

pub(super) use super::state::{Reception, Sent, Step};

/// A model of a system of actors, with its faults, properties and reductions.
///
/// It accepts any stateright actor that makes no random choice. Besides [`Actor`], the actor
/// implements three traits. [`Prune`] identifies obsolete messages, and
/// [`Release`](chainring_model::release::Release) those that may be sent before a sync; both have
/// usable defaults. [`Depict`](crate::picture::Depict) names the actor in diagrams. `H` is the
/// history of a run: a [`Recorder`], or `()`.
pub struct Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    pub(crate) inner: ActorModel<A, (), H>,
    pub(super) stores: Vec<Option<A::Storage>>,
    pub(super) crash_targets: Vec<Id>,
    pub(super) processes: Vec<Vec<Id>>,
    pub(super) crashes: u8,
    pub(super) slow: Vec<Id>,
    /// Whether each save is synced in a separate step, even if no crash could reveal when the sync
    /// happens.
    pub(super) stays_slow: bool,
    pub(super) hears_late: bool,
    /// Selects the messages that may be sent before the sender's disk syncs without violating the
    /// property "persist, then send".
    pub(super) may_leave_early: Option<Early<A>>,
    /// Selects the messages that a mutant wrongly sends before its disk has synced.
    pub(super) leaves_early: Option<Early<A>>,
    pub(super) order: Option<Order>,
    pub(super) after_crash: DiskAfterCrash,
    pub(super) in_flight: Vec<Envelope<A::Msg>>,
    /// The actor that starts when all others have started.
    pub(super) last_to_start: Option<Id>,
    pub(super) begun: Option<System<A, H>>,
    pub(super) pruning: Pruning,
    pub(super) local: Local<A>,
    pub(super) unseen: Option<Unseen<A>>,
    pub(super) spent: Option<Spent<A, H>>,
    pub(super) equivalent: Option<EquivalentSenders<A>>,
    pub(super) representative: Option<Representative<A, H>>,
    pub(super) measured: Measured<A>,
    pub(super) scope: Option<Scope<A, H>>,
    pub(super) persistent: Option<Persistent<A, H>>,
    pub(super) assumption: Option<Assumption<A, H>>,
    pub(super) witness: Option<Witness<A, H>>,
    pub(super) mapping: Option<Mapping<A>>,
    /// Whether each handler call is checked with `mapping`.
    pub(super) checks_refinement: bool,
    pub(super) properties: Vec<Property<Self>>,
    pub(super) known: Box<Known<A, H>>,
}

/// Memoized parts of transitions. A number in a key is the address of an interned value, or the
/// digest of a history.
pub(super) struct Known<A: Internable, H> {
    pub(super) starts: Memo<(Option<usize>, Id), &'static Step<A>>,
    pub(super) receptions: Memo<Arrival, Reception<A>>,
    pub(super) timeouts: Memo<(usize, Timed<A>), Option<&'static Step<A>>>,
    pub(super) reminders: Memo<(usize, usize, Id), &'static [Reminder<A>]>,
    pub(super) records: Memo<(u64, EnvelopeOf<A>, bool), Option<H>>,
    pub(super) timings: Memo<(Id, Time<A>, Timing<A>), Time<A>>,
    pub(super) lost_timers: Memo<(Id, usize), Time<A>>,
    pub(super) crashed: Memo<(Id, usize, bool), Interned<Vec<bool>>>,
    pub(super) disks: Memo<(usize, ChangeOf<A>), Interned<DisksOf<A>>>,
    /// The messages that an actor was seen to send before its disk synced, in violation of
    /// "persist, then send".
    pub(super) premature: OnceLock<Mutex<Vec<Sent<A>>>>,
    /// Whether any call has failed the refinement check.
    pub(super) has_failed: AtomicBool,
}

impl<A: Internable, H> Default for Known<A, H> {
    fn default() -> Self {
        Known {
            starts: Memo::default(),
            receptions: Memo::default(),
            timeouts: Memo::default(),
            reminders: Memo::default(),
            records: Memo::default(),
            timings: Memo::default(),
            lost_timers: Memo::default(),
            crashed: Memo::default(),
            disks: Memo::default(),
            premature: OnceLock::new(),
            has_failed: AtomicBool::new(false),
        }
    }
}

/// One actor's pending timers, and the system's clock.
pub(super) type Time<A> =
    (Interned<BTreeSet<<A as Actor>::Timer>>, Interned<Clock<<A as Actor>::Timer>>);

/// A timer and the actor that owns it.
pub(super) type Timed<A> = (Id, <A as Actor>::Timer);

/// A timer that re-arms itself, and the step that its actor takes when it fires.
pub(super) type Reminder<A> = (<A as Actor>::Timer, &'static Step<A>);

/// Selects the in-process messages, which are delivered in the step that sends them.
pub(super) type Local<A> = Arc<dyn Fn(Envelope<&<A as Actor>::Msg>) -> bool + Send + Sync>;

/// Selects the messages whose delivery time no other actor can observe: see [`Checked::unseen`].
pub(super) type Unseen<A> = fn(&<A as Actor>::State, &EnvelopeOf<A>) -> bool;

/// The callbacks that identify requests with no further effect: see [`Checked::spent`].
pub(super) struct Spent<A: Internable, H> {
    pub(super) answer: Answer<A>,
    pub(super) is_useless: Useless<A, H>,
}

/// Given an actor's state and a request, returns one reply that represents all of the actor's
/// possible replies.
type Answer<A> = Arc<
    dyn Fn(&<A as Actor>::State, &<A as Actor>::Msg) -> Option<<A as Actor>::Msg> + Send + Sync,
>;

/// Returns whether a reply can no longer affect its receiver.
type Useless<A, H> = Arc<dyn Fn(&System<A, H>, &EnvelopeOf<A>) -> bool + Send + Sync>;

/// Returns the senders that are interchangeable for a message.
pub(super) type EquivalentSenders<A> =
    Arc<dyn Fn(&EnvelopeOf<A>) -> Option<Interned<Vec<Id>>> + Send + Sync>;

/// The callbacks of the symmetry reduction: see [`Checked::representative`].
pub(super) struct Representative<A: Internable, H> {
    pub(super) order: OrderOf<A, H>,
    pub(super) reorder: Reorder<A, H>,
}

/// A permutation of the first actors of a system: the old index of the actor at each new index.
pub type Places = SmallVec<[usize; 8]>;

pub use self::Places as Permutation;

/// Returns the permutation that makes a system canonical, or `None` if it already is.
type OrderOf<A, H> = Arc<dyn Fn(&System<A, H>) -> Option<Places> + Send + Sync>;

/// Applies a permutation to the actors of a system.
type Reorder<A, H> = Arc<dyn Fn(&mut System<A, H>, &[usize]) + Send + Sync>;

/// Returns the cluster member whose lease or grant a timer tracks, or `None` if the timer is
/// unconstrained and may fire at any moment.
pub(super) type Measured<A> = fn(Id, &<A as Actor>::Timer) -> Option<Id>;

/// Returns whether an actor sends a message before its saves are synced.
pub(crate) type Early<A> = Arc<dyn Fn(&A, Envelope<&<A as Actor>::Msg>) -> bool + Send + Sync>;

/// Returns whether an action is within a model's bounds.
pub(super) type Scope<A, H> = Arc<
    dyn Fn(&System<A, H>, &ActionOf<A>) -> bool + Send + Sync, // given the state before the action
>;

/// Removes the actions of a state that can be postponed, which leaves a persistent set.
pub(super) type Persistent<A, H> = Arc<dyn Fn(&System<A, H>, &mut Vec<ActionIn<A>>) + Send + Sync>;

/// Returns whether a state satisfies a model's assumptions about its environment.
pub(super) type Assumption<A, H> = Arc<dyn Fn(&System<A, H>) -> bool + Send + Sync>;

/// A callback that observes a step: it takes the old state, the action and the new state, and
/// returns the new history if the step changes it.
pub(super) type Witness<A, H> = fn(&System<A, H>, Option<&ActionOf<A>>, &System<A, H>) -> Option<H>;

/// An action of a model: a whole step of an actor or, in a model that allows crashes in mid-step, a
/// single command of a step.
#[derive(Clone, Debug, PartialEq)]
pub enum Action<Step> {
    /// An actor handles an event, crashes or recovers; or a message is lost.
    Step(Step),
    /// An actor executes the next pending command (a send or a save) of its current step.
    Perform(Id),
    /// An actor's disk syncs up to the oldest save that a message waits for: see
    /// [`disks`](super::disks).
    Sync(Id),
    /// An actor syncs the given number of its pending saves and then crashes. No outgoing message
    /// is waiting for those saves.
    CrashAfter(Id, usize),
}

impl<Step> Action<Step> {
    /// Returns the content of an [`Action::Step`].
    pub fn step(&self) -> Option<&Step> {
        match self {
            Action::Step(step) => Some(step),
            Action::Perform(_) | Action::Sync(_) | Action::CrashAfter(..) => None,
        }
    }
}

impl<Msg, Timer, Random> Action<ActorModelAction<Msg, Timer, Random>> {
    /// Returns whether the action crashes an actor.
    pub(super) fn is_crash(&self) -> bool {
        matches!(self, Action::Step(ActorModelAction::Crash(_)) | Action::CrashAfter(..))
    }
}

/// An action of a [`Checked`] model of actors `A`.
pub type ActionIn<A> = Action<ActionOf<A>>;

/// A stateright action of actors `A`, with its message interned.
pub type ActionOf<A> =
    ActorModelAction<Interned<<A as Actor>::Msg>, <A as Actor>::Timer, <A as Actor>::Random>;

/// The effect of a crash on an actor's disk.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum DiskAfterCrash {
    Kept,
    Lost,
    Renewed,
}

impl<A, H> Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    /// Creates a model without actors or crashes. Its network delays, reorders and duplicates
    /// messages, and may withhold any of them forever.
    pub fn new(history: H) -> Self {
        let inner = ActorModel::new((), history)
            .init_network(Network::new_unordered_duplicating([]))
            .max_crashes(1)
            .record_msg_in(|(), history, envelope| history.received(envelope))
            .record_msg_out(|(), history, envelope| history.sent(envelope));
        Checked {
            inner,
            stores: Vec::new(),
            crash_targets: Vec::new(),
            processes: Vec::new(),
            crashes: 0,
            slow: Vec::new(),
            stays_slow: false,
            hears_late: false,
            may_leave_early: None,
            leaves_early: None,
            order: None,
            after_crash: DiskAfterCrash::Kept,
            in_flight: Vec::new(),
            last_to_start: None,
            begun: None,
            pruning: Pruning::On,
            local: Arc::new(|_| false),
            unseen: None,
            spent: None,
            equivalent: None,
            representative: None,
            measured: |_, _| None,
            scope: None,
            persistent: None,
            assumption: None,
            witness: None,
            mapping: None,
            checks_refinement: false,
            properties: Vec::new(),
            known: Box::default(),
        }
    }

    /// Adds an actor with its initialised store. Ids count up from 0; there are at most 63 actors.
    pub fn actor(mut self, actor: A, store: Option<A::Storage>) -> Self {
        self.inner.actors.push(actor);
        self.stores.push(store);
        assert!(self.stores.len() < 64, "sets of actors are 64 bits");
        self
    }

    /// Applies `change` to each actor. Call this before the search starts.
    #[doc(hidden)]
    pub fn each_actor(mut self, change: impl FnMut(&mut A)) -> Self {
        self.inner.actors.iter_mut().for_each(change);
        self
    }

    /// Lets the actors in `crash_targets` crash and recover, one at a time, with at most `crashes`
    /// crashes in total.
    pub fn crashes(mut self, crashes: u8, crash_targets: impl IntoIterator<Item = Id>) -> Self {
        self.crashes = crashes;
        self.crash_targets = crash_targets.into_iter().collect();
        self
    }

    /// Groups actors into processes, which crash and recover as a unit. The first actor of a group
    /// identifies the process. An unlisted actor is a process of its own.
    pub fn processes(mut self, processes: impl IntoIterator<Item = Vec<Id>>) -> Self {
        self.processes = processes.into_iter().collect();
        self
    }

    /// Returns all actors in the process of `id`, including `id`.
    pub(super) fn process(&self, id: Id) -> SmallVec<[Id; 4]> {
        let process = self.processes.iter().find(|process| process.contains(&id));
        SmallVec::from_slice(process.map_or(&[id], Vec::as_slice))
    }

    /// Lets the network drop non-local messages permanently. By default it can only delay them
    /// forever, which is equivalent except when checking for dead ends.
    pub fn lossy(mut self) -> Self {
        self.inner.lossy_network = LossyNetwork::Yes;
        self
    }

    /// Selects the in-process messages, which are delivered in the step that sends them.
    pub fn local(
        mut self,
        local: impl Fn(Envelope<&A::Msg>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.local = Arc::new(local);
        self.anew()
    }

    /// Selects messages that can be delivered immediately without losing a behaviour: only the
    /// receiver's output reveals when they arrived, and the network may delay that output.
    pub fn unseen(mut self, unseen: Unseen<A>) -> Self {
        self.unseen = Some(unseen);
        self.anew()
    }

    /// Defines which requests are *spent*: neither they nor their replies can ever have an effect.
    /// The checker drops them like obsolete messages, and asserts that they have no effect now.
    ///
    /// For a request that can never change its receiver, `answer` returns one reply that represents
    /// all possible replies. `is_useless` returns whether that reply can no longer have an effect.
    /// It may read the requester's state and the messages in flight to the requester.
    pub fn spent(
        mut self,
        answer: impl Fn(&A::State, &A::Msg) -> Option<A::Msg> + Send + Sync + 'static,
        is_useless: impl Fn(&System<A, H>, &EnvelopeOf<A>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.spent = Some(Spent { answer: Arc::new(answer), is_useless: Arc::new(is_useless) });
        self.anew()
    }

    /// Defines, for each message, the senders that its receiver does not distinguish. The message
    /// counts as sent by the first of them.
    pub fn equivalent_senders(
        mut self,
        senders: impl Fn(&EnvelopeOf<A>) -> Option<Interned<Vec<Id>>> + Send + Sync + 'static,
    ) -> Self {
        self.equivalent = Some(Arc::new(senders));
        self.anew()
    }

    /// Enables symmetry reduction (Ip & Dill, "Better Verification Through Symmetry", 1996).
    /// `order` returns the permutation of actors that makes a system canonical, or `None` if it
    /// already is; `reorder` applies it. Actor ids then change along a path, but not in its
    /// diagram.
    pub fn representative(
        mut self,
        order: impl Fn(&System<A, H>) -> Option<Places> + Send + Sync + 'static,
        reorder: impl Fn(&mut System<A, H>, &[usize]) + Send + Sync + 'static,
    ) -> Self {
        let (order, reorder) = (Arc::new(order), Arc::new(reorder));
        self.representative = Some(Representative { order, reorder });
        self
    }

    /// Selects the timers that the [clock](super::clock) orders, and assigns each to the cluster
    /// member whose lease it tracks. Among one member's timers, one that was armed earlier for a
    /// shorter time fires first.
    pub fn measured(mut self, measured: Measured<A>) -> Self {
        self.measured = measured;
        self.anew()
    }

    /// Restricts the model to the actions that `scope` accepts, for example to limit retries. This
    /// is a bound, so the model's description must state it.
    pub fn scope(
        mut self,
        scope: impl Fn(&System<A, H>, &ActionOf<A>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.scope = Some(Arc::new(scope));
        self
    }

    /// Removes the bound set by [`Checked::scope`].
    pub fn unbounded(mut self) -> Self {
        self.scope = None;
        self
    }

    /// Enables partial-order reduction: `persistent` removes the actions of a state that can be
    /// postponed. Applies only with [`Pruning::On`].
    pub fn persistent_set(
        mut self,
        persistent: impl Fn(&System<A, H>, &mut Vec<ActionIn<A>>) + Send + Sync + 'static,
    ) -> Self {
        self.persistent = Some(Arc::new(persistent));
        self
    }

    /// Returns whether an action is within the model's bounds, regardless of reductions.
    pub(super) fn is_in_scope(&self, system: &System<A, H>, action: &ActionOf<A>) -> bool {
        self.scope.as_ref().is_none_or(|scope| scope(system, action))
    }

    /// Removes the actions that are not in the state's persistent set.
    pub(super) fn postpone(&self, system: &System<A, H>, actions: &mut Vec<ActionIn<A>>) {
        if let Some(persistent) = self.persistent.as_ref().filter(|_| self.pruning == Pruning::On) {
            persistent(system, actions);
        }
    }

    /// Returns whether the partial-order reduction postpones an action.
    pub(super) fn is_postponed(&self, system: &System<A, H>, action: ActionOf<A>) -> bool {
        let mut actions = vec![Action::Step(action)];
        self.postpone(system, &mut actions);
        actions.is_empty()
    }

    /// Excludes the states that violate an assumption about the environment.
    pub fn assume(
        mut self,
        assumption: impl Fn(&System<A, H>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.assumption = Some(Arc::new(assumption));
        self
    }

    /// Sets a callback that updates the history after each step.
    pub fn witness(mut self, witness: Witness<A, H>) -> Self {
        self.witness = Some(witness);
        self
    }

    /// Puts messages in flight in the initial state.
    pub fn in_flight(mut self, envelopes: impl IntoIterator<Item = Envelope<A::Msg>>) -> Self {
        self.in_flight.extend(envelopes);
        self.anew()
    }

    /// Starts actor `id` after all other actors. Its timers are then armed last, so the clock may
    /// order them after the other actors' timers.
    pub fn last_to_start(mut self, id: Id) -> Self {
        self.last_to_start = Some(id);
        self
    }

    /// Uses `system` as the initial state instead of starting the actors.
    pub fn begun(mut self, system: System<A, H>) -> Self {
        self.begun = Some(system);
        self
    }

    /// Makes each crash destroy the disk. The actor recovers without a store. If `mistaken` is set,
    /// it instead recovers with its initial store, as if it were starting for the first time.
    pub fn losing_disks(mut self, mistaken: bool) -> Self {
        self.after_crash = if mistaken { DiskAfterCrash::Renewed } else { DiskAfterCrash::Lost };
        self
    }

    /// Selects the reductions to apply.
    pub fn pruning(mut self, pruning: Pruning) -> Self {
        self.pruning = pruning;
        self
    }

    /// Adds a property to check.
    pub fn property(mut self, property: Property<Self>) -> Self {
        self.properties.push(property);
        self
    }

    /// Removes the property `claim` from the properties to check.
    pub fn not_claiming(mut self, claim: Claim) -> Self {
        self.properties.retain(|property| property.name != claim.name());
        self
    }

    /// Clears the memoized transitions, after a change to a setting that they depend on.
    pub(super) fn anew(mut self) -> Self {
        *self.known = Known::default();
        self
    }

    /// Keeps, removes or resets a crashed actor's disk, as configured.
    pub(super) fn lose_disk(&self, system: &mut System<A, H>, id: Id) {
        let index = usize::from(id);
        match self.after_crash {
            DiskAfterCrash::Kept => {}
            DiskAfterCrash::Lost => system.actor_storages[index] = None,
            DiskAfterCrash::Renewed => {
                system.actor_storages[index] = self.stores[index].clone().map(Interned::new);
            }
        }
    }

    /// Returns the actors, by id.
    pub fn actors(&self) -> &[A] {
        &self.inner.actors
    }

    /// Returns the stores that the actors start from, by id.
    pub fn stores(&self) -> &[Option<A::Storage>] {
        &self.stores
    }
}

/// The order in which the commands of one step are executed.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Order {
    /// Saves precede sends, as in the runtime.
    SaveFirst,
    /// Sends precede saves. This mutant must violate a property.
    SendFirst,
}

/// Which reductions are applied: see the [table](super::reduce).
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Pruning {
    /// Applies all reductions. Traces omit steps that only send messages, and show one
    /// representative for interchangeable senders.
    On,
    /// Drops only obsolete messages, and keeps each transition a separate step.
    Steps,
    /// Like `Steps`, and also merges equivalent senders. Preserves [`liveness`](super::liveness).
    Senders,
    /// No message is pruned from the network.
    Off,
    /// No message is pruned. Instead, every message that a reduction would have pruned is checked
    /// to have no effect in each later state: see [`Checked::audit`].
    Audit,
}
