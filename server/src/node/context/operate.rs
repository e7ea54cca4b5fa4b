//! What a running node needs of its protocol, beside the actors.

use super::Context;
use crate::node::observe::Observe;
use crate::node::shaper::Heartbeats;
use crate::resp::{Executor, Lines, MembershipRequest, Unready};
use crate::status::NodeHealth;
use chainring_model::extension::Extension;
use chainring_model::roster::Replicated;
use chainring_runtime::driver::Inbox;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// The channels of the audit, which compares a replica's data with that of other members.
pub(crate) struct AuditLink<Msg> {
    pub replica: Inbox<Msg>,
    /// Encoded audit messages from other nodes, each with its sender.
    pub heard: mpsc::Receiver<(Id, Extension)>,
}

/// What a view cannot do without some of its members.
#[derive(Clone, Copy)]
pub(crate) enum Harm {
    /// Too few copies are left for writes.
    Stops,
    /// Acknowledged writes may be only at those members.
    Loses,
}

/// The protocol-specific part of a node's status, operator commands and background tasks.
pub(crate) trait Operate: Observe<View: Replicated> {
    /// What an operator can do about a zone that the replicas depend on.
    const SPREAD_ADVICE: &'static str;

    /// Returns what the loss of these replicas would do to a view.
    fn harm(node: &Context<Self>, view: &Self::View, lost: &BTreeSet<Id>) -> Option<Harm>;

    /// Creates the [`Executor`] through which connections submit commands, and starts its
    /// background tasks.
    fn executor(node: &Arc<Context<Self>>, tasks: &mut JoinSet<()>) -> Option<Executor>;

    /// Returns what keeps a node that is not cut off from being ready.
    fn unready(node: &Context<Self>) -> Option<Unready>;

    /// Returns whether this node's replica was told to leave.
    fn is_leaving(node: &Context<Self>) -> bool;

    /// Returns the replicas that hold data once a view's change is finished, and how many of them
    /// must remain.
    fn members_to_keep(node: &Context<Self>, view: &Self::View) -> (Vec<Id>, usize);

    /// Takes the replicas that an operator has force-removed since the last call, if nobody expects
    /// them back.
    fn take_given_up(_node: &Context<Self>) -> BTreeSet<Id> {
        BTreeSet::new()
    }

    /// Acts on the round trips to other nodes. It runs after each measurement, and once a second.
    fn on_round_trips(_node: &Context<Self>) {}

    /// Returns the replicas that this node's actors suspect or consider failed.
    fn gone(node: &Context<Self>) -> BTreeSet<Id>;

    /// Returns the first replica responsible for each of `positions` evenly spaced points on the
    /// ring.
    fn owners(_node: &Context<Self>, _positions: u64) -> Vec<Id> {
        Vec::new()
    }

    /// Carries out an operator's request to change the membership.
    ///
    /// # Errors
    /// When the request is refused, with the reason for the operator.
    fn order(node: &Context<Self>, order: MembershipRequest) -> Result<(), String>;

    /// Returns the `INFO` fields about the actors.
    fn info(node: &Context<Self>) -> Lines;

    /// Returns the reply to `CHAINRING STATUS`.
    fn status(node: &Context<Self>) -> String;

    /// Adds the problems and warnings that only this protocol has.
    fn health(_node: &Context<Self>, _health: &mut NodeHealth) {}

    /// Compares the replica with those of other nodes. Returns only if another node shows that this
    /// node's disk was rolled back, with that node's id.
    fn audit(
        node: Arc<Context<Self>>,
        link: AuditLink<Self::Msg>,
    ) -> impl Future<Output = u32> + Send + 'static {
        drop((node, link));
        std::future::pending()
    }

    /// Tells this node's actors that it is about to stop.
    fn prepare_stop(_node: &Context<Self>) {}

    /// Hands this node's role over to its peers before shutdown. Used only while no other node is
    /// stopping.
    fn hand_over(
        _node: &Context<Self>,
        _heartbeats: &Heartbeats,
    ) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// Runs the protocol's background work until the node stops.
    fn run_background(node: Arc<Context<Self>>) -> impl Future<Output = ()> + Send + 'static;
}
