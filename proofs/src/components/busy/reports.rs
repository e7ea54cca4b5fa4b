//! A model of what one node says about its work, over any three periods of work and faults.
//!
//! A step is a whole period, in which the node observes itself every 50 ms.

use crate::components::System;
use chainring_model::busy::{INTERVAL, Observation, Sender};
use chainring_model::extension::Extension::{self, Backlog, Busy};
use chainring_model::internal::{BusyPolicy, Rule};
use stateright::{Model, Property};
use std::time::Duration;

const REPORTS: &str = "a sound node reports its work";
const NO_EXCUSE: &str = "a node excuses no delay that its work does not cause";
const DEAF: &str = "a node is deaf exactly when its heartbeats go unanswered";

const BOUND: u64 = 4500;
const LEASE: Duration = Duration::from_millis(250);

/// A save that a sound disk writes in 2 s.
const LARGE: u64 = 32 << 20;

pub(super) fn system() -> System {
    System::new(
        "busy-reports",
        "1 node; any 3 of 14 periods: rest, steps, transfers, backlogs, saves, checkpoints, slow \
         and hung commits, pauses and silence",
        Reports,
        &[
            ("a node is silent about a large save", Rule::SaveExcuses, REPORTS),
            ("a transfer hides a hung disk", Rule::DiskBound, NO_EXCUSE),
            ("a node does not notice that it is deaf", Rule::DeafIsSilent, DEAF),
        ],
    )
}

struct Reports(Option<Rule>);

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Period {
    /// Nothing happens for so long that all that came before is forgotten.
    Rest,
    /// Nothing happens for a while, after which a save's checkpoint may still come.
    Lull,
    /// No peer answers the node's heartbeats.
    Silence,
    Backlog,
    /// A step runs past the bound, while the peers wait in silence.
    Step,
    /// A transfer makes progress for longer than the bound.
    Transfer,
    /// A large save takes 3 s, while the peers wait in silence.
    Save,
    /// A small commit takes 2.5 s, beside a checkpoint that is too slow as well.
    SlowCommit,
    /// Small commits take 1 s each, for 12 s.
    SlowCommits,
    /// A commit takes 5 s, beside a transfer.
    HungCommit,
    /// Commits take 150 ms each, beside a transfer.
    QuickCommits,
    /// A commit waits 3 s for a checkpoint, and then takes 1 s.
    Checkpoint,
    /// The machine pauses for 10 s during a transfer.
    Pause,
    PauseInCommit,
}

/// Each period with its length in milliseconds.
const PERIODS: [(Period, u64); 14] = [
    (Period::Rest, 25_000),
    (Period::Lull, 10_000),
    (Period::Silence, 500),
    (Period::Backlog, 200),
    (Period::Step, 5000),
    (Period::Transfer, 5000),
    (Period::Save, 3000),
    (Period::SlowCommit, 2500),
    (Period::SlowCommits, 12_000),
    (Period::HungCommit, 5000),
    (Period::QuickCommits, 2000),
    (Period::Checkpoint, 4000),
    (Period::Pause, 150),
    (Period::PauseInCommit, 150),
];

#[derive(Clone, Debug, Default, Hash)]
struct World {
    sender: Sender,
    now: Duration,
    /// The number of periods so far, and those since the last rest.
    count: u64,
    recent: Vec<Period>,
    broken: Vec<&'static str>,
}

impl World {
    /// Returns what the node sees at `ms` after the start of a period.
    fn observation(&self, period: Period, ms: u64) -> Observation {
        let age = Duration::from_millis(ms);
        let idle = Observation { silence: INTERVAL / 2, ..Observation::default() };
        let commit = |length: u64| Some(self.count * 100 + ms / length);
        let (one, carrying) = (commit(u64::MAX), Observation { is_carrying: true, ..idle });
        let paused = if ms == 0 { Duration::ZERO } else { age + Duration::from_secs(10) };
        match period {
            Period::Rest | Period::Lull => idle,
            Period::Silence => Observation { silence: age, ..idle },
            Period::Backlog => Observation { has_backlog: true, ..idle },
            Period::Step => Observation { step: age, silence: age, has_backlog: true, ..idle },
            Period::Transfer => Observation { has_backlog: true, ..carrying },
            Period::Save => {
                let large_bytes = if ms == 0 { LARGE } else { 0 };
                Observation { commit: one, large_bytes, commit_bytes: LARGE, silence: age, ..idle }
            }
            Period::SlowCommit => {
                let slice = Some((8 << 20, age + Duration::from_millis(600)));
                Observation { commit: one, slice, ..idle }
            }
            Period::SlowCommits => Observation { commit: commit(1000), ..idle },
            Period::HungCommit => Observation { commit: one, ..carrying },
            Period::QuickCommits => Observation { commit: commit(150), ..carrying },
            Period::Checkpoint => {
                let slice = (ms < 3000).then_some((8 << 20, Duration::from_millis(ms % 400)));
                Observation { commit: one, slice, ..idle }
            }
            Period::Pause => Observation { silence: paused, ..carrying },
            Period::PauseInCommit => Observation { commit: one, silence: paused, ..carrying },
        }
    }

