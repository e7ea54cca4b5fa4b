//! A ring's views, and the rules for changing them.
//!
//! A view has an old and a new ring. It is *stable* if they are equal, and *joint* otherwise. A
//! joint view moves data to the new ring, and every operation needs majorities of both (as in
//! Ongaro & Ousterhout, "Raft", ATC '14, section 6). Consecutive views share a ring, and operations
//! in both views need majorities of that ring. So nothing that was chosen in one view is missed in
//! the next.
//!
//! | from | to | when |
//! |---|---|---|
//! | stable(A) | joint(A, B) | a node leaves or joins |
//! | joint(A, B) | joint(A, C) | a node of B leaves, or one of A returns |
//! | joint(A, B) | stable(A) | the change is no longer needed |
//! | joint(A, B) | stable(B) | every newcomer has reported *in that epoch* that it has fetched |
//! | any | joint(A, B) without some of A | an operator has asked for it: see below |
//!
//! Only the proposer checks the reports and the operator's request. The acceptors check the view's
//! form. A report names its epoch, and is discarded in any other epoch: a newcomer that had
//! everything in one joint view lacks what was written in the next.
//!
//! # Choosing the next view
//!
//! 1. If all newcomers have finished fetching, the next view has only the new ring. Any other
//!    problem can be handled from there, and nothing has to be fetched again.
//! 2. If a member of the new ring has failed or asks to leave, the next view is a joint view
//!    without it. *All* failed members are removed together, so that the data moves only once. This
//!    does not affect availability: a range that has lost one of three replicas continues with the
//!    other two, and a range that has lost two waits for one to return, since it needs a majority
//!    of the old set. Voluntary departures happen one at a time, and only while no node has failed.
//!    If two replicas of a range left together, newcomers would form its majority.
//! 3. Nodes join one at a time, so a joining node waits while the view is joint. But if a node that
//!    has to fetch has failed, the joining node replaces it immediately. The failed node may never
//!    return, and the view would then stay joint.
//!
//! A node whose order to leave or join is withdrawn reports that repeatedly, which replaces its
//! request at the coordinators.
//!
//! **A ring never shrinks below its number of replicas**: a failed node then stays in the ring, and
//! is replaced in the same step in which another one joins. The suspicion may be wrong, and with
//! fewer members than replicas each key would be less safe, for ever, although no operator has
//! asked for that. If a ring is smaller from the start, nodes may still leave, down to one member,
//! because an operator asks for it; a node that has merely failed stays.
//!
//! A member that fails and recovers is taken back at once if that ends the change. It is also taken
//! back if some range has lost most of its replicas, since that range would stay unavailable until
//! it was copied. Otherwise its removal goes on, and it joins when it is out: each new view
//! restarts all fetches, so a member that keeps failing would hold up another's change for ever.
//!
//! # Force-removal
//!
//! If two of a range's three nodes have failed, the range waits: their disks have what was
//! acknowledged. If they will never come back, an operator can force-remove them. A
//! [`Report::Reform`] removes the failed nodes that the operator names from the replica sets of the
//! *old* ring, too. Then a majority of the survivors counts as a majority. **This gives up
//! linearizability.** An acknowledged write that only the lost nodes had is lost. And if a majority
//! of an old replica set is alive after all, and has not heard of that view, it goes on serving
//! gateways that have not heard of it either.

mod policy;
mod zones;

use super::place::{Ring, Span, is_majority};
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::BTreeSet;

/// The membership of one epoch: an old and a new ring, which are equal unless keys are moving.
///
/// Invariants: there is one view per epoch, and no lost node is in the new ring. The rings of a
/// stable view share their memory, so that [`is_stable`](View::is_stable), which runs for every
/// message, only compares pointers.
#[derive(Clone, Debug, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
#[serde(from = "Written")]
pub struct View {
    /// Sequence number of this view.
    pub epoch: u64,
    /// The ring whose replicas have all the data.
    pub old: Ring,
    /// The ring to which the data is moving.
    pub new: Ring,
    /// The force-removed members of the old ring, for which no operation waits.
    pub lost: BTreeSet<Id>,
    /// The coordinators, which decide the next view. A ring without coordinators keeps its view for
    /// ever.
    pub coordinators: Vec<Id>,
}

/// The serialized form of a view.
#[derive(Deserialize)]
struct Written {
    epoch: u64,
    old: Ring,
    new: Ring,
    lost: BTreeSet<Id>,
    coordinators: Vec<Id>,
}

