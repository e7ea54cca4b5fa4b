//! A system of actors as a state: what stateright's [`ActorModelState`] is, made of [`Interned`]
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

/// An actor whose parts can be shared. It chooses nothing at random. Every actor is one whose types
/// are as the bounds say: nothing has to be implemented.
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

/// A message under way.
pub type EnvelopeOf<A> = Envelope<Interned<<A as Actor>::Msg>>;

/// An actor, what it believes, and what it has saved last.
pub type Mind<A> = (Id, Interned<<A as Actor>::State>, Option<Interned<<A as Actor>::Storage>>);

/// What a disk had before a step, and what it has afterwards.
pub type Saves<Storage> = [Option<Interned<Storage>>; 2];

/// The state of a system.
pub struct System<A: Internable, H> {
    /// What each actor believes.
    pub actor_states: Vec<Interned<A::State>>,
    /// The messages that are under way.
    pub network: Envelopes<A>,
    /// The timers that each actor has set.
    pub timers_set: Vec<Interned<BTreeSet<A::Timer>>>,
    /// Which of those that are measured end before which others.
    pub clock: Interned<Clock<A::Timer>>,
    /// Which actors are down.
    pub crashed: Interned<Vec<bool>>,
    /// What was recorded.
    pub history: H,
    /// What the disk of each actor has.
    pub actor_storages: Vec<Option<Interned<A::Storage>>>,
    /// What actors have saved beyond that.
    pub disks: Interned<DisksOf<A>>,
}

/// The messages that are under way, in order: a message is here once, and may arrive any number of
/// times.
pub struct Envelopes<A: Internable> {
    all: Vec<UnderWay<A>>,
    /// Invariant: the sum of the fingerprints of all.
    sum: u64,
}

/// The places of the messages under way that may have to arrive at once.
pub(super) type Near = SmallVec<[usize; 16]>;

/// A message under way, and what is known of it.
struct UnderWay<A: Internable> {
    envelope: EnvelopeOf<A>,
    /// What its receiver made of it last, and where the state is stored that the receiver was in.
    /// It follows from the rest of a system, and is no part of it.
    heard: Option<(usize, Reception<A>)>,
}

/// A command of an actor, carried out.
#[derive(Clone, Debug, Hash, PartialEq)]
pub enum Effect<Msg: 'static, Timer, Storage: 'static> {
    /// A message is sent.
    Send(Envelope<Interned<Msg>>),
    /// A timer is set, for so long.
    Set(Timer, Range<Duration>),
    /// A timer is cancelled.
    Cancel(Timer),
    /// This is saved.
    Save(Interned<Storage>),
}

/// A command of this actor, carried out.
pub type EffectOf<A> = Effect<<A as Actor>::Msg, <A as Actor>::Timer, <A as Actor>::Storage>;

/// What an actor makes of an event: a function of its state and of the event, remembered.
pub(super) struct Step<A: Internable> {
    /// Its next state, where that is another one.
    pub(super) state: Option<Interned<A::State>>,
    pub(super) effects: Vec<EffectOf<A>>,
    /// The messages among them.
    pub(super) sent: Vec<Sent<A>>,
    /// What the step does to timers, if anything: also that the timer which fired is over.
    pub(super) timing: Option<Timing<A>>,
}

/// A message that is sent, and what a model says of it in any state.
pub(super) struct Sent<A: Internable> {
    pub(super) envelope: EnvelopeOf<A>,
    /// The first of the senders from which it would be the same.
    pub(super) first: Id,
    /// Whether it is local, or its actor says it to itself.
    pub(super) is_near: bool,
    /// Whether any history takes note of it.
    pub(super) is_heeded: bool,
}

/// A message at a receiver in some state, as a key: by addresses.
#[derive(Clone, Eq, PartialEq)]
pub struct Arrival {
    state: usize,
    msg: usize,
    src: Id,
    dst: Id,
}

impl Arrival {
    /// This message at a receiver in this state.
    pub fn of<State, Msg>(state: Interned<State>, envelope: &Envelope<Interned<Msg>>) -> Self {
        let (state, msg) = (Interned::address(state), Interned::address(envelope.msg));
        Arrival { state, msg, src: envelope.src, dst: envelope.dst }
    }
}

impl Hash for Arrival {
    /// Two words do for four: ids are small, and addresses leave their highest bits alone.
    fn hash<S: Hasher>(&self, hasher: &mut S) {
        hasher.write_usize(self.state ^ usize::from(self.src).rotate_right(8));
        hasher.write_usize(self.msg ^ usize::from(self.dst).rotate_right(8));
    }
}

/// Commands that set and cancel timers.
pub(super) type Timing<A> = Interned<Vec<EffectOf<A>>>;

