//! Adds nodes to the file of a running cluster, and forgets them.

use super::{
    Addresses, Cluster, ClusterFile, ConfigError, GivenOut, NodeConfig, NodeTable, Protocol,
    UNRESOLVED,
};
use serde::Serialize;
use stateright::actor::Id;
use std::net::SocketAddr;
use std::path::Path;

/// Why a file with more or fewer `gateway` ids for each node is refused.
pub(crate) const OTHER_CHAINS: &str = "the number of `gateway` ids of each node differs from the \
    number of chains that the cluster was created with. That would look for keys in the wrong \
    chain: restore the file, and add a chain with `chainring chains add`";

/// The differences between a cluster file and a newer version of it.
#[derive(Clone, Debug, Default, Eq, PartialEq)]
pub struct Changes {
    /// The nodes that only the newer file has.
    pub added: Vec<NodeConfig>,
    /// The nodes that only the older file has.
    pub forgotten: Vec<NodeConfig>,
}

impl Cluster {
    /// Builds a node with unused ids that joins the given chain, or else the shortest one. It gets
    /// a directory that does not exist yet; `base` is that of the cluster file.
    ///
    /// Its actor `Id`s start after a gap above the highest assigned one. With a random gap, two
    /// copies of the file that both add node 4 give it different actors, so no view confuses the
    /// two.
    ///
    /// # Errors
    /// When it cannot join.
    pub fn newcomer(
        &self,
        chain: Option<u32>,
        udp: SocketAddr,
        resp: SocketAddr,
        base: &Path,
        gap: u32,
    ) -> Result<NodeConfig, String> {
        let shortest = || self.chains().min_by_key(|chain| self.nodes_of(*chain).count());
        let chain = chain.or_else(shortest).unwrap_or(1);
        let chains = self.chains().count() as u32;
        if !(1..=chains).contains(&chain) {
            return Err(format!(
                "there is no chain {chain}; the cluster has {chains}. `chainring chains add` \
                 adds one"
            ));
        }
        if !self.has_coordinators(chain) {
            return Err(format!(
                "{} has no coordinators, so its members are fixed and no node can join it",
                self.name_of(chain)
            ));
        }
        Ok(NodeConfig { udp, resp, ..self.unused_node(chain, base, gap)? })
    }

    /// Builds a joining node with unused ids and without addresses. The id after its last client
    /// listener's is unused too.
    pub(super) fn unused_node(
        &self,
        chain: u32,
        base: &Path,
        gap: u32,
    ) -> Result<NodeConfig, String> {
        let (GivenOut { node: highest, actor }, chains) = (self.highest(), self.first_chains());
        let next = actor.checked_add(1).and_then(|next| next.checked_add(gap));
        let last = next.and_then(|next| next.checked_add(2 * chains + 1));
        let (Some(next), Some(_)) = (next, last) else {
            return Err("there are no actor ids left for another node".to_string());
        };
        // If the nodes have explicit directories, the new node's goes beside them.
        let beside = |id: u32| {
            let known = self.nodes.iter().find_map(|node| {
                let dir = node.dir.as_deref()?;
                dir.ends_with(format!("node-{}", node.id)).then_some(dir)
            });
            Some(known?.with_file_name(format!("node-{id}")))
        };
        let node = |id| NodeConfig {
            id,
            chain,
            udp: UNRESOLVED,
            resp: UNRESOLVED,
            replica: next,
            gateway: (0..chains).map(|chain| next + 1 + chain).collect(),
            door: (0..chains).map(|chain| next + 1 + chains + chain).collect(),
            coordinator: None,
            member: (self.has_members()).then_some(next + 1 + 2 * chains),
            joins: true,
            store: None,
            dir: beside(id),
        };
        // Skip directories that an interrupted attempt has left.
        let mut ids = highest.saturating_add(1)..;
        let id = ids.find(|id| !node(*id).directory(base).exists());
        id.map(node).ok_or_else(|| "there are no node ids left".to_string())
    }

