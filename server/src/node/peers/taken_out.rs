//! Remembers the nodes that an operator has taken out, so that `status` does not miss them once
//! they are stopped. Any other node that is listed and silent is missing.

use crate::mutex::lock;
use crate::node::context::{Context, Note, Notice, Operate};
use chainring_model::coordinator::View as _;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const FILE: &str = "taken-out.json";

const INTERVAL: Duration = Duration::from_millis(500);

/// Follows the other nodes' notices and the forced removals, until the node stops.
pub(crate) async fn watch_taken_out<P: Operate>(node: Arc<Context<P>>) {
    let (mut note, saved) = Note::open(&node.dir, FILE);
    let mut nodes: BTreeSet<u32> = saved.unwrap_or_default();
    loop {
        let before = nodes.clone();
        update(&node, &mut nodes);
        lock(&node.findings.taken_out).clone_from(&nodes);
        if nodes != before {
            note.save(&nodes).await;
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

fn update<P: Operate>(node: &Context<P>, taken_out: &mut BTreeSet<u32>) {
    let given_up = P::take_given_up(node);
    let notices = node.notices();
    let silent = node.silent_nodes();
    let listed = node.with_roster(|cluster| {
        Vec::from_iter(cluster.nodes.iter().map(|other| (other.id, other.chain, other.replica())))
    });
    taken_out.retain(|id| listed.iter().any(|(other, ..)| other == id));
    for (id, chain, replica) in listed {
        let is_leaving = notices.get(&id).is_some_and(|it| it.get(Notice::Leaving).is_some());
        let is_back = || {
            let is_heard = notices.contains_key(&id) && !silent.contains(&id);
            is_heard && node.newest_view(chain).is_some_and(|it| it.members().contains(&replica))
        };
        if is_leaving || given_up.contains(&replica) {
            taken_out.insert(id);
        } else if taken_out.contains(&id) && is_back() {
            taken_out.remove(&id);
        }
    }
}
