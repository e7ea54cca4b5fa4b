//! `CLIENT`: inspects and manages this node's connections.

use super::tracking::{CACHING, GETREDIR, TRACKING, TRACKINGINFO};
use crate::resp::client::{Filter, client_name};
use crate::resp::command::{ADMIN, Action, Call, Command, CommandResult, HELP, InMulti, LOCAL};
use crate::resp::events::Unblock;
use crate::resp::settings::Replies;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::wire::Words;
use crate::resp::words::{SYNTAX, number, printable};
use chainring_commands::Reply;
use std::collections::BTreeSet;

const ROW: Command = Command { flags: LOCAL, group: "connection", ..Command::NEW };

pub(super) const CLIENT: Command = Command {
    name: "CLIENT",
    arity: -2,
    since: "2.4.0",
    keeps_caching: true,
    summary: "Inspects and manages the connections of this node.",
    subcommands: &[
        CACHING,
        GETNAME,
        GETREDIR,
        ID,
        INFO,
        KILL,
        LIST,
        NO_EVICT,
        NO_TOUCH,
        REPLY,
        SETINFO,
        SETNAME,
        TRACKING,
        TRACKINGINFO,
        UNBLOCK,
        HELP,
    ],
    ..ROW
};

const GETNAME: Command = Command {
    name: "GETNAME",
    arity: 2,
    since: "2.6.9",
    summary: "Returns the connection's name.",
    run: name,
    ..ROW
};

const ID: Command = Command {
    name: "ID",
    arity: 2,
    since: "5.0.0",
    summary: "Returns the connection's id.",
    run: |call| Ok(Action::Reply(integer(call.client.number))),
    ..ROW
};

const INFO: Command = Command {
    name: "INFO",
    arity: 2,
    since: "6.2.0",
    summary: "Returns information about the connection.",
    run: info,
    ..ROW
};

const KILL: Command = Command {
    name: "KILL",
    arity: -3,
    flags: ADMIN,
    since: "2.4.0",
    summary: "Closes connections of this node: the one from an address, or all that match the \
        filters (except this one, unless SKIPME no). Returns how many were closed.",
    arguments: &[Argument::new(
        "filter",
        Kind::OneOf(&[
            Argument::new("ip:port", Kind::Text),
            Argument::new(
                "filters",
                Kind::Block(&[
                    Argument::new("client-id", Kind::Integer).token("ID").optional(),
                    CLIENT_TYPE.optional(),
                    Argument::new("username", Kind::Text).token("USER").optional(),
                    Argument::new("addr", Kind::Text).token("ADDR").optional(),
                    Argument::new("laddr", Kind::Text).token("LADDR").optional(),
                    Argument::new("yes/no", Kind::Text).token("SKIPME").optional(),
                ]),
            ),
        ]),
    )],
    run: kill,
    ..ROW
};

const LIST: Command = Command {
    name: "LIST",
    arity: -2,
    flags: ADMIN,
    since: "2.4.0",
    summary: "Lists the connections of this node: all of them, those of one type, or those with \
        the given ids.",
    differs: Some(("CLIENT LIST", "memory figures count only pending input and output")),
    arguments: &[
        CLIENT_TYPE.optional(),
        Argument::new("client-id", Kind::Integer).token("ID").optional().many(),
    ],
    run: list,
    ..ROW
};

const NO_EVICT: Command = Command {
    name: "NO-EVICT",
    arity: 3,
    flags: ADMIN,
    since: "7.0.0",
    summary: "Sets a flag that CLIENT LIST shows. The connection can still be closed when clients \
        use too much memory.",
    arguments: &[ON_OR_OFF],
    run: |call| {
        call.client.set_no_evict(on_or_off(call)?);
        Ok(Action::Reply(Reply::OK))
    },
    ..ROW
};

const NO_TOUCH: Command = Command {
    name: "NO-TOUCH",
    arity: 3,
    since: "7.2.0",
    summary: "Sets a flag that CLIENT LIST shows. Chainring does not track key access times.",
    arguments: &[ON_OR_OFF],
    run: |call| {
        call.client.set_no_touch(on_or_off(call)?);
        Ok(Action::Reply(Reply::OK))
    },
    ..ROW
};

const REPLY: Command = Command {
    name: "REPLY",
    arity: 3,
    since: "3.2.0",
    in_multi: InMulti::Immediate,
    summary: "Turns the connection's replies on or off, or skips the next one.",
    arguments: &[Argument::new("ON|OFF|SKIP", Kind::Text)],
    run: |call| {
        let settings = &mut *call.settings;
        settings.replies = match &call.words[2].to_ascii_uppercase()[..] {
            b"ON" => Replies::On,
            b"SKIP" if settings.replies != Replies::Off => Replies::SkipNext,
            b"OFF" | b"SKIP" => Replies::Off,
            _ => return Err(SYNTAX),
        };
        settings.is_silent = settings.replies != Replies::On;
        Ok(Action::Reply(Reply::OK))
    },
    ..ID
};