    /// Whether this file knows a member of a chain, or has forgotten it.
    pub(crate) fn knows(&self, chain: u32, member: Id) -> bool {
        self.nodes_of(chain).any(|node| node.replica() == member)
            || usize::from(member) <= self.given_out.actor as usize
    }

    /// Returns whether an unknown member may be in a newer copy of this file. Ids only grow, so a
    /// new node's are above all that the cluster began with.
    pub(crate) fn may_come_to_know(&self, member: Id) -> bool {
        let first = self.nodes.iter().filter(|it| !it.joins && it.chain <= self.first_chains());
        first.flat_map(ids).all(|id| usize::from(member) > id as usize)
    }

    /// The highest numbers that were ever given out.
    pub(super) fn highest(&self) -> GivenOut {
        let actors = self.nodes.iter().flat_map(ids);
        let nodes = self.nodes.iter().map(|node| node.id);
        GivenOut {
            node: nodes.max().unwrap_or(0).max(self.given_out.node),
            actor: actors.max().unwrap_or(0).max(self.given_out.actor),
        }
    }

    /// Whether the nodes run failure detectors.
    fn has_members(&self) -> bool {
        self.nodes.iter().any(|node| node.member.is_some())
    }

    /// Returns a chain's name for messages.
    pub fn name_of(&self, chain: u32) -> String {
        match self.protocol {
            Protocol::Chain => format!("chain {chain}"),
            Protocol::Ring => "the ring".to_string(),
        }
    }

    /// How a newer file differs: the nodes that it adds, and the nodes that it forgets.
    ///
    /// # Errors
    /// When it differs in anything else.
    pub fn changes(&self, newer: &Cluster) -> Result<Changes, String> {
        let known = |node: &&NodeConfig| self.nodes.iter().any(|known| known.id == node.id);
        let (kept, added): (Vec<_>, Vec<_>) = newer.nodes.iter().partition(known);
        let is_forgotten = |node: &&NodeConfig| {
            node.id <= newer.given_out.node && newer.nodes.iter().all(|kept| kept.id != node.id)
        };
        let (forgotten, stays): (Vec<_>, Vec<_>) = self.nodes.iter().partition(is_forgotten);
        // A machine's copy of the file may record only the stores created on that machine.
        let store_of = |id: u32| self.nodes.iter().find(|node| node.id == id)?.store.clone();
        let as_known = |node: &NodeConfig| match (store_of(node.id), &node.store) {
            (Some(known), Some(named)) if known != *named => node.clone(),
            (known, _) => NodeConfig { store: known, ..node.clone() },
        };
        // Threads, client limits, users and certificates are local to a node, and are not compared.
        let keeps_copies = self.chains().all(|chain| self.copies(chain) == newer.copies(chain));
        let same = Cluster {
            min_copies: if keeps_copies { self.min_copies } else { newer.min_copies },
            nodes: kept.into_iter().map(as_known).collect(),
            given_out: self.given_out,
            loops: self.loops,
            door: self.door,
            tls: self.tls.clone(),
            users: self.users.clone(),
            ..newer.clone()
        };
        let then = Cluster { nodes: stays.into_iter().cloned().collect(), ..self.clone() };
        if newer.first_chains() != self.first_chains() {
            return Err(OTHER_CHAINS.to_string());
        }
        if same != then {
            return Err(difference(&then.nodes, &same.nodes));
        }
        let is_of_new_chain = |node: &NodeConfig| then.nodes_of(node.chain).next().is_none();
        if let Some(node) = added.iter().find(|node| !node.joins && !is_of_new_chain(node)) {
            return Err(format!("node {} is new, but is not marked `joins = true`", node.id));
        }
        let owned = |nodes: Vec<&NodeConfig>| nodes.into_iter().cloned().collect();
        Ok(Changes { added: owned(added), forgotten: owned(forgotten) })
    }

