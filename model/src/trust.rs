//! When a node may use a chain that an operator has forced to continue from older data.
//!
//! A chain's rows say which keys it has. After `recover` or a re-bootstrap they may claim keys that
//! have moved away since, and writes of those keys would be lost once the chain finds out. So a
//! node that sees such a view sends the chain no command until all chains have reported their maps,
//! and the chain has the newest. It also gives no client a reply to a command that was sent before
//! that view.
//!
//! Each node decides that for itself from the views that it sees, so it needs no majority.

use crate::chain::View;
use crate::coordinator::{RECOVERY_GAP, View as _};
use serde::{Deserialize, Serialize};

/// What one node knows of one chain. The node saves it.
#[derive(Clone, Debug, Deserialize, Eq, Hash, PartialEq, Serialize)]
pub struct Trust {
    /// The last view that the node has seen.
    view: View,
    /// How many of the views may have taken the chain back.
    setbacks: u64,
    /// For how many of those the chain's map is known to be right.
    confirmed: u64,
}

impl Trust {
    /// Trusts a chain in this view.
    pub fn new(view: View) -> Self {
        Trust { view, setbacks: 0, confirmed: 0 }
    }

    /// Takes the view that the node's gateway has now.
    pub fn see(&mut self, view: &View) {
        if view.epoch == self.view.epoch {
            return;
        }
        if self.view.abandons(view) || self.may_have_missed_setback(view) {
            self.setbacks += 1;
        }
        self.view.clone_from(view);
    }

    /// Returns whether the epochs that lead to this view leave room for a recovery or a
    /// re-bootstrap.
    fn may_have_missed_setback(&self, view: &View) -> bool {
        let epochs = view.epoch.saturating_sub(self.view.epoch);
        // A recovery may skip from an older view than this node's.
        let is_recovery = epochs >= RECOVERY_GAP / 2;
        // A chain shrinks to one member, is re-bootstrapped, and gains one member in each view. All
        // views after a re-bootstrap have a cap on `min-copies`.
        let fewest = view.chain.len() + usize::from(self.view.chain.len() > 1);
        is_recovery || view.allowed.is_some() && epochs >= fewest.max(2) as u64
    }

    /// Returns the number to pass to [`confirm`](Self::confirm), before the chains are asked.
    pub fn setbacks(&self) -> u64 {
        self.setbacks
    }

    /// Returns a ticket if a command may be sent. Its reply counts only if the ticket is the same
    /// then.
    pub fn ticket(&self) -> Option<u64> {
        (self.confirmed == self.setbacks).then_some(self.setbacks)
    }

    /// Takes the number of this chain's map, and those of all chains. `None` stands for a chain
    /// that has not answered.
    pub fn confirm(&mut self, setbacks: u64, own: u32, all: &[Option<u32>]) {
        if all.iter().all(|other| other.is_some_and(|other| other <= own)) {
            self.confirmed = setbacks;
        }
    }

    /// Uses the chain without waiting for the others, on an operator's order.
    pub fn accept_loss(&mut self) {
        self.confirmed = self.setbacks;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(epoch: u64, members: &[usize], allowed: Option<u32>) -> View {
        View { allowed, ..View::new(epoch, members.iter().map(|id| (*id).into()).collect()) }
    }

    #[test]
    fn only_a_recovery_and_a_rebootstrap_end_the_trust() {
        for (members, next, is_trusted) in [
            (&[1][..], view(6, &[2], None), true),
            (&[1], view(6, &[1], Some(1)), true),
            (&[1], view(1, &[2], None), true),
            (&[1], view(4 + RECOVERY_GAP / 2, &[1], None), true),
            (&[1], view(5 + RECOVERY_GAP / 2, &[1], None), false),
            (&[1], view(6, &[2], Some(0)), false),
            (&[1], view(7, &[2, 1], Some(2)), false),
            (&[1], view(7, &[1, 2, 3], Some(3)), true),
            (&[1, 2], view(7, &[2], Some(0)), false),
            (&[1, 2], view(7, &[2, 3], Some(2)), true),
            (&[1, 2], view(8, &[2, 3], Some(2)), false),
        ] {
            let mut trust = Trust::new(view(5, members, None));
            trust.see(&next);
            assert_eq!(trust.ticket(), is_trusted.then_some(0), "{next:?}");
            trust.accept_loss();
            trust.see(&next);
            assert_eq!(trust.ticket(), Some(u64::from(!is_trusted)), "{next:?}");
        }
    }

    #[test]
    fn only_all_chains_answers_after_a_recovery_confirm_it_and_none_may_be_newer() {
        let mut trust = Trust::new(view(1, &[1], None));
        let before = trust.setbacks();
        trust.see(&view(1 + RECOVERY_GAP, &[1], None));
        trust.confirm(before, 3, &[Some(3), Some(2)]);
        assert_eq!(trust.ticket(), None);
        for (other, ticket) in [(None, None), (Some(4), None), (Some(2), Some(1))] {
            trust.confirm(trust.setbacks(), 3, &[Some(3), other]);
            assert_eq!(trust.ticket(), ticket);
        }
    }
}
