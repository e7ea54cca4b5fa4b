//! Replies of many elements, which are encoded as the elements are read.

use crate::context::Context;
use crate::error::Result;
use crate::reply::{Reply, put_number};

/// How many bytes are reserved for each element, and for all of them at the most.
const USUAL_ELEMENT: u64 = 32;
const MOST_RESERVED: u64 = 64 << 10;

/// The bytes around a short element.
const FRAME_BYTES: usize = 8;

/// The memory that an element of a script's reply takes besides its bytes.
const ITEM_BYTES: usize = 48;

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Form {
    Array,
    Set,
    Map,
    /// An array of arrays of two.
    Pairs,
}

/// A reply that is being built. A script gets its elements one by one instead.
pub(crate) struct Bulks {
    form: Form,
    resp3: bool,
    encoded: Vec<u8>,
    /// How many bytes of `encoded` are paid for.
    held: usize,
    items: Option<Vec<Reply>>,
    /// How many elements have yet to come.
    left: u64,
}

impl Bulks {
    /// Starts a reply of `count` elements. A pair counts as two.
    pub fn new(context: &Context, form: Form, count: u64) -> Bulks {
        let (resp3, items) =
            (context.resp3, context.in_script.then(|| Vec::with_capacity(count.min(256) as usize)));
        let mut encoded = Vec::new();
        if items.is_none() {
            encoded.reserve(MOST_RESERVED.min((count + 1) * USUAL_ELEMENT) as usize);
            let (tag, count) = match form {
                Form::Set if resp3 => (b'~', count),
                Form::Map if resp3 => (b'%', count / 2),
                Form::Pairs => (b'*', count / 2),
                _ => (b'*', count),
            };
            put_number(&mut encoded, tag, count as i64);
        }
        Bulks { form, resp3, encoded, held: 0, items, left: count }
    }

    #[inline]
    pub fn push(&mut self, context: &mut Context, bytes: &[u8]) -> Result<()> {
        self.left -= 1;
        let out = &mut self.encoded;
        let end = out.len() + bytes.len() + FRAME_BYTES;
        if end > out.capacity().min(self.held + MOST_RESERVED as usize) || self.form == Form::Pairs
        {
            return self.push_slowly(context, bytes);
        }
        put_element(out, bytes);
        Ok(())
    }

    /// Adds an element for a script, to a pair, or beyond the memory that is there and paid for.
    fn push_slowly(&mut self, context: &mut Context, bytes: &[u8]) -> Result<()> {
        if let Some(items) = &mut self.items {
            context.hold(bytes.len() + ITEM_BYTES)?;
            items.push(Reply::bulk(bytes));
            return Ok(());
        }
        let out = &mut self.encoded;
        let unpaid = (out.len() + bytes.len()).saturating_sub(self.held);
        if unpaid > MOST_RESERVED as usize {
            context.hold(unpaid)?;
            self.held += unpaid;
        }
        if self.form == Form::Pairs && self.left % 2 == 1 {
            out.extend_from_slice(b"*2\r\n");
        }
        // The others are probably as long as this one.
        let rest = self.left.saturating_mul((bytes.len() + FRAME_BYTES) as u64).min(MOST_RESERVED);
        out.reserve(bytes.len() + FRAME_BYTES + rest as usize);
        put_element(out, bytes);
        Ok(())
    }

    /// Adds the score of the member that was pushed last.
    pub fn push_score(&mut self, context: &mut Context, score: f64) -> Result<()> {
        let is_integer = score.abs() < 1e15 && (score as i64 as f64).to_bits() == score.to_bits();
        match &mut self.items {
            Some(items) => items.push(Reply::Double(score)),
            None if is_integer && self.resp3 => put_number(&mut self.encoded, b',', score as i64),
            None if is_integer => {
                return self.push(context, itoa::Buffer::new().format(score as i64).as_bytes());
            }
            None => Reply::Double(score).encode(self.resp3, &mut self.encoded, usize::MAX),
        }
        self.left -= 1;
        Ok(())
    }

    pub fn finish(self) -> Reply {
        assert_eq!(self.left, 0, "a collection has as many elements as its main row says");
        let Some(items) = self.items else { return Reply::encoded(&self.encoded) };
        let pairs = |items: Vec<Reply>| {
            let mut items = items.into_iter();
            std::iter::from_fn(move || items.next().zip(items.next()))
        };
        match self.form {
            Form::Array => Reply::Array(items),
            Form::Set => Reply::Set(items),
            Form::Map => Reply::Map(pairs(items).collect()),
            Form::Pairs => {
                Reply::Array(pairs(items).map(|(a, b)| Reply::Array(vec![a, b])).collect())
            }
        }
    }
}

#[inline(always)]
fn put_element(out: &mut Vec<u8>, bytes: &[u8]) {
    let digit = |unit: u16| b'0' + (bytes.len() as u16 / unit % 10) as u8;
    match bytes.len() {
        ..10 => out.extend_from_slice(&[b'$', digit(1), b'\r', b'\n']),
        10..100 => out.extend_from_slice(&[b'$', digit(10), digit(1), b'\r', b'\n']),
        100..1000 => out.extend_from_slice(&[b'$', digit(100), digit(10), digit(1), b'\r', b'\n']),
        len => put_number(out, b'$', len as i64),
    }
    out.extend_from_slice(bytes);
    out.extend_from_slice(b"\r\n");
}
