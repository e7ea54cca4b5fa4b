//! Authenticated encryption between the nodes of a cluster.
//!
//! The models let a network lose, delay, reorder and repeat messages, but not forge them. This
//! module ensures that. All nodes share a [`Key`]. Each datagram is encrypted in place with
//! AES-256-GCM (by `ring`), and is authenticated before its body is parsed.
//!
//! # Sessions
//!
//! At startup a node draws a random 128-bit *boot id*. Each direction of a *session* has its own
//! key, derived by HKDF from the cluster key and both boot ids. So only the intended process
//! accepts a datagram: not another node, its sender, or the same node after a restart. The cluster
//! id in the header is authenticated too.
//!
//! # Learning boot ids
//!
//! Nodes run a three-message [`handshake`] first, and repeat it every few seconds. Its messages are
//! signed with HMAC-SHA256, and hold no secret. Datagrams sent before it completes are dropped and
//! counted, like any loss.
//!
//! # Nonces are unique
//!
//! AES-GCM breaks if a key and nonce are reused. The nonce is a 64-bit counter across all of a
//! transport's sessions, and the key depends on the sender's boot id. So reuse needs two equal boot
//! ids, which has a chance of 2^-65 after 2^32 starts. The counter is only in memory, so a machine
//! must not be restored from a snapshot of its *running* memory; leases would not survive that
//! either.
//!
//! AES-GCM also limits the data per key. After 2^44 blocks (256 TiB in one session) an observer's
//! advantage is still below 2^-40.
//!
//! # Replayed datagrams
//!
//! - *While both nodes run*, a replay is accepted. The models' network repeats every message
//!   forever, so there is no replay window. Replays can disturb a cluster as losses do, but break
//!   no proved property.
//! - *After the receiver has restarted*, it is rejected.
//! - *After the sender has restarted*, it is accepted until the receiver learns the new boot id. In
//!   the models too, a message may arrive after its sender has crashed.
//! - *After a whole cluster was restored from older disks*, it is rejected, since all nodes have
//!   restarted. The models do not cover this case, in which an `Install` or a vote from the undone
//!   future would do harm. So epochs and boot counts need not guard against it.
//!
//! A node whose store was lost and recreated also has a new boot id, whatever its name.
//!
//! # Key rotation
//!
//! Each key has its own sessions. A node with two keys ([`Seals::renew`]) runs handshakes with
//! both, and uses the newest that the peer has answered. So no datagram is lost while nodes get the
//! new key one by one.
//!
//! # Cost of rejecting a datagram
//!
//! A wrong magic, version, cluster, session or key id costs a comparison. Cryptography runs only
//! for a session of the sender's address, or a handshake or request with a known key id. An
//! observer can copy those ids, and then causes as much work as a genuine datagram.

mod handshake;
mod key;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use ring::hmac;
use stateright::actor::Id;

pub use self::key::Key;
pub(super) use self::key::Way;

use self::handshake::Side;
use super::troubles::plain;
use super::wire::{self, Call, HEADER, Kind, Refusal};

/// Initial retry interval of a handshake. It doubles with each retry.
const REPEAT: Duration = Duration::from_millis(50);
/// Delay from a successful handshake to the next one.
const AGAIN: Duration = Duration::from_secs(2);
/// Maximum retry interval of a handshake. Retries never stop.
const LONGEST_REPEAT: Duration = Duration::from_secs(2);
/// Grace period after a restart, in which datagrams of an unknown session are expected.
const SETTLES: Duration = Duration::from_secs(3);
/// Length of an HMAC-SHA256 signature.
const SIGNATURE: usize = 32;

/// Encrypts and decrypts the datagrams of one transport.
pub(super) struct Seals {
    cluster: u64,
    start: u128,
    /// Counter for datagram nonces and handshake challenges.
    numbers: AtomicU64,
    state: RwLock<State>,
}

/// Invariant: each peer has one session per key, in the order of `keys`.
struct State {
    /// The cluster keys, newest first. Empty if traffic is unencrypted.
    keys: Vec<Known>,
    peers: HashMap<SocketAddr, Vec<Link>>,
    /// A local actor whose address the peers know, used as the source of handshakes.
    caller: Id,
}

struct Known {
    key: Key,
    name: u32,
    signer: hmac::Key,
}

/// The result of processing a handshake message.
#[derive(Default)]
pub(super) struct Heard {
    /// The datagram to send back.
    pub answer: Option<Vec<u8>>,
    /// Whether a session was established.
    pub is_made: bool,
    /// Whether the peer's boot id was unknown under every key, as after a restart.
    pub is_new: bool,
}

/// A session with one peer under one cluster key.
struct Link {
    side: Side,
    /// The sending and receiving keys, once the peer's boot id is known.
    ways: Option<(Way, Way)>,
    /// When the session was created, or a different boot id was last seen.
    since: Instant,
    /// When the next handshake is due, and the retry interval after it.
    next: (Instant, Duration),
}

