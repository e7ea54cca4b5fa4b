//! A ring's systems whose clients write or read several keys in one group.
//!
//! Any [`Config`] can be run this way. The reductions that are special to rings do not apply.

use super::actor::{self, Actor, Model, NodeActor};
use super::config::Config;
use super::pipeline::Pipeline;
use super::traffic::Traffic;
use super::walk;
use crate::checker::reduce::Pruning;
use crate::checker::walk::Walked;
use chainring_model::Without;
use chainring_model::internal::{GROUPS, Limits, Mutable, Rule, limited};
use chainring_model::ring::Message;
use stateright::actor::{Envelope, Id};

/// Limits that a key or two cross. A content of one byte still travels in a group.
pub(crate) const SMALL: Limits = Limits {
    grouped_bytes: 1,
    margin: 1,
    margin_doublings: 1,
    promised_bytes: 300,
    unsynced_registers: 1,
};

/// How a system differs from one of nodes that all use groups.
#[derive(Clone, Copy, Default)]
pub(crate) struct Variant<'a> {
    /// The clients that send no groups, like a node whose store is cold.
    pub single: &'a [usize],
    /// The replicas and gateways that start below the feature level of groups.
    pub behind: &'a [usize],
    /// Whether their processes never store that level, and the replicas restart as a release that
    /// lacks it. Otherwise each is told of it at any time.
    pub is_downgraded: bool,
    pub limits: Limits,
    /// The rule that a mutant lacks.
    pub without: Option<Rule>,
}

/// Builds the model of a configuration, without properties.
pub(crate) fn model(config: &Config, variant: Variant) -> Model {
    let mut model = config.network();
    let mut clients = 0..;
    let grouped = Config { traffic: Traffic::Grouped, ..config.clone() };
    let actors = grouped.node_actors(Without(None));
    for (id, (mut actor, store)) in actors.into_iter().enumerate() {
        actor.is_downgraded = variant.is_downgraded && id < config.nodes;
        actor.node = match limited(actor.node, variant.limits).keeping(variant.without.into()) {
            NodeActor::Node(it) if variant.behind.contains(&id) => NodeActor::Node(it.at_level(1)),
            NodeActor::Gateway(it) if variant.behind.contains(&id) => {
                NodeActor::Gateway(it.at_level(1))
            }
            other => other,
        };
        if let NodeActor::Script(script) = &actor.node {
            let is_single = clients.next().is_some_and(|it| variant.single.contains(&it));
            actor.pipeline = (!is_single && script.lists.is_none()).then(|| Pipeline::of(script));
            if actor.pipeline.is_none() {
                actor.traffic = Traffic::Single;
            }
        }
        model = model.actor(actor, store);
    }
    let level = if variant.is_downgraded { GROUPS - 1 } else { GROUPS };
    // The first client stands for each process.
    let src = Id::from(config.nodes + config.gateways());
    let tell = |id: &usize| Envelope { src, dst: Id::from(*id), msg: Message::Level(level) };
    model.in_flight(variant.behind.iter().map(tell)).refining(actor::map, Without(None))
}

/// Prepares a random walk of a configuration without bounds. The configuration's own random choices
/// also choose the variant: a fourth client, and the number of operations that a register
/// remembers.
pub(crate) fn walked(config: &Config, without: Option<Rule>) -> Walked<Actor> {
    let upgrading = [0, 1, config.nodes];
    let mut variant = Variant { without, ..Variant::default() };
    if config.clients.len() > 3 {
        variant.single = &[3];
        variant.behind = &upgrading;
    }
    if config.recent == 2 {
        variant.limits = SMALL;
    }
    walk::walked(config, model(config, variant).slow_disks_everywhere().pruning(Pruning::Off))
}

#[cfg(test)]
mod tests;
