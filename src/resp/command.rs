//! A row of the command table, and what its function works with.
//!
//! A [`Command`] has what clients are told about it, the rights that it needs, and a function. That
//! function looks at a [`Call`] and returns an [`Action`], which the connection carries out. So no
//! command knows of slots, queues or sockets. The rows are in [`commands`](super::commands).

mod table;

pub(super) use table::Table;

use super::chains::{Chains, Start};
use super::client::Client;
use super::item::Item;
use super::service::DynService;
use super::settings::Settings;
use super::shared::Shared;
use super::split::Split;
use super::syntax::{self, Argument, Kind};
use super::users::{Refusal, Rights};
use super::wire::Words;
use super::{left_out, words};
use chainring_commands::{Reply, Spec};
use futures_util::future::BoxFuture;
use std::future::Future;
use std::sync::Arc;

/// A command, or a subcommand of one.
#[derive(Clone, Debug)]
pub(super) struct Command {
    /// Its name, without that of its container. The case does not matter.
    pub(super) name: &'static str,
    /// How many arguments it takes, its name included; if negative, at least so many.
    pub(super) arity: i32,
    /// What kind of command it is, and so what a user needs for it.
    pub(super) flags: Flags,
    /// Which arguments are keys: the first, the last (negative: from the end) and the step.
    pub(super) keys: (i64, i64, i64),
    /// Which arguments are channels that the user needs the right to.
    pub(super) channels: Channels,
    /// The group that `COMMAND DOCS` files it under.
    pub(super) group: &'static str,
    /// The Redis version that has had it since.
    pub(super) since: &'static str,
    /// What it does, in one sentence.
    pub(super) summary: &'static str,
    /// What differs from Redis on purpose: where, and what. docs/commands.md has it.
    pub(super) differs: Option<(&'static str, &'static str)>,
    /// The arguments behind its name.
    pub(super) arguments: &'static [Argument],
    /// For a command that is only the first word of several.
    pub(super) subcommands: &'static [Command],
    /// The definition of a command that replicas execute. It stands in for the flags' words, the
    /// arguments and `differs`, and knows the keys and rights that depend on the arguments.
    pub(super) spec: Option<&'static Spec>,
    /// What carries it out, once its arity was found right.
    pub(super) run: fn(&mut Call<'_>) -> CommandResult,
}

/// Which arguments of a command are channels.
#[derive(Clone, Copy, Debug)]
pub(super) enum Channels {
    None,
    /// The first one, and the second is a message for it.
    Message,
    /// All from this index on.
    From(usize),
}

/// What kind of command it is.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flags {
    /// In Redis' words.
    pub(super) words: &'static [&'static str],
    /// What a user needs to be allowed it.
    pub(super) needs: Rights,
}

/// A command that came, and what it may look at and change of its connection.
pub(super) struct Call<'a> {
    /// The command of the first word.
    pub(super) command: &'static Command,
    /// Its subcommand, or else the command again.
    pub(super) row: &'static Command,
    /// All of its words, the name first. They fit the arity of the row.
    pub(super) words: &'a Words<'a>,
    /// The connection that it came by.
    pub(super) client: &'a Arc<Client>,
    /// What the client has set of its connection.
    pub(super) settings: &'a mut Settings,
    /// The cluster.
    pub(super) service: &'a Arc<dyn DynService>,
    /// The commands of this server.
    pub(super) table: &'static Table,
    /// What all connections share.
    pub(super) shared: &'a Shared,
}

/// What is to come of a command; an error is a reply too.
pub(super) type CommandResult = Result<Action, Reply>;

/// What is to come of a command.
pub(super) enum Action {
    /// The client gets this reply.
    Reply(Reply),
    /// The client gets this reply, and it is the last one.
    LastReply(Reply),
    /// The command runs as one item for each key.
    Split(Split),
    /// A chain executes this, in a run.
    Run(Item),
    /// When everything before it is answered, this work begins, and what comes after waits for it.
    Exclusive(Exclusive),
    /// The connection orders this change of subscriptions with published messages.
    AfterDelivery { change: Change, subscribes: bool },
}

