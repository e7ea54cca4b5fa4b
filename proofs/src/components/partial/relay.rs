//! A gateway writes to a chain of three, although some of its links are cut in one direction or in
//! both. Requests and replies are delayed and reordered. All other messages arrive at once.

use super::{Cast, States, builder, view};
use crate::components::System;
use crate::components::steps::Sent;
use crate::sorted::VecSet;
use chainring_model::chain::msg::Invoke;
use chainring_model::chain::{Actor, ActorState, Message, Reads, Timer, View};
use chainring_model::internal::Rule;
use chainring_model::kv::{Op, OpId};
use stateright::{Model, Property};

const GATEWAY: usize = 3;
const CLIENT: usize = 4;

const ONCE: &str = "a relayed write is applied once, and before its reply";
const ENDS: &str = "a write ends if its gateway reaches any member";

pub(super) fn system() -> System {
    System::new(
        "partial-relay",
        "3 replicas; 1 write; any cuts of the gateway's links that leave 1 whole, mended once",
        Relay::new,
        &[
            ("a gateway asks only the head", Rule::MembersPinged, ENDS),
            ("only the head repeats a reply", Rule::RelayAnswers, ENDS),
        ],
    )
}

/// Returns the model, with a function that sees each call of a handler.
pub(crate) fn watched(watcher: super::Watcher) -> impl Model<State: std::hash::Hash> {
    Relay(Cast { watcher, ..Relay::new(None).0 })
}

struct Relay(Cast);

#[derive(Clone, Debug, Hash)]
struct World {
    states: States,
    /// The senders and receivers between which all is lost.
    cuts: Vec<(usize, usize)>,
    network: VecSet<Sent<Message>>,
    is_answered: bool,
}

#[derive(Clone, Debug)]
enum Action {
    Deliver(Box<Sent<Message>>),
    Fire(Timer),
    Mend,
}

fn first_view() -> View {
    view(&[0, 1, 2], &[5])
}

impl Relay {
    fn new(lacks: Option<Rule>) -> Self {
        let replicas = (0..GATEWAY).map(|id| (id, Actor::Replica(builder(2).replica())));
        let gateway = Actor::Gateway(builder(2).gateway(CLIENT.into(), None, first_view()));
        Relay(Cast::new(replicas.chain([(GATEWAY, gateway)]), lacks))
    }

    fn send(&self, world: &mut World, sent: Vec<Sent<Message>>) {
        let is_cut = |(src, dst, _): &Sent<Message>| world.cuts.contains(&(*src, *dst));
        let is_slow = |sent: &Sent<Message>| {
            matches!(sent.2, Message::Request(_) | Message::Relay(_) | Message::Reply(_))
        };
        let keeps = |sent: &Sent<Message>| is_cut(sent) || is_slow(sent) || sent.1 == CLIENT;
        for sent in self.0.run(&mut world.states, sent, keeps) {
            if sent.1 == CLIENT {
                world.is_answered = true;
            } else if !is_cut(&sent) {
                world.network.insert(sent);
            }
        }
    }

    fn take(&self, world: &mut World, action: Action) {
        let sent = match action {
            Action::Deliver(sent) => {
                world.network.remove(&sent);
                self.0.deliver(&mut world.states, *sent)
            }
            Action::Fire(timer) => self.0.fire(&mut world.states, GATEWAY, timer),
            Action::Mend => return world.cuts.clear(),
        };
        self.send(world, sent);
    }

    /// Returns whether the write is answered after a few retries.
    fn ends(&self, mut world: World) -> bool {
        for timer in [Timer::Retry(0), Timer::Follow].repeat(4) {
            self.take(&mut world, Action::Fire(timer));
            while let Some(sent) = { world.network.iter().next().cloned() } {
                self.take(&mut world, Action::Deliver(sent.into()));
            }
        }
        world.is_answered
    }
}

impl Model for Relay {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let links = Vec::from_iter((0..GATEWAY).flat_map(|it| [(GATEWAY, it), (it, GATEWAY)]));
        let has_whole_link = |bits: &u32| (0..GATEWAY).any(|it| bits >> (2 * it) & 3 == 0);
        let start = |bits: u32| {
            let cuts = (0..).zip(&links).filter(|(bit, _)| bits >> bit & 1 == 1).map(|it| *it.1);
            let mut world = World {
                states: self.0.start(&first_view()),
                cuts: cuts.collect(),
                network: VecSet::default(),
                is_answered: false,
            };
            let id = OpId { gateway: GATEWAY.into(), incarnation: 1, lane: 0, seq: 1 };
            let invoke = Invoke { id, key: "x".into(), op: Op::Put("a".into()), reads: Reads::Any };
            self.send(&mut world, vec![(CLIENT, GATEWAY, Message::Invoke(invoke))]);
            world
        };
        (0..1 << links.len()).filter(has_whole_link).map(start).collect()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend(world.network.iter().map(|sent| Action::Deliver(sent.clone().into())));
        actions.extend([Action::Fire(Timer::Retry(0)), Action::Fire(Timer::Follow), Action::Mend]);
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        self.take(&mut world, action);
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::<Self>::always(ONCE, |_, it| {
                it.states.values().all(|state| match state {
                    ActorState::Replica(replica) => {
                        (u64::from(it.is_answered)..=1).contains(&replica.committed)
                    }
                    _ => true,
                })
            }),
            Property::<Self>::always(ENDS, |model, it| it.is_answered || model.ends(it.clone())),
            Property::<Self>::sometimes("a write is relayed twice", |_, it| {
                it.network.iter().any(|sent| matches!(sent, (2, 1, Message::Relay(_))))
            }),
        ]
    }
}
