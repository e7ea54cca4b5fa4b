//! A model of a learner's copy of every table, while clients keep changing the rows.
//!
//! The tail has a row in each of the three tables of data, and two in the deduplication table. The
//! learner begins with older rows. Each page has one row. The tail's messages arrive in any order,
//! and the learner's arrive at once. No node holds messages back, as if the link were short.
//! Nor is a page read ahead, so the learner takes stale pages and needs its tombstones.

use super::{GATEWAY, LEARNER, TAIL};
use crate::chain::access::ProofStore;
use crate::components::System;
use crate::components::steps::{self, Sent};
use crate::sorted::VecSet;
use chainring_model::Without;
use chainring_model::chain::msg::Request;
use chainring_model::chain::{Actor, ActorState, Cursor, Key, Message, Reads, Replica};
use chainring_model::chain::{Row, Timeouts, Timer, Transfer, View, replica};
use chainring_model::internal::{Rule, mechanisms_without};
use chainring_model::kv::{self, Batch, Effects, Op, OpId, Outcome, Table, Value};
use chainring_model::machine::{Machine, Rows};
use chainring_model::shipped::{ChainActors, Feature};
use chainring_model::store::Store;
use stateright::{Model, Property};

const SAME: &str = "a learner that has caught up has every row and the count";
const GOES_ON: &str = "a copy has no dead end";

const TABLES: [Table; 3] = [Table::Plain, Table::Keys, Table::Parts];

/// The commit index at the start, which is also each lane's sequence number.
const START: u64 = 5;

/// Three writes, each of which sets or deletes the same rows.
struct Workload {
    /// The tables of a batch's rows, or none for a single operation on the plain key.
    tables: &'static str,
    /// Each write's incarnation, lane and sequence number.
    ids: [(u32, u32, u64); 3],
    retained_bytes: usize,
}

const WORKLOADS: [Workload; 4] = [
    Workload { tables: "", ids: [(1, 1, 6), (2, 1, 1), (2, 1, 2)], retained_bytes: 0 },
    Workload { tables: "1", ids: [(1, 1, 6), (1, 1, 7), (2, 1, 1)], retained_bytes: 0 },
    Workload { tables: "2", ids: [(1, 0, 6), (1, 2, 1), (1, 2, 2)], retained_bytes: 0 },
    Workload { tables: "012", ids: [(1, 1, 6), (1, 0, 6), (2, 1, 1)], retained_bytes: 1 << 20 },
];

pub(super) fn system() -> System {
    System::new(
        "pages-tables",
        "a learner with old rows copies 5 pages of 4 tables; 3 writes or deletes, single or in \
         batches, on up to 3 lanes and across a gateway's restart",
        |lacks| Tables(mechanisms_without(lacks)),
        &[
            ("an older page replaces a changed row", Rule::RowsByAge, SAME),
            ("an older page undoes a delete", Rule::TombstonesKept, SAME),
            ("an older page replaces a lane's record", Rule::LanesByAge, SAME),
        ],
    )
}

/// Sets the row of each table that the first run names to the second run, or deletes it if that is
/// empty.
#[derive(Debug)]
struct Setter;

impl Machine for Setter {
    fn execute(&self, batch: &Batch, _: u64, rows: &dyn Rows) -> Effects {
        let (value, mut keys) = (Some(&batch.runs[1]).filter(|it| !it.is_empty()), rows.keys());
        let mut writes = Vec::new();
        for table in batch.runs[0].iter().map(|digit| TABLES[usize::from(digit - b'0')]) {
            if table != Table::Parts {
                keys += u64::from(value.is_some());
                keys -= u64::from(rows.get(&key(table, "k")).is_some());
            }
            writes.push((key(table, "k"), value.cloned()));
        }
        Effects::new(writes, keys, batch.runs.clone())
    }

    fn read(&self, run: &Value, _: usize, _: &dyn Rows) -> Value {
        run.clone()
    }
}

fn key(table: Table, name: &str) -> kv::Key {
    kv::Key::of(table, name.as_bytes().into())
}

struct Tables(Without);

#[derive(Clone, Debug, Hash)]
struct World {
    workload: usize,
    states: [ActorState<ProofStore>; 2],
    to_learner: VecSet<Message>,
    writes: usize,
}

#[derive(Clone, Debug)]
enum Action {
    Deliver(Box<Message>),
    Write {
        deletes: bool,
    },
    /// Both replicas' timers fire, while nothing is on its way.
    Retry,
}

impl World {
    fn replica(&self, id: usize) -> &replica::State<ProofStore> {
        let ActorState::Replica(state) = &self.states[id] else { panic!("no replica stops") };
        state
    }

    fn has_caught_up(&self) -> bool {
        let [tail, learner] = [TAIL, LEARNER].map(|id| self.replica(id));
        learner.learns(LEARNER.into()) == Some((1, &Cursor::Done))
            && [learner.committed, tail.committed] == [tail.last(); 2]
    }

    fn has_same_rows(&self) -> bool {
        let rows = |id| {
            let rows = self.replica(id).store.iter();
            rows.filter(|(key, _)| matches!(key, Key::Data(_) | Key::Lane(..)))
        };
        rows(LEARNER).eq(rows(TAIL)) && self.replica(LEARNER).keys == self.replica(TAIL).keys
    }
}

