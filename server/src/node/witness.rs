//! Runs a node's rollback detector, which finds out whether other nodes have seen a newer state of
//! its disk.
//!
//! The protocol is in [`witness`](chainring_model::witness). This module supplies the journal's
//! length as the disk's position, a small file for other nodes' positions, and a thread. The node's
//! other actors start only after the detector's verdict.

mod gate;
mod shutdown;

pub(super) use shutdown::ShutdownNotifier;

use self::gate::PeerFilter;
use self::shutdown::Announced;
use super::NodeError;
use super::past::{FILE, Positions};
use crate::config::{Cluster, NodeConfig};
use chainring_model::witness::{Mark, Memory, Msg, Past, Timeouts, Verdict, Witness};
use chainring_runtime::codec;
use chainring_runtime::disk::{Disk, DiskError};
use chainring_runtime::driver::{Driver, DriverError, Handle, Inbox, Observer, Step};
use chainring_runtime::internal::unlocked_disk;
use chainring_runtime::journal::Length;
use chainring_runtime::transport::{Post, Receiver, TransportError};
use chainring_runtime::whole::WholeDisk;
use serde::de::DeserializeOwned;
use stateright::actor::Id;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::thread;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

/// Interval between reports of the journal's length to the rollback detector.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);

/// Interval at which the journal's length is polled after startup, until its first new records are
/// reported. It is short because peers identify a disk's state by the last boot that wrote any
/// records.
const FIRST_REPORT_INTERVAL: Duration = Duration::from_millis(20);

/// Interval between polls of the socket before the node's actors start.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The rollback detector's storage: its file, and the journal for this node's own position.
struct DetectorDisk {
    /// A random id that distinguishes this boot of the node from all others.
    start: u64,
    file: WholeDisk<Positions>,
    saved: Positions,
    journal: Length,
}

impl Disk for DetectorDisk {
    type Storage = Memory;

    fn load(&mut self) -> Result<Option<Memory>, DiskError> {
        let Positions { starts, seen } = self.file.load()?.unwrap_or_default();
        let (store, records) = (self.journal.journal().0, self.journal.records());
        let mut own = Past { store, starts, records };
        own.start(self.start);
        self.saved = Positions { starts: own.starts.clone(), seen };
        self.file.commit(self.saved.clone())?;
        Ok(Some(Memory { own, seen: self.saved.seen.clone() }))
    }

    /// Saves other nodes' journal positions. Stores and journal are preallocated, so a node
    /// survives a full disk for a while, but this file needs new space for each save. The detector
    /// waits for that space, and sends nothing meanwhile.
    fn commit(&mut self, save: Memory) -> Result<(), DiskError> {
        if save.seen != self.saved.seen {
            self.saved.seen = save.seen;
            let (file, saved) = (&mut self.file, &self.saved);
            retry_while_full(|| file.commit(saved.clone()), || thread::sleep(REPORT_INTERVAL))?;
        }
        Ok(())
    }
}