const SETINFO: Command = Command {
    name: "SETINFO",
    arity: 4,
    since: "7.2.0",
    summary: "Records the name or version of the client library.",
    arguments: &[Argument::new(
        "attr",
        Kind::OneOf(&[
            Argument::new("libname", Kind::Text).token("LIB-NAME"),
            Argument::new("libver", Kind::Text).token("LIB-VER"),
        ]),
    )],
    run: |call| call.client.note(call.words[2], call.words[3]).map(Action::Reply),
    ..ROW
};

const SETNAME: Command = Command {
    name: "SETNAME",
    arity: 3,
    since: "2.6.9",
    summary: "Names the connection.",
    differs: Some(("CLIENT SETNAME, CLIENT SETINFO", "names and versions up to 256 bytes long")),
    arguments: &[Argument::new("connection-name", Kind::Text)],
    run: |call| {
        call.client.rename(client_name(call.words[2])?);
        Ok(Action::Reply(Reply::OK))
    },
    ..ROW
};

const UNBLOCK: Command = Command {
    name: "UNBLOCK",
    arity: -3,
    flags: ADMIN,
    since: "5.0.0",
    summary: "Ends the blocking command of a connection of this node, as if its time were up or \
        with an error. Returns 1 if the connection was blocked.",
    arguments: &[
        Argument::new("client-id", Kind::Integer),
        Argument::new(
            "unblock-type",
            Kind::OneOf(&[Argument::word("timeout", "TIMEOUT"), Argument::word("error", "ERROR")]),
        )
        .optional(),
    ],
    run: unblock,
    ..ROW
};

const CLIENT_TYPE: Argument = Argument::new(
    "client-type",
    Kind::OneOf(&[
        Argument::word("normal", "NORMAL"),
        Argument::word("master", "MASTER"),
        Argument::word("replica", "REPLICA"),
        Argument::word("pubsub", "PUBSUB"),
    ]),
)
.token("TYPE");

const ON_OR_OFF: Argument = Argument::new(
    "enabled",
    Kind::OneOf(&[Argument::word("on", "ON"), Argument::word("off", "OFF")]),
);

fn name(call: &mut Call<'_>) -> CommandResult {
    Ok(Action::Reply(match &call.client.name()[..] {
        "" => Reply::Nil,
        name => Reply::text(name),
    }))
}

fn info(call: &mut Call<'_>) -> CommandResult {
    let mut line = String::new();
    call.client.describe(&mut line);
    Ok(Action::Reply(Reply::verbatim(line)))
}

fn list(call: &mut Call<'_>) -> CommandResult {
    let selection = parse_list(&call.words[2..])?;
    Ok(Action::Reply(Reply::verbatim(call.shared.clients.list(&selection))))
}

fn kill(call: &mut Call<'_>) -> CommandResult {
    let own = call.client.number;
    let (selection, by_address) = parse_kill(&call.words[2..], own, &call.shared.guard.names())?;
    let (killed, itself) = call.shared.clients.kill(&selection, own);
    let reply = match (by_address, killed) {
        (true, 0) => return Err(Reply::error("ERR No such client")),
        (true, _) => Reply::OK,
        (false, killed) => integer(killed as u64),
    };
    Ok(if itself { Action::LastReply(reply) } else { Action::Reply(reply) })
}

