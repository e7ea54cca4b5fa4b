//! Validates a cluster file. Each error has a position and a remedy.

use super::names::Names;
use super::{Addresses, File, MOST_LOOPS, NodeConfig, NodeTable, Protocol};
use crate::address::Address;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::Range;
use toml::Spanned;

/// An error's byte range in the file, and its message.
type Mistake = (Range<usize>, String);

/// Validates a file of `length` bytes. Errors spell keys as in `names`.
pub(super) fn file(file: &File, length: usize, names: &Names) -> Result<(), Mistake> {
    if file.node.is_empty() {
        return Err((
            length..length,
            "there is no [[node]] table; a cluster needs at least one".into(),
        ));
    }
    let mtu = *file.mtu.get_ref();
    if !(256..=65_507).contains(&mtu) {
        return Err((file.mtu.span(), format!("mtu = {mtu} is not between 256 and 65507")));
    }
    if let Some(bytes) = &file.socket_buffer
        && !super::tuning::SOCKET_BUFFERS.contains(bytes.get_ref())
    {
        let what = format!("socket-buffer = {bytes} is not between 128 KiB and 1 GiB");
        return Err((bytes.span(), what));
    }
    if let Some(loops) = &file.loops
        && !(1..=MOST_LOOPS).contains(loops.get_ref())
    {
        let key = names.written("threads");
        return Err((loops.span(), format!("{key} = {loops} is not between 1 and {MOST_LOOPS}")));
    }
    if let Some(timeouts) = &file.timeouts
        && let Some(mistake) = timeouts.get_ref().mistake()
    {
        return Err((timeouts.span(), mistake));
    }
    if let Some(bytes) = &file.retain_bytes
        && file.protocol == Protocol::Ring
    {
        let what =
            "retain-bytes applies only to chains, and this cluster is a ring: remove the line"
                .to_string();
        return Err((bytes.span(), what));
    }
    placement(file)?;
    if let Some(sealed) = &file.sealed
        && !sealed.get_ref()
        && let Some(node) = file.node.iter().find(|node| !node.get_ref().udp.ip().is_loopback())
    {
        let (id, udp) = (node.get_ref().id, &node.get_ref().addresses.udp);
        let what = format!(
            "{} = false is allowed only on loopback addresses, and node {id} is at {udp}: traffic \
             over a network is always encrypted. Remove the line",
            names.written("encrypted")
        );
        return Err((sealed.span(), what));
    }
    if let Some(ring) = &file.ring
        && let Some(mistake) = ring.get_ref().mistake(file.protocol)
    {
        return Err((ring.span(), mistake));
    }
    if let Some(limits) = &file.limits
        && let Some(mistake) = limits.get_ref().mistake(file.protocol)
    {
        return Err((limits.span(), mistake));
    }
    if let Some(door) = &file.door
        && let Some(mistake) = door.get_ref().mistake(names)
    {
        return Err((door.span(), mistake));
    }
    if let Some(copies) = &file.min_copies {
        min_copies(*copies.get_ref(), file).map_err(|what| (copies.span(), what))?;
    }
    if let Some(defaults) = &file.default_copies
        && (file.protocol == Protocol::Ring
            || defaults.get_ref().iter().any(|it| !matches!(it, 1 | 2)))
    {
        let what = "default-min-copies lists 1 or 2 for each chain: restore what `forget` or \
                    `replace` has written, and set min-copies for another number";
        return Err((defaults.span(), what.to_string()));
    }
    let mut users = BTreeSet::new();
    for user in &file.user {
        let (span, user) = (user.span(), user.get_ref());
        user.user().map_err(|what| (span.clone(), what))?;
        if !users.insert(&user.name) {
            return Err((
                span,
                format!("user {} is defined twice: remove or rename one of them", user.name),
            ));
        }
    }
    let mut seen = Seen::default();
    for node in &file.node {
        seen.node(node.get_ref(), names).map_err(|what| (node.span(), what))?;
    }
    for node in &file.node {
        one_ring(file.protocol, node.get_ref(), names).map_err(|what| (node.span(), what))?;
    }
    chains(&file.node, file.given_out.is_some(), names)
}

