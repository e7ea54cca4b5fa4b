//! A model of the busy message, with a mutant for each of its rules.
//!
//! It runs a node's actors: two replicas, a coordinator and a gateway with one write. Time passes
//! in ticks of 50 ms, and a message arrives within its tick. Either replica begins a long step just
//! before the write. At any tick the step may end, or the node may be killed. The step may also
//! never end. In addition, a run may have one of the [`Fault`]s.

mod cases;
mod faults;
mod reports;
mod timers;

use crate::sorted::VecMap;
use chainring_model::busy::{Heard, INTERVAL, Observation, Sender};
use chainring_model::chain::msg::Invoke;
use chainring_model::chain::{Actor, ActorState, Gateway, Key, Message, Nested, Reads};
use chainring_model::chain::{Replica, Row, Timeouts, Timer, View};
use chainring_model::coordinator::Coordinator;
use chainring_model::internal::{BusyPolicy, Rule};
use chainring_model::internal::{Mutable, READS_AHEAD, shaped};
use chainring_model::kv::{Op, OpId, Outcome};
use chainring_model::{Without, shipped::ChainActors, store::MapStore};
use stateright::actor::{Actor as _, Command, Id, Out};
use stateright::{Model, Property};
use std::borrow::Cow;
use std::ops::Range;
use std::time::Duration;

type Disk = MapStore<Key, Row>;

const COORDINATOR: usize = 2;
const GATEWAY: usize = 3;
const CLIENT: usize = 4;

const BOUND: Duration = Duration::from_millis(1000);
const FAILOVER: Duration = Duration::from_millis(500);
const END: Duration = Duration::from_millis(2600);

/// The times after which a fault may begin, in milliseconds.
const FAULT_TIMES: [u128; 3] = [0, 400, 850];

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Fault {
    /// Two busy messages in a row are lost.
    Loss,
    /// The coordinator misses five busy messages in a row.
    Outage,
    /// This actor's node is paused for 400 ms, and then fires its timers before it reads a message.
    Pause(usize),
    /// The network repeats an old busy message for ever.
    Echo,
    /// The feature level is too low for the message.
    OldLevel,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Wait,
    Finish,
    Kill,
    Begin(Fault),
}

#[derive(Clone, Debug, Default, Hash, PartialEq)]
struct World {
    now: Duration,
    states: Vec<ActorState<Disk>>,
    /// Each actor's timers, with when they were set and first due.
    timers: VecMap<(usize, Timer), Range<Duration>>,
    /// The busy messages that each actor's node has received.
    heard: [Heard; 4],
    network: Vec<(usize, usize, Message)>,
    /// The links that lose all messages.
    cut: Vec<(usize, usize)>,
    /// The replica that takes the long step.
    slow: usize,
    finished: Option<Duration>,
    killed: Option<Duration>,
    fault: Option<(Fault, Duration)>,
    outcome: Option<Outcome>,
    /// Whether the slow replica has ever been suspected, and removed.
    was_suspected: bool,
    was_removed: bool,
    /// Whether a replica has handled a message with a lease while it was not a member.
    was_stale: bool,
}

impl World {
    /// Returns whether a fault began less than `ticks` ago.
    fn suffers(&self, fault: Fault, ticks: u32) -> bool {
        self.fault.is_some_and(|(it, since)| it == fault && self.now < since + INTERVAL * ticks)
    }

    fn had(&self, fault: Fault) -> bool {
        self.suffers(fault, u32::MAX)
    }

    fn runs(&self, actor: usize) -> bool {
        (actor != self.slow || self.finished.is_some()) && !self.is_paused(actor)
    }

    fn is_paused(&self, actor: usize) -> bool {
        self.suffers(Fault::Pause(actor), 8)
    }

    /// Returns whether the other replica was paused, which may have left the slow one alone.
    fn has_lost_peer(&self) -> bool {
        self.had(Fault::Pause(1 - self.slow))
    }

    fn is_member(&self, replica: usize) -> bool {
        self.states[COORDINATOR].view().unwrap().chain.contains(&replica.into())
    }

    /// Returns whether the slow replica is alive, within the bound, and able to say so.
    fn is_only_busy(&self) -> bool {
        let is_in_time = self.finished.unwrap_or(self.now) <= BOUND;
        let is_mute = self.had(Fault::OldLevel) || self.had(Fault::Pause(self.slow));
        self.killed.is_none() && is_in_time && !is_mute
    }

    /// Returns whether the slow replica is overdue for removal, although nothing hinders that.
    fn outstays(&self, failed: Duration) -> bool {
        let is_hindered =
            self.had(Fault::Echo) || self.had(Fault::Pause(COORDINATOR)) || self.has_lost_peer();
        self.now >= failed + FAILOVER && !self.was_removed && !is_hindered
    }

