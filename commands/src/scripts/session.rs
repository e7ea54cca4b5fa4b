//! What passes between a running script and its entry.

use crate::reply::Reply;
use mlua::{Function, Value};
use std::rc::Rc;

/// What a script asks of the entry that runs it.
#[derive(PartialEq)]
pub(super) struct Request {
    pub action: Action,
    /// There is at least one.
    pub words: Vec<Vec<u8>>,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Action {
    Call {
        resp3: bool,
    },
    /// The reply is a boolean, or nil for an unknown command.
    CheckRights,
}

/// The running script's connection to its entry.
#[derive(Default)]
pub(super) struct Session {
    /// Takes `request` and leaves `reply`, unless it ends the script.
    pub bridge: Option<Function>,
    pub request: Option<Request>,
    pub reply: Option<Rc<Reply>>,
    /// Follows `redis.setresp`.
    pub resp3: bool,
    /// The error that the script did not catch.
    pub failure: Option<Failure>,
}

/// An error that a script did not catch.
pub(super) struct Failure {
    pub error: Value,
    pub line: Option<usize>,
}
