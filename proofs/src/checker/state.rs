//! The state of a system: the equivalent of stateright's [`ActorModelState`], made of [`Interned`]
//! parts.

use crate::checker::clock::Clock;
use crate::checker::disks::{Disks, DisksOf};
use crate::checker::intern::{Intern, Interned, fingerprint};
use crate::history::Recorder;
use crate::picture::Depict;
use chainring_model::release::{Release, uncovered};
use smallvec::SmallVec;
use stateright::actor::{
    Actor, ActorModelState, Command, Envelope, Id, Network, Out, RandomChoices, Timers,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::{self, Debug, Formatter};
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// A deterministic actor whose state, messages, timers and store can be interned. Implemented
/// automatically for every actor that meets the bounds.
pub trait Internable:
    Release<State: Intern, Msg: Intern + Ord, Timer: Intern + Ord, Storage: Intern, Random = ()>
    + Depict
    + 'static
{
}

impl<A> Internable for A where
    A: Release<State: Intern, Msg: Intern + Ord, Timer: Intern + Ord, Storage: Intern, Random = ()>
        + Depict
        + 'static
{
}

/// An interned message with its sender and receiver.
pub type EnvelopeOf<A> = Envelope<Interned<<A as Actor>::Msg>>;

/// An actor's id, in-memory state and most recently saved store.
pub type Mind<A> = (Id, Interned<<A as Actor>::State>, Option<Interned<<A as Actor>::Storage>>);

pub use self::Mind as ActorSnapshot;

/// A disk's contents before and after a step.
pub type Saves<Storage> = [Option<Interned<Storage>>; 2];

/// The state of a system.
pub struct System<A: Internable, H> {
    /// Each actor's in-memory state.
    pub actor_states: Vec<Interned<A::State>>,
    /// The messages in flight.
    pub network: Envelopes<A>,
    /// The timers that each actor has set.
    pub timers_set: Vec<Interned<BTreeSet<A::Timer>>>,
    /// The constraints on the order in which timers fire.
    pub clock: Interned<Clock<A::Timer>>,
    /// Which actors are down.
    pub crashed: Interned<Vec<bool>>,
    /// The recorded history of the run.
    pub history: H,
    /// Each actor's synced store.
    pub actor_storages: Vec<Option<Interned<A::Storage>>>,
    /// The saves that are not synced yet.
    pub disks: Interned<DisksOf<A>>,
}

/// The sorted set of messages in flight. Each may be delivered any number of times.
pub struct Envelopes<A: Internable> {
    all: Vec<UnderWay<A>>,
    /// The wrapping sum of the fingerprints of the messages in `all`.
    sum: u64,
}

/// The indices of in-flight messages that may need immediate delivery.
pub(super) type Near = SmallVec<[usize; 16]>;

/// A message in flight, with its receiver's cached reaction.
struct UnderWay<A: Internable> {
    envelope: EnvelopeOf<A>,
    /// The receiver's cached reaction to this message, with the address of the interned receiver
    /// state for which it is valid. Ignored by equality and hashing.
    heard: Option<(usize, Reception<A>)>,
}

/// An actor's command, with its payload interned.
#[derive(Clone, Debug, Hash, PartialEq)]
pub enum Effect<Msg: 'static, Timer, Storage: 'static> {
    /// A message is sent.
    Send(Envelope<Interned<Msg>>),
    /// A timer is set, with a duration in this range.
    Set(Timer, Range<Duration>),
    /// A timer is cancelled.
    Cancel(Timer),
    /// The actor's store is saved.
    Save(Interned<Storage>),
}

/// An [`Effect`] of actor `A`.
pub type EffectOf<A> = Effect<<A as Actor>::Msg, <A as Actor>::Timer, <A as Actor>::Storage>;

/// The memoized result of one handler call, which depends only on the actor's state and the event.
pub(super) struct Step<A: Internable> {
    /// The actor's next state, unless the handler left it untouched.
    pub(super) state: Option<Interned<A::State>>,
    pub(super) effects: Vec<EffectOf<A>>,
    /// The messages among `effects`.
    pub(super) sent: Vec<Sent<A>>,
    /// The step's timer changes, if any, including removal of the timer that fired.
    pub(super) timing: Option<Timing<A>>,
    /// The description of the call, if it fails the refinement check.
    pub(super) broken: Option<&'static str>,
}

/// A sent message, with precomputed attributes that are the same in every system state.
pub(super) struct Sent<A: Internable> {
    pub(super) envelope: EnvelopeOf<A>,
    /// The canonical sender: the first of the senders that the receiver treats as interchangeable
    /// for this message.
    pub(super) first: Id,
    /// Whether the message stays within one process or is addressed to its own sender.
    pub(super) is_near: bool,
    /// Whether a history may record the message.
    pub(super) is_heeded: bool,
}

/// The memoization key of a delivery: the receiver's state and the message, by address.
#[derive(Clone, Eq, PartialEq)]
pub struct Arrival {
    state: usize,
    msg: usize,
    src: Id,
    dst: Id,
}

impl Arrival {
    /// Builds the key for delivering `envelope` to a receiver in `state`.
    pub fn of<State, Msg>(state: Interned<State>, envelope: &Envelope<Interned<Msg>>) -> Self {
        let (state, msg) = (Interned::address(state), Interned::address(envelope.msg));
        Arrival { state, msg, src: envelope.src, dst: envelope.dst }
    }
}

impl Hash for Arrival {
    /// Packs four fields into two words: ids are small, and addresses do not use their highest
    /// bits.
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        hasher.write_usize(self.state ^ usize::from(self.src).rotate_right(8));
        hasher.write_usize(self.msg ^ usize::from(self.dst).rotate_right(8));
    }
}

