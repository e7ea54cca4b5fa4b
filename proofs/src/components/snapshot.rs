//! A model of [`chainring_model::chain::snapshot`]: a backup or a large read at any replica, while
//! a client writes.
//!
//! The chain has two members and a learner, which copies only its first page. Messages are
//! reordered. A member may be removed once its lease has ended, and never hears of that.

use super::System;
use super::steps::{self, Sent};
use crate::sorted::VecSet;
use chainring_model::Without;
use chainring_model::chain::msg::{Reply, Request};
use chainring_model::chain::snapshot::{BeforeWrite, Received, has_committed_rows};
use chainring_model::chain::{Actor, ActorState, Cursor, Key, Message, Reads, Replica};
use chainring_model::chain::{Row, Timeouts, Timer, Transfer, View, replica};
use chainring_model::coordinator::{self, msg::Install, msg::Lease};
use chainring_model::internal::shaped;
use chainring_model::kv::{Op, OpId};
use chainring_model::shipped::{ChainActors, Feature};
use chainring_model::store::{MapStore, Store};
use stateright::{Model, Property};

type Disk = MapStore<Key, Row>;

const LEARNER: usize = 2;
const GATEWAY: usize = 3;
const COORDINATOR: usize = 4;

/// The key of each request slot: the client's, and that of the large read's own write.
const KEYS: [&str; 2] = ["x", "y"];

const FRESH: &str = "a snapshot has every earlier acknowledged write";
const SERVED: &str = "a reader at an idle member does not wait";

pub(super) fn system() -> System {
    System::new(
        "snapshot",
        "1 backup or large read at either of 2 members or their learner; 1 write; 1 removal",
        Reading,
        &[
            ("a backup needs no lease", Rule::Lease, FRESH),
            ("a backup does not wait for what was received", Rule::BackupWaits, FRESH),
            ("a large read does not wait for its replica", Rule::LargeReadWaits, FRESH),
            ("a learner's rows are read", Rule::Member, FRESH),
        ],
    )
}

#[derive(Clone, Copy, PartialEq)]
enum Rule {
    Lease,
    BackupWaits,
    LargeReadWaits,
    Member,
}

struct Reading(Option<Rule>);

#[derive(Clone, Copy, Debug, Hash, PartialEq)]
enum Reader {
    Idle,
    Backup(usize, Received),
    /// A large read, with the index of its write once that is acknowledged.
    Large(Option<BeforeWrite>),
    /// The reader has ended, and has or has not found the client's key.
    Done {
        has_found: bool,
    },
}

#[derive(Clone, Debug, Hash)]
struct World {
    view: View,
    states: [ActorState<Disk>; 3],
    network: VecSet<Sent<Message>>,
    has_written: bool,
    is_acknowledged: bool,
    reader: Reader,
    /// Whether the write was acknowledged before the reader began.
    must_find: bool,
}

#[derive(Clone, Debug)]
enum Action {
    Write,
    Deliver(Box<Sent<Message>>),
    CopyFirstPage,
    EndLeaseAndRemove(usize),
    BeginBackup(usize),
    BeginLargeRead,
    ReadAt(usize),
}

fn actor() -> Actor<Disk, Without> {
    // At level 1 the tail does not read ahead, so the learner stops after its first page.
    let build = shaped(ChainActors::new(Timeouts::default(), 1, 1 << 20, Without(None)), 1);
    Actor::Replica(build.without(Feature::Probes).replica().parts(1))
}

impl World {
    fn replica(&self, id: usize) -> &replica::State<Disk> {
        let ActorState::Replica(state) = &self.states[id] else { panic!("no replica stops") };
        state
    }

    fn write(&mut self, lane: u32) {
        let id = OpId { gateway: GATEWAY.into(), incarnation: 1, lane, seq: 1 };
        let (key, op) = (KEYS[lane as usize].into(), Op::Put("a".into()));
        let request = Message::Request(Request { id, key, op, reads: Reads::Any });
        self.deliver((GATEWAY, self.view.chain[0].into(), request));
    }

    fn deliver(&mut self, sent: Sent<Message>) {
        for (src, dst, msg) in steps::deliver(&actor(), &mut self.states[sent.1], sent) {
            match msg {
                Message::Reply(Reply { id: OpId { lane: 0, .. }, .. }) => {
                    self.is_acknowledged = true
                }
                Message::Reply(_) if self.reader == Reader::Large(None) => {
                    let row = self.replica(src).store.get(&Key::Data(KEYS[1].into()));
                    let Some(Row::Data { index, .. }) = row else { panic!("it is applied") };
                    self.reader = Reader::Large(Some(BeforeWrite(index)));
                }
                Message::Rows(_) => {
                    _ = steps::deliver(&actor(), &mut self.states[dst], (src, dst, msg))
                }
                _ if src == dst => self.deliver((src, dst, msg)),
                _ if dst < LEARNER => self.network.insert((src, dst, msg)),
                _ => {}
            }
        }
    }
}

impl Reading {
    fn keeps(&self, rule: Rule) -> bool {
        self.0 != Some(rule)
    }

    fn may_read(&self, world: &World, id: usize) -> bool {
        let replica = world.replica(id);
        let is_new_enough = match world.reader {
            Reader::Backup(at, received) => {
                let is_in = received.is_in(replica.committed, replica.last());
                at == id && (is_in || !self.keeps(Rule::BackupWaits))
            }
            Reader::Large(Some(wanted)) => {
                wanted.is_in(replica.committed) || !self.keeps(Rule::LargeReadWaits)
            }
            Reader::Idle | Reader::Large(None) | Reader::Done { .. } => false,
        };
        is_new_enough && (has_committed_rows(id.into(), replica) || !self.keeps(Rule::Member))
    }
}

