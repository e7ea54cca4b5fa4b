//! Rewrites keys with their current values, at the replica's request.
//!
//! The model's `node/rewrite.rs` explains why. To the protocol these are ordinary operations. A
//! failed one is not retried, since the replica requests its key again.

use crate::node::context::Context;
use crate::node::protocol::Role;
use crate::node::ring::{RingProtocol, named};
use crate::node::session::client::GatewayClient;
use chainring_commands::{Header, RunWriter};
use chainring_model::chain::Reads;
use chainring_model::kv::{Batch, Key, Op, Outcome, Refusal, Value};
use futures_util::future::join_all;
use std::sync::Arc;
use std::time::Duration;

/// Minimum delay before a rewrite. A client's write in flight may have caused the request, and the
/// rewrite should not conflict with it.
const PAUSE: Duration = Duration::from_millis(500);

/// Maximum number of concurrent rewrites.
const CONCURRENCY: usize = 32;

/// Rewrites the keys that the replica requests, until the node stops.
pub(crate) async fn run_background(node: Arc<Context<RingProtocol>>) {
    let replica = node.registry.with_role(Role::Replica).next();
    let Some(replica) = replica else { return };
    let client = node.clients.first();
    let mut width = Width::new(node.members.memory.window_bytes());
    loop {
        let mut keys = replica.status().rewrites.take().into_iter().peekable();
        tokio::time::sleep(PAUSE).await;
        while keys.peek().is_some() {
            let some = keys.by_ref().take(width.keys()).map(|key| rewrite(client, key));
            width.learn(join_all(some).await.into_iter().flatten().max());
        }
    }
}

/// How many keys are rewritten at once. A value's size is unknown until it has been read, so this
/// follows the largest recent one.
struct Width {
    bytes: usize,
    largest: usize,
}

impl Width {
    fn new(bytes: usize) -> Self {
        Width { bytes, largest: bytes }
    }

    fn keys(&self) -> usize {
        (self.bytes / self.largest.max(1)).clamp(1, CONCURRENCY)
    }

    /// Takes the largest size among the last keys, if any could be read.
    fn learn(&mut self, largest: Option<usize>) {
        self.largest = largest.map_or(self.largest, |it| it.max(self.largest / 2));
    }
}

/// Rewrites a key with its current value by compare-and-swap, so that a concurrent write is never
/// overwritten. Returns the value's size if it was read.
async fn rewrite(client: &GatewayClient<RingProtocol>, key: Key) -> Option<usize> {
    let value = match client.call(key.clone(), Op::Get, Reads::Any).await {
        Outcome::Value(value) => value,
        Outcome::Refused(Refusal::Absent) => Value::from(""),
        _ => return None,
    };
    let (size, op) = (value.len(), swap_for_itself(&key, value));
    client.call(key, op, Reads::Any).await;
    Some(size)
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
    fn large_values_are_rewritten_few_at_a_time() {
        let mut width = Width::new(1600);
        let sizes =
            [Some(1), Some(1), None, Some(1), Some(1), Some(1), Some(1), Some(700), Some(1)];
        let keys = sizes.map(|size| {
            width.learn(size);
            width.keys()
        });
        assert_eq!(keys, [2, 4, 4, 8, 16, 32, 32, 2, 4]);
    }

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
