//! The types of the command table: a command's entry, and the input and result of its handler.
//!
//! A [`Command`] has its documentation, the rights that it needs, and a handler. The handler takes
//! a [`Call`] and returns an [`Action`], which the connection carries out. So handlers need not
//! know about reply ordering, queues or sockets. The table's entries are in
//! [`commands`](super::commands).

mod table;

pub(super) use table::Table;

use super::client::Client;
use super::events::Start;
use super::executor::Executor;
use super::item::Item;
use super::scope::Scope;
use super::secrets::Secrets;
use super::service::DynService;
use super::settings::Settings;
use super::shared::Shared;
use super::split::Split;
use super::syntax::{self, Argument, Kind};
use super::users::{Refusal, Rights};
use super::wire::Words;
use super::{left_out, words};
use chainring_commands::limits::VALUE_BYTES;
use chainring_commands::shard_map::ShardMap;
use chainring_commands::{Reply, Spec};
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;

/// A command, or a subcommand of one.
#[derive(Clone, Debug)]
pub(super) struct Command {
    /// The name, in upper or lower case. A subcommand's name excludes that of its parent command.
    pub(super) name: &'static str,
    /// The number of arguments, including the name. A negative number is a minimum.
    pub(super) arity: i32,
    /// The command's Redis flags and required rights.
    pub(super) flags: Flags,
    /// Which arguments are keys: the first, the last (negative: from the end) and the step.
    pub(super) keys: (i64, i64, i64),
    /// Which arguments are channels that the user needs permission to access.
    pub(super) channels: Channels,
    /// The command's group in `COMMAND DOCS`.
    pub(super) group: &'static str,
    /// The Redis version that introduced the command.
    pub(super) since: &'static str,
    /// A short description for `COMMAND DOCS` and the manual.
    pub(super) summary: &'static str,
    /// A deliberate difference from Redis, for docs/commands.md: the affected commands, and a
    /// description.
    pub(super) differs: Option<(&'static str, &'static str)>,
    /// The documented arguments after the name.
    pub(super) arguments: &'static [Argument],
    /// The subcommands of a container such as `CLIENT`.
    pub(super) subcommands: &'static [Command],
    /// What happens to the command after `MULTI`.
    pub(super) in_multi: InMulti,
    /// What `MONITOR` and the slow log must not show. It covers the subcommands too.
    pub(super) secrets: Secrets,
    /// Whether the handler only copies its argument into the reply, so that it may be long.
    pub(super) echoes: bool,
    /// Whether a ring refuses the command.
    pub(super) needs_chain: bool,
    /// Whether `CLIENT CACHING` lasts through the command and its subcommands.
    pub(super) keeps_caching: bool,
    /// Whether libraries send the command by themselves when they connect, and do not repeat it. In
    /// place of `TRYAGAIN`, the connection tries it again, or closes.
    pub(super) is_setup: bool,
    /// The definition of the command, if replicas execute it. It overrides `flags.words`,
    /// `arguments` and `differs`, and determines the keys and rights that depend on the arguments.
    pub(super) spec: Option<&'static Spec>,
    /// The handler, called after the arity and rights were checked.
    pub(super) run: fn(&mut Call<'_>) -> CommandResult,
}

/// What happens to a command after `MULTI`.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub(super) enum InMulti {
    Queued,
    /// It runs at once.
    Immediate,
    /// It is refused, and so is the transaction.
    Refused,
}

/// Which arguments of a command are channels.
#[derive(Clone, Copy, Debug)]
pub(super) enum Channels {
    None,
    /// The first argument is a channel, and the second a message for it.
    Message,
    /// All arguments from this index on are channels.
    From(usize),
}

/// A command's Redis flags and required rights.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flags {
    /// The flags as `COMMAND` lists them.
    pub(super) words: &'static [&'static str],
    /// The rights that a user needs to run the command.
    pub(super) needs: Rights,
}

