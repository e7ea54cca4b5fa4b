//! Tests encrypted transports against forged, damaged and replayed datagrams.

#![expect(clippy::disallowed_methods, reason = "a test bounds what it sends")]

use std::net::{SocketAddr, UdpSocket};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use chainring_runtime::driver::{Outbox, Routes};
use chainring_runtime::transport::{
    AddressBook, Endpoint, Key, PeerErrorKind, Transport, TransportConfig, TransportCounters,
    TransportError, UdpOutbox,
};
use stateright::actor::Id;

/// A message number and padding.
type Msg = (u64, Vec<u8>);

const TIMEOUT: Duration = Duration::from_secs(30);
const HEADER: usize = 42;

fn loopback() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], 0))
}

fn key(byte: u8) -> Key {
    Key::from_bytes([byte; 32])
}

fn config(keys: &[Key]) -> TransportConfig {
    let greeting = b"hello".to_vec();
    TransportConfig { cluster: 0xC1A5, keys: keys.to_vec(), greeting, ..TransportConfig::default() }
}

/// A transport with one listener.
struct Node {
    id: Id,
    transport: Transport,
    post: UdpOutbox<Msg>,
    arrived: Receiver<u64>,
}

impl Node {
    /// Starts a node at `at`, and adds it to `book`.
    fn start(id: usize, at: SocketAddr, keys: &[Key], book: &AddressBook) -> Self {
        let endpoint = Endpoint::bind(at, config(keys)).unwrap();
        let (tell, arrived): (Sender<u64>, _) = channel();
        let tell = Mutex::new(tell);
        let id = Id::from(id);
        book.insert(id, endpoint.address());
        let routes = Routes::new().listener(id, move |_, _, (number, _): Msg| {
            // The receiver is gone if the test has ended.
            let _ = tell.lock().unwrap().send(number);
        });
        let transport = endpoint.start(book.clone(), Arc::new(routes)).unwrap();
        let post = transport.post();
        Self { id, transport, post, arrived }
    }

    fn send(&mut self, to: Id, number: u64, length: usize) {
        self.post.send(self.id, to, (number, vec![7; length]));
        self.post.flush();
    }

    /// Sends message 0 until it arrives, which needs a completed handshake.
    fn until_heard(&mut self, by: &Node) {
        let start = Instant::now();
        loop {
            self.send(by.id, 0, 10);
            match by.arrived.recv_timeout(Duration::from_millis(20)) {
                Ok(0) => return,
                Ok(other) => panic!("{other} arrived"),
                Err(_) => assert!(start.elapsed() < TIMEOUT, "{:?}", by.transport.counters()),
            }
        }
    }

    /// Returns the next message's number, skipping leftover copies of message 0 from `until_heard`.
    fn next(&self) -> u64 {
        loop {
            match self.arrived.recv_timeout(TIMEOUT).expect("nothing came") {
                0 => {}
                number => return number,
            }
        }
    }

    /// Waits until `count` datagrams were rejected, for any reason.
    fn until_refused(&self, count: u64) {
        let start = Instant::now();
        while refused(&self.transport.counters()) < count {
            assert!(start.elapsed() < TIMEOUT, "{count}: {:?}", self.transport.counters());
            std::thread::sleep(Duration::from_millis(1));
        }
    }
}

fn refused(counters: &TransportCounters) -> u64 {
    let TransportCounters { foreign, other_cluster, other_key, forged, .. } = counters;
    foreign + other_cluster + other_key + forged + counters.of_no_link + counters.damaged
}

/// Two nodes connected by a recording relay. Node `n` sees `sockets[n]` as its peer.
struct Tapped {
    nodes: [Node; 2],
    books: [AddressBook; 2],
    sockets: [UdpSocket; 2],
    recorded: Vec<(usize, Vec<u8>)>,
}

impl Tapped {
    fn start() -> Self {
        let sockets = [(); 2].map(|()| UdpSocket::bind(loopback()).unwrap());
        let books = [0, 1].map(|node: usize| {
            let other = sockets[node].local_addr().unwrap();
            [(Id::from(1 - node), other)].into_iter().collect::<AddressBook>()
        });
        for socket in &sockets {
            socket.set_read_timeout(Some(Duration::from_millis(1))).unwrap();
        }
        let nodes = [0, 1].map(|node| Node::start(node, loopback(), &[key(1)], &books[node]));
        Self { nodes, books, sockets, recorded: Vec::new() }
    }

    /// Sends a datagram to a node from its peer's apparent address.
    fn hit(&self, node: usize, datagram: &[u8]) {
        let to = self.nodes[node].transport.address();
        self.sockets[node].send_to(datagram, to).unwrap();
    }

    /// Forwards and records the pending datagrams.
    fn pass(&mut self) {
        let mut buffer = [0; 1 << 16];
        for from in 0..2 {
            while let Ok(length) = self.sockets[from].recv(&mut buffer) {
                self.hit(1 - from, &buffer[..length]);
                self.recorded.push((1 - from, buffer[..length].to_vec()));
            }
        }
    }

