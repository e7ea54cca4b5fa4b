//! Diagnoses a node's links: peers whose datagrams are dropped, and peers whose settings differ.
//!
//! The results appear in the log, `INFO` and `CHAINRING STATUS`. They change no behaviour.

use crate::config::Settings;
use crate::node::context::{Context, Operate};
use crate::status::{DifferenceStatus, LinkStatus};
use chainring_commands::internal::cold;
use chainring_model::coordinator::View as _;
use chainring_runtime::codec;
use chainring_runtime::transport::{Transport, Trouble, Troubled};
use stateright::actor::Id;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Minimum time before the same warning about a peer is logged again.
const REPEAT_INTERVAL: Duration = Duration::from_secs(600);

/// Number of checks that must find a member missing from the cluster file before a warning. An
/// updated file is read within a second; a member that this node cannot hear is removed after about
/// three.
const CHECKS_BEFORE_WARNING: u32 = 2;

/// Maximum number of characters shown of a peer's setting.
const LONGEST_VALUE: usize = 64;

/// Encodes the handshake greeting that a node sends its peers.
pub(crate) fn greeting(settings: &Settings) -> Vec<u8> {
    // Encoding a map of short strings cannot fail.
    codec::encode(settings).unwrap_or_default()
}

/// Returns the settings in a peer's greeting that differ from `here`. Ignores unknown settings and
/// malformed greetings.
fn differences(node: u32, here: &Settings, greeting: &[u8]) -> Vec<DifferenceStatus> {
    let Ok((mut there, _)) = codec::decode_message::<Settings>(greeting) else {
        return Vec::new();
    };
    let differing = here.iter().filter_map(|(setting, here)| {
        let there = there.remove(setting).filter(|there| there != here)?;
        let there = there.chars().take(LONGEST_VALUE).flat_map(char::escape_debug).collect();
        let (setting, here) = (setting.clone(), here.clone());
        Some(DifferenceStatus { node, setting, here, there })
    });
    differing.collect()
}

/// Returns the advice to an operator for a kind of link trouble.
fn remedy(of: Trouble) -> &'static str {
    match of {
        Trouble::Foreign => {
            "another program sends to this port: stop it, or give the node another port"
        }
        Trouble::OtherVersion | Trouble::Undecodable => {
            "it runs another version: run the same version on all nodes"
        }
        Trouble::OtherCluster => {
            "its cluster file has a different `cluster`, `lease` or `grant` in [timeouts], or \
             `tokens`, `replicas` or `recent` in [ring], or its stores were created with another \
             `hash-tags`: give all nodes the same file"
        }
        Trouble::Damaged => {
            "the network corrupts them, or another program sends them: check the network path"
        }
        Trouble::OtherKey => {
            "it has a different `cluster.key`, or its cluster file sets `encrypted = false`: give \
             all nodes the same key file. If no node sends from that address, they are forged"
        }
        Trouble::Forged => {
            "they are corrupted, modified or forged on the way: check the network path"
        }
        Trouble::NoLink => {
            "a program replays old datagrams, or lacks the cluster key: check what sends from \
             that address"
        }
        Trouble::WrongSource => {
            "it does not send from the `udp` address that this node's cluster file has for it: \
             write the same addresses into all files, or use `chainring move`. A NAT between \
             nodes has to keep the source port"
        }
        Trouble::Unreachable => {
            "this machine has no route from its own `udp` address to that node's: check both in \
             the cluster file, and the network. If its own name resolves to loopback, set \
             `udp-listen`"
        }
        Trouble::Forbidden => "a firewall on this machine blocks them: allow UDP to that address",
        Trouble::TooLong => {
            "the path's MTU has shrunk: lower `mtu` in the cluster file if this lasts"
        }
        Trouble::NotTaken => {
            "the send buffers are probably full: check this machine's load and its network device"
        }
    }
}

impl<P: Operate> Context<P> {
    /// Returns the peers whose datagrams are dropped; none in a healthy cluster.
    pub fn links(&self) -> Vec<LinkStatus> {
        self.troubles().iter().map(|troubled| self.link(troubled)).collect()
    }

    fn troubles(&self) -> Vec<Troubled> {
        let mut all = self.transport.get().map(Transport::troubles).unwrap_or_default();
        all.retain(|it| it.peer.is_some() || !self.members.was_of_removed_chain(it.last));
        all
    }

