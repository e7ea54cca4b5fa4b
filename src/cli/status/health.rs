//! What the nodes report of themselves: problems, which count in the verdict; warnings; and their
//! versions and users, which are compared.
//!
//! There are warnings about users that differ, a certificate that expires within 28 days, a single
//! coordinator for three or more members, too large a `memory`, and a changed file that a node has
//! not applied. A cluster on a single machine gets no warning about that machine.

use super::ask::{Answer, Probed};
use super::verdict::{State, Verdict};
use super::words::nodes;
use chainring::config::Cluster;
use chainring::status::{NodeHealth, me};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The most links of one node that the text shows.
const LINKS: usize = 4;

/// A node's reply to `CHAINRING STATUS`.
#[derive(Deserialize)]
#[serde(try_from = "serde_json::Value", bound = "T: serde::de::DeserializeOwned")]
pub struct Reply<T> {
    status: T,
    common: Common,
}

/// The status fields that chains and rings share.
#[derive(Clone, Debug, Deserialize)]
struct Common {
    version: String,
    #[serde(default)]
    health: NodeHealth,
}

impl<T: serde::de::DeserializeOwned> TryFrom<serde_json::Value> for Reply<T> {
    type Error = serde_json::Error;

    fn try_from(reply: serde_json::Value) -> Result<Self, Self::Error> {
        Ok(Reply { status: T::deserialize(&reply)?, common: Common::deserialize(&reply)? })
    }
}

/// What each node that answered has reported, by its number.
#[derive(Debug)]
pub struct Health(BTreeMap<u32, Common>);

impl Serialize for Health {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(node, said)| (node, &said.health)))
    }
}

impl Health {
    /// Takes the health out of the replies, of which there is one for each node of the file.
    pub fn split<T: Clone>(
        cluster: &Cluster,
        replies: &[Probed<Reply<T>>],
    ) -> (Vec<Answer<T>>, Self) {
        let mut all = BTreeMap::new();
        let answers = cluster.nodes.iter().zip(replies).map(|(node, reply)| {
            let Reply { status, common } = reply.as_ref().map_err(|it| it.why.clone())?;
            all.insert(node.id, common.clone());
            Ok(status.clone())
        });
        (answers.collect(), Health(all))
    }

    /// The number of a node that answered.
    pub fn first_node(&self) -> Option<u32> {
        self.0.keys().next().copied()
    }

    /// Whether the nodes that say which chains have keys all leave this one out.
    pub fn is_empty(&self, chain: u32) -> bool {
        let said = self.0.values().map(|it| &it.health.chains_with_keys);
        let with_keys = BTreeSet::from_iter(said.flatten());
        !with_keys.is_empty() && !with_keys.contains(&chain)
    }

    /// Whether an operator has taken a node out. Its peers speak for one that does not answer.
    pub fn is_leaving(&self, node: u32) -> bool {
        match self.0.get(&node) {
            Some(said) => said.health.is_leaving,
            None => self.0.values().any(|said| said.health.taken_out.contains(&node)),
        }
    }

    /// Returns the progress of a move, as the head of its source reports it.
    pub fn moves(&self) -> Vec<String> {
        self.0.values().filter_map(|said| said.health.moving.clone()).collect()
    }

    /// Returns the commands that any node knows to be under way.
    pub fn operations(&self) -> BTreeSet<&String> {
        self.0.values().flat_map(|said| &said.health.operations).collect()
    }

    /// Says whether a node is working on a long command.
    pub fn is_busy(&self, node: u32) -> bool {
        self.0.get(&node).is_some_and(|said| said.health.is_busy)
    }

    /// Returns the actors that a node hears, and that this cluster file lacks.
    pub fn unlisted_actors(&self, cluster: &Cluster) -> BTreeSet<u32> {
        let is_listed = |actor: u32| {
            let id = (actor as usize).into();
            cluster
                .nodes
                .iter()
                .any(|node| [node.replica(), node.coordinator_actor()].contains(&id))
        };
        let heard = self.0.values().flat_map(|said| said.health.heard_actors.iter().copied());
        heard.filter(|actor| !is_listed(*actor)).collect()
    }

    /// Whether a node says that it has users.
    pub fn has_users(&self) -> bool {
        self.0.values().any(|said| said.health.users.as_ref().is_some_and(|it| !it.is_empty()))
    }

    /// The verdict with the nodes' problems: degraded at best, if there are any.
    pub fn judged(&self, cluster: &Cluster, mut verdict: Verdict) -> Verdict {
        let problems = self.sentences(|health| &health.problems);
        let cut = self.cut_link(cluster).filter(|_| verdict.state == State::Healthy);
        for problem in self.other_wires().into_iter().chain(problems).chain(cut) {
            verdict.state = verdict.state.max(State::Degraded);
            verdict.why += &format!("; {problem}");
        }
        verdict
    }

