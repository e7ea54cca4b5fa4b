//! Key lookup, listing and expiry on a ring, where each key is a separate replicated register and a
//! command uses only one key.

use super::backend::{Stored, encoded};
use super::executor::{Executor, RunOptions};
use super::mode::Mode;
use super::service::DynService;
use super::{Position, ScanPage};
use chainring_commands::limits::DATABASES;
use chainring_commands::register::{self, SEVERAL_KEYS};
use chainring_commands::{Answer, Answers, Reply};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Op, Outcome, Refusal};
use futures_util::stream::{self, StreamExt, TryStreamExt};

/// Maximum number of a page's keys that are read concurrently.
const CONCURRENCY: usize = 64;

/// Page size for counting keys.
const PAGE: usize = 1000;

/// Returns the storage key of the single key that a command uses on a ring, or an error if it uses
/// several. Returns `None` if the command has no keys or the cluster uses chains.
pub(super) fn register<'a>(
    mode: &Mode,
    mut keys: impl Iterator<Item = (u8, &'a [u8])>,
) -> Result<Option<Key>, Reply> {
    let Some(first) = keys.next().filter(|_| mode.is_ring()) else { return Ok(None) };
    if keys.any(|other| other != first) {
        return Err(Reply::error(SEVERAL_KEYS));
    }
    Ok(Some(Key::from(&*register::key(first.0, first.1))))
}

impl Executor {
    /// Deletes a key on a ring if it has expired. Returns whether the key still exists, or `None`
    /// if the request failed.
    pub(crate) async fn expire(&self, db: u8, name: &[u8]) -> Option<bool> {
        let item = encoded(|run| run.command(db, [b"EXISTS", name], false, 0));
        let key = Key::from(&*register::key(db, name));
        let options = RunOptions { key: Some(&key), ..RunOptions::default() };
        let answers = self.ask_as(0, options, &item).await.ok()?;
        Some(Answers::new(&answers).next()? == Answer::Reply(b":1\r\n"))
    }
}

/// Lists a page of a database's keys. An expired key is deleted and omitted.
pub(super) async fn page(
    (service, ring): (&dyn DynService, &Executor),
    db: u8,
    from: Position,
    limit: usize,
) -> Option<ScanPage> {
    let Stored { mut keys, next } = ring.node().registers()?.list(from, limit).await?;
    keys.retain(|(key, _)| register::name(key).0 == db);
    let now = ring.node().micros().map(|micros| micros.div_euclid(1000));
    let looked = stream::iter(keys).map(|(key, deadline)| async move {
        let name = match register::name(&key).1 {
            Some(name) => Key::from(name),
            None => match service.call(key.clone(), Op::Get, Reads::Any).await {
                Outcome::Value(value) => Key::from(&**value.name().ok_or(())?),
                Outcome::Refused(Refusal::Absent) => return Ok(None),
                _ => return Err(()),
            },
        };
        let is_due = deadline.zip(now).is_some_and(|(deadline, now)| now > deadline);
        Ok((!is_due || ring.expire(db, &name).await.ok_or(())?).then_some(name))
    });
    let names: Vec<_> = looked.buffered(CONCURRENCY).try_collect().await.ok()?;
    Some(ScanPage { keys: names.into_iter().flatten().collect(), next })
}

/// Scans all keys. Returns, for each database, the number of keys (including expired keys) and the
/// number of keys with a TTL.
pub(super) async fn counts(ring: &Executor) -> Option<[[u64; 2]; DATABASES as usize]> {
    let (mut counts, mut from) = ([[0; 2]; DATABASES as usize], Some(Position::default()));
    while let Some(position) = from {
        let page = ring.node().registers()?.list(position, PAGE).await?;
        for (key, deadline) in &page.keys {
            if let Some([keys, expires]) = counts.get_mut(usize::from(register::name(key).0)) {
                (*keys, *expires) = (*keys + 1, *expires + u64::from(deadline.is_some()));
            }
        }
        from = page.next;
    }
    Some(counts)
}
