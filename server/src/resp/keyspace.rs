//! Lists, counts and deletes a database's keys, on chains, on a ring or through a custom `Service`.

use super::backend::{Failure, encoded};
use super::executor::Executor;
use super::item::content;
use super::mode::Mode;
use super::service::DynService;
use super::words::number;
use super::{Position, ScanPage, ring};
use chainring_commands::{Answer, Answers, RunWriter, list_start};
use chainring_model::chain::Reads;
use chainring_model::kv::Key;
use std::collections::BTreeMap;

/// The source and scope of a listing of keys.
pub(super) struct Listing<'a> {
    pub(super) service: &'a dyn DynService,
    pub(super) mode: &'a Mode,
    pub(super) db: u8,
    /// If set, only keys of this Redis type are listed.
    pub(super) kind: Option<&'a [u8]>,
    /// Keys that do not match this pattern may be skipped.
    pub(super) pattern: &'a [u8],
}

impl Listing<'_> {
    /// See [`Service::scan`](super::Service::scan).
    pub(super) async fn page(&self, from: Position, limit: usize) -> Option<ScanPage> {
        let mut page = match self.mode {
            Mode::Chains(executor) => return self.page_of_chain(executor, from, limit).await,
            Mode::Ring(ring) => ring::page((self.service, ring), self.db, from, limit).await?,
            Mode::Service => self.service.scan(from, limit).await?,
        };
        page.keys.retain(|_| self.kind.is_none_or(|kind| kind.eq_ignore_ascii_case(b"string")));
        Some(page)
    }

    async fn page_of_chain(
        &self,
        executor: &Executor,
        from: Position,
        limit: usize,
    ) -> Option<ScanPage> {
        let limit = u32::try_from(limit).unwrap_or(u32::MAX);
        let by_prefix = executor.level().lists_by_prefix();
        let start = by_prefix.then(|| list_start(self.pattern, from.after.as_deref()));
        let after = start.as_deref().or(from.after.as_deref());
        let item = encoded(|run| run.list(self.db, after, limit, self.kind));
        slice(executor, from.part, Some(Reads::Any), &item).await.ok()
    }
}

/// Deletes one batch of keys from database `db`, or from all databases if `None`. Returns the
/// position of the next batch.
pub(super) async fn flush(
    executor: &Executor,
    db: Option<u8>,
    from: Position,
) -> Result<Option<Position>, Failure> {
    let item = encoded(|run| run.flush(db, from.after.as_deref()));
    Ok(slice(executor, from.part, None, &item).await?.next)
}

async fn slice(
    executor: &Executor,
    part: usize,
    reads: Option<Reads>,
    item: &[u8],
) -> Result<ScanPage, Failure> {
    let answers = executor.ask(part, reads, item).await?;
    let Some(Answer::Page(page)) = Answers::new(&answers).next() else {
        return Err(Failure::TooLarge);
    };
    let next = match page.next {
        Some(after) => Some(Position { part, after: Some(after.into()) }),
        None => {
            (part + 1 < executor.node().count()).then_some(Position { part: part + 1, after: None })
        }
    };
    Ok(ScanPage { keys: page.names.into_iter().map(Key::from).collect(), next })
}

/// Counts a database's keys.
pub(super) async fn size(service: &dyn DynService, mode: &Mode, db: u8) -> Option<u64> {
    let executor = match mode {
        Mode::Chains(executor) => executor,
        Mode::Ring(ring) => return Some(ring::counts(ring).await?[usize::from(db)][0]),
        Mode::Service => return service.size().await,
    };
    let replies = of_each(executor, |run| run.command(db, ["DBSIZE"], false, 0)).await?;
    replies.iter().map(|reply| u64::try_from(number(reply)?).ok()).sum()
}

/// Returns the number of keys and the number of keys with a TTL for each non-empty database, keyed
/// by its name in `INFO`, such as `db0`.
pub(super) async fn counts(mode: &Mode) -> Option<BTreeMap<String, [u64; 2]>> {
    let mut counts = BTreeMap::<String, [u64; 2]>::new();
    if let Mode::Ring(ring) = mode {
        let all = ring::counts(ring).await?.into_iter().enumerate();
        return Some(
            all.filter(|(_, it)| it[0] > 0).map(|(db, it)| (format!("db{db}"), it)).collect(),
        );
    }
    for reply in of_each(mode.chains()?, RunWriter::keyspace).await? {
        for (db, fields) in str::from_utf8(&reply).ok()?.lines().filter_map(|it| it.split_once(':'))
        {
            let numbers =
                fields.split(',').filter_map(|it| it.split_once('=')?.1.parse::<u64>().ok());
            let sums = counts.entry(db.to_string()).or_default();
            sums.iter_mut().zip(numbers).for_each(|(sum, number)| *sum += number);
        }
    }
    Some(counts)
}

/// Sends a read to every chain, and returns the content of each integer or bulk reply.
async fn of_each(executor: &Executor, write: impl FnOnce(&mut RunWriter)) -> Option<Vec<Vec<u8>>> {
    let (item, mut replies) = (encoded(write), Vec::new());
    for chain in 0..executor.node().count() {
        let answers = executor.ask(chain, Some(Reads::Any), &item).await.ok()?;
        let Answer::Reply(reply) = Answers::new(&answers).next()? else { return None };
        replies.push(content(reply)?.to_vec());
    }
    Some(replies)
}
