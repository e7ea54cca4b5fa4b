//! Sealed links: a datagram counts only if a node of this cluster made it, for this very node.
//!
//! The proofs let a network lose, delay, reorder and repeat messages, and not forge them. This
//! module is what stands behind that. All nodes share a [`Key`]. Each datagram is sealed with
//! AES-256-GCM, by `ring`, in its place in the buffer; it is opened before anything in it is
//! parsed, and dropped where it does not open.
//!
//! # Where a datagram is good
//!
//! A node draws 128 random bits when it starts: its *start*. A *link* leads from one start to one
//! other, and has a key of its own that follows from the cluster's key and both starts, by HKDF. So
//! a datagram opens at the process that it was sealed for and nowhere else: not at another node,
//! not at its sender, and not at the same node after it has begun anew. The header with the
//! cluster's number is part of what the seal vouches for.
//!
//! # How nodes learn each other's starts
//!
//! They call each other before anything else, and every few seconds from then on. [`handshake`] has
//! the rules, and explores them to the end. Calls are signed with HMAC-SHA256, and hold nothing
//! secret. A link takes three calls. What two nodes would send to each other before that is lost
//! and counted; protocols bear it as they bear any loss.
//!
//! # No number is used twice
//!
//! AES-GCM breaks when two datagrams have the same key and nonce. The nonce is the number of the
//! datagram among all that this transport has sealed, for whatever link: a counter of 64 bits that
//! only grows. The key of a link holds the start of its sender. So two datagrams could only meet if
//! two transports drew the same 128 bits: after 2^32 starts of a cluster's nodes the odds of that
//! are 2^-65. The counter is in memory alone, so a machine must not be set back to a snapshot of
//! its *running* memory; leases would not survive that either.
//!
//! Of one key AES-GCM should not seal without end. After 2^44 blocks (256 TiB over one link, with
//! no start at either end and no new key) what an observer may learn by chance is still below
//! 2^-40.
//!
//! # What a recorded datagram can do when it is sent again
//!
//! - *In the lives of both nodes*: what the network of the models does, which repeats every message
//!   for ever. That is why there is no window of numbers that were seen. Nothing that is proved
//!   breaks; a cluster can be disturbed so, as by losing messages.
//! - *After its receiver has begun anew*: nothing, as it does not open.
//! - *After its sender has begun anew*: the same as in the first case, until its receiver has heard
//!   the new start; from then on nothing. In the models, too, what an actor said before a crash may
//!   arrive after it.
//! - *After a cluster was set back, whole, to older disks*: nothing, as all its nodes have started
//!   since. The models have no such return, and an `Install` or a vote from a future that was taken
//!   back would do harm. So numbers of epochs and boots need not refuse it.
//!
//! A store that was lost and made anew is a new start as well, whatever its node is called.
//!
//! # Two keys at a time
//!
//! Each key has links of its own. A node is given a new key beside the old one
//! ([`Seals::renew`]), asks its peers with both, and seals with the newest that a peer has answered
//! with. So no datagram is lost while one node after the other learns the new key; then the old one
//! can go.
//!
//! # What it costs to refuse
//!
//! Wrong magic, version, cluster, link or key: a comparison. Only what names a link of its sender's
//! address is deciphered, and only a call or a request that names a known key is hashed. An
//! observer can copy those names, and then costs a node what a genuine datagram of that length
//! does.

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

/// How soon a question is repeated at first; each time the pause doubles.
const REPEAT: Duration = Duration::from_millis(50);
/// How long after an answer a peer is asked again.
const AGAIN: Duration = Duration::from_secs(2);
/// The longest pause between two of them. A peer that is down is asked for ever.
const LONGEST_REPEAT: Duration = Duration::from_secs(2);
/// For how long after a node was new to its peer it is no wonder that one seals for another start.
const SETTLES: Duration = Duration::from_secs(3);
/// The bytes of a signature.
const SIGNATURE: usize = 32;

/// What seals and opens the datagrams of one transport.
pub(super) struct Seals {
    cluster: u64,
    start: u128,
    /// How many numbers were given out, to datagrams and questions.
    numbers: AtomicU64,
    state: RwLock<State>,
}

