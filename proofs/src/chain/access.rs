//! Read access to a chain system's state for invariants, shared by exhaustive searches, random
//! walks and simulations.

use crate::checker::checked::ActionOf;
use crate::checker::intern::{Interned, QuickMap};
use crate::checker::model::Checked;
use crate::checker::state as system;
use crate::checker::state::{CheckedState, Internable};
use crate::claim::Claim;
use crate::history::History;
use crate::picture::Depict;
use crate::refinement::{self, Call, Steps, Verdict};
use crate::sorted::insertion_sort;
use chainring_model::Without;
use chainring_model::chain::{
    Actor, ActorState, Cursor, Entry, Key, Message, Nested, Row, Term, Timer, Transfer, View,
    replica,
};
use chainring_model::coordinator::{self, StateOf};
use chainring_model::kv::{self, OpId, Outcome, Value};
use chainring_model::machine::Machine;
use chainring_model::prune::Prune;
use chainring_model::store::{MapStore, Store};
use smallvec::SmallVec;
use stateright::Model;
use stateright::actor::{Envelope, Id};
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The epoch of the view that every model begins with.
pub const FIRST_EPOCH: u64 = 2;

/// The in-memory store that actors use during model checking.
pub type ProofStore = MapStore<Key, Row>;

/// A chain actor with an in-memory store, whose protocol mechanisms can be disabled for mutation
/// testing.
pub type ProofActor = Actor<ProofStore, Without>;

/// The state of a chain's coordinator.
pub type ChainCoordinatorState = StateOf<View, Nested<ProofStore>>;

/// A system of chain actors.
pub type System = system::System<ProofActor, History>;

/// A model of a chain.
pub type ChainModel = Checked<ProofActor, History>;

/// A step of a chain's model.
pub type Action = ActionOf<ProofActor>;

/// The actor of a node, or the released one that adapts to it. Models of both are built alike.
pub(crate) trait AnyActor:
    Prune
    + Depict
    + Internable<Timer = Timer, Storage = ProofStore, Random = ()>
    + From<ProofActor>
    + Send
    + Sync
{
    fn state(state: &Self::State) -> &ActorState<ProofStore>;

    fn message(sent: Envelope<&Self::Msg>) -> &Message;

    fn action(action: &ActionOf<Self>) -> Cow<'_, Action>;

    /// Returns a message that is in flight at the start, unless this actor has no such message.
    fn wrap(msg: Message) -> Option<Self::Msg>;

    fn is_replica(&self) -> bool;

    /// Checks a call against the specifications.
    fn map(call: &Call<'_, Self>, machine: Option<&dyn Machine>, steps: &mut Steps) -> Verdict;
}

impl AnyActor for ProofActor {
    fn state(state: &Self::State) -> &ActorState<ProofStore> {
        state
    }

    fn message(sent: Envelope<&Message>) -> &Message {
        sent.msg
    }

    fn action(action: &Action) -> Cow<'_, Action> {
        Cow::Borrowed(action)
    }

    fn wrap(msg: Message) -> Option<Message> {
        Some(msg)
    }

    fn is_replica(&self) -> bool {
        matches!(self, Actor::Replica(_))
    }

    fn map(call: &Call<'_, Self>, machine: Option<&dyn Machine>, steps: &mut Steps) -> Verdict {
        refinement::chain::map_call(call, machine, steps)
    }
}

/// A model whose state is a system of chain actors. Invariants are generic over it, so one
/// definition serves searches, walks and simulations.
pub trait World: Model {
    /// The part of the state that properties inspect.
    type System: SystemAccess;

    /// Returns the system within a state.
    fn system(state: &Self::State) -> &Self::System;

    /// Returns the actors, by id.
    fn actors(&self) -> Cow<'_, [ProofActor]>;

    /// Returns how many crashes there were.
    fn crashes(state: &Self::State) -> u8;

