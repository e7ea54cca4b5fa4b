//! A model of a tail that has steady work, and then a fault that the work does not cause.
//!
//! The timeouts are the default ones, and the write is sent when the fault begins.

use super::{COORDINATOR, GATEWAY, Message, System, Timeouts};
use crate::components::{self, steps::Sent};
use chainring_model::busy::{INTERVAL, Observation, Sender};
use chainring_model::internal::Rule;
use stateright::{Model, Property};
use std::time::Duration;

const HEAD: usize = 0;
const TAIL: usize = 1;

const STAYS: &str = "a sound member stays";
const REMOVED: &str = "a faulty member is removed in time";

/// The ticks between two large saves. A fault begins within the first of these periods.
const PERIOD: u32 = 40;

pub(super) fn system() -> components::System {
    components::System::new(
        "busy-faults",
        "2 replicas, 1 coordinator, 1 write; the tail is idle, or has a backlog, long steps, \
         large saves or a checkpoint; at one of 6 times one or all links to it fail, or its disk \
         is slow or hangs",
        |without| Faults(System::new(Timeouts::default(), Duration::from_secs(30), without)),
        &[
            ("a backlog excuses silence", Rule::BacklogApart, REMOVED),
            ("a large save excuses nothing", Rule::SaveExcuses, STAYS),
            ("a large save excuses each commit", Rule::CreditSpent, REMOVED),
            ("steady saves excuse syncs of 4 s", Rule::CommitBound, REMOVED),
            ("a checkpoint excuses nothing", Rule::SliceExcuses, STAYS),
            ("a checkpoint that hangs excuses commits", Rule::SliceBound, REMOVED),
            ("long steps hide a hung disk", Rule::DiskBound, REMOVED),
            ("long steps hide a cut link", Rule::PeerHeard, REMOVED),
            ("a sole coordinator renews a cut member", Rule::ReportedIsIgnored, REMOVED),
            // 0.1.10 had this mutant under a second name.
            ("a cut member's heartbeats are answered", Rule::ReportedIsIgnored, REMOVED),
            ("a deaf member sends heartbeats", Rule::DeafIsSilent, REMOVED),
        ],
    )
}

