//! Handles an operator's requests to force-remove members and to re-bootstrap a chain.

use crate::node::chain::ChainProtocol;
use crate::node::context::Context;
use crate::node::protocol::Role;
use chainring_model::chain::{Message, Report};
use chainring_model::coordinator;
use stateright::actor::Id;
use std::collections::BTreeSet;

/// Asks the chain's coordinators to force-remove the replicas in `named`, which are permanently
/// lost.
///
/// # Errors
/// When the epoch is not current, or the named replicas cannot be removed.
pub(crate) fn order(
    node: &Context<ChainProtocol>,
    epoch: u64,
    named: &[u32],
) -> Result<(), String> {
    let index = (node.node.chain as usize).saturating_sub(1);
    let client = node.own_client();
    let view = node.gateway_view(index).ok_or("the node's gateway has not started")?;
    if view.coordinators.is_empty() {
        return Err("this chain has no coordinators, so its members are fixed".to_string());
    }
    if epoch != view.epoch {
        return Err(format!(
            "the chain is at epoch {}, not {epoch}: check its status again before you remove a \
             node",
            view.epoch
        ));
    }
    let lost: BTreeSet<_> = named.iter().map(|id| Id::from(*id as usize)).collect();
    if let Some(non_member) = lost.iter().find(|id| !view.chain.contains(id)) {
        return Err(format!("{non_member} is not the replica of a member of the chain"));
    }
    if lost.is_empty() || view.chain.iter().all(|member| lost.contains(member)) {
        return Err("name the replicas to remove: at least one member of the chain, and not all"
            .to_string());
    }
    warn!(
        epoch,
        ?lost,
        "an operator is force-removing members: the chain continues with fewer copies than \
         min-copies"
    );
    let report = Report::Reform { epoch, lost };
    for coordinator in &view.coordinators {
        client.send(*coordinator, Message::Views(coordinator::Msg::Report(report.clone())));
    }
    Ok(())
}

/// Asks this node's replica to re-bootstrap the chain from its data. The replica checks the request
/// and forwards it to the coordinators, which check it again.
///
/// # Errors
/// When the epoch is not current, or the chain cannot be re-bootstrapped from this node.
pub(crate) fn rebootstrap(node: &Context<ChainProtocol>, epoch: u64) -> Result<(), String> {
    let client = node.own_client();
    let actor = node.registry.with_role(Role::Replica).next().ok_or("the node has no replica")?;
    let view = actor.view().ok_or("the node's replica has not started")?;
    let replica = node.node.replica();
    if view.coordinators.is_empty() {
        return Err("this chain has no coordinators, so its members are fixed".to_string());
    }
    if epoch != view.epoch {
        return Err(format!(
            "the newest epoch that this node knows is {}, not {epoch}: check the status again \
             before you remove a node",
            view.epoch
        ));
    }
    if view.chain.contains(&replica) || view.chain.len() != 1 {
        return Err(
            "a chain can be re-bootstrapped only if it has a single member, and only from another \
             node"
                .to_string(),
        );
    }
    let committed = actor.status().committed;
    warn!(
        epoch,
        committed,
        "an operator is re-bootstrapping the chain from this node's older data: writes that only \
         the lost member had are lost"
    );
    client.send(replica, Message::Rebootstrap(epoch));
    Ok(())
}