/// Information that the coordinators get for choosing a ring's next view.
#[derive(Clone, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize, Deserialize)]
pub enum Report {
    /// A new replica has fetched all its token ranges.
    Stabilized {
        /// The epoch in which the replica fetched its data.
        epoch: u64,
    },
    /// A node outside the new ring asks to join.
    Join,
    /// A node asks to leave.
    Leave,
    /// A failure detector lists the nodes that it considers dead or departed. This is only a hint.
    Members {
        /// The nodes that seem dead or have left.
        gone: BTreeSet<Id>,
    },
    /// An operator force-removes failed nodes: see the [module](self).
    Reform {
        /// The epoch that the operator saw.
        epoch: u64,
        /// The nodes to remove. A node is removed only if the failure detector also reports it as
        /// failed.
        lost: BTreeSet<Id>,
    },
    /// A coordinator consents to force-removing failed nodes after its configured timeout. It takes
    /// effect when a majority of the coordinators consents.
    GiveUp {
        /// The coordinator's epoch.
        epoch: u64,
        /// The nodes to remove. An empty set withdraws the consent.
        lost: BTreeSet<Id>,
    },
    /// A node withdraws any earlier request to join or leave.
    Stay,
}

impl From<Written> for View {
    fn from(Written { epoch, old, new, lost, coordinators }: Written) -> Self {
        let new = if new == old { old.clone() } else { new };
        View { epoch, old, new, lost, coordinators }
    }
}

impl View {
    /// Creates a view of a single ring, without coordinators.
    pub fn stable(epoch: u64, ring: Ring) -> Self {
        View::joint(epoch, ring.clone(), ring)
    }

    /// Creates a view that moves from one ring to another, without coordinators.
    pub fn joint(epoch: u64, old: Ring, new: Ring) -> Self {
        View { epoch, old, new, lost: BTreeSet::new(), coordinators: Vec::new() }
    }

    /// Sets the coordinators, which decide the next view.
    pub fn decided_by(mut self, coordinators: Vec<Id>) -> Self {
        self.coordinators = coordinators;
        self
    }

    /// Tells whether the old and the new ring are the same, so that no keys are moving.
    pub fn is_stable(&self) -> bool {
        self.old == self.new && self.lost.is_empty()
    }

    /// Returns the members of both rings.
    pub fn members(&self) -> BTreeSet<Id> {
        self.old.tokens.values().chain(self.new.tokens.values()).copied().collect()
    }

    /// Returns a position's replicas in the old ring, without force-removed nodes.
    pub fn old_replicas(&self, position: u64) -> Vec<Id> {
        let mut replicas = self.old.replicas(position);
        replicas.retain(|id| !self.lost.contains(id));
        replicas
    }

    /// Returns a position's replicas in both rings.
    pub fn replicas(&self, position: u64) -> BTreeSet<Id> {
        let mut all: BTreeSet<_> = self.old_replicas(position).into_iter().collect();
        if !self.is_stable() {
            all.extend(self.new.replicas(position));
        }
        all
    }

    /// Tells whether a node is among a position's [`replicas`](Self::replicas). This runs for every
    /// request, so it builds no set.
    pub fn is_replica(&self, position: u64, id: Id) -> bool {
        self.old_replicas(position).contains(&id)
            || (!self.is_stable() && self.new.replicas(position).contains(&id))
    }

    /// Tells whether the nodes for which `has` holds are a quorum for a position: a majority of its
    /// old replica set *and* of its new one.
    pub fn is_quorum(&self, position: u64, has: impl Fn(Id) -> bool) -> bool {
        is_majority(&self.old_replicas(position), &has)
            && (self.is_stable() || is_majority(&self.new.replicas(position), &has))
    }

    /// Tells whether `id` has to fetch a position before it may vote on it: it joins the replica
    /// set, or the set changes its size. (With equal sizes, a new majority either includes a new
    /// replica, which has fetched everything, or is also an old majority. With unequal sizes it may
    /// be neither.) The survivors of a forced removal fetch too, since a write may be on only one.
    pub fn must_fetch(&self, position: u64, id: Id) -> bool {
        if self.is_stable() {
            return false;
        }
        let (old, new) = (self.old_replicas(position), self.new.replicas(position));
        let has_lost = || self.old.replicas(position) != old;
        new.contains(&id) && (!old.contains(&id) || old.len() != new.len() || has_lost())
    }

    /// Splits the hash space at every token of either ring, so that each range has fixed replica
    /// sets.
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

    /// Returns the last position of the token range that contains `position`.
    pub fn span_end(&self, position: u64) -> u64 {
        let next = |ring: &Ring| ring.tokens.range(position..).next().map(|(token, _)| *token);
        let ends = [next(&self.old), next(&self.new)].into_iter().flatten();
        ends.min().unwrap_or(u64::MAX)
    }

    /// Returns the token ranges that have no quorum without the nodes in `gone`.
    pub fn without_majority(&self, gone: &BTreeSet<Id>) -> Vec<Span> {
        let lives = |id: Id| !gone.contains(&id);
        let mut spans = self.spans();
        spans.retain(|span| !self.is_quorum(span.upto, lives));
        spans
    }

    /// Returns the token ranges that `id` has to fetch, merging adjacent ranges with the same
    /// replica sets.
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

    /// Returns the nodes that have to fetch data, and report that, before the view can be stable.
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
