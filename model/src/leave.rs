//! The steps of `chainring leave`, while other commands may change the same view.
//!
//! What the command has checked may no longer hold when it acts. So it takes one step for each view
//! that it reads, and ends only on a view that shows its result.
//!
//! - The coordinators decide which of several nodes may go. A node that they turn out to need is
//!   told to stay, so that a refused command leaves no request behind.
//! - A coordinator's role goes only to a member of the view that was read, and the change names
//!   that view's epoch. So a node that is outside one view, and has no role in it, gets none later.

/// What one view says of the node that is to leave.
#[derive(Clone, Copy, Debug)]
pub struct Seen {
    /// Its place among the replicas.
    pub place: Place,
    /// Whether it is a coordinator.
    pub is_coordinator: bool,
    /// Whether to hand its role on before it leaves, since the command may end before it has left.
    pub hands_over_first: bool,
}

/// A node's place among the replicas of a view.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Place {
    /// Too few members would remain without it.
    Needed,
    /// It is in the view, and may go.
    Spare,
    /// It is not in the view.
    Outside,
}

/// What the command does next.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub enum Step {
    /// Fail. This command has not told the node to leave, though an earlier one may have.
    Refuse,
    /// Tell the node to stay, and fail.
    Withdraw,
    /// Ask for one change of this view's coordinators, towards a set without the node.
    HandOver,
    /// Tell the node to leave and to stay outside.
    Tell,
    /// Report that the node may be stopped.
    Finish,
}

/// Chooses the next step. `has_told` says whether the command has told the node to leave.
pub fn next_step(seen: Seen, has_told: bool) -> Step {
    match (seen.place, has_told) {
        (Place::Needed, false) => Step::Refuse,
        (Place::Needed, true) => Step::Withdraw,
        (Place::Spare, false) if seen.is_coordinator && seen.hands_over_first => Step::HandOver,
        (Place::Outside, true) if seen.is_coordinator => Step::HandOver,
        (Place::Outside, true) => Step::Finish,
        (Place::Spare, _) | (Place::Outside, false) => Step::Tell,
    }
}

#[cfg(test)]
mod tests {
    use super::Step::{Finish, HandOver, Refuse, Tell, Withdraw};
    use super::*;

    #[test]
    fn each_view_has_its_step() {
        for (place, has_told, expected) in [
            (Place::Needed, false, [Refuse; 4]),
            (Place::Needed, true, [Withdraw; 4]),
            (Place::Spare, false, [Tell, Tell, Tell, HandOver]),
            (Place::Spare, true, [Tell; 4]),
            (Place::Outside, false, [Tell; 4]),
            (Place::Outside, true, [Finish, Finish, HandOver, HandOver]),
        ] {
            let roles = [(false, false), (false, true), (true, false), (true, true)];
            let steps = roles.map(|(is_coordinator, hands_over_first)| {
                next_step(Seen { place, is_coordinator, hands_over_first }, has_told)
            });
            assert_eq!(steps, expected, "{place:?}, {has_told}");
        }
    }
}
