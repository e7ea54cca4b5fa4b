//! Reads and changes the coordinators of a chain or of the ring.

use crate::cli::common::failure::Cause;
use crate::cli::common::way;
use crate::cli::me;
use crate::cli::status::{self, Chain, Coordinator, Report, RingReport};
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
    /// The nodes that hold data in that view of a ring, and have asked to leave.
    pub leaving: BTreeSet<u32>,
}

impl<'a> Group<'a> {
    /// Asks all nodes.
    pub fn look(cluster: &'a Cluster, chain: u32) -> Result<Self, String> {
        if !cluster.chains().any(|it| it == chain) {
            let chains = cluster.chains().count();
            return Err(format!("there is no chain {chain}; the cluster has {chains}"));
        }
        needs_coordinators(cluster, chain)?;
        match cluster.protocol {
            Protocol::Chain => {
                // Another chain's node may know a view that none of the survivors has.
                let mut answers = status::ask_each(cluster)?;
                for (answer, node) in answers.iter_mut().zip(&cluster.nodes) {
                    if node.chain != chain {
                        *answer = Err("it is in another chain".to_string());
                    }
                }
                let report = Report::of(cluster, &answers);
                Self::of_chain(cluster, &report.chains[chain as usize - 1])
            }
            Protocol::Ring => {
                Self::of_ring(cluster, &RingReport::of(cluster, &status::ask_each(cluster)?))
            }
        }
    }

    /// Reads the report of a chain.
    pub fn of_chain(cluster: &'a Cluster, chain: &Chain) -> Result<Self, String> {
        let live = chain.nodes.iter().filter(|it| it.unreachable.is_none());
        let group = Group {
            cluster,
            chain: chain.chain,
            epoch: chain.epoch,
            coordinators: chain.coordinators.clone(),
            live: live.filter_map(|it| it.node).collect(),
            members: chain.members().filter_map(|it| it.node).collect(),
            leaving: BTreeSet::new(),
        };
        group.if_any_answers()
    }

    /// Reads the report of the ring.
    pub fn of_ring(cluster: &'a Cluster, ring: &RingReport) -> Result<Self, String> {
        let ids = |test: fn(&&status::NodeOfRing) -> bool| {
            ring.nodes.iter().filter(test).filter_map(|it| it.node).collect()
        };
        let group = Group {
            cluster,
            chain: 1,
            epoch: ring.epoch,
            coordinators: ring.coordinators.clone(),
            live: ids(|it| it.unreachable.is_none()),
            members: ids(|it| it.is_holder() && !it.is_leaving() && !it.wants_to_leave),
            leaving: ids(|it| it.is_holder() && (it.is_leaving() || it.wants_to_leave)),
        };
        group.if_any_answers()
    }

    fn if_any_answers(self) -> Result<Self, String> {
        if self.live.is_empty() {
            let name = self.cluster.name_of(self.chain);
            return Err(format!("no node of {name} answers: `{} status` shows why", me()));
        }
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

    /// Asks for one change towards `wanted`, which takes effect only in this epoch. Coordinators
    /// that do not answer go first, and that of the node `last` goes last.
    pub fn step(&self, wanted: &BTreeSet<u32>, last: Option<u32>) -> Result<(), String> {
        let mut next = self.current();
        // The next change waits until the last one is known to those that decide it.
        if next == *wanted || !self.has(&next) {
            return Ok(());
        }
        next.extend(wanted.difference(&self.current()).next());
        let surplus = self.coordinators.iter().filter(|one| !wanted.contains(&one.actor));
        if let Some(one) = surplus.min_by_key(|one| (Some(one.node) == last, one.reachable)) {
            next.remove(&one.actor);
        }
        self.order("COORDINATORS", &next)
    }

    /// Changes the coordinators one at a time, and waits until they know it. Other commands may
    /// change the view too, so `choose` names the wanted actors for each view anew.
    pub fn change(
        mut self,
        choose: impl Fn(&Self) -> Result<BTreeSet<u32>, String>,
        patience: Duration,
    ) -> Result<Self, String> {
        let start = Instant::now();
        loop {
            let wanted = choose(&self)?;
            if self.has(&wanted) {
                return Ok(self);
            }
            let refused = self.step(&wanted, None).err();
            std::thread::sleep(AGAIN);
            let next = Group::look(self.cluster, self.chain)?;
            let distance = |it: &Self, to| it.current().symmetric_difference(to).count();
            let is_undone =
                |to| next.epoch > self.epoch && distance(&next, to) > distance(&self, to);
            let wanted_next = choose(&next)?;
            if is_undone(&wanted) && is_undone(&wanted_next) {
                return Err(format!(
                    "another command is changing the coordinators, which are now {}. Run this one \
                     again when that has finished",
                    next.names()
                ));
            }
            if start.elapsed() >= patience && !next.has(&wanted_next) {
                return Err(next.unfinished(patience, refused));
            }
            self = next;
        }
    }

    /// Explains that a change has taken too long. `refused` is why its last step was refused.
    pub fn unfinished(&self, patience: Duration, refused: Option<String>) -> String {
        format!(
            "the coordinators are {} after {} s, and have not finished the change{}. Check `{} \
             status`, and run this command again",
            self.names(),
            patience.as_secs(),
            refused.map(|why| format!(" ({why})")).unwrap_or_default(),
            me()
        )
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
pub fn needs_coordinators(cluster: &Cluster, chain: u32) -> Result<(), String> {
    if cluster.has_coordinators(chain) {
        return Ok(());
    }
    Err(format!("{} has no coordinators, so its members are fixed", cluster.name_of(chain)))
}

/// Whether a process of a node is there, even if it does not answer. Fails if this machine lacks
/// the certificate or the password to ask with.
pub fn is_running(cluster: &Cluster, node: &NodeConfig) -> Result<bool, String> {
    way::to(cluster)?;
    let cause = status::probe::<Value>(cluster, node).err().map(|failure| failure.cause);
    Ok(cause.is_none_or(|cause| cause == Cause::Silent || cause.is_refusal()))
}

/// The largest odd number up to this one, or 0.
pub fn odd(number: usize) -> usize {
    number.saturating_sub(1 - number % 2)
}