/// What an actor makes of a message.
pub(super) struct Reception<A: Internable> {
    /// Whether it says that the message can never matter again.
    pub(super) is_obsolete: bool,
    /// Whether the message is local: it arrives in the step that sends it.
    pub(super) is_local: bool,
    /// Whether it may as well arrive at once, because no actor can tell.
    pub(super) is_unseen: bool,
    /// Whether it stays in its state.
    pub(super) stays: bool,
    /// Where the message may be [spent](super::checked::Checked::spent): what stands for all
    /// answers to it.
    pub(super) answer: Option<Interned<A::Msg>>,
    /// Nothing for a no-op.
    pub(super) step: Option<&'static Step<A>>,
}

impl<A, H, T: 'static> System<A, H>
where
    A: Internable + Actor<State = Option<T>>,
{
    /// The actors that are up, by id, where an actor that is down has no state.
    pub fn up(&self) -> impl Iterator<Item = (Id, &'static T)> {
        let states = self.actor_states.iter().enumerate();
        states.filter_map(|(id, state)| Some((Id::from(id), Interned::get(*state).as_ref()?)))
    }
}

impl<A: Internable, H: Recorder<A::Msg>> System<A, H> {
    /// A system whose actors are down.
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

    /// A command of an actor is carried out; what that means to the history is the caller's
    /// business.
    pub fn perform(&mut self, id: Id, effect: &EffectOf<A>) {
        let index = usize::from(id);
        match effect {
            Effect::Send(envelope) => self.network.insert(*envelope),
            Effect::Set(timer, _) => self.change_timers(index, timer, true),
            Effect::Cancel(timer) => self.change_timers(index, timer, false),
            Effect::Save(storage) => self.actor_storages[index] = Some(*storage),
        }
    }

    /// A timer is over.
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

    /// What is known of time changes.
    pub fn change_clock(&mut self, change: impl FnOnce(&mut Clock<A::Timer>)) {
        let mut clock = Interned::get(self.clock).clone();
        change(&mut clock);
        self.clock = Interned::new(clock);
    }

    /// What an actor has saved last, whether its disk has that or not.
    pub fn newest_storage(&self, id: Id) -> Option<Interned<A::Storage>> {
        self.disks.newest(id).or(self.actor_storages[usize::from(id)])
    }

    /// Each actor, with what it believes and what it has saved last.
    pub fn minds(&self) -> impl Iterator<Item = Mind<A>> {
        let states = self.actor_states.iter().enumerate();
        states.map(|(id, state)| (Id::from(id), *state, self.newest_storage(Id::from(id))))
    }

    /// What each actor's disk had in an earlier system and what it has now, where that differs.
    pub fn saved_since(&self, before: &Self) -> impl Iterator<Item = Saves<A::Storage>> {
        let storages = before.actor_storages.iter().zip(&self.actor_storages);
        storages.filter(|(before, now)| before != now).map(|(before, now)| [*before, *now])
    }

    /// An actor is down from now on, or up.
    pub fn set_crashed(&mut self, id: Id, is_down: bool) {
        let index = usize::from(id);
        if self.crashed[index] != is_down {
            let mut crashed = Vec::clone(&self.crashed);
            crashed[index] = is_down;
            self.crashed = Interned::new(crashed);
        }
    }

    /// This state as stateright would have it.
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

/// The commands of an actor, but for what is [left out](uncovered).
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

/// A message, without its being shared.
pub fn opened<Msg>(envelope: &Envelope<Interned<Msg>>) -> Envelope<&Msg> {
    Envelope { src: envelope.src, dst: envelope.dst, msg: Interned::get(envelope.msg) }
}

impl<A: Internable> Envelopes<A> {
    /// The messages, in order.
    pub fn iter(&self) -> impl Iterator<Item = &EnvelopeOf<A>> {
        self.all.iter().map(|it| &it.envelope)
    }

    /// The messages, in order, without their being shared.
    pub fn iter_deliverable(&self) -> impl Iterator<Item = Envelope<&A::Msg>> {
        self.iter().map(opened)
    }

    /// The messages, in order, each with what its receiver made of it when it was last
    /// [asked](Self::hear).
    pub(super) fn iter_heard(
        &self,
    ) -> impl Iterator<Item = (&EnvelopeOf<A>, Option<&Reception<A>>)> {
        self.all.iter().map(|it| (&it.envelope, it.heard.as_ref().map(|(_, reception)| reception)))
    }

    /// Asks what receivers in these states make of messages, of those that are `wanted`. A receiver
    /// that is in the same state as when it was asked last is not asked again. Notes the
    /// places of those that are `near`: from an actor to itself, or wanted, and local or unseen.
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

