//! Tests two endpoints on a simulated link, in simulated time.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;

use super::records::{Budget, Reader};
use super::*;
use crate::golden::Lines;
use crate::transport::bundle::Bundle;
use crate::transport::counters::AtomicCounters;
use crate::transport::transfers::Transfers;

const MS: Duration = Duration::from_millis(1);

struct Socket {
    sent: RefCell<Vec<Vec<u8>>>,
    has_session: Cell<bool>,
    probe: Cell<Option<u64>>,
    is_half_full: Cell<bool>,
    counters: AtomicCounters,
    transfers: Transfers,
}

impl Host for Socket {
    fn send_packet(&self, _: &mut Bundle, packet: &[u8], to: SocketAddr) {
        self.send_probe(packet, to);
    }
    fn send_bundle(&self, _: &mut Bundle) {}
    fn is_writable(&self) -> bool {
        !self.is_half_full.get()
    }
    fn send_segments(&self, packets: &[u8], size: usize, to: SocketAddr) -> bool {
        packets.chunks(size).for_each(|packet| self.send_probe(packet, to));
        true
    }
    fn send_probe(&self, packet: &[u8], _: SocketAddr) {
        assert!(is_quic(packet) && !packet.starts_with(b"CHRG"));
        self.sent.borrow_mut().push(packet.to_vec());
    }
    fn has_session(&self, _: SocketAddr) -> bool {
        self.has_session.get()
    }
    fn ask_for_echo(&self, _: Id, _: SocketAddr, number: u64) {
        self.probe.set(Some(number));
    }
    fn refuse(&self, _: SocketAddr, _: Rejection) {
        add(&self.counters.of_no_link, 1);
    }
    fn counters(&self) -> &AtomicCounters {
        &self.counters
    }
    fn transfers(&self) -> &Transfers {
        &self.transfers
    }
}

struct Node {
    quic: Quic,
    socket: Socket,
    /// The first byte and the length of each delivered message.
    inbox: Vec<(u8, usize)>,
    /// The packets on their way to this node, and when that direction is free again.
    arriving: VecDeque<(Instant, Vec<u8>)>,
    free_at: Instant,
    /// The echoes on their way to it.
    echoes: VecDeque<(Instant, u64)>,
}

fn address(node: usize) -> SocketAddr {
    ([127, 0, 0, 1], 1 + node as u16).into()
}

fn keys(bytes: &[u8]) -> Vec<Key> {
    bytes.iter().map(|byte| Key::from_bytes([*byte; 32])).collect()
}

fn record(byte: u8, length: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    let message = records::begin(&mut bytes, (1.into(), 300.into()));
    bytes.extend(vec![byte; length]);
    records::end(&mut bytes, message);
    bytes
}

fn deliver(item: &Received, inbox: &mut Vec<(u8, usize)>) {
    let mut bytes = match item {
        Received::Records(bytes) => &bytes[..],
        Received::Datagram(bytes) => &bytes[1..],
        _ => return,
    };
    while !bytes.is_empty() {
        let (record, rest) = records::split(bytes).unwrap();
        let first = record.message.first().copied().unwrap_or(0);
        assert!(record.message == vec![first; record.message.len()]);
        inbox.push((first, record.message.len()));
        bytes = rest;
    }
}

impl Node {
    fn new(id: usize, key: u8, cluster: u64, now: Instant) -> Node {
        let config =
            TransportConfig { keys: keys(&[key]), cluster, kept: 8 << 20, ..Default::default() };
        let book = (0..3).map(|id| (Id::from(id), address(id))).collect();
        let mut quic = Quic::new(&config, fastrand::u128(..), book).unwrap();
        let socket = Socket {
            sent: RefCell::default(),
            has_session: Cell::new(false),
            probe: Cell::new(None),
            is_half_full: Cell::new(false),
            counters: AtomicCounters::default(),
            transfers: Transfers::new(MS, 0),
        };
        quic.set_peers(&[address(1 - id)], id.into(), &socket, now);
        quic.start_dialing(&socket);
        Node {
            quic,
            socket,
            inbox: Vec::new(),
            arriving: VecDeque::new(),
            free_at: now,
            echoes: VecDeque::new(),
        }
    }
}

/// Two nodes, and a link of 8 Mbit/s whose queue holds 30 ms.
struct Pair {
    nodes: [Node; 2],
    now: Instant,
    delay: Duration,
    loss: f64,
    /// Whether some packets are delayed, so that others overtake them.
    reorders: bool,
    longest: usize,
    rng: fastrand::Rng,
    offered: usize,
    overflowed: usize,
}