/// A received command, with the connection and server state that its handler may use.
pub(super) struct Call<'a> {
    /// The table entry of the top-level command, such as `CLIENT` for `CLIENT LIST`.
    pub(super) command: &'static Command,
    /// The table entry of the subcommand, or the same as `command` if there is no subcommand.
    pub(super) row: &'static Command,
    /// The command's name and arguments. Their number matches the command's arity.
    pub(super) words: &'a Words<'a>,
    /// The connection that sent the command.
    pub(super) client: &'a Arc<Client>,
    /// The connection's settings, transaction and subscriptions.
    pub(super) settings: &'a mut Settings,
    /// The cluster.
    pub(super) service: &'a Arc<dyn DynService>,
    /// The commands of this server.
    pub(super) table: &'static Table,
    /// State shared by all connections.
    pub(super) shared: &'a Shared,
    /// The map by which the connection sends commands to chains.
    pub(super) map: &'a ShardMap,
}

/// A handler's result: an action, or an error reply.
pub(super) type CommandResult = Result<Action, Reply>;

/// The work that a handler asks its connection to do.
pub(super) enum Action {
    /// The client gets this reply.
    Reply(Reply),
    /// The client gets this reply, and the connection closes.
    LastReply(Reply),
    /// The command is split into one command per key.
    Split(Split),
    /// The encoded command is sent to a chain or the ring for execution.
    Run(Box<Item>),
    /// This work starts once all earlier commands are answered, and later commands wait for it.
    Exclusive(Exclusive),
    /// The connection applies this subscription change in order with published messages: previously
    /// acknowledged messages are delivered first. If that `is_optional`, it is tried only briefly.
    AfterDelivery { change: Change, subscribes: bool, is_optional: bool },
}

/// Changes a connection's subscriptions, and returns the confirmations. New subscriptions get the
/// messages after the given log position, or all future messages if no position is given.
pub(super) type Change = fn(&mut Call<'_>, Option<&Start>) -> Result<Reply, Reply>;

/// Asynchronous work that produces a reply while no other command of its connection runs. It must
/// yield the thread every few milliseconds.
pub(super) type Exclusive =
    Box<dyn FnOnce(Arc<dyn DynService>, Arc<Shared>) -> BoxFuture<'static, Reply> + Send>;

/// The error for a client that has not logged in.
pub(super) const NO_AUTH: Reply = Reply::error("NOAUTH Authentication required.");

/// Flags of a command that reads keys.
pub(super) const READ: Flags = Flags::new(&["readonly", "fast"], Rights::READ);
/// Flags of a read whose time grows with the number of keys.
pub(super) const READ_SLOW: Flags = Flags::new(&["readonly"], Rights::READ);
/// Flags of a command that the node answers by itself.
pub(super) const LOCAL: Flags = Flags::new(&["loading", "stale", "fast"], Rights::LOGIN);
/// Flags of a command for operators.
pub(super) const ADMIN: Flags = Flags::new(&["admin", "loading", "stale"], Rights::ADMIN);
/// Flags of a command that is allowed before login.
pub(super) const OPEN: Flags = Flags::new(&["loading", "stale", "fast", "no_auth"], Rights::NONE);

/// Key positions of a command whose arguments are all keys.
pub(super) const ALL_KEYS: (i64, i64, i64) = (1, -1, 1);

/// The `HELP` subcommand that all commands with subcommands share.
pub(super) const HELP: Command = Command {
    name: "HELP",
    arity: 2,
    flags: LOCAL,
    group: "server",
    since: "5.0.0",
    summary: "Lists the subcommands.",
    ..Command::NEW
};

impl Flags {
    pub(super) const fn new(words: &'static [&'static str], needs: Rights) -> Self {
        Flags { words, needs }
    }
}

