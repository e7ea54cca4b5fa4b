//! What the reference says of each key.

use super::Agree::{Must, No, Should};
use super::Change::{FullStop, Live, Never, Restart, RestartFirst};
use super::{Agree, Change, Key, Table, file};
use crate::config::{Cluster, Tuning};

/// Every table, in the order of the page.
pub(super) fn all() -> Vec<Table> {
    let defaults = Cluster::parse(&file("chain", "", "")).unwrap();
    [top, timeouts, ring, clients, limits, tls, user, node, highest_ids]
        .map(|it| it(&defaults))
        .into()
}

/// A key that each node may set for itself, and that takes effect at its restart.
fn key(name: &'static str, kind: &'static str, default: impl ToString) -> Key {
    let default = default.to_string();
    Key { name, kind, default, agree: No, change: Restart, other: "", meaning: "" }
}

impl Key {
    fn rules(self, agree: Agree, change: Change) -> Self {
        Key { agree, change, ..self }
    }

    fn tried_with(self, other: &'static str) -> Self {
        Key { other, ..self }
    }

    fn means(self, meaning: &'static str) -> Self {
        Key { meaning, ..self }
    }
}

fn top(cluster: &Cluster) -> Table {
    let about = "These keys stand above the first table.";
    let keys = vec![
        key("cluster", "integer", "required")
            .rules(Must, Never)
            .tried_with("2")
            .means("Identifies the cluster. Datagrams and stores of other clusters are refused."),
        key("protocol", "string", "required")
            .rules(Must, Never)
            .tried_with("'ring'")
            .means("`\"chain\"` or `\"ring\"`."),
        key("mtu", "size in bytes", cluster.mtu).rules(No, RestartFirst).tried_with("1300").means(
            "The largest UDP payload that a node sends, from 256 to 65507. Nodes probe each \
                 path, and send less where needed.",
        ),
        key("socket-buffer", "size in bytes", 4 << 20).tried_with("212992").means(
            "The size of the UDP socket buffers that a node asks for, from 128 KiB to 1 GiB. The \
                 system may grant less.",
        ),
        key("threads", "integer", cluster.loops).tried_with("2").means(
            "Event-loop threads, from 1 to 64. The first runs the protocol; any others serve \
                 client connections. More help only if the first is saturated and cores are idle.",
        ),
        key("min-copies", "integer", "2; 1 with under 3 initial members")
            .rules(Should, RestartFirst)
            .tried_with("2")
            .means(
                "Chains only. The fewest members that a chain shrinks to. When more fail, writes \
                 wait.",
            ),
        key("default-min-copies", "list of integers", "none")
            .rules(Should, Restart)
            .means("Written by `forget` and `replace`, so that each chain keeps its default."),
        key("retain-bytes", "size in bytes", cluster.retains())
            .rules(No, RestartFirst)
            .tried_with("0")
            .means(
                "Chains only. How much of the committed log is kept, so that a returning member \
                 can catch up without a full resync. An entry counts as its key plus 64 bytes.",
            ),
        key("hash-tags", "boolean", "as the stores record it; false for new ones")
            .rules(Must, Never)
            .means(
                "With several chains, places a key by the part of its name between `{` and `}`, \
                 as Redis Cluster does. `plan` and `cluster` set it. Stores record it, and a node \
                 refuses a file that says otherwise.",
            ),
        key("hash-slots", "boolean", "as the stores record it; false for new ones")
            .rules(Must, Never)
            .means(
                "Gives each of the first chains one range of Redis's hash slots, in place of \
                 `hash-tags`. `--cluster-mode` sets it. Stores record it.",
            ),
        key("cluster-mode", "boolean", false).rules(No, Live).tried_with("true").means(
            "Chains only. Presents each chain as a shard of Redis Cluster, so that \
             [clients spread their load](operating/growing.md#clients-in-cluster-mode). Refused \
             until each slot has one chain. The files of most coordinators of chain 1 decide.",
        ),
        key("answer-as-redis", "boolean", false).tried_with("true").means(
            "Makes `HELLO` and `INFO` report Redis 7.4.0, which redis-py demands for its \
             [cache](operating/caching.md).",
        ),
        key("encrypted", "boolean", cluster.sealed)
            .rules(Must, FullStop)
            .tried_with("false")
            .means(
                "Encrypts and authenticates traffic between nodes with `cluster.key`. `false` is \
                 allowed only if all nodes are on loopback addresses.",
            ),
        key("http", "string", "`\"127.0.0.1\"`").tried_with("'off'").means(
            "Where a node serves [its page, metrics and probes](operating/monitoring.md): an IP \
             address, with or without a port, or `\"off\"`. The default port is 9379 plus the \
             node's id, or a free one if that is taken.",
        ),
    ];
    Table { header: "", about, keys }
}