    /// Returns whether the actor has performed only some of a step's output commands, so that its
    /// in-memory store may be ahead of what it has saved.
    fn is_mid_step(state: &Self::State, id: Id) -> bool;
}

/// Read access to a system of chain actors, for properties.
pub trait SystemAccess {
    /// Returns the history of client operations and view changes.
    fn history(&self) -> &History;

    /// Returns each actor's in-memory state, by id.
    fn states(&self) -> impl Iterator<Item = &ActorState<ProofStore>>;

    /// Returns one actor's in-memory state.
    fn state(&self, id: Id) -> &ActorState<ProofStore> {
        self.states().nth(id.into()).expect("the system has this actor")
    }

    /// Returns each actor's synced store, by id.
    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>>;

    /// Returns the store that each actor last saved, synced or not, by id.
    fn newest_stores(&self) -> impl Iterator<Item = Option<&ProofStore>>;

    /// Returns the system if its parts are interned, which allows memoization.
    fn interned(&self) -> Option<&System> {
        None
    }

    /// Returns the messages in flight.
    fn messages(&self) -> impl Iterator<Item = Envelope<&Message>>;

    /// Returns whether any actor is down.
    fn is_anyone_down(&self) -> bool;
}

impl SystemAccess for System {
    fn history(&self) -> &History {
        &self.history
    }

    fn states(&self) -> impl Iterator<Item = &ActorState<ProofStore>> {
        self.actor_states.iter().map(|state| &**state)
    }

    fn state(&self, id: Id) -> &ActorState<ProofStore> {
        &self.actor_states[usize::from(id)]
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.actor_storages.iter().map(|store| store.as_deref())
    }

    fn newest_stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        let ids = (0..self.actor_storages.len()).map(Id::from);
        ids.map(|id| self.newest_storage(id).map(Interned::get))
    }

    fn interned(&self) -> Option<&System> {
        Some(self)
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Message>> {
        self.network.iter_deliverable()
    }

    fn is_anyone_down(&self) -> bool {
        self.crashed.contains(&true)
    }
}

impl World for ChainModel {
    type System = System;

    fn system(state: &CheckedState<ProofActor, History>) -> &System {
        &state.system
    }

    fn actors(&self) -> Cow<'_, [ProofActor]> {
        Checked::actors(self).into()
    }

    fn crashes(state: &Self::State) -> u8 {
        state.crashes
    }

    fn is_mid_step(state: &Self::State, id: Id) -> bool {
        state.is_mid_step(id)
    }
}

/// The decoded contents of a replica's store.
#[derive(Clone, Debug, PartialEq)]
pub struct Member {
    /// The replica's id.
    pub id: Id,
    /// The newest installed view.
    pub view: View,
    /// The index up to which the log is committed and applied.
    pub committed: u64,
    /// The stored count of client keys.
    pub keys: u64,
    /// The uncommitted log entries, by index.
    pub log: BTreeMap<u64, Entry>,
    /// The operation ids of the committed entries retained for learners and returning members.
    pub retained: BTreeMap<u64, OpId>,
    /// The newest term that the replica has entered.
    pub term: Term,
    /// The replica's incarnation number, which grows with each restart.
    pub started: u32,
    /// The progress of a state transfer, if any.
    pub transfer: Option<Transfer>,
    /// The keys deleted before a learner's state transfer reached them, each with the log index of
    /// the delete.
    pub tombstones: BTreeMap<kv::Key, u64>,
    /// Each key's value, with the index of its last write.
    pub data: BTreeMap<kv::Key, (u64, Value)>,
    /// The deduplication table: the newest incarnation, sequence number and outcome per gateway and
    /// request slot.
    pub lanes: BTreeMap<(Id, u32), (u32, u64, Outcome)>,
}

