//! A simulated ring: three coordinators, five or six nodes (four initially in the ring), three
//! gateways with a few clients each, failure detectors, and an operator.
//!
//! Gossip is not simulated; *watchers* replace it as the failure detector. Each periodically
//! reports failed nodes to every coordinator, usually correctly, but in some runs often falsely. An
//! operator tells nodes to leave and rejoin. Watchers and operator are processes too, and send
//! nothing while down.
//!
//! No node loses its disk. Such a node would return under a new id, which equals one failure and
//! one join.

use super::machine::OfRegister;
use super::traffic::Traffic;
use crate::claim::Claim;
use crate::history::{History, Recorder};
use crate::machine::single;
use crate::never_explored;
use crate::ring::actor::NodeActor;
use crate::ring::invariants::{
    is_at_most_once, is_durable, is_one_lineage, is_one_value_per_ballot, is_one_view,
    is_refused_for_good, newest_view, quorums,
};
use crate::ring::world::ProofStore;
use crate::ring::world::{Access, StoredNode, decided, installed};
use crate::simulate::clients::{OperationMix, uncontended_key};
use crate::simulate::dice::SeededRng;
use crate::simulate::scene::{Counters, Link, Role, SimState, Subject};
use crate::simulate::weather::{MS, Micros};
use chainring_model::Without;
use chainring_model::coordinator::{self, Coordinator};
use chainring_model::internal::GROUPS;
use chainring_model::kv::{Key, OpId, Outcome, Refusal};
use chainring_model::ring::msg::{Belong, Copies, Invoke, Opened, Return, Rows};
use chainring_model::ring::{
    self, ActorState, Gateway, Message, Nested, Node, RECENT, Report, Ring, Row, Script, Timeouts,
    View,
};
use chainring_model::shipped::RingActors;
use chainring_model::store::Store;
use stateright::actor::{Envelope, Id};
use stateright::{Model, Property};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How many nodes are in the ring at the beginning.
const MEMBERS: usize = 4;

const GATEWAYS: usize = 3;

const COORDINATORS: usize = 3;

/// The number of failure detectors. The first also sends the operator's requests.
const WATCHERS: usize = 3;

/// How many replicas a key has.
const REPLICAS: u8 = 3;

/// The mean time between failure reports.
const WATCH: Micros = 300 * MS;

/// The total number of operations of one gateway's clients.
const OPERATIONS: usize = 60;

/// The clients' mix of keys and operations.
const OPERATION_MIX: OperationMix =
    OperationMix { names: &["a", "b"], same_keys: 10, below: [25, 32, 45, 62, 70, 80, 84] };

type RingSimState = SimState<NodeActor, KeyedHistory>;

/// A randomly configured ring and its workload.
pub struct Simulated {
    actors: Vec<NodeActor>,
    stores: Vec<Option<ProofStore>>,
    /// The id range of each role.
    nodes: Range<usize>,
    gateways: Range<usize>,
    coordinators: Range<usize>,
    watchers: Range<usize>,
    /// The number of recent operations that a register records, to deduplicate retries.
    recent: usize,
    /// The probability of a false failure report, in parts per million.
    false_report_rate: u64,
    /// The probability that an injected message is an operator's request, in parts per million.
    orders: u64,
    /// Whether a node, a gateway and a coordinator are one process, as in production.
    shares_processes: bool,
}

/// A history that also tracks the acknowledged updates of each key.
#[derive(Clone, Debug, Default, Hash, PartialEq)]
pub struct KeyedHistory {
    history: History,
    /// The key of each update that was invoked and not acknowledged.
    begun: Arc<BTreeMap<OpId, Key>>,
    /// The updates that were acknowledged.
    acknowledged: Arc<BTreeMap<Key, Vec<OpId>>>,
}

