//! Replies, decoded without the crate's help.

use std::fmt;
use std::io::{self, BufRead};

/// A reply with its RESP type byte.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Leaf(u8, Vec<u8>),
    /// A map's keys and values alternate.
    List(u8, Vec<Value>),
    Nil(u8),
}

impl Value {
    pub fn read(from: &mut impl BufRead) -> io::Result<Value> {
        let mut line = Vec::new();
        from.read_until(b'\n', &mut line)?;
        let [tag, ref text @ .., b'\r', b'\n'] = line[..] else {
            return Err(io::ErrorKind::UnexpectedEof.into());
        };
        let count = str::from_utf8(text).ok().and_then(|text| text.parse::<usize>().ok());
        Ok(match (tag, count) {
            (b'$' | b'=' | b'*' | b'_', None) => Value::Nil(tag),
            (b'$' | b'=', Some(length)) => {
                let mut bytes = vec![0; length + 2];
                from.read_exact(&mut bytes)?;
                bytes.truncate(length);
                Value::Leaf(tag, bytes)
            }
            (b'*' | b'~' | b'%', Some(count)) => {
                let count = if tag == b'%' { 2 * count } else { count };
                Value::List(tag, (0..count).map(|_| Value::read(from)).collect::<Result<_, _>>()?)
            }
            _ => Value::Leaf(tag, text.to_vec()),
        })
    }

    pub fn is_error(&self) -> bool {
        matches!(self, Value::Leaf(b'-', _))
    }

    pub fn integer(&self) -> Option<i64> {
        let Value::Leaf(b':', digits) = self else { return None };
        str::from_utf8(digits).ok()?.parse().ok()
    }

    pub fn items(&mut self) -> &mut [Value] {
        if let Value::List(_, items) = self { items } else { &mut [] }
    }

    /// The texts in the reply, in their order.
    pub fn leaves(&self) -> Vec<Vec<u8>> {
        match self {
            Value::Leaf(_, bytes) => vec![bytes.clone()],
            Value::List(_, items) => items.iter().flat_map(Value::leaves).collect(),
            Value::Nil(_) => Vec::new(),
        }
    }

    /// Keeps only the types, the lengths of lists, and errors.
    pub fn blank(&mut self) {
        match self {
            Value::Leaf(b'-', _) | Value::Nil(_) => {}
            Value::Leaf(_, bytes) => bytes.clear(),
            Value::List(_, items) => items.iter_mut().for_each(Value::blank),
        }
    }
}

/// A word for a report. The middle of a long one is left out.
pub fn shown(word: &[u8]) -> String {
    match word.len() {
        0 => "\"\"".into(),
        1..300 => word.escape_ascii().to_string(),
        length => format!("{}…{}", word[..3].escape_ascii(), word[length - 3..].escape_ascii()),
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Value::Leaf(tag, bytes) => write!(f, "{}{}", char::from(*tag), shown(bytes)),
            Value::List(tag, items) => write!(f, "{}{items:?}", char::from(*tag)),
            Value::Nil(tag) => write!(f, "{}nil", char::from(*tag)),
        }
    }
}
