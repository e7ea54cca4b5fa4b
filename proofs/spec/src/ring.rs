//! One key of the ring: CASPaxos through joint views, with copied values and purged tombstones.
//!
//! A gateway collects promises from a quorum, computes a value from the accepted value with the
//! highest ballot, and proposes it. The value is *chosen* when a quorum votes for it in one view. A
//! ballot stands for the value that was proposed with it.
//!
//! The key moves through a *joint view*, in which a quorum needs a majority of the old replicas and
//! a majority of the new replicas. A message reports only what its sender has synced, except that
//! a promise may stay in memory. So a crash loses only promises, and a *fence* stands in for them.
//!
//! A delete writes a *tombstone*. Once all replicas of a stable view hold it, a node may *purge*
//! it, and so forget the key's register. What remains is the node's *floor*, one ballot that counts
//! as promised for all keys without a register. [`logic`](crate::logic) explains the notation.
//!
//! The specification continues in `ring/`, with `purges.rs`, `clients.rs`, `axioms.rs`, and
//! `history.rs` for the ghost state.

pub(crate) mod proof;

use crate::logic::*;

/// # Claims
///
/// The safety properties. Each is stated for the arbitrary ballot `watched`, and so holds for every
/// ballot.
impl State {
    /// If a ballot is chosen, no higher ballot computes its value from a ballot below the chosen
    /// one. So every later value descends from the chosen value. A ballot may start from the absent
    /// key only if a tombstone between the two was purged.
    pub fn one_lineage(&self, epoch: Epoch, voters: Set) -> bool {
        implies(self.is_chosen(self.watched, epoch, voters), !self.is_skipped)
    }

    /// If a ballot is chosen, each quorum of `any_epoch` has a node that stores that ballot or a
    /// higher ballot, or that no longer answers in that epoch. So no operation that begins now can
    /// miss the chosen value, unless that was deleted.
    pub fn no_quorum_misses(
        &self,
        epoch: Epoch,
        voters: Set,
        any_epoch: Epoch,
        asked: Set,
    ) -> bool {
        let is_quorum = any_epoch <= self.newest && self.is_quorum(any_epoch, asked);
        let notices = self.any(|node: Node| {
            let is_ahead = self.epoch[node] > any_epoch || !self.is_behind(node);
            self.contains[(asked, node)] && is_ahead
        });
        implies(self.is_chosen(self.watched, epoch, voters) && is_quorum, notices)
    }

    /// From the epoch of a purge on, no replica has a value that is older than the tombstone.
    pub fn gone_for_good(&self, node: Node) -> bool {
        let epoch = self.epoch[node];
        let is_stale = self.is_older_value(self.accepted[node]);
        !(self.is_deleted(epoch) && self.is_replica(epoch, node) && is_stale)
    }

    /// No ballot that follows a purged tombstone can be computed from such a value. This holds even
    /// if no quorum has voted for the tombstone.
    pub fn nothing_is_revived(&self, ballot: Ballot, base: Ballot) -> bool {
        !(self.follows_purge(ballot) && self.shown[(ballot, base)] && self.is_older_value(base))
    }

    /// If all replicas hold a tombstone in `any_epoch`, a higher ballot of an earlier epoch has
    /// failed: it is never chosen, and no ballot from `any_epoch` on can be computed from it.
    pub fn no_purge_misses(&self, epoch: Epoch, voters: Set, any_epoch: Epoch, asked: Set) -> bool {
        let is_later = self.epoch_of[self.watched] < any_epoch && any_epoch <= self.newest;
        let is_missed = self.any(|tombstone: Ballot| {
            tombstone < self.watched && self.all_hold(any_epoch, tombstone)
        });
        let is_shown = self.any(|ballot: Ballot| {
            any_epoch <= self.epoch_of[ballot] && self.shown[(ballot, self.watched)]
        });
        let counts = is_shown || self.is_chosen(self.watched, epoch, voters);
        let is_usable = is_later && self.is_quorum(any_epoch, asked);
        implies(is_usable && is_missed && counts, self.is_deleted(any_epoch))
    }

    /// A ballot that a purge has missed stays failed. `no_purge_misses` allows that it succeeds
    /// after a higher tombstone is purged as well, and this claim does not.
    pub fn missed_for_good(&self, epoch: Epoch, voters: Set, any_epoch: Epoch) -> bool {
        let is_shown = self.any(|ballot: Ballot| {
            any_epoch <= self.epoch_of[ballot] && self.shown[(ballot, self.watched)]
        });
        !(self.missed_in[any_epoch] && (is_shown || self.is_chosen(self.watched, epoch, voters)))
    }
}

