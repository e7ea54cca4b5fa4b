//! Reads what the newest view says of a node that is to leave.

use crate::cli::common::Where;
use crate::cli::common::plural::count;
use crate::cli::coordinators::group::Group;
use crate::cli::me;
use crate::cli::status::{self, NodeOfRing, Report, RingReport};
use chainring::config::{Cluster, NodeConfig};

/// The answers of all nodes to one request for their status.
pub struct Look<'a> {
    pub group: Group<'a>,
    pub is_in_view: bool,
    /// Why the node cannot be spared.
    pub refusal: Option<String>,
    /// Whether a ring cannot spare the node if the other changes and requests come first.
    pub may_be_needed: bool,
    /// What a ring's node waits for.
    pub waits: Option<String>,
}

/// Asks a chain. `has_told` says whether this command has told the node to leave.
pub fn chain<'a>(
    cluster: &'a Cluster,
    node: &NodeConfig,
    has_told: bool,
) -> Result<Look<'a>, String> {
    let report = Report::of(cluster, &status::ask_each(cluster)?);
    let (chain, id, me) = (&report.chains[node.chain as usize - 1], node.id, me());
    let own = chain.nodes.iter().find(|place| place.node == Some(id));
    if !has_told && own.is_some_and(|it| it.replica.is_none()) {
        return Err(format!(
            "node {id} does not answer, and must be running to leave. If it is lost, run `{me} \
             replace {id}` or `{me} forget {id}`"
        ));
    }
    let least = chain.least_copies(cluster);
    let others = chain.members().filter(|it| it.node != Some(id) && it.replica.is_some());
    let refusal = (others.count() < least && own.is_some_and(|it| it.role.is_member())).then(|| {
        format!(
            "{} would have fewer running members than min-copies ({least}), so node {id} stays. \
             Add another node first (`{me} join`)",
            cluster.name_of(node.chain)
        )
    });
    let is_in_view = own.is_some_and(|it| it.role.is_in_view());
    let group = Group::of_chain(cluster, chain)?;
    Ok(Look { group, is_in_view, refusal, may_be_needed: false, waits: None })
}

/// Asks the ring.
pub fn ring<'a>(
    file: &Where,
    cluster: &'a Cluster,
    id: u32,
    has_told: bool,
) -> Result<Look<'a>, String> {
    let ring = RingReport::of(cluster, &status::ask_all(file, cluster)?);
    let (group, waits) = (Group::of_ring(cluster, &ring)?, waits_for(&ring, id));
    if !has_told && waits.is_none() && !group.live.contains(&id) {
        return Err(format!(
            "node {id} is not in the ring. It does not answer, so it could not be told to stay \
             outside: unless it has left before, it will join when it starts. `{} forget {id}` \
             removes it from the cluster file",
            me()
        ));
    }
    let (refusal, may_be_needed) = (smallest(&ring, id), may_be_needed(&ring, id));
    Ok(Look { group, is_in_view: waits.is_some(), refusal, may_be_needed, waits })
}

fn may_be_needed(ring: &RingReport, id: u32) -> bool {
    let remains = |it: &&NodeOfRing| it.is_in_view() && !it.is_leaving() && !it.is_given_up();
    let next: Vec<_> = ring.nodes.iter().filter(remains).collect();
    let least = if next.len() >= ring.copies { ring.copies } else { 1 };
    let others = next.iter().filter(|it| it.node != Some(id) && !it.wants_to_leave);
    others.count() < least && next.iter().any(|it| it.node == Some(id))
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
    let me = me();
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
        format!("another node has to join first (`{} join`)", me())
    } else if place.wants_to_leave {
        format!("the coordinators have the request, and have not decided yet{dead}")
    } else {
        "no coordinator has received the request yet".to_string()
    })
}