    /// Returns the cluster without a node.
    ///
    /// The file shows that a chain has coordinators only by listing one of its first coordinators,
    /// or a node that has joined it. The last such node must therefore stay, unless another is
    /// about to take its place (`is_replaced`).
    ///
    /// # Errors
    /// When the node cannot be forgotten.
    fn without(&self, node: &NodeConfig, is_replaced: bool) -> Result<Cluster, String> {
        let (id, name) = (node.id, self.name_of(node.chain));
        if !node.joins && !self.has_coordinators(node.chain) {
            return Err(format!("{name} has no coordinators, so its members are fixed"));
        }
        let mut rest = Cluster { given_out: self.highest(), ..self.clone() };
        rest.nodes.retain(|other| other.id != id);
        let needs_it = self.has_coordinators(node.chain) && !rest.has_coordinators(node.chain);
        if needs_it && !is_replaced || rest.nodes_of(node.chain).next().is_none() {
            return Err(format!("node {id} cannot be forgotten until another has joined {name}"));
        }
        Ok(rest)
    }

    /// Appends a node's table to the text of a cluster file.
    ///
    /// # Errors
    /// When the result is invalid.
    pub fn append(text: &str, node: &NodeConfig) -> Result<(Cluster, String), ConfigError> {
        #[derive(Serialize)]
        struct Tables<'a> {
            node: [&'a NodeConfig; 1],
        }
        // Serializing these plain values to TOML cannot fail.
        let table = toml::to_string(&Tables { node: [node] }).unwrap_or_default();
        let table = super::names::Names::of(text).in_node(table);
        let text = super::document::append_node(text, &table);
        Ok((Cluster::parse(&text)?, text))
    }
}

impl ClusterFile {
    /// Adds a node, with these addresses in place of its own.
    ///
    /// # Errors
    /// When the result is invalid.
    pub fn with_node(&self, node: &NodeConfig, addresses: Addresses) -> Result<Self, ConfigError> {
        self.with_text(NodeTable::new(node, addresses).appended_to(self.text()))
    }

    /// Records the identity of a node's store.
    ///
    /// # Errors
    /// When there is no such node, or the identity is invalid.
    pub fn with_store(&self, id: u32, identity: &str) -> Result<Self, String> {
        self.cluster().node(id).map_err(said)?;
        self.edit(|document| {
            document.node(id)?.insert("store", toml_edit::value(identity));
            Ok(())
        })
    }

    /// Forgets a node, whose ids are never given out again. If the default of `min-copies` would
    /// drop without it, the file gets that setting. Where chains differ in it, the file gets
    /// `default-min-copies`, which earlier releases cannot read.
    ///
    /// # Errors
    /// When there is no such node, or its chain needs it.
    pub fn without_node(&self, id: u32) -> Result<Self, String> {
        self.forget_node(id, false)
    }

    /// Forgets a node like [`without_node`](Self::without_node), to add another in its place.
    ///
    /// # Errors
    /// When there is no such node, or it is the only one of its chain.
    pub fn without_replaced_node(&self, id: u32) -> Result<Self, String> {
        self.forget_node(id, true)
    }

    fn forget_node(&self, id: u32, is_replaced: bool) -> Result<Self, String> {
        let cluster = self.cluster();
        let forgotten = cluster.node(id).map_err(said)?;
        let copies = self.copies(forgotten.chain);
        let rest = cluster.without(forgotten, is_replaced)?;
        let would_drop = cluster.protocol == Protocol::Chain
            && self.tuning().copies(&rest, forgotten.chain) != copies;
        self.edit(|document| {
            document.remove_nodes(&[id])?;
            document.set_highest_ids(cluster.highest_to_record(forgotten), cluster.highest().actor);
            if would_drop {
                document.keep_copies(&Vec::from_iter(cluster.chains().map(|it| self.copies(it))));
            }
            Ok(())
        })
    }
}

