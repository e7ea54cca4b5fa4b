//! Authenticated encryption between the nodes of a cluster.
//!
//! The models let a network lose, delay, reorder and repeat messages, but not forge them. This
//! module enforces that assumption. All nodes share a [`Key`]. Each datagram is encrypted in place
//! with AES-256-GCM (by `ring`), and is authenticated before its body is parsed.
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
//! Nodes learn each other's boot ids in a three-message [`handshake`], and repeat it every few
//! seconds. Its messages are signed with HMAC-SHA256, and hold no secret. Datagrams sent before it
//! completes are dropped and counted, like any loss.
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
//!   restarted. The models do not cover this case, in which an `Install` message or a vote from the
//!   rolled-back history would do harm. So epochs and boot counts need not guard against it.
//!
//! A node whose store was lost and recreated also has a new boot id, whatever its name.
//!
//! # Key rotation
//!
//! Each key has its own sessions. A node with two keys ([`Sessions::renew`]) runs handshakes with
//! both, and encrypts with the newest key for which the peer has answered a handshake. So no
//! datagram is lost while nodes get the new key one by one.
//!
//! # Cost of rejecting a datagram
//!
//! A wrong magic, version, cluster, session or key id is rejected by a simple comparison.
//! Cryptography runs only for a session of the sender's address, or a handshake or request with a
//! known key id. An observer can copy those ids, and then causes as much work as a genuine
//! datagram.

mod handshake;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::{Duration, Instant};

use hashbrown::HashMap;
use ring::hmac;
use stateright::actor::Id;

use self::handshake::HandshakeState;
use crate::transport::key::{Key, SessionKey};
use crate::transport::peer_errors::normalize;
use crate::transport::wire::{self, HEADER, Handshake, Kind, Rejection};

/// Initial retry interval of a handshake. It doubles with each retry.
const FIRST_RETRY: Duration = Duration::from_millis(50);
/// Delay from a successful handshake to the next one.
const REFRESH_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum retry interval of a handshake. Retries never stop.
const MAX_RETRY: Duration = Duration::from_secs(2);
/// Grace period after a restart, in which datagrams of an unknown session are expected.
const RESTART_GRACE: Duration = Duration::from_secs(3);
/// Length of an HMAC-SHA256 signature.
const SIGNATURE: usize = 32;

/// Encrypts and decrypts the datagrams of one transport.
pub(in crate::transport) struct Sessions {
    cluster: u64,
    pub boot_id: u128,
    /// Counter for datagram nonces and handshake challenges.
    numbers: AtomicU64,
    state: RwLock<State>,
}

/// The cluster keys and the sessions with each peer. Invariant: each peer has one session per key,
/// in the order of `keys`.
struct State {
    /// The cluster keys, newest first. Empty if traffic is unencrypted.
    keys: Vec<ClusterKey>,
    peers: HashMap<SocketAddr, Vec<Session>>,
    /// A local actor whose address the peers know, used as the source of handshakes.
    caller: Id,
}

struct ClusterKey {
    key: Key,
    name: u32,
    signer: hmac::Key,
}

/// The result of processing a handshake message.
#[derive(Default)]
pub(in crate::transport) struct HandshakeOutcome {
    /// The datagram to send back.
    pub answer: Option<Vec<u8>>,
    /// Whether a session was established.
    pub is_established: bool,
    /// Whether the peer's boot id is new to all of this node's sessions with it, as happens after
    /// the peer restarts.
    pub is_new: bool,
}

/// A session with one peer under one cluster key.
struct Session {
    side: HandshakeState,
    /// The sending and receiving keys, once the peer's boot id is known.
    ciphers: Option<(SessionKey, SessionKey)>,
    /// When the session was created, or a different boot id was last seen.
    since: Instant,
    /// When the next handshake is due, and the retry interval after it.
    next: (Instant, Duration),
}

impl From<&Key> for ClusterKey {
    fn from(key: &Key) -> Self {
        Self { key: key.clone(), name: key.number(), signer: key.signer() }
    }
}

impl Session {
    fn new(first_challenge: u64, now: Instant) -> Self {
        let side = HandshakeState { peer_boot_id: 0, challenge: first_challenge };
        Self { side, ciphers: None, since: now, next: (now, FIRST_RETRY) }
    }

