//! Tests the transport with network paths that drop long datagrams, peers that answer no probes,
//! and small socket buffers.
//!
//! One thread drives both nodes and the relay between them.

#![expect(clippy::disallowed_methods, reason = "a test bounds what it sends")]

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::mpsc::{self, channel};
use std::time::{Duration, Instant};

use chainring_runtime::driver::{Outbox, Routes};
use chainring_runtime::transport::{
    AddressBook, Endpoint, Key, Receiver, Transport, TransportConfig, UdpOutbox,
};
use stateright::actor::Id;

const TIMEOUT: Duration = Duration::from_secs(30);

struct Node {
    transport: Transport,
    receiver: Receiver<String>,
    post: UdpOutbox<String>,
    arrived: mpsc::Receiver<String>,
}

/// Two nodes that talk through a relay, unless they were created as `direct`.
struct Pair {
    nodes: [Node; 2],
    /// The relay socket that each node sends to.
    relay: [UdpSocket; 2],
    /// The simulated path MTU: the maximum datagram size that the relay forwards from each node.
    passes: [usize; 2],
    drops_probes: bool,
    /// The largest datagram forwarded so far from each node, excluding probes.
    longest: [usize; 2],
}

fn loopback() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

impl Pair {
    fn new(configs: [TransportConfig; 2], direct: bool) -> Self {
        let relay = [(); 2].map(|()| UdpSocket::bind(loopback()).unwrap());
        relay.iter().for_each(|socket| socket.set_nonblocking(true).unwrap());
        let endpoints = configs.map(|config| Endpoint::bind(loopback(), config).unwrap());
        let addresses = endpoints.each_ref().map(Endpoint::address);
        let mut places = 0..;
        let nodes = endpoints.map(|endpoint| {
            let n = places.next().unwrap();
            let peer = if direct { addresses[1 - n] } else { relay[n].local_addr().unwrap() };
            let book = [(Id::from(n), addresses[n]), (Id::from(1 - n), peer)];
            let (tell, arrived) = channel();
            let routes = Routes::new().listener(Id::from(n), move |_, _, msg| {
                tell.send(msg).unwrap();
            });
            let (transport, receiver) =
                endpoint.attach(AddressBook::from_iter(book), Arc::new(routes));
            Node { post: transport.post(), transport, receiver, arrived }
        });
        Pair { nodes, relay, passes: [usize::MAX; 2], drops_probes: false, longest: [0; 2] }
    }

    fn turn(&mut self) {
        let mut buffer = vec![0; 1 << 16];
        for n in 0..2 {
            while self.nodes[n].receiver.turn() {}
            while let Ok(length) = self.relay[n].recv(&mut buffer) {
                // On the wire, probes use the kind byte of acknowledgements (3) or greetings (4).
                let may_be_probe = matches!(buffer[5], 3 | 4);
                let is_probe = buffer[..length].get(58..66) == Some(b"CHRPROBE");
                if length <= self.passes[n] && !(self.drops_probes && is_probe) {
                    self.longest[n] = self.longest[n].max(if may_be_probe { 0 } else { length });
                    let to = self.nodes[1 - n].transport.address();
                    self.relay[1 - n].send_to(&buffer[..length], to).unwrap();
                }
            }
        }
        std::thread::sleep(Duration::from_micros(200));
    }

    fn send(&mut self, from: usize, messages: impl IntoIterator<Item = String>) {
        let post = &mut self.nodes[from].post;
        messages.into_iter().for_each(|msg| post.send(Id::from(from), Id::from(1 - from), msg));
        post.flush();
    }

    /// Sends a large message once, and waits for it.
    fn carries(&mut self, from: usize, length: usize) {
        let msg = format!("{}{}", fastrand::u64(..), "x".repeat(length));
        self.send(from, [msg.clone()]);
        let begun = Instant::now();
        while !self.nodes[1 - from].arrived.try_iter().any(|arrived| arrived == msg) {
            assert!(begun.elapsed() < TIMEOUT, "{:?}", self.nodes[from].transport.counters());
            self.turn();
        }
    }