impl Simulated {
    /// Draws a random ring configuration.
    pub fn draw(mechanisms: Without, rng: &mut SeededRng) -> Self {
        let timeouts = timeouts(rng);
        let recent = rng.pick(&[RECENT, RECENT, 2]);
        let lanes: Vec<usize> = (0..GATEWAYS).map(|_| rng.within(2..5) as usize).collect();
        let nodes = 0..rng.pick(&[5, 6]);
        let gateways = nodes.end..nodes.end + GATEWAYS;
        let scripts = gateways.end..gateways.end + lanes.iter().sum::<usize>();
        let coordinators = scripts.end..scripts.end + COORDINATORS;
        let watchers = coordinators.end..coordinators.end + WATCHERS;
        let ring = Ring::with((0..MEMBERS).map(Id::from), rng.within(1..5) as u32, REPLICAS);
        let view = View::stable(1, ring).decided_by(coordinators.clone().map(Id::from).collect());
        let builder = RingActors::new(timeouts, recent, mechanisms).at_level(GROUPS);
        let mut cast: Vec<(NodeActor, Option<ProofStore>)> = Vec::new();
        for _ in nodes.clone() {
            let mut store = ProofStore::default();
            Node::init(&mut store, view.clone());
            let node = builder.node(Some(scripts.start.into()));
            cast.push((NodeActor::Node(node), Some(store)));
        }
        let mut first = scripts.start;
        for (own, lanes) in lanes.iter().enumerate() {
            let mut store = ProofStore::default();
            Gateway::init(&mut store, view.clone());
            let clients = (first..first + lanes).map(Id::from).collect();
            first += lanes;
            let gateway = builder.gateway(clients).beside(own.into()).executing(&OfRegister);
            cast.push((NodeActor::Gateway(gateway), Some(store)));
        }
        let mut value = 0;
        for (gateway, lanes) in gateways.clone().map(Id::from).zip(lanes) {
            for lane in 0..lanes as u32 {
                let ops = OPERATION_MIX.ops(rng, OPERATIONS / lanes, &mut value);
                cast.push((NodeActor::Script(Script { gateway, lane, ops, lists: None }), None));
            }
        }
        for _ in coordinators.clone() {
            let mut store = Nested(ProofStore::default());
            Coordinator::init(&mut store, view.clone());
            let followers = gateways.clone().map(Id::from).collect();
            let coordinator = builder.coordinator(followers, None);
            cast.push((NodeActor::Coordinator(coordinator.reconfigurable()), Some(store.0)));
        }
        for gateway in watchers.clone().map(Id::from) {
            // A failure detector is a client with no operations; `say` injects its reports.
            let script = Script { gateway, lane: 0, ops: Vec::new(), lists: None };
            cast.push((NodeActor::Script(script), None));
        }
        let (actors, stores) = cast.into_iter().unzip();
        let false_report_rate = rng.pick(&[0, 20_000, 100_000, 300_000]);
        let orders = rng.pick(&[0, 50_000, 200_000]);
        let shares_processes = rng.below(3) == 0;
        Simulated {
            actors,
            stores,
            nodes,
            gateways,
            coordinators,
            watchers,
            recent,
            false_report_rate,
            orders,
            shares_processes,
        }
    }
}

/// Picks random timeouts: production values, possibly with a different operation deadline, faster
/// tombstone sweeps and a shorter rejoin delay.
fn timeouts(rng: &mut SeededRng) -> Timeouts {
    let ms = Duration::from_millis;
    let mut timeouts = Timeouts::default();
    timeouts.deadline = rng.pick(&[None, timeouts.deadline, Some(ms(400))]);
    timeouts.sweep = rng.pick(&[None, Some(ms(50)..ms(150)), Some(ms(300)..ms(1000))]);
    timeouts.repair = rng.pick(&[None, timeouts.repair, Some(ms(100)..ms(300))]);
    timeouts.slice = ms(10)..ms(30);
    timeouts.views.pause = rng.pick(&[timeouts.views.pause, 2, 0]);
    timeouts
}