impl Command {
    /// Default values for the fields of a command table entry.
    pub(super) const NEW: Command = Command {
        name: "",
        arity: 1,
        flags: ADMIN, // a command that sets no flags is restricted to operators
        keys: (0, 0, 0),
        channels: Channels::None,
        group: "string",
        since: "1.0.0",
        summary: "",
        differs: None,
        arguments: &[],
        subcommands: &[],
        in_multi: InMulti::Queued,
        secrets: Secrets::None,
        echoes: false,
        needs_chain: false,
        keeps_caching: false,
        is_setup: false,
        spec: None,
        run: |call| Ok(Action::Reply(call.command.help())),
    };

    /// Returns the lowercase name, such as `get` or `client|id`.
    pub(super) fn full_name(&self, container: Option<&str>) -> String {
        let container = container.map(|name| format!("{name}|")).unwrap_or_default();
        format!("{container}{}", self.name).to_ascii_lowercase()
    }

    /// Compares the command's name with `name`, ignoring case.
    pub(super) fn is_called(&self, name: &[u8]) -> bool {
        self.name.as_bytes().eq_ignore_ascii_case(name)
    }

    /// Finds a subcommand by name.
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

    /// Returns whether the arity allows this many arguments, including the name.
    pub(super) fn takes(&self, arguments: usize) -> bool {
        // Saturating is safe: such a huge count can only satisfy a minimum arity, and the parser
        // rejects that many arguments anyway.
        let count = i32::try_from(arguments).unwrap_or(i32::MAX);
        if self.arity < 0 { count >= -self.arity } else { count == self.arity }
    }

    /// Returns the arguments that are keys.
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

    /// Returns Redis's error for a wrong number of arguments.
    pub(super) fn wrong_arity(&self, container: Option<&str>) -> Reply {
        let name = self.full_name(container);
        Reply::Error(format!("ERR wrong number of arguments for '{name}' command").into())
    }

    /// Builds the reply to `<command> HELP`.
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

/// Returns the error for a subcommand that a command does not have.
pub(super) fn unknown_subcommand(command: &Command, sub: &[u8]) -> Reply {
    let name = command.name.to_ascii_uppercase();
    left_out::reply(sub, Some(&name)).unwrap_or_else(|| {
        let sub = words::printable(sub, 128);
        Reply::Error(format!("ERR unknown subcommand '{sub}'. Try {name} HELP.").into())
    })
}

impl<'a> Call<'a> {
    /// Returns the handle to the chains or the ring, or an error reply if this server is not a
    /// cluster node.
    pub(super) fn executor(&self) -> Result<&'a Executor, Reply> {
        let Some(executor) = self.shared.mode.executor() else { return Err(words::NO_NODE) };
        Ok(executor)
    }

    /// Returns the chains that a command without keys concerns.
    pub(super) fn scope(&self) -> Result<Scope, Reply> {
        if self.settings.covers_all_chains {
            Ok(Scope::Cluster)
        } else if self.unserved_slots() > 0 {
            // Some libraries skip a shard that is down, whose keys would then be missing from sums.
            Err(Reply::error("TRYAGAIN a chain is down, and this command concerns all of them"))
        } else {
            Ok(Scope::usual(&self.shared.mode))
        }
    }

    /// Lists the nodes that are dead, or cannot reach most of their chain.
    pub(super) fn unusable_nodes(&self) -> BTreeSet<u32> {
        self.shared.mode.unusable_nodes(&**self.service)
    }

    /// Counts the slots whose chain has no usable node. There are none outside cluster mode.
    pub(super) fn unserved_slots(&self) -> u16 {
        let Some(executor) = self.shared.mode.chains() else { return 0 };
        let Some(ranges) = executor.slot_ranges() else { return 0 };
        let unusable = self.unusable_nodes();
        let mut nodes = executor.node().nodes();
        nodes.retain(|node, _| !unusable.contains(node));
        let is_served = |chain: u32| nodes.values().any(|it| *it == chain as usize);
        let unserved = ranges.iter().filter(|(.., chain)| !is_served(*chain));
        unserved.map(|(first, last, _)| last - first + 1).sum()
    }

