//! `SENTINEL`: lets client libraries find a live node.
//!
//! A library with several sentinels asks each in turn for the master until one answers, and asks
//! again when its connection breaks. Every node serves every key, so each acts as a sentinel and
//! names itself as the master. A client that lists all nodes as sentinels thus fails over by
//! itself. Any master name gets the same answer; a list of all masters shows this node under each
//! of [`info_cache::MASTERS`].
//!
//! A node that is [not ready](Unready) names one that is. If it knows none, or is cut off from the
//! majority, it reports no master, so that the library asks the next sentinel.
//!
//! Addresses come from the cluster file, host names included, so clients must be able to reach
//! them. A wildcard address is replaced by the one to which the client connected. A library that
//! [subscribes](super::subscribe) to `+switch-master` is notified when a node fails.

use crate::address::Address;
use crate::resp::backend::Unready;
use crate::resp::command::{Action, Call, Command, CommandResult, HELP, LOCAL};
use crate::resp::info_cache;
use crate::resp::mode::Mode;
use crate::resp::secrets::Secrets;
use crate::resp::service::DynService;
use crate::resp::syntax::{Argument, Kind};
use crate::resp::words::printable;
use chainring_commands::Reply;

const ROW: Command = Command { flags: LOCAL, group: "sentinel", since: "2.8.4", ..Command::NEW };

pub(super) const SENTINEL: Command = Command {
    name: "SENTINEL",
    arity: -2,
    secrets: Secrets::Settings,
    summary: "Lets client libraries find a live node. Each node is its own sentinel and reports \
        itself as the master, for any master name.",
    differs: Some((
        "SENTINEL",
        "every node is a sentinel whose master is itself; `+switch-master` announces a switch to \
         it, or to a ready node, from each node that is gone",
    )),
    subcommands: &[CKQUORUM, GET_MASTER, MASTER, MASTERS, MYID, REPLICAS, SENTINELS, SLAVES, HELP],
    ..ROW
};

const CKQUORUM: Command = Command {
    name: "CKQUORUM",
    arity: 3,
    summary: "Reports the number of usable sentinels: each node counts as one.",
    arguments: &[MASTER_NAME],
    run: quorum,
    ..ROW
};

const GET_MASTER: Command = Command {
    name: "GET-MASTER-ADDR-BY-NAME",
    arity: 3,
    summary: "Returns this node's address from the cluster file. A node that is not ready returns \
        that of one that is, or nil.",
    arguments: &[MASTER_NAME],
    run: address,
    ..ROW
};

const MASTER: Command = Command {
    name: "MASTER",
    arity: 3,
    summary: "Describes this node as a master.",
    arguments: &[MASTER_NAME],
    run: |call| {
        note(call);
        let address = chosen(call).ok_or(Reply::error("ERR No such master with that name"))?;
        Ok(Action::Reply(master(call, call.words[2], &address)))
    },
    ..ROW
};

const MASTERS: Command = Command {
    name: "MASTERS",
    arity: 2,
    summary: "Lists this node as a master, under the names `mymaster` and `chainring`.",
    run: masters,
    ..ROW
};

const MYID: Command = Command {
    name: "MYID",
    arity: 2,
    since: "6.2.0",
    summary: "Returns a 40-digit id that changes when this node restarts.",
    run: |call| Ok(Action::Reply(Reply::text(call.shared.info_cache.run()))),
    ..ROW
};

const REPLICAS: Command = Command {
    name: "REPLICAS",
    arity: 3,
    since: "5.0.0",
    summary: "Returns an empty list: every node is a master.",
    arguments: &[MASTER_NAME],
    run: |_| Ok(Action::Reply(Reply::Array(Vec::new()))),
    ..ROW
};

const SENTINELS: Command = Command {
    name: "SENTINELS",
    arity: 3,
    summary: "Lists the other nodes of the cluster file.",
    arguments: &[MASTER_NAME],
    run: sentinels,
    ..ROW
};

const SLAVES: Command = Command {
    name: "SLAVES",
    arity: 3,
    summary: "The same as SENTINEL REPLICAS.",
    arguments: &[MASTER_NAME],
    run: |_| Ok(Action::Reply(Reply::Array(Vec::new()))),
    ..ROW
};

const MASTER_NAME: Argument = Argument::new("master-name", Kind::Text);

/// Returns the address that this node advertises to the client.
pub(super) fn own(call: &Call<'_>) -> Address {
    let own = call.service.announced(None).or_else(|| call.service.doors().own.map(Address::from));
    // For a wildcard address, use the address and port to which the client connected.
    own.filter(Address::is_specified).unwrap_or_else(|| call.client.local.into())
}

/// Returns the id and address of each other node whose address is not a wildcard.
pub(super) fn others(service: &dyn DynService) -> Vec<(u32, Address)> {
    let advertised = |node, at| service.announced(Some(node)).unwrap_or(at);
    let others = service.doors().others.into_iter();
    let others = others.map(|(node, at)| (node, advertised(node, at.into())));
    others.filter(|(_, address)| address.is_specified()).collect()
}

