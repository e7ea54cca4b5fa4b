//! Runs every command of the table on data of one size and of ten times that size, and compares
//! the rows that it reads and writes.

use crate::spec::Spec;
use crate::table::{all, lookup};
use crate::testing::{Store, split};
use std::collections::BTreeSet;

/// Requests that touch little of the keys that [`store`] makes. Those with `!` get an error.
pub(crate) const BOUNDED: &str = "
    GET k1; SET k1 a; SET b a NX; SET b a IFEQ y; SET l a; SETNX b a; SETEX h 9 a; PSETEX z 9 a
    GETSET k1 a; GETDEL k1; GETEX k1 EX 9; MGET k1 l; MSET k1 a s b; MSETNX b a; STRLEN b
    APPEND b a; GETRANGE b 9 20; SUBSTR b -9 -1; SETRANGE b 9 a; LCS k1 k2; !GET l; !LLEN b
    INCR k1; !INCR b; !DECR b; !INCRBY b 2; !DECRBY b 2; !INCRBYFLOAT b 2; !GETEX b EX 0
    GETBIT b 9; SETBIT b 9 1; BITCOUNT b 0 9; BITPOS b 1; BITPOS b 0 -9; BITOP OR l k1 k2
    BITFIELD b INCRBY u8 0 1 GET u8 #150000; BITFIELD_RO b GET u8 0
    DEL l h s z x e; UNLINK l h s z x e; EXISTS b l e; TOUCH b l; TYPE b; RANDOMKEY
    RENAME b l; RENAME e n; RENAMENX x n; COPY k1 l REPLACE; COPY l h; MOVE z 1; MOVE e 1
    OBJECT ENCODING b; OBJECT ENCODING z; OBJECT ENCODING l; OBJECT ENCODING s; OBJECT REFCOUNT b
    OBJECT IDLETIME b; !OBJECT FREQ b; DUMP k1; !RESTORE b 0 x; TIME; PUBLISH c m; SPUBLISH c m
    MEMORY USAGE b
    EXPIRE b 9; PEXPIRE l 9; EXPIREAT h 1; PEXPIREAT z 9999999; TTL b; PTTL b; EXPIRETIME b
    PEXPIRETIME b; PERSIST b
    SORT l BY nosort LIMIT 1000 5; SORT s BY nosort LIMIT 1000 5; SORT s BY nosort LIMIT 99999 5
    SORT_RO g BY nosort DESC LIMIT 0 5; SORT few BY h*->m1 GET k* STORE l
    LPUSH l a; RPUSH l a; LPUSHX l a; RPUSHX l a; LLEN l; LINDEX l 999; LRANGE l -9 -1
    LPOS l m5; LPOS l a RANK -1 MAXLEN 9; LSET l 999 a; LINSERT l AFTER m5 a; LREM l 1 m5
    LTRIM l 1 -2; LPOP l 5; RPOP l; BLPOP l 0; BRPOP l 0; LMPOP 1 l LEFT; BLMPOP 0 1 l RIGHT
    LMOVE l l LEFT RIGHT; BLMOVE l n LEFT LEFT 0; RPOPLPUSH l l; BRPOPLPUSH l n 0
    HSET h a b; HMSET e m1 b; HSETNX h a b; HGET e m1; HMGET h m1 a; HDEL e m1; HLEN e
    HEXISTS h m1; HSTRLEN h m1; HINCRBY h m1 1; HINCRBYFLOAT h m1 1; HRANDFIELD h 3 WITHVALUES
    HRANDFIELD e -3; HSCAN h 0; HSCAN h 0 MATCH a*; HEXPIRE h 9 FIELDS 1 m1
    HPEXPIRE e 9 FIELDS 1 m1; HEXPIREAT e 1 FIELDS 1 m1; HPEXPIREAT e 9999999 FIELDS 1 m1
    HTTL e FIELDS 1 m1; HPTTL e FIELDS 1 m1; HEXPIRETIME e FIELDS 1 m1; HPEXPIRETIME e FIELDS 1 m1
    HPERSIST e FIELDS 1 m1; HGETDEL e FIELDS 1 m1; HGETEX e EX 9 FIELDS 1 m1
    HSETEX e EX 9 FIELDS 1 a b
    SADD s a; SREM s m1; SMOVE s few m9; SCARD s; SISMEMBER s m1; SMISMEMBER s m1 a; SSCAN s 0
    SRANDMEMBER s 3; SRANDMEMBER s -3; SPOP s 3; SINTER s few; SINTER s n; SUNION few n; SDIFF few s
    SINTERCARD 2 s s LIMIT 3; SINTERSTORE n s few; SUNIONSTORE s few; SDIFFSTORE n few s
    ZADD z 5 a; ZINCRBY z 999 m1; ZREM z m1; ZCARD z; ZSCORE z m1; ZMSCORE z m1 a; ZRANK z m999
    ZREVRANK z m1; ZRANGE z -5 -1; ZRANGE z 0 inf BYSCORE LIMIT 999 5; ZREVRANGE z 0 5
    ZRANGEBYSCORE z 5 9; ZREVRANGEBYSCORE z inf 0 LIMIT 0 5; ZRANGEBYLEX lex [m5 + LIMIT 0 5
    ZREVRANGEBYLEX lex + - LIMIT 9 5; ZRANGESTORE g z 0 5; ZCOUNT z 5 inf; ZLEXCOUNT lex [m2 +
    ZREMRANGEBYRANK z 5 9; ZREMRANGEBYSCORE z 5 9; ZREMRANGEBYLEX lex [m5 [m5; ZPOPMIN z 2
    ZPOPMAX z; BZPOPMIN z 0; BZPOPMAX z 0; ZMPOP 1 z MIN; BZMPOP 0 1 z MAX; ZUNION 1 few
    ZINTER 3 z s few; ZDIFF 2 few z; ZUNIONSTORE z 1 few; ZINTERSTORE n 2 z few
    ZDIFFSTORE n 2 few z; ZINTERCARD 2 z lex LIMIT 3; ZINTERCARD 2 s z LIMIT 3; ZRANDMEMBER z 3
    ZRANDMEMBER z -3; ZSCAN z 0
    XADD x * a b; XADD x MINID 3 * a b; XTRIM x MINID 5; XTRIM x MAXLEN ~ 0 LIMIT 100; XDEL x 9
    XLEN x; XRANGE x - + COUNT 5; XREVRANGE x + - COUNT 5; XSETID x 99999
    XREAD COUNT 5 STREAMS x 0; XREADGROUP GROUP new c COUNT 5 STREAMS x >
    XREADGROUP GROUP g c COUNT 5 STREAMS x 0; XACK x g 9; XPENDING x g; XPENDING x g - + 5
    XPENDING x g - + 5 idle; XCLAIM x g d 0 9; XAUTOCLAIM x g d 0 0 COUNT 5
    XAUTOCLAIM x g d 999 0 COUNT 5; XGROUP CREATE x n 9; XGROUP SETID x g 9; XGROUP DESTROY x g
    XGROUP CREATECONSUMER x g d; XGROUP DELCONSUMER x g idle; XGROUP RESTORE x g d 1 1
    XINFO STREAM x; XINFO STREAM x FULL COUNT 5; XINFO GROUPS x; XINFO CONSUMERS x g
    PFADD n a; !PFADD b a; !PFCOUNT b; !PFMERGE n b
    GEOADD g 13 52 a; GEODIST g m1 m2; GEOHASH g m1; GEOPOS g m1
    GEOSEARCH g FROMLONLAT 13.1 52 BYRADIUS 50 km COUNT 5 ANY; GEORADIUS g 13.1 52 50 km COUNT 5 ANY
    GEOSEARCHSTORE z g FROMMEMBER m1 BYBOX 9 9 m; GEORADIUS_RO g 13.1 52 9 m
    GEORADIUSBYMEMBER g m1 9 m; GEORADIUSBYMEMBER_RO g m1 50 km COUNT 5 ANY
    EVAL 'return 1' 1 b; EVAL_RO 'return 1' 1 l; !EVALSHA x 0; !EVALSHA_RO x 0; FCALL f1 0
    !FCALL_RO f1 0; !FUNCTION KILL; IMPORT STATE k1
    DBSIZE; ECHO a; PING; SELECT 1; WAIT 0 0; WAITAOF 0 0 0; SCAN 0; KEYS le*";

/// Requests that touch all of something. They show that the sizes are far enough apart.
/// The last three stop growing at larger sizes: `MEMORY USAGE` reads up to 2 MiB, and a string of
/// more than 5 MB is left to sweeps.
const GROWING: &str = "
    GET b; LRANGE l 0 -1; HKEYS h; HVALS h; HGETALL h; SMEMBERS s; ZRANGE z 0 -1; XRANGE x - +
    SWAPDB 0 1; FUNCTION LIST; FUNCTION STATS; FUNCTION FLUSH; FUNCTION DELETE all
    KEYS *; FLUSHDB; FLUSHALL; MEMORY USAGE l; DEL b; SET b a";

/// Commands that take or return whole libraries, or that only an importer sends.
const UNMEASURED: [&str; 4] = ["function|load", "function|dump", "function|restore", "import|"];

pub(crate) fn store(size: usize) -> Store {
    let mut store = Store::newest();
    store.run_words(&["SET", "b", &"x".repeat(100 * size), "EX", "99"]);
    store.fill("MSET", 0..size / 10, |n| format!("k{n} {n}"));
    store.fill("RPUSH l", 0..size, |n| format!("m{n}"));
    store.fill("HSET h", 0..size, |n| format!("m{n} {n}"));
    store.fill(&format!("HSETEX e EX 99 FIELDS {}", size / 2), 0..size / 2, |n| format!("m{n} v"));
    store.fill("SADD s", 0..size, |n| format!("m{n}"));
    store.fill("SADD few", 0..3, |n| format!("m{n}"));
    store.fill("ZADD z", 0..size, |n| format!("{n} m{n}"));
    store.fill("ZADD lex", 0..size, |n| format!("0 m{n}"));
    store.fill("GEOADD g", 0..size, |n| format!("13.{:03} 52.{:03} m{n}", n % 250, n / 250));
    (1..=size / 4).for_each(|n| drop(store.run(&format!("XADD x {n} field {n:040}"))));
    store.check(&[("XGROUP CREATE x g 0", "OK"), ("XGROUP CREATE x new 0", "OK")]);
    while store.run("XREADGROUP GROUP g c STREAMS x >").starts_with('[') {}
    store.check(&[("XGROUP CREATECONSUMER x g idle", "1")]);
    let functions = size / 40;
    let code = format!(
        "#!lua name=all\nfor n = 1, {functions} do redis.register_function('f' .. n, type) end"
    );
    assert_eq!(store.run_words(&["FUNCTION", "LOAD", &code]), "\"all\"");
    store
}

pub(crate) fn lines(text: &str) -> impl Iterator<Item = &str> {
    text.split([';', '\n']).map(str::trim).filter(|line| !line.is_empty())
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_command_costs_what_it_touches() {
    let commands = all().flat_map(|spec| match spec.subcommands() {
        [] => std::slice::from_ref(spec),
        subcommands => subcommands,
    });
    let mut missing = BTreeSet::from_iter(commands.map(Spec::name));
    missing.retain(|it| !it.ends_with("|help") && !UNMEASURED.iter().any(|un| it.starts_with(un)));
    let (stores, mut wrong) = ([2000, 20_000].map(store), Vec::new());
    for (text, should_grow) in [(BOUNDED, false), (GROWING, true)] {
        for line in lines(text) {
            let (fails, line) = line.strip_prefix('!').map_or((false, line), |it| (true, it));
            let words = Vec::from_iter(split(line).into_iter().map(str::as_bytes));
            missing.remove(lookup(words[0]).expect(line).resolve(&words).expect(line).name());
            let [few, many] = stores.each_ref().map(|store| {
                let (answer, [read, _, written, _]) = store.answer_and_cost(&[line]);
                if answer.starts_with(['-', 'T', 'b']) != fails {
                    wrong.push(format!("{line}: {answer:.100}"));
                }
                [read, written]
            });
            // A tree may have one more level.
            if few.iter().zip(many).any(|(few, many)| many > 2 * few + 2) != should_grow {
                wrong.push(format!("{line}: reads and writes {few:?} rows, then {many:?}"));
            }
        }
    }
    assert!(wrong.is_empty() && missing.is_empty(), "{wrong:#?}\nwithout a request: {missing:?}");
}
