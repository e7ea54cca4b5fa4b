//! A chain to simulate: three coordinators, four replicas, three gateways with a client each.

use crate::chain::access::FIRST_EPOCH;
use crate::chain::access::{
    ProofActor, ProofStore, SystemAccess, World, decided, installed, newest,
};
use crate::chain::invariants::{copies, of_chain};
use crate::claim::{Claim, without};
use crate::history::History;
use crate::machine::{self, single};
use crate::never_explored;
use crate::simulate::clients::{OperationMix, uncontended_key};
use crate::simulate::dice::SeededRng;
use crate::simulate::scene::{Counters, Link, Role, SimState, Subject};
use chainring_model::Without;
use chainring_model::chain::msg::{Invoke, Opened, Reply, Resumed, Return};
use chainring_model::chain::{
    ActorState, Gateway, Message, Nested, Reads, Replica, Script, Timeouts, View,
};
use chainring_model::coordinator::Coordinator;
use chainring_model::internal::{Keeps, Rule};
use chainring_model::internal::{PARTIAL_FAILURES, shaped};
use chainring_model::kv::{Key, Op, Outcome};
use chainring_model::shipped::ChainActors;
use stateright::actor::{Envelope, Id};
use stateright::{Model, Property};
use std::borrow::Cow;
use std::time::Duration;

const REPLICAS: usize = 4;

/// The number of gateways, each with one client.
const GATEWAYS: usize = 3;

const COORDINATORS: usize = 3;

/// The clients' mix of keys and operations.
const OPERATION_MIX: OperationMix =
    OperationMix { names: &["a", "b", "c"], same_keys: 8, below: [30, 40, 55, 75, 82, 88, 94] };

/// A client's operations, in order, for each request slot.
type Lanes = Vec<Vec<(Key, Op)>>;

type ChainSimState = SimState<ProofActor, History>;

/// A randomly configured chain and its workload.
pub struct Simulated {
    mechanisms: Without,
    actors: Vec<ProofActor>,
    stores: Vec<Option<ProofStore>>,
    /// Whether a node is one process with a replica, a gateway and a coordinator, as in production.
    shares_processes: bool,
}

impl Simulated {
    /// Draws a random chain configuration.
    pub fn draw(mechanisms: Without, rng: &mut SeededRng) -> Self {
        let timeouts = timeouts(rng);
        let members = rng.pick(&[REPLICAS, REPLICAS, REPLICAS - 1]);
        let coordinators = REPLICAS + 2 * GATEWAYS..REPLICAS + 2 * GATEWAYS + COORDINATORS;
        let view = View::new(FIRST_EPOCH, (0..members).map(Id::from).collect())
            .decided_by(coordinators.map(Id::from).collect());
        let window = rng.pick(&[None, Some(3), Some(8)]);
        let parts = rng.pick(&[1, 3, 10]);
        let retained = rng.pick(&[0, 200, 1000, 100_000]);
        // Either a cluster file's defaults, or `min-copies = 1` without retention.
        let copies = if retained > 0 { 2 } else { 1 };
        let builder = ChainActors::new(timeouts, copies, retained, mechanisms);
        // No shaper paces a tail here, so only the runs with the largest pages have a level at
        // which it reads ahead.
        let level = if parts == 10 { PARTIAL_FAILURES } else { 1 };
        let builder = shaped(builder, level).executing(machine::INTACT);
        let gateway = |number: usize| Id::from(REPLICAS + number);
        let script = |number: usize| Id::from(REPLICAS + GATEWAYS + number);
        let mut cast: Vec<(ProofActor, Option<ProofStore>)> = Vec::new();
        for _ in 0..REPLICAS {
            let mut store = ProofStore::default();
            Replica::init(&mut store, view.clone());
            let replica = builder.replica().parts(parts);
            let replica = window.into_iter().fold(replica, Replica::window);
            cast.push((ProofActor::Replica(replica), Some(store)));
        }
        for number in 0..GATEWAYS {
            let mut store = ProofStore::default();
            Gateway::init(&mut store);
            let nearest = Some(Id::from(rng.below(REPLICAS as u64) as usize));
            let gateway = builder.gateway(script(number), nearest, view.clone());
            cast.push((ProofActor::Gateway(gateway), Some(store)));
        }
        let mut value = 0;
        for number in 0..GATEWAYS {
            let reads = rng.pick(&[Reads::Any, Reads::Any, Reads::Tail]);
            let (gateway, lanes) = (gateway(number), lanes(rng, &mut value));
            cast.push((ProofActor::Script(Script { gateway, reads, lanes, lists: None }), None));
        }
        for number in 0..COORDINATORS {
            let mut store = Nested(ProofStore::default());
            Coordinator::init(&mut store, view.clone());
            let followers = (0..GATEWAYS).map(gateway).collect();
            let coordinator = builder.coordinator(followers, Some(number.into()), copies);
            cast.push((ProofActor::Coordinator(coordinator.reconfigurable()), Some(store.0)));
        }
        let (actors, stores) = cast.into_iter().unzip();
        let shares_processes = rng.below(3) == 0;
        Simulated { mechanisms, actors, stores, shares_processes }
    }
}

