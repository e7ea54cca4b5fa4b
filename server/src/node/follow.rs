//! Reloads the cluster file when it changes while the node runs.

use super::server_options::Follower;
use crate::config::{ClusterFile, ConfigError};
use crate::files;
use crate::node::context::Unapplied;
use crate::node::members::Membership;
use crate::tasks::spawn_blocking;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval};

/// The interval between reads of the cluster file.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long a modified cluster file must stay unchanged before it is applied. A partly written file
/// is dangerous: a user whose key patterns are still missing could access every key.
const SETTLES: Duration = Duration::from_millis(50);

/// The same for a file that is written in place, and grants rights in its last table. The lines
/// that restrict those rights may be still to come.
const SETTLES_IN_PLACE: Duration = Duration::from_secs(5);

/// Polls the cluster file, and applies changes to its users, its list of nodes, their addresses
/// and `cluster-mode`. Any other change is rejected and reported.
pub(super) async fn follow(path: PathBuf, members: Arc<Membership>, mut clients: Follower) {
    let mut timer = interval(INTERVAL);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut seen, mut newest, mut was_unread) = (None, None, false);
    // A rejected change to the node list is retried, because it may become valid once a peer starts
    // or stops responding.
    let mut refused_file = None;
    // The file that was last applied. One that was renamed into its place is complete.
    let mut applied = inode(&path);
    let mut due = Instant::now();
    loop {
        timer.tick().await;
        let file = path.clone();
        // A read error may be transient, so the next tick tries again.
        let read = spawn_blocking(move || (files::read_text(&file), inode(&file))).await;
        let (text, current) = match read {
            Ok((Ok(text), current)) => (text, current),
            Ok((Err(error), _)) => {
                // An editor may replace the file in two steps, so only a second failure is
                // reported.
                if std::mem::replace(&mut was_unread, true) {
                    let why = format!(
                        "this node cannot read the cluster file, and keeps its previous settings \
                         and users: {error}"
                    );
                    clients.access.set_unapplied(Unapplied::File, Some(why));
                    seen = None;
                }
                continue;
            }
            Err(_) => continue,
        };
        was_unread = false;
        if seen.as_ref() == Some(&text) {
            applied = current;
            newest = None;
            if let Some(file) = &refused_file
                && members.follow(file).await.is_ok()
            {
                clients.access.set_unapplied(Unapplied::File, None);
                refused_file = None;
            }
            continue;
        }
        let Some((_, file)) = newest.as_ref().filter(|(earlier, _)| *earlier == text) else {
            let file = ClusterFile::parse(text.clone());
            let grants = file.as_ref().is_ok_and(|it| clients.restrictions.grants_at_end(it));
            let is_doubtful = current == applied && grants;
            due = Instant::now() + if is_doubtful { SETTLES_IN_PLACE } else { SETTLES };
            newest = Some((text, file));
            timer.reset_after(SETTLES);
            continue;
        };
        if Instant::now() < due {
            continue;
        }
        applied = current;
        let refused = apply(file, &path, &members, &mut clients).await.err();
        refused_file = file.as_ref().ok().filter(|_| refused.is_some()).cloned();
        clients.access.set_unapplied(Unapplied::File, refused);
        seen = Some(text);
    }
}

fn inode(path: &Path) -> Option<u64> {
    Some(std::fs::metadata(path).ok()?.ino())
}

/// Applies those changes in the cluster file that do not need a restart.
///
/// # Errors
/// When a change is not applied. The error message has no secrets, so any user may read it.
async fn apply(
    parsed: &Result<ClusterFile, ConfigError>,
    path: &Path,
    members: &Membership,
    clients: &mut Follower,
) -> Result<(), String> {
    let file = path.display();
    let newer = parsed.as_ref().map_err(|error| {
        // Log the parse error but do not return it: it may quote password hashes from the file.
        warn!(%file, "the cluster file has changed, and has an error: {error}");
        "the cluster file has an error (see this node's log), so the node keeps its previous \
         settings and users"
    })?;
    // Users are updated even if the rest of the file is refused.
    clients.follow(newer);
    let followed = members.follow(newer).await;
    members.note_users(newer.cluster());
    members.note_cluster_mode(newer.tuning());
    followed.map_err(|why| format!("cluster file change ignored, except for users: {why}"))
}