    /// Returns whether the peer is responsive: the session is established, and at most two
    /// consecutive handshakes are unanswered.
    fn answers(&self) -> bool {
        self.ciphers.is_some() && self.next.1 <= FIRST_RETRY * 4
    }

    /// Schedules the next handshake. `before` is the handshake state from before the peer's latest
    /// message was processed.
    fn reschedule(&mut self, before: HandshakeState, now: Instant) {
        self.next = match (before.challenge, self.side.challenge) {
            (0, 0) => self.next,
            (_, 0) => (now + REFRESH_INTERVAL, FIRST_RETRY),
            (0, _) => (now, FIRST_RETRY),
            _ => self.next,
        };
    }
}

impl Sessions {
    /// Creates a transport's session table. Without keys, datagrams only get a checksum.
    pub fn new(cluster: u64, boot_id: u128, keys: &[Key]) -> Self {
        let keys = keys.iter().map(ClusterKey::from).collect();
        let state = State { keys, peers: HashMap::new(), caller: Id::from(0) };
        Self { cluster, boot_id, numbers: AtomicU64::new(1), state: RwLock::new(state) }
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
        let mut links = state.peers.get(&normalize(to)).into_iter().flatten();
        let Some((cipher, _)) = links.find_map(|link| link.ciphers.as_ref()) else { return false };
        cipher.seal(datagram, self.number());
        true
    }

