//! Runs the commands that span chains. [`run`] is the only way for a command to ask several.

pub(super) mod shared_rows;

use super::backend::Failure;
use super::executor::{Executor, MOVE_PAUSE, RunOptions};
use super::scope::Scope;
use chainring_commands::shard_map::ShardMap;
use chainring_commands::{Answer, Answers};
use chainring_model::kv::Value;
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// How long an item is tried at a chain that is about to get its keys.
const PATIENCE: Duration = Duration::from_millis(2500);

/// Why a chain has not answered an item.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Miss {
    /// The node has a newer map now. The item has changed nothing.
    Moved,
    Failed(Failure),
}

/// The chains that a command concerns by one map.
pub(super) struct Span<'a> {
    pub executor: &'a Executor,
    pub map: Arc<ShardMap>,
    /// The chains of the command's scope, in order. Those without keys are not among them.
    pub chains: Vec<u32>,
}

/// Lets `combine` ask the chains of a scope about one database or all, by the newest map. Starts
/// again whenever a chain has a newer map, so that no key is counted twice or left out.
pub(super) async fn run<'a, T, F: Future<Output = Result<T, Miss>>>(
    executor: &'a Executor,
    scope: Scope,
    db: Option<u8>,
    combine: impl Fn(Span<'a>) -> F,
) -> Result<T, Failure> {
    loop {
        let map = executor.map();
        let chains = scope.chains(&map, db);
        match combine(Span { executor, map, chains }).await {
            Ok(done) => return Ok(done),
            Err(Miss::Failed(failure)) => return Err(failure),
            Err(Miss::Moved) => {}
        }
    }
}

impl Span<'_> {
    /// Executes one encoded item at a chain, as a read if the options allow that.
    pub async fn ask(
        &self,
        chain: u32,
        options: RunOptions<'_>,
        item: &[u8],
    ) -> Result<Value, Miss> {
        let Span { executor, map, .. } = self;
        let options = RunOptions { map: map.number, ..options };
        let began = Instant::now();
        while chain < executor.chains_in_use() && began.elapsed() < PATIENCE {
            let answers = executor.ask_as(chain as usize, options, item).await;
            let answers = answers.map_err(Miss::Failed)?;
            let Some(Answer::Moved(theirs)) = Answers::new(&answers).next() else {
                return Ok(answers);
            };
            executor.learn(theirs);
            if executor.events().maps.number() > map.number {
                return Err(Miss::Moved);
            }
            sleep(MOVE_PAUSE).await;
        }
        Err(Miss::Failed(Failure::Unavailable))
    }

    /// Does work for each chain at once, and returns the results in order. Fails if it fails for
    /// any chain, unless a newer map may do without that one.
    pub async fn each<T, F: Future<Output = Result<T, Miss>>>(
        &self,
        work: impl Fn(u32) -> F,
    ) -> Result<Vec<T>, Miss> {
        let all = join_all(self.chains.iter().copied().map(work)).await;
        if all.iter().any(|result| matches!(result, Err(Miss::Moved))) {
            return Err(Miss::Moved);
        }
        all.into_iter().collect()
    }
}
