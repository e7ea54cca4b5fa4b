//! Models of [`chainring_model::clocks`], with a mutant for each rule.
//!
//! A step is one round of one node: the clocks take any values that the model allows, and each
//! answer is delayed or lost in any allowed way. An answer depends only on its sender's wall clock,
//! so the rounds of different nodes commute, and most models follow one node. Rounds and restarts
//! are unbounded. Monotonic clocks count from the start of the round, so an offset is the error of
//! a node's time.

mod adoption;
mod distant;
mod peers;
mod slewed;

use super::System;
use crate::sorted::insertion_sort;
use chainring_model::clocks::{MARGIN, Micros, Msg, ROUND, State};
use chainring_model::internal::{ClockActor, NextRound, Rule};
use stateright::actor::{Actor, Command, Id, Out};
use stateright::{Model, Property};
use std::borrow::Cow;

const MS: Micros = 1000;
const YEAR: Micros = 365 * 86_400_000 * MS;

/// The assumed maximum error of a correct clock.
const ERROR: Micros = 10 * MS;

/// The assumed maximum drift between two rounds in which most clocks are correct and answer
/// promptly.
const DRIFT: Micros = 10 * MS;

/// The maximum round-trip time of an answer that counts as prompt.
const PROMPT: Micros = 30 * MS;

const ACCURATE: &str = "a node's time is within half the margin of the true time";
const NOT_EARLY: &str = "no key ends early by more than the margin";
const HAS_TIME: &str =
    "a node has a time from a good round, or from serving alone, until it restarts";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Trip {
    /// The peer is down, or a message is lost.
    Lost,
    /// The network delays of the clock query and of its answer.
    Takes(Micros, Micros),
    /// The answer to an older query arrives. The peer's clock was a year ahead then. A query from
    /// before a reboot may seem to be from the future.
    Stale { sent: Micros },
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Round { node: usize, clocks: Vec<Micros>, trips: Vec<Trip> },
    Drift(usize, Micros),
    Restart(usize),
    RestartAll,
    SetKey(usize),
}

#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
struct Node {
    state: State,
    has_drifted: bool,
    must_have_time: bool,
    /// Whether a majority of clocks has shared the same wrong time, since the last round in which a
    /// majority was correct and answered promptly.
    is_misled: bool,
}

impl Node {
    fn error(&self) -> Option<Micros> {
        self.state.offset().filter(|_| !self.is_misled)
    }
}

#[derive(Clone, Debug, Eq, Hash, PartialEq)]
struct World {
    nodes: Vec<Node>,
    /// The clock error of the node that set the key's expiry time, or `None` if no key is set.
    key: Option<Micros>,
}

#[derive(Clone)]
struct Clocks {
    /// The number of nodes whose state the model tracks. The other nodes only answer clock queries.
    followed: usize,
    /// The number of chains, among which the nodes take turns.
    chains: usize,
    /// The possible errors of all wall clocks in a round.
    clocks: Vec<Vec<Micros>>,
    trips: Vec<Trip>,
    drifts: &'static [Micros],
    /// A node's state at startup.
    start: State,
    /// The actor's settings.
    actor: ClockActor,
}

/// Returns all sequences of `length` values.
fn sequences<T: Copy>(values: &[T], length: usize) -> Vec<Vec<T>> {
    (0..length).fold(vec![Vec::new()], |all, _| {
        all.iter()
            .flat_map(|it| values.iter().map(move |last| [it, &[*last][..]].concat()))
            .collect()
    })
}

impl Clocks {
    /// Creates a model in which at most `wrong` clocks are wrong in one round.
    fn new(nodes: usize, errors: &[Micros], wrong: usize) -> Self {
        let mut clocks = sequences(errors, nodes);
        clocks.retain(|it| it.iter().filter(|error| error.abs() > ERROR).count() <= wrong);
        let (trips, start) = (vec![Trip::Lost, Trip::Takes(0, 0)], State::default());
        Clocks {
            followed: 1,
            chains: 1,
            clocks,
            trips,
            drifts: &[],
            start,
            actor: ClockActor::default(),
        }
    }

