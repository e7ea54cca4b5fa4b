//! `HELLO`: switches to RESP2 or RESP3, and describes the server.

use super::auth::Login;
use crate::resp::client::{Client, client_name};
use crate::resp::command::{Action, Call, Command, CommandResult, InMulti, OPEN};
use crate::resp::secrets::Secrets;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::Rights;
use crate::resp::wire::{Protocol, Words};
use crate::resp::words::{number, printable};
use chainring_commands::Reply;

pub(super) const HELLO: Command = Command {
    name: "HELLO",
    arity: -1,
    flags: OPEN,
    group: "connection",
    since: "6.0.0",
    in_multi: InMulti::Refused,
    secrets: Secrets::AuthOption,
    summary: "Switches to RESP2 or RESP3 and returns information about the server.",
    differs: Some((
        "HELLO",
        "`server` is `chainring`, and `version` is Chainring's version, without `answer-as-redis`",
    )),
    arguments: &[
        Argument::new("protover", Kind::Integer).optional(),
        Argument::new(
            "auth",
            Kind::Block(&[
                Argument::new("username", Kind::Text),
                Argument::new("password", Kind::Text),
            ]),
        )
        .token("AUTH")
        .optional(),
        Argument::new("clientname", Kind::Text).token("SETNAME").optional(),
    ],
    run: hello,
    ..Command::NEW
};

/// The parsed arguments of `HELLO`.
#[derive(Default)]
struct HelloOptions {
    protocol: Option<Protocol>,
    login: Option<Login>,
    name: Option<String>,
}

const NO_AUTH: Reply = Reply::error(
    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> \
     AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol \
     version at the same time",
);

fn hello(call: &mut Call<'_>) -> CommandResult {
    // Parse all options first, so that none is applied if one is invalid.
    let HelloOptions { protocol, login, name } = HelloOptions::of(&call.words[1..])?;
    let (claimed, mode) = (call.shared.claimed_version(), call.shared.mode.name());
    let role = if call.service.is_cut_off() { "replica" } else { "master" };
    let zone = call.shared.mode.zone();
    let apply = move |client: &Client| {
        if let Some(name) = name {
            client.rename(name);
        }
        if let Some(protocol) = protocol {
            client.set_protocol(protocol);
        }
        about(client, claimed, mode, role, zone)
    };
    match login {
        Some(login) => login.then(call, apply),
        None if !call.client.rights().has(Rights::LOGIN) => Err(NO_AUTH),
        None => Ok(Action::Reply(apply(call.client))),
    }
}

/// Builds the reply to `HELLO`.
fn about(
    client: &Client,
    redis_version: Option<&str>,
    mode: &str,
    role: &str,
    zone: Option<String>,
) -> Reply {
    let pair = |name: &str, reply| (Reply::text(name), reply);
    let mut fields = vec![
        pair("server", Reply::text(redis_version.map_or("chainring", |_| "redis"))),
        pair("version", Reply::text(redis_version.unwrap_or(env!("CARGO_PKG_VERSION")))),
        pair("proto", Reply::Integer(client.protocol().number())),
        pair("id", Reply::Integer(i64::try_from(client.number).unwrap_or(i64::MAX))),
        pair("mode", Reply::text(mode)),
        pair("role", Reply::text(role)),
        pair("modules", Reply::Array(Vec::new())),
    ];
    fields.extend(zone.map(|zone| pair("availability_zone", Reply::text(zone))));
    Reply::Map(fields)
}

impl HelloOptions {
    /// Parses the arguments of `HELLO`.
    fn of(words: &Words<'_>) -> Result<Self, Reply> {
        let Some((version, mut options)) = words.split_first() else {
            return Ok(HelloOptions::default());
        };
        let protocol = match number(version) {
            Some(2) => Protocol::Resp2,
            Some(3) => Protocol::Resp3,
            Some(_) => return Err(Reply::error("NOPROTO unsupported protocol version")),
            None => {
                return Err(Reply::error("ERR Protocol version is not an integer or out of range"));
            }
        };
        let mut asked = HelloOptions { protocol: Some(protocol), ..HelloOptions::default() };
        while let [option, rest @ ..] = options {
            options = match rest {
                [user, password, rest @ ..] if option.eq_ignore_ascii_case(b"auth") => {
                    asked.login = Some(Login::new(user, password));
                    rest
                }
                [chosen, rest @ ..] if option.eq_ignore_ascii_case(b"setname") => {
                    asked.name = Some(client_name(chosen)?);
                    rest
                }
                _ => {
                    let option = printable(option, 128);
                    let text = format!("ERR Syntax error in HELLO option '{option}'");
                    return Err(Reply::Error(text.into()));
                }
            };
        }
        Ok(asked)
    }
}

#[cfg(test)]
mod tests {
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn versions_and_options_are_checked() {
        assert!(reply_to("HELLO").contains("Integer(2)"));
        assert!(reply_to("HELLO 3 AUTH default x SETNAME me").contains("Integer(3)"));
        assert_eq!(reply_to("HELLO 4"), "NOPROTO unsupported protocol version");
        assert_eq!(reply_to("HELLO x"), "ERR Protocol version is not an integer or out of range");
        assert_eq!(reply_to("HELLO 3 WAT"), "ERR Syntax error in HELLO option 'WAT'");
        assert_eq!(reply_to("HELLO 3 AUTH me x"), "alone");
    }
}