fn timeouts(cluster: &Cluster) -> Table {
    let views = cluster.timeouts.views();
    let about = "All but `deadline` and `busy` apply to chains; a ring detects failures by \
        gossip, within a few\n\
        seconds. Unsafe combinations are refused.";
    let keys = vec![
        key(
            "heartbeat",
            "duration in ms",
            ((views.heartbeat.start + views.heartbeat.end) / 2).as_millis(),
        )
        .rules(Should, RestartFirst)
        .tried_with("40")
        .means("How often a member sends a heartbeat, with 20 % jitter."),
        key("lease", "duration in ms", views.lease.as_millis())
            .rules(Must, FullStop)
            .tried_with("200")
            .means(
                "How long a member may answer reads after a granted heartbeat. At most 5/6 of \
                 `grant`, and longer than a heartbeat.",
            ),
        key("grant", "duration in ms", views.grant.as_millis())
            .rules(Must, FullStop)
            .tried_with("400")
            .means("How long a coordinator considers a granted lease valid."),
        key("suspect", "duration in ms", views.suspect.start.as_millis())
            .rules(Should, RestartFirst)
            .tried_with("400")
            .means(
                "How long a member may be silent before it is suspected; more than two \
                 heartbeats. False suspicions lengthen it, up to eight times.",
            ),
        key("deadline", "duration in ms", Tuning::default().deadline(cluster).as_millis())
            .tried_with("1000")
            .means(
                "How long an operation may take before it returns `TRYAGAIN` or `UNKNOWN`, from \
                 100 to 600000. On a chain the default is at least twice `suspect` and twice \
                 `grant`. It is extended while a node is busy.",
            ),
        key("busy", "duration in ms", Tuning::default().busy().as_millis())
            .tried_with("60000")
            .means(
                "How long a node may work on one command before it counts as failed, from 100 to \
                 600000. Keep it well above the time that a script may take.",
            ),
    ];
    Table { header: "[timeouts]", about, keys }
}

fn ring(cluster: &Cluster) -> Table {
    let ring = cluster.ring;
    let about = "Only for `protocol = \"ring\"`.";
    let keys = vec![
        key("tokens", "integer", ring.tokens)
            .rules(Must, Never)
            .tried_with("8")
            .means("Tokens (virtual nodes) for each member, from 1 to 4096."),
        key("replicas", "integer", ring.replicas)
            .rules(Must, Never)
            .tried_with("1")
            .means("Copies of each key, from 1 to 9."),
        key("recent", "integer", ring.recent).rules(Must, Never).tried_with("8").means(
            "How many operations on a key are remembered to deduplicate retries, from 1 to \
                 1024. A later retry returns `UNKNOWN`.",
        ),
        key("on-quorum-loss", "string", "`\"wait\"`")
            .rules(Should, RestartFirst)
            .tried_with("'wait'")
            .means(
                "What happens when a token range loses most of its replicas. `\"wait\"` waits \
                 for one to return. `\"force-remove\"` (older: `\"reform\"`) removes them if a \
                 majority of the coordinators is set to, which **can lose acknowledged writes**.",
            ),
        key("force-remove-after", "duration in s", ring.reform_after)
            .rules(Should, RestartFirst)
            .tried_with("60")
            .means("How long `\"force-remove\"` waits first."),
    ];
    Table { header: "[ring]", about, keys }
}

