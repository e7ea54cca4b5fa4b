//! Reassembles fragmented messages.
//!
//! Declared lengths are not trusted: a message grows only as its fragments arrive. In-order
//! fragments are appended, and out-of-order fragments wait in a map. Memory is bounded per peer and
//! in total. A fragment beyond the bound is not acknowledged, so its sender retransmits it.
//!
//! A [large](crate::transport::large) message reserves its whole length at once, so that it is
//! never moved. Its pages are still touched only as its fragments arrive.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use stateright::actor::Id;

use crate::transport::transfers::{Arrivals, Reservation};
use crate::transport::wire::{BITMAP, Fragment};

/// Estimated memory overhead of an incomplete message. Counting it keeps a flood of tiny messages
/// within the memory limit too.
const OVERHEAD: usize = 512;
/// Memory overhead of an out-of-order fragment.
const AHEAD: usize = 64;
/// Factor by which a message's buffer grows. Each growth copies it.
const GROWTH: usize = 16;
/// Maximum number of completed messages remembered per peer, so that late retransmissions can still
/// be acknowledged.
const REMEMBERED: usize = 4096;

/// Identifies a fragmented message by its sender's per-process nonce and a sequence number.
type Name = (u64, u64);

pub(in crate::transport) struct Reassembly {
    per_peer: usize,
    in_total: usize,
    timeout: Duration,
    peers: HashMap<SocketAddr, Peer>,
    held: usize,
    /// The memory for large messages, if this reassembles those.
    arrivals: Option<Arc<Arrivals>>,
}

#[derive(Default)]
struct Peer {
    partial: HashMap<Name, Partial>,
    held: usize,
    completed: HashSet<Name>,
    in_order: VecDeque<Name>,
}

/// A partially reassembled message. `head` holds its first `next` fragments, `ahead` holds
/// fragments that arrived out of order, and `held` is its memory use in bytes.
struct Partial {
    fragment: Fragment,
    head: Vec<u8>,
    /// The checksum of `head`.
    checksum: crc32fast::Hasher,
    reservation: Option<Reservation>,
    next: u32,
    ahead: BTreeMap<u32, Box<[u8]>>,
    held: usize,
    began: Instant,
    touched: Instant,
}

/// The result of receiving a fragment.
#[derive(Debug)]
pub(in crate::transport) enum FragmentOutcome {
    /// The fragment was stored, and the message, whose first fragment arrived at this time, is
    /// still incomplete.
    Kept(Instant),
    /// The fragment completed this message.
    Complete(Vec<u8>),
    /// The fragment completed this large message.
    CompleteLarge(Vec<u8>, Reservation),
    /// The completed message has a wrong checksum.
    Damaged,
    /// The fragment is a duplicate.
    Duplicate,
    /// The reassembly buffer is full, or the fragment's header contradicts earlier fragments of the
    /// same message.
    Refused,
}

impl Reassembly {
    pub fn new(per_peer: usize, in_total: usize, timeout: Duration) -> Self {
        Self { per_peer, in_total, timeout, peers: HashMap::new(), held: 0, arrivals: None }
    }

    /// Creates the reassembly of large messages, whose memory `arrivals` bounds.
    pub fn of_large(arrivals: Arc<Arrivals>, timeout: Duration) -> Self {
        Self { arrivals: Some(arrivals), ..Self::new(usize::MAX, usize::MAX, timeout) }
    }

    /// Drops the incomplete messages of a peer that has restarted.
    pub fn forget(&mut self, peer: SocketAddr) {
        self.held -= self.peers.remove(&peer).map_or(0, |peer| peer.held);
    }

