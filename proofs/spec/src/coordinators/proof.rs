//! The inductive invariants that prove the coordinators' safety properties. The solver checks them,
//! so nothing in this file has to be trusted.
//!
//! `history` is the view of each epoch, `outcome` the next view, decided in that epoch, and
//! `deciding` the majority that voted for it. A ballot is `overruled` once one of its voters has
//! voted for another view.
//!
//! `c` and `n` are coordinators, `a`, `b` and `s` ballots, `e`, `f` and `g` epochs, `u` and `v`
//! views, `m` is a member, `h` a heartbeat and `q` a set.

use super::*;

include!(concat!(env!("OUT_DIR"), "/coordinators.rs"));

/// # Definitions
impl State {
    pub(super) fn note_vote(&mut self, c: Node, v: View) {
        for a in self.each::<Ballot>() {
            self.overruled[a] |= self.accepted[(a, c)]
                && self.epoch_of[a] == self.epoch[c]
                && !self.proposal[(a, v)];
        }
    }

    pub(super) fn note_decision(&mut self, e: Epoch, f: Epoch, v: View, q: Set) {
        if e == self.newest {
            self.newest = f;
            self.history[f] = v;
            self.outcome[e] = v;
            for n in self.each::<Node>() {
                self.deciding[(e, n)] |= self.contains[(q, n)];
            }
        }
    }

    fn deciders(&self, e: Epoch) -> Group {
        self.group[self.history[e]]
    }

    fn is_majority(&self, e: Epoch, q: Set) -> bool {
        e <= self.newest && self.majority[(self.deciders(e), q)]
    }

    fn has_seen(&self, n: Node, b: Ballot) -> bool {
        self.epoch_of[b] < self.epoch[n]
            || self.epoch_of[b] == self.epoch[n] && b <= self.promised[n]
    }

    fn could_choose(&self, b: Ballot, q: Set) -> bool {
        b != Ballot::ZERO
            && self.is_majority(self.epoch_of[b], q)
            && self.all(|n: Node| {
                let has_left = self.epoch_of[b] < self.epoch[n]
                    || self.epoch_of[b] == self.epoch[n] && b < self.promised[n];
                !self.contains[(q, n)] || self.accepted[(b, n)] || !has_left
            })
    }

    /// Returns whether coordinator `n` will never again grant member `m` a lease in epoch `e`.
    fn is_barred(&self, n: Node, e: Epoch, m: Member) -> bool {
        let v = self.outcome[e];
        e < self.epoch[n]
            || self.deciding[(e, n)]
                && (!self.includes[(v, m)] || self.group[v] != self.deciders(e))
    }

    fn could_lease(&self, h: Heartbeat, q: Set) -> bool {
        let e = self.sent_in[h];
        self.is_live(h)
            && self.is_majority(e, q)
            && self.all(|n: Node| {
                !self.contains[(q, n)]
                    || self.granted[(n, h)]
                    || !self.is_barred(n, e, self.sender[h])
            })
    }

    /// Returns whether coordinator `n` must honour the lease of heartbeat `h` in epoch `e`, because
    /// it granted the lease, or inherited it when the group changed in epoch `change`.
    fn owes(&self, n: Node, h: Heartbeat, change: Epoch, e: Epoch) -> bool {
        let s = self.sent_in[h];
        s <= change
            && change <= e
            && (self.granted[(n, h)] || self.deciders(change) != self.deciders(s))
    }
}

/// # Invariants
impl State {
    fn views_are_decided(&self) -> bool {
        self.all(|e: Epoch, v: View| {
            implies(self.decided[(e, v)], e <= self.newest && v == self.history[e])
        }) && self.all(|n: Node| {
            self.epoch[n] <= self.newest && self.view[n] == self.history[self.epoch[n]]
        }) && self.all(|m: Member| {
            self.member_epoch[m] <= self.newest
                && self.member_view[m] == self.history[self.member_epoch[m]]
        })
    }

    fn outcomes(&self, e: Epoch, f: Epoch) -> bool {
        implies(is_next(e, f) && f <= self.newest, self.outcome[e] == self.history[f])
    }

