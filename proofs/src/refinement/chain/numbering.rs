//! The elements of the specification's sorts that stand for the values in one call.

use crate::refinement::{Broken, Ranks, Steps};
use chainring_model::chain::{self, View};
use chainring_spec::chain::{Entry, Epoch, Index, Node, Position, State, Term, Transfer};
use chainring_spec::logic::Scope;
use stateright::actor::Id;

// A step compares entries only at one index, so three elements are enough for any log.
/// The entry that the log had at an index before the call.
pub(super) const KEPT: Entry = Entry(0);
/// The entry that the call appends or receives, if the log had another one or none.
pub(super) const NEW: Entry = Entry(1);
/// Any other entry. No step logs or sends it.
pub(super) const UNKNOWN: Entry = Entry(2);

/// Maximum number of nodes or indexes in one call, since a sort has at most 255 elements.
const MAX_VALUES: usize = 250;

/// The values that one call mentions.
pub(super) struct Numbering {
    nodes: Ranks<Id>,
    pub epochs: Ranks<u64>,
    pub transfers: Ranks<u64>,
    pub terms: Ranks<Option<chain::Term>>,
    pub indexes: Ranks<u64>,
}

/// Returns the epoch in which a view's transfer began. A view without a learner has its own.
pub(super) fn transfer_of(view: &View) -> u64 {
    view.learner.map_or(view.epoch, |(_, since)| since)
}

impl Numbering {
    /// Numbers the values, and returns a state with its constants set. Nothing is known of the
    /// other epochs, so they have no members.
    pub fn new(
        views: [&View; 2],
        terms: [Option<chain::Term>; 2],
        mut indexes: Vec<u64>,
        steps: &Steps,
    ) -> Result<(Self, State), Broken> {
        let [old, new] = views;
        indexes.push(u64::MAX);
        let members = old.chain.iter().chain(&new.chain).copied();
        let this = Numbering {
            nodes: Ranks::new(members.chain(old.learner()).chain(new.learner())),
            epochs: Ranks::new([old.epoch, old.epoch.saturating_add(1), new.epoch]),
            transfers: Ranks::new(views.map(transfer_of)),
            terms: Ranks::new([None, terms[0], terms[1]]),
            indexes: Ranks::with_gaps(indexes),
        };
        let size = (old.chain.len() + new.chain.len()).max(this.indexes.values().len());
        steps.need("a call mentions at most 250 nodes or indexes", size <= MAX_VALUES)?;
        let (nodes, outside) = (this.nodes.size() + 1, Position(u8::MAX - 1));
        let scope = Scope::default()
            .with::<Node>(nodes)
            .with::<Position>(u8::MAX)
            .with::<Entry>(3)
            .with::<Epoch>(this.epochs.size())
            .with::<Transfer>(this.transfers.size())
            .with::<Term>(this.terms.size())
            .with::<Index>(this.indexes.size());
        let mut state = State::new(scope);
        for epoch in (0..this.epochs.size()).map(Epoch) {
            (0..nodes).for_each(|node| state.position[(epoch, Node(node))] = outside);
        }
        for view in views {
            let epoch: Epoch = this.epochs.of(&view.epoch);
            for (position, id) in (0..).map(Position).zip(&view.chain) {
                (state.position[(epoch, this.node(*id))], state.end[epoch]) = (position, position);
            }
            if let Some(learner) = view.learner() {
                state.learner[(epoch, this.node(learner))] = true;
            }
            state.transfer[epoch] = this.transfers.of(&transfer_of(view));
        }
        for term in terms.into_iter().flatten() {
            let element: Term = this.terms.of(&Some(term));
            state.epoch_of[element] = this.epochs.of(&term.epoch);
            state.is_final[element] = term.boot == u32::MAX;
        }
        Ok((this, state))
    }

    /// Returns the element for a node. All nodes outside the views share one.
    pub fn node(&self, id: Id) -> Node {
        self.nodes.find(&id).unwrap_or(Node(self.nodes.size()))
    }

    /// Returns the element for an index. All indexes between two numbered ones share an element,
    /// because no step can tell them apart. So a long log needs no larger state.
    pub fn index(&self, index: u64) -> Index {
        Index(self.indexes.values().partition_point(|value| *value <= index) as u8 - 1)
    }
}