    /// Adds a fragment that [`Fragment::read`] has validated.
    pub fn take(
        &mut self,
        from: SocketAddr,
        fragment: &Fragment,
        bytes: &[u8],
        now: Instant,
    ) -> FragmentOutcome {
        let name = (fragment.nonce, fragment.number);
        let peer = self.peers.entry(from).or_default();
        if peer.completed.contains(&name) {
            return FragmentOutcome::Duplicate;
        }
        let known = peer.partial.get(&name);
        if let Some(partial) = known {
            let first = Fragment { index: fragment.index, ..partial.fragment };
            if first != *fragment {
                return FragmentOutcome::Refused;
            }
            if fragment.index < partial.next || partial.ahead.contains_key(&fragment.index) {
                return FragmentOutcome::Duplicate;
            }
        }
        let in_order = fragment.index == known.map_or(0, |partial| partial.next);
        let cost = bytes.len()
            + if known.is_none() { OVERHEAD } else { 0 }
            + if in_order { 0 } else { AHEAD };
        if peer.held + cost > self.per_peer || self.held + cost > self.in_total {
            return FragmentOutcome::Refused;
        }
        let (mut head, mut reservation, total) = (Vec::new(), None, fragment.total as usize);
        if let Some(arrivals) = self.arrivals.as_ref().filter(|_| known.is_none()) {
            self.held -= peer.drop_earlier_attempt(fragment);
            reservation = arrivals.reserve((fragment.src, fragment.dst), total);
            if reservation.is_none() || head.try_reserve_exact(total).is_err() {
                return FragmentOutcome::Refused;
            }
        }
        peer.held += cost;
        self.held += cost;
        let partial = peer.partial.entry(name).or_insert_with(|| Partial {
            fragment: *fragment,
            head,
            checksum: crc32fast::Hasher::new(),
            reservation,
            next: 0,
            ahead: BTreeMap::new(),
            held: 0,
            began: now,
            touched: now,
        });
        partial.held += cost;
        partial.touched = now;
        if in_order {
            partial.append(bytes);
            while let Some(bytes) = partial.ahead.remove(&partial.next) {
                partial.append(&bytes);
            }
        } else {
            partial.ahead.insert(fragment.index, bytes.into());
        }
        let began = partial.began;
        if partial.next < fragment.count() {
            return FragmentOutcome::Kept(began);
        }
        let Some(partial) = peer.partial.remove(&name) else {
            return FragmentOutcome::Kept(began);
        };
        peer.held -= partial.held;
        self.held -= partial.held;
        peer.remember(name);
        if partial.checksum.finalize() != fragment.checksum {
            return FragmentOutcome::Damaged;
        }
        match partial.reservation {
            Some(reservation) => FragmentOutcome::CompleteLarge(partial.head, reservation),
            None => FragmentOutcome::Complete(partial.head),
        }
    }

    /// Builds the acknowledgement for a fragment's message. Returns the index of the first missing
    /// fragment, and sets a bit in `bitmap` for each later fragment that has arrived.
    pub fn progress(
        &self,
        from: SocketAddr,
        fragment: &Fragment,
        bitmap: &mut Vec<u8>,
    ) -> Option<u32> {
        bitmap.clear();
        let peer = self.peers.get(&from)?;
        let name = (fragment.nonce, fragment.number);
        if peer.completed.contains(&name) {
            return Some(fragment.count());
        }
        let partial = peer.partial.get(&name)?;
        for index in partial.ahead.keys() {
            let bit = (index - partial.next) as usize;
            if bit >= BITMAP * 8 {
                break;
            }
            if bitmap.len() <= bit / 8 {
                bitmap.resize(bit / 8 + 1, 0);
            }
            bitmap[bit / 8] |= 1 << (bit % 8);
        }
        Some(partial.next)
    }

    /// Drops incomplete messages that have timed out, and returns how many were dropped.
    pub fn expire(&mut self, now: Instant) -> u64 {
        let mut expired = 0;
        for peer in self.peers.values_mut() {
            peer.partial.retain(|_, partial| {
                let keep = now.saturating_duration_since(partial.touched) < self.timeout;
                if !keep {
                    expired += 1;
                    peer.held -= partial.held;
                    self.held -= partial.held;
                }
                keep
            });
        }
        expired
    }

    /// Returns whether any message is incomplete.
    pub fn is_waiting(&self) -> bool {
        self.held > 0
    }
}

impl Partial {
    fn append(&mut self, fragment: &[u8]) {
        let length = self.head.len() + fragment.len();
        if length > self.head.capacity() {
            let capacity = (GROWTH * length).min(self.fragment.total as usize);
            self.head.reserve_exact(capacity - self.head.len());
        }
        self.head.extend_from_slice(fragment);
        self.checksum.update(fragment);
        self.next += 1;
    }
}

impl Peer {
    /// Drops the part of a message that its sender has started again, and returns its memory use.
    fn drop_earlier_attempt(&mut self, new: &Fragment) -> usize {
        let message = |it: &Fragment| (it.nonce, it.src, it.dst, it.total, it.checksum);
        let is_earlier = |it: &Fragment| message(it) == message(new) && it.number < new.number;
        let earlier = self.partial.extract_if(|_, it| is_earlier(&it.fragment)).next();
        let Some((name, Partial { held, .. })) = earlier else { return 0 };
        self.held -= held;
        self.remember(name);
        held
    }

