//! `SUBSCRIBE` and the other commands that change subscriptions.
//!
//! This node must be a member of its chain. Otherwise a subscription waits, since its client
//! would miss messages. A subscription starts or ends only after the messages that were
//! acknowledged before the command are delivered, and is confirmed when the other nodes know of it.
//!
//! Every node accepts subscriptions to Sentinel's event channels, and to patterns such as
//! `[-+]sdown` that only list them. Sentinel clients subscribe to them, and some wait or reconnect
//! until that succeeds. Only `+switch-master` has messages, which the
//! [connection](crate::resp::connection) generates itself.
//!
//! Some of them use `PSUBSCRIBE *`, as an ordinary subscriber may. With several chains, that is
//! accepted even if a chain is down. If it may then miss messages, its connection is closed once a
//! new one would miss none.
//!
//! Such a connection waits at most half a second for earlier messages. After that, `UNSUBSCRIBE`
//! drops those that are still due, and a new subscription may get older ones.
//!
//! `SUBSCRIBE` starts only after the connection's unanswered commands, and after an answer from
//! each chain. `RESET`, and `UNSUBSCRIBE` in a transaction, act at once. A node that is cut off or
//! stays outside its chain closes a waiting subscriber at the deadline. `CLIENT TRACKING` waits
//! likewise.

use crate::resp::command::{
    ALL_KEYS, Action, Call, Change, Channels, Command, CommandResult, Flags, InMulti,
};
use crate::resp::events::Start;
use crate::resp::executor::Executor;
use crate::resp::left_out;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::topic::Topic;
use crate::resp::users::Rights;
use crate::resp::words::pattern;
use crate::tasks::SpawnBoxed;
use chainring_commands::Reply;
use chainring_commands::channel::{SENTINEL_EVENTS, is_reserved};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::sleep;

pub(super) const SUBSCRIBE: Command = Command {
    name: "SUBSCRIBE",
    arity: -2,
    flags: Flags::new(&["pubsub", "noscript", "loading", "stale"], Rights::LOGIN),
    channels: Channels::From(1),
    group: "pubsub",
    since: "2.0.0",
    in_multi: InMulti::Refused,
    is_setup: true,
    summary: "Subscribes to channels. While the connection stays open, it gets every message \
        once, in the order of the log.",
    differs: Some((
        "SUBSCRIBE, PSUBSCRIBE, SSUBSCRIBE",
        "need the right to read; a node that leaves its chain closes \
         its subscribers' connections; other commands remain allowed in RESP2; Sentinel event \
         channels are accepted everywhere, and only `+switch-master` has messages",
    )),
    arguments: &[CHANNEL.many()],
    run: |call| start(call, Topic::Channel, |call, from| subscribe(call, Topic::Channel, from)),
    ..Command::NEW
};

pub(super) const PSUBSCRIBE: Command = Command {
    name: "PSUBSCRIBE",
    channels: Channels::None, // channel permissions are checked per message instead
    summary: "Like SUBSCRIBE, for the channels that match patterns.",
    differs: None,
    arguments: &[PATTERN.many()],
    run: |call| start(call, Topic::Pattern, |call, from| subscribe(call, Topic::Pattern, from)),
    ..SUBSCRIBE
};

pub(super) const SSUBSCRIBE: Command = Command {
    name: "SSUBSCRIBE",
    keys: ALL_KEYS,
    since: "7.0.0",
    needs_chain: true,
    summary: "Like SUBSCRIBE, for the messages of SPUBLISH.",
    differs: None,
    run: |call| start(call, Topic::Shard, |call, from| subscribe(call, Topic::Shard, from)),
    ..SUBSCRIBE
};

pub(super) const UNSUBSCRIBE: Command = Command {
    name: "UNSUBSCRIBE",
    channels: Channels::None,
    arity: -1,
    in_multi: InMulti::Queued,
    is_setup: false,
    summary: "Unsubscribes from the given channels, or from all.",
    differs: None,
    arguments: &[CHANNEL.optional().many()],
    run: |call| stop(call, |call, _| unsubscribe(call, Topic::Channel)),
    ..SUBSCRIBE
};

pub(super) const PUNSUBSCRIBE: Command = Command {
    name: "PUNSUBSCRIBE",
    summary: "Unsubscribes from the given patterns, or from all.",
    arguments: &[PATTERN.optional().many()],
    run: |call| stop(call, |call, _| unsubscribe(call, Topic::Pattern)),
    ..UNSUBSCRIBE
};

/// A ring accepts it too, since libraries send it to clean up any connection.
pub(super) const SUNSUBSCRIBE: Command = Command {
    name: "SUNSUBSCRIBE",
    keys: ALL_KEYS,
    since: "7.0.0",
    summary: "Unsubscribes from the given shard channels, or from all.",
    run: |call| stop(call, |call, _| unsubscribe(call, Topic::Shard)),
    ..UNSUBSCRIBE
};

const CHANNEL: Argument = Argument::new("channel", Kind::Text);
const PATTERN: Argument = Argument::new("pattern", Kind::Text);

