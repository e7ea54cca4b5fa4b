//! A model of a chain's replicas with their [`Shaper`]: a tail reads pages ahead for its learner,
//! while a client deletes a key.
//!
//! Pages and changes arrive in any order, or never. The learner's requests arrive at once. Its
//! timer fires once, before or after the pages are overdue.

mod tables;

use super::System;
use super::steps::{self, Sent};
use crate::sorted::VecSet;
use chainring_model::chain::msg::Request;
use chainring_model::chain::{Actor, ActorState, Cursor, Key, Message, Reads, Replica};
use chainring_model::chain::{Row, Timeouts, Timer, Transfer, View, replica};
use chainring_model::internal::{ChainShaper, Mutable, READS_AHEAD, Rule, Shaper, shaped};
use chainring_model::kv::{Op, OpId, Outcome};
use chainring_model::shaping::{Incoming, Link, Network};
use chainring_model::store::{MapStore, Store};
use chainring_model::{Without, shipped::ChainActors, shipped::Feature};
use stateright::actor::{Envelope, Id};
use stateright::{Model, Property};
use std::time::Duration;

type Disk = MapStore<Key, Row>;

const TAIL: usize = 0;
const LEARNER: usize = 1;
const GATEWAY: usize = 2;

const KEYS: [&str; 3] = ["a", "b", "c"];

/// A page for each key, and one for the deduplication table.
const PAGES: usize = KEYS.len() + 1;

const SAME: &str = "a learner that has caught up has the tail's data";
const ONCE: &str = "no page is sent twice before it is overdue";
const ENDS: &str = "without loss the copy needs no retry";

pub(super) fn systems() -> [System; 3] {
    let ahead = System::new(
        "pages",
        "a tail reads 4 pages ahead for its learner; 1 delete; 1 retry, early or late",
        |without| Copying { level: READS_AHEAD, has_older_learner: false, without },
        &[
            ("each request builds its page again", Rule::PagesOnce, ONCE),
            ("a learner takes a page that is older than it", Rule::PagesFresh, SAME),
            ("changes pass the pages that were read before", Rule::ChangesWait, ENDS),
        ],
    );
    let upgrade = System::new(
        "pages-upgrade",
        "the same at the level before, with a learner and its node of an earlier release",
        |level: Option<u32>| Copying {
            level: level.unwrap_or(READS_AHEAD - 1),
            has_older_learner: true,
            without: Some(Rule::PagesFresh),
        },
        &[("a tail reads ahead for a learner of an earlier release", READS_AHEAD, SAME)],
    );
    [ahead, upgrade, tables::system()]
}

struct Copying {
    /// The feature level that the tail has been told.
    level: u32,
    /// Whether the learner's node holds no message back.
    has_older_learner: bool,
    without: Option<Rule>,
}

struct Unmeasured;

impl Network for Unmeasured {
    fn link(&self, _: Id) -> Option<Link> {
        None
    }

    fn share_node(&self, own: Id, actor: Id) -> bool {
        own == actor
    }

    fn farthest(&self) -> Duration {
        Duration::ZERO
    }
}

#[derive(Clone, Debug, Hash)]
struct World {
    states: [ActorState<Disk>; 2],
    shapers: [ChainShaper<Incoming<Message>>; 2],
    to_learner: VecSet<Message>,
    now: Duration,
    has_retried: bool,
    /// The number of pages that were sent before any was overdue.
    pages: usize,
}

#[derive(Clone, Debug)]
enum Action {
    Deliver(Box<Message>),
    ReadAhead,
    Delete(&'static str),
    RetryAfter(Duration),
}

impl World {
    fn replica(&self, id: usize) -> &replica::State<Disk> {
        let ActorState::Replica(state) = &self.states[id] else { panic!("no replica stops") };
        state
    }

    fn has_copied(&self) -> bool {
        self.replica(LEARNER).learns(LEARNER.into()) == Some((1, &Cursor::Done))
    }

    fn has_caught_up(&self) -> bool {
        self.has_copied() && self.replica(LEARNER).committed == self.replica(TAIL).committed
    }
}

impl Copying {
    fn actor(&self) -> Actor<Disk, Without> {
        let build = ChainActors::new(Timeouts::default(), 1, 1 << 20, Without(None));
        let replica = shaped(build.without(Feature::LeaseWhenAlone), self.level).replica().parts(1);
        Actor::Replica(replica.keeping(self.without.into()))
    }

    fn arrive(&self, world: &mut World, (src, dst, msg): Sent<Message>) {
        if dst == LEARNER && self.has_older_learner {
            return self.handle(world, (src, dst, msg));
        }
        let sent = Envelope { src: src.into(), dst: dst.into(), msg: Box::new(msg) };
        if let Some(sent) =
            world.shapers[dst].hold(&world.states[dst], sent, &Unmeasured, world.now)
        {
            self.handle(world, (src, dst, *sent.msg));
        }
    }

