//! A learner acts as the tail before a view makes it the tail, so the old tail must keep the
//! entries that the learner lacks.

use crate::chain::access::{World, teachings};
use crate::claim::Claim;
use chainring_model::chain::Cursor;
use stateright::Property;

/// Checks that the tail retains every committed entry that its learner lacks.
pub fn retained<W: World>() -> Property<W> {
    Claim::Retained.always(|_, state| {
        teachings(W::system(state)).iter().all(|(tail, learner)| match learner.learns() {
            Some((_, Cursor::After(Some(_)) | Cursor::Done)) => (learner.last() + 1
                ..=tail.committed)
                .all(|index| tail.retained.contains_key(&index)),
            _ => true, // the first rows set the learner's starting index
        })
    })
}
