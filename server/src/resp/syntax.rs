//! Describes commands' arguments for `COMMAND DOCS`, `HELP` and docs/commands.md.
//!
//! The descriptions are only documentation: each command parses its own arguments.

use chainring_commands::Reply;
use std::borrow::Cow;

/// One argument of a command, as `COMMAND DOCS` describes it.
#[derive(Clone, Debug)]
pub(super) struct Argument {
    name: &'static str,
    kind: Kind,
    /// A keyword that precedes the argument, or is the whole argument.
    token: Option<&'static str>,
    optional: bool,
    many: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Kind {
    Key,
    Text,
    Integer,
    Pattern,
    /// A keyword without a value.
    Word,
    /// A choice of one of these arguments.
    OneOf(&'static [Argument]),
    /// A sequence of arguments that belong together.
    Block(&'static [Argument]),
}

impl Argument {
    pub(super) const fn new(name: &'static str, kind: Kind) -> Self {
        Argument { name, kind, token: None, optional: false, many: false }
    }

    pub(super) const fn word(name: &'static str, token: &'static str) -> Self {
        Argument::new(name, Kind::Word).token(token)
    }

    pub(super) const fn token(self, token: &'static str) -> Self {
        Argument { token: Some(token), ..self }
    }

    pub(super) const fn optional(self) -> Self {
        Argument { optional: true, ..self }
    }

    pub(super) const fn many(self) -> Self {
        Argument { many: true, ..self }
    }

    /// Appends the argument in the notation of a manual page's synopsis.
    fn syntax(&self, out: &mut String) {
        let what = match self.kind {
            Kind::Word => "",
            Kind::OneOf(several) => &join(several, " | "),
            Kind::Block(several) => &join(several, " "),
            _ => self.name,
        };
        let token = self.token.unwrap_or_default();
        let between = if token.is_empty() || what.is_empty() { "" } else { " " };
        let mut inner = format!("{token}{between}{what}");
        if self.many {
            inner = format!("{inner} [{inner} …]");
        }
        if self.optional {
            inner = format!("[{inner}]");
        }
        out.push_str(&inner);
    }

    /// Builds the argument's entry in `COMMAND DOCS`.
    fn docs(&self) -> Reply {
        let kind = match self.kind {
            Kind::Key => "key",
            Kind::Text => "string",
            Kind::Integer => "integer",
            Kind::Pattern => "pattern",
            Kind::Word => "pure-token",
            Kind::OneOf(_) => "oneof",
            Kind::Block(_) => "block",
        };
        let mut docs = vec![("name", Reply::text(self.name)), ("type", Reply::text(kind))];
        if matches!(self.kind, Kind::Key) {
            docs.push(("key_spec_index", Reply::Integer(0)));
        }
        if let Some(token) = self.token {
            docs.push(("token", Reply::text(token)));
        }
        let flags = [(self.optional, "optional"), (self.many, "multiple")];
        let flags: Vec<Reply> =
            flags.iter().filter(|(set, _)| *set).map(|(_, name)| simple(name)).collect();
        if !flags.is_empty() {
            docs.push(("flags", Reply::Set(flags)));
        }
        if let Kind::OneOf(several) | Kind::Block(several) = self.kind {
            let several = several.iter().map(Argument::docs).collect();
            docs.push(("arguments", Reply::Array(several)));
        }
        map(docs)
    }
}

pub(super) const KEYS: Argument = Argument::new("key", Kind::Key).many();
pub(super) const PATTERN: Argument = Argument::new("pattern", Kind::Pattern);

/// Builds a command's list of arguments in `COMMAND DOCS`.
pub(super) fn docs(arguments: &[Argument]) -> Reply {
    Reply::Array(arguments.iter().map(Argument::docs).collect())
}

/// Formats arguments as a synopsis, separated by `between`.
pub(super) fn join(arguments: &[Argument], between: &str) -> String {
    let mut joined = String::new();
    for (index, argument) in arguments.iter().enumerate() {
        if index > 0 {
            joined.push_str(between);
        }
        argument.syntax(&mut joined);
    }
    joined
}

/// Builds a simple string reply.
pub(super) fn simple(text: &'static str) -> Reply {
    Reply::Simple(Cow::Borrowed(text))
}

/// Builds a map reply with text keys.
pub(super) fn map(pairs: Vec<(&'static str, Reply)>) -> Reply {
    Reply::Map(pairs.into_iter().map(|(name, reply)| (Reply::text(name), reply)).collect())
}
