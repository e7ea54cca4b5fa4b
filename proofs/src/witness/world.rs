//! An actor that combines a rollback detector with a disk that can be copied and restored.
//!
//! A [`Node`] appends records to its disk. The disk may be copied at any moment, and the node may
//! later crash and restart from the copy. The disk may also be replaced by a new store with as many
//! records.
//!
//! Properties do not rely on the detector's own summary of a disk's history. They use ghost state:
//! the [`Records`] that were on the disk at each start.

use crate::checker::intern::Interned;
use crate::checker::model::Checked;
use crate::checker::state::{CheckedState, System};
use crate::history::Recorder;
use crate::picture::Depict;
use chainring_model::Without;
use chainring_model::prune::Prune;
use chainring_model::release::Release;
use chainring_model::witness::{
    self, DiskHistory, Mark, Memory, Msg, RollbackDetector, RollbackDetectorState, Verdict,
};
use stateright::actor::{Actor, ActorModelAction, Command, Id, Out, model_timeout};
use std::borrow::Cow;
use std::collections::BTreeMap;

// An alias for compatibility with earlier releases.
pub use self::PeerHistory as Seen;

/// A rollback detector together with its node's disk.
#[derive(Clone, Debug)]
pub struct Node {
    /// The rollback detector.
    pub witness: RollbackDetector<Without>,
    /// Whether the disk may be copied and restored.
    pub goes_back: bool,
    /// A detector with no peers, used for the node's first boot. It is `None` unless the other
    /// nodes join later.
    pub alone: Option<RollbackDetector<Without>>,
}

/// A timeout or disk event at a node.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub enum Timer {
    /// A timer of the rollback detector.
    Witness(witness::Timer),
    /// The node appends a record.
    Write,
    /// The disk is copied.
    Copy,
    /// The node crashes and restarts from the earlier copy of its disk.
    Restore,
    /// The node crashes and restarts with a new store.
    Renew,
}

/// A disk's records, each represented by the number of the boot during which it was written.
pub type Records = Vec<u64>;

/// A node's durable state, plus ghost state for the properties.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Disk {
    /// The rollback detector's saved state.
    pub memory: Memory,
    /// The records that the node has written.
    pub records: Records,
    /// A backup of `memory` and `records`.
    pub copy: Option<(Memory, Records)>,
    /// Whether the disk was replaced by a copy or a new store.
    pub went_back: bool,
    /// The records that were on the disk at each boot of the node. Boots are numbered from 1.
    pub starts: Vec<Records>,
}

impl Disk {
    /// Returns the records that the disk held at the position `mark` (a boot number and a record
    /// count).
    fn records(&self, mark: &Mark) -> Records {
        let mut records = self.starts[mark.start as usize - 1].clone();
        records.resize(mark.records as usize, mark.start);
        records
    }

    /// Returns whether the disk lacks a record that it held at any of these positions.
    pub fn lacks(&self, marks: &[Mark]) -> bool {
        !marks.iter().all(|mark| self.records.starts_with(&self.records(mark)))
    }

    /// Returns the number of the node's latest boot.
    pub fn start(&self) -> u64 {
        self.starts.len() as u64
    }
}

/// The state of a running node.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct NodeState {
    /// The rollback detector's state.
    pub witness: RollbackDetectorState,
    /// The node's disk.
    pub disk: Disk,
}

/// A model of rollback detectors.
pub type WitnessModel = Checked<Node, PeerHistory>;

/// A state of a [`WitnessModel`].
pub type State = CheckedState<Node, PeerHistory>;

/// The history of what peers have recorded about the first node's disk.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct PeerHistory {
    /// The disk positions that peers had saved when the first node last started.
    pub at_start: Vec<Mark>,
    /// Whether a peer's saved position for the first node's disk has regressed, so that it omits
    /// records that the peer had seen.
    pub is_forgotten: bool,
}

impl Recorder<Msg> for PeerHistory {
    fn heeds(_: &Msg) -> bool {
        false
    }
}