impl Pair {
    fn new() -> Pair {
        fastrand::seed(1);
        let (now, rng) = (Instant::now(), fastrand::Rng::with_seed(1));
        let nodes = [0, 1].map(|id| Node::new(id, 1, 7, now));
        Pair {
            nodes,
            now,
            delay: 15 * MS,
            loss: 0.0,
            reorders: false,
            longest: 1472,
            rng,
            offered: 0,
            overflowed: 0,
        }
    }

    fn connected() -> Pair {
        let mut pair = Pair::new();
        pair.run(500);
        assert_eq!(pair.routes(), [Route::Quic; 2]);
        pair.offered = 0;
        pair
    }

    fn routes(&self) -> [Route; 2] {
        [0, 1].map(|id| self.nodes[id].quic.route(address(1 - id)))
    }

    fn links(&self, id: usize) -> &[Link] {
        &self.nodes[id].quic.peers[&address(1 - id)].links
    }

    fn send(&mut self, from: usize, stream: Stream, messages: &[(u8, usize)]) {
        let all = Vec::from_iter(messages.iter().map(|(byte, length)| record(*byte, *length)));
        let records = all.iter().map(|it| (stream, it.len())).collect();
        let mut batch = Batch { bytes: all.concat(), records, has_logged: false };
        let Node { quic, socket, .. } = &mut self.nodes[from];
        quic.submit(address(1 - from), &mut batch, socket, self.now);
        quic.flush(socket, self.now);
    }

    fn renew(&mut self, id: usize, bytes: &[u8]) {
        let Node { quic, socket, .. } = &mut self.nodes[id];
        quic.renew(&keys(bytes), socket, self.now);
    }

    fn run(&mut self, millis: u32) {
        for _ in 0..millis {
            self.now += MS;
            (0..2).for_each(|id| self.turn(id));
        }
    }

    fn turn(&mut self, id: usize) {
        let (now, sent) = (self.now, self.nodes[1 - id].socket.sent.take());
        let Node { quic, socket, inbox, arriving, free_at, echoes } = &mut self.nodes[id];
        for packet in sent {
            self.offered += packet.len();
            if *free_at > now + 30 * MS {
                self.overflowed += packet.len();
            } else if packet.len() <= self.longest && self.rng.f64() >= self.loss {
                *free_at = now.max(*free_at) + Duration::from_micros(packet.len() as u64);
                let late = 6 * MS * u32::from(self.reorders && self.rng.u8(..10) == 0);
                let at = *free_at + self.delay + late;
                arriving.insert(arriving.partition_point(|it| it.0 <= at), (at, packet));
            }
        }
        let due = arriving.drain(..arriving.partition_point(|(at, _)| *at <= now));
        let mut packets = due.map(|(_, it)| (address(1 - id), BytesMut::from(&it[..]))).collect();
        let mut received = Vec::new();
        quic.turn(&mut packets, &mut received, socket, now);
        received.iter().for_each(|(_, item)| deliver(item, inbox));
        let probe = socket.probe.take().filter(|_| (0..2).all(|_| self.rng.f64() >= self.loss));
        echoes.extend(probe.map(|number| (now + 2 * self.delay, number)));
        for (_, number) in echoes.drain(..echoes.partition_point(|(at, _)| *at <= now)) {
            // The network repeats it.
            (0..3).for_each(|_| quic.on_echo(address(1 - id), number, now));
        }
    }

    /// Returns the milliseconds until the second node has a message, which `each` may resend.
    fn until(&mut self, message: (u8, usize), each: impl Fn(&mut Pair)) -> u32 {
        let has_arrived = |_: &u32| {
            each(self);
            self.run(10);
            self.nodes[1].inbox.contains(&message)
        };
        (1..6000).find(has_arrived).expect("it arrives") * 10
    }
}

#[test]
fn both_sides_dial_and_keep_the_same_one_connection() {
    let mut pair = Pair::connected();
    let rank = pair.links(0).iter().map(Link::rank).max();
    assert_eq!(pair.links(0).len(), 2);
    pair.run(20_000);
    for id in 0..2 {
        assert_eq!(Vec::from_iter(pair.links(id).iter().map(Link::rank)), Vec::from_iter(rank));
        let stats = pair.nodes[id].quic.stats(address(1 - id), pair.now).unwrap();
        assert!((30..40).contains(&stats.round_trip.as_millis()), "{stats:?}");
    }
}