    /// Sends large messages both ways until the datagram sizes reach `expected`.
    fn until_longest(&mut self, expected: [usize; 2]) {
        let begun = Instant::now();
        while self.longest != expected {
            assert!(begun.elapsed() < TIMEOUT, "{:?}, not {expected:?}", self.longest);
            self.longest = [0; 2];
            (0..2).for_each(|from| self.carries(from, 40_000));
        }
    }
}

fn config(mtu: usize, keys: Vec<Key>) -> TransportConfig {
    TransportConfig { mtu, keys, patience: TIMEOUT, ..TransportConfig::default() }
}

fn finds_what_passes(config: TransportConfig) {
    let mtu = config.mtu;
    let mut pair = Pair::new([config.clone(), config], false);
    // Limit one direction to IPv6's minimum MTU. The first message must arrive even before path MTU
    // discovery has finished.
    pair.passes[0] = 1232;
    pair.carries(0, 100_000);
    pair.until_longest([1232, mtu]);
    // Lower the other direction's MTU while it is using large fragments.
    pair.passes[1] = 1252;
    pair.carries(1, 100_000);
    pair.until_longest([1232, 1252]);
    for Node { transport, .. } in &pair.nodes {
        assert_eq!((transport.counters().large_given_up, transport.troubles()), (0, vec![]));
    }
}

#[test]
fn each_direction_finds_what_passes() {
    finds_what_passes(config(16_384, vec![]));
}

#[test]
fn each_direction_finds_what_passes_where_links_are_encrypted() {
    finds_what_passes(config(1400, vec![Key::from_bytes([7; 32])]));
}

#[test]
fn packed_messages_pass_a_narrow_path() {
    let mut pair = Pair::new([(); 2].map(|()| config(16_384, vec![])), false);
    pair.passes = [1232; 2];
    pair.send(0, (0..200).map(|n| format!("{n:50}")));
    let (begun, mut arrived) = (Instant::now(), 0);
    while arrived < 200 {
        assert!(begun.elapsed() < TIMEOUT, "{arrived} have arrived");
        pair.turn();
        arrived += pair.nodes[1].arrived.try_iter().count();
    }
}

#[test]
fn a_peer_that_ignores_probes_gets_datagrams_of_the_full_size() {
    let mut pair = Pair::new([(); 2].map(|()| config(9000, vec![])), false);
    pair.drops_probes = true;
    pair.until_longest([9000; 2]);
}

#[test]
fn a_burst_does_not_overflow_a_small_socket_buffer() {
    // Retry, because a thread that is descheduled for half a second looks like a dead peer.
    for mtu in [1400, 16_384] {
        assert!((0..3).any(|_| loses_nothing_of_a_burst(mtu)), "mtu {mtu}");
    }
}

fn loses_nothing_of_a_burst(mtu: usize) -> bool {
    // Only the receiver is limited to Linux's default `net.core.rmem_max`.
    let small = TransportConfig { socket_buffer: 212_992, ..config(mtu, vec![]) };
    let mut pair = Pair::new([config(mtu, vec![]), small], true);
    // Wait until the nodes have exchanged a message, a path probe and the probe's reply.
    (0..2).for_each(|from| pair.send(from, [String::new()]));
    while pair.nodes[0].transport.counters().datagrams_received < 4 {
        pair.turn();
    }
    pair.nodes[1].arrived.try_iter().for_each(drop);
    let burst: Vec<_> = (0..3000).map(|n| format!("{n:1000}")).collect();
    pair.send(0, burst.clone());
    pair.send(0, ["x".repeat(1 << 20)]);
    let (begun, mut arrived) = (Instant::now(), Vec::new());
    while arrived.len() <= burst.len() && begun.elapsed() < TIMEOUT / 6 {
        pair.turn();
        arrived.extend(pair.nodes[1].arrived.try_iter());
    }
    arrived.retain(|msg| msg.len() == 1000);
    let [sent, received] = pair.nodes.each_ref().map(|node| node.transport.counters());
    println!("mtu {mtu}: {} arrived; {sent:?}; {received:?}", arrived.len());
    arrived == burst && received.large_received == 1
}
