//! The inductive invariants that prove tombstone purging safe. The solver checks them, so nothing
//! in this file has to be trusted.
//!
//! `a`, `b` and `t` are ballots, `n` is a node and `q` a quorum.

use super::*;

include!(concat!(env!("OUT_DIR"), "/purge.rs"));

/// # Definitions
impl State {
    /// Returns whether node `n` will never again accept a ballot below `b`.
    fn is_past(&self, n: Node, b: Ballot) -> bool {
        b <= self.promised[n] || b <= self.purged
    }
}

/// # Invariants
impl State {
    fn registers(&self) -> bool {
        !self.proposed[Ballot::ZERO]
            && self.all(|n: Node, b: Ballot| {
                let a = self.accepted[n];
                a <= self.promised[n]
                    && (a == Ballot::ZERO || self.stored[a])
                    && implies(self.stored[b] || self.skips[b], self.proposed[b])
            })
    }

    fn purged_is_held(&self) -> bool {
        let b = self.purged;
        b == Ballot::ZERO
            || self.is_tombstone[b] && self.stored[b] && self.all(|n: Node| self.held[(b, n)])
    }

    fn held_stays(&self) -> bool {
        self.all(|n: Node, b: Ballot| {
            let refuses = b <= self.floor[n] && (self.is_missing(n) || b < self.promised[n]);
            implies(
                self.held[(b, n)],
                b <= self.accepted[n] || self.accepted[n] == Ballot::ZERO && refuses,
            )
        })
    }

    fn votes_stay(&self) -> bool {
        self.all(|n: Node| {
            implies(
                self.vote[(self.watched, n)],
                self.watched <= self.accepted[n] || self.watched <= self.purged,
            )
        })
    }

    fn promises(&self) -> bool {
        self.all(|b: Ballot, n: Node, a: Ballot, t: Ballot| {
            let is_between = a < t && t < b && self.purged <= t;
            let counts = self.held[(t, n)] || self.accepted[n] == t && !self.is_copy[n];
            !self.promise[(b, n, a)]
                || self.is_past(n, b)
                    && !(is_between && a != Ballot::ZERO && counts)
                    && !(is_between && t == self.watched && self.purged < t && self.vote[(t, n)])
        })
    }

    fn a_skip_bars_a_quorum(&self, b: Ballot) -> bool {
        !self.skips[b]
            || b < self.purged && !self.stored[b]
            || self.watched < b
                && self.all(|q: Quorum| {
                    self.any(|n: Node| {
                        self.contains[(q, n)] && !self.vote[(self.watched, n)] && self.is_past(n, b)
                    })
                })
    }

    fn witness_of_a_revival(&self) -> bool {
        !self.revives
            || self.any(|b: Ballot, n: Node, a: Ballot| {
                self.promise[(b, n, a)] && Ballot::ZERO < a && a < self.watched && self.watched < b
            })
    }
}

/// # Situations
impl State {
    fn all_have_purged(&self, q: Quorum) -> bool {
        self.is_chosen(self.watched, q)
            && self.watched < self.purged
            && self.all(|n: Node| self.is_missing(n))
    }

    fn written_after_a_purge(&self, q: Quorum) -> bool {
        self.is_chosen(self.watched, q) && Ballot::ZERO < self.purged && self.purged < self.watched
    }
}

const HINTS: &[schema::Hint] = &[
    ("*", "*", "registers purged_is_held held_stays"),
    ("claim", "one_lineage", "a_skip_bars_a_quorum"),
    ("claim", "nothing_is_revived", "+witness_of_a_revival promises"),
    ("claim prepare", "votes_are_kept promises", "votes_stay"),
    ("propose", "a_skip_bars_a_quorum", "promises quorums_meet"),
];
