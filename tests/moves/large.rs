//! The bytes that the import of a large collection writes.

use chainring_commands::limits::Limits;
use chainring_commands::{Header, Level, MemoryRows, RunWriter, execute};
use chainring_tools::export::Command;
use chainring_tools::sorter::{LARGE, Sorter};

#[test]
#[cfg_attr(debug_assertions, ignore = "slow: run `cargo test --release --workspace`")]
fn a_large_collection_is_written_about_once() {
    for (name, count) in [("HSET", "HLEN"), ("SADD", "SCARD"), ("ZADD", "ZCARD")] {
        let (mut rows, mut index, mut written) = (MemoryRows::default(), 0, 0);
        let (mut sorter, mut size, mut reply) = (Sorter::new(LARGE), 0, Vec::new());
        let mut take = |command: Command| {
            let mut run = RunWriter::new(&Header::at(Level::NEWEST, Limits::CHAIN));
            run.command(0, &command.words, false, 0);
            index += 1;
            let done = execute(&[run.as_bytes()], &[], index, &rows);
            written += done.writes.iter().flat_map(|it| &it.2).map(|it| it.len()).sum::<usize>();
            rows.apply(index, &done.writes);
            reply = done.replies.concat();
            Ok(())
        };
        for piece in 0..40 {
            let mut command = Command::new(0, &[name.as_bytes(), b"k"], 99);
            for n in piece * 500..(piece + 1) * 500 {
                let word = format!("{:012}", n * 7919 % 20_000).into_bytes();
                command.words.extend(vec![word; if name == "SADD" { 1 } else { 2 }]);
            }
            size += command.words.concat().len();
            sorter.add(command, &mut take).unwrap();
        }
        sorter.add(Command::new(0, &[count.as_bytes(), b"k"], 99), &mut take).unwrap();
        assert!(reply.ends_with(b":20000\r\n"), "{name}");
        assert!(written < 4 * size, "{name}: {written} bytes for {size}");
    }
}
