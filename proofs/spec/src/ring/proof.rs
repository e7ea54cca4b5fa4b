//! The inductive invariants that prove the ring's safety properties. The solver checks them, so
//! nothing in this file has to be trusted.
//!
//! A node is *low* in an epoch if it has reported a ballot below `watched` in that epoch, when it
//! could no longer vote for `watched`. No quorum of one epoch can vote for `watched` while a quorum
//! of any other epoch is low.
//!
//! A purge below `watched` changes nothing in that argument. From the epoch of any other purge on,
//! no node becomes low, and other invariants show that no older value is left: within that epoch
//! because of the floors, and in later ones because every value came through that epoch's replicas.
//!
//! A node *lags* in an epoch if it has reported a ballot below `watched` to a later operation. Each
//! quorum has a node that never does. A write that begins too late is skipped, and so not chosen.
//!
//! `n` and `m` are nodes, `a`, `b` and `t` ballots, `e`, `f` and `g` epochs, `q` and `r` sets, and
//! `o` is an operation.

use super::*;

include!(concat!(env!("OUT_DIR"), "/ring.rs"));

/// # Definitions
impl State {
    pub(super) fn note_promise(&mut self, n: Node, b: Ballot) {
        let e = self.epoch[n];
        self.low[(e, n)] |= self.is_behind(n) && self.watched < b;
    }

    pub(super) fn note_rows(&mut self, n: Node) {
        let e = self.epoch[n];
        self.low[(e, n)] |= self.is_behind(n) && self.origin() < e;
    }

    pub(super) fn note_held(&mut self, n: Node) {
        if self.is_stable(self.epoch[n]) {
            self.note_rows(n);
        }
    }

    pub(super) fn note_reply(&mut self, n: Node, o: Op) {
        let e = self.epoch[n];
        self.lags[(e, n)] |= self.is_later[o] && self.is_behind(n);
    }

    fn is_real(&self, b: Ballot) -> bool {
        b == Ballot::ZERO || self.proposed[b] && self.is_requested(b)
    }

    fn is_stable(&self, e: Epoch) -> bool {
        self.old[e] == self.new[e]
    }

    fn bound(&self, n: Node) -> Ballot {
        max(self.promised[n], self.fence[n])
    }

    fn origin(&self) -> Epoch {
        self.epoch_of[self.watched]
    }

    fn is_since(&self, e: Epoch) -> bool {
        self.origin() <= e && e <= self.newest
    }

    fn holds(&self, n: Node) -> bool {
        self.accepted[n] == self.watched && !self.is_copy[n]
    }

    fn can_vote(&self, e: Epoch, n: Node) -> bool {
        let refuses = self.is_missing(n) && self.watched <= self.floor[n];
        let is_free = self.epoch[n] == self.origin()
            && (self.fetching[n] || self.bound(n) <= self.watched && !refuses);
        self.vote[(e, n, self.watched)]
            || self.epoch[n] <= e && (self.holds(n) || self.epoch[n] < self.origin() || is_free)
    }

    fn can_be_low(&self, e: Epoch, n: Node) -> bool {
        self.low[(e, n)] || self.epoch[n] <= e && self.is_behind(n)
    }

    /// Returns whether the proof counts `n` towards quorums of epoch `e`. New replicas count only
    /// in the epoch of the ballot `watched`.
    fn matters(&self, e: Epoch, n: Node) -> bool {
        self.is_old(e, n) || e == self.origin() && self.includes[(self.new[e], n)]
    }

    fn suffices(&self, e: Epoch, q: Set) -> bool {
        self.majority[(self.old[e], q)]
            && (e != self.origin() || self.majority[(self.new[e], q)])
            && self.all(|n: Node| !self.contains[(q, n)] || self.matters(e, n))
    }

    /// Returns whether `n` remains an old replica, and so keeps its register, between epochs `e`
    /// and `f`.
    fn stays(&self, n: Node, e: Epoch, f: Epoch) -> bool {
        self.all(|g: Epoch| implies(e < g && g <= f || f < g && g <= e, self.is_old(g, n)))
    }

