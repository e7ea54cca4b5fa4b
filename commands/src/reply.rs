//! Replies, and their encoding in RESP2 and RESP3.

use crate::rows::Bytes;
use std::borrow::Cow;
use std::ops::Range;

/// A reply. In RESP2, the types of RESP3 are encoded as Redis encodes them.
#[derive(Clone, Debug, PartialEq)]
#[doc(hidden)]
pub enum Reply {
    Simple(Cow<'static, str>),
    /// The text starts with a code such as `ERR`.
    Error(Cow<'static, str>),
    Integer(i64),
    Bulk(Bytes),
    Nil,
    NilArray,
    Array(Vec<Reply>),
    /// A flat array in RESP2.
    Map(Vec<(Reply, Reply)>),
    Set(Vec<Reply>),
    Double(f64),
    Boolean(bool),
    BigNumber(String),
    /// A format such as `txt`, and the text.
    Verbatim([u8; 3], Bytes),
    /// A reply that is encoded already: this part of these bytes. Only a node makes one.
    Encoded(Bytes, Range<u32>),
    /// Arrays that follow each other, and that RESP3 marks as pushed. Only a node makes them.
    Pushes(Vec<Reply>),
}

impl Reply {
    pub const OK: Reply = Reply::Simple(Cow::Borrowed("OK"));

    pub const fn error(text: &'static str) -> Reply {
        Reply::Error(Cow::Borrowed(text))
    }

    pub fn encoded(bytes: &[u8]) -> Reply {
        Reply::Encoded(bytes.into(), 0..bytes.len() as u32)
    }

    /// Text for people, which RESP3 marks as such.
    pub fn verbatim(text: String) -> Reply {
        Reply::Verbatim(*b"txt", text.as_bytes().into())
    }

    /// A bulk string from a slice, a vector or shared bytes.
    pub fn bulk(bytes: impl Into<Bytes>) -> Reply {
        Reply::Bulk(bytes.into())
    }

    pub fn text(text: impl AsRef<str>) -> Reply {
        Reply::bulk(text.as_ref().as_bytes())
    }

    pub fn bulk_or_nil(bytes: Option<impl Into<Bytes>>) -> Reply {
        bytes.map_or(Reply::Nil, Reply::bulk)
    }

    /// An integer from a length, a count or a `bool`.
    pub fn count(count: impl TryInto<i64>) -> Reply {
        Reply::Integer(count.try_into().unwrap_or(i64::MAX))
    }

    /// An array of bulk strings.
    pub fn bulks(items: impl IntoIterator<Item = impl Into<Bytes>>) -> Reply {
        Reply::Array(items.into_iter().map(Reply::bulk).collect())
    }

    /// Returns the bytes of a reply that is encoded already.
    pub fn as_encoded(&self) -> Option<&[u8]> {
        let Reply::Encoded(bytes, part) = self else { return None };
        bytes.get(part.start as usize..part.end as usize)
    }

    /// Estimates the bytes that the reply holds on the heap.
    #[inline]
    pub fn heap_bytes(&self) -> usize {
        match self {
            Reply::Bulk(bytes) | Reply::Verbatim(_, bytes) => bytes.len(),
            Reply::Encoded(_, part) => part.len(),
            _ => self.bytes_of_elements(),
        }
    }

    fn bytes_of_elements(&self) -> usize {
        let element = |reply: &Reply| size_of::<Reply>() + reply.heap_bytes();
        match self {
            Reply::Array(items) | Reply::Set(items) | Reply::Pushes(items) => {
                items.iter().map(element).sum()
            }
            Reply::Map(pairs) => {
                pairs.iter().map(|(key, value)| element(key) + element(value)).sum()
            }
            _ => 0,
        }
    }

    /// Appends the header of an array whose elements follow one by one.
    pub fn begin_array(length: usize, out: &mut Vec<u8>) {
        put_number(out, b'*', length as i64);
    }

    /// Appends an array that the client has not asked for.
    pub fn encode_push(&self, resp3: bool, out: &mut Vec<u8>) {
        let start = out.len();
        self.encode(resp3, out, usize::MAX);
        if resp3 {
            out[start] = b'>';
        }
    }

    /// Appends the encoding. It stops early once `out` is longer than `limit`, because a reply that
    /// shares one value many times can be far larger than the memory that it takes.
    pub fn encode(&self, resp3: bool, out: &mut Vec<u8>, limit: usize) {
        if out.len() > limit {
            return;
        }
        match self {
            Reply::Simple(text) => put_line(out, b'+', text),
            Reply::Error(text) => put_line(out, b'-', text),
            Reply::Integer(number) => put_number(out, b':', *number),
            Reply::Bulk(bytes) => put_bulk(out, bytes),
            Reply::Nil | Reply::NilArray if resp3 => out.extend_from_slice(b"_\r\n"),
            Reply::Nil => out.extend_from_slice(b"$-1\r\n"),
            Reply::NilArray => out.extend_from_slice(b"*-1\r\n"),
            Reply::Array(items) | Reply::Set(items) => {
                let is_set = resp3 && matches!(self, Reply::Set(_));
                put_number(out, if is_set { b'~' } else { b'*' }, items.len() as i64);
                items.iter().for_each(|item| item.encode(resp3, out, limit));
            }
            Reply::Map(pairs) => {
                let (tag, each) = if resp3 { (b'%', 1) } else { (b'*', 2) };
                put_number(out, tag, pairs.len() as i64 * each);
                for (key, value) in pairs {
                    key.encode(resp3, out, limit);
                    value.encode(resp3, out, limit);
                }
            }
            Reply::Double(number) if resp3 => put_line(out, b',', &format_double(*number)),
            Reply::Double(number) => put_bulk(out, format_double(*number).as_bytes()),
            Reply::Boolean(truth) if resp3 => put_line(out, b'#', if *truth { "t" } else { "f" }),
            Reply::Boolean(truth) => put_number(out, b':', (*truth).into()),
            Reply::BigNumber(digits) if resp3 => put_line(out, b'(', digits),
            Reply::BigNumber(digits) => put_bulk(out, digits.as_bytes()),
            Reply::Verbatim(format, text) if resp3 => {
                put_number(out, b'=', text.len() as i64 + 4);
                out.extend_from_slice(&[&format[..], b":", text, b"\r\n"].concat());
            }
            Reply::Verbatim(_, text) => put_bulk(out, text),
            Reply::Encoded(..) => out.extend_from_slice(self.as_encoded().unwrap_or_default()),
            Reply::Pushes(arrays) => arrays.iter().for_each(|array| array.encode_push(resp3, out)),
        }
    }
}

/// Makes a map whose keys are names.
pub(crate) fn map<'a>(fields: impl IntoIterator<Item = (&'a str, Reply)>) -> Reply {
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::text(name), value)).collect())
}

