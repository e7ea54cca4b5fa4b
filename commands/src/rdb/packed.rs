//! Reads the encodings in which Redis packs many elements into one string.

use super::input::damaged;
use crate::codec::Reader;
use std::borrow::Cow;
use std::io;

const END: u8 = 0xff;

/// An element. An integer is given as its decimal digits.
pub(super) type Element<'a> = Cow<'a, [u8]>;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Encoding {
    Listpack,
    Ziplist,
    Zipmap,
    Intset,
}

/// The elements of a packed string that are still to be read.
pub(super) struct Packed<'a> {
    encoding: Encoding,
    rest: Reader<'a>,
    /// The number of elements by the header, which cannot hold every number.
    count: Option<usize>,
    read: usize,
    /// The bytes of an intset's element.
    width: usize,
}

pub(super) fn malformed() -> io::Error {
    damaged("a packed collection is malformed")
}

impl<'a> Packed<'a> {
    pub fn new(encoding: Encoding, bytes: &'a [u8]) -> io::Result<Self> {
        let mut packed = Packed { encoding, rest: Reader(bytes), count: None, read: 0, width: 0 };
        packed.header().map(|()| packed).ok_or_else(malformed)
    }

    fn header(&mut self) -> Option<()> {
        let size = self.rest.0.len();
        match self.encoding {
            Encoding::Intset => {
                (self.width, self.count) = (self.u32()?, Some(self.u32()?));
                return matches!(self.width, 2 | 4 | 8).then_some(());
            }
            Encoding::Zipmap => _ = self.rest.u8()?,
            Encoding::Listpack | Encoding::Ziplist => {
                self.u32().filter(|said| *said == size)?;
                if self.encoding == Encoding::Ziplist {
                    self.u32()?;
                }
                let count = u16::from_le_bytes(self.rest.array()?);
                self.count = (count < u16::MAX).then_some(count.into());
            }
        }
        (*self.rest.0.split_off_last()? == END).then_some(())
    }

    /// Says whether an element follows.
    pub fn has_next(&self) -> io::Result<bool> {
        if self.rest.0.is_empty() && self.count.is_some_and(|count| count != self.read) {
            return Err(malformed());
        }
        Ok(!self.rest.0.is_empty())
    }

    pub fn element(&mut self) -> io::Result<Element<'a>> {
        self.read += 1;
        let element = match self.encoding {
            Encoding::Listpack => self.of_listpack(),
            Encoding::Ziplist => self.of_ziplist(),
            Encoding::Zipmap => self.of_zipmap(),
            Encoding::Intset => self.signed(self.width),
        };
        element.ok_or_else(malformed)
    }

    pub fn integer(&mut self) -> io::Result<i64> {
        crate::args::parse_integer(&self.element()?).ok_or_else(malformed)
    }

    fn of_listpack(&mut self) -> Option<Element<'a>> {
        let before = self.rest.0.len();
        let element = match self.rest.u8()? {
            first @ 0x00..0x80 => decimal(first.into()),
            first @ 0x80..0xc0 => self.text((first & 0x3f).into())?,
            first @ 0xc0..0xe0 => {
                decimal((i16::from_be_bytes([first, self.rest.u8()?]) << 3 >> 3).into())
            }
            first @ 0xe0..0xf0 => self.short_text(first & 0x0f)?,
            0xf0 => self.u32().and_then(|length| self.text(length))?,
            first @ 0xf1..=0xf4 => self.signed([2, 3, 4, 8][usize::from(first - 0xf1)])?,
            _ => return None,
        };
        let size = before - self.rest.0.len();
        // Versions differ in the width of a size at the edge between two widths, by a zero byte.
        let is_padded = self.rest.0.first() == Some(&0);
        self.text(size.ilog2() as usize / 7 + 1 + usize::from(is_padded)).map(|_| element)
    }

    fn of_ziplist(&mut self) -> Option<Element<'a>> {
        self.small_length()?; // of the previous element
        match self.rest.u8()? {
            first @ 0x00..0x40 => self.text(first.into()),
            first @ 0x40..0x80 => self.short_text(first & 0x3f),
            0x80 => self.rest.u32().and_then(|length| self.text(length as usize)),
            0xfe => self.signed(1),
            0xc0 => self.signed(2),
            0xf0 => self.signed(3),
            0xd0 => self.signed(4),
            0xe0 => self.signed(8),
            first @ 0xf1..=0xfd => Some(decimal((first - 0xf1).into())),
            _ => None,
        }
    }

    fn of_zipmap(&mut self) -> Option<Element<'a>> {
        let length = self.small_length()?;
        let unused = if self.read.is_multiple_of(2) { self.rest.u8()? } else { 0 };
        let element = self.text(length)?;
        self.text(unused.into()).map(|_| element)
    }

    fn small_length(&mut self) -> Option<usize> {
        match self.rest.u8()? {
            END => None,
            0xfe => self.u32(),
            length => Some(length.into()),
        }
    }

    fn u32(&mut self) -> Option<usize> {
        Some(u32::from_le_bytes(self.rest.array()?) as usize)
    }

    fn text(&mut self, length: usize) -> Option<Element<'a>> {
        self.rest.0.split_off(..length).map(Cow::Borrowed)
    }

    /// Reads the low byte of a length, and that many bytes.
    fn short_text(&mut self, high: u8) -> Option<Element<'a>> {
        let length = u16::from_be_bytes([high, self.rest.u8()?]);
        self.text(length.into())
    }

    fn signed(&mut self, width: usize) -> Option<Element<'a>> {
        let mut bytes = [0; 8];
        bytes[8 - width..].copy_from_slice(&self.text(width)?);
        Some(decimal(i64::from_le_bytes(bytes) >> (64 - 8 * width)))
    }
}

fn decimal(number: i64) -> Element<'static> {
    number.to_string().into_bytes().into()
}
