//! Reads the lengths and strings of the RDB format, and sums up what it has read.

use crc::{CRC_64_REDIS, Crc, Digest};
use std::io::{self, BufRead, ErrorKind};

pub(super) static CHECKSUM: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);

/// The room beyond the longest value for a listpack that holds it.
const FRAMING: usize = 64 << 10;

pub(super) fn damaged(how: &'static str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, how)
}

pub(super) struct Input<'a> {
    from: &'a mut dyn BufRead,
    digest: Digest<'static, u64>,
    longest: u64,
    /// How many more bytes may be decompressed.
    pub budget: u64,
    /// Whether a string was too long, and has been read as an empty one.
    pub is_too_long: bool,
}

impl<'a> Input<'a> {
    pub fn new(from: &'a mut dyn BufRead, longest: usize) -> Self {
        let longest = longest.saturating_add(FRAMING) as u64;
        Input { from, digest: CHECKSUM.digest(), longest, budget: u64::MAX, is_too_long: false }
    }

    /// Returns the checksum of all bytes so far.
    pub fn checksum(&self) -> u64 {
        self.digest.clone().finalize()
    }

    pub fn array<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let mut bytes = [0; N];
        self.from.read_exact(&mut bytes)?;
        self.digest.update(&bytes);
        Ok(bytes)
    }

    pub fn byte(&mut self) -> io::Result<u8> {
        self.array().map(|[byte]| byte)
    }

    /// Reads a time in ms since 1970.
    pub fn time(&mut self) -> io::Result<i64> {
        self.array().map(i64::from_le_bytes)
    }

    pub fn length(&mut self) -> io::Result<u64> {
        let first = self.byte()?;
        self.length_from(first)
    }

    fn length_from(&mut self, first: u8) -> io::Result<u64> {
        match first {
            0x00..0x40 => Ok(first.into()),
            0x40..0x80 => Ok(u64::from(first & 0x3f) << 8 | u64::from(self.byte()?)),
            0x80 => Ok(u32::from_be_bytes(self.array()?).into()),
            0x81 => self.array().map(u64::from_be_bytes),
            _ => Err(damaged("a length has an unknown encoding")),
        }
    }

    pub fn skip_lengths(&mut self, count: usize) -> io::Result<()> {
        (0..count).try_for_each(|_| self.length().map(drop))
    }

    pub fn string(&mut self) -> io::Result<Vec<u8>> {
        let decimal = |number: i32| Ok(number.to_string().into_bytes());
        match self.byte()? {
            0xc0 => decimal(i8::from_le_bytes(self.array()?).into()),
            0xc1 => decimal(i16::from_le_bytes(self.array()?).into()),
            0xc2 => decimal(i32::from_le_bytes(self.array()?)),
            0xc3 => {
                let (stored, length) = (self.length()?, self.length()?);
                let compressed = self.bytes(stored)?;
                if stored.max(length) > self.longest.min(self.budget) {
                    self.is_too_long = true;
                    return Ok(Vec::new());
                }
                self.budget -= length;
                let plain = decompress(&compressed, length as usize);
                plain.ok_or_else(|| damaged("a string cannot be decompressed"))
            }
            first => self.length_from(first).and_then(|length| self.bytes(length)),
        }
    }

    pub fn bytes(&mut self, length: u64) -> io::Result<Vec<u8>> {
        self.is_too_long |= length > self.longest;
        let (mut bytes, mut left) = (Vec::new(), length);
        while left > 0 {
            let part @ [_, ..] = self.from.fill_buf()? else {
                return Err(ErrorKind::UnexpectedEof.into());
            };
            let count = left.min(part.len() as u64) as usize;
            self.digest.update(&part[..count]);
            if length <= self.longest {
                bytes.extend_from_slice(&part[..count]);
            }
            self.from.consume(count);
            left -= count as u64;
        }
        Ok(bytes)
    }
}

/// Expands LZF, which alternates literal bytes and copies of earlier output.
fn decompress(mut input: &[u8], length: usize) -> Option<Vec<u8>> {
    let next = |input: &mut &[u8]| input.split_off_first().map(|byte| usize::from(*byte));
    let mut out = Vec::new();
    while out.len() < length {
        let control = next(&mut input)?;
        let count = match control >> 5 {
            0 => {
                out.extend_from_slice(input.split_off(..control + 1)?);
                continue;
            }
            7 => 9 + next(&mut input)?,
            short => 2 + short,
        };
        let start = out.len().checked_sub(((control & 31) << 8 | next(&mut input)?) + 1)?;
        // The copy may overlap its own output.
        (start..start + count).for_each(|at| out.push(out[at]));
    }
    (out.len() == length && input.is_empty()).then_some(out)
}