/// Commands that set and cancel timers.
pub(super) type Timing<A> = Interned<Vec<EffectOf<A>>>;

/// An actor's reaction to a message in one state.
pub(super) struct Reception<A: Internable> {
    /// Whether the receiver declares that the message can never have an effect again.
    pub(super) is_obsolete: bool,
    /// Whether the message is local: it arrives in the step that sends it.
    pub(super) is_local: bool,
    /// Whether the message can be delivered immediately, because no actor can observe when it
    /// arrives.
    pub(super) is_unseen: bool,
    /// Whether the receiver's state stays unchanged.
    pub(super) stays: bool,
    /// A reply that represents all possible replies to this message. It is set if the message is a
    /// request that can never change the receiver, and is used to
    /// [prune](super::checked::Checked::spent) the request.
    pub(super) answer: Option<Interned<A::Msg>>,
    /// The receiver's step, or `None` if it ignores the message.
    pub(super) step: Option<&'static Step<A>>,
}

impl<A, H, T: 'static> System<A, H>
where
    A: Internable + Actor<State = Option<T>>,
{
    /// Returns the id and state of each running actor, for actors whose state is `None` while down.
    pub fn up(&self) -> impl Iterator<Item = (Id, &'static T)> {
        let states = self.actor_states.iter().enumerate();
        states.filter_map(|(id, state)| Some((Id::from(id), Interned::get(*state).as_ref()?)))
    }
}

impl<A: Internable, H: Recorder<A::Msg>> System<A, H> {
    /// Creates a system whose actors are all down.
    pub fn new(
        down: Vec<Interned<A::State>>,
        storages: impl IntoIterator<Item = Option<A::Storage>>,
        history: H,
    ) -> Self {
        System {
            network: Envelopes { all: Vec::new(), sum: 0 },
            timers_set: vec![Interned::new(BTreeSet::new()); down.len()],
            clock: Interned::new(Clock::default()),
            crashed: Interned::new(vec![true; down.len()]),
            history,
            actor_storages: storages.into_iter().map(|it| it.map(Interned::new)).collect(),
            actor_states: down,
            disks: Interned::new(Disks::new(BTreeSet::new())),
        }
    }

    /// Applies an actor's command. The caller updates the history.
    pub fn perform(&mut self, id: Id, effect: &EffectOf<A>) {
        let index = usize::from(id);
        match effect {
            Effect::Send(envelope) => self.network.insert(*envelope),
            Effect::Set(timer, _) => self.change_timers(index, timer, true),
            Effect::Cancel(timer) => self.change_timers(index, timer, false),
            Effect::Save(storage) => self.actor_storages[index] = Some(*storage),
        }
    }

    /// Removes a pending timer.
    pub fn cancel(&mut self, id: Id, timer: &A::Timer) {
        self.change_timers(usize::from(id), timer, false);
    }

