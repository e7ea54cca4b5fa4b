//! Backup files, the exports inside them, and Redis's append-only files.
//!
//! A backup gets a valid digest. An export's checksum is its last command, so everything before it
//! is parsed; those commands must survive being written and read again.

use crate::{Target, join, scratch};
use chainring_tools::archive::{Archive, Manifest, Moment, Packer};
use chainring_tools::export::{self, Word, Writer};
use chainring_tools::log::Log;
use ring::digest::{SHA256, digest};
use std::fs;
use std::io::Write;

pub const TARGET: Target = Target { seeds, run };

/// The longest word that is kept. It is small, so that the fuzzer exceeds it.
const LONGEST: usize = 100;

/// A backup ends with its digest in hexadecimal, and with the end of a gzip member.
const DIGEST: usize = 64;
const TAIL: usize = 11;

/// Each command with its database.
type Commands = Vec<(u32, Vec<Word>)>;

fn seeds() -> Vec<Vec<u8>> {
    let lines = [
        (0, "FUNCTION LOAD REPLACE code"),
        (0, "SET a 1"),
        (1, "SET b 2 PXAT 1900000000000"),
        (1, "DEL s"),
        (1, "XADD s MAXLEN = 5 LIMIT 9 1-1 f v"),
        (1, "XGROUP CREATE s g 0"),
    ];
    let words = |line: &str| line.split(' ').map(Word::from).collect();
    let export = write(&lines.map(|(db, line)| (db, words(line))).into());
    let (mut backup, chains) = (Vec::new(), vec![Moment { chain: 1, index: 7, at: 5 }]);
    let mut packer = Packer::new(&mut backup);
    packer.write_all(&export).unwrap();
    packer.finish(&Manifest { keys: 3, chains, ..Manifest::default() }).unwrap();
    vec![join(0, &[backup]), join(1, &[&export]), join(1, &[export.repeat(2)]), join(2, &[export])]
}

fn run(mode: u8, input: &[u8]) -> bool {
    match mode % 3 {
        0 => verify(input.to_vec()),
        1 => {
            let (commands, is_whole) = read(input);
            assert_eq!(read(&write(&commands)), (commands, true));
            is_whole
        }
        _ => read_log(input),
    }
}

fn verify(mut backup: Vec<u8>) -> bool {
    if let Some(at) = backup.len().checked_sub(DIGEST + TAIL) {
        let (sum, mut place) = (digest(&SHA256, &backup[..at]), &mut backup[at..]);
        sum.as_ref().iter().for_each(|byte| write!(place, "{byte:02x}").unwrap());
    }
    let path = scratch("backup");
    fs::write(&path, backup).unwrap();
    let Ok(archive) = Archive::open(&path) else { return false };
    archive.manifest.describe();
    archive.verify_keys().is_ok()
}

fn read(mut export: &[u8]) -> (Commands, bool) {
    let mut commands = Commands::new();
    let result = export::read("input", &mut export, LONGEST, &mut |command| {
        assert_eq!(command.is_cut, command.words.iter().any(|word| word.len() > LONGEST));
        commands.push((command.name().0, command.words));
        Ok(())
    });
    (commands, result.is_ok())
}

fn write(commands: &Commands) -> Vec<u8> {
    let mut writer = Writer::new(Vec::new());
    for (db, words) in commands {
        writer.db = *db;
        writer.write(words).unwrap();
    }
    writer.finish().unwrap()
}

fn read_log(input: &[u8]) -> bool {
    let (mut log, mut rest) = (Log::default(), input);
    while let Ok(command) = log.next(&mut rest, LONGEST) {
        assert_eq!(log.offset as usize, input.len() - rest.len());
        let _ = command.and_then(|command| command.other_database());
    }
    log.offset as usize == input.len()
}
