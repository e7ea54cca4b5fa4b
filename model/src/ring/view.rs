//! Which rings serve, and what may follow.
//!
//! A view has two rings, *stable* when both are one, else *joint*: a joint view moves from one to
//! the other, and every operation needs majorities of both (as in Ongaro & Ousterhout, "Raft", ATC
//! '14, section 6). Neighbouring views share a ring whose majorities every operation of either
//! needs, so nothing that was chosen in one is missed in the next.
//!
//! | from | to | when |
//! |---|---|---|
//! | stable(A) | joint(A, B) | a node is to go, or to come |
//! | joint(A, B) | joint(A, C) | a node of B is to go |
//! | joint(A, B) | stable(A) | what it was for has passed |
//! | joint(A, B) | stable(B) | every newcomer has reported *in that epoch* that it has fetched |
//! | any | joint(A, B) without some of A | an operator has asked for it: see below |
//!
//! That the reports are there, and that an operator has asked, is for the proposer to know; the
//! acceptors see that the form is right. A report names its epoch, and one of another epoch is
//! forgotten: a newcomer that had everything in one joint view lacks what was written in the next.
//!
//! # Which view coordinators would have next
//!
//! 1. All newcomers have reported: the new ring alone. Whatever else is wrong can be dealt with
//!    from there, and nothing that was fetched is fetched again.
//! 2. A member of the new ring is gone, or leaves: a joint view without it. *All* members that are
//!    gone are removed at once, because then the data moves once. It makes no other difference: a
//!    range that has lost one of its three goes on with the other two, and a range that has lost
//!    two waits until one is back, which a majority of the old set needs. Nodes that leave of their
//!    own will go one at a time, when no node is gone. They are alive, and if two of a range went
//!    at once, newcomers would be its majority.
//! 3. A node would like to join: one newcomer at a time, so it waits while a view is joint. But
//!    where one that has to fetch is gone, the newcomer takes its place at once: that one may never
//!    come back, and the view would stay joint.
//!
//! A node that waits to leave, or to join, and is told to stay where it is says so, again and
//! again. Its wish is forgotten then.
//!
//! **A ring never shrinks below its number of replicas**: a node that is gone then stays in the
//! ring, and is replaced in the same step in which another one joins. The suspicion may be wrong,
//! and with fewer members than replicas each key would be less safe, for ever, although no operator
//! has asked for that. If a ring is smaller from the start, nodes may still leave, down to one
//! member, because an operator asks for it; a node that is only gone stays.
//!
//! A member that was gone and comes back does not stop its own removal: its replacement is under
//! way, and going back and forth with every suspicion would never end. It asks to join when it is
//! out. (Only if another member departs meanwhile may the next view take it in again.)
//!
//! # Reforming
//!
//! If two of a range's three nodes are gone, the range waits: their disks have what was
//! acknowledged. If they will never come back, an operator can give them up. A `reform` removes the
//! nodes that the operator names, and that are gone, from the replica sets of the *old* ring, too.
//! Then a majority of the survivors counts as a majority. **This gives up linearizability.** An
//! acknowledged write that only the lost nodes had is lost. And if a majority of an old replica set
//! lives after all, and has not heard of the reform, it goes on serving gateways that have not
//! heard of it either.

mod policy;

use super::place::{Ring, Span, is_majority};
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::BTreeSet;

/// Two rings, during one epoch.
///
/// Invariants: there is one view an epoch; no lost node is in the new ring; of a stable view the
/// rings are one in memory, too, so that [`is_stable`](View::is_stable), which every message leads
/// to, compares two pointers.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
#[serde(from = "Written")]
pub struct View {
    /// The number of this view; grows with each.
    pub epoch: u64,
    /// The ring that has everything.
    pub old: Ring,
    /// The ring that is to have everything.
    pub new: Ring,
    /// Those of the old ring that were given up: no operation waits for them. Empty but for a
    /// reform.
    pub lost: BTreeSet<Id>,
    /// The coordinators, which decide the next view. A ring without coordinators keeps its view for
    /// ever.
    pub coordinators: Vec<Id>,
}

/// A view as it is written.
#[derive(Deserialize)]
struct Written {
    epoch: u64,
    old: Ring,
    new: Ring,
    lost: BTreeSet<Id>,
    coordinators: Vec<Id>,
}

/// What is reported to the coordinators.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Report {
    /// When a newcomer has fetched all it must.
    Stabilized {
        /// In which epoch.
        epoch: u64,
    },
    /// When a node that is in neither ring wants to be.
    Join,
    /// When a node wants to be in no ring.
    Leave,
    /// When the member that watches the others (by gossip) suspects others than before: only a
    /// suggestion.
    Members {
        /// The nodes that are gone, as far as it can tell.
        gone: BTreeSet<Id>,
    },
    /// When an operator gives up nodes that are gone: see the [module](self).
    Reform {
        /// The epoch that the operator saw.
        epoch: u64,
        /// The nodes that are given up, of those that are gone.
        lost: BTreeSet<Id>,
    },
    /// When a coordinator would give up nodes that are gone, as its node's file says, or takes that
    /// back: counts when a majority of the coordinators say so.
    GiveUp {
        /// The coordinator's epoch.
        epoch: u64,
        /// The nodes that it would give up.
        lost: BTreeSet<Id>,
    },
    /// When a node is to stay where it is, in the ring or out of it, although it may have reported
    /// before that it wants to leave, or to join: that is taken back.
    Stay,
}

