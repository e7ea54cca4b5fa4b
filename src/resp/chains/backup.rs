//! Reads a snapshot of the node's replica as the commands that recreate its keys, a page at a time.
//!
//! A thread reads a few pages ahead of the client. While the snapshot lives, the store keeps all
//! later writes in memory. So a backup ends if these grow too large, or if its client is idle.

use super::{Chains, Events, encoded};
use chainring_commands::{Reply, Rows, recreate};
use chainring_model::kv::Effects;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{self, error::TrySendError};
use tokio::sync::oneshot;

/// After how many bytes a page takes no further command.
const PAGE_BYTES: usize = 256 << 10;

/// What a word of a page or a written row takes in memory, beside its own bytes.
const OVERHEAD: usize = 48;

/// How long a page waits for the client.
const IDLE: Duration = Duration::from_secs(60);

/// How many bytes the chain may write during a backup.
const WRITTEN_BYTES: usize = 2 << 30;

/// How long the replica may take to give a snapshot, and after how long it is made to take a step.
const PATIENCE: Duration = Duration::from_secs(10);
const NUDGE: Duration = Duration::from_millis(500);

/// The committed rows of a replica as of one log index.
pub(crate) struct Frozen {
    /// The number of its chain in the cluster file.
    pub chain: u32,
    pub index: u64,
    pub rows: Box<dyn Rows + Send>,
}

/// Whether a node takes a backup, and how many bytes its replica has written since that began.
#[derive(Default)]
pub(super) struct Meter {
    is_running: AtomicBool,
    written: AtomicUsize,
}

impl Meter {
    pub(super) fn note(&self, effects: &Effects) {
        if self.is_running.load(Relaxed) {
            let rows = effects.writes.iter();
            let sizes = rows.map(|(key, row)| key.len() + row.as_ref().map_or(0, |row| row.len()));
            // A write is kept twice: as an entry of the log, and as a row.
            self.written.fetch_add(sizes.map(|size| 2 * (size + OVERHEAD)).sum(), Relaxed);
        }
    }
}

/// The node's one backup, until this is dropped.
struct Running(Arc<Events>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.backup.is_running.store(false, Relaxed);
    }
}

/// The pages of a backup. Dropping this ends it.
pub(in crate::resp) struct Pages {
    pages: mpsc::Receiver<Vec<Reply>>,
    end: oneshot::Receiver<io::Result<()>>,
}

impl Pages {
    /// The next commands, each as its database and its words. `None` after the last ones.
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

impl Chains {
    /// Begins a backup of the node's chain, and returns the chain's number and the log index.
    ///
    /// # Errors
    /// Why there is none, with the code of an error reply.
    pub(in crate::resp) async fn back_up(&self) -> Result<(u32, u64, Pages), &'static str> {
        let meter = &self.events().backup;
        if meter.is_running.swap(true, Relaxed) {
            return Err("ERR this node is taking another backup");
        }
        meter.written.store(0, Relaxed);
        let running = Running(Arc::clone(self.events()));
        let frozen = tokio::select! {
            frozen = self.node().freeze() => frozen,
            () = self.nudge() => None,
            () = tokio::time::sleep(PATIENCE) => None,
        };
        let Frozen { chain, index, rows } = frozen.ok_or(
            "TRYAGAIN this node is no member of its chain with a lease, or has entries that do not \
             commit",
        )?;
        let ((sender, pages), (ended, end)) = (mpsc::channel(4), oneshot::channel());
        let thread = std::thread::Builder::new().name("backup".into()).spawn(move || {
            let result = read(&*rows, &running.0.backup, &sender);
            // The client may begin another backup as soon as it hears of this one's end.
            drop((rows, running));
            drop(ended.send(result));
        });
        thread.map_err(|_| "ERR this node cannot start a thread")?;
        Ok((chain, index, Pages { pages, end }))
    }

    /// A replica gives its snapshot after a step, and an idle one without coordinators takes none.
    /// This never ends.
    async fn nudge(&self) {
        loop {
            tokio::time::sleep(NUDGE).await;
            let own = (0..self.node().count()).find(|chain| self.node().follows(*chain).is_some());
            if let Some(own) = own {
                // If it fails, the snapshot is late, which the client is told.
                let _ = self.ask(own, None, &encoded(|run| run.signal(&[]))).await;
            }
        }
    }
}

fn read(rows: &dyn Rows, meter: &Meter, pages: &mpsc::Sender<Vec<Reply>>) -> io::Result<()> {
    let (mut page, mut bytes) = (Vec::new(), 0);
    recreate(rows, |db, _, words| {
        bytes += words.iter().map(|word| word.len() + OVERHEAD).sum::<usize>();
        let words = words.iter().map(|word| Reply::bulk(&word[..]));
        page.push(Reply::Array([Reply::text(db.to_string())].into_iter().chain(words).collect()));
        if bytes < PAGE_BYTES {
            return Ok(());
        }
        bytes = 0;
        send(std::mem::take(&mut page), meter, pages)
    })?;
    send(page, meter, pages)
}

fn send(mut page: Vec<Reply>, meter: &Meter, pages: &mpsc::Sender<Vec<Reply>>) -> io::Result<()> {
    let began = Instant::now();
    while began.elapsed() < IDLE {
        if meter.written.load(Relaxed) > WRITTEN_BYTES {
            return Err(io::Error::other(format!(
                "the writes since the backup began take more than {} GiB of the node's memory: try \
                 again when clients write less",
                WRITTEN_BYTES >> 30
            )));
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
    fn a_backup_ends_when_the_chain_has_written_too_much() {
        let (meter, (sender, mut pages)) = (Meter::default(), mpsc::channel(2));
        meter.written.store(WRITTEN_BYTES, Relaxed);
        read(&MemoryRows::default(), &meter, &sender).unwrap();
        meter.is_running.store(true, Relaxed);
        meter.note(&Effects::new(vec![("k".into(), None)], 0, Vec::new()));
        let error = read(&MemoryRows::default(), &meter, &sender).unwrap_err();
        assert!(error.to_string().contains("more than 2 GiB"), "{error}");
        assert!(pages.try_recv().is_ok() && pages.try_recv().is_err());
    }
}
