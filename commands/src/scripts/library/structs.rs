//! `struct`: packs numbers and strings as C structures. Sizes and byte order default to those of
//! x86-64 on every machine.

use crate::scripts::native::{Call, Fail, Library, MAX_VALUES, Outcome, before_nul, truncate};
use mlua::{MultiValue, Value};

/// The widest integer, in bytes.
const MAX_WIDTH: usize = 32;

pub fn open(library: &Library) -> mlua::Result<()> {
    library.add("pack", pack)?;
    library.add("unpack", unpack)?;
    library.add("size", size)
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Signed,
    Unsigned,
    Float,
    Padding,
    /// `cN`. A size of 0 stands for the whole string, or for the number that was read before.
    Bytes,
    /// `s`, which a zero byte ends.
    Terminated,
}

/// A format, read one field at a time.
struct Format<'a> {
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
    /// `struct.size` passes over letters and digits that it does not know.
    skips_unknown: bool,
}

impl<'a> Format<'a> {
    fn new(call: &Call, text: &'a [u8]) -> Outcome<Self> {
        call.spend(2 * text.len())?;
        Ok(Format {
            rest: before_nul(text),
            is_big_endian: false,
            alignment: 1,
            skips_unknown: false,
        })
    }

    fn number_or(&mut self, default: usize) -> Outcome<usize> {
        let length = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (digits, rest) = self.rest.split_at(length);
        self.rest = rest;
        let number = digits.iter().try_fold(0_i32, |all, digit| {
            all.checked_mul(10)?.checked_add(i32::from(digit - b'0'))
        });
        let number = number.ok_or_else(|| Fail::message("integral size overflow"))?;
        Ok(if length == 0 { default } else { number as usize })
    }

    /// The kind and size of the next field.
    fn field(&mut self) -> Outcome<Option<(Kind, usize)>> {
        while let Some(&option) = self.rest.split_off_first() {
            let integer = if option.is_ascii_lowercase() { Kind::Signed } else { Kind::Unsigned };
            return Ok(Some(match option {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => match self.number_or(4)? {
                    size @ ..=MAX_WIDTH => (integer, size),
                    size => {
                        let text =
                            format!("integral size {size} is larger than limit of {MAX_WIDTH}");
                        return Err(Fail::message(text));
                    }
                },
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b'x' => (Kind::Padding, 1),
                b'c' => (Kind::Bytes, self.number_or(1)?),
                b's' => (Kind::Terminated, 0),
                _ => {
                    self.control(option)?;
                    continue;
                }
            }));
        }
        Ok(None)
    }

    fn control(&mut self, option: u8) -> Outcome<()> {
        match option {
            b' ' => {}
            b'<' | b'>' => self.is_big_endian = option == b'>',
            b'!' => {
                self.alignment = self.number_or(8)?;
                if !self.alignment.is_power_of_two() {
                    let text = format!("alignment {} is not a power of 2", self.alignment);
                    return Err(Fail::message(text));
                }
            }
            _ if self.skips_unknown && option.is_ascii_alphanumeric() => {}
            _ => {
                let text = format!("invalid format option '{}'", char::from(option));
                return Err(Fail::argument(1, text));
            }
        }
        Ok(())
    }

    /// How many bytes lie between `offset` and the field.
    fn padding(&self, offset: usize, kind: Kind, size: usize) -> usize {
        if size == 0 || kind == Kind::Bytes {
            return 0;
        }
        let unit = size.min(self.alignment);
        (unit - (offset & (unit - 1))) & (unit - 1)
    }

    /// Converts between little-endian bytes and the format's order.
    fn order(&self, bytes: &mut [u8]) {
        if self.is_big_endian {
            bytes.reverse();
        }
    }
}

