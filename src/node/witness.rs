//! The witness of a node: whether other nodes have seen more of its disk than there is.
//!
//! [`witness`](chainring_model::witness) has the protocol. Here it gets what a process has: the
//! journal, whose length says how far the disk is; a small file for what it remembers of others; a
//! thread of its own. The node's other actors start when it says that they may.

mod farewell;
mod gate;

pub(super) use farewell::Farewell;

use self::farewell::Told;
use self::gate::Gate;
use super::NodeError;
use crate::config::{Cluster, NodeConfig};
use chainring_model::witness::{Mark, Memory, Msg, Past, Start, Timeouts, Verdict, Witness};
use chainring_runtime::codec;
use chainring_runtime::disk::{Disk, DiskError};
use chainring_runtime::driver::{Driver, DriverError, Handle, Inbox, Observer, Step};
use chainring_runtime::journal::Length;
use chainring_runtime::transport::{Post, Receiver, TransportError};
use chainring_runtime::whole::WholeDisk;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// How often the witness is told how far the disk is.
const LOOK: Duration = Duration::from_secs(1);

/// How soon it is told of the first records of a start: others name what they have seen by the last
/// start that had any.
const FIRST_LOOK: Duration = Duration::from_millis(20);

/// How long the node's thread sleeps between two looks at its socket, before its actors start.
const NAP: Duration = Duration::from_millis(1);

/// The file, in the node's directory, with what its witness remembers.
const FILE: &str = "past";

/// What a witness remembers, in a file. The rest of its [`Memory`] the journal knows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Kept {
    /// The last starts of the node.
    starts: Vec<Start>,
    /// How far it has seen the disks of others.
    seen: BTreeMap<Id, Mark>,
}

/// The disk of a witness. How far the node's own disk is, the journal says.
struct Remembered {
    /// The number of this start, which no other start of the node has.
    start: u64,
    file: WholeDisk<Kept>,
    saved: Kept,
    journal: Length,
}

impl Disk for Remembered {
    type Storage = Memory;

    fn load(&mut self) -> Result<Option<Memory>, DiskError> {
        let Kept { starts, seen } = self.file.load()?.unwrap_or_default();
        let (store, records) = (self.journal.journal().0, self.journal.records());
        let mut own = Past { store, starts, records };
        own.start(self.start);
        self.saved = Kept { starts: own.starts.clone(), seen };
        self.file.commit(self.saved.clone())?;
        Ok(Some(Memory { own, seen: self.saved.seen.clone() }))
    }

    /// Stores and journal have their room already, so a node outlives a disk that is full for a
    /// while. What its witness has seen needs room anew each time: the witness waits, and says
    /// nothing meanwhile.
    fn commit(&mut self, save: Memory) -> Result<(), DiskError> {
        if save.seen != self.saved.seen {
            self.saved.seen = save.seen;
            let (file, saved) = (&mut self.file, &self.saved);
            when_there_is_room(|| file.commit(saved.clone()), || thread::sleep(LOOK))?;
        }
        Ok(())
    }
}

/// Saves, and does so again as long as there is no room for it. A save writes all of its file anew,
/// so nothing rests on one that has failed.
fn when_there_is_room(
    mut save: impl FnMut() -> Result<(), DiskError>,
    mut wait: impl FnMut(),
) -> Result<(), DiskError> {
    let mut is_said = false;
    loop {
        match save() {
            Err(DiskError::Full { path, what }) => {
                if !std::mem::replace(&mut is_said, true) {
                    tracing::warn!(
                        path = %path.display(),
                        "this node's disk is full, and the node will stop when a store has to \
                         grow: free some space ({what})"
                    );
                }
                wait();
            }
            done => return done,
        }
    }
}

/// Shows what a witness has found out.
struct Shown {
    witness: Witness,
    gate: Arc<Gate>,
    verdict: watch::Sender<Verdict>,
    told: watch::Sender<Told>,
}

impl Observer<Witness> for Shown {
    fn step(&mut self, step: Step<'_, Witness>, _: &mut Vec<u8>) {
        let (state, verdict) = (step.state, step.state.verdict);
        if verdict != Verdict::Open {
            self.gate.ignore(&self.witness.ignored(state));
        }
        self.verdict.send_if_modified(|shown| std::mem::replace(shown, verdict) != verdict);
        let is_seen = state.ignorant.is_subset(&state.silent);
        self.told.send_replace(Told { records: state.memory.own.records, is_seen });
    }
}

/// Whether an actor is the witness of some node.
fn is_witness(id: Id) -> bool {
    usize::from(id) > u32::MAX as usize
}

/// The witness of a node, before it starts.
pub(super) struct Prepared {
    driver: Driver<Witness, Vec<Remembered>>,
    witness: Witness,
    gate: Arc<Gate>,
    journal: Length,
    id: Id,
}

/// The witness of a node, which runs.
pub(super) struct Running {
    witness: Handle<Msg>,
    verdict: watch::Receiver<Verdict>,
    told: watch::Receiver<Told>,
    journal: Length,
    /// How many records there were before the node's other actors started.
    begun: u64,
    id: Id,
}