fn unblock(call: &mut Call<'_>) -> CommandResult {
    let how = match &call.words[3..] {
        [] => Unblock::Timeout,
        [how] if how.eq_ignore_ascii_case(b"timeout") => Unblock::Timeout,
        [how] if how.eq_ignore_ascii_case(b"error") => Unblock::Error,
        [_] => return Err(Reply::error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")),
        _ => return Err(SYNTAX),
    };
    let client = u64::try_from(call.integer(2)?).ok();
    let found = call.shared.mode.chains().zip(client);
    let was_blocked =
        found.is_some_and(|(executor, it)| executor.events().waiters.unblock(it, how));
    Ok(Action::Reply(Reply::Integer(was_blocked.into())))
}

fn on_or_off(call: &Call<'_>) -> Result<bool, Reply> {
    match &call.words[2].to_ascii_lowercase()[..] {
        b"on" => Ok(true),
        b"off" => Ok(false),
        _ => Err(SYNTAX),
    }
}

/// Parses the arguments of `CLIENT LIST`.
fn parse_list(words: &Words<'_>) -> Result<Filter, Reply> {
    let mut selection = Filter::default();
    match words {
        [] => {}
        [word, kind] if word.eq_ignore_ascii_case(b"type") => {
            choose_type(&mut selection, kind)?;
        }
        [word, numbers @ ..] if word.eq_ignore_ascii_case(b"id") && !numbers.is_empty() => {
            let numbers: Option<BTreeSet<_>> = numbers
                .iter()
                .map(|word| number(word).and_then(|number| u64::try_from(number).ok()))
                .collect();
            selection.numbers = Some(numbers.ok_or(Reply::error("ERR Invalid client ID"))?);
        }
        _ => return Err(SYNTAX),
    }
    Ok(selection)
}

/// Parses the arguments of `CLIENT KILL`. Also returns whether they have the old form, a lone
/// address.
fn parse_kill(words: &Words<'_>, own: u64, users: &[String]) -> Result<(Filter, bool), Reply> {
    let mut selection = Filter::default();
    if let [peer] = words {
        selection.peer = Some(peer.to_vec());
        return Ok((selection, true));
    }
    selection.skips = Some(own);
    for pair in words.chunks(2) {
        let [option, value] = pair else {
            return Err(SYNTAX);
        };
        match &option.to_ascii_lowercase()[..] {
            b"id" => {
                let number = number(value).and_then(|number| u64::try_from(number).ok());
                let number = number.filter(|number| *number > 0);
                let number =
                    number.ok_or(Reply::error("ERR client-id should be greater than 0"))?;
                selection.numbers = Some(BTreeSet::from([number]));
            }
            b"type" => choose_type(&mut selection, value)?,
            b"addr" => selection.peer = Some(value.to_vec()),
            b"laddr" => selection.local = Some(value.to_vec()),
            b"user" if users.iter().any(|user| user.as_bytes() == *value) => {
                selection.user = Some(value.to_vec());
            }
            b"user" => {
                let user = printable(value, 128);
                return Err(Reply::Error(format!("ERR No such user '{user}'").into()));
            }
            b"skipme" if value.eq_ignore_ascii_case(b"yes") => selection.skips = Some(own),
            b"skipme" if value.eq_ignore_ascii_case(b"no") => selection.skips = None,
            _ => return Err(SYNTAX),
        }
    }
    Ok((selection, false))
}

/// Narrows a filter to one client type. No client here is a master or a replica.
fn choose_type(selection: &mut Filter, kind: &[u8]) -> Result<(), Reply> {
    match &kind.to_ascii_lowercase()[..] {
        b"normal" => selection.listens = Some(false),
        b"pubsub" => selection.listens = Some(true),
        b"master" | b"replica" | b"slave" => selection.is_none = true,
        _ => {
            let kind = printable(kind, 128);
            return Err(Reply::Error(format!("ERR Unknown client type '{kind}'").into()));
        }
    }
    Ok(())
}

fn integer(number: u64) -> Reply {
    Reply::Integer(i64::try_from(number).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn connections_are_chosen_in_redis_words() {
        assert_eq!(reply_to("CLIENT ID"), "Integer(1)");
        assert_eq!(reply_to("CLIENT GETNAME"), "Nil");
        assert_eq!(reply_to("CLIENT KILL ID 7"), "Integer(0)");
        assert_eq!(reply_to("CLIENT KILL ID 1 SKIPME no"), "Integer(1), and closes");
        assert_eq!(reply_to("CLIENT KILL 127.0.0.1:1"), "ERR No such client");
        assert_eq!(reply_to("CLIENT KILL ID 0"), "ERR client-id should be greater than 0");
        assert_eq!(reply_to("CLIENT LIST ID x"), "ERR Invalid client ID");
        assert_eq!(reply_to("CLIENT LIST TYPE wat"), "ERR Unknown client type 'wat'");
        assert_eq!(reply_to("CLIENT NO-EVICT maybe"), "ERR syntax error");
    }

    #[test]
    fn a_name_that_is_too_long_hears_so() {
        let (fits, long) = ("x".repeat(256), "x".repeat(257));
        assert_eq!(reply_to(&format!("CLIENT SETNAME {fits}")), r#"Simple("OK")"#);
        let error = |what: &str| format!("ERR {what} cannot be longer than 256 bytes.");
        assert_eq!(reply_to(&format!("CLIENT SETNAME {long}")), error("Client names"));
        assert_eq!(reply_to(&format!("HELLO 3 SETNAME {long}")), error("Client names"));
        assert_eq!(reply_to(&format!("CLIENT SETINFO LIB-NAME {long}")), error("lib-name"));
    }
}
