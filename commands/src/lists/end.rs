//! The two ends of a list.

use crate::rows::Order;
use std::ops::Range;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Left,
    Right,
}

impl End {
    /// The order of a walk that starts here.
    pub fn order(self) -> Order {
        if self == End::Left { Order::Ascending } else { Order::Descending }
    }

    /// The index of the element, among `len`, that has `distance` others between it and this end.
    pub fn index(self, len: u64, distance: u64) -> u64 {
        if self == End::Left { distance } else { len - 1 - distance }
    }

    /// The indices of the `count` elements at this end, or of all `len` if there are fewer.
    pub fn outermost(self, len: u64, count: u64) -> Range<u64> {
        if self == End::Left { 0..count.min(len) } else { len.saturating_sub(count)..len }
    }
}
