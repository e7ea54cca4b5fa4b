//! The inductive invariants that prove a learner's copy correct. The solver checks them, so nothing
//! in this file has to be trusted.
//!
//! They speak of a node until it has anything from beyond `watched`. Once it has passed `latest`,
//! its row is exact or is still to come in a page. Such a page is no older than `asked_at`, the
//! node's commit index at its last `Fetch`. What has changed since is held by a row or a tombstone.
//!
//! `n` is a node, `k` a key and `t` a transfer. `i` and `j` are indexes, and `r` is a row.

use super::*;

include!(concat!(env!("OUT_DIR"), "/copy.rs"));

/// # Definitions
impl State {
    pub(super) fn note_asked(&mut self, n: Node) {
        self.asked_at[n] = self.committed[n];
    }

    fn exact(&self) -> Index {
        self.row_of(self.latest)
    }

    fn horizon(&self, n: Node) -> Index {
        max(self.committed[n], self.consistent_at[n])
    }

    /// Returns whether a tail can have the row `r` at the commit index `i`.
    fn fits(&self, i: Index, r: Index) -> bool {
        r <= i && implies(self.latest <= i && i <= self.watched, r == self.exact())
    }
}

/// # Invariants
impl State {
    fn nothing_is_newer(&self, n: Node) -> bool {
        let is_exact = self.row[n] == self.exact();
        let is_right = (self.row[n] < self.latest || is_exact)
            && implies(self.latest < self.tombstone[n], self.exact() == Index::ZERO);
        self.row[n] <= self.horizon(n)
            && self.tombstone[n] <= self.horizon(n)
            && implies(self.horizon(n) <= self.watched, is_right)
    }

    fn latest_stays(&self, n: Node) -> bool {
        let is_exact = self.row[n] == self.exact();
        let lacks_page = self.copying[n] && self.cursor[n] < self.key;
        let is_exposed = self.exact() == Index::ZERO && self.tombstone[n] < self.latest;
        let is_to_come = lacks_page && self.latest <= self.asked_at[n];
        !(self.latest <= self.committed[n] && self.horizon(n) <= self.watched)
            || is_exact && !(lacks_page && is_exposed)
            || is_to_come && self.row[n] == Index::ZERO
    }

    fn pages_are_fresh(&self, n: Node) -> bool {
        let t = self.transfer[n];
        let is_empty = self.row[n] == Index::ZERO && self.committed[n] == Index::ZERO;
        !(self.is_learner(n) && self.copying[n])
            || self.asked_at[n] <= self.committed[n]
                && self.committed[n] <= self.read_at[t]
                && implies(self.cursor[n] == Key::ZERO, is_empty)
                && self.all(|k: Key| implies(self.fetch[(t, k)], k <= self.cursor[n]))
                && self.all(|i: Index| {
                    implies(self.page[(t, self.cursor[n], i)], self.asked_at[n] <= i)
                })
    }

    fn transfers(&self, n: Node) -> bool {
        self.all(|t: Transfer, k: Key| {
            let is_ahead = self.transfer[n] < t;
            let is_read = self.transfer[n] == t && self.read_at[t] <= self.committed[n];
            implies(self.learner[t] == n && is_ahead, !self.fetch[(t, k)])
                && (self.tail[t] != n
                    || t < self.transfer[n]
                    || is_read
                    || self.read_at[t] == Index::ZERO)
        })
    }

    fn messages(&self) -> bool {
        self.all(|t: Transfer, k: Key, i: Index| implies(self.page[(t, k, i)], self.fetch[(t, k)]))
            && self.all(|i: Index, j: Index, r: Index| {
                let is_needed = i == self.latest && i != Index::ZERO && j <= self.watched;
                implies(self.shown[(j, r)], self.fits(j, r))
                    && implies(self.change[(i, j, r)], i <= j && self.fits(j, r))
                    && implies(self.omitted[(i, j)], i <= j && !is_needed)
            })
    }
}

/// # Situations
impl State {
    fn row_is_ahead(&self, n: Node) -> bool {
        self.committed[n] < self.row[n]
    }

    fn tombstone_meets_an_older_page(&self, n: Node) -> bool {
        self.copying[n]
            && self.cursor[n] < self.key
            && self.any(|i: Index, r: Index| {
                let is_due = self.page[(self.transfer[n], self.cursor[n], i)] && self.shown[(i, r)];
                is_due && Index::ZERO < r && r < self.tombstone[n]
            })
    }

    fn whole_after_a_delete(&self, n: Node) -> bool {
        self.is_whole(n) && self.committed[n] == self.watched && self.tombstone[n] != Index::ZERO
    }
}

const HINTS: &[schema::Hint] = &[
    ("*", "*", "keys latest_is_last"),
    ("*", "latest_stays messages", "nothing_is_newer"),
    ("send_page send_change", "messages", "latest_stays"),
    ("take_page take_change", "*", "messages pages_are_fresh"),
    ("install send_page", "pages_are_fresh", "transfers messages"),
    ("claim", "*", "latest_stays"),
];
