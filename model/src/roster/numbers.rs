//! Which numbers a new node may have.
//!
//! A cluster file does not list the removed nodes. At each removal it records the highest number
//! that it knows, and afterwards takes only nodes with higher numbers. So no file may know a number
//! while a lower one can still join: a cluster accepts numbers only in rising order.

use super::Entry;
use std::collections::BTreeSet;

/// Returns whether a file that has recorded `highest` takes a node with this number.
pub fn is_unused(number: u32, highest: u32) -> bool {
    number > highest
}

/// Finds a new node in `other` that no file takes once it has recorded `highest`.
pub fn reused<E: Entry>(
    (nodes, removed): (&[E], &BTreeSet<u32>),
    highest: u32,
    other: &[E],
) -> Option<u32> {
    let is_listed = |node: &E| nodes.iter().any(|it| it.replica_id() == node.replica_id());
    let new = other.iter().filter(|node| !is_listed(node) && !removed.contains(&node.replica_id()));
    new.map(E::number).find(|number| !is_unused(*number, highest))
}

/// Finds a new node in `other` whose number is not above those of all listed nodes. A removal that
/// has begun without it would record a higher number.
pub fn overtaken<E: Entry>(list: (&[E], &BTreeSet<u32>), other: &[E]) -> Option<u32> {
    reused(list, list.0.last()?.number(), other)
}