    fn has_fetched(&self, n: Node) -> bool {
        self.stabilized[(self.newest, n)]
    }

    fn is_old_majority(&self, e: Epoch, q: Set) -> bool {
        self.majority[(self.old[e], q)]
            && self.all(|n: Node| !self.contains[(q, n)] || self.is_old(e, n))
    }
}

/// # Invariants
impl State {
    fn registers(&self) -> bool {
        self.all(|n: Node| {
            let e = self.epoch[n];
            e <= self.newest
                && self.accepted[n] <= self.promised[n]
                && self.epoch_of[self.accepted[n]] <= e
                && implies(self.fetching[n] && self.is_old(e, n), self.source[(n, n)])
        })
    }

    fn messages(&self) -> bool {
        self.all(|e: Epoch, n: Node, a: Ballot| {
            implies(
                self.vote[(e, n, a)] || self.rows[(e, n, a)],
                e <= self.epoch[n] && self.epoch_of[a] <= e,
            ) && implies(self.rows[(e, n, a)], self.is_old(e, n))
                && implies(
                    self.rows[(e, n, a)] && a < self.watched && self.origin() < e,
                    self.low[(e, n)] || self.is_deleted(e),
                )
        }) && self.all(|e: Epoch, n: Node| implies(self.low[(e, n)], e <= self.epoch[n]))
            && self.all(|e: Epoch, n: Node| {
                implies(
                    self.stabilized[(e, n)],
                    e < self.epoch[n] || e == self.epoch[n] && !self.fetching[n],
                )
            })
    }

    fn promises(&self) -> bool {
        self.all(|b: Ballot, n: Node, a: Ballot| {
            implies(
                self.promise[(b, n, a)] && a < self.watched && self.watched < b,
                self.low[(self.epoch_of[b], n)] || self.follows_purge(b),
            )
        })
    }

    fn old_replicas_have_fetched(&self) -> bool {
        self.all(|n: Node, e: Epoch, f: Epoch| {
            let is_ahead = self.epoch[n] < e || self.epoch[n] == e && self.fetching[n];
            implies(is_ahead && e <= f && f <= self.newest && self.is_old(f, n), self.is_old(e, n))
        })
    }

    fn sources(&self) -> bool {
        self.all(|n: Node, m: Node| {
            let e = self.epoch[n];
            !self.source[(n, m)]
                || self.is_old(e, m)
                    && e <= self.epoch[m]
                    && implies(self.origin() < e && self.holds(n), self.vote[(e, m, self.watched)])
                    && implies(self.origin() < e && self.is_behind(n), self.low[(e, m)])
        })
    }

    fn fetched_vote(&self) -> bool {
        let e = self.newest;
        !(self.origin() < e && self.any(|n: Node| self.has_fetched(n) && self.holds(n)))
            || self.any(|voters: Set| {
                self.is_old_majority(e, voters)
                    && self.all(|m: Node| {
                        !self.contains[(voters, m)] || self.vote[(e, m, self.watched)]
                    })
            })
    }

    fn fetched_less(&self) -> bool {
        let e = self.newest;
        !(self.origin() < e && self.any(|n: Node| self.has_fetched(n) && self.is_behind(n)))
            || self.any(|lows: Set| {
                self.is_old_majority(e, lows)
                    && self.all(|m: Node| !self.contains[(lows, m)] || self.low[(e, m)])
            })
    }

    fn fetched_at_all(&self) -> bool {
        let e = self.newest;
        !self.any(|n: Node| self.has_fetched(n))
            || self.any(|q: Set| {
                self.is_old_majority(e, q)
                    && self.all(|m: Node| !self.contains[(q, m)] || self.epoch[m] == e)
            })
    }

    fn one_or_the_other(&self, e: Epoch, f: Epoch) -> bool {
        !(self.origin() <= e && self.origin() <= f)
            || self.all(|n: Node| {
                let voted_first = self.vote[(e, n, self.watched)] && self.can_be_low(f, n);
                let low_first = self.low[(f, n)] && self.can_vote(e, n);
                !(self.matters(e, n) && self.matters(f, n) && self.stays(n, e, f))
                    || !voted_first && !low_first
            })
    }

