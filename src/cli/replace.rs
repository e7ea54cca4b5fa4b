//! `chainring replace`: forgets a lost node, and adds a new one in its place.

use crate::cli::common::Where;
use crate::cli::common::members::{Change, fetch, spread};
use crate::cli::common::newcomer::{Added, Listen, Newcomer};
use crate::cli::common::{file::quoted, zones};
use crate::cli::coordinators::{removal, report_successor};
use crate::cli::me;
use chainring::address::Address;
use chainring::config::NodeConfig;
use clap::Args;
use std::path::Path;
use std::process::ExitCode;

/// Which node is lost, and where the new one is.
#[derive(Args, Debug)]
pub struct ReplaceArgs {
    /// The id of the lost node.
    id: u32,
    /// Get the cluster file from the running node with this `udp` address. The cluster's key must
    /// be beside the file.
    #[arg(long, value_name = "HOST:PORT")]
    from: Option<Address>,
    /// The new node's address for traffic between nodes. [default: the lost node's]
    #[arg(long, value_name = "HOST:PORT")]
    udp: Option<Address>,
    /// The new node's address for Redis clients. [default: the lost node's port, on the host of
    /// --udp if that is given]
    #[arg(long, value_name = "HOST:PORT")]
    resp: Option<Address>,
    #[command(flatten)]
    listen: Listen,
    /// The zone of the new node's machine. [default: that of the lost node]
    #[arg(long, value_parser = zones::parse)]
    zone: Option<String>,
    #[command(flatten)]
    cluster: Where,
}

/// Replaces a node that does not run, if the cluster can take a new one in.
pub fn run(args: &ReplaceArgs) -> Result<ExitCode, String> {
    let file = match &args.from {
        Some(from) => fetch(&args.cluster.file_beside_key(), from)?,
        None => args.cluster.file(),
    };
    let id = args.id;
    let change = Change::begin(&file)?;
    // The other nodes do not read a fetched file, and would never learn of the removal.
    if let Some(from) = args.from.as_ref().filter(|_| change.known.answering.is_empty()) {
        return Err(format!(
            "nothing was replaced: {from} has sent its cluster file, but no node answers at the \
             addresses in it. Check the network, and run the command again"
        ));
    }
    let Added { node, told, .. } = if change.has_removed(id) {
        let is_repeated = |node: &NodeConfig| {
            change.known.members.addresses(node.id).is_some_and(|at| {
                args.udp.iter().all(|it| *it == at.udp)
                    && args.resp.iter().all(|it| *it == at.resp)
                    && (args.zone.is_none() || args.zone == at.zone)
            })
        };
        Added::earlier(&file, &change, &command(id), is_repeated).ok_or(format!(
            "node {id} was removed already. `{me} status` shows the nodes, and `{me} join` adds one",
            me = me()
        ))?
    } else {
        let lost = change.file.node(id).map_err(|error| error.to_string())?;
        let group = removal::check(&change, lost)?;
        let added = in_place_of(&file, &change, lost, newcomer(args, &change, lost))?;
        report_successor(&group, id);
        added
    };
    say!("node {} replaces node {id} in {}.", node.id, file.display());
    say!("{}", spread(told));
    let [old, new] = [id, node.id].map(chainring::internal::default_http_port);
    say!("Unless `http` names a port, its metrics are at port {new}, and no longer at {old}.");
    say!("Start it: {} node --config {} --id {}", me(), quoted(&file), node.id);
    Ok(ExitCode::SUCCESS)
}

/// The addresses that were asked for, and the lost node's for the rest.
fn newcomer(args: &ReplaceArgs, change: &Change<'_>, lost: &NodeConfig) -> Newcomer {
    let old = change.file.tuning().addresses(lost);
    let beside = args.udp.clone().map(|udp| udp.with_port(old.resp.port()));
    let resp = args.resp.clone().or(beside);
    // The lost node's listening addresses belong to its announced ones.
    let listen = Listen {
        udp_listen: args.listen.udp_listen.or(old.udp_listen.filter(|_| args.udp.is_none())),
        resp_listen: args.listen.resp_listen.or(old.resp_listen.filter(|_| resp.is_none())),
    };
    // A zone that is the lost node's machine does not hold for another.
    let old_zone = old.zone.clone().filter(|_| args.udp.is_none() || !zones::is_its_host(&old));
    let udp = args.udp.clone().or(Some(old.udp));
    Newcomer {
        chain: None,
        udp,
        resp: resp.or(Some(old.resp)),
        listen,
        zone: args.zone.clone().or(old_zone),
    }
}

/// Adds a node to the lost one's chain, and forgets the lost one, in one change of the file.
fn in_place_of(
    file: &Path,
    change: &Change<'_>,
    lost: &NodeConfig,
    newcomer: Newcomer,
) -> Result<Added, String> {
    let rest = change.file.without_replaced_node(lost.id)?;
    Newcomer { chain: Some(lost.chain), ..newcomer }.add(file, change, &rest, &command(lost.id))
}

/// Returns the command that is recorded as the creator of the new node's stores.
fn command(lost: u32) -> String {
    format!("replace {lost}")
}
