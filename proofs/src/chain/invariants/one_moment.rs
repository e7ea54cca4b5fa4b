//! A learner that has a complete copy of the data may be used to re-bootstrap a chain, and its
//! store may be exported. So it must not hold a partly applied batch.

use crate::chain::access::{ProofStore, SystemAccess, World, replicas};
use crate::claim::of_batches::ONE_MOMENT;
use crate::machine::Snapshot;
use chainring_model::chain::encoding::consistent_at;
use chainring_model::chain::{Cursor, Key, Row, Transfer, replica};
use stateright::Property;

/// Checks that a learner whose copy is complete has exactly the rows produced by the entries up to
/// its commit index. Applies whenever some replica retains all of those entries.
pub fn one_moment<W: World>() -> Property<W> {
    Property::always(ONE_MOMENT, |_, state| {
        scanned_learners(W::system(state)).all(|it| !it.is_whole || it.is_consistent)
    })
}

/// The status of a learner that has finished copying the tail's rows.
pub struct Scanned {
    /// Whether the learner's copy counts as complete, or would if a new view made it a learner now.
    pub is_whole: bool,
    /// Whether the learner's rows match its commit index.
    pub is_consistent: bool,
    /// Whether the learner had to wait for later entries to become consistent.
    pub has_waited: bool,
}

/// Returns the learners that have finished copying rows, and whose expected rows can be computed by
/// replaying some replica's log.
pub fn scanned_learners(system: &impl SystemAccess) -> impl Iterator<Item = Scanned> {
    replicas(system).filter_map(|(_, learner)| {
        let Some(Transfer::Learning { since, place: Cursor::Done | Cursor::Resuming }) =
            learner.transfer
        else {
            return None;
        };
        let rows = replicas(system).find_map(|(_, other)| replayed(other, learner.committed))?;
        let own = learner.store.iter().filter_map(|row| {
            let (Key::Data(key), Row::Data { index, value }) = row else { return None };
            Some((key.clone(), (*index, value.clone())))
        });
        let mut resuming = learner.clone();
        resuming.transfer = Some(Transfer::Learning { since, place: Cursor::Resuming });
        Some(Scanned {
            is_whole: resuming.is_whole(),
            is_consistent: own.eq(rows.0),
            has_waited: consistent_at(&learner.store) > 0,
        })
    })
}

/// Replays entries 1 to `upto`, if this replica has committed them and retains them in full.
fn replayed(replica: &replica::State<ProofStore>, upto: u64) -> Option<Snapshot> {
    let mut rows = Snapshot::default();
    for index in 1..=upto {
        let Row::Entry(entry) = replica.store.row(&Key::Log(index))? else { return None };
        if index > replica.committed || !entry.op.is_plain() && entry.op.effects().is_none() {
            return None;
        }
        rows.apply(index, entry);
    }
    Some(rows)
}
