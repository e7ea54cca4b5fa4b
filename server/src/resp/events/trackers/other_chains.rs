//! Brings the changes of other chains to this node's trackers.
//!
//! While a node has trackers, it reads the [recent](super::recent) changes of each other chain at
//! one member. `CLIENT TRACKING ON` waits until that has begun. The other members keep no changes
//! for this node, so the trackers are closed if that member fails.

use super::Trackers;
use crate::resp::backend::Backend;
use crate::resp::peers::calls::{Calls, FEW_TRIES, PAUSE, Request, Response};
use chainring_commands::tracking::Change;
use stateright::actor::Id;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How long a member waits for an entry before it answers that there is none.
const HOLD: Duration = Duration::from_millis(180);

/// How long trackers stay open without news from a chain's member that has a lease.
const SILENCE: Duration = Duration::from_secs(3);

/// The member at which a chain is read, and the last index that was applied.
pub(super) type Source = (Id, u64);

impl Trackers {
    /// Reads the other chains while there are trackers. Returns whether each one is being read.
    fn follow_other_chains(&self, node: &dyn Backend, spawn: impl Fn(usize)) -> bool {
        let sources = &mut self.state().sources;
        for chain in (0..node.count()).filter(|chain| *chain != node.own_chain()) {
            sources.entry(chain).or_insert_with(|| {
                spawn(chain);
                None
            });
        }
        sources.values().all(Option::is_some)
    }

    /// Waits until each other chain is being read. If that fails, the trackers are closed.
    /// `spawn` starts a task that runs [`follow`](Self::follow) for a chain.
    pub async fn await_other_chains(&self, node: &dyn Backend, spawn: impl Fn(usize)) {
        loop {
            let progress = self.progress.notified();
            if self.follow_other_chains(node, &spawn) {
                return;
            }
            progress.await;
        }
    }

    /// Waits until the acknowledged entries of another chain are applied, or it is no longer read.
    pub(super) async fn await_changes(&self, calls: &Calls, chain: usize) -> Option<()> {
        let source = || self.state().sources.get(&chain).copied().flatten();
        let response = calls.call(source()?.0, Request::End, u32::MAX).await;
        let Response::End(end) = response? else { return None };
        loop {
            let progress = self.progress.notified();
            if source()?.1 >= end {
                return Some(());
            }
            progress.await;
        }
    }

    /// Answers [`Request::Changes`]. A member without a lease may be behind, and stays silent.
    pub async fn changes_after(&self, node: &dyn Backend, after: Option<u64>) -> Option<Response> {
        let progress = self.progress.notified();
        let mut page = self.state().recent.read(after);
        if page.as_ref().is_some_and(|(last, _)| Some(*last) == after) {
            _ = timeout(HOLD, progress).await;
            page = self.state().recent.read(after);
        }
        let Some((last, changes)) = page else { return Some(Response::Gone) };
        has_lease(node).then(|| Response::Changes { last, changes: changes.into() })
    }

    /// Reads another chain until that fails or no tracker is left.
    pub async fn follow(&self, node: &dyn Backend, calls: &Calls, chain: usize) {
        let (mut source, mut heard, mut turn) = (None::<Source>, Instant::now(), fastrand::u32(..));
        loop {
            let (member, after) = source.unzip();
            let member = member.or_else(|| {
                let members = calls.others(Some(chain));
                turn = turn.wrapping_add(1);
                Some(members[(turn as usize).checked_rem(members.len())?])
            });
            let mut response = None;
            match member {
                Some(member) => {
                    response = calls.call(member, Request::Changes(after), FEW_TRIES).await
                }
                None => sleep(PAUSE).await,
            }
            // A node that reaches only another chain does not count as cut off, so its own lease
            // is checked here.
            if response.is_some() && has_lease(node) || node.grace().is_some() {
                heard = Instant::now();
            }
            let mut state = self.state();
            if let Some(Response::Changes { last, changes }) = &response {
                state.update(&|table, tell| table.apply(&Change::decode(changes), tell));
                source = member.zip(Some(*last));
                state.sources.insert(chain, source);
            }
            self.progress.notify_waiters();
            let is_lost = matches!(response, Some(Response::Gone)) || heard.elapsed() > SILENCE;
            if is_lost || state.clients.is_empty() {
                state.sources.remove(&chain);
                return state.close_all();
            }
        }
    }
}

fn has_lease(node: &dyn Backend) -> bool {
    node.member(node.own_chain()).is_some_and(|member| member.has_lease)
}
