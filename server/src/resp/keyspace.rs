//! Lists, counts and deletes a database's keys, on chains, on a ring or through a custom `Service`.

use super::backend::{Failure, encoded};
use super::executor::{Executor, RunOptions};
use super::item::content;
use super::mode::Mode;
use super::scope::Scope;
use super::service::DynService;
use super::span::{self, Miss};
use super::words::number;
use super::{Position, ScanPage, ring};
use chainring_commands::internal::cold;
use chainring_commands::{Answer, Answers, RunWriter, list_start};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Value};
use std::collections::BTreeMap;

/// Starts a position that was reached by a map other than the first. Its number follows.
const MAP_TAG: u8 = 255;

/// Takes the place of [`MAP_TAG`] in a listing of one chain that has gone on to all of them.
const WIDENED_TAG: u8 = 254;

/// The source and scope of a listing of keys.
pub(super) struct Listing<'a> {
    pub(super) service: &'a dyn DynService,
    pub(super) mode: &'a Mode,
    pub(super) scope: Scope,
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
        let item = |after: Option<&[u8]>| {
            let start = by_prefix.then(|| list_start(self.pattern, after));
            encoded(|run| run.list(self.db, start.as_deref().or(after), limit, self.kind))
        };
        slice(executor, (self.scope, Some(self.db)), &from, Some(Reads::Any), &item).await.ok()
    }
}

/// Deletes one batch of keys from database `db`, or from all databases if `None`. Returns the
/// position of the next batch.
pub(super) async fn flush(
    executor: &Executor,
    (scope, db): (Scope, Option<u8>),
    from: Position,
) -> Result<Option<Position>, Failure> {
    let item = |after: Option<&[u8]>| encoded(|run| run.flush(db, after));
    Ok(slice(executor, (scope, db), &from, None, &item).await?.next)
}

/// Executes the item for the slice at a position. If keys have moved since that position was
/// reached, some may now be behind it, so the walk starts again. In cluster mode they may be in a
/// chain that the client has finished: a listing then covers all chains, and a flush fails.
async fn slice(
    executor: &Executor,
    (scope, db): (Scope, Option<u8>),
    from: &Position,
    reads: Option<Reads>,
    item: &(dyn Fn(Option<&[u8]>) -> Vec<u8> + Sync),
) -> Result<ScanPage, Failure> {
    let (tag, number, after) = match from.after.as_deref() {
        Some(&[tag @ (MAP_TAG | WIDENED_TAG), a, b, c, d, ref after @ ..]) => {
            (tag, u32::from_be_bytes([a, b, c, d]), after)
        }
        after => (MAP_TAG, 0, after.unwrap_or_default()),
    };
    let page = span::run(executor, scope, db, |span| async move {
        let map = &span.map;
        let has_moved = number != map.number && *from != Position::default();
        let widens = scope != Scope::Cluster && (has_moved || tag == WIDENED_TAG);
        if widens && reads.is_none() {
            return Err(Miss::Failed(Failure::Unavailable));
        }
        let (scope, tag) = if widens { (Scope::Cluster, WIDENED_TAG) } else { (scope, MAP_TAG) };
        let part = if number == map.number { from.part as u32 } else { 0 };
        let mut chains = scope.chains(map, db).into_iter().filter(|chain| *chain >= part);
        let Some(chain) = chains.next() else {
            return Ok(ScanPage { keys: Vec::new(), next: None });
        };
        let goes_on = (number, from.part) == (map.number, chain as usize) && !after.is_empty();
        let options = RunOptions { reads, ..RunOptions::default() };
        let answers = span.ask(chain, options, &item(goes_on.then_some(after))).await?;
        let Some(Answer::Page(page)) = Answers::new(&answers).next() else {
            return Err(Miss::Failed(Failure::TooLarge));
        };
        let next = page.next.map(|after| (chain, after)).or(chains.next().map(|it| (it, &[][..])));
        let next = next.map(|(chain, after)| position((tag, map.number), chain, after));
        Ok(ScanPage { keys: page.names.into_iter().map(Key::from).collect(), next })
    });
    page.await
}

/// Builds the position after a key of a chain, or at its start if `after` is empty.
fn position((tag, map): (u8, u32), chain: u32, after: &[u8]) -> Position {
    let tag = if map > 0 { [&[tag][..], &map.to_be_bytes()].concat() } else { Vec::new() };
    let after = Some([&tag, after].concat()).filter(|after| !after.is_empty());
    Position { part: chain as usize, after: after.map(|after| Key::from(&after[..])) }
}

/// Counts a database's keys.
pub(super) async fn size(
    service: &dyn DynService,
    mode: &Mode,
    scope: Scope,
    db: u8,
) -> Option<u64> {
    let executor = match mode {
        Mode::Chains(executor) => executor,
        Mode::Ring(ring) => return Some(ring::counts(ring).await?[usize::from(db)][0]),
        Mode::Service => return service.size().await,
    };
    let replies =
        of_each(executor, (scope, Some(db)), |run| run.command(db, ["DBSIZE"], false, 0)).await?;
    replies.iter().map(|reply| u64::try_from(number(reply)?).ok()).sum()
}

/// Returns the number of keys and the number of keys with a TTL for each non-empty database, keyed
/// by its name in `INFO`, such as `db0`.
pub(super) async fn counts(mode: &Mode) -> Option<BTreeMap<String, [u64; 2]>> {
    let mut counts = BTreeMap::<String, [u64; 2]>::new();
    if let Mode::Ring(ring) = mode {
        let all = ring::counts(ring).await?.into_iter().enumerate();
        return Some(cold::map(
            all.filter(|(_, it)| it[0] > 0).map(|(db, it)| (format!("db{db}"), it)),
        ));
    }
    for reply in of_each(mode.chains()?, (Scope::usual(mode), None), RunWriter::keyspace).await? {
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

/// Sends a read to each chain of a database, and returns the content of each integer or bulk reply.
async fn of_each(
    executor: &Executor,
    (scope, db): (Scope, Option<u8>),
    write: impl FnOnce(&mut RunWriter),
) -> Option<Vec<Vec<u8>>> {
    let (item, options) =
        (&encoded(write), RunOptions { reads: Some(Reads::Any), ..Default::default() });
    let all = span::run(executor, scope, db, |span| async move {
        span.each(|chain| span.ask(chain, options, item)).await
    });
    let content = |answers: &Value| match Answers::new(answers).next()? {
        Answer::Reply(reply) => content(reply).map(Vec::from),
        _ => None,
    };
    all.await.ok()?.iter().map(content).collect()
}
