//! Searches all orders of two pipelined reads and two writes of one key. The table may evict at
//! any time, and the node may miss any commit. The client caches each reply as it arrives.

use super::*;
use crate::resp::pushes::{Push, Queue};
use chainring_model::front::delivery::{Delivery, Member};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Command,
    Script,
    Broadcast,
    Flush,
}

/// The number of the table's rule that is left out, or 0.
type Lack = u8;

#[derive(Clone, Debug, Default)]
struct World {
    table: Table,
    queue: Queue,
    delivery: Delivery,
    log: Vec<Change>,
    /// How many entries the node has been told of, or has missed.
    passed: usize,
    value: u8,
    sent: u64,
    /// What the executed reads have found.
    found: Vec<u8>,
    replied: u64,
    cached: Option<u8>,
    is_closed: bool,
}

impl World {
    /// Takes one of the steps, if it is possible.
    fn after(mut self, step: u8, kind: Kind, lack: Lack) -> Option<World> {
        let (key, executed) = (Bytes::from(*b"k"), self.found.len() as u64);
        let tell = &mut |_, replies, keys| {
            self.queue.put(if lack == 2 { 0 } else { replies }, Push::Invalidation(keys));
        };
        match step {
            0 if self.sent < 2 => {
                let is_known = kind != Kind::Script && lack != 1;
                self.table.read(1, self.sent, &[&*key][..is_known.into()]);
                self.sent += 1;
            }
            1 if executed < self.sent => {
                let read = Change::Read { tracker: 1, reply: executed, key: Some(key) };
                self.log.extend((kind == Kind::Script).then_some(read));
                self.found.push(self.value);
            }
            2 if self.replied < executed => {
                if lack == 1 {
                    self.table.read(1, self.replied, &[&key]);
                }
                self.cached = Some(self.found[self.replied as usize]);
                self.replied += 1;
            }
            3 if self.value < 2 => {
                let write = Change::Key { key, writer: 0 };
                self.log.push(if kind == Kind::Flush { Change::All } else { write });
                self.value += 1;
            }
            4 if self.passed < self.log.len() => {
                self.table.apply(&self.log[self.passed..][..1], tell);
                self.passed += 1;
                self.is_closed |= self.delivery.on_commit(self.passed as u64) && lack != 3;
            }
            5 if self.passed < self.log.len() => self.passed += 1,
            6 => self.cached = self.queue.take(self.replied).map(|_| None)?,
            7 if self.table.bytes > 0 => self.table.evict(0, tell),
            _ => return None,
        }
        Some(self)
    }

    /// Polls the replica, and returns whether the connection stays open.
    fn stays_open(&mut self) -> bool {
        let committed = self.passed as u64;
        let member = Member { committed, received: committed, has_lease: true };
        (0..2).all(|_| !self.delivery.on_poll(Some(member)))
    }
}

/// Returns whether the cache can come to rest with a stale value, and with the right one.
fn search(kind: Kind, lack: Lack) -> [bool; 2] {
    let mut start = World::default();
    start.table.enter(1, &(kind == Kind::Broadcast).then(Bytes::default).into_iter().collect());
    let (mut open, mut seen, mut outcomes) = (vec![start], BTreeSet::new(), [false; 2]);
    while let Some(mut world) = open.pop() {
        if world.is_closed || !seen.insert(format!("{world:?}")) {
            continue;
        }
        open.extend((0..8).filter_map(|step| world.clone().after(step, kind, lack)));
        let is_idle = world.replied == world.sent && world.passed == world.log.len();
        if let Some(cached) = world.cached.filter(|_| is_idle)
            && world.queue.take(world.replied).is_none()
            && (lack == 3 || world.stays_open())
        {
            outcomes[usize::from(cached == world.value)] = true;
        }
    }
    outcomes
}

#[test]
fn no_order_leaves_a_stale_value_in_a_cache() {
    for kind in [Kind::Command, Kind::Script, Kind::Broadcast, Kind::Flush] {
        assert_eq!(search(kind, 0), [false, true], "{kind:?}");
    }
}

#[test]
fn each_rule_is_needed() {
    for lack in 1..=3 {
        assert!(search(Kind::Command, lack)[0], "rule {lack}");
    }
    assert!(search(Kind::Broadcast, 2)[0]);
}

#[test]
fn a_full_table_invalidates_what_it_forgets() {
    let (mut table, mut told) = (Table::default(), BTreeSet::new());
    table.enter(1, &BTreeSet::new());
    for key in 0..100_u8 {
        table.read(1, key.into(), &[&[key.reverse_bits()]]);
        table.evict(10 * (1 + OVERHEAD), &mut |_, _, keys| told.extend(keys.unwrap()));
    }
    assert_eq!((table.totals(), told.len()), ([1, 10, 10, 0], 90));
    assert!(!told.iter().any(|key| table.has(key)));
}

#[test]
fn a_write_concerns_exactly_the_trackers_of_its_prefixes() {
    let (mut table, mut random) = (Table::default(), fastrand::Rng::with_seed(1));
    let mut text = || Bytes::from(Vec::from_iter((0..random.u8(..5)).map(|_| random.u8(..3))));
    let mut entered = BTreeMap::new();
    for round in 0..2000 {
        let (tracker, prefix, key) = (round % 20, text(), text());
        if round % 7 == 0 {
            table.leave(tracker);
            entered.remove(&tracker);
        } else {
            table.enter(tracker, &[prefix.clone()].into());
            entered.insert(tracker, prefix);
        }
        let expected = entered.iter().filter(|(_, prefix)| key.starts_with(prefix));
        let expected = BTreeSet::from_iter(expected.map(|(tracker, _)| *tracker));
        assert_eq!(table.audience(&[Change::Key { key, writer: 0 }]), expected);
        assert_eq!(table.totals()[3], BTreeSet::from_iter(entered.values()).len());
    }
}
