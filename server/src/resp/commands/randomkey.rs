//! `RANDOMKEY` with several chains, which are asked in a random order until one has a key.

use crate::resp::backend::encoded;
use crate::resp::command::{Action, Call, CommandResult};
use crate::resp::executor::{RunOptions, Stamps};
use crate::resp::item::{UNAVAILABLE, reply};
use crate::resp::large::Patience;
use crate::resp::shared::Shared;
use crate::resp::span::{self, Miss, Span};
use chainring_commands::{Answer, Answers, Reply};
use chainring_model::kv::Value;
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::iter::once;
use std::time::{Duration, Instant};
use tokio::time::timeout;

/// How long a chain may take before the next one is asked too.
const HEAD_START: Duration = Duration::from_millis(100);

/// Returns a key of any chain. A chain that does not answer is an error only if no other has a key.
pub(super) fn of_any_chain(call: &mut Call<'_>) -> CommandResult {
    let (executor, user) = (call.executor()?.clone(), call.client.user());
    let reads = Some(call.settings.reads);
    let (db, scope) = (call.settings.db, call.scope()?);
    let item = encoded(|run| run.command(db, call.words, false, 0));
    Action::exclusive(move |_, shared| async move {
        let options = RunOptions { reads, user: user.as_deref(), ..RunOptions::default() };
        let (shared, executor, item) = (&shared, &executor, &item);
        let found = span::run(executor, scope, Some(db), |span| async move {
            let mut chains = span.chains.clone();
            fastrand::shuffle(&mut chains);
            let (mut asked, mut without_key) = (FuturesUnordered::new(), Reply::Nil);
            loop {
                asked.extend(chains.pop().map(|it| ask(shared, &span, it, options, item)));
                let Ok(answers) = timeout(HEAD_START, asked.next()).await else { continue };
                let Some(answers) = answers else { return Ok(without_key) };
                match answers.as_ref().map(|all| (all, Answers::new(all).next())) {
                    Ok((_, Some(Answer::Reply(b"$-1\r\n")))) => {}
                    Ok((all, Some(Answer::Reply(found)))) => return Ok(reply(all, found)),
                    Err(Miss::Moved) => return Err(Miss::Moved),
                    _ => without_key = UNAVAILABLE,
                }
            }
        });
        found.await.unwrap_or(UNAVAILABLE)
    })
}

/// Asks one chain. A user who may see few of its keys needs a long search, which is a large read.
async fn ask(
    shared: &Shared,
    span: &Span<'_>,
    chain: u32,
    options: RunOptions<'_>,
    item: &[u8],
) -> Result<Value, Miss> {
    let Span { executor, map, .. } = span;
    let answers = span.ask(chain, RunOptions { is_brief: true, ..options }, item).await?;
    if Answers::new(&answers).next() != Some(Answer::TooLarge) {
        return Ok(answers);
    }
    let (options, stamps) = (RunOptions { map: map.number, ..options }, &mut Stamps::default());
    let request = executor.request(chain as usize, options, &mut once(item), Vec::new(), stamps);
    let began = Instant::now();
    shared
        .large
        .run(&shared.budget, executor, request, 0, began, Patience::Read)
        .await
        .map_err(Miss::Failed)
}
