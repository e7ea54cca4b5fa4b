//! A system of actors, as it is checked: the actors and what they start from, what can go wrong,
//! what is claimed, and what is left out. [`model`](super::model) explores it.

use super::clock::Clock;
use super::disks::{ChangeOf, DisksOf};
use super::intern::Interned;
use super::memo::Memo;
use super::state::{Arrival, EnvelopeOf, Internable, System, Timing};
use crate::claim::Claim;
use crate::history::Recorder;
use chainring_model::prune::Prune;
use smallvec::SmallVec;
use stateright::Property;
use stateright::actor::{Actor, ActorModel, ActorModelAction, Envelope, Id, LossyNetwork, Network};
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock};

pub(super) use super::state::{Reception, Sent, Step};

/// A system of actors, as it is checked.
///
/// Any stateright actor can be in it that chooses nothing at random. Beside [`Actor`] it implements
/// three traits. [`Prune`] says which messages can matter no more, and
/// [`Release`](chainring_model::release::Release) which leave before the disk has what was saved:
/// both may be left as they are. [`Depict`](crate::picture::Depict) says how pictures call it. `H`
/// is what is recorded of a run: a [`Recorder`], or `()`.
pub struct Checked<A, H>
where
    A: Prune + Internable,
    H: Recorder<A::Msg>,
{
    pub(crate) inner: ActorModel<A, (), H>,
    pub(super) stores: Vec<Option<A::Storage>>,
    pub(super) mortal: Vec<Id>,
    pub(super) processes: Vec<Vec<Id>>,
    pub(super) crashes: u8,
    pub(super) slow: Vec<Id>,
    /// Whether slow disks sync save by save, also where no crash can tell.
    pub(super) stays_slow: bool,
    pub(super) hears_late: bool,
    /// Which messages may leave before a sync, whatever their actors say.
    pub(super) may_leave_early: Option<Early<A>>,
    /// Which ones a mutant lets leave so.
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
    pub(super) properties: Vec<Property<Self>>,
    pub(super) known: Box<Known<A, H>>,
}

/// What a model has found out, each by the parts of a system that it follows from. A number is the
/// address of such a part, or the digest of a history.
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
    /// The messages that would leave before a sync and may not, if there are any.
    pub(super) premature: OnceLock<Mutex<Vec<Sent<A>>>>,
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
        }
    }
}

/// The timers of an actor, and the clock of all.
pub(super) type Time<A> =
    (Interned<BTreeSet<<A as Actor>::Timer>>, Interned<Clock<<A as Actor>::Timer>>);

/// Whose timer.
pub(super) type Timed<A> = (Id, <A as Actor>::Timer);