    /// The central invariant: a quorum that can vote for `watched` and a quorum that can report a
    /// lower ballot share a node that keeps its register between their epochs.
    fn quorums_conflict(&self, e: Epoch, f: Epoch, q: Set, r: Set) -> bool {
        let are_since = self.is_since(e) && self.is_since(f);
        let suffice = self.suffices(e, q) && self.suffices(f, r);
        !are_since
            || !suffice
            || self.any(|n: Node| {
                self.contains[(q, n)] && !self.can_vote(e, n)
                    || self.contains[(r, n)] && !self.can_be_low(f, n)
                    || self.contains[(q, n)] && self.contains[(r, n)] && self.stays(n, e, f)
            })
    }

    fn older_views_end(&self, e: Epoch, f: Epoch) -> bool {
        !(f < e && e <= self.newest)
            || self.all(|q: Set, r: Set| {
                !(self.is_old_majority(e, q) && self.is_quorum(f, r))
                    || self.any(|n: Node| {
                        self.contains[(r, n)] && (self.contains[(q, n)] || self.epoch[n] > f)
                    })
            })
    }

    fn only_joint_views_fetch(&self) -> bool {
        self.all(|n: Node| !(self.fetching[n] && self.is_stable(self.epoch[n])))
    }

    fn old_replicas_were_replicas(&self) -> bool {
        self.all(|n: Node, f: Epoch| {
            let e = self.epoch[n];
            implies(e < f && f <= self.newest && self.is_old(f, n), self.is_replica(e, n))
        })
    }

    fn purged_is_held(&self) -> bool {
        let e = self.deleted_in;
        let t = self.deleted_by;
        t == Ballot::ZERO
            || self.watched <= t && self.epoch_of[t] <= e && e <= self.newest && self.all_hold(e, t)
    }

    fn held_stays(&self) -> bool {
        self.all(|e: Epoch, n: Node, t: Ballot| {
            let refuses = t <= self.floor[n] && (self.is_missing(n) || t < self.promised[n]);
            let stays = t <= self.accepted[n] || self.accepted[n] == Ballot::ZERO && refuses;
            let is_low = self.low[(e, n)] || self.is_deleted(e);
            !(self.held[(e, n, t)] && self.is_stable(e))
                || (e < self.epoch[n] || e == self.epoch[n] && stays)
                    && implies(t < self.watched && self.origin() < e, is_low)
        })
    }

    /// If each replica holds `t` before it leaves the stable epoch `e`, no older value gets past.
    fn older_values_stay_behind(&self, e: Epoch, t: Ballot) -> bool {
        let have_held = self
            .all(|n: Node| implies(self.is_old(e, n) && e < self.epoch[n], self.held[(e, n, t)]));
        let gets_past = self
            .any(|n: Node| e < self.epoch[n] && self.is_older_value(self.accepted[n]))
            || self.any(|f: Epoch, n: Node, a: Ballot| {
                e < f && self.rows[(f, n, a)] && self.is_older_value(a)
            })
            || self.any(|b: Ballot, a: Ballot| {
                e < self.epoch_of[b] && self.shown[(b, a)] && self.is_older_value(a)
            });
        !(self.is_stable(e) && self.origin() <= e && self.watched <= t && have_held && gets_past)
    }

    /// `watched` reaches a later stable epoch, or gets past it, only if a replica brings it along.
    fn a_replica_brings_it(&self, e: Epoch) -> bool {
        let w = self.watched;
        let arrives = self.any(|n: Node| e <= self.epoch[n] && self.accepted[n] == w)
            || self.any(|f: Epoch, n: Node| e <= f && self.rows[(f, n, w)])
            || self.any(|b: Ballot| e <= self.epoch_of[b] && self.shown[(b, w)]);
        !(self.is_stable(e) && self.origin() < e && arrives)
            || self.any(|n: Node| self.is_old(e, n) && e <= self.epoch[n] && !self.can_be_low(e, n))
    }

