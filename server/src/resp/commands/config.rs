//! `CONFIG`: reads and changes the few supported settings.

use crate::resp::backend::encoded;
use crate::resp::command::{ADMIN, Action, Call, Command, CommandResult, HELP, LOCAL};
use crate::resp::executor::{Executor, MemoryLimit, RunOptions};
use crate::resp::item::{Item, content};
use crate::resp::scope::Scope;
use crate::resp::secrets::Secrets;
use crate::resp::shared::Shared;
use crate::resp::span::{self, shared_rows};
use crate::resp::stats::SlowLog;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::users::Rights;
use crate::resp::words::{SYNTAX, few, number, pattern, printable};
use chainring_commands::glob::Pattern;
use chainring_commands::internal::shared::Content;
use chainring_commands::{Answer, Answers, Reply};
use chainring_model::chain::Reads;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

const ROW: Command = Command { flags: LOCAL, group: "server", since: "2.0.0", ..Command::NEW };

pub(super) const CONFIG: Command = Command {
    name: "CONFIG",
    arity: -2,
    secrets: Secrets::Settings,
    summary: "Settings.",
    differs: Some((
        "CONFIG",
        "only `read-policy`, `notify-keyspace-events`, `maxmemory`, the slow log's settings, and a \
         few read-only ones; data is on disk, so `maxmemory` does not bound it and nothing is \
         evicted",
    )),
    subcommands: &[GET, SET, RESETSTAT, HELP],
    ..ROW
};

const GET: Command = Command {
    name: "GET",
    arity: -3,
    summary: "Returns the settings that match the patterns.",
    arguments: &[Argument::new("parameter", Kind::Pattern).many()],
    run: get,
    ..ROW
};

const SET: Command = Command {
    name: "SET",
    arity: -4,
    summary: "Changes read-policy (tail, any, eventual) for this connection. An `admin` can \
        change notify-keyspace-events for all chains; and for a node until it \
        restarts, slowlog-log-slower-than, slowlog-max-len, and on a chain maxmemory.",
    arguments: &[Argument::new(
        "data",
        Kind::Block(&[Argument::new("parameter", Kind::Text), Argument::new("value", Kind::Text)]),
    )
    .many()],
    run: set,
    ..ROW
};

const RESETSTAT: Command = Command {
    name: "RESETSTAT",
    arity: 2,
    flags: ADMIN,
    summary: "Sets the counters in the Redis sections of this node's INFO to 0. Its Prometheus \
        metrics go on counting.",
    run: |call| {
        super::info::reset(call.shared);
        Ok(Action::Reply(Reply::OK))
    },
    ..ROW
};

/// The settings that `CONFIG` knows. The read policy belongs to a connection, and `maxmemory` and
/// the slow log's settings to the node. The others are read-only.
#[derive(Clone, Copy, Debug)]
enum Parameter {
    /// Redis' append-only file. Every acknowledged write is on disk here, so it is on.
    AppendOnly,
    /// The number of databases.
    Databases,
    /// The maximum number of connections.
    MaxClients,
    /// Memory use above which the node refuses commands that add data.
    MaxMemory,
    /// The eviction policy, always `noeviction`.
    MaxMemoryPolicy,
    /// The maximum size of a command, in bytes.
    MaxBulk,
    /// Which replica may answer the reads of this connection.
    ReadPolicy,
    /// Redis's snapshot schedule, which is always empty.
    Save,
    /// The slow log's threshold, in microseconds.
    SlowerThan,
    /// The maximum number of entries in the slow log.
    SlowLogLength,
    /// The idle timeout, always 0: idle connections stay open.
    Timeout,
}

/// The values of `read-policy`.
const POLICIES: [(&str, Reads); 3] =
    [("tail", Reads::Tail), ("any", Reads::Any), ("eventual", Reads::Eventual)];

impl Parameter {
    const ALL: [Parameter; 11] = [
        Parameter::AppendOnly,
        Parameter::Databases,
        Parameter::MaxClients,
        Parameter::MaxMemory,
        Parameter::MaxMemoryPolicy,
        Parameter::MaxBulk,
        Parameter::ReadPolicy,
        Parameter::Save,
        Parameter::SlowerThan,
        Parameter::SlowLogLength,
        Parameter::Timeout,
    ];

