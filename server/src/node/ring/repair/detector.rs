//! Tells the failure detector of ring members that an operator has replaced or forgotten.
//!
//! A detector learns of the founding nodes from the list of nodes, and stores a row only when it
//! changes. If all nodes restart between a removal and its detection, no detector knows the removed
//! node any more. None would report it, and it would keep its token ranges for ever.

use crate::node::context::Context;
use crate::node::protocol::Role;
use crate::node::ring::RingProtocol;
use chainring_model::membership::msg::{Gossip, Tell};
use chainring_model::membership::{self, Entry, GossipKind, Rumour, Status};
use chainring_model::ring::Message;
use std::time::Duration;
use tokio::time::sleep;

const INTERVAL: Duration = Duration::from_secs(2);

/// Gives the local detector a `Dead` row for each removed member that it does not report yet.
pub(crate) async fn report(node: &Context<RingProtocol>) {
    let Some(detector) = node.registry.with_role(Role::Member).next() else { return };
    loop {
        sleep(INTERVAL).await;
        let Some(view) = node.gateway_view(0) else { continue };
        for replica in &view.members() - &detector.status().gone {
            if node.with_roster(|cluster| cluster.has_forgotten_replica(replica)) {
                // The id of the node's own detector is forgotten too, so the row has the replica's.
                // It overrules no `Alive` row: a node is reported only when all its rows agree.
                let entry = Entry { status: Status::Dead, ..Entry::expected(replica) };
                let say = GossipKind::Tell(Tell { rows: vec![Rumour { member: replica, entry }] });
                let gossip = membership::Msg::Gossip(Gossip { say, news: Vec::new() });
                node.clients.first().send(detector.config.id, Message::Members(gossip));
            }
        }
    }
}
