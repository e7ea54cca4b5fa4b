//! A model of two nodes that restart and adopt each other's time, while a third comes and goes.
//! The first node's clock is wrong, and the others are exact.

use crate::components::{System, steps};
use chainring_model::clocks::{ADOPTION_ERROR, Micros, Msg, PRECISION, ROUND, State};
use chainring_model::internal::{ClockActor, NextRound, Rule};
use stateright::actor::Id;
use stateright::{Model, Property};

const AGREED: &str = "an agreed time is within 30 ms of the right clocks";
const ADOPTED: &str = "an adopted time is at most 15 ms further off";
const SHARED: &str = "a node gets the time of a peer that answers at once";

/// The delays of a query and of its answer.
const TRIPS: [(Micros, Micros); 5] = [(0, 0), (10_000, 0), (30_000, 0), (0, 30_000), (400_000, 0)];

pub(super) fn system() -> System {
    System::new(
        "clocks-adoption",
        "3 nodes, 2 of them followed; 1 clock wrong by 100 ms or an hour; round trips of up to \
         400 ms; nodes down; any restarts",
        Adoption,
        &[
            ("no time is adopted", Rule::TimeAdopted, SHARED),
            ("a time is adopted over a slow link", Rule::AdoptionBound, ADOPTED),
            ("an adopted time is a second vote", Rule::NoSecondVote, AGREED),
        ],
    )
}

struct Adoption(Option<Rule>);

#[derive(Clone, Debug, Default, Hash)]
struct Node {
    state: State,
    asks_for_time: bool,
    /// The number of rounds in a row that left it without the time of a prompt peer.
    rounds_in_vain: u8,
}

#[derive(Clone, Debug, Hash)]
struct World {
    clocks: [Micros; 3],
    nodes: [Node; 3],
}

#[derive(Clone, Debug)]
enum Action {
    Round { node: usize, trip: Option<(Micros, Micros)>, hears_third: bool },
    Restart(usize),
}

impl Adoption {
    fn actor(&self, world: &World, node: usize, monotonic: Micros) -> ClockActor {
        let peers = (0..3).filter(|peer| *peer != node).map(Id::from).collect();
        let wall = monotonic + world.clocks[node];
        let rules = self.0.into();
        ClockActor { peers, quorum: 2, monotonic, wall, rules, ..ClockActor::default() }
    }

    fn ask(&self, world: &mut World, node: usize, peer: usize, (there, back): (Micros, Micros)) {
        let (asker, asked) =
            (self.actor(world, node, there + back), self.actor(world, peer, there));
        let for_time = world.nodes[node].asks_for_time.then_some(Msg::TimeQuestion { sent: 0 });
        for question in [Msg::Question { sent: 0 }].into_iter().chain(for_time) {
            for answer in
                steps::deliver(&asked, &mut world.nodes[peer].state, (node, peer, question))
            {
                steps::deliver(&asker, &mut world.nodes[node].state, answer);
            }
        }
    }
}

impl Model for Adoption {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let world = |error| World { clocks: [error, 0, 0], nodes: Default::default() };
        [100_000, -3_600_000_000].map(world).into()
    }

    fn actions(&self, _: &World, actions: &mut Vec<Action>) {
        for node in 0..2 {
            for trip in TRIPS.map(Some).into_iter().chain([None]) {
                actions.extend([false, true].map(|hears_third| Action::Round {
                    node,
                    trip,
                    hears_third,
                }));
            }
            actions.push(Action::Restart(node));
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Restart(node) => world.nodes[node] = Node::default(),
            Action::Round { node, trip, hears_third } => {
                if hears_third {
                    self.ask(&mut world, node, 2, (0, 0));
                }
                trip.into_iter().for_each(|trip| self.ask(&mut world, node, 1 - node, trip));
                let is_offered =
                    trip == Some((0, 0)) && world.nodes[1 - node].state.offset().is_some();
                let (actor, own) = (self.actor(&world, node, ROUND), &mut world.nodes[node]);
                let sent = steps::fire(&actor, &mut own.state, node, &NextRound::NOW);
                own.asks_for_time = sent.iter().any(|it| matches!(it.2, Msg::TimeQuestion { .. }));
                let is_in_vain = is_offered && own.state.offset().is_none();
                own.rounds_in_vain = if is_in_vain { own.rounds_in_vain + 1 } else { 0 };
                own.state.late.clear(); // no peer is late eight times in a row
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn within(world: &World, offset: fn(&State) -> Option<Micros>, bound: Micros) -> bool {
            world.nodes.iter().filter_map(|it| offset(&it.state)).all(|it| it.abs() <= bound)
        }
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(AGREED, |_, it| within(it, |state| state.agreed, PRECISION)),
            always(ADOPTED, |_, it| within(it, State::offset, PRECISION + ADOPTION_ERROR)),
            always(SHARED, |_, it| it.nodes.iter().all(|node| node.rounds_in_vain < 2)),
            sometimes("an adopted time is adopted", |_, it| {
                it.nodes[..2].iter().all(|node| node.state.adopted.is_some())
            }),
        ]
    }
}
