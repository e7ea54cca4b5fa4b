//! Notices nodes that are added to the cluster file, or forgotten in it, while this one runs.

use super::terms;
use crate::board::Roster;
use crate::config::{Changes, Cluster, NodeConfig};
use crate::files;
use crate::resp::Guard;
use chainring_runtime::transport::AddressBook;
use std::io::ErrorKind::{FileTooLarge, InvalidData, PermissionDenied};
use std::path::PathBuf;
use std::sync::PoisonError;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// How often the file is looked at.
const LOOK: Duration = Duration::from_secs(1);

/// How long a new text has to stay as it is. While a file is written, half a table may be there: a
/// user whose patterns are still missing may use every key.
const SETTLES: Duration = Duration::from_millis(50);

/// Looks at the file again and again, and learns the addresses of nodes that were added to it, or
/// are gone from it, and its users. A change of anything else is refused, and said once.
pub(super) async fn follow(
    path: PathBuf,
    roster: Roster,
    book: AddressBook,
    (guard, node): (Guard, NodeConfig),
) {
    let mut look = interval(LOOK);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut seen, mut newest, mut is_shut) = (None, None, false);
    loop {
        look.tick().await;
        let file = path.clone();
        // A file that cannot be read at this moment may be read at the next.
        let read = tokio::task::spawn_blocking(move || files::read_text(&file)).await;
        let text = match read {
            Ok(Ok(text)) => text,
            Ok(Err(error)) if error.kind() == PermissionDenied && !is_shut => {
                is_shut = true;
                tracing::warn!(
                    file = %path.display(),
                    "this node may not read the cluster file any more, and goes on with what it said before"
                );
                continue;
            }
            Ok(Err(error)) if matches!(error.kind(), InvalidData | FileTooLarge) && !is_shut => {
                is_shut = true;
                tracing::warn!(
                    file = %path.display(),
                    "the cluster file cannot be read, and this node goes on with the old one: {error}"
                );
                continue;
            }
            _ => continue,
        };
        is_shut = false;
        if seen.as_ref() == Some(&text) {
            continue;
        }
        if newest.as_ref() != Some(&text) {
            newest = Some(text);
            look.reset_after(SETTLES);
            continue;
        }
        let file = path.display();
        let newer = Cluster::parse(&text).map_err(|error| error.to_string());
        if let Ok(newer) = &newer {
            // Also where the rest of it is refused.
            terms::follow(&guard, newer, &node);
        }
        match newer.and_then(|newer| learn(newer, &roster, &book)) {
            Ok(Changes { added, forgotten }) => {
                for NodeConfig { id, .. } in added {
                    tracing::info!(node = id, %file, "a node was added to the cluster file");
                }
                for NodeConfig { id, .. } in forgotten {
                    tracing::info!(node = id, %file, "a node was removed from the cluster file");
                }
            }
            Err(why) => tracing::warn!(
                %file,
                "the cluster file has changed, and only users may change, and nodes that join be added or \
                 forgotten, while others run, so this node goes on with the old one: {why}"
            ),
        }
        seen = Some(text);
    }
}

/// Learns what nodes a newer file adds, and which it has no more.
fn learn(newer: Cluster, roster: &Roster, book: &AddressBook) -> Result<Changes, String> {
    let mut known = roster.write().unwrap_or_else(PoisonError::into_inner);
    let changes = known.changes(&newer)?;
    for node in &changes.forgotten {
        for id in node.actors() {
            book.remove(id);
        }
    }
    for node in &changes.added {
        for id in node.actors() {
            book.insert(id, node.udp);
        }
    }
    *known = newer;
    Ok(changes)
}
