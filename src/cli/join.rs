//! `chainring join`: adds a node to a cluster that may be running. `chainring leave`: takes one
//! out.

use crate::cli::common::members::{Change, fetch, spread};
use crate::cli::common::newcomer::{Added, Listen, Newcomer};
use crate::cli::common::plural::count;
use crate::cli::common::{Where, arguments};
use crate::cli::coordinators::hand_over;
use crate::cli::status::{self, NodeOfRing, RingReport};
use chainring::address::Address;
use chainring::config::{Cluster, NodeConfig, Protocol};
use clap::Args;
use std::process::ExitCode;
use std::time::{Duration, Instant};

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
    /// Instead of adding a node, bring back this one after `leave`, or cancel its pending `leave`.
    #[arg(long, conflicts_with_all = ["from", "chain", "resp", "udp", "udp_listen", "resp_listen"])]
    id: Option<u32>,
}

/// Which node is to leave.
#[derive(Args, Debug)]
pub struct LeaveArgs {
    /// The node's id.
    id: u32,
    /// Wait until the node has left a ring, and print progress. On a chain, it always waits.
    #[arg(long)]
    wait: bool,
    /// Maximum number of seconds for --wait.
    #[arg(long, requires = "wait", default_value_t = 600, value_parser = arguments::seconds)]
    timeout: u32,
    #[command(flatten)]
    cluster: Where,
}

/// Tells a node to leave, and reports what it is waiting for. A ring's node that has not joined yet
/// stays outside.
pub fn leave(args: &LeaveArgs) -> Result<ExitCode, String> {
    let (cluster, id) = (args.cluster.read()?, args.id);
    let node = cluster.node(id).map_err(|error| error.to_string())?;
    let patience = if args.wait { Duration::from_secs(args.timeout.into()) } else { HAND_OVER };
    if cluster.protocol == Protocol::Chain {
        return super::leave::chain(&cluster, node, patience);
    }
    let ring = look(args, &cluster)?;
    let is_outside = |place: &&NodeOfRing| place.node == Some(id) && !place.is_in_view();
    if let Some(place) = ring.nodes.iter().find(is_outside) {
        if place.unreachable.is_some() {
            return Err(format!(
                "node {id} is not in the ring. It does not answer, so it could not be told to \
                 stay outside: unless it has left before, it will join when it starts. `{} \
                 forget {id}` removes it from the cluster file",
                crate::cli::me()
            ));
        }
        hand_over(&cluster, 1, id, patience)?;
        // The node may have asked to join, or be about to.
        belong(&cluster, id, "LEAVE")?;
        say!("node {id} is not in the ring, and stays outside: stop it if it is not needed.");
        return Ok(ExitCode::SUCCESS);
    }
    if let Some(why) = smallest(&ring, id) {
        return Err(why);
    }
    if ring.nodes.iter().any(|place| place.node == Some(id) && place.unreachable.is_none()) {
        hand_over(&cluster, 1, id, patience)?;
    }
    belong(&cluster, id, "LEAVE")?;
    let start = Instant::now();
    let mut said = String::new();
    loop {
        let waits = waits_for(&look(args, &cluster)?, id);
        let Some(waits) = waits else {
            say!(
                "node {id} is outside the ring. It still serves clients; stop it if it is not \
                 needed."
            );
            return Ok(ExitCode::SUCCESS);
        };
        if waits != said {
            say!("node {id} is leaving: {waits}.");
            said = waits;
        }
        if !args.wait && start.elapsed() >= FIRST_LOOK {
            break;
        }
        if args.wait && start.elapsed() >= Duration::from_secs(args.timeout.into()) {
            return Err(format!("node {id} is still in the ring after {} s", args.timeout));
        }
        std::thread::sleep(Duration::from_millis(500));
    }
    say!(
        "`{} status` shows it as outside when it has left; `leave {id} --wait` waits for that.",
        crate::cli::me()
    );
    say!("It keeps serving clients, also after it has left; stop it then if it is not needed.");
    Ok(ExitCode::SUCCESS)
}

/// How long a change of the coordinators, or a chain's removal of a node, may take without
/// `--wait`.
const HAND_OVER: Duration = Duration::from_secs(30);

/// Delay before the first report on a leaving node.
const FIRST_LOOK: Duration = Duration::from_secs(2);

fn look(args: &LeaveArgs, cluster: &Cluster) -> Result<RingReport, String> {
    Ok(RingReport::of(cluster, &status::ask_all(&args.cluster, cluster)?))
}

