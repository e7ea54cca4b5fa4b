//! Datagrams between two transports of this process, on loopback. An input lists datagrams, which
//! get a valid checksum, or are signed and encrypted, or are sent as they are to a node with a key.
//!
//! Only the authenticated peer's messages may be delivered, they must survive being encoded again,
//! and the node must still receive a valid message afterwards.

use crate::{Target, join, split};
use chainring_model::extension::Packet;
use chainring_model::{chain, membership, ring, witness};
use chainring_runtime::codec;
use chainring_runtime::driver::{Outbox, Routes};
use chainring_runtime::transport::{
    AddressBook, Endpoint, Key, LONGEST_REPLY, Receiver, Transport, TransportConfig, WIRE_VERSION,
};
use serde::{Deserialize, Serialize};
use stateright::actor::Id;
use std::iter;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

pub const TARGET: Target = Target { seeds, run };

const NODE: usize = 0;
const PEER: usize = 1;

/// The modes of an input.
const PLAIN: u8 = 0;
const ENCRYPTED: u8 = 1;
const FORGED: u8 = 2;

#[derive(Debug, Deserialize, PartialEq, Serialize)]
enum Msg {
    Chain(Packet<chain::Msg>),
    Ring(ring::Message),
    Membership(membership::Msg),
    Witness(witness::Msg),
    Text(String),
}

struct Side {
    transport: Transport,
    receiver: Receiver<Msg>,
    delivered: mpsc::Receiver<(Id, Msg)>,
}

impl Side {
    fn send(&self, src: usize, dst: usize, msg: Msg) {
        let mut outbox = self.transport.post();
        outbox.send(src.into(), dst.into(), msg);
        outbox.flush();
    }
}

/// Connects a node to its peer. The node then waits for acknowledgements of some fragments.
fn connect(has_key: bool) -> [Side; 2] {
    let keys = Vec::from_iter(has_key.then(|| Key::from_bytes([7; 32])));
    let (greeting, held_per_peer) = (b"hello".to_vec(), 4096);
    let config = TransportConfig { keys, greeting, held_per_peer, mtu: 256, ..Default::default() };
    let bind = |id| (id, Endpoint::bind(([127, 0, 0, 1], 0).into(), config.clone()).unwrap());
    let endpoints = [NODE, PEER].map(Id::from).map(bind);
    let book = AddressBook::from_iter(endpoints.iter().map(|(id, it)| (*id, it.address())));
    // Acknowledgements name a random nonce, which has to be the same for all inputs.
    fastrand::seed(0);
    let mut sides = endpoints.map(|(id, endpoint)| {
        #[expect(clippy::disallowed_methods, reason = "each input empties it")]
        let (sender, delivered) = mpsc::channel();
        let routes = Routes::new().listener(id, move |src, _, msg| _ = sender.send((src, msg)));
        let (transport, mut receiver) = endpoint.attach(book.clone(), Arc::new(routes));
        receiver.discard_large();
        Side { transport, receiver, delivered }
    });
    while sides.iter().any(|side| !side.transport.silent().is_empty()) {
        sides.iter_mut().for_each(|side| _ = side.receiver.turn());
    }
    sides[NODE].send(NODE, PEER, Msg::Text("n".repeat(600)));
    sides
}

/// Builds a datagram of cluster 0, without its authentication.
fn datagram(kind: u8, body: &[u8]) -> Vec<u8> {
    [b"CHRG", &[WIRE_VERSION, kind][..], &[0; 36], body].concat()
}

fn message(encoded: &[u8]) -> Vec<u8> {
    let length = (encoded.len() as u16).to_le_bytes();
    datagram(1, &[&[PEER as u8, NODE as u8], &length, encoded].concat())
}

fn seeds() -> Vec<Vec<u8>> {
    // Real traffic: fragments, acknowledgements, probes and a greeting.
    let [mut node, mut peer] = connect(false);
    peer.send(PEER, NODE, Msg::Text("p".repeat(400)));
    node.receiver.tick_at(Instant::now());
    peer.receiver.tick_at(Instant::now());
    peer.receiver.turn();
    let (socket, mut buffer) = (node.receiver.socket().unwrap(), [0; 2048]);
    socket.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
    let receive = || socket.recv(&mut buffer).ok().map(|length| buffer[..length].to_vec());
    let traffic = Vec::from_iter(iter::from_fn(receive));
    let mut seeds = vec![join(PLAIN, &traffic), join(ENCRYPTED, &traffic)];

    // A handshake, a request, and the two kinds that name a large message.
    let text = message(&codec::encode(&Msg::Text("text".into())).unwrap());
    for (kind, length) in [(5, 60), (6, LONGEST_REPLY), (8, 20), (9, 20)] {
        let body = [vec![PEER as u8], vec![0; length - 1]].concat();
        seeds.push(join(ENCRYPTED, &[&datagram(kind, &body), &text]));
    }

    // The golden sample of each message. These names are in the order of `Msg`'s variants.
    let names = ["chain::Msg::", "ring::Msg::", "membership::Msg::", "witness::Msg::"];
    for line in include_str!("../golden/bytes.txt").lines() {
        let Some(variant) = names.iter().position(|name| line.starts_with(name)) else { continue };
        let hex = format!("{variant:02x}{}", line.rsplit_once(' ').unwrap().1);
        let byte = |at: usize| u8::from_str_radix(&hex[2 * at..][..2], 16).unwrap();
        seeds.push(join(PLAIN, &[message(&Vec::from_iter((0..hex.len() / 2).map(byte)))]));
    }
    seeds
}

fn run(mode: u8, input: &[u8]) -> bool {
    let mode = mode % 3;
    let [mut node, peer] = connect(mode != PLAIN);
    let (socket, to) = (peer.receiver.socket().unwrap(), node.transport.address());
    for mut datagram in split(input).into_iter().map(Vec::from) {
        if mode != FORGED {
            peer.receiver.authenticate(&mut datagram, to);
        }
        socket.send_to(&datagram, to).unwrap();
        node.receiver.turn();
    }
    for seconds in [0, 1, 600] {
        node.receiver.tick_at(Instant::now() + Duration::from_secs(seconds));
    }

    // If this never arrives, libFuzzer reports a timeout.
    let last = || Msg::Text("last".into());
    peer.send(PEER, NODE, last());
    let mut delivered = Vec::new();
    while delivered.last().is_none_or(|(_, msg)| *msg != last()) {
        node.receiver.turn();
        delivered.extend(node.delivered.try_iter());
    }
    delivered.pop();
    for (src, msg) in &delivered {
        assert!(mode != FORGED && *src == Id::from(PEER), "{msg:?} from {src:?} was delivered");
        assert_eq!(codec::decode::<Msg>(&codec::encode(msg).unwrap()).unwrap(), *msg);
    }
    !delivered.is_empty()
}