    /// Returns the message that the node must send then, or `None` if it has a choice.
    fn expected(&self, period: Period, ms: u64) -> Option<Option<Extension>> {
        use Period::{Checkpoint, HungCommit, Save, SlowCommit, SlowCommits};
        let has_failed =
            |it: &Period| matches!(it, SlowCommit | SlowCommits | HungCommit | Checkpoint);
        let is_sound = !self.recent.iter().any(has_failed);
        let saves = self.recent.iter().filter(|it| **it == Save).count();
        let has_credit =
            is_sound && self.recent.iter().rfind(|it| **it != Period::Lull) == Some(&Save);
        let (busy, silent) = (Some(Some(Busy)), Some(None));
        match period {
            Period::Rest | Period::Lull | Period::Silence => silent,
            Period::Backlog => Some(Some(Backlog)),
            Period::Step if ms == 0 => Some(Some(Backlog)),
            Period::Step if ms > BOUND => silent,
            Period::Step | Period::Transfer | Period::Pause => busy,
            _ if ms == 0 => None,
            Save | HungCommit if self.recent.last() == Some(&HungCommit) => silent,
            SlowCommit | SlowCommits if saves == 0 => silent,
            SlowCommit if ms > 1600 => silent,
            SlowCommits if ms > 6000 && saves == 1 => silent,
            SlowCommit if ms < 1400 && has_credit => busy,
            SlowCommits if ms < 4000 && !ms.is_multiple_of(1000) && has_credit => busy,
            SlowCommit | SlowCommits => None,
            HungCommit if ms > if saves == 0 { 1400 } else { 2800 } => silent,
            HungCommit if ms > 1100 => None,
            Checkpoint if ms >= 3000 && saves == 0 => silent,
            Checkpoint if ms >= 3000 && !has_credit => None,
            _ => busy.filter(|_| is_sound),
        }
    }
}

impl Model for Reports {
    type State = World;
    type Action = (Period, u64);

    fn init_states(&self) -> Vec<World> {
        vec![World::default()]
    }

    fn actions(&self, world: &World, actions: &mut Vec<(Period, u64)>) {
        actions.extend(PERIODS.iter().filter(|_| world.count < 3));
    }

    fn next_state(&self, before: &World, (period, length): (Period, u64)) -> Option<World> {
        let mut world = World { count: before.count + 1, ..before.clone() };
        let policy = &BusyPolicy {
            own: 0.into(),
            bound: Duration::from_millis(BOUND),
            rules: self.0.into(),
        };
        for ms in (0..length).step_by(50) {
            let seen = before.observation(period, ms);
            let is_pause = matches!(period, Period::Pause | Period::PauseInCommit) && ms == 50;
            world.now += if is_pause { seen.silence } else { INTERVAL };
            let said = world.sender.on_observation(policy, Observation { now: world.now, ..seen });
            let wrong = before.expected(period, ms).filter(|it| *it != said);
            world.broken.extend(wrong.map(|it| if it.is_some() { REPORTS } else { NO_EXCUSE }));
            // A peer that has only missed a round or two of clock messages is told.
            if period == Period::Step && ms <= 2000 && !Sender::tells_peer(policy, seen.silence) {
                world.broken.push(REPORTS);
            }
            let is_deaf = period == Period::Silence && seen.silence >= LEASE;
            world
                .broken
                .extend((world.sender.hears_no_peer(policy, LEASE) != is_deaf).then_some(DEAF));
        }
        world.broken.dedup();
        world.recent.push(period);
        world.recent.retain(|_| period != Period::Rest);
        Some(world)
    }

    fn format_action(&self, (period, length): &(Period, u64)) -> String {
        format!("{period:?}, observed for {length} ms")
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(REPORTS, |_, it| !it.broken.contains(&REPORTS)),
            always(NO_EXCUSE, |_, it| !it.broken.contains(&NO_EXCUSE)),
            always(DEAF, |_, it| !it.broken.contains(&DEAF)),
            sometimes("a disk hangs after a save", |_, it| {
                it.recent.ends_with(&[Period::Save, Period::HungCommit])
            }),
        ]
    }
}
