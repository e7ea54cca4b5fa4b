//! The chain's implementation of [`Operate`].

use super::health::{import, ready, status, warnings};
use super::orders::{handover, leave, reform};
use super::{audit, distance, requests};
use crate::node::chain::ChainProtocol;
use crate::node::context::{AuditLink, Context, Harm, Operate};
use crate::node::protocol::Role;
use crate::node::shaper::Heartbeats;
use crate::resp::{Executor, Lines, MembershipRequest, Unready};
use crate::status::NodeHealth;
use chainring_commands::Level;
use chainring_model::chain::{Message, View};
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::JoinSet;

impl Operate for ChainProtocol {
    const SPREAD_ADVICE: &'static str = "add a member in another zone with `chainring join --zone`";

    fn harm(node: &Context<Self>, view: &View, lost: &BTreeSet<Id>) -> Option<Harm> {
        let left = view.chain.iter().filter(|id| !lost.contains(id)).count();
        let copies = node.members.copies(node.node.chain);
        let harm = if left == 0 { Harm::Loses } else { Harm::Stops };
        (left < view.chain.len() && left < copies).then_some(harm)
    }

    fn executor(node: &Arc<Context<Self>>, tasks: &mut JoinSet<()>) -> Option<Executor> {
        Some(requests::start(node, tasks))
    }

    fn unready(node: &Context<Self>) -> Option<Unready> {
        ready::unready(node)
    }

    fn is_leaving(node: &Context<Self>) -> bool {
        node.registry.with_role(Role::Replica).any(|it| it.status().is_leaving)
    }

    fn members_to_keep(node: &Context<Self>, view: &View) -> (Vec<Id>, usize) {
        (view.chain.clone(), view.enough(node.members.copies(node.node.chain)).max(1))
    }

    fn on_round_trips(node: &Context<Self>) {
        distance::check(node);
    }

    fn gone(node: &Context<Self>) -> BTreeSet<Id> {
        node.coordinator().into_iter().flat_map(|it| it.status().suspects).collect()
    }

    fn order(node: &Context<Self>, order: MembershipRequest) -> Result<(), String> {
        match order {
            MembershipRequest::Belong(wanted) => leave::order(node, wanted),
            MembershipRequest::Reform(epoch, named) => reform::order(node, epoch, &named),
            MembershipRequest::BeginAnew(epoch) => reform::rebootstrap(node, epoch),
        }
    }

    async fn hand_over(node: &Context<Self>, heartbeats: &Heartbeats) {
        handover::run(node, heartbeats).await;
    }

    fn info(node: &Context<Self>) -> Lines {
        status::lines(node)
    }

    fn status(node: &Context<Self>) -> String {
        status::status(node)
    }

    fn health(node: &Context<Self>, health: &mut NodeHealth) {
        audit::health(node, health);
        distance::health(node, health);
        import::health(node, health);
        leave::health(node, health);
        warnings::health(node, health);
    }

    async fn audit(node: Arc<Context<Self>>, link: AuditLink<Message>) -> u32 {
        let Some(replica) = node.registry.with_role(Role::Replica).next().cloned() else {
            return std::future::pending().await;
        };
        let monitor = replica.status().monitor;
        tokio::select! {
            member = monitor.stopped() => replica.node_of(member).unwrap_or_default(),
            never = audit::run(&node, &replica, link) => match never {},
        }
    }

    async fn run_background(node: Arc<Context<Self>>) {
        let levels = node.tell_level(Level::reads_pages_ahead, |_| true, Message::Level);
        tokio::join!(levels, warnings::run(&node));
    }
}
