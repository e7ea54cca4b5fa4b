//! Redis's snapshot files, and the payloads of `RESTORE`. Both get a valid checksum.
//!
//! A file must give the same records through a buffer of any size. A refused payload must change
//! nothing, and the `DUMP` of a restored value must be accepted again.

use crate::{Target, join};
use chainring_commands::limits::Limits;
use chainring_commands::rdb::{Record, read_file};
use chainring_commands::{Answer, Answers, Header, MemoryRows, RunWriter, execute};
use crc::{CRC_64_REDIS, Crc};
use std::io::{BufReader, ErrorKind};

pub const TARGET: Target = Target { seeds, run };

static CHECKSUM: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// Values in the encodings that `DUMP` does not write.
const ENCODINGS: [&[u8]; 8] = [
    b"\x00\xc1\x00\x80",
    b"\x00\xc3\x06\x0c\x01ab\xe0\x01\x01",
    b"\x03\x02\x01a\x031.5\x01b\xff",
    b"\x09\x09\x01\x01f\x01\x02v..\xff",
    b"\x0b\x0c\x02\0\0\0\x02\0\0\0\xff\xff\x07\0",
    b"\x0e\x01\x15\x15\0\0\0\x0f\0\0\0\x03\0\0\x01a\x03\xf3\x02\xf0\xfe\xff\xff\xff",
    b"\x12\x02\x01\x01p\x02\x0c\x0c\0\0\0\x02\0\x05\x01\xdf\xff\x02\xff",
    b"\x17\x0f\x0f\0\0\0\x03\0\x81f\x02\x81v\x02\x09\x01\xff",
];

const COLLECTIONS: [&str; 6] = [
    "RPUSH k a b",
    "SADD k a 1",
    "ZADD k 1 a 2.5 b",
    "HSET k f v",
    "HSET k f v g w;HEXPIRE k 99 FIELDS 1 f",
    "XADD k 1-1 f v;XADD k 300-1 g w;XGROUP CREATE k g 0;XREADGROUP GROUP g c STREAMS k >",
];

fn seeds() -> Vec<Vec<u8>> {
    let dumped = COLLECTIONS.map(|lines| {
        let mut store = Store::default();
        for line in lines.split(';') {
            store.run(&Vec::from_iter(line.split(' ').map(str::as_bytes)));
        }
        let payload = store.dump().unwrap();
        payload[..payload.len() - 10].to_vec()
    });
    let both = |value: &[u8]| {
        let start = b"REDIS0012\xfa\x01a\x01b\xfe\x01\xfb\x01\x01\xfc\0\0\0\0\0\x01\0\0";
        let file = [start, &value[..1], b"\x01k", &value[1..], b"\xff"].concat();
        [join(0, &[file]), join(1, &[value])]
    };
    ENCODINGS.into_iter().chain(dumped.iter().map(Vec::as_slice)).flat_map(both).collect()
}

fn run(mode: u8, input: &[u8]) -> bool {
    let summed = |bytes: &[u8]| [bytes, &CHECKSUM.checksum(bytes).to_le_bytes()].concat();
    if mode & 1 == 0 {
        let file = summed(input);
        let whole = read(&file, file.len());
        assert_eq!(whole, read(&file, usize::from(mode) + 1));
        return whole.1.is_ok();
    }
    let redis_or_valkey: u16 = if mode & 2 == 0 { 14 } else { 80 };
    restore(&summed(&[input, &redis_or_valkey.to_le_bytes()].concat()))
}

fn read(file: &[u8], buffer: usize) -> (Vec<Vec<u8>>, Result<(), ErrorKind>) {
    let mut commands = Vec::new();
    let result = read_file(&mut BufReader::with_capacity(buffer, file), 1024, &mut |record| {
        if let Record::Command(words) = record {
            assert!(words.len() >= 2, "{words:?} has no key");
            commands.push(words.join(&b' '));
        }
        Ok(())
    });
    (commands, result.map_err(|error| error.kind()))
}

fn restore(payload: &[u8]) -> bool {
    let mut store = Store::default();
    store.run(&[b"SET", b"k", b"old"]);
    if store.run(&[b"RESTORE", b"k", b"0", payload, b"REPLACE"]) != b"+OK\r\n" {
        assert_eq!(store.run(&[b"GET", b"k"]), b"$3\r\nold\r\n");
        return false;
    }
    if let Some(dumped) = store.dump() {
        let reply = store.run(&[b"RESTORE", b"copy", b"0", &dumped]);
        assert_eq!(String::from_utf8_lossy(&reply), "+OK\r\n");
    }
    true
}

#[derive(Default)]
struct Store {
    rows: MemoryRows,
    index: u64,
}

impl Store {
    fn run(&mut self, words: &[&[u8]]) -> Vec<u8> {
        let mut header = Header::default();
        (header.now, header.limits) = (Some(5), Some(Limits::CHAIN));
        let mut run = RunWriter::new(&header);
        run.command(0, words, false, 0);
        self.index += 1;
        let executed = execute(&[run.as_bytes()], &[], self.index, &self.rows);
        self.rows.apply(self.index, &executed.writes);
        match Answers::new(&executed.replies[0]).next() {
            Some(Answer::Reply(reply)) => reply.to_vec(),
            other => format!("{other:?}").into(),
        }
    }

    /// Returns the payload of the key `k`, if it exists.
    fn dump(&mut self) -> Option<Vec<u8>> {
        let reply = self.run(&[b"DUMP", b"k"]);
        assert!(reply.starts_with(b"$"), "{}", reply.escape_ascii());
        let start = reply.iter().position(|byte| *byte == b'\n').unwrap() + 1;
        reply[start..].strip_suffix(b"\r\n").map(Vec::from)
    }
}