/// Maximum number of Sentinel event subscriptions per connection, and therefore per command.
const MAX_EVENTS: usize = 64;

/// The length limit of a channel or pattern for Sentinel's events.
const LONGEST_EVENT: usize = 64;

/// Maximum total size of a connection's subscriptions: about 100,000 channels.
const MAX_BYTES: usize = 16 << 20;

/// Maximum number of pattern subscriptions per connection. Every message is matched against every
/// pattern.
const MAX_PATTERNS: usize = 1024;

/// The interval at which a subscriber that may miss messages checks whether all chains are back.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

const NO_MEMBER: Reply = Reply::error(
    "TRYAGAIN this node gets no messages while it is no member of the chain; nothing was changed",
);

const LOST_CHAIN: Reply =
    Reply::error("TRYAGAIN this node gets no messages from another chain; nothing was changed");

const OLD_CHAIN: Reply = Reply::error(
    "TRYAGAIN with several chains, subscribing needs upgraded nodes in each; nothing was changed",
);

fn is_of_sentinels(name: &[u8], topic: Topic) -> bool {
    let channels =
        SENTINEL_EVENTS.iter().flat_map(|event| ["", "+", "-"].map(|sign| [sign, event].concat()));
    let mut channels = channels.map(String::into_bytes);
    name.len() <= LONGEST_EVENT
        && match topic {
            Topic::Channel => channels.any(|channel| channel == name),
            Topic::Pattern => pattern(name).is_ok_and(|it| channels.any(|name| it.matches(&name))),
            Topic::Shard => false,
        }
}

/// Returns whether a subscription is meant for nothing but Sentinel's events.
fn is_only_of_sentinels(name: &[u8], topic: Topic) -> bool {
    is_of_sentinels(name, topic) && !name.iter().any(|byte| b"*?^".contains(byte))
}

/// Returns whether there are several chains, and the connection's subscriptions and the `new` ones
/// may all be meant for Sentinel's events. No chain's failure may refuse such a client.
fn may_be_sentinel_client(call: &Call<'_>, topic: Topic, new: &[&[u8]]) -> bool {
    let has_only_events = |topic| {
        call.settings.subscriptions.names(topic).iter().all(|name| is_of_sentinels(name, topic))
    };
    call.shared.mode.chains().is_some_and(|executor| executor.events().needs_other_chains())
        && new.len() + count(call, topic) <= MAX_EVENTS
        && new.iter().all(|name| is_of_sentinels(name, topic))
        && Topic::ALL.into_iter().all(has_only_events)
}

/// Returns whether a published message can reach the command's subscriptions.
fn can_get_messages(call: &Call<'_>, topic: Topic) -> bool {
    call.client.rights().has(Rights::READ)
        && !(topic == Topic::Channel && call.words[1..].iter().all(|name| is_reserved(name)))
}

/// Starts a subscription. If it can receive messages from the replicated log, orders it after the
/// delivery of earlier messages.
fn start(call: &mut Call<'_>, topic: Topic, change: Change) -> CommandResult {
    let is_optional = may_be_sentinel_client(call, topic, &call.words[1..]);
    if can_get_messages(call, topic) && (is_optional || starts_messages(call, topic)) {
        return Ok(Action::AfterDelivery { change, subscribes: true, is_optional });
    }
    change(call, None).map(Action::Reply)
}

/// Unsubscribes after the acknowledged messages are delivered, except in `EXEC`, which cannot wait.
fn stop(call: &mut Call<'_>, change: Change) -> CommandResult {
    if call.settings.subscriptions.listener().is_some() && !call.settings.transaction.is_running {
        let is_optional = may_be_sentinel_client(call, Topic::Channel, &[]);
        return Ok(Action::AfterDelivery { change, subscribes: false, is_optional });
    }
    change(call, None).map(Action::Reply)
}

/// Returns whether the command subscribes to messages from the replicated log. Sentinel event
/// channels do not count, because Sentinel clients must not wait for a chain that is failing over.
fn starts_messages(call: &Call<'_>, topic: Topic) -> bool {
    let executor = call.shared.mode.chains().filter(|it| !it.has_old_chain());
    let node = executor.map(|it| it.node());
    let Some(member) = node.and_then(|node| node.member(node.own_chain())) else { return false };
    member.has_lease
        || executor.is_some_and(|it| it.events().needs_other_chains())
        || !call.words[1..].iter().all(|name| is_only_of_sentinels(name, topic))
}