    fn perform(&mut self, actor: usize, out: Out<Actor<Disk, Without>>) {
        for command in out {
            match command {
                Command::Send(_, Message::Return(it)) => self.outcome = Some(it.outcome),
                Command::Send(_, Message::Opened(_)) => {}
                Command::Send(dst, _) if self.cut.contains(&(actor, dst.into())) => {}
                Command::Send(dst, msg) => self.network.push((actor, dst.into(), msg)),
                Command::SetTimer(timer, delay) => {
                    self.timers.insert((actor, timer), self.now..self.now + delay.start);
                }
                Command::CancelTimer(timer) => _ = self.timers.remove(&(actor, timer)),
                Command::Save(_) | Command::ChooseRandom(..) => {}
            }
        }
    }
}

struct System {
    actors: Vec<(Actor<Disk, Without>, Disk)>,
    bound: Duration,
    without: Option<Rule>,
}

impl System {
    fn new(timeouts: Timeouts, bound: Duration, without: Option<Rule>) -> Self {
        let view = View::new(1, vec![0.into(), 1.into()]).decided_by(vec![COORDINATOR.into()]);
        let build = shaped(ChainActors::new(timeouts, 1, 0, Without(None)), READS_AHEAD);
        let [mut of_replica, mut of_gateway, disk] = [(); 3].map(|()| Disk::default());
        let mut of_coordinator = Nested(disk);
        Replica::init(&mut of_replica, view.clone());
        Coordinator::init(&mut of_coordinator, view.clone());
        Gateway::init(&mut of_gateway);
        let mut actors = vec![(Actor::Replica(build.replica()), of_replica); 2];
        let coordinator = build.coordinator(vec![GATEWAY.into()], None, 1);
        let coordinator = coordinator.keeping(without.into());
        actors.push((Actor::Coordinator(coordinator), of_coordinator.0));
        actors.push((Actor::Gateway(build.gateway(CLIENT.into(), None, view)), of_gateway));
        System { actors, bound, without }
    }

    fn policy(&self, actor: usize) -> BusyPolicy {
        BusyPolicy { own: actor.into(), bound: self.bound, rules: self.without.into() }
    }

    /// Lets an actor handle a message, or else a timer.
    fn step(&self, world: &mut World, index: usize, event: Result<(usize, Message), Timer>) {
        let state = std::mem::replace(&mut world.states[index], ActorState::Stopped);
        let (actor, mut state, mut out) = (&self.actors[index].0, Cow::Owned(state), Out::new());
        match event {
            Ok((src, msg)) => actor.on_msg(index.into(), &mut state, src.into(), msg, &mut out),
            Err(timer) => actor.on_timeout(index.into(), &mut state, &timer, &mut out),
        }
        if let ActorState::Coordinator(state, _) = &*state {
            world.was_suspected |= state.suspects.contains(&world.slow.into());
        }
        world.states[index] = state.into_owned();
        world.was_removed |= !world.is_member(world.slow);
        world.perform(index, out);
    }

    fn fire(&self, world: &mut World) {
        for key @ (actor, timer) in Vec::from_iter(world.timers.iter().map(|(key, _)| *key)) {
            let Some(set) = world.timers.get(&key).filter(|set| set.end <= world.now) else {
                continue;
            };
            let (heard, state) = (&world.heard[actor], &world.states[actor]);
            let until = self.policy(actor).postpone_chain_timer(heard, state, timer, set.clone());
            if world.runs(actor) && until <= Some(world.now) {
                world.timers.remove(&key);
                self.step(world, actor, Err(timer));
            }
        }
    }

    fn announce(&self, world: &mut World) {
        let is_working = world.finished.or(world.killed).is_none() && !world.is_paused(world.slow);
        let seen = Observation { now: world.now, step: world.now, ..Observation::default() };
        let msg =
            Sender::default().on_observation(&self.policy(world.slow), seen).filter(|_| is_working);
        let level = if world.had(Fault::OldLevel) { 1 } else { 2 };
        let is_sent = msg.clone().and_then(|msg| msg.at_level::<Message>(level)).is_some();
        let arrives = is_sent && !world.suffers(Fault::Loss, 2) || world.had(Fault::Echo);
        for actor in 0..world.heard.len() {
            let is_missed = actor == COORDINATOR && world.suffers(Fault::Outage, 5);
            if arrives && !is_missed && world.runs(actor) || actor == world.slow && msg.is_some() {
                world.heard[actor].on_busy(world.slow.into(), world.now);
            }
        }
    }

    fn deliver(&self, world: &mut World) {
        while let Some(next) = world.network.iter().position(|(_, dst, _)| world.runs(*dst)) {
            let (src, dst, msg) = world.network.remove(next);
            if let ActorState::Replica(replica) = &world.states[dst] {
                world.was_stale |= replica.lease.is_live() && !world.is_member(dst);
            }
            self.step(world, dst, Ok((src, msg)));
        }
    }
}