/// Checks the keys that say how keys are spread over chains.
fn placement(file: &File) -> Result<(), Mistake> {
    let File { hash_tags, hash_slots, cluster_mode, .. } = file;
    let keys =
        [("hash-tags", hash_tags), ("hash-slots", hash_slots), ("cluster-mode", cluster_mode)];
    let mut given = keys.into_iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
    if let Some((name, value)) = given.next().filter(|_| file.protocol == Protocol::Ring) {
        let what =
            format!("{name} applies only to chains, and this cluster is a ring: remove the line");
        return Err((value.span(), what));
    }
    match (hash_tags, hash_slots) {
        (Some(tags), Some(slots)) if *slots.get_ref() => {
            let what = "hash-tags cannot be set together with hash-slots: remove the newer line";
            Err((tags.span(), what.to_string()))
        }
        _ => Ok(()),
    }
}

/// Checks that every chain can keep `min-copies` copies.
fn min_copies(copies: u32, file: &File) -> Result<(), String> {
    if file.protocol == Protocol::Ring {
        return Err("min-copies applies only to chains: for a ring, set `replicas` under [ring]"
            .to_string());
    }
    if copies == 0 {
        return Err("min-copies = 0 is not allowed: an acknowledged write needs at least 1 copy"
            .to_string());
    }
    let nodes = || file.node.iter().map(Spanned::get_ref);
    for chain in nodes().map(|node| node.chain).collect::<BTreeSet<_>>() {
        let of_chain = || nodes().filter(|node| node.chain == chain);
        let grows = of_chain().any(|node| node.coordinator.is_some());
        let members = of_chain().filter(|node| grows || !node.joins).count();
        // Forgotten nodes may leave fewer, until others have joined.
        if (copies as usize) > members && file.given_out.is_none() {
            return Err(format!(
                "min-copies = {copies} is more than the number of members that chain {chain} can \
                 have ({members}), so it would never accept a write"
            ));
        }
    }
    Ok(())
}

/// Refuses a node's keys that belong to the other protocol.
fn one_ring(protocol: Protocol, node: &NodeConfig, names: &Names) -> Result<(), String> {
    let NodeConfig { id, chain, .. } = node;
    match protocol {
        Protocol::Ring if *chain != 1 => {
            Err(format!("node {id} has chain = {chain}, but a ring has no chains: remove the line"))
        }
        Protocol::Chain if node.member.is_some() => Err(format!(
            "node {id} has `{}`, which applies only to rings: in a chain the coordinators detect \
             failures",
            names.written("failure-detector")
        )),
        _ => Ok(()),
    }
}

