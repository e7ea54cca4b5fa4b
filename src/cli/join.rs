//! `chainring join`: adds a node to a cluster that may be running.

use crate::cli::common::Where;
use crate::cli::common::file::{base_of, quoted};
use crate::cli::common::members::{Change, fetch, spread};
use crate::cli::common::newcomer::{Added, Listen, Newcomer};
use crate::cli::common::{chains, directories, zones};
use crate::cli::leave::bring_back;
use chainring::address::Address;
use chainring::config::{NodeConfig, Protocol};
use clap::Args;
use std::process::ExitCode;

/// Where to add a node, and with which addresses.
#[derive(Args, Debug)]
pub struct JoinArgs {
    #[command(flatten)]
    cluster: Where,
    /// The `udp` address of any running node. If there is no cluster file yet, it is fetched from
    /// there, and written next to cluster.key.
    #[arg(long, value_name = "HOST:PORT")]
    from: Option<Address>,
    /// The chain to join. [default: the one with the fewest nodes]
    #[arg(long)]
    chain: Option<u32>,
    /// Address for Redis clients. [default: the host of --udp, with the port that all other nodes
    /// use, or else a free one]
    #[arg(long, value_name = "HOST:PORT")]
    resp: Option<Address>,
    /// Address for traffic between nodes. [default: a free loopback port, if all nodes are on
    /// loopback]
    #[arg(long, value_name = "HOST:PORT")]
    udp: Option<Address>,
    #[command(flatten)]
    listen: Listen,
    /// The zone of its machine.
    #[arg(long, value_parser = zones::parse)]
    zone: Option<String>,
    /// Instead of adding a node, bring back this one after `leave`, or cancel its pending `leave`.
    #[arg(long, conflicts_with_all = ["from", "chain", "resp", "udp", "udp_listen", "resp_listen"])]
    #[arg(conflicts_with = "zone")]
    id: Option<u32>,
}

/// Makes a node's stores, and then adds it to the cluster file; or brings one back.
pub fn run(args: &JoinArgs) -> Result<ExitCode, String> {
    if let Some(id) = args.id {
        bring_back(&args.cluster.read()?, id)?;
        say!(
            "node {id} will be a member. If it has not left yet, it stays; otherwise it \
             fetches its data again, and `{} status --config {}` shows the progress.",
            crate::cli::me(),
            quoted(&args.cluster.file())
        );
        return Ok(ExitCode::SUCCESS);
    }
    let file = &match &args.from {
        Some(from) => fetch(&args.cluster.file_beside_key(), from)?,
        None => args.cluster.file(),
    };
    let (udp, resp) = (args.udp.clone(), args.resp.clone());
    let newcomer =
        Newcomer { chain: args.chain, udp, resp, listen: args.listen, zone: args.zone.clone() };
    let change = Change::begin(file)?;
    let is_repeated = |node: &NodeConfig| {
        let Some(at) = change.known.members.addresses(node.id) else { return false };
        let is_unfinished = change.as_read.node(node.id).is_err()
            || directories::is_being_added(node, base_of(file));
        args.udp.as_ref().map_or(is_unfinished, |udp| *udp == at.udp)
            && args.resp.as_ref().is_none_or(|resp| *resp == at.resp)
            && (args.zone.is_none() || args.zone == at.zone)
            && args.chain.is_none_or(|chain| chain == node.chain)
            && args.listen == Listen { udp_listen: at.udp_listen, resp_listen: at.resp_listen }
    };
    let Added { cluster, node, told } = match Added::earlier(file, &change, "join", is_repeated) {
        Some(added) => added,
        None => newcomer.add(file, &change, &change.file, "join")?,
    };
    say!("node {} is in {}, to join {}", node.id, file.display(), cluster.name_of(node.chain));
    say!("{}", spread(told));
    let has_zones = cluster.nodes.iter().any(|node| cluster.zone(node).is_some());
    let is_ring = cluster.protocol == Protocol::Ring;
    if is_ring && (args.zone.is_some() || has_zones) {
        if chains::level(&cluster).is_some_and(|level| !level.has_metadata()) {
            say!("First restart the coordinators, one at a time, so that they learn its zone.");
        }
        if cluster.zone(&node).is_none() {
            say!(
                "warning: the ring uses no zones until this node has one: {} move {} --zone NAME",
                crate::cli::me(),
                node.id
            );
        }
    }
    say!("Start it: {} node --config {} --id {}", crate::cli::me(), quoted(file), node.id);
    say!(
        "To undo this before you start it: {} forget {} --config {}",
        crate::cli::me(),
        node.id,
        quoted(file)
    );
    Ok(ExitCode::SUCCESS)
}
