//! Reads and changes the coordinators of a chain or of the ring.

use crate::cli::common::failure::Cause;
use crate::cli::me;
use crate::cli::status::{self, Coordinator, Report, RingReport};
use chainring::config::{Cluster, NodeConfig, Protocol};
use chainring_model::roster::may_recover;
use serde_json::Value;
use stateright::actor::Id;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How often the nodes are asked while something is waited for.
pub const AGAIN: Duration = Duration::from_millis(200);

/// What the nodes say of a chain or the ring at one moment.
pub struct Group<'a> {
    pub cluster: &'a Cluster,
    pub chain: u32,
    /// The epoch of the newest view.
    pub epoch: u64,
    /// The coordinators of the newest view.
    pub coordinators: Vec<Coordinator>,
    /// The nodes that answer.
    pub live: BTreeSet<u32>,
    /// The nodes that hold data in that view, and are not about to leave.
    pub members: BTreeSet<u32>,
}

impl<'a> Group<'a> {
    /// Asks all nodes.
    pub fn look(cluster: &'a Cluster, chain: u32) -> Result<Self, String> {
        if !cluster.chains().any(|it| it == chain) {
            let chains = cluster.chains().count();
            return Err(format!("there is no chain {chain}; the cluster has {chains}"));
        }
        if !cluster.has_coordinators(chain) {
            let name = cluster.name_of(chain);
            return Err(format!("{name} has no coordinators, so its members are fixed"));
        }
        let (epoch, coordinators, nodes): (_, _, Vec<_>) = match cluster.protocol {
            Protocol::Chain => {
                let mut report = Report::of(cluster, &status::ask_each(cluster)?);
                let chain = report.chains.swap_remove(chain as usize - 1);
                let nodes = chain.nodes.iter();
                let nodes =
                    nodes.map(|it| (it.node, it.unreachable.is_none(), it.role.is_member()));
                (chain.epoch, chain.coordinators, nodes.collect())
            }
            Protocol::Ring => {
                let ring = RingReport::of(cluster, &status::ask_each(cluster)?);
                let nodes = ring.nodes.iter().map(|it| {
                    let stays = it.is_holder() && !it.is_leaving() && !it.wants_to_leave;
                    (it.node, it.unreachable.is_none(), stays)
                });
                (ring.epoch, ring.coordinators, nodes.collect())
            }
        };
        let live: BTreeSet<_> = nodes.iter().filter(|it| it.1).filter_map(|it| it.0).collect();
        let members = nodes.iter().filter(|it| it.2).filter_map(|it| it.0).collect();
        if live.is_empty() {
            let name = cluster.name_of(chain);
            return Err(format!("no node of {name} answers: `{} status` shows why", me()));
        }
        Ok(Group { cluster, chain, epoch, coordinators, live, members })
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

    fn current(&self) -> BTreeSet<u32> {
        self.coordinators.iter().map(|one| one.actor).collect()
    }

    /// The set after one change towards `wanted`. Coordinators that do not answer go first.
    fn step(&self, wanted: &BTreeSet<u32>) -> BTreeSet<u32> {
        let mut next = self.current();
        next.extend(wanted.difference(&self.current()).next());
        let surplus = self.coordinators.iter().filter(|one| !wanted.contains(&one.actor));
        if let Some(one) = surplus.min_by_key(|one| one.reachable) {
            next.remove(&one.actor);
        }
        next
    }

    /// Changes the coordinators to these actors, one at a time, and waits until they know it.
    pub fn change_to(mut self, wanted: &BTreeSet<u32>, patience: Duration) -> Result<Self, String> {
        let (start, mut refused) = (Instant::now(), None);
        while !self.has(wanted) {
            if start.elapsed() >= patience {
                return Err(format!(
                    "the coordinators are {} after {} s, and have not finished the change{}. Check \
                     `{} status`, and run this command again",
                    self.names(),
                    patience.as_secs(),
                    refused.map(|why| format!(" ({why})")).unwrap_or_default(),
                    me()
                ));
            }
            // The next change waits until the last one is known to those that decide it.
            if self.current() != *wanted && self.has(&self.current()) {
                refused = self.order("COORDINATORS", &self.step(wanted)).err();
            }
            std::thread::sleep(AGAIN);
            self = Group::look(self.cluster, self.chain)?;
        }
        Ok(self)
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

/// Whether a process of a node is there, even if it does not answer.
pub fn is_running(cluster: &Cluster, node: &NodeConfig) -> bool {
    let cause = status::probe::<Value>(cluster, node).err().map(|failure| failure.cause);
    cause.is_none_or(|cause| cause == Cause::Silent || cause.is_refusal())
}

/// The largest odd number up to this one, or 0.
pub fn odd(number: usize) -> usize {
    number.saturating_sub(1 - number % 2)
}
