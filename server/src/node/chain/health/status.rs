//! The status of a chain's node, for `INFO` and `CHAINRING STATUS`.
//!
//! # Fields
//!
//! - `chain_number`, `chain`: The node's chain, and its members from head to tail.
//! - `chain_role`: `head`, `middle`, `tail`, `head and tail`, `learner` (joining) or `not a
//!   member`.
//! - `lease`: Whether the replica holds a read lease; `not needed` without coordinators.
//! - `received`, `committed`: The highest log index received, and the highest applied.
//! - `import_state`: `none`, `loading`, `following`, `interrupted`, `failed` or `finished`.
//! - `import_unfinished`, `import_running`, `import_expiry_delay_seconds`: Whether an import is
//!   unfinished, whether it has made progress in the last minute, and how much later its keys
//!   expire. The delay is empty while a snapshot loads.
//! - `cluster_time_ms`: The time by which keys expire, as Unix time in ms. Empty from a start until
//!   enough clocks agree.
//! - `keys`: Keys in this replica.
//! - `retained_from`, `retained_bytes`: The first index and the size of the log that is kept for
//!   returning members.
//! - `returns_caught_up`, `returns_begun_anew`: How often this node rejoined by catching up from
//!   the log, and by a full resync.
//! - `last_return_missed`: Entries that it fetched when it last caught up.
//! - `coordinator_false_suspicions`: On a coordinator: suspicions of members that were alive. If it
//!   keeps rising, raise `suspect`.

use crate::node::chain::ChainProtocol;
use crate::node::context::Context;
use crate::node::health::yes_or_no;
use crate::node::observe::ActorStatus;
use crate::node::protocol::Role;
use crate::resp::Lines;
use crate::status::{
    CoordinatorStatus, GatewayStatus, NodeStatus, ReplicaStatus, ViewStatus, number,
};
use chainring_model::chain::View;
use stateright::actor::Id;

/// Returns the lines of `INFO` about the actors.
pub(crate) fn lines(node: &Context<ChainProtocol>) -> Lines {
    let line = |name: &str, value: String| (name.to_string(), value);
    let mut lines = Vec::new();
    for actor in node.registry.with_role(Role::Replica) {
        let view = view(actor);
        let members: Vec<_> = view.chain.iter().map(|id| node.node_of(*id)).collect();
        let status = actor.status();
        lines.extend([
            line("chain_number", actor.config.chain.to_string()),
            line("chain_role", role(&view, actor.config.id).to_string()),
            line("chain", members.join(" ")),
            line("epoch", view.epoch.to_string()),
            line("lease", lease(status.lease, &view).map_or("not needed", yes_or_no).to_string()),
            line("committed", status.committed.to_string()),
            line("received", status.received.to_string()),
            line("keys", status.keys.to_string()),
            line("cluster_time_ms", node.now().map(|now| now.to_string()).unwrap_or_default()),
            line("retained_from", status.retained.to_string()),
            line("retained_bytes", status.retained_bytes.to_string()),
            line("returns_caught_up", status.went_on.to_string()),
            line("returns_begun_anew", status.began_anew.to_string()),
            line("last_return_missed", status.missed.to_string()),
        ]);
        lines.extend(super::import::lines(status.import.as_ref(), node.now()));
    }
    if let Some(actor) = node.coordinator() {
        let status = actor.status();
        let suspects: Vec<_> = status.suspects.iter().map(|id| node.node_of(*id)).collect();
        lines.extend([
            line("coordinator_epoch", view(actor).epoch.to_string()),
            line("coordinator_suspects", suspects.join(" ")),
            line("coordinator_false_suspicions", status.wrong.to_string()),
        ]);
    }
    lines
}

/// Returns the reply to `CHAINRING STATUS`.
pub(crate) fn status(node: &Context<ChainProtocol>) -> String {
    let replica = node.registry.with_role(Role::Replica).next().map(|actor| {
        let (view, status) = (view(actor), actor.status());
        ReplicaStatus {
            actor: number(actor.config.id),
            chain: actor.config.chain,
            lease: lease(status.lease, &view),
            view: ViewStatus::from(&view),
            committed: status.committed,
            received: status.received,
            keys: status.keys,
            learning: status.learning,
            min_copies: node.members.copies(actor.config.chain),
        }
    });
    let gateways = node.clients.all().into_iter().enumerate();
    let gateways = gateways.filter_map(|(index, client)| Some((node.gateway(index)?, client)));
    let gateways = gateways.map(|(actor, client)| GatewayStatus {
        actor: number(actor.config.id),
        chain: actor.config.chain,
        view: ViewStatus::from(&view(&actor)),
        under_way: client.under_way(),
    });
    let coordinator = node.coordinator().map(|actor| {
        let status = actor.status();
        CoordinatorStatus {
            actor: number(actor.config.id),
            chain: actor.config.chain,
            view: ViewStatus::from(&view(actor)),
            suspects: status.suspects.into_iter().map(number).collect(),
            unheard: status.unheard.into_iter().map(number).collect(),
            joining: status.joining.into_iter().map(number).collect(),
            deciding: status.deciding,
            false_suspicions: status.wrong,
            patience: 1 << status.doubt.min(16),
        }
    });
    let Some(replica) = replica else { return "{}".to_string() }; // cannot happen
    let status = NodeStatus {
        cluster: node.cluster(),
        node: node.node.id,
        version: env!("CARGO_PKG_VERSION").to_string(),
        replica,
        gateways: gateways.collect(),
        coordinator,
        settings: node.settings(),
        links: node.links(),
        differences: node.differences(),
        full: node.full_disks(),
    };
    node.status_reply(&status)
}

fn view(actor: &ActorStatus<ChainProtocol>) -> View {
    actor.view().unwrap_or_else(|| View::new(0, Vec::new()))
}

/// Returns whether a replica holds a read lease, or `None` if the chain has no coordinators and
/// therefore uses no leases.
fn lease(is_live: bool, view: &View) -> Option<bool> {
    (!view.coordinators.is_empty()).then_some(is_live)
}

/// Returns a replica's role in a view.
fn role(view: &View, replica: Id) -> &'static str {
    match view.chain.iter().position(|member| *member == replica) {
        None if view.learner() == Some(replica) => "learner",
        None => "not a member",
        Some(_) if view.chain.len() == 1 => "head and tail",
        Some(0) => "head",
        Some(place) if place + 1 == view.chain.len() => "tail",
        Some(_) => "middle",
    }
}
