//! Reads the coordinators of a chain or of the ring.

use crate::cli::common::failure::Cause;
use crate::cli::common::way;
use crate::cli::me;
use crate::cli::status::{self, Answer, Chain, Coordinator, Report, RingReport};
use chainring::config::{NodeConfig, Protocol};
use chainring::internal::ClusterFile;
use chainring::status::NodeStatus;
use chainring_model::internal::metadata::{self, least_of_ring};
use chainring_model::roster::may_recover;
use serde_json::Value;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::time::Duration;

/// How often the nodes are asked while something is waited for.
pub const AGAIN: Duration = Duration::from_millis(200);

/// What the nodes say of a chain or the ring at one moment.
pub struct Group<'a> {
    pub cluster: &'a ClusterFile,
    pub chain: u32,
    /// The epoch of the newest view.
    pub epoch: u64,
    /// The coordinators of the newest view.
    pub coordinators: Vec<Coordinator>,
    /// The nodes that answer.
    pub live: BTreeSet<u32>,
    /// The nodes that hold data in that view, and are not about to leave.
    pub members: BTreeSet<u32>,
    /// All this as a node would see it.
    pub seen: metadata::Group,
}

impl<'a> Group<'a> {
    /// Asks all nodes.
    pub fn look(cluster: &'a ClusterFile, chain: u32) -> Result<Self, String> {
        if !cluster.chains().any(|it| it == chain) {
            let chains = cluster.chains().count();
            return Err(format!("there is no chain {chain}; the cluster has {chains}"));
        }
        needs_coordinators(cluster, chain)?;
        match cluster.protocol {
            Protocol::Chain => Self::of_own_nodes(cluster, chain, status::ask_each(cluster)?),
            Protocol::Ring => {
                Self::of_ring(cluster, &RingReport::of(cluster, &status::ask_each(cluster)?))
            }
        }
    }

    /// Reads the answers of a chain's own nodes. Another chain's node may know a view that none of
    /// the survivors has.
    pub fn of_own_nodes(
        cluster: &'a ClusterFile,
        chain: u32,
        mut answers: Vec<Answer<NodeStatus>>,
    ) -> Result<Self, String> {
        for (answer, node) in answers.iter_mut().zip(&cluster.nodes) {
            if node.chain != chain {
                *answer = Err("it is in another chain".to_string());
            }
        }
        Self::of_chain(cluster, &Report::of(cluster, &answers).chains[chain as usize - 1])
    }

    /// Reads the report of a chain.
    pub fn of_chain(cluster: &'a ClusterFile, chain: &Chain) -> Result<Self, String> {
        let live = chain.nodes.iter().filter(|it| it.unreachable.is_none());
        let in_view = chain.nodes.iter().filter(|it| it.role.is_in_view());
        let group = Group {
            cluster,
            chain: chain.chain,
            epoch: chain.epoch,
            coordinators: chain.coordinators.clone(),
            live: live.filter_map(|it| it.node).collect(),
            members: chain.members().filter_map(|it| it.node).collect(),
            seen: metadata::Group {
                members: chain.members().map(|it| node_of(cluster, it.actor)).collect(),
                in_view: in_view.map(|it| node_of(cluster, it.actor)).collect(),
                least: chain.least_copies(cluster),
                is_settled: true,
                ..Default::default()
            },
        };
        group.completed()
    }

    /// Reads the report of the ring.
    pub fn of_ring(cluster: &'a ClusterFile, ring: &RingReport) -> Result<Self, String> {
        let ids = |test: fn(&&status::NodeOfRing) -> bool| {
            ring.nodes.iter().filter(test).filter_map(|it| it.node).collect()
        };
        let in_view = || ring.nodes.iter().filter(|it| it.is_in_view());
        let next = in_view().filter(|it| !it.is_leaving() && !it.is_given_up());
        let next = BTreeSet::from_iter(next.map(|it| node_of(cluster, it.actor)));
        let group = Group {
            cluster,
            chain: 1,
            epoch: ring.epoch,
            coordinators: ring.coordinators.clone(),
            live: ids(|it| it.unreachable.is_none()),
            members: ids(|it| it.is_holder() && !it.is_leaving() && !it.wants_to_leave),
            seen: metadata::Group {
                least: least_of_ring(next.len(), ring.replicas.into(), ring.can_spare_one),
                members: next,
                in_view: in_view().map(|it| node_of(cluster, it.actor)).collect(),
                is_settled: ring.stable,
                ..Default::default()
            },
        };
        group.completed()
    }

    /// Fills in what is the same for a chain and a ring, unless no node answers.
    fn completed(mut self) -> Result<Self, String> {
        if self.live.is_empty() {
            let name = self.cluster.name_of(self.chain);
            return Err(format!("no node of {name} answers: `{} status` shows why", me()));
        }
        let coordinators = BTreeSet::from_iter(self.coordinator_ids());
        let listed = self.cluster.nodes_of(self.chain).map(NodeConfig::coordinator_actor);
        let all = listed.chain(self.seen.in_view.union(&coordinators).copied());
        let is_live = |id: &Id| {
            self.cluster.node_of_coordinator(*id).is_some_and(|it| self.live.contains(&it.id))
        };
        let silent = all.filter(|id| !is_live(id)).collect();
        let Group { chain, epoch, .. } = self;
        self.seen = metadata::Group { chain, epoch, coordinators, silent, ..self.seen };
        Ok(self)
    }