impl Member {
    /// Decodes a replica's store. Returns `None` for other actors' stores.
    pub fn of(id: Id, store: &ProofStore) -> Option<Member> {
        let (Some(Row::View(view)), Some(_)) = (store.get(&Key::View), store.get(&Key::Committed))
        else {
            return None;
        };
        let mut member = Member {
            id,
            view,
            committed: 0,
            keys: 0,
            log: BTreeMap::new(),
            retained: BTreeMap::new(),
            term: Term::default(),
            started: 0,
            transfer: None,
            tombstones: BTreeMap::new(),
            data: BTreeMap::new(),
            lanes: BTreeMap::new(),
        };
        for (key, row) in store.iter() {
            match (key, row) {
                (Key::Committed, Row::Committed { index, keys }) => {
                    (member.committed, member.keys) = (*index, *keys);
                }
                (Key::Log(index), row) => {
                    if let Some((id, _)) = row.touched() {
                        member.retained.insert(*index, id);
                    }
                    if let Row::Entry(entry) = row {
                        member.log.insert(*index, entry.clone());
                    }
                }
                (Key::Data(key), Row::Data { index, value }) => {
                    member.data.insert(key.clone(), (*index, value.clone()));
                }
                (Key::Lane(gateway, lane), Row::Lane { incarnation, seq, outcome }) => {
                    let newest = (*incarnation, *seq, outcome.clone());
                    member.lanes.insert((*gateway, *lane), newest);
                }
                (Key::Term, Row::Term(term)) => member.term = *term,
                (Key::Started, Row::Incarnation(started)) => member.started = *started,
                (Key::Transfer, Row::Transfer(transfer)) => {
                    member.transfer = Some(transfer.clone());
                }
                (Key::Tombstone(key), Row::Tombstone { index }) => {
                    member.tombstones.insert(key.clone(), *index);
                }
                _ => {}
            }
        }
        member.log = member.log.split_off(&(member.committed + 1));
        member.retained.split_off(&(member.committed + 1));
        if matches!(member.transfer, Some(Transfer::Learning { place: Cursor::Emptying, .. })) {
            member.log.clear(); // the learner is about to delete its old log
        }
        Some(member)
    }

    /// Returns the index of the newest entry received.
    pub fn last(&self) -> u64 {
        self.log.last_key_value().map_or(self.committed, |(index, _)| *index)
    }

    /// Returns whether the replica has applied this operation or a later one from the same request
    /// slot.
    pub fn has_applied(&self, id: &OpId) -> bool {
        let newest = self.lanes.get(&(id.gateway, id.lane));
        newest.is_some_and(|(incarnation, seq, _)| (*incarnation, *seq) >= (id.incarnation, id.seq))
    }

    /// Returns whether this is the newest applied operation of its request slot.
    pub fn is_newest(&self, id: &OpId) -> bool {
        let newest = self.lanes.get(&(id.gateway, id.lane));
        newest.is_some_and(|(incarnation, seq, _)| (*incarnation, *seq) == (id.incarnation, id.seq))
    }

    /// Returns whether this is a tail that has handed over to its learner.
    pub fn has_handed_over(&self) -> bool {
        self.transfer == Some(Transfer::HandedOver)
    }

    /// If this replica is a learner, returns the epoch in which it became one and its position in
    /// the state transfer.
    pub fn learns(&self) -> Option<(u64, &Cursor)> {
        match &self.transfer {
            Some(Transfer::Learning { since, place })
                if self.view.learner == Some((self.id, *since)) =>
            {
                Some((*since, place))
            }
            _ => None,
        }
    }

    /// Returns whether the operation is in the log.
    pub fn has_logged(&self, id: &OpId) -> bool {
        self.log.values().any(|entry| entry.id == *id)
    }
}

/// Returns all replicas, by id.
pub fn members(system: &impl SystemAccess) -> Rc<[Rc<Member>]> {
    saved(system).members.clone()
}

/// Returns the newest view that is decided, as far as any replica or coordinator knows.
pub fn newest(system: &impl SystemAccess) -> Option<Rc<View>> {
    saved(system).newest.clone()
}

