//! `cjson.encode`

use super::{Settings, is_too_deep};
use crate::scripts::native::{Call, DECIMAL, Fail, Outcome, VALUE, number, type_name};
use mlua::{Table, Value};

pub fn encode(call: &Call, settings: Settings) -> Outcome<Value> {
    let mut encoder = Encoder { call, settings, out: Vec::with_capacity(128) };
    encoder.value(call.arg(1), 0)?;
    call.text(encoder.out)
}

struct Encoder<'a> {
    call: &'a Call<'a>,
    settings: Settings,
    out: Vec<u8>,
}

fn refuse(kind: &str, why: &str) -> Fail {
    Fail::message(format!("Cannot serialise {kind}: {why}"))
}

impl Encoder<'_> {
    fn put(&mut self, text: impl AsRef<[u8]>) -> Outcome<()> {
        self.call.append(&mut self.out, text.as_ref())
    }

    fn value(&mut self, value: &Value, depth: usize) -> Outcome<()> {
        match value {
            Value::Table(table) => self.table(table, depth + 1),
            _ => self.scalar(value),
        }
    }

    fn scalar(&mut self, value: &Value) -> Outcome<()> {
        match (value, number(value)) {
            (_, Some(number)) => self.number(number),
            (Value::String(text), _) => self.string(&text.as_bytes()),
            (Value::Boolean(truth), _) => self.put(if *truth { "true" } else { "false" }),
            (Value::Nil | Value::LightUserData(_), _) => self.put("null"),
            _ => Err(refuse(type_name(value), "type not supported")),
        }
    }

    fn number(&mut self, number: f64) -> Outcome<()> {
        let digits = self.settings.encode_number_precision as usize;
        if number != 0.0 && number.fract() == 0.0 && number.abs() < 10_f64.powi(digits as i32) {
            self.call.spend(VALUE)?;
            return self.put(itoa::Buffer::new().format(number as i64));
        }
        if number.is_finite() {
            self.call.spend(2 * DECIMAL)?;
            return self.put(significant(number, digits));
        }
        match self.settings.encode_invalid_numbers {
            0 => Err(refuse("number", "must not be NaN or Inf")),
            1 => self.put(number.to_string().to_lowercase()),
            _ => self.put("null"),
        }
    }

    fn string(&mut self, text: &[u8]) -> Outcome<()> {
        self.call.spend(VALUE + text.len() / 8)?;
        self.put("\"")?;
        let mut rest = text;
        let is_escaped = |byte: &u8| matches!(byte, 0..0x20 | 0x7f | b'"' | b'\\' | b'/');
        while let Some(place) = rest.iter().position(is_escaped) {
            self.put(&rest[..place])?;
            match rest[place] {
                0x08 => self.put("\\b"),
                0x0c => self.put("\\f"),
                b'\t' => self.put("\\t"),
                b'\n' => self.put("\\n"),
                b'\r' => self.put("\\r"),
                byte @ (b'"' | b'\\' | b'/') => self.put([b'\\', byte]),
                byte => {
                    let digit = |half: u8| b"0123456789abcdef"[usize::from(half)];
                    self.put([b'\\', b'u', b'0', b'0', digit(byte >> 4), digit(byte & 15)])
                }
            }?;
            rest = &rest[place + 1..];
        }
        self.put(rest)?;
        self.put("\"")
    }

    fn table(&mut self, table: &Table, depth: usize) -> Outcome<()> {
        if is_too_deep(depth, self.settings.encode_max_depth) {
            return Err(Fail::message(format!("Cannot serialise, excessive nesting ({depth})")));
        }
        let length = self.array_length(table)?;
        if length > 0 {
            for place in 1..=length {
                self.call.spend(VALUE)?;
                self.put(if place == 1 { "[" } else { "," })?;
                self.value(&table.raw_get(place)?, depth)?;
            }
            return self.put("]");
        }
        self.put("{")?;
        let start = self.out.len();
        self.call.each(table, |key, value| {
            if self.out.len() > start {
                self.put(",")?;
            }
            self.key(&key)?;
            self.value(&value, depth)
        })?;
        self.put("}")
    }

    fn key(&mut self, key: &Value) -> Outcome<()> {
        if let Some(number) = number(key) {
            self.put("\"")?;
            self.number(number)?;
            return self.put("\":");
        }
        self.scalar(key)?;
        self.put(":")
    }

    /// The greatest key of a table that is written as an array, or else 0. A wrong key is refused
    /// before any value is looked at, since it makes the order depend on its address.
    fn array_length(&self, table: &Table) -> Outcome<i64> {
        let (mut greatest, mut count, mut is_array, mut wrong) = (0, 0, true, None);
        self.call.each(table, |key, _| {
            match key {
                Value::Integer(place @ 1..=0x7fff_ffff) => greatest = greatest.max(place),
                Value::Integer(_) | Value::Number(_) | Value::String(_) => is_array = false,
                _ => wrong = wrong.max(Some(type_name(&key))),
            }
            count += 1;
            Ok(())
        })?;
        if let Some(kind) = wrong {
            return Err(refuse(kind, "table key must be a number or string"));
        }
        let Settings { sparse_convert, sparse_ratio, sparse_safe, .. } = self.settings;
        let is_sparse = sparse_ratio > 0 && greatest > sparse_safe.max(count * sparse_ratio);
        if is_array && is_sparse && sparse_convert == 0 {
            return Err(refuse("table", "excessively sparse array"));
        }
        Ok(if is_array && !is_sparse { greatest } else { 0 })
    }
}

/// A finite number as C's `%.{digits}g` writes it.
fn significant(number: f64, digits: usize) -> String {
    let scientific = format!("{number:.*e}", digits - 1);
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let trimmed = |text: &str| {
        let has_fraction = text.contains('.');
        (if has_fraction { text.trim_end_matches('0').trim_end_matches('.') } else { text }).into()
    };
    if (-4..digits as i32).contains(&exponent) {
        trimmed(&format!("{number:.*}", (digits as i32 - 1 - exponent) as usize))
    } else {
        format!("{}e{exponent:+03}", trimmed(mantissa))
    }
}
