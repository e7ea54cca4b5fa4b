//! `COMMAND`: describes the command table to clients.
//!
//! `redis-cli` uses `COMMAND DOCS` for the hints that it shows while the user types.

use crate::resp::command::{Action, Call, Command, CommandResult, HELP, LOCAL, Table};
use crate::resp::syntax::{self, Argument, Kind, map, simple};
use crate::resp::users::Rights;
use crate::resp::wire::Words;
use crate::resp::words::{SYNTAX, few, pattern};
use chainring_commands::Reply;
use chainring_commands::key_specs::{self, Place};

const ROW: Command = Command { flags: LOCAL, group: "server", since: "2.8.13", ..Command::NEW };

pub(super) const COMMAND: Command = Command {
    name: "COMMAND",
    arity: -1,
    summary: "Describes the commands.",
    differs: Some(("COMMAND", "the commands in the table above; no tips, and no notes on keys")),
    subcommands: &[COUNT, DOCS, INFO, GETKEYS, GETKEYSANDFLAGS, LIST, HELP],
    run: |call| Ok(Action::Reply(info(call.table, &[]))),
    ..ROW
};

const COUNT: Command = Command {
    name: "COUNT",
    arity: 2,
    summary: "Returns the number of commands.",
    run: count,
    ..ROW
};

const DOCS: Command = Command {
    name: "DOCS",
    arity: -2,
    since: "7.0.0",
    summary: "Returns the documentation of commands.",
    arguments: &[Argument::new("command-name", Kind::Text).optional().many()],
    run: |call| Ok(Action::Reply(docs(call.table, few(&call.words[2..])?))),
    ..ROW
};

const INFO: Command = Command {
    name: "INFO",
    arity: -2,
    summary: "Returns the arity, flags and key positions of commands.",
    arguments: &[Argument::new("command-name", Kind::Text).optional().many()],
    run: |call| Ok(Action::Reply(info(call.table, few(&call.words[2..])?))),
    ..ROW
};

const GETKEYS: Command = Command {
    name: "GETKEYS",
    arity: -3,
    summary: "Returns the arguments of a command that are keys.",
    arguments: &[
        Argument::new("command", Kind::Text),
        Argument::new("arg", Kind::Text).optional().many(),
    ],
    run: |call| Ok(Action::Reply(Reply::bulks(keys_of(call, &call.words[2..])?.1))),
    ..ROW
};

const GETKEYSANDFLAGS: Command = Command {
    name: "GETKEYSANDFLAGS",
    since: "7.0.0",
    summary: "Returns the keys of a command, each with what the command does to it.",
    run: keys_and_flags,
    ..GETKEYS
};

const LIST: Command = Command {
    name: "LIST",
    arity: -2,
    since: "7.0.0",
    summary: "Lists command names: all of them, those in a category, or those that match a \
        pattern. There are no modules.",
    arguments: &[Argument::new(
        "filterby",
        Kind::OneOf(&[
            Argument::new("module-name", Kind::Text).token("MODULE"),
            Argument::new("category", Kind::Text).token("ACLCAT"),
            Argument::new("pattern", Kind::Pattern).token("PATTERN"),
        ]),
    )
    .token("FILTERBY")
    .optional()],
    run: |call| list(call, &call.words[2..]).map(Action::Reply),
    ..ROW
};

/// Redis's ACL categories, in its order.
pub(super) const CATEGORIES: [&str; 21] = [
    "keyspace",
    "read",
    "write",
    "set",
    "sortedset",
    "list",
    "hash",
    "string",
    "bitmap",
    "hyperloglog",
    "geo",
    "stream",
    "pubsub",
    "admin",
    "fast",
    "slow",
    "blocking",
    "dangerous",
    "connection",
    "transaction",
    "scripting",
];

fn count(call: &mut Call<'_>) -> CommandResult {
    Ok(Action::Reply(Reply::count(call.table.commands.len())))
}

