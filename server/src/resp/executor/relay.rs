//! Brings the messages of other chains to this node's subscribers.
//!
//! From its first subscription on, a node reads each other chain's backlog at one member, and
//! turns to the next if that one fails. If none has its place any more, it closes its subscribers.

use super::Executor;
use crate::mutex::lock;
use crate::resp::events::Progress;
use crate::resp::peers::backlog::{Place, take_message};
use crate::resp::peers::calls::{FEW_TRIES, PAUSE, Request, Response, TRIES};
use chainring_commands::Message;
use futures_util::future::{join, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt};
use stateright::actor::Id;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How long a member waits for a message before it answers that there is none.
const HOLD: Duration = Duration::from_millis(180);

impl Executor {
    /// Waits until every message that was acknowledged before the call is in the mailboxes. Returns
    /// `false` if the deadline passes first, or the node's replica is not a chain member.
    pub(in crate::resp) async fn await_delivery(&self, deadline: Duration) -> bool {
        self.within(deadline, self.await_chains(&|_| true)).await == Some(true)
    }

    /// Does the same, but waits for no chain whose nodes are all silent, and never beyond `limit`.
    pub(in crate::resp) async fn await_live_chains(&self, limit: Duration) -> bool {
        let live = self.updates().live();
        let is_live = |chain| self.0.calls.others(Some(chain)).iter().any(|it| live.contains(it));
        timeout(limit, self.await_chains(&is_live)).await == Ok(true)
    }

    /// Waits for the own chain and the chosen others. Returns whether every chain has delivered.
    async fn await_chains(&self, is_chosen: &(dyn Fn(usize) -> bool + Sync)) -> bool {
        let others = self.other_chains().map(|(chain, progress)| async move {
            is_chosen(chain) && self.await_chain(chain, progress).await.is_some()
        });
        let (own, others) = join(self.await_own_chain(), join_all(others)).await;
        own.is_some() && !others.contains(&false)
    }

    /// Returns whether the node has a place in each other chain's messages, and so notices a gap.
    pub(in crate::resp) fn is_relaying(&self) -> bool {
        self.other_chains().all(|(_, progress)| progress.borrow().is_some())
    }

    pub(super) fn other_chains(&self) -> impl Iterator<Item = (usize, &watch::Sender<Progress>)> {
        let all = self.events().relay.get().map_or(&[][..], |relay| &relay.progress);
        all.iter().enumerate().filter(|(chain, _)| *chain != self.node().own_chain())
    }

    /// Waits until the acknowledged messages of another chain are delivered.
    async fn await_chain(&self, chain: usize, progress: &watch::Sender<Progress>) -> Option<()> {
        let end = self.ask_end(chain).await?;
        progress.send_if_modified(|index| index.is_none() && index.replace(end).is_none());
        progress.subscribe().wait_for(|index| *index >= Some(end)).await.ok().map(drop)
    }

    /// Asks the members of another chain where its messages end, until one answers.
    async fn ask_end(&self, chain: usize) -> Option<u64> {
        let members = self.0.calls.others(Some(chain)).into_iter();
        let asked = members.map(|member| self.0.calls.call(member, Request::End, u32::MAX));
        let response = FuturesUnordered::from_iter(asked).next().await??;
        if let Response::End(end) = response { Some(end) } else { None }
    }

    /// Answers [`Request::End`].
    pub(super) async fn end_of_messages(&self) -> Option<Response> {
        self.await_own_chain().await?;
        Some(Response::End(lock(&self.events().relay.get()?.backlog).end()))
    }

    /// Answers [`Request::Read`].
    pub(super) async fn read_messages(&self, from: Place) -> Option<Response> {
        let relay = self.events().relay.get()?;
        let has_grown = relay.has_grown.notified();
        if lock(&relay.backlog).end() <= from.index {
            _ = timeout(HOLD, has_grown).await;
        }
        let leased = self.node().member(self.node().own_chain()).filter(|it| it.has_lease);
        // A member with a lease lacks a committed entry only if the chain was recovered without it.
        let is_lost = leased.is_some_and(|member| member.received < from.index);
        let page = lock(&relay.backlog).read(from).filter(|_| !is_lost);
        Some(
            page.map_or(Response::Gone, |page| Response::Page {
                page,
                has_lease: leased.is_some(),
            }),
        )
    }

    /// Delivers the messages of the other chains once they are wanted.
    pub(super) async fn relay(self) {
        let this = &self;
        let readers = self.other_chains().map(|(chain, progress)| async move {
            let start = progress.subscribe().wait_for(Option::is_some).await.map(|it| *it);
            let Ok(Some(index)) = start else { return };
            let place = Place { index, offset: 0 };
            Reader { executor: this, progress, place, stream: Vec::new() }.run(chain).await;
        });
        join_all(readers).await;
    }
}

/// Reads the messages of one other chain.
struct Reader<'a> {
    executor: &'a Executor,
    progress: &'a watch::Sender<Progress>,
    place: Place,
    /// The start of a message whose rest is in later pages.
    stream: Vec<u8>,
}

impl Reader<'_> {
    async fn run(&mut self, chain: usize) {
        let (mut stuck_at, mut tries) = (None, FEW_TRIES);
        loop {
            let (mut members, mut is_gone) = (self.executor.0.calls.others(Some(chain)), false);
            let live = self.executor.updates().live();
            fastrand::shuffle(&mut members);
            members.sort_by_key(|member| !live.contains(member));
            let before = self.place;
            for member in members {
                is_gone |= self.read_at(member, tries).await;
            }
            // On a slow link, a full page may need longer.
            tries = if self.place == before { TRIES } else { FEW_TRIES };
            // The second round at the same place gives a slow member another chance.
            if is_gone
                && stuck_at == Some(self.place)
                && let Ok(Some(index)) =
                    timeout(PAUSE * FEW_TRIES, self.executor.ask_end(chain)).await
            {
                self.executor.events().subscribers.close_all();
                (self.place, self.stream, is_gone) =
                    (Place { index, offset: 0 }, Vec::new(), false);
                self.progress.send_replace(Some(index));
            }
            stuck_at = is_gone.then_some(self.place);
            sleep(PAUSE).await;
        }
    }

    /// Reads at one member for as long as that works. Returns whether it lacks the place.
    async fn read_at(&mut self, member: Id, tries: u32) -> bool {
        loop {
            let response = self.executor.0.calls.call(member, Request::Read(self.place), tries);
            let (page, has_lease) = match response.await {
                Some(Response::Page { page, has_lease }) => (page, has_lease),
                other => return other.is_some(),
            };
            self.stream.extend_from_slice(&page.bytes);
            let mut rest = &self.stream[..];
            let messages = std::iter::from_fn(|| take_message(&mut rest));
            self.executor.events().subscribers.relay(messages.filter_map(Message::decode));
            if rest.len() < self.stream.len() {
                self.stream = rest.to_vec();
            }
            self.place = page.next;
            self.progress.send_replace(Some(page.next.index));
            if page.bytes.is_empty() && !has_lease {
                return false;
            }
        }
    }
}
