//! Commands without keys. A node answers most of them itself, except in transactions and scripts.

use crate::args::{database, integer, integer_in, positive, timeout_ms};
use crate::context::Context;
use crate::databases::{flush, swap};
use crate::error::{Error, Result};
use crate::fact::Fact;
use crate::message::MessageKind;
use crate::reply::Reply;
use crate::spec::Spec;

const PUBLISH: &str = "pubsub loading stale fast";
const COUNTS: &str = "It counts the subscribers of all nodes; those of a failed node for about two \
                      more seconds.";
const FLUSH: &str = "In a transaction or a script, it must fit the limits of one command.";

pub(crate) static COMMANDS: &[Spec] = &[
    Spec::new("connection", "ping", -1, "fast", ping).with(&[Fact::OnRegister]).no_keys().doc(
        "1.0.0",
        "[message]",
        "Returns PONG, or the message.",
    ),
    Spec::new("connection", "echo", 2, "loading stale fast", |_, words| Ok(Reply::bulk(words[1])))
        .with(&[Fact::OnRegister])
        .no_keys()
        .doc("1.0.0", "message", "Returns the message."),
    Spec::new("connection", "select", 2, "loading stale fast", select)
        .with(&[Fact::OnRegister, Fact::Selects])
        .no_keys()
        .doc("1.0.0", "index", "Selects one of the databases 0 to 15."),
    Spec::new("server", "time", 1, "loading stale fast", time)
        .with(&[Fact::OnRegister])
        .no_keys()
        .doc("2.6.0", "", "Returns the Unix time in seconds and microseconds.")
        .differing(
            "It is exact to a millisecond. Within one, the microseconds advance after each call. \
             It stands still in a transaction or a script.",
        ),
    Spec::new("server", "dbsize", 1, "readonly fast", |it, _| it.size(it.db).map(Reply::count))
        .with(&[Fact::OnRingNode, Fact::ReadsAllKeys])
        .no_keys()
        .doc("1.0.0", "", "Returns the number of keys in the selected database."),
    Spec::new("server", "flushdb", -1, "write", |it, words| flush(it, Some(it.db), words))
        .with(&[Fact::OnRingNode, Fact::FlushesKeys])
        .no_keys()
        .doc("1.0.0", "[ASYNC|SYNC]", "Deletes all keys of the selected database.")
        .differing(FLUSH),
    Spec::new("server", "flushall", -1, "write", |it, words| flush(it, None, words))
        .with(&[Fact::OnRingNode, Fact::FlushesKeys])
        .no_keys()
        .doc("1.0.0", "[ASYNC|SYNC]", "Deletes all keys of all databases.")
        .differing(FLUSH),
    Spec::new("server", "swapdb", 3, "write fast", swap)
        .with(&[Fact::FlushesKeys])
        .no_keys()
        .also_reads()
        .doc("4.0.0", "index1 index2", "Exchanges the keys of two databases.")
        .differing(
            "It moves each key, within the limits of one command. Both must be in one chain.",
        ),
    Spec::new("generic", "wait", 3, "", wait)
        .with(&[Fact::OnRegister, Fact::AwaitsReplicas])
        .no_keys()
        .doc(
            "3.0.0",
            "numreplicas timeout",
            "Returns at once, since a write is replicated before it is acknowledged.",
        ),
    Spec::new("generic", "waitaof", 4, "noscript", waitaof)
        .with(&[Fact::OnRegister, Fact::AwaitsReplicas])
        .no_keys()
        .doc(
            "7.2.0",
            "numlocal numreplicas timeout",
            "Returns at once, since a write is on disk before it is acknowledged.",
        ),
    Spec::new("pubsub", "publish", 3, PUBLISH, |it, words| publish(it, words, MessageKind::Plain))
        .with(&[Fact::Publishes])
        .no_keys()
        .doc("2.0.0", "channel message", "Sends a message to the subscribers of a channel.")
        .differing(COUNTS),
    Spec::new("pubsub", "spublish", 3, PUBLISH, |it, words| {
        publish(it, words, MessageKind::Sharded)
    })
    .with(&[Fact::PublishesToShard])
    .no_keys()
    .doc("7.0.0", "shardchannel message", "Sends a message to a shard channel's subscribers.")
    .differing(COUNTS),
];

fn ping(_: &mut Context, words: &[&[u8]]) -> Result {
    match words {
        [_] => Ok(Reply::Simple("PONG".into())),
        [_, message] => Ok(Reply::bulk(*message)),
        _ => Err(Error::arity("ping")),
    }
}

fn select(context: &mut Context, words: &[&[u8]]) -> Result {
    context.db = database(words[1])?;
    Ok(Reply::OK)
}

fn time(context: &mut Context, _: &[&[u8]]) -> Result {
    let now = context.now()?;
    let parts = [now / 1000, now % 1000 * 1000 + context.micros()];
    Ok(Reply::Array(parts.map(|it| Reply::text(it.to_string())).into()))
}

fn wait(context: &mut Context, words: &[&[u8]]) -> Result {
    integer(words[1])?;
    timeout_ms(words[2])?;
    Ok(Reply::count(context.receivers))
}

fn waitaof(context: &mut Context, words: &[&[u8]]) -> Result {
    integer_in(words[1], 0, 1)?;
    positive(words[2])?;
    timeout_ms(words[3])?;
    Ok(Reply::Array(vec![Reply::Integer(1), Reply::count(context.receivers)]))
}

fn publish(context: &mut Context, words: &[&[u8]], kind: MessageKind) -> Result {
    context.publish(kind, words[1], words[2])?;
    let of_all = context.inputs.map_or(Some(0), |it| it.receivers.of(kind, words[1]));
    // The client's node sends the item again, as it does while a new head lacks the time. Release
    // 0.1.8 would not.
    let is_sent_again = context.run_level().shares_subscribers();
    let of_all = of_all.or((!is_sent_again).then_some(0)).ok_or(Error::NoTime)?;
    // The client's node has counted its own subscribers, of which this node may not know yet.
    Ok(Reply::count(of_all.max(context.receivers)))
}