    fn name(self) -> &'static str {
        match self {
            Parameter::AppendOnly => "appendonly",
            Parameter::Databases => "databases",
            Parameter::MaxClients => "maxclients",
            Parameter::MaxMemory => "maxmemory",
            Parameter::MaxMemoryPolicy => "maxmemory-policy",
            Parameter::MaxBulk => "proto-max-bulk-len",
            Parameter::ReadPolicy => "read-policy",
            Parameter::Save => "save",
            Parameter::SlowerThan => "slowlog-log-slower-than",
            Parameter::SlowLogLength => "slowlog-max-len",
            Parameter::Timeout => "timeout",
        }
    }

    fn setting(self, shared: &Shared, reads: Reads) -> String {
        let limits = &shared.limits;
        match self {
            Parameter::AppendOnly => "yes".to_string(),
            Parameter::Databases => shared.databases().to_string(),
            Parameter::MaxClients => limits.connections.to_string(),
            Parameter::MaxBulk => {
                let is_ring = shared.mode.is_ring();
                let value =
                    shared.command_limits().map_or(usize::MAX, |it| it.longest_value(is_ring));
                value.min(shared.bounds().0.bytes).to_string()
            }
            Parameter::ReadPolicy => {
                let name = POLICIES.iter().find(|(_, policy)| *policy == reads);
                name.map(|(name, _)| name.to_string()).unwrap_or_default()
            }
            Parameter::MaxMemory => {
                shared.mode.chains().map_or(0, |executor| executor.memory().get()).to_string()
            }
            Parameter::MaxMemoryPolicy => "noeviction".to_string(),
            Parameter::Timeout => "0".to_string(),
            Parameter::Save => String::new(),
            Parameter::SlowerThan => shared.stats.slow_log.slower_than.load(Relaxed).to_string(),
            Parameter::SlowLogLength => shared.stats.slow_log.max_len().to_string(),
        }
    }
}

fn get(call: &mut Call<'_>) -> CommandResult {
    let patterns = few(&call.words[2..])?.iter();
    let patterns = patterns.map(|text| pattern(&text.to_ascii_lowercase()));
    let patterns: Vec<Pattern> = patterns.collect::<Result<_, _>>()?;
    let matching = Parameter::ALL.iter().filter(|parameter| {
        let name = parameter.name().as_bytes();
        patterns.iter().any(|pattern| pattern.matches(name))
    });
    let pair = |parameter: &Parameter| {
        let setting = parameter.setting(call.shared, call.settings.reads);
        (Reply::text(parameter.name()), Reply::text(&setting))
    };
    let mut pairs: Vec<_> = matching.map(pair).collect();
    let is_asked = patterns.iter().any(|pattern| pattern.matches(NOTIFY.as_bytes()));
    let Some(executor) = call
        .shared
        .mode
        .chains()
        .cloned()
        .filter(|_| is_asked && !call.settings.transaction.is_running)
    else {
        return Ok(Action::Reply(Reply::Map(pairs)));
    };
    Action::exclusive(|_, _| async move {
        // The timeout lets the other settings be returned while the chain is down.
        let flags = tokio::time::timeout(NOTIFY_TIME, notifications(&executor)).await;
        pairs.extend(flags.ok().flatten().map(|flags| (Reply::text(NOTIFY), flags)));
        Reply::Map(pairs)
    })
}

/// The name of the only setting that is stored in the chain. `NOTIFY_TIME` is the timeout for
/// reading it in `CONFIG GET`.
const NOTIFY: &str = "notify-keyspace-events";
const NOTIFY_TIME: Duration = Duration::from_secs(1);

async fn notifications(executor: &Executor) -> Option<Reply> {
    let item = encoded(|run| run.notifications(None));
    let (item, options) = (&item, RunOptions { reads: Some(Reads::Any), ..RunOptions::default() });
    let answers = span::run(executor, Scope::Cluster, None, |span| async move {
        span.ask(executor.any_chain(&span.map), options, item).await
    });
    let answers = answers.await.ok()?;
    let Answer::Reply(reply) = Answers::new(&answers).next()? else { return None };
    Some(Reply::bulk(content(reply)?))
}