    /// Lets a replica handle the next message that its node has for it, if there is one.
    fn release(&self, world: &mut World, id: usize) -> Option<()> {
        let state = &world.states[id];
        let sent = world.shapers[id].release(&|_| Some(state), &Unmeasured, Duration::MAX)?;
        self.handle(world, (sent.src.into(), id, *sent.msg));
        Some(())
    }

    fn handle(&self, world: &mut World, sent: Sent<Message>) {
        let sent = steps::deliver(&self.actor(), &mut world.states[sent.1], sent);
        sent.into_iter().for_each(|sent| self.send(world, sent));
    }

    fn ask(&self, world: &mut World) {
        let learner = &mut world.states[LEARNER];
        let sent = steps::fire(&self.actor(), learner, LEARNER, &Timer::Learn);
        sent.into_iter().for_each(|sent| self.send(world, sent));
    }

    fn send(&self, world: &mut World, (src, dst, msg): Sent<Message>) {
        let sent = Envelope { src: src.into(), dst: dst.into(), msg: &msg };
        Shaper::<ActorState<Disk>, _, _, _>::on_send(&mut world.shapers[src], sent, world.now);
        world.pages += usize::from(matches!(msg, Message::Rows(_)) && world.now.is_zero());
        match dst {
            TAIL => self.arrive(world, (src, dst, msg)),
            LEARNER => world.to_learner.insert(msg),
            _ => {}
        }
    }
}

impl Model for Copying {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let view = View { learner: Some((LEARNER.into(), 1)), ..View::new(1, vec![TAIL.into()]) };
        let mut learner = Disk::default();
        Replica::init(&mut learner, view);
        let mut tail = learner.clone();
        let transfer = Transfer::Learning { since: 1, place: Cursor::After(None) };
        learner.put(Key::Transfer, Row::Transfer(transfer));
        let lane = Row::Lane { incarnation: 1, seq: 1, outcome: Outcome::Done };
        tail.put(Key::Lane(GATEWAY.into(), 0), lane);
        tail.put(Key::Committed, Row::Committed { index: 1, keys: KEYS.len() as u64 });
        for key in KEYS {
            tail.put(Key::Data(key.into()), Row::Data { index: 1, value: "v".into() });
        }
        let states = [(TAIL, tail), (LEARNER, learner)];
        let states = states.map(|(id, disk)| steps::start(&self.actor(), id, disk));
        let mut world = World {
            states,
            shapers: [self.without.into(); 2].map(ChainShaper::new),
            to_learner: VecSet::new(),
            now: Duration::ZERO,
            has_retried: false,
            pages: 0,
        };
        self.ask(&mut world);
        vec![world]
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        if world.has_caught_up() {
            return;
        }
        actions.extend(world.to_learner.iter().map(|msg| Action::Deliver(Box::new(msg.clone()))));
        actions.push(Action::ReadAhead);
        if world.replica(TAIL).committed == 1 {
            actions.push(Action::Delete("c"));
        }
        if !world.has_retried {
            actions.extend([0, 10].map(Duration::from_secs).map(Action::RetryAfter));
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Deliver(msg) => {
                world.to_learner.remove(&msg);
                self.arrive(&mut world, (TAIL, LEARNER, *msg));
                while self.release(&mut world, LEARNER).is_some() {}
            }
            Action::ReadAhead => self.release(&mut world, TAIL)?,
            Action::Delete(key) => {
                let id = OpId { gateway: GATEWAY.into(), incarnation: 1, lane: 0, seq: 2 };
                let request = Request { id, key: key.into(), op: Op::Delete, reads: Reads::Any };
                self.arrive(&mut world, (GATEWAY, TAIL, Message::Request(request)));
            }
            Action::RetryAfter(time) => {
                (world.now, world.has_retried) = (time, true);
                self.ask(&mut world);
            }
        }
        Some(world)
    }

    fn format_action(&self, action: &Action) -> String {
        match action {
            Action::Deliver(msg) => format!("the learner gets {msg:?}"),
            Action::ReadAhead => "the tail reads a page ahead".into(),
            Action::Delete(key) => format!("a client deletes {key}"),
            Action::RetryAfter(time) => format!("the learner asks again after {time:?}"),
        }
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        let mut properties = vec![
            always(SAME, |_, it| {
                let data = |id| KEYS.map(|key| it.replica(id).value(&key.into()));
                !it.has_caught_up() || data(LEARNER) == data(TAIL)
            }),
            always(ONCE, |_, it| it.pages <= PAGES),
            always(ENDS, |_, it| it.has_retried || !it.to_learner.is_empty() || it.has_copied()),
            sometimes("the learner catches up with the delete", |_, it| {
                it.has_caught_up() && it.replica(LEARNER).committed == 2
            }),
        ];
        let ahead = sometimes("all pages are under way at once", |_, it| {
            let pages = it.to_learner.iter().filter(|msg| matches!(msg, Message::Rows(_)));
            !it.has_retried && pages.count() == PAGES
        });
        properties.extend((self.level >= READS_AHEAD).then_some(ahead));
        properties
    }
}
