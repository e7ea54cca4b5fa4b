//! The encodings within a certificate: JSON lines, varints and a hash filter.

use serde::Serialize;
use serde::de::DeserializeOwned;

/// Encodes a value as a line of JSON.
pub(super) fn to_line(value: &impl Serialize) -> Vec<u8> {
    let mut line = serde_json::to_vec(value).expect("texts and numbers have a JSON form");
    line.push(b'\n');
    line
}

/// Consumes and parses one line of JSON.
pub(super) fn line<T: DeserializeOwned>(bytes: &mut &[u8]) -> Option<T> {
    let end = bytes.iter().position(|byte| *byte == b'\n')?;
    let value = serde_json::from_slice(&bytes[..end]).ok()?;
    *bytes = &bytes[end + 1..];
    Some(value)
}

/// Consumes `length` bytes.
pub(super) fn take(bytes: &mut &[u8], length: usize) -> Option<Vec<u8>> {
    let (taken, rest) = bytes.split_at_checked(length)?;
    *bytes = rest;
    Some(taken.to_vec())
}

/// An iterator over LEB128 varints. It stops at the end of the input or at a malformed number.
pub(super) struct Varints<'a>(pub(super) &'a [u8]);

impl Iterator for Varints<'_> {
    type Item = usize;

    fn next(&mut self) -> Option<usize> {
        const LONGEST: usize = 9; // 63 bits
        let last = self.0.iter().take(LONGEST).position(|byte| *byte < 0x80)?;
        let (number, rest) = self.0.split_at(last + 1);
        self.0 = rest;
        Some(number.iter().rev().fold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f)))
    }
}

/// Encodes numbers as LEB128 varints.
pub(super) fn to_bytes(numbers: impl IntoIterator<Item = usize>) -> Vec<u8> {
    let mut bytes = Vec::new();
    for mut number in numbers {
        while number >= 0x80 {
            bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        bytes.push(number as u8);
    }
    bytes
}

/// A hash filter with 64 bits per state, in which each state's digest sets one bit.
#[derive(Debug, PartialEq)]
pub(super) struct Marks(Vec<u64>);

impl Marks {
    /// Builds the filter from the states' digests.
    pub(super) fn of(digests: &[u64]) -> Self {
        let mut marks = Marks(vec![0; digests.len()]);
        for digest in digests {
            let (word, bit) = marks.place(*digest);
            marks.0[word] |= bit;
        }
        marks
    }

    /// Decodes a filter that holds `states` states. Returns `None` if a bit is out of range, or if
    /// more than `states` bits are set.
    pub(super) fn read(states: usize, bytes: &[u8]) -> Option<Self> {
        let mut marks = Marks(vec![0; states]);
        let mut at: usize = 0;
        for (count, gap) in Varints(bytes).enumerate() {
            at = at.checked_add(gap).filter(|_| count < states)?;
            *marks.0.get_mut(at / 64)? |= 1 << (at % 64);
        }
        Some(marks)
    }

    /// Encodes the filter as the gaps between its set bits.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let is_set = |at: &usize| self.0[at / 64] >> (at % 64) & 1 == 1;
        let mut before = 0;
        let set = (0..self.0.len() * 64).filter(is_set);
        to_bytes(set.map(|at| at - std::mem::replace(&mut before, at)))
    }

    /// Returns whether a state may be present, with a false-positive rate of 1 in 64.
    pub(super) fn has(&self, digest: u64) -> bool {
        let (word, bit) = self.place(digest);
        self.0.get(word).is_some_and(|marks| marks & bit != 0)
    }

    fn place(&self, digest: u64) -> (usize, u64) {
        let bits = self.0.len() as u128 * 64;
        let at = ((u128::from(digest) * bits) >> 64) as usize; // less than `bits`
        (at / 64, 1 << (at % 64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_as_they_were_written() {
        let numbers = [0, 1, 127, 128, 300, 1 << 35, (1 << 63) - 1];
        let bytes = to_bytes(numbers);
        assert_eq!(Varints(&bytes).collect::<Vec<_>>(), numbers);
        assert_eq!(bytes.len(), 1 + 1 + 1 + 2 + 2 + 6 + 9);
        // An unterminated varint is ignored.
        assert_eq!(Varints(&[5, 0x80]).collect::<Vec<_>>(), [5]);
        assert_eq!(Varints(&[0xff; 30]).next(), None);
    }

    #[test]
    fn marks_know_every_state_and_few_others() {
        let digest = |number: u64| crate::checker::intern::digest(&number);
        let marks = Marks::of(&(0..10_000).map(digest).collect::<Vec<_>>());
        let read = Marks::read(10_000, &marks.to_bytes()).expect("it was written");
        assert_eq!(read, marks);
        assert!((0..10_000).all(|number| read.has(digest(number))));
        let others = (10_000..110_000).filter(|number| read.has(digest(*number))).count();
        assert!((1_000..2_000).contains(&others), "{others} of 100,000, and not one of 64");
        assert_eq!(Marks::read(9, &marks.to_bytes()), None, "too many");
        assert_eq!(Marks::read(2, &to_bytes([127, 1])), None, "too far");
        assert!(!Marks::of(&[]).has(7));
    }
}
