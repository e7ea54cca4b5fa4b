//! The keys and the commands of the models of moves. The names of moving keys start with `k`.
//!
//! A leaf of a collection has at most 1,900 bytes, so two elements of 1,000 bytes need two rows.

use super::chain::Run::{self, Commands};
use super::setup::{Case, Move};
use chainring_commands::move_state::Mode;

const READS_OF_K: &[&str] = &["DUMP k; PEXPIRETIME k"];

const READS_OF_TWO: &[&str] = &["DUMP k; PEXPIRETIME k", "DUMP k2; PEXPIRETIME k2"];

const LIBRARY: &str =
    "FUNCTION LOAD '#!lua name=l\nredis.register_function(\"f\", function() end)'";

/// One short string.
pub(super) const STRING: Case = Case {
    first: &["SET k 1"],
    reads: &["GET k"],
    runs: &[Commands("DEL k"), Commands("SET k 1"), Commands("SET k 2")],
    ..Case::EMPTY
};

/// Two moves of one source, and a move there and back, for the late steps of the first.
pub(super) const TWO_MOVES: [Case; 2] = [
    Case {
        first: &["SET k 1; SET j 2"],
        reads: &["GET k", "GET j"],
        moves: &[Move::OF_K, Move { prefix: "j", ..Move::OF_K }],
        sends: 0,
        ..Case::EMPTY
    },
    Case { moves: &[Move::OF_K; 2], sends: 0, ..STRING },
];

/// Two counters.
pub(super) const COUNTERS: Case = Case {
    first: &["SET k 1; SET k2 1"],
    reads: &["GET k", "GET k2"],
    runs: &[Commands("INCR k"), Commands("INCR k2")],
    sends: 2,
    ..Case::EMPTY
};

/// A string that expires, unless a client renews it.
pub(super) const EXPIRING: Case = Case {
    first: &["SET k 1 PXAT 50"],
    reads: READS_OF_K,
    runs: &[Commands("PERSIST k"), Commands("SET k 2 PXAT 60")],
    ..Case::EMPTY
};

/// Several keys in two databases, of which some stay.
pub(super) const KEYS: [Case; 4] = [
    Case {
        first: &["SET k 1; SET k2 2 PXAT 50; SET stays 3; @1 SET k 4"],
        reads: &[
            "GET k",
            "GET k1",
            "DUMP k2; PEXPIRETIME k2",
            "GET stays",
            "@1 GET k",
            "@1 GET k2",
        ],
        runs: &[
            Commands("DEL k"),
            Commands("SET k1 5"),
            Commands("PERSIST k2"),
            Commands("SET k 6; @1 SET k 7; SET k2 8"),
            Commands("RENAME k2 k"),
            Commands("MOVE k2 1"),
            Commands("SET stays 9"),
            Run::Flush,
        ],
        ..Case::EMPTY
    },
    // Only one database moves, and its keys change places with those of another.
    Case {
        first: &["SET k 1; @1 SET k 2; @1 SET k2 3"],
        reads: &["GET k", "GET k2", "@1 GET k", "@1 GET k2"],
        moves: &[Move { db: Some(1), prefix: "", mode: Mode::Force, ..Move::OF_K }],
        runs: &[Commands("SET k 4"), Commands("@1 SET k 5"), Commands("@1 FLUSHDB")],
        splitting: &[Commands("SWAPDB 0 1"), Commands("COPY k k2 DB 1 REPLACE")],
        ..Case::EMPTY
    },
    // Only the slot of `k` moves.
    Case {
        first: &["SET k 1; SET k2 2"],
        reads: &["GET k", "GET k2"],
        moves: &[Move { prefix: "", slots: (7629, 7629), ..Move::OF_K }],
        runs: &[Commands("DEL k"), Commands("DEL k2")],
        ..Case::EMPTY
    },
    // A name of more than 510 bytes is in another table. Names that differ only after 384 bytes
    // have no order.
    Case {
        first: &["SET k*400a 1; SET k*400b 2 PXAT 50; SET k*510c 3"],
        reads: &["GET k*400a", "GET k*400b", "GET k*510c", "GET k*509d"],
        runs: &[
            Commands("SET k*400a 4"),
            Commands("SET k*400b 5"),
            Commands("SET k*510c 6"),
            Commands("SET k*509d 7"),
        ],
        ..Case::EMPTY
    },
];