    /// Authenticates and decrypts a datagram in place. Returns its kind and body.
    pub fn open<'a>(
        &self,
        datagram: &'a mut [u8],
        from: SocketAddr,
    ) -> Result<(Kind, &'a [u8]), Rejection> {
        let header = wire::header(datagram, self.cluster)?;
        let state = self.read();
        if header.kind == Kind::Handshake {
            state.verify_signature(datagram, from)?;
            return Ok((Kind::Handshake, &datagram[HEADER..]));
        }
        if (header.link == 0) != state.keys.is_empty() {
            return Err(Rejection::OtherKey);
        }
        if state.keys.is_empty() {
            let is_whole = header.tag == wire::checksum(datagram);
            return is_whole
                .then_some((header.kind, &datagram[HEADER..]))
                .ok_or(Rejection::Damaged);
        }
        let Some(links) = state.peers.get(&normalize(from)) else { return Err(Rejection::NoLink) };
        let mut ciphers = links.iter().filter_map(|link| link.ciphers.as_ref());
        if let Some((_, cipher)) = ciphers.find(|(_, cipher)| cipher.name == header.link) {
            let opened = cipher.open(&header, datagram).ok_or(Rejection::Forged)?;
            return Ok((header.kind, opened));
        }
        let is_new = links.iter().any(|link| link.since.elapsed() < RESTART_GRACE);
        Err(if is_new { Rejection::Late } else { Rejection::NoLink })
    }

    /// Replaces the set of peers. `caller` is a local actor, used as the source of handshakes.
    pub fn set_peers(&self, peers: &[SocketAddr], caller: Id) {
        let (mut state, now) = (self.write(), Instant::now());
        let State { keys, peers: known, .. } = &mut *state;
        known.retain(|peer, _| peers.contains(peer));
        for peer in peers {
            let links = || keys.iter().map(|_| Session::new(self.number(), now)).collect();
            known.entry(*peer).or_insert_with(links);
        }
        state.caller = caller;
    }

    /// Replaces the cluster keys, given newest first. Sessions under keys that are still listed are
    /// kept. This cannot turn encryption on or off.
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
                let stays = stays.map(|index| before.swap_remove(index).1);
                stays.unwrap_or_else(|| Session::new(self.number(), now))
            }));
        }
        *known = keys.iter().map(ClusterKey::from).collect();
    }

    /// Returns the keys, the newest first.
    pub fn keys(&self) -> Vec<Key> {
        self.read().keys.iter().map(|known| known.key.clone()).collect()
    }

    /// Returns the peers that have not recently answered a handshake under any cluster key.
    pub fn silent(&self) -> Vec<SocketAddr> {
        let state = self.read();
        let is_silent =
            |links: &[Session]| !links.is_empty() && !links.iter().any(Session::answers);
        state.peers.iter().filter(|(_, links)| is_silent(links)).map(|(peer, _)| *peer).collect()
    }

    /// Returns whether a peer has recently answered a handshake.
    pub fn answers(&self, peer: SocketAddr) -> bool {
        self.read().peers.get(&normalize(peer)).into_iter().flatten().any(Session::answers)
    }

    /// Puts off repeating the finished handshakes with these peers, which answer over QUIC.
    pub fn postpone(&self, peers: &[SocketAddr], until: Instant) {
        let mut state = self.write();
        for peer in peers {
            let links = state.peers.get_mut(peer).into_iter().flatten();
            let finished = links.filter(|it| it.side.challenge == 0 && it.ciphers.is_some());
            finished.for_each(|link| link.next.0 = until);
        }
    }

    /// Returns when the next handshake is due, if any.
    pub fn next_handshake(&self) -> Option<Instant> {
        self.read().peers.values().flatten().map(|link| link.next.0).min()
    }

    /// Sends the handshakes that are due.
    pub fn handshake(&self, now: Instant, send: &mut dyn FnMut(&[u8], SocketAddr)) {
        let mut state = self.write();
        let State { keys, peers, caller } = &mut *state;
        for (peer, links) in peers {
            for (known, link) in keys.iter().zip(links) {
                let (due, pause) = link.next;
                if now < due {
                    continue;
                }
                link.side.ask(self.number());
                link.next = (now + pause, (pause * 2).min(MAX_RETRY));
                let (src, boot_id, challenge) = (*caller, self.boot_id, link.side.challenge);
                let handshake =
                    Handshake { src, key: known.name, boot_id, challenge, answers: (0, 0) };
                send(&self.sign(known, &handshake), *peer);
            }
        }
    }

    /// Processes a handshake message whose signature and source address are already verified.
    pub fn on_handshake(&self, from: SocketAddr, handshake: &Handshake) -> HandshakeOutcome {
        let (mut state, now) = (self.write(), Instant::now());
        let State { keys, peers, caller } = &mut *state;
        let index = keys.iter().position(|known| known.name == handshake.key);
        let (Some(index), Some(links)) = (index, peers.get_mut(&normalize(from))) else {
            return HandshakeOutcome::default();
        };
        let boot_ids: Vec<_> = links.iter().map(|link| link.side.peer_boot_id).collect();
        let known = &keys[index];
        let link = &mut links[index];
        let before = link.side;
        let answer = link.side.on_handshake(self.boot_id, handshake, self.number());
        link.reschedule(before, now);
        if handshake.boot_id != before.peer_boot_id {
            link.since = now;
            if link.side.challenge != 0 {
                // The peer has restarted or has just loaded this cluster key, so reset the
                // handshake retry backoff.
                link.next = (link.next.0.min(now + FIRST_RETRY), FIRST_RETRY);
            }
        }
        // Derive the session keys if the peer's boot id has changed, or if they were cleared by a
        // handshake under another cluster key.
        let is_answered = before.challenge != 0 && link.side.challenge == 0;
        let is_established =
            link.side.peer_boot_id != before.peer_boot_id || is_answered && link.ciphers.is_none();
        if is_established {
            let (mine, peer_boot_id) = (self.boot_id, link.side.peer_boot_id);
            let cipher = |from, to| SessionKey::new(&known.key, from, to);
            link.ciphers = Some((cipher(mine, peer_boot_id), cipher(peer_boot_id, mine)));
            // Invalidate this peer's sessions under other cluster keys if they were established
            // with a different boot id.
            for other in links.iter_mut().filter(|other| other.side.peer_boot_id != peer_boot_id) {
                (other.ciphers, other.next) = (None, (now, FIRST_RETRY));
            }
        }
        let answer = answer.map(|answer| self.sign(known, &Handshake { src: *caller, ..answer }));
        let is_new = is_established && !boot_ids.contains(&links[index].side.peer_boot_id);
        HandshakeOutcome { answer, is_established, is_new }
    }

    fn sign(&self, known: &ClusterKey, handshake: &Handshake) -> Vec<u8> {
        let mut datagram = Vec::with_capacity(HEADER + Handshake::LENGTH + SIGNATURE);
        wire::begin(&mut datagram, Kind::Handshake, self.cluster);
        handshake.write(&mut datagram);
        let signature = hmac::sign(&known.signer, &datagram);
        datagram.extend_from_slice(signature.as_ref());
        datagram
    }

    /// Returns a number that this transport has never used, for a nonce or a handshake challenge.
    fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    /// Locks the session state for reading, ignoring poisoning, since no update can panic halfway.
    fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Verifies that a handshake message is signed with one of the cluster keys.
    fn verify_signature(&self, datagram: &[u8], from: SocketAddr) -> Result<(), Rejection> {
        const SIGNED_LEN: usize = HEADER + Handshake::LENGTH;
        if datagram.len() != SIGNED_LEN + SIGNATURE {
            return Err(Rejection::Damaged);
        }
        let (signed, signature) = datagram.split_at(SIGNED_LEN);
        let key = Handshake::read(&signed[HEADER..])?.key;
        let Some(known) = self.keys.iter().find(|known| known.name == key) else {
            let mut links = self.peers.get(&normalize(from)).into_iter().flatten();
            let answers = links.any(Session::answers);
            return Err(if answers { Rejection::RotatingKey } else { Rejection::OtherKey });
        };
        hmac::verify(&known.signer, signed, signature).map_err(|_| Rejection::Forged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::wire::CLEAR;

    /// Returns two transports that have completed a handshake, with their addresses.
    fn linked() -> [(Sessions, SocketAddr); 2] {
        let keys = [Key::from_bytes([1; 32])];
        let at = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        let nodes = [(1, 2), (2, 1)].map(|(mine, peer)| {
            let sessions = Sessions::new(9, u128::from(mine), &keys);
            sessions.set_peers(&[at(peer)], Id::from(usize::from(mine)));
            (sessions, at(mine))
        });
        let mut in_flight = Vec::new();
        nodes[0]
            .0
            .handshake(Instant::now(), &mut |handshake, _| in_flight.push(handshake.to_vec()));
        let mut to = 1;
        while let Some(mut handshake) = in_flight.pop() {
            let ((sessions, _), (_, from)) = (&nodes[to], &nodes[1 - to]);
            let (_, body) = sessions.open(&mut handshake, *from).unwrap();
            in_flight.extend(sessions.on_handshake(*from, &Handshake::read(body).unwrap()).answer);
            to = 1 - to;
        }
        nodes
    }

    /// Nodes reload their key files at different times. A handshake with an unknown key is
    /// therefore not reported as a peer error, as long as the two nodes still share another key.
    #[test]
    fn a_question_with_a_key_of_its_own_is_no_wonder_while_another_key_is_shared() {
        let rejection = |receiver: &Sessions, from, key| {
            let stranger = Sessions::new(9, 1, &[Key::from_bytes([key; 32])]);
            let handshake =
                Handshake { src: Id::from(1), key: 0, boot_id: 1, challenge: 1, answers: (0, 0) };
            let known = &stranger.read().keys[0];
            let mut handshake = stranger.sign(known, &Handshake { key: known.name, ..handshake });
            receiver.open(&mut handshake, from).map(|_| ())
        };
        let [(_, at), (receiver, _)] = linked();
        assert_eq!(rejection(&receiver, at, 1), Ok(()));
        assert_eq!(rejection(&receiver, at, 2), Err(Rejection::RotatingKey));
        let elsewhere = SocketAddr::from(([127, 0, 0, 1], 9));
        assert_eq!(rejection(&receiver, elsewhere, 2), Err(Rejection::OtherKey));
        // Once the peer drops the shared key, it stops answering handshakes, and its unknown key is
        // then reported as an error.
        let mut now = Instant::now() + REFRESH_INTERVAL;
        for _ in 0..4 {
            receiver.handshake(now, &mut |_, _| {});
            now += REFRESH_INTERVAL;
        }
        assert_eq!(rejection(&receiver, at, 2), Err(Rejection::OtherKey));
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
            let (plaintext, rounds) = (datagram(length), 200_000_000 / (length as u32 + 2000));
            let mut buffer = plaintext.clone();
            let mut time = |what: &str, run: &mut dyn FnMut(&mut Vec<u8>)| {
                let best = (0..7).map(|_| {
                    let start = Instant::now();
                    (0..rounds / 7).for_each(|_| run(&mut buffer));
                    start.elapsed() / (rounds / 7)
                });
                println!("{length} bytes: {what} {:?}", best.min().unwrap_or_default());
            };
            time("copied", &mut |buffer| buffer.copy_from_slice(&plaintext));
            time("checksum", &mut |buffer| assert_ne!(wire::checksum(buffer), [1; 16]));
            time("sealed", &mut |buffer| assert!(sender.seal(buffer, there)));
            let mut sealed = plaintext.clone();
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

#[cfg(test)]
mod golden;
