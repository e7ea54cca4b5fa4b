//! Writes the payload of `DUMP`, without compression.

use super::input::CHECKSUM;

#[derive(Default)]
pub(crate) struct Output(Vec<u8>);

impl Output {
    pub fn raw(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    pub fn length(&mut self, length: u64) {
        let bytes = length.to_be_bytes();
        match length {
            0..0x40 => self.raw(&bytes[7..]),
            0x40..0x4000 => self.raw(&[0x40 | bytes[6], bytes[7]]),
            0x4000..=0xffff_ffff => self.raw(&[&[0x80], &bytes[4..]].concat()),
            _ => self.raw(&[&[0x81], &bytes[..]].concat()),
        }
    }

    pub fn string(&mut self, bytes: &[u8]) {
        self.length(bytes.len() as u64);
        self.raw(bytes);
    }

    /// Appends the version that a reader must know, and the checksum.
    pub fn finish(mut self, version: u16) -> Vec<u8> {
        self.raw(&version.to_le_bytes());
        self.raw(&CHECKSUM.checksum(&self.0).to_le_bytes());
        self.0
    }
}

/// The one packed encoding that is written, since a stream has no other.
#[derive(Default)]
pub(crate) struct Listpack {
    elements: Vec<u8>,
    count: u16,
}

impl Listpack {
    pub fn integer(&mut self, number: i64) {
        match number {
            0..0x80 => self.push(&[number as u8], &[]),
            _ => self.push(&[0xf4], &number.to_le_bytes()),
        }
    }

    pub fn string(&mut self, bytes: &[u8]) {
        match bytes.len() as u32 {
            length @ 0..0x40 => self.push(&[0x80 | length as u8], bytes),
            length @ 0x40..0x1000 => self.push(&(0xe000 | length as u16).to_be_bytes(), bytes),
            length => self.push(&[&[0xf0], &length.to_le_bytes()[..]].concat(), bytes),
        }
    }

    /// Appends an element and then its size, in groups of seven bits that can be read backwards.
    fn push(&mut self, header: &[u8], body: &[u8]) {
        let size = header.len() + body.len();
        let more = [128, 16_383, 2_097_151, 268_435_455].iter().filter(|it| size >= **it).count();
        self.elements.extend([header, body, &[(size >> (7 * more)) as u8]].concat());
        self.elements.extend((0..more).rev().map(|group| (size >> (7 * group)) as u8 | 0x80));
        self.count = self.count.saturating_add(1);
    }

    pub fn finish(self) -> Vec<u8> {
        let size = (self.elements.len() as u32 + 7).to_le_bytes();
        [&size[..], &self.count.to_le_bytes(), &self.elements, &[0xff]].concat()
    }
}
