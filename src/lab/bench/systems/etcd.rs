//! etcd with its default guarantees: a majority syncs each write, and reads are linearizable.

use super::servers::{Program, free};
use super::streams::Streams;
use super::{Running, Speech, System};
use std::net::SocketAddr;
use std::path::Path;

/// How many members there are.
const MEMBERS: usize = 3;

/// What a member may store at most. It keeps every version of every key; its default, 2 GB, ends
/// long runs.
const QUOTA: u64 = 8 << 30;

/// Starts the members.
pub fn start(streams: Streams, dir: &Path) -> Result<System, String> {
    let program = Program::find("etcd", "etcd-server", "etcd Version: ")?;
    let addresses = free(2 * MEMBERS)?;
    let (doors, peers) = addresses.split_at(MEMBERS);
    let relays = peers.iter().map(|peer| streams.to(*peer)).collect::<Result<Vec<_>, _>>()?;
    let url = |address: &SocketAddr| format!("http://{address}");
    let name = |number: usize| format!("m{}", number + 1);
    let named = relays.iter().enumerate().map(|(at, peer)| format!("{}={}", name(at), url(peer)));
    let cluster = named.collect::<Vec<_>>().join(",");
    let arguments = doors.iter().zip(peers).enumerate().map(|(number, (door, peer))| {
        let options = [
            ("name", name(number)),
            ("data-dir", "data".to_string()),
            ("listen-client-urls", url(door)),
            ("advertise-client-urls", url(door)),
            ("listen-peer-urls", url(peer)),
            ("initial-advertise-peer-urls", url(&relays[number])),
            ("initial-cluster", cluster.clone()),
            ("quota-backend-bytes", QUOTA.to_string()),
        ];
        options.into_iter().map(|(option, value)| format!("--{option}={value}")).collect()
    });
    let servers = program.start(dir, arguments.collect())?;
    Ok(System {
        name: "etcd".to_string(),
        what: format!(
            "etcd {}, {MEMBERS} members: every write is synced by a majority; reads are linearizable",
            program.version
        ),
        is_ours: false,
        speech: Speech::Grpc,
        doors: doors.to_vec(),
        copies: MEMBERS,
        processes: Running::Others(servers, streams),
    })
}