/// Marks the connection as a Sentinel client's, and records the master name that it uses.
fn note(call: &mut Call<'_>) {
    call.settings.is_of_sentinel = true;
    if let Some(name) = call.words.get(2) {
        call.shared.info_cache.note_master(printable(name, 128).to_string());
    }
}

/// Returns the address to which a client is sent.
fn chosen(call: &Call<'_>) -> Option<Address> {
    let unready = match call.shared.mode.unready(&**call.service) {
        None => return Some(own(call)),
        Some(Unready::CutOff) => return None,
        Some(unready) => unready,
    };
    let other = ready_peer(&call.shared.mode, &**call.service);
    other.or_else(|| unready.is_last_resort().then(|| own(call)))
}

/// Returns the address of another node that is ready.
pub(in crate::resp) fn ready_peer(mode: &Mode, service: &dyn DynService) -> Option<Address> {
    let peers = mode.executor()?.node().peers();
    let unusable = mode.unusable_nodes(service);
    let is_ready =
        |node: &u32| peers.get(node).is_some_and(|it| it.is_ready) && !unusable.contains(node);
    others(service).into_iter().find(|(node, _)| is_ready(node)).map(|(_, address)| address)
}

fn address(call: &mut Call<'_>) -> CommandResult {
    note(call);
    let words = |at: Address| vec![Reply::text(at.host()), Reply::text(at.port().to_string())];
    Ok(Action::Reply(chosen(call).map_or(Reply::Nil, |at| Reply::Array(words(at)))))
}

fn masters(call: &mut Call<'_>) -> CommandResult {
    note(call);
    let named = |at: Address| info_cache::MASTERS.map(|name| master(call, name.as_bytes(), &at));
    Ok(Action::Reply(Reply::Array(chosen(call).into_iter().flat_map(named).collect())))
}

/// Describes the master called `name`.
fn master(call: &Call<'_>, name: &[u8], address: &Address) -> Reply {
    let others = call.service.doors().others.len().to_string();
    let quorum = "1";
    let name = printable(name, 128);
    let mut fields = instance(&name, address, call.shared.info_cache.run(), "master");
    fields.extend([
        field("role-reported", "master"),
        field("config-epoch", "0"),
        field("num-slaves", "0"),
        field("num-other-sentinels", &others),
        field("quorum", quorum),
        field("failover-timeout", "0"),
        field("parallel-syncs", "1"),
    ]);
    Reply::Map(fields)
}

/// Describes the other nodes as sentinels.
fn sentinels(call: &mut Call<'_>) -> CommandResult {
    note(call);
    let others = others(&**call.service).into_iter();
    let each = |(node, address): (u32, Address)| {
        let run = format!("{node:040x}");
        let name = format!("node-{node}");
        Reply::Map(instance(&name, &address, &run, "sentinel"))
    };
    Ok(Action::Reply(Reply::Array(others.map(each).collect())))
}

fn quorum(call: &mut Call<'_>) -> CommandResult {
    if call.service.is_cut_off() {
        return Err(Reply::error("NOQUORUM this node cannot reach a majority of the cluster"));
    }
    let usable = call.service.doors().others.len() + 1;
    let quorum = "Quorum and failover authorization can be reached";
    Ok(Action::Reply(Reply::Simple(format!("OK {usable} usable Sentinels. {quorum}").into())))
}

fn field(name: &str, value: &str) -> (Reply, Reply) {
    (Reply::text(name), Reply::text(value))
}

fn instance(name: &str, address: &Address, run: &str, flags: &str) -> Vec<(Reply, Reply)> {
    vec![
        field("name", name),
        field("ip", &address.host()),
        field("port", &address.port().to_string()),
        field("runid", run),
        field("flags", flags),
        field("link-pending-commands", "0"),
        field("link-refcount", "1"),
        field("last-ping-sent", "0"),
        field("last-ok-ping-reply", "0"),
        field("last-ping-reply", "0"),
        field("down-after-milliseconds", "30000"),
    ]
}

#[cfg(test)]
mod tests {
    use crate::resp::commands::tests::reply_to;

    #[test]
    fn a_node_is_its_own_sentinel_and_master() {
        let quorum = "OK 1 usable Sentinels. Quorum and failover authorization can be reached";
        assert_eq!(reply_to("SENTINEL CKQUORUM any"), format!("Simple({quorum:?})"));
        assert_eq!(reply_to("SENTINEL REPLICAS any"), reply_to("SENTINEL SLAVES any"));
        assert_eq!(reply_to("SENTINEL SENTINELS any"), "Array([])");
        assert!(reply_to("SENTINEL GET-MASTER-ADDR-BY-NAME any").starts_with("Array([Bulk("));
    }
}
