//! A chain may begin anew from a learner that is whole, and its store may be exported. It must not
//! hold half of a batch then.

use crate::chain::world::{ProofStore, Sight, World, replicas};
use crate::claim::of_batches::ONE_MOMENT;
use crate::machine::Snapshot;
use chainring_model::chain::encoding::consistent_at;
use chainring_model::chain::{Key, Place, ReplicaState, Row, Transfer};
use stateright::Property;

/// A learner that counts as whole has the rows that the entries up to its `committed` have left.
/// It is asked wherever a replica retains all of these entries, from the first one on.
pub fn one_moment<W: World>() -> Property<W> {
    Property::always(ONE_MOMENT, |_, state| {
        scanned_learners(W::system(state)).all(|it| !it.is_whole || it.is_of_one_moment)
    })
}

/// A learner whose scan is done.
pub struct Scanned {
    /// Whether it counts as whole, or would if a view named it anew at this moment.
    pub is_whole: bool,
    /// Whether it has the rows of its `committed`.
    pub is_of_one_moment: bool,
    /// Whether it has had to wait to be whole.
    pub has_waited: bool,
}

/// The learners whose scan is done, and for whose `committed` the rows are known.
pub fn scanned_learners(system: &impl Sight) -> impl Iterator<Item = Scanned> {
    replicas(system).filter_map(|(_, learner)| {
        let Some(Transfer::Learning { since, place: Place::Done | Place::Resuming }) =
            learner.transfer
        else {
            return None;
        };
        let rows = replicas(system).find_map(|(_, other)| replayed(other, learner.committed))?;
        let own = learner.store.iter().filter_map(|row| {
            let (Key::Data(key), Row::Data { index, value }) = row else { return None };
            Some((key.clone(), (*index, value.clone())))
        });
        let transfer = Some(Transfer::Learning { since, place: Place::Resuming });
        Some(Scanned {
            is_whole: ReplicaState { transfer, ..learner.clone() }.is_whole(),
            is_of_one_moment: own.eq(rows.0),
            has_waited: consistent_at(&learner.store) > 0,
        })
    })
}

/// The rows after so many entries, if this replica has committed them and retains them whole.
fn replayed(replica: &ReplicaState<ProofStore>, upto: u64) -> Option<Snapshot> {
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
