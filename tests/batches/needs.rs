//! What widely used caches, locks, rate limiters and job queues send, beyond the programs that
//! `tests/programs.rs` runs.

use super::client::Client;
use crate::harness::{Cluster, eventually};

/// Each command and option that they use, in an order in which none fails.
const LINES: &str = "\
    SELECT 1; PING; COMMAND; MODULE LIST; TIME; CONFIG GET databases; CLIENT SETNAME a; \
    CLIENT GETNAME; CLIENT SETINFO LIB-NAME a; CLIENT INFO; CLIENT LIST; \
    SET k 1 EX 90; SET k 1 KEEPTTL; SET k 1 NX PX 90000; SETNX k 1; SETEX k 90 1; \
    PSETEX k 90000 1; MSET k 1 j 1; MGET k j; GET k; INCR k; INCRBY k 2; EXPIRE k 90; \
    PEXPIRE k 90000; EXPIREAT k 9999999999; PEXPIREAT k 9999999999000; TTL k; PTTL k; PERSIST k; \
    EXISTS k; TYPE k; KEYS *; SCAN 0 MATCH * COUNT 10; DBSIZE; RENAME k n; DEL n; UNLINK j; \
    BITFIELD b OVERFLOW SAT INCRBY u16 #1 1; BITFIELD_RO b GET u16 #1; \
    LPUSH l a b c d; RPUSH l e f g h i j k; LPOP l; RPOP l; LLEN l; LINDEX l 0; LRANGE l 0 -1; \
    LREM l 1 a; LTRIM l 0 -1; LINSERT l BEFORE b x; LPOS l x; LSET l 0 y; LMOVE l m LEFT RIGHT; \
    RPOPLPUSH l m; BRPOP w x y l 0; BLPOP l 405; BRPOPLPUSH l m 0.0; BLMOVE l m LEFT RIGHT 0.788; \
    HSET h a 1; HMSET h b 1; HSETNX h c 1; HGET h a; HMGET h a b; HGETALL h; HKEYS h; HLEN h; \
    HEXISTS h a; HDEL h c; HINCRBY h a 1; HINCRBYFLOAT h b 0.5; \
    SADD s a b; SREM s a; SMEMBERS s; SCARD s; SISMEMBER s b; SSCAN s 0; \
    ZADD z 1 a 2 b 3 c 4 d; ZADD z GT 5 d; ZINCRBY z 1 d; ZCARD z; ZCOUNT z -inf +inf; ZSCORE z a; \
    ZRANGE z +inf -inf BYSCORE REV LIMIT 0 1 WITHSCORES; ZRANGEBYSCORE z 0 (3 LIMIT 0 1; \
    ZREVRANGE z 0 1; ZREVRANGEBYSCORE z 9 0; ZLEXCOUNT z - +; ZRANGEBYLEX z - +; ZSCAN z 0; \
    ZPOPMIN z; BZPOPMIN z 0; ZREM z c; ZREMRANGEBYSCORE z 0 1; ZREMRANGEBYRANK z 0 0; \
    XADD x MAXLEN ~ 10 * f v; XTRIM x MAXLEN ~ 10; XREAD BLOCK 10 STREAMS x 0; XLEN x; \
    XREVRANGE x + - COUNT 1; XRANGE x - +; XDEL x 1-1; \
    SCRIPT LOAD return~1; SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db; \
    EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0; \
    EVAL redis.call('PUBLISH','c',1)~return~redis.call('KEYS','*') 0; \
    WATCH k; UNWATCH; MULTI; DISCARD; MULTI; PUBLISH c 1; KEYS *; EVAL return~1 0; EXEC; \
    PUBLISH c 1; SPUBLISH c 1; PUBSUB NUMSUB c; PUBSUB SHARDNUMSUB c; SUBSCRIBE c; UNSUBSCRIBE; \
    PSUBSCRIBE c*; PUNSUBSCRIBE; SSUBSCRIBE c; SUNSUBSCRIBE; QUIT";

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn every_command_option_and_field_that_programs_use_is_answered() {
    let cluster = Cluster::start(1);
    let mut client = cluster.connect(0);
    eventually("it has a lease", || !Client::of(&cluster, 0).ask("SUBSCRIBE c").starts_with('-'));
    for line in LINES.split("; ") {
        let mut command = redis::Cmd::new();
        for word in line.split(' ') {
            command.arg(if word == "~" { word.into() } else { word.replace('~', " ") });
        }
        command.exec(&mut client).unwrap_or_else(|error| panic!("{line}: {error}"));
    }
    let mut client = Client::of(&cluster, 0);
    let info = client.ask("INFO");
    for field in ["redis_version:7.2.0", "maxmemory_policy:noeviction", "loading:0"] {
        assert!(info.contains(field), "{field}");
    }
    client.is("CONFIG GET maxmemory-policy", "[maxmemory-policy noeviction]");
    client.is("CONFIG SET maxmemory-policy noeviction", "OK");
    assert!(client.ask("CONFIG SET maxmemory-policy allkeys-lru").ends_with("a deadline"));
    assert!(client.ask("JSON.GET k").contains("there are no modules"));
}
