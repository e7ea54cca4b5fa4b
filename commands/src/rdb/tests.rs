//! A seeded fuzzer. The tests with files of real servers are in `tests/programs/moving`.

use super::input::CHECKSUM;
use super::*;
use crate::testing::Store;
use crate::{Answer, Answers};

/// A value in each encoding that `DUMP` does not write, and the commands that it stands for.
const VALUES: &[(&[u8], &str)] = &[
    (b"\x00\xc1\x00\x80", "SET k -32768"),
    (b"\x00\xc3\x06\x0c\x01ab\xe0\x01\x01", "SET k abababababab"),
    (b"\x03\x02\x01a\x031.5\x01b\xff", "DEL k; ZADD k 1.5 a -inf b"),
    (b"\x09\x09\x01\x01f\x01\x02v..\xff", "DEL k; HSET k f v"),
    (b"\x0b\x0c\x02\0\0\0\x02\0\0\0\xff\xff\x07\0", "DEL k; SADD k -1 7"),
    (
        b"\x0e\x01\x15\x15\0\0\0\x0f\0\0\0\x03\0\0\x01a\x03\xf3\x02\xf0\xfe\xff\xff\xff",
        "DEL k; RPUSH k a 2 -2",
    ),
    (b"\x12\x02\x01\x01p\x02\x0c\x0c\0\0\0\x02\0\x05\x01\xdf\xff\x02\xff", "DEL k; RPUSH k p 5 -1"),
    (
        b"\x17\x0f\x0f\0\0\0\x03\0\x81f\x02\x81v\x02\x09\x01\xff",
        "DEL k; HSET k f v; HPEXPIREAT k 9 FIELDS 1 f",
    ),
];

fn file(value: &[u8]) -> Vec<u8> {
    let summed = [b"REDIS0012", &value[..1], b"\x01k", &value[1..], b"\xff"].concat();
    [&summed[..], &CHECKSUM.checksum(&summed).to_le_bytes()].concat()
}

fn read(mut file: &[u8]) -> io::Result<String> {
    let mut records = Vec::new();
    read_file(&mut file, 0, &mut |record| {
        records.push(match record {
            Record::Command(words) => words.join(&b' ').escape_ascii().to_string(),
            other => format!("{other:?}"),
        });
        Ok(())
    })?;
    Ok(records.join("; "))
}

#[test]
fn a_file_is_read_unless_it_is_cut_short_or_changed() {
    for (value, commands) in VALUES {
        let whole = file(value);
        assert_eq!(read(&whole).unwrap(), *commands);
        for at in 0..whole.len() {
            assert_eq!(read(&whole[..at]).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
            let mut changed = whole.clone();
            changed[at] ^= 0x10;
            assert!(read(&changed).is_err(), "{commands}, changed at {at}");
        }
    }
}

#[test]
fn what_cannot_be_kept_is_named_and_not_allocated() {
    let bomb = file(b"\x00\xc3\x01\x81\x7f\xff\xff\xff\xff\xff\xff\xff.");
    assert_eq!(read(&bomb).unwrap(), "DEL k; TooLong([107])");
    let module = file(b"\x07\x81\x04\x20\xc0\0\0\0\0\0\x02\x07\x05\x01a\0");
    assert_eq!(read(&module).unwrap(), r#"ModuleKey([107], "BCDAAAAAA")"#);
}

/// `CHAINRING_FUZZ_ROUNDS`, set for the build, gives a longer run.
#[test]
fn a_mutated_payload_is_restored_or_changes_nothing() {
    let mut store = Store::newest();
    let lines = "RPUSH l a b; SADD s a; ZADD z 1 a; HSET h f v g w; HEXPIRE h 99 FIELDS 1 f; \
        XADD x 1-1 f v; XADD x 300-1 g w; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >";
    lines.split(';').for_each(|line| assert!(!store.run(line).starts_with('-'), "{line}"));
    let mut values = Vec::from_iter(VALUES.iter().map(|(value, _)| value.to_vec()));
    for key in ["l", "s", "z", "h", "x", "x", "x"] {
        let answers = store.execute(|run| run.command(0, ["DUMP", key], false, 0));
        let Some(Answer::Reply(bulk)) = Answers::new(&answers).next() else { panic!("no reply") };
        values.push(bulk[memchr::memchr(b'\n', bulk).unwrap() + 1..bulk.len() - 12].to_vec());
    }
    let mut state = 1_u64;
    let mut below = |bound: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) as usize % bound
    };
    let rounds = option_env!("CHAINRING_FUZZ_ROUNDS").map_or(10_000, |it| it.parse().unwrap());
    let mut restored = 0;
    for _ in 0..rounds {
        let mut value = values[below(values.len())].clone();
        for _ in 0..=below(3) {
            let (at, byte) = (below(value.len()), [below(256), below(28), 0x81, 0xff][below(4)]);
            match below(6) {
                0 => value.insert(at, byte as u8),
                1 => _ = value.remove(at),
                _ => value[at] = byte as u8,
            }
        }
        let mut payload = Output::default();
        payload.raw(&value);
        store.run("SET k old");
        let payload = payload.finish([12, VALKEY][below(2)]);
        let reply = store.run_words(&[&b"RESTORE"[..], b"k", b"0", &payload, b"REPLACE"]);
        let after = store.run(if reply == "OK" { "DUMP k" } else { "GET k" });
        let is_right = if reply == "OK" { !after.starts_with('-') } else { after == "\"old\"" };
        assert!(is_right && !reply.contains("internal"), "{value:x?}: {reply}, then {after}");
        restored += usize::from(reply == "OK");
    }
    assert!((rounds / 20..rounds / 2).contains(&restored), "{restored} were restored");
}
