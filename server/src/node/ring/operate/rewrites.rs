//! Rewrites keys with their current values, at the replica's request.
//!
//! The model's `node/rewrite.rs` explains why. To the protocol these are ordinary operations. A
//! failed one is not retried, since the replica requests its key again.

use crate::node::operate::Context;
use crate::node::protocol::Role;
use crate::node::ring::{RingProtocol, named};
use crate::node::session::client::GatewayClient;
use chainring_commands::{Header, RunWriter};
use chainring_model::chain::Reads;
use chainring_model::kv::{Batch, Key, Op, Outcome, Refusal, Value};
use futures_util::stream::{self, StreamExt};
use std::sync::Arc;
use std::time::Duration;

/// Minimum delay before a rewrite. A client's write in flight may have caused the request, and the
/// rewrite should not conflict with it.
const PAUSE: Duration = Duration::from_millis(500);

/// Maximum number of concurrent rewrites.
const CONCURRENCY: usize = 32;

/// Rewrites the keys that the replica requests, until the node stops.
pub(super) async fn run_background(node: Arc<Context<RingProtocol>>) {
    let replica = node.registry.with_role(Role::Replica).next();
    let (Some(replica), Some(client)) = (replica, node.clients.first()) else { return };
    loop {
        let keys = replica.status().rewrites.take();
        tokio::time::sleep(PAUSE).await;
        stream::iter(keys).for_each_concurrent(CONCURRENCY, |key| rewrite(client, key)).await;
    }
}

/// Rewrites a key with its current value by compare-and-swap, so that a concurrent write is never
/// overwritten.
async fn rewrite(client: &GatewayClient<RingProtocol>, key: Key) {
    let value = match client.call(key.clone(), Op::Get, Reads::Any).await {
        Outcome::Value(value) => value,
        Outcome::Refused(Refusal::Absent) => Value::from(""),
        _ => return,
    };
    let op = if value.deadline().is_some() || value.name().is_some() {
        // A plain compare-and-swap cannot write the expiry time or key name stored with the value,
        // so use a Redis command instead.
        let ((db, name), mut run) = (named(&key, &value), RunWriter::new(&Header::default()));
        run.command(db, [b"SET", name, &value, b"IFEQ", &value, b"KEEPTTL"], false, 0);
        Op::of_batch(Batch::writing(vec![run.into_bytes().into()], Vec::new()))
    } else {
        Op::CompareAndSwap { expected: value.clone(), new: value }
    };
    client.call(key, op, Reads::Any).await;
}
