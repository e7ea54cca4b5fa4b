//! A model of the ring's failure detector with its default timeouts.
//!
//! The `members-*` models show that no order of messages corrupts a table. This one shows that the
//! detector is of use: it finds a failure in time, takes back its report in time, and reports
//! nothing else. A timer fires in the middle of its range, and a message arrives at once or never.

use super::System;
use super::steps::{self, Event};
use crate::sorted::VecMap;
use chainring_commands::internal::cold;
use chainring_model::Without;
use chainring_model::internal::{Rule, mechanisms_without};
use chainring_model::membership::{Entry, Key, Member, MemberState, Msg, Row, Status};
use chainring_model::membership::{Timeouts, Timer};
use chainring_model::store::{MapStore, Store};
use stateright::actor::{Command, Id, Out};
use stateright::{Model, Property};
use std::collections::{BTreeSet, VecDeque};

type Disk = MapStore<Key, Row>;
type Detector = Member<Disk, Without>;

const SPARED: &str = "only a node that has failed is reported";
const FOUND: &str = "a node that has failed is reported in time, and again";
const RETURNS: &str = "the tables agree soon after a fault has ended";
const QUIET: &str = "gossip dies down";

/// The number of founders, which is also the id of a member that may join.
const FOUNDERS: usize = 4;

/// The ids of the first member's node, of its coordinator, and of the first former member.
const NODE: usize = 10;
const COORDINATOR: usize = 20;
const FORMER: usize = 100;

/// The length of a step. All times are in milliseconds.
const PERIOD: u64 = 500;

/// When a fault may begin. The first probes leave after 3 s.
const FAULT_TIMES: [u64; 2] = [4000, 4500];

pub(super) fn system() -> System {
    System::new(
        "gossip",
        "4 members with default timeouts; at one of 2 times one crashes, leaves or is briefly cut \
         off, a link fails, the ring splits, all are cut off and later one crashes, or a fifth \
         joins a table of 2 pages",
        |lacks| Gossip(mechanisms_without(lacks)),
        &[
            ("a suspicion stands although its node lives", Rule::Refutation, SPARED),
            ("the halves of a ring stay apart", Rule::DeadSought, RETURNS),
        ],
    )
}

struct Gossip(Without);

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Fault {
    /// The member is down, and then restarts.
    Crash(usize),
    /// The member leaves, and later restarts.
    Leave(usize),
    /// The member is cut off for two periods.
    Blip(usize),
    /// The link between two members fails.
    Cut(usize, usize),
    /// The members below this one are cut off from the others.
    Split(usize),
    /// All members are cut off from each other. Later one of them crashes.
    Outage,
    Join,
}

impl Fault {
    /// Returns how long the fault lasts, and how long the tables may differ after it.
    fn times(self) -> (u64, u64) {
        match self {
            Fault::Crash(_) | Fault::Leave(_) => (7000, 2000),
            Fault::Blip(_) => (2 * PERIOD, 2000),
            Fault::Cut(..) => (7000, 0),
            Fault::Split(_) | Fault::Outage => (9000, 3000),
            Fault::Join => (0, 2000),
        }
    }

    fn separates(self, one: usize, other: usize) -> bool {
        match self {
            Fault::Crash(member) | Fault::Blip(member) => (one == member) != (other == member),
            Fault::Cut(a, b) => [(a, b), (b, a)].contains(&(one, other)),
            Fault::Split(first) => (one < first) != (other < first),
            Fault::Outage => one != other,
            Fault::Leave(_) | Fault::Join => false,
        }
    }

    /// Returns after how long `observer` must report the node of `member`, if it may at all.
    fn report_time(self, observer: usize, member: usize) -> Option<u64> {
        match self {
            Fault::Crash(it) => (it == member).then_some(5000),
            Fault::Leave(it) => (it == member).then_some(PERIOD),
            Fault::Split(_) | Fault::Outage => self.separates(observer, member).then_some(8500),
            Fault::Blip(_) | Fault::Cut(..) | Fault::Join => None,
        }
    }
}

#[derive(Clone, Debug, Default, Hash)]
struct World {
    now: u64,
    states: [Option<MemberState<Disk>>; FOUNDERS + 1],
    timers: VecMap<(usize, Timer), u64>,
    /// The nodes in each member's last report, and its time.
    reports: VecMap<usize, (BTreeSet<Id>, u64)>,
    /// Whether the founders know of 40 former members.
    is_old: bool,
    /// The fault, and when it began.
    fault: Option<(Fault, u64)>,
}