impl From<&Key> for Known {
    fn from(key: &Key) -> Self {
        Self { key: key.clone(), name: key.number(), signer: key.signer() }
    }
}

impl Link {
    fn new(question: u64, now: Instant) -> Self {
        let side = Side { theirs: 0, asks: question };
        Self { side, ways: None, since: now, next: (now, REPEAT) }
    }

    /// Returns whether the peer is responsive: at most two consecutive handshakes were lost.
    fn answers(&self) -> bool {
        self.ways.is_some() && self.next.1 <= REPEAT * 4
    }

    /// Schedules the next handshake, given the state `before` the peer's latest message.
    fn heard(&mut self, before: Side, now: Instant) {
        self.next = match (before.asks, self.side.asks) {
            (0, 0) => self.next,
            (_, 0) => (now + AGAIN, REPEAT),
            (0, _) => (now, REPEAT),
            _ => self.next,
        };
    }
}

impl Seals {
    /// Creates a transport's session table. Without keys, datagrams only get a checksum.
    pub fn new(cluster: u64, start: u128, keys: &[Key]) -> Self {
        let keys = keys.iter().map(Known::from).collect();
        let state = State { keys, peers: HashMap::new(), caller: Id::from(0) };
        Self { cluster, start, numbers: AtomicU64::new(1), state: RwLock::new(state) }
    }

    /// Encrypts a datagram in place. Returns `false` if the peer has no session yet.
    pub fn seal(&self, datagram: &mut [u8], to: SocketAddr) -> bool {
        let state = self.read();
        if state.keys.is_empty() {
            wire::close(datagram, 0, 0, &[0; 16]);
            let tag = wire::checksum(datagram);
            wire::close(datagram, 0, 0, &tag);
            return true;
        }
        let mut links = state.peers.get(&plain(to)).into_iter().flatten();
        let Some((way, _)) = links.find_map(|link| link.ways.as_ref()) else { return false };
        way.seal(datagram, self.number());
        true
    }

