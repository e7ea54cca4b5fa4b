//! Keeps a command that has killed one node from killing the next.
//!
//! A gateway retries a request at the next head or tail. That masks a crash only if the request did
//! not cause it. So a node names the command that it has been executing for long, in
//! `Extension::Executing`, and withdraws the name when the command ends. A replica that meets a
//! command which a failed node has named answers it with an error, and executes the rest of the
//! batch.
//!
//! The error is an ordinary reply in the batch's log entry. A head executes no request that its log
//! already has, so the error is never given for a write that took effect. Safety does not depend on
//! these messages: a lost name lets the command run again, and a lost withdrawal refuses a harmless
//! one. Both are repeated for that reason.

mod names;

pub use crate::compat::rules::fatal::Rule;
pub use names::{Announcer, Named};
