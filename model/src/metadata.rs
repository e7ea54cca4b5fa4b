//! The *metadata*: what all nodes of a cluster agree on, apart from views and data. That is the
//! list of nodes, their zones, `cluster-mode`, which restore may write, and the [`Operations`] that
//! operators have asked for.
//!
//! One more set of [coordinators](crate::coordinator), the *voters*, decides its versions as the
//! others decide views. Two pure functions hold all rules:
//!
//! - [`Metadata::next_requests`] says what a node asks for, given what it [observes](Observed).
//! - [`Metadata::apply`] carries out a request.
//!
//! A request counts only for the version that its sender had. So requests cannot race, and a late
//! copy has no effect. A node asks again in each version until nothing is left to ask for.
//!
//! # The list of nodes
//!
//! A command that adds or removes nodes is checked by one node, which first merges the agreed list
//! into its own. The result replaces the agreed list only if that is still the same. So each change
//! is checked with all earlier ones, and a node number is given out once. The views need no version
//! for that: a node is removed only while it is down, its peers then drop its messages, and so the
//! coordinators treat it as any dead node.
//!
//! # Files
//!
//! A node's own cluster file decides its zone, unless `chainring move` has set one since. If it has
//! none, the zone stays, or any other file may give it one.
//!
//! The metadata records what each file says of `cluster-mode`. That setting changes when an edit
//! gives most voters' files the same value, or when all files have it. So a file that is old
//! changes nothing, and with three voters neither does a single one that was copied in part.
//!
//! # Voters
//!
//! The voters follow the coordinators of chain 1, or of the ring. They grant no leases, so any set
//! may succeed any other. The first version is *founded* by those coordinators without a vote: it
//! is empty, and depends only on their view. They found it again if most voters have been removed
//! from the cluster, or are silent and no longer the coordinators, as after `recover`. Its number
//! is above all that earlier voters can reach, so it replaces their versions. The nodes then report
//! their files again, and a restore or an operation has to begin again.

mod actor;
mod operations;
mod steps;

pub use actor::{MetadataActor, State, Timer};
pub use operations::{
    Basis, Goal, Operation, Operations, Outcome, Stage, Standing, Step, Task, Update,
};
pub use steps::{Group, Next, Order, least_of_ring, odd};

use crate::coordinator::View;
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};

/// The first version's number is the epoch of the founders' view, multiplied by this.
const VERSIONS_PER_EPOCH: u64 = 1 << 32;

/// One version of the metadata. It knows each node by the id of the node's coordinator. The default
/// stands for no version at all.
///
/// **This is a stored format**, and nodes send it to each other.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Metadata {
    /// The number of this version.
    pub version: u64,
    /// The nodes that decide the next version.
    pub voters: Voters,
    /// The zone of each node. A node that is missing has not been reported yet.
    pub zones: BTreeMap<Id, Zone>,
    /// Whether each node's own file has `cluster-mode`.
    pub files: BTreeMap<Id, bool>,
    /// The nodes that were removed. Invariant: `zones` and `files` have none of them.
    pub removed: BTreeSet<Id>,
    /// Whether `cluster-mode` is on, once enough files have said the same.
    pub cluster_mode: Option<bool>,
    /// The restore that may write.
    pub restore: Restore,
    /// The list of nodes, as of the last command that added or removed some.
    pub list: List,
    /// The commands that the cluster carries out.
    pub operations: Operations,
}

/// A list of nodes. Nodes [merge](crate::roster::merge) it into their own.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct List {
    /// The version in which it was agreed, or else the first version.
    pub version: u64,
    /// The list as nodes exchange it. It is empty in the first version.
    pub text: String,
}

/// The coordinators of one view.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Voters {
    /// The view's epoch.
    pub epoch: u64,
    /// Its coordinators.
    pub nodes: Vec<Id>,
}

/// The zone of a node.
#[derive(Clone, Debug, Default, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Zone {
    /// Its name, if the node has one.
    pub name: Option<String>,
    /// How often `chainring move` had changed the node by then.
    pub moves: u32,
}

/// The newest run of `chainring restore`.
#[derive(
    Clone, Copy, Debug, Default, Eq, Hash, Ord, PartialEq, PartialOrd, Deserialize, Serialize,
)]
pub struct Restore {
    /// The version in which it began, or else the first version.
    pub begun: u64,
    /// Its random id, until it ends. Nodes take the writes of no other restore.
    pub running: Option<u64>,
}