    fn change_timers(&mut self, index: usize, timer: &A::Timer, set: bool) {
        let timers = &mut self.timers_set[index];
        if timers.contains(timer) != set {
            let mut changed = BTreeSet::clone(timers);
            if set {
                changed.insert(timer.clone());
            } else {
                changed.remove(timer);
            }
            *timers = Interned::new(changed);
        }
    }

    /// Applies `change` to the constraints on timer order.
    pub fn change_clock(&mut self, change: impl FnOnce(&mut Clock<A::Timer>)) {
        let mut clock = Interned::get(self.clock).clone();
        change(&mut clock);
        self.clock = Interned::new(clock);
    }

    /// Returns an actor's most recently saved store, whether synced or not.
    pub fn newest_storage(&self, id: Id) -> Option<Interned<A::Storage>> {
        self.disks.newest(id).or(self.actor_storages[usize::from(id)])
    }

    /// Returns each actor's id, in-memory state and most recently saved store.
    pub fn minds(&self) -> impl Iterator<Item = Mind<A>> {
        let states = self.actor_states.iter().enumerate();
        states.map(|(id, state)| (Id::from(id), *state, self.newest_storage(Id::from(id))))
    }

    /// Returns the old and new contents of each disk that changed since `before`.
    pub fn saved_since(&self, before: &Self) -> impl Iterator<Item = Saves<A::Storage>> {
        let storages = before.actor_storages.iter().zip(&self.actor_storages);
        storages.filter(|(before, now)| before != now).map(|(before, now)| [*before, *now])
    }

    /// Marks an actor as down or up.
    pub fn set_crashed(&mut self, id: Id, is_down: bool) {
        let index = usize::from(id);
        if self.crashed[index] != is_down {
            let mut crashed = Vec::clone(&self.crashed);
            crashed[index] = is_down;
            self.crashed = Interned::new(crashed);
        }
    }

    /// Converts to stateright's state type.
    pub fn to_stateright(&self) -> ActorModelState<A, H> {
        let timers = |set: &Interned<BTreeSet<A::Timer>>| {
            let mut timers = Timers::new();
            for timer in set.iter() {
                timers.set(timer.clone());
            }
            timers
        };
        let network = self.network.iter().map(|envelope| opened(envelope).to_cloned_msg());
        ActorModelState {
            actor_states: self
                .actor_states
                .iter()
                .map(|state| Arc::new((**state).clone()))
                .collect(),
            network: Network::new_unordered_duplicating(network),
            timers_set: self.timers_set.iter().map(timers).collect(),
            random_choices: self.crashed.iter().map(|_| RandomChoices::default()).collect(),
            crashed: Vec::clone(&self.crashed),
            history: self.history.clone(),
            actor_storages: self
                .actor_storages
                .iter()
                .map(|it| it.map(|it| Interned::get(it).clone()))
                .collect(),
        }
    }
}

/// Converts an actor's commands to effects, omitting messages that a later message of the same step
/// [supersedes](uncovered).
pub fn effects<A: Internable>(actor: &A, id: Id, out: Out<A>) -> Vec<EffectOf<A>> {
    let effect = |command| match command {
        Command::Send(dst, msg) => Effect::Send(Envelope { src: id, dst, msg: Interned::new(msg) }),
        Command::SetTimer(timer, lasts) => Effect::Set(timer, lasts),
        Command::CancelTimer(timer) => Effect::Cancel(timer),
        Command::Save(storage) => Effect::Save(Interned::new(storage)),
        Command::ChooseRandom(..) => unreachable!("actors here choose nothing at random"),
    };
    uncovered(actor, out).into_iter().map(effect).collect()
}

/// Borrows the message of an interned envelope.
pub fn opened<Msg>(envelope: &Envelope<Interned<Msg>>) -> Envelope<&Msg> {
    Envelope { src: envelope.src, dst: envelope.dst, msg: Interned::get(envelope.msg) }
}

impl<A: Internable> Envelopes<A> {
    /// Returns the messages in flight, in sorted order.
    pub fn iter(&self) -> impl Iterator<Item = &EnvelopeOf<A>> {
        self.all.iter().map(|it| &it.envelope)
    }

    /// Returns the messages in order, as plain references.
    pub fn iter_deliverable(&self) -> impl Iterator<Item = Envelope<&A::Msg>> {
        self.iter().map(opened)
    }