    fn remember(&mut self, name: Name) {
        if self.in_order.len() == REMEMBERED
            && let Some(oldest) = self.in_order.pop_front()
        {
            self.completed.remove(&oldest);
        }
        self.in_order.push_back(name);
        self.completed.insert(name);
    }
}

/// Returns the source and destination for a fragment's acknowledgement.
pub(in crate::transport) fn answers(fragment: &Fragment) -> (Id, Id) {
    (fragment.dst, fragment.src)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FROM: &str = "127.0.0.1:1";

    fn pieces(message: &[u8], number: u64) -> Vec<(Fragment, Vec<u8>)> {
        let whole = Fragment {
            src: Id::from(1),
            dst: Id::from(2),
            nonce: 7,
            number,
            total: message.len() as u32,
            checksum: crc32fast::hash(message),
            size: 200,
            index: 0,
        };
        let index = |(index, bytes): (usize, &[u8])| {
            let index = index as u32;
            (Fragment { index, ..whole }, bytes.to_vec())
        };
        message.chunks(200).enumerate().map(index).collect()
    }

    #[test]
    fn any_order_gives_the_message_once() {
        let message: Vec<u8> = (0..10_000u32).map(|n| (n % 251) as u8).collect();
        let from = FROM.parse().unwrap();
        let now = Instant::now();
        let mut rng = fastrand::Rng::with_seed(3);
        for number in 0..50 {
            let mut reassembly = Reassembly::new(20_000, 20_000, Duration::from_secs(1));
            let mut pieces = pieces(&message, number);
            pieces.extend_from_within(..10);
            rng.shuffle(&mut pieces);
            let mut complete = 0;
            for (fragment, bytes) in &pieces {
                match reassembly.take(from, fragment, bytes, now) {
                    FragmentOutcome::Complete(whole) => {
                        assert_eq!(whole, message);
                        complete += 1;
                    }
                    FragmentOutcome::Kept(_) | FragmentOutcome::Duplicate => {}
                    other => panic!("{other:?}"),
                }
            }
            assert_eq!((complete, reassembly.held), (1, 0));
            let done = reassembly.progress(from, &pieces[0].0, &mut Vec::new());
            assert_eq!(done, Some(50));
        }
    }

    #[test]
    fn memory_is_bounded_and_comes_back() {
        let message = vec![1; 10_000];
        let from = FROM.parse().unwrap();
        let now = Instant::now();
        let mut reassembly = Reassembly::new(5000, 8000, Duration::from_secs(1));
        let mut refused = 0;
        for number in 0..100 {
            for (fragment, bytes) in pieces(&message, number).iter().skip(1) {
                if matches!(reassembly.take(from, fragment, bytes, now), FragmentOutcome::Refused) {
                    refused += 1;
                }
                assert!(reassembly.held <= 5000);
            }
        }
        assert!(refused > 4000);
        assert_eq!(reassembly.expire(now), 0);
        assert!(reassembly.expire(now + Duration::from_secs(2)) > 0);
        assert!(!reassembly.is_waiting());
    }

    #[test]
    fn a_damaged_whole_is_not_a_message() {
        let from = FROM.parse().unwrap();
        let mut reassembly = Reassembly::new(5000, 8000, Duration::from_secs(1));
        let mut pieces = pieces(&[1; 400], 1);
        pieces[1].1[0] = 2;
        let now = Instant::now();
        assert!(matches!(
            reassembly.take(from, &pieces[0].0, &pieces[0].1, now),
            FragmentOutcome::Kept(_)
        ));
        assert!(matches!(
            reassembly.take(from, &pieces[1].0, &pieces[1].1, now),
            FragmentOutcome::Damaged
        ));
    }

    #[test]
    fn a_large_message_that_starts_again_replaces_its_earlier_part() {
        let (arrivals, from) = (Arc::<Arrivals>::default(), "127.0.0.1:1".parse().unwrap());
        let mut reassembly = Reassembly::of_large(Arc::clone(&arrivals), Duration::from_secs(1));
        let (src, dst, checksum) = (Id::from(1), Id::from(2), crc32fast::hash(&[0; 600]));
        let completes =
            [(0, 200, 0), (1, 300, 0), (0, 200, 1), (1, 300, 1)].map(|(number, size, index)| {
                let fragment =
                    Fragment { src, dst, nonce: 7, number, total: 600, checksum, size, index };
                let outcome =
                    reassembly.take(from, &fragment, &vec![0; size.into()], Instant::now());
                matches!(outcome, FragmentOutcome::CompleteLarge(..))
            });
        assert_eq!(completes, [false, false, false, true]);
        assert!(arrivals.is_empty() && !reassembly.is_waiting());
    }
}
