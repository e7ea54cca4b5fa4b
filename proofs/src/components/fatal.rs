//! Models of [`chainring_model::fatal`], on a chain's replicas and gateway.
//!
//! A batch has three commands, and the first two take long. The second is either fatal to each node
//! that executes it, or harmless. One replica may also crash for no reason. Each actor gets its
//! messages in order, and a name reaches all nodes at once. Consensus on a view is one step.

mod names;

use super::System;
use super::steps::{self, Sent};
use chainring_model::busy::INTERVAL;
use chainring_model::chain::msg::Invoke;
use chainring_model::chain::{Actor, ActorState, Gateway, Key, Message, Reads, Replica, Row};
use chainring_model::chain::{Timeouts, Timer, View};
use chainring_model::coordinator::{self, msg::Install};
use chainring_model::fatal::{Announcer, Named};
use chainring_model::internal::{READS_AHEAD, Rule, shaped};
use chainring_model::kv::{Batch, Effects, Op, OpId, Value};
use chainring_model::machine::{Machine, Rows};
use chainring_model::shipped::{ChainActors, Feature};
use chainring_model::{Without, store::MapStore};
use stateright::{Model, Property};
use std::collections::VecDeque;
use std::time::Duration;

type Disk = MapStore<Key, Row>;

const GATEWAY: usize = 3;
const CLIENT: usize = 4;
const COORDINATOR: usize = 5;

const COMMANDS: [&str; 3] = ["slow", "long", "last"];

/// The names under which nodes announce the two long commands.
const NAMES: [u64; 2] = [5, 7];

/// The place of the command that may be fatal.
const SUSPECT: usize = 1;

/// Whether each of the long commands is refused.
type Refused = [bool; 2];

const ONE_NODE: &str = "a command kills at most one node";
const BLAMED: &str = "a command is refused only if a node died during it";

pub(super) fn systems() -> [System; 3] {
    [
        System::new(
            "fatal-write",
            "3 replicas; 1 batch of 3 writes, 2 of them long and 1 perhaps fatal; 1 retry; \
             1 other crash",
            |without| Chain { is_read: false, without },
            &[
                ("a long command is not named", Rule::CommandNamed, ONE_NODE),
                ("a name is not withdrawn", Rule::NameWithdrawn, BLAMED),
            ],
        ),
        System::new(
            "fatal-read",
            "3 replicas; 1 batch of 3 reads, 2 of them long and 1 perhaps fatal; 1 retry; \
             1 other crash",
            |without| Chain { is_read: true, without },
            &[("a read is refused beside a live node", Rule::ReadAwaitsSilence, BLAMED)],
        ),
        names::system(),
    ]
}

/// Answers each command with its name, and counts it as a key.
#[derive(Debug)]
struct Commands(Refused);

impl Machine for Commands {
    fn execute(&self, batch: &Batch, _: u64, rows: &dyn Rows) -> Effects {
        let replies = Vec::from_iter(batch.runs.iter().map(|run| self.read(run, 0, rows)));
        Effects::new(Vec::new(), rows.keys() + executed(&replies), replies)
    }

    fn read(&self, run: &Value, _: usize, _: &dyn Rows) -> Value {
        let mut long = COMMANDS.iter().zip(self.0);
        let is_refused = long.any(|(command, is_refused)| is_refused && *run == (*command).into());
        if is_refused { "ERR".into() } else { run.clone() }
    }
}

fn executed(replies: &[Value]) -> u64 {
    replies.iter().filter(|reply| **reply != "ERR".into()).count() as u64
}

struct Chain {
    is_read: bool,
    without: Option<Rule>,
}

#[derive(Clone, Debug, Hash)]
struct World {
    is_fatal: bool,
    view: View,
    states: Vec<ActorState<Disk>>,
    inboxes: [VecDeque<Sent<Message>>; 4],
    running: [Option<Running>; 3],
    named: Named,
    now: Duration,
    replies: Vec<Value>,
    may_retry: bool,
    may_crash: bool,
    /// The number of replicas that have died during each long command.
    victims: [u8; 2],
}

/// A replica that executes a long command of its first message.
#[derive(Clone, Debug, Hash)]
struct Running {
    /// The place of that command.
    command: usize,
    refused: Refused,
    announcer: Announcer,
}