    /// Looks the command up in the table, and checks its arity and the client's rights.
    pub(super) fn resolve(&mut self) -> Result<(), Reply> {
        self.command = self.table.resolve(self.words)?;
        self.row = self.command.row_for(self.words);
        if let ([_, ..], Some(sub)) = (self.row.subcommands, self.words.get(1)) {
            return Err(unknown_subcommand(self.command, sub));
        }
        if !self.row.takes(self.words.len()) {
            return Err(self.row.wrong_arity(self.container()));
        }
        self.permit()?;
        self.check_lengths()?;
        let (client, words) = (self.client, self.words);
        let is_allowed = match self.row.channels {
            Channels::None => true,
            Channels::Message => client.may_use_channel(words[1], Some(words[2])),
            Channels::From(at) => words[at..].iter().all(|name| client.may_use_channel(name, None)),
        };
        if is_allowed { Ok(()) } else { Err(self.shared.guard.refuse(Refusal::Channel)) }
    }

    /// Returns where the call may have a password. An unknown command or subcommand may set one,
    /// as `ACL SETUSER` does.
    pub(super) fn secrets(&self) -> Secrets {
        let is_unknown =
            self.row.name.is_empty() || self.words.len() > 1 && !self.row.subcommands.is_empty();
        if is_unknown { Secrets::Settings } else { self.command.secrets }
    }

    /// Returns the parent command's name, if this is a call of a subcommand.
    pub(super) fn container(&self) -> Option<&'static str> {
        (!std::ptr::eq(self.command, self.row)).then_some(self.command.name)
    }

    /// Limits the argument lengths of commands that the server answers itself, because their
    /// handlers copy, hash and convert arguments without yielding. Data commands have their own
    /// checks.
    fn check_lengths(&self) -> Result<(), Reply> {
        if self.row.spec.is_none_or(|spec| spec.may_block()) {
            self.check_own_bounds()?;
        }
        let Command { spec: None, keys: (0, ..), echoes: false, .. } = *self.row else {
            return Ok(());
        };
        self.words.iter().try_for_each(|word| words::check_length("argument", word, VALUE_BYTES))
    }

    /// Holds a command for which the server keeps or copies each argument to the server's own
    /// limits. The parser lets larger commands pass, for the replicas.
    pub(super) fn check_own_bounds(&self) -> Result<(), Reply> {
        let (arguments, bytes) = (self.shared.limits.arguments, self.shared.limits.command_bytes);
        let size = || self.words.iter().map(|word| word.len()).sum::<usize>();
        if self.words.len() <= arguments && size() <= bytes {
            return Ok(());
        }
        let text =
            format!("ERR this command takes at most {arguments} arguments and {bytes} bytes");
        Err(Reply::Error(text.into()))
    }

    /// Refuses the command if the client lacks permission for it or for one of its keys.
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

    /// Parses the argument at index `at` as an integer, by Redis's rules.
    pub(super) fn integer(&self, at: usize) -> Result<i64, Reply> {
        words::integer(self.words, at)
    }

    /// Checks that the user has `right`, for commands that need it only with certain arguments.
    pub(super) fn needs(&self, right: Rights) -> Result<(), Reply> {
        match self.client.user() {
            Some(user) if !user.rights().has(right) => {
                Err(self.shared.guard.refuse(user.may_not(&self.command.full_name(None))))
            }
            _ => Ok(()),
        }
    }

    /// Fails with Redis's arity error, for a rule that the `arity` field cannot express.
    pub(super) fn wrong_arity(&self) -> CommandResult {
        Err(self.command.wrong_arity(None))
    }
}

impl Action {
    /// Wraps asynchronous work in an [`Action::Exclusive`].
    pub(super) fn exclusive<R>(
        work: impl FnOnce(Arc<dyn DynService>, Arc<Shared>) -> R + Send + 'static,
    ) -> CommandResult
    where
        R: Future<Output = Reply> + Send + 'static,
    {
        Ok(Action::Exclusive(Box::new(|service, shared| Box::pin(work(service, shared)))))
    }
}
