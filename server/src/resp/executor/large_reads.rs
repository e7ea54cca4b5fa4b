//! Runs a long or large read on a snapshot of the node's replica, where it delays nobody else.
//!
//! [`BeforeWrite`] says which snapshot is new enough. A node without such a snapshot sends the read
//! to a replica like any other.

use super::{Executor, Request, lacks_time};
use crate::resp::backend::{ReadSnapshot, RunResult, TooOld, encoded};
use crate::tasks::spawn_blocking;
use chainring_commands::internal::refusal;
use chainring_commands::{Answer, Answers, RunWriter};
use chainring_model::chain::Reads;
use chainring_model::chain::snapshot::BeforeWrite;
use futures_util::FutureExt;
use std::time::Duration;
use tokio::task::JoinError;

/// How long a read waits for the node's replica to catch up.
const CATCH_UP: Duration = Duration::from_secs(2);

const OVERWRITTEN: &str = "TRYAGAIN too much data was overwritten while this long read ran: read \
    less at once, or raise `memory` in [limits]";

impl Executor {
    /// Executes a request that was too large to be brief. `turn` is kept for as long as a snapshot
    /// is read, even if the client leaves.
    pub(in crate::resp) async fn run_large(
        &self,
        request: Request,
        mut turn: impl Send + 'static,
    ) -> RunResult {
        // An eventual read must not wait for a write.
        if request.reads.is_some_and(|reads| reads != Reads::Eventual)
            && self.node().member(request.chain).is_some()
            && let Some(snapshot) = self.fresh_snapshot(request.chain).await
        {
            let run = request.bytes.clone();
            let read = spawn_blocking(move || {
                let answers = (snapshot.read)(&run);
                chainring_runtime::allocator::release();
                (answers, turn)
            });
            let answers;
            (answers, turn) = match read.await.map_err(JoinError::try_into_panic) {
                Ok(done) => done,
                Err(Ok(why)) if why.is::<TooOld>() => return Ok(refusal(OVERWRITTEN).into()),
                // If the store has failed, the replica must meet that too, and end the node.
                Err(_) => return self.submit(request, None).await,
            };
            if !lacks_time(&answers) {
                return Ok(answers);
            }
        }
        let result = self.submit(request, None).await;
        drop(turn);
        result
    }

    async fn fresh_snapshot(&self, chain: usize) -> Option<ReadSnapshot> {
        let mut first = self.node().snapshot();
        // Ask before the write, since a replica takes a snapshot only after one of its steps.
        let early = (&mut first).now_or_never();
        let answers = self.ask(chain, None, &encoded(RunWriter::index)).await.ok()?;
        let Answer::Reply([b':', digits @ ..]) = Answers::new(&answers).next()? else {
            return None;
        };
        let wanted = BeforeWrite(str::from_utf8(digits).ok()?.trim_end().parse().ok()?);
        let caught_up = async {
            let mut snapshot = match early {
                Some(early) => early?,
                None => first.await?,
            };
            while !wanted.is_in(snapshot.index) {
                snapshot = self.node().snapshot().await?;
            }
            Some(snapshot)
        };
        self.within(CATCH_UP, caught_up).await?
    }
}
