//! A model of the rollback detector of one node and its two peers, with the true contents of the
//! node's disk beside its history.
//!
//! The `disks-*` models deliver each message at any time. Here an answer follows its request at
//! once or after one write, which leaves room for more starts and for a full history.

use super::System;
use super::steps::{self, Event};
use crate::sorted::VecSet;
use chainring_model::Without;
use chainring_model::internal::{Rule, mechanisms_without};
use chainring_model::witness::{Ask, DiskHistory, Memory, Msg, RollbackDetector, STARTS, Start};
use chainring_model::witness::{RollbackDetectorState, Timeouts, Timer, Verdict};
use stateright::actor::{Actor, Command, Id, Out};
use stateright::{Model, Property};

type Detector = RollbackDetector<Without>;

const VERDICT: &str = "a node's verdict follows from what its peers have seen";
const IGNORES: &str = "a node ignores exactly the peers that may still refuse it";
const ASKS: &str = "a node keeps asking until each peer knows its disk";

const NODE: usize = 2;

pub(super) fn system() -> System {
    System::new(
        "rollback",
        "1 node with a short or a full history, and 2 peers, of which 1 may have joined; 2 \
         records, 2 restarts, 1 copy of the disk; any requests lost",
        |lacks| Rollback(mechanisms_without(lacks)),
        &[
            ("a node judges only its last start", Rule::StartsKept, VERDICT),
            ("an older disk erases a peer's record", Rule::MarksKept, VERDICT),
            ("a node asks its peers only once", Rule::WitnessesAskedAgain, ASKS),
        ],
    )
}

struct Rollback(Without);

/// The new records of a disk, each named by the start in which it was written.
type Records = Vec<u64>;

#[derive(Clone, Debug, Hash)]
struct World {
    node: RollbackDetectorState,
    timers: VecSet<Timer>,
    records: Records,
    copy: Option<(Memory, Records)>,
    /// Each peer, and the longest disk that it has seen.
    peers: [(RollbackDetectorState, Option<Records>); 2],
    /// For each peer that has answered since the start: whether it had seen what the disk lacks.
    refusals: [Option<bool>; 2],
    is_impatient: bool,
    /// Whether the second peer is missing from the node's list, and introduces itself instead.
    has_joined: bool,
    writes: u8,
    restarts: u64,
}

#[derive(Clone, Copy, Debug)]
enum Action {
    Write,
    Copy,
    Restart {
        from_copy: bool,
    },
    /// The node repeats its requests, of which only this peer's arrives.
    Ask(usize),
    /// The same, but the node writes before the answer comes.
    AskAndWrite(usize),
    StopWaiting,
}

impl World {
    fn is_refused(&self) -> bool {
        self.refusals.contains(&Some(true))
    }

    fn serves(&self) -> bool {
        !self.is_refused() && (self.is_impatient || !(0..NODE).any(|peer| self.awaits(peer)))
    }

    fn awaits(&self, peer: usize) -> bool {
        self.refusals[peer].is_none() && !(self.has_joined && peer == 1)
    }

    /// Sets and cancels the node's timers, and returns what it sends.
    fn perform(&mut self, out: Out<Detector>) -> Vec<(Id, Msg)> {
        let mut sent = Vec::new();
        for command in out {
            match command {
                Command::Send(dst, msg) => sent.push((dst, msg)),
                Command::SetTimer(timer, _) => self.timers.insert(timer),
                Command::CancelTimer(timer) => _ = self.timers.remove(&timer),
                Command::Save(_) | Command::ChooseRandom(..) => {}
            }
        }
        sent
    }
}

impl Rollback {
    fn actor(&self, id: usize) -> Detector {
        let others = (0..=NODE).filter(|other| *other != id).map(Id::from);
        RollbackDetector::with(others, Timeouts::default(), self.0)
    }

    fn node(&self, world: &World) -> Detector {
        let others = (0..NODE - usize::from(world.has_joined)).map(Id::from);
        RollbackDetector::with(others, Timeouts::default(), self.0)
    }

    fn handle(&self, world: &mut World, event: Event<Detector>) -> Vec<(Id, Msg)> {
        let out = steps::handle(&self.node(world), &mut world.node, NODE, event);
        world.perform(out)
    }

    fn fire(&self, world: &mut World, timer: Timer) -> Option<Vec<(Id, Msg)>> {
        world.timers.remove(&timer).then(|| self.handle(world, Event::Timer(timer)))
    }

    fn restart(&self, world: &mut World, mut memory: Memory) {
        memory.own.start(100 + world.restarts);
        let mut out = Out::new();
        world.node = self.node(world).on_start(NODE.into(), &Some(memory), &mut out);
        (world.timers, world.refusals, world.is_impatient) = Default::default();
        world.perform(out);
        if world.has_joined {
            let own = world.peers[1].0.memory.own.clone();
            self.handle(world, Event::Message(1, Msg::Ask(Ask { own })));
        }
    }