    /// Sends a small message and a fragmented message in both directions, until all four have
    /// arrived.
    fn talk(&mut self) {
        let start = Instant::now();
        let mut arrived = [false; 4];
        while arrived != [true; 4] {
            assert!(start.elapsed() < TIMEOUT, "{arrived:?}");
            for node in 0..2 {
                let to = self.nodes[1 - node].id;
                self.nodes[node].send(to, 1, 10);
                self.nodes[node].send(to, 2, 3000);
            }
            self.pass();
            for (node, Node { arrived: deliveries, .. }) in self.nodes.iter().enumerate() {
                deliveries
                    .try_iter()
                    .for_each(|number| arrived[2 * node + number as usize - 1] = true);
            }
        }
        // Let retransmissions and acknowledgements finish.
        (0..50).for_each(|_| self.pass());
        // Send each node an empty datagram as a marker. Datagrams are processed in order, so once
        // the marker is rejected, all earlier datagrams have been handled.
        for (node, it) in self.nodes.iter().enumerate() {
            let count = refused(&it.transport.counters());
            self.hit(node, b"");
            it.until_refused(count + 1);
        }
        self.nodes.iter().for_each(|node| node.arrived.try_iter().for_each(drop));
    }

    /// Exchanges traffic until node 1 was sent every kind of datagram. Greetings and handshakes
    /// recur every few seconds.
    fn with_every_kind() -> Self {
        let start = Instant::now();
        let mut tapped = Self::start();
        while tapped.samples(1).len() < 5 {
            assert!(start.elapsed() < TIMEOUT, "a kind is never sent: {:?}", tapped.kinds());
            tapped.talk();
        }
        tapped
    }

    /// Returns the kinds of the datagrams recorded for node 1.
    fn kinds(&self) -> Vec<u8> {
        self.samples(1).iter().map(|datagram| datagram[5]).collect()
    }

    /// Returns one recorded datagram of each kind for a node.
    fn samples(&self, node: usize) -> Vec<Vec<u8>> {
        let of = |kind: u8| {
            let mut recorded = self.recorded.iter().rev();
            let sample = recorded.find(|(to, datagram)| *to == node && datagram[5] == kind);
            sample.map(|(_, datagram)| datagram.clone())
        };
        (1..=5).filter_map(of).collect()
    }
}

/// A pending handshake shortens the receiver's polling interval.
#[test]
fn a_receiver_may_be_left_alone_while_no_peer_is_to_be_called() {
    let peer = UdpSocket::bind(loopback()).unwrap();
    let attached = |keys: &[Key]| {
        let began = Instant::now();
        let book = AddressBook::new();
        book.insert(Id::from(1), peer.local_addr().unwrap());
        let endpoint = Endpoint::bind(loopback(), config(keys)).unwrap();
        let (_transport, receiver) = endpoint.attach::<Msg>(book, Arc::new(Routes::new()));
        (receiver.patience(), began.elapsed())
    };
    let (patience, passed) = attached(&[]);
    assert!(patience + passed >= Duration::from_millis(250), "{patience:?} after {passed:?}");
    let (patience, passed) = attached(&[key(1)]);
    assert!(patience <= Duration::from_millis(50) + passed, "{patience:?} after {passed:?}");
}

#[test]
fn a_datagram_opens_as_it_was_sealed_or_not_at_all() {
    let tapped = Tapped::with_every_kind();
    let samples = tapped.samples(1);
    let victim = &tapped.nodes[1];
    let mut expected = refused(&victim.transport.counters());
    for sample in &samples {
        let bits = sample.len() * 8;
        // Flip every bit of the header, and some of the body.
        for bit in (0..bits).filter(|bit| *bit < HEADER * 8 || bit % 61 == 0) {
            let mut changed = sample.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            tapped.hit(1, &changed);
            expected += 1;
            if bit % 64 == 0 {
                victim.until_refused(expected);
            }
        }
        tapped.hit(1, &sample[..sample.len() - 1]);
        tapped.hit(1, &[&sample[..], &[0]].concat());
        expected += 2;
        victim.until_refused(expected);
    }
    assert!(victim.arrived.try_recv().is_err(), "one that was changed was taken");
    let TransportCounters { forged, damaged, .. } = victim.transport.counters();
    assert!(forged > 500, "{forged}");
    // Only datagrams with an unknown kind byte, and handshakes of the wrong length, are counted as
    // `damaged`.
    assert!(damaged < 60, "{damaged}");
    // An unmodified replayed datagram is accepted, because the protocols are model-checked on a
    // network that duplicates messages.
    tapped.hit(1, &samples[0]);
    victim.next();
}