/// A change of the metadata.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub enum Request {
    /// A newer view has other coordinators.
    Voters(Voters),
    /// A node is in this zone.
    Zone(Id, Zone),
    /// A node's own file says this of `cluster-mode`.
    File(Id, bool),
    /// A node has been removed from the cluster.
    Remove(Id),
    /// A restore begins.
    BeginRestore {
        /// Its random id.
        id: u64,
        /// The version in which the restore began that it replaces.
        after: u64,
    },
    /// The restore with this id ends.
    EndRestore(u64),
    /// A list replaces the one of the version that it names.
    List(List),
    /// An operation begins or takes a step.
    Operate(Update),
}

/// A node's requests, and the version for which they count.
#[derive(Clone, Debug, Deserialize, Eq, Hash, Ord, PartialEq, PartialOrd, Serialize)]
pub struct Requests {
    /// The sender's version.
    pub version: u64,
    /// The requests, in the order in which they are applied.
    pub all: Vec<Request>,
}

/// What a node knows apart from the metadata.
#[derive(Clone, Debug, Default, Hash)]
pub struct Observed {
    /// The nodes in its list, with the zones that they have there.
    pub nodes: BTreeMap<Id, Zone>,
    /// The nodes that its list has forgotten, as far as the metadata names them.
    pub removed: BTreeSet<Id>,
    /// Whether its file has `cluster-mode`.
    pub cluster_mode: bool,
    /// The coordinators in the newest view of chain 1, or of the ring, that it knows.
    pub coordinators: Voters,
    /// The nodes that do not answer.
    pub silent: BTreeSet<Id>,
    /// The other nodes that it has not heard yet, and that have not had the time to answer.
    pub awaited: BTreeSet<Id>,
    /// Its own chain or ring, once its replica has started.
    pub group: Option<Group>,
    /// The requests that commands have submitted to it.
    pub commands: Vec<Request>,
}

impl Voters {
    fn is_majority(&self, counts: impl Fn(&Id) -> bool) -> bool {
        self.nodes.iter().filter(|node| counts(node)).count() * 2 > self.nodes.len()
    }
}

impl Zone {
    fn replaces(&self, old: &Zone) -> bool {
        let is_renamed = self.name.is_some() && self.name != old.name;
        self.moves > old.moves || self.moves == old.moves && is_renamed
    }
}

impl Metadata {
    /// Returns the first version of these voters.
    pub fn founded(voters: Voters) -> Self {
        let version = voters.epoch.saturating_mul(VERSIONS_PER_EPOCH);
        let restore = Restore { begun: version, running: None };
        let list = List { version, text: String::new() };
        Metadata { version, voters, restore, list, ..Metadata::default() }
    }

    /// Returns whether most voters answer.
    pub fn reaches_voters(&self, observed: &Observed) -> bool {
        let Observed { removed, silent, .. } = observed;
        self.voters.is_majority(|voter| !removed.contains(voter) && !silent.contains(voter))
    }

    /// Returns whether the metadata has to be founded: there are no voters, too many of them have
    /// been removed, or they have fallen silent before they could hand over.
    pub fn lacks_voters(&self, observed: &Observed) -> bool {
        let Voters { epoch, nodes } = &observed.coordinators;
        let are_succeeded = *epoch > self.voters.epoch && *nodes != self.voters.nodes;
        !self.voters.is_majority(|voter| !observed.removed.contains(voter))
            || are_succeeded && !self.reaches_voters(observed)
    }

    /// Returns what the node `own` does next for the operations. A removed node does nothing.
    pub fn next_steps(&self, own: Id, observed: &Observed) -> Next {
        let group = observed.group.as_ref().filter(|_| !self.removed.contains(&own));
        let steps = |group| self.operations.next_steps(own, group, &self.voters.nodes);
        let mut next = group.map(steps).unwrap_or_default();
        // Before the node's last restart, an operator may have given the voters up and brought the
        // node back. This version would then be outdated.
        let awaits_voter = self.voters.nodes.iter().any(|voter| observed.awaited.contains(voter));
        if awaits_voter || !self.reaches_voters(observed) {
            next.orders.retain(|order| *order != Order::Belong(false));
        }
        next
    }

