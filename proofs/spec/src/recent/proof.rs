//! The inductive invariants that prove the ring's deduplication correct. The solver checks them,
//! so nothing in this file has to be trusted.
//!
//! `settled` is the last ballot that an operation found chosen without its effect. `b` and `c` are
//! ballots, and `o` is an operation.

use super::*;

include!(concat!(env!("OUT_DIR"), "/recent.rs"));

/// # Definitions
impl State {
    pub(super) fn note_agreed(&mut self, o: Operation, parent: Ballot, agreed: bool) {
        if agreed {
            self.settled[o] = parent;
        }
    }
}

/// # Invariants
impl State {
    fn contents(&self, b: Ballot, o: Operation) -> bool {
        let is_near = self.is_near[(self.executed_on[(b, o)], self.version[b])];
        let is_proposal = b != Ballot::ZERO && self.proposed[b] && self.tried[o] != Ballot::ZERO;
        implies(self.includes[(b, o)], is_proposal && implies(is_near, self.lists[(b, o)]))
    }

    fn descent(&self, c: Ballot, b: Ballot, o: Operation) -> bool {
        let is_later = self.includes[(b, o)] && !self.includes[(c, o)];
        !(self.chosen[c] && Ballot::ZERO < c && c <= b && self.proposed[b])
            || self.proposed[c]
                && self.version[c] <= self.version[b]
                && implies(is_later, self.version[c] <= self.executed_on[(b, o)])
    }

    fn bases(&self, b: Ballot, o: Operation) -> bool {
        let c = self.settled[o];
        c <= self.tried[o]
            && (c == Ballot::ZERO || self.chosen[c] && self.proposed[c])
            && implies(self.includes[(b, o)] && c <= b, self.base[o] <= self.executed_on[(b, o)])
    }

    fn nothing_is_repeated(&self) -> bool {
        !self.is_repeated
    }
}

/// # Situations
impl State {
    fn executed_in_two_proposals(&self, b: Ballot, c: Ballot, o: Operation) -> bool {
        self.lists[(b, o)]
            && self.lists[(c, o)]
            && self.executed_on[(b, o)] < self.executed_on[(c, o)]
    }

    fn included_but_not_listed(&self, b: Ballot, o: Operation) -> bool {
        self.includes[(b, o)] && !self.lists[(b, o)]
    }

    fn base_passes_an_attempt(&self, b: Ballot, o: Operation) -> bool {
        self.includes[(b, o)] && self.executed_on[(b, o)] < self.base[o]
    }
}

const HINTS: &[schema::Hint] = &[
    ("*", "*", "distances contents bases"),
    ("*", "bases descent", "descent"),
    ("claim", "*", "nothing_is_repeated"),
];
