//! Reachability checks, which show that the invariants do not hold vacuously.

use super::world::{NodeState, State, WitnessModel, first, seen_by_others, serves};
use chainring_model::witness::Verdict;
use stateright::Property;

/// A reachability goal: a condition that some run of a model must reach.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Reached {
    /// A node with a rolled-back disk is barred from serving.
    Refused,
    /// A node serves from a restored disk, because the disk has every record that peers had seen.
    Harmless,
    /// A node serves from a rolled-back disk, because the peer that saw the lost records does not
    /// respond. This is a documented limitation.
    Unseen,
}

impl Reached {
    /// Returns the property's name in output and documentation.
    pub fn name(self) -> &'static str {
        match self {
            Reached::Refused => "an older copy is refused",
            Reached::Harmless => "a copy that lacks nothing serves",
            Reached::Unseen => "an older copy serves while its witness is silent",
        }
    }

    /// Builds the `sometimes` property for this reachability goal.
    pub fn property(self) -> Property<WitnessModel> {
        let holds: fn(&WitnessModel, &State) -> bool = match self {
            Reached::Refused => |_, state| {
                let is_refused =
                    |node: &NodeState| matches!(node.witness.verdict, Verdict::WentBack { .. });
                state.system.up().any(|(_, node)| is_refused(node))
            },
            Reached::Harmless => {
                |_, state| state.system.up().any(|(_, node)| node.disk.went_back && serves(node))
            }
            Reached::Unseen => |_, state| {
                let seen = seen_by_others(&state.system);
                first(state).is_some_and(|node| serves(node) && node.disk.lacks(&seen))
            },
        };
        Property::sometimes(self.name(), holds)
    }
}
