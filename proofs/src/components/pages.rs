//! A model of a chain's [`Shaping`]: a tail reads pages ahead for its learner, while a client
//! deletes a key.
//!
//! Pages and changes arrive in any order, or never. The learner's requests arrive at once. Its
//! timer fires once, before or after the pages are overdue.

mod tables;

use super::System;
use super::steps::{self, Sent};
use crate::sorted::VecSet;
use chainring_model::chain::msg::Request;
use chainring_model::chain::{ChainActor, ChainState, Cursor, Key, Msg, Reads, Replica};
use chainring_model::chain::{ReplicaState, Row, Timeouts, Timer, Transfer, View};
use chainring_model::kv::{Op, OpId, Outcome};
use chainring_model::shaping::{ChainShaping, Link, Network, Rule, Shaping};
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

pub(super) fn systems() -> [System; 2] {
    let ahead = System::new(
        "pages",
        "a tail reads 4 pages ahead for its learner; 1 delete; 1 retry, early or late",
        12_413,
        Copying,
        &[
            ("each request builds its page again", Rule::PagesOnce, ONCE),
            ("a learner takes a page that is older than it", Rule::FreshPages, SAME),
            ("changes pass the pages that were read before", Rule::ChangesWait, ENDS),
        ],
    );
    [ahead, tables::system()]
}

struct Copying(Option<Rule>);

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

    fn reads_ahead(&self) -> bool {
        true
    }
}

#[derive(Clone, Debug, Hash)]
struct World {
    states: [ChainState<Disk>; 2],
    shapings: [ChainShaping; 2],
    to_learner: VecSet<Msg>,
    now: Duration,
    has_retried: bool,
    /// The number of pages that were sent before any was overdue.
    pages: usize,
}

#[derive(Clone, Debug)]
enum Action {
    Deliver(Box<Msg>),
    ReadAhead,
    Delete(&'static str),
    RetryAfter(Duration),
}

fn actor() -> ChainActor<Disk, Without> {
    let build = ChainActors::new(Timeouts::default(), 1, 1 << 20, Without(None));
    ChainActor::Replica(build.without(Feature::LeaseWhenAlone).replica().parts(1))
}

impl World {
    fn replica(&self, id: usize) -> &ReplicaState<Disk> {
        let ChainState::Replica(state) = &self.states[id] else { panic!("no replica stops") };
        state
    }

    fn has_copied(&self) -> bool {
        self.replica(LEARNER).learns(LEARNER.into()) == Some((1, &Cursor::Done))
    }

    fn has_caught_up(&self) -> bool {
        self.has_copied() && self.replica(LEARNER).committed == self.replica(TAIL).committed
    }

    fn arrive(&mut self, (src, dst, msg): Sent<Msg>) {
        let sent = Envelope { src: src.into(), dst: dst.into(), msg: Box::new(msg) };
        if let Some(msg) = self.shapings[dst].hold(&self.states[dst], sent, &Unmeasured, self.now) {
            self.handle((src, dst, *msg));
        }
    }

    /// Lets a replica handle the next message that its node has for it, if there is one.
    fn release(&mut self, id: usize) -> Option<()> {
        let state = &self.states[id];
        let sent = self.shapings[id].release(&|_| Some(state), &Unmeasured, Duration::MAX)?;
        self.handle((sent.src.into(), id, *sent.msg));
        Some(())
    }

    fn handle(&mut self, sent: Sent<Msg>) {
        let sent = steps::deliver(&actor(), &mut self.states[sent.1], sent);
        sent.into_iter().for_each(|sent| self.send(sent));
    }

    fn ask(&mut self) {
        let sent = steps::fire(&actor(), &mut self.states[LEARNER], LEARNER, &Timer::Learn);
        sent.into_iter().for_each(|sent| self.send(sent));
    }

    fn send(&mut self, (src, dst, msg): Sent<Msg>) {
        let sent = Envelope { src: src.into(), dst: dst.into(), msg: &msg };
        Shaping::<ChainState<Disk>, _, _>::on_send(&mut self.shapings[src], sent, self.now);
        self.pages += usize::from(matches!(msg, Msg::Rows(_)) && self.now.is_zero());
        match dst {
            TAIL => self.arrive((src, dst, msg)),
            LEARNER => self.to_learner.insert(msg),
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
        let states = states.map(|(id, disk)| steps::start(&actor(), id, disk));
        let shapings = [self.0; 2].map(ChainShaping::new);
        let (to_learner, now, has_retried, pages) = Default::default();
        let mut world = World { states, shapings, to_learner, now, has_retried, pages };
        world.ask();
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
                world.arrive((TAIL, LEARNER, *msg));
                while world.release(LEARNER).is_some() {}
            }
            Action::ReadAhead => world.release(TAIL)?,
            Action::Delete(key) => {
                let id = OpId { gateway: GATEWAY.into(), incarnation: 1, lane: 0, seq: 2 };
                let request = Request { id, key: key.into(), op: Op::Delete, reads: Reads::Any };
                world.arrive((GATEWAY, TAIL, Msg::Request(request)));
            }
            Action::RetryAfter(time) => {
                (world.now, world.has_retried) = (time, true);
                world.ask();
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(SAME, |_, it| {
                let data = |id| KEYS.map(|key| it.replica(id).value(&key.into()));
                !it.has_caught_up() || data(LEARNER) == data(TAIL)
            }),
            always(ONCE, |_, it| it.pages <= PAGES),
            always(ENDS, |_, it| it.has_retried || !it.to_learner.is_empty() || it.has_copied()),
            sometimes("all pages are under way at once", |_, it| {
                let pages = it.to_learner.iter().filter(|msg| matches!(msg, Msg::Rows(_)));
                !it.has_retried && pages.count() == PAGES
            }),
            sometimes("the learner catches up with the delete", |_, it| {
                it.has_caught_up() && it.replica(LEARNER).committed == 2
            }),
        ]
    }
}
