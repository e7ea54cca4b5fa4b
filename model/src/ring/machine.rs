//! The state machine that executes a [`Batch`] on one register. The protocol itself never
//! interprets commands.

use crate::kv::{Batch, Key, Value};
use std::fmt::Debug;
use std::panic::RefUnwindSafe;

/// A state machine that executes commands against a register's value, producing its next value and
/// the replies.
///
/// Like [a chain's state machine](crate::machine::Machine), it must not panic, and in production it
/// reads the cluster's agreed time. There is one reply per run (one connection's commands). An
/// empty reply means that none of the run's commands was executed.
pub trait Machine: Debug + Send + Sync + RefUnwindSafe {
    /// Executes the commands of a batch in order. `version` increases with each write of the key.
    fn execute(&self, batch: &Batch, key: &Key, version: u64, value: Option<&Value>) -> Executed;

    /// Executes each connection's commands in the batch, stopping before the first that needs to
    /// write, and returns the replies.
    fn read(&self, batch: &Batch, key: &Key, value: Option<&Value>) -> Vec<Value>;
}

/// The result of a batch on a register.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Executed {
    /// The register's new value, if the batch writes. `Some(None)` deletes it.
    pub write: Option<Option<Value>>,
    /// The encoded replies, one element for each connection's group of commands in the batch.
    pub replies: Vec<Value>,
}

impl Executed {
    /// Creates a result from its fields.
    pub fn new(write: Option<Option<Value>>, replies: Vec<Value>) -> Self {
        Executed { write, replies }
    }
}