    fn proposals(&self) -> bool {
        self.all(|b: Ballot, v: View, u: View, n: Node| {
            !self.proposal[(b, v)]
                || b != Ballot::ZERO
                    && self.epoch_of[b] <= self.newest
                    && implies(self.proposal[(b, u)], u == v)
                    && implies(self.owns[(n, b)], self.has_seen(n, b) && self.leading[n] != b)
        })
    }

    fn acceptors(&self) -> bool {
        self.all(|n: Node| {
            let l = self.leading[n];
            let a = self.voted[n];
            l <= self.promised[n]
                && a <= self.promised[n]
                && (l == Ballot::ZERO || self.owns[(n, l)] && self.epoch_of[l] == self.epoch[n])
        })
    }

    fn votes(&self) -> bool {
        self.all(|b: Ballot, n: Node| {
            let is_current =
                b <= self.voted[n] && (self.overruled[b] || self.proposal[(b, self.vote[n])]);
            implies(self.overruled[b], self.epoch_of[b] <= self.newest)
                && (!self.accepted[(b, n)]
                    || self.has_seen(n, b) && (self.epoch_of[b] < self.epoch[n] || is_current))
        })
    }

    fn votes_were_proposed(&self, b: Ballot) -> bool {
        !self.any(|n: Node| self.accepted[(b, n)]) || self.any(|v: View| self.proposal[(b, v)])
    }

    fn promises(&self) -> bool {
        self.all(|b: Ballot, n: Node, a: Ballot, s: Ballot| {
            let is_hidden =
                a < s && s < b && self.epoch_of[s] == self.epoch_of[b] && self.accepted[(s, n)];
            implies(self.promise[(b, n, a)], self.has_seen(n, b) && !is_hidden)
        })
    }

    /// The central Paxos invariant: if quorum `q` could choose ballot `b`, all higher ballots of
    /// the epoch propose the same view.
    fn higher_ballots_repeat(&self, b: Ballot, q: Set) -> bool {
        !self.could_choose(b, q)
            || !self.overruled[b]
                && self.all(|s: Ballot, v: View| {
                    implies(
                        b < s && self.epoch_of[s] == self.epoch_of[b] && self.proposal[(s, v)],
                        self.proposal[(b, v)],
                    )
                })
    }

    fn witness_of_a_decision(&self, e: Epoch) -> bool {
        e >= self.newest
            || self.any(|b: Ballot, q: Set| {
                self.epoch_of[b] == e
                    && self.is_majority(e, q)
                    && self.proposal[(b, self.outcome[e])]
                    && self.all(|n: Node| {
                        self.contains[(q, n)] == self.deciding[(e, n)]
                            && (!self.contains[(q, n)] || self.accepted[(b, n)])
                    })
            })
    }

    fn deciding_votes_stay(&self) -> bool {
        self.all(|e: Epoch, n: Node| {
            let stays = e == self.epoch[n]
                && self.voted[n] != Ballot::ZERO
                && self.vote[n] == self.outcome[e];
            implies(self.deciding[(e, n)], e < self.newest && (e < self.epoch[n] || stays))
        })
    }

    fn heartbeats(&self) -> bool {
        self.all(|h: Heartbeat, n: Node| {
            let m = self.sender[h];
            let e = self.sent_in[h];
            implies(
                self.is_live(h) || self.is_held(h) || self.granted[(n, h)] || self.outlasts[(n, h)],
                self.sent[h],
            ) && implies(self.sent[h], e <= self.member_epoch[m])
                && implies(self.granted[(n, h)], e <= self.epoch[n])
                && implies(self.is_live(h) && self.outlasts[(n, h)], self.waits[(n, m)])
                && implies(
                    self.is_live(h) && !self.is_held(h),
                    self.group[self.member_view[m]] == self.deciders(e),
                )
        })
    }

    fn witness_of_a_lease(&self, h: Heartbeat) -> bool {
        !self.is_held(h)
            || self.any(|q: Set| {
                self.is_majority(self.sent_in[h], q)
                    && self.all(|n: Node| !self.contains[(q, n)] || self.granted[(n, h)])
            })
    }

    /// Once a decided view removes a member or changes the coordinators, no majority will grant
    /// that member a new lease in an older epoch.
    fn old_epochs_are_barred(&self, e: Epoch, q: Set) -> bool {
        !self.is_majority(e, q)
            || self.all(|m: Member| {
                let is_over = self.any(|f: Epoch| {
                    e < f
                        && f <= self.newest
                        && (!self.includes[(self.history[f], m)]
                            || self.deciders(f) != self.deciders(e))
                });
                !is_over || self.any(|n: Node| self.contains[(q, n)] && self.is_barred(n, e, m))
            })
    }

