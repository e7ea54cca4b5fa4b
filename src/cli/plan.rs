//! `chainring plan`: the cluster file of a cluster whose nodes are on several machines.
//!
//! Machines are named in the order of the chain. The `Id`s of actors are derived from that order,
//! as `chainring cluster` derives them, so no operator writes them; every node has the same ports
//! on its machine.

use crate::cli::common::file::CLUSTER_FILE;
use crate::cli::common::plan::{Plan, ProtocolName, copies, tuning_of_new};
use chainring::address::Address;
use chainring::config::{Addresses, Cluster, KEY_FILE};
use chainring::tell;
use clap::Args;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::ExitCode;

/// Which machines, and what they run.
#[derive(Args, Debug)]
pub struct PlanArgs {
    /// The replication protocol.
    protocol: ProtocolName,
    /// A machine's host name, or NAME=ADDRESS with a label and the host name or IP address at which
    /// the others reach it. Repeat for each machine, in chain order.
    #[arg(long = "host", value_name = "HOST", value_parser = host, required = true)]
    hosts: Vec<Host>,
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
    /// TCP port for Redis clients, on every machine.
    #[arg(long, default_value_t = 6379)]
    resp_port: u16,
    /// UDP port for traffic between nodes, on every machine.
    #[arg(long, default_value_t = 7000)]
    udp_port: u16,
    /// Listen on this IP address on every machine, such as 0.0.0.0. [default: its own address]
    #[arg(long, value_name = "IP")]
    listen: Option<IpAddr>,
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

/// A machine.
#[derive(Clone, Debug)]
struct Host {
    name: String,
    /// Without a port yet.
    address: Address,
}

impl Host {
    fn is_loopback(&self) -> bool {
        let is_local_name = self.address.host().rsplit('.').next() == Some("localhost");
        self.address.socket().map_or(is_local_name, |socket| socket.ip().is_loopback())
    }
}

fn host(text: &str) -> Result<Host, String> {
    let (name, address) = text.split_once('=').unwrap_or((text, text));
    if text.contains(',') {
        return Err("repeat --host for each machine".to_string());
    }
    if address.parse::<Address>().is_ok() {
        return Err(format!(
            "`{address}` has a port: set the ports for all machines with --udp-port and \
             --resp-port"
        ));
    }
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    if name.is_empty() || !name.chars().all(is_plain) && name.parse::<IpAddr>().is_err() {
        return Err(format!(
            "`{name}` is not a valid machine name: use letters, digits, -, _ and ."
        ));
    }
    let address = match address.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => {
            return Err(format!("the others cannot send to {ip}: give the machine's own address"));
        }
        Ok(ip) => SocketAddr::new(ip, 0).into(),
        Err(_) => format!("{address}:0")
            .parse()
            .map_err(|_| format!("`{address}` is neither a host name nor an IP address"))?,
    };
    Ok(Host { name: name.to_string(), address })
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
    for (place, host) in args.hosts.iter().enumerate() {
        if args.hosts[..place].iter().any(|other| other.name == host.name) {
            return Err(format!("two machines are called {}: give each its own name", host.name));
        }
    }
    if let Some(local) = args.hosts.iter().find(|host| host.is_loopback())
        && let Some(remote) = args.hosts.iter().find(|host| !host.is_loopback())
    {
        return Err(format!(
            "{} cannot reach {}, which is a loopback address: give that machine's own address",
            remote.name,
            local.address.host()
        ));
    }
    let plan = Plan {
        protocol: args.protocol.into(),
        replicas: args.replicas,
        tokens: args.tokens,
        nodes: Some(args.hosts.len() as u32), // as many as a command line holds
        chains: args.chains,
        coordinators: args.coordinators.as_ref().and_then(|number| number.parse().ok()),
        resp_port: None,
    };
    let mut cluster = plan.make()?;
    cluster.mtu = args.mtu;
    cluster.door.without_passwords = args.without_passwords;
    let mut tuning = tuning_of_new(&cluster);
    for (node, host) in cluster.nodes.iter_mut().zip(&args.hosts) {
        let ports = [args.udp_port, args.resp_port];
        let [udp, resp] = ports.map(|port| host.address.clone().with_port(port));
        let mut addresses = Addresses::new(udp, resp);
        [addresses.udp_listen, addresses.resp_listen] =
            ports.map(|port| Some(SocketAddr::new(args.listen?, port)));
        tuning = tuning.with_addresses(node.id, addresses);
        node.dir = args.data.as_ref().map(|data| data.join(format!("node-{}", node.id)));
    }
    let text = cluster.to_text_with(&tuning);
    // Validate the printed text, since that is what nodes will read.
    Ok((Cluster::parse(&text).map_err(|error| error.to_string())?, text))
}

/// Adds explanatory comments to the file's text.
fn describe(args: &PlanArgs, text: &str) -> String {
    let me = crate::cli::me();
    let me = Path::new(&me).file_name().map_or("chainring".into(), |name| name.to_string_lossy());
    let mut hosts = args.hosts.iter().enumerate();
    let mut said = format!(
        "# Use the same file on every machine. Nodes talk to each other on UDP {}; Redis clients \
         connect to TCP {}.\n",
        args.udp_port, args.resp_port
    );
    for (place, host) in args.hosts.iter().enumerate() {
        let id = place + 1;
        said += &format!(
            "# on {}, once: {me} init --config {CLUSTER_FILE} --id {id}; then: {me} node --config {CLUSTER_FILE} --id \
             {id}\n",
            host.name
        );
    }
    if let [first, _, ..] = &args.hosts[..] {
        let name = &first.name;
        said += &format!(
            "# `init` on {name} also creates {KEY_FILE}, the cluster's secret: copy it to the \
             other machines, and nowhere else.\n"
        );
    }
    for (number, part) in text.split("[[node]]").enumerate() {
        if number > 0 {
            let name = hosts.next().map_or("", |(_, host)| host.name.as_str());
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
