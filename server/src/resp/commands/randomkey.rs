//! `RANDOMKEY` with several chains, which are asked in a random order until one has a key.

use crate::resp::backend::{RunResult, encoded};
use crate::resp::command::{Action, Call, CommandResult};
use crate::resp::executor::{Executor, RunOptions, Stamps};
use crate::resp::item::{UNAVAILABLE, reply};
use crate::resp::large::Patience;
use crate::resp::shared::Shared;
use chainring_commands::{Answer, Answers, Reply};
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
    let item = encoded(|run| run.command(call.settings.db, call.words, false, 0));
    Action::exclusive(move |_, shared| async move {
        let mut chains = Vec::from_iter(0..executor.node().count());
        fastrand::shuffle(&mut chains);
        let options = RunOptions { reads, user: user.as_deref(), ..RunOptions::default() };
        let (mut asked, mut without_key) = (FuturesUnordered::new(), Reply::Nil);
        loop {
            asked.extend(chains.pop().map(|chain| ask(&shared, &executor, chain, options, &item)));
            let Ok(answers) = timeout(HEAD_START, asked.next()).await else { continue };
            let Some(answers) = answers else { return without_key };
            match answers.as_ref().ok().and_then(|all| Some((all, Answers::new(all).next()?))) {
                Some((_, Answer::Reply(b"$-1\r\n"))) => {}
                Some((all, Answer::Reply(found))) => return reply(all, found),
                _ => without_key = UNAVAILABLE,
            }
        }
    })
}

/// Asks one chain. A user who may see few of its keys needs a long search, which is a large read.
async fn ask(
    shared: &Shared,
    executor: &Executor,
    chain: usize,
    options: RunOptions<'_>,
    item: &[u8],
) -> RunResult {
    let answers = executor.ask_as(chain, RunOptions { is_brief: true, ..options }, item).await?;
    if Answers::new(&answers).next() != Some(Answer::TooLarge) {
        return Ok(answers);
    }
    let stamps = &mut Stamps::default();
    let request = executor.request(chain, options, &mut once(item), Vec::new(), stamps);
    shared.large.run(&shared.budget, executor, request, 0, Instant::now(), Patience::Read).await
}