#[test]
fn a_peer_that_has_long_been_silent_is_sent_little_and_is_found_again() {
    let mut pair = Pair { loss: 1.0, ..Pair::connected() };
    pair.run(20_000);
    pair.offered = 0;
    pair.run(3000);
    assert!((1..=2 * 3 * 1500).contains(&pair.offered), "{}", pair.offered);
    pair.loss = 0.0;
    pair.run(1200);
    assert_eq!(pair.routes(), [Route::Quic; 2]);
}

/// A paused peer answers several attempts to connect late. Those connections measure round trips of
/// seconds, so QUIC's own timeout keeps them for long.
#[test]
fn all_connections_to_a_silent_peer_end_together() {
    let mut pair = Pair::connected();
    let run_alone = |pair: &mut Pair, millis| {
        for milli in 0..millis {
            pair.now += MS;
            pair.turn(0);
            if milli % 100 == 0 {
                pair.send(0, Stream::Log, &[(1, 10)]);
            }
        }
    };
    run_alone(&mut pair, 5100);
    pair.nodes[0].socket.sent.take();
    run_alone(&mut pair, 1500);
    pair.run(500);
    assert!(pair.links(0).iter().filter(|link| link.is_open()).count() > 2);
    run_alone(&mut pair, 5500);
    assert_eq!(pair.routes()[0], Route::Connecting);
}

#[test]
fn a_send_buffer_that_others_keep_half_full_slows_a_link_and_does_not_stop_it() {
    let time = |is_half_full| {
        let mut pair = Pair::connected();
        pair.nodes[0].socket.is_half_full.set(is_half_full);
        pair.send(0, Stream::Long, &[(1, 500_000)]);
        pair.until((1, 500_000), |_| ())
    };
    let (usual, slowed) = (time(false), time(true));
    assert!((usual + 1..5 * usual).contains(&slowed), "{usual} {slowed}");
}

#[test]
fn a_lossy_link_delivers_a_log_once_and_in_order() {
    let mut pair = Pair { loss: 0.05, ..Pair::connected() };
    let log = Vec::from_iter((0..200).map(|n| (n, 1 + usize::from(n) * 50)));
    pair.send(0, Stream::Log, &log);
    pair.until(log[199], |_| ());
    assert_eq!(pair.nodes[1].inbox, log);
    let loss = pair.nodes[0].quic.stats(address(1), pair.now).unwrap().loss.unwrap();
    assert!((0.02..0.1).contains(&loss), "{loss}");
}

#[test]
fn a_slow_transfer_fills_the_link_travels_once_and_holds_up_nothing() {
    let (mut pair, long) = (Pair::connected(), (200, 5_900_000));
    for round in 0..5 {
        pair.send(0, Stream::Long, &[long]);
        pair.run(900);
        pair.send(0, Stream::Short, &[(round, 2)]);
        assert!(pair.until((round, 2), |_| ()) < 200);
    }
    assert!(pair.nodes[0].quic.stats(address(1), pair.now).unwrap().queue_delay > 4000 * MS);
    assert!(pair.until(long, |_| ()) < 2000);
    pair.run(1000);
    assert!(pair.offered < 6_500_000 && pair.overflowed < pair.offered / 30, "{}", pair.offered);
}

#[test]
fn an_urgent_message_passes_a_full_window() {
    let mut pair = Pair { loss: 1.0, ..Pair::connected() };
    pair.send(0, Stream::Log, &[(1, 1 << 20)]);
    pair.run(1000);
    pair.loss = 0.0;
    pair.send(0, Stream::Urgent, &[(2, 10)]);
    assert!(pair.until((2, 10), |_| ()) <= 30);
}

#[test]
fn two_senders_with_full_windows_acknowledge_each_other() {
    let mut pair = Pair::connected();
    (0..2).for_each(|from| pair.send(from, Stream::Long, &[(1, 2_000_000)]));
    let millis = pair.until((1, 2_000_000), |_| ());
    assert!(millis < 3000, "{millis}");
}

#[test]
fn reordering_is_not_taken_for_congestion() {
    let mut pair = Pair { reorders: true, ..Pair::connected() };
    pair.send(0, Stream::Long, &[(1, 3_000_000)]);
    let millis = pair.until((1, 3_000_000), |_| ());
    assert!(millis < 5000, "{millis}");
}

