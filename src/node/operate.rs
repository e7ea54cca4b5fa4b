//! What a node answers to operators, and to questions about all keys.
//!
//! An operation on a key passes the node by its door, and is the same for every protocol. The rest
//! of what clients and operators ask is answered from what the actors show on the [`Board`], or by
//! asking actors: [`Operate`] says how, protocol by protocol.

mod access;
mod clocks;
mod contact;
mod context;
mod coordinators;
mod greeting;
mod health;
mod links;
mod removals;
mod room;
mod stopping;

pub(crate) use access::{Access, Unapplied};
pub(crate) use clocks::{Clocks, hear_clocks, watch_clocks};
pub(crate) use contact::watch_contact;
pub(crate) use context::{Context, yes_or_no};
pub(crate) use coordinators::watch_coordinators;
pub(crate) use greeting::watch_levels;
pub(crate) use links::{Notes, greeting};
pub(crate) use room::watch_disks;
pub(crate) use stopping::Stopping;

use crate::node::board::Observe;
use crate::node::shaper::Heartbeats;
use crate::resp::{Chains, Lines, Order};
use crate::status::NodeHealth;
use chainring_model::roster::Replicated;
use chainring_runtime::driver::Inbox;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// What the comparison of a replica with those of other nodes needs.
pub(crate) struct AuditLink<Msg> {
    pub replica: Inbox<Msg>,
    /// What other replicas' nodes say, as bytes.
    pub heard: mpsc::Receiver<(Id, Vec<u8>)>,
}

/// How a protocol's nodes are operated.
pub(crate) trait Operate: Observe<View: Replicated> {
    /// See [`Service::chains`](crate::resp::Service::chains). Starts the tasks that they need.
    fn chains(_node: &Arc<Context<Self>>, _tasks: &mut JoinSet<()>) -> Option<Chains> {
        None
    }

    /// The replicas that this node's actors suspect, or hold to be gone.
    fn gone(node: &Context<Self>) -> BTreeSet<Id>;

    /// Of a ring: the first replica at each of so many evenly spaced positions.
    fn owners(_node: &Context<Self>, _positions: u64) -> Vec<Id> {
        Vec::new()
    }

    /// What an operator wants of the node, beyond its status.
    ///
    /// # Errors
    /// Why that cannot be: a sentence.
    fn order(node: &Context<Self>, order: Order) -> Result<(), String>;

    /// What `INFO` says of the actors.
    fn info(node: &Context<Self>) -> Lines;

    /// The reply to `CHAINRING STATUS`.
    fn status(node: &Context<Self>) -> String;

    /// Adds the problems and warnings that only this protocol has.
    fn health(_node: &Context<Self>, _health: &mut NodeHealth) {}

    /// Compares the replica with those of other nodes. Ends only if one of these shows that this
    /// node's disk went back in time, with the number of that node.
    fn audit(
        node: Arc<Context<Self>>,
        link: AuditLink<Self::Msg>,
    ) -> impl Future<Output = u32> + Send + 'static {
        drop((node, link));
        std::future::pending()
    }

    /// Lets the other nodes take over from this one, which is about to stop alone.
    fn hand_over(
        _node: &Context<Self>,
        _heartbeats: &Heartbeats,
    ) -> impl Future<Output = ()> + Send {
        async {}
    }

    /// The protocol's work beside its actors, for as long as the node runs.
    fn attend(node: Arc<Context<Self>>) -> impl Future<Output = ()> + Send + 'static;
}
