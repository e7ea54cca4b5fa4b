//! van Renesse & Schneider, OSDI '04, section 3: the head computes an update once, and passes on
//! the result. The result is valid only after the entries from which it was computed.

use crate::chain::access::{Member, SystemAccess, World, members};
use crate::checker::intern::{QuickMap, fingerprint};
use crate::claim::of_batches::ON_PREFIX;
use crate::machine::{self, Snapshot};
use chainring_model::chain::{Actor, Entry};
use stateright::Property;
use std::cell::RefCell;

/// Checks that each batch in a member's log has the effects of executing it on the member's rows
/// and the preceding entries. This covers committed entries, since each was first in a saved log.
/// Learners are exempt, because their rows need not be a consistent snapshot.
pub fn executed_on_prefix<W: World>() -> Property<W> {
    Property::always(ON_PREFIX, |world, state| {
        let system = W::system(state);
        let members = members(system);
        let mut judged = members.iter().filter(|it| it.view.chain.contains(&it.id));
        judged.all(|member| member.log.is_empty() || is_valid_cached(world, system, member))
    })
}

/// Caches [`is_valid`] by the clients' batches and the member's store, which many states share.
fn is_valid_cached(world: &impl World, system: &impl SystemAccess, member: &Member) -> bool {
    /// Maximum number of cache entries per thread.
    const MAX_CACHED: usize = 1 << 16;
    thread_local! {
        static CACHE: RefCell<QuickMap<u64, bool>> = RefCell::default();
    }
    let store = system.stores().nth(member.id.into()).flatten().map_or(0, |store| store.digest());
    let key = world.actors().iter().fold(store, |key, actor| {
        let Actor::Script(script) = actor else { return key };
        fingerprint((key, script.gateway, &script.lanes))
    });
    CACHE.with_borrow_mut(|known| {
        if known.len() > MAX_CACHED {
            known.clear();
        }
        *known.entry(key).or_insert_with(|| is_valid(world, member))
    })
}

fn is_valid(world: &impl World, member: &Member) -> bool {
    let mut rows = Snapshot(member.data.clone());
    member.log.iter().all(|(index, entry)| {
        let is_valid = entry.op.is_plain() || is_executed(world, *index, entry, &rows);
        rows.apply(*index, entry);
        is_valid
    })
}

/// Returns whether an entry's effects result from executing, on `rows`, a batch that the client
/// sends in the entry's request slot. A gateway restart renumbers the batches, so after a restart
/// any batch of that slot may match.
fn is_executed(world: &impl World, index: u64, entry: &Entry, rows: &Snapshot) -> bool {
    let id = entry.id;
    world.actors().iter().any(|actor| {
        let Actor::Script(script) = actor else { return false };
        let lane = script.lanes.get(id.lane as usize).filter(|_| script.gateway == id.gateway);
        (1..).zip(lane.into_iter().flatten()).any(|(seq, (_, op))| {
            let batch = op.batch().filter(|_| seq == id.seq || id.incarnation > 1);
            batch.map(|it| machine::INTACT.execute(it, index, rows)).as_ref() == entry.op.effects()
        })
    })
}
