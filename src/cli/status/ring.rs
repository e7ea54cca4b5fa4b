//! The combined status of a ring, as data and as text.

use super::Answer;
use super::links::Links;
use super::report::{Coordinator, as_at_first, seat};
use super::words::{Row, unheard, write_rows};
use crate::cli::common::plural::count;
use chainring::address::Address;
use chainring::config::NodeConfig;
use chainring::internal::ClusterFile;
use chainring::status::{
    RingCoordinatorStatus, RingCopiesStatus, RingLostStatus, RingMember, RingNodeStatus,
    RingViewStatus,
};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

/// A ring.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RingReport {
    /// The cluster's number.
    pub cluster: u64,
    /// The number of the newest view that any node knows.
    pub epoch: u64,
    /// Whether every node has the ranges that this view assigns to it.
    pub stable: bool,
    /// The configured number of replicas of a key.
    pub replicas: u8,
    /// The actual number, which is lower if the ring has too few nodes.
    pub copies: usize,
    /// Whether a node can leave before another one has joined.
    pub can_spare_one: bool,
    /// Number of token ranges.
    pub ranges: u64,
    /// Number of ranges that are moving to new replicas. Those must fetch the data before they
    /// count in a quorum.
    pub ranges_moving: u64,
    /// Number of ranges still to be fetched, summed over all nodes.
    pub ranges_left: u64,
    /// Number of ranges that have lost their quorum, according to a majority of the coordinators.
    pub without_majority: u64,
    /// The first thousand of them.
    pub lost_ranges: Vec<RingLostStatus>,
    /// The coordinators' nodes that could not be asked, and why.
    pub unasked: BTreeMap<u32, String>,
    /// Whether a majority of the coordinators answered. A minority may itself be cut off.
    pub judged: bool,
    /// The highest number of ranges without a quorum that any one coordinator reports.
    pub claimed: u64,
    /// Number of missing copies of keys that replicas have found by comparing their data.
    pub copies_missing: u64,
    /// The nodes that an operator has taken out.
    #[serde(skip)]
    pub taken_out: BTreeSet<u32>,
    /// What is wrong between the nodes.
    #[serde(flatten)]
    pub links: Links,
    /// Everyone in the ring, and all others in the cluster file.
    pub nodes: Vec<NodeOfRing>,
    /// The coordinators, which decide the next view.
    pub coordinators: Vec<Coordinator>,
}

/// A node's place in the ring.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct NodeOfRing {
    /// The node's number; `None` for an actor that is not in the cluster file.
    pub node: Option<u32>,
    /// The `Id` of its replica.
    pub actor: u32,
    /// Where Redis clients connect.
    pub resp: Option<Address>,
    /// Its role in the newest view.
    pub role: Role,
    /// Why it cannot be asked; `None` if it was.
    pub unreachable: Option<String>,
    /// The version of the program that it runs, if it answered.
    pub version: Option<String>,
    /// The newest view that its replica has installed, if it answered.
    pub epoch: Option<u64>,
    /// How many tokens it has.
    pub tokens: u64,
    /// The percentage of the token space for which it is the first replica.
    pub share: f64,
    /// How many ranges it has still to fetch.
    pub ranges_left: u64,
    /// Total number of ranges that it must fetch in its view.
    pub ranges: u64,
    /// Whether a majority of the coordinators was told that it is gone.
    pub suspected: bool,
    /// Whether it has asked to join.
    pub wants_to_join: bool,
    /// Whether it has asked to leave.
    pub wants_to_leave: bool,
    /// Whether it cannot leave before another node has joined: a ring keeps as many nodes as a key
    /// has replicas.
    pub waits_for_newcomer: bool,
    /// What comparing with its other replicas has found; `None` if it was not asked.
    pub copies: Option<RingCopiesStatus>,
    /// How much room its store takes on the disk, if it answered.
    pub bytes: Option<u64>,
    /// Number of operations queued for the busiest key at its gateway, if it answered.
    pub hottest: Option<usize>,
}

