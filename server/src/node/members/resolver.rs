//! Resolves peers' host names at startup, and again periodically while a peer is unresponsive.
//!
//! Each lookup runs on its own thread, so slow DNS blocks neither the node nor other lookups. A
//! responsive peer keeps its address even if its DNS record changes.
//!
//! A peer is unresponsive after two seconds of silence. A name without an address is a warning in
//! `status`. If a name has several addresses, its node listens on the lowest and prefers IPv4, and
//! the others try them in turn. A `udp-listen` of `[::]` does not cover IPv4.

use super::Membership;
use crate::address::Address;
use crate::config::{Cluster, NodeConfig, Tuning};
use crate::tasks::spawn_blocking;
use chainring_runtime::transport::Transport;
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

/// Interval between DNS lookups for an unresponsive peer.
const INTERVAL: Duration = Duration::from_secs(1);

/// Keeps the resolved addresses of peers up to date, until the node stops.
pub(super) async fn run(members: Arc<Membership>, transport: Arc<OnceLock<Transport>>) {
    let Some(transport) = transport.get() else { return };
    let mut timer = interval(INTERVAL);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let (mut lookups, mut in_flight) = (JoinSet::new(), BTreeSet::new());
    loop {
        tokio::select! {
            _ = timer.tick() => {}
            () = members.renamed.notified() => {}
            Some(Ok((name, found))) = lookups.join_next() => {
                in_flight.remove(&name);
                members.found(name, found, &transport.silent());
                continue;
            }
        }
        for name in members.doubtful(&transport.silent()) {
            if in_flight.insert(name.clone()) {
                lookups.spawn_blocking(move || {
                    let found = name.resolve();
                    (name, found)
                });
            }
        }
    }
}

/// Fails if no node's host name resolves to the IP version of `udp-listen`, since this node could
/// then hear from no peer. The check passes if a name does not resolve within a second.
pub(super) async fn check_ip_version(
    cluster: &Cluster,
    tuning: &Tuning,
    own: &NodeConfig,
) -> Result<(), String> {
    let addresses = tuning.addresses(own);
    let is_named = addresses.udp.socket().is_none() && cluster.nodes.len() > 1;
    let Some(listen) = addresses.udp_listen.filter(|_| is_named) else { return Ok(()) };
    let names: Vec<_> = cluster.nodes.iter().map(|node| tuning.addresses(node).udp).collect();
    let lacks_version = move |name: &Address| {
        name.resolve().is_ok_and(|all| choose(&all, listen, None, &[]).is_none())
    };
    let lookup = spawn_blocking(move || names.iter().all(lacks_version));
    if !matches!(timeout(INTERVAL, lookup).await, Ok(Ok(true))) {
        return Ok(());
    }
    let (version, any) = if listen.is_ipv4() { ("IPv6", "[::]") } else { ("IPv4", "0.0.0.0") };
    Err(format!(
        "udp-listen is {listen}, but the nodes' names have only {version} addresses: listen on \
         {any} instead, in `udp-listen` and `resp-listen`"
    ))
}

impl Membership {
    /// Returns the host names that need a lookup: those that are unresolved, or whose address is
    /// unresponsive or shared with another node. Responses from a shared address may come from the
    /// wrong node.
    fn doubtful(&self, silent: &[SocketAddr]) -> Vec<Address> {
        let (mut state, cluster) = (self.lock(), self.cluster());
        let others = cluster.nodes.iter().filter(|node| node.id != self.own.id);
        let written = others.filter_map(|node| Some(state.known.addresses(node.id)?.udp.clone()));
        let mut names: Vec<_> = written.filter(|udp| udp.socket().is_none()).collect();
        state.resolved.retain(|name, _| names.contains(name));
        let is_shared = |at| cluster.nodes.iter().filter(|node| node.udp == at).count() > 1;
        names.retain(|name| match state.resolved.get(name) {
            Some(Ok(at)) => silent.contains(at) || is_shared(*at),
            Some(Err(_)) | None => true,
        });
        names
    }

    /// Records the result of a DNS lookup. A name that no longer resolves keeps its last address.
    fn found(&self, name: Address, found: io::Result<Vec<SocketAddr>>, silent: &[SocketAddr]) {
        let mut state = self.lock();
        let before = state.resolved.get(&name).cloned();
        let last = before.clone().and_then(Result::ok);
        let chosen = found.map_err(|error| error.to_string()).and_then(|all| {
            let chosen = choose(&all, self.own.udp, last, silent);
            chosen.ok_or_else(|| format!("{name} has no address of this node's IP version"))
        });
        if before.as_ref() == Some(&chosen) || last.is_some() && chosen.is_err() {
            return;
        }
        match &chosen {
            Ok(address) => info!(%name, %address, "resolved the name of a node"),
            Err(why) => warn!("{why}; this node keeps trying"),
        }
        state.resolved.insert(name, chosen);
        self.enter(&state, self.cluster());
    }
}

/// Chooses one of a host's sorted addresses that has the same IP version as `own`. Keeps `last` if
/// it responds, and otherwise rotates to the next address.
fn choose(
    all: &[SocketAddr],
    own: SocketAddr,
    last: Option<SocketAddr>,
    silent: &[SocketAddr],
) -> Option<SocketAddr> {
    let usable = || all.iter().copied().filter(|address| address.is_ipv4() == own.is_ipv4());
    let stays = last.filter(|last| all.contains(last) && !silent.contains(last));
    stays.or_else(|| usable().find(|address| Some(*address) > last)).or_else(|| usable().next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_addresses_of_a_name_take_turns_until_one_answers() {
        let all = ["10.0.0.1:7", "10.0.0.2:7", "[fd00::1]:7"].map(|it| it.parse().unwrap());
        let [first, second, six]: [SocketAddr; 3] = all;
        assert_eq!(choose(&all, first, None, &[]), Some(first));
        assert_eq!(choose(&all, first, Some(first), &[first]), Some(second));
        assert_eq!(choose(&all, first, Some(second), &[second]), Some(first));
        assert_eq!(choose(&all, first, Some(second), &[]), Some(second));
        assert_eq!(choose(&all[..1], first, Some(second), &[]), Some(first));
        assert_eq!(choose(&all, six, None, &[]), Some(six));
        assert_eq!(choose(&all[..2], six, None, &[]), None);
    }
}