impl Model for Reading {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let view = View::new(1, vec![0.into(), 1.into()]).decided_by(vec![COORDINATOR.into()]);
        let view = View { learner: Some((LEARNER.into(), 1)), ..view };
        let states = [0, 1, LEARNER].map(|id| {
            let mut disk = Disk::default();
            Replica::init(&mut disk, view.clone());
            if id == LEARNER {
                let transfer = Transfer::Learning { since: 1, place: Cursor::After(None) };
                disk.put(Key::Transfer, Row::Transfer(transfer));
            }
            steps::start(&actor(), id, disk)
        });
        let (network, has_written, is_acknowledged, must_find) = Default::default();
        let reader = Reader::Idle;
        let mut world =
            World { view, states, network, has_written, is_acknowledged, reader, must_find };
        for id in 0..LEARNER {
            let grant = Message::Views(coordinator::Msg::Lease(Lease { boot: 1, n: 1 }));
            world.deliver((COORDINATOR, id, grant));
        }
        vec![world]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if matches!(world.reader, Reader::Done { .. }) {
            return;
        }
        actions.extend((!world.has_written).then_some(Action::Write));
        actions.extend(world.network.iter().map(|sent| Action::Deliver(Box::new(sent.clone()))));
        if world.view.epoch == 1 {
            actions.extend([0, 1].map(Action::EndLeaseAndRemove));
        }
        // Only a large read could be served by a learner, which has no lease.
        let learns = world.replica(LEARNER).learns(LEARNER.into());
        if learns == Some((1, &Cursor::After(None)))
            && matches!(world.reader, Reader::Large(Some(_)))
        {
            actions.push(Action::CopyFirstPage);
        }
        if world.reader == Reader::Idle {
            actions.extend((0..=LEARNER).map(Action::BeginBackup).chain([Action::BeginLargeRead]));
        }
        actions.extend((0..=LEARNER).filter(|id| self.may_read(world, *id)).map(Action::ReadAt));
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Write => {
                world.has_written = true;
                world.write(0);
            }
            Action::Deliver(sent) => {
                world.network.remove(&sent);
                world.deliver(*sent);
            }
            Action::CopyFirstPage => {
                let sent =
                    steps::fire(&actor(), &mut world.states[LEARNER], LEARNER, &Timer::Learn);
                sent.into_iter().for_each(|sent| world.deliver(sent));
            }
            Action::EndLeaseAndRemove(id) => {
                steps::fire(&actor(), &mut world.states[id], id, &Timer::Lapse(0));
                let (epoch, chain) = (2, vec![(1 - id).into()]);
                world.view = View { epoch, chain, learner: None, ..world.view };
                let install = coordinator::Msg::Install(Install { view: world.view.clone() });
                world.network.insert((COORDINATOR, 1 - id, Message::Views(install)));
            }
            Action::BeginBackup(id) => {
                let replica = world.replica(id);
                let has_lease = replica.lease.is_live() || !self.keeps(Rule::Lease);
                let reader = Reader::Backup(id, Received::new(replica.last(), has_lease)?);
                (world.reader, world.must_find) = (reader, world.is_acknowledged);
            }
            Action::BeginLargeRead => {
                (world.reader, world.must_find) = (Reader::Large(None), world.is_acknowledged);
                world.write(1);
            }
            Action::ReadAt(id) => {
                let has_found = world.replica(id).value(&KEYS[0].into()).is_some();
                world.reader = Reader::Done { has_found };
            }
        }
        Some(world)
    }

    fn format_action(&self, action: &Action) -> String {
        let name = |id: &usize| ["the head", "the tail", "the learner"][*id];
        match action {
            Action::Write => "the client writes".into(),
            Action::Deliver(sent) => format!("{} gets {:?}", name(&sent.1), sent.2),
            Action::CopyFirstPage => "the learner copies its first page".into(),
            Action::EndLeaseAndRemove(id) => format!("{} loses its lease and is removed", name(id)),
            Action::BeginBackup(id) => format!("a backup begins at {}", name(id)),
            Action::BeginLargeRead => "a large read begins with its write".into(),
            Action::ReadAt(id) => format!("the reader takes a snapshot at {}", name(id)),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(FRESH, |_, it| !it.must_find || it.reader != Reader::Done { has_found: false }),
            always(SERVED, |model, it| {
                let waits_at = |id: usize| match it.reader {
                    Reader::Backup(at, _) => at == id,
                    reader => matches!(reader, Reader::Large(Some(_))),
                };
                let mut members = it.view.chain.iter().map(|id| usize::from(*id));
                members.all(|id| {
                    !waits_at(id) || !it.replica(id).window.is_empty() || model.may_read(it, id)
                })
            }),
            sometimes("a backup waits at a member that lags", |model, it| {
                it.must_find && matches!(it.reader, Reader::Backup(0, _)) && !model.may_read(it, 0)
            }),
            sometimes("a large read waits at a member that lags", |model, it| {
                it.must_find
                    && matches!(it.reader, Reader::Large(Some(_)))
                    && !model.may_read(it, 0)
            }),
        ]
    }
}
