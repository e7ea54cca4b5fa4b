//! How a ring's keys are listed: all members are asked, and a quorum of each key's replicas has to
//! answer.
//!
//! A page covers a contiguous part of the ring. All members are asked at once for their registers
//! after the page's start, each for about its share of a page. The model's
//! [`listing`](chainring_model::ring::listing) merges the answers. A key on which replicas differ
//! is read, as by `GET`.

use crate::node::context::Context;
use crate::node::observe::ActorStatus;
use crate::node::protocol::has;
use crate::node::ring::RingProtocol;
use crate::node::session::client::ListQuery;
use crate::resp::{Position, Stored};
use chainring_model::chain::Reads;
use chainring_model::kv::{Key, Op, Outcome, Refusal};
use chainring_model::ring::listing::{At, Found, Page, merge};
use chainring_model::ring::msg::Scan;
use chainring_model::ring::place::position;
use chainring_model::ring::{Message, View};
use futures_util::stream::{self, StreamExt, TryStreamExt};
use stateright::actor::Id;
use std::collections::{BTreeMap, HashMap};

/// Maximum number of keys per page.
const PAGE: usize = 1000;

/// Number of extra keys requested from each node beyond its share of a page, since keys are not
/// spread perfectly evenly.
const SPARE: usize = 8;

/// Maximum number of concurrent reads of keys on which replicas disagree.
const CONCURRENCY: usize = 64;

/// Lists a page of keys after `from`, with their expiry times.
pub(super) async fn stored(
    node: &Context<RingProtocol>,
    from: Position,
    limit: usize,
) -> Option<Stored> {
    let (client, gateway) = (node.clients.first(), node.gateway(0)?);
    let after = from.after.map(|key| (position(&key), key));
    let limit = limit.clamp(1, PAGE);
    let merge = Merge { gateway: &gateway, after, limit, view: None, answers: BTreeMap::new() };
    let ((found, end), deadlines) = client.run_query(merge).await?;
    // Read each key on which replicas disagree, to learn whether it exists. If any read fails, the
    // whole page fails.
    let resolve = async |(key, is_agreed): (Key, bool)| {
        if is_agreed {
            return Ok(Some((key.clone(), deadlines.get(&key).copied())));
        }
        match client.call(key.clone(), Op::Get, Reads::Any).await {
            Outcome::Value(value) => Ok(Some((key, value.deadline()))),
            Outcome::Refused(Refusal::Absent) => Ok(None),
            outcome => Err(outcome),
        }
    };
    let resolved = stream::iter(found).map(resolve).buffered(CONCURRENCY).try_collect();
    let resolved: Vec<_> = resolved.await.ok()?;
    let keys = resolved.into_iter().flatten().collect();
    let next = end.map(|key| Position { part: 0, after: Some(key) });
    Some(Stored { keys, next })
}

/// Collects the members' answers for one page of keys.
struct Merge<'a> {
    gateway: &'a ActorStatus<RingProtocol>,
    after: Option<At>,
    limit: usize,
    /// The view under which the scan requests were sent to the members.
    view: Option<View>,
    /// Each member's answer. Invariant: all have the epoch of `view`, and come from its members.
    answers: BTreeMap<Id, Page>,
}

impl ListQuery<RingProtocol> for Merge<'_> {
    /// The merged keys, and the earliest expiry time reported for each.
    type Answer = (Found, HashMap<Key, i64>);

    fn ask(&mut self, ticket: u64) -> Vec<(Id, Message)> {
        let Some(view) = self.gateway.view() else { return Vec::new() };
        if self.view.as_ref().is_none_or(|asked| asked.epoch != view.epoch) {
            self.answers.clear();
        }
        let members = view.members();
        let holders = view.old.members().len().max(1);
        let share = (self.limit * usize::from(view.old.replicas)).div_ceil(holders);
        let limit = (share + SPARE) as u32; // bounded by the page size
        let (epoch, after) = (view.epoch, &self.after);
        let missing = members.into_iter().filter(|id| !self.answers.contains_key(id));
        let asked = missing.map(|id| {
            let after = after.clone();
            (id, Message::Scan(Scan { epoch, ticket, after, limit }))
        });
        let asked = asked.collect();
        self.view = Some(view);
        asked
    }

    fn take(&mut self, src: Id, page: Page) -> Option<Self::Answer> {
        let view = self.view.as_ref()?;
        if page.epoch != view.epoch || !view.members().contains(&src) {
            return None;
        }
        self.answers.insert(src, page);
        let found = merge(view, self.after.as_ref(), &self.answers, self.limit, &has())?;
        let mut deadlines = HashMap::new();
        for row in self.answers.values().flat_map(|page| &page.rows) {
            if let Some(deadline) = row.deadline() {
                let earliest = deadlines.entry(row.key.clone()).or_insert(deadline);
                *earliest = deadline.min(*earliest);
            }
        }
        Some((found, deadlines))
    }
}