    /// Names two running nodes of which one gets no answer from the other. Coordinators notice that
    /// only on their own links.
    fn cut_link(&self, cluster: &Cluster) -> Option<String> {
        let running = || cluster.nodes.iter().filter(|node| self.0.contains_key(&node.id));
        self.0.iter().find_map(|(id, said)| {
            // The list is empty if the node cannot tell.
            let heard = Some(&said.health.heard_actors).filter(|it| !it.is_empty())?;
            let other = running().find(|node| !heard.contains(&node.replica))?.id;
            Some(format!(
                "node {id} gets no answer from node {other}, so its clients' commands may fail: \
                 check the network (UDP)"
            ))
        })
    }

    /// Returns the nodes' warnings, and one more if their users differ.
    pub fn warnings(&self, cluster: &Cluster) -> Vec<String> {
        let warnings = self.sentences(|health| &health.warnings);
        let stopped = cluster.nodes.iter().filter(|node| !self.0.contains_key(&node.id));
        let taken_out = stopped.filter(|node| self.is_leaving(node.id)).map(|node| {
            format!(
                "node {0} was taken out: if it is gone for good, run `{1} forget {0}`",
                node.id,
                me()
            )
        });
        let users = self.other_users(&cluster.users_fingerprint());
        users.into_iter().chain(warnings).chain(taken_out).collect()
    }

    /// Returns a line for each node with its links, or with the slowest if it has many.
    pub fn links(&self) -> Vec<String> {
        let nodes = self.0.iter().filter(|(_, said)| !said.health.links.is_empty());
        let lines = nodes.map(|(node, said)| {
            let mut links: Vec<_> = said.health.links.iter().collect();
            links.sort_by_key(|link| link.round_trip_us);
            let faster = links.len().saturating_sub(LINKS);
            links[faster..].sort_by_key(|link| link.node);
            let mut words: Vec<_> = links[faster..].iter().map(ToString::to_string).collect();
            words.extend((faster > 0).then(|| format!("and {faster} faster (see --json)")));
            format!("links from {node}: {}", words.join(", "))
        });
        lines.collect()
    }

    /// Which nodes run which version, in a line for each version.
    pub fn versions(&self, cluster: &Cluster) -> Vec<String> {
        let groups = self.groups(|said| {
            let Common { version, health } = said;
            Some(match (health.wire_version, health.store_version) {
                (Some(wire), Some(store)) => {
                    (format!("{version} (wire {wire}, store {store})"), true)
                }
                _ => (format!("{version} (wire and store not reported)"), false),
            })
        });
        let lines = groups.iter().map(|((version, is_exact), of)| match of.len() {
            // Incompatible builds share the version 0.1.0, so that number does not show that they
            // match.
            all if all == cluster.nodes.len() && *is_exact => format!("all run version {version}"),
            _ => format!("version {version}: {}", nodes(of)),
        });
        lines.collect()
    }

    /// Returns a message if the nodes' wire versions differ.
    fn other_wires(&self) -> Option<String> {
        let groups = self.groups(|said| said.health.wire_version);
        let said = groups.iter().map(|(wire, of)| format!("{wire} at {}", nodes(of)));
        (groups.len() > 1).then(|| {
            format!(
                "the wire versions differ ({}), so these nodes cannot communicate: run the same \
                 version on all",
                said.collect::<Vec<_>>().join("; ")
            )
        })
    }

    /// Returns a warning if users differ between nodes, or from the file with this fingerprint. A
    /// file without users is not compared: the command line needs no hashes.
    fn other_users(&self, of_file: &str) -> Option<String> {
        let groups = self.groups(|said| said.health.users.clone());
        // A node's fingerprint may have a suffix for the users' channels.
        let is_as_file = groups.keys().all(|users| users.starts_with(of_file));
        if groups.len() <= 1 && is_as_file {
            return None;
        }
        let said = groups.iter().map(|(users, of)| match users.as_str() {
            "" => format!("none at {}", nodes(of)),
            _ if users == of_file => format!("as in this cluster file at {}", nodes(of)),
            _ => format!("others (fingerprint {users}) at {}", nodes(of)),
        });
        Some(format!(
            "the users, their passwords or their permissions differ: {}. Copy the newest cluster \
             file to every machine",
            said.collect::<Vec<_>>().join("; ")
        ))
    }

