//! `PUBSUB`: what clients have subscribed to.
//!
//! A node that has been silent for about two seconds is left out of the counts. Until then
//! `SCRIPT`, `PUBSUB` and changes of subscriptions can wait for it. Cluster clients add up the
//! replies of all nodes, so on a connection that has sent `READONLY`, only the master counts.

use super::cluster;
use crate::resp::command::{Action, Call, Channels, Command, CommandResult, Flags, HELP, LOCAL};
use crate::resp::executor::Executor;
use crate::resp::item::{TOO_LARGE, failed};
use crate::resp::scope::Scope;
use crate::resp::syntax::{Argument, Kind, PATTERN};
use crate::resp::topic::Topic;
use crate::resp::users::Rights;
use crate::resp::words::pattern;
use chainring_commands::Reply;
use std::sync::Arc;

const ROW: Command = Command {
    arity: -2,
    flags: Flags::new(&["pubsub", "loading", "stale"], Rights::READ),
    group: "pubsub",
    since: "2.8.0",
    ..Command::NEW
};

pub(super) const PUBSUB: Command = Command {
    name: "PUBSUB",
    flags: LOCAL,
    needs_chain: true,
    summary: "Describes the subscriptions at all nodes.",
    subcommands: &[CHANNELS, NUMSUB, NUMPAT, SHARDCHANNELS, SHARDNUMSUB, HELP],
    ..ROW
};

const CHANNELS: Command = Command {
    name: "CHANNELS",
    summary: "Lists the channels that have subscribers.",
    arguments: &[PATTERN.optional()],
    run: |call| channels(call, Topic::Channel),
    ..ROW
};

const SHARDCHANNELS: Command = Command {
    name: "SHARDCHANNELS",
    since: "7.0.0",
    summary: "Lists the shard channels that have subscribers.",
    run: |call| channels(call, Topic::Shard),
    ..CHANNELS
};

const NUMSUB: Command = Command {
    name: "NUMSUB",
    channels: Channels::From(2),
    summary: "Returns the number of subscribers of each channel.",
    arguments: &[Argument::new("channel", Kind::Text).optional().many()],
    run: |call| counts(call, Topic::Channel),
    ..ROW
};

const SHARDNUMSUB: Command = Command {
    name: "SHARDNUMSUB",
    since: "7.0.0",
    summary: "Returns the number of subscribers of each shard channel.",
    run: |call| counts(call, Topic::Shard),
    ..NUMSUB
};

const NUMPAT: Command = Command {
    name: "NUMPAT",
    arity: 2,
    summary: "Returns the number of patterns that have subscribers.",
    run: |call| match Counted::of(call) {
        Counted::Nothing => Ok(Action::Reply(Reply::count(0))),
        Counted::Here => {
            let patterns = call.executor()?.events().subscribers.names_here(Topic::Pattern);
            Ok(Action::Reply(Reply::count(patterns.len())))
        }
        Counted::All => describe(call, |executor| {
            Reply::count(executor.events().subscribers.names(Topic::Pattern).len())
        }),
    },
    ..ROW
};

/// Maximum total size of the channel names in one subscriber-count query to the other nodes.
const ASKED_BYTES: usize = 1 << 20;

/// Whose subscriptions a reply covers. Cluster clients combine the replies of all nodes, which must
/// then have each subscription once.
#[derive(Clone, Copy, PartialEq)]
enum Counted {
    /// Those of the whole cluster.
    All,
    /// Those of this node, as in Redis Cluster. This holds in cluster mode.
    Here,
    /// None. Outside cluster mode the master answers for all, so a cluster client gets nothing from
    /// the replicas.
    Nothing,
}

impl Counted {
    fn of(call: &Call<'_>) -> Self {
        if call.settings.covers_all_chains {
            Counted::All
        } else if Scope::usual(&call.shared.mode) != Scope::Cluster {
            Counted::Here
        } else if call.settings.is_readonly && !cluster::is_master(call) {
            Counted::Nothing
        } else {
            Counted::All
        }
    }
}

/// Replies once this node has the other nodes' changes. `EXEC` cannot wait for them.
fn describe(
    call: &Call<'_>,
    reply: impl FnOnce(&Executor) -> Reply + Send + 'static,
) -> CommandResult {
    let executor = call.executor()?.clone();
    if call.settings.transaction.is_running {
        return Ok(Action::Reply(reply(&executor)));
    }
    Action::exclusive(|_, _| async move {
        executor.catch_up(&|| false).await;
        reply(&executor)
    })
}

fn channels(call: &Call<'_>, topic: Topic) -> CommandResult {
    let wanted = match &call.words[2..] {
        [] => None,
        [text] => Some(pattern(text)?),
        _ => return Err(Reply::error("ERR unknown subcommand or wrong number of arguments")),
    };
    let client = Arc::clone(call.client);
    let counted = Counted::of(call);
    describe(call, move |executor| {
        let mut names = match counted {
            Counted::All => executor.events().subscribers.names(topic),
            Counted::Here => executor.events().subscribers.names_here(topic),
            Counted::Nothing => Default::default(),
        };
        names.retain(|name| client.may_use_channel(name, None));
        names.retain(|name| wanted.as_ref().is_none_or(|pattern| pattern.matches(name)));
        Reply::Array(names.into_iter().map(Reply::bulk).collect())
    })
}

fn counts(call: &Call<'_>, topic: Topic) -> CommandResult {
    let executor = call.executor()?.clone();
    let names: Vec<_> = call.words[2..].iter().map(|name| name.to_vec()).collect();
    let counted = Counted::of(call);
    if counted == Counted::Nothing {
        return Ok(Action::Reply(pairs(vec![0; names.len()], names)));
    } else if counted == Counted::Here {
        let count = |name: &Vec<u8>| executor.events().subscribers.count_here(topic, name) as u64;
        return Ok(Action::Reply(pairs(names.iter().map(count).collect(), names)));
    }
    if !executor.needs_census() || names.is_empty() || call.settings.transaction.is_running {
        return describe(call, move |executor| {
            let count = |name: &Vec<u8>| executor.events().subscribers.count(topic, name) as u64;
            pairs(names.iter().map(count).collect(), names)
        });
    }
    if names.iter().map(|name| name.len() + 8).sum::<usize>() > ASKED_BYTES {
        return Err(TOO_LARGE);
    }
    Action::exclusive(move |_, _| async move {
        match executor.take_census(topic, &names).await {
            Ok(counts) => pairs(counts, names),
            Err(failure) => failed(failure, false),
        }
    })
}

fn pairs(counts: Vec<u64>, names: Vec<Vec<u8>>) -> Reply {
    let pair = |(name, count)| [Reply::bulk(name), Reply::count(count as usize)];
    Reply::Array(names.into_iter().zip(counts).flat_map(pair).collect())
}