/// Handles `CONFIG SET`. Applies either all of the given settings or none.
fn set(call: &mut Call<'_>) -> CommandResult {
    // As in Redis, a missing value is reported before any setting name is validated.
    let (settings, []) = call.words[2..].as_chunks::<2>() else {
        return Err(SYNTAX);
    };
    if let [[name, flags]] = settings
        && name.eq_ignore_ascii_case(NOTIFY.as_bytes())
        && flags.len() <= u8::MAX.into()
        && let Some(executor) = call.shared.mode.chains()
    {
        call.needs(Rights::ADMIN)?;
        let item = Item::new(0, None, |run| run.notifications(Some(flags)));
        if executor.has_one_chain() {
            return Ok(Action::Run(item.into()));
        }
        let executor = executor.clone();
        return Action::exclusive(move |_, _| async move {
            let reply =
                shared_rows::change(&executor, Scope::Cluster, Content::Setting, &item.bytes);
            reply.await.map_or_else(|failure| failure, |reply| Reply::encoded(&reply))
        });
    }
    let (mut reads, mut is_set) = (call.settings.reads, false);
    let mut memory = None;
    let (mut slower_than, mut length) = (None, None);
    for [name, value] in settings {
        let is = |known: &str| known.as_bytes().eq_ignore_ascii_case(name);
        let Some(parameter) = Parameter::ALL.iter().find(|known| is(known.name())) else {
            return Err(unknown_option(name));
        };
        let why = match parameter {
            Parameter::ReadPolicy if std::mem::replace(&mut is_set, true) => "duplicate parameter",
            Parameter::ReadPolicy => match policy(value) {
                Some(policy) => {
                    reads = policy;
                    continue;
                }
                None => "argument must be one of tail, any, eventual",
            },
            Parameter::MaxMemory if memory.is_some() => "duplicate parameter",
            Parameter::MaxMemory if call.shared.mode.is_chains() => {
                call.needs(Rights::ADMIN)?;
                match MemoryLimit::parse(value) {
                    Ok(bytes) => {
                        memory = Some(bytes);
                        continue;
                    }
                    Err(why) => why,
                }
            }
            Parameter::SlowerThan => match number(value).filter(|micros| *micros >= -1) {
                Some(micros) if slower_than.replace(micros).is_none() => continue,
                Some(_) => "duplicate parameter",
                None => "argument must be a number of microseconds, or -1",
            },
            Parameter::SlowLogLength => match number(value).map(usize::try_from) {
                Some(Ok(max @ 0..=SlowLog::LONGEST)) if length.is_none() => {
                    length = Some(max);
                    continue;
                }
                Some(Ok(0..=SlowLog::LONGEST)) => "duplicate parameter",
                _ => "argument must be between 0 and 10000 inclusive",
            },
            Parameter::MaxMemoryPolicy if value.eq_ignore_ascii_case(b"noeviction") => continue,
            Parameter::MaxMemoryPolicy => "nothing is evicted: give cached keys a deadline",
            _ => "can't set immutable config",
        };
        let name = parameter.name();
        let text = format!("ERR CONFIG SET failed (possibly related to argument '{name}') - {why}");
        return Err(Reply::Error(text.into()));
    }
    if slower_than.is_some() || length.is_some() {
        call.needs(Rights::ADMIN)?;
    }
    let slow_log = &call.shared.stats.slow_log;
    slower_than.inspect(|micros| slow_log.slower_than.store(*micros, Relaxed));
    length.inspect(|max| slow_log.set_max_len(*max));
    if let Some(bytes) = memory {
        call.executor()?.memory().set(bytes);
    }
    call.settings.reads = reads;
    Ok(Action::Reply(Reply::OK))
}

fn policy(word: &[u8]) -> Option<Reads> {
    let is = |name: &str| word.eq_ignore_ascii_case(name.as_bytes());
    POLICIES.iter().find(|(name, _)| is(name)).map(|(_, policy)| *policy)
}

fn unknown_option(name: &[u8]) -> Reply {
    let shown = printable(name, 128);
    Reply::Error(
        format!("ERR Unknown option or number of arguments for CONFIG SET - '{shown}'").into(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::commands::tests::reply_to;
    use crate::resp::shared::Limits;

    #[test]
    fn only_the_read_policy_can_be_set() {
        for (name, _) in POLICIES {
            assert_eq!(reply_to(&format!("CONFIG SET read-policy {name}")), r#"Simple("OK")"#);
        }
        let failed = |argument: &str, why: &str| {
            format!("ERR CONFIG SET failed (possibly related to argument '{argument}') - {why}")
        };
        let must = failed("read-policy", "argument must be one of tail, any, eventual");
        assert_eq!(reply_to("CONFIG SET Read-Policy wat"), must);
        let twice = failed("read-policy", "duplicate parameter");
        assert_eq!(reply_to("CONFIG SET read-policy any read-policy tail"), twice);
        assert_eq!(reply_to("CONFIG SET save x"), failed("save", "can't set immutable config"));
        let unknown = "ERR Unknown option or number of arguments for CONFIG SET - 'wat'";
        assert_eq!(reply_to("CONFIG SET wat x"), unknown);
        assert_eq!(reply_to("CONFIG SET wat x save"), "ERR syntax error");
    }

    #[test]
    fn every_policy_has_a_name() {
        let shared = Shared::new(Limits::default().into(), None);
        for reads in [Reads::Tail, Reads::Any, Reads::Eventual] {
            let setting = Parameter::ReadPolicy.setting(&shared, reads);
            assert_eq!(policy(setting.as_bytes()), Some(reads));
        }
    }
}
