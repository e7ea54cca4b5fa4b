//! `chainring plan`: the cluster file of a cluster whose nodes are on several machines.
//!
//! Machines are named in the order of the chain. The `Id`s of actors are derived from that order,
//! as `chainring cluster` derives them, so no operator writes them; every node has the same ports
//! on its machine.

use crate::cli::common::file::CLUSTER_FILE;
use crate::cli::common::machines::Machines;
use crate::cli::common::plan::{Plan, ProtocolName, copies};
use chainring::config::{Cluster, KEY_FILE};
use chainring::tell;
use clap::{ArgGroup, Args};
use std::path::Path;
use std::process::ExitCode;

/// Which machines, and what they run.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("where").arg("hosts").required(true))]
pub struct PlanArgs {
    /// The replication protocol.
    protocol: ProtocolName,
    #[command(flatten)]
    machines: Machines,
    /// Run so many nodes on each machine, on consecutive ports. With three machines and as many
    /// --chains, each chain has a node on every machine. Without --zone, each machine is a zone.
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    #[arg(value_parser = clap::value_parser!(u16).range(1..=100))]
    nodes_per_host: u16,
    /// Place keys by Redis's hash slots, and present each chain as a shard of Redis Cluster.
    #[arg(long)]
    cluster_mode: bool,
    /// Number of chains to shard the keys over. [default: 1]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100))]
    chains: Option<u32>,
    /// Number of coordinators, which decide membership, in each chain or in the ring. [default: 3,
    /// or 1 with fewer than 3 nodes]
    #[arg(long, value_parser = ["1", "3", "5"])]
    coordinators: Option<String>,
    /// Ring only: copies of each key. [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=9))]
    replicas: Option<u8>,
    /// Ring only: tokens (virtual nodes) for each node. [default: 64]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=4096))]
    tokens: Option<u32>,
    /// Largest datagram, in bytes. Nodes send smaller ones if the network drops these.
    #[arg(long, default_value_t = 1400)]
    mtu: usize,
    /// Keep each node's data in DIR/node-N on its machine. [default: next to the cluster file]
    #[arg(long, value_name = "DIR")]
    data: Option<std::path::PathBuf>,
    /// Allow all clients full access without a password. Otherwise the nodes start only once the
    /// file has a user (`chainring passwd`).
    #[arg(long)]
    without_passwords: bool,
}

/// Prints the file, and to standard error what to do with it.
pub fn run(args: &PlanArgs) -> Result<ExitCode, String> {
    let (cluster, text) = plan(args)?;
    say!("{}", describe(args, &text).trim_end());
    if let Some(note) = copies(&cluster) {
        tell::complain(format_args!("note: {note}"));
    }
    if let Some(why) = cluster.nodes.iter().find_map(|node| cluster.users_at(node).err()) {
        tell::complain(format_args!("note: nodes will not start with this file yet: {why}"));
    }
    Ok(ExitCode::SUCCESS)
}

/// The cluster, and the text of its file.
fn plan(args: &PlanArgs) -> Result<(Cluster, String), String> {
    let nodes = args.machines.nodes(args.nodes_per_host, args.chains.unwrap_or(1))?;
    let plan = Plan {
        protocol: args.protocol.into(),
        replicas: args.replicas,
        tokens: args.tokens,
        nodes: Some(nodes.len() as u32), // as many as a command line holds
        chains: args.chains,
        coordinators: args.coordinators.as_ref().and_then(|number| number.parse().ok()),
        cluster_mode: args.cluster_mode,
        ..Plan::default()
    };
    let mut cluster = plan.make()?;
    cluster.mtu = args.mtu;
    cluster.door.without_passwords = args.without_passwords;
    let mut tuning = plan.tuning(&cluster);
    for (node, (_, addresses)) in cluster.nodes.iter_mut().zip(nodes) {
        tuning = tuning.with_addresses(node.id, addresses);
        node.dir = args.data.as_ref().map(|data| data.join(format!("node-{}", node.id)));
    }
    let text = cluster.to_text_with(&tuning);
    // Validate the printed text, since that is what nodes will read.
    Ok((Cluster::parse(&text).map_err(|error| error.to_string())?, text))
}