    /// A replica that has shown an older value to ballot `b` holds no tombstone in between.
    fn a_promise_blocks_purges(&self, b: Ballot, a: Ballot) -> bool {
        let e = self.epoch_of[b];
        let is_shown = self.shown[(b, a)] && self.is_older_value(a) && self.watched < b;
        !(is_shown && self.is_stable(e) && !self.is_deleted(e))
            || self.any(|n: Node| {
                let is_between = self.watched <= self.accepted[n] && self.accepted[n] < b;
                let is_bound = b <= self.bound(n) && self.accepted[n] != Ballot::ZERO;
                let blocks = is_bound && implies(is_between, self.is_copy[n]);
                self.is_old(e, n)
                    && (e < self.epoch[n] || e == self.epoch[n] && blocks)
                    && !self.any(|t: Ballot| self.watched <= t && t < b && self.held[(e, n, t)])
            })
    }

    fn no_revival_in_the_epoch(&self, b: Ballot, a: Ballot) -> bool {
        let follows = self.follows_purge(b) && self.epoch_of[b] == self.deleted_in;
        !(follows && self.shown[(b, a)] && self.is_older_value(a))
    }

    fn witness_of_a_skip(&self) -> bool {
        !self.is_skipped
            || self.any(|f: Epoch, r: Set| {
                self.is_since(f)
                    && self.suffices(f, r)
                    && self.all(|n: Node| !self.contains[(r, n)] || self.low[(f, n)])
            })
    }

    fn missed_is_low(&self, e: Epoch) -> bool {
        let are_low = self.all(|n: Node| !self.is_old(e, n) || self.low[(e, n)]);
        let is_later = self.origin() < e && e <= self.newest;
        implies(self.missed_in[e], self.is_stable(e) && is_later && are_low)
    }

    fn values_are_real(&self) -> bool {
        self.is_real(self.deleted_by)
            && self.all(|n: Node| self.is_real(self.accepted[n]))
            && self.all(|b: Ballot, a: Ballot| implies(self.shown[(b, a)], self.is_real(a)))
            && self.all(|e: Epoch, n: Node, a: Ballot| {
                implies(self.vote[(e, n, a)] || self.rows[(e, n, a)], self.is_real(a))
            })
    }

    fn higher_ballots_need_it(&self) -> bool {
        let is_above = self.any(|b: Ballot| self.watched < b && self.proposed[b]);
        let is_passed = is_above || self.is_passed || self.deleted_by != Ballot::ZERO;
        implies(is_passed, self.is_skipped || self.is_real(self.watched))
            && implies(self.is_late, self.is_skipped)
    }

    fn requests(&self) -> bool {
        self.all(|o: Op| self.request[o] == self.invoked[o])
    }

    fn operations(&self, o: Op) -> bool {
        let has_replies = self.any(|n: Node, a: Ballot| self.reply[(o, n, a)]);
        let has_result = self.any(|a: Ballot| self.result[(o, a)]);
        implies(has_replies || has_result, self.invoked[o])
            && implies(self.is_later[o], self.is_seen || self.deleted_by != Ballot::ZERO)
            && implies(self.result[(o, self.watched)], self.is_seen && self.is_real(self.watched))
    }

    fn witness_of_a_result(&self) -> bool {
        !self.is_seen || self.any(|e: Epoch, q: Set| self.is_chosen(self.watched, e, q))
    }

    /// The views before that of a result's ballot, or of a purge in `e`, have no quorum left.
    fn earlier_views_are_over(&self, e: Epoch, f: Epoch, r: Set) -> bool {
        let is_purged = self.deleted_by != Ballot::ZERO && self.deleted_in == e;
        let is_over = self.is_seen && f < self.origin() || is_purged && f < e;
        !(is_over && self.is_quorum(f, r))
            || self.any(|n: Node| self.contains[(r, n)] && f < self.epoch[n])
    }

    fn a_replica_never_lags(&self, f: Epoch, r: Set) -> bool {
        !(self.any(|m: Node| self.lags[(f, m)]) && self.is_quorum(f, r))
            || f <= self.newest
                && self.any(|n: Node| {
                    let keeps_it = self.matters(f, n) && !self.is_behind(n);
                    self.contains[(r, n)] && !self.lags[(f, n)] && (f < self.epoch[n] || keeps_it)
                })
    }

