//! The ring's safety properties, and deadlock freedom (*no dead end*).
//!
//! | property | what it says |
//! |---|---|
//! | linearizable | some order of the operations explains what every client saw |
//! | one value per ballot | all copies of a key's ballot have the same content |
//! | one lineage | once a value is chosen, the values of all higher ballots derive from it |
//! | held | reading any quorum of the newest stable view finds every acknowledged write |
//! | at most once | no register records an operation twice |
//! | annotations are kept | a value keeps its expiry time, name and write time wherever it goes |
//! | nothing given up | no node is force-removed against a majority of the coordinators |
//! | gone for good | with repairs on, no node holds a value older than a purged tombstone |
//! | purged is chosen | in walks of one key, every ballot above a purged tombstone builds on the delete |
//! | listed is chosen | in walks, every higher ballot builds on a register that a quorum lists identically |
//! | unknown when it must be | no outcome is unknown if registers record enough operations |
//! | listings are current | a listing shows what was there when it began, and not what was deleted before |
//! | refused for good | no register contains a write that was refused as unavailable |
//! | one view an epoch | each epoch has only one view that is decided, announced or installed |
//! | epochs never go back | no actor goes back to an older view, even after a crash |
//! | incarnations grow | a gateway never reuses an incarnation number |
//! | durable | a running actor's memory matches its saved store |
//! | persist, then send | no message leaves before its sender's saves are synced |
//! | a promise that needs no sync … | with groups and slow disks, a crash falsifies no promise that has left |
//! | no dead end | in a terminal state, all clients have finished, or one has run out of attempts |
//!
//! [`liveness`](crate::checker::liveness) checks that work finishes. Proposers may preempt each
//! other forever: models bound their attempts, and random backoff makes such a livelock unlikely in
//! real clusters.

mod annotations_kept;
mod at_most_once;
mod durable;
mod epochs_advance;
mod finish;
mod gone_for_good;
mod held;
mod incarnations_grow;
mod known;
mod linearizable;
mod listed_is_chosen;
mod listings_current;
mod nothing_given_up;
mod one_lineage;
mod one_value_per_ballot;
mod one_view;
mod promises_on_disk;
mod purged_is_chosen;
mod refused_for_good;

pub use annotations_kept::{annotations_kept, are_annotations_kept};
pub use at_most_once::{at_most_once, is_at_most_once};
pub use durable::{durable, is_durable};
pub use epochs_advance::epochs_advance;
pub use finish::finish;
pub use gone_for_good::{gone_for_good, is_gone_for_good};
pub use held::{held, is_held};
pub use incarnations_grow::incarnations_grow;
pub use known::known;
pub use linearizable::linearizable;
pub use listed_is_chosen::{is_listed_chosen, listed_is_chosen};
pub use listings_current::listings_current;
pub use nothing_given_up::nothing_given_up;
pub use one_lineage::{is_one_lineage, one_lineage};
pub use one_value_per_ballot::{is_one_value_per_ballot, one_value_per_ballot};
pub use one_view::{is_one_view, one_view};
pub use promises_on_disk::{ON_DISK, are_promises_on_disk, promises_on_disk};
pub use purged_is_chosen::is_purged_chosen;
pub use refused_for_good::{is_refused_for_good, refused_for_good};

use super::world::access::{AnyActor, AnyModel, SystemOf};
use super::world::{Access, DEFAULT_RECENT, StoredNode};
use crate::checker::intern::{Interned, Mix, QuickMap, fingerprint};
use chainring_model::kv::Key;
use chainring_model::ring::msg::Accept;
use chainring_model::ring::place::position;
use chainring_model::ring::{Ballot, Content, Ring, View};
use purged_is_chosen::purged_is_chosen;
use stateright::Property;
use std::cell::{Cell, RefCell};
use std::hash::{Hash, Hasher};
use std::rc::Rc;

/// Returns the properties of a ring whose registers record their last `recent` operations. Panics
/// unless `recent` is a value that models use: 1, 2, 3 or 8.
pub(crate) fn of_any_ring<W: AnyModel>(recent: usize) -> Vec<Property<W>> {
    match recent {
        1 => properties::<W, 1>(),
        2 => properties::<W, 2>(),
        3 => properties::<W, 3>(),
        DEFAULT_RECENT => properties::<W, DEFAULT_RECENT>(),
        other => panic!("`recent` must be 1, 2, 3 or {DEFAULT_RECENT}, not {other}"),
    }
}

/// Returns the *purged is chosen* property, for a single-key random walk whose registers record
/// their last `recent` operations.
pub(super) fn of_purges<W: AnyModel>(recent: usize) -> Property<W> {
    match recent {
        1 => purged_is_chosen::<W, 1>(),
        2 => purged_is_chosen::<W, 2>(),
        3 => purged_is_chosen::<W, 3>(),
        _ => purged_is_chosen::<W, DEFAULT_RECENT>(),
    }
}

