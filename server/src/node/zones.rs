//! Gives a ring's coordinator the zones that the cluster has agreed on.
//!
//! The actor is restarted from its store with them. To the protocol that is a crash, after which it
//! proposes the ring that the zones call for.

use super::context::{Context, Operate};
use super::protocol::{Role, actors_with};
use chainring_commands::Level;
use chainring_model::coordinator::Zones;
use chainring_runtime::internal::ActorList;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Follows the zones until the node stops. The coordinator has started with those `in_use`.
pub(super) async fn follow<P: Operate>(
    node: Arc<Context<P>>,
    actors: ActorList<P::Actor>,
    mut in_use: Zones,
) {
    // The coordinators of earlier releases keep their zones, and would undo each change.
    node.level.reached(Level::has_metadata).await;
    let members = &node.members;
    let mut versions = members.metadata.subscribe();
    let mut lists = members.subscribe();
    let all = node.registry.actors();
    let Some(index) = all.iter().position(|it| it.config.role == Role::Coordinator) else { return };
    loop {
        let cluster = members.cluster();
        let tuning = members.actors_tuning(&cluster);
        let zones = cluster.zones(&tuning);
        if zones != in_use {
            let config = all[index].config;
            let built = actors_with::<P>(&cluster, &tuning, &node.node, config.deadline, None);
            let Some((_, actor)) = built.into_iter().find(|it| it.0.id == config.id) else {
                return;
            };
            all[index].will_start_with(cluster.without_secrets().to_text_with(&tuning));
            let (done, is_done) = oneshot::channel();
            actors.restart(index, actor, P::coordinator_store, || _ = done.send(()));
            _ = is_done.await;
            info!("this node's coordinator uses the new zones");
            in_use = zones;
        }
        tokio::select! {
            _ = versions.changed() => {}
            _ = lists.changed() => {}
        }
    }
}
