//! Models of [`chainring_model::fatal`], on a chain's replicas and gateway.
//!
//! A batch has three commands. The second takes long, and is either fatal to each node that
//! executes it, or harmless. One replica may also crash for no reason. Each actor gets its messages
//! in order, and a name reaches all nodes at once. Consensus on a view is one step.

mod names;

use super::System;
use super::steps::{self, Sent};
use chainring_model::busy::INTERVAL;
use chainring_model::chain::msg::Invoke;
use chainring_model::chain::{Actor, ActorState, Gateway, Key, Message, Reads, Replica, Row};
use chainring_model::chain::{Timeouts, Timer, View};
use chainring_model::coordinator::{self, msg::Install};
use chainring_model::fatal::{Announcer, Named};
use chainring_model::internal::Rule;
use chainring_model::kv::{Batch, Effects, Op, OpId, Value};
use chainring_model::machine::{Machine, Rows};
use chainring_model::{Without, shipped::ChainActors, store::MapStore};
use stateright::{Model, Property};
use std::collections::VecDeque;
use std::time::Duration;

type Disk = MapStore<Key, Row>;

const GATEWAY: usize = 3;
const CLIENT: usize = 4;
const COORDINATOR: usize = 5;

const COMMANDS: [&str; 3] = ["first", "long", "last"];
const LONG: u64 = 7;

const ONE_NODE: &str = "a command kills at most one node";
const BLAMED: &str = "a command is refused only if a node died during it";

pub(super) fn systems() -> [System; 3] {
    [
        System::new(
            "fatal-write",
            "3 replicas; 1 batch of 3 writes, one of them long and perhaps fatal; 1 retry; \
             1 other crash",
            |without| Chain { is_read: false, without },
            &[
                ("a long command is not named", Rule::CommandNamed, ONE_NODE),
                ("a name is not withdrawn", Rule::NameWithdrawn, BLAMED),
            ],
        ),
        System::new(
            "fatal-read",
            "3 replicas; 1 batch of 3 reads, one of them long and perhaps fatal; 1 retry; \
             1 other crash",
            |without| Chain { is_read: true, without },
            &[("a read is refused beside a live node", Rule::ReadAwaitsSilence, BLAMED)],
        ),
        names::system(),
    ]
}

/// Answers each command with its name, and counts it as a key.
#[derive(Debug)]
struct Commands {
    refuses: bool,
}

impl Machine for Commands {
    fn execute(&self, batch: &Batch, _: u64, rows: &dyn Rows) -> Effects {
        let replies = Vec::from_iter(batch.runs.iter().map(|run| self.read(run, 0, rows)));
        Effects::new(Vec::new(), rows.keys() + executed(&replies), replies)
    }

    fn read(&self, run: &Value, _: usize, _: &dyn Rows) -> Value {
        if self.refuses && *run == "long".into() { "ERR".into() } else { run.clone() }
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
    /// For each replica that executes the long command of its first message: what it says.
    running: [Option<Announcer>; 3],
    named: Named,
    now: Duration,
    replies: Vec<Value>,
    may_retry: bool,
    may_crash: bool,
    /// The number of replicas that have died during the command.
    victims: u8,
}

#[derive(Clone, Debug)]
enum Action {
    Deliver(usize),
    /// The long command ends, or kills its replica.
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
        self.victims += u8::from(self.running[replica].take().is_some());
        (self.states[replica], self.inboxes[replica]) = (ActorState::Stopped, VecDeque::new());
        self.inboxes.iter_mut().for_each(|inbox| inbox.retain(|sent| sent.0 != replica));
    }
}

impl Chain {
    fn actor(world: &World, id: usize, refuses: bool) -> Actor<Disk, Without> {
        let build = ChainActors::new(Timeouts::default(), 1, 0, Without(None));
        // A read goes to two live members only if the client's node is one of them.
        let nearest = (!world.is_fatal).then_some(0.into());
        let machine =
            if refuses { &Commands { refuses: true } } else { &Commands { refuses: false } };
        match id {
            GATEWAY => Actor::Gateway(build.gateway(CLIENT.into(), nearest, world.view.clone())),
            _ => Actor::Replica(build.executing(machine).replica()),
        }
    }

    fn handled(world: &World, id: usize, refuses: bool) -> Option<World> {
        let mut next = world.clone();
        let msg = next.inboxes[id].pop_front()?;
        let sent = steps::deliver(&Self::actor(world, id, refuses), &mut next.states[id], msg);
        next.send(sent);
        Some(next)
    }

    fn announce(&self, world: &mut World, replica: usize, command: Option<u64>) {
        let announcer = world.running[replica].as_mut();
        if let Some(msg) =
            announcer.and_then(|it| it.on_observation(command, world.now, self.without.into()))
        {
            world.named.on_message(replica.into(), &msg, world.now);
        }
    }

    fn wait(&self, world: &mut World, time: Duration) {
        world.now += time;
        (0..3).for_each(|replica| self.announce(world, replica, Some(LONG)));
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
                world.states.push(steps::start(&Self::actor(&world, id, false), id, disk));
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
            Action::Deliver(id) => {
                let refused = Self::handled(world, id, true)?;
                let fatal =
                    world.named.refused(id.into(), self.is_read, world.now, self.without.into());
                let is_request = matches!(world.inboxes[id][0].2, Message::Request(_));
                // The step executes the batch if the machine makes a difference to it.
                let differs =
                    |it: World| it.states != refused.states || it.inboxes != refused.inboxes;
                if !is_request
                    || fatal.contains(&LONG)
                    || !differs(Self::handled(world, id, false)?)
                {
                    return Some(refused);
                }
                next.running[id] = Some(Announcer::default());
                self.announce(&mut next, id, Some(LONG));
                self.wait(&mut next, INTERVAL);
            }
            Action::End(replica) if world.is_fatal => next.kill(replica),
            Action::End(replica) => {
                next = Self::handled(world, replica, false)?;
                self.announce(&mut next, replica, None);
                next.running[replica] = None;
            }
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
                let gateway = Self::actor(world, GATEWAY, false);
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
            always(ONE_NODE, |_, it| it.victims <= 1),
            always(BLAMED, |_, it| executed(&it.replies) != 2 || it.victims > 0),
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
                it.replies == ["first", "ERR", "last"].map(Value::from)
            }),
            sometimes("a failover goes unnoticed", |_, it| {
                executed(&it.replies) == 3 && it.view.epoch > 1
            }),
        ]
    }
}
