//! Feature levels, which let different releases run in one cluster.
//!
//! A release that changes what nodes send or store adds a level, and a method for each change. Code
//! calls those methods and does not compare levels.
//!
//! Older releases and levels differ in these ways, among others:
//!
//! - In 0.1.9, a backlog of requests also delays the detection of failures, and a blocked client at
//!   another chain's node polls every 100 ms. At level 2, a ring's write takes two syncs.
//! - In 0.1.8, a node does not say that it is busy. It advances the microseconds of `TIME` only for
//!   a connection's first 500 commands in a millisecond.
//! - At level 1, a tracked script invalidates all keys, `NOLOOP` has no effect, and `PUBSUB NUMSUB`
//!   costs a write for each member of a single chain.
//!
//! Until writes have converted a collection of level 1, a trim writes each member's rows, and
//! `LREM` rewrites up to two thirds of a list. Random members are uniform only for 500 draws in one
//! command, script or transaction, and not if a scan has removed most others in its order. A long
//! string stays one row until it is written again, and even `EXISTS` reads all of it.

/// A feature level that this release supports. It has no default, so that none is used by accident.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(u8);

impl Level {
    /// The level of release 0.1.8. Every cluster starts with it.
    pub const ONE: Level = Level(1);
    /// The level of release 0.1.9.
    pub const TWO: Level = Level(2);
    /// The level of release 0.1.10.
    pub const THREE: Level = Level(3);
    /// The level of release 0.1.11.
    pub const FOUR: Level = Level(4);
    /// The highest level that this release supports.
    pub const NEWEST: Level = Level::FOUR;

    /// Returns the level with this number, or `None` if this release does not support it.
    #[inline]
    pub fn new(number: u32) -> Option<Level> {
        let level = Level(number.try_into().ok()?);
        (Level::ONE..=Level::NEWEST).contains(&level).then_some(level)
    }

    /// Returns a level of a later release.
    #[cfg(test)]
    pub(crate) fn unsupported(number: u8) -> Level {
        Level(number)
    }

    /// Lists the supported levels, oldest first.
    pub fn all() -> impl Iterator<Item = Level> {
        (Level::ONE.0..=Level::NEWEST.0).map(Level)
    }

    /// Returns the number that nodes announce and store.
    #[inline]
    pub const fn number(self) -> u32 {
        self.0 as u32
    }
}

/// Defines for each feature a method that says whether a level has it.
macro_rules! features {
    ($($(#[$doc:meta])+ $name:ident: $first:ident,)+) => {
        impl Level {$(
            $(#[$doc])+
            #[inline]
            pub const fn $name(self) -> bool {
                self.0 >= Level::$first.0
            }
        )+}
    };
}

features! {
    /// Whether a chain's replicas compare their data.
    has_audits: ONE,
    /// Whether stores have format 6, with packed collections and chunks of long strings.
    packs_rows: TWO,
    /// Whether there may be rows for functions, deadlines of fields, imports and `SCAN` cursors.
    has_auxiliary_rows: TWO,
    /// Whether a batch stores its time with the data. Otherwise runs carry a timestamp.
    stores_time: TWO,
    /// Whether runs carry the limits of `[limits]`, and so commands may be large. Otherwise the
    /// limits are fixed, and a large command with several keys is split.
    carries_limits: TWO,
    /// Whether scans and set operations skip rows that cannot matter, and count less work.
    skips_rows: TWO,
    /// Whether a listing of keys may start at the prefix of its pattern.
    lists_by_prefix: TWO,
    /// Whether a script may run as a read, outside the log.
    reads_scripts: TWO,
    /// Whether nodes pass `SCRIPT KILL` on.
    kills_scripts: TWO,
    /// Whether log entries carry notes for `CLIENT TRACKING`.
    has_tracking_notes: TWO,
    /// Whether nodes answer each other's requests outside the log.
    has_peer_requests: TWO,
    /// Whether nodes pass messages and invalidations on to other chains.
    relays_messages: TWO,
    /// Whether nodes tell each other of their subscribers. Otherwise they ask through the log.
    shares_subscribers: TWO,
    /// Whether a tail may send pages before its learner asks for them.
    reads_pages_ahead: THREE,
    /// Whether an import records the keys that clients write, and why it has failed.
    guards_imports: THREE,
    /// Whether runs carry the memory of the smallest node, which lowers their limits.
    carries_memory: THREE,
    /// Whether nodes open QUIC connections to each other.
    has_quic: THREE,
    /// Whether a ring's replicas handle keys in groups, and keep promises in memory.
    groups_keys: THREE,
    /// Whether stores have format 7, whose journal refers to values in earlier records.
    journals_references: THREE,
    /// Whether chains can be added, and keys can move between them.
    moves_keys: THREE,
    /// Whether a chain's members tell other nodes of the writes that blocked clients wait for.
    wakes_other_chains: THREE,
    /// Whether a chain works around cut links, lossy links and slow disks.
    handles_partial_failures: FOUR,
    /// Whether the other chains copy their functions and `notify-keyspace-events` from the first.
    /// Otherwise each chain executes a change of them.
    copies_shared_rows: FOUR,
    /// Whether nodes agree on zones, `cluster-mode` and the restore that may write. Otherwise each
    /// uses the zones and the mode that it has started with.
    has_metadata: FOUR,
}
