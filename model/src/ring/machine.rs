//! What the commands of a [`Batch`] mean on one register. The protocol knows no command.

use crate::kv::{Batch, Key, Value};
use std::fmt::Debug;
use std::panic::RefUnwindSafe;

/// Pure functions from commands and a register's value to its next value and the replies.
///
/// As [the machine of a chain](crate::machine::Machine), it has no clock, draws no random number,
/// and does not panic. An empty reply says that nothing of that run was executed.
pub trait Machine: Debug + Send + Sync + RefUnwindSafe {
    /// Executes the runs of a batch in order. Each write of a key gives it a higher `version`.
    fn execute(&self, batch: &Batch, key: &Key, version: u64, value: Option<&Value>) -> Executed;

    /// Executes each run as far as it changes nothing, and returns the replies.
    fn read(&self, batch: &Batch, key: &Key, value: Option<&Value>) -> Vec<Value>;
}

/// What a batch does to a register.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub struct Executed {
    /// What the register holds afterwards, if the batch writes.
    pub write: Option<Option<Value>>,
    /// The reply to each run.
    pub replies: Vec<Value>,
}

impl Executed {
    /// See the fields.
    pub fn new(write: Option<Option<Value>>, replies: Vec<Value>) -> Self {
        Executed { write, replies }
    }
}