/// Returns whether every quorum of the newest stable view reflects all acknowledged updates. Each
/// update must have raised the register's version, and must be among its recent operations unless
/// that list is full or a purge erased it.
fn held(scene: &RingSimState, recent: usize) -> bool {
    let nodes = scene.nodes();
    let Some(view) = newest_view(&nodes).filter(View::is_stable) else { return true };
    let is_purged = nodes.iter().any(|node| node.floors.version > 0);
    scene.history.acknowledged.iter().all(|(key, ids)| {
        quorums(&view.new, key).iter().all(|quorum| {
            let members = nodes.iter().filter(|node| quorum.contains(&node.id));
            let registers = members.map(|node| node.register(key));
            let newest = registers.max_by_key(|it| (it.accepted, it.content.version));
            newest.is_some_and(|ring::Register { content, .. }| {
                content.version >= ids.len() as u64
                    && (is_purged
                        || content.recent.len() >= recent
                        || ids.iter().all(|id| content.outcome(id).is_some()))
            })
        })
    })
}

impl Model for Simulated {
    type State = RingSimState;
    type Action = ();

    never_explored!();

    /// Returns the models' invariants, with `held` checked per key.
    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Claim::Linearizable.always(|_, scene: &RingSimState| scene.history().is_linearizable()),
            Claim::OneValuePerBallot.always(|_, scene| is_one_value_per_ballot(scene)),
            Claim::OneLineage.always(|this: &Self, scene| is_one_lineage(scene, this.recent)),
            Claim::Held.always(|this: &Self, scene| held(scene, this.recent)),
            Claim::AtMostOnce.always(|_, scene| is_at_most_once(scene)),
            Claim::RefusedForGood.always(|_, scene| is_refused_for_good(scene)),
            Claim::OneView.always(|_, scene| is_one_view(scene)),
            Claim::EpochsAdvance
                .always(|_, scene: &RingSimState| scene.history().decisions().advance()),
            Claim::IncarnationsGrow.always(|_, scene: &RingSimState| scene.history().starts_grow()),
            Claim::Durable.always(|_, scene| is_durable(scene, |_| false)),
        ]
    }
}

impl Access for RingSimState {
    fn history(&self) -> &History {
        &self.history.history
    }

    fn states(&self) -> impl Iterator<Item = &ActorState<ProofStore>> {
        self.states.iter()
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.stores.iter().map(Option::as_ref)
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Message>> {
        self.under_way()
    }

    /// Decodes the nodes' stores. Caches the last result per node, since a step changes only one
    /// store.
    fn nodes(&self) -> Vec<Rc<StoredNode>> {
        type Cache = BTreeMap<usize, (ProofStore, Option<Rc<StoredNode>>)>;
        thread_local! {
            static CACHE: RefCell<Cache> = RefCell::default();
        }
        CACHE.with_borrow_mut(|known| {
            let stores = self.stores.iter().enumerate();
            let nodes = stores.filter_map(|(id, store)| {
                let store = store.as_ref()?;
                match known.get(&id) {
                    Some((seen, held)) if seen == store => held.clone(),
                    _ => {
                        let held = StoredNode::of(Id::from(id), store).map(Rc::new);
                        known.insert(id, (store.clone(), held.clone()));
                        held
                    }
                }
            });
            nodes.collect()
        })
    }
}

impl Recorder<Message> for KeyedHistory {
    fn sent(&self, envelope: Envelope<&Message>) -> Option<Self> {
        let history = self.history.sent(envelope)?;
        let mut next = KeyedHistory { history, ..self.clone() };
        for Invoke { id, key, .. } in
            envelope.msg.invocations().iter().filter(|it| !it.op.is_read())
        {
            Arc::make_mut(&mut next.begun).insert(*id, key.clone());
        }
        Some(next)
    }

    fn received(&self, envelope: Envelope<&Message>) -> Option<Self> {
        let history = self.history.received(envelope)?;
        let mut next = KeyedHistory { history, ..self.clone() };
        if let Message::Return(Return { id, .. }) = envelope.msg
            && next.history.acknowledged().contains(id)
            && let Some(key) = self.begun.get(id)
        {
            Arc::make_mut(&mut next.begun).remove(id);
            Arc::make_mut(&mut next.acknowledged).entry(key.clone()).or_default().push(*id);
        }
        Some(next)
    }