    fn later_replies(&self, o: Op, a: Ballot) -> bool {
        let f = self.ends_in[o];
        let is_gone = a == Ballot::ZERO && self.is_deleted(f);
        !(self.is_later[o] && a < self.watched && !is_gone)
            || !self.result[(o, a)]
                && self.all(|n: Node| {
                    implies(self.reply[(o, n, a)] && self.is_replica(f, n), self.lags[(f, n)])
                })
    }
}

/// # Situations
impl State {
    fn later_read_finds_it_purged(&self, o: Op) -> bool {
        self.is_seen && self.is_later[o] && self.result[(o, Ballot::ZERO)]
    }

    fn later_read_passes_a_lagging_replica(&self, o: Op) -> bool {
        self.is_later[o]
            && self.result[(o, self.watched)]
            && self.any(|n: Node| self.lags[(self.ends_in[o], n)])
    }

    fn late_write_is_accepted(&self) -> bool {
        self.is_late && self.any(|n: Node| self.holds(n))
    }

    fn purge_misses_a_proposal(&self) -> bool {
        self.missed_in[self.newest] && self.proposed[self.watched]
    }

    fn chosen_in_a_joint_view(&self, q: Set) -> bool {
        self.old[self.origin()] != self.new[self.origin()]
            && self.is_chosen(self.watched, self.origin(), q)
    }

    fn read_by_fetched_votes_alone(&self, e: Epoch, q: Set) -> bool {
        self.is_chosen(self.watched, e, q)
            && self.all(|n: Node| !(self.contains[(q, n)] && self.is_replica(self.origin(), n)))
    }

    fn purged_after_the_key_has_moved(&self, n: Node) -> bool {
        self.is_deleted(self.newest) && !self.is_replica(self.deleted_in, n) && self.holds(n)
    }

    fn written_again_at_new_replicas(&self, b: Ballot, q: Set) -> bool {
        self.follows_purge(b)
            && self.shown[(b, Ballot::ZERO)]
            && self.is_chosen(b, self.newest, q)
            && self.all(|n: Node| !(self.contains[(q, n)] && self.is_replica(self.deleted_in, n)))
    }

    fn a_vote_is_skipped(&self, n: Node) -> bool {
        self.is_skipped && self.holds(n)
    }
}

