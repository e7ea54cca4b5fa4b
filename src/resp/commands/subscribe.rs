//! `SUBSCRIBE` and its kin, for the channels on which a sentinel tells of failovers.
//!
//! Clients of sentinels subscribe to these, and some connect anew every few seconds if that fails.
//! Nothing is ever published: each node names itself as the master, so its clients learn of a
//! failure by their connections. Any other channel is refused, since a client would wait in vain.

use crate::resp::command::{Call, Command, Does, Done, LOCAL};
use crate::resp::glob::Pattern;
use crate::resp::left_out;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::wire::Reply;

pub(super) const SUBSCRIBE: Command = Command {
    name: "SUBSCRIBE",
    arity: -2,
    flags: LOCAL,
    group: "pubsub",
    since: "2.0.0",
    summary: "Subscribes to Sentinel event channels, such as `+switch-master`; other channels are \
        refused. Nothing is ever published.",
    differs: Some((
        "SUBSCRIBE, PSUBSCRIBE",
        "only Sentinel event channels, and nothing is published; other commands remain allowed",
    )),
    arguments: &[CHANNEL.many()],
    run: |call| subscribe(call, false),
    ..Command::NEW
};

pub(super) const PSUBSCRIBE: Command = Command {
    name: "PSUBSCRIBE",
    summary: "Like SUBSCRIBE, for patterns that match a Sentinel event channel.",
    differs: None,
    arguments: &[PATTERN.many()],
    run: |call| subscribe(call, true),
    ..SUBSCRIBE
};

pub(super) const UNSUBSCRIBE: Command = Command {
    name: "UNSUBSCRIBE",
    arity: -1,
    summary: "Unsubscribes from the given channels, or from all.",
    differs: None,
    arguments: &[CHANNEL.optional().many()],
    run: |call| unsubscribe(call, false),
    ..SUBSCRIBE
};

pub(super) const PUNSUBSCRIBE: Command = Command {
    name: "PUNSUBSCRIBE",
    summary: "Unsubscribes from the given patterns, or from all.",
    arguments: &[PATTERN.optional().many()],
    run: |call| unsubscribe(call, true),
    ..UNSUBSCRIBE
};

const CHANNEL: Argument = Argument::new("channel", Kind::Text);
const PATTERN: Argument = Argument::new("pattern", Kind::Text);

/// The events that libraries ask for. A channel is one of them, mostly behind `+` or `-`.
const EVENTS: [&str; 14] = [
    "switch-master",
    "sdown",
    "odown",
    "slave",
    "replica",
    "sentinel",
    "slave-reconf-done",
    "replica-reconf-done",
    "convert-to-slave",
    "reboot",
    "reset-master",
    "try-failover",
    "failover-end",
    "failover-end-for-timeout",
];

/// How many subscriptions a connection may have, and how many one command may name.
const MOST: usize = 64;

/// The longest channel or pattern.
const LONGEST: usize = 64;

fn is_of_sentinels(name: &[u8], is_pattern: bool) -> bool {
    let channels =
        EVENTS.iter().flat_map(|event| ["", "+", "-"].map(|sign| [sign, event].concat()));
    let mut channels = channels.map(String::into_bytes);
    if name.len() > LONGEST {
        false
    } else if is_pattern {
        Pattern::new(name).is_ok_and(|pattern| channels.any(|channel| pattern.matches(&channel)))
    } else {
        channels.any(|channel| channel == name)
    }
}

fn subscribe(call: &mut Call<'_>, is_pattern: bool) -> Done {
    let names = &call.words[1..];
    if names.len() + call.settings.subscriptions.len() > MOST {
        return Err(too_many());
    }
    if !names.iter().all(|name| is_of_sentinels(name, is_pattern)) {
        return Err(left_out::refusal(left_out::MESSAGES, call.command.name));
    }
    let mut confirmations = Vec::new();
    for name in names {
        call.settings.subscriptions.insert((is_pattern, name.to_vec()));
        confirmations.push(confirmation(call, Reply::Text(name.to_vec())));
    }
    Ok(Does::Reply(Reply::Pushes(confirmations)))
}

fn unsubscribe(call: &mut Call<'_>, is_pattern: bool) -> Done {
    if call.words.len() > MOST + 1 {
        return Err(too_many());
    }
    let mut names: Vec<_> = call.words[1..].iter().map(|name| name.to_vec()).collect();
    if names.is_empty() {
        let all = call.settings.subscriptions.iter().filter(|(kind, _)| *kind == is_pattern);
        names.extend(all.map(|(_, name)| name.clone()));
    }
    let mut confirmations = Vec::new();
    for name in names {
        let subscription = (is_pattern, name);
        call.settings.subscriptions.remove(&subscription);
        confirmations.push(confirmation(call, Reply::Text(subscription.1)));
    }
    if confirmations.is_empty() {
        confirmations.push(confirmation(call, Reply::Nil));
    }
    Ok(Does::Reply(Reply::Pushes(confirmations)))
}

/// The command, the name, and how many subscriptions the connection has.
fn confirmation(call: &Call<'_>, name: Reply) -> Reply {
    let count = Reply::Integer(call.settings.subscriptions.len() as i64); // at most `MOST`
    Reply::Array(vec![Reply::text(&call.command.full_name(None)), name, count])
}

fn too_many() -> Reply {
    Reply::Error(format!("ERR a connection can have at most {MOST} subscriptions").into())
}
