use super::*;
use crate::register::Register;
use crate::testing::{Store, split};
use crate::{Answer, Answers, Header, Level, RunWriter};

const SMALL: Limits = Limits { memory: Some(Memory::LEAST), ..Limits::CHAIN };

#[test]
fn the_manual_has_these_figures() {
    let sizes = |memory| {
        let it = Limits { memory: Some(memory), ..Limits::CHAIN }.lowered();
        [it.value_bytes, it.command_bytes, it.script_bytes].map(|bytes| bytes >> 20)
    };
    let expected = [[8, 9, 32], [16, 18, 36], [32, 36, 73], [64, 128, 256], [64, 256, 512]];
    assert_eq!([384, 512, 768, 2048, 3840].map(Memory).map(sizes), expected);
    assert_eq!(sizes(Memory(u32::MAX)), [64, 256, 512]);
    let caches = |it: Memory| [it.tracking_bytes() >> 20, it.script_cache_bytes() >> 20];
    let expected = [[9, 4], [18, 9], [36, 18], [128, 32]];
    assert_eq!([384, 512, 768, 3840].map(Memory).map(caches), expected);
    assert!(Memory::fitting(100 << 20, 0, 0).value_bytes() >= 100 << 20);
    assert!(Memory::fitting(0, 0, 2 << 30).script_bytes() >= 2 << 30);
}

#[test]
fn what_outgrows_its_share_is_undone_and_names_the_setting() {
    let mut store = Store::newest();
    store.header.limits = Some(SMALL);
    store.check(&[("SETRANGE long 8388607 x", "8388608")]);
    let script = |body| format!("EVAL 'redis.call([[SET]], [[k]], 1) {body}' 0");
    for (line, figure) in [
        ("APPEND long x".to_string(), "8388608 bytes"),
        ("MGET long long".to_string(), "9586981 bytes of reply"),
        (script("string.rep([[x]], 2^26)"), "32 MiB of memory"),
        (script("for at = 1, 10 do redis.call([[SET]], at, ([[x]]):rep(2^20)) end"), "of writes"),
        (script("for at = 1, 75000 do redis.call([[SET]], at, 1) end"), "74898 written rows"),
    ] {
        let reply = store.run(&line);
        assert!(reply.contains(figure) && reply.contains("`memory` in [limits] is 384"), "{reply}");
        store.check(&[("EXISTS k", "0")]);
    }
}

#[test]
fn a_stored_value_outlasts_a_lowered_setting() {
    let (mut store, long) = (Store::newest(), vec![b'v'; 10 << 20]);
    for start in ["SET s", "RPUSH l", "HSET h f", "SADD m", "ZADD z 1", "XADD x 1 f"] {
        let words = start.split(' ').map(str::as_bytes).chain([&long[..]]);
        store.execute(|run| run.command(0, words, false, 0));
    }
    store.header.limits = Some(SMALL);
    let lines =
        ["GET s", "RPOPLPUSH l n", "LPOP n", "HVALS h", "SPOP m", "ZPOPMIN z", "XRANGE x - +"];
    for line in lines {
        let answer = store.execute(|run| run.command(0, split(line), false, 0));
        assert!(answer.len() > long.len(), "{line}: {}", answer.escape_ascii());
    }
}

#[test]
fn a_script_pops_a_stored_value_that_exceeds_its_lowered_memory() {
    let (mut store, long) = (Store::newest(), vec![b'v'; 33 << 20]);
    let words = "RPUSH l".split(' ').map(str::as_bytes).chain([&long[..]]);
    store.execute(|run| run.command(0, words, false, 0));
    store.header.limits = Some(SMALL);
    let reply = store.run("EVAL 'local job = redis.call([[RPOP]], KEYS[1]) return {job}' 1 l");
    assert!(reply.len() >= long.len(), "{reply}");
    store.check(&[("EXISTS l", "0")]);
}

#[test]
fn a_brief_run_does_not_make_a_long_register_from_a_short_command() {
    for (bit, is_brief, waits) in
        [(1 << 17, true, false), (1 << 19, true, true), (1 << 19, false, false)]
    {
        let mut run = RunWriter::new(&Header { is_brief, ..Header::at(Level::NEWEST, SMALL) });
        run.command(0, split(&format!("SETBIT k {bit} 1")), false, 0);
        let (write, answers) = Register::new(b"k", 0, None).execute(&[run.as_bytes()], &[]);
        let is_too_large = Answers::new(&answers[0]).next() == Some(Answer::TooLarge);
        assert_eq!((is_too_large, write.is_none()), (waits, waits));
    }
}
