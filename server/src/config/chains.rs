//! Chains that were added to a cluster after it was created.
//!
//! A file lists gateways only for the chains that the cluster began with. Their number decides
//! where keys are until they move, and each store records it. A node's actors for a later chain
//! have ids that follow from its replica's, so adding a chain changes no other node's table.

use super::grow::said;
use super::{Addresses, Cluster, ClusterFile, GivenOut, NodeConfig, NodeTable, Protocol};
use stateright::actor::Id;
use std::path::Path;

impl Cluster {
    /// Returns the number of chains that the cluster was created with.
    pub fn first_chains(&self) -> u32 {
        self.nodes.first().map_or(1, |node| node.gateway.iter().count() as u32)
    }

    /// Lists for each chain the `Id`s of a node's gateway, and of that gateway's client.
    pub(crate) fn gateways_of(&self, node: &NodeConfig) -> impl Iterator<Item = (Id, Id)> {
        // Witnesses have 1 in the upper half.
        let derived = |upper: u32| Id::from((upper as usize) << 32 | node.replica as usize);
        let added = self.chains().skip(self.first_chains() as usize);
        let added = added.map(move |chain| (derived(2 * chain), derived(2 * chain + 1)));
        node.gateways().zip(node.doors()).chain(added)
    }

    /// Lists the `Id`s of all of a node's actors, also those for added chains.
    pub(crate) fn actors_of(&self, node: &NodeConfig) -> impl Iterator<Item = Id> {
        let added = self.gateways_of(node).skip(self.first_chains() as usize);
        node.actors().chain(added.flat_map(<[Id; 2]>::from))
    }

    pub(crate) fn newest_replica(&self, chain: u32) -> u32 {
        self.nodes_of(chain).map(|node| node.replica).max().unwrap_or(0)
    }

    /// Refuses a new chain of so many nodes if it is shorter than `min-copies`.
    pub(crate) fn check_length(&self, nodes: usize) -> Result<(), String> {
        match self.min_copies.filter(|copies| *copies as usize > nodes) {
            Some(copies) => Err(format!(
                "the cluster file has min-copies = {copies}, so a shorter chain would take no \
                 writes: give it at least {copies} nodes"
            )),
            None => Ok(()),
        }
    }

    /// Returns whether the chain that had this replica is gone. Another one with its number began
    /// with newer replicas.
    pub(crate) fn has_removed_chain(&self, chain: u32, replica: u32) -> bool {
        let mut nodes = self.nodes_of(chain).peekable();
        self.has_forgotten_replica(Id::from(replica as usize))
            && (nodes.peek().is_none() || nodes.any(|node| !node.joins && node.replica > replica))
    }
}

impl ClusterFile {
    /// Adds a chain, which has no keys. Its nodes have these addresses, in the order of the chain.
    /// The first `coordinators` of them decide its views. `base` and `gap` are as for
    /// [`Cluster::newcomer`].
    ///
    /// # Errors
    /// When the result is invalid, or the chain is shorter than `min-copies`.
    pub fn with_chain(
        &self,
        addresses: Vec<Addresses>,
        coordinators: usize,
        (base, gap): (&Path, u32),
    ) -> Result<Self, String> {
        let mut cluster = self.cluster().clone();
        let mut text = self.text().to_string();
        if cluster.protocol == Protocol::Ring {
            return Err("a ring has no chains: `chainring join` adds a node to it".to_string());
        }
        cluster.check_length(addresses.len())?;
        let chain = cluster.chains().count() as u32 + 1;
        for (place, addresses) in addresses.into_iter().enumerate() {
            let mut node = cluster.unused_node(chain, base, if place == 0 { gap } else { 0 })?;
            let after_doors = node.door.iter().max().map(|last| last + 1);
            (node.joins, node.coordinator) = (false, after_doors.filter(|_| place < coordinators));
            text = NodeTable::new(&node, addresses).appended_to(&text);
            cluster.nodes.push(node);
        }
        self.with_text(text).map_err(said)
    }