fn pack(call: &Call) -> Outcome<Value> {
    let text = call.bytes(1)?;
    let (mut format, mut out, mut place) = (Format::new(call, &text)?, Vec::new(), 1);
    while let Some((kind, size)) = format.field()? {
        out.resize(out.len() + format.padding(out.len(), kind, size), 0);
        place += usize::from(kind != Kind::Padding);
        // Redis reports the first missing argument as nil.
        let missing = |what| Fail::argument(place, format!("{what} expected, got nil"));
        let is_text = matches!(kind, Kind::Bytes | Kind::Terminated);
        if place > call.args.len() {
            return Err(missing(if is_text { "string" } else { "number" }));
        }
        if is_text {
            let text = call.bytes(place)?;
            let part = if size == 0 { Some(&*text) } else { text.get(..size) };
            call.append(
                &mut out,
                part.ok_or_else(|| Fail::argument(place + 1, "string too short"))?,
            )?;
            out.extend((kind == Kind::Terminated).then_some(0));
            continue;
        }
        let number = if kind == Kind::Padding { 0.0 } else { call.number(place)? };
        let bits = match (kind, size) {
            (Kind::Float, 4) => (number as f32).to_bits().into(),
            (Kind::Float, _) => number.to_bits(),
            _ if number >= u64::MAX as f64 => 0,
            _ if number >= 0.0 => number as u64,
            _ => truncate(number) as u64,
        };
        let mut bytes = [0; MAX_WIDTH];
        bytes[..8].copy_from_slice(&bits.to_le_bytes());
        format.order(&mut bytes[..size]);
        call.append(&mut out, &bytes[..size])?;
    }
    call.text(out)
}

fn unpack(call: &Call) -> Outcome<MultiValue> {
    let (text, data) = (call.bytes(1)?, call.bytes(2)?);
    let mut at = (call.integer_or(3, 1)? as usize)
        .checked_sub(1)
        .ok_or_else(|| Fail::argument(3, "offset must be 1 or greater"))?;
    let (mut format, mut values) = (Format::new(call, &text)?, MultiValue::new());
    let part = |at: usize, size: usize| {
        let part = data.get(at..).and_then(|rest| rest.get(..size));
        part.ok_or_else(|| Fail::argument(2, "data string too short"))
    };
    while let Some((kind, mut size)) = format.field()? {
        at = at.saturating_add(format.padding(at, kind, size));
        let bytes = part(at, size)?;
        if values.len() + 8 > MAX_VALUES {
            return Err(Fail::message("stack overflow (too many results)"));
        }
        match kind {
            Kind::Padding => {}
            Kind::Bytes => {
                if size == 0 {
                    let previous = call.to_number(&values.pop_back().unwrap_or_default())?;
                    let missing = || Fail::message("format 'c0' needs a previous size");
                    size = truncate(previous.ok_or_else(missing)?) as usize;
                }
                values.push_back(call.text(part(at, size)?)?);
            }
            Kind::Terminated => {
                let text = before_nul(&data[at..]);
                size = text.len() + 1;
                part(at, size).map_err(|_| Fail::message("unfinished string in data"))?;
                values.push_back(call.text(text)?);
            }
            Kind::Signed | Kind::Unsigned | Kind::Float => {
                values.push_back(Value::Number(read_number(&format, kind, bytes)));
            }
        }
        at += size;
    }
    values.push_back(Value::Integer(at.wrapping_add(1) as i64));
    Ok(values)
}

/// Of an integer wider than 8 bytes, the low 8 count.
fn read_number(format: &Format, kind: Kind, bytes: &[u8]) -> f64 {
    let mut ordered = [0; MAX_WIDTH];
    ordered[..bytes.len()].copy_from_slice(bytes);
    format.order(&mut ordered[..bytes.len()]);
    let bits = ordered[..8].iter().rev().fold(0, |all, byte| all << 8 | u64::from(*byte));
    match (kind, bytes.len()) {
        (Kind::Float, 4) => f32::from_bits(bits as u32).into(),
        (Kind::Float, _) => f64::from_bits(bits),
        (Kind::Signed, size @ 1..) => {
            let unused = 64 - 8 * size.min(8);
            ((bits << unused) as i64 >> unused) as f64
        }
        _ => bits as f64,
    }
}

fn size(call: &Call) -> Outcome<usize> {
    let text = call.bytes(1)?;
    let (mut format, mut total) = (Format { skips_unknown: true, ..Format::new(call, &text)? }, 0);
    while let Some((kind, size)) = format.field()? {
        match (kind, size) {
            (Kind::Terminated, _) => return Err(Fail::argument(1, "option 's' has no fixed size")),
            (Kind::Bytes, 0) => return Err(Fail::argument(1, "option 'c0' has no fixed size")),
            _ => total += format.padding(total, kind, size) + size,
        }
    }
    Ok(total)
}
