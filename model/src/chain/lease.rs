//! A replica's side of its lease: the right to answer reads without asking another actor.
//!
//! See [`coordinator`](crate::coordinator), section "Leases". A lease is timed from when the
//! heartbeat that asked for it was *sent*: its timer is set then, not when the grants arrive. Every
//! heartbeat that may still win a lease has its own timer, so grants may take longer to arrive than
//! the heartbeat interval.

use stateright::actor::Id;
use std::collections::BTreeSet;

/// Number of lease timers, and so the maximum number of heartbeats tracked at once. It exceeds the
/// number of heartbeats sent during one lease period.
const SLOTS: u8 = 8;

/// A replica's lease, and the heartbeats that may renew it. Only `boot` survives a crash.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub struct Lease {
    /// The replica's boot counter. Invariant: increases with every restart, so that grants from
    /// before a restart are ignored.
    pub boot: u32,
    /// Number of the newest heartbeat. Invariant: grows with each heartbeat.
    pub n: u64,
    /// Unexpired heartbeats that still lack a majority of grants, oldest first. All are newer than
    /// `held`. Invariant: no two share a timer slot.
    pub asked: Vec<Heartbeat>,
    /// The lease: the newest unexpired heartbeat that a majority of coordinators has granted.
    pub held: Option<Heartbeat>,
}

/// A sent heartbeat, with the grants that it has received.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub struct Heartbeat {
    /// Sequence number of the heartbeat.
    pub n: u64,
    /// Index of the lease-expiry timer (`Timer::Lapse`) that was set when the heartbeat was sent.
    pub slot: u8,
    /// The coordinators that have granted a lease for this heartbeat.
    pub grants: BTreeSet<Id>,
}

impl Lease {
    /// Returns whether the replica holds a lease, and so may answer reads.
    pub fn is_live(&self) -> bool {
        self.held.is_some()
    }

    /// Returns all heartbeats whose timers still run.
    pub fn counted(&self) -> impl Iterator<Item = &Heartbeat> {
        self.held.iter().chain(&self.asked)
    }

    /// Allocates the next heartbeat number, without tracking lease grants for that heartbeat.
    pub(super) fn number(&mut self) -> u64 {
        self.n += 1;
        self.n
    }

    /// Registers a heartbeat that requests a lease, and returns its number and timer slot. If all
    /// slots are taken, it replaces the oldest waiting heartbeat.
    pub(super) fn ask(&mut self, has_own_timers: bool) -> (u64, u8) {
        let n = self.number();
        if !has_own_timers {
            self.asked.push(Heartbeat { n, slot: 0, grants: BTreeSet::new() });
            return (n, 0);
        }
        let free = (0..SLOTS).find(|slot| self.counted().all(|heartbeat| heartbeat.slot != *slot));
        let slot = free.unwrap_or_else(|| self.asked.remove(0).slot);
        self.asked.push(Heartbeat { n, slot, grants: BTreeSet::new() });
        (n, slot)
    }

    /// Returns whether heartbeat `n` still waits for a grant from `src`.
    pub(super) fn awaits(&self, src: Id, n: u64) -> bool {
        self.asked.iter().any(|asked| asked.n == n && !asked.grants.contains(&src))
    }

    /// Records an [awaited](Self::awaits) grant for heartbeat `n`. Once a majority has granted it,
    /// the replica holds a lease. Returns the timer slots of the older heartbeats that the new
    /// lease supersedes.
    pub(super) fn count(&mut self, src: Id, n: u64, majority: usize) -> Vec<u8> {
        let Some(place) = self.asked.iter().position(|asked| asked.n == n) else {
            return Vec::new();
        };
        self.asked[place].grants.insert(src);
        if self.asked[place].grants.len() < majority {
            return Vec::new();
        }
        let newer = self.asked.split_off(place + 1);
        let granted = self.asked.pop();
        let older = std::mem::replace(&mut self.asked, newer);
        let before = std::mem::replace(&mut self.held, granted);
        before.iter().chain(&older).map(|before| before.slot).collect()
    }

    /// Expires the heartbeat or the lease that uses this timer slot.
    pub(super) fn lapse(&mut self, slot: u8) {
        self.asked.retain(|asked| asked.slot != slot);
        self.held = self.held.take().filter(|held| held.slot != slot);
    }

    /// Drops the heartbeats that wait for grants, and returns their timer slots.
    pub(super) fn forget_asked(&mut self) -> Vec<u8> {
        self.asked.drain(..).map(|heartbeat| heartbeat.slot).collect()
    }

    /// Drops the lease and all waiting heartbeats, and returns their timer slots.
    pub(super) fn end(&mut self) -> Vec<u8> {
        let slots = self.counted().map(|heartbeat| heartbeat.slot).collect();
        self.asked.clear();
        self.held = None;
        slots
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_renewed_under_another_timer() {
        let (a, b, c) = (Id::from(7), Id::from(8), Id::from(9));
        let mut lease = Lease::default();
        assert_eq!(lease.ask(true), (1, 0));
        assert!(lease.awaits(a, 1) && !lease.awaits(a, 2));
        assert!(lease.count(a, 1, 2).is_empty());
        assert!(!lease.awaits(a, 1) && !lease.is_live(), "one vote is one vote");
        assert!(lease.count(b, 1, 2).is_empty());
        assert!(lease.is_live() && !lease.awaits(c, 1));
        assert_eq!(lease.ask(true), (2, 1));
        assert_eq!(lease.ask(true), (3, 2));
        assert!(lease.count(a, 2, 2).is_empty() && lease.count(a, 3, 2).is_empty());
        assert_eq!(lease.count(b, 2, 2), [0], "grants may come when later heartbeats are out");
        assert_eq!(lease.count(c, 3, 2), [1]);
        lease.lapse(1);
        assert!(lease.is_live());
        lease.lapse(2);
        assert!(!lease.is_live());
    }

    #[test]
    fn a_late_grant_does_not_bring_an_older_heartbeat_back() {
        let (a, b) = (Id::from(7), Id::from(8));
        let mut lease = Lease::default();
        lease.ask(true);
        lease.ask(true);
        lease.count(a, 1, 2);
        lease.count(a, 2, 2);
        assert_eq!(lease.count(b, 2, 2), [0]);
        assert!(!lease.awaits(b, 1), "the newer one is held");
        assert_eq!(lease.end(), [1]);
        assert!(!lease.is_live());
    }

    #[test]
    fn timers_are_bounded() {
        let mut lease = Lease::default();
        let slots: Vec<_> = (0..20).map(|_| lease.ask(true).1).collect();
        assert!(slots.iter().all(|slot| *slot < SLOTS));
        assert_eq!(lease.asked.len(), usize::from(SLOTS));
        assert!(!lease.awaits(Id::from(7), 12) && lease.awaits(Id::from(7), 13));
    }

    #[test]
    fn a_timer_ends_its_own_heartbeat_alone() {
        let mut lease = Lease::default();
        let ((first, slot), (second, _)) = (lease.ask(true), lease.ask(true));
        lease.lapse(slot);
        assert!(!lease.awaits(Id::from(7), first) && lease.awaits(Id::from(7), second));
    }
}
