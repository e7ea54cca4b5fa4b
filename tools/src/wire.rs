//! How a store is asked: requests that are made once and copied, and answers of which is read only
//! where they end and whether they are what was to come.

mod commands;
mod grpc;
mod resp;

pub use commands::{Command, Commands};
pub use grpc::{Grpc, LARGEST_BATCH, LARGEST_VALUE, REQUEST};
pub use resp::Resp;

use std::ops::Range;

/// What the beginning of the bytes that have come answers.
#[derive(Clone, Copy, Debug, Eq, PartialEq)]
pub enum Answer {
    /// No operation.
    None,
    /// The operation at this place of the batch.
    To(usize),
    /// All writes of the batch.
    ToWrites,
}

/// A connection's side of a protocol. Operations are asked in batches; the next one begins when all
/// of the last are answered.
pub trait Wire {
    /// Appends what a new connection says first.
    fn greet(&mut self, out: &mut Vec<u8>);

    /// Begins a batch.
    fn begin(&mut self);

    /// Appends a request: to write the key with this number, or to read it.
    fn ask(&mut self, out: &mut Vec<u8>, key: u64, is_write: bool);

    /// Ends the batch: appends what follows its requests.
    fn end(&mut self, out: &mut Vec<u8>);

    /// Reads one whole answer from the beginning of what has come, and appends what has to be said
    /// to it: how long the answer is, and to what. Nothing, while it is not whole.
    ///
    /// # Errors
    /// When it says anything but that the operation was carried out.
    fn take(&mut self, input: &[u8], out: &mut Vec<u8>) -> Result<Option<(usize, Answer)>, String>;
}

/// How long the name of a key is: `key:` and twelve digits, as redis-benchmark's are.
pub const KEY: usize = 16;

/// A request for any key: copied, and the key's number written into the copy.
#[derive(Clone, Debug)]
struct Template {
    bytes: Vec<u8>,
    /// Where the digits of the key end.
    digits_end: usize,
    /// Where the letters are that are drawn for each request.
    drawn: Range<usize>,
}

/// How many letters of a value are drawn for each write. A store may do less for a value that the
/// key has already: a chain does.
const DRAWN: usize = 8;

impl Template {
    /// The request is what stands before the key's name, the name, and what stands behind it.
    fn new(before: &[u8], after: &[u8]) -> Self {
        let bytes = [before, b"key:000000000000", after].concat();
        Template { bytes, digits_end: before.len() + KEY, drawn: 0..0 }
    }

    /// The same, where it has a value of this size with so many bytes behind it.
    fn with_value(self, size: usize, behind: usize) -> Self {
        let end = self.bytes.len() - behind;
        Template { drawn: end - size.min(DRAWN)..end, ..self }
    }

    /// Appends the request for this key, and says where it begins.
    fn append(&self, out: &mut Vec<u8>, mut key: u64) -> usize {
        let start = out.len();
        out.extend_from_slice(&self.bytes);
        for (letter, die) in out[start..][self.drawn.clone()].iter_mut().zip(dice()) {
            *letter = b'a' + die % 26;
        }
        let mut place = start + self.digits_end;
        while key > 0 {
            place -= 1;
            out[place] = b'0' + (key % 10) as u8;
            key /= 10;
        }
        start
    }
}

fn dice() -> [u8; DRAWN] {
    fastrand::u64(..).to_le_bytes()
}

/// What every value is made from: letters that look like no pattern.
fn value(size: usize) -> Vec<u8> {
    let mut dice = fastrand::Rng::with_seed(1);
    std::iter::repeat_with(|| dice.alphanumeric() as u8).take(size).collect()
}