/// A timer that is set again when it ends, and the step that its actor takes then.
pub(super) type Reminder<A> = (<A as Actor>::Timer, &'static Step<A>);

/// Which messages arrive at once.
pub(super) type Local<A> = Arc<dyn Fn(Envelope<&<A as Actor>::Msg>) -> bool + Send + Sync>;

/// Which messages may as well arrive at once at a receiver in this state.
pub(super) type Unseen<A> = fn(&<A as Actor>::State, &EnvelopeOf<A>) -> bool;

/// Which messages can lead to nothing any more: see [`Checked::spent`].
pub(super) struct Spent<A: Internable, H> {
    pub(super) answer: Answer<A>,
    pub(super) is_useless: Useless<A, H>,
}

/// What stands for all answers of an actor in this state to a message.
type Answer<A> = Arc<
    dyn Fn(&<A as Actor>::State, &<A as Actor>::Msg) -> Option<<A as Actor>::Msg> + Send + Sync,
>;

/// Whether such an answer can matter no more.
type Useless<A, H> = Arc<dyn Fn(&System<A, H>, &EnvelopeOf<A>) -> bool + Send + Sync>;

/// The actors from which a message would be the same.
pub(super) type EquivalentSenders<A> =
    Arc<dyn Fn(&EnvelopeOf<A>) -> Option<Interned<Vec<Id>>> + Send + Sync>;

/// How the system is found that stands for all that differ from it in nothing but the names of its
/// actors.
pub(super) struct Representative<A: Internable, H> {
    pub(super) order: OrderOf<A, H>,
    pub(super) reorder: Reorder<A, H>,
}

/// Which actor each of the first ones of a system was before they changed places.
pub type Places = SmallVec<[usize; 8]>;

/// In which order the actors of a system are to be, if that is another one.
type OrderOf<A, H> = Arc<dyn Fn(&System<A, H>) -> Option<Places> + Send + Sync>;

/// Puts them into an order.
type Reorder<A, H> = Arc<dyn Fn(&mut System<A, H>, &[usize]) + Send + Sync>;

/// Of whose time an actor's timer is, where it is measured.
pub(super) type Measured<A> = fn(Id, &<A as Actor>::Timer) -> Option<Id>;

/// Of an actor and a message that it sends: whether the message leaves before the actor's disk has
/// what was saved.
pub(crate) type Early<A> = Arc<dyn Fn(&A, Envelope<&<A as Actor>::Msg>) -> bool + Send + Sync>;

/// Which actions belong to a model.
pub(super) type Scope<A, H> = Arc<
    dyn Fn(&System<A, H>, &ActionOf<A>) -> bool + Send + Sync, // of the state before it
>;

/// Leaves out the actions of a state that can come later.
pub(super) type Persistent<A, H> = Arc<dyn Fn(&System<A, H>, &mut Vec<ActionIn<A>>) + Send + Sync>;

/// Which states are possible in the world that a model stands for.
pub(super) type Assumption<A, H> = Arc<dyn Fn(&System<A, H>) -> bool + Send + Sync>;

/// What a history takes from a step, beside the messages: of the state before, the action, and the
/// state after.
pub(super) type Witness<A, H> = fn(&System<A, H>, Option<&ActionOf<A>>, &System<A, H>) -> Option<H>;

/// An action of a model: a step of its system, or, where steps have crash points, one command of a
/// step.
#[derive(Clone, Debug, PartialEq)]
pub enum Action<Step> {
    /// An actor handles an event, crashes or recovers; or a message is lost.
    Step(Step),
    /// An actor carries out the next of its commands.
    Perform(Id),
    /// An actor's disk has the oldest save that a message waits for: see [`disks`](super::disks).
    Sync(Id),
    /// An actor crashes when its disk has so many more of its saves, which no message waits for.
    CrashAfter(Id, usize),
}

impl<Step> Action<Step> {
    /// The step of a system that this is, if it is one.
    pub fn step(&self) -> Option<&Step> {
        match self {
            Action::Step(step) => Some(step),
            Action::Perform(_) | Action::Sync(_) | Action::CrashAfter(..) => None,
        }
    }
}

impl<Msg, Timer, Random> Action<ActorModelAction<Msg, Timer, Random>> {
    /// Whether an actor crashes.
    pub(super) fn is_crash(&self) -> bool {
        matches!(self, Action::Step(ActorModelAction::Crash(_)) | Action::CrashAfter(..))
    }
}

/// An action of a model of these actors.
pub type ActionIn<A> = Action<ActionOf<A>>;

/// An action of a system of these actors.
pub type ActionOf<A> =
    ActorModelAction<Interned<<A as Actor>::Msg>, <A as Actor>::Timer, <A as Actor>::Random>;

/// What a crash leaves of an actor's disk.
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
    /// A system in which no actor crashes, on a network that delays, reorders and duplicates, and
    /// may withhold anything for ever.
    pub fn new(history: H) -> Self {
        let inner = ActorModel::new((), history)
            .init_network(Network::new_unordered_duplicating([]))
            .max_crashes(1)
            .record_msg_in(|(), history, envelope| history.received(envelope))
            .record_msg_out(|(), history, envelope| history.sent(envelope));
        Checked {
            inner,
            stores: Vec::new(),
            mortal: Vec::new(),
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
            properties: Vec::new(),
            known: Box::default(),
        }
    }

    /// Adds an actor with its initialised store. Its id is its place, from 0; there are at most 60.
    pub fn actor(mut self, actor: A, store: Option<A::Storage>) -> Self {
        self.inner.actors.push(actor);
        self.stores.push(store);
        assert!(self.stores.len() < 64, "sets of actors are 64 bits");
        self
    }

    /// Changes each actor, before anything is explored.
    pub(crate) fn each_actor(mut self, change: impl FnMut(&mut A)) -> Self {
        self.inner.actors.iter_mut().for_each(change);
        self
    }

    /// Lets these actors crash and recover, so many times in all, one at a time.
    pub fn crashes(mut self, crashes: u8, mortal: impl IntoIterator<Item = Id>) -> Self {
        self.crashes = crashes;
        self.mortal = mortal.into_iter().collect();
        self
    }

    /// Which actors are in one process, each process with its first actor first: they crash and
    /// recover together. An actor that is named nowhere is a process of its own.
    pub fn processes(mut self, processes: impl IntoIterator<Item = Vec<Id>>) -> Self {
        self.processes = processes.into_iter().collect();
        self
    }

    /// The actors that are in one process with this one, and it.
    pub(super) fn process(&self, id: Id) -> SmallVec<[Id; 4]> {
        let process = self.processes.iter().find(|process| process.contains(&id));
        SmallVec::from_slice(process.map_or(&[id], Vec::as_slice))
    }

    /// Lets the network lose messages for good, other than local ones. Without this it merely may
    /// never deliver them, which is the same to everything but a dead end.
    pub fn lossy(mut self) -> Self {
        self.inner.lossy_network = LossyNetwork::Yes;
        self
    }

    /// Which messages never leave a process, and arrive at once.
    pub fn local(
        mut self,
        local: impl Fn(Envelope<&A::Msg>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.local = Arc::new(local);
        self.anew()
    }

    /// Which messages may as well arrive at once: only what their receiver says then can tell when
    /// they arrived, and the network may delay that.
    pub fn unseen(mut self, unseen: Unseen<A>) -> Self {
        self.unseen = Some(unseen);
        self.anew()
    }

    /// Which messages are spent: whatever they still lead to is a no-op, now and for ever. They are
    /// dropped, as obsolete messages are, and the checker asserts that they lead to nothing now.
    ///
    /// `answer` says what stands for all answers of a receiver to a message that leaves it as it is
    /// for ever. `is_useless` says whether that answer can matter no more: it may look at the state
    /// of the actor that the answer goes to, and at what this actor is being sent.
    pub fn spent(
        mut self,
        answer: impl Fn(&A::State, &A::Msg) -> Option<A::Msg> + Send + Sync + 'static,
        is_useless: impl Fn(&System<A, H>, &EnvelopeOf<A>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.spent = Some(Spent { answer: Arc::new(answer), is_useless: Arc::new(is_useless) });
        self.anew()
    }

    /// From which actors a message would be the same to its receiver. It counts as sent by the
    /// first of them.
    pub fn equivalent_senders(
        mut self,
        senders: impl Fn(&EnvelopeOf<A>) -> Option<Interned<Vec<Id>>> + Send + Sync + 'static,
    ) -> Self {
        self.equivalent = Some(Arc::new(senders));
        self.anew()
    }

    /// Which system stands for one that differs from it in nothing but the names of its actors.
    /// `order` says which actor each of the first ones is there, or nothing if the system stands
    /// for itself; `reorder` lets them change places. (Ip & Dill, "Better Verification Through
    /// Symmetry", 1996.) Paths of such a model change names as they go; pictures of them do not.
    pub fn representative(
        mut self,
        order: impl Fn(&System<A, H>) -> Option<Places> + Send + Sync + 'static,
        reorder: impl Fn(&mut System<A, H>, &[usize]) + Send + Sync + 'static,
    ) -> Self {
        let (order, reorder) = (Arc::new(order), Arc::new(reorder));
        self.representative = Some(Representative { order, reorder });
        self
    }

    /// Which timers are measured, and of whose time: of two of one member's, the one that was armed
    /// earlier for less time ends first.
    pub fn measured(mut self, measured: Measured<A>) -> Self {
        self.measured = measured;
        self.anew()
    }

    /// Leaves out actions: so many timers of a kind, and no more. This is a bound, and stands in
    /// the model's configuration.
    pub fn scope(
        mut self,
        scope: impl Fn(&System<A, H>, &ActionOf<A>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.scope = Some(Arc::new(scope));
        self
    }

    /// Leaves out no actions: there is no bound.
    pub fn unbounded(mut self) -> Self {
        self.scope = None;
        self
    }

    /// Which steps stand for all in a state: the function leaves out the others, which can come
    /// later. It is asked only with [`Pruning::On`].
    pub fn persistent_set(
        mut self,
        persistent: impl Fn(&System<A, H>, &mut Vec<ActionIn<A>>) + Send + Sync + 'static,
    ) -> Self {
        self.persistent = Some(Arc::new(persistent));
        self
    }

    /// Whether an action belongs to this model, whatever is left out of it.
    pub(super) fn is_in_scope(&self, system: &System<A, H>, action: &ActionOf<A>) -> bool {
        self.scope.as_ref().is_none_or(|scope| scope(system, action))
    }

    /// Leaves out the actions of a state that others stand for.
    pub(super) fn postpone(&self, system: &System<A, H>, actions: &mut Vec<ActionIn<A>>) {
        if let Some(persistent) = self.persistent.as_ref().filter(|_| self.pruning == Pruning::On) {
            persistent(system, actions);
        }
    }

    /// Whether others stand for this action.
    pub(super) fn is_postponed(&self, system: &System<A, H>, action: ActionOf<A>) -> bool {
        let mut actions = vec![Action::Step(action)];
        self.postpone(system, &mut actions);
        actions.is_empty()
    }

    /// Assumes something about the world: states without it do not occur.
    pub fn assume(
        mut self,
        assumption: impl Fn(&System<A, H>) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.assumption = Some(Arc::new(assumption));
        self
    }

    /// Records steps in the history.
    pub fn witness(mut self, witness: Witness<A, H>) -> Self {
        self.witness = Some(witness);
        self
    }

    /// With these messages under way at the start.
    pub fn in_flight(mut self, envelopes: impl IntoIterator<Item = Envelope<A::Msg>>) -> Self {
        self.in_flight.extend(envelopes);
        self.anew()
    }

    /// Where this actor starts when all others have started: its timers may wait for theirs.
    pub fn last_to_start(mut self, id: Id) -> Self {
        self.last_to_start = Some(id);
        self
    }

    /// Begins with this system, in place of actors that start.
    pub fn begun(mut self, system: System<A, H>) -> Self {
        self.begun = Some(system);
        self
    }

    /// Where a crash takes the disk, too: the actor finds no store when it recovers, or, where
    /// losing one is `mistaken` for being new, an initialised one.
    pub fn losing_disks(mut self, mistaken: bool) -> Self {
        self.after_crash = if mistaken { DiskAfterCrash::Renewed } else { DiskAfterCrash::Lost };
        self
    }

    /// What to do about obsolete messages.
    pub fn pruning(mut self, pruning: Pruning) -> Self {
        self.pruning = pruning;
        self
    }

    /// Adds something that is claimed.
    pub fn property(mut self, property: Property<Self>) -> Self {
        self.properties.push(property);
        self
    }

    /// Where this is not claimed.
    pub fn not_claiming(mut self, claim: Claim) -> Self {
        self.properties.retain(|property| property.name != claim.name());
        self
    }

    /// The same, which has found nothing out yet: something has changed that steps depend on.
    fn anew(mut self) -> Self {
        *self.known = Known::default();
        self
    }

    /// What a crash leaves of an actor's disk.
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

    /// The actors, by id.
    pub fn actors(&self) -> &[A] {
        &self.inner.actors
    }

    /// The stores that the actors start from, by id.
    pub fn stores(&self) -> &[Option<A::Storage>] {
        &self.stores
    }
}

/// In which order an interpreter carries out the commands of one step.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Order {
    /// Persist, then speak.
    SaveFirst,
    /// The mutant.
    SendFirst,
}

/// Which reductions are applied: see the [table](super::reduce).
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Pruning {
    /// All. Paths of such a model leave out steps that only send, and name one sender for several.
    On,
    /// Of messages, only obsolete ones are dropped; each transition stays a separate step.
    Steps,
    /// The same, and one sender is named for several whose message would be the same. This keeps
    /// what ends: see [`liveness`](super::liveness).
    Senders,
    /// No message is dropped.
    Off,
    /// No message is dropped, and every message that was ever classed as obsolete or spent is
    /// checked again in each later state: see [`Checked::audit`].
    Audit,
}
