//! A connection that stays at one node, and receives pushes between its replies.

use super::session::{Session, Shared, is_refusal};
use super::{Outcome, Sent};
use chainring_client::Connection;
use redis::{Cmd, ConnectionLike, PushKind, Value};

/// A connection in RESP3. It is a process of its own in the history.
pub struct Listener<'a> {
    shared: &'a Shared,
    process: u64,
    node: u32,
    connection: Connection,
    /// The contents of the messages and invalidations so far.
    pub pushes: Vec<Vec<Value>>,
}

impl<'a> Listener<'a> {
    /// Connects to any node.
    pub fn connect(session: &mut Session<'a>) -> Option<Self> {
        let shared = session.shared;
        let (node, mut connection) = shared.connect(&mut session.dice)?;
        redis::cmd("HELLO").arg(3).exec(&mut connection).ok()?;
        Some(Listener { shared, process: shared.process(), node, connection, pushes: Vec::new() })
    }

    /// Sends a command, and returns its reply unless that is an error or does not come.
    pub fn ask(&mut self, command: &Cmd) -> Option<(Sent, Value)> {
        let (began, Listener { process, node, .. }) = (self.shared.now(), &*self);
        let sent = Sent { process: *process, node: *node, began, ended: 0, outcome: Outcome::Done };
        let mut unsent = command.get_packed_command();
        loop {
            match self.connection.req_packed_command(&std::mem::take(&mut unsent)).ok()? {
                Value::Push { kind, data } if kind != PushKind::Subscribe => self.pushes.push(data),
                reply if is_refusal(&reply) => return None,
                Value::ServerError(error) => {
                    // A node that is cut off answers `PING` with `MASTERDOWN`.
                    if !["UNKNOWN", "MASTERDOWN"].contains(&error.code()) {
                        self.shared.complain(sent.node, command, &format!("{error:?}"));
                    }
                    return None;
                }
                reply => return Some((Sent { ended: self.shared.now(), ..sent }, reply)),
            }
        }
    }
}