/// Number of operations queued for one key from which the key is reported as hot.
const HOT: usize = 10;

/// A replica's part in the newest view.
#[derive(Clone, Copy, Debug, Eq, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// In the ring, and staying.
    Member,
    /// Fetching the ranges that it will hold.
    Joining,
    /// Handing its ranges to other nodes.
    Leaving,
    /// Force-removed, so operations no longer wait for it.
    GivenUp,
    /// Not in the ring.
    Outside,
}

impl RingReport {
    /// Puts the answers of a ring's nodes together; there is one for each node, in the file's
    /// order.
    pub fn of(cluster: &ClusterFile, answers: &[Answer<RingNodeStatus>]) -> Self {
        let answered = || answers.iter().filter_map(|answer| answer.as_ref().ok());
        let deciding = || answered().filter_map(|node| node.coordinator.as_ref());
        let views = answered().map(|node| &node.replica.view);
        let newest = views.chain(deciding().map(|one| &one.view)).max_by_key(|view| view.epoch);
        let newest = newest.cloned();
        let view =
            newest.unwrap_or_else(|| RingViewStatus::from(&as_at_first(cluster).first_ring()));
        let told = |of: fn(&chainring::status::RingCoordinatorStatus) -> &Vec<u32>| {
            deciding().flat_map(|one| of(one).iter().copied()).collect::<BTreeSet<_>>()
        };
        let heard = Heard::of(cluster, answers, &view.coordinators);
        let (suspects, joining) = (heard.suspects(), told(|one| &one.joining));
        let known = Known { view: &view, suspects, joining, leaving: told(|one| &one.leaving) };
        let found =
            |actor: u32| cluster.nodes.iter().zip(answers).find(|(node, _)| node.replica == actor);
        let members = || view.old.iter().chain(&view.new);
        let actors: BTreeSet<u32> = members().map(|member| member.actor).collect();
        let others = cluster.nodes.iter().map(|node| node.replica);
        let others = others.filter(|actor| !actors.contains(actor));
        let all = actors.iter().copied().chain(others);
        let nodes: Vec<_> = all.map(|actor| known.place(cluster, actor, found(actor))).collect();
        let coordinators = view.coordinators.iter().map(|&actor| {
            let (node, answer) = seat(cluster, answers, actor);
            let status = answer.and_then(|answer| answer.as_ref().ok()?.coordinator.as_ref());
            let suspects = status.map_or(&[][..], |status| &status.suspects);
            let suspects = suspects.iter().filter_map(|actor| Some(found(*actor)?.0.id));
            Coordinator {
                node,
                actor,
                reachable: status.is_some(),
                epoch: status.map(|status| status.view.epoch),
                suspects: suspects.collect(),
                deciding: status.is_some_and(|status| status.deciding),
                false_suspicions: 0,
            }
        });
        let missing = answered().map(|node| node.replica.copies.behind).sum();
        let holders = nodes.iter().filter(|place| place.is_holder()).count();
        RingReport {
            cluster: cluster.cluster,
            coordinators: coordinators.collect(),
            epoch: view.epoch,
            stable: view.stable,
            replicas: view.replicas,
            copies: usize::from(view.replicas).min(holders),
            can_spare_one: view.can_spare_one(),
            ranges: view.ranges,
            ranges_moving: view.ranges_moving,
            ranges_left: nodes.iter().map(|place| place.ranges_left).sum(),
            // Nodes count the range that wraps around the circle twice.
            without_majority: heard.without_majority().min(view.ranges),
            lost_ranges: heard.lost_ranges(),
            unasked: heard.unasked,
            judged: heard.asked.len() >= heard.majority,
            claimed: deciding().map(|one| one.without_majority).max().unwrap_or(0).min(view.ranges),
            copies_missing: missing,
            taken_out: BTreeSet::new(),
            links: Links::of(answered()),
            nodes,
        }
    }

