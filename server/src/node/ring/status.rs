//! A ring node's `INFO` fields and `CHAINRING STATUS` reply.
//!
//! # Fields
//!
//! - `view`: `stable`, or `joint` while membership changes.
//! - `member`: Whether this node is in the ring.
//! - `members`, `next_members`: The members before and after the current change; the same if
//!   stable.
//! - `replicas`: Copies of each key.
//! - `ranges_to_fetch`: Token ranges that this node still has to fetch.
//! - `keys_read_in_groups`: Keys whose reads have shared their messages with other keys.
//! - `keys_written_in_groups`: The same for writes. A group of writes may have one key.
//! - `keys_behind`, `keys_copied`: Keys for which anti-entropy found this replica out of date, and
//!   keys that it has repaired.
//! - `tombstones`: Deleted keys not yet purged. They accumulate while a replica is down.
//! - `alive`, `gone`: The number of nodes that the failure detector considers alive, and the nodes
//!   that it considers failed.

use crate::node::context::Context;
use crate::node::health::yes_or_no;
use crate::node::observe::ActorStatus;
use crate::node::protocol::{ActorConfig, Role};
use crate::node::ring::RingProtocol;
use crate::node::ring::observe::Repairs;
use crate::resp::Lines;
use crate::status::{
    RingCoordinatorStatus, RingCopiesStatus, RingGatewayStatus, RingLostStatus, RingNodeStatus,
    RingReplicaStatus, RingViewStatus, number,
};
use chainring_model::ring::{Span, View};
use chainring_runtime::store::DATA;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

/// Maximum number of token ranges that the status lists individually as having lost a majority of
/// their replicas.
const LOST_RANGES: usize = 1000;

/// Returns the `INFO` fields about the actors.
pub(super) fn lines(node: &Context<RingProtocol>) -> Lines {
    let line = |name: &str, value: String| (name.to_string(), value);
    let nodes = |ids: BTreeSet<Id>| {
        let nodes: Vec<_> = ids.into_iter().map(|id| node.node_of(id)).collect();
        nodes.join(" ")
    };
    let mut lines = Vec::new();
    for actor in node.registry.with_role(Role::Replica) {
        let Some(view) = actor.view() else { continue };
        let is_member = view.members().contains(&actor.config.id);
        let status = actor.status();
        lines.extend([
            line("epoch", view.epoch.to_string()),
            line("view", if view.is_stable() { "stable" } else { "joint" }.to_string()),
            line("member", yes_or_no(is_member).to_string()),
            line("members", nodes(view.old.members())),
            line("next_members", nodes(view.new.members())),
            line("replicas", view.old.replicas(0).len().to_string()), // same for all tokens
            line("ranges_to_fetch", status.left.to_string()),
            line("keys_behind", status.repairs.behind.to_string()),
            line("keys_copied", status.repairs.copied.to_string()),
            line("tombstones", status.tombstones.to_string()),
        ]);
    }
    if let Some(actor) = node.gateway(0) {
        let status = actor.status();
        lines.push(line("keys_read_in_groups", status.keys_read_in_groups.to_string()));
        lines.push(line("keys_written_in_groups", status.keys_written_in_groups.to_string()));
    }
    if let Some(actor) = node.coordinator() {
        let status = actor.status();
        lines.extend([
            line("coordinator_epoch", actor.view().map_or(0, |view| view.epoch).to_string()),
            line("coordinator_suspects", nodes(status.gone)),
        ]);
    }
    for actor in node.registry.with_role(Role::Member) {
        let status = actor.status();
        lines.extend([
            line("alive", status.alive.len().to_string()),
            line("gone", nodes(status.gone)),
        ]);
    }
    lines
}

/// Returns the reply to `CHAINRING STATUS`.
pub(super) fn status(node: &Context<RingProtocol>) -> String {
    let view = |actor: &ActorStatus<RingProtocol>| actor.view();
    let numbers = |ids: BTreeSet<Id>| ids.into_iter().map(number).collect::<Vec<_>>();
    let replica = node.registry.with_role(Role::Replica).next().and_then(|actor| {
        let (view, id) = (view(actor)?, actor.config.id);
        Some(RingReplicaStatus {
            actor: number(id),
            ranges_left: actor.status().left,
            ranges: view.fetches(id).len() as u64,
            copies: copies(&actor.status().repairs),
            bytes: bytes(node, &actor.config),
            view: RingViewStatus::from(&view),
        })
    });
    let gateway = node.gateway(0).and_then(|actor| {
        let epoch = actor.view()?.epoch;
        let under_way = node.clients.first().under_way();
        let hottest = node.clients.first().hottest();
        Some(RingGatewayStatus { actor: number(actor.config.id), epoch, under_way, hottest })
    });
    let coordinator = node.coordinator().and_then(|actor| {
        let (view, status): (View, _) = (view(actor)?, actor.status());
        let lost = view.without_majority(&status.gone);
        let of_lost = |span: &Span| {
            let replicas = view.old_replicas(span.upto).into_iter();
            let gone = replicas.filter(|id| status.gone.contains(id)).collect();
            RingLostStatus { upto: format!("{:016x}", span.upto), gone: numbers(gone) }
        };
        Some(RingCoordinatorStatus {
            actor: number(actor.config.id),
            without_majority: lost.len() as u64,
            lost_ranges: lost.iter().take(LOST_RANGES).map(of_lost).collect(),
            view: RingViewStatus::from(&view),
            suspects: numbers(status.gone),
            joining: numbers(status.joining),
            leaving: numbers(status.leaving),
            deciding: status.deciding,
        })
    });
    // Both are always present here, since clients can connect only after the actors have started.
    let (Some(replica), Some(gateway)) = (replica, gateway) else { return "{}".to_string() };
    let status = RingNodeStatus {
        cluster: node.cluster(),
        node: node.node.id,
        version: env!("CARGO_PKG_VERSION").to_string(),
        replica,
        gateway,
        coordinator,
        settings: node.settings(),
        links: node.links(),
        differences: node.differences(),
        full: node.full_disks(),
    };
    node.status_reply(&status)
}

/// Returns the size of an actor's store file.
fn bytes(node: &Context<RingProtocol>, actor: &ActorConfig) -> u64 {
    let store = node.dir.join(node.with_roster(|cluster| actor.directory(cluster)));
    fs::metadata(store.join(DATA)).map_or(0, |file| file.len())
}

/// Converts anti-entropy results to their form in the status reply.
fn copies(known: &Repairs) -> RingCopiesStatus {
    let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    RingCopiesStatus {
        behind: known.behind as u64,
        copied: known.copied,
        compared_ms_ago: known.ended.map(|ended| millis(ended.elapsed())),
        took_ms: millis(known.took),
        unheard: known.unheard.iter().copied().map(number).collect(),
    }
}