struct Faults(System);

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Work {
    None,
    Backlog,
    /// Steps of 450 ms, with one tick between them.
    Steps,
    /// A save of 3 MiB in each period, whose commit takes 550 ms.
    Saves,
    /// The same with 24 MiB.
    LargerSaves,
    /// Transactions of 8 MiB and 200 ms, for which a commit in each period waits 550 ms.
    Checkpoint,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Fault {
    /// Nothing from the head reaches the tail.
    Cut,
    /// Nothing reaches the tail.
    Deaf,
    /// Each commit takes 550 ms, or 4 s where the work would explain that.
    SlowDisk,
    HungDisk,
}

#[derive(Clone, Debug, Hash)]
struct World {
    cluster: super::World,
    write: Option<Sent<Message>>,
    sender: Sender,
    work: Work,
    tick: u32,
    /// The fault, and for how many ticks it has lasted.
    fault: Option<(Fault, u32)>,
}

impl World {
    fn lasted(&self, fault: Fault) -> Option<u32> {
        self.fault.filter(|it| it.0 == fault).map(|it| it.1)
    }

    fn observation(&self) -> Observation {
        let (bytes, slow) = match self.work {
            Work::Saves => (Some(3 << 20), 12),
            Work::LargerSaves => (Some(24 << 20), 81),
            Work::Checkpoint => (Some(0), 81),
            Work::None | Work::Backlog | Work::Steps => (None, 12),
        };
        let saving = Some(self.tick % PERIOD).filter(|ticks| bytes.is_some() && *ticks < 11);
        let slice = self.lasted(Fault::SlowDisk).map(|ticks| ticks % slow);
        let slice = slice.or(self.lasted(Fault::HungDisk)).unwrap_or(self.tick % 4);
        let commit = match self.fault {
            Some((Fault::SlowDisk, ticks)) => {
                (ticks % slow < slow - 1).then_some(self.tick - ticks % slow)
            }
            Some((Fault::HungDisk, _)) => Some(0),
            _ => saving.map(|ticks| self.tick - ticks),
        };
        let saves = saving == Some(0) && self.lasted(Fault::HungDisk).is_none();
        Observation {
            now: self.cluster.now,
            step: INTERVAL * if self.work == Work::Steps { self.tick % 10 } else { 0 },
            commit: commit.map(u64::from),
            large_bytes: bytes.filter(|_| saves).unwrap_or(0),
            commit_bytes: bytes.unwrap_or(0),
            slice: (self.work == Work::Checkpoint).then_some((8 << 20, INTERVAL * slice)),
            is_carrying: false,
            has_backlog: self.work == Work::Backlog,
            silence: INTERVAL * self.lasted(Fault::Deaf).unwrap_or(0),
        }
    }

    /// Returns the milliseconds within which the tail must be removed.
    fn limit(&self, fault: Fault) -> u128 {
        match (fault, self.work) {
            (Fault::Cut, Work::None | Work::Backlog) => 4600,
            (Fault::Cut, _) => 7500,
            (_, Work::None | Work::Backlog) => 1000,
            (Fault::Deaf, _) => 3000,
            _ => 4000,
        }
    }
}

impl Model for Faults {
    type State = World;
    type Action = Option<Fault>;

    fn init_states(&self) -> Vec<World> {
        let mut cluster = super::World { slow: TAIL, ..self.0.init_states().remove(0) };
        let (write, sender) = (cluster.network.pop(), Sender::default());
        let idle = World { cluster, write, sender, work: Work::None, tick: 0, fault: None };
        let works = [
            Work::None,
            Work::Backlog,
            Work::Steps,
            Work::Saves,
            Work::LargerSaves,
            Work::Checkpoint,
        ];
        works.map(|work| World { work, ..idle.clone() }).into()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Option<Fault>>) {
        if !world.cluster.was_removed && world.tick < PERIOD * 5 {
            actions.push(None);
        }
        if world.fault.is_none() && world.tick < PERIOD && world.tick.is_multiple_of(7) {
            actions.extend([Fault::Cut, Fault::Deaf, Fault::SlowDisk, Fault::HungDisk].map(Some));
        }
    }

    fn next_state(&self, world: &World, fault: Option<Fault>) -> Option<World> {
        let (mut world, policy) = (world.clone(), &self.0.policy(TAIL));
        world.cluster.now += INTERVAL;
        world.fault = fault.map(|it| (it, 0)).or(world.fault.map(|(it, ticks)| (it, ticks + 1)));
        world.cluster.network.extend(world.write.take_if(|_| fault.is_some()));
        let seen = world.observation();
        let msg = world.sender.on_observation(policy, seen);
        let is_deaf = world.sender.hears_no_peer(policy, Timeouts::default().views.lease);
        world.cluster.finished = (seen.step.is_zero() && seen.commit.is_none()).then_some(seen.now);
        world.cluster.cut = Vec::from_iter(is_deaf.then_some((TAIL, COORDINATOR)));
        for peer in [HEAD, COORDINATOR, GATEWAY] {
            let silence =
                world.lasted(Fault::Deaf).or(world.lasted(Fault::Cut).filter(|_| peer == HEAD));
            world.cluster.cut.extend(silence.map(|_| (peer, TAIL)));
            let is_told = !is_deaf && Sender::tells_peer(policy, INTERVAL * silence.unwrap_or(0));
            if let Some(msg) = msg.as_ref().filter(|_| is_told) {
                world.cluster.heard[peer].on_message(TAIL.into(), msg, seen.now);
            }
        }
        self.0.fire(&mut world.cluster);
        self.0.deliver(&mut world.cluster);
        world.tick += 1;
        Some(world)
    }

    fn format_action(&self, fault: &Option<Fault>) -> String {
        fault.map_or("50 ms pass".into(), |fault| format!("{fault:?} begins"))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(STAYS, |_, it| it.fault.is_some() || !it.cluster.was_suspected),
            always(REMOVED, |_, it| {
                it.fault
                    .is_none_or(|(fault, ticks)| (INTERVAL * ticks).as_millis() <= it.limit(fault))
            }),
            sometimes("the write passes the failover", |_, it| {
                it.cluster.was_removed && it.cluster.outcome == Some(super::Outcome::Done)
            }),
        ]
    }
}