/// Answers `COMMAND LIST [FILTERBY …]`.
fn list(call: &Call<'_>, filter: &Words<'_>) -> Result<Reply, Reply> {
    let all = call.table.rows();
    let chosen: Vec<_> = match filter {
        [] => all.collect(),
        [word, kind, value] if word.eq_ignore_ascii_case(b"filterby") => {
            match &kind.to_ascii_lowercase()[..] {
                b"module" => Vec::new(),
                b"aclcat" => {
                    let is_named = |name: &&str| name.as_bytes().eq_ignore_ascii_case(value);
                    let is = |command: &Command| command.categories().iter().any(is_named);
                    all.filter(|(_, command)| is(command)).collect()
                }
                b"pattern" => {
                    let pattern = pattern(&value.to_ascii_lowercase())?;
                    all.filter(|(name, _)| pattern.matches(name.as_bytes())).collect()
                }
                _ => return Err(SYNTAX),
            }
        }
        _ => return Err(SYNTAX),
    };
    Ok(Reply::Array(chosen.into_iter().map(|(name, _)| Reply::text(&name)).collect()))
}

fn keys_and_flags(call: &mut Call<'_>) -> CommandResult {
    let words = &call.words[2..];
    let (command, keys) = keys_of(call, words)?;
    let own = [command.own_key_flags(); 2];
    let flags = command.spec.map_or(own, |spec| key_specs::flags(spec, words));
    let pair = |(at, key): (usize, &[u8])| {
        Reply::Array(vec![Reply::bulk(key), key_specs::flag_set(flags[at.min(1)])])
    };
    Ok(Action::Reply(Reply::Array(keys.into_iter().enumerate().map(pair).collect())))
}

/// Finds the command that `words` call, and its keys.
fn keys_of<'a>(
    call: &Call<'_>,
    words: &Words<'a>,
) -> Result<(&'static Command, Vec<&'a [u8]>), Reply> {
    let (command, _) =
        find_full(call.table, words[0]).ok_or(Reply::error("ERR Invalid command specified"))?;
    let found = match words.get(1).filter(|_| !command.subcommands.is_empty()) {
        Some(sub) => command.subcommand(sub),
        None => Some(command),
    };
    let found = found.filter(|found| found.takes(words.len()));
    let found =
        found.ok_or(Reply::error("ERR Invalid number of arguments specified for command"))?;
    let keys = found.keys_among(words);
    if keys.is_empty() && !found.flag_words().contains(&"movablekeys") {
        return Err(Reply::error("ERR The command has no key arguments"));
    }
    if keys.is_empty() && found.group != "scripting" {
        return Err(Reply::error("ERR Invalid arguments specified for command"));
    }
    Ok((found, keys))
}

/// Answers `COMMAND INFO [name …]`, and plain `COMMAND`.
fn info(table: &Table, names: &Words<'_>) -> Reply {
    if names.is_empty() {
        return Reply::Array(table.commands.iter().map(|command| command.info(None)).collect());
    }
    let found = |name: &&[u8]| match find_full(table, name) {
        Some((command, container)) => command.info(container),
        None => Reply::Nil,
    };
    Reply::Array(names.iter().map(found).collect())
}

/// Answers `COMMAND DOCS [name …]`, skipping unknown names.
fn docs(table: &Table, names: &Words<'_>) -> Reply {
    if names.is_empty() {
        return Reply::Map(table.commands.iter().map(|command| command.docs(None)).collect());
    }
    let found = names.iter().filter_map(|name| find_full(table, name));
    Reply::Map(found.map(|(command, container)| command.docs(container)).collect())
}

/// Finds a command's table entry and its parent command's name by a full name, such as `get` or
/// `client|id`.
fn find_full(table: &Table, name: &[u8]) -> Option<(&'static Command, Option<&'static str>)> {
    let find = |name| table.find(name);
    match name.iter().position(|byte| *byte == b'|') {
        None => find(name).map(|command| (command, None)),
        Some(bar) => {
            let container = find(&name[..bar])?;
            let sub = container.subcommand(&name[bar + 1..])?;
            Some((sub, Some(container.name)))
        }
    }
}

