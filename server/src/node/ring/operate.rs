//! The ring's implementation of [`Operate`].

use super::repair::{catch_up, detector, rewrites};
use super::{requests, status};
use crate::config::OnQuorumLoss;
use crate::node::context::{Context, Harm, Operate};
use crate::node::protocol::Role;
use crate::node::ring::RingProtocol;
use crate::resp::{Executor, Lines, MembershipRequest, Unready};
use crate::status::{NodeHealth, me};
use chainring_commands::Level;
use chainring_model::coordinator;
use chainring_model::internal::metadata::least_of_ring;
use chainring_model::ring::msg::Belong;
use chainring_model::ring::place::is_majority;
use chainring_model::ring::{Message, Report, View};
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::JoinSet;

impl Operate for RingProtocol {
    const SPREAD_ADVICE: &'static str = "give it nodes in as many zones as a key has replicas, \
        and below feature level 4 restart its coordinators";

    fn harm(_: &Context<Self>, view: &Self::View, lost: &BTreeSet<Id>) -> Option<Harm> {
        let is_served =
            |token: &u64| is_majority(&view.old.replicas(*token), |id| !lost.contains(&id));
        (!view.old.tokens.keys().all(is_served)).then_some(Harm::Loses)
    }

    fn executor(node: &Arc<Context<Self>>, tasks: &mut JoinSet<()>) -> Option<Executor> {
        Some(requests::start(node, tasks))
    }

    fn unready(node: &Context<Self>) -> Option<Unready> {
        let replica = node.registry.with_role(Role::Replica).next()?;
        let members = replica.with_view(|view| view.members()).unwrap_or_default();
        if !members.contains(&replica.config.id) {
            return Some(Unready::OutsideRing);
        } else if replica.status().left > 0 {
            return Some(Unready::Fetching);
        }
        let answering = node.answering()?;
        let holders = replica.with_view(|view| view.old.members())?;
        (!is_majority(&Vec::from_iter(holders), |id| answering.contains(&id)))
            .then_some(Unready::WithoutMajority)
    }

    fn is_leaving(node: &Context<Self>) -> bool {
        node.registry.with_role(Role::Replica).any(|it| it.status().is_leaving)
    }

    fn members_to_keep(_: &Context<Self>, view: &View) -> (Vec<Id>, usize) {
        let members = Vec::from_iter(view.new.members());
        let least = least_of_ring(members.len(), view.old.replicas.into(), view.can_spare_one());
        (members, least)
    }

    fn take_given_up(node: &Context<Self>) -> BTreeSet<Id> {
        let mut given_up = BTreeSet::new();
        for replica in node.registry.with_role(Role::Replica) {
            replica.update(|status| given_up.append(&mut status.given_up));
        }
        // A ring that reforms gives nodes up without an operator.
        if node.with_roster(|cluster| cluster.ring.on_quorum_loss == OnQuorumLoss::Reform) {
            given_up.clear();
        }
        given_up
    }

    fn health(node: &Context<Self>, health: &mut NodeHealth) {
        health.problems.extend(catch_up::problem(node));
    }

    fn gone(node: &Context<Self>) -> BTreeSet<Id> {
        let members = node.registry.with_role(Role::Member);
        members.flat_map(|member| member.status().gone).collect()
    }

    fn owners(node: &Context<Self>, positions: u64) -> Vec<Id> {
        let Some(view) = node.gateway_view(0) else { return Vec::new() };
        let owner = |at: u64| view.old.replicas(at * (u64::MAX / positions)).first().copied();
        (0..positions).filter_map(owner).collect()
    }

    fn order(node: &Context<Self>, order: MembershipRequest) -> Result<(), String> {
        let client = node.clients.first();
        let view = node.gateway_view(0);
        let view = view.ok_or("the node's gateway has not started")?;
        if view.coordinators.is_empty() {
            return Err("this ring has no coordinators, so its members are fixed".to_string());
        }
        let report = match order {
            MembershipRequest::BeginAnew(_) => {
                return Err(format!(
                    "a ring cannot be re-bootstrapped; remove failed nodes with `{} force-remove \
                     --all`",
                    me()
                ));
            }
            // Refuse to leave a ring that is too small, unless the node is already leaving: a
            // repeated request must succeed.
            MembershipRequest::Belong(false)
                if [&view.old, &view.new].iter().all(|ring| ring.has(node.node.replica()))
                    && !view.can_spare_one() =>
            {
                return Err(cannot_spare(&view));
            }
            MembershipRequest::Belong(wanted) => {
                client.send(node.node.replica(), Message::Belong(Belong { wanted }));
                return Ok(());
            }
            MembershipRequest::Reform(epoch, _) if epoch != view.epoch => {
                return Err(format!(
                    "the ring is at epoch {}, not {epoch}: check its status again before you \
                     remove a node",
                    view.epoch
                ));
            }
            MembershipRequest::Reform(epoch, named) if named.is_empty() => {
                Report::Reform { epoch, lost: view.old.members() }
            }
            MembershipRequest::Reform(epoch, named) => {
                let lost: BTreeSet<_> = named.iter().map(|id| Id::from(*id as usize)).collect();
                if let Some(non_member) = lost.difference(&view.old.members()).next() {
                    return Err(format!("{non_member} is not the replica of a member of the ring"));
                }
                Report::Reform { epoch, lost }
            }
        };
        for coordinator in &view.coordinators {
            client.send(*coordinator, Message::Views(coordinator::Msg::Report(report.clone())));
        }
        Ok(())
    }

    fn info(node: &Context<Self>) -> Lines {
        status::lines(node)
    }

    fn status(node: &Context<Self>) -> String {
        status::status(node)
    }

    fn prepare_stop(node: &Context<Self>) {
        node.clients.first().send(node.node.replica(), Message::Stopping);
    }

    async fn run_background(node: Arc<Context<Self>>) {
        let rewrites = rewrites::run_background(Arc::clone(&node));
        let members = detector::tell_members(&node);
        tokio::join!(tell_level(&node), rewrites, members, catch_up::run(&node));
    }
}

/// Tells the node's replica and gateway the feature level in use, once it allows groups.
async fn tell_level(node: &Context<RingProtocol>) {
    let is_told = |role| matches!(role, Role::Replica | Role::Gateway);
    node.tell_level(Level::groups_keys, is_told, Message::Level).await;
}

/// Explains to the operator why the ring is too small for a node to leave.
fn cannot_spare(view: &View) -> String {
    let (members, replicas) = (view.old.members().len(), view.old.replicas);
    if members == 1 {
        return "this is the only node of the ring, so it cannot leave".to_string();
    }
    format!(
        "a ring of {members} nodes that keeps {replicas} copies of each key cannot shrink: add \
         another node first (`{me} join`, and start it), wait until `{me} status` shows it as a \
         member, and run `leave` again",
        me = me()
    )
}
