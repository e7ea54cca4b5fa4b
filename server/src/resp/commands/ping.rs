//! `PING` and `ECHO`: whether the node answers.

use crate::resp::command::{Action, Call, Command, CommandResult, Flags, LOCAL};
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::Rights;
use crate::resp::wire::Protocol;
use chainring_commands::Reply;
use chainring_model::chain::Reads;
use std::borrow::Cow;

pub(super) const PING: Command = Command {
    name: "PING",
    arity: -1,
    flags: Flags::new(&["fast"], Rights::LOGIN),
    group: "connection",
    echoes: true,
    summary: "Returns `PONG`, or the message. A node that cannot reach a majority returns a \
        `MASTERDOWN` error, unless the connection has `read-policy eventual`.",
    arguments: &[Argument::new("message", Kind::Text).optional()],
    run: ping,
    ..Command::NEW
};

pub(super) const ECHO: Command = Command {
    name: "ECHO",
    arity: 2,
    flags: LOCAL,
    group: "connection",
    echoes: true,
    summary: "Returns the message.",
    arguments: &[Argument::new("message", Kind::Text)],
    run: |call| Ok(Action::Reply(Reply::bulk(call.words[1]))),
    ..Command::NEW
};

const CUT_OFF: &str =
    "MASTERDOWN this node cannot reach a majority of the cluster: use another node";

fn ping(call: &mut Call<'_>) -> CommandResult {
    if call.settings.reads != Reads::Eventual && call.service.is_cut_off() {
        return Err(Reply::error(CUT_OFF));
    }
    let is_listening =
        !call.settings.subscriptions.is_empty() && call.client.protocol() == Protocol::Resp2;
    match &call.words[1..] {
        message @ ([] | [_]) if is_listening => {
            let message = Reply::bulk(message.concat());
            Ok(Action::Reply(Reply::Array(vec![Reply::text("pong"), message])))
        }
        [] => Ok(Action::Reply(Reply::Simple(Cow::Borrowed("PONG")))),
        [message] => Ok(Action::Reply(Reply::bulk(*message))),
        _ => call.wrong_arity(),
    }
}

#[cfg(test)]
mod tests {
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn a_message_comes_back() {
        assert_eq!(reply_to("PING"), r#"Simple("PONG")"#);
        assert_eq!(reply_to("PING a"), "Bulk([97])");
        assert_eq!(reply_to("ECHO a"), "Bulk([97])");
        assert_eq!(reply_to("PING a b"), "ERR wrong number of arguments for 'ping' command");
    }
}
