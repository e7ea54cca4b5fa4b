//! Rystsov, "CASPaxos", arXiv 1802.07000, appendix A: of any two chosen values, one derives from
//! the other.

use super::{content_verdicts, contents, newest_view};
use crate::claim::Claim;
use crate::ring::world::Access;
use crate::ring::world::access::AnyModel;
use chainring_model::ring::Ballot;
use chainring_model::ring::place::position;
use stateright::Property;
use std::collections::{BTreeMap, BTreeSet};

/// Checks that once a register value is chosen, the values of all higher ballots derive from it.
pub fn one_lineage<W: AnyModel, const RECENT: usize>() -> Property<W> {
    Claim::OneLineage
        .always(|_, state: &W::State| content_verdicts(&state.system, RECENT).one_lineage)
}

/// Returns whether each register value that a quorum has voted for is equal to, or an ancestor of,
/// every value with a higher ballot.
pub fn is_one_lineage(system: &impl Access, recent: usize) -> bool {
    let nodes = system.nodes();
    let Some(view) = newest_view(&nodes) else { return true };
    let keys: BTreeSet<_> = nodes.iter().flat_map(|node| node.registers.keys()).collect();
    let mut chosen = BTreeMap::new();
    for key in keys {
        for node in &nodes {
            let register = node.register(key);
            let ballot = register.accepted;
            let is_held = |id| {
                let of_this = nodes.iter().find(|node| node.id == id);
                of_this.is_some_and(|node| {
                    let register = node.register(key);
                    register.accepted == ballot && register.voted && !node.fetching
                })
            };
            if ballot > Ballot::default() && view.is_quorum(position(key), is_held) {
                chosen.insert((key.clone(), ballot), register.content);
            }
        }
    }
    contents(system, &nodes, |key, ballot, content| {
        let below = chosen.range((key.clone(), Ballot::default())..(key.clone(), ballot));
        below.map(|(_, chosen)| chosen).all(|chosen| {
            let last = chosen.recent.last().map(|(id, _)| id);
            content == chosen
                || (content.version > chosen.version
                    && (content.version - chosen.version >= recent as u64
                        || last.is_none_or(|last| content.outcome(last).is_some())))
        })
    })
}
