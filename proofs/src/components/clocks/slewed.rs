//! A model of a node whose clocks a time daemon slews, while its peers answer promptly.
//!
//! Each timer fires when the actor has asked for it. The slew may begin after any event of the
//! first round, and moves the node's wall clock and its monotonic clock alike.

use super::{ACCURATE, ERROR, MS, PROMPT, YEAR};
use crate::components::System;
use crate::components::steps::{self, Event};
use chainring_model::clocks::{MARGIN, Micros, Msg, ROUND, State};
use chainring_model::internal::{ClockActor, NextRound, Rule};
use stateright::actor::{Actor, Command, Id, Out};
use stateright::{Model, Property};
use std::collections::VecDeque;

const RARE: &str = "a node whose clock is not slewed asks once a second";

/// The rates of a slew, in thousandths. chrony's highest is 83. At 39, the first check of the slew
/// just misses it.
const RATES: [Micros; 4] = [-83, -39, 39, 83];

/// When a run ends.
const END: Micros = 2 * ROUND + 200 * MS;

pub(super) fn system() -> System {
    System::new(
        "clocks-slewed",
        "1 node with a wrong clock, and 2 peers; round trips of 30 ms; 1 slew of up to 83 ms a \
         second; 2.2 s",
        Slewed,
        &[("a slewed clock waits for its round", Rule::SlewBeginsRound, ACCURATE)],
    )
}

struct Slewed(Option<Rule>);

/// Times are true times, and the node's monotonic clock reads `now + slew`.
#[derive(Clone, Debug, Hash)]
struct World {
    /// The error of the node's wall clock before the slew, and that of both peers' clocks.
    clocks: (Micros, Micros),
    /// The part of each round trip that the query takes.
    there: Micros,
    now: Micros,
    rate: Micros,
    slew: Micros,
    timer: (Micros, NextRound),
    rounds: Micros,
    /// The answers on their way, with their arrival and their sender.
    answers: VecDeque<(Micros, usize, Msg)>,
    state: State,
    /// The greatest error that the node's time has had.
    worst: Micros,
}

#[derive(Clone, Debug)]
enum Action {
    Wait,
    Slew(Micros),
}

impl World {
    fn pass_time(&mut self, until: Micros) {
        self.slew += (until - self.now) * self.rate / 1000;
        self.now = until;
        self.note_error();
    }

    fn note_error(&mut self) {
        let error = self.state.offset().map_or(0, |offset| offset + self.slew);
        self.worst = self.worst.max(error.abs());
    }

    fn obey(&mut self, out: Out<ClockActor>) {
        for command in out {
            match command {
                Command::Send(peer, question) => {
                    let wall = self.now + self.there + self.clocks.1;
                    let asked = ClockActor { wall, ..ClockActor::default() };
                    let question = (0, peer.into(), question);
                    let sent = steps::deliver(&asked, &mut State::default(), question);
                    self.answers.extend(sent.iter().map(|it| (self.now + PROMPT, it.0, it.2)));
                }
                Command::SetTimer(next, pause) => {
                    let pause = pause.end.as_micros() as Micros * 1000 / (1000 + self.rate);
                    self.rounds += Micros::from(next != self.timer.1);
                    self.timer = (self.now + pause + 1, next);
                }
                _ => {}
            }
        }
    }
}

impl Slewed {
    fn actor(&self, world: &World) -> ClockActor {
        let monotonic = world.now + world.slew;
        ClockActor {
            peers: vec![Id::from(1), Id::from(2)],
            quorum: 2,
            serves_alone: false,
            monotonic,
            wall: monotonic + world.clocks.0,
            slew: world.slew,
            rules: self.0.into(),
        }
    }

    fn start(&self, clocks: (Micros, Micros), there: Micros) -> World {
        let mut world = World {
            clocks,
            there,
            now: 0,
            rate: 0,
            slew: 0,
            timer: (0, NextRound::NOW),
            rounds: 0,
            answers: VecDeque::new(),
            state: State::default(),
            worst: 0,
        };
        let mut out = Out::new();
        world.state = self.actor(&world).on_start(0.into(), &None, &mut out);
        world.obey(out);
        world
    }
}

impl Model for Slewed {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let clocks = [(YEAR, ERROR), (YEAR, -ERROR), (-YEAR, ERROR), (-YEAR, -ERROR)];
        clocks.into_iter().flat_map(|it| [0, PROMPT].map(|there| self.start(it, there))).collect()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend((world.now < END).then_some(Action::Wait));
        if world.rate == 0 && world.now <= ROUND + 100 * MS {
            actions.extend(RATES.map(Action::Slew));
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        if let Action::Slew(rate) = action {
            return Some(World { rate, ..world });
        }
        let (fires, timer) = world.timer;
        let (time, event) = match world.answers.pop_front_if(|it| it.0 <= fires) {
            Some((arrival, peer, answer)) => (arrival, Event::Message(peer, answer)),
            None => (fires, Event::Timer(timer)),
        };
        world.pass_time(time);
        let out = steps::handle(&self.actor(&world), &mut world.state, 0, event);
        world.obey(out);
        world.note_error();
        Some(world)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Wait => "the next answer arrives, or the timer fires".into(),
            Action::Slew(rate) => format!("the clock begins to gain {rate} ms a second"),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(ACCURATE, |_, it| it.worst <= MARGIN / 2),
            // The second round follows the first at once, because the node has no time at first.
            always(RARE, |_, it| it.rate != 0 || it.rounds <= 2 + it.now / ROUND),
            sometimes("a node has a time while its clock is slewed by the margin", |_, it| {
                it.state.offset().is_some() && it.slew.abs() > MARGIN
            }),
        ]
    }
}