/// Describes how the nodes that both files have differ between them.
fn difference(nodes: &[NodeConfig], newer: &[NodeConfig]) -> String {
    let differ: Vec<_> = nodes.iter().filter(|node| !newer.contains(node)).collect();
    let ids = differ.iter().map(|node| node.id.to_string()).collect::<Vec<_>>().join(", ");
    let has_moved = |node: &&NodeConfig| {
        let node: &NodeConfig = node;
        let there = |it: &NodeConfig| NodeConfig { udp: it.udp, resp: it.resp, ..node.clone() };
        newer.iter().any(|it| there(it) == *it)
    };
    if differ.is_empty() {
        "one of `cluster`, `protocol`, `mtu`, `min-copies`, `retain-bytes`, `encrypted`, \
         [timeouts], [ring] or the order of nodes has changed"
            .to_string()
    } else if differ.iter().all(has_moved) {
        format!(
            "the address of node {ids} has changed, which takes effect when the nodes are \
             restarted"
        )
    } else {
        format!("the entry of node {ids} has changed")
    }
}

pub(super) fn said(error: impl std::fmt::Display) -> String {
    error.to_string()
}

/// The `Id`s that a cluster file gives to a node's actors.
fn ids(node: &NodeConfig) -> impl Iterator<Item = u32> {
    let one = [Some(node.replica), node.coordinator, node.member].into_iter().flatten();
    one.chain(node.gateway.iter()).chain(node.door.iter())
}

#[cfg(test)]
mod tests {
    use super::*;
    use chainring_model::chain::View;

    const ONE: &str = r#"# our cluster
cluster = 42
protocol = "chain"

[[node]] # in the cellar
id = 7
udp = "127.0.0.1:7001"
resp = "127.0.0.1:6380"
replica = 0
gateway = 2
door = 4
coordinator = 9

[timeouts]
suspect = 900
"#;

    fn grown() -> (Cluster, Cluster, String) {
        let cluster = Cluster::parse(ONE).unwrap();
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let node = cluster.newcomer(None, at(7002), at(6381), Path::new("/no/such"), 0).unwrap();
        let (grown, text) = Cluster::append(ONE, &node).unwrap();
        (cluster, grown, text)
    }

    fn added(added: Vec<NodeConfig>) -> Changes {
        Changes { added, forgotten: Vec::new() }
    }

    #[test]
    fn a_store_is_named_where_its_node_is() {
        let named = Cluster::with_store(ONE, 7, "208fb62e5ca5381198dbd2b7258e2fc0").unwrap();
        let node = Cluster::parse(&named).unwrap().node(7).unwrap().clone();
        assert_eq!(node.store.as_deref(), Some("208fb62e5ca5381198dbd2b7258e2fc0"));
        assert!(named.contains("# in the cellar") && named.ends_with("suspect = 900\n"), "{named}");
        assert!(Cluster::with_store(ONE, 8, "x").unwrap_err().contains("no node 8"));
    }

    #[test]
    fn a_forgotten_node_leaves_its_numbers_to_nobody() {
        let (cluster, grown, text) = grown();
        let forgotten = Cluster::forget(&text, 8).unwrap();
        assert!(forgotten.starts_with("# our cluster\n") && forgotten.contains("# in the cellar"));
        let shrunk = Cluster::parse(&forgotten).unwrap();
        assert_eq!(shrunk.nodes, cluster.nodes);
        assert_eq!(shrunk.given_out, GivenOut { node: 8, actor: 12 });
        assert_eq!(Cluster::parse(&shrunk.to_text()).unwrap(), shrunk);
        let known = grown.node(8).unwrap().clone();
        let changes = Changes { added: Vec::new(), forgotten: vec![known] };
        assert_eq!(grown.changes(&shrunk), Ok(changes));
        assert_eq!(shrunk.wire_number(), cluster.wire_number());

        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let next = shrunk.newcomer(None, at(7009), at(6389), Path::new("/no/such"), 0).unwrap();
        assert_eq!((next.id, next.replica), (9, 13));
        let (again, text) = Cluster::append(&forgotten, &next).unwrap();
        assert_eq!(shrunk.changes(&again), Ok(added(vec![next])));
        let twice = Cluster::parse(&Cluster::forget(&text, 9).unwrap()).unwrap();
        assert_eq!(twice.given_out, GivenOut { node: 9, actor: 15 });

        let refused = Cluster::forget(&forgotten, 7).unwrap_err();
        assert!(refused.contains("until another has joined"), "{refused}");
        let refused = Cluster::forget(&text, 8).unwrap_err();
        assert!(refused.contains("has no node 8"), "{refused}");
    }

