//! Notices changes of the cluster file while the node runs.

use super::terms::Follower;
use crate::config::{Cluster, Tuning};
use crate::files;
use crate::node::members::Membership;
use crate::node::operate::Unapplied;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// The interval between reads of the cluster file.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long a new text has to stay as it is. While a file is written, half a table may be there: a
/// user whose patterns are still missing may use every key.
const SETTLES: Duration = Duration::from_millis(50);

/// Looks at the file again and again, and takes its users, the nodes that it adds or forgets, and
/// their addresses. A change of anything else is refused, and reported.
pub(super) async fn follow(path: PathBuf, members: Arc<Membership>, mut clients: Follower) {
    let mut timer = interval(INTERVAL);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut seen, mut newest, mut was_unread) = (None, None, false);
    // The nodes of a refused file may fit later, when a peer has answered or fallen silent.
    let mut is_refused = false;
    loop {
        timer.tick().await;
        let file = path.clone();
        // A file that cannot be read at this moment may be read at the next.
        let read = tokio::task::spawn_blocking(move || files::read_text(&file)).await;
        let text = match read {
            Ok(Ok(text)) => text,
            Ok(Err(error)) => {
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
            if is_refused && members.follow(&text).is_ok() {
                clients.access.set_unapplied(Unapplied::File, None);
                is_refused = false;
            }
            continue;
        }
        if newest.as_ref() != Some(&text) {
            newest = Some(text);
            timer.reset_after(SETTLES);
            continue;
        }
        let refused = apply(&text, &path, &members, &mut clients).err();
        is_refused = refused.is_some();
        clients.access.set_unapplied(Unapplied::File, refused);
        seen = Some(text);
    }
}

/// Applies the text of a newer file, as far as a node that runs can.
///
/// # Errors
/// When a change is not applied. The explanation has no secrets, so any user may read it.
fn apply(
    text: &str,
    path: &Path,
    members: &Membership,
    clients: &mut Follower,
) -> Result<(), String> {
    let file = path.display();
    let newer = Cluster::parse(text).map_err(|error| {
        // For the log only: it may quote the file, which has the hashes of passwords.
        tracing::warn!(%file, "the cluster file has changed, and has an error: {error}");
        "the cluster file has an error (see this node's log), so the node keeps its previous \
         settings and users"
    })?;
    // Users are updated even if the rest of the file is refused.
    clients.follow(&newer, &Tuning::parse(text).map_err(|error| error.to_string())?);
    members.follow(text).map_err(|why| format!("cluster file change ignored: {why}"))
}