    fn write(&self, world: &mut World) {
        world.writes += 1;
        world.records.push(world.restarts);
        let grown = Msg::Grown(world.node.memory.own.records + 1);
        self.handle(world, Event::Message(NODE, grown));
    }

    fn ask(&self, world: &mut World, peer: usize, writes: bool) -> Option<()> {
        let (_, ask) =
            self.fire(world, Timer::Again)?.into_iter().find(|it| it.0 == peer.into())?;
        let (state, seen) = &mut world.peers[peer];
        let answers = steps::deliver(&self.actor(peer), state, (NODE, peer, ask));
        let lacks = seen.as_ref().is_some_and(|seen| !world.records.starts_with(seen));
        if !lacks {
            *seen = Some(world.records.clone());
        }
        world.refusals[peer] = Some(lacks);
        if writes {
            self.write(world);
        }
        answers.into_iter().for_each(|it| _ = self.handle(world, Event::Message(peer, it.2)));
        Some(())
    }
}

impl Model for Rollback {
    type State = World;
    type Action = Action;

    fn init_states(&self) -> Vec<World> {
        let start = |(count, has_joined): (u64, bool)| {
            // Each earlier start has written one record.
            let starts = (0..count).map(|number| Start { number, began: number }).collect();
            let own = DiskHistory { store: 1, starts, records: count };
            let idle = |id| {
                steps::start(&self.actor(id), id, Memory { own: own.clone(), seen: [].into() })
            };
            let (timers, records, copy, refusals, is_impatient, writes, restarts) =
                Default::default();
            let (node, peers) = (idle(NODE), [0, 1].map(|peer| (idle(peer), None)));
            let mut world = World {
                node,
                timers,
                records,
                copy,
                peers,
                refusals,
                is_impatient,
                has_joined,
                writes,
                restarts,
            };
            self.restart(&mut world, Memory { own, seen: [].into() });
            world
        };
        [(1, false), (1, true), (STARTS as u64 - 1, false)].map(start).into()
    }

    fn actions(&self, world: &World, actions: &mut Vec<Action>) {
        actions.extend([Action::Ask(0), Action::Ask(1), Action::StopWaiting]);
        if world.serves() && world.writes < 2 {
            actions.extend([Action::Write, Action::AskAndWrite(0)]);
        }
        if world.restarts < 2 {
            actions.push(Action::Restart { from_copy: false });
            actions.push(if world.copy.is_some() {
                Action::Restart { from_copy: true }
            } else {
                Action::Copy
            });
        }
    }

    fn next_state(&self, world: &World, action: Action) -> Option<World> {
        let mut world = world.clone();
        match action {
            Action::Write => self.write(&mut world),
            Action::Copy => world.copy = Some((world.node.memory.clone(), world.records.clone())),
            Action::Restart { from_copy } => {
                let own = (world.node.memory.clone(), world.records.clone());
                let (memory, records) = world.copy.clone().filter(|_| from_copy).unwrap_or(own);
                (world.records, world.restarts) = (records, world.restarts + 1);
                world.copy.take_if(|_| world.restarts == 2);
                self.restart(&mut world, memory);
            }
            Action::Ask(peer) => self.ask(&mut world, peer, false)?,
            Action::AskAndWrite(peer) => self.ask(&mut world, peer, true)?,
            Action::StopWaiting => {
                self.fire(&mut world, Timer::Patience)?;
                world.is_impatient = true;
            }
        }
        Some(world)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        let (always, sometimes) = (Property::<Self>::always, Property::<Self>::sometimes);
        vec![
            always(VERDICT, |_, it| match it.node.verdict {
                Verdict::WentBack { .. } => it.is_refused(),
                Verdict::Sound => it.serves(),
                Verdict::Open => {
                    !it.is_refused() && !it.serves() && it.timers.contains(&Timer::Patience)
                }
            }),
            always(IGNORES, |model, it| {
                let ignored = (0..NODE).filter(|peer| !it.serves() || it.awaits(*peer));
                model.actor(NODE).ignored(&it.node).into_iter().eq(ignored.map(Id::from))
            }),
            always(ASKS, |model, it| {
                (0..NODE).filter(|_| !it.is_refused()).all(|peer| {
                    let knows = it.refusals[peer].is_some()
                        && it.peers[peer].1.as_ref() == Some(&it.records);
                    let mut asked = it.clone();
                    knows || model.ask(&mut asked, peer, false).is_some() && asked.node != it.node
                })
            }),
            sometimes("a longer disk is found to be an older copy", |_, it| {
                let is_as_long =
                    |seen: &Records| !seen.is_empty() && seen.len() <= it.records.len();
                it.refusals[0] == Some(true) && it.peers[0].1.as_ref().is_some_and(is_as_long)
            }),
            sometimes("a start is dropped from the history", |_, it| {
                it.node.memory.own.starts[0].number > 0
            }),
        ]
    }
}
