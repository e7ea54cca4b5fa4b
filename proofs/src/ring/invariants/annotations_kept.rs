//! A value's expiry time, name and write time are replicated with its bytes. `WATCH` relies on the
//! version that a gateway gives its state machine.

use super::contents;
use crate::claim::ANNOTATIONS_KEPT;
use crate::ring::machine::{ANNOTATED_KEY, DEADLINE, stored};
use crate::ring::world::Access;
use crate::ring::world::access::AnyModel;
use chainring_model::ring::{Listed, Message};
use stateright::Property;

/// Checks that each stored or proposed value has the annotations with which it was written, that
/// its batch was executed on the preceding version, and that listings report its expiry time.
pub fn annotations_kept<W: AnyModel>() -> Property<W> {
    Property::always(ANNOTATIONS_KEPT, |_, state: &W::State| are_annotations_kept(&state.system))
}

/// Evaluates [`annotations_kept`] on any system.
pub fn are_annotations_kept(system: &impl Access) -> bool {
    let are_listed = system.messages().all(|envelope| {
        let Message::Scanned(page) = envelope.msg else { return true };
        let is_annotated = |row: &&Listed| *row.key == *ANNOTATED_KEY.as_bytes() && row.is_live;
        let deadlines = page.rows.iter().filter(is_annotated).map(Listed::deadline);
        matches!(deadlines.collect::<Vec<_>>()[..], [] | [None, Some(DEADLINE)])
    });
    are_listed
        && contents(system, &system.nodes(), |key, _, content| {
            content.value.iter().all(|value| *value == stored(key, value.clone(), content.version))
        })
}