    /// Returns the messages in sorted order, each with its receiver's reaction as last cached by
    /// [`Self::hear`].
    pub(super) fn iter_heard(
        &self,
    ) -> impl Iterator<Item = (&EnvelopeOf<A>, Option<&Reception<A>>)> {
        self.all.iter().map(|it| (&it.envelope, it.heard.as_ref().map(|(_, reception)| reception)))
    }

    /// Refreshes the receiver's cached reaction to each message that `wanted` selects. Adds to
    /// `near` the indices of the messages that may need immediate delivery: self-addressed
    /// messages, and selected messages that are in-process or whose arrival time is unobservable.
    pub(super) fn hear<'a>(
        &mut self,
        states: &[Interned<A::State>],
        wanted: impl Fn(&EnvelopeOf<A>) -> bool,
        receive: impl Fn(&EnvelopeOf<A>) -> &'a Reception<A>,
        near: &mut Near,
    ) {
        for (place, UnderWay { envelope, heard }) in self.all.iter_mut().enumerate() {
            let mut is_near = envelope.src == envelope.dst;
            if wanted(envelope) {
                let state = states.get(usize::from(envelope.dst));
                let address = state.map_or(0, |state| Interned::address(*state));
                let (_, it) = match heard {
                    Some(known) if known.0 == address => known,
                    Some(_) | None => heard.insert((address, *receive(envelope))),
                };
                is_near |= (it.is_local || it.is_unseen) && it.step.is_some();
            }
            if is_near {
                near.push(place);
            }
        }
    }

    /// Returns the message at an index.
    pub(super) fn at(&self, place: usize) -> &EnvelopeOf<A> {
        &self.all[place].envelope
    }

    /// Returns the fingerprint of all messages, which is maintained incrementally.
    pub fn fingerprint(&self) -> u64 {
        self.sum
    }

    /// Returns the receiver's cached reaction to a message, unless the receiver's state has changed
    /// since it was cached.
    pub(super) fn heard(
        &self,
        envelope: &EnvelopeOf<A>,
        states: &[Interned<A::State>],
    ) -> Option<&Reception<A>> {
        self.heard_at(self.all.iter().position(|it| it.is(envelope))?, states)
    }

    /// Returns the receiver's cached reaction to the message at index `place`, unless the
    /// receiver's state has changed since it was cached.
    pub(super) fn heard_at(
        &self,
        place: usize,
        states: &[Interned<A::State>],
    ) -> Option<&Reception<A>> {
        let UnderWay { envelope, heard } = &self.all[place];
        let (of, reception) = heard.as_ref()?;
        let state = states.get(usize::from(envelope.dst))?;
        (*of == Interned::address(*state)).then_some(reception)
    }

    /// Returns whether a message is in flight.
    pub fn contains(&self, envelope: &EnvelopeOf<A>) -> bool {
        // A linear scan compares only addresses, whereas a binary search would compare contents.
        self.all.iter().any(|it| it.is(envelope))
    }

    /// Adds a message.
    pub fn insert(&mut self, envelope: EnvelopeOf<A>) {
        if !self.contains(&envelope) {
            let place = self.all.partition_point(|other| other.envelope < envelope);
            self.all.insert(place, UnderWay { envelope, heard: None });
            self.sum = self.sum.wrapping_add(fingerprint(envelope));
        }
    }

    /// Maps each sender and receiver id through `other`, which must be a permutation.
    pub fn readdress(&mut self, other: impl Fn(Id) -> Id) {
        for UnderWay { envelope, heard } in &mut self.all {
            let (src, dst) = (other(envelope.src), other(envelope.dst));
            if (src, dst) != (envelope.src, envelope.dst) {
                self.sum = self.sum.wrapping_sub(fingerprint(&envelope));
                (envelope.src, envelope.dst, *heard) = (src, dst, None);
                self.sum = self.sum.wrapping_add(fingerprint(&envelope));
            }
        }
        // A stable sort by sender and receiver suffices, because the messages between any two
        // actors are still sorted.
        self.all.sort_by_key(|it| (it.envelope.src, it.envelope.dst));
    }

    /// Drops a message.
    pub fn remove(&mut self, envelope: &EnvelopeOf<A>) {
        self.retain(|other| other != envelope);
    }

    /// Removes the messages at these ascending indices.
    pub(super) fn remove_at(&mut self, places: &[usize]) {
        for place in places.iter().rev() {
            self.sum = self.sum.wrapping_sub(fingerprint(self.all.remove(*place).envelope));
        }
    }

    /// Keeps only the messages for which `wanted` returns `true`.
    pub fn retain(&mut self, mut wanted: impl FnMut(&EnvelopeOf<A>) -> bool) {
        for dropped in self.all.extract_if(.., |it| !wanted(&it.envelope)) {
            self.sum = self.sum.wrapping_sub(fingerprint(dropped.envelope));
        }
    }
}

