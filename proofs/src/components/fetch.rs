//! A model of a ring's newcomer that fetches values of any size, so that pages end by their rows or
//! by their bytes. The ring's own models have only short values.

use super::System;
use super::steps::{self, Sent};
use chainring_model::coordinator::{self, msg::Install};
use chainring_model::ring::place::position;
use chainring_model::ring::{
    self, Ballot, Content, Key, Message, Node, RECENT, Register, Report, Ring,
};
use chainring_model::ring::{ActorState, Row, Timeouts, View};
use chainring_model::store::{MapStore, Store};
use chainring_model::{Without, shipped::RingActors};
use stateright::actor::Id;
use stateright::{Model, Property};

type Disk = MapStore<Key, Row>;

const OLD: usize = 0;
const NEW: usize = 1;
const COORDINATOR: usize = 2;

const KEYS: [&str; 4] = ["a", "b", "c", "d"];

/// More than the bytes of one page.
const LARGE: usize = 300 << 10;

const WHOLE: &str = "a newcomer reports exactly when it has every key";

pub(super) fn system() -> System {
    System::new(
        "fetch",
        "a newcomer fetches 4 values, each short or larger than a page, from 1 node; pages of 2 or \
         8 rows; no loss",
        |drops: Option<()>| Fetching { drops_a_row: drops.is_some() },
        &[("a newcomer's page lacks its last row", (), WHOLE)],
    )
}

struct Fetching {
    drops_a_row: bool,
}

/// A run is fixed by its sizes. So a state has only those, and not the large values.
#[derive(Clone, Debug, Hash)]
struct World {
    /// A bit for each key whose value is large.
    large: u8,
    rows: usize,
    /// The number of messages that have arrived.
    delivered: usize,
    missing: usize,
    has_reported: bool,
    is_idle: bool,
}

fn actor(rows: usize) -> ring::Actor<Disk, Without> {
    ring::Actor::Node(
        RingActors::new(Timeouts::default(), RECENT, Without(None)).node(None).parts(rows),
    )
}

fn start(id: usize, large: u8, rows: usize) -> (ActorState<Disk>, Vec<Sent<Message>>) {
    let [old, new] = [OLD, NEW].map(|id| Ring::with([Id::from(id)], 1, 1));
    let (mut disk, coordinators) = (Disk::default(), || vec![COORDINATOR.into()]);
    Node::init(&mut disk, View::stable(1, old.clone()).decided_by(coordinators()));
    for (bit, key) in KEYS.into_iter().enumerate().filter(|_| id == OLD) {
        let ballot = Ballot { epoch: 1, n: 1, gateway: COORDINATOR.into(), incarnation: 1 };
        let value = Some(vec![b'v'; if large >> bit & 1 == 1 { LARGE } else { 1 }].into());
        let content = Content { version: 1, value, recent: Vec::new() };
        let register = Register { promised: ballot, accepted: ballot, voted: true, content };
        Node::plant(&mut disk, &key.into(), register);
    }
    let mut state = steps::start(&actor(rows), id, disk);
    let view = View::joint(2, old, new).decided_by(coordinators());
    let install = Message::Views(coordinator::Msg::Install(Install { view }));
    let sent = steps::deliver(&actor(rows), &mut state, (COORDINATOR, id, install));
    (state, sent)
}

impl Fetching {
    /// Runs the fetch for so many messages, in the order sent.
    fn run(&self, large: u8, rows: usize, delivered: usize) -> World {
        let [(old, _), (new, mut sent)] = [OLD, NEW].map(|id| start(id, large, rows));
        let (mut states, mut has_reported) = ([old, new], false);
        for _ in 0..delivered {
            match sent.remove(0) {
                (_, _, Message::Views(coordinator::Msg::Report(Report::Stabilized { .. }))) => {
                    has_reported = true;
                }
                (src, dst @ (OLD | NEW), mut msg) => {
                    if let Message::Rows(page) = &mut msg {
                        page.rows.pop_if(|_| self.drops_a_row);
                    }
                    sent.extend(steps::deliver(&actor(rows), &mut states[dst], (src, dst, msg)));
                }
                _ => {}
            }
        }
        let ActorState::Node(new) = &states[NEW] else { panic!("no node stops") };
        let is_missing = |key: &&&str| {
            new.store.get(&Key::Register(position(key.as_bytes()), (**key).into())).is_none()
        };
        let (missing, is_idle) = (KEYS.iter().filter(is_missing).count(), sent.is_empty());
        World { large, rows, delivered, missing, has_reported, is_idle }
    }
}

impl Model for Fetching {
    type State = World;
    type Action = ();

    fn init_states(&self) -> Vec<World> {
        let sizes = 0..1 << KEYS.len();
        sizes.flat_map(|large| [2, 8].map(|rows| self.run(large, rows, 0))).collect()
    }

    fn actions(&self, world: &World, actions: &mut Vec<()>) {
        actions.extend((!world.is_idle).then_some(()));
    }

    fn next_state(&self, world: &World, (): ()) -> Option<World> {
        Some(self.run(world.large, world.rows, world.delivered + 1))
    }

    fn format_action(&self, (): &()) -> String {
        "the next message arrives".into()
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(WHOLE, |_, it| if it.has_reported { it.missing == 0 } else { !it.is_idle }),
            sometimes("a page ends by its bytes", |_, it| {
                it.rows > KEYS.len() && it.large == 0b1111 && it.missing == 1
            }),
        ]
    }
}
