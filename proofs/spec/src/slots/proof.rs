//! The inductive invariants that prove the chain's deduplication correct. The solver checks them,
//! so nothing in this file has to be trusted.
//!
//! `latest` is the index of the slot's last applied entry, and `previous` that of the slot's entry
//! before an admitted one. `i` and `j` are indexes, `n` is a node, `g` a gateway and `r` a request.

use super::*;

include!(concat!(env!("OUT_DIR"), "/slots.rs"));

/// # Definitions
impl State {
    pub(super) fn note_admitted(&mut self, index: Index, newest: Index) {
        self.previous[index] = if newest == Index::ZERO { self.latest } else { newest };
    }

    pub(super) fn note_applied(&mut self, index: Index) {
        if self.is_of_slot(index) {
            self.latest = max(self.latest, index);
        }
    }

    /// Returns whether `r` can be a row at commit index `i`. A row may lag, or be ahead, until the
    /// commit index reaches `latest`. Then it is exact, unless it is `excused`.
    fn fits(&self, i: Index, r: Request, excused: bool) -> bool {
        i <= self.applied
            && r <= self.history[self.latest]
            && implies(self.latest <= i && !excused, r == self.history[self.latest])
    }
}

/// # Invariants
impl State {
    fn order(&self) -> bool {
        self.all(|i: Index, j: Index| {
            let are_applied = i < j && j <= self.applied && self.is_of_slot(j);
            implies(are_applied, self.history[i] < self.history[j])
        })
    }

    fn latest_is_last(&self) -> bool {
        self.latest <= self.applied
            && (self.latest == Index::ZERO || self.is_of_slot(self.latest))
            && self.all(|i: Index| !(self.latest < i && i <= self.applied && self.is_of_slot(i)))
    }

    fn admissions(&self, i: Index) -> bool {
        let j = self.previous[i];
        let is_previous = (j == Index::ZERO || self.is_of_slot(j)) && self.follows(j, i);
        let is_newer = self.history[j] < self.history[i];
        implies(self.admitted[i] && self.applied < i, is_previous && is_newer)
    }

    fn rows(&self, n: Node) -> bool {
        let lacks = self.copying[n] && self.latest <= self.start[n];
        let disk_lacks = self.disk_copying[n] && self.latest <= self.disk_start[n];
        self.fits(self.committed[n], self.row[n], lacks)
            && self.fits(self.disk_committed[n], self.disk_row[n], disk_lacks)
    }

    fn messages(&self, i: Index, r: Request) -> bool {
        implies(self.page[(i, r)], self.fits(i, r, false))
            && implies(self.change[(i, r)], self.fits(i, r, i != self.latest))
    }

    fn entries_were_requested(&self, i: Index) -> bool {
        let is_logged = self.is_of_slot(i) && (self.admitted[i] || i <= self.applied);
        implies(is_logged, self.requested[self.history[i]])
    }

    fn ids_are_used_up(&self) -> bool {
        let now = self.incarnation[self.owner];
        self.all(|r: Request| {
            let is_past = self.incarnation_of[r] < now
                || self.incarnation_of[r] == now && r <= self.last_request[self.owner];
            implies(self.requested[r] || self.refused[r], r != Request::ZERO && is_past)
                && !(self.requested[r] && self.refused[r])
        })
    }

    fn only_the_last_is_in_flight(&self, g: Gateway, r: Request) -> bool {
        let is_last = g == self.owner && r == self.last_request[g] && r != Request::ZERO;
        !self.in_flight[(g, r)]
            || is_last
                && self.incarnation_of[r] == self.incarnation[g]
                && !self.refused[r]
                && implies(self.requested[r], self.was_sent[g])
    }
}

/// # Situations
impl State {
    fn admitted_behind_a_pending_request(&self, i: Index) -> bool {
        self.admitted[i] && self.applied < self.previous[i]
    }

    fn row_is_ahead(&self, n: Node) -> bool {
        self.committed[n] < self.latest && self.row[n] == self.history[self.latest]
    }

    fn row_lags_after_the_copy(&self, n: Node) -> bool {
        !self.copying[n] && self.row[n] < self.history[self.committed[n]]
    }
}

const HINTS: &[schema::Hint] = &[
    ("*", "*", "beginning latest_is_last rows"),
    ("claim apply", "*", "order admissions"),
    ("take_page take_change", "rows", "messages"),
    ("claim", "refused_is_not_applied none_is_overtaken", "entries_were_requested ids_are_used_up"),
    ("claim", "none_is_overtaken", "incarnations only_the_last_is_in_flight"),
    ("begin send_request end", "*", "ids_are_used_up only_the_last_is_in_flight"),
];