impl Command {
    /// Returns the ACL [`CATEGORIES`] that the command belongs to.
    pub(super) fn categories(&self) -> Vec<&'static str> {
        let belongs = |category: &str| match category {
            "read" => self.flags.needs.has(Rights::READ),
            "write" => self.flags.needs.has(Rights::WRITE),
            "admin" | "dangerous" => self.flags.needs.has(Rights::ADMIN),
            "fast" => self.flag_words().contains(&"fast"),
            "slow" => !self.flag_words().contains(&"fast"),
            "keyspace" => self.group == "generic",
            "sortedset" => self.group == "sorted-set",
            "transaction" => self.group == "transactions",
            "blocking" => self.flag_words().contains(&"blocking"),
            group => self.group == group,
        };
        CATEGORIES.into_iter().filter(|category| belongs(category)).collect()
    }

    /// Returns the flags of the keys that only this entry names, and no [`spec`](Self::spec).
    fn own_key_flags(&self) -> &'static str {
        match self.group {
            "pubsub" => "not_key",
            "transactions" => "RO",
            _ if self.flags.needs.has(Rights::WRITE) => "RW access update",
            _ => "RO access",
        }
    }

    /// Builds the command's entry in `COMMAND` and `COMMAND INFO`.
    fn info(&self, container: Option<&str>) -> Reply {
        let (first, last, step) = self.keys;
        let categories = self.categories().into_iter();
        let categories =
            categories.map(|category| Reply::Simple(format!("@{category}").into())).collect();
        let mut places = self.spec.map(key_specs::of).unwrap_or_default();
        if places.is_empty() && first > 0 {
            places.push((Place::Range(first, last, step), self.own_key_flags()));
        }
        Reply::Array(vec![
            Reply::text(self.full_name(container)),
            Reply::Integer(self.arity.into()),
            Reply::Set(self.flag_words().iter().map(|flag| simple(flag)).collect()),
            Reply::Integer(first),
            Reply::Integer(last),
            Reply::Integer(step),
            Reply::Set(categories),
            Reply::Array(Vec::new()),
            Reply::Array(places.into_iter().map(|(place, flags)| place.describe(flags)).collect()),
            Reply::Array(self.subcommands.iter().map(|sub| sub.info(Some(self.name))).collect()),
        ])
    }

    /// Builds the command's entry in `COMMAND DOCS`: a name and a map.
    fn docs(&self, container: Option<&str>) -> (Reply, Reply) {
        let mut docs = vec![
            ("summary", Reply::text(self.summary)),
            ("since", Reply::text(self.since)),
            ("group", Reply::text(self.group)),
        ];
        let arguments = self.syntax();
        if !arguments.is_empty() {
            docs.push(("arguments", syntax::docs(&arguments)));
        }
        if !self.subcommands.is_empty() {
            let subcommands = self.subcommands.iter().map(|sub| sub.docs(Some(self.name)));
            docs.push(("subcommands", Reply::Map(subcommands.collect())));
        }
        (Reply::text(self.full_name(container)), map(docs))
    }
}

#[cfg(test)]
mod tests {
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn keys_are_found_by_the_rows() {
        assert_eq!(reply_to("COMMAND GETKEYS GET k"), r#"Array([Bulk([107])])"#);
        assert_eq!(reply_to("COMMAND GETKEYS MSET a 1 b 2"), "Array([Bulk([97]), Bulk([98])])");
        assert_eq!(reply_to("COMMAND GETKEYS PING"), "ERR The command has no key arguments");
        let number = "ERR Invalid number of arguments specified for command";
        assert_eq!(reply_to("COMMAND GETKEYS GET"), number);
        assert_eq!(reply_to("COMMAND GETKEYS WAT"), "ERR Invalid command specified");
        assert_eq!(reply_to("COMMAND LIST FILTERBY MODULE json"), "Array([])");
        assert_eq!(reply_to("COMMAND LIST FILTERBY WAT x"), "ERR syntax error");
    }
}