/// Adds explanatory comments to the file's text.
fn describe(args: &PlanArgs, text: &str) -> String {
    let me = std::env::args_os().next().unwrap_or_default();
    let me = Path::new(&me).file_name().map_or("chainring".into(), |name| name.to_string_lossy());
    let nodes =
        args.machines.nodes(args.nodes_per_host, args.chains.unwrap_or(1)).unwrap_or_default();
    let mut hosts = nodes.iter().map(|(name, _)| name);
    let ports = |first: u16| match args.nodes_per_host {
        1 => first.to_string(),
        each => format!("{first} to {}", first.saturating_add(each - 1)),
    };
    let mut said = format!(
        "# Use the same file on every machine. Nodes talk to each other on UDP {}; Redis clients \
         connect to TCP {}.\n",
        ports(args.machines.udp_port),
        ports(args.machines.resp_port)
    );
    for (place, name) in hosts.clone().enumerate() {
        let id = place + 1;
        said += &format!(
            "# on {}, once: {me} init --config {CLUSTER_FILE} --id {id} --write; then: {me} node --config {CLUSTER_FILE} --id \
             {id}\n",
            name
        );
    }
    if let [(name, _), _, ..] = &nodes[..] {
        said += &format!(
            "# `keygen`, or else `init` on {name}, creates {KEY_FILE}, the cluster's secret: copy it \
             to the other machines, and nowhere else.\n"
        );
    }
    for (number, part) in text.split("[[node]]").enumerate() {
        if number > 0 {
            let name = hosts.next().map_or("", String::as_str);
            said += &format!("[[node]] # {name}");
        }
        said += part;
    }
    said
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Cli {
        #[command(flatten)]
        plan: PlanArgs,
    }

    fn planned(options: &str) -> Result<(Cluster, String), String> {
        let words = std::iter::once("plan").chain(options.split_whitespace());
        let args = Cli::try_parse_from(words).map_err(|error| error.to_string())?.plan;
        let (cluster, text) = plan(&args)?;
        Ok((cluster, describe(&args, &text)))
    }

    #[test]
    fn each_chain_spans_the_zones_and_heads_are_on_different_machines() {
        let host = |n: usize| format!("--host 10.0.0.{n} --zone {} ", ["a", "b", "c"][(n - 1) / 2]);
        let machines = |options: String| {
            let (cluster, _) = planned(&format!("chain --chains 2 {options}")).expect("a plan");
            Vec::from_iter(cluster.nodes.iter().map(|it| it.udp.to_string().replace("10.0.0.", "")))
                .join(" ")
        };
        assert_eq!(
            machines((1..=6).map(host).collect()),
            "1:7000 3:7000 5:7000 2:7000 4:7000 6:7000"
        );
        let shared = [1, 3, 5].map(host).concat() + "--nodes-per-host 2";
        assert_eq!(machines(shared), "1:7000 3:7000 5:7000 3:7001 5:7001 1:7001");
        assert!(planned("chain --host a --host b --zone a").unwrap_err().contains("once for each"));
    }

    #[test]
    fn three_machines_get_ids_ports_and_coordinators() {
        let hosts = "--host a=10.0.0.1 --host b=10.0.0.2 --host c=10.0.0.3";
        let (cluster, text) = planned(&format!("chain {hosts} --data /data")).expect("a plan");
        assert_eq!(Cluster::parse(&text).expect("a cluster file"), cluster);
        let at = |id| &cluster.node(id).expect("a node").udp;
        assert_eq!([at(1), at(3)].map(ToString::to_string), ["10.0.0.1:7000", "10.0.0.3:7000"]);
        assert_eq!(cluster.coordinators(1).len(), 3);
        assert!(text.contains("[[node]] # b\n") && text.contains("/data/node-2"), "{text}");
        assert!(text.contains("# on c, once: "), "{text}");

        assert_eq!(copies(&cluster), None);
        let (two, _) = planned(&format!("chain {hosts} --chains 2")).expect("a plan");
        assert!(copies(&two).is_some_and(|note| note.starts_with("chain 2 has one node: ")));

        let (ring, _) = planned(&format!("ring {hosts} --replicas 2")).expect("a plan");
        assert_eq!(ring.ring.replicas, 2);
        assert!(planned("chain --host fd00::1").unwrap().1.contains("[fd00::1]:7000"));
        for (wrong, why) in [
            ("chain --host a.example:7000", "--udp-port"),
            ("chain --host a,b", "repeat --host"),
            ("chain --host localhost --host b.example", "b.example cannot reach localhost"),
            ("chain --host 10.0.0.2 --host 127.0.0.1", "cannot reach 127.0.0.1"),
            ("chain --host a=10.0.0.256", "neither a host name nor an IP address"),
            ("chain --host a=b:7000", "has a port"),
            ("chain --host a=0.0.0.0", "cannot send to 0.0.0.0"),
            ("chain --host a=10.0.0.1:7000", "has a port"),
            ("chain --host a=10.0.0.1 --host a=10.0.0.2", "two machines are called a"),
            ("chain --host =10.0.0.1", "not a valid machine name"),
            ("chain", "--host"),
            ("chain --host a=10.0.0.1 --coordinators 3", "needs at least 3 nodes"),
        ] {
            let said = planned(wrong).map(|(_, text)| text).expect_err(wrong);
            assert!(said.contains(why), "{wrong}: {said}");
        }
    }
}