/// Returns the members of the newest decided view from head to tail, whichever view each has
/// installed.
pub fn chain(system: &impl SystemAccess) -> Rc<[Rc<Member>]> {
    saved(system).chain.clone()
}

/// Returns the views saved by replicas, gateways and coordinators.
pub fn views(system: &impl SystemAccess) -> Rc<[View]> {
    saved(system).views.clone()
}

/// Returns the tail and learner of each state transfer, whichever views they have installed.
pub fn teachings(system: &impl SystemAccess) -> Rc<[TransferPair]> {
    saved(system).teachings.clone()
}

/// Evaluates a property that depends only on the stores, and caches the result for all systems with
/// the same stores.
pub fn holds(system: &impl SystemAccess, claim: Claim, judge: impl FnOnce() -> bool) -> bool {
    let saved = saved(system);
    let judged = saved.judged.borrow().get(&claim).copied();
    judged.unwrap_or_else(|| {
        let holds = judge();
        saved.judged.borrow_mut().insert(claim, holds);
        holds
    })
}

/// The tail and the learner of a state transfer.
pub type TransferPair = (Rc<Member>, Rc<Member>);

/// Facts derived from a system's stores, for caching.
struct Saved {
    views: Rc<[View]>,
    members: Rc<[Rc<Member>]>,
    newest: Option<Rc<View>>,
    chain: Rc<[Rc<Member>]>,
    teachings: Rc<[TransferPair]>,
    /// The cached results of [`holds`].
    judged: RefCell<BTreeMap<Claim, bool>>,
}

/// Decodes a replica's store, or returns `None` for another actor's. Cached by digest, since few
/// distinct stores occur.
pub fn member(id: Id, store: &ProofStore) -> Option<Rc<Member>> {
    /// Maximum number of cache entries per thread.
    const MAX_CACHED: usize = 1 << 16;
    type Cache = QuickMap<(Id, u64), Option<Rc<Member>>>;
    thread_local! {
        static CACHE: RefCell<Cache> = RefCell::default();
    }
    CACHE.with_borrow_mut(|known| {
        if known.len() > MAX_CACHED {
            known.clear();
        }
        let member = known.entry((id, store.digest()));
        member.or_insert_with(|| Member::of(id, store).map(Rc::new)).clone()
    })
}

/// Returns the facts derived from the stores. Keeps the last result, since all properties inspect
/// the same state in turn.
fn saved(system: &impl SystemAccess) -> Rc<Saved> {
    type Newest = (Vec<Option<Interned<ProofStore>>>, Option<Rc<Saved>>);
    thread_local! {
        static NEWEST: RefCell<Newest> = const { RefCell::new((Vec::new(), None)) };
    }
    let Some(System { actor_storages, .. }) = system.interned() else {
        return saved_by_digests(system);
    };
    NEWEST.with_borrow_mut(|(stores, saved)| {
        if stores != actor_storages {
            stores.clone_from(actor_storages);
            *saved = None;
        }
        Rc::clone(saved.get_or_insert_with(|| saved_by_digests(system)))
    })
}

/// Returns the facts derived from the stores, cached by their digests, since many states share
/// them.
fn saved_by_digests(system: &impl SystemAccess) -> Rc<Saved> {
    /// Maximum number of cache entries per thread.
    const MAX_CACHED: usize = 1 << 13;
    type Digests = SmallVec<[u64; 12]>;
    thread_local! {
        static CACHE: RefCell<QuickMap<Digests, Rc<Saved>>> = RefCell::default();
    }
    // A missing store is treated like an empty one, whose digest is 0.
    let digests = system.stores().map(|store| store.map_or(0, MapStore::digest));
    CACHE.with_borrow_mut(|known| {
        if known.len() > MAX_CACHED {
            known.clear();
        }
        let saved = known.entry(digests.collect()).or_insert_with(|| {
            let members = system.stores().enumerate();
            let members = members.filter_map(|(id, store)| member(Id::from(id), store?));
            Rc::new(Saved::of(system.stores().flatten(), members.collect()))
        });
        Rc::clone(saved)
    })
}

