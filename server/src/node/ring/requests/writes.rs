//! Submits a ring's writes to the gateway in groups.
//!
//! Each write needs a request slot. Writes that find none wait together, in the same queue as
//! single operations, and those whose turn comes at the same time share a group.

use super::groups::KeyBatch;
use crate::node::context::Context;
use crate::node::ring::RingProtocol;
use chainring_model::kv::{OpId, Outcome, Refusal};
use chainring_model::ring::Message;
use chainring_model::ring::group::MAX_KEYS;
use chainring_model::ring::msg::Invoke;
use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::{FuturesUnordered, StreamExt};
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, oneshot};
use tokio::task::unconstrained;

/// The most writes that wait together. The slots that they have gathered are idle until they have
/// all, and hold up the operations behind them.
const WAITING_TOGETHER: usize = 32;

/// Writes that have a request slot each, or were refused because an operation ahead timed out.
type Turn = (Vec<KeyBatch>, Option<OwnedSemaphorePermit>);

/// The writes that are chosen for groups, and not yet submitted.
pub(super) struct Writes {
    node: Arc<Context<RingProtocol>>,
    waiting: FuturesUnordered<BoxFuture<'static, Turn>>,
    ready: Vec<Turn>,
}

impl Writes {
    pub fn new(node: Arc<Context<RingProtocol>>) -> Self {
        Writes { node, waiting: FuturesUnordered::new(), ready: Vec::new() }
    }

    /// Takes request slots for `writes`, or queues for them.
    pub fn add(&mut self, mut writes: Vec<KeyBatch>) {
        let client = self.node.clients.first();
        if let Some(slots) = client.free_slots(writes.len()) {
            let rest = writes.split_off(slots.num_permits());
            self.ready.push((std::mem::replace(&mut writes, rest), Some(slots)));
        }
        let mut rest = writes.into_iter();
        while rest.len() > 0 {
            let writes = Vec::from_iter(rest.by_ref().take(WAITING_TOGETHER));
            let client = client.clone();
            self.waiting.push(Box::pin(async move {
                // Out of budget, tokio would keep writes waiting that have their slots.
                let slots = unconstrained(client.wait_for_slots(writes.len() as u32)).await;
                (writes, slots)
            }));
        }
    }

    /// Waits for the turn of some writes. Returns `None` if none waits. The future may be dropped
    /// at any time.
    pub async fn next_turn(&mut self) -> Option<()> {
        self.ready.push(self.waiting.next().await?);
        Some(())
    }

    /// Submits or refuses the writes whose turn has come. Calls `begun` with each, and with where
    /// its outcome arrives.
    pub fn submit(&mut self, mut begun: impl FnMut(KeyBatch, oneshot::Receiver<Outcome>)) {
        while !self.waiting.is_empty() && self.next_turn().now_or_never().is_some() {}
        let mut turns = std::mem::take(&mut self.ready);
        for (writes, _) in turns.extract_if(.., |(_, slots)| slots.is_none()) {
            writes.into_iter().for_each(|it| begun(it, refusal()));
        }
        let granted = turns.into_iter().filter_map(|(writes, slots)| Some((writes, slots?)));
        let merged = granted.reduce(|(mut writes, mut slots), (more, their_slots)| {
            writes.extend(more);
            slots.merge(their_slots);
            (writes, slots)
        });
        let Some((writes, mut slots)) = merged else { return };
        let mut rest = writes.into_iter();
        while rest.len() > 0 {
            let count = rest.len().min(MAX_KEYS);
            let group = &rest.as_slice()[..count];
            let outcomes = slots.split(count).and_then(|slots| self.invoke(group, slots));
            let mut outcomes = outcomes.into_iter().flatten();
            for write in rest.by_ref().take(count) {
                begun(write, outcomes.next().unwrap_or_else(refusal));
            }
        }
    }

    /// Sends one group to the gateway, and returns where its outcomes arrive.
    fn invoke(
        &self,
        group: &[KeyBatch],
        slots: OwnedSemaphorePermit,
    ) -> Option<Vec<oneshot::Receiver<Outcome>>> {
        let invoke = |(id, it): (&OpId, &KeyBatch)| Invoke {
            id: *id,
            key: it.key.clone(),
            op: it.op.clone(),
        };
        let outcomes = self.node.clients.first().invoke_group(slots, |ids| {
            Message::InvokeKeys(ids.iter().zip(group).map(invoke).collect())
        })?;
        if let Some(gateway) = self.node.gateway(0) {
            gateway.update(|status| status.keys_written_in_groups += group.len() as u64);
        }
        Some(outcomes)
    }
}

/// Returns the outcome of a write that was never sent.
fn refusal() -> oneshot::Receiver<Outcome> {
    let (notify, outcome) = oneshot::channel();
    _ = notify.send(Outcome::Refused(Refusal::Unavailable));
    outcome
}
