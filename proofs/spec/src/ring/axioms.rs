//! What the ring's specification assumes of its replica sets, views and ballots.

use super::*;

/// # Axioms
impl State {
    /// Two majorities of a replica set have one of its nodes in common.
    pub fn majorities_meet(&self, epoch: Epoch, one: Set, other: Set) -> bool {
        self.meet(self.old[epoch], one, other) && self.meet(self.new[epoch], one, other)
    }

    /// The old replicas of a view include a majority of themselves, so there is at least one.
    pub fn majorities_exist(&self, epoch: Epoch) -> bool {
        self.any(|members: Set| {
            self.majority[(self.old[epoch], members)]
                && self
                    .all(|node: Node| !self.contains[(members, node)] || self.is_old(epoch, node))
        })
    }

    /// If both replica sets have the same size, old replicas that form a majority of the new set
    /// also form a majority of the old set.
    pub fn equal_sizes(&self, epoch: Epoch) -> bool {
        !self.keeps_size(epoch)
            || self.all(|set: Set| {
                let are_old =
                    self.all(|node: Node| !self.contains[(set, node)] || self.is_old(epoch, node));
                let is_new_majority = self.majority[(self.new[epoch], set)];
                implies(is_new_majority && are_old, self.majority[(self.old[epoch], set)])
            })
    }

    /// A set that contains a majority of the old replicas still does after all other nodes are
    /// removed.
    pub fn outsiders_do_not_count(&self, epoch: Epoch, set: Set) -> bool {
        !self.majority[(self.old[epoch], set)]
            || self.any(|subset: Set| {
                self.majority[(self.old[epoch], subset)]
                    && self.all(|node: Node| {
                        let counts = self.contains[(set, node)] && self.is_old(epoch, node);
                        implies(self.contains[(subset, node)], counts)
                    })
            })
    }

    /// The first view is stable, and ballots are ordered by their epochs first.
    pub fn beginning(&self) -> bool {
        self.watched > Ballot::ZERO
            && self.epoch_of[Ballot::ZERO] == Epoch::ZERO
            && self.old[Epoch::ZERO] == self.new[Epoch::ZERO]
            && self.all(|low: Ballot, high: Ballot| {
                implies(low <= high, self.epoch_of[low] <= self.epoch_of[high])
            })
    }
}