    /// Returns advice if a forced removal is unfinished while nodes run different versions.
    pub fn upgrade_advice(&self) -> Option<&'static str> {
        let mut versions = self.nodes.iter().filter_map(|node| node.version.as_ref());
        let first = versions.next()?;
        let is_mixed = versions.any(|version| version != first);
        (is_mixed && self.nodes.iter().any(NodeOfRing::is_given_up)).then_some(
            "ranges that lost their majority may not serve until all nodes run the same version: \
             finish the upgrade",
        )
    }

    /// Returns a warning if giving nodes up can lose whole keys, and not only recent writes. A
    /// report has no tokens, so it cannot tell whether the ring is spread over its zones yet.
    pub fn loss_of_keys(&self, is_lost: impl Fn(&NodeOfRing) -> bool) -> Option<&'static str> {
        let holders = self.nodes.iter().filter(|it| it.is_holder() || it.is_given_up());
        let lost = holders.clone().filter(|it| it.is_given_up() || is_lost(it)).count();
        if lost == holders.count() {
            return Some(
                "No member survives. ALL KEYS ARE LOST but those that joining nodes have fetched \
                 so far.",
            );
        }
        (lost >= self.replicas.into()).then_some(
            "Some keys may have all their replicas on the lost nodes, unless zones keep those \
             apart. ANY SUCH KEY IS LOST, however old it is.",
        )
    }

    /// A few of the ranges that have no majority.
    pub fn names_of_lost(&self) -> String {
        /// Maximum number of ranges in the text output. JSON has more.
        const NAMED: usize = 3;
        let mut names: Vec<_> =
            self.lost_ranges.iter().take(NAMED).map(|range| range.upto.as_str()).collect();
        if self.without_majority > NAMED as u64 {
            names.push("…");
        }
        names.join(", ")
    }

    /// Explains why the lost nodes cannot be determined; `None` if a majority of the coordinators
    /// answered.
    pub fn cannot_judge(&self) -> Option<String> {
        if self.judged {
            return None;
        }
        let mut unasked: Vec<_> =
            self.unasked.iter().map(|(node, why)| format!("node {node}: {why}")).collect();
        let unlisted = self.coordinators.iter().filter(|one| one.node == 0 && !one.reachable);
        unasked.extend(unlisted.map(Coordinator::to_string));
        let claimed = match self.claimed {
            0 => String::new(),
            ranges => format!(
                ": restart them if they are down, or run this command where they can be reached. \
                 The reachable ones report {ranges} ranges without a majority, but may be \
                 isolated themselves"
            ),
        };
        Some(format!(
            "{} of {} could not be asked ({}){claimed}",
            unasked.len(),
            count(self.coordinators.len(), "coordinator", "coordinators"),
            unasked.join("; ")
        ))
    }

    /// The numbers of the nodes that a majority of the coordinators was told are gone.
    pub fn suspects(&self) -> Vec<u32> {
        let suspected = self.nodes.iter().filter(|place| place.suspected);
        suspected.filter_map(|place| place.node).collect()
    }
}

/// The coordinators' reports. Any one may be wrong or cut off, so only a majority of all
/// coordinators counts.
struct Heard<'a> {
    majority: usize,
    asked: Vec<&'a RingCoordinatorStatus>,
    unasked: BTreeMap<u32, String>,
}

impl<'a> Heard<'a> {
    fn of(cluster: &ClusterFile, answers: &'a [Answer<RingNodeStatus>], actors: &[u32]) -> Self {
        let (mut asked, mut unasked) = (Vec::new(), BTreeMap::new());
        for (node, answer) in actors.iter().map(|actor| seat(cluster, answers, *actor)) {
            match answer {
                Some(Ok(RingNodeStatus { coordinator: Some(one), .. })) => asked.push(one),
                Some(Ok(_)) => drop(unasked.insert(node, "it has an older view".to_string())),
                Some(Err(why)) => drop(unasked.insert(node, why.clone())),
                None => {}
            }
        }
        let majority = actors.len() / 2 + 1;
        Heard { majority, asked, unasked }
    }