/// Invariant: each peer has a link for each key, in the order of the keys.
struct State {
    /// The newest first. Where there is none, links are not sealed.
    keys: Vec<Known>,
    peers: HashMap<SocketAddr, Vec<Link>>,
    /// An actor that lives here, whose address the peers know.
    caller: Id,
}

struct Known {
    key: Key,
    name: u32,
    signer: hmac::Key,
}

/// What a call came to.
#[derive(Default)]
pub(super) struct Heard {
    /// What to answer.
    pub answer: Option<Vec<u8>>,
    /// Whether it made a link.
    pub is_made: bool,
    /// Whether the peer is another process than the one that was known under any key.
    pub is_new: bool,
}

/// Both ways between this node and a peer, under one key.
struct Link {
    side: Side,
    /// To the peer and from there, since the peer has told its start.
    ways: Option<(Way, Way)>,
    /// When one of the two was last found to be new to the other.
    since: Instant,
    /// When a question may be sent, and how long the pause after it is.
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

    /// Whether the peer has answered lately: at most two questions in a row were lost.
    fn answers(&self) -> bool {
        self.ways.is_some() && self.next.1 <= REPEAT * 4
    }

    /// The peer has called, and this side was another one before.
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
    /// Without keys, datagrams have a checksum instead.
    pub fn new(cluster: u64, start: u128, keys: &[Key]) -> Self {
        let keys = keys.iter().map(Known::from).collect();
        let state = State { keys, peers: HashMap::new(), caller: Id::from(0) };
        Self { cluster, start, numbers: AtomicU64::new(1), state: RwLock::new(state) }
    }

    /// Seals a datagram in its place; `false` if there is no link to the peer yet.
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

    /// Opens a datagram in its place, and gives its kind and what is in it.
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

    /// Only these are peers from now on. The caller is an actor that lives here.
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

    /// These are the keys from now on, the newest first. Links of keys that stay go on. Whether
    /// links are sealed does not change in the life of a transport.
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

    /// The keys, the newest first.
    pub fn keys(&self) -> Vec<Key> {
        self.read().keys.iter().map(|known| known.key.clone()).collect()
    }

    /// The peers that have not answered lately, under any key.
    pub fn silent(&self) -> Vec<SocketAddr> {
        let state = self.read();
        let is_silent = |links: &[Link]| !links.is_empty() && !links.iter().any(Link::answers);
        state.peers.iter().filter(|(_, links)| is_silent(links)).map(|(peer, _)| *peer).collect()
    }

    /// When the next peer is to be asked, if there is any.
    pub fn next_call(&self) -> Option<Instant> {
        self.read().peers.values().flatten().map(|link| link.next.0).min()
    }

    /// Asks each peer, if it is time.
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

    /// Hears a call that was proved when it was opened, and comes from where its source lives.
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
                // The peer has begun anew, or has this key by now: it is asked soon, also where it
                // was asked in vain for long.
                link.next = (link.next.0.min(now + REPEAT), REPEAT);
            }
        }
        // The same start again, where the link of another key has heard of a newer one, is news,
        // too.
        let is_answered = before.asks != 0 && link.side.asks == 0;
        let is_made = link.side.theirs != before.theirs || is_answered && link.ways.is_none();
        if is_made {
            let (mine, theirs) = (self.start, link.side.theirs);
            let way = |from, to| Way::new(&known.key, from, to);
            link.ways = Some((way(mine, theirs), way(theirs, mine)));
            // Under its other key the peer is the same process: an older start is gone there, too.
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

    /// A number that nothing else has in this life.
    fn number(&self) -> u64 {
        self.numbers.fetch_add(1, Ordering::Relaxed)
    }

    /// Nothing panics half-way through a change, so a poisoned lock is sound.
    fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, State> {
        self.state.write().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Whether a call was signed by a node of this cluster.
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

    /// Two transports that have called each other, and their addresses.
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

    /// Two nodes look at a new key file at different moments, both when a key comes and when it
    /// goes. That is no trouble as long as a key is left that both know.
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
        // The peer has dropped the key that both knew: soon its silence is noticed.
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

    /// `cargo test --release -p chainring-runtime --lib a_datagram_costs -- --ignored --nocapture`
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