/// Picks random timeouts: production values, possibly with rarer heartbeats, faster failure
/// detection or a different operation deadline. Without a deadline, every write must complete.
fn timeouts(rng: &mut SeededRng) -> Timeouts {
    let ms = Duration::from_millis;
    let mut timeouts = Timeouts::default();
    timeouts.deadline = rng.pick(&[None, None, timeouts.deadline, Some(ms(400))]);
    match rng.below(4) {
        0 => timeouts.views.heartbeat = ms(100)..ms(200),
        1 => timeouts.views.suspect = ms(100)..ms(160), // shorter than a lease
        _ => {}
    }
    timeouts.views.pause = rng.pick(&[timeouts.views.pause, 2]);
    timeouts.views.doublings = 0; // no backoff, so that views change often
    timeouts
}

/// Generates one client's operations.
fn lanes(rng: &mut SeededRng, value: &mut i64) -> Lanes {
    let count = rng.within(2..5);
    (0..count).map(|_| OPERATION_MIX.ops(rng, 60 / count as usize, value)).collect()
}

impl Model for Simulated {
    type State = ChainSimState;
    type Action = ();

    never_explored!();

    fn properties(&self) -> Vec<Property<Self>> {
        // A lost disk destroys copies, so skip the `copies` check after a loss, as the models do.
        let copies = Claim::Copies.always(|world: &Self, scene: &ChainSimState| {
            !scene.lost.is_empty() || (copies::<Self>().condition)(world, scene)
        });
        without(of_chain(), &[Claim::Copies]).into_iter().chain([copies]).collect()
    }
}

impl SystemAccess for ChainSimState {
    fn history(&self) -> &History {
        &self.history
    }

    fn states(&self) -> impl Iterator<Item = &ActorState<ProofStore>> {
        self.states.iter()
    }

    fn stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.disks.iter().map(Option::as_ref)
    }

    fn newest_stores(&self) -> impl Iterator<Item = Option<&ProofStore>> {
        self.stores.iter().map(Option::as_ref)
    }

    fn messages(&self) -> impl Iterator<Item = Envelope<&Message>> {
        self.under_way()
    }

    fn is_anyone_down(&self) -> bool {
        self.down.contains(&true)
    }
}

impl World for Simulated {
    type System = ChainSimState;

    fn system(state: &ChainSimState) -> &ChainSimState {
        state
    }

    fn actors(&self) -> Cow<'_, [ProofActor]> {
        Cow::Borrowed(&self.actors)
    }

    fn crashes(state: &ChainSimState) -> u8 {
        u8::try_from(state.crashes).unwrap_or(u8::MAX)
    }

    fn is_mid_step(_: &ChainSimState, _: Id) -> bool {
        false
    }
}

impl Subject for Simulated {
    type Actor = ProofActor;
    type History = History;

    fn cast(&self) -> Vec<Role<ProofActor>> {
        let mut processes = 0..;
        let roles = self.actors.iter().zip(&self.stores).enumerate().map(|(id, (actor, store))| {
            let (letter, place) = match actor {
                ProofActor::Replica(_) => ('r', id),
                ProofActor::Gateway(_) => ('g', id - REPLICAS),
                ProofActor::Script(_) => ('s', id - REPLICAS - GATEWAYS),
                _ => ('c', id - REPLICAS - 2 * GATEWAYS),
            };
            let alone = if letter == 's' { None } else { processes.next() };
            let together = (letter != 's').then_some(place);
            Role {
                name: format!("{letter}{place}"),
                actor: actor.clone(),
                store: store.clone(),
                process: if self.shares_processes { together } else { alone },
            }
        });
        roles.collect()
    }