#[derive(Clone, Debug)]
enum Action {
    Deliver(usize),
    /// A long command ends, or kills its replica.
    End(usize),
    Crash(usize),
    Remove(usize),
    Retry,
}

impl World {
    fn is_alive(&self, actor: usize) -> bool {
        !matches!(self.states[actor], ActorState::Stopped)
    }

    fn send(&mut self, all: Vec<Sent<Message>>) {
        for sent in all {
            if let Message::Return(it) = &sent.2 {
                self.replies.extend(it.outcome.replies().into_iter().flatten().flatten().cloned());
            } else if sent.1 <= GATEWAY && self.is_alive(sent.1) {
                self.inboxes[sent.1].push_back(sent);
            }
        }
    }

    /// Ends a replica. What it has sent and is not yet handled is lost.
    fn kill(&mut self, replica: usize) {
        if let Some(Running { command, .. }) = self.running[replica].take() {
            self.victims[command] += 1;
        }
        (self.states[replica], self.inboxes[replica]) = (ActorState::Stopped, VecDeque::new());
        self.inboxes.iter_mut().for_each(|inbox| inbox.retain(|sent| sent.0 != replica));
    }
}

impl Chain {
    fn actor(world: &World, id: usize, refused: Refused) -> Actor<Disk, Without> {
        let build = shaped(ChainActors::new(Timeouts::default(), 1, 0, Without(None)), READS_AHEAD);
        // The model has no leases, and the last replica must answer too.
        let build = build.without(Feature::LeaseWhenAlone);
        // A read goes to two live members only if the client's node is one of them.
        let nearest = (!world.is_fatal).then_some(0.into());
        let machine = match refused {
            [false, false] => &Commands([false, false]),
            [false, true] => &Commands([false, true]),
            [true, false] => &Commands([true, false]),
            [true, true] => &Commands([true, true]),
        };
        match id {
            GATEWAY => Actor::Gateway(build.gateway(CLIENT.into(), nearest, world.view.clone())),
            _ => Actor::Replica(build.executing(machine).replica()),
        }
    }

    fn handled(world: &World, id: usize, refused: Refused) -> Option<World> {
        let mut next = world.clone();
        let msg = next.inboxes[id].pop_front()?;
        let sent = steps::deliver(&Self::actor(world, id, refused), &mut next.states[id], msg);
        next.send(sent);
        Some(next)
    }

    /// Lets a replica that runs a command observe it, or that it has ended.
    fn announce(&self, world: &mut World, replica: usize, has_ended: bool) {
        let Some(Running { command, announcer, .. }) = &mut world.running[replica] else { return };
        let name = (!has_ended).then_some(NAMES[*command]);
        if let Some(msg) = announcer.on_observation(name, world.now, self.without.into()) {
            world.named.on_message(replica.into(), &msg, world.now);
        }
    }

    fn wait(&self, world: &mut World, time: Duration) {
        world.now += time;
        (0..3).for_each(|replica| self.announce(world, replica, false));
    }

    /// Runs a command for long enough that it is named.
    fn run(&self, world: &mut World, replica: usize, running: Running) {
        world.running[replica] = Some(running);
        self.announce(world, replica, false);
        self.wait(world, INTERVAL);
    }

    /// Lets an actor handle its first message, up to the first long command that it executes.
    fn deliver(&self, world: &World, id: usize) -> Option<World> {
        let fatal = world.named.refused(id.into(), self.is_read, world.now, self.without.into());
        let refused = NAMES.map(|name| fatal.contains(&name));
        let without_long = Self::handled(world, id, [true; 2])?;
        let with_long = Self::handled(world, id, refused)?;
        // The step executes a long command if the machine makes a difference to it.
        let differs =
            with_long.states != without_long.states || with_long.inboxes != without_long.inboxes;
        if !differs || !matches!(world.inboxes[id][0].2, Message::Request(_)) {
            return Some(with_long);
        }
        let command = refused.iter().position(|is_refused| !is_refused)?;
        let mut next = world.clone();
        self.run(&mut next, id, Running { command, refused, announcer: Announcer::default() });
        Some(next)
    }