    /// Removes the last chain, which has to be an added one.
    ///
    /// # Errors
    /// When there is no such chain.
    pub fn without_chain(&self, chain: u32) -> Result<Self, String> {
        let cluster = self.cluster();
        let last = cluster.chains().count() as u32;
        if !(1..=last).contains(&chain) {
            return Err(format!("there is no chain {chain}; the cluster has {last}"));
        }
        if chain <= cluster.first_chains() {
            return Err(format!(
                "the cluster was created with chain {chain}, so it cannot be removed; `chainring \
                 chains move` can empty it"
            ));
        }
        if chain < last {
            return Err(format!("only the last chain can be removed, which is chain {last}"));
        }
        let ids = Vec::from_iter(cluster.nodes_of(chain).map(|node| node.id));
        let GivenOut { node, actor } = cluster.highest();
        self.edit(|document| {
            document.set_highest_ids(node, actor);
            document.forget_default_copies(chain);
            document.remove_nodes(&ids)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::Members;
    use std::collections::BTreeSet;
    use std::net::SocketAddr;

    const ONE: &str = "cluster = 1\nprotocol = 'chain'\n[[node]]\nid = 1\nudp = '127.0.0.1:7001'\n\
        resp = '127.0.0.1:8001'\nreplica = 0\ngateway = 1\ndoor = 2\ncoordinator = 3\n";

    fn grown(text: &str, ports: [u16; 3]) -> String {
        let at = |port: u16| format!("127.0.0.1:{port}").parse().unwrap();
        let addresses = ports.map(|port| Addresses::new(at(port), at(port + 1000)));
        Cluster::add_chain(text, addresses.into(), 3, (Path::new("/nowhere"), 5)).unwrap()
    }

    fn joined(text: &str, chain: u32, port: u16) -> String {
        let at = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let cluster = Cluster::parse(text).unwrap();
        let node = cluster.newcomer(Some(chain), at(port), at(port + 1000), Path::new("/none"), 99);
        Cluster::append(text, &node.unwrap()).unwrap().1
    }

    #[test]
    fn a_chain_is_added_and_removed_without_a_change_of_the_other_nodes() {
        let text = grown(ONE, [7002, 7003, 7004]);
        let (before, after) = (Cluster::parse(ONE).unwrap(), Cluster::parse(&text).unwrap());
        assert_eq!((after.first_chains(), after.coordinators(2).len()), (1, 3));
        assert_eq!(before.changes(&after).unwrap().added, after.nodes[1..]);
        let actors = Vec::from_iter(after.nodes.iter().flat_map(|node| after.actors_of(node)));
        assert_eq!((actors.len(), BTreeSet::from_iter(&actors).len()), (28, 28));
        assert!(Cluster::remove_chain(&text, 1).unwrap_err().contains("was created with"));
        let last = Cluster::parse(&Cluster::remove_chain(&text, 2).unwrap()).unwrap();
        assert_eq!((after.changes(&last).unwrap().forgotten.len(), last.nodes), (3, before.nodes));
    }

    #[test]
    fn chains_keep_their_different_defaults_of_copies_until_they_are_removed() {
        let file = ClusterFile::parse(grown(ONE, [7002, 7003, 7004])).unwrap();
        let file = file.without_node(4).unwrap();
        assert!(file.text().contains("default-min-copies = [1, 2]"), "{}", file.text());
        let file = file.without_node(3).unwrap();
        assert_eq!([1, 2].map(|chain| file.copies(chain)), [1, 2]);
        let rendered = file.cluster().to_text_with(file.tuning());
        assert_eq!(ClusterFile::parse(rendered).unwrap().copies(2), 2);
        assert_eq!(file.without_chain(2).unwrap().tuning().default_copies, [1]);
        let refused = Cluster::parse(&file.text().replace("[1, 2]", "[1, 0]")).unwrap_err();
        assert!(refused.to_string().contains("lists 1 or 2 for each chain"), "{refused}");
    }

    #[test]
    fn a_chain_that_is_shorter_than_min_copies_is_refused() {
        let add = |copies: u32| {
            let [udp, resp] = ["127.0.0.1:1", "127.0.0.1:2"].map(|it| it.parse().unwrap());
            let text = format!("min-copies = {copies}\n{ONE}[highest-ids]\nnode = 2\nactor = 9\n");
            Cluster::add_chain(
                &text,
                vec![Addresses::new(udp, resp)],
                1,
                (Path::new("/nowhere"), 5),
            )
        };
        assert!(add(1).is_ok());
        assert!(add(2).unwrap_err().contains("give it at least 2 nodes"));
    }

    #[test]
    fn an_old_file_learns_of_a_chain_that_has_lost_a_first_member() {
        let old = &format!("min-copies = 1\n{ONE}");
        let text = grown(old, [7002, 7003, 7004]);
        let newest = Cluster::forget(&text, 4).unwrap();
        let mut members = Members::of_file(&newest).unwrap();
        members.forget(Cluster::parse(&text).unwrap().node(4).unwrap());
        let learned = Cluster::parse(&members.apply(old).unwrap()).unwrap();
        assert_eq!(learned.nodes, Cluster::parse(&newest).unwrap().nodes);
    }

    #[test]
    fn an_old_file_learns_the_default_of_copies_with_which_a_chain_began() {
        let text = grown(ONE, [7002, 7003, 7004]);
        let nodes = Cluster::parse(&text).unwrap().nodes;
        for forgotten in [&[2][..], &[4], &[2, 3, 4]] {
            let mut members = Members::of_file(&joined(&text, 2, 7005)).unwrap();
            forgotten.iter().for_each(|id| members.forget(&nodes[id - 1]));
            let newest = members.apply(&text).unwrap();
            let mut received = Members::of_file(&newest).unwrap();
            received.merge(&Members::parse(&members.to_text()).unwrap());
            let learned = ClusterFile::parse(received.apply(ONE).unwrap()).unwrap();
            assert_eq!([1, 2].map(|chain| learned.copies(chain)), [1, 2], "{forgotten:?}");
        }
    }

    #[test]
    fn a_short_chain_does_not_inherit_the_default_of_a_removed_one() {
        let first = grown(ONE, [7002, 7003, 7004]);
        let [udp, resp] = ["127.0.0.1:1", "127.0.0.1:2"].map(|it| it.parse().unwrap());
        let second = Cluster::remove_chain(&first, 2).unwrap();
        let at = (Path::new("/nowhere"), 5);
        let second = Cluster::add_chain(&second, vec![Addresses::new(udp, resp)], 1, at).unwrap();
        let mut members = Members::of_file(&first).unwrap();
        Cluster::parse(&first).unwrap().nodes_of(2).for_each(|node| members.forget(node));
        members.merge(&Members::of_file(&second).unwrap());
        members.merge(&Members::of_file(&first).unwrap());
        for old in [ONE, &first] {
            assert_eq!(ClusterFile::parse(members.apply(old).unwrap()).unwrap().copies(2), 1);
        }
    }

    #[test]
    fn a_chain_keeps_its_first_view_when_an_older_node_is_forgotten() {
        // Chain 1 has nodes 1, 2 and 9. Chain 2 has 3, 4 and 5, and chain 3 has 6, 7 and 8.
        let text = grown(&grown(&joined(ONE, 1, 7002), [7003, 7004, 7005]), [7006, 7007, 7008]);
        let text = joined(&text, 1, 7009);
        let epochs = |text: &str, forgotten: &[u32]| {
            let forget = |text: String, id: &u32| Cluster::forget(&text, *id).unwrap();
            let cluster = Cluster::parse(&forgotten.iter().fold(text.into(), forget)).unwrap();
            [1, 2, 3].map(|chain| cluster.starting_view(chain).epoch)
        };
        for (forgotten, expected) in [
            (&[1][..], [0, 1, 1]),
            (&[2, 1], [0, 1, 1]),
            (&[3], [0, 0, 1]),
            (&[5, 4], [0, 0, 1]),
            (&[6], [0, 0, 0]),
            (&[8], [0, 0, 0]),
        ] {
            assert_eq!(epochs(&text, forgotten), expected, "{forgotten:?}");
        }
        // Other commands may forget nodes 4 and 5 at the same time, and leave only node 10.
        assert_eq!(epochs(&joined(&text, 2, 7010), &[3]), [0, 0, 0]);
    }

    #[test]
    fn a_file_with_other_nodes_than_the_list_is_advised_to_keep_a_chain_that_serves() {
        let first = grown(ONE, [7002, 7003, 7004]);
        let second = grown(&Cluster::remove_chain(&first, 2).unwrap(), [7005, 7006, 7007]);
        let mut members = Members::of_file(&grown(&second, [7008, 7009, 7010])).unwrap();
        Cluster::parse(&first).unwrap().nodes_of(2).for_each(|node| members.forget(node));
        let stray = (7012..7015).fold(first, |text, port| joined(&text, 1, port));
        let mut merged = Members::of_file(&stray).unwrap();
        merged.merge(&members);
        for list in [members, merged] {
            let refusal = list.apply(&stray).unwrap_err();
            assert!(refusal.contains("If chain 3 has ever served, use the file of"), "{refusal}");
        }
    }

    #[test]
    fn a_node_with_the_number_of_another_makes_no_list_forget_a_chain() {
        let three = grown(&grown(ONE, [7002, 7003, 7004]), [7005, 7006, 7007]);
        let stray = (7012..7015).fold(ONE.to_string(), |text, port| joined(&text, 1, port));
        let mut merged = Members::of_file(&stray).unwrap();
        merged.merge(&Members::of_file(&three).unwrap());
        let nodes = Cluster::parse(&three).unwrap().nodes;
        assert!(!nodes.iter().any(|node| merged.has_forgotten(node)));
    }

    #[test]
    fn an_old_file_learns_of_a_chain_that_was_added_removed_and_added_again() {
        let first = grown(ONE, [7002, 7003, 7004]);
        let second = grown(&Cluster::remove_chain(&first, 2).unwrap(), [7002, 7003, 7005]);
        let mut members = Members::of_file(&second).unwrap();
        Cluster::parse(&first).unwrap().nodes_of(2).for_each(|node| members.forget(node));
        let expected = Cluster::parse(&second).unwrap();
        assert_eq!(expected.starting_view(2).epoch, 1);
        for old in [ONE, &first] {
            assert_eq!(Cluster::parse(&members.apply(old).unwrap()).unwrap(), expected);
        }
    }
}