    #[test]
    fn a_newcomer_has_numbers_of_its_own_and_leaves_the_rest_alone() {
        let (cluster, grown, text) = grown();
        assert!(text.starts_with(ONE.trim_end()), "comments stay");
        let node = grown.node(8).unwrap();
        assert!(node.joins && node.coordinator.is_none());
        assert_eq!((node.chain, node.replica), (1, 10));
        let first = View::new(1, vec![Id::from(0)]).decided_by(vec![Id::from(9)]);
        assert_eq!((cluster.first_view(1), grown.first_view(1)), (first.clone(), first));
        assert_eq!(cluster.changes(&grown), Ok(added(vec![node.clone()])));
        assert_eq!(cluster.changes(&cluster), Ok(Changes::default()));
        assert_eq!(grown.wire_number(), cluster.wire_number());
    }

    #[test]
    fn a_newcomers_data_is_beside_that_of_the_others() {
        let placed = ONE.replace("replica = 0", "dir = \"/var/lib/chainring/node-7\"\nreplica = 0");
        let at = SocketAddr::from(([127, 0, 0, 1], 7003));
        let dir = |text: &str| {
            let cluster = Cluster::parse(text).unwrap();
            cluster.newcomer(None, at, at, Path::new("/no/such"), 0).unwrap().dir
        };
        assert_eq!(dir(&placed), Some("/var/lib/chainring/node-8".into()));
        assert_eq!(dir(&placed.replace("node-7", "data")), None);
        assert_eq!(dir(ONE), None);
    }

    #[test]
    fn a_copy_that_names_other_stores_is_the_same_file_and_another_store_is_not() {
        let (cluster, grown, text) = grown();
        let name = |text: &str, store: &str| {
            let named = Cluster::with_store(text, 7, store).unwrap();
            Cluster::parse(&named).unwrap()
        };
        let newcomer = added(vec![grown.node(8).unwrap().clone()]);
        let (here, there) =
            ("208fb62e5ca5381198dbd2b7258e2fc0", "e8888807f862c244e6fb91c0e0a596e9");
        assert_eq!(name(ONE, here).changes(&grown), Ok(newcomer.clone()));
        assert_eq!(cluster.changes(&name(&text, here)), Ok(newcomer.clone()));
        assert_eq!(name(ONE, here).changes(&name(&text, here)), Ok(newcomer));
        let refused = name(ONE, here).changes(&name(&text, there)).unwrap_err();
        assert!(refused.contains("the entry of node 7"), "{refused}");
    }

    #[test]
    fn other_changes_are_refused() {
        let (cluster, grown, text) = grown();
        let parse = |from: &str, to: &str| Cluster::parse(&text.replacen(from, to, 1)).unwrap();
        for (newer, what) in [
            (parse("joins = true\n", ""), "node 8 is new, but is not marked"),
            (parse("127.0.0.1:7001", "127.0.0.1:7009"), "the address of node 7"),
            (parse("id = 7", "id = 6\njoins = false"), "the entry of node 7"),
            (parse("suspect = 900", "suspect = 800"), "timeouts"),
            (parse("cluster = 42", "cluster = 43"), "`cluster`, `protocol`"),
            (parse("cluster = 42", "cluster = 42\nretain-bytes = 0"), "retain-bytes"),
        ] {
            let refused = cluster.changes(&newer).unwrap_err();
            assert!(refused.contains(what), "{refused}");
        }
        assert!(grown.changes(&cluster).unwrap_err().contains("the entry of node 8"));

        let at = SocketAddr::from(([127, 0, 0, 1], 7003));
        let refused = cluster.newcomer(Some(2), at, at, Path::new(""), 0).unwrap_err();
        assert!(refused.contains("there is no chain 2"), "{refused}");
        let fixed = Cluster::parse(&ONE.replace("coordinator = 9\n", "")).unwrap();
        let refused = fixed.newcomer(None, at, at, Path::new(""), 0).unwrap_err();
        assert!(refused.contains("no node can join it"), "{refused}");
    }
}