impl<A: Internable> UnderWay<A> {
    /// Returns whether this message equals the given envelope. Compares the content first, because
    /// it differs most often.
    fn is(&self, Envelope { src, dst, msg }: &EnvelopeOf<A>) -> bool {
        self.envelope.msg == *msg && self.envelope.src == *src && self.envelope.dst == *dst
    }
}

impl<A: Internable> Clone for Sent<A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A: Internable> Copy for Sent<A> {}

impl<A: Internable> Clone for UnderWay<A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<A: Internable> Copy for UnderWay<A> {}

/// The spare capacity of a cloned network, enough for the messages of most steps.
const ROOM: usize = 4;

impl<A: Internable> Clone for Envelopes<A> {
    /// Clones with spare capacity, so that the next step's sends need no reallocation.
    fn clone(&self) -> Self {
        let mut envelopes = Vec::with_capacity(self.all.len() + ROOM);
        envelopes.extend_from_slice(&self.all);
        Envelopes { all: envelopes, sum: self.sum }
    }

    fn clone_from(&mut self, source: &Self) {
        copy(&mut self.all, &source.all);
        self.sum = source.sum;
    }
}

/// Overwrites `vector` with `source`, reusing its allocation.
fn copy<T: Copy>(vector: &mut Vec<T>, source: &[T]) {
    vector.clear();
    vector.extend_from_slice(source);
}

impl<A: Internable> PartialEq for Envelopes<A> {
    fn eq(&self, other: &Self) -> bool {
        self.sum == other.sum && self.iter().eq(other.iter())
    }
}

impl<A: Internable> Hash for Envelopes<A> {
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        self.all.len().hash(hasher);
        self.iter().for_each(|envelope| envelope.hash(hasher));
    }
}

impl<A: Internable> Debug for Envelopes<A> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<A: Internable, H: Clone> Clone for System<A, H> {
    fn clone(&self) -> Self {
        System {
            actor_states: self.actor_states.clone(),
            network: self.network.clone(),
            timers_set: self.timers_set.clone(),
            clock: self.clock,
            crashed: self.crashed,
            history: self.history.clone(),
            actor_storages: self.actor_storages.clone(),
            disks: self.disks,
        }
    }

    fn clone_from(&mut self, source: &Self) {
        let System {
            actor_states,
            network,
            timers_set,
            clock,
            crashed,
            history,
            actor_storages,
            disks,
        } = self;
        copy(actor_states, &source.actor_states);
        network.clone_from(&source.network);
        copy(timers_set, &source.timers_set);
        (*clock, *crashed, *disks) = (source.clock, source.crashed, source.disks);
        history.clone_from(&source.history);
        copy(actor_storages, &source.actor_storages);
    }
}

impl<A: Internable, H: PartialEq> PartialEq for System<A, H> {
    fn eq(&self, other: &Self) -> bool {
        self.actor_states == other.actor_states
            && self.network == other.network
            && self.timers_set == other.timers_set
            && self.clock == other.clock
            && self.crashed == other.crashed
            && self.history == other.history
            && self.actor_storages == other.actor_storages
            && self.disks == other.disks
    }
}

impl<A: Internable, H: Hash> Hash for System<A, H> {
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        self.actor_states.hash(hasher);
        self.network.hash(hasher);
        self.timers_set.hash(hasher);
        self.clock.hash(hasher);
        self.crashed.hash(hasher);
        self.history.hash(hasher);
        self.actor_storages.hash(hasher);
        self.disks.hash(hasher);
    }
}

impl<A: Internable, H: Debug> Debug for System<A, H> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("System")
            .field("actor_states", &self.actor_states)
            .field("history", &self.history)
            .field("timers_set", &self.timers_set)
            .field("clock", &self.clock)
            .field("network", &self.network)
            .field("crashed", &self.crashed)
            .field("actor_storages", &self.actor_storages)
            .field("disks", &self.disks)
            .finish()
    }
}

