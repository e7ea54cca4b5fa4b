//! What the chain's specification assumes of its views and terms.

use super::*;

/// # Axioms
impl State {
    /// Members have different positions. A view has at most one learner, which is not a member.
    pub fn views(&self) -> bool {
        self.all(|epoch: Epoch, node: Node, other: Node| {
            let collide = self.position[(epoch, node)] == self.position[(epoch, other)];
            let learns = self.learner[(epoch, node)];
            implies(self.is_member(epoch, node) && collide, node == other)
                && implies(learns && self.learner[(epoch, other)], node == other)
                && !(learns && self.is_member(epoch, node))
        })
    }

    /// All views of one state transfer have the same tail and the same learner.
    pub fn transfers(&self) -> bool {
        self.all(|old: Epoch, new: Epoch, node: Node| {
            let same_tail = self.is_tail(old, node) == self.is_tail(new, node);
            let continues = self.transfer[old] == self.transfer[new]
                && self.rule("one tail a transfer", same_tail)
                && self.learner[(old, node)] == self.learner[(new, node)];
            implies(old <= new, self.transfer[old] < self.transfer[new] || continues)
        })
    }

    /// Terms are ordered by epoch first. Term zero is not final, and the `watched` index is not
    /// zero.
    pub fn terms(&self) -> bool {
        let are_ordered = self.all(|old: Term, new: Term| {
            implies(old <= new, self.epoch_of[old] <= self.epoch_of[new])
        });
        self.watched > Index::ZERO && !self.is_final[Term::ZERO] && are_ordered
    }
}
