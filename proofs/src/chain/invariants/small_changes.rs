//! State transfer cannot split the changes of one entry, so they must fit into one message, as the
//! entry did.

use crate::chain::access::{SystemAccess, World, believed, messages};
use crate::claim::of_batches::SMALL_CHANGES;
use chainring_model::chain::{Key, Message, Row};
use chainring_model::kv::Effects;
use stateright::Property;

/// Checks that a learner is sent no more value bytes for a batch than the batch wrote.
pub fn small_changes<W: World>() -> Property<W> {
    Property::always(SMALL_CHANGES, |_, state| {
        changes_of_batches(W::system(state)).all(|(effects, change)| {
            let written = effects.writes.iter().flat_map(|(_, value)| value);
            let sent = change.iter().filter(|(key, _)| matches!(key, Key::Data(_)));
            sent.map(|(_, row)| row.bytes()).sum::<usize>() <= written.map(|it| it.len()).sum()
        })
    })
}

/// Returns the changed rows of each log entry in flight to a learner, paired with the effects of
/// the entry's batch. Skips entries that the sender no longer retains.
pub fn changes_of_batches(
    system: &impl SystemAccess,
) -> impl Iterator<Item = (&Effects, &[(Key, Row)])> {
    let sent = messages(system).filter_map(|envelope| {
        let Message::Changes(changes) = envelope.msg else { return None };
        Some((believed(system, envelope.src)?, changes))
    });
    sent.flat_map(|(tail, sent)| {
        (sent.from..).zip(&sent.changes).filter_map(|(index, change)| {
            let Row::Entry(entry) = tail.store.row(&Key::Log(index))? else { return None };
            Some((entry.op.effects()?, &change[..]))
        })
    })
}