impl World {
    /// Returns the fault while it lasts, with its age.
    fn suffers(&self) -> Option<(Fault, u64)> {
        let (fault, since) = self.fault?;
        Some((fault, self.now - since)).filter(|(_, age)| *age < fault.times().0)
    }

    /// Returns for how long the tables should have agreed.
    fn calm(&self) -> Option<u64> {
        let (fault, since) = self.fault?;
        self.now.checked_sub(since + fault.times().0 + fault.times().1)
    }

    fn running(&self) -> impl Iterator<Item = (usize, &MemberState<Disk>)> {
        let is_up = |id| !matches!(self.suffers(), Some((Fault::Crash(it), _)) if it == id);
        let states = self.states.iter().enumerate().filter(move |(id, _)| is_up(*id));
        states.filter_map(|(id, state)| Some((id, state.as_ref()?)))
    }

    /// Returns whether `holds` is true of each running member and each founder, given the age of a
    /// report that names the founder's node.
    fn all_pairs(&self, holds: impl Fn(usize, usize, Option<u64>) -> bool) -> bool {
        self.running().all(|(observer, _)| {
            (0..FOUNDERS).all(|member| {
                let report = self.reports.get(&observer);
                let report = report.filter(|it| it.0.contains(&(NODE + member).into()));
                holds(observer, member, report.map(|(_, at)| self.now - at))
            })
        })
    }
}

impl Gossip {
    fn actor(&self, id: usize) -> Detector {
        let seeds = 0..if id == FOUNDERS { 1 } else { FOUNDERS };
        let seeds = cold::map(seeds.map(|member| (member.into(), (NODE + member).into())));
        let coordinator = Some((COORDINATOR + id).into());
        Member::with((NODE + id).into(), seeds, coordinator, Timeouts::default(), self.0)
    }

    fn start(&self, world: &mut World, id: usize) {
        let mut disk = Disk::default();
        Member::<Disk>::init(&mut disk);
        // The former members were on the founders' nodes, which are not gone for that.
        for former in (FORMER..FORMER + 40).filter(|_| world.is_old && id < FOUNDERS) {
            let entry = Entry { status: Status::Left, ..Entry::expected((NODE + 1).into()) };
            disk.put(Key::Member(former.into()), Row::Member(entry));
        }
        let (disk, mut out) = (world.states[id].take().map_or(disk, |it| it.store), Out::new());
        world.timers.retain(|((owner, _), _)| *owner != id);
        world.reports.remove(&id);
        world.states[id] = self.actor(id).start(id.into(), Some(disk), &mut out);
        self.perform(world, id, out);
    }

    /// Carries out a member's commands, and delivers all messages that follow from them.
    fn perform(&self, world: &mut World, id: usize, out: Out<Detector>) {
        let mut commands = VecDeque::from_iter(out.into_iter().map(|command| (id, command)));
        // A message that is relayed in a circle must not hang the search.
        for _ in 0..1000 {
            let Some((src, command)) = commands.pop_front() else { return };
            match command {
                Command::Send(_, Msg::Report(it)) => {
                    world.reports.insert(src, (it.gone, world.now))
                }
                Command::Send(dst, msg) => {
                    let dst = usize::from(dst);
                    if dst <= FOUNDERS
                        && !world.suffers().is_some_and(|it| it.0.separates(src, dst))
                    {
                        let event = Event::Message(src, msg);
                        let out =
                            steps::handle(&self.actor(dst), &mut world.states[dst], dst, event);
                        commands.extend(out.into_iter().map(|command| (dst, command)));
                    }
                }
                Command::SetTimer(timer, delay) => {
                    let delay = ((delay.start + delay.end) / 2).as_millis() as u64;
                    world.timers.insert((src, timer), world.now + delay.max(1));
                }
                Command::CancelTimer(timer) => _ = world.timers.remove(&(src, timer)),
                Command::Save(_) | Command::ChooseRandom(..) => {}
            }
        }
    }

    fn handle(&self, world: &mut World, id: usize, event: Event<Detector>) {
        let out = steps::handle(&self.actor(id), &mut world.states[id], id, event);
        self.perform(world, id, out);
    }
}

