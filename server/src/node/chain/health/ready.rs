//! Decides whether a node of a chain is ready for clients.

use crate::node::chain::ChainProtocol;
use crate::node::context::Context;
use crate::node::protocol::Role;
use crate::resp::Unready;

/// Returns what keeps the node from serving every command.
pub(crate) fn unready(node: &Context<ChainProtocol>) -> Option<Unready> {
    let replica = node.registry.with_role(Role::Replica).next()?;
    let Some(view) = replica.view() else { return Some(Unready::Outside) };
    let status = replica.status();
    let own = replica.config.id;
    if view.learner() == Some(own) {
        return Some(Unready::Copying);
    } else if !view.chain.contains(&own) {
        return Some(if status.is_leaving { Unready::Left } else { Unready::Outside });
    }
    // A long command delays all members alike, so clients gain nothing by leaving.
    if node.activity.grace(&|id| view.chain.contains(&id)).is_some() {
        return None;
    }
    if !status.lease && !view.coordinators.is_empty() {
        return Some(Unready::WithoutLease);
    }
    let answering = node.answering();
    let answers = |id: &_| answering.as_ref().is_none_or(|all| all.contains(id));
    let needed = match view.coordinators.is_empty() {
        true => view.chain.len(),
        false => view.enough(node.members.copies(node.node.chain)),
    };
    let has_members = view.chain.iter().filter(|id| answers(id)).count() >= needed;
    let reaches_head = node.level.in_use().handles_partial_failures()
        || view.head().is_some_and(|head| answers(&head));
    (!has_members || !reaches_head).then_some(Unready::WithoutMembers)
}