/// Retries `save` while the disk is full. Each save rewrites the whole file, so a failed one does
/// no harm.
fn retry_while_full(
    mut save: impl FnMut() -> Result<(), DiskError>,
    mut wait: impl FnMut(),
) -> Result<(), DiskError> {
    let mut has_warned = false;
    loop {
        match save() {
            Err(DiskError::Full { path, what }) => {
                if !std::mem::replace(&mut has_warned, true) {
                    warn!(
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

/// Publishes the rollback detector's verdict and progress after each step.
struct Publisher {
    witness: Witness,
    gate: Arc<PeerFilter>,
    verdict: watch::Sender<Verdict>,
    announced: watch::Sender<Announced>,
}

impl Observer<Witness> for Publisher {
    fn step(&mut self, step: Step<'_, Witness>, _: &mut Vec<u8>) {
        let (state, verdict) = (step.state, step.state.verdict);
        if verdict != Verdict::Open {
            self.gate.ignore(&self.witness.ignored(state));
        }
        self.verdict.send_if_modified(|published| std::mem::replace(published, verdict) != verdict);
        let is_seen = state.ignorant.is_subset(&state.silent);
        self.announced.send_replace(Announced { records: state.memory.own.records, is_seen });
    }
}

/// Returns whether `id` belongs to some node's rollback detector.
fn is_witness(id: Id) -> bool {
    usize::from(id) >> 32 == 1
}

/// A rollback detector that has not started yet.
pub(super) struct Prepared {
    driver: Driver<Witness, Vec<DetectorDisk>>,
    witness: Witness,
    gate: Arc<PeerFilter>,
    journal: Length,
    id: Id,
}

/// A running rollback detector.
pub(super) struct Running {
    witness: Handle<Msg>,
    verdict: watch::Receiver<Verdict>,
    announced: watch::Receiver<Announced>,
    journal: Length,
    /// Number of journal records before the node's other actors started.
    begun: u64,
    id: Id,
}

impl Prepared {
    /// Opens the rollback detector's file, or creates it if it is missing.
    pub fn new(
        cluster: &Cluster,
        node: &NodeConfig,
        base: &Path,
        journal: Length,
    ) -> Result<Self, NodeError> {
        let failed = |source| DriverError::Load { id: usize::from(node.witness()), source };
        let path = node.directory(base).join(FILE);
        let file = unlocked_disk(path).map_err(failed)?;
        let others = cluster.nodes.iter().filter(|other| other.id != node.id);
        let gate = Arc::new(PeerFilter::new(others.clone().map(|it| cluster.actors_of(it))));
        let witness = Witness::new(others.map(NodeConfig::witness), Timeouts::default());
        let start =
            getrandom::u64().map_err(|why| TransportError::Random(io::Error::other(why)))?;
        let disk =
            DetectorDisk { start, file, saved: Positions::default(), journal: journal.clone() };
        let id = node.witness();
        Ok(Prepared { driver: Driver::new(id, witness.clone(), disk), witness, gate, journal, id })
    }

    /// Returns a callback that decodes network messages and delivers them to the detector.
    pub fn listener(&self) -> impl Fn(Id, &[u8]) + Send + Sync + use<> {
        let (inbox, admits): (Inbox<Msg>, _) = (self.driver.inbox(), self.filter());
        // A malformed message or a full inbox counts as message loss, which the protocol tolerates.
        move |src, bytes| {
            if is_witness(src)
                && let Ok((msg, _)) = codec::decode_message(bytes)
            {
                if matches!(msg, Msg::Ask(_)) {
                    admits(src); // query a starting peer before its actors send messages
                }
                inbox.try_deliver(src, msg);
            }
        }
    }

    /// Returns a predicate for the senders whose messages may reach the node's other actors.
    pub fn filter(&self) -> impl Fn(Id) -> bool + Send + Sync + use<> {
        let (inbox, gate, id) = (self.driver.inbox(), Arc::clone(&self.gate), self.id);
        // `Grown(0)` reports no new records, but makes the rollback detector query its peers again.
        move |src| gate.admits(src, || _ = inbox.try_deliver(id, Msg::Grown(0)))
    }

    /// Starts the detector on its own thread.
    pub fn start(self, post: Post<Msg>) -> Result<Running, NodeError> {
        let Prepared { driver, witness, gate, journal, id } = self;
        let (verdict, announced) = (watch::Sender::new(Verdict::Open), watch::Sender::default());
        let published = Publisher { witness, gate, verdict, announced };
        let (verdict, announced) = (published.verdict.subscribe(), published.announced.subscribe());
        let witness = driver.observed(published, io::sink()).spawn(post)?;
        let begun = journal.records();
        Ok(Running { witness, verdict, announced, journal, begun, id })
    }
}

impl Running {
    /// Returns the handle that announces the final journal position to peers at shutdown.
    pub fn notifier(&self) -> ShutdownNotifier {
        let (journal, announced) = (self.journal.clone(), self.announced.clone());
        ShutdownNotifier { witness: self.witness.inbox(), id: self.id, journal, announced }
    }

    /// Receives datagrams until the detector decides that the node may serve.
    ///
    /// # Errors
    /// When the disk was rolled back, or the detector has stopped.
    pub async fn await_verdict<M>(&self, receiver: &mut Receiver<M>) -> Result<(), NodeError>
    where
        M: DeserializeOwned,
    {
        loop {
            receiver.turn();
            let verdict = *self.verdict.borrow();
            match verdict {
                Verdict::Open if self.witness.is_finished() => return Err(NodeError::EndedEarly),
                Verdict::Open => sleep(POLL_INTERVAL).await,
                Verdict::Sound => return Ok(()),
                Verdict::WentBack { witness, seen } => return Err(self.refused(witness, seen)),
            }
        }
    }

    /// Reports the journal's length to the detector while the node runs.
    ///
    /// # Errors
    /// When another node reveals a rollback later, or the detector has stopped.
    pub async fn run_background(mut self) -> NodeError {
        let began = Instant::now();
        let mut ticks = interval(FIRST_REPORT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // Reporting an unchanged length would wake the detector needlessly.
        let mut announced = None;
        loop {
            tokio::select! {
                _ = ticks.tick() => {
                    let records = self.journal.records();
                    let is_first = ticks.period() == FIRST_REPORT_INTERVAL;
                    if is_first && records == self.begun && began.elapsed() < REPORT_INTERVAL {
                        continue;
                    }
                    if is_first {
                        ticks = interval(REPORT_INTERVAL);
                        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
                        ticks.reset();
                    }
                    let (inbox, grown) = (self.witness.inbox(), Msg::Grown(records));
                    if announced != Some(records) && inbox.try_deliver(self.id, grown) {
                        announced = Some(records);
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
            let saved = retry_while_full(|| errors.pop().map_or(Ok(()), Err), || waited += 1);
            assert_eq!((saved.is_ok(), waited), (expected > 0, expected), "{kind}");
        }
    }
}
