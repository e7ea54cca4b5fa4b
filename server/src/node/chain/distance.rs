//! Keeps a node out of its chain while it is too far from the coordinators to hold a lease.
//!
//! A lease is timed from its heartbeat, so grants that take longer than it are of no use. The
//! heartbeats still arrive steadily, and nobody suspects such a member. As the tail it would leave
//! all reads of dirty keys unanswered. So its node withholds its heartbeats and its requests to
//! join, which to the protocol is the same as their loss.

use super::ChainProtocol;
use crate::node::context::{Context, Operate};
use crate::node::protocol::Role;
use crate::status::NodeHealth;
use chainring_model::shaping::Network;
use stateright::actor::Id;
use std::sync::atomic::Ordering::Relaxed;

/// What the log and `status` say of such a node.
const TOO_FAR: &str = "stays out of its chain, because its round trips to the coordinators take \
    longer than the timeout `lease`: mend its network, or raise that timeout";

/// How another node answers.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Answers {
    InTime,
    Late,
    Never,
}

/// Decides whether the node withholds its heartbeats, and logs when that changes.
pub(super) fn check(node: &Context<ChainProtocol>) {
    let was_distant = node.activity.is_distant.load(Relaxed);
    let is_distant = is_distant(node, was_distant).unwrap_or(false);
    node.activity.is_distant.store(is_distant, Relaxed);
    match (was_distant, is_distant) {
        (false, true) => warn!("this node {TOO_FAR}"),
        (true, false) => info!("this node no longer stays out of its chain for its round trips"),
        _ => {}
    }
}

/// Adds a warning to `health` if the node stays out.
pub(super) fn health(node: &Context<ChainProtocol>, health: &mut NodeHealth) {
    if node.activity.is_distant.load(Relaxed) {
        health.warnings.push(format!("it {TOO_FAR}"));
    }
}

fn is_distant(node: &Context<ChainProtocol>, was_distant: bool) -> Option<bool> {
    let replica = node.registry.with_role(Role::Replica).next()?;
    if replica.status().lease {
        return Some(false);
    }
    // A replica without heartbeats may miss a view, but the gateway keeps asking.
    let view = node.newest_view(node.node.chain)?;
    let (mut members, least) = ChainProtocol::members_to_keep(node, &view);
    // Long commands and large transfers delay answers too, but they end by themselves.
    if !was_distant && node.activity.grace(&|busy| members.contains(&busy)).is_some() {
        return Some(false);
    }
    let lease = node.with_roster(|cluster| cluster.timeouts.views().lease);
    // The margin keeps a node from leaving and returning all the time.
    let longest = if was_distant { lease * 3 / 4 } else { lease };
    let answers = |actor: &Id| match node.round_trips.lasting(*actor) {
        _ if node.round_trips.share_node(replica.config.id, *actor) => Answers::InTime,
        Some(round_trip) if round_trip > longest => Answers::Late,
        Some(_) => Answers::InTime,
        None => Answers::Never,
    };
    let suspects = ChainProtocol::gone(node);
    members.retain(|member| !suspects.contains(member));
    let coordinators = Vec::from_iter(view.coordinators.iter().map(answers));
    Some(stays_out(&coordinators, &Vec::from_iter(members.iter().map(answers)), least))
}

/// Returns whether only late grants could make a majority, and the chain can do without this node.
///
/// Only the members count that are far from this node too, since the near ones share its fate. One
/// is too few even if `least` allows that, since the fault may as well be at that member's end.
fn stays_out(coordinators: &[Answers], members: &[Answers], least: usize) -> bool {
    let count = |nodes: &[Answers], wanted| nodes.iter().filter(|it| **it == wanted).count();
    let in_time = count(coordinators, Answers::InTime);
    let answering = in_time + count(coordinators, Answers::Late);
    in_time * 2 <= coordinators.len()
        && answering * 2 > coordinators.len()
        && count(members, Answers::Late) >= least.max(2)
}

#[cfg(test)]
mod tests {
    use super::Answers::{InTime, Late, Never};
    use super::*;

    #[test]
    fn a_node_stays_out_only_if_it_can_get_no_lease_and_enough_others_remain() {
        let alone = &[InTime, Late, Late][..];
        for (coordinators, members, least, expected) in [
            (alone, alone, 2, true),
            (alone, &[Late, Late], 2, true),
            (&[Late], alone, 1, true),
            (alone, alone, 3, false),
            (&[InTime, InTime, Late], &[InTime, Late, Late, Late], 2, false),
            (&[Late, Never, Never], alone, 2, false),
            (&[InTime, Late, Never], &[InTime, Late, Never], 2, false),
            (&[Late], &[InTime, InTime, Late], 1, false),
            (&[], alone, 1, false),
        ] {
            let found = stays_out(coordinators, members, least);
            assert_eq!(found, expected, "{coordinators:?}, {members:?}, {least}");
        }
    }
}
