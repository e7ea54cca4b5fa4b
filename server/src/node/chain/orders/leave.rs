//! Handles an operator's request that a node leave or rejoin its chain.

use crate::node::chain::ChainProtocol;
use crate::node::context::{Context, Operate};
use crate::node::protocol::Role;
use crate::status::{NodeHealth, me};
use chainring_model::chain::Message;

/// Tells the node's replica to join its chain if `wanted` is true, and to leave it otherwise.
///
/// # Errors
/// When the chain's members are fixed, or too few would remain. That also withdraws an earlier
/// request, for which the member would stay without a lease.
pub(crate) fn order(node: &Context<ChainProtocol>, wanted: bool) -> Result<(), String> {
    let client = node.clients.first();
    let view = node.registry.with_role(Role::Replica).next().and_then(|actor| actor.view());
    let (view, replica) = (view.ok_or("the node's replica has not started")?, node.node.replica());
    if view.coordinators.is_empty() {
        return Err("this chain has no coordinators, so its members are fixed".to_string());
    }
    let least = view.enough(node.members.copies(node.node.chain)).max(1);
    if !wanted && view.chain.contains(&replica) && view.chain.len() <= least {
        client.send(replica, Message::Join);
        return Err(format!(
            "the chain would have fewer members than min-copies ({least}): add another node first"
        ));
    }
    client.send(replica, if wanted { Message::Join } else { Message::Leave });
    Ok(())
}

/// Adds a warning to `health` if the node was told to leave.
pub(crate) fn health(node: &Context<ChainProtocol>, health: &mut NodeHealth) {
    health.is_leaving = ChainProtocol::is_leaving(node);
    if health.is_leaving {
        let (me, id) = (me(), node.node.id);
        let view = node.registry.with_role(Role::Replica).next().and_then(|actor| actor.view());
        let advice = match view {
            Some(view) if view.chain.contains(&node.node.replica()) => {
                format!(", and is still a member: keep it running until `{me} leave {id}` succeeds")
            }
            Some(view) if view.coordinators.contains(&node.node.coordinator_actor()) => {
                format!(", and is still a coordinator: run `{me} leave {id}` to hand that role on")
            }
            _ => format!(": stop it and run `{me} forget {id}`"),
        };
        health.warnings.push(format!(
            "it was told to leave its chain{advice}, or bring it back with `{me} join --id {id}`"
        ));
    }
}
