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
    let op = swap_for_itself(&key, value);
    client.call(key, op, Reads::Any).await;
}

fn swap_for_itself(key: &Key, value: Value) -> Op {
    let plain = Op::CompareAndSwap { expected: value.clone(), new: value.clone() };
    if plain.check(key).is_ok() {
        return plain;
    }
    // A plain compare-and-swap takes no long value, and none that is stored with a time or a key
    // name. A Redis command does.
    let ((db, name), mut run) = (named(key, &value), RunWriter::new(&Header::default()));
    run.command(db, [b"SET", name, &value, b"IFEQ", &value, b"KEEPTTL"], false, 0);
    Op::of_batch(Batch::writing(vec![run.into_bytes().into()], Vec::new()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::kv::MAX_VALUE_BYTES;

    #[test]
    fn a_value_that_a_plain_operation_refuses_is_rewritten_by_a_command() {
        let (key, value) = (Key::from("k"), || Value::from("v"));
        assert!(swap_for_itself(&key, value()).is_plain());
        for value in [
            value().annotated(Some(9), None),
            value().annotated_at(Some(9), None, None),
            vec![b'v'; MAX_VALUE_BYTES + 1].into(),
        ] {
            assert!(swap_for_itself(&key, value).batch().is_some());
        }
    }
}