const HINTS: &[schema::Hint] = &[
    ("*", "*", "registers"),
    ("prepare propose accept repair install take_rows purge restart", "*", "beginning"),
    ("claim", "gone_for_good nothing_is_revived", "beginning"),
    (
        "claim",
        "one_lineage no_quorum_misses no_purge_misses later_writes_go_later",
        "messages +outsiders_do_not_count(epoch,voters) one_or_the_other(epoch,f|any_epoch) \
         quorums_conflict(epoch,f|any_epoch,voters|subset,r|asked|subset) \
         majorities_meet(epoch,voters,voters)",
    ),
    ("claim", "one_lineage later_writes_go_later", "+witness_of_a_skip"),
    (
        "claim",
        "no_quorum_misses",
        "older_views_end(epoch,any_epoch) +outsiders_do_not_count(any_epoch,asked)",
    ),
    (
        "*",
        "registers old_replicas_have_fetched sources fetched_vote fetched_less fetched_at_all \
         one_or_the_other",
        "messages",
    ),
    ("finish_fetch", "fetched_vote fetched_less fetched_at_all", "sources outsiders_do_not_count"),
    ("install take_rows", "quorums_conflict", "old_replicas_have_fetched"),
    ("decide", "quorums_conflict older_views_end", "equal_sizes(newest) messages"),
    (
        "decide",
        "quorums_conflict older_views_end",
        "majorities_meet(newest,q,r) majorities_meet(newest,q,q)",
    ),
    ("decide", "quorums_conflict", "majorities_meet(newest,r,r)"),
    ("decide", "quorums_conflict", "quorums_conflict(e,newest,q,r) quorums_conflict(newest,f,q,r)"),
    ("decide", "quorums_conflict", "+fetched_vote quorums_conflict(newest,f,voters,r)"),
    ("decide", "quorums_conflict", "+fetched_less quorums_conflict(e,newest,q,lows)"),
    ("decide", "quorums_conflict", "one_or_the_other(e,newest) one_or_the_other(newest,f)"),
    ("decide", "older_views_end", "older_views_end(newest,f) fetched_at_all"),
    ("propose", "witness_of_a_skip", "promises messages outsiders_do_not_count(epoch,quorum)"),
    ("propose", "witness_of_a_skip", "majorities_meet(epoch,quorum,quorum)"),
    ("claim", "no_purge_misses", "held_stays a_replica_brings_it(any_epoch)"),
    (
        "claim prepare",
        "gone_for_good promises no_revival_in_the_epoch",
        "purged_is_held held_stays",
    ),
    ("purge", "promises", "purged_is_held"),
    ("restart", "*", "purged_is_held"),
    (
        "claim propose",
        "gone_for_good nothing_is_revived witness_of_a_skip",
        "purged_is_held older_values_stay_behind(deleted_in,deleted_by) \
         no_revival_in_the_epoch(ballot,base)",
    ),
    ("purge", "no_revival_in_the_epoch", "a_promise_blocks_purges(b,a)"),
    ("prepare", "a_promise_blocks_purges", "held_stays"),
    ("take_rows", "held_stays a_promise_blocks_purges", "only_joint_views_fetch"),
    ("decide", "old_replicas_were_replicas", "messages"),
    (
        "install",
        "old_replicas_were_replicas older_values_stay_behind a_replica_brings_it",
        "old_replicas_have_fetched",
    ),
    ("install", "older_values_stay_behind", "old_replicas_were_replicas held_stays"),
    ("install", "a_replica_brings_it", "messages"),
    ("purge", "missed_is_low", "held_stays"),
    (
        "claim",
        "missed_for_good",
        "messages +outsiders_do_not_count(epoch,voters) +majorities_exist(any_epoch) \
         one_or_the_other(epoch,any_epoch) quorums_conflict(epoch,any_epoch,voters|subset,members) \
         majorities_meet(epoch,voters,voters) missed_is_low(any_epoch) \
         a_replica_brings_it(any_epoch)",
    ),
    ("propose purge finish", "higher_ballots_need_it operations", "values_are_real"),
    ("propose", "higher_ballots_need_it", "purged_is_held"),
    ("invoke", "higher_ballots_need_it later_replies", "operations requests beginning"),
    ("send_reply", "operations", "requests"),
    ("finish", "*", "majorities_meet(epoch,voters,voters)"),
    ("claim", "later_writes_go_later", "higher_ballots_need_it"),
    (
        "claim",
        "results_are_real",
        "+witness_of_a_result +witness_of_a_skip +outsiders_do_not_count(e,q) messages beginning \
         one_or_the_other(e,f) quorums_conflict(e,f,q|subset,r) majorities_meet(e,q,q) \
         values_are_real operations(op) requests",
    ),
    ("install", "a_replica_never_lags", "old_replicas_have_fetched"),
    (
        "send_reply",
        "a_replica_never_lags",
        "+witness_of_a_result +outsiders_do_not_count(e,q) +outsiders_do_not_count(f,r) \
         operations(op) messages one_or_the_other(e,f) quorums_conflict(e,f,q|subset,r|subset) \
         majorities_meet(e,q,q) earlier_views_are_over(deleted_in,f,r)",
    ),
    (
        "finish",
        "earlier_views_are_over",
        "+outsiders_do_not_count(epoch,voters) messages older_views_end(epoch,f)",
    ),
    ("purge", "earlier_views_are_over", "+majorities_exist(e) older_views_end(e,f) held_stays"),
    (
        "send_reply",
        "later_replies",
        "beginning purged_is_held held_stays older_values_stay_behind(deleted_in,deleted_by)",
    ),
    ("finish", "later_replies", "a_replica_never_lags(epoch,voters)"),
    ("claim", "later_reads_see_it", "later_replies"),
];