    /// Returns the items that a majority of the coordinators reports.
    fn agreed<T: Ord>(&self, named: impl Fn(&'a RingCoordinatorStatus) -> Vec<T>) -> BTreeSet<T> {
        let mut votes = BTreeMap::<T, usize>::new();
        for one in self.asked.iter().flat_map(|one| named(one)) {
            *votes.entry(one).or_default() += 1;
        }
        let agreed = votes.into_iter().filter(|(_, votes)| *votes >= self.majority);
        agreed.map(|(one, _)| one).collect()
    }

    fn suspects(&self) -> BTreeSet<u32> {
        self.agreed(|one| one.suspects.clone())
    }

    /// Returns the highest count of ranges without a quorum that a majority of the coordinators
    /// confirms.
    fn without_majority(&self) -> u64 {
        let mut counts: Vec<_> = self.asked.iter().map(|one| one.without_majority).collect();
        counts.sort_unstable_by(|one, other| other.cmp(one));
        counts.get(self.majority - 1).copied().unwrap_or(0) // of none the majority is one
    }

    /// Returns the ranges that a majority reports as lost, each with its replicas that a majority
    /// suspects.
    fn lost_ranges(&self) -> Vec<RingLostStatus> {
        let agreed = self.agreed(|one| {
            one.lost_ranges.iter().map(|range| range.upto.as_str()).collect::<Vec<_>>()
        });
        let suspects = self.suspects();
        let all = self.asked.iter().flat_map(|one| &one.lost_ranges);
        let mut lost = BTreeMap::new();
        for range in all.filter(|range| agreed.contains(range.upto.as_str())) {
            let gone = lost.entry(range.upto.clone()).or_insert_with(BTreeSet::new);
            gone.extend(range.gone.iter().copied().filter(|one| suspects.contains(one)));
        }
        let status = |(upto, gone): (String, BTreeSet<u32>)| RingLostStatus {
            upto,
            gone: gone.into_iter().collect(),
        };
        lost.into_iter().map(status).collect()
    }
}

/// What is known of a ring as a whole.
struct Known<'a> {
    view: &'a RingViewStatus,
    suspects: BTreeSet<u32>,
    joining: BTreeSet<u32>,
    leaving: BTreeSet<u32>,
}

impl Known<'_> {
    fn place(
        &self,
        cluster: &ClusterFile,
        actor: u32,
        found: Option<(&NodeConfig, &Answer<RingNodeStatus>)>,
    ) -> NodeOfRing {
        let member =
            |members: &[RingMember]| members.iter().find(|member| member.actor == actor).cloned();
        let (old, new) = (member(&self.view.old), member(&self.view.new));
        let role = match (&old, &new) {
            _ if self.view.lost.contains(&actor) => Role::GivenUp,
            (Some(_), Some(_)) => Role::Member,
            (None, Some(_)) => Role::Joining,
            (Some(_), None) => Role::Leaving,
            (None, None) => Role::Outside,
        };
        let (tokens, share) = new.or(old).map_or((0, 0.0), |one| (one.tokens, one.share));
        let unreachable = match found {
            None => Some(super::NOT_HERE.to_string()),
            Some((_, answer)) => answer.as_ref().err().cloned(),
        };
        let replica = found.and_then(|(_, answer)| Some(&answer.as_ref().ok()?.replica));
        let is_current = |epoch: u64| epoch == self.view.epoch;
        let fetching = replica.filter(|replica| is_current(replica.view.epoch));
        let node = found.map(|(node, _)| node);
        let answered = found.and_then(|(_, answer)| answer.as_ref().ok());
        let wants_to_leave = self.leaving.contains(&actor);
        NodeOfRing {
            version: answered.map(|answer| answer.version.clone()),
            node: node.map(|node| node.id),
            actor,
            resp: node.map(|node| cluster.resp(node)),
            role,
            unreachable,
            epoch: replica.map(|replica| replica.view.epoch),
            tokens,
            share,
            ranges_left: fetching.map_or(0, |replica| replica.ranges_left),
            ranges: fetching.map_or(0, |replica| replica.ranges),
            suspected: self.suspects.contains(&actor),
            wants_to_join: self.joining.contains(&actor),
            wants_to_leave,
            waits_for_newcomer: wants_to_leave && self.view.stable && !self.view.can_spare_one(),
            copies: replica.map(|replica| replica.copies.clone()),
            bytes: replica.map(|replica| replica.bytes),
            hottest: answered.map(|answer| answer.gateway.hottest),
        }
    }
}