sorts! {
    /// A node that can store the key.
    Node: Eq,
    /// Any set of nodes.
    Set: Eq,
    /// A replica set of the key.
    Group: Eq,
    /// The number of nodes in a replica set.
    Size: Eq,
    /// The number of a view.
    Epoch: Ord,
    /// A ballot, together with its epoch. Zero stands for the absent key.
    Ballot: Ord,
    /// A client's operation.
    Op: Eq,
}

/// The views, the key's register at each node, and all messages sent so far.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct State {
    /// The replicas that the key moves from.
    pub old: Given<Map<Epoch, Group>>,
    /// The replicas that the key moves to. In a stable view this equals `old`.
    pub new: Given<Map<Epoch, Group>>,
    /// The nodes of each replica set.
    pub includes: Given<Map<(Group, Node), bool>>,
    /// The size of each replica set.
    pub size: Given<Map<Group, Size>>,
    /// The elements of each set.
    pub contains: Given<Map<(Set, Node), bool>>,
    /// The sets that contain a majority of a replica set.
    pub majority: Given<Map<(Group, Set), bool>>,
    /// The epoch of each ballot.
    pub epoch_of: Given<Map<Ballot, Epoch>>,
    /// The ballots that delete the key.
    pub is_tombstone: Given<Map<Ballot, bool>>,
    /// The ballots whose value has the effect of one more operation than that of their base.
    pub is_write: Given<Map<Ballot, bool>>,
    /// That operation.
    pub op_of: Given<Map<Ballot, Op>>,
    /// The epoch of each operation's last attempt. Replies to other attempts are left out.
    pub ends_in: Given<Map<Op, Epoch>>,

    /// Whether the operation has begun.
    pub invoked: Local<Map<Op, bool>>,
    /// The ballot with which the operation has ended.
    pub result: Local<Map<(Op, Ballot), bool>>,

    /// The epoch of each node's installed view.
    pub epoch: Local<Map<Node, Epoch>>,
    /// The highest promised ballot, or zero while the register is missing.
    pub promised: Local<Map<Node, Ballot>>,
    /// The ballot of the stored value.
    pub accepted: Local<Map<Node, Ballot>>,
    /// Whether the stored value was copied from another replica, and so does not count as a vote.
    pub is_copy: Local<Map<Node, bool>>,
    /// Whether the node has yet to fetch the key in this view.
    pub fetching: Local<Map<Node, bool>>,
    /// The replicas from which each node has fetched the key in its current view.
    pub source: Local<Map<(Node, Node), bool>>,
    /// A ballot at or above every tombstone that the node has purged, of any key.
    pub floor: Local<Map<Node, Ballot>>,
    /// A ballot at or above every promise that the node has lost in a crash, of any key.
    pub fence: Local<Map<Node, Ballot>>,

    /// `Install` messages: the epoch of the newest decided view.
    pub newest: Sent<Epoch>,
    /// `Stabilized` messages: whether the node has finished fetching the key in that epoch.
    pub stabilized: Sent<Map<(Epoch, Node), bool>>,
    /// The `Promise` messages sent: the ballot, the replica, and any upper bound on the ballot of
    /// its stored value. A gateway remembers only such a bound.
    pub promise: Sent<Map<(Ballot, Node, Ballot), bool>>,
    /// The values that the `Promise` messages of each ballot carry.
    pub shown: Sent<Map<(Ballot, Ballot), bool>>,
    /// The `Accept` messages sent (Paxos phase 2a).
    pub proposed: Sent<Map<Ballot, bool>>,
    /// The votes sent, in `Accepted` or in any other message that reports a value as accepted.
    pub vote: Sent<Map<(Epoch, Node, Ballot), bool>>,
    /// The `Rows`, `Copies` and `Sweep` messages sent, which carry a value to another replica.
    pub rows: Sent<Map<(Epoch, Node, Ballot), bool>>,
    /// The `Held` messages sent, by which a replica agrees that a tombstone may be purged.
    pub held: Sent<Map<(Epoch, Node, Ballot), bool>>,
    /// Whether a gateway has sent messages with the operation's id.
    pub request: Sent<Map<Op, bool>>,
    /// The `Vote`, `Promise` and `Accepted` messages sent: the operation, the replica, and the
    /// ballot of its stored value.
    pub reply: Sent<Map<(Op, Node, Ballot), bool>>,

    /// The arbitrary ballot for which the safety properties are stated.
    pub watched: Arbitrary<Ballot>,
    is_skipped: Ghost<bool>, // a ballot above `watched` was built on a ballot below it
    deleted_in: Ghost<Epoch>, // the lowest epoch with a purge at or above `watched`
    deleted_by: Ghost<Ballot>, // the tombstone of the first such purge in that epoch, or zero
    /// The epochs after that of `watched` with a purge below it, before any at or above it.
    missed_in: Ghost<Map<Epoch, bool>>,
    /// Whether any client has got the result `watched`.
    is_seen: Ghost<bool>,
    /// The operations that began after that, or after a purge at or above `watched`.
    is_later: Ghost<Map<Op, bool>>,
    /// Whether any client has got a result of at least `watched`.
    is_passed: Ghost<bool>,
    /// Whether the write of `watched` began after that, or after such a purge.
    is_late: Ghost<bool>,
    low: Auxiliary<Map<(Epoch, Node), bool>>,
    lags: Auxiliary<Map<(Epoch, Node), bool>>,
    scope: Scope,
}

