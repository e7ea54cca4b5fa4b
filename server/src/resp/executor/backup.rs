//! Reads a snapshot of the node's replica as the commands that recreate its keys, a page at a time.
//!
//! A thread reads a few pages ahead of the client. While the snapshot exists, the store keeps the
//! old versions of overwritten rows in memory. A backup is aborted if these versions reach the
//! store's memory limit, or if the client is idle.

use super::Executor;
use crate::resp::backend::{BackupSnapshot, encoded};
use crate::resp::events::Events;
use chainring_commands::{Reply, Rows, recreate};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio::sync::oneshot;

/// Target size of one page of backup commands.
const PAGE_BYTES: usize = 256 << 10;

/// Memory that an argument in a page takes in addition to its bytes.
const OVERHEAD: usize = 48;

/// Maximum time to wait for the client to fetch the next page before the backup is aborted.
const IDLE: Duration = Duration::from_secs(60);

/// How long the replica may take to provide a snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval between the no-op writes that wake an idle replica so that it provides the snapshot.
const NUDGE: Duration = Duration::from_millis(500);

/// A guard that prevents the node from starting a second backup.
struct Running(Arc<Events>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.is_backing_up.store(false, Relaxed);
    }
}

/// The stream of a backup's pages. Dropping it cancels the backup.
pub(in crate::resp) struct Pages {
    pages: mpsc::Receiver<Vec<Reply>>,
    end: oneshot::Receiver<io::Result<()>>,
}

impl Pages {
    /// Returns the next commands, each as its database and its arguments, or `None` at the end.
    ///
    /// # Errors
    /// Why the backup has ended early.
    pub async fn next(&mut self) -> Result<Option<Vec<Reply>>, String> {
        if let Some(page) = self.pages.recv().await {
            return Ok(Some(page));
        }
        let end = (&mut self.end).await.map_err(|_| "the store cannot be read: see the log")?;
        end.map(|()| None).map_err(|error| error.to_string())
    }
}

impl Executor {
    /// Begins a backup of the node's chain, and returns the chain's number and the log index.
    ///
    /// # Errors
    /// The error reply that says why the backup cannot start.
    pub(in crate::resp) async fn back_up(&self) -> Result<(u32, u64, Pages), &'static str> {
        if self.events().is_backing_up.swap(true, Relaxed) {
            return Err("ERR this node is taking another backup");
        }
        let running = Running(Arc::clone(self.events()));
        let snapshot = tokio::select! {
            snapshot = self.node().freeze() => snapshot,
            () = self.nudge() => None,
            () = tokio::time::sleep(SNAPSHOT_TIMEOUT) => None,
        };
        let BackupSnapshot { chain, index, rows, is_too_old } = snapshot.ok_or(
            "TRYAGAIN this node is no member of its chain with a lease, or has entries that do not \
             commit",
        )?;
        let ((sender, pages), (ended, end)) = (mpsc::channel(4), oneshot::channel());
        let thread = std::thread::Builder::new().name("backup".into()).spawn(move || {
            let result = read(&*rows, &is_too_old, &sender);
            // Clean up first: the client may start another backup as soon as it gets the result.
            drop((rows, is_too_old, running));
            drop(ended.send(result));
        });
        thread.map_err(|_| "ERR this node cannot start a thread")?;
        Ok((chain, index, Pages { pages, end }))
    }

    /// Sends no-op writes forever. A replica provides its snapshot only after handling an event,
    /// and an idle replica in a cluster without coordinators receives no events.
    async fn nudge(&self) {
        loop {
            tokio::time::sleep(NUDGE).await;
            let own = self.node().own_chain();
            if self.node().follows(own).is_some() {
                // A failed write only delays the snapshot, and the client is told if the snapshot
                // times out.
                let _ = self.ask(own, None, &encoded(|run| run.signal(&[]))).await;
            }
        }
    }
}

fn read(
    rows: &dyn Rows,
    is_too_old: &dyn Fn() -> bool,
    pages: &mpsc::Sender<Vec<Reply>>,
) -> io::Result<()> {
    let (mut page, mut bytes) = (Vec::new(), 0);
    recreate(rows, |db, _, words| {
        bytes += words.iter().map(|word| word.len() + OVERHEAD).sum::<usize>();
        let words = words.iter().map(|word| Reply::bulk(&word[..]));
        page.push(Reply::Array([Reply::text(db.to_string())].into_iter().chain(words).collect()));
        if bytes < PAGE_BYTES {
            return Ok(());
        }
        bytes = 0;
        send(std::mem::take(&mut page), is_too_old, pages)
    })?;
    send(page, is_too_old, pages)
}

fn send(
    mut page: Vec<Reply>,
    is_too_old: &dyn Fn() -> bool,
    pages: &mpsc::Sender<Vec<Reply>>,
) -> io::Result<()> {
    let began = Instant::now();
    while began.elapsed() < IDLE {
        if is_too_old() {
            return Err(io::Error::other(
                "the data that was changed or deleted since the backup began takes more than 1 GiB \
                 of the node's memory: try again when clients write less",
            ));
        }
        page = match pages.try_send(page) {
            Ok(()) => return Ok(()),
            Err(TrySendError::Full(page)) => page,
            Err(TrySendError::Closed(_)) => break,
        };
        std::thread::sleep(Duration::from_millis(2));
    }
    Err(io::Error::other(format!("the client has taken no page for {} s", IDLE.as_secs())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_commands::MemoryRows;

    #[test]
    fn a_backup_ends_when_its_snapshot_is_too_old() {
        let (sender, mut pages) = mpsc::channel(2);
        read(&MemoryRows::default(), &|| false, &sender).unwrap();
        let error = read(&MemoryRows::default(), &|| true, &sender).unwrap_err();
        assert!(error.to_string().contains("more than 1 GiB"), "{error}");
        assert!(pages.try_recv().is_ok() && pages.try_recv().is_err());
    }
}
