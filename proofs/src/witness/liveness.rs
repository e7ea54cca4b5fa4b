//! The rollback detector's liveness properties and fairness assumptions: see
//! [`liveness`](crate::checker::liveness).
//!
//! The property *every older copy is found out* is pending while a running node has lost records
//! that a peer has seen, and has not yet detected the loss.
//!
//! The property *every witness knows every disk* is pending while the first node runs and a peer
//! has not saved the current position of that node's disk. A node that has detected its rollback
//! stops reporting.
//!
//! A query that a node sent before a restart never arrives after a query sent since the restart,
//! because the transport drops such datagrams. Otherwise a peer could learn of the lost records
//! after it has answered the node's last query.

use super::setup::Setup;
use super::world::{Node, PeerHistory, State, Timer, WitnessModel, first, seen_by_others};
use crate::checker::entry::{Entry, Steps};
use crate::checker::liveness::{Deed, DeedOf, Fair};
use crate::checker::reduce::Pruning;
use crate::claim::Claim;
use chainring_model::Without;
use chainring_model::witness::Verdict;

impl Setup {
    /// Builds the liveness model, with its fairness assumptions and properties.
    pub fn fair(&self, mechanisms: Without) -> (WitnessModel, Fair<Node, PeerHistory>) {
        let model = self.model(mechanisms, Pruning::Senders);
        let fair = Fair::new(|_: &State, deed: &DeedOf<Node>| match deed {
            Deed::Fires(_, Timer::Witness(_)) | Deed::Recovers(_) | Deed::Syncs(_) => true,
            Deed::Fires(..) | Deed::Arrives(_) | Deed::Crashes(..) => false,
        });
        let fair = fair.claim(Claim::OlderCopiesFound, |state: &State| {
            first(state).is_some_and(|node| {
                !matches!(node.witness.verdict, Verdict::WentBack { .. })
                    && node.disk.lacks(&seen_by_others(&state.system))
            })
        });
        let fair = fair.claim(Claim::DisksTold, |state: &State| {
            first(state).is_some_and(|node| {
                let seen = seen_by_others(&state.system);
                let are_told = seen.len() + 1 == state.system.actor_states.len()
                    && seen.iter().all(|mark| *mark == node.disk.memory.own.mark());
                !matches!(node.witness.verdict, Verdict::WentBack { .. }) && !are_told
            })
        });
        (model, fair)
    }
}

/// Returns the rollback detector's liveness models.
pub fn models() -> Vec<Entry<Setup>> {
    let setup = Setup { impatient: true, linked: true, ..Setup::new(2, []) };
    let about = "a node starts with a rolled-back disk while the peer that has seen more is silent";
    let again = Setup { again: true, ..setup.clone() };
    let joined = Setup { joined: true, ..setup.clone() };
    vec![
        Entry { steps: Steps::Fair, ..Entry::new("ends-disks", about, setup) },
        Entry {
            steps: Steps::Fair,
            ..Entry::new("ends-disks-again", "a rolled-back node restarts once more", again)
        },
        Entry {
            steps: Steps::Fair,
            ..Entry::new("ends-disks-joined", "a rolled-back node's peer joined later", joined)
        },
    ]
}