/// # Steps of an operation
impl State {
    /// Promises a ballot and reports the stored value. The ballot must be of the node's epoch,
    /// because the gateway counts quorums in its own view. A replica that is still fetching may
    /// lack the chosen value.
    pub fn prepare(&mut self, node: Node, ballot: Ballot) -> Step {
        self.need("promise in the epoch", self.epoch_of[ballot] == self.epoch[node])?;
        self.need("fetch, then promise", self.serves(node))?;
        self.need("promise above the floor", self.clears_floor(node, ballot))?;
        self.promised[node] = max(self.promised[node], ballot);
        for bound in self.each::<Ballot>() {
            self.promise[(ballot, node, bound)] |= self.accepted[node] <= bound;
        }
        self.shown[(ballot, self.accepted[node])] = true;
        self.note_promise(node, ballot);
        Ok(())
    }

    /// Proposes a value that a gateway has computed from the value of ballot `base`. No promise in
    /// the quorum reports a higher ballot, so no ballot between `base` and `ballot` can be chosen.
    pub fn propose(&mut self, epoch: Epoch, ballot: Ballot, base: Ballot, quorum: Set) -> Step {
        let is_quorum = epoch == self.epoch_of[ballot] && self.is_quorum(epoch, quorum);
        let bound = if self.has_rule("highest ballot") { base } else { ballot };
        let all_promised = self.all(|node: Node| {
            implies(self.contains[(quorum, node)], self.promise[(ballot, node, bound)])
        });
        self.need("quorum of promises", base < ballot && is_quorum)?;
        self.need("promised", all_promised)?;
        self.need("build on a shown value", self.shown[(ballot, base)])?;
        self.proposed[ballot] = true;
        self.note_base(ballot, base);
        Ok(())
    }

    /// Accepts a proposal, unless the node has promised a higher ballot. A proposal of an older
    /// epoch comes too late: new replicas may have fetched from this node already. A gateway may
    /// collect promises in advance, but sends the `Accept` of a write only after that has begun.
    pub fn accept(&mut self, node: Node, ballot: Ballot) -> Step {
        let is_current = self.epoch_of[ballot] == self.epoch[node];
        self.need("accept in the epoch", self.proposed[ballot] && is_current)?;
        self.need("write was requested", self.is_requested(ballot))?;
        self.need("promise kept", self.promised[node] <= ballot)?;
        self.need("accept above the fence", self.fence[node] <= ballot)?;
        self.need("accept above the floor", self.clears_floor(node, ballot))?;
        self.store(node, ballot, false);
        Ok(())
    }

    /// Restarts a node whose disk has only the promise `saved`. The disk also has one *ceiling* for
    /// all keys, which becomes the fence. An empty register on the disk exempts ballots from the
    /// floor, so it must have the newest promise.
    pub fn restart(&mut self, node: Node, saved: Ballot, ceiling: Ballot) -> Step {
        let accepted = self.accepted[node];
        let promised = self.promised[node];
        let is_empty = accepted == Ballot::ZERO && saved != Ballot::ZERO;
        self.need("votes are saved", accepted <= saved && saved <= promised)?;
        self.need("promise below the ceiling", saved == promised || promised <= ceiling)?;
        self.need("empty register is current", saved == promised || !is_empty)?;
        self.promised[node] = saved;
        self.fence[node] = max(self.fence[node], ceiling);
        Ok(())
    }