impl Display for RingReport {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let RingReport { epoch, ranges_moving, ranges_left, .. } = self;
        self.write_head(f)?;
        if !self.stable {
            writeln!(
                f,
                "  stabilizing: {} moving, {ranges_left} still to fetch",
                count(ranges_moving, "range", "ranges")
            )?;
        }
        if let Some(why) = self.cannot_judge() {
            writeln!(f, "  {why}")?;
        }
        write!(f, "{}", self.links)?;
        if self.copies_missing > 0 {
            let missing = count(self.copies_missing, "copy of a key is", "copies of keys are");
            writeln!(f, "  {missing} missing, and being copied from the other replicas")?;
        }
        if self.without_majority > 0 {
            writeln!(
                f,
                "  {} with NO MAJORITY: restart one of the failed nodes, or remove them with \
                 `{} force-remove` ({})",
                count(self.without_majority, "range", "ranges"),
                crate::cli::me(),
                self.names_of_lost()
            )?;
        }
        let rows = self.nodes.iter().map(|place| {
            let (role, said) = (place.role.to_string(), place.says(*epoch));
            Row { role, node: place.node, actor: place.actor, said }
        });
        write_rows(f, &rows.collect::<Vec<_>>(), &self.coordinators)
    }
}

impl RingReport {
    /// The ring as a whole, in a line.
    fn write_head(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let RingReport { epoch, replicas, copies, ranges, .. } = self;
        let members = self.nodes.iter().filter(|place| place.role == Role::Member).count();
        let state = if self.stable { "stable" } else { "joint" };
        let s = |count: usize| if count == 1 { "" } else { "s" };
        write!(f, "ring, epoch {epoch} ({state}): {members} member{}, ", s(members))?;
        write!(f, "{copies} replica{} per key, ", s(*copies))?;
        if *copies < usize::from(*replicas) {
            write!(f, "{replicas} when more nodes join, ")?;
        }
        let unheard = unheard(self.nodes.iter().all(|place| place.epoch.is_none()));
        writeln!(f, "{}{unheard}", count(ranges, "range", "ranges"))
    }
}

impl NodeOfRing {
    /// Whether it is in either ring of the view.
    pub fn is_in_view(&self) -> bool {
        self.role != Role::Outside
    }

    /// Returns whether the node holds keys, so that operations depend on it.
    pub fn is_holder(&self) -> bool {
        matches!(self.role, Role::Member | Role::Leaving)
    }

    /// Returns whether the node was force-removed.
    pub fn is_given_up(&self) -> bool {
        self.role == Role::GivenUp
    }

    /// Returns whether the node is handing its ranges to others.
    pub fn is_leaving(&self) -> bool {
        self.role == Role::Leaving
    }

