//! A model of a learner that resumes at a new tail, with rows that are ahead of its commit index.
//!
//! The old tail has committed three writes of two keys. It has sent the learner the first one's
//! change, as of after the third, and has then died with the head. The new tail has all three in
//! its log, and knows only of the first that it is committed. Its messages and the learner's are
//! reordered and sent again. Both install each view in one step.

use super::System;
use super::steps::{self, Sent};
use crate::machine::{self, single};
use crate::sorted::VecSet;
use chainring_model::Without;
use chainring_model::chain::msg::{Caught, Reply, Request, Resumed};
use chainring_model::chain::{Actor, ActorState, Cursor, Key, Message, Reads, Replica};
use chainring_model::chain::{Report, Row, Timeouts, Timer, Transfer, View, replica};
use chainring_model::coordinator::{self, msg::Install};
use chainring_model::internal::shaped;
use chainring_model::kv::{Op, OpId};
use chainring_model::shipped::{ChainActors, Feature};
use chainring_model::store::{MapStore, Store};
use stateright::{Model, Property};

type Disk = MapStore<Key, Row>;

const TAIL: usize = 0;
const LEARNER: usize = 1;
const HEAD: usize = 2;
const OLD_TAIL: usize = 3;
const GATEWAY: usize = 4;
const COORDINATOR: usize = 5;

const WRITES: u64 = 3;
const KEYS: [&str; 2] = ["x", "y"];

const SAME: &str = "a resumed learner ends with the old tail's data";
const REPLIES: &str = "a resumed learner repeats the old tail's replies";

pub(super) fn system() -> System {
    System::new(
        "resume",
        "a learner with newer rows resumes at a tail in doubt; 3 writes of 2 keys, as batches or \
         single operations; 2 view changes",
        |always: Option<()>| Resuming { always_resumes: always.is_some() },
        &[("a learner resumes before single operations in doubt", (), SAME)],
    )
}

struct Resuming {
    always_resumes: bool,
}

#[derive(Clone, Debug, Hash)]
struct World {
    states: [ActorState<Disk>; 2],
    network: VecSet<Sent<Message>>,
    is_ready: bool,
    has_copied_all: bool,
    /// What the old tail has stored and replied.
    expected: ([Option<Row>; 2], VecSet<Message>),
    has_wrong_reply: bool,
}

#[derive(Clone, Debug)]
enum Action {
    Deliver(Box<Sent<Message>>),
    Fire(usize, Timer),
    AppendLearner,
    RemoveHead,
}

fn actor(copies: usize) -> Actor<Disk, Without> {
    let build = shaped(ChainActors::new(Timeouts::default(), copies, 1 << 20, Without(None)), 1);
    let off = [Feature::LeaseWhenAlone, Feature::Probes, Feature::Complaints, Feature::Backoff];
    let build = off.into_iter().fold(build.executing(machine::INTACT), ChainActors::without);
    Actor::Replica(build.replica().parts(1))
}

fn view(epoch: u64, chain: &[usize], has_learner: bool) -> View {
    let view = View::new(epoch, chain.iter().map(|id| (*id).into()).collect());
    let learner = has_learner.then_some((LEARNER.into(), epoch));
    View { learner, ..view.decided_by(vec![COORDINATOR.into()]) }
}

fn replica(state: &ActorState<Disk>) -> &replica::State<Disk> {
    let ActorState::Replica(state) = state else { panic!("no replica stops") };
    state
}

fn rows(state: &ActorState<Disk>) -> [Option<Row>; 2] {
    KEYS.map(|key| replica(state).store.get(&Key::Data(key.into())))
}

/// Lets a replica handle a message and sync. Returns what it sends to others.
fn handle(
    actor: &Actor<Disk, Without>,
    state: &mut ActorState<Disk>,
    sent: Sent<Message>,
) -> Vec<Sent<Message>> {
    let sent = steps::deliver(actor, state, sent).into_iter();
    sent.flat_map(|it| if it.0 == it.1 { handle(actor, state, it) } else { vec![it] }).collect()
}

/// Returns the request to increment a key.
fn request(seq: u64, (key, is_batch): (&str, bool)) -> Message {
    let mut key = key.into();
    let mut op = Op::Increment(1);
    if is_batch {
        single::convert_for_chain(&mut key, &mut op);
    }
    let id = OpId { gateway: GATEWAY.into(), incarnation: 1, lane: 0, seq };
    Message::Request(Request { id, key, op, reads: Reads::Any })
}

impl Resuming {
    fn start(&self, writes: [(&str, bool); WRITES as usize]) -> World {
        let (mut empty, mut replies, mut disks) = (Disk::default(), VecSet::new(), Vec::new());
        Replica::init(&mut empty, view(1, &[OLD_TAIL], true));
        let mut old = steps::start(&actor(1), OLD_TAIL, empty.clone());
        for (seq, write) in (1..).zip(writes) {
            let sent = handle(&actor(1), &mut old, (GATEWAY, OLD_TAIL, request(seq, write)));
            replies.extend(sent.into_iter().filter(|it| it.1 == GATEWAY).map(|it| it.2));
            disks.push(replica(&old).store.clone());
        }

        let transfer = Transfer::Learning { since: 1, place: Cursor::Done };
        empty.put(Key::Transfer, Row::Transfer(transfer));
        let mut learner = steps::start(&actor(2), LEARNER, empty);
        let caught = Message::Caught(Caught { since: 1, upto: 0, done: true });
        for changes in handle(&actor(1), &mut old, (LEARNER, OLD_TAIL, caught)) {
            handle(&actor(2), &mut learner, changes);
        }

        let mut disk = disks.swap_remove(0);
        for key in (2..=WRITES).map(Key::Log) {
            disk.put(key.clone(), replica(&old).store.get(&key).expect("it is retained"));
        }
        disk.put(Key::View, Row::View(view(1, &[HEAD, TAIL, OLD_TAIL], true)));
        let states = [steps::start(&actor(2), TAIL, disk), learner];
        let (network, is_ready, has_copied_all, has_wrong_reply) = Default::default();
        let expected = (rows(&old), replies);
        let mut world =
            World { states, network, is_ready, has_copied_all, expected, has_wrong_reply };
        self.install(&mut world, &view(2, &[HEAD, TAIL], true));
        world
    }