impl Tables {
    fn actor(&self, workload: usize) -> Actor<ProofStore, Without> {
        let build =
            ChainActors::new(Timeouts::default(), 1, WORKLOADS[workload].retained_bytes, self.0);
        Actor::Replica(
            build
                .without(Feature::LeaseWhenAlone)
                .without(Feature::ReadAhead)
                .executing(&Setter)
                .replica()
                .parts(1),
        )
    }

    fn send(&self, world: &mut World, all: Vec<Sent<Message>>) {
        for sent in all {
            match (sent.0, sent.1) {
                (TAIL, LEARNER) => world.to_learner.insert(sent.2),
                (_, TAIL | LEARNER) => self.handle(world, sent),
                _ => {}
            }
        }
    }

    fn handle(&self, world: &mut World, sent: Sent<Message>) {
        let sent = steps::deliver(&self.actor(world.workload), &mut world.states[sent.1], sent);
        self.send(world, sent);
    }

    fn fire(&self, world: &mut World, id: usize, timer: Timer) {
        let sent = steps::fire(&self.actor(world.workload), &mut world.states[id], id, &timer);
        self.send(world, sent);
    }

    fn start(&self, workload: usize) -> World {
        let disk = |name, lanes: [u32; 2], index| {
            let mut disk = ProofStore::default();
            let view = View::new(1, vec![TAIL.into()]);
            Replica::init(&mut disk, View { learner: Some((LEARNER.into(), 1)), ..view });
            for lane in lanes {
                let row = Row::Lane { incarnation: 1, seq: START, outcome: Outcome::Done };
                disk.put(Key::Lane(GATEWAY.into(), lane), row);
            }
            for table in TABLES {
                disk.put(Key::Data(key(table, name)), Row::Data { index, value: "v".into() });
            }
            disk
        };
        let (mut tail, mut learner) = (disk("k", [0, 1], START), disk("old", [0, 9], 1));
        tail.put(Key::Committed, Row::Committed { index: START, keys: 2 });
        learner.put(
            Key::Transfer,
            Row::Transfer(Transfer::Learning { since: 1, place: Cursor::Emptying }),
        );
        for table in TABLES {
            learner.put(Key::Tombstone(key(table, "k")), Row::Tombstone { index: 2 * START });
        }
        let states = [(TAIL, tail), (LEARNER, learner)];
        let states = states.map(|(id, disk)| steps::start(&self.actor(workload), id, disk));
        let mut world = World { workload, states, to_learner: VecSet::new(), writes: 0 };
        // The learner deletes one old row each time.
        for _ in 0..20 {
            if world.to_learner.is_empty() {
                self.fire(&mut world, LEARNER, Timer::Learn);
            }
        }
        world
    }
}

impl Model for Tables {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        (0..WORKLOADS.len()).map(|workload| self.start(workload)).collect()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend(world.to_learner.iter().map(|msg| Action::Deliver(Box::new(msg.clone()))));
        if !world.has_caught_up() {
            actions.extend(world.to_learner.is_empty().then_some(Action::Retry));
            let writes = [false, true].map(|deletes| Action::Write { deletes });
            actions.extend(writes.into_iter().filter(|_| world.writes < 3));
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Deliver(msg) => {
                world.to_learner.remove(&msg);
                self.handle(&mut world, (TAIL, LEARNER, *msg));
            }
            Action::Retry => {
                self.fire(&mut world, LEARNER, Timer::Learn);
                self.fire(&mut world, TAIL, Timer::Resend);
            }
            Action::Write { deletes } => {
                let Workload { tables, ids, .. } = WORKLOADS[world.workload];
                let (incarnation, lane, seq) = ids[world.writes];
                let id = OpId { gateway: GATEWAY.into(), incarnation, lane, seq };
                let runs = vec![tables.into(), if deletes { "" } else { "w" }.into()];
                let (key, op) = match (tables, deletes) {
                    ("", true) => ("k".into(), Op::Delete),
                    ("", false) => ("k".into(), Op::Put("w".into())),
                    _ => (Batch::chain_key(), Op::of_batch(Batch::writing(runs, Vec::new()))),
                };
                let request = Message::Request(Request { id, key, op, reads: Reads::Any });
                world.writes += 1;
                self.handle(&mut world, (GATEWAY, TAIL, request));
            }
        }
        // The learner would ignore changes that it has, now and later.
        let committed = world.replica(LEARNER).committed;
        world.to_learner.retain(|msg| !matches!(msg, Message::Changes(it) if it.from <= committed));
        Some(world)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Deliver(msg) => format!("the learner gets {msg:?}"),
            Action::Write { deletes: true } => "a client deletes the rows".into(),
            Action::Write { deletes: false } => "a client writes the rows".into(),
            Action::Retry => "both replicas retry".into(),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(SAME, |_, it| !it.has_caught_up() || it.has_same_rows()),
            always(GOES_ON, |model, it| {
                let is_answered = |it: World| !it.to_learner.is_empty() || it.has_caught_up();
                !it.to_learner.is_empty()
                    || it.has_caught_up()
                    || model.next_state(it, Action::Retry).is_some_and(is_answered)
            }),
            sometimes("a learner has all three writes before its last page", |_, it| {
                let learner = it.replica(LEARNER);
                learner.committed == START + 3 && !it.has_caught_up()
            }),
            sometimes("a learner catches up with all rows deleted", |_, it| {
                it.has_caught_up() && it.replica(LEARNER).keys == 0
            }),
        ]
    }
}