impl Prepared {
    /// Opens the file of a node's witness, and makes it where the node never had one.
    pub fn new(
        cluster: &Cluster,
        node: &NodeConfig,
        base: &Path,
        journal: Length,
    ) -> Result<Self, NodeError> {
        let failed = |source| DriverError::Load { id: usize::from(node.witness()), source };
        let path = node.directory(base).join(FILE);
        let file = if path.exists() { WholeDisk::open(path) } else { WholeDisk::init(path) };
        let file = file.map_err(failed)?;
        let others = cluster.nodes.iter().filter(|other| other.id != node.id);
        let gate = Arc::new(Gate::new(others.clone()));
        let witness = Witness::new(others.map(NodeConfig::witness), Timeouts::default());
        let start =
            getrandom::u64().map_err(|why| TransportError::Random(io::Error::other(why)))?;
        let disk = Remembered { start, file, saved: Kept::default(), journal: journal.clone() };
        let id = node.witness();
        Ok(Prepared { driver: Driver::new(id, witness.clone(), disk), witness, gate, journal, id })
    }

    /// Takes what comes for it from the wire.
    pub fn listener(&self) -> impl Fn(Id, &[u8]) + Send + Sync + use<> {
        let (inbox, admits): (Inbox<Msg>, _) = (self.driver.inbox(), self.filter());
        // What cannot be taken is lost, as any other message may be.
        move |src, bytes| {
            if is_witness(src)
                && let Ok((msg, _)) = codec::decode_message(bytes)
            {
                if matches!(msg, Msg::Ask(_)) {
                    admits(src); // a node that starts is asked before its actors speak
                }
                inbox.try_deliver(src, msg);
            }
        }
    }

    /// Says whether the node's other actors get a message of this actor.
    pub fn filter(&self) -> impl Fn(Id) -> bool + Send + Sync + use<> {
        let (inbox, gate, id) = (self.driver.inbox(), Arc::clone(&self.gate), self.id);
        // A disk that has not grown makes the witness ask again.
        move |src| gate.admits(src, || _ = inbox.try_deliver(id, Msg::Grown(0)))
    }

    /// Starts it.
    pub fn start(self, post: Post<Msg>) -> Result<Running, NodeError> {
        let Prepared { driver, witness, gate, journal, id } = self;
        let (verdict, told) = (watch::Sender::new(Verdict::Open), watch::Sender::default());
        let shown = Shown { witness, gate, verdict, told };
        let (verdict, told) = (shown.verdict.subscribe(), shown.told.subscribe());
        let witness = driver.observed(shown, io::sink()).spawn(post)?;
        let begun = journal.records();
        Ok(Running { witness, verdict, told, journal, begun, id })
    }
}

impl Running {
    /// What the node needs of its witness when it stops.
    pub fn farewell(&self) -> Farewell {
        let (journal, told) = (self.journal.clone(), self.told.clone());
        Farewell { witness: self.witness.inbox(), id: self.id, journal, told }
    }

    /// Waits until the witness says that the node may serve; receives for it meanwhile.
    ///
    /// # Errors
    /// When the disk went back in time, or the witness ended.
    pub async fn judge<M>(&self, receiver: &mut Receiver<M>) -> Result<(), NodeError>
    where
        M: DeserializeOwned,
    {
        loop {
            receiver.turn();
            let verdict = *self.verdict.borrow();
            match verdict {
                Verdict::Open if self.witness.is_finished() => return Err(NodeError::EndedEarly),
                Verdict::Open => sleep(NAP).await,
                Verdict::Sound => return Ok(()),
                Verdict::WentBack { witness, seen } => return Err(self.refused(witness, seen)),
            }
        }
    }

    /// Tells the witness how far the disk is, for as long as the node lives.
    ///
    /// # Errors
    /// When another node has seen more of the disk after all, or the witness ended.
    pub async fn attend(mut self) -> NodeError {
        let began = Instant::now();
        let mut look = interval(FIRST_LOOK);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // To tell the same again would wake the witness for nothing.
        let mut told = None;
        loop {
            tokio::select! {
                _ = look.tick() => {
                    let records = self.journal.records();
                    let is_first = look.period() == FIRST_LOOK;
                    if is_first && records == self.begun && began.elapsed() < LOOK {
                        continue;
                    }
                    if is_first {
                        look = interval(LOOK);
                        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
                        look.reset();
                    }
                    let grown = Msg::Grown(records);
                    if told != Some(records) && self.witness.inbox().try_deliver(self.id, grown) {
                        told = Some(records);
                    }
                }
                changed = self.verdict.changed() => {
                    if changed.is_err() {
                        let why = self.witness.join().err();
                        return why.map_or(NodeError::EndedEarly, NodeError::from);
                    }
                    let verdict = *self.verdict.borrow();
                    if let Verdict::WentBack { witness, seen } = verdict {
                        return self.refused(witness, seen);
                    }
                }
            }
        }
    }

    fn refused(&self, witness: Id, seen: Mark) -> NodeError {
        let [node, witness] = [self.id, witness].map(NodeConfig::of_witness);
        if self.journal.journal().0 != seen.store {
            return NodeError::OtherStores { node, witness };
        }
        NodeError::WentBack { node, witness }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_waited_for_and_another_error_is_not() {
        let failed = |kind: io::ErrorKind| DiskError::io("write", Path::new("past"), kind.into());
        for (kind, expected) in [(io::ErrorKind::StorageFull, 2), (io::ErrorKind::Other, 0)] {
            let (mut errors, mut waited) = (vec![failed(kind), failed(kind)], 0);
            let saved = when_there_is_room(|| errors.pop().map_or(Ok(()), Err), || waited += 1);
            assert_eq!((saved.is_ok(), waited), (expected > 0, expected), "{kind}");
        }
    }
}
