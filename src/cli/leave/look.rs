//! Reads what the newest view says of a node that is to leave.

use crate::cli::common::Where;
use crate::cli::common::plural::count;
use crate::cli::coordinators::group::Group;
use crate::cli::me;
use crate::cli::status::{self, NodeOfRing, Report, RingReport};
use chainring::config::{NodeConfig, Protocol};
use chainring::internal::ClusterFile;

/// The answers of all nodes to one request for their status.
pub struct Look<'a> {
    pub group: Group<'a>,
    pub is_in_view: bool,
    /// Whether enough members seem to remain without the node. The cluster decides that.
    pub is_spare: bool,
    /// Whether too few would remain if the members that do not answer have failed.
    pub may_be_needed: bool,
    /// What to say if too few remain.
    pub refusal: String,
    /// What a ring's node waits for.
    pub waits: Option<String>,
}

impl<'a> Look<'a> {
    /// Asks the nodes.
    pub fn at(file: &Where, cluster: &'a ClusterFile, node: &NodeConfig) -> Result<Self, String> {
        let id = node.id;
        let (group, why, waits) = match cluster.protocol {
            Protocol::Chain => {
                let report = Report::of(cluster, &status::ask_all(file, cluster)?);
                let group = Group::of_chain(cluster, &report.chains[node.chain as usize - 1])?;
                let why = format!(
                    "{} would have fewer running members than min-copies ({}), so",
                    cluster.name_of(node.chain),
                    group.seen.least
                );
                (group, why, None)
            }
            Protocol::Ring => {
                let ring = RingReport::of(cluster, &status::ask_all(file, cluster)?);
                (Group::of_ring(cluster, &ring)?, too_small(&ring), waits_for(&ring, id))
            }
        };
        let own = node.coordinator_actor();
        let seen = &group.seen;
        let running = seen.members.difference(&seen.silent).filter(|member| **member != own);
        Ok(Look {
            may_be_needed: running.count() < seen.least,
            is_in_view: seen.in_view.contains(&own),
            is_spare: !seen.members.contains(&own) || seen.members.len() > seen.least,
            refusal: format!("{why} node {id} stays. Add another node first (`{} join`)", me()),
            waits,
            group,
        })
    }

    /// Returns an error unless the node answers.
    pub fn needs_node(&self, node: &NodeConfig) -> Result<(), String> {
        let id = node.id;
        let me = me();
        if self.group.live.contains(&id) {
            Ok(())
        } else if self.group.cluster.protocol == Protocol::Ring && !self.is_in_view {
            Err(format!(
                "node {id} is not in the ring. It does not answer, so it could not be told to stay \
                 outside: unless it has left before, it will join when it starts. `{me} forget \
                 {id}` removes it from the cluster file"
            ))
        } else {
            Err(format!(
                "node {id} does not answer, and must be running to leave. If it is lost, run `{me} \
                 replace {id}` or `{me} forget {id}`"
            ))
        }
    }
}

/// Says why a ring cannot spare a member.
fn too_small(ring: &RingReport) -> String {
    match ring.nodes.iter().filter(|place| place.is_holder()).count() {
        _ if ring.can_spare_one => {
            "the ring cannot spare it once its other changes have finished, so".to_string()
        }
        1 => "no other node is in the ring:".to_string(),
        members => format!(
            "the ring has {members} members and keeps {} copies of each key, so it cannot shrink:",
            ring.copies
        ),
    }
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