impl Model for Gossip {
    type State = World;
    type Action = Option<Fault>;

    fn init_states(&self) -> Vec<World> {
        let start = |is_old| {
            let mut world = World { is_old, ..World::default() };
            (0..FOUNDERS).for_each(|id| self.start(&mut world, id));
            world
        };
        [false, true].map(start).into()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Option<Fault>>) {
        if world.fault.map_or(world.now < FAULT_TIMES[1], |_| world.calm() < Some(20_000)) {
            actions.push(None);
        }
        if matches!(world.fault, Some((Fault::Outage, _))) && world.calm() == Some(0) {
            actions.push(Some(Fault::Crash(0)));
        }
        if world.fault.is_some() || !FAULT_TIMES.contains(&world.now) {
            return;
        }
        if world.is_old {
            return actions.push(Some(Fault::Join));
        }
        for member in 0..FOUNDERS {
            actions.extend(
                [Fault::Crash(member), Fault::Leave(member), Fault::Blip(member)].map(Some),
            );
            actions.extend((0..member).map(|other| Some(Fault::Cut(other, member))));
        }
        actions.extend([Fault::Split(1), Fault::Split(2), Fault::Outage].map(Some));
    }

    fn next_state(&self, before: &World, fault: Option<Fault>) -> Option<World> {
        let (mut world, end) = (before.clone(), before.now + PERIOD);
        world.fault = fault.map(|fault| (fault, world.now)).or(world.fault);
        match fault {
            Some(Fault::Join) => self.start(&mut world, FOUNDERS),
            Some(Fault::Leave(id)) => self.handle(&mut world, id, Event::Message(id, Msg::Leave)),
            Some(Fault::Crash(id)) => world.timers.retain(|((owner, _), _)| *owner != id),
            _ => {}
        }
        while let Some((due, key)) = world.timers.iter().map(|(key, due)| (*due, *key)).min()
            && due < end
        {
            world.now = due;
            world.timers.remove(&key);
            self.handle(&mut world, key.0, Event::Timer(key.1));
        }
        world.now = end;
        if let Some((fault @ (Fault::Crash(id) | Fault::Leave(id)), since)) = world.fault
            && end == since + fault.times().0
        {
            self.start(&mut world, id);
        }
        Some(world)
    }

    fn format_action(&self, fault: &Option<Fault>) -> String {
        fault.map_or("500 ms pass".into(), |fault| format!("{fault:?} begins"))
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(SPARED, |_, it| {
                it.all_pairs(|observer, member, report| match it.fault {
                    // After a split, each half tells the other whom it holds to be dead.
                    Some((Fault::Split(_) | Fault::Outage, _)) if it.suffers().is_none() => true,
                    Some((Fault::Cut(..), _)) => {
                        let row =
                            it.states[observer].as_ref().and_then(|it| it.table.get(member.into()));
                        row == Some(&Entry::expected((NODE + member).into()))
                    }
                    fault => {
                        report.is_none()
                            || fault.is_some_and(|it| it.0.report_time(observer, member).is_some())
                    }
                })
            }),
            always(FOUND, |_, it| {
                let Some((fault, age)) = it.suffers() else { return true };
                it.all_pairs(|observer, member, report| {
                    fault.report_time(observer, member).is_none_or(|time| age < time)
                        || report.is_some_and(|age| age <= 3 * PERIOD)
                })
            }),
            always(RETURNS, |_, it| {
                let tables = Vec::from_iter(it.running().map(|(_, state)| &state.table));
                it.calm().is_none()
                    || it.all_pairs(|_, _, report| report.is_none())
                        && tables.iter().all(|table| *table == tables[0])
                        && tables[0].alive().count() == tables.len()
            }),
            always(QUIET, |_, it| {
                it.is_old
                    || it.calm() < Some(10_000)
                    || it.running().all(|it| it.1.rumours.is_empty())
            }),
            sometimes("a member refutes a suspicion", |_, it| {
                let has_refuted = |(id, it): (usize, &MemberState<Disk>)| {
                    it.table.get(id.into()).is_some_and(|own| own.incarnation > it.start)
                };
                matches!(it.fault, Some((Fault::Blip(_), _))) && it.running().any(has_refuted)
            }),
        ]
    }
}
