//! Tests two transports on loopback whose receivers the test turns by hand.

use std::net::SocketAddr;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use stateright::actor::Id;

use super::*;
use crate::codec::MAX_LARGE_BYTES;
use crate::driver::{Outbox, Routes};
use crate::transport::transfers::{Arrivals, BUFFERED_BYTES, Transfers};
use crate::transport::{Endpoint, Faults, TransportConfig};

const LARGEST: usize = 10_000;
const LONG: usize = 1 << 20;

struct Node {
    id: usize,
    transport: Transport,
    receiver: Receiver<String>,
    post: UdpOutbox<String>,
    inbox: mpsc::Receiver<String>,
}

fn purpose<Text: AsRef<str>>(msg: &Text) -> Purpose {
    match &msg.as_ref()[..1] {
        "r" => Purpose::Request,
        "f" => Purpose::PageRequest,
        "p" => Purpose::Page,
        _ => Purpose::Other,
    }
}

impl Node {
    fn start(id: usize, book: &AddressBook, address: SocketAddr, drop: f64) -> Node {
        let config = TransportConfig {
            largest: LARGEST,
            window: 8 << 10,
            patience: Duration::from_secs(600),
            faults: Some(Faults { drop, ..Faults::default() }),
            ..TransportConfig::default()
        };
        let endpoint = Endpoint::bind(address, config).unwrap();
        book.insert(id.into(), endpoint.address());
        #[expect(clippy::disallowed_methods, reason = "the test sends few messages")]
        let (deliver, inbox) = mpsc::channel();
        let routes = Routes::new().listener(id.into(), move |_, _, msg| _ = deliver.send(msg));
        let (transport, mut receiver) = endpoint.attach(book.clone(), Arc::new(routes));
        let post = receiver.carry_large(&transport, purpose).unwrap().post();
        Node { id, transport, receiver, post, inbox }
    }

    fn send(&mut self, msg: &str) {
        self.post.flush();
        self.post.send(self.id.into(), (1 - self.id).into(), msg.to_string());
        self.post.flush();
    }

    fn transfers(&self) -> &Transfers {
        &self.transport.shared.transfers
    }

    /// Drops the partial and the kept messages, as a restart does.
    fn forget(&mut self, peer: SocketAddr) {
        self.receiver.large_reassembly.forget(peer);
        self.post = self.receiver.carry_large(&self.transport, purpose).unwrap().post();
    }
}

fn pair(drop: f64) -> [Node; 2] {
    let book = AddressBook::new();
    [0, 1].map(|id| Node::start(id, &book, ([127, 0, 0, 1], 0).into(), drop))
}

fn until<T>(nodes: &mut [Node; 2], mut done: impl FnMut(&mut [Node; 2]) -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(result) = done(nodes) {
            return result;
        }
        assert!(start.elapsed().as_secs() < 120, "{:?}", nodes[0].transport.counters());
        nodes.iter_mut().for_each(|node| _ = node.receiver.turn());
        thread::sleep(Duration::from_millis(1));
    }
}

fn next(nodes: &mut [Node; 2], at: usize) -> String {
    until(nodes, |nodes| nodes[at].inbox.try_recv().ok())
}

/// Sends a message from the first node, and returns when about a tenth of it has arrived.
fn begin(nodes: &mut [Node; 2], msg: &str) {
    nodes[0].send(msg);
    until(nodes, |[from, _]| {
        let counters = from.transport.counters();
        (counters.fragments_sent - counters.fragments_repeated > 100).then_some(())
    });
}

fn settle(nodes: &mut [Node; 2]) {
    until(nodes, |[from, _]| (!from.transport.shared.large_fragmenter().is_busy()).then_some(()));
}

#[test]
fn retries_during_and_after_a_lossy_transfer_send_no_second_copy() {
    let (nodes, long) = (&mut pair(0.03), "x".repeat(LONG));
    for _ in 0..3 {
        let arrived = until(nodes, |[from, to]| {
            from.send(&long);
            to.inbox.try_recv().ok()
        });
        assert!(arrived == long);
    }
    let (sent, received) = (nodes[0].transport.counters(), nodes[1].transport.counters());
    assert_eq!((sent.large_sent, received.large_received), (1, 1));
    assert!(sent.fragments_repeated > 0 && nodes[1].transfers().arrivals.is_empty());
}