    /// Groups the nodes by `key`, and skips those without one.
    fn groups<K: Ord>(&self, key: impl Fn(&Common) -> Option<K>) -> BTreeMap<K, BTreeSet<u32>> {
        let mut groups = BTreeMap::<K, BTreeSet<u32>>::new();
        for (node, said) in &self.0 {
            if let Some(key) = key(said) {
                groups.entry(key).or_default().insert(*node);
            }
        }
        groups
    }

    /// Returns each distinct message, prefixed with the nodes that report it.
    fn sentences(&self, of: fn(&NodeHealth) -> &Vec<String>) -> Vec<String> {
        let mut reporters = BTreeMap::<&str, BTreeSet<u32>>::new();
        for (node, said) in &self.0 {
            for sentence in of(&said.health) {
                reporters.entry(sentence).or_default().insert(*node);
            }
        }
        reporters.iter().map(|(sentence, of)| format!("{}: {sentence}", nodes(of))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// Builds the health from the replies of nodes 1, 2, …; `null` is a node of 0.1.0.
    fn health(nodes: &[Value]) -> Health {
        let read = |health: &Value| {
            let reply = match health {
                Value::Null => json!({"version": "0.1.0"}),
                health => json!({"version": "0.1.1", "health": health}),
            };
            serde_json::from_value::<Reply<Value>>(reply).unwrap().common
        };
        Health((1..).zip(nodes.iter().map(read)).collect())
    }

    fn two_nodes() -> Cluster {
        let node = |id: u32| {
            format!(
                "[[node]]\nid = {id}\nudp = \"127.0.0.1:700{id}\"\nresp = \"127.0.0.1:800{id}\"\n\
                 replica = {id}\ngateway = 1{id}\ndoor = 2{id}\n"
            )
        };
        Cluster::parse(&format!("cluster = 9\nprotocol = \"chain\"\n{}{}", node(1), node(2)))
            .unwrap()
    }

    fn verdict(state: State) -> Verdict {
        Verdict { state, why: "3 of 3 copies".to_string() }
    }

    #[test]
    fn a_problem_degrades_the_verdict_and_a_warning_does_not() {
        let warned = health(&[Value::Null, json!({"warnings": ["it is late"]})]);
        assert_eq!(warned.judged(&two_nodes(), verdict(State::Healthy)), verdict(State::Healthy));
        assert_eq!(warned.warnings(&two_nodes()), ["node 2: it is late"]);

        let problem = json!({"problems": ["it is wrong"], "of_a_later_version": 1});
        let troubled = health(&[problem.clone(), json!({}), problem]);
        let said = troubled.judged(&two_nodes(), verdict(State::Healthy)).to_string();
        assert_eq!(said, "DEGRADED: 3 of 3 copies; nodes 1, 3: it is wrong");
        assert_eq!(troubled.judged(&two_nodes(), verdict(State::Down)).state, State::Down);
    }

    #[test]
    fn a_running_node_that_another_does_not_hear_degrades_the_verdict() {
        let (cluster, hears) = (two_nodes(), |actors: &[u32]| json!({"heard_actors": actors}));
        let both = [0, 1].map(|at| cluster.nodes[at].replica);
        let said = |nodes: &[Value]| health(nodes).judged(&cluster, verdict(State::Healthy));
        assert_eq!(said(&[hears(&both), hears(&[])]).state, State::Healthy);
        assert_eq!(said(&[hears(&both[..1])]).state, State::Healthy, "the second is down");
        let cut = said(&[hears(&both), hears(&both[1..])]).to_string();
        assert!(
            cut.starts_with("DEGRADED") && cut.contains("2 gets no answer from node 1"),
            "{cut}"
        );
    }

    #[test]
    fn all_are_said_to_run_a_version_only_where_each_has_reported_all_of_it() {
        let wire = |wire: u32| json!({"wire_version": wire, "store_version": 3});
        let versions = |nodes: &[Value]| health(nodes).versions(&two_nodes());
        assert_eq!(versions(&[wire(4), wire(4)]), ["all run version 0.1.1 (wire 4, store 3)"]);
        assert_eq!(versions(&[wire(4)]), ["version 0.1.1 (wire 4, store 3): node 1"]);
        let old = "version 0.1.0 (wire and store not reported)";
        assert_eq!(versions(&[Value::Null, Value::Null]), [format!("{old}: nodes 1, 2")]);
        assert_eq!(
            versions(&[wire(4), Value::Null]),
            [format!("{old}: node 2"), "version 0.1.1 (wire 4, store 3): node 1".to_string()]
        );
        let said =
            health(&[wire(4), wire(5)]).judged(&two_nodes(), verdict(State::Healthy)).to_string();
        assert!(
            said.starts_with("DEGRADED") && said.contains("(4 at node 1; 5 at node 2)"),
            "{said}"
        );
    }
}
