//! Problems between nodes: rejected datagrams, and settings that differ.

use chainring::status::{DifferenceStatus, LinkStatus, NodeStatus, RingNodeStatus};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

/// Maximum age of a link problem that is still reported.
const LATELY_MS: u64 = 60_000;

/// Maximum age of a link problem that counts as ongoing.
const GOES_ON_MS: u64 = 5_000;

/// What is wrong between the nodes of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Links {
    /// The settings that should agree but differ: by name, then by value, the nodes that have it.
    pub differences: BTreeMap<String, BTreeMap<String, BTreeSet<u32>>>,
    /// The nodes whose disks are nearly full, so that nothing can be added.
    pub full: BTreeSet<u32>,
    /// Of each node that was asked, the peers whose datagrams do not come through there.
    pub links: BTreeMap<u32, Vec<LinkStatus>>,
}

/// The parts of a node's status that this module needs, for either protocol.
pub struct Said<'a> {
    node: u32,
    settings: &'a BTreeMap<String, String>,
    links: &'a [LinkStatus],
    differences: &'a [DifferenceStatus],
    full: &'a BTreeSet<u32>,
}

impl<'a> From<&'a NodeStatus> for Said<'a> {
    fn from(status: &'a NodeStatus) -> Self {
        let NodeStatus { node, settings, links, differences, full, .. } = status;
        Said { node: *node, settings, links, differences, full }
    }
}

impl<'a> From<&'a RingNodeStatus> for Said<'a> {
    fn from(status: &'a RingNodeStatus) -> Self {
        let RingNodeStatus { node, settings, links, differences, full, .. } = status;
        Said { node: *node, settings, links, differences, full }
    }
}

impl Links {
    /// Combines the nodes' replies, including the settings that unreachable nodes sent to their
    /// peers.
    pub fn of<'a, T: Into<Said<'a>>>(answered: impl Iterator<Item = T>) -> Self {
        let answered: Vec<Said<'_>> = answered.map(T::into).collect();
        let mut found = Links::default();
        let mut say = |setting: &String, value: &String, node| {
            let values = found.differences.entry(setting.clone()).or_default();
            values.entry(value.clone()).or_default().insert(node);
        };
        for said in &answered {
            for (setting, value) in said.settings {
                say(setting, value, said.node);
            }
            for DifferenceStatus { node, setting, there, .. } in said.differences {
                if answered.iter().all(|other| other.node != *node) {
                    say(setting, there, *node);
                }
            }
        }
        // The nodes know whose value of another chain's `min-copies` has an effect.
        let mut reported = answered.iter().flat_map(|said| said.differences);
        let copies_differ = reported.any(|it| it.setting.starts_with("min-copies"));
        found.differences.retain(|setting, values| {
            values.len() > 1 && (copies_differ || !setting.starts_with("min-copies of"))
        });
        found.full = answered.iter().flat_map(|said| said.full).copied().collect();
        let troubled = answered.iter().filter(|said| !said.links.is_empty());
        found.links = troubled.map(|said| (said.node, said.links.to_vec())).collect();
        found
    }

    /// The nodes whose datagrams others refuse at present because of their wire version.
    pub fn of_other_versions(&self) -> BTreeSet<u32> {
        let links = self.links.values().flatten().filter(|link| link.last_ms_ago < GOES_ON_MS);
        // This text is the same in every version.
        let links = links.filter(|link| link.what.contains("of another version"));
        links.filter_map(|link| link.node).collect()
    }
}

impl Display for Links {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        for (setting, values) in &self.differences {
            let said = values.iter().map(|(value, nodes)| {
                let nodes: Vec<_> = nodes.iter().map(|node| format!("node {node}")).collect();
                format!("{value} at {}", nodes.join(", "))
            });
            let said = said.collect::<Vec<_>>().join("; ");
            let advice = match setting.as_str() {
                "key" => "copy the newest cluster.key to every machine",
                _ => "use the same value in all",
            };
            writeln!(f, "  the nodes' cluster files DIFFER in {setting}: {said}: {advice}")?;
        }
        for (at, links) in &self.links {
            for link in links {
                let LinkStatus { count, last_ms_ago, .. } = link;
                let when = match last_ms_ago {
                    ..LATELY_MS => "recently",
                    _ => "long ago",
                };
                writeln!(f, "  node {at} counted {count}, {when}: {link}")?;
            }
        }
        Ok(())
    }
}