fn clients(cluster: &Cluster) -> Table {
    let door = cluster.door;
    let about = "Limits of each node's client listener.";
    let keys = vec![
        key("connections", "integer", door.connections).tried_with("5").means(
            "The most connections; fewer if the limit of open files is lower. At the limit a \
                 new client displaces the oldest unauthenticated one, or is refused.",
        ),
        key("buffer-mib", "size in MiB", door.waiting_mib).tried_with("8").means(
            "How much input, and how much unread output, one connection may have buffered \
                 before it is closed, from 2 to 4096. A value below 64 also bounds a command, and \
                 lowers the default of `command-size`.",
        ),
        key("memory-mib", "size in MiB", door.memory_mib).tried_with("512").means(
            "Memory for all connections together; beyond it the largest are closed. At least \
                 four times `buffer-mib`, or 256. Commands and replies above 16 MiB have four \
                 times `command-size` besides, or 256 MiB. A low `memory` lowers both.",
        ),
        key("input-timeout", "duration in s", door.unfinished_after).tried_with("5").means(
            "Closes a connection that stalls in the middle of a command, or has not logged \
                 in, after this long.",
        ),
        key("without-passwords", "boolean", door.without_passwords)
            .rules(No, Live)
            .tried_with("true")
            .means("Lets a node without users listen on an address that is not loopback."),
    ];
    Table { header: "[clients]", about, keys }
}

fn limits(cluster: &Cluster) -> Table {
    let usual = crate::config::limits::LimitsTable::default().of(cluster);
    let mib = |bytes: usize| format!("{} MiB", bytes >> 20);
    let about = "[Limits](commands.md#limits) of one command, transaction or script. Those of the \
        node to which the\nclient is connected apply.";
    let keys = vec![
        key("value-size", "size in bytes", mib(usual.value_bytes) + "; 16 MiB on a ring")
            .tried_with("'1 MiB'")
            .means("The longest string, element, field or member. At most half of `command-size`."),
        key("command-size", "size in bytes", mib(usual.command_bytes))
            .tried_with("'8 MiB'")
            .means("The size of its arguments, of its writes, and of its reply: 2 to 360 MiB."),
        key("command-work", "integer", usual.work)
            .tried_with("500000")
            .means("The units of work that it may do."),
        key("script-time", "duration in ms", usual.script_time.as_millis())
            .tried_with("'1s'")
            .means("The CPU time of its scripts. At most half of `busy`."),
        key("script-memory", "size in bytes", mib(usual.script_bytes))
            .tried_with("'64 MiB'")
            .means("The memory of a script: 32 MiB to 2 GiB."),
        key("memory", "size in MiB", "3/4 of the cgroup, or 1/2 of the machine")
            .tried_with("'1 GiB'")
            .means(
                "The [memory of the node](operating/deploy.md#memory), which may lower the sizes \
                 above. At least 384 MiB.",
            ),
    ];
    Table { header: "[limits]", about, keys }
}

fn tls(cluster: &Cluster) -> Table {
    let tls = cluster.tls.as_ref().unwrap();
    let about = "TLS for clients. Without this table, clients connect in plaintext. Paths are relative to the cluster\n\
        file. A node reloads the certificates and the key when their contents change.";
    let keys = vec![
        key("certificate", "path", "required")
            .tried_with("'d'")
            .means("The node's certificate chain, as PEM."),
        key("key", "path", "required")
            .tried_with("'l'")
            .means("Its private key, as PEM without a passphrase."),
        key("client-ca", "path", "none")
            .tried_with("'a'")
            .means("Requires client certificates, signed by one of these CAs."),
        key("allow-plaintext", "boolean", tls.also_plain)
            .tried_with("true")
            .means("Also serves clients without TLS on the same port, for a migration."),
        key("ca", "path", "`certificate`")
            .rules(No, Live)
            .tried_with("'a'")
            .means("The CAs that commands such as `chainring status` trust."),
        key("name", "string", "the node's address")
            .rules(No, Live)
            .tried_with("'n'")
            .means("The name that those commands expect in a node's certificate."),
    ];
    Table { header: "[tls]", about, keys }
}