fn properties<W: AnyModel, const RECENT: usize>() -> Vec<Property<W>> {
    vec![
        linearizable(),
        one_value_per_ballot::<W, RECENT>(),
        one_lineage::<W, RECENT>(),
        held::<W, RECENT>(),
        at_most_once::<W, RECENT>(),
        refused_for_good::<W, RECENT>(),
        one_view(),
        epochs_advance(),
        incarnations_grow(),
        durable(),
        finish(),
    ]
}

/// The results of the invariants on register contents, for one state.
#[derive(Clone, Copy)]
struct ContentVerdicts {
    one_value_per_ballot: bool,
    one_lineage: bool,
    held: bool,
    at_most_once: bool,
    refused_for_good: bool,
}

/// Evaluates the invariants on register contents. Keeps the last result, since all properties
/// inspect the same state in turn.
fn content_verdicts<A: AnyActor>(system: &SystemOf<A>, recent: usize) -> ContentVerdicts {
    thread_local! {
        static NEWEST: Cell<Option<(u64, ContentVerdicts)>> = const { Cell::new(None) };
    }
    let SystemOf { history, actor_storages, network, .. } = system;
    let parts = fingerprint((history, recent, actor_storages, network.fingerprint()));
    let newest = NEWEST.get().filter(|(of, _)| *of == parts);
    let content_verdicts =
        newest.map_or_else(|| judge(system, recent), |(_, content_verdicts)| content_verdicts);
    NEWEST.set(Some((parts, content_verdicts)));
    content_verdicts
}

/// Evaluates the invariants on register contents. Memoized by stores, proposals in flight and
/// history, which many states share.
fn judge<A: AnyActor>(system: &SystemOf<A>, recent: usize) -> ContentVerdicts {
    /// Maximum number of cache entries per thread.
    const MAX_CACHED: usize = 1 << 20;
    thread_local! {
        static CACHE: RefCell<QuickMap<u64, ContentVerdicts>> = RefCell::default();
    }
    let mut hasher = Mix::default();
    (&system.history, recent).hash(&mut hasher);
    for store in system.actor_storages.iter().flatten() {
        Interned::address(*store).hash(&mut hasher);
    }
    for envelope in system.network.iter().filter(|it| !A::message(&it.msg).proposals().is_empty()) {
        Interned::address(envelope.msg).hash(&mut hasher);
    }
    let digest = hasher.finish();
    if let Some(known) = CACHE.with_borrow(|known| known.get(&digest).copied()) {
        return known;
    }
    let content_verdicts = ContentVerdicts {
        one_value_per_ballot: is_one_value_per_ballot(system),
        one_lineage: is_one_lineage(system, recent),
        held: is_held(system, recent),
        at_most_once: is_at_most_once(system),
        refused_for_good: is_refused_for_good(system),
    };
    CACHE.with_borrow_mut(|known| {
        if known.len() > MAX_CACHED {
            known.clear();
        }
        known.insert(digest, content_verdicts);
    });
    content_verdicts
}

/// Returns whether `judge` holds for every register content that a node has accepted or that is
/// proposed in flight.
fn contents(
    system: &impl Access,
    nodes: &[Rc<StoredNode>],
    mut judge: impl FnMut(&Key, Ballot, &Content) -> bool,
) -> bool {
    nodes.iter().all(|node| {
        let accepted = node.registers.iter().filter(|(_, r)| r.accepted > Ballot::default());
        let mut accepted =
            accepted.map(|(key, register)| (key, register.accepted, &register.content));
        accepted.all(|(key, ballot, content)| judge(key, ballot, content))
    }) && system.proposals().all(|Accept { key, ballot, content, .. }| judge(key, *ballot, content))
}

/// Returns the newest view that any node has installed.
pub(crate) fn newest_view(nodes: &[Rc<StoredNode>]) -> Option<View> {
    nodes.iter().map(|node| &node.view).max_by_key(|view| view.epoch).cloned()
}

/// Returns the smallest majorities of a key's replicas.
pub(crate) fn quorums(ring: &Ring, key: &Key) -> Vec<Vec<stateright::actor::Id>> {
    let replicas = ring.replicas(position(key));
    let size = replicas.len() / 2 + 1;
    let subsets = (0..1_u32 << replicas.len()).filter(|set| set.count_ones() as usize == size);
    let members = |set: u32| {
        let chosen = replicas.iter().enumerate().filter(move |(i, _)| set & (1 << i) != 0);
        chosen.map(|(_, id)| *id).collect()
    };
    subsets.map(members).collect()
}