/// Values of several rows.
pub(super) const COLLECTIONS: [Case; 7] = [
    Case {
        first: &["RPUSH k a*1000 b*1000 c*1000; RPUSH k2 d*1000 e*1000"],
        reads: READS_OF_TWO,
        runs: &[
            Commands("LSET k 0 f*1000; LSET k 2 g*1000"),
            Commands("LSET k2 0 h*1000; LSET k 1 i*1000"),
            Commands("LPOP k 2"),
            Commands("RENAME k2 k"),
            Commands("DEL k; RPUSH k j*1000 l*1000"),
            Commands("SET k 1"),
        ],
        ..Case::EMPTY
    },
    // Two changes of one key, so that notes name a row again, or name a replaced object.
    Case {
        first: &["RPUSH k a*1000 b*1000"],
        reads: READS_OF_K,
        runs: &[Commands("LSET k 1 c*1000"), Commands("DEL k"), Commands("RPUSH k d*1000 e*1000")],
        sends: 2,
        ..Case::EMPTY
    },
    // The shared rows come between two rows of one key.
    Case {
        first: &["RPUSH k a*1000 b*1000", LIBRARY],
        reads: READS_OF_K,
        runs: &[Commands("LSET k 0 c*1000"), Commands("FUNCTION FLUSH; LSET k 1 d*1000")],
        sends: 2,
        ..Case::EMPTY
    },
    Case {
        first: &["SET k a*30000"],
        reads: READS_OF_K,
        runs: &[Commands("SETRANGE k 25000 b"), Commands("APPEND k c"), Commands("SET k d*25000")],
        ..Case::EMPTY
    },
    Case {
        first: &["XADD k 1 f a*1000; XGROUP CREATE k g 0; XREADGROUP GROUP g c STREAMS k >"],
        reads: &["XRANGE k - +; XINFO GROUPS k"],
        runs: &[
            Commands("XADD k 2 f b*1000"),
            Commands("XACK k g 1"),
            Commands("XGROUP DESTROY k g"),
        ],
        ..Case::EMPTY
    },
    // The oldest layout has a row for each element.
    Case {
        old: &["HSET k f 1 g 2"],
        reads: &["HMGET k f g h; HLEN k"],
        runs: &[Commands("HSET k h 3"), Commands("HDEL k f"), Commands("PEXPIREAT k 50")],
        ..Case::EMPTY
    },
    Case {
        first: &[LIBRARY],
        reads: &["GET k"],
        runs: &[
            Commands("FUNCTION DELETE l"),
            Commands(
                "FUNCTION LOAD '#!lua name=m\nredis.register_function(\"g\", function() end)'",
            ),
            Run::Notifications(Some("KA")),
        ],
        moves: &[Move::OF_K, Move::OF_K],
        ..Case::EMPTY
    },
];

/// Values that sweeps change: they delete due keys, due fields and the rest of trimmed lists.
pub(super) const SWEPT: [Case; 5] = [
    Case {
        first: &["RPUSH k a*1000 b*1000; PEXPIREAT k 50"],
        reads: READS_OF_K,
        runs: &[Commands("PERSIST k"), Commands("RPUSH k c*1000")],
        ..Case::EMPTY
    },
    Case {
        first: &["HSET k f 1 g 2; HPEXPIREAT k 50 FIELDS 1 f"],
        reads: &["HMGET k f g; HPEXPIRETIME k FIELDS 2 f g"],
        runs: &[Commands("HPERSIST k FIELDS 1 f"), Commands("HPEXPIREAT k 60 FIELDS 1 g")],
        ..Case::EMPTY
    },
    Case {
        first: &["XADD k 1 f a; XGROUP CREATE k g 0; XREADGROUP GROUP g c STREAMS k >"],
        reads: &["XRANGE k - +; XINFO GROUPS k"],
        runs: &[Commands("XGROUP DESTROY k g"), Commands("DEL k")],
        ..Case::EMPTY
    },
    Case {
        old: &["RPUSH k a b c d e f g h i j k l m n o p q r s t", "LTRIM k 0 0"],
        reads: &["LRANGE k 0 -1"],
        runs: &[Commands("RPUSH k u")],
        ..Case::EMPTY
    },
    // The target's clock is behind, and the time of the keys must not go back.
    Case {
        first: &["SET k 1 PX 900"],
        reads: READS_OF_K,
        runs: &[Commands("PEXPIRE k 800")],
        skew: 500,
        ..Case::EMPTY
    },
];

const SPLIT: Case = Case {
    first: &["SET k 1; SET stays 2"],
    reads: &["GET k", "GET k2", "GET stays"],
    runs: &[
        Commands("MSET k 3 stays 4"),
        Commands("RENAME k k2"),
        Commands("EXISTS k stays"),
        Commands("EVAL 'return redis.call(\"GET\", \"k\")' 1 k2"),
        Commands("EVAL 'return redis.call(\"GET\", \"stays\")' 0"),
    ],
    splitting: &[
        Commands("RENAME k stays"),
        Commands("SINTER k2 other"),
        Commands("FLUSHDB"),
        Commands("MULTI; DBSIZE"),
        Commands("EVAL 'return redis.call(\"DBSIZE\")' 0"),
        Commands("MULTI; GET k; SET stays 5"),
        Commands("EVAL 'return redis.call(\"GET\", \"k\")' 0"),
        Commands("EVAL 'return redis.call(\"GET\", \"stays\")' 1 k"),
    ],
    ..Case::EMPTY
};

/// Commands that a move would split, and others like them, under each mode.
pub(super) const SPLITS: [Case; 5] = [
    SPLIT,
    // A whole database moves, and a script without keys goes along.
    Case {
        first: &["SET k 1; @1 SET k 2"],
        reads: &["GET k", "@1 GET k"],
        moves: &[Move { db: Some(1), prefix: "", ..Move::OF_K }],
        runs: &[
            Commands("FLUSHDB"),
            Commands("@1 FLUSHDB"),
            Commands("@1 EVAL 'return redis.call(\"GET\", \"k\")' 0"),
        ],
        splitting: &[Commands("SWAPDB 0 1")],
        ..Case::EMPTY
    },
    Case { moves: &[Move { watch_ms: 100, ..Move::OF_K }], ..SPLIT },
    Case { moves: &[Move { watch_ms: 100, mode: Mode::Check, ..Move::OF_K }], ..SPLIT },
    Case { moves: &[Move { mode: Mode::Force, ..Move::OF_K }], ..SPLIT },
];