#[test]
fn other_messages_pass_a_large_one() {
    let (nodes, long, medium) = (&mut pair(0.0), "x".repeat(LONG), "m".repeat(LARGEST - 3));
    assert!(!nodes[0].transport.is_carrying_large());
    begin(nodes, &long);
    assert!(nodes.iter().all(|node| node.transfers().progressed.lock().unwrap().is_some()));
    nodes[0].send("heartbeat");
    nodes[0].send(&medium);
    assert_eq!([(); 3].map(|()| next(nodes, 1).len()), [9, medium.len(), LONG]);
    until(nodes, |nodes| nodes.iter().all(|it| !it.transport.is_carrying_large()).then_some(()));
}

#[test]
fn a_receiver_that_has_lost_its_part_or_its_copy_gets_the_message_again() {
    let (nodes, long) = (&mut pair(0.0), "x".repeat(LONG));
    let sender = nodes[0].transport.address();
    begin(nodes, &long);
    nodes[1].forget(sender);
    assert!(nodes[1].transfers().arrivals.is_empty());
    assert!(next(nodes, 1) == long);
    settle(nodes);
    nodes[1].forget(sender);
    until(nodes, |[from, to]| {
        from.send(&long);
        to.inbox.try_recv().ok()
    });
    assert_eq!(nodes[0].transport.counters().large_sent, 2);
}

#[test]
fn retries_are_dropped_while_their_answer_may_be_arriving() {
    let nodes = &mut pair(0.0);
    begin(nodes, &"p".repeat(LONG));
    ["r1", "r1", "fetch", "r2", "ack", "ack"].iter().for_each(|msg| nodes[1].send(msg));
    assert_eq!([(); 4].map(|()| next(nodes, 0)), ["r1", "r2", "ack", "ack"]);
    assert_eq!(next(nodes, 1).len(), LONG);
    ["r1", "fetch"].iter().for_each(|msg| nodes[1].send(msg));
    assert_eq!([(); 2].map(|()| next(nodes, 0)), ["r1", "fetch"]);
}

#[test]
fn a_recipient_is_sent_two_pages_at_a_time() {
    let nodes = &mut pair(0.0);
    for (kind, more) in [("p", 1), ("p", 2), ("p", 5), ("x", 3)] {
        nodes[0].send(&kind.repeat(LARGEST + more));
    }
    while nodes[0].transport.counters().large_sent < 3 {
        thread::sleep(Duration::from_millis(1));
    }
    assert_eq!([(); 3].map(|()| next(nodes, 1).len() - LARGEST), [1, 2, 3]);
    settle(nodes);
    nodes[0].send(&"p".repeat(LARGEST + 4));
    assert_eq!(next(nodes, 1).len(), LARGEST + 4);
}

#[test]
fn the_memory_for_arriving_messages_is_bounded_in_sum() {
    let (arrivals, ids) = (Arc::<Arrivals>::default(), (Id::from(0), Id::from(1)));
    let first = arrivals.reserve(ids, MAX_LARGE_BYTES).unwrap();
    let rest = BUFFERED_BYTES - MAX_LARGE_BYTES;
    assert!(arrivals.reserve(ids, rest + 1).is_none() && arrivals.reserve(ids, rest).is_some());
    drop(first);
    assert!(
        arrivals.is_empty() && !arrivals.makes_needless((ids.1, ids.0), Purpose::PageRequest, &[])
    );
}

#[test]
fn few_messages_wait_to_be_encoded() {
    let [from, _to] = &mut pair(0.0);
    let shared = Arc::clone(&from.transport.shared);
    let _stalls_the_thread = shared.large_fragmenter();
    (0..SENDS + 2).for_each(|more| from.send(&"x".repeat(LARGEST + more)));
    assert_eq!(from.transport.counters().large_given_up, 2);
}