    fn holder_is_in_every_view(&self, h: Heartbeat, q: Set) -> bool {
        !self.could_lease(h, q)
            || self.all(|e: Epoch| {
                implies(
                    self.sent_in[h] <= e && e <= self.newest,
                    self.includes[(self.history[e], self.sender[h])],
                )
            })
    }

    fn granters_wait(&self, h: Heartbeat, q: Set) -> bool {
        !self.could_lease(h, q)
            || self.all(|n: Node, e: Epoch| {
                implies(self.owes(n, h, e, self.epoch[n]), self.outlasts[(n, h)])
            })
    }

    fn granters_keep_the_holder(&self, h: Heartbeat, q: Set) -> bool {
        !self.could_lease(h, q)
            || self.all(|n: Node, e: Epoch, b: Ballot, v: View| {
                let counts = self.accepted[(b, n)] && self.proposal[(b, v)] && !self.overruled[b];
                implies(
                    counts && self.owes(n, h, e, self.epoch_of[b]),
                    self.includes[(v, self.sender[h])],
                )
            })
    }
}

/// # Situations
impl State {
    fn lease_outlives_its_granters(&self, h: Heartbeat) -> bool {
        self.is_live(h)
            && self.is_held(h)
            && self.deciders(self.sent_in[h]) != self.deciders(self.newest)
    }

    fn new_set_removes_a_former_holder(&self, h: Heartbeat, e: Epoch) -> bool {
        self.is_held(h)
            && self.sent_in[h] < e
            && e < self.newest
            && self.deciders(e) != self.deciders(self.sent_in[h])
            && self.includes[(self.history[e], self.sender[h])]
            && !self.includes[(self.outcome[e], self.sender[h])]
    }

    fn a_vote_is_overruled(&self, b: Ballot) -> bool {
        self.overruled[b] && self.epoch_of[b] < self.newest
    }
}

const HINTS: &[schema::Hint] = &[
    ("*", "*", "views_are_decided"),
    ("claim", "leases_end_first", "+witness_of_a_lease holder_is_in_every_view heartbeats"),
    (
        "*",
        "proposals acceptors votes promises higher_ballots_repeat",
        "acceptors proposals ballots",
    ),
    ("*", "promises higher_ballots_repeat", "votes"),
    ("propose", "higher_ballots_repeat", "promises majorities_meet"),
    ("decide", "views_are_decided", "outcomes majorities_meet"),
    ("decide", "views_are_decided", "+witness_of_a_decision higher_ballots_repeat proposals"),
    (
        "accept",
        "deciding_votes_stay",
        "+witness_of_a_decision higher_ballots_repeat proposals votes",
    ),
    (
        "decide",
        "deciding_votes_stay holder_is_in_every_view",
        "higher_ballots_repeat proposals votes",
    ),
    (
        "decide",
        "witness_of_a_decision old_epochs_are_barred holder_is_in_every_view granters_wait \
         granters_keep_the_holder",
        "deciding_votes_stay",
    ),
    ("decide", "old_epochs_are_barred holder_is_in_every_view", "majorities_meet"),
    ("decide", "old_epochs_are_barred granters_keep_the_holder", "votes"),
    (
        "*",
        "witness_of_a_lease holder_is_in_every_view granters_wait granters_keep_the_holder",
        "heartbeats",
    ),
    (
        "heartbeat",
        "holder_is_in_every_view granters_wait granters_keep_the_holder",
        "old_epochs_are_barred",
    ),
    (
        "grant",
        "holder_is_in_every_view granters_wait granters_keep_the_holder",
        "deciding_votes_stay",
    ),
    ("decide", "holder_is_in_every_view", "granters_keep_the_holder"),
    ("install restart", "granters_wait", "holder_is_in_every_view"),
    ("*", "granters_keep_the_holder", "proposals votes"),
    ("accept", "granters_keep_the_holder", "granters_wait"),
    ("propose", "granters_keep_the_holder", "votes_were_proposed acceptors"),
];