    /// Ends a replica's long command, and goes on to the next one or to the end of the step.
    fn end(&self, world: &World, replica: usize) -> Option<World> {
        let running = world.running[replica].clone()?;
        let mut next = world.clone();
        if running.command == SUSPECT && world.is_fatal {
            next.kill(replica);
        } else if running.command < SUSPECT && !running.refused[SUSPECT] {
            self.run(&mut next, replica, Running { command: SUSPECT, ..running });
        } else {
            next = Self::handled(world, replica, running.refused)?;
            self.announce(&mut next, replica, true);
            next.running[replica] = None;
        }
        Some(next)
    }
}

impl Model for Chain {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let start = |is_fatal| {
            let view =
                View::new(1, [0, 1, 2].map(Into::into).into()).decided_by(vec![COORDINATOR.into()]);
            let (states, inboxes, running, named, now, replies, victims) = Default::default();
            let mut world = World {
                is_fatal,
                view,
                states,
                inboxes,
                running,
                named,
                now,
                replies,
                victims,
                may_retry: true,
                may_crash: true,
            };
            for id in 0..=GATEWAY {
                let mut disk = Disk::default();
                match id {
                    GATEWAY => Gateway::init(&mut disk),
                    _ => Replica::init(&mut disk, world.view.clone()),
                }
                world.states.push(steps::start(&Self::actor(&world, id, [false; 2]), id, disk));
            }
            let runs = COMMANDS.map(Value::from).into();
            let batch =
                if self.is_read { Batch::reading(runs) } else { Batch::writing(runs, Vec::new()) };
            let id = OpId { gateway: GATEWAY.into(), incarnation: 1, lane: 0, seq: 1 };
            let invoke = Invoke {
                id,
                key: Batch::chain_key(),
                op: Op::of_batch(batch),
                reads: Reads::Eventual,
            };
            world.send(vec![(CLIENT, GATEWAY, Message::Invoke(invoke))]);
            world
        };
        [true, false].map(start).into()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        for replica in world.view.chain.iter().map(|id| usize::from(*id)) {
            if !world.is_alive(replica) {
                actions.extend((world.view.chain.len() > 1).then_some(Action::Remove(replica)));
                continue;
            }
            let is_running = world.running[replica].is_some();
            actions.push(if is_running { Action::End(replica) } else { Action::Deliver(replica) });
            actions.extend(
                (world.may_crash && world.replies.is_empty()).then_some(Action::Crash(replica)),
            );
        }
        actions.push(Action::Deliver(GATEWAY));
        let is_slow = world.running.iter().any(Option::is_some);
        actions.extend((world.may_retry && is_slow).then_some(Action::Retry));
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut next = world.clone();
        match action {
            Action::Deliver(id) => return self.deliver(world, id),
            Action::End(replica) => return self.end(world, replica),
            Action::Crash(replica) => {
                next.kill(replica);
                next.may_crash = false;
            }
            Action::Remove(replica) => {
                self.wait(&mut next, Timeouts::default().views.suspect.start);
                next.view.chain.retain(|id| *id != replica.into());
                next.view.epoch += 1;
                let install =
                    Message::Views(coordinator::Msg::Install(Install { view: next.view.clone() }));
                next.send((0..=GATEWAY).map(|id| (COORDINATOR, id, install.clone())).collect());
            }
            Action::Retry => {
                let gateway = Self::actor(world, GATEWAY, [false; 2]);
                let sent =
                    steps::fire(&gateway, &mut next.states[GATEWAY], GATEWAY, &Timer::Retry(0));
                next.send(sent);
                next.may_retry = false;
            }
        }
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(ONE_NODE, |_, it| it.victims[SUSPECT] <= 1),
            always(BLAMED, |_, it| {
                let mut long = it.replies.iter().zip(it.victims);
                long.all(|(reply, victims)| *reply != "ERR".into() || victims > 0)
            }),
            always("exactly the answered commands take effect", |_, it| {
                it.replies.is_empty()
                    || it.states.iter().all(|state| match state {
                        ActorState::Replica(replica) => {
                            [0, executed(&it.replies)].contains(&replica.keys)
                        }
                        _ => true,
                    })
            }),
            sometimes("the others are answered", |_, it| {
                it.replies == ["slow", "ERR", "last"].map(Value::from)
            }),
            sometimes("two commands are refused", |_, it| {
                it.replies == ["ERR", "ERR", "last"].map(Value::from)
            }),
            sometimes("a failover goes unnoticed", |_, it| {
                executed(&it.replies) == 3 && it.view.epoch > 1
            }),
        ]
    }
}
