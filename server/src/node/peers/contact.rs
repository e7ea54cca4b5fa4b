//! Detects that a node is cut off from the others.
//!
//! Twice a second, each gateway's client probes other nodes. An answer shows that datagrams pass
//! both ways. The node is in contact with a chain or ring while a majority of its coordinators
//! answers, or a majority of a ring's members, or while writes succeed. A node is *cut off* when it
//! has had no contact with its own chain or ring for several seconds. It may then have been removed
//! without knowing it, so contact with other chains does not help its subscribers.
//!
//! This only changes which nodes clients are directed to, and affects no operation: see
//! [`Service::is_cut_off`](crate::resp::Service::is_cut_off).
//!
//! A node that is cut off closes open connections once their commands are answered, and new ones
//! within a second after an operation misses its deadline. `ROLE` and `INFO` then say `slave`, and
//! `CLUSTER` reports `cluster_state:fail`.

use crate::config::{Cluster, NodeConfig};
use crate::node::context::{Context, Operate, Reach};
use chainring_model::coordinator::View as _;
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

/// Interval between rounds of liveness probes. Silence is measured in rounds rather than elapsed
/// time, so a node that was paused does not conclude that its peers were unresponsive.
const ROUND: Duration = Duration::from_millis(500);

/// Time without responses after which a node considers itself partitioned. Twice the `suspect`
/// timeout applies if that is longer.
const SILENCE: Duration = Duration::from_secs(3);

/// The problem that a node reports while it is cut off.
pub(crate) const CUT_OFF: &str = "it cannot reach a majority of the nodes, and sends its clients \
    elsewhere. If the others are running, check the network (UDP)";

/// Probes other nodes periodically and updates the cut-off state, until the node stops.
pub(crate) async fn watch_contact<P: Operate>(node: Arc<Context<P>>) {
    let suspect = node.with_roster(|cluster| cluster.timeouts.views().suspect.start);
    let silence = SILENCE.max(suspect * 2);
    let rounds = silence.as_millis().div_ceil(ROUND.as_millis()) as u64; // fits in 33 bits
    let mut tick = interval(ROUND);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut contact = Contact::default();
    loop {
        tick.tick().await;
        let reach = contact.round(&node, rounds);
        let is_cut_off = reach.minority.is_some();
        let was_cut_off = std::mem::replace(&mut *node.reach(), reach).minority.is_some();
        if is_cut_off && !was_cut_off {
            warn!(
                "no majority of the nodes has answered for {} s: this node closes its clients' \
                 connections and sends them to other nodes. If the others are running, check the \
                 network",
                silence.as_secs_f32()
            );
        } else if was_cut_off && !is_cut_off {
            info!("a majority of the nodes answers again: this node is ready for clients");
        }
    }
}

/// Tracks the last probe round in which each peer responded, and in which a write succeeded.
#[derive(Default)]
struct Contact {
    round: u64,
    /// The probe round in which each node last responded.
    answered: BTreeMap<u32, u64>,
    /// The last round in which a write succeeded or the coordinators changed, in the own chain.
    written: u64,
    /// The coordinators of each chain in the last round.
    coordinators: BTreeMap<u32, Vec<Id>>,
}

impl Contact {
    /// Collects answers and sends new probes.
    fn round<P: Operate>(&mut self, node: &Context<P>, rounds: u64) -> Reach {
        self.round += 1;
        self.answered.insert(node.node.id, self.round);
        // The nodes of the chains with which this node is in contact.
        let (mut in_contact, mut silent) = (BTreeSet::new(), BTreeSet::new());
        for (number, client) in node.clients.all().iter().enumerate() {
            let (heard, has_written) = client.take_contact();
            let view = node.gateway_view(number);
            let epoch = view.as_ref().map_or(0, |view| view.epoch());
            let members: BTreeSet<_> = view.iter().flat_map(|view| view.members()).collect();
            let chain = number as u32 + 1;
            let coordinators = view.as_ref().map_or(&[][..], |view| view.coordinators());
            let before = self.coordinators.insert(chain, coordinators.to_vec());
            // Restart the grace period when the coordinators change, since the new coordinators
            // have not been probed yet.
            let has_changed = before.is_some_and(|before| before != coordinators);
            if chain == node.node.chain && (has_written || has_changed) {
                self.written = self.round;
            }
            let probes = node.with_roster(|cluster| {
                for other in cluster.nodes_of(chain) {
                    if other.actors().any(|actor| heard.contains(&actor)) {
                        self.answered.insert(other.id, self.round);
                    }
                }
                let is_member = |other: &NodeConfig| members.contains(&other.replica());
                let groups = groups::<P>(cluster, chain, coordinators, is_member);
                let mut is_in_contact = groups.is_empty();
                let mut asked = BTreeMap::new();
                for group in groups {
                    is_in_contact |= self.reaches_majority(&group, rounds);
                    let others = group.iter().filter(|other| other.id != node.node.id);
                    asked.extend(others.filter_map(|other| P::probe(other, epoch)));
                    // A ring can have many members, so probe them only if no majority of the
                    // coordinators responds.
                    if self.reaches_majority(&group, 1) {
                        break;
                    }
                }
                if is_in_contact {
                    in_contact.extend(cluster.nodes_of(chain).map(|other| other.id));
                    in_contact.extend((chain == node.node.chain).then_some(node.node.id));
                } else if self.round > rounds {
                    silent.extend(cluster.nodes_of(chain).map(|other| other.id));
                }
                asked
            });
            for (actor, probe) in probes {
                client.send(actor, probe);
            }
        }
        let out_of_contact = if in_contact.is_empty() { BTreeSet::new() } else { silent };
        // `written` starts at 0, so a newly started node also gets a grace period of `rounds`.
        if in_contact.contains(&node.node.id) || self.round - self.written <= rounds {
            return Reach { minority: None, out_of_contact };
        }
        let others = self.answered.keys().copied().filter(|other| !in_contact.contains(other));
        let minority = Some(others.filter(|other| self.reaches(*other, rounds)).collect());
        Reach { minority, out_of_contact }
    }

    fn reaches(&self, node: u32, rounds: u64) -> bool {
        self.answered.get(&node).is_some_and(|round| self.round - round <= rounds)
    }

    fn reaches_majority(&self, group: &[&NodeConfig], rounds: u64) -> bool {
        group.iter().filter(|node| self.reaches(node.id, rounds)).count() > group.len() / 2
    }
}

/// Returns the groups of nodes to probe: the coordinators and, in a ring, the members. This node is
/// not cut off if it reaches a majority of any group. A chain without coordinators has no groups:
/// it needs every member, so no other node could serve clients better.
fn groups<'a, P: Operate>(
    cluster: &'a Cluster,
    chain: u32,
    coordinators: &[Id],
    is_member: impl Fn(&NodeConfig) -> bool,
) -> Vec<Vec<&'a NodeConfig>> {
    let deciders = coordinators.iter().filter_map(|id| cluster.node_of_coordinator(*id));
    let members = cluster.nodes_of(chain).filter(|node| P::SERVES_BY_QUORUM && is_member(node));
    let groups: [Vec<_>; 2] = [deciders.collect(), members.collect()];
    groups.into_iter().filter(|group| !group.is_empty()).collect()
}