    fn says(&self, epoch: u64) -> String {
        let mut said = Vec::new();
        match &self.unreachable {
            Some(why) => said.push(format!("unreachable: {why}")),
            None => said.extend(self.resp.as_ref().map(|resp| format!("serves {resp}"))),
        }
        if self.tokens > 0 {
            said.push(format!(
                "{}, {:.1} % of the ring",
                count(self.tokens, "token", "tokens"),
                self.share
            ));
        }
        let bytes = self.bytes.filter(|bytes| *bytes > 0);
        said.extend(bytes.map(|bytes| format!("{} MiB on disk", bytes.div_ceil(1 << 20))));
        if self.ranges_left > 0 {
            said.push(format!(
                "{} of {} to fetch",
                self.ranges_left,
                count(self.ranges, "range", "ranges")
            ));
        }
        for (is_so, what) in [
            (self.suspected, "suspected"),
            (self.wants_to_join, "wants to join"),
            (self.wants_to_leave && !self.waits_for_newcomer, "wants to leave"),
            (
                self.waits_for_newcomer,
                "wants to leave, but the ring needs as many nodes as a key has replicas: add \
                 another node first",
            ),
        ] {
            said.extend(is_so.then(|| what.to_string()));
        }
        let copies = self.copies.as_ref();
        let missing = copies.map(|copies| copies.behind).filter(|missing| *missing > 0);
        said.extend(missing.map(|missing| format!("behind on {}", count(missing, "key", "keys"))));
        let hottest = self.hottest.filter(|operations| *operations >= HOT);
        said.extend(hottest.map(|operations| format!("{operations} operations on one key")));
        let behind = self.epoch.filter(|known| *known != epoch);
        said.extend(behind.map(|known| format!("knows epoch {known}")));
        said.join(", ")
    }
}

impl Display for Role {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::Member => "member",
            Role::Joining => "joining",
            Role::Leaving => "leaving",
            Role::GivenUp => "force-removed",
            Role::Outside => "outside",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::status::absence::Absences;
    use chainring::status::{RingGatewayStatus, RingReplicaStatus};

    #[test]
    fn a_ring_in_trouble_in_words() {
        let node = |id: u32, more: &str| {
            format!(
                "[[node]]\nid = {id}\nudp = \"127.0.0.1:700{id}\"\nresp = \"127.0.0.1:800{id}\"\n\
                 replica = {id}\ngateway = 1{id}\ndoor = 2{id}\n{more}\n"
            )
        };
        let nodes =
            [node(1, "coordinator = 31"), node(2, ""), node(3, ""), node(4, "joins = true")];
        let text = format!("cluster = 9\nprotocol = \"ring\"\n{}", nodes.concat());
        let cluster = ClusterFile::parse(text).expect("a cluster file");
        let member = |actor| RingMember { actor, tokens: 64, share: 33.3 };
        let view = RingViewStatus {
            epoch: 7,
            stable: false,
            old: vec![member(1), member(2), member(3)],
            new: vec![member(1), member(2), member(4)],
            lost: vec![],
            replicas: 3,
            ranges: 257,
            ranges_moving: 200,
            coordinators: vec![31],
        };
        let status = |node: u32, epoch: u64, ranges_left: u64| {
            let view = RingViewStatus { epoch, ..view.clone() };
            let hottest = if node == 4 { 40 } else { 1 };
            let gateway = RingGatewayStatus { actor: 10 + node, epoch, under_way: 0, hottest };
            let (copies, bytes, ranges) = (RingCopiesStatus::default(), 64 << 20, 200);
            let replica =
                RingReplicaStatus { actor: node, view, ranges, ranges_left, copies, bytes };
            let (version, coordinator) = ("0.1.0".to_string(), None);
            let (settings, links, differences, full) = Default::default();
            RingNodeStatus {
                cluster: 9,
                node,
                version,
                replica,
                gateway,
                coordinator,
                settings,
                links,
                differences,
                full,
            }
        };
        let mut first = status(1, 7, 0);
        first.coordinator = Some(RingCoordinatorStatus {
            actor: 31,
            view: view.clone(),
            suspects: vec![3],
            joining: vec![],
            leaving: vec![2],
            without_majority: 5,
            lost_ranges: ["00aa", "00bb", "00cc", "00dd", "00ee"]
                .map(|upto| RingLostStatus { upto: upto.to_string(), gone: vec![3, 4] })
                .to_vec(),
            deciding: false,
        });
        let gone = Err("it does not answer".to_string());
        let answers = [Ok(first), Ok(status(2, 6, 0)), gone, Ok(status(4, 7, 20))];
        let report = RingReport::of(&cluster, &answers);
        assert_eq!(
            report.verdict(&Absences::default()).to_string(),
            "DOWN: 3 of 4 nodes, 1 of 1 coordinator: 5 of 257 ranges have no majority of \
             replicas, start node 3; if disks are lost for good, run `force-remove --all`"
        );
        let said = report.to_string();
        let expected = "\
ring, epoch 7 (joint): 2 members, 3 replicas per key, 257 ranges
  stabilizing: 200 ranges moving, 20 still to fetch
  5 ranges with NO MAJORITY: restart one of the failed nodes, or remove them with `PROGRAM force-remove` (00aa, 00bb, 00cc, …)
  member   node 1    serves 127.0.0.1:8001, 64 tokens, 33.3 % of the ring, 64 MiB on disk
  member   node 2    serves 127.0.0.1:8002, 64 tokens, 33.3 % of the ring, 64 MiB on disk, wants to leave, knows epoch 6
  leaving  node 3    unreachable: it does not answer, 64 tokens, 33.3 % of the ring, suspected
  joining  node 4    serves 127.0.0.1:8004, 64 tokens, 33.3 % of the ring, 64 MiB on disk, 20 of 200 ranges to fetch, 40 operations on one key
  coordinators: node 1 (suspects node 3)
";
        assert_eq!(said.trim_end(), expected.replace("PROGRAM", &crate::cli::me()).trim_end());
    }