    fn install(&self, world: &mut World, view: &View) {
        for id in [TAIL, LEARNER] {
            let msg = Message::Views(coordinator::Msg::Install(Install { view: view.clone() }));
            self.deliver(world, (COORDINATOR, id, msg));
        }
    }

    fn deliver(&self, world: &mut World, sent: Sent<Message>) {
        let sent = handle(&actor(2), &mut world.states[sent.1], sent);
        sent.into_iter().for_each(|sent| self.send(world, sent));
    }

    fn send(&self, world: &mut World, (src, dst, mut msg): Sent<Message>) {
        match &mut msg {
            Message::Resumed(Resumed { goes_on, .. }) => *goes_on |= self.always_resumes,
            Message::Rows(_) => world.has_copied_all = true,
            Message::Reply(Reply { .. }) => {
                world.has_wrong_reply |= !world.expected.1.contains(&msg)
            }
            Message::Views(coordinator::Msg::Report(Report::Ready { .. })) => world.is_ready = true,
            _ => {}
        }
        if dst <= LEARNER {
            // Only the newest message of each kind stays, but for updates.
            let is_replaced = |(_, to, old): &Sent<Message>| {
                *to == dst
                    && std::mem::discriminant(old) == std::mem::discriminant(&msg)
                    && !matches!(msg, Message::Update(_))
            };
            world.network.retain(|sent| !is_replaced(sent));
            world.network.insert((src, dst, msg));
        }
    }
}

impl World {
    fn has_ended(&self) -> bool {
        replica(&self.states[LEARNER]).committed == WRITES
    }
}

impl Model for Resuming {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        // Each write has a bit for its key, and one that says whether it is a batch. The first one
        // always writes the first key.
        let bit = |bits: usize, write: usize| bits >> write & 1;
        let writes = |keys, kinds| [0, 1, 2].map(|it| (KEYS[bit(keys, it)], bit(kinds, it) == 1));
        let with_keys = |keys| (0..1 << WRITES).map(move |kinds| self.start(writes(keys, kinds)));
        (0..1 << WRITES).step_by(2).flat_map(with_keys).collect()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if world.has_ended() {
            return;
        }
        actions.extend(world.network.iter().map(|sent| Action::Deliver(Box::new(sent.clone()))));
        if world.network.is_empty() {
            actions
                .extend([Action::Fire(TAIL, Timer::Resend), Action::Fire(LEARNER, Timer::Learn)]);
        }
        match replica(&world.states[TAIL]).view.epoch {
            2 if world.is_ready => actions.push(Action::AppendLearner),
            3 => actions.push(Action::RemoveHead),
            _ => {}
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Deliver(sent) => {
                world.network.remove(&sent);
                self.deliver(&mut world, *sent);
            }
            Action::Fire(id, timer) => {
                let sent = steps::fire(&actor(2), &mut world.states[id], id, &timer);
                sent.into_iter().for_each(|sent| self.send(&mut world, sent));
            }
            Action::AppendLearner => {
                self.install(&mut world, &view(3, &[HEAD, TAIL, LEARNER], false))
            }
            Action::RemoveHead => self.install(&mut world, &view(4, &[TAIL, LEARNER], false)),
        }
        Some(world)
    }

    fn format_action(&self, action: &Action) -> String {
        let name = |id: &usize| if *id == TAIL { "the tail" } else { "the learner" };
        match action {
            Action::Deliver(sent) => format!("{} gets {:?}", name(&sent.1), sent.2),
            Action::Fire(id, timer) => format!("{}'s timer {timer:?} fires", name(id)),
            Action::AppendLearner => "a view appends the learner".into(),
            Action::RemoveHead => "a view removes the dead head".into(),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(SAME, |_, it| !it.has_ended() || rows(&it.states[LEARNER]) == it.expected.0),
            always(REPLIES, |_, it| !it.has_wrong_reply),
            sometimes("the learner's row is ahead of its commit index", |_, it| {
                let learner = &it.states[LEARNER];
                replica(learner).committed == 1 && rows(learner) == it.expected.0
            }),
            sometimes("one of its rows is ahead, and the other is behind", |_, it| {
                let [ahead, behind] = rows(&it.states[LEARNER]);
                let is_ahead = matches!(ahead, Some(Row::Data { index: WRITES, .. }));
                is_ahead && behind != it.expected.0[1]
            }),
            sometimes("the learner resumes and commits all", |_, it| {
                it.has_ended() && !it.has_copied_all
            }),
            sometimes("the learner copies again and commits all", |_, it| {
                it.has_ended() && it.has_copied_all
            }),
        ]
    }
}
