//! Changes what each chain stores a copy of: the functions, and `notify-keyspace-events`.
//!
//! Chain 0 executes a change, and a [`Copier`] brings the result to each other chain before the
//! client is answered. Each chain executes the change itself below feature level 4, during an
//! import, and for functions in cluster mode, where clients send it to each master.

use super::{Miss, Span};
use crate::resp::backend::{Failure, encoded};
use crate::resp::executor::{Executor, RunOptions};
use crate::resp::item::failed;
use crate::resp::scope::Scope;
use chainring_commands::internal::shared::{Content, Copier, Request, Response};
use chainring_commands::{Answer, Answers, Reply};
use chainring_model::chain::Reads;
use futures_util::future::join_all;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const IN_PART: Reply =
    Reply::error("UNKNOWN only some chains may have taken the change: send it again");

/// The starts of the errors which say that a library or a function exists, or is missing.
const OF_LIBRARY: &[u8] = b"-ERR Library ";
const OF_FUNCTION: &[u8] = b"-ERR Function ";

/// The interval between two comparisons of the chains' digests.
const COMPARISON: Duration = Duration::from_secs(2);

/// Makes a change in the chains of a scope, and returns the encoded reply.
pub(in crate::resp) async fn change(
    executor: &Executor,
    scope: Scope,
    content: Content,
    item: &[u8],
) -> Result<Vec<u8>, Reply> {
    let has_one_writer = content == Content::Setting || !executor.is_in_cluster_mode();
    if !has_one_writer || !executor.level().copies_shared_rows() {
        return execute_at_each(executor, scope, item).await;
    }
    let at = |chain| super::run(executor, Scope::Chain(chain), None, move |it| execute(it, item));
    let reply = at(0).await.map_err(|failure| failed(failure, true))?;
    // A client may rely on a library that is said to exist, or to be missing.
    if is_error_except(&reply, &[OF_LIBRARY, OF_FUNCTION]) {
        return Ok(reply);
    }
    let rounds = &executor.copies()[content as usize];
    let importing = rounds.join(|| copy_to_all(executor, content)).await.map_err(|_| IN_PART)?;
    // Chain 0 refuses a change that is sent again, which these chains may still lack.
    for chain in importing.into_iter().filter(|_| !is_error_except(&reply, &[OF_LIBRARY])) {
        let theirs = at(chain).await.map_err(|_| IN_PART)?;
        if is_error_except(&theirs, &[OF_LIBRARY, OF_FUNCTION]) {
            return Err(IN_PART);
        }
    }
    Ok(reply)
}

/// Returns whether a reply is an error that has none of these starts.
fn is_error_except(reply: &[u8], starts: &[&[u8]]) -> bool {
    reply.starts_with(b"-") && !starts.iter().any(|start| reply.starts_with(start))
}

/// Executes a change at the first chain of a span.
async fn execute(span: Span<'_>, item: &[u8]) -> Result<Vec<u8>, Miss> {
    reply_of(&span, span.chains[0], None, item).await
}

async fn reply_of(
    span: &Span<'_>,
    chain: u32,
    reads: Option<Reads>,
    item: &[u8],
) -> Result<Vec<u8>, Miss> {
    let answers = span.ask(chain, RunOptions { reads, ..RunOptions::default() }, item).await?;
    match Answers::new(&answers).next() {
        Some(Answer::Reply(reply)) => Ok(reply.to_vec()),
        _ => Err(Miss::Failed(Failure::Unknown)),
    }
}

/// Sends a change to each chain. The first one answers and is last, so a change that was
/// interrupted can be sent again, although the chains that have it refuse it.
async fn execute_at_each(executor: &Executor, scope: Scope, item: &[u8]) -> Result<Vec<u8>, Reply> {
    let has_begun = &AtomicBool::new(false);
    let done = super::run(executor, scope, None, |span| async move {
        let mut last = Vec::new();
        for chain in scope.chains_with_functions(&span.map).into_iter().rev() {
            last = reply_of(&span, chain, None, item).await?;
            if is_error_except(&last, &[OF_LIBRARY]) {
                let is_refused = !has_begun.load(Relaxed);
                return if is_refused { Ok(last) } else { Err(Miss::Failed(Failure::Unknown)) };
            }
            has_begun.store(true, Relaxed);
        }
        Ok(last)
    });
    let done = done.await;
    done.map_err(|failure| if has_begun.load(Relaxed) { IN_PART } else { failed(failure, true) })
}

