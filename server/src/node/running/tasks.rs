//! The tasks that run beside a node's actors.

use crate::node::context::{AuditLink, Context, Operate};
use crate::node::members::Membership;
use crate::node::orders::watch_coordinators;
use crate::node::peers::{self, watch_contact, watch_disks, watch_levels};
use crate::node::stores::StoresError;
use crate::node::{NodeError, follow, keys, links, server_options, slow_disk, witness};
use crate::resp::{Executor, ServerOptions};
use crate::tasks::SpawnBoxed;
use chainring_commands::Level;
use chainring_model::extension::Extension;
use chainring_runtime::driver::Inbox;
use chainring_runtime::journal::Upgrade;
use stateright::actor::Id;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinSet;

/// Starts the tasks that stop a node whose disk was rolled back, or that was removed.
pub(super) fn start_guards(
    witness: witness::Running,
    members: &Arc<Membership>,
    chain_removed: &Arc<Notify>,
) -> JoinSet<Result<(), NodeError>> {
    let mut guards = JoinSet::new();
    guards.spawn_boxed(async { Err(witness.run_background().await) });
    guards.spawn_boxed(until_removed(Arc::clone(members), Arc::clone(chain_removed)));
    guards
}

/// Waits until this node is removed from the cluster, and returns the error that stops it. If its
/// whole chain is removed, the node shuts down in the ordinary way instead.
async fn until_removed(
    members: Arc<Membership>,
    chain_removed: Arc<Notify>,
) -> Result<(), NodeError> {
    let why = members.until_removed().await;
    if !members.has_lost_own_chain() {
        return Err(NodeError::Door(why));
    }
    info!("this node's chain has been removed, so it stops; its directory can be deleted");
    chain_removed.notify_one();
    std::future::pending().await
}

/// Starts the tasks that watch for changes to the cluster file, the key file and the certificate.
pub(super) fn follow_files<P: Operate>(
    file: Option<PathBuf>,
    base: &Path,
    node: &Context<P>,
    options: &ServerOptions,
    beside: &mut JoinSet<()>,
) {
    let Context { members, access, transport, .. } = node;
    if let Some(file) = file {
        let cluster = members.cluster();
        let started = (&cluster, &members.tuning);
        let follower = server_options::Follower::new(started, &members.own, base, options, access);
        beside.spawn_boxed(follow::follow(file, Arc::clone(members), follower));
        beside.spawn_boxed(keys::follow(cluster, base.to_path_buf(), Arc::clone(transport)));
    }
    if let Some(tls) = &options.tls {
        beside.spawn_boxed(server_options::renew(tls.clone(), Arc::clone(access)));
    }
}

/// Starts the background tasks that need only the node's context. Returns the executor of
/// commands, or `None` under a test scheduler.
pub(super) fn start<P: Operate>(
    context: &Arc<Context<P>>,
    upgrade: Upgrade,
    calls: mpsc::Receiver<(Id, chainring_model::kv::Value)>,
    beside: &mut JoinSet<()>,
    is_led: bool,
) -> Option<Executor> {
    context.check_removals();
    beside.spawn_boxed(upgrade_stores(Arc::clone(context), upgrade));
    beside.spawn_boxed(links::watch(Arc::clone(context)));
    beside.spawn_boxed(watch_disks(Arc::clone(context)));
    // A test scheduler replays a model's single-key operations, so disable command batches and the
    // background tasks that could interfere with the schedule.
    let executor = if is_led { None } else { P::executor(context, beside) };
    if let Some(executor) = &executor {
        executor.connect(Arc::clone(context) as _, calls, beside);
        beside.spawn_boxed(peers::watch_memory(Arc::clone(context), executor.clone()));
    }
    if !is_led {
        beside.spawn_boxed(slow_disk::watch_sync_delay(context.dir.clone()));
        beside.spawn_boxed(watch_contact(Arc::clone(context)));
        beside.spawn_boxed(peers::watch_taken_out(Arc::clone(context)));
        beside.spawn_boxed(watch_coordinators(Arc::clone(context)));
    }
    beside.spawn_boxed(P::run_background(Arc::clone(context)));
    executor
}

/// Raises each format on the disk once no node may go back to a release that lacks it.
async fn upgrade_stores<P: Operate>(context: Arc<Context<P>>, upgrade: Upgrade) {
    context.level.reached(Level::packs_rows).await;
    upgrade.request_format(6);
    context.level.reached(Level::journals_references).await;
    upgrade.request_format(7);
}

/// Continuously compares the replica's data with its peers'. Returns an error if another replica
/// shows that this node's disk was rolled back, or if the cluster uses a feature level that this
/// release does not support.
pub(super) fn audit<P: Operate>(
    context: Arc<Context<P>>,
    inboxes: &[(Id, Inbox<P::Msg>)],
    heard: mpsc::Receiver<(Id, Extension)>,
) -> impl Future<Output = Result<(), NodeError>> + use<P> {
    let replica = inboxes.iter().find(|(id, _)| *id == context.node.replica());
    let link = replica.map(|(_, replica)| AuditLink { replica: replica.clone(), heard });
    async move {
        let (node, link) = (context.node.id, link.ok_or(NodeError::EndedEarly)?);
        let audit = async {
            context.level.reached(Level::has_audits).await;
            P::audit(Arc::clone(&context), link).await
        };
        Err(tokio::select! {
            witness = audit => NodeError::WentBack { node, witness },
            error = watch_levels(Arc::clone(&context)) => StoresError::Disk(error).into(),
        })
    }
}
