use super::*;
use crate::testing::{self, Store};

#[test]
fn a_header_keeps_its_level_and_the_bytes_of_its_release() {
    let common = [&[0; 17][..], b"\0\0\0\x07default\0\0"].concat();
    let limits =
        [64 << 20, 256 << 20, 100_000_000, 10_000, 512 << 20, 20_000].map(u32::to_be_bytes);
    let second = |last| [&[0xb8], &common[..], limits.as_flattened(), &[last]].concat();
    for (level, is_brief, bytes) in [
        (Level::ONE, false, [&[0x38], &common[..]].concat()),
        (Level::TWO, false, second(0)),
        (Level::TWO, true, second(1)),
        (Level::THREE, true, second(3)),
    ] {
        let header = Header { is_brief, ..testing::header(level) };
        assert_eq!(RunWriter::new(&header).as_bytes(), bytes);
        assert_eq!(Run::decode(&bytes).unwrap().header, header);
    }
    for level in Level::all() {
        let run = RunWriter::new(&testing::header(level));
        assert_eq!(Run::decode(run.as_bytes()).unwrap().header.level(), level);
    }
}

#[test]
fn a_run_of_an_unknown_level_is_not_executed_and_the_others_are() {
    let run = |level, key| {
        let mut run = RunWriter::new(&testing::header(level));
        run.command(0, ["SET", key, "v"], false, 0);
        run.into_bytes()
    };
    let (store, known) = (Store::newest(), run(Level::NEWEST, "known"));
    let alone = store.effects(&[&known]);
    for number in Level::NEWEST.number() as u8 + 1..=129 {
        let unknown = run(Level::unsupported(number), "other");
        assert_eq!(unknown[RunWriter::new(&store.header).as_bytes().len() - 1], (number - 2) << 1);
        let done = store.effects(&[&unknown, &known]);
        assert_eq!(done.writes, alone.writes);
        assert_eq!(done.replies, [&[][..], &alone.replies[0]]);
        assert_eq!(store.read(&unknown, 99), []);
    }
}

#[test]
fn the_memory_follows_the_header_from_level_three_on() {
    let limits = Limits { memory: Some(Memory(512)), ..Limits::CHAIN };
    let bytes = |level, limits| RunWriter::new(&Header::at(level, limits)).into_bytes();
    assert_eq!(bytes(Level::TWO, limits), bytes(Level::TWO, Limits::CHAIN));
    let third = bytes(Level::THREE, limits);
    assert_eq!(third, [bytes(Level::THREE, Limits::CHAIN), vec![30, 0, 0, 2, 0]].concat());
    assert_eq!(Run::decode(&third).unwrap().header.limits, Some(limits));
}