    fn heeds(msg: &Message) -> bool {
        <History as Recorder<Message>>::heeds(msg)
    }
}

impl Subject for Simulated {
    type Actor = NodeActor;
    type History = KeyedHistory;

    fn cast(&self) -> Vec<Role<NodeActor>> {
        let mut processes = 0..;
        let roles = self.actors.iter().zip(&self.stores).enumerate().map(|(id, (actor, store))| {
            let (letter, place) = match actor {
                _ if self.nodes.contains(&id) => ('n', id),
                _ if self.gateways.contains(&id) => ('g', id - self.gateways.start),
                _ if self.coordinators.contains(&id) => ('c', id - self.coordinators.start),
                _ if self.watchers.contains(&id) => ('x', id - self.watchers.start),
                _ => ('s', id - self.gateways.end),
            };
            let process = match letter {
                's' => None,
                // The node, gateway and coordinator with the same index share a process.
                'g' | 'c' if self.shares_processes => Some(place),
                _ => processes.next(),
            };
            let (actor, store) = (actor.clone(), store.clone());
            Role { name: format!("{letter}{place}"), actor, store, process }
        });
        roles.collect()
    }

    fn history(&self) -> KeyedHistory {
        KeyedHistory::default()
    }

    fn link(&self, envelope: Envelope<&Message>) -> Link {
        if let [first, ..] = envelope.msg.invocations() {
            return Link::Thinking(first.id.lane);
        }
        match envelope.msg {
            Message::Return(_) | Message::Opened(_) | Message::Synced => Link::Inside,
            _ => Link::Network,
        }
    }

    fn reconsider(&self, scene: &RingSimState, msg: Message) -> Message {
        let Message::Invoke(mut invoke) = msg else { return msg };
        invoke.key = uncontended_key(scene.history(), invoke.key, &invoke.op);
        // The first slot sends single operations, as a node does to rewrite and flush keys.
        if invoke.id.lane > 0 {
            single::convert_for_ring(&invoke.key, &mut invoke.op);
        }
        if Traffic::may_be_grouped(&invoke.op) {
            return Message::InvokeKeys(vec![invoke]);
        }
        Message::Invoke(invoke)
    }

    fn saved(
        &self,
        scene: &RingSimState,
        id: Id,
        before: &ProofStore,
        figures: &mut Counters,
    ) -> Option<KeyedHistory> {
        let after = scene.stores[usize::from(id)].as_ref()?;
        let mut decisions = scene.history().decisions().clone();
        match (decided(before), decided(after), installed(before), installed(after)) {
            (Some(before), Some(after), ..) => {
                if before != after && decisions.is_news(after) {
                    note_view(before, after, figures);
                }
                decisions.decide(before, after);
            }
            (_, _, Some(before), Some(after)) => decisions.move_on(before, after),
            _ => {}
        }
        if self.nodes.contains(&usize::from(id)) && floors(before) != floors(after) {
            let tombstones = |store: &ProofStore| {
                store.iter().filter(|(key, _)| matches!(key, ring::Key::Tombstone(..))).count()
            };
            let purged = tombstones(before).saturating_sub(tombstones(after));
            figures.add("tombstones purged", purged as u64);
        }
        (decisions != *scene.history().decisions()).then(|| {
            let history = scene.history().decided(decisions);
            KeyedHistory { history, ..scene.history.clone() }
        })
    }