impl From<Written> for View {
    fn from(Written { epoch, old, new, lost, coordinators }: Written) -> Self {
        let new = if new == old { old.clone() } else { new };
        View { epoch, old, new, lost, coordinators }
    }
}

impl View {
    /// The view in which a ring is everything there is, without coordinators.
    pub fn stable(epoch: u64, ring: Ring) -> Self {
        View::joint(epoch, ring.clone(), ring)
    }

    /// The view that moves from one ring to another, without coordinators.
    pub fn joint(epoch: u64, old: Ring, new: Ring) -> Self {
        View { epoch, old, new, lost: BTreeSet::new(), coordinators: Vec::new() }
    }

    /// The same view, whose successors these decide.
    pub fn decided_by(mut self, coordinators: Vec<Id>) -> Self {
        self.coordinators = coordinators;
        self
    }

    /// Whether there is one ring only.
    pub fn is_stable(&self) -> bool {
        self.old == self.new && self.lost.is_empty()
    }

    /// Everyone in either ring.
    pub fn members(&self) -> BTreeSet<Id> {
        self.old.tokens.values().chain(self.new.tokens.values()).copied().collect()
    }

    /// The old replicas of what is at a position.
    pub fn old_replicas(&self, position: u64) -> Vec<Id> {
        let mut replicas = self.old.replicas(position);
        replicas.retain(|id| !self.lost.contains(id));
        replicas
    }

    /// All nodes that are asked about what is at a position.
    pub fn replicas(&self, position: u64) -> BTreeSet<Id> {
        let mut all: BTreeSet<_> = self.old_replicas(position).into_iter().collect();
        if !self.is_stable() {
            all.extend(self.new.replicas(position));
        }
        all
    }

    /// Whether a node is one of them. Every message of an operation asks, so this builds no set.
    pub fn is_replica(&self, position: u64, id: Id) -> bool {
        self.old_replicas(position).contains(&id)
            || (!self.is_stable() && self.new.replicas(position).contains(&id))
    }

    /// Whether the nodes for which `has` holds are a quorum for what is at a position: a majority
    /// of its old replica set *and* of its new one.
    pub fn is_quorum(&self, position: u64, has: impl Fn(Id) -> bool) -> bool {
        is_majority(&self.old_replicas(position), &has)
            && (self.is_stable() || is_majority(&self.new.replicas(position), &has))
    }

    /// Whether `id` has to fetch what is at a position before it may vote on it: it joins the
    /// replica set, or sets of unequal size meet. (Of sets of equal size, a new majority holds a
    /// newcomer, which has everything, or is a majority of the old set. Of unequal ones it need
    /// not.)
    pub fn must_fetch(&self, position: u64, id: Id) -> bool {
        if self.is_stable() {
            return false;
        }
        let (old, new) = (self.old_replicas(position), self.new.replicas(position));
        new.contains(&id) && (!old.contains(&id) || old.len() != new.len())
    }

    /// The circle, cut wherever either ring has a token: within a span, replica sets do not change.
    pub fn spans(&self) -> Vec<Span> {
        let cuts: BTreeSet<_> =
            self.old.tokens.keys().chain(self.new.tokens.keys()).copied().collect();
        let mut spans = Vec::with_capacity(cuts.len() + 1);
        let mut from = Some(0);
        for upto in cuts {
            if let Some(from) = from {
                spans.push(Span { from, upto });
            }
            from = upto.checked_add(1);
        }
        spans.extend(from.map(|from| Span { from, upto: u64::MAX }));
        spans
    }

    /// Where the span of a position ends.
    pub fn span_end(&self, position: u64) -> u64 {
        let next = |ring: &Ring| ring.tokens.range(position..).next().map(|(token, _)| *token);
        let ends = [next(&self.old), next(&self.new)].into_iter().flatten();
        ends.min().unwrap_or(u64::MAX)
    }

    /// The parts of the circle that have no majority while these are gone.
    pub fn without_majority(&self, gone: &BTreeSet<Id>) -> Vec<Span> {
        let lives = |id: Id| !gone.contains(&id);
        let mut spans = self.spans();
        spans.retain(|span| !self.is_quorum(span.upto, lives));
        spans
    }

    /// What `id` has to fetch: spans that meet and have the same replica sets are one.
    pub fn fetches(&self, id: Id) -> Vec<Span> {
        if self.is_stable() || !self.new.has(id) {
            return Vec::new();
        }
        let sets = |span: &Span| {
            let set = |replicas: Vec<Id>| replicas.into_iter().collect::<BTreeSet<_>>();
            (set(self.old_replicas(span.upto)), set(self.new.replicas(span.upto)))
        };
        let mut merged: Vec<Span> = Vec::new();
        for span in self.spans() {
            if !self.must_fetch(span.upto, id) {
                continue;
            }
            match merged.last_mut() {
                Some(last) if last.upto + 1 == span.from && sets(last) == sets(&span) => {
                    last.upto = span.upto;
                }
                _ => merged.push(span),
            }
        }
        merged
    }

    /// All nodes that have something to fetch, and report when it has done so.
    pub fn newcomers(&self) -> BTreeSet<Id> {
        let mut newcomers = BTreeSet::new();
        if !self.is_stable() {
            for span in self.spans() {
                let new = self.new.replicas(span.upto).into_iter();
                newcomers.extend(new.filter(|id| self.must_fetch(span.upto, *id)));
            }
        }
        newcomers
    }
}

#[cfg(test)]
mod tests;
