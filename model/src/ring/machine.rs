//! The state machine that executes a [`Batch`] on one register. The protocol knows no command.

use crate::kv::{Batch, Key, Value};
use std::fmt::Debug;
use std::panic::RefUnwindSafe;

/// Functions from commands and a register's value to its next value and the replies.
///
/// Like [the machine of a chain](crate::machine::Machine), it does not panic, and in a node it
/// reads the agreed time. An empty reply says that nothing of that run was executed.
pub trait Machine: Debug + Send + Sync + RefUnwindSafe {
    /// Executes the runs of a batch in order. Each write of a key gives it a higher `version`.
    fn execute(&self, batch: &Batch, key: &Key, version: u64, value: Option<&Value>) -> Executed;

    /// Executes each run as far as it changes nothing, and returns the replies.
    fn read(&self, batch: &Batch, key: &Key, value: Option<&Value>) -> Vec<Value>;
}

/// The result of a batch on a register.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Executed {
    /// The register's new value, if the batch writes. `Some(None)` deletes it.
    pub write: Option<Option<Value>>,
    /// The reply to each run.
    pub replies: Vec<Value>,
}

impl Executed {
    /// Creates a result from its fields.
    pub fn new(write: Option<Option<Value>>, replies: Vec<Value>) -> Self {
        Executed { write, replies }
    }
}
