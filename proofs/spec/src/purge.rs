//! One key of the [ring](crate::ring) in one stable view, with deletes. This is a short
//! introduction to the ring's purges. The actors are checked against the ring's specification.
//!
//! A delete writes a *tombstone*. Once all replicas hold it, a node may *purge* it, and so forget
//! the key's register with its promise. All that remains is the node's *floor*: a single ballot
//! that the node treats as promised for every key without a register. [`logic`](crate::logic)
//! explains the notation.

pub(crate) mod proof;

use crate::logic::*;

/// # Claims
///
/// The safety properties. The ballot `watched` is arbitrary, so they hold for every ballot.
impl State {
    /// If a ballot is chosen, no replica stores a later value that was computed from a value older
    /// than the chosen value.
    pub fn one_lineage(&self, voters: Quorum, ballot: Ballot) -> bool {
        !(self.is_chosen(self.watched, voters) && self.stored[ballot] && self.skips[ballot])
    }

    /// No replica has a value that is older than a purged tombstone.
    pub fn gone_for_good(&self, node: Node) -> bool {
        self.accepted[node] == Ballot::ZERO || self.accepted[node] >= self.purged
    }

    /// No value newer than the highest purged tombstone is computed from a value older than that
    /// tombstone.
    pub fn nothing_is_revived(&self) -> bool {
        !(self.revives && self.purged == self.watched)
    }

    /// A replica keeps the value that it voted for, until it is overwritten or deleted.
    pub fn votes_are_kept(&self, node: Node) -> bool {
        let is_deleted = self.watched <= self.purged && self.is_tombstone[self.purged];
        implies(self.vote[(self.watched, node)], self.watched <= self.accepted[node] || is_deleted)
    }
}

sorts! {
    /// A replica of the key.
    Node: Eq,
    /// A majority of the replicas.
    Quorum: Eq,
    /// A ballot, and the value that was proposed with it. Zero stands for the absent key.
    Ballot: Ord,
}

/// The key's register at each replica, and all messages sent so far.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct State {
    /// The nodes of each quorum.
    pub contains: Given<Map<(Quorum, Node), bool>>,
    /// The ballots that delete the key.
    pub is_tombstone: Given<Map<Ballot, bool>>,

    /// The highest promised ballot, or zero while the register is missing.
    pub promised: Local<Map<Node, Ballot>>,
    /// The ballot of the stored value.
    pub accepted: Local<Map<Node, Ballot>>,
    /// Whether the stored value was copied from another replica, and so does not count as a vote.
    pub is_copy: Local<Map<Node, bool>>,
    /// The highest ballot of any tombstone that the node has purged, across all keys.
    pub floor: Local<Map<Node, Ballot>>,

    /// The `Promise` messages sent: the ballot, the replica, and the ballot of its stored value.
    pub promise: Sent<Map<(Ballot, Node, Ballot), bool>>,
    /// The `Accept` messages sent (Paxos phase 2a).
    pub proposed: Sent<Map<Ballot, bool>>,
    /// The `Accepted` messages sent (Paxos phase 2b).
    pub vote: Sent<Map<(Ballot, Node), bool>>,
    /// `Copies` and `Sweep` messages: whether some replica has stored the ballot's value.
    pub stored: Sent<Map<Ballot, bool>>,
    /// `Held` messages: whether the replica has agreed that the ballot's tombstone may be purged.
    pub held: Sent<Map<(Ballot, Node), bool>>,

    /// The arbitrary ballot for which the safety properties are stated.
    pub watched: Arbitrary<Ballot>,
    /// The highest tombstone that any replica has purged.
    purged: Ghost<Ballot>,
    /// The ballots above `watched` whose value was computed from that of a ballot below `watched`.
    skips: Ghost<Map<Ballot, bool>>,
    /// Whether a ballot in `skips` was computed from a stored value rather than from an absent key.
    revives: Ghost<bool>,
    scope: Scope,
}

/// # Steps
impl State {
    /// Promises a ballot and reports the stored value. A new register must start above `floor`, the
    /// highest purged ballot, or it would accept old proposals again.
    pub fn prepare(&mut self, node: Node, ballot: Ballot) -> Step {
        self.need("promise above the floor", self.clears_floor(node, ballot))?;
        self.promised[node] = max(self.promised[node], ballot);
        self.promise[(ballot, node, self.accepted[node])] = true;
        Ok(())
    }

    /// Proposes a value computed from the value of `base`, the highest ballot reported in a quorum
    /// of promises, so no ballot between `base` and `ballot` can be chosen. A ballot identifies one
    /// value, so it is proposed only once.
    ///
    /// Not local: a gateway knows which of its own ballots it has `proposed`.
    pub fn propose(&mut self, ballot: Ballot, base: Ballot, quorum: Quorum) -> Step {
        let is_shown = self.any(|node: Node| self.promise[(ballot, node, base)]);
        let all_promised = self.all(|node: Node| {
            !self.contains[(quorum, node)]
                || self.any(|shown: Ballot| self.promise[(ballot, node, shown)] && shown <= base)
        });
        self.need("ballot used once", !self.proposed[ballot])?;
        self.need("highest of a quorum", base < ballot && all_promised && is_shown)?;
        self.proposed[ballot] = true;
        self.note_base(ballot, base);
        Ok(())
    }

