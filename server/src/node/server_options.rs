//! Builds the Redis server's options from the cluster file, and reloads users and certificates.

use super::{NodeError, descriptors};
use crate::config::{Cluster, ClusterFile, DoorConfig, NodeConfig, Restrictions, Tuning};
use crate::node::context::{Access, Unapplied};
use crate::resp::{Authenticator, Limits, ServerOptions, Tls, TlsFiles};
use crate::tasks::spawn_blocking;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{MissedTickBehavior, interval};

/// Interval between checks of the TLS files.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Interval between repeated warnings that a certificate expires soon, or has expired.
const WARNING_INTERVAL: Duration = Duration::from_secs(6 * 60 * 60);

/// Builds the server's limits, users and TLS settings for a node with `stores` stores.
pub(super) fn of(
    cluster: &Cluster,
    tuning: &Tuning,
    node: &NodeConfig,
    base: &Path,
    stores: usize,
) -> Result<ServerOptions, NodeError> {
    let users = cluster.users_with(node, tuning).map_err(NodeError::Door)?;
    let tls = cluster.tls.as_ref().map(|tls| Tls::read(tls.at(base).files()));
    let tls = tls.transpose().map_err(NodeError::Door)?;
    let is_open = tls.is_none() || cluster.tls.as_ref().is_some_and(|tls| tls.also_plain);
    if is_open && !users.is_empty() && !node.resp.ip().is_loopback() {
        warn!(resp = %node.resp, "passwords cross the network in plaintext: see [tls]");
    }
    Ok(ServerOptions {
        limits: limits(cluster, tuning, stores),
        guard: Authenticator::of(users),
        tls,
    })
}

/// Returns the configured limits, with fewer connections if file descriptors are short.
fn limits(cluster: &Cluster, tuning: &Tuning, stores: usize) -> Limits {
    let mut limits = cluster.door.limits();
    limits.exchange_time = tuning.deadline(cluster);
    limits.drain_time += tuning.busy() * 2 / 3; // see `Stopping::drained`
    let files = descriptors::raise();
    limits.connections = descriptors::connections(limits.connections, stores, cluster.loops, files);
    if limits.connections < cluster.door.connections as usize {
        let (connections, files) = (limits.connections, files.unwrap_or_default());
        info!(
            connections,
            files,
            "accepting fewer connections than the cluster file allows, to keep file descriptors \
             for the stores; raise the limit of open files (ulimit -n) for more"
        );
    }
    limits
}

/// Applies the client settings of a changed cluster file, and reports those that it cannot apply.
pub(super) struct Follower {
    /// The cluster configuration with which the node started.
    started: Cluster,
    tuning: Tuning,
    node: NodeConfig,
    /// The directory of the cluster file, as an absolute path.
    base: PathBuf,
    guard: Authenticator,
    /// Whether the cluster file has defined users at any time since the node started.
    had_users: bool,
    pub restrictions: Restrictions,
    pub access: Arc<Access>,
}

impl Follower {
    /// Remembers the cluster file and server options that the node starts with.
    pub fn new(
        (started, tuning): (&Cluster, &Tuning),
        node: &NodeConfig,
        base: &Path,
        options: &ServerOptions,
        access: &Arc<Access>,
    ) -> Self {
        Follower {
            started: started.clone(),
            tuning: tuning.clone(),
            restrictions: Restrictions::of(started, tuning),
            node: node.clone(),
            // This fails only without a current directory, in which case relative paths are
            // unusable anyway.
            base: std::path::absolute(base.join(".")).unwrap_or_default(),
            guard: options.guard.clone(),
            had_users: !started.users.is_empty(),
            access: Arc::clone(access),
        }
    }