/// The values that earlier nodes of the file use, to detect duplicates.
#[derive(Default)]
struct Seen {
    ids: BTreeSet<u32>,
    actors: BTreeMap<u32, (&'static str, u32)>,
    addresses: BTreeMap<(&'static str, Address), u32>,
}

impl Seen {
    fn node(&mut self, node: &NodeTable, names: &Names) -> Result<(), String> {
        if !self.ids.insert(node.id) {
            return Err(format!(
                "an earlier node already has id = {}: give each node its own id",
                node.id
            ));
        }
        let one = [
            ("replica", Some(node.replica)),
            ("coordinator", node.coordinator),
            (names.written("failure-detector"), node.member),
        ];
        let one = one.into_iter().filter_map(|(role, actor)| Some((role, actor?)));
        let gateways = node.gateway.iter().map(|actor| ("gateway", actor));
        let doors = node.door.iter().map(|actor| (names.written("listener"), actor));
        for (role, actor) in one.chain(gateways).chain(doors) {
            if let Some((other, owner)) = self.actors.insert(actor, (role, node.id)) {
                return Err(format!(
                    "{role} = {actor} is already the {other} of node {owner}; every actor in a \
                     cluster needs its own id"
                ));
            }
        }
        self.addresses(node.id, &node.addresses)?;
        if node.joins && node.coordinator.is_some() {
            return Err(format!(
                "node {} has `joins = true`, so it cannot have a coordinator in this file, which \
                 names only the first ones: remove the line, and use `chainring coordinators`",
                node.id
            ));
        }
        Ok(())
    }

    fn addresses(&mut self, id: u32, addresses: &Addresses) -> Result<(), String> {
        let Addresses { udp, resp, udp_listen, resp_listen, .. } = addresses;
        if udp.port() == 0 || !udp.is_specified() {
            return Err(format!(
                "udp = \"{udp}\" is not an address that other nodes can send to; give the node's \
                 own address and a port. To listen on every interface, add `udp-listen`"
            ));
        }
        let is_letter = |it: char| it.is_ascii_alphanumeric() || "-_.".contains(it);
        let is_name = |zone: &String| (1..=63).contains(&zone.len()) && zone.chars().all(is_letter);
        if !addresses.zone.as_ref().is_none_or(is_name) {
            return Err(format!(
                "the zone of node {id} must have 1 to 63 letters, digits, `-`, `_` or `.`"
            ));
        }
        let is_announced = resp.socket().is_none() || resp_listen.is_some();
        let ports = [udp_listen, resp_listen].map(|listen| listen.map(|it| it.port()));
        if ports.contains(&Some(0)) || is_announced && resp.port() == 0 {
            return Err(format!("an address of node {id} has port 0, and needs a port"));
        }
        for (kind, address) in [("udp", udp), ("resp", resp)] {
            let taken = self.addresses.insert((kind, address.clone()), id);
            if let Some(owner) = taken.filter(|_| address.port() != 0) {
                let instead = instead(address, udp);
                return Err(format!(
                    "{kind} = \"{address}\" is already used by node {owner}: {instead}"
                ));
            }
        }
        Ok(())
    }
}

/// Suggests a replacement for a duplicate address. Nodes on different machines could all listen on
/// loopback or a wildcard address. But clients and peers connect to the address in the file, and
/// would reach only the node on their own machine.
fn instead(address: &Address, udp: &Address) -> String {
    let is_everywhere = |at: SocketAddr| at.ip().is_loopback() || at.ip().is_unspecified();
    if address.socket().is_some_and(is_everywhere) && !udp.socket().is_some_and(is_everywhere) {
        let own = udp.clone().with_port(address.port());
        return format!(
            "clients and other machines connect to each node at the address in this file. Write \
             its own address, as in \"{own}\""
        );
    }
    "give one of them another port".to_string()
}

/// Checks the rules that span several nodes.
fn chains(nodes: &[Spanned<NodeTable>], has_forgotten: bool, names: &Names) -> Result<(), Mistake> {
    let chains = nodes.iter().map(|node| node.get_ref().chain).max().unwrap_or(0);
    let gateways = nodes.iter().map(|node| node.get_ref().gateway.iter().count()).max();
    let first_chains = gateways.unwrap_or(1).clamp(1, chains.max(1) as usize);
    for node in nodes {
        let NodeConfig { id, chain, gateway, door, .. } = &node.get_ref().node;
        if *chain == 0 {
            let what = format!("node {id} has chain = 0; chains are numbered from 1");
            return Err((node.span(), what));
        }
        for (role, actors) in [("gateway", gateway), (names.written("listener"), door)] {
            let count = actors.iter().count();
            if count != first_chains {
                let what = format!(
                    "node {id} needs one {role} id for each chain ({first_chains}), but has \
                     {count}. A running cluster gets another chain by `chainring chains add`"
                );
                return Err((node.span(), what));
            }
        }
    }
    for chain in 1..=chains {
        let of_chain = || nodes.iter().filter(|node| node.get_ref().chain == chain);
        if has_forgotten && of_chain().next().is_some() {
            continue; // the file may lack a part of the first view
        }
        let Some(first) = of_chain().find(|node| !node.get_ref().joins) else {
            let last = nodes.last().map_or(0..0, Spanned::span);
            let what = format!(
                "chain {chain} has no initial member (a node without `joins = true`); every chain \
                 from 1 to {chains} needs one"
            );
            return Err((last, what));
        };
        let coordinators = of_chain().filter(|node| node.get_ref().coordinator.is_some()).count();
        if coordinators > 0 && coordinators.is_multiple_of(2) {
            let what = format!(
                "chain {chain} has {coordinators} coordinators, which tolerate no more failures \
                 than {} would; use an odd number",
                coordinators - 1
            );
            return Err((first.span(), what));
        }
    }
    Ok(())
}
