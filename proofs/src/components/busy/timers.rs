//! A model of one timer of any actor, while any replica says that it is busy or has a backlog.
//!
//! The [cases](super::cases) say which replicas each timer waits for. The messages come in every
//! tick, and may stop. Once in a run, two of them are lost or the timer's own node pauses.

use super::cases::{self, Case, Owner, Wait};
use crate::components::System;
use chainring_model::busy::{self, Heard, INTERVAL};
use chainring_model::extension::Extension;
use chainring_model::internal::{BusyPolicy, Rule};
use stateright::{Model, Property};
use std::ops::Range;
use std::time::Duration;

const WAITS: &str = "a timer waits for the work that delays its answer";
const FIRES: &str = "a timer waits for nothing else, and not for ever";

/// The setting `busy`, in ticks. All other times are in ticks too.
const BOUND: u32 = 22;

/// When the timer is set.
const SET: u32 = 2;

/// When the messages may stop, and when a loss or a pause may begin.
const STOPS: [u32; 4] = [4, 14, 50, 150];
const LOSS: u32 = 8;
const PAUSES: [u32; 2] = [2, 9];
const PAUSE: u32 = 8;

pub(super) fn system() -> System {
    System::new(
        "busy-timers",
        "1 timer of a coordinator, a replica, a gateway or a ring; 1 of 6 replicas is busy or has \
         a backlog, or 2 are; that ends at one of 4 times or never; 2 lost messages, or a pause",
        |without| Timers { cases: cases::all(), without },
        &[
            ("a pause counts as a member's silence", Rule::OwnStallExcuses, WAITS),
            ("echoes postpone a timer for ever", Rule::BusyReceiverBound, FIRES),
        ],
    )
}

struct Timers {
    cases: Vec<Case>,
    without: Option<Rule>,
}

#[derive(Clone, Debug, Default, Hash)]
struct World {
    /// The place of the timer in the list of cases, and its name.
    case: (usize, &'static str),
    senders: &'static [usize],
    is_backlog: bool,
    now: u32,
    has_stopped: bool,
    lost: Range<u32>,
    pause: Range<u32>,
    heard: Heard,
    /// The number of messages that the timer waits for, and when the last one was read.
    awaited: Option<(u32, u32)>,
    has_fired: bool,
    broken: Option<&'static str>,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Wait,
    Stop,
    Lose,
    Pause,
}

fn time(ticks: u32) -> Duration {
    INTERVAL * ticks
}

impl Timers {
    fn policy(&self, case: &Case) -> BusyPolicy {
        BusyPolicy { own: case.own.into(), bound: time(BOUND), rules: self.without.into() }
    }

    /// Decides as a node does whether the timer fires now.
    fn fires(&self, case: &Case, world: &World) -> bool {
        let (policy, set) = (self.policy(case), time(SET)..time(SET + case.length));
        let until = match &case.owner {
            Owner::Chain(state, timer) if busy::may_postpone_in_chain(*timer) => {
                policy.postpone_chain_timer(&world.heard, state, *timer, set.clone())
            }
            Owner::Ring(timer) if busy::may_postpone_in_ring(*timer) => {
                policy.postpone_in_ring(&world.heard, *timer, set.clone())
            }
            Owner::Chain(..) | Owner::Ring(_) => None,
        };
        set.end.max(until.unwrap_or_default()) <= time(world.now)
    }
}

impl World {
    /// Returns the earliest and the latest tick in which the timer may fire.
    fn window(&self, case: &Case) -> (u32, u32) {
        let due = SET + case.length;
        let Some((messages, last)) = self.awaited else { return self.after_pause(case, due, due) };
        // A deadline waits as long again as the work has lasted, up to 5 s. Any other timer begins
        // anew. Both outlast two lost messages.
        let (least, most, limit) = match case.wait {
            Wait::Deadline(steps) => {
                ((2 * messages).saturating_sub(last).max(3), last + 4, steps * BOUND)
            }
            Wait::Copies(next) if self.is_backlog || !self.senders.contains(&next) => (3, 4, 20),
            _ => (case.length.max(3), case.length.max(4), BOUND),
        };
        let at = |rest: u32| (last + rest.min(100)).clamp(due, due + limit);
        self.after_pause(case, at(least), at(most))
    }