    fn ring_of_three() -> ClusterFile {
        let node = |id: u32| {
            format!(
                "[[node]]\nid = {id}\nudp = \"127.0.0.1:700{id}\"\nresp = \"127.0.0.1:800{id}\"\n\
                 replica = {id}\ngateway = 1{id}\ndoor = 2{id}\ncoordinator = 3{id}\n"
            )
        };
        let nodes: String = (1..=3).map(node).collect();
        let cluster = ClusterFile::parse(format!("cluster = 9\nprotocol = \"ring\"\n{nodes}"));
        cluster.expect("a cluster file")
    }

    /// Builds the status of a node that suspects the nodes in `gone`.
    fn status(node: u32, gone: &[u32], setting: &str) -> Answer<RingNodeStatus> {
        let view = RingViewStatus::from(&ring_of_three().first_ring());
        let lost = RingLostStatus { upto: "00aa".to_string(), gone: gone.to_vec() };
        let coordinator = RingCoordinatorStatus {
            actor: 30 + node,
            view: view.clone(),
            suspects: gone.to_vec(),
            joining: vec![],
            leaving: vec![2],
            without_majority: if gone.len() > 1 { 193 } else { 0 },
            lost_ranges: if gone.len() > 1 { vec![lost] } else { vec![] },
            deciding: false,
        };
        let copies = RingCopiesStatus { behind: u64::from(node == 2), ..Default::default() };
        let (ranges, ranges_left, epoch) = (0, 0, 1);
        let view = view.clone();
        Ok(RingNodeStatus {
            cluster: 9,
            node,
            version: String::new(),
            replica: RingReplicaStatus { actor: node, view, ranges, ranges_left, copies, bytes: 0 },
            gateway: RingGatewayStatus { actor: 10 + node, epoch, under_way: 0, hottest: 0 },
            coordinator: Some(coordinator),
            settings: BTreeMap::from([("on-quorum-loss".to_string(), setting.to_string())]),
            links: Vec::new(),
            differences: Vec::new(),
            full: BTreeSet::new(),
        })
    }

