//! Brings other chains' messages to this node's subscribers, and their changes to its trackers.
//!
//! A [`Reader`] makes the decisions, and this module sends its requests. Messages are read from the
//! node's first subscription on, and changes while it has trackers.

use super::Executor;
use crate::mutex::lock;
use crate::resp::events::{FULL_PAGE, Feed};
use crate::resp::peers::calls::{FEW_TRIES, PAUSE, Request, Response, TRIES, take_message};
use chainring_commands::Message;
use chainring_commands::tracking::Change;
use chainring_model::front::backlog::{Page, Place};
use chainring_model::front::reader::{Answer, Audience, Phase, Reader};
use futures_util::future::{join, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt};
use stateright::actor::Id;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// How often a node looks whether a chain has given up its keys, and for how long it then tries to
/// read that chain to its end.
const RELEASE_INTERVAL: Duration = Duration::from_millis(500);
const RELEASE_TIME: Duration = Duration::from_secs(3);

impl Executor {
    /// Reads another chain whenever clients need it, and has it wake the clients that are blocked.
    pub(crate) async fn follow_chain(self, chain: usize) {
        if chain != self.node().own_chain() {
            let feeds = self.events().feeds();
            let feeds = feeds.iter().filter(|feed| feed.chain == chain);
            let reading = feeds.map(|feed| join(self.follow(feed), self.release_when_read(feed)));
            join(join_all(reading), self.keep_watched(chain)).await;
        }
    }

    /// Frees the clients from a chain that has given up its keys, once they have all its entries.
    /// Resets them instead if those cannot be read.
    async fn release_when_read(&self, feed: &Feed) {
        loop {
            sleep(RELEASE_INTERVAL).await;
            let map = self.map();
            if !feed.is_needed() || map.active().contains(&(feed.chain as u32)) {
                continue;
            }
            let reading = async {
                while self.read_to_end(feed).await.is_none() {
                    sleep(PAUSE).await;
                }
            };
            let is_read = timeout(RELEASE_TIME, reading).await.is_ok();
            if self.events().maps.number() == map.number {
                if !is_read {
                    self.events().reset(feed.audience);
                }
                self.events().release(feed);
            }
        }
    }

    async fn read_to_end(&self, feed: &Feed) -> Option<()> {
        let end = match feed.audience {
            _ if feed.phase() == Phase::Idle => return Some(()),
            Audience::Subscribers => self.ask_end(feed, FEW_TRIES).await?.1,
            Audience::Caches => self.ask_end_of_changes(feed).await?,
        };
        feed.until(|reader| reader.has_passed(end) || reader.phase() == Phase::Idle).await;
        Some(())
    }

    /// Asks all nodes of a chain where its stream ends, and returns the first that tells.
    pub(super) async fn ask_end(&self, feed: &Feed, tries: u32) -> Option<(Id, u64)> {
        let ask = |node| async move { (node, self.read_at(node, feed, None, tries).await) };
        let mut nodes = self.0.calls.others(Some(feed.chain));
        fastrand::shuffle(&mut nodes);
        let mut asked = FuturesUnordered::from_iter(nodes.into_iter().map(ask));
        loop {
            if let (node, Answer::End(end)) = asked.next().await? {
                return Some((node, end));
            }
        }
    }

    /// Asks where a chain's acknowledged changes end.
    pub(super) async fn ask_end_of_changes(&self, feed: &Feed) -> Option<u64> {
        let node = (*lock(&feed.source))?;
        // The member answers this once it has committed all that is acknowledged. The index in its
        // answer covers only messages.
        self.0.calls.call(node, Request::End, FEW_TRIES).await?;
        let answer = self.read_at(node, feed, None, FEW_TRIES).await;
        if let Answer::End(end) = answer { Some(end) } else { None }
    }

    async fn follow(&self, feed: &Feed) {
        let (mut turn, mut failures, mut tries, mut stream) = (0, 0, FEW_TRIES, Vec::new());
        loop {
            feed.until(|reader| reader.phase() != Phase::Idle).await;
            let nodes = self.0.calls.others(Some(feed.chain));
            turn %= nodes.len().max(1);
            let request = feed.reader.borrow().request(nodes.len());
            let mut answer = Answer::Missing;
            if let (Some(_), Some(node)) = (request, nodes.get(turn)) {
                let asked = Instant::now();
                answer = self.read_at(*node, feed, request, tries).await;
                if asked.elapsed() < PAUSE * FEW_TRIES {
                    tries = FEW_TRIES;
                }
            } else if let Some((node, end)) = self.ask_end(feed, TRIES).await
                // The chain may have got keys before that end. Its map then resets the clients.
                && (feed.is_needed() || self.status(feed.chain as u32).await.is_some())
            {
                turn = nodes.iter().position(|it| *it == node).unwrap_or(turn);
                (answer, stream) = (Answer::End(end), Vec::new());
            }
            if answer.is_useful() {
                *lock(&feed.source) = nodes.get(turn).copied();
                failures = if request.is_some() { 0 } else { failures };
            }
            feed.reader.send_modify(|reader| {
                if reader.on_answer(&answer, nodes.len()) && feed.is_needed() {
                    self.events().reset(feed.audience);
                }
                if let Answer::Page(page, _) = &answer {
                    self.deliver(feed.audience, &page.bytes, &mut stream);
                }
                if feed.audience == Audience::Caches && !self.events().trackers.has_clients() {
                    *reader = Reader::new(feed.audience);
                }
            });
            if !answer.is_useful() {
                (turn, failures) = (turn + 1, failures + 1);
                // On a slow link, a full page may need longer.
                tries = if failures < nodes.len() { FEW_TRIES } else { TRIES };
                sleep(PAUSE / 2).await;
            }
        }
    }

    /// Asks a node for the page at a place, or else for the end of its stream.
    async fn read_at(&self, node: Id, feed: &Feed, from: Option<Place>, tries: u32) -> Answer {
        let request = match feed.audience {
            Audience::Subscribers => from.map_or(Request::End, Request::Read),
            Audience::Caches => Request::Changes(from.map(|place| place.index)),
        };
        match (self.0.calls.call(node, request, tries).await, from) {
            (Some(Response::End(last) | Response::Changes { last, .. }), None) => Answer::End(last),
            (Some(Response::Page { page, is_current }), Some(_)) => {
                // A chain cannot go on without its only node, which has no lease in a long step.
                Answer::Page(page, is_current || self.0.calls.others(Some(feed.chain)) == [node])
            }
            (Some(Response::Changes { last, changes }), Some(_)) => {
                let is_last = changes.len() < FULL_PAGE;
                Answer::Page(Page { bytes: changes, next: Place::after(last) }, is_last)
            }
            (Some(Response::Gone), _) => Answer::Gone,
            _ => Answer::Missing,
        }
    }

    /// Passes a page on. `stream` keeps the start of a message whose rest is in later pages.
    fn deliver(&self, audience: Audience, page: &[u8], stream: &mut Vec<u8>) {
        if audience == Audience::Caches {
            return self.events().trackers.apply(&Change::decode(page));
        }
        stream.extend_from_slice(page);
        let mut rest = &stream[..];
        let messages = std::iter::from_fn(|| take_message(&mut rest));
        let is_cluster_mode = self.slot_ranges().is_some();
        self.events().subscribers.relay(messages.filter_map(Message::decode), is_cluster_mode);
        if rest.len() < stream.len() {
            *stream = rest.to_vec();
        }
    }
}