    fn link(&self, troubled: &Troubled) -> LinkStatus {
        let millis = u64::try_from(troubled.ago.as_millis()).unwrap_or(u64::MAX);
        let node = troubled.peer.and_then(|peer| self.node_at(peer));
        let is_unknown = node.is_none() && troubled.trouble == Trouble::WrongSource;
        let remedy = if is_unknown {
            "if a node was added or moved there, and this goes on, check its `udp` address"
        } else {
            remedy(troubled.trouble)
        };
        LinkStatus {
            node,
            address: troubled.last.to_string(),
            sending: troubled.trouble.is_sending(),
            what: troubled.trouble.to_string(),
            remedy: remedy.to_string(),
            count: troubled.count,
            last_ms_ago: millis,
        }
    }

    /// Returns the settings whose values differ between this node and a peer.
    pub fn differences(&self) -> Vec<DifferenceStatus> {
        let greetings = self.transport.get().map(Transport::greetings).unwrap_or_default();
        let mut here = self.settings();
        here.extend(self.members.announced_settings(self.hashing));
        let reported = greetings
            .iter()
            .filter_map(|(at, greeting)| Some(differences(self.node_at(*at)?, &here, greeting)));
        let mut reported: Vec<_> = reported.flatten().filter(|it| self.matters(it)).collect();
        cold::sort_by(&mut reported, |one, other| {
            (one.node, &one.setting).cmp(&(other.node, &other.setting))
        });
        reported
    }

    /// Returns `false` for a lower `min-copies` at a node outside that chain, whose members apply
    /// their own. An old copy of the file leads to that when a chain is added.
    fn matters(&self, difference: &DifferenceStatus) -> bool {
        let DifferenceStatus { node, setting, here, there } = difference;
        let is_lower_here = here.parse::<u32>().ok() < there.parse().ok();
        let lower = if is_lower_here { self.node.id } else { *node };
        self.with_roster(|cluster| {
            let chain = cluster.chain_of_copies(setting);
            chain.is_none_or(|chain| cluster.nodes_of(chain).any(|node| node.id == lower))
        })
    }

    /// Returns this node's values of the settings that must match on all nodes. Encryption keys
    /// appear by name only.
    pub fn settings(&self) -> Settings {
        let mut settings = self.members.settings(self.hashing);
        let keys = self.transport.get().map(Transport::keys).unwrap_or_default();
        let keys = if keys.is_empty() { "none".to_string() } else { keys.join(" before ") };
        settings.insert("key".to_string(), keys);
        settings
    }

    /// Returns the members of known views that are missing from this node's cluster file.
    fn unknown_members(&self) -> BTreeSet<Id> {
        let views = self.registry.actors().into_iter();
        let views = views.filter_map(|actor| Some((actor.config.chain, actor.view()?)));
        self.with_roster(|cluster| {
            let unknown_members = views.flat_map(|(chain, view)| {
                let members = view.members().into_iter();
                members.filter(move |member| !cluster.knows(chain, *member))
            });
            unknown_members.collect()
        })
    }

    /// Returns the id of the node with this UDP address.
    pub fn node_at(&self, at: SocketAddr) -> Option<u32> {
        self.with_roster(|cluster| {
            let is_there = |udp: SocketAddr| (udp.ip(), udp.port()) == (at.ip(), at.port());
            cluster.nodes.iter().find(|node| is_there(node.udp)).map(|node| node.id)
        })
    }
}

/// The link warnings already logged, so that they are not repeated.
#[derive(Default)]
pub(crate) struct LinkWarnings {
    /// For each peer and kind of link error: the error count at the last check, and the time of the
    /// last warning.
    troubles: BTreeMap<(Option<SocketAddr>, Trouble), (u64, Option<Instant>)>,
    differences: BTreeSet<DifferenceStatus>,
    /// Members that the cluster file lacks, with the number of checks that found each.
    unknown_members: BTreeMap<Id, u32>,
}