#[test]
fn a_resent_log_keeps_its_order() {
    let (mut pair, log) = (Pair::connected(), [(1, 500), (2, 500), (3, 500)]);
    for part in [&log[1..], &log[1..], &log] {
        pair.send(0, Stream::Log, part);
    }
    pair.run(100);
    assert_eq!(pair.nodes[1].inbox, [&log[1..], &log].concat());
}

#[test]
fn no_backoff_delays_healing() {
    // A peer that has long been silent is dialed once a second.
    for (millis, most) in [(300, 350), (2700, 350), (4900, 350), (5300, 350), (60_000, 1150)] {
        let mut pair = Pair { loss: 1.0, ..Pair::connected() };
        pair.send(0, Stream::Long, &[(1, 1 << 20)]);
        pair.run(millis);
        pair.loss = 0.0;
        let healed = pair.until((2, 1), |pair| pair.send(0, Stream::Short, &[(2, 1)]));
        assert!(healed < most, "{healed} ms after a partition of {millis}");
    }
}

#[test]
fn a_restarted_peer_replaces_its_connection_at_once() {
    let mut pair = Pair::connected();
    pair.nodes[1] = Node::new(1, 1, 7, pair.now);
    assert!(pair.until((2, 1), |pair| pair.send(0, Stream::Short, &[(2, 1)])) < 120);
    assert_eq!(pair.links(0).len(), 1);
}

#[test]
fn the_queue_for_a_dead_peer_is_bounded_and_dropped() {
    let mut pair = Pair { loss: 1.0, ..Pair::connected() };
    (0..20).for_each(|n| pair.send(0, Stream::Long, &[(n, 1 << 20)]));
    assert_eq!(pair.nodes[0].socket.counters.send_failed.load(Relaxed), 14);
    pair.run(10_000);
    assert!(pair.links(0).len() <= 9 && pair.links(0).iter().all(|link| link.queued == 0));
    assert_eq!(pair.routes(), [Route::Connecting; 2]);
}

#[test]
fn a_path_that_narrows_gets_shorter_packets_and_then_the_earlier_transport() {
    let mut pair = Pair { longest: 1250, ..Pair::connected() };
    pair.nodes.iter().for_each(|node| node.socket.has_session.set(true));
    pair.send(0, Stream::Short, &[(1, 50_000)]);
    assert!(pair.until((1, 50_000), |_| ()) < 1500);
    pair.run(6000);
    pair.longest = 1100;
    pair.send(0, Stream::Short, &[(2, 50_000)]);
    pair.run(6500);
    assert_eq!(pair.routes(), [Route::Compat; 2]);
    pair.longest = 1472;
    pair.run(1200);
    assert_eq!(pair.routes(), [Route::Quic; 2]);
}

#[test]
fn loss_and_cuts_never_lead_to_the_earlier_transport() {
    for loss in [0.3, 0.6, 0.8] {
        let mut pair = Pair::connected();
        pair.nodes.iter().for_each(|node| node.socket.has_session.set(true));
        for tenth in 0..400 {
            pair.loss = if tenth % 200 < 70 { 1.0 } else { loss };
            pair.run(100);
            assert!(!pair.routes().contains(&Route::Compat), "{loss} after {tenth} tenths");
        }
    }
}

#[test]
fn a_long_round_trip_leads_to_quic_unless_the_path_is_narrow() {
    for (longest, delay, route) in [
        (1472, 400, Route::Quic),
        (1472, 1000, Route::Quic),
        (1472, 3000, Route::Connecting),
        (1100, 400, Route::Compat),
    ] {
        let mut pair = Pair { longest, delay: delay * MS, ..Pair::new() };
        pair.nodes.iter().for_each(|node| node.socket.has_session.set(true));
        for _ in 0..200 {
            pair.run(100);
            assert!(route == Route::Compat || !pair.routes().contains(&Route::Compat), "{delay}");
        }
        assert_eq!(pair.routes(), [route; 2], "{delay}");
    }
}

#[test]
fn a_path_that_is_narrow_and_lossy_gets_the_earlier_transport() {
    let mut pair = Pair { longest: 1100, loss: 0.3, ..Pair::new() };
    pair.nodes.iter().for_each(|node| node.socket.has_session.set(true));
    pair.run(12_000);
    assert_eq!(pair.routes(), [Route::Compat; 2]);
}