impl Model for System {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let mut world = World { finished: Some(Duration::ZERO), ..World::default() };
        for (index, (actor, disk)) in self.actors.iter().enumerate() {
            let mut out = Out::new();
            world.states.push(actor.on_start(Id::from(index), &Some(disk.clone()), &mut out));
            world.perform(index, out);
        }
        self.deliver(&mut world);
        let id = OpId { gateway: GATEWAY.into(), incarnation: 1, lane: 0, seq: 1 };
        let write = Invoke { id, key: "x".into(), op: Op::Put("a".into()), reads: Reads::Any };
        world.network.push((CLIENT, GATEWAY, Message::Invoke(write)));
        let start = |slow, fault| World { slow, fault, finished: None, ..world.clone() };
        let faults = [None, Some((Fault::OldLevel, Duration::ZERO))];
        faults.into_iter().flat_map(|fault| [start(0, fault), start(1, fault)]).collect()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        let ended = world.finished.or(world.killed);
        if world.now >= ended.map_or(END, |ended| ended + FAILOVER) {
            return;
        }
        actions.push(Action::Wait);
        if ended.is_none() {
            actions.push(Action::Finish);
            actions.extend((!world.was_removed).then_some(Action::Kill));
            if world.fault.is_none() && FAULT_TIMES.contains(&world.now.as_millis()) {
                actions.extend([Fault::Loss, Fault::Outage, Fault::Echo].map(Action::Begin));
                actions.extend((0..=GATEWAY).map(Fault::Pause).map(Action::Begin));
            }
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = World { now: world.now + INTERVAL, ..world.clone() };
        match action {
            Action::Wait => {}
            Action::Finish => world.finished = Some(world.now),
            Action::Kill => world.killed = Some(world.now),
            Action::Begin(fault) => world.fault = Some((fault, world.now)),
        }
        if let Some((Fault::Pause(actor), since)) = world.fault
            && !world.is_paused(actor)
        {
            world.heard[actor].on_stall(since..since + INTERVAL * 8);
        }
        self.fire(&mut world);
        self.announce(&mut world);
        self.deliver(&mut world);
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always("busy is not suspected", |_, it| {
                !(it.is_only_busy() && it.was_suspected) || it.had(Fault::Outage)
            }),
            always("busy stays", |_, it| !(it.is_only_busy() && it.was_removed)),
            always("the write waits", |_, it| {
                let is_held_up = it.had(Fault::Pause(GATEWAY)) || it.has_lost_peer();
                !it.is_only_busy() || is_held_up || it.outcome == it.finished.map(|_| Outcome::Done)
            }),
            always("killed is removed", |_, it| !it.killed.is_some_and(|at| it.outstays(at))),
            always("hung is removed", |_, it| it.finished.is_some() || !it.outstays(BOUND)),
            always("echoes end", |_, it| {
                it.finished.is_some() || it.now < END || it.was_removed || it.has_lost_peer()
            }),
            always("no lease outside the view", |_, it| !it.was_stale),
            sometimes("the longest step", |_, it| it.finished == Some(BOUND) && it.is_only_busy()),
            sometimes("a late message", |_, it| it.is_only_busy() && it.was_suspected),
            sometimes("a removed replica goes on", |_, it| it.was_removed && it.finished.is_some()),
        ]
    }
}

pub(super) fn systems() -> [super::System; 4] {
    // The deadline and the report of silence are shortened to come before the bound.
    let (deadline, unheard) = (Some(Duration::from_millis(600)), Some(2));
    let step = super::System::new(
        "busy-step",
        "2 replicas, 1 coordinator, 1 write; 1 long step, which ends at any tick of 50 ms or \
         never; 1 kill; lost or repeated busy messages, or a pause of any actor",
        move |without| {
            System::new(Timeouts { deadline, unheard, ..Timeouts::default() }, BOUND, without)
        },
        &[
            ("a busy member is suspected", Rule::BusyNotSuspected, "busy is not suspected"),
            ("a stalled coordinator suspects", Rule::OwnStallExcuses, "busy is not suspected"),
            ("a busy suspect is removed", Rule::BusyNotRemoved, "busy stays"),
            ("a busy neighbour is reported", Rule::BusyNotReported, "busy stays"),
            ("a deadline ignores a busy member", Rule::BusyAwaited, "the write waits"),
            ("a hung node stays busy", Rule::BusySenderBound, "hung is removed"),
            ("a timer is postponed for ever", Rule::BusyReceiverBound, "echoes end"),
            ("a busy replica keeps its lease", Rule::BusyLeaseEnds, "no lease outside the view"),
        ],
    );
    [step, faults::system(), reports::system(), timers::system()]
}