    fn round(&self, node: &mut Node, own: usize, clocks: &[Micros], trips: &[Trip]) {
        let chain = |of: usize| (of % self.chains) as u32;
        let others =
            (0..clocks.len()).filter(|peer| *peer != own).map(|it| (Id::from(it), chain(it)));
        let mut asker = self.actor.clone();
        asker.choose_peers(chain(own), &Vec::from_iter(others));
        let actor =
            |of: usize, now| ClockActor { monotonic: now, wall: now + clocks[of], ..asker.clone() };
        let (mut answers, is_right) = (Vec::new(), |of: usize| clocks[of].abs() <= ERROR);
        let mut good = usize::from(is_right(own));
        for (peer, trip) in (0..clocks.len()).filter(|peer| *peer != own).zip(trips) {
            match *trip {
                Trip::Lost => {}
                Trip::Stale { sent } => answers.push((0, peer, Msg::Answer { sent, wall: YEAR })),
                Trip::Takes(there, back) => {
                    let (question, mut out) = (Msg::Question { sent: 0 }, Out::new());
                    let state = &mut Cow::default();
                    actor(peer, there).on_msg(peer.into(), state, own.into(), question, &mut out);
                    let [Command::Send(_, answer)] = out[..] else { panic!("{out:?}") };
                    answers.push((there + back, peer, answer));
                    good += usize::from(
                        is_right(peer) && chain(peer) == chain(own) && there + back <= PROMPT,
                    );
                }
            }
        }
        insertion_sort(&mut answers, |(arrival, ..)| *arrival);
        let (mut state, out) = (Cow::Owned(std::mem::take(&mut node.state)), &mut Out::new());
        let mut offsets = Vec::new();
        for (arrival, peer, answer) in answers {
            actor(own, arrival).on_msg(own.into(), &mut state, peer.into(), answer, out);
            offsets.extend(state.offset());
        }
        actor(own, ROUND).on_timeout(own.into(), &mut state, &NextRound::NOW, out);
        node.state = state.into_owned();
        node.state.late.values_mut().for_each(|(_, arrival)| *arrival = 0);

        node.is_misled |= clocks.iter().filter(|it| **it == YEAR).count() > clocks.len() / 2;
        // If the time was out of bounds at any point in the round, keep that value so that the
        // properties see it, even though a later answer corrected it.
        let bad = offsets.into_iter().find(|it| it.abs() > MARGIN / 2 && !node.is_misled);
        node.state.agreed = bad.or(node.state.agreed);
        node.must_have_time |= node.state.fallback.is_some();
        if good > clocks.len() / self.chains / 2 {
            (node.must_have_time, node.has_drifted, node.is_misled) = (true, false, false);
        }
    }

    fn started(&self) -> Node {
        Node { state: self.start.clone(), ..Node::default() }
    }
}

impl Model for Clocks {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        vec![World { nodes: vec![self.started(); self.followed], key: None }]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        for (node, Node { has_drifted, .. }) in world.nodes.iter().enumerate() {
            for trips in sequences(&self.trips, self.clocks[0].len() - 1) {
                let round = |clocks| Action::Round { node, clocks, trips: trips.clone() };
                actions.extend(self.clocks.iter().cloned().map(round));
            }
            let drifts = self.drifts.iter().filter(|_| !has_drifted);
            actions.extend(drifts.map(|by| Action::Drift(node, *by)));
            actions.extend((self.followed > 1).then_some(Action::SetKey(node)));
            actions.push(Action::Restart(node));
        }
        actions.push(Action::RestartAll);
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let World { mut nodes, mut key } = world.clone();
        match action {
            Action::Round { node, clocks, trips } => {
                self.round(&mut nodes[node], node, &clocks, &trips);
            }
            Action::Drift(node, by) => {
                *nodes[node].state.agreed.as_mut()? += by;
                nodes[node].has_drifted = true;
            }
            Action::Restart(node) => nodes[node] = self.started(),
            Action::RestartAll => nodes.fill(self.started()),
            Action::SetKey(node) => key = Some(nodes[node].error()?),
        }
        Some(World { nodes, key })
    }

    /// Limits the search to at most two consecutive late answers from each peer. The model in
    /// [`distant`] has more.
    fn within_boundary(&self, world: &World) -> bool {
        world.nodes.iter().flat_map(|node| node.state.late.values()).all(|(count, _)| *count <= 2)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        fn errors(world: &World) -> impl Iterator<Item = Micros> {
            world.nodes.iter().filter_map(Node::error)
        }
        vec![
            Property::always(ACCURATE, |_, world| errors(world).all(|it| it.abs() <= MARGIN / 2)),
            Property::always(NOT_EARLY, |_, world: &World| {
                world.key.is_none_or(|set| errors(world).all(|error| error - set <= MARGIN))
            }),
            Property::always(HAS_TIME, |_, world: &World| {
                world.nodes.iter().all(|it| !it.must_have_time || it.state.offset().is_some())
            }),
            Property::sometimes("all nodes have a time", |_, world: &World| {
                errors(world).count() == world.nodes.len()
            }),
        ]
    }
}

/// Returns a model with drift and with lost, delayed and stale answers. At most one clock is wrong
/// in each round, but not always the same clock.
fn delays(nodes: usize) -> Clocks {
    let errors = [-4000 * MS, -70 * MS, -ERROR, ERROR, 70 * MS, YEAR];
    let mut model = Clocks { drifts: &[-DRIFT, DRIFT], ..Clocks::new(nodes, &errors, 1) };
    for delay in [PROMPT, 400 * MS] {
        model.trips.extend([Trip::Takes(delay, 0), Trip::Takes(0, delay)]);
    }
    model.trips.push(Trip::Stale { sent: -ROUND });
    model
}

/// Returns a model in which one node sets a key and another expires it. Nodes may be down or
/// restart, even all at once.
fn restarts() -> Clocks {
    Clocks { followed: 2, ..Clocks::new(3, &[-4000 * MS, 0, 50 * MS, YEAR], 1) }
}