    fn history(&self) -> History {
        History::default()
    }

    fn link(&self, envelope: Envelope<&Message>) -> Link {
        match envelope.msg {
            Message::Invoke(Invoke { id, .. }) => Link::Thinking(id.lane),
            Message::Return(_) | Message::Opened(_) => Link::Inside,
            _ => Link::Network,
        }
    }

    fn reconsider(&self, scene: &ChainSimState, mut msg: Message) -> Message {
        if let Message::Invoke(Invoke { key, op, .. }) = &mut msg {
            *key = uncontended_key(&scene.history, key.clone(), op);
            single::convert_for_chain(key, op);
        }
        msg
    }

    fn saved(
        &self,
        scene: &ChainSimState,
        id: Id,
        before: &ProofStore,
        figures: &mut Counters,
    ) -> Option<History> {
        let after = scene.stores[usize::from(id)].as_ref()?;
        let mut decisions = scene.history.decisions().clone();
        match (decided(before), decided(after), installed(before), installed(after)) {
            (Some(before), Some(after), ..) => {
                if before != after && decisions.is_news(after) {
                    figures.add("views decided", 1);
                    let grown = before.chain.len() < after.chain.len();
                    figures.add("learners appended", u64::from(grown));
                }
                decisions.decide(before, after);
            }
            (_, _, Some(before), Some(after)) => decisions.move_on(before, after),
            _ => {} // a gateway saves a view for the first time
        }
        (decisions != *scene.history.decisions()).then(|| scene.history.decided(decisions))
    }

    fn count(&self, scene: &ChainSimState, envelope: Envelope<&Message>, figures: &mut Counters) {
        let is_replica = |id: Id| usize::from(id) < REPLICAS;
        match envelope.msg {
            Message::Return(Return { outcome, .. }) => figures.add(
                match outcome {
                    Outcome::Unknown => "operations unknown",
                    _ => "operations returned",
                },
                1,
            ),
            Message::Invoke(_) => figures.add("operations invoked", 1),
            Message::Opened(Opened { incarnation: 2.. }) => figures.add("gateways restarted", 1),
            Message::Resumed(Resumed { goes_on, .. }) => figures.add(
                match goes_on {
                    true => "learners let go on",
                    false => "learners refused to go on",
                },
                1,
            ),
            Message::Request(_) if is_replica(envelope.src) => figures.add("reads forwarded", 1),
            Message::Reply(Reply { outcome, .. })
                if matches!(single::decoded(outcome), Outcome::Value(_)) =>
            {
                let view = match &scene.states[usize::from(envelope.src)] {
                    ActorState::Replica(replica) => &replica.view,
                    _ => return,
                };
                let which = match view.tail() == Some(envelope.src) {
                    true => "reads by tails",
                    false => "reads by others",
                };
                figures.add(which, 1);
            }
            Message::Reply(_) => {
                if let ActorState::Replica(replica) = &scene.states[usize::from(envelope.src)]
                    && replica.view.chain.len() > 1
                    && replica.view.head() == Some(envelope.src)
                {
                    figures.add("retries suppressed", 1);
                }
            }
            _ => {}
        }
    }

    fn can_spare(&self, scene: &ChainSimState, process: &[Id]) -> bool {
        // Only replicas may lose disks: coordinators are not replaced here, and a chain survives
        // while one member does.
        !self.shares_processes
            && process.iter().all(|id| usize::from(*id) < REPLICAS)
            && newest(scene).is_some_and(|view| view.chain.len() > 2)
    }

    fn is_finished(&self, scene: &ChainSimState) -> bool {
        let states = self.actors.iter().zip(&scene.states);
        states.into_iter().all(|(actor, state)| match (actor, state) {
            (ProofActor::Script(script), ActorState::Script(state)) => script.is_finished(state),
            _ => true,
        })
    }

    fn renewed(&self, id: Id) -> Option<ProofStore> {
        let mistaken = !self.mechanisms.keeps(Rule::StoreRequired);
        mistaken.then(|| self.stores[usize::from(id)].clone()).flatten()
    }

    fn shown(&self) -> &'static [&'static str] {
        &["learners appended", "operations unknown", "reads by others", "views decided"]
    }
}
