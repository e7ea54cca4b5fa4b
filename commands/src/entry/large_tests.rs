//! Commands and scripts that are within the limits, but close to them for their size.

use crate::limits::Limits;
use crate::testing::Store;
use crate::{Answer, Answers};

fn limit(store: &mut Store, change: fn(&mut Limits)) {
    store.upgrade();
    change(store.header.limits.as_mut().unwrap());
}

#[test]
fn a_script_that_takes_rows_from_one_end_does_linear_work() {
    let mut store = Store::at(crate::Level::ONE);
    store.fill("ZADD old", 0..4000, |n| format!("{n} m{n}"));
    limit(&mut store, |it| it.work = 400_000);
    store.run("XGROUP CREATE s g 0 MKSTREAM");
    for body in [
        "redis.call('ZPOPMIN', 'old') redis.call('ZPOPMAX', 'old')",
        "redis.call('XADD', 's', i, 'f', 'v') \
         redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'STREAMS', 's', '>')",
        "redis.call('XACK', 's', 'g', redis.call('XPENDING', 's', 'g', '-', '+', 1)[1][1])",
    ] {
        let script = format!("for i = 1, 2000 do {body} end");
        assert_eq!(store.run_words(&["EVAL", &script, "0"]), "nil", "{body}");
    }
    store.check(&[("EXISTS old", "0"), ("XPENDING s g - + 1", "[]")]);
}

#[test]
fn a_payload_is_restored_that_is_longer_than_a_value_and_has_many_commands() {
    let mut store = Store::newest();
    store.fill("HSET h", 0..3000, |n| format!("f{n} v"));
    store.fill("HEXPIRE h 100 FIELDS 3000", 0..3000, |n| format!("f{n}"));
    limit(&mut store, |it| (it.value_bytes, it.command_bytes) = (1000, 1 << 20));
    let answers = store.execute(|run| run.command(0, ["DUMP", "h"], false, 0));
    let Some(Answer::Reply(bulk)) = Answers::new(&answers).next() else { panic!("no reply") };
    let payload = bulk[..bulk.len() - 2].splitn(2, |byte| *byte == b'\n').nth(1).unwrap();
    assert_eq!(store.run_words(&[&b"RESTORE"[..], b"copy", b"0", payload]), "OK");
    store.check(&[("HLEN copy", "3000"), ("HTTL copy FIELDS 1 f2999", "[100]")]);
}

#[test]
fn a_collection_above_the_limit_on_size_is_trimmed_and_searched() {
    let mut store = Store::at(crate::Level::ONE);
    store.fill("RPUSH old", 0..4000, |n| format!("{n:01000}"));
    store.upgrade();
    store.fill("ZADD z", 0..10_000, |n| format!("{n} {n:0300}"));
    limit(&mut store, |it| it.command_bytes = 1 << 20);
    store.check(&[("LPOS old none", "nil"), ("ZREMRANGEBYSCORE z 0 4999", "5000")]);
    store.check(&[("ZCARD z", "5000"), (&format!("ZSCORE z {:0300}", 7), "nil")]);
}

#[test]
fn set_algebra_costs_what_it_needs() {
    let mut store = Store::newest();
    store.fill("SADD s", 0..5000, |n| format!("m{n}"));
    (0..200).for_each(|n| _ = store.run(&format!("ZADD z{n} 1 m{n}")));
    limit(&mut store, |it| it.work = 200_000);
    store.fill("ZDIFFSTORE d 401 s", 0..400, |n| format!("z{n}"));
    limit(&mut store, |it| it.work = 200);
    store.check(&[("ZCARD d", "4800"), ("ZINTERCARD 2 s s LIMIT 1", "1")]);
}

#[test]
fn a_difference_does_not_hold_all_long_members_of_a_small_set() {
    let mut store = Store::newest();
    store.fill("SADD long", 0..100, |n| format!("{n:040000}"));
    store.fill("SADD s", 0..1000, |n| if n < 5 { format!("{n:040000}") } else { n.to_string() });
    limit(&mut store, |it| it.command_bytes = 1 << 20);
    store.check(&[("ZDIFFSTORE d 2 s long", "995")]);
}

#[test]
fn a_script_that_has_read_much_data_is_limited_by_time_alone() {
    let mut store = Store::newest();
    store.fill("RPUSH l", 0..6000, |n| n.to_string());
    let script = "local t = redis.call('LRANGE', 'l', 0, ARGV[1]) \
        for i = #t + 1, 6000 do t[i] = i end while table.remove(t, 1) do end return #t";
    assert_eq!(store.run_words(&["EVAL", script, "0", "-1"]), "0");
    assert!(store.run_words(&["EVAL", script, "0", "100"]).contains("steps beyond"));
}