    /// Answers a write or a read with the node's vote. The safety properties hold even without this
    /// step's guard.
    pub fn answer(&mut self, node: Node) -> Step {
        self.need("replica answers", self.serves(node))?;
        self.show_vote(node);
        Ok(())
    }

    /// Copies a newer value from another replica; an older one could replace what is chosen. This
    /// ignores the node's promise, so the copy must not count as a vote. A value that was sent in
    /// an older epoch may have been deleted since.
    pub fn repair(&mut self, node: Node, from: Node, ballot: Ballot) -> Step {
        self.need("copy of this epoch", self.rows[(self.epoch[node], from, ballot)])?;
        self.need("copy above the floor", self.clears_floor(node, ballot))?;
        self.need("copy what is newer", self.accepted[node] < ballot)?;
        self.store(node, ballot, self.has_rule("a repair is no vote"));
        Ok(())
    }
}

/// # Steps of a view change
impl State {
    /// Decides the next view. Moving the key to new replicas may begin or be abandoned at any time.
    /// The old replicas are released only when all new ones have the value.
    ///
    /// Not local: the coordinators agree on `newest` by consensus.
    pub fn decide(&mut self, epoch: Epoch) -> Step {
        let last = self.newest;
        let fetched =
            self.all(|node: Node| !self.must_fetch(last, node) || self.stabilized[(last, node)]);
        let moves = self.old[epoch] == self.new[last] && self.rule("all newcomers report", fetched);
        self.need("next epoch", is_next(last, epoch))?;
        self.need("through a joint view", self.old[epoch] == self.old[last] || moves)?;
        self.newest = epoch;
        Ok(())
    }

    /// Installs any later decided view, which ends the node's participation in older views.
    /// Fetching the key starts over, since values may have been chosen without this node in
    /// between. A node that is no old replica forgets its value, whose tombstone may have been
    /// purged. It `keeps` a fetched value only if no stable view can have come in between.
    pub fn install(&mut self, node: Node, epoch: Epoch, keeps: bool) -> Step {
        let last = self.epoch[node];
        let fetches_again = self.must_fetch(last, node) && self.must_fetch(epoch, node);
        self.need("newer view", last < epoch)?;
        self.need("decided view", epoch <= self.newest)?;
        self.need("keep within one move", implies(keeps, is_next(last, epoch) && fetches_again))?;
        self.epoch[node] = epoch;
        self.fetching[node] = self.must_fetch(epoch, node);
        for from in self.each::<Node>() {
            self.source[(node, from)] &= !self.has_rule("fetch in each view");
        }
        if self.fetching[node] && self.is_old(epoch, node) {
            self.source[(node, node)] = true;
            self.show_rows(node);
        } else if !self.is_old(epoch, node) && !keeps && self.has_rule("newcomer forgets") {
            self.forget(node);
        }
        Ok(())
    }

    /// Sends the stored value to other replicas. Only old replicas count towards a fetch.
    pub fn send_rows(&mut self, node: Node) -> Step {
        self.need("old replica sends rows", self.is_old(self.epoch[node], node))?;
        self.show_rows(node);
        Ok(())
    }

    /// Keeps whichever of the fetched and the stored value has the higher ballot. The source
    /// replica is in this epoch, so it no longer accepts proposals of older epochs. The result
    /// counts as a vote only if every source voted for it; otherwise copying could turn a minority
    /// of votes into a majority.
    pub fn take_rows(&mut self, node: Node, from: Node, ballot: Ballot, voted: bool) -> Step {
        let epoch = self.epoch[node];
        let stored = self.accepted[node];
        self.need("rows of this epoch", self.fetching[node] && self.rows[(epoch, from, ballot)])?;
        self.need("a fetched copy is no vote", implies(voted, self.vote[(epoch, from, ballot)]))?;
        let is_first = !self.any(|other: Node| self.source[(node, other)]);
        let agrees = self.rule("all sources agree", !self.is_copy[node] && stored == ballot);
        self.is_copy[node] = !(voted && (is_first && stored <= ballot || agrees));
        self.promised[node] = max(self.promised[node], ballot);
        self.accepted[node] = max(stored, ballot);
        self.source[(node, from)] = true;
        Ok(())
    }