    /// Whether most coordinators answer.
    pub fn has_majority(&self) -> bool {
        self.coordinators.iter().filter(|one| one.reachable).count() * 2 > self.coordinators.len()
    }

    /// An error unless most coordinators answer.
    pub fn needs_majority(&self) -> Result<(), String> {
        if self.has_majority() {
            return Ok(());
        }
        self.refuse_if_heard(&status::answering(self.cluster))?;
        Err(format!(
            "no majority of the coordinators of {} answers: start them, or run `{} recover` if \
             they are lost for good",
            self.cluster.name_of(self.chain),
            me()
        ))
    }

    /// Returns an error if most coordinators run, although this program cannot ask them.
    pub fn refuse_if_heard(&self, answering: &BTreeSet<Id>) -> Result<(), String> {
        if may_recover(&self.coordinator_ids(), answering) {
            return Ok(());
        }
        Err(format!(
            "most coordinators of {} run, but cannot be asked from here: open their client ports \
             to this machine, and use the current cluster file and key. Nothing was changed",
            self.cluster.name_of(self.chain)
        ))
    }

    /// Returns the actors of the coordinators.
    pub fn coordinator_ids(&self) -> Vec<Id> {
        self.coordinators.iter().map(|one| Id::from(one.actor as usize)).collect()
    }

    /// Whether a node is a coordinator.
    pub fn is_coordinator(&self, node: u32) -> bool {
        self.coordinators.iter().any(|one| one.node == node)
    }

    /// Lists the reachable coordinators, then the other reachable members.
    pub fn candidates(&self) -> Vec<u32> {
        let seated = self.coordinators.iter().map(|one| one.node);
        let others = self.members.iter().copied().filter(|node| !self.is_coordinator(*node));
        seated.chain(others).filter(|node| self.live.contains(node)).collect()
    }

    /// The `Id`s of the coordinators that run in these nodes.
    pub fn actors(&self, nodes: &[u32]) -> BTreeSet<u32> {
        let nodes = self.cluster.nodes.iter().filter(|node| nodes.contains(&node.id));
        nodes.map(|node| usize::from(node.coordinator_actor()) as u32).collect()
    }

    /// Sends `CHAINRING <word> <epoch> <actors>` to each node until one accepts.
    pub fn order(&self, word: &str, actors: &BTreeSet<u32>) -> Result<(), String> {
        let numbers = actors.iter().map(u32::to_string);
        let words: Vec<_> =
            [word.to_string(), self.epoch.to_string()].into_iter().chain(numbers).collect();
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        let mut refused = String::new();
        for node in self.cluster.nodes.iter().filter(|node| self.live.contains(&node.id)) {
            match status::order(self.cluster, node, &words) {
                Ok(()) => return Ok(()),
                Err(why) => refused = format!("node {} said: {why}", node.id),
            }
        }
        Err(refused)
    }

    /// Returns whether `wanted` are the coordinators, a majority of them answers, and all that
    /// answer know the view.
    pub fn has(&self, wanted: &BTreeSet<u32>) -> bool {
        let knows = |one: &Coordinator| one.reachable || !self.live.contains(&one.node);
        self.current() == *wanted && self.coordinators.iter().all(knows) && self.has_majority()
    }

    /// Returns the actors of the coordinators as numbers.
    pub fn current(&self) -> BTreeSet<u32> {
        self.coordinators.iter().map(|one| one.actor).collect()
    }

    /// Lists the coordinators for a message.
    pub fn names(&self) -> String {
        let mut all: Vec<_> = self.coordinators.iter().collect();
        all.sort_by_key(|one| one.node);
        let name = |one: &&Coordinator| match one.reachable {
            true => format!("node {}", one.node),
            false => one.to_string(),
        };
        all.iter().map(name).collect::<Vec<_>>().join(", ")
    }
}

/// An error if the members of a chain or the ring cannot change.
pub fn needs_coordinators(cluster: &ClusterFile, chain: u32) -> Result<(), String> {
    if cluster.has_coordinators(chain) {
        return Ok(());
    }
    Err(format!("{} has no coordinators, so its members are fixed", cluster.name_of(chain)))
}

/// Whether a process of a node is there, even if it does not answer. Fails if this machine lacks
/// the certificate or the password to ask with.
pub fn is_running(cluster: &ClusterFile, node: &NodeConfig) -> Result<bool, String> {
    way::to(cluster)?;
    let cause = status::probe::<Value>(cluster, node).err().map(|failure| failure.cause);
    Ok(cause.is_none_or(|cause| cause == Cause::Silent || cause.is_refusal()))
}

/// Returns the command that gives a chain or the ring so many coordinators.
pub fn command_for_count(chain: u32, count: usize) -> String {
    let chain = if chain == 1 { String::new() } else { format!(" --chain {chain}") };
    format!("{} coordinators --count {count}{chain}", me())
}

/// Returns the coordinator of a replica's node. A node that is not listed keeps the replica's id.
fn node_of(cluster: &ClusterFile, replica: u32) -> Id {
    let node = cluster.nodes.iter().find(|node| node.replica == replica);
    node.map_or(Id::from(replica as usize), NodeConfig::coordinator_actor)
}
