//! A model of the messages that name a long command, over a link that loses some.
//!
//! In each tick one replica runs one of two commands or none, until it dies. Another node listens,
//! and also hears a third replica, which is busy and withdraws names of its own.

use crate::components::System;
use chainring_model::busy::INTERVAL;
use chainring_model::extension::Extension;
use chainring_model::fatal::{Announcer, Named};
use chainring_model::internal::Rule;
use stateright::{Model, Property};
use std::time::Duration;

const REFUSED: &str = "the last long command of a dead node is refused, for a time";
const SPARED: &str = "no other command is refused";
const RUNNING: &str = "a long command counts as running while its node lives";

const RUNNER: usize = 0;
const LISTENER: usize = 1;
const THIRD: usize = 2;

const TICKS: u32 = 9;

pub(super) fn system() -> System {
    System::new(
        "fatal-names",
        "1 replica runs any of 2 commands for 9 ticks of 50 ms, and dies at any tick; up to 2 \
         messages in a row are lost",
        Names,
        &[
            ("a dead node has named nothing", Rule::CommandNamed, REFUSED),
            ("a command that has ended stays named", Rule::NameWithdrawn, SPARED),
        ],
    )
}

struct Names(Option<Rule>);

#[derive(Clone, Debug, Default, Hash)]
struct World {
    announcer: Announcer,
    /// What the replica's own node knows, and what the listener does.
    own: Named,
    heard: Named,
    ticks: u32,
    command: Option<u64>,
    /// Whether the command was running in the tick before, too.
    is_long: bool,
    /// The command that was long in the last tick of which the listener knows.
    known: Option<u64>,
    /// The number of ticks since that one.
    losses: u32,
}

#[derive(Clone, Copy, Debug)]
struct Tick {
    command: Option<u64>,
    is_lost: bool,
}

impl Names {
    /// Returns the commands that the listener would refuse, if the replica died now and so many
    /// milliseconds passed.
    fn refused(&self, world: &World, is_read: bool, millis: u64) -> Vec<u64> {
        let now = INTERVAL * world.ticks + Duration::from_millis(millis);
        world.heard.refused(LISTENER.into(), is_read, now, self.0.into())
    }
}

impl Model for Names {
    type State = World;
    type Action = Tick;

    fn init_states(&self) -> Vec<World> {
        vec![World::default()]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Tick>) {
        for command in [None, Some(7), Some(8)].into_iter().filter(|_| world.ticks < TICKS) {
            actions.push(Tick { command, is_lost: false });
            actions.extend((world.losses < 2).then_some(Tick { command, is_lost: true }));
        }
    }

    fn next_state(&self, before: &World, Tick { command, is_lost }: Tick) -> Option<World> {
        let is_long = command.is_some() && command == before.command;
        let mut world = World { ticks: before.ticks + 1, command, is_long, ..before.clone() };
        let now = INTERVAL * world.ticks;
        let said = world.announcer.on_observation(command, now, self.0.into());
        said.iter().for_each(|msg| world.own.on_message(RUNNER.into(), msg, now));
        if is_lost {
            world.losses += 1;
        } else {
            (world.known, world.losses) = (command.filter(|_| is_long), 0);
            for msg in said.iter().chain([&Extension::Busy]) {
                world.heard.on_message(RUNNER.into(), msg, now);
            }
        }
        world.heard.on_message(THIRD.into(), &Extension::Executing { command: None }, now);
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            // The coordinators remove a member after 300 ms of silence.
            always(REFUSED, |model, it| {
                let times = [(false, 0), (true, 200), (false, 300_000), (true, 300_000)];
                let has =
                    |(is_read, ms)| model.refused(it, is_read, ms).first().copied() == it.known;
                it.known.is_none() || times.into_iter().all(has)
            }),
            always(SPARED, |model, it| {
                let own = it.own.refused(RUNNER.into(), false, INTERVAL * it.ticks, model.0.into());
                model.refused(it, false, 0).iter().all(|command| Some(*command) == it.known)
                    && model.refused(it, true, 0).is_empty()
                    && model.refused(it, false, 3_600_000).is_empty()
                    && own.is_empty()
            }),
            always(RUNNING, |_, it| {
                let runs = |ticks| it.heard.is_any_running(INTERVAL * (it.ticks + ticks));
                runs(0) == it.known.is_some() && !runs(4)
            }),
            sometimes("a withdrawal is lost", |_, it| it.known.is_some() && !it.is_long),
        ]
    }
}
