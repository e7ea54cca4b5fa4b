//! Redis's RDB format, which its snapshot files and `DUMP` share.
//!
//! A value is read as the commands that rebuild it, so a collection need not fit in memory. (The
//! crate `rdb` holds whole values, and reads neither streams nor Valkey's files.) A length from the
//! input never allocates more than the bytes that follow it can fill.
//!
//! | module | job |
//! |---|---|
//! | `input` | lengths, strings, LZF and the checksum |
//! | `packed` | the small encodings: listpack, ziplist, zipmap and intset |
//! | `commands` | gathers elements into commands |
//! | `value`, `stream` | each type of value |
//! | `output` | writes a `DUMP` payload |

mod commands;
mod input;
mod output;
mod packed;
mod stream;
#[cfg(test)]
mod tests;
mod value;

pub use commands::Record;
pub(crate) use output::{Listpack, Output};
pub(crate) use value::kind;

use crate::limits::Limits;
use commands::{Commands, Take};
use input::{CHECKSUM, Input, damaged};
use std::io::{self, BufRead};

/// The newest version of Redis's format that is read, which is that of Redis 8.8.
const NEWEST: u16 = 14;

/// The version of Valkey 9, whose type numbers differ from Redis's from 22 on.
const VALKEY: u16 = 80;

/// The records of a file that are no keys.
pub(crate) mod opcode {
    pub const VALKEY_SLOT_IMPORT: u8 = 243;
    pub const SLOT_SIZES: u8 = 244;
    pub const FUNCTIONS: u8 = 245;
    pub const MODULE_DATA: u8 = 247;
    pub const IDLE_TIME: u8 = 248;
    pub const FREQUENCY: u8 = 249;
    pub const PROPERTY: u8 = 250;
    pub const DATABASE_SIZES: u8 = 251;
    pub const DEADLINE_MS: u8 = 252;
    pub const DEADLINE_SECONDS: u8 = 253;
    pub const DATABASE: u8 = 254;
    pub const END: u8 = 255;
}

/// Says whether a file that starts with these bytes is an RDB file.
pub fn is_file(start: &[u8]) -> bool {
    start.starts_with(b"REDIS") || start.starts_with(b"VALKEY")
}

/// Reads a file up to its checksum and no further, and passes on its records. `longest` is the
/// most bytes of a string that is kept.
///
/// # Errors
/// Those of `from` and `take`; `UnexpectedEof` if the file is cut short, `InvalidData` if it is
/// damaged, and `Unsupported` for an unknown version or type. Earlier records were passed on.
pub fn read_file(from: &mut dyn BufRead, longest: usize, take: Take) -> io::Result<()> {
    let mut input = Input::new(from, longest);
    let version = version(&input.array()?)?;
    let mut deadline = None;
    loop {
        match input.byte()? {
            opcode::END => break,
            opcode::DATABASE => take(Record::Database(input.length()?))?,
            opcode::DEADLINE_MS => deadline = Some(input.time()?),
            opcode::DEADLINE_SECONDS => {
                deadline = Some(i64::from(i32::from_le_bytes(input.array()?)) * 1000);
            }
            opcode::PROPERTY => take(Record::Property(&input.string()?, &input.string()?))?,
            opcode::FUNCTIONS => take(Record::Functions(&input.string()?))?,
            opcode::FREQUENCY => _ = input.byte()?,
            opcode::IDLE_TIME => input.skip_lengths(1)?,
            opcode::DATABASE_SIZES => input.skip_lengths(2)?,
            opcode::SLOT_SIZES => input.skip_lengths(3)?,
            opcode::VALKEY_SLOT_IMPORT if version == VALKEY => {
                input.string()?;
                (0..input.length()?).try_for_each(|_| input.skip_lengths(2))?;
            }
            opcode::MODULE_DATA => take(Record::ModuleData(&value::skip_module(&mut input)?))?,
            // No key need follow an unknown record.
            kind if kind > value::kind::HIGHEST => return Err(value::unknown(kind)),
            kind => {
                input.is_too_long = false;
                let key = input.string()?;
                let mut commands = Commands::new(&key, deadline.take(), take);
                value::read(&mut input, (kind, version == VALKEY), &mut commands)?;
            }
        }
    }
    // A server with `rdbchecksum no` writes 0.
    let expected = input.checksum();
    if version >= 5 && ![0, expected].contains(&u64::from_le_bytes(input.array()?)) {
        return Err(damaged("its checksum is wrong"));
    }
    Ok(())
}

fn version(header: &[u8; 9]) -> io::Result<u16> {
    let digits = header.strip_prefix(b"REDIS").or(header.strip_prefix(b"VALKEY"));
    match digits.and_then(|digits| str::from_utf8(digits).ok()?.parse().ok()) {
        Some(version @ (1..=NEWEST | VALKEY)) => Ok(version),
        Some(version) => {
            Err(io::Error::new(io::ErrorKind::Unsupported, format!("RDB version {version}")))
        }
        None => Err(damaged("it has no RDB header")),
    }
}

/// A payload of `DUMP` or `FUNCTION DUMP` with a known version and the right checksum.
pub(crate) struct Payload<'a> {
    body: &'a [u8],
    version: u16,
}

impl<'a> Payload<'a> {
    pub fn check(bytes: &'a [u8]) -> Option<Self> {
        let (summed, checksum) = bytes.split_last_chunk()?;
        let (body, version) = summed.split_last_chunk()?;
        let version @ (..=NEWEST | VALKEY) = u16::from_le_bytes(*version) else { return None };
        (CHECKSUM.checksum(summed) == u64::from_le_bytes(*checksum))
            .then_some(Payload { body, version })
    }

    /// Passes on the records that rebuild the value at `key`.
    pub fn read(mut self, key: &[u8], limits: &Limits, take: Take) -> io::Result<()> {
        let mut input = Input::new(&mut self.body, limits.value_bytes);
        input.budget = limits.command_bytes.max(4 * limits.value_bytes) as u64;
        let kind = (input.byte()?, self.version == VALKEY);
        value::read(&mut input, kind, &mut Commands::new(key, None, take))
    }

    /// Reads the code of the next library of functions.
    pub fn next_library(&mut self, longest: usize) -> io::Result<Option<Vec<u8>>> {
        match self.body.split_off_first() {
            None => Ok(None),
            Some(&opcode::FUNCTIONS) => Input::new(&mut self.body, longest).string().map(Some),
            Some(_) => Err(damaged("it holds something other than functions")),
        }
    }
}