/// Returns the value of a name in such a map.
pub(crate) fn field<'a>(map: &'a Reply, name: &str) -> Option<&'a Reply> {
    let Reply::Map(pairs) = map else { return None };
    let is_it = |key: &Reply| matches!(key, Reply::Bulk(key) if **key == *name.as_bytes());
    pairs.iter().find(|(key, _)| is_it(key)).map(|(_, value)| value)
}

/// Returns the items of an array.
pub(crate) fn items(reply: &Reply) -> Option<&[Reply]> {
    if let Reply::Array(items) = reply { Some(items) } else { None }
}

/// Line breaks in `text` become spaces, so that a user's text cannot end the line.
fn put_line(out: &mut Vec<u8>, tag: u8, text: &str) {
    out.push(tag);
    out.extend(text.bytes().map(|byte| if matches!(byte, b'\r' | b'\n') { b' ' } else { byte }));
    out.extend_from_slice(b"\r\n");
}

pub(crate) fn put_number(out: &mut Vec<u8>, tag: u8, number: i64) {
    out.push(tag);
    out.extend_from_slice(itoa::Buffer::new().format(number).as_bytes());
    out.extend_from_slice(b"\r\n");
}

fn put_bulk(out: &mut Vec<u8>, bytes: &[u8]) {
    out.reserve(bytes.len() + 16);
    put_number(out, b'$', bytes.len() as i64);
    out.extend_from_slice(bytes);
    out.extend_from_slice(b"\r\n");
}

/// A score as Redis 7.2 prints it: the fewest digits that identify it, with an exponent only if it
/// is very large or very small.
pub(crate) fn format_double(number: f64) -> String {
    if number.is_nan() {
        return "nan".into();
    }
    if number.is_infinite() || number == 0.0 {
        return number.to_string();
    }
    if number.fract() == 0.0 && number.abs() <= (i64::MAX / 2) as f64 {
        return (number as i64).to_string();
    }
    let scientific = format!("{number:e}");
    let (mantissa, exponent) = scientific.split_once('e').expect("the format has an exponent");
    let exponent: i32 = exponent.parse().expect("an exponent is an integer");
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    // The power of ten of the last digit.
    let last = exponent - digits + 1;
    let is_plain = if last >= 0 { last < 8 } else { last > -7 || exponent.abs() < 4 };
    if is_plain { number.to_string() } else { format!("{mantissa}e{exponent:+}") }
}