    fn count(&self, _: &RingSimState, envelope: Envelope<&Message>, figures: &mut Counters) {
        let what = match envelope.msg {
            Message::Return(Return { outcome: Outcome::Unknown, .. }) => "operations unknown",
            Message::Return(Return { outcome: Outcome::Refused(Refusal::Unavailable), .. }) => {
                "operations unavailable"
            }
            Message::Return(_) => "operations returned",
            Message::Invoke(_) | Message::InvokeKeys(_) => "operations invoked",
            Message::Opened(Opened { incarnation: 2.. }) => "clients told of a restart",
            Message::Refuse(_) => "attempts refused",
            Message::Rows(Rows { rows, .. }) if !rows.is_empty() => "copies given",
            Message::Copies(Copies { rows, .. }) if !rows.is_empty() => "registers repaired",
            Message::Behind(_) => "replicas told that they are behind",
            Message::Outbid(_) => "riders outbid",
            msg if msg.proposals().iter().any(|it| it.rider.is_some()) => "riders named",
            Message::Belong(_) => "orders given",
            Message::Views(coordinator::Msg::Report(Report::Members { gone }))
                if !gone.is_empty() =>
            {
                "suspicions told"
            }
            _ => return,
        };
        figures.add(what, 1);
    }

    fn can_spare(&self, _: &RingSimState, _: &[Id]) -> bool {
        false
    }

    fn is_finished(&self, scene: &RingSimState) -> bool {
        let mut clients = self.actors.iter().zip(&scene.states);
        let is_done = clients.all(|(actor, state)| match (actor, state) {
            (NodeActor::Script(script), ActorState::Script(state)) => script.is_finished(state),
            _ => true,
        });
        // This runs after every step, so the cheap test comes first.
        is_done && is_settled(self, scene)
    }

    fn renewed(&self, _: Id) -> Option<ProofStore> {
        None
    }

    fn shown(&self) -> &'static [&'static str] {
        &[
            "attempts refused",
            "copies given",
            "members joined",
            "members removed",
            "operations unavailable",
            "operations unknown",
            "riders outbid",
            "tombstones purged",
            "views decided",
        ]
    }

    fn unprompted(&self) -> Option<Micros> {
        Some(WATCH)
    }

    fn say(
        &self,
        scene: &RingSimState,
        is_calm: bool,
        rng: &mut SeededRng,
    ) -> Vec<Envelope<Message>> {
        let any =
            |rng: &mut SeededRng, of: &Range<usize>| of.start + rng.below(of.len() as u64) as usize;
        if !is_calm && rng.chance(self.orders) {
            let (src, dst) = (Id::from(self.watchers.start), Id::from(any(rng, &self.nodes)));
            let wanted = rng.below(3) > 0;
            let is_up = !scene.down[usize::from(src)];
            let order = Envelope { src, dst, msg: Message::Belong(Belong { wanted }) };
            return is_up.then_some(order).into_iter().collect();
        }
        let watcher = any(rng, &self.watchers);
        let mut gone: BTreeSet<Id> = self.nodes.clone().map(Id::from).collect();
        gone.retain(|id| scene.down[usize::from(*id)] && rng.below(4) > 0);
        if !is_calm && rng.chance(self.false_report_rate) {
            gone.insert(Id::from(any(rng, &self.nodes)));
        }
        if scene.down[watcher] {
            return Vec::new();
        }
        let report = |dst: usize| {
            let report = Report::Members { gone: gone.clone() };
            let msg = Message::Views(coordinator::Msg::Report(report));
            Envelope { src: Id::from(watcher), dst: Id::from(dst), msg }
        };
        self.coordinators.clone().map(report).collect()
    }
}

/// Returns whether the newest view is stable, and its members and all gateways know it.
fn is_settled(this: &Simulated, scene: &RingSimState) -> bool {
    let view = |id: usize| scene.states[id].view();
    let newest = this.coordinators.clone().filter_map(view).max_by_key(|view| view.epoch);
    newest.is_some_and(|newest| {
        let members = newest.new.members().into_iter().map(usize::from);
        newest.is_stable()
            && members.chain(this.gateways.clone()).all(|id| view(id) == Some(newest))
    })
}

/// Returns the ballot and version that a node assumes for a missing register. Purges raise both.
fn floors(store: &ProofStore) -> Option<Row> {
    store.get(&ring::Key::Floors)
}

fn note_view(before: &View, after: &View, figures: &mut Counters) {
    figures.add("views decided", 1);
    let (old, new) = (before.new.members(), after.new.members());
    figures.add("members joined", new.difference(&old).count() as u64);
    figures.add("members removed", old.difference(&new).count() as u64);
}
