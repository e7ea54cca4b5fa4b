//! Tells the failure detector of the members of the ring that it does not know.
//!
//! No detector would report such a member, and it would keep its token ranges for ever. A detector
//! learns of nodes from the list of nodes at its start, and later only by gossip. So it misses:
//!
//! - a node that joins and dies before its own detector has reached another one;
//! - a replaced or forgotten node, if all nodes restart before they detect its failure, since a
//!   row from the list is stored only when it changes.

use crate::config::Cluster;
use crate::node::context::Context;
use crate::node::protocol::Role;
use crate::node::ring::RingProtocol;
use chainring_model::membership::msg::{Gossip, Tell};
use chainring_model::membership::{self, Entry, GossipKind, Rumour, Status};
use chainring_model::ring::Message;
use stateright::actor::Id;
use std::time::Duration;
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_secs(2);

/// Gives the local detector a row for each member that it neither watches nor reports.
pub(crate) async fn tell_members(node: &Context<RingProtocol>) {
    let Some(detector) = node.registry.with_role(Role::Member).next() else { return };
    loop {
        sleep(INTERVAL).await;
        let Some(view) = node.gateway_view(0) else { continue };
        let known = detector.status();
        for replica in &view.members() - &known.gone {
            let row = node.with_roster(|cluster| row_of(cluster, replica));
            if let Some(row) = row.filter(|row| !known.alive.contains(&row.member)) {
                let say = GossipKind::Tell(Tell { rows: vec![row] });
                let gossip = membership::Msg::Gossip(Gossip { say, news: Vec::new() });
                node.clients.first().send(detector.config.id, Message::Members(gossip));
            }
        }
    }
}

/// Returns what the list of nodes says of a replica's node. That overrules no row from gossip.
fn row_of(cluster: &Cluster, replica: Id) -> Option<Rumour> {
    let entry = Entry::expected(replica);
    if cluster.has_forgotten_replica(replica) {
        // The id of the node's own detector is forgotten too, so the row has the replica's.
        // A node is reported only when all its rows agree.
        return Some(Rumour { member: replica, entry: Entry { status: Status::Dead, ..entry } });
    }
    let member = cluster.nodes.iter().find(|node| node.replica() == replica)?.member()?;
    Some(Rumour { member, entry })
}