    /// Authenticates and decrypts a datagram in place. Returns its kind and body.
    pub fn open<'a>(
        &self,
        datagram: &'a mut [u8],
        from: SocketAddr,
    ) -> Result<(Kind, &'a [u8]), Refusal> {
        let header = wire::header(datagram, self.cluster)?;
        let state = self.read();
        if header.kind == Kind::Call {
            state.prove(datagram, from)?;
            return Ok((Kind::Call, &datagram[HEADER..]));
        }
        if (header.link == 0) != state.keys.is_empty() {
            return Err(Refusal::OtherKey);
        }
        if state.keys.is_empty() {
            let is_whole = header.tag == wire::checksum(datagram);
            return is_whole.then_some((header.kind, &datagram[HEADER..])).ok_or(Refusal::Damaged);
        }
        let Some(links) = state.peers.get(&plain(from)) else { return Err(Refusal::NoLink) };
        let mut ways = links.iter().filter_map(|link| link.ways.as_ref());
        if let Some((_, way)) = ways.find(|(_, way)| way.name == header.link) {
            let opened = way.open(&header, datagram).ok_or(Refusal::Forged)?;
            return Ok((header.kind, opened));
        }
        let is_new = links.iter().any(|link| link.since.elapsed() < SETTLES);
        Err(if is_new { Refusal::Late } else { Refusal::NoLink })
    }

    /// Replaces the set of peers. `caller` is a local actor, used as the source of handshakes.
    pub fn know(&self, peers: &[SocketAddr], caller: Id) {
        let (mut state, now) = (self.write(), Instant::now());
        let State { keys, peers: known, .. } = &mut *state;
        known.retain(|peer, _| peers.contains(peer));
        for peer in peers {
            let links = || keys.iter().map(|_| Link::new(self.number(), now)).collect();
            known.entry(*peer).or_insert_with(links);
        }
        state.caller = caller;
    }

    /// Replaces the keys, newest first, and keeps the sessions of those that remain. It cannot turn
    /// encryption on or off.
    pub fn renew(&self, keys: &[Key]) {
        let (mut state, now) = (self.write(), Instant::now());
        let State { keys: known, peers, .. } = &mut *state;
        if known.is_empty() || keys.is_empty() {
            return;
        }
        for links in peers.values_mut() {
            let mut before: Vec<_> = known.iter().zip(links.drain(..)).collect();
            links.extend(keys.iter().map(|key| {
                let stays = before.iter().position(|(known, _)| known.key == *key);
                let stays = stays.map(|place| before.swap_remove(place).1);
                stays.unwrap_or_else(|| Link::new(self.number(), now))
            }));
        }
        *known = keys.iter().map(Known::from).collect();
    }

    /// Returns the keys, the newest first.
    pub fn keys(&self) -> Vec<Key> {
        self.read().keys.iter().map(|known| known.key.clone()).collect()
    }

    /// Returns the peers that have not answered lately, under any key.
    pub fn silent(&self) -> Vec<SocketAddr> {
        let state = self.read();
        let is_silent = |links: &[Link]| !links.is_empty() && !links.iter().any(Link::answers);
        state.peers.iter().filter(|(_, links)| is_silent(links)).map(|(peer, _)| *peer).collect()
    }

    /// Returns when the next handshake is due, if any.
    pub fn next_call(&self) -> Option<Instant> {
        self.read().peers.values().flatten().map(|link| link.next.0).min()
    }

    /// Sends the handshakes that are due.
    pub fn call(&self, now: Instant, send: &mut dyn FnMut(&[u8], SocketAddr)) {
        let mut state = self.write();
        let State { keys, peers, caller } = &mut *state;
        for (peer, links) in peers {
            for (known, link) in keys.iter().zip(links) {
                let (due, pause) = link.next;
                if now < due {
                    continue;
                }
                link.side.ask(self.number());
                link.next = (now + pause, (pause * 2).min(LONGEST_REPEAT));
                let (src, start, asks) = (*caller, self.start, link.side.asks);
                let call = Call { src, key: known.name, start, asks, answers: (0, 0) };
                send(&self.sign(known, &call), *peer);
            }
        }
    }

    /// Processes a handshake message whose signature and source address are already verified.
    pub fn hear(&self, from: SocketAddr, call: &Call) -> Heard {
        let (mut state, now) = (self.write(), Instant::now());
        let State { keys, peers, caller } = &mut *state;
        let place = keys.iter().position(|known| known.name == call.key);
        let (Some(place), Some(links)) = (place, peers.get_mut(&plain(from))) else {
            return Heard::default();
        };
        let starts: Vec<_> = links.iter().map(|link| link.side.theirs).collect();
        let known = &keys[place];
        let link = &mut links[place];
        let before = link.side;
        let answer = link.side.hear(self.start, call, self.number());
        link.heard(before, now);
        if call.start != before.theirs {
            link.since = now;
            if link.side.asks != 0 {
                // The peer has restarted or just got this key, so reset the backoff.
                link.next = (link.next.0.min(now + REPEAT), REPEAT);
            }
        }
        // Also derive the keys again if a handshake under another cluster key has cleared them.
        let is_answered = before.asks != 0 && link.side.asks == 0;
        let is_made = link.side.theirs != before.theirs || is_answered && link.ways.is_none();
        if is_made {
            let (mine, theirs) = (self.start, link.side.theirs);
            let way = |from, to| Way::new(&known.key, from, to);
            link.ways = Some((way(mine, theirs), way(theirs, mine)));
            // Sessions with a different boot id under other keys are now obsolete.
            for other in links.iter_mut().filter(|other| other.side.theirs != theirs) {
                (other.ways, other.next) = (None, (now, REPEAT));
            }
        }
        let answer = answer.map(|answer| self.sign(known, &Call { src: *caller, ..answer }));
        let is_new = is_made && !starts.contains(&links[place].side.theirs);
        Heard { answer, is_made, is_new }
    }

    fn sign(&self, known: &Known, call: &Call) -> Vec<u8> {
        let mut datagram = Vec::with_capacity(HEADER + Call::LENGTH + SIGNATURE);
        wire::begin(&mut datagram, Kind::Call, self.cluster);
        call.write(&mut datagram);
        let signature = hmac::sign(&known.signer, &datagram);
        datagram.extend_from_slice(signature.as_ref());
        datagram
    }

    /// Returns a number that this transport has never used.
    fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    /// Ignores lock poisoning, since no update can panic halfway.
    fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Verifies that a handshake message is signed with one of the cluster keys.
    fn prove(&self, datagram: &[u8], from: SocketAddr) -> Result<(), Refusal> {
        const SAID: usize = HEADER + Call::LENGTH;
        if datagram.len() != SAID + SIGNATURE {
            return Err(Refusal::Damaged);
        }
        let (said, signature) = datagram.split_at(SAID);
        let key = Call::read(&said[HEADER..])?.key;
        let Some(known) = self.keys.iter().find(|known| known.name == key) else {
            let mut links = self.peers.get(&plain(from)).into_iter().flatten();
            let answers = links.any(Link::answers);
            return Err(if answers { Refusal::Exchanged } else { Refusal::OtherKey });
        };
        hmac::verify(&known.signer, said, signature).map_err(|_| Refusal::Forged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::wire::CLEAR;

    /// Returns two transports that have completed a handshake, with their addresses.
    fn linked() -> [(Seals, SocketAddr); 2] {
        let keys = [Key::from_bytes([1; 32])];
        let at = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        let nodes = [(1, 2), (2, 1)].map(|(mine, theirs)| {
            let seals = Seals::new(9, u128::from(mine), &keys);
            seals.know(&[at(theirs)], Id::from(usize::from(mine)));
            (seals, at(mine))
        });
        let mut said = Vec::new();
        nodes[0].0.call(Instant::now(), &mut |call, _| said.push(call.to_vec()));
        let mut to = 1;
        while let Some(mut call) = said.pop() {
            let ((seals, _), (_, from)) = (&nodes[to], &nodes[1 - to]);
            let (_, body) = seals.open(&mut call, *from).unwrap();
            said.extend(seals.hear(*from, &Call::read(body).unwrap()).answer);
            to = 1 - to;
        }
        nodes
    }

    /// Nodes reload their key files at different times. That is no error while they share a key.
    #[test]
    fn a_question_with_a_key_of_its_own_is_no_wonder_while_another_key_is_shared() {
        let refusal = |receiver: &Seals, from, key| {
            let stranger = Seals::new(9, 1, &[Key::from_bytes([key; 32])]);
            let call = Call { src: Id::from(1), key: 0, start: 1, asks: 1, answers: (0, 0) };
            let known = &stranger.read().keys[0];
            let mut call = stranger.sign(known, &Call { key: known.name, ..call });
            receiver.open(&mut call, from).map(|_| ())
        };
        let [(_, at), (receiver, _)] = linked();
        assert_eq!(refusal(&receiver, at, 1), Ok(()));
        assert_eq!(refusal(&receiver, at, 2), Err(Refusal::Exchanged));
        let elsewhere = SocketAddr::from(([127, 0, 0, 1], 9));
        assert_eq!(refusal(&receiver, elsewhere, 2), Err(Refusal::OtherKey));
        // Once the peer drops the shared key, its unanswered handshakes are soon noticed.
        let mut now = Instant::now() + AGAIN;
        for _ in 0..4 {
            receiver.call(now, &mut |_, _| {});
            now += AGAIN;
        }
        assert_eq!(refusal(&receiver, at, 2), Err(Refusal::OtherKey));
    }

    fn datagram(length: usize) -> Vec<u8> {
        let mut datagram = Vec::new();
        wire::begin(&mut datagram, Kind::Messages, 9);
        datagram.resize(length, 7);
        datagram
    }

    #[test]
    fn three_calls_make_a_link_both_ways() {
        let nodes = linked();
        for (from, to) in [(0, 1), (1, 0)] {
            let ((sender, at), (receiver, there)) = (&nodes[from], &nodes[to]);
            let mut sealed = datagram(100);
            assert!(sender.seal(&mut sealed, *there));
            assert!(!sealed.windows(3).any(|bytes| bytes == [7; 3]), "it can be read");
            let opened = receiver.open(&mut sealed, *at);
            assert_eq!(opened, Ok((Kind::Messages, &datagram(100)[HEADER..])));
        }
    }

    /// Run with `cargo test --release -p chainring-runtime --lib costs -- --ignored --nocapture`.
    #[test]
    #[ignore = "it measures, and asks nothing"]
    fn what_sealing_and_opening_a_datagram_costs() {
        let [(sender, at), (receiver, there)] = linked();
        for length in [100, 1400, 60_000] {
            let (plain, rounds) = (datagram(length), 200_000_000 / (length as u32 + 2000));
            let mut buffer = plain.clone();
            let mut time = |what: &str, run: &mut dyn FnMut(&mut Vec<u8>)| {
                let best = (0..7).map(|_| {
                    let start = Instant::now();
                    (0..rounds / 7).for_each(|_| run(&mut buffer));
                    start.elapsed() / (rounds / 7)
                });
                println!("{length} bytes: {what} {:?}", best.min().unwrap_or_default());
            };
            time("copied", &mut |buffer| buffer.copy_from_slice(&plain));
            time("checksum", &mut |buffer| assert_ne!(wire::checksum(buffer), [1; 16]));
            time("sealed", &mut |buffer| assert!(sender.seal(buffer, there)));
            let mut sealed = plain.clone();
            assert!(sender.seal(&mut sealed, there));
            time("copied and opened", &mut |buffer| {
                buffer.copy_from_slice(&sealed);
                assert!(receiver.open(buffer, at).is_ok());
            });
            let last = sealed.len() - 1;
            sealed[last] ^= 1;
            time("copied and found to be forged", &mut |buffer| {
                buffer.copy_from_slice(&sealed);
                assert!(receiver.open(buffer, at).is_err());
            });
            sealed[CLEAR] ^= 1;
            time("copied and found to be of no link", &mut |buffer| {
                buffer.copy_from_slice(&sealed);
                assert!(receiver.open(buffer, at).is_err());
            });
        }
    }
}
