//! Takes the steps of `chains move` and `chains remove`, while this node is the head of chain 1.

use crate::members::NOT_AGREED;
use crate::mutex::lock;
use crate::node::chain::ChainProtocol;
use crate::node::context::Context;
use crate::resp::Executor;
use crate::tasks::spawn_blocking;
use chainring_commands::internal::task::{Facts, Next, Progress, Sources, Wish};
use chainring_model::internal::metadata::{Request, Task, Update};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// The pause after a look at the chains that has not advanced the task.
const INTERVAL: Duration = Duration::from_millis(100);

/// How long nodes get to learn the new map, and to finish the requests that they have sent to a
/// closed chain by the old one.
const DRAINING: Duration = Duration::from_secs(3);

/// Carries out the cluster's tasks until the node stops.
pub(super) async fn run(node: Arc<Context<ChainProtocol>>, executor: Executor) {
    if node.node.chain != 1 {
        return;
    }
    let mut versions = node.members.metadata.subscribe();
    loop {
        let running = versions.wait_for(|it| it.operations.task.is_some()).await;
        let Some(task) = running.ok().and_then(|it| it.operations.task.clone()) else { return };
        if !executor.node().is_head() || advance(&node, &executor, &task).await.is_none() {
            sleep(INTERVAL).await;
        }
    }
}

/// Takes one step. Returns `None` unless the task has a new progress.
async fn advance(node: &Context<ChainProtocol>, executor: &Executor, task: &Task) -> Option<()> {
    let wish = Wish::decode(&task.wish)?;
    let progress = Progress::decode(&task.progress)?;
    let removed = match wish.sources {
        Sources::Removed { chain, replica } => Some((chain + 1, replica)),
        Sources::All | Sources::One(_) => None,
    };
    let is_removed =
        || removed.is_some_and(|it| node.with_roster(|all| all.has_removed_chain(it.0, it.1)));
    let chains = executor.statuses(0).await;
    let is_awaited = removed.is_some_and(|it| lock(&node.findings.awaited_chains).contains(&it.0));
    let facts = Facts {
        chains: &[],
        is_cancelled: task.is_cancelled,
        is_removed: is_removed(),
        is_awaited,
    };
    // Working out a map of many rules takes a while.
    let before = progress.clone();
    let next = spawn_blocking(move || wish.next(&before, Facts { chains: &chains, ..facts }));
    let mut next = next.await.ok()??;
    if let Next::Forget { is_running } = next {
        let (chain, replica) = removed?;
        sleep(if is_running { DRAINING } else { Duration::ZERO }).await;
        let is_due = || node.members.metadata.current().operations.task.as_ref() == Some(task);
        let refusal = node.members.forget_chain(chain, replica, is_due).await.err();
        next = progress.refuse(refusal.filter(|why| !why.contains(NOT_AGREED))?);
    }
    let (progress, is_last) = match next {
        Next::Save(progress) => (progress.encode(), false),
        Next::End(progress) => (progress.encode(), true),
        // The gateway may lead to a later chain with the number of the removed one by now.
        Next::Take(chain, step) if !is_removed() => {
            return executor.step(chain, &step).await.and(None);
        }
        Next::Take(..) | Next::Forget { .. } => return None,
    };
    let update = Update::AdvanceTask { id: task.id, steps: task.steps, progress, is_last };
    node.members.metadata.submit(Request::Operate(update)).await.map(drop)
}