impl Node {
    /// Starts the detector from the disk, with a fresh boot number.
    fn start(&self, id: Id, mut disk: Disk, out: &mut Out<Self>) -> NodeState {
        disk.starts.push(disk.records.clone());
        disk.memory.own.start(disk.start());
        let mut inner = Out::new();
        let witness = self.alone.as_ref().filter(|_| disk.start() == 1).unwrap_or(&self.witness);
        let witness = witness.on_start(id, &Some(disk.memory.clone()), &mut inner);
        self.carry_out(inner, &mut disk, out);
        out.save(disk.clone());
        out.set_timer(Timer::Write, model_timeout());
        if self.goes_back && !disk.went_back {
            let next = if disk.copy.is_some() { Timer::Restore } else { Timer::Copy };
            out.set_timer(next, model_timeout());
            out.set_timer(Timer::Renew, model_timeout());
        }
        NodeState { witness, disk }
    }

    /// Forwards the detector's commands as the node's own.
    fn carry_out(
        &self,
        inner: Out<RollbackDetector<Without>>,
        disk: &mut Disk,
        out: &mut Out<Self>,
    ) {
        for command in inner {
            match command {
                Command::Send(to, msg) => out.send(to, msg),
                Command::SetTimer(timer, after) => out.set_timer(Timer::Witness(timer), after),
                Command::CancelTimer(timer) => out.cancel_timer(Timer::Witness(timer)),
                Command::Save(memory) => {
                    disk.memory = memory;
                    out.save(disk.clone());
                }
                Command::ChooseRandom(..) => {}
            }
        }
    }

    /// Runs a handler of the detector, and applies its effects to the node.
    fn handle(
        &self,
        state: &mut Cow<'_, NodeState>,
        out: &mut Out<Self>,
        handle: impl FnOnce(&mut Cow<RollbackDetectorState>, &mut Out<RollbackDetector<Without>>),
    ) {
        let (mut witness, mut inner) = (Cow::Borrowed(&state.witness), Out::new());
        handle(&mut witness, &mut inner);
        let mut disk = state.disk.clone();
        self.carry_out(inner, &mut disk, out);
        let changed = match witness {
            Cow::Owned(witness) if witness != state.witness => Some(witness),
            Cow::Owned(_) | Cow::Borrowed(_) => None,
        };
        if let Some(witness) = changed {
            *state = Cow::Owned(NodeState { witness, disk });
        } else if disk != state.disk {
            state.to_mut().disk = disk;
        }
    }
}

impl Actor for Node {
    type Msg = Msg;
    type Timer = Timer;
    type State = Option<NodeState>;
    type Storage = Disk;
    type Random = ();

    fn on_start(&self, id: Id, disk: &Option<Disk>, out: &mut Out<Self>) -> Self::State {
        disk.clone().map(|disk| self.start(id, disk, out))
    }

    fn on_msg(
        &self,
        id: Id,
        state: &mut Cow<'_, Self::State>,
        src: Id,
        msg: Msg,
        out: &mut Out<Self>,
    ) {
        let Some(node) = &**state else { return };
        let mut node = Cow::Borrowed(node);
        self.handle(&mut node, out, |state, out| self.witness.on_msg(id, state, src, msg, out));
        if let Cow::Owned(node) = node {
            *state = Cow::Owned(Some(node));
        }
    }