/// Returns a model in which any number of clocks jump a year ahead and are later corrected.
fn corrected() -> Clocks {
    Clocks { followed: 2, ..Clocks::new(3, &[0, YEAR], 3) }
}

/// Returns a model in which two of three clocks are wrong by different amounts.
fn scattered() -> Clocks {
    Clocks { clocks: vec![vec![0; 3], vec![0, YEAR, 2 * YEAR]], ..Clocks::new(3, &[], 0) }
}

/// Returns a model in which two clocks are wrong by the same amount, and all nodes answer.
fn alike(nodes: usize) -> Clocks {
    let start = State { heard: nodes - 1, ..State::default() };
    let trips = vec![Trip::Takes(0, 0), Trip::Takes(0, PROMPT)];
    Clocks { start, trips, ..Clocks::new(nodes, &[0, YEAR], 2) }
}

/// Returns a model in which two of five clocks are wrong by the same amount, and any peer may be
/// down. The quorum is three.
fn quorum() -> Clocks {
    let actor = ClockActor { quorum: 3, ..ClockActor::default() };
    Clocks { actor, ..Clocks::new(5, &[0, YEAR], 2) }
}

/// Returns a model with a quorum of three out of five nodes, as in a ring. Any peer may be down.
fn ring() -> Clocks {
    let actor = ClockActor { quorum: 3, ..ClockActor::default() };
    Clocks { actor, ..Clocks::new(5, &[-4000 * MS, ERROR, 80 * MS, YEAR], 1) }
}

/// Returns a model in which a node with a correct clock serves alone, and its peer may come online
/// with a wrong clock.
fn alone() -> Clocks {
    let mut model = delays(2);
    model.actor.serves_alone = true;
    model.trips.push(Trip::Stale { sent: YEAR });
    model.clocks.retain(|clocks| clocks[0].abs() <= ERROR);
    model
}

/// Returns a model of two chains on three machines, each of which runs one node of either chain.
fn machines() -> Clocks {
    let mut model = Clocks { chains: 2, ..Clocks::new(6, &[0, YEAR], 2) };
    model.clocks.retain(|clocks| clocks.chunks(2).all(|machine| machine[0] == machine[1]));
    model
}

fn system(
    name: &'static str,
    bounds: &'static str,
    model: fn() -> Clocks,
    mutants: &[(&'static str, Rule, &'static str)],
) -> System {
    let build = move |without: Option<Rule>| {
        let mut model = model();
        model.actor.rules = without.into();
        model
    };
    System::new(name, bounds, build, mutants)
}

pub(super) fn systems() -> Vec<System> {
    vec![
        system(
            "clocks-two",
            "2 nodes; 1 wrong clock; drift; lost, late and stale answers",
            || delays(2),
            &[
                ("an old clock reading counts", Rule::ReadingsFresh, ACCURATE),
                ("any node trusts its own clock", Rule::OwnClockIfAlone, ACCURATE),
            ],
        ),
        system(
            "clocks-three",
            "3 nodes; 1 wrong clock; drift; lost, late and stale answers",
            || delays(3),
            &[("a clock reading takes no time", Rule::RoundTripCounted, ACCURATE)],
        ),
        system(
            "clocks-restarts",
            "3 nodes, 2 of them followed; 1 wrong clock; nodes down; any restarts",
            restarts,
            &[
                ("one clock is a quorum", Rule::TwoClocks, NOT_EARLY),
                ("a first time from distant clocks", Rule::NarrowStart, NOT_EARLY),
                ("the time ends when clocks differ", Rule::OffsetHeld, HAS_TIME),
            ],
        ),
        system(
            "clocks-corrected",
            "3 nodes, 2 of them followed; any clocks a year ahead, and corrected",
            corrected,
            &[("the time never goes back", Rule::TimeStepsBack, ACCURATE)],
        ),
        system(
            "clocks-scattered",
            "3 nodes; 2 clocks wrong by different amounts",
            scattered,
            &[("scattered clocks are a quorum", Rule::ClocksClose, ACCURATE)],
        ),
        system("clocks-four", "4 nodes that all answer; 2 clocks wrong alike", || alike(4), &[]),
        system(
            "clocks-five",
            "5 nodes that all answer; 2 clocks wrong alike",
            || alike(5),
            &[("the first clocks to answer decide", Rule::MajorityOfClocks, ACCURATE)],
        ),
        system("clocks-ring", "5 nodes with a quorum of 3; 1 wrong clock; nodes down", ring, &[]),
        system(
            "clocks-quorum",
            "a quorum of 3 in 5; 2 clocks wrong alike; nodes down",
            quorum,
            &[],
        ),
        system(
            "clocks-alone",
            "1 node serves alone, and then a peer with any clock comes",
            alone,
            &[("the time ends when a peer comes", Rule::OffsetHeld, HAS_TIME)],
        ),
        system(
            "clocks-machines",
            "2 chains on 3 machines; 1 machine's clock wrong; nodes down",
            machines,
            &[("nodes of any chain vote on the time", Rule::ClocksOfOneChain, ACCURATE)],
        ),
        adoption::system(),
        peers::system(),
        distant::system(),
        slewed::system(),
    ]
}
