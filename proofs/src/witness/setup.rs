//! The configuration of a model of the rollback detector.

use super::invariants::of_witnesses;
use super::reached::Reached;
use super::world::{Disk, Node, PeerHistory, Timer, WitnessModel, witness};
use crate::checker::model::Checked;
use crate::checker::reduce::Pruning;
use chainring_model::Without;
use chainring_model::witness::{self, DiskHistory, Memory, Msg, RollbackDetector, Timeouts};
use stateright::actor::{ActorModelAction, Id};
use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

/// A system in which the first node's disk may be rolled back once.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The number of nodes.
    pub nodes: usize,
    /// The maximum number of records that the first node writes.
    pub records: u64,
    /// Whether the first node's disk is replaced by a new store instead of an older copy.
    pub renewed: bool,
    /// Whether a node may start without waiting for unresponsive peers.
    pub impatient: bool,
    /// Whether a detector's in-flight `Ask` message is dropped once its sender has restarted.
    pub linked: bool,
    /// Whether the first node may also crash once and restart with its disk unchanged.
    pub again: bool,
    /// Whether the first node initially starts alone, and the other nodes join later.
    pub joined: bool,
    /// Maximum number of crashes among the nodes other than the first. A crashed node can recover.
    pub crashes: u8,
    /// The reachability goals, each of which some run must reach.
    pub reached: Vec<Reached>,
}

impl Setup {
    /// Creates a system whose first node writes two records, and may restart from an older copy of
    /// its disk.
    pub fn new(nodes: usize, reached: impl IntoIterator<Item = Reached>) -> Self {
        let reached = reached.into_iter().collect();
        let [renewed, impatient, linked, again, joined] = [false; 5];
        let (records, crashes) = (2, 0);
        Setup { nodes, records, renewed, impatient, linked, again, joined, crashes, reached }
    }

    /// Builds the model for this configuration, with its properties.
    pub fn model(&self, mechanisms: Without, pruning: Pruning) -> WitnessModel {
        let ids = || (0..self.nodes).map(Id::from);
        let crashes = self.crashes + u8::from(self.again);
        let crashing = ids().filter(|id| self.again == (usize::from(*id) == 0));
        let mut model =
            Checked::new(PeerHistory::default()).crashes(crashes, crashing).pruning(pruning);
        for id in ids() {
            // The other nodes talk only to the first, since only its disk is checked.
            let others = ids().filter(|it| *it != id && usize::from(id.min(*it)) == 0);
            let witness = RollbackDetector::with(others, Timeouts::default(), mechanisms);
            let store = 10 * (1 + usize::from(id) as u128);
            let own = DiskHistory { store, starts: vec![], records: 0 };
            let memory = Memory { own, seen: BTreeMap::new() };
            let disk =
                Disk { memory, records: vec![], copy: None, went_back: false, starts: vec![] };
            let is_first = usize::from(id) == 0;
            let alone = RollbackDetector::with([], Timeouts::default(), mechanisms);
            let alone = (is_first && self.joined).then_some(alone);
            model = model.actor(Node { witness, goes_back: is_first, alone }, Some(disk));
        }
        let this = self.clone();
        let model = model.witness(witness).scope(move |system, action| match action {
            ActorModelAction::Timeout(id, Timer::Write) => {
                let Some(node) = &*system.actor_states[usize::from(*id)] else { return false };
                usize::from(*id) == 0 && node.disk.memory.own.records < this.records
            }
            ActorModelAction::Timeout(_, Timer::Renew) => this.renewed,
            ActorModelAction::Timeout(_, Timer::Copy | Timer::Restore) => !this.renewed,
            ActorModelAction::Timeout(_, Timer::Witness(witness::Timer::Patience)) => {
                this.impatient
            }
            ActorModelAction::Deliver { src, msg, .. } if this.linked => match &**msg {
                Msg::Ask(ask) => {
                    let newest = system.up().find(|(id, _)| id == src);
                    newest.is_none_or(|(_, node)| node.disk.start() == ask.own.newest())
                }
                Msg::Grown(_) | Msg::Answer(_) => true,
            },
            ActorModelAction::Timeout(..)
            | ActorModelAction::Deliver { .. }
            | ActorModelAction::Drop(_)
            | ActorModelAction::Crash(_)
            | ActorModelAction::Recover(_)
            | ActorModelAction::SelectRandom { .. } => true,
        });
        let claims = of_witnesses(self.impatient);
        let model = claims.into_iter().fold(model, Checked::property);
        self.reached.iter().map(|reached| reached.property()).fold(model, Checked::property)
    }
}

impl Display for Setup {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Setup { nodes, records, renewed, impatient, linked, again, joined, crashes, .. } = self;
        let other = if *renewed { "a new store" } else { "an older copy" };
        let s = if *records == 1 { "" } else { "s" };
        write!(f, "{nodes} nodes, {records} record{s}, {other} replaces a disk")?;
        if *impatient {
            write!(f, ", silent nodes are not waited for")?;
        }
        if *again {
            write!(f, ", one more restart of that node")?;
        }
        if *joined {
            write!(f, ", that node started before the others joined")?;
        }
        if *linked {
            write!(f, ", no query arrives after its sender restarts")?;
        }
        if *crashes > 0 {
            let s = if *crashes == 1 { "" } else { "es" };
            write!(f, ", {crashes} crash{s} of other nodes with recovery")?;
        }
        Ok(())
    }
}