    /// Applies the users of a changed cluster file, and reports settings that need a restart.
    pub fn follow(&mut self, file: &ClusterFile) {
        let mut newer = file.cluster().clone();
        let mut tuning = file.tuning().clone();
        let kept = self.restrictions.keep(file.text(), &mut newer, &mut tuning);
        let (newer, tuning) = (&newer, &tuning);
        let is_locked = self.follow_users(newer, tuning);
        self.access.set_users(newer.users_fingerprint_with(tuning));
        let mut unapplied = Vec::from_iter(kept);
        if is_locked {
            unapplied.push(
                "the cluster file has no [[user]] any more: all clients are disconnected, and \
                 none can log in until the file has a user again, or this node is restarted"
                    .to_string(),
            );
        }
        unapplied.extend(self.needs_restart(newer, tuning));
        let why = (!unapplied.is_empty()).then(|| unapplied.join("; "));
        self.access.set_unapplied(Unapplied::Settings, why);
    }

    /// Replaces the users, and returns whether all clients are now locked out. Removing the last
    /// user from the cluster file does not disable authentication, since the file may be only
    /// partly written.
    fn follow_users(&mut self, newer: &Cluster, tuning: &Tuning) -> bool {
        self.had_users |= !newer.users.is_empty();
        // Parsing has validated the users, so an error means that users are required and missing.
        let users = newer.users_with(&self.node, tuning).ok();
        let Some(users) = users.filter(|users| !users.is_empty() || !self.had_users) else {
            self.guard.revoke_all();
            return true;
        };
        if self.guard.replace(users) {
            info!("the users of the cluster file have changed");
        }
        false
    }

    /// Returns a warning if the cluster file has changed in settings that are read only at startup.
    fn needs_restart(&self, newer: &Cluster, tuning: &Tuning) -> Option<String> {
        let started = &self.started;
        let files = |cluster: &Cluster| -> Option<TlsFiles> {
            Some(cluster.tls.as_ref()?.at(&self.base).files())
        };
        let limits = |cluster: &Cluster| DoorConfig { without_passwords: false, ..cluster.door };
        let changes = [
            ("[tls]", files(started) != files(newer)),
            ("[clients] (older name: [door])", limits(started) != limits(newer)),
            ("`threads` (older name: `loops`)", started.loops != newer.loops),
        ];
        let changes = changes.into_iter().chain(self.tuning.changes(tuning));
        let changed: Vec<_> = changes.filter(|(_, is)| *is).map(|(what, _)| what).collect();
        (!changed.is_empty()).then(|| {
            format!(
                "the cluster file has changed in {}, which takes effect when this node is restarted",
                changed.join(" and ")
            )
        })
    }
}

/// Polls the TLS files, uses changed ones for new connections, and warns if the certificate is
/// invalid or expires soon.
pub(super) async fn renew(tls: Tls, access: Arc<Access>) {
    let mut ticks = interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut last_failure, mut reminded) = (None, None);
    loop {
        ticks.tick().await;
        let tls = tls.clone();
        let Ok(renewed) = spawn_blocking(move || tls.renew()).await else { continue };
        if renewed == Ok(true) {
            info!("reloaded the TLS files; they apply to new connections");
        }
        let failure = renewed.err();
        // Certificate and key may be written one after the other, so only an error seen twice in a
        // row is reported.
        if failure.is_none() || failure == last_failure {
            let message = |why| format!("this node keeps its previous TLS files: {why}");
            access.set_unapplied(Unapplied::Certificate, failure.as_ref().map(message));
        }
        last_failure = failure;
        remind(&access, &mut reminded);
    }
}

/// Logs that the certificate is invalid or expires soon, unless that was logged recently.
fn remind(access: &Access, last: &mut Option<(String, Instant)>) {
    let invalid = access.invalid_certificate();
    let is_invalid = invalid.is_some();
    let Some(message) = invalid.or_else(|| access.expiring_certificate()) else { return };
    if last
        .as_ref()
        .is_some_and(|(before, at)| *before == message && at.elapsed() < WARNING_INTERVAL)
    {
        return;
    }
    if is_invalid {
        error!("{message}");
    } else {
        warn!("{message}");
    }
    *last = Some((message, Instant::now()));
}