    fn on_timeout(
        &self,
        id: Id,
        state: &mut Cow<'_, Self::State>,
        timer: &Timer,
        out: &mut Out<Self>,
    ) {
        let Some(node) = &**state else { return };
        let disk = node.disk.clone();
        let mut next = Cow::Borrowed(node);
        match timer {
            Timer::Witness(timer) => {
                self.handle(&mut next, out, |state, out| {
                    self.witness.on_timeout(id, state, timer, out);
                });
            }
            Timer::Write => {
                let grown = Msg::Grown(disk.memory.own.records + 1);
                next.to_mut().disk.records.push(disk.start());
                self.handle(&mut next, out, |state, out| {
                    self.witness.on_msg(id, state, id, grown, out);
                });
                out.set_timer(Timer::Write, model_timeout());
            }
            Timer::Copy => {
                next.to_mut().disk.copy = Some((disk.memory, disk.records));
                out.save(next.disk.clone());
                out.set_timer(Timer::Restore, model_timeout());
            }
            Timer::Restore | Timer::Renew => {
                let own =
                    DiskHistory { store: disk.memory.own.store + 1, starts: vec![], records: 2 };
                let new = (Memory { own, seen: BTreeMap::new() }, vec![disk.start() + 1; 2]);
                let copy = disk.copy.filter(|_| *timer == Timer::Restore);
                let (memory, records) = copy.unwrap_or(new);
                for timer in [Timer::Restore, Timer::Renew, Timer::Copy] {
                    out.cancel_timer(timer);
                }
                let disk = Disk { memory, records, copy: None, went_back: true, ..disk };
                next = Cow::Owned(self.start(id, disk, out));
            }
        }
        if let Cow::Owned(node) = next {
            *state = Cow::Owned(Some(node));
        }
    }
}

impl Release for Node {}

impl Depict for Node {
    fn letter(&self) -> char {
        'n'
    }
}

impl Prune for Node {
    fn is_obsolete(&self, _: Id, state: &Self::State, _: Id, msg: &Msg) -> bool {
        state.as_ref().is_some_and(|node| self.witness.is_obsolete(&node.witness, msg))
    }
}

/// Returns the positions of the first node's disk that the other nodes have saved.
pub fn seen_by_others(system: &System<Node, PeerHistory>) -> Vec<Mark> {
    let disks =
        system.actor_storages.iter().skip(1).filter_map(|disk| Some(Interned::get((*disk)?)));
    disks.filter_map(|disk| disk.memory.seen.get(&Id::from(0)).copied()).collect()
}

/// Returns the state of the first node, whose disk may be rolled back, if it is running.
pub fn first(state: &State) -> Option<&NodeState> {
    state.system.up().find(|(id, _)| usize::from(*id) == 0).map(|(_, node)| node)
}

/// Returns whether a node's detector allows it to serve.
pub fn serves(node: &NodeState) -> bool {
    node.witness.verdict == Verdict::Sound
}

/// Returns whether all nodes are up, and each knows whether it may serve.
pub fn are_judged(state: &State) -> bool {
    let judged = state.system.up().filter(|(_, node)| node.witness.verdict != Verdict::Open);
    judged.count() == state.system.actor_states.len()
}

/// Updates the history after a step. Records what the peers know of the first node's disk when that
/// node starts, and whether a peer forgets records that it has seen.
pub fn witness(
    before: &System<Node, PeerHistory>,
    action: Option<&ActorModelAction<Interned<Msg>, Timer, ()>>,
    after: &System<Node, PeerHistory>,
) -> Option<PeerHistory> {
    let mut seen = after.history.clone();
    let disk = |system: &System<Node, PeerHistory>, id: Id| {
        Some(Interned::get(system.actor_storages[usize::from(id)]?))
    };
    let first = Id::from(0);
    match action? {
        ActorModelAction::Timeout(id, Timer::Restore | Timer::Renew)
        | ActorModelAction::Recover(id)
            if *id == first =>
        {
            seen.at_start = seen_by_others(before);
        }
        ActorModelAction::Deliver { src, dst, .. } if *src == first => {
            let of = |system| disk(system, *dst)?.memory.seen.get(src).copied();
            if let (Some(before), Some(now)) = (of(before), of(after)) {
                let [before, now] = [before, now]
                    .map(|mark| disk(after, first).map(|it| it.records(&mark)).unwrap_or_default());
                seen.is_forgotten |= !now.starts_with(&before);
            }
        }
        ActorModelAction::Timeout(..)
        | ActorModelAction::Deliver { .. }
        | ActorModelAction::Drop(_)
        | ActorModelAction::Crash(_)
        | ActorModelAction::Recover(_)
        | ActorModelAction::SelectRandom { .. } => {}
    }
    (seen != after.history).then_some(seen)
}