/// A model's state: the system, plus the checker's own bookkeeping.
pub struct CheckedState<A, H>
where
    A: Internable,
{
    /// The actors, network, timers, disks and history.
    pub system: System<A, H>,
    /// The number of crashes so far.
    pub crashes: u8,
    /// The messages that their receivers have declared obsolete so far. Recorded only under
    /// [`Pruning::Audit`](super::reduce::Pruning::Audit).
    pub retired: BTreeSet<EnvelopeOf<A>>,
    /// The requests that, along with their replies, were judged to have no further effect. Recorded
    /// only under [`Pruning::Audit`](super::reduce::Pruning::Audit).
    pub spent: BTreeSet<EnvelopeOf<A>>,
    /// With [crash points](super::crash_points), the commands that each actor has yet to execute
    /// before it can take another step.
    pub undone: BTreeMap<Id, VecDeque<EffectOf<A>>>,
    /// Caches whether the reductions leave this state unchanged (see `idle.rs`). Ignored by
    /// equality and hashing.
    pub(super) is_settled: OnceLock<bool>,
}

impl<A: Internable, H> CheckedState<A, H> {
    /// Wraps a system as an initial state.
    pub(super) fn new(system: System<A, H>) -> Self {
        CheckedState {
            system,
            crashes: 0,
            retired: BTreeSet::new(),
            spent: BTreeSet::new(),
            undone: BTreeMap::new(),
            is_settled: OnceLock::new(),
        }
    }

    /// Returns the hash by which a search identifies the state. Covers the same fields as `Hash`,
    /// but is faster.
    pub(super) fn fingerprint(&self) -> u64
    where
        H: Hash,
    {
        let CheckedState { system, crashes, retired, spent, undone, is_settled: _ } = self;
        let System {
            actor_states,
            network,
            timers_set,
            clock,
            crashed,
            history,
            actor_storages,
            disks,
        } = system;
        // The processor can compute four independent hashes in parallel.
        let actors =
            (fingerprint(actor_states), fingerprint(timers_set), fingerprint(actor_storages));
        let rare = (!self.is_plain()).then(|| fingerprint((retired, spent, undone)));
        let rest = fingerprint((clock, crashed, history, disks, crashes, rare));
        fingerprint((actors, network.fingerprint(), rest))
    }

    /// Returns whether `retired`, `spent` and `undone` are all empty, as they are in most models.
    fn is_plain(&self) -> bool {
        self.retired.is_empty() && self.spent.is_empty() && self.undone.is_empty()
    }

    /// Returns whether the actor has executed only part of its step's commands, so that its
    /// in-memory store may be ahead of its disk.
    pub fn is_mid_step(&self, id: Id) -> bool {
        self.undone.contains_key(&id)
    }
}

impl<A: Internable, H: Clone> Clone for CheckedState<A, H> {
    fn clone(&self) -> Self {
        CheckedState {
            system: self.system.clone(),
            crashes: self.crashes,
            retired: self.retired.clone(),
            spent: self.spent.clone(),
            undone: self.undone.clone(),
            is_settled: OnceLock::new(), // reset the cache, since the clone will be modified
        }
    }

    fn clone_from(&mut self, source: &Self) {
        if !self.is_plain() || !source.is_plain() {
            return *self = source.clone();
        }
        let CheckedState { system, crashes, is_settled, retired: _, spent: _, undone: _ } = self;
        system.clone_from(&source.system);
        (*crashes, *is_settled) = (source.crashes, OnceLock::new());
    }
}

impl<A: Internable, H: PartialEq> PartialEq for CheckedState<A, H> {
    fn eq(&self, other: &Self) -> bool {
        self.crashes == other.crashes
            && self.system == other.system
            && self.retired == other.retired
            && self.spent == other.spent
            && self.undone == other.undone
    }
}

impl<A: Internable, H: Hash> Hash for CheckedState<A, H> {
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        self.system.hash(hasher);
        self.crashes.hash(hasher);
        self.retired.hash(hasher);
        self.spent.hash(hasher);
        self.undone.hash(hasher);
    }
}

impl<A: Internable, H: Debug> Debug for CheckedState<A, H> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut out = f.debug_struct("State");
        out.field("system", &self.system).field("crashes", &self.crashes);
        if !self.retired.is_empty() || !self.spent.is_empty() {
            out.field("retired", &self.retired).field("spent", &self.spent);
        }
        if !self.undone.is_empty() {
            out.field("undone", &self.undone);
        }
        out.finish()
    }
}