    /// Votes for a proposal, unless that breaks a promise, including a promise that a purge may
    /// have erased.
    pub fn accept(&mut self, node: Node, ballot: Ballot) -> Step {
        self.need("promise kept", self.proposed[ballot] && self.promised[node] <= ballot)?;
        self.need("accept above the floor", self.clears_floor(node, ballot))?;
        self.store(node, ballot, false);
        self.vote[(ballot, node)] = true;
        self.stored[ballot] = true;
        Ok(())
    }

    /// Copies a newer value or tombstone. A node without a value may have purged a later tombstone,
    /// so the copied ballot must be above the node's highest purged ballot (`floor`), or at least
    /// as high as its register's promise.
    pub fn copy(&mut self, node: Node, ballot: Ballot) -> Step {
        let keeps_promise = !self.is_missing(node) && self.promised[node] <= ballot;
        let has_value = self.accepted[node] != Ballot::ZERO;
        self.need("copy what is newer", self.stored[ballot] && self.accepted[node] < ballot)?;
        self.need("copy above the floor", has_value || self.floor[node] < ballot || keeps_promise)?;
        self.store(node, ballot, true);
        Ok(())
    }

    /// Reports that the node will never hold a value older than `ballot`: it either stores that
    /// ballot, or has no register and a `floor` at least as high. A copied value does not count if
    /// the node has promised a higher ballot, since that promise may have reported the older value.
    pub fn send_held(&mut self, node: Node, ballot: Ballot) -> Step {
        let counts = !self.is_copy[node] || self.promised[node] == ballot;
        let has_it = self.accepted[node] == ballot && self.rule("no copy below a promise", counts);
        let is_covered = self.rule("missing under a floor", ballot <= self.floor[node]);
        self.need("held", self.stored[ballot] && (has_it || self.is_missing(node) && is_covered))?;
        self.held[(ballot, node)] = true;
        Ok(())
    }

    /// Forgets a tombstone that all replicas hold, so that none can bring an older value back. The
    /// node-wide `floor` ballot replaces the register's promise, which therefore must be no higher
    /// than the tombstone.
    pub fn purge(&mut self, node: Node) -> Step {
        let ballot = self.accepted[node];
        let all_hold = self.all(|other: Node| other == node || self.held[(ballot, other)]);
        self.need("purge a tombstone", ballot != Ballot::ZERO && self.is_tombstone[ballot])?;
        self.need("all hold it", all_hold)?;
        self.need("nothing higher promised", self.promised[node] == ballot)?;
        self.promised[node] = Ballot::ZERO;
        self.store(node, Ballot::ZERO, false);
        self.held[(ballot, node)] = true;
        if self.has_rule("purge raises the floor") {
            self.floor[node] = max(self.floor[node], ballot);
        }
        self.note_purge(ballot);
        Ok(())
    }

    /// Raises the node's highest purged ballot, to model the purge of some other key.
    pub fn purge_another_key(&mut self, node: Node, ballot: Ballot) -> Step {
        self.floor[node] = max(self.floor[node], ballot);
        Ok(())
    }
}

/// # Definitions
impl State {
    /// Tells whether a gateway may answer with the value of `ballot`.
    pub fn is_chosen(&self, ballot: Ballot, voters: Quorum) -> bool {
        self.all(|node: Node| implies(self.contains[(voters, node)], self.vote[(ballot, node)]))
    }

    fn is_missing(&self, node: Node) -> bool {
        self.promised[node] == Ballot::ZERO
    }

    fn clears_floor(&self, node: Node, ballot: Ballot) -> bool {
        implies(self.is_missing(node), self.floor[node] < ballot)
    }

    fn store(&mut self, node: Node, ballot: Ballot, is_copy: bool) {
        self.promised[node] = max(self.promised[node], ballot);
        self.accepted[node] = ballot;
        self.is_copy[node] = is_copy;
    }

    /// Records which ballot's value `ballot` was computed from. An absent key counts as the highest
    /// purged tombstone.
    fn note_base(&mut self, ballot: Ballot, base: Ballot) {
        let parent = if base == Ballot::ZERO && self.purged < ballot { self.purged } else { base };
        self.skips[ballot] |= parent < self.watched && self.watched < ballot;
        self.revives |= Ballot::ZERO < base && base < self.watched && self.watched < ballot;
    }

    fn note_purge(&mut self, ballot: Ballot) {
        self.purged = max(self.purged, ballot);
    }
}

/// # Axioms
impl State {
    /// Two quorums have a node in common.
    pub fn quorums_meet(&self) -> bool {
        self.all(|one: Quorum, other: Quorum| {
            self.any(|node: Node| self.contains[(one, node)] && self.contains[(other, node)])
        })
    }
}