fn subscribe(call: &mut Call<'_>, topic: Topic, from: Option<&Start>) -> Result<Reply, Reply> {
    let (names, has) = (&call.words[1..], &call.settings.subscriptions);
    let patterns = if topic == Topic::Pattern { names } else { &[] };
    if has.bytes_with(names) > MAX_BYTES
        || has.names(Topic::Pattern).len() + patterns.len() > MAX_PATTERNS
    {
        let text = format!(
            "ERR a connection can have at most {MAX_PATTERNS} patterns, and {MAX_BYTES} bytes of \
             subscriptions"
        );
        return Err(Reply::Error(text.into()));
    }
    patterns.iter().try_for_each(|text| pattern(text).map(drop))?;
    if may_be_sentinel_client(call, topic, names) {
        if can_get_messages(call, topic) {
            listen_or_close_later(call, call.executor()?);
        }
    } else if let Err(refusal) = listen(call) {
        let has = &call.settings.subscriptions;
        if names.len() + count(call, topic) > MAX_EVENTS {
            let text = format!("ERR a connection can have at most {MAX_EVENTS} subscriptions");
            return Err(if call.shared.mode.is_chains() {
                refusal
            } else {
                Reply::Error(text.into())
            });
        }
        // A pattern with a wildcard may also be meant for ordinary channels, whose messages only a
        // chain member receives.
        let has_wildcard = !names.iter().all(|name| is_only_of_sentinels(name, topic));
        let is_in_vain = refusal == NO_MEMBER && (has_wildcard || has.listener().is_some());
        if is_in_vain || !names.iter().all(|name| is_of_sentinels(name, topic)) {
            return Err(refusal);
        }
        // Anybody may publish on a name such as `reboot`, which has no sign.
        if refusal == NO_MEMBER && can_get_messages(call, topic) {
            listen_or_close_later(call, call.executor()?);
        }
    } else if can_get_messages(call, topic) && !call.executor()?.is_relaying() {
        // A reader has timed out since the wait, and closed only those who were registered then.
        call.settings.subscriptions.stop_if_empty();
        return Err(LOST_CHAIN);
    }
    let mut confirmations = Vec::new();
    for name in names {
        if let Some(listener) = call.settings.subscriptions.listener() {
            if call.settings.covers_all_chains {
                listener.cover_all_chains();
            }
            listener.add(topic, name, from);
        }
        call.settings.subscriptions.add(topic, name);
        confirmations.push(confirmation(call, topic, Reply::bulk(*name)));
    }
    Ok(Reply::Pushes(confirmations))
}

/// Registers the connection to receive published messages, unless it is already registered.
fn listen(call: &mut Call<'_>) -> Result<(), Reply> {
    let executor = call.shared.mode.chains();
    let executor = executor.ok_or_else(|| left_out::needs_chain(call.command.name))?;
    if executor.has_old_chain() {
        return Err(OLD_CHAIN);
    }
    call.needs(Rights::READ)?;
    listen_as_member(call, executor)
}

fn listen_as_member(call: &mut Call<'_>, executor: &Executor) -> Result<(), Reply> {
    executor.node().member(executor.node().own_chain()).ok_or(NO_MEMBER)?;
    if call.settings.subscriptions.listener().is_none() {
        call.settings.subscriptions.listen(executor.events().subscribers.listen(call.client));
    }
    Ok(())
}

/// Registers the connection for the messages that the node gets. Unless those are all, closes it
/// when every chain delivers, so that its client notices the gap and subscribes again.
fn listen_or_close_later(call: &mut Call<'_>, executor: &Executor) {
    if listen_as_member(call, executor).is_ok() && executor.is_relaying() {
        return;
    }
    let (executor, client, limit) =
        (executor.clone(), Arc::clone(call.client), call.service.deadline());
    call.settings.subscriptions.closer.insert(JoinSet::new()).spawn_boxed(async move {
        while !executor.await_live_chains(limit).await {
            sleep(POLL_INTERVAL).await;
        }
        client.kill();
    });
}

fn unsubscribe(call: &mut Call<'_>, topic: Topic) -> Result<Reply, Reply> {
    let mut names: Vec<_> = call.words[1..].iter().map(|name| name.to_vec()).collect();
    if names.is_empty() {
        names.extend(call.settings.subscriptions.names(topic).iter().cloned());
    }
    let mut confirmations = Vec::new();
    for name in names {
        call.settings.subscriptions.remove(topic, &name);
        confirmations.push(confirmation(call, topic, Reply::bulk(name)));
    }
    if confirmations.is_empty() {
        confirmations.push(confirmation(call, topic, Reply::Nil));
    }
    // Send queued messages before the unsubscribe confirmations, unless the confirmations are part
    // of `EXEC`'s reply.
    let is_step = call.settings.transaction.is_running;
    let listener = call.settings.subscriptions.listener().filter(|_| !is_step);
    let pushes = std::iter::from_fn(|| listener?.take()).chain(confirmations).collect();
    call.settings.subscriptions.stop_if_empty();
    Ok(Reply::Pushes(pushes))
}

/// Counts the connection's subscriptions. Shard channels are counted separately.
fn count(call: &Call<'_>, topic: Topic) -> usize {
    let of = |topic| call.settings.subscriptions.names(topic).len();
    if topic == Topic::Shard { of(topic) } else { of(Topic::Channel) + of(Topic::Pattern) }
}

/// Builds a confirmation: the command, the channel or pattern, and the number of subscriptions.
fn confirmation(call: &Call<'_>, topic: Topic, name: Reply) -> Reply {
    let count = Reply::count(count(call, topic));
    Reply::Array(vec![Reply::text(call.command.full_name(None)), name, count])
}
