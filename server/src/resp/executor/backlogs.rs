//! Answers the nodes of other chains, which read this chain's messages and changed keys.

use super::Executor;
use crate::resp::peers::calls::Response;
use chainring_model::front::backlog::Place;
use std::time::Duration;
use tokio::time::timeout;

/// How long a member waits for an entry before it answers that there is none.
const HOLD: Duration = Duration::from_millis(180);

impl Executor {
    /// Answers `Request::End`.
    pub(super) async fn end_of_messages(&self) -> Option<Response> {
        self.await_own_chain().await?;
        Some(Response::End(self.events().relay.get()?.end()))
    }

    /// Answers `Request::Read`.
    pub(super) async fn read_messages(&self, from: Place) -> Option<Response> {
        let relay = self.events().relay.get()?;
        let has_grown = relay.has_grown.notified();
        if relay.end() <= from.index {
            _ = timeout(HOLD, has_grown).await;
        }
        let is_current = self.is_current();
        let page = relay.read(from).filter(|_| !self.has_lost(from.index));
        Some(page.map_or(Response::Gone, |page| Response::Page { page, is_current }))
    }

    /// Answers `Request::Changes`. A member that is not current stays silent.
    pub(super) async fn read_changes(&self, after: Option<u64>) -> Option<Response> {
        let page = self.events().trackers.changes_after(after, HOLD).await;
        let Some((last, changes)) = page.filter(|_| !self.has_lost(after.unwrap_or(0))) else {
            return Some(Response::Gone);
        };
        self.is_current().then_some(Response::Changes { last, changes })
    }

    fn is_current(&self) -> bool {
        let member = self.node().member(self.node().own_chain());
        member.is_some_and(|member| self.events().trackers.is_current(member))
    }

    /// Returns whether the chain was recovered without the committed entry at `index`.
    fn has_lost(&self, index: u64) -> bool {
        let member = self.node().member(self.node().own_chain());
        member.is_some_and(|member| member.has_lease && member.received < index)
    }
}