#[test]
fn an_idle_connection_notices_that_its_path_has_narrowed() {
    for (longest, route) in [(1200, Route::Quic), (1172, Route::Compat)] {
        let mut pair = Pair::connected();
        pair.nodes.iter().for_each(|node| node.socket.has_session.set(true));
        let opened = pair.links(0).iter().map(|link| link.since).max();
        pair.longest = longest;
        for _ in 0..65 {
            pair.send(0, Stream::Urgent, &[(1, 20)]);
            pair.run(100);
        }
        assert_eq!(pair.routes(), [route; 2]);
        assert_eq!(pair.links(0).iter().all(|it| Some(it.since) <= opened), route == Route::Quic);
        assert!(pair.nodes[1].inbox.iter().all(|message| *message == (1, 20)));
    }
}

#[test]
fn a_rotation_loses_nothing_and_a_retired_key_is_shut_out() {
    let mut pair = Pair::connected();
    for (id, keys) in [(0, &[2, 1][..]), (1, &[2, 1]), (0, &[2]), (1, &[2])] {
        pair.renew(id, keys);
        for n in 0..100 {
            (0..2).for_each(|from| pair.send(from, Stream::Urgent, &[(n, 1)]));
            pair.run(5);
        }
    }
    pair.run(100);
    assert_eq!(pair.nodes.each_ref().map(|node| node.inbox.len()), [400; 2]);
    pair.renew(0, &[3]);
    pair.run(1000);
    assert_eq!(pair.routes(), [Route::Connecting; 2]);
}

#[test]
fn only_the_expected_holder_of_the_key_is_heard() {
    let strangers: [fn(&mut Pair); 5] = [
        |pair| pair.nodes[0] = Node::new(0, 2, 7, pair.now),
        |pair| pair.nodes[0] = Node::new(0, 1, 8, pair.now),
        // It has copied a connection id, and cannot sign.
        |pair| {
            pair.nodes[0].quic.credentials[0].signer =
                Credentials::of(&keys(&[2]), 7).remove(0).signer
        },
        // Another member's packets come from this address, or the receiver's own.
        |pair| pair.nodes[0].quic.own.actor = 2.into(),
        |pair| pair.nodes[0].quic.own.boot_id = pair.nodes[1].quic.own.boot_id,
    ];
    for (case, change) in strangers.into_iter().enumerate() {
        let mut pair = Pair::new();
        change(&mut pair);
        for _ in 0..500 {
            pair.send(0, Stream::Urgent, &[(1, 1)]);
            pair.run(1);
            assert_eq!(
                (pair.routes()[1], pair.nodes[1].inbox.len()),
                (Route::Connecting, 0),
                "{case}"
            );
        }
    }
}

#[test]
fn records_survive_any_cut_and_those_beyond_a_limit_are_skipped() {
    let Node { socket, free_at: now, .. } = Node::new(0, 1, 7, Instant::now());
    let all = [(1, 3), (0, 0), (2, 70_000), (3, 90_000), (4, 200_000), (5, 70_000), (0, 0)];
    let stream = Bytes::from(all.map(|(byte, length)| record(byte, length)).concat());
    let (budget, mut rng) = (Budget::new(100_000, 80_000, 1400), fastrand::Rng::with_seed(1));
    for longest in [1, 9, 30, 1400, 60_000] {
        let (mut reader, mut rest, mut inbox) = (Reader::default(), stream.clone(), Vec::new());
        while !rest.is_empty() {
            let chunk = rest.split_to(rng.usize(1..=longest).min(rest.len()));
            reader
                .feed(chunk, (&budget, &socket, now), &mut |it| deliver(&it, &mut inbox))
                .unwrap();
        }
        assert_eq!(inbox, [&all[..3], &all[5..]].concat());
    }
    let fed = Reader::default().feed(vec![255; 30].into(), (&budget, &socket, now), &mut drop);
    assert_eq!(fed, Err(Rejection::Damaged));
}

#[test]
fn bytes_are_what_they_were() {
    let (mut lines, credentials) = (Lines::default(), Credentials::of(&keys(&[1]), 7).remove(0));
    lines.add("ALPN", tls::ALPN);
    lines.add("first-connection-id", &credentials.first_id(2));
    lines.add("public-key", &credentials.signer.public_key().unwrap());
    lines.add("Identity", &Identity { actor: 300.into(), boot_id: 2, generation: 3 }.to_bytes());
    lines.add("record", &record(9, 3));
    lines.assert_pinned("quic");
}