/// Changes a connection's subscriptions, and returns the confirmations. New subscriptions get the
/// messages after the given position, or else all from now on.
pub(super) type Change = fn(&mut Call<'_>, Option<&Start>) -> Result<Reply, Reply>;

/// Work on the whole cluster that ends with a reply. It is to let others have the thread every few
/// milliseconds.
pub(super) type Exclusive =
    Box<dyn FnOnce(Arc<dyn DynService>, Arc<Shared>) -> BoxFuture<'static, Reply> + Send>;

/// The error that a stranger hears.
pub(super) const NO_AUTH: Reply = Reply::error("NOAUTH Authentication required.");

/// Of a command that reads keys.
pub(super) const READ: Flags = Flags::new(&["readonly", "fast"], Rights::READ);
/// The same, of one that takes longer the more keys there are.
pub(super) const READ_SLOW: Flags = Flags::new(&["readonly"], Rights::READ);
/// Of a command that the node answers by itself.
pub(super) const LOCAL: Flags = Flags::new(&["loading", "stale", "fast"], Rights::LOGIN);
/// Of a command for operators.
pub(super) const ADMIN: Flags = Flags::new(&["admin", "loading", "stale"], Rights::ADMIN);
/// Of a command that strangers may use, too.
pub(super) const OPEN: Flags = Flags::new(&["loading", "stale", "fast", "no_auth"], Rights::NONE);

/// The keys of a command that has nothing but keys.
pub(super) const ALL_KEYS: (i64, i64, i64) = (1, -1, 1);

/// `HELP`, as a subcommand; what a container of subcommands does when it is none of them.
pub(super) const HELP: Command = Command {
    name: "HELP",
    arity: 2,
    flags: LOCAL,
    group: "server",
    since: "5.0.0",
    summary: "Lists the subcommands.",
    run: |call| Ok(Action::Reply(call.command.help())),
    ..Command::NEW
};

impl Flags {
    pub(super) const fn new(words: &'static [&'static str], needs: Rights) -> Self {
        Flags { words, needs }
    }
}

impl Command {
    /// What a row says unless it says something else.
    pub(super) const NEW: Command = Command {
        name: "",
        arity: 1,
        flags: ADMIN, // what says nothing is for operators only
        keys: (0, 0, 0),
        channels: Channels::None,
        group: "string",
        since: "1.0.0",
        summary: "",
        differs: None,
        arguments: &[],
        subcommands: &[],
        spec: None,
        run: |call| Ok(Action::Reply(call.command.help())),
    };

    /// Its name in lower case, behind that of its container.
    pub(super) fn full_name(&self, container: Option<&str>) -> String {
        let container = container.map(|name| format!("{name}|")).unwrap_or_default();
        format!("{container}{}", self.name).to_ascii_lowercase()
    }

    /// Whether this is its name, in whatever case.
    pub(super) fn is_called(&self, name: &[u8]) -> bool {
        self.name.as_bytes().eq_ignore_ascii_case(name)
    }

    /// Its subcommand of this name.
    pub(super) fn subcommand(&self, name: &[u8]) -> Option<&'static Command> {
        self.subcommands.iter().find(|sub| sub.is_called(name))
    }

    /// Returns the subcommand that `words` name, or else this command.
    pub(super) fn row_for(&'static self, words: &Words<'_>) -> &'static Command {
        words.get(1).and_then(|name| self.subcommand(name)).unwrap_or(self)
    }

    /// Returns the flags, as `COMMAND` lists them.
    pub(super) fn flag_words(&self) -> Vec<&'static str> {
        self.spec.map_or_else(|| self.flags.words.to_vec(), |spec| spec.flags().collect())
    }

    /// Returns the arguments, as `COMMAND DOCS` and the manual list them.
    pub(super) fn syntax(&self) -> Vec<Argument> {
        match self.spec.map(Spec::syntax) {
            None | Some("") => self.arguments.to_vec(),
            Some(line) => vec![Argument::new(line, Kind::Text)],
        }
    }

    /// Whether it takes so many arguments, its name included.
    pub(super) fn takes(&self, arguments: usize) -> bool {
        // A count beyond 32 bits cannot come from the wire; it would be wrong in any case but `at
        // least`.
        let count = i32::try_from(arguments).unwrap_or(i32::MAX);
        if self.arity < 0 { count >= -self.arity } else { count == self.arity }
    }

    /// Those of its words that are keys.
    pub(super) fn keys_among<'a>(&self, words: &Words<'a>) -> Vec<&'a [u8]> {
        if let Some(spec) = self.spec {
            return spec.keys(words).map(|at| words[at]).collect();
        }
        let (first, last, step) = self.keys;
        let place = |at: i64| usize::try_from(at).unwrap_or(usize::MAX);
        let end = match last {
            // A shard channel has the position of a key only so that clients can route by it.
            _ if first == 0 || self.group == "pubsub" => 0,
            last if last < 0 => words.len().saturating_sub(place(-last)) + 1,
            last => place(last) + 1,
        };
        let keys = words.iter().take(end).skip(place(first)).step_by(place(step).max(1));
        keys.copied().collect()
    }

    /// Redis' words for too many arguments, or too few.
    pub(super) fn wrong_arity(&self, container: Option<&str>) -> Reply {
        let name = self.full_name(container);
        Reply::Error(format!("ERR wrong number of arguments for '{name}' command").into())
    }

    /// The reply to `<command> HELP`.
    fn help(&self) -> Reply {
        let mut lines =
            vec![format!("{} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:", self.name)];
        for sub in self.subcommands {
            let mut line = sub.name.to_string();
            if !sub.arguments.is_empty() {
                line = format!("{line} {}", syntax::join(sub.arguments, " "));
            }
            lines.extend([line, format!("    {}", sub.summary)]);
        }
        Reply::Array(lines.into_iter().map(|line| Reply::Simple(line.into())).collect())
    }
}