async fn ask(span: &Span<'_>, chain: u32, request: &Request) -> Result<Response, Miss> {
    let reads = request.is_read().then_some(Reads::Any);
    let reply = reply_of(span, chain, reads, &encoded(|run| request.write(run))).await?;
    Response::decode(&reply).ok_or(Miss::Failed(Failure::Unknown))
}

/// Copies to each chain with keys. Returns those that have refused because of an import.
async fn copy_to_all(executor: &Executor, content: Content) -> Result<Vec<u32>, Failure> {
    let all = super::run(executor, Scope::Cluster, None, |mut span| async move {
        span.chains.retain(|chain| *chain != 0);
        span.each(|target| copy(&span, Copier { target, content })).await
    });
    Ok(all.await?.into_iter().flatten().collect())
}

/// Runs a copier to its end. Returns its target if that is importing.
async fn copy(span: &Span<'_>, copier: Copier) -> Result<Option<u32>, Miss> {
    let mut step = copier.first_step();
    let end = Instant::now() + span.executor.node().deadline();
    loop {
        let response = ask(span, step.0, &step.1).await?;
        match response {
            Response::Importing => return Ok(Some(copier.target)),
            Response::Unfinished if Instant::now() > end => {
                return Err(Miss::Failed(Failure::Unavailable));
            }
            _ => {}
        }
        let Some(next) = copier.next_step(response) else { return Ok(None) };
        step = next;
    }
}

/// The result of comparing each chain's digest with that of chain 0.
#[derive(Default)]
struct Comparison {
    /// The chains that have answered with another digest.
    differing: Vec<u32>,
    /// Whether all have answered with the same.
    are_equal: bool,
}

async fn compare(span: Span<'_>) -> Result<Comparison, Miss> {
    let digests = join_all(span.chains.iter().map(|it| ask(&span, *it, &Request::Digest))).await;
    let first = digests[0].clone()?;
    let differs = |digest: &Result<Response, Miss>| digest.as_ref().is_ok_and(|it| *it != first);
    let differing = span.chains.iter().zip(&digests).filter(|it| differs(it.1)).map(|it| *it.0);
    Ok(Comparison {
        differing: differing.collect(),
        are_equal: digests.iter().all(|digest| digest.as_ref().is_ok_and(|it| *it == first)),
    })
}

/// At the head of chain 0, finishes the copies that a fault has interrupted, and reports the chains
/// that stay different. Copies take time, so a difference counts if it is seen twice. One that is
/// left from cluster mode is only reported, since a copy would delete what a client has loaded.
pub(crate) async fn keep_shared_rows_equal(executor: Executor) {
    let mut before = Vec::new();
    let mut is_from_cluster_mode = false;
    loop {
        sleep(COMPARISON).await;
        let mut found = Comparison::default();
        let is_head = executor.node().is_head();
        // Any member may become the head, and must know by then that such a difference is gone.
        if executor.node().own_chain() == 0
            && (is_head || is_from_cluster_mode && !executor.is_in_cluster_mode())
            && executor.map().active().len() > 1
            && executor.level().copies_shared_rows()
        {
            found = super::run(&executor, Scope::Cluster, None, compare).await.unwrap_or_default();
        }
        is_from_cluster_mode =
            executor.is_in_cluster_mode() || is_from_cluster_mode && !found.are_equal;
        let mut lasting = std::mem::replace(&mut before, found.differing);
        lasting.retain(|chain| is_head && before.contains(chain));
        if !lasting.is_empty() && !is_from_cluster_mode && !executor.is_importing() {
            let chains = Vec::from_iter(lasting.iter().map(|chain| chain + 1));
            warn!(?chains, "copying the functions of chain 1 to chains that have other ones");
            let rounds = &executor.copies()[Content::All as usize];
            if let Ok(importing) = rounds.join(|| copy_to_all(&executor, Content::All)).await {
                lasting.retain(|chain| importing.contains(chain));
            }
        }
        executor.set_differing(lasting);
    }
}