/// Returns an error message if the ring is too small for this member to leave.
fn smallest(ring: &RingReport, id: u32) -> Option<String> {
    let members = ring.nodes.iter().filter(|place| place.is_holder());
    let stays = |place: &NodeOfRing| place.node == Some(id) && !place.is_leaving();
    if ring.can_spare_one || !members.clone().any(stays) {
        return None;
    }
    let why = match members.count() {
        1 => "no other node is in the ring".to_string(),
        members => format!(
            "the ring has {members} members and keeps {} copies of each key, so it cannot shrink",
            ring.copies
        ),
    };
    let me = crate::cli::me();
    let is_told = |place: &NodeOfRing| place.node == Some(id) && place.wants_to_leave;
    if ring.nodes.iter().any(is_told) {
        return Some(format!(
            "{why}: node {id} will leave when another node has joined (`{me} join`)"
        ));
    }
    Some(format!("{why}: node {id} stays. Add another node first (`{me} join`)"))
}

/// What a node that leaves waits for; `None` when it has left.
fn waits_for(ring: &RingReport, id: u32) -> Option<String> {
    let place = ring.nodes.iter().find(|place| place.node == Some(id))?;
    let gone = |place: &&NodeOfRing| place.is_in_view() && place.unreachable.is_some();
    let dead: Vec<_> = ring.nodes.iter().filter(gone).filter_map(|place| place.node).collect();
    let dead = match &dead[..] {
        [] => String::new(),
        dead => {
            let dead: Vec<_> = dead.iter().map(u32::to_string).collect();
            format!(", and some may be waiting for node {}, which does not answer", dead.join(", "))
        }
    };
    if !place.is_in_view() {
        return None;
    }
    Some(if place.is_leaving() {
        format!(
            "other nodes still have to fetch {} from it{dead}",
            count(ring.ranges_left, "range", "ranges")
        )
    } else if !ring.stable {
        format!(
            "another change has to finish first: {} still to be fetched{dead}",
            count(ring.ranges_left, "range is", "ranges are")
        )
    } else if place.waits_for_newcomer {
        format!("another node has to join first (`{} join`)", crate::cli::me())
    } else if place.wants_to_leave {
        format!("the coordinators have the request, and have not decided yet{dead}")
    } else {
        "no coordinator has received the request yet".to_string()
    })
}

/// Sends a ring's node the order `word`, which is `JOIN` or `LEAVE`.
pub fn belong(cluster: &Cluster, id: u32, word: &str) -> Result<(), String> {
    let node = cluster.node(id).map_err(|error| error.to_string())?;
    status::order(cluster, node, &[word]).map_err(|why| {
        format!(
            "node {id} did not get the request: {why}. The node must be running to join or leave"
        )
    })
}

/// Makes a node's stores, and then adds it to the cluster file; or brings one back.
pub fn run(args: &JoinArgs) -> Result<ExitCode, String> {
    if let Some(id) = args.id {
        belong(&args.cluster.read()?, id, "JOIN")?;
        say!(
            "node {id} will be a member. If it has not left yet, it stays; otherwise it \
             fetches its data again, and `{} status` shows the progress.",
            crate::cli::me()
        );
        return Ok(ExitCode::SUCCESS);
    }
    let file = &match &args.from {
        Some(from) => fetch(&args.cluster.file_beside_key(), from)?,
        None => args.cluster.file(),
    };
    let (udp, resp) = (args.udp.clone(), args.resp.clone());
    let newcomer = Newcomer { chain: args.chain, udp, resp, listen: args.listen };
    let change = Change::begin(file)?;
    let is_repeated = |node: &NodeConfig| {
        let Some(at) = change.known.members.addresses(node.id) else { return false };
        args.udp.as_ref().map_or(change.as_read.node(node.id).is_err(), |udp| *udp == at.udp)
            && args.resp.as_ref().is_none_or(|resp| *resp == at.resp)
            && args.chain.is_none_or(|chain| chain == node.chain)
            && args.listen == Listen { udp_listen: at.udp_listen, resp_listen: at.resp_listen }
    };
    let Added { cluster, node, told } = match Added::earlier(file, &change, "join", is_repeated) {
        Some(added) => added,
        None => newcomer.add(file, &change, &change.text, "join")?,
    };
    say!("node {} is in {}, to join {}", node.id, file.display(), cluster.name_of(node.chain));
    say!("{}", spread(told));
    say!("Start it: {} node --config {} --id {}", crate::cli::me(), file.display(), node.id);
    say!("To undo this: {} forget {} --config {}", crate::cli::me(), node.id, file.display());
    Ok(ExitCode::SUCCESS)
}