    /// Returns the requests of the node `own` that would change this version.
    pub fn next_requests(&self, own: Id, observed: &Observed) -> Vec<Request> {
        let mut all = Vec::new();
        if observed.coordinators.nodes != self.voters.nodes {
            all.push(Request::Voters(observed.coordinators.clone()));
        }
        all.extend(observed.removed.iter().copied().map(Request::Remove));
        for (node, zone) in &observed.nodes {
            // Of two files that are equally new, the node's own counts.
            let is_open = |old: &Zone| old.name.is_none() || old.moves < zone.moves;
            if *node == own || self.zones.get(node).is_none_or(is_open) {
                all.push(Request::Zone(*node, zone.clone()));
            }
        }
        all.push(Request::File(own, observed.cluster_mode));
        all.extend(self.next_steps(own, observed).updates.into_iter().map(Request::Operate));
        all.extend(observed.commands.iter().cloned());
        all.retain(|request| self.is_changed_by(request));
        all
    }

    /// Returns whether a request has an effect. One that has none is done already, or is refused.
    pub fn is_changed_by(&self, request: &Request) -> bool {
        match request {
            Request::Voters(voters) => voters.epoch > self.voters.epoch,
            Request::Zone(node, _) | Request::File(node, _) | Request::Remove(node)
                if self.removed.contains(node) =>
            {
                false
            }
            Request::Zone(node, zone) => self.zones.get(node).is_none_or(|old| zone.replaces(old)),
            Request::File(node, is_on) => self.files.get(node) != Some(is_on),
            Request::Remove(_) => true,
            Request::BeginRestore { after, .. } => *after == self.restore.begun,
            Request::EndRestore(id) => self.restore.running == Some(*id),
            Request::List(list) => list.version == self.list.version,
            Request::Operate(update) => self.operations.is_changed_by(update),
        }
    }

    /// Carries out a request, as a part of deciding this version.
    pub fn apply(&mut self, request: &Request) {
        if !self.is_changed_by(request) {
            return;
        }
        match request {
            Request::Voters(voters) => self.voters = voters.clone(),
            Request::Zone(node, zone) => drop(self.zones.insert(*node, zone.clone())),
            Request::File(node, is_on) => {
                self.files.insert(*node, *is_on);
                if self.voters.nodes.contains(node) {
                    self.adopt_cluster_mode(*is_on);
                }
            }
            Request::Remove(node) => {
                self.zones.remove(node);
                self.files.remove(node);
                self.removed.insert(*node);
                self.operations.drop_removed(&self.removed);
            }
            Request::BeginRestore { id, .. } => {
                self.restore = Restore { begun: self.version, running: Some(*id) };
            }
            Request::EndRestore(_) => self.restore.running = None,
            Request::List(list) => self.list = List { version: self.version, ..list.clone() },
            Request::Operate(update) => self.operations.apply(update, &self.removed),
        }
        for is_on in [false, true] {
            if self.files.values().all(|file| *file == is_on) {
                self.adopt_cluster_mode(is_on);
            }
        }
    }

    /// Sets `cluster-mode`, if most voters' files have this value.
    fn adopt_cluster_mode(&mut self, is_on: bool) {
        if self.voters.is_majority(|voter| self.files.get(voter) == Some(&is_on)) {
            self.cluster_mode = Some(is_on);
        }
    }

    /// Returns the `cluster-mode` for a node whose file says `is_on`. Returns `None` until the
    /// voters have heard of that, so that an edit and a restart have their effect without them.
    pub fn cluster_mode_for(&self, node: Id, is_on: bool) -> Option<bool> {
        self.cluster_mode.filter(|_| self.files.get(&node) == Some(&is_on))
    }

    /// Returns the zone of a node that has the zone `listed` in some node's list. A move counts at
    /// once, since the voters will take it.
    pub fn zone_of<'a>(&'a self, node: Id, listed: &'a Zone) -> &'a Zone {
        self.zones.get(&node).filter(|agreed| agreed.moves >= listed.moves).unwrap_or(listed)
    }
}

impl View for Metadata {
    type Report = Requests;

    fn epoch(&self) -> u64 {
        self.version
    }

    fn coordinators(&self) -> &[Id] {
        &self.voters.nodes
    }

    fn members(&self) -> Vec<Id> {
        Vec::new()
    }

    fn leased(&self) -> &[Id] {
        &[]
    }

    fn permits(&self, next: &Self) -> bool {
        next.version == self.version + 1
    }

    fn next(&self, _: &BTreeSet<Id>, reports: &BTreeMap<Id, Requests>) -> Option<Self> {
        let mut next = Metadata { version: self.version + 1, ..self.clone() };
        reports.values().flat_map(|requests| &requests.all).for_each(|it| next.apply(it));
        (!reports.is_empty()).then_some(next)
    }

    fn heeds(&self, _: Id, requests: &Requests) -> bool {
        requests.version == self.version
    }
}

#[cfg(test)]
mod tests;