    /// The message at this place.
    pub(super) fn at(&self, place: usize) -> &EnvelopeOf<A> {
        &self.all[place].envelope
    }

    /// A fingerprint of all messages. It is kept up to date, so no message is read for it.
    pub fn fingerprint(&self) -> u64 {
        self.sum
    }

    /// What the receiver of a message makes of it, if it was asked in the state that it is in now.
    pub(super) fn heard(
        &self,
        envelope: &EnvelopeOf<A>,
        states: &[Interned<A::State>],
    ) -> Option<&Reception<A>> {
        self.heard_at(self.all.iter().position(|it| it.is(envelope))?, states)
    }

    /// The same of the message at this place.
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

    /// Whether a message is under way.
    pub fn contains(&self, envelope: &EnvelopeOf<A>) -> bool {
        // By addresses; a search would compare what messages say.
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

    /// Actors get other names, each one its own.
    pub fn readdress(&mut self, other: impl Fn(Id) -> Id) {
        for UnderWay { envelope, heard } in &mut self.all {
            let (src, dst) = (other(envelope.src), other(envelope.dst));
            if (src, dst) != (envelope.src, envelope.dst) {
                self.sum = self.sum.wrapping_sub(fingerprint(&envelope));
                (envelope.src, envelope.dst, *heard) = (src, dst, None);
                self.sum = self.sum.wrapping_add(fingerprint(&envelope));
            }
        }
        // The messages from one actor to another one are in order still.
        self.all.sort_by_key(|it| (it.envelope.src, it.envelope.dst));
    }

    /// Drops a message.
    pub fn remove(&mut self, envelope: &EnvelopeOf<A>) {
        self.retain(|other| other != envelope);
    }

    /// Drops the messages at these places, which ascend.
    pub(super) fn remove_at(&mut self, places: &[usize]) {
        for place in places.iter().rev() {
            self.sum = self.sum.wrapping_sub(fingerprint(self.all.remove(*place).envelope));
        }
    }

    /// Drops the messages that are not wanted.
    pub fn retain(&mut self, mut wanted: impl FnMut(&EnvelopeOf<A>) -> bool) {
        for dropped in self.all.extract_if(.., |it| !wanted(&it.envelope)) {
            self.sum = self.sum.wrapping_sub(fingerprint(dropped.envelope));
        }
    }
}

impl<A: Internable> UnderWay<A> {
    /// Whether it is this message. Few messages say the same, so that is compared first.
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

/// For how many more messages a copy has room: as many as most steps send.
const ROOM: usize = 4;

impl<A: Internable> Clone for Envelopes<A> {
    /// A copy is made to take a step: what is sent then needs no more memory.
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

/// Makes a vector a copy of another one, in the memory that it has.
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

/// A state of a system.
pub struct CheckedState<A, H>
where
    A: Internable,
{
    /// The actors, and what is between them.
    pub system: System<A, H>,
    /// How many crashes there were.
    pub crashes: u8,
    /// Under [`Pruning::Audit`](super::reduce::Pruning::Audit), what was ever obsolete.
    pub retired: BTreeSet<EnvelopeOf<A>>,
    /// Under [`Pruning::Audit`](super::reduce::Pruning::Audit), what was ever spent.
    pub spent: BTreeSet<EnvelopeOf<A>>,
    /// Where steps have [crash points](super::crash_points): what an actor has decided and not yet
    /// done. While it has, it takes no other step.
    pub undone: BTreeMap<Id, VecDeque<EffectOf<A>>>,
    /// Whether this state is settled (see `idle.rs`), once that was asked. It follows from the
    /// rest.
    pub(super) is_settled: OnceLock<bool>,
}

impl<A: Internable, H> CheckedState<A, H> {
    /// A system at the beginning of a run.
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

    /// What a search tells it from other states by. It covers what its hash does, more quickly.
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
        // Four hashes that do not wait for each other are computed at the same time.
        let actors =
            (fingerprint(actor_states), fingerprint(timers_set), fingerprint(actor_storages));
        let rare = (!self.is_plain()).then(|| fingerprint((retired, spent, undone)));
        let rest = fingerprint((clock, crashed, history, disks, crashes, rare));
        fingerprint((actors, network.fingerprint(), rest))
    }

    /// Whether it has nothing that only audits and crash points need.
    fn is_plain(&self) -> bool {
        self.retired.is_empty() && self.spent.is_empty() && self.undone.is_empty()
    }

    /// Whether the actor is between two of its commands, so that its store is ahead of the saved
    /// one.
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
            is_settled: OnceLock::new(), // a copy is there to be changed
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