impl<'a> Call<'a> {
    /// The chains, or the ring, for a command that is in the table only where there are some.
    pub(super) fn chains(&self) -> Result<&'a Chains, Reply> {
        self.shared.executor().ok_or(words::NO_NODE)
    }

    /// Looks the words up in the table, and checks their number and the client's rights.
    pub(super) fn resolve(&mut self) -> Result<(), Reply> {
        self.command = self.table.resolve(self.words)?;
        self.row = self.command.row_for(self.words);
        if let ([_, ..], Some(sub)) = (self.row.subcommands, self.words.get(1)) {
            let name = self.command.name.to_ascii_uppercase();
            return Err(left_out::reply(sub, Some(&name)).unwrap_or_else(|| {
                let sub = words::printable(sub, 128);
                Reply::Error(format!("ERR unknown subcommand '{sub}'. Try {name} HELP.").into())
            }));
        }
        if !self.row.takes(self.words.len()) {
            return Err(self.row.wrong_arity(self.container()));
        }
        self.permit()?;
        let (client, words) = (self.client, self.words);
        let is_allowed = match self.row.channels {
            Channels::None => true,
            Channels::Message => client.may_use_channel(words[1], Some(words[2])),
            Channels::From(at) => words[at..].iter().all(|name| client.may_use_channel(name, None)),
        };
        if is_allowed { Ok(()) } else { Err(self.shared.guard.refuse(Refusal::Channel)) }
    }

    /// Returns the name of the command, if the words name one of its subcommands.
    pub(super) fn container(&self) -> Option<&'static str> {
        (!std::ptr::eq(self.command, self.row)).then_some(self.command.name)
    }

    /// Refuses a command that the client may not run, or not on these keys.
    fn permit(&self) -> Result<(), Reply> {
        let mut needs = self.row.flags.needs;
        if self.row.spec.is_some_and(|spec| spec.needs_read(self.words)) {
            needs = needs.and(Rights::READ);
        }
        // The usual case takes no lock.
        if self.client.rights().has(needs.and(Rights::EVERY_KEY)) {
            return Ok(());
        }
        let Some(user) = self.client.user() else {
            return if needs == Rights::NONE { Ok(()) } else { Err(NO_AUTH) };
        };
        let refusal = if !user.rights().has(needs) {
            user.may_not(&self.row.full_name(self.container()))
        } else if !self.row.keys_among(self.words).iter().all(|key| user.may_use(key)) {
            Refusal::Key
        } else {
            return Ok(());
        };
        Err(self.shared.guard.refuse(refusal))
    }

    /// A word as a number, spelled as Redis wants it.
    pub(super) fn integer(&self, at: usize) -> Result<i64, Reply> {
        words::integer(self.words, at)
    }

    /// Asks for a right that only this form of the command needs.
    pub(super) fn needs(&self, right: Rights) -> Result<(), Reply> {
        match self.client.user() {
            Some(user) if !user.rights().has(right) => {
                Err(self.shared.guard.refuse(user.may_not(&self.command.full_name(None))))
            }
            _ => Ok(()),
        }
    }

    /// Redis' words for a number of arguments that the row cannot say.
    pub(super) fn wrong_arity(&self) -> CommandResult {
        Err(self.command.wrong_arity(None))
    }
}

impl Action {
    /// Work that has the connection to itself.
    pub(super) fn exclusive<R>(
        work: impl FnOnce(Arc<dyn DynService>, Arc<Shared>) -> R + Send + 'static,
    ) -> CommandResult
    where
        R: Future<Output = Reply> + Send + 'static,
    {
        Ok(Action::Exclusive(Box::new(|service, shared| Box::pin(work(service, shared)))))
    }
}