    /// A suspicion that fell due in a pause waits for one tick, in which messages are read.
    fn after_pause(&self, case: &Case, earliest: u32, latest: u32) -> (u32, u32) {
        let waits = |at| case.wait == Wait::Suspicion && self.pause.contains(&at);
        [earliest, latest].map(|at| if waits(at) { self.pause.end + 1 } else { at }).into()
    }

    fn read_messages(&mut self, case: &Case) {
        let (msg, awaited) = match self.is_backlog {
            true => (Extension::Backlog, case.backlog),
            false => (Extension::Busy, case.busy),
        };
        for sender in self.senders {
            self.heard.on_message((*sender).into(), &msg, time(self.now));
        }
        let is_awaited = match case.wait {
            Wait::AllBusy => {
                !awaited.is_empty() && awaited.iter().all(|it| self.senders.contains(it))
            }
            _ => awaited.iter().any(|it| self.senders.contains(it)),
        };
        if is_awaited {
            self.awaited = Some((self.awaited.map_or(1, |(count, _)| count + 1), self.now));
        }
    }
}

impl Model for Timers {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let (mut worlds, all): (_, [&[usize]; 7]) =
            (Vec::new(), [&[0], &[1], &[2], &[3], &[4], &[5], &[1, 2]]);
        for (place, case) in self.cases.iter().enumerate() {
            for senders in all.into_iter().filter(|it| it.len() == 1 || case.wait == Wait::AllBusy)
            {
                let world = World { case: (place, case.name), senders, ..World::default() };
                worlds
                    .extend([false, true].map(|is_backlog| World { is_backlog, ..world.clone() }));
            }
        }
        worlds
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if world.has_fired || world.broken.is_some() {
            return;
        }
        actions.push(Action::Wait);
        let is_disturbed = !world.lost.is_empty() || !world.pause.is_empty();
        if !world.has_stopped && STOPS.contains(&world.now) {
            actions.push(Action::Stop);
        }
        if is_disturbed && world.now == STOPS[1] + PAUSE {
            // The long runs are the undisturbed ones.
            *actions = vec![Action::Stop];
        } else if !is_disturbed {
            actions.extend((world.now == LOSS && !world.has_stopped).then_some(Action::Lose));
            actions.extend(PAUSES.contains(&world.now).then_some(Action::Pause));
        }
    }

    fn next_state(&self, before: &World, action: Action) -> Option<World> {
        let (mut world, now) = (World { now: before.now + 1, ..before.clone() }, before.now + 1);
        match action {
            Action::Wait => {}
            Action::Stop => world.has_stopped = true,
            Action::Lose => world.lost = now..now + 2,
            Action::Pause => {
                (world.pause, world.now) = (now..now + PAUSE, now + PAUSE);
                world.heard.on_stall(time(now)..time(world.now));
            }
        }
        let case = &self.cases[world.case.0];
        let ((earliest, latest), fires) = (world.window(case), self.fires(case, &world));
        world.has_fired = fires;
        world.broken = match fires {
            true => (world.now < earliest).then_some(WAITS),
            false => (world.now >= latest).then_some(FIRES),
        };
        if !world.has_stopped && !world.lost.contains(&world.now) {
            world.read_messages(case);
        }
        let other = Extension::Executing { command: None };
        world.heard.on_message(world.senders[0].into(), &other, time(world.now));
        Some(world)
    }

    fn format_action(&self, action: &Action) -> String {
        String::from(match action {
            Action::Wait => "50 ms pass",
            Action::Stop => "the messages stop",
            Action::Lose => "the next two messages are lost",
            Action::Pause => "the timer's node pauses for 400 ms",
        })
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(WAITS, |_, it| it.broken != Some(WAITS)),
            always(FIRES, |_, it| it.broken != Some(FIRES)),
            sometimes("an operation waits for 20 steps", |_, it| {
                it.has_fired && it.now > 20 * BOUND
            }),
        ]
    }
}
