//! Defines a ring model's bounds, which messages it delivers immediately, and which nodes are
//! symmetric.

use crate::checker::checked::ActionOf;
use crate::ring::config::{Config, CrashTargets};
use crate::ring::world::access::{AnyActor, SystemOf, pending, state_of};
use crate::ring::world::{Access, EPOCH};
use chainring_model::coordinator;
use chainring_model::ring::{ActorState, Message, Phase, Report, Timer};
use stateright::actor::{ActorModelAction, Id};
use std::collections::BTreeMap;

impl Config {
    /// Returns the groups of interchangeable nodes, for symmetry reduction. Nodes are
    /// interchangeable if they belong to the same rings and never join a ring, and no gateway asks
    /// them first. There are no groups unless every ring stores the key on all its members.
    pub(in crate::ring) fn symmetric_nodes(&self) -> Vec<Vec<usize>> {
        let rings: Vec<&Vec<usize>> = [&self.ring]
            .into_iter()
            .chain(self.plan.iter().flat_map(|(old, new)| [old, new]))
            .collect();
        let is_everywhere = self.ring.len() <= usize::from(self.replicas);
        let is_even = rings.iter().all(|ring| ring.len() == self.ring.len());
        // Repairs, initial messages, key listings and whole-node crashes all break node symmetry.
        let is_repaired = self.repairs.is_some() || self.late.is_some();
        let is_told = is_repaired || self.clients.iter().any(|client| client.lists);
        let is_whole = self.mortal == CrashTargets::Whole;
        if self.coordinators > 0 || !is_everywhere || !is_even || is_told || is_whole {
            return Vec::new();
        }
        let mut groups: BTreeMap<Vec<bool>, Vec<usize>> = BTreeMap::new();
        let asked_first = self.asked_first();
        for node in self.ring.iter().filter(|it| self.ring.len() <= 3 && !asked_first.contains(it))
        {
            // Exclude a node that leaves the ring and later rejoins.
            let signature = rings.iter().map(|ring| ring.contains(node)).collect::<Vec<_>>();
            let returns = signature.windows(2).any(|pair| pair == [false, true]);
            if !returns || self.plan.is_empty() {
                groups.entry(signature).or_default().push(*node);
            }
        }
        groups.into_values().filter(|group| group.len() > 1).collect()
    }

    /// Returns whether an action is within the model. The following are excluded:
    ///
    /// - nodes and gateways polling for views, since no announcement is lost permanently;
    /// - `Forget` at a gateway that has nothing to forget;
    /// - views beyond the model's limit, and second ballots of coordinators, which only a crash or
    ///   a lost message would need.
    pub(in crate::ring) fn is_in_scope<A: AnyActor>(
        &self,
        system: &SystemOf<A>,
        action: &ActionOf<A>,
    ) -> bool {
        let open = |id: &Id| match state_of(system, *id) {
            ActorState::Coordinator(state) => state.decided.epoch < EPOCH + self.views,
            _ => true,
        };
        match action {
            ActorModelAction::Timeout(_, Timer::Follow) => false,
            ActorModelAction::Timeout(id, Timer::Forget) => {
                let ActorState::Gateway(state) = state_of(system, *id) else { return false };
                !state.kept.is_empty() || !state.late.is_empty()
            }
            ActorModelAction::Timeout(id, Timer::Views(_)) => {
                let ActorState::Coordinator(state) = state_of(system, *id) else {
                    return false;
                };
                open(id) && state.proposal.is_none() && state.promised.is_none()
            }
            ActorModelAction::Deliver { dst, msg, .. } => match A::message(msg) {
                Message::Views(coordinator::Msg::Report(Report::Reform { .. }))
                    if self.removes_during_move =>
                {
                    let nodes = system.nodes();
                    open(dst)
                        && nodes
                            .iter()
                            .any(|node| !node.view.old.has(node.id) && !node.registers.is_empty())
                }
                Message::Views(coordinator::Msg::Report(_)) => open(dst),
                _ => true,
            },
            _ => true,
        }
    }
}

/// Returns whether a message passes between a client and its gateway, inside one process.
pub(in crate::ring) fn is_local(msg: &Message) -> bool {
    matches!(
        msg,
        Message::Opened(_) | Message::Invoke(_) | Message::InvokeKeys(_) | Message::Return(_)
    )
}

/// Returns whether no gateway has begun a ballot beyond this round.
pub(in crate::ring) fn is_within(system: &impl Access, rounds: u64) -> bool {
    pending(system).all(|(_, pending)| match &pending.phase {
        Phase::Preparing { ballot, .. } => ballot.round() <= rounds,
        Phase::Reading { .. } | Phase::Accepting { .. } | Phase::Waiting => true,
    })
}