impl LinkWarnings {
    /// Logs persistent link trouble, differing settings and members missing from the cluster file,
    /// each once. A single dropped datagram is not logged.
    pub fn check<P: Operate>(&mut self, node: &Context<P>) {
        let troubles = node.troubles();
        for troubled in self.news(&troubles) {
            let link = node.link(troubled);
            let (id, count, address) = (link.node, link.count, &link.address);
            warn!(node = id, count, address, "{link}");
        }
        let now = node.differences().into_iter().collect();
        for difference in self.differ(now) {
            let DifferenceStatus { node, setting, .. } = &difference;
            warn!(node, setting, "{difference}: use the same value in all files");
        }
        for member in self.lacking(node.unknown_members()) {
            warn!(
                actor = usize::from(member),
                "a member is missing from this node's cluster file, and cannot be heard, and no \
                 other node has told of it: copy the newest file to this machine"
            );
        }
    }

    /// Records one more check in which each of `unknown_members` was missing from the cluster file.
    /// Returns the members that have just reached the warning threshold.
    fn lacking(&mut self, unknown_members: impl IntoIterator<Item = Id>) -> Vec<Id> {
        let mut news = Vec::new();
        for member in unknown_members {
            let checks = self.unknown_members.entry(member).or_default();
            *checks = checks.saturating_add(1);
            news.extend((*checks == CHECKS_BEFORE_WARNING).then_some(member));
        }
        news
    }

    /// Returns the link errors whose count has grown since the last check, unless recently logged.
    fn news<'a>(&mut self, troubles: &'a [Troubled]) -> Vec<&'a Troubled> {
        let mut news = Vec::new();
        for troubled in troubles {
            let key = (troubled.peer, troubled.trouble);
            let before = self.troubles.get(&key).copied();
            let reported = before.and_then(|(_, reported)| reported);
            let goes_on = before.is_some_and(|(count, _)| troubled.count > count);
            let is_news =
                goes_on && reported.is_none_or(|reported| reported.elapsed() >= REPEAT_INTERVAL);
            news.extend(is_news.then_some(troubled));
            let reported = if is_news { Some(Instant::now()) } else { reported };
            self.troubles.insert(key, (troubled.count, reported));
        }
        self.troubles.retain(|key, _| troubles.iter().any(|it| (it.peer, it.trouble) == *key));
        news
    }

    /// Returns the new differences in settings, and logs those that are resolved.
    fn differ(&mut self, now: BTreeSet<DifferenceStatus>) -> Vec<DifferenceStatus> {
        for over in self.differences.difference(&now) {
            let is_other =
                now.iter().any(|it| (it.node, &it.setting) == (over.node, &over.setting));
            if !is_other {
                let DifferenceStatus { node, setting, .. } = over;
                info!(node, setting, "the cluster file of node {node} agrees on {setting} again");
            }
        }
        let news = now.difference(&self.differences).cloned().collect();
        self.differences = now;
        news
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(of: &[(&str, &str)]) -> Settings {
        of.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect()
    }

    #[test]
    fn only_known_settings_are_compared_and_nothing_is_believed() {
        let here = settings(&[("min-copies", "2"), ("lease", "250 ms"), ("grant", "300 ms")]);
        let there = settings(&[("min-copies", "1\n[31m"), ("lease", "250 ms"), ("other", "x")]);
        let found = differences(3, &here, &greeting(&there));
        assert_eq!(
            found.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["the cluster file of node 3 has min-copies = 1\\n[31m, but this node's has 2"]
        );
        assert_eq!(differences(3, &here, b"no greeting"), []);
    }

    /// A member missing from the cluster file may be removed and rejoin repeatedly, since this node
    /// drops its messages. The warning must not repeat.
    #[test]
    fn a_member_that_the_file_lacks_is_named_once() {
        let mut warnings = LinkWarnings::default();
        let mut named = |is_there: bool| warnings.lacking(is_there.then_some(Id::from(7))).len();
        let checks = [true, false, true, true, false, true];
        assert_eq!(checks.map(&mut named), [0, 0, 1, 0, 0, 0]);
    }

    #[test]
    fn what_goes_on_is_said_once() {
        let at = SocketAddr::from(([127, 0, 0, 1], 1));
        let troubled = |count| Troubled {
            peer: Some(at),
            trouble: Trouble::OtherCluster,
            count,
            last: at,
            ago: Duration::ZERO,
        };
        let mut warnings = LinkWarnings::default();
        let mut reported = |count| warnings.news(&[troubled(count)]).len();
        assert_eq!([1, 1, 2, 3, 9].map(&mut reported), [0, 0, 1, 0, 0]);
    }
}