    /// Finishes fetching the key once a majority of the old replicas has replied. At least one of
    /// them has the chosen value, if there is one.
    pub fn finish_fetch(&mut self, node: Node, sources: Set) -> Step {
        let epoch = self.epoch[node];
        let is_complete = self.majority[(self.old[epoch], sources)]
            && self.all(|from: Node| !self.contains[(sources, from)] || self.source[(node, from)]);
        self.need("fetch from a majority", self.fetching[node] && is_complete)?;
        self.fetching[node] = false;
        self.stabilized[(epoch, node)] = true;
        Ok(())
    }
}

// The steps by which a tombstone is purged.
mod purges;

// The steps of clients, and the claims about what they see.
mod clients;

/// # Definitions
impl State {
    /// Tells whether a gateway may answer a write or a read with the value of `ballot`.
    pub fn is_chosen(&self, ballot: Ballot, epoch: Epoch, voters: Set) -> bool {
        self.is_quorum(epoch, voters)
            && self.all(|node: Node| {
                implies(self.contains[(voters, node)], self.vote[(epoch, node, ballot)])
            })
    }

    /// Returns whether `set` has a majority of both the old and the new replicas. Both are needed,
    /// since the move may either complete or be abandoned.
    fn is_quorum(&self, epoch: Epoch, set: Set) -> bool {
        self.rule("old majority", self.majority[(self.old[epoch], set)])
            && self.rule("new majority", self.majority[(self.new[epoch], set)])
            && self.all(|node: Node| !self.contains[(set, node)] || self.is_replica(epoch, node))
    }

    /// Returns whether a node has to fetch the key. If the old and new replica sets differ in size,
    /// nodes in both sets fetch too: they could be a majority of the new set but not of the old
    /// set.
    pub fn must_fetch(&self, epoch: Epoch, node: Node) -> bool {
        let is_exempt = self.rule("unequal sets fetch", self.keeps_size(epoch));
        self.includes[(self.new[epoch], node)] && !(self.is_old(epoch, node) && is_exempt)
    }

    /// Returns whether all replicas of a stable view hold a tombstone. In a joint view, a new
    /// replica may still receive rows with an older value.
    fn all_hold(&self, epoch: Epoch, ballot: Ballot) -> bool {
        self.rule("purge in a stable view", self.old[epoch] == self.new[epoch])
            && self.all(|node: Node| !self.is_old(epoch, node) || self.held[(epoch, node, ballot)])
    }

    /// Returns whether `ballot` cannot predate a tombstone of this key that the node has purged.
    fn clears_floor(&self, node: Node, ballot: Ballot) -> bool {
        let keeps_promise = !self.is_missing(node) && self.promised[node] <= ballot;
        self.accepted[node] != Ballot::ZERO || self.floor[node] < ballot || keeps_promise
    }

    fn is_missing(&self, node: Node) -> bool {
        self.promised[node] == Ballot::ZERO
    }

    fn forget(&mut self, node: Node) {
        self.promised[node] = Ballot::ZERO;
        self.store(node, Ballot::ZERO, false);
    }

    fn store(&mut self, node: Node, ballot: Ballot, is_copy: bool) {
        self.promised[node] = max(self.promised[node], ballot);
        self.accepted[node] = ballot;
        self.is_copy[node] = is_copy;
    }

    fn show_vote(&mut self, node: Node) {
        let is_vote = self.rule("a copy is no vote", !self.is_copy[node]);
        self.vote[(self.epoch[node], node, self.accepted[node])] |= is_vote;
    }

    fn show_rows(&mut self, node: Node) {
        self.rows[(self.epoch[node], node, self.accepted[node])] = true;
        self.show_vote(node);
        self.note_rows(node);
    }

    fn serves(&self, node: Node) -> bool {
        self.is_replica(self.epoch[node], node) && !self.fetching[node]
    }

    fn is_replica(&self, epoch: Epoch, node: Node) -> bool {
        self.is_old(epoch, node) || self.includes[(self.new[epoch], node)]
    }

    fn is_old(&self, epoch: Epoch, node: Node) -> bool {
        self.includes[(self.old[epoch], node)]
    }

    fn keeps_size(&self, epoch: Epoch) -> bool {
        self.size[self.old[epoch]] == self.size[self.new[epoch]]
    }

    fn meet(&self, group: Group, one: Set, other: Set) -> bool {
        let overlap = self.any(|node: Node| {
            let is_in_both = self.contains[(one, node)] && self.contains[(other, node)];
            self.includes[(group, node)] && is_in_both
        });
        implies(self.majority[(group, one)] && self.majority[(group, other)], overlap)
    }
}

mod axioms;
mod history;
