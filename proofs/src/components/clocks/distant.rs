//! A model of a node whose peers are far away, or whose link is slow for a while.
//!
//! The node's own timer begins its rounds, so that round trips overlap. The peers' clocks are
//! exact, and the peers start a little later than the node. Once the node has a time, its clock may
//! jump while its link turns slow.

use super::{MS, PROMPT, YEAR};
use crate::components::{System, steps};
use crate::sorted::insertion_sort;
use chainring_model::clocks::{MARGIN, Micros, Msg, ROUND, State};
use chainring_model::internal::{ClockActor, NextRound, Rule};
use stateright::actor::{Actor, Command, Id, Out};
use stateright::{Model, Property};

const ACCURATE: &str = "only a link that is always slow costs accuracy";
const IN_TIME: &str = "a node gets a time over any link";
const ASKS: &str = "a node asks for the time every second";

/// When the peers begin to answer.
const START: Micros = 120 * MS;

/// For how long a run goes on after the node has a time, or after its link has turned slow.
const REST: Micros = 11 * ROUND;

pub(super) fn system() -> System {
    System::new(
        "clocks-distant",
        "1 node with any of 6 clocks, and 1 or 2 peers; round trips of up to 400 ms that are \
         steady, stall once, or are late 7 times in 8; 1 jump of the clock",
        Distant,
        &[("a late answer counts as exact", Rule::RoundTripCounted, ACCURATE)],
    )
}

struct Distant(Option<Rule>);

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Link {
    /// The delays of each query and of its answer.
    Steady(Micros, Micros),
    /// The queries of the first 900 ms arrive together.
    Stalled,
    /// Seven queries take 45 ms, and then one takes no time.
    Jittery,
}

#[derive(Clone, Debug, Hash)]
struct World {
    peers: usize,
    link: Link,
    /// The error of the node's wall clock.
    clock: Micros,
    now: Micros,
    rounds: u32,
    /// When the last round began, and when the next one does.
    round: (Micros, Micros),
    /// The answers on their way, with their arrival and their sender.
    answers: Vec<(Micros, usize, Msg)>,
    state: State,
    /// The greatest error that the node's time may have.
    allowed: Micros,
    /// By when the node must have a time.
    deadline: Option<Micros>,
    end: Micros,
    has_jumped: bool,
}

#[derive(Clone, Debug)]
enum Action {
    Wait,
    Jump(Micros),
}

impl Distant {
    fn actor(&self, world: &World, monotonic: Micros, error: Micros) -> ClockActor {
        let peers = (1..=world.peers).map(Id::from).collect();
        let wall = monotonic + error;
        let rules = self.0.into();
        ClockActor { peers, quorum: 2, monotonic, wall, rules, ..ClockActor::default() }
    }

    fn begin_round(&self, world: &mut World, out: Out<ClockActor>) {
        let (there, back) = match world.link {
            Link::Steady(there, back) => (there, back),
            Link::Stalled => ((900 * MS - world.now).max(0), 0),
            Link::Jittery => (if world.rounds % 8 == 7 { 0 } else { 45 * MS }, 0),
        };
        world.rounds += 1;
        for command in out {
            match command {
                Command::Send(peer, question) if world.now >= START => {
                    // The peers' monotonic clocks began a year earlier.
                    let asked = self.actor(world, world.now + there + YEAR, -YEAR);
                    let peer = peer.into();
                    let sent = steps::deliver(&asked, &mut State::default(), (0, peer, question));
                    let arrival = world.now + there + back;
                    world.answers.extend(sent.into_iter().map(|it| (arrival, peer, it.2)));
                }
                Command::SetTimer(next, _) => world.round = (world.now, next.due),
                _ => {}
            }
        }
        insertion_sort(&mut world.answers, |(arrival, ..)| *arrival);
    }

    fn start(&self, peers: usize, link: Link, clock: Micros) -> World {
        let trip = if let Link::Steady(there, back) = link { there + back } else { 0 };
        let wait = match link {
            Link::Steady(..) if trip <= PROMPT => 150 * MS,
            Link::Steady(..) => 10 * (trip + 50 * MS),
            Link::Stalled | Link::Jittery => ROUND,
        };
        let mut world = World {
            peers,
            link,
            clock,
            now: 0,
            rounds: 0,
            round: (0, Micros::MAX),
            answers: Vec::new(),
            state: State::default(),
            allowed: if clock == 0 || trip <= PROMPT { MARGIN / 2 } else { PROMPT + trip },
            deadline: (clock == 0 || peers == 2).then_some(START + wait),
            end: START + wait + ROUND,
            has_jumped: false,
        };
        let mut out = Out::new();
        world.state = self.actor(&world, 0, clock).on_start(0.into(), &None, &mut out);
        self.begin_round(&mut world, out);
        world
    }
}

impl Model for Distant {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let steady = [(15, 15), (40, 0), (0, 40), (400, 0), (0, 400)];
        let steady = steady.map(|(there, back)| Link::Steady(there * MS, back * MS));
        let mut worlds = Vec::new();
        for link in steady.into_iter().chain([Link::Stalled, Link::Jittery]) {
            for clock in [0, 70 * MS, 200 * MS, -200 * MS, YEAR, -YEAR] {
                worlds.extend([1, 2].map(|peers| self.start(peers, link, clock)));
            }
        }
        worlds
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if world.now < world.end {
            actions.push(Action::Wait);
        } else if world.state.offset().is_some() && !world.has_jumped {
            actions.extend([-200 * MS, 200 * MS].map(Action::Jump));
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        if let Action::Jump(clock) = action {
            let link = Link::Steady(200 * MS, 200 * MS);
            return Some(World { clock, link, end: world.now + REST, has_jumped: true, ..world });
        }
        let arrival = world.answers.first().map(|it| it.0).filter(|it| *it <= world.round.1);
        world.now = arrival.unwrap_or(world.round.1.min(world.round.0 + 2 * ROUND));
        let actor = self.actor(&world, world.now, world.clock);
        if arrival.is_some() {
            let (_, peer, answer) = world.answers.remove(0);
            steps::deliver(&actor, &mut world.state, (peer, 0, answer));
        } else if world.now == world.round.1 {
            let timer = steps::Event::Timer(NextRound::NOW);
            let out = steps::handle(&actor, &mut world.state, 0, timer);
            self.begin_round(&mut world, out);
        }
        Some(world)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Wait => "the next answer arrives, or the next round begins".into(),
            Action::Jump(to) => format!("the link turns slow, and the clock is {} ms off", to / MS),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(ACCURATE, |_, it| it.state.offset().is_none_or(|off| off.abs() <= it.allowed)),
            always(IN_TIME, |_, it| {
                it.state.offset().is_some() || it.deadline.is_none_or(|last| it.now <= last)
            }),
            always(ASKS, |_, it| it.now <= it.round.0 + ROUND && it.round.1 <= it.now + ROUND),
            sometimes("distant peers outvote a wrong clock", |_, it| {
                it.clock == YEAR && it.state.offset().is_some_and(|off| off > MARGIN)
            }),
        ]
    }
}