fn user(_: &Cluster) -> Table {
    let about = "One table for each user; `chainring passwd` writes them. Without users, every client may do\n\
        everything. `chainring status` warns if the users differ between nodes.";
    let keys = vec![
        key("name", "string", "required")
            .rules(Should, Live)
            .means("The name for `AUTH`. `default` is the user of clients that give none."),
        key("password", "string or list", "none").rules(Should, Live).means(
            "An argon2id hash, or two while clients change over. Only `default` may have none, \
                 and then needs no login.",
        ),
        key("permissions", "list of strings", "`[]`")
            .rules(Should, Live)
            .means("Any of `\"read\"`, `\"write\"` and `\"admin\"`."),
        key("keys", "list of strings", "all keys")
            .rules(Should, Live)
            .means("Glob patterns. The user may access only keys that match one."),
        key("channels", "list of strings", "all channels")
            .rules(Should, Live)
            .means("Glob patterns. The user may use only channels that match one."),
    ];
    Table { header: "[[user]]", about, keys }
}

fn node(cluster: &Cluster) -> Table {
    let node = &cluster.nodes[0];
    let about = "One table for each node, in the initial order of its chain. `plan`, `cluster` and `join` write them.\n\
        Nodes [tell each other](operating/membership.md) of new addresses, joins and removals. Actor\n\
        ids are unique in the cluster, and appear in traces.";
    let keys = vec![
        key("id", "integer", "required")
            .rules(Must, Never)
            .means("The number that `chainring node --id` takes."),
        key("chain", "integer", node.chain)
            .rules(Must, Never)
            .means("The chain of the node's replica, from 1. Keys are sharded over the chains."),
        key("udp", "host and port", "required").rules(Must, Restart).means(
            "Where other nodes reach the node: a [host name](operating/addresses.md) or an IP \
             address. Only the node itself needs the restart.",
        ),
        key("resp", "host and port", "required")
            .rules(Must, Restart)
            .means("Where Redis clients reach it. `SENTINEL` and `CLUSTER` announce this."),
        key("udp-listen", "IP address and port", "`udp`")
            .rules(No, Restart)
            .means("Where it listens for other nodes, such as `0.0.0.0:7000`."),
        key("resp-listen", "IP address and port", "`resp`")
            .rules(No, Restart)
            .means("Where it listens for Redis clients."),
        key("zone", "string", "none").rules(No, Live).means(
            "The [zone](operating/growing.md#zones) of its machine: nodes that may fail together.",
        ),
        key("moves", "integer", 0).rules(No, Live).means(
            "How often `chainring move` has changed these five keys. A table with more moves \
             overrides them on all nodes.",
        ),
        key("replica", "actor id", "required")
            .rules(Must, Never)
            .means("The actor that stores data."),
        key("gateway", "actor id, or one for each chain", "required")
            .rules(Must, Never)
            .means("The actor that routes and retries clients' operations."),
        key("listener", "actor id, or one for each chain", "required")
            .rules(Must, Never)
            .means("The client listener, as the gateway's caller."),
        key("coordinator", "actor id", "none").rules(Must, Never).means(
            "Makes the node one of the first coordinators; `chainring coordinators` changes them \
             later. A chain or ring begins with an odd number, or with none and fixed members.",
        ),
        key("failure-detector", "actor id", "none")
            .rules(Must, Never)
            .means("Rings only. The actor that detects failures by gossip (SWIM)."),
        key("joins", "boolean", node.joins)
            .rules(Must, Never)
            .means("Marks a node that was added after the cluster was created."),
        key("store", "string", "none").rules(No, Never).means(
            "The store identity that `chainring init` prints. The node refuses any other \
                 store. It may be added at any time.",
        ),
        key("dir", "path", "`node-ID`")
            .rules(No, RestartFirst)
            .tried_with("'elsewhere'")
            .means("The data directory, relative to the cluster file."),
    ];
    Table { header: "[[node]]", about, keys }
}

fn highest_ids(cluster: &Cluster) -> Table {
    let about =
        "`chainring forget` writes this table, so that ids are never reused. Do not edit it.";
    let keys = vec![
        key("node", "integer", cluster.given_out.node)
            .rules(Must, Live)
            .means("No forgotten node had a higher id."),
        key("actor", "integer", cluster.given_out.actor)
            .rules(Must, Live)
            .means("The highest actor id ever assigned."),
    ];
    Table { header: "[highest-ids]", about, keys }
}