#[test]
fn a_datagram_is_good_for_its_receiver_alone_and_for_one_life_of_it() {
    let mut tapped = Tapped::start();
    tapped.talk();
    let recorded = tapped.recorded.clone();
    let before = [0, 1].map(|node: usize| refused(&tapped.nodes[node].transport.counters()));
    // Reflect each datagram back to its sender.
    for (to, datagram) in recorded.iter().filter(|(_, datagram)| datagram[5] != 5) {
        tapped.hit(1 - to, datagram);
    }
    let count = |node| recorded.iter().filter(|(to, d)| *to != node && d[5] != 5).count() as u64;
    (0..2).for_each(|node| tapped.nodes[node].until_refused(before[node] + count(node)));
    assert!(tapped.nodes.iter().all(|node| node.arrived.try_recv().is_err()));

    // Restart the receiver at the same address.
    let at = tapped.nodes[1].transport.address();
    let spare = Node::start(9, loopback(), &[key(1)], &AddressBook::new());
    drop(std::mem::replace(&mut tapped.nodes[1], spare));
    tapped.nodes[1] = Node::start(1, at, &[key(1)], &tapped.books[1]);
    let replay = |tapped: &Tapped| {
        let for_it = recorded.iter().filter(|(to, _)| *to == 1);
        for_it.for_each(|(_, datagram)| tapped.hit(1, datagram));
    };
    replay(&tapped);
    let sealed = recorded.iter().filter(|(to, datagram)| *to == 1 && datagram[5] != 5).count();
    tapped.nodes[1].until_refused(sealed as u64);
    assert!(tapped.nodes[1].arrived.try_recv().is_err());
    assert!(tapped.nodes[1].transport.troubles().is_empty(), "it was new: no wonder");

    // Replayed handshakes must not prevent a new session.
    tapped.talk();
    replay(&tapped);
    tapped.talk();
}

/// The forger uses a stopped node's address, with no key or with another cluster's key.
#[test]
fn a_forger_at_the_address_of_a_node_is_not_that_node() {
    let book = AddressBook::new();
    let victim = Node::start(1, loopback(), &[key(1)], &book);
    for keys in [&[][..], &[key(2)]] {
        let before = refused(&victim.transport.counters());
        let mut forger = Node::start(0, loopback(), keys, &book);
        let mut sent = 0;
        while refused(&victim.transport.counters()) < before + 3 {
            forger.send(victim.id, 1, 10);
            forger.send(victim.id, 2, 3000);
            std::thread::sleep(Duration::from_millis(1));
            sent += 1;
            assert!(sent < 30_000, "{:?}", victim.transport.counters());
        }
        assert!(victim.arrived.try_recv().is_err() && victim.transport.greetings().is_empty());
        let counters = victim.transport.counters();
        assert_eq!(counters.other_key, refused(&counters));
        assert!(forger.arrived.try_recv().is_err());
        let troubles = victim.transport.troubles();
        assert!(troubles.iter().all(|it| it.trouble == PeerErrorKind::OtherKey), "{troubles:?}");
    }
    let mut honest = Node::start(0, loopback(), &[key(1)], &book);
    honest.until_heard(&victim);
}

#[test]
fn keys_are_renewed_without_losing_a_datagram() {
    let book = AddressBook::new();
    let mut nodes = [0, 1].map(|id| Node::start(id, loopback(), &[key(1)], &book));
    let [one, other] = &mut nodes;
    one.until_heard(other);
    other.until_heard(one);
    let (old, new) = (key(1), key(2));
    let both = [new.clone(), old.clone()];
    let mut number = 0;
    for (node, keys) in [(0, &both[..]), (1, &both), (0, &both[..1]), (1, &both[..1])] {
        nodes[node].transport.renew(keys);
        // Keep sending long enough for handshakes with the new key to complete. The time is split
        // into short intervals, so that a single scheduling stall cannot consume all of it.
        for _ in 0..30 {
            let start = Instant::now();
            while start.elapsed() < Duration::from_millis(10) {
                for from in 0..2 {
                    number += 1;
                    let to = nodes[1 - from].id;
                    nodes[from].send(to, number, 100);
                    assert_eq!(nodes[1 - from].next(), number);
                }
            }
        }
        let names: Vec<_> = keys.iter().map(Key::name).collect();
        assert_eq!(nodes[node].transport.keys(), names);
        for node in &nodes {
            assert_eq!(node.transport.troubles(), [], "one node after the other learns of a key");
        }
    }
    println!("{number} messages");
    // A node with only the old key is now rejected.
    let mut late = Node::start(2, loopback(), &[old], &book);
    late.send(nodes[0].id, 1, 10);
    nodes[0].until_refused(1);
    assert!(nodes[0].arrived.try_recv().is_err());
}

#[test]
fn links_without_a_seal_stay_on_the_machine() {
    let anywhere = SocketAddr::from(([0, 0, 0, 0], 0));
    let refused = Endpoint::bind(anywhere, config(&[])).err();
    assert!(matches!(refused, Some(TransportError::Unsealed { .. })), "{refused:?}");
    assert!(Endpoint::bind(anywhere, config(&[key(1)])).is_ok());
}