impl Saved {
    fn of<'a>(stores: impl Iterator<Item = &'a ProofStore>, members: Rc<[Rc<Member>]>) -> Self {
        let views = stores.filter_map(|store| installed(store).or_else(|| decided(store)));
        let views: Rc<[View]> = views.cloned().collect();
        let newest = views.iter().max_by_key(|view| view.epoch).cloned().map(Rc::new);
        let place =
            |member: &Rc<Member>| newest.as_ref()?.chain.iter().position(|id| *id == member.id);
        let mut chain: Vec<_> = members.iter().filter(|it| place(it).is_some()).cloned().collect();
        insertion_sort(&mut chain, place);
        let teaches = |tail: &Member, learner: &Member| {
            let since = tail.view.learner.filter(|_| tail.view.tail() == Some(tail.id));
            since.is_some_and(|(id, since)| {
                id == learner.id && learner.learns().is_some_and(|(this, _)| this == since)
            })
        };
        let pairs = members.iter().flat_map(|tail| members.iter().map(move |other| (tail, other)));
        let pairs = pairs.filter(|(tail, learner)| teaches(tail, learner));
        let teachings = pairs.map(|(tail, learner)| (Rc::clone(tail), Rc::clone(learner)));
        let (teachings, judged) = (teachings.collect(), RefCell::default());
        Saved { views, chain: chain.into(), members, newest, teachings, judged }
    }
}

/// Returns the view that a replica or gateway has saved.
pub fn installed(store: &ProofStore) -> Option<&View> {
    match store.row(&Key::View) {
        Some(Row::View(view)) => Some(view),
        _ => None,
    }
}

/// Returns the newest view that a coordinator knows to be decided.
pub fn decided(store: &ProofStore) -> Option<&View> {
    match store.row(&Key::Views(coordinator::Key::Decided)) {
        Some(Row::Views(coordinator::Row::Decided(view))) => Some(view),
        _ => None,
    }
}

/// Returns whether every client script has finished.
pub fn finished<W: World>(world: &W, state: &W::State) -> bool {
    have_finished(&world.actors(), W::system(state))
}

/// Returns whether every client script among a system's `actors` has finished.
pub(crate) fn have_finished(actors: &[ProofActor], system: &impl SystemAccess) -> bool {
    actors.iter().zip(system.states()).all(|(actor, state)| match (actor, state) {
        (Actor::Script(script), ActorState::Script(state)) => script.is_finished(state),
        _ => true,
    })
}

/// Returns a replica's in-memory state, if it is running.
pub fn believed(system: &impl SystemAccess, id: Id) -> Option<&replica::State<ProofStore>> {
    match system.states().nth(usize::from(id))? {
        ActorState::Replica(state) => Some(state),
        _ => None,
    }
}

/// Returns the id and state of each running replica.
pub fn replicas(
    system: &impl SystemAccess,
) -> impl Iterator<Item = (Id, &replica::State<ProofStore>)> {
    system.states().enumerate().filter_map(|(id, state)| match state {
        ActorState::Replica(state) => Some((Id::from(id), state)),
        _ => None,
    })
}

/// Returns the id and state of each running coordinator.
pub fn coordinators(
    system: &impl SystemAccess,
) -> impl Iterator<Item = (Id, &ChainCoordinatorState)> {
    system.states().enumerate().filter_map(|(id, state)| match state {
        ActorState::Coordinator(state, _) => Some((Id::from(id), state)),
        _ => None,
    })
}

/// Returns the messages in flight.
pub fn messages(system: &impl SystemAccess) -> impl Iterator<Item = Envelope<&Message>> {
    system.messages()
}