    #[test]
    fn whole_keys_are_at_risk_once_as_many_nodes_are_lost_as_a_key_has_replicas() {
        let answers = [1, 2, 3].map(|node| status(node, &[], "wait"));
        let mut report = RingReport::of(&ring_of_three(), &answers);
        report.nodes.push(NodeOfRing { node: Some(4), ..report.nodes[0].clone() });
        let warning = |report: &RingReport, lost: &[u32]| {
            report.loss_of_keys(|it| lost.contains(&it.node.unwrap())).unwrap_or("")
        };
        assert_eq!(warning(&report, &[1, 2]), "");
        assert!(warning(&report, &[1, 2, 3]).starts_with("Some keys"));
        report.nodes[3].role = Role::GivenUp;
        assert!(warning(&report, &[1, 2]).starts_with("Some keys"));
        report.nodes[3].role = Role::Joining;
        assert_eq!(warning(&report, &[1, 2, 4]), "");
        assert!(warning(&report, &[1, 2, 3]).starts_with("No member survives"));
    }

    /// One of three coordinators is cut off, suspects all other nodes, and has a different setting.
    #[test]
    fn one_isolated_node_is_not_believed() {
        let cluster = ring_of_three();
        let isolated = || status(1, &[2, 3], "reform after 3 s");
        let no_answer = || Err("it does not answer".to_string());

        let all = [isolated(), status(2, &[1], "wait"), status(3, &[1], "wait")];
        let report = RingReport::of(&cluster, &all);
        assert_eq!((report.without_majority, report.suspects()), (0, vec![1]));
        assert_eq!((report.judged, report.lost_ranges.len(), report.copies_missing), (true, 0, 1));
        let said = report.to_string();
        for expected in [
            "DIFFER in on-quorum-loss: reform after 3 s at node 1; wait at node 2, node 3",
            "1 copy of a key is missing",
            "behind on 1 key",
            "wants to leave, but",
        ] {
            assert!(said.contains(expected), "{expected}: {said}");
        }

        let report = RingReport::of(&cluster, &[isolated(), no_answer(), no_answer()]);
        assert_eq!((report.without_majority, report.suspects(), report.judged), (0, vec![], false));
        let why = report.cannot_judge().expect("two of three were not asked");
        assert!(why.contains("2 of 3 coordinators could not be asked"), "{why}");
        assert!(!report.to_string().contains("NO MAJORITY"), "{report}");

        let report =
            RingReport::of(&cluster, &[no_answer(), status(2, &[1, 3], "wait"), isolated()]);
        assert_eq!((report.without_majority, report.suspects()), (192, vec![3]));

        let mut report = report;
        report.nodes[0].version = Some("0.0.1".to_string());
        assert_eq!(report.upgrade_advice(), None);
        report.nodes[2].role = Role::GivenUp;
        assert!(report.upgrade_advice().is_some());
        report.nodes[0].version = None;
        assert_eq!(report.upgrade_advice(), None);
        assert_eq!(report.lost_ranges[0].gone, [3]);
    }

    #[test]
    fn a_forgotten_member_is_missed_before_it_is_suspected() {
        let cluster = ring_of_three();
        let mut all = [1, 2, 3].map(|node| status(node, &[], "wait"));
        all.iter_mut().flatten().for_each(|it| it.replica.copies.behind = 0);
        let verdict = |all: &[_]| RingReport::of(&cluster, all).verdict(&Absences::default());
        assert!(verdict(&all).to_string().starts_with("HEALTHY"), "{}", verdict(&all));
        let view = &mut all[0].as_mut().expect("an answer").replica.view;
        view.epoch += 1;
        for members in [&mut view.old, &mut view.new] {
            members.push(RingMember { actor: 4, tokens: 64, share: 25.0 });
        }
        let said = verdict(&all).to_string();
        assert!(said.starts_with("DEGRADED") && said.contains("1 member is not in the"), "{said}");
    }
}
